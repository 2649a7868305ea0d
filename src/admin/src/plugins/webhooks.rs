//! Queues webhook events in the database and delivers them. Any router may deliver any row, after claiming it.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use vesta_plugins::config::Webhook;
use vesta_plugins::hub::{Event, EventSubscription, PerAccountEventLimit};
use vesta_plugins::webhook::{self, Sender};
use vesta_plugins::{Config, metrics};
use vesta_storage::administration::webhooks::ClaimedDelivery;

use crate::Admin;
use crate::access::tokens::digest;
use crate::error::Result;
use crate::types::now;

/// The maximum number of undelivered events per webhook (guarantee P7). Further ones are dropped.
const PENDING_DELIVERIES_MAX: u64 = 10_000;
/// How many finished deliveries of a webhook stay visible.
const DELIVERY_HISTORY_MAX: u64 = 1_000;
/// The pauses between attempts, in seconds. They add up to about a day.
const RETRY_DELAYS_SECONDS: [u64; 10] = [1, 5, 15, 60, 300, 1_800, 3_600, 10_800, 21_600, 43_200];
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const BATCH_SIZE: usize = 256;

pub(crate) fn new_delivery_id(time: u64) -> String {
    format!("msg_{time:013}_{}", &digest(webhook::new_secret())[..16])
}

/// Writes events to the database queue as they arrive. During a database outage they wait in memory.
pub(super) async fn enqueue_events(admin: Arc<Admin>, mut events: EventSubscription) {
    let mut fair_shares: HashMap<String, PerAccountEventLimit> = HashMap::new();
    while let Some(first) = events.next().await {
        let mut batch = vec![first];
        while batch.len() < BATCH_SIZE && events.has_more() {
            batch.extend(events.next().await);
        }
        for webhook in admin.configuration.plugins().webhooks {
            let wanted: Vec<_> = batch
                .iter()
                .filter(|it| webhook.subscribes_to(it.kind))
                .map(|it| (new_delivery_id(it.timestamp_ms), it))
                .collect();
            while !wanted.is_empty()
                && let Err(error) =
                    store_events(&admin, &webhook, &wanted, fair_shares.entry(webhook.name.clone()).or_default()).await
            {
                tracing::debug!(%error, "cannot queue a webhook's events; retrying");
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    }
}

async fn store_events(
    admin: &Admin,
    webhook: &Webhook,
    events: &[(String, &Event)],
    fair_share: &mut PerAccountEventLimit,
) -> Result<()> {
    let mut pending = admin.store.count_deliveries(&webhook.name, "pending").await?;
    for (id, event) in events {
        if pending >= PENDING_DELIVERIES_MAX
            || !fair_share.admits(event, pending as usize, PENDING_DELIVERIES_MAX as usize)
        {
            metrics::count_delivery(&webhook.name, "dropped");
            continue;
        }
        pending += 1;
        let body = webhook::request_body(webhook, event);
        admin.store.queue_delivery(&webhook.name, id, event.kind.name(), &body, event.timestamp_ms).await?;
    }
    Ok(())
}

pub(super) async fn deliver(admin: Arc<Admin>, webhook: Webhook, config: Config) {
    let sender = Sender::new(&webhook, &config);
    loop {
        let delivery_result = deliver_due(&admin, &webhook.name, &sender).await;
        if !delivery_result
            .inspect_err(|error| tracing::debug!(%error, "cannot read a webhook's queue; retrying"))
            .unwrap_or(false)
        {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Claims and attempts the deliveries that are due. Returns whether there were any.
async fn deliver_due(admin: &Admin, name: &str, sender: &std::result::Result<Sender, String>) -> Result<bool> {
    let lease_until = now() + 2 * webhook::REQUEST_TIMEOUT.as_millis() as u64;
    let rows = admin.store.claim_deliveries(name, now(), lease_until).await?;
    if rows.is_empty() {
        return Ok(false);
    }
    join_all(rows.iter().map(|row| attempt_delivery(admin, name, sender, row)))
        .await
        .into_iter()
        .collect::<Result<()>>()?;
    admin.store.prune_deliveries(name, DELIVERY_HISTORY_MAX).await?;
    Ok(true)
}

async fn attempt_delivery(
    admin: &Admin,
    name: &str,
    sender: &std::result::Result<Sender, String>,
    claimed: &ClaimedDelivery,
) -> Result<()> {
    let ClaimedDelivery { id, body, attempts } = claimed;
    let outcome = match sender {
        Ok(sender) => sender.send(id, body, now()).await,
        Err(error) => Err(error.clone()),
    };
    let retry_delay = RETRY_DELAYS_SECONDS.get(attempts.saturating_sub(1) as usize);
    let (status, body, response) = match outcome {
        Ok(response) => ("delivered", "", response),
        Err(error) if retry_delay.is_some() => ("pending", body.as_str(), error),
        Err(error) => {
            tracing::warn!(
                webhook = name,
                error,
                "webhook delivery failed permanently; check the receiver, and retry it in the console"
            );
            ("failed", body.as_str(), error)
        }
    };
    metrics::count_delivery(name, if status == "pending" { "retried" } else { status });
    let due = now() + 1000 * retry_delay.unwrap_or(&0);
    Ok(admin.store.finish_delivery_attempt(name, id, status, body, &response, due).await?)
}
