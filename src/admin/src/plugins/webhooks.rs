//! The webhooks' queue in the database. Any router may deliver any row, after claiming it.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use vesta_plugins::config::Webhook;
use vesta_plugins::hub::{Event, Events, Reserve};
use vesta_plugins::webhook::{self, Sender};
use vesta_plugins::{Config, metrics};
use vesta_storage::sql::Record;

use crate::Admin;
use crate::access::tokens::digest;
use crate::error::{Result, missing};
use crate::types::now;

/// The most undelivered events per webhook (P7). Further ones are dropped.
const PENDING_MAX: u64 = 10_000;
/// How many finished deliveries of a webhook stay visible.
const HISTORY_MAX: u64 = 1_000;
/// The pauses between attempts, in seconds. They add up to about a day.
const PAUSES: [u64; 10] = [1, 5, 15, 60, 300, 1_800, 3_600, 10_800, 21_600, 43_200];
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const BATCH: usize = 256;

pub(crate) fn new_id(time: u64) -> String {
    format!("msg_{time:013}_{}", &digest(webhook::new_secret())[..16])
}

/// Stores events as they come. During an outage of the database they wait in memory.
pub(super) async fn enqueue(admin: Arc<Admin>, mut events: Events) {
    let mut reserves: HashMap<String, Reserve> = HashMap::new();
    while let Some(first) = events.next().await {
        let mut batch = vec![first];
        while batch.len() < BATCH && events.has_more() {
            batch.extend(events.next().await);
        }
        for webhook in admin.configuration.plugins().webhooks {
            let wanted: Vec<_> =
                batch.iter().filter(|it| webhook.wants(it.kind)).map(|it| (new_id(it.time), it)).collect();
            while !wanted.is_empty()
                && let Err(error) =
                    store(&admin, &webhook, &wanted, reserves.entry(webhook.name.clone()).or_default()).await
            {
                tracing::debug!(%error, "cannot queue a webhook's events; retrying");
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    }
}

pub(crate) async fn count(admin: &Admin, webhook: &str, status: &str) -> Result<u64> {
    let sql = "SELECT COUNT(*) AS count FROM webhook_deliveries WHERE webhook = $1 AND status = $2";
    Ok(admin
        .store
        .query(sql, &[webhook.into(), status.into()])
        .await?
        .pop()
        .ok_or_else(|| missing("row"))?
        .number("count")?)
}

async fn store(admin: &Admin, webhook: &Webhook, events: &[(String, &Event)], reserve: &mut Reserve) -> Result<()> {
    let mut pending = count(admin, &webhook.name, "pending").await?;
    for (id, event) in events {
        if pending >= PENDING_MAX || !reserve.admits(event, pending as usize, PENDING_MAX as usize) {
            metrics::delivery(&webhook.name, "dropped");
            continue;
        }
        pending += 1;
        let sql = "INSERT INTO webhook_deliveries (webhook, id, event, body, status, attempts, created_at, due_at, response) \
                   VALUES ($1, $2, $3, $4, 'pending', 0, $5, $5, '') ON CONFLICT DO NOTHING";
        let body = webhook::body(webhook, event);
        let values = [
            webhook.name.as_str().into(),
            id.as_str().into(),
            event.kind.name().into(),
            body.as_str().into(),
            event.time.into(),
        ];
        admin.store.query(sql, &values).await?;
    }
    Ok(())
}

pub(super) async fn deliver(admin: Arc<Admin>, webhook: Webhook, config: Config) {
    let sender = Sender::new(&webhook, &config);
    loop {
        let round = deliver_due(&admin, &webhook.name, &sender).await;
        if !round
            .inspect_err(|error| tracing::debug!(%error, "cannot read a webhook's queue; retrying"))
            .unwrap_or(false)
        {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Returns whether anything was due.
async fn deliver_due(admin: &Admin, name: &str, sender: &std::result::Result<Sender, String>) -> Result<bool> {
    // The outer condition is checked again after a concurrent claim.
    let claim = "UPDATE webhook_deliveries SET due_at = $3, attempts = attempts + 1 WHERE webhook = $1 AND due_at <= $2 AND id IN \
                 (SELECT id FROM webhook_deliveries WHERE webhook = $1 AND status = 'pending' AND due_at <= $2 ORDER BY due_at LIMIT 16) \
                 RETURNING id, body, attempts";
    let lease = now() + 2 * webhook::TIMEOUT.as_millis() as u64;
    let rows = admin.store.query(claim, &[name.into(), now().into(), lease.into()]).await?;
    if rows.is_empty() {
        return Ok(false);
    }
    join_all(rows.iter().map(|row| attempt(admin, name, sender, row))).await.into_iter().collect::<Result<()>>()?;
    let prune = "DELETE FROM webhook_deliveries WHERE webhook = $1 AND status <> 'pending' AND id <= \
                 (SELECT id FROM webhook_deliveries WHERE webhook = $1 AND status <> 'pending' ORDER BY id DESC LIMIT 1 OFFSET $2)";
    admin.store.query(prune, &[name.into(), HISTORY_MAX.into()]).await?;
    Ok(true)
}

async fn attempt(admin: &Admin, name: &str, sender: &std::result::Result<Sender, String>, row: &Record) -> Result<()> {
    let (id, body) = (row.text("id")?, row.text("body")?);
    let outcome = match sender {
        Ok(sender) => sender.send(&id, &body, now()).await,
        Err(error) => Err(error.clone()),
    };
    let pause = PAUSES.get(row.number("attempts")?.saturating_sub(1) as usize);
    let (status, body, response) = match outcome {
        Ok(response) => ("delivered", "", response),
        Err(error) if pause.is_some() => ("pending", body.as_str(), error),
        Err(error) => {
            tracing::warn!(
                webhook = name,
                error,
                "gave up a webhook's event; check the receiver, and retry it in the console"
            );
            ("failed", body.as_str(), error)
        }
    };
    metrics::delivery(name, if status == "pending" { "retried" } else { status });
    let sql = "UPDATE webhook_deliveries SET status = $3, body = $4, response = $5, due_at = $6 WHERE webhook = $1 AND id = $2";
    let due = now() + 1000 * pause.unwrap_or(&0);
    admin
        .store
        .query(
            sql,
            &[name.into(), id.as_str().into(), status.into(), body.into(), response.as_str().into(), due.into()],
        )
        .await?;
    Ok(())
}
