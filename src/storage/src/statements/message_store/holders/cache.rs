//! Caches the rows of the index `message_holders` that a PostgreSQL writer has stored, so that a conversation's later
//! messages need no lookup. A row's *holder* is the account or room whose message store has the messages.
//!
//! These events can delete a cached row. Each is followed by how the cache learns of it:
//!
//! - an erasure, a rename's cleanup, or an import that replaces its store: These raise the counter `holder-deletions`
//!   when they mark or delete it. An insert that relies on the cache then does nothing, and is repeated.
//! - the removal or rename of its holder: The writer runs those itself, and forgets the holder.
//! - another leader of the shard, a failed transaction, or a lost connection: The writer clears its cache.
//! - a rollback of the database behind a pooler: The backfill starts again.
//!
//! On Citus, the cache is keyed by the token of the holder's claim (a leader's right to write to the holder's worker)
//! instead of its name, and these events end the claim.

use std::collections::BTreeMap;

use super::keys::{Holders, Ids, Key};
use crate::database::Connection;
use crate::fault::DatabaseFault;

/// Invalidates all writers' caches. It must commit together with the deletion.
pub(crate) const COUNT_DELETION: &str = "INSERT INTO deployment_counters (name, value) VALUES ('holder-deletions', 1) \
                                         ON CONFLICT (name) DO UPDATE SET value = deployment_counters.value + 1";
pub(super) const SELECT_DELETIONS: &str = "SELECT value FROM deployment_counters WHERE name = 'holder-deletions'";
/// About 5 MB. A full cache is cleared, which costs each conversation one lookup.
const ROWS_MAX: usize = 100_000;

#[derive(Default)]
pub(crate) struct HolderCache {
    /// By the digests of the holder and of the key.
    rows: BTreeMap<(i64, i64), Ids>,
    /// The last known value of the counter `holder-deletions`. The cached rows exist unless the counter exceeds it.
    pub(super) deletions: i64,
}

impl HolderCache {
    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }

    /// Removes all rows of one holder.
    pub(crate) fn forget(&mut self, holder: &str) {
        let holder = Key::Peer(holder).digest();
        let rows_of_holder = (holder, i64::MIN)..=(holder, i64::MAX);
        self.rows.extract_if(rows_of_holder, |_, _| true).for_each(drop);
    }

    /// Adds rows, and returns those that were missing. The caller must store them, or clear the cache.
    pub(super) fn add<'a>(&mut self, holders: &Holders<'a>) -> Holders<'a> {
        let mut rows = holders.rows.clone();
        rows.retain(|&(holder, digest), ids| self.add_row(Key::Peer(holder).digest(), digest, *ids));
        Holders { rows, ..Holders::default() }
    }

    /// Adds one row, and returns whether it was missing.
    pub(crate) fn add_row(&mut self, holder: i64, digest: i64, ids: Ids) -> bool {
        if self.rows.len() >= ROWS_MAX {
            self.rows.clear();
        }
        let cached = self.rows.entry((holder, digest)).or_insert(Ids::NONE);
        let is_missing = ids.first < cached.first || ids.last > cached.last;
        cached.extend(ids);
        is_missing
    }

    /// Clears the cache if the counter has risen, and returns whether it did.
    pub(super) async fn clear_if_stale(&mut self, connection: &mut Connection) -> Result<bool, DatabaseFault> {
        let row = connection.fetch_rows(SELECT_DELETIONS, &[]).await?.pop();
        let deletions = row.map_or(Ok(0), |row| row.get::<i64>("value"))?;
        let is_stale = deletions > self.deletions;
        if is_stale {
            *self = Self { deletions, ..Self::default() };
        }
        Ok(is_stale)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_missing(cache: &mut HolderCache, holder: &str, ids: Ids) -> bool {
        !cache.add(&Holders { rows: [((holder, 7), ids)].into(), ..Holders::default() }).rows.is_empty()
    }

    #[test]
    fn row_is_skipped_while_its_range_is_cached() {
        let cache = &mut HolderCache::default();
        for (first, last, expected) in [(2, 5, true), (3, 5, false), (6, 9, true), (2, 9, false), (1, 5, true)] {
            assert_eq!(is_missing(cache, "ann", Ids { first, last }), expected);
        }
        assert_eq!(["ann", "bob"].map(|it| is_missing(cache, it, Ids::ALL)), [true, true]);
        cache.forget("ann");
        assert_eq!(["ann", "bob"].map(|it| is_missing(cache, it, Ids::ALL)), [true, false]);
    }
}
