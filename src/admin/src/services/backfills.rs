//! Adds the data of earlier releases to new index tables, a batch at a time, on one router. It waits until all routers
//! maintain those tables.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::Instant;
use vesta_common::jobs::{Schedule, Trigger};
use vesta_engine::DomainKind;
use vesta_storage::SqlStore;
use vesta_wire::levels;
use vesta_xmpp::BareJid;

use super::audit::subjects;
use crate::error::Result;
use crate::state::Admin;

const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Indexes one batch after a position, which is empty at first. Returns the next position, or `None` at the end. A
/// batch can be repeated, and runs beside other writes.
type Step = for<'a> fn(&'a Arc<Admin>, &'a str) -> BoxFuture<'a, Result<Option<String>>>;

struct Backfill {
    name: &'static str,
    /// The feature level from which all routers maintain the index.
    level: u32,
    step: Step,
}

/// The backfills, in the order in which they run.
const BACKFILLS: &[Backfill] = &[
    Backfill {
        name: SqlStore::INBOX_BACKFILL,
        level: levels::INDEX_TABLES,
        step: |admin, position| Box::pin(async move { Ok(admin.store.backfill_inboxes(position).await?) }),
    },
    Backfill {
        name: SqlStore::MESSAGE_HOLDERS_BACKFILL,
        level: levels::INDEX_TABLES,
        step: |admin, position| Box::pin(async move { Ok(admin.store.backfill_message_holders(position).await?) }),
    },
    Backfill {
        name: subjects::URI_BACKFILL,
        level: levels::AUDITED_URIS,
        step: |admin, position| Box::pin(subjects::record_uri_subjects(admin, position)),
    },
];

pub(crate) async fn run(admin: Arc<Admin>) {
    let schedule = Schedule::new("backfill");
    let mut pause = Duration::from_secs(1);
    loop {
        let trigger = schedule.wait(pause).await;
        pause = advance(&admin, trigger).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot index the data of an earlier release; will retry");
            CHECK_INTERVAL
        });
    }
}

/// Runs the next batch, and returns the pause before the following one. That pause is as long as the batch took, so a
/// backfill works half of the time. A run that an administrator has requested does all batches without pauses.
async fn advance(admin: &Arc<Admin>, trigger: Trigger) -> Result<Duration> {
    let router = &admin.router;
    let started = Instant::now();
    let first_host =
        router.engine().routes().domains(DomainKind::Host).next().and_then(|host| BareJid::parse(host).ok());
    let has_level = |level: u32| router.config.is_single_node() || router.feature_level() >= level;
    let is_upgraded = has_level(levels::INDEX_TABLES);
    // One router does this for the cluster: the leader of the first host's shard.
    let can_run = is_upgraded && !router.store.is_away() && first_host.is_some_and(|host| router.leads_shard_of(&host));
    if !can_run {
        return Ok(CHECK_INTERVAL);
    }
    admin.store.restart_outdated_message_holders().await?;
    for Backfill { name, step, .. } in BACKFILLS.iter().filter(|it| has_level(it.level)) {
        while let Some(position) = admin.store.backfill_position(name).await? {
            let next = step(admin, &position).await?;
            admin.store.advance_backfill(name, &position, next.as_deref()).await?;
            if next.is_some() && trigger == Trigger::Timer {
                return Ok(started.elapsed());
            }
        }
    }
    Ok(CHECK_INTERVAL)
}
