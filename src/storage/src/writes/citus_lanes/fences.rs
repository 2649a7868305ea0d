//! Rejects a stale leader's writes on Citus. A shard's *fence* is the generation and term of its newest leader, and is
//! stored on the coordinator. Each transaction reads the fences at its start, and again just before its commit, so that
//! it holds no lock on them while it waits for a worker.
//!
//! Citus cannot interrupt a commit on a worker that hangs, not even for `pg_terminate_backend`. So a new leader does
//! not wait for the commits that change only a worker. Those commits lock their accounts' claims (see `claims`), which
//! delays the new leader only for those accounts.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use vesta_engine::Fence;
use vesta_xmpp::hash::HashMap;

use crate::database::{Connection, Value};
use crate::fault::DatabaseFault;
use crate::statements::citus::call::{Call, comma_separated};
use crate::statements::fence::{self, fence_values};

/// How a transaction locks its fences until it ends.
#[derive(Clone, Copy)]
pub(super) enum FenceLock {
    None,
    /// A new leader can advance the fences without waiting. Only a leader of release 0.1.2 waits, for up to 5 s.
    Bypassable,
    /// The fences cannot change.
    Strict,
}

/// The stored generation and term of some shards.
#[derive(PartialEq, Eq)]
pub(super) struct StoredFences(HashMap<u64, (u64, u64)>);

impl StoredFences {
    pub(super) async fn read(
        connection: &mut Connection,
        shards: &BTreeSet<u32>,
        lock: FenceLock,
    ) -> Result<Self, DatabaseFault> {
        macro_rules! select {
            ($lock:literal) => {
                concat!(
                    "SELECT * FROM fences WHERE shard = ANY (string_to_array($1, ',')::bigint[]) ORDER BY shard",
                    $lock
                )
            };
        }
        let sql = match lock {
            FenceLock::None => select!(""),
            FenceLock::Bypassable => select!(" FOR KEY SHARE"),
            FenceLock::Strict => select!(" FOR SHARE"),
        };
        let mut stored = HashMap::default();
        for row in connection.fetch_rows(sql, &[Value::Text(&comma_separated(shards))]).await? {
            stored.insert(row.get_u64("shard")?, (row.get_u64("generation")?, row.get_u64("term")?));
        }
        Ok(Self(stored))
    }

    /// Compares a write's fence with the stored one. It is greater if its leader is newer, or the shard's first.
    pub(super) fn compare(&self, fence: Fence) -> Ordering {
        let stored_form = |number: u64| number.min(i64::MAX.unsigned_abs());
        let offered = (stored_form(fence.generation), stored_form(fence.term));
        // `None`, for a shard without a stored fence, is less than any fence.
        Some(&offered).cmp(&self.0.get(&fence.shard.into()))
    }
}

/// Advances the stored fences in the connection's transaction.
pub(super) async fn advance(
    connection: &mut Connection,
    fences: &[Fence],
    allows_claims: bool,
) -> Result<(), DatabaseFault> {
    if !allows_claims {
        // Without claims, a new leader waits for its predecessor through the per-shard locks of `add_legacy_locks`. In
        // a new generation, accounts may belong to other shards, so those locks do not suffice. `FOR UPDATE` then waits
        // for the transactions that hold the old fence.
        for fence in fences {
            let sql = "SELECT FROM fences WHERE shard = $1 AND generation < $2 FOR UPDATE";
            let [shard, generation, ..] = fence_values(fence);
            connection.execute(sql, &[shard, generation]).await?;
        }
    }
    fence::check(connection, fences).await.map(drop)
}

/// Takes the advisory locks on an owner's worker that release 0.1.2 uses instead of claims. Their keys are "vest" and
/// the shard.
pub(super) fn add_legacy_locks(call: &mut Call<'_>, owner: i64, shards: &BTreeSet<u32>) {
    // The table only routes the statement to the owner's worker. No entry has the id -1, but `COUNT(*)` still yields
    // one row, for which the locks are taken.
    let shards = comma_separated(shards.iter().map(|shard| shard.cast_signed()));
    let lock = format!("pg_advisory_xact_lock(x'76657374'::integer, unnest('{{{shards}}}'::integer[]))");
    call.add(format!("SELECT COUNT(*), {lock} FROM log_entries WHERE owner = {owner} AND id = -1"), None);
}
