//! The weekly job that removes expired messages from the index by which erasures and renames find messages.

use std::sync::Arc;

use tokio::time::Instant;
use vesta_common::jobs::{Schedule, Trigger};
use vesta_common::pacing::rest_after;
use vesta_engine::message_store::StoredId;
use vesta_engine::{Store, Timestamp};

use super::statistics::{LEASE_POLL_INTERVAL, has_turn};
use crate::error::Result;
use crate::state::Admin;
use crate::types::{DAY_MS, now};

const WEEK_MS: u64 = 7 * DAY_MS;

/// Runs the job until the router stops.
pub(crate) async fn run(admin: Arc<Admin>) {
    let schedule = Schedule::new("message-index");
    loop {
        let trigger = schedule.wait(LEASE_POLL_INTERVAL).await;
        // The store logs a database outage itself.
        if !admin.store.is_away()
            && let Err(error) = expire_weekly(&admin, trigger).await
        {
            tracing::warn!(%error, "cannot remove expired messages from their index; the job runs again next week");
        }
    }
}

async fn expire_weekly(admin: &Admin, trigger: Trigger) -> Result<()> {
    let lease_of_this_week = format!("message index {}", now() / WEEK_MS);
    if !has_turn(admin, trigger, &lease_of_this_week, WEEK_MS / 1000).await? {
        return Ok(());
    }
    let yesterday = StoredId::first_at_or_after(Timestamp(now() - DAY_MS));
    let mut next_store = Some(0);
    while let Some(first_store) = next_store {
        let started = Instant::now();
        next_store = admin.store.expire_message_holders(first_store, yesterday).await?;
        rest_after(started.elapsed()).await;
    }
    Ok(())
}
