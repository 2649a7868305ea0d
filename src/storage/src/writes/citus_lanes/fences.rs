//! Fencing for lanes. Shared locks let one leader write to several workers at once, and a newer leader waits for those transactions.
//!
//! Citus cannot interrupt a commit on a worker that hangs, not even for `pg_terminate_backend`. After a lock timeout, a new leader
//! therefore bypasses the transactions that change only messages. Their locks on the worker still delay its own use of that worker.

use std::cmp::Ordering;

use vesta_engine::Fence;
use vesta_xmpp::hash::HashMap;

use super::worker::array_literal;
use crate::database::{Connection, Value};
use crate::fault::DatabaseFault;
use crate::statements::fence::fence_values;

/// How a transaction locks its fences.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FenceLock {
    /// The fences cannot change until the transaction ends.
    Strict,
    /// A new leader may stop waiting, so the transaction must read the fences again once it has its locks on the worker.
    Bypassable,
}

/// The stored generation and term of some shards.
#[derive(PartialEq, Eq)]
pub(super) struct SharedFences(HashMap<u64, (u64, u64)>);

impl SharedFences {
    /// Reads the fences of these shards, and locks them until the transaction ends.
    pub(super) async fn lock(
        connection: &mut Connection,
        shards: &[u32],
        lock: FenceLock,
    ) -> Result<Self, DatabaseFault> {
        let sql = match lock {
            FenceLock::Strict => {
                "SELECT shard::bigint, generation, term FROM fences WHERE shard = ANY ($1::text::bigint[]) FOR SHARE"
            }
            FenceLock::Bypassable => {
                "SELECT shard::bigint, generation, term FROM fences WHERE shard = ANY ($1::text::bigint[]) FOR KEY SHARE"
            }
        };
        let mut stored = HashMap::default();
        for row in connection.fetch_rows(sql, &[Value::Text(&array_literal(shards))]).await? {
            stored.insert(row.get_u64("shard")?, (row.get_u64("generation")?, row.get_u64("term")?));
        }
        Ok(Self(stored))
    }

    /// Compares a write's fence with the stored one. It is greater if its leader is newer, or the shard's first.
    pub(super) fn compare(&self, fence: Fence) -> Ordering {
        let stored_form = |number: u64| number.min(i64::MAX.unsigned_abs());
        Some(&(stored_form(fence.generation), stored_form(fence.term))).cmp(&self.0.get(&fence.shard.into()))
    }
}

const CREATE: &str = "INSERT INTO fences (shard, generation, term) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING";
/// Waits for all locks. Unlike an upsert, it does not wait if the fence is current.
const WAIT_AND_ADVANCE: &str = "UPDATE fences SET generation = $2, term = $3 \
    WHERE shard = (SELECT shard FROM fences WHERE shard = $1 AND (generation, term) < ($2, $3) FOR UPDATE)";
/// Waits only for strict locks. A new generation must wait for all: its accounts may have other shards, and so other locks on the workers.
const BYPASS: &str = "UPDATE fences SET term = $3 WHERE shard = $1 AND generation = $2 AND term < $3";

/// Advances the stored fences, outside a transaction. One lock timeout counts for all of them.
pub(super) async fn advance(connection: &mut Connection, fences: &[Fence]) -> Result<(), DatabaseFault> {
    let mut has_timed_out = false;
    for fence in fences {
        let values = fence_values(fence);
        connection.execute(CREATE, &values).await?;
        if !has_timed_out {
            match connection.execute(WAIT_AND_ADVANCE, &values).await {
                Ok(_) => continue,
                Err(DatabaseFault::Contended(_)) => has_timed_out = true,
                Err(fault) => return Err(fault),
            }
        }
        if connection.execute(BYPASS, &values).await? == 0 {
            connection.execute(WAIT_AND_ADVANCE, &values).await?;
        }
    }
    Ok(())
}
