//! Caches on which Citus worker each account's messages are stored. Another router may delete, re-create or rename an
//! account at any time, so each read or write confirms its entry in the worker's table `message_claims`.

use std::collections::HashMap;

use hashlink::LruCache;
use vesta_engine::Fence;

use super::citus_workers::WorkerId;

/// About 90 MB when full. An evicted account's next write goes through the coordinator.
const ACCOUNTS_MAX: usize = 500_000;

/// Where one account's messages are stored.
#[derive(Clone, Copy)]
pub(crate) struct Location {
    /// The number of the account's message store (`logs.number`), which the archive's rows have as their `owner`.
    pub(crate) owner: i64,
    /// A lower bound of the store's message ids (`logs.oldest_id`), which pruning uses.
    pub(crate) oldest_id: i64,
    /// The Citus shard that has the store. 0 while the archive is not distributed.
    pub(crate) citus_shard: i64,
    pub(crate) worker: WorkerId,
    pub(crate) claim: Option<Claim>,
}

/// A leader's right to write an account's messages without the coordinator. It lasts while `message_claims` holds the
/// token.
#[derive(Clone, Copy)]
pub(crate) struct Claim {
    pub(crate) fence: Fence,
    pub(crate) token: i64,
}

/// The locations of the most recently used accounts.
pub(crate) struct LocationCache {
    accounts: LruCache<Box<str>, Location>,
    /// By Citus shard, so that one lookup after a move corrects all of the shard's accounts.
    workers: HashMap<i64, WorkerId>,
    /// The marker of the coordinator's last rollback when the entries were cached.
    last_rollback: Option<Vec<u8>>,
}

impl LocationCache {
    pub(super) fn new() -> Self {
        Self { accounts: LruCache::new(ACCOUNTS_MAX), workers: HashMap::new(), last_rollback: None }
    }

    /// An account's cached location, with the last known worker of its Citus shard.
    pub(crate) fn get(&mut self, account: &str) -> Option<Location> {
        let location = *self.accounts.get(account)?;
        Some(Location { worker: *self.workers.get(&location.citus_shard)?, ..location })
    }

    /// Records the result of a lookup. A location without a claim keeps the owner's earlier claim.
    pub(crate) fn set(&mut self, account: &str, location: Option<Location>) {
        let old = self.accounts.remove(account);
        let Some(mut new) = location else { return };
        if new.claim.is_none()
            && let Some(old) = old
            && old.owner == new.owner
        {
            new.claim = old.claim;
        }
        self.workers.insert(new.citus_shard, new.worker);
        self.accounts.insert(account.into(), new);
    }

    pub(crate) fn forget_claim(&mut self, account: &str) {
        if let Some(location) = self.accounts.get_mut(account) {
            location.claim = None;
        }
    }

    /// Empties the cache if the coordinator has been rolled back since the last call. The workers would otherwise
    /// confirm names that no longer exist.
    pub(super) fn clear_after(&mut self, last_rollback: Option<Vec<u8>>) {
        if last_rollback != self.last_rollback {
            *self = Self { last_rollback, ..Self::new() };
        }
    }
}
