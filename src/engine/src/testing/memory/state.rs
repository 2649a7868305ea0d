//! The store's contents, and the steps that its calls share.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use bytes::Bytes;
use vesta_xmpp::{BareJid, Secret};

use super::account_row::AccountRow;
use crate::inbox_index::KEY_PREFIX;
use crate::message_store::StoredId;
use crate::store::{Change, Fence, RETENTION_DAYS_KEY, StoreError, parse_retention_days};

/// A [`Store`](crate::Store) for tests that keeps all data in memory.
#[derive(Default)]
pub struct MemoryStore {
    data: Mutex<StoreState>,
    pub(super) latency: OnceLock<Box<LatencyFn>>,
}

/// Simulates the one-way latency to or from the store.
pub(super) type LatencyFn = dyn Fn() -> Pin<Box<dyn Future<Output = ()> + Send>> + Send + Sync;

#[derive(Default)]
pub(super) struct StoreState {
    pub(super) accounts: BTreeMap<BareJid, AccountRow>,
    pub(super) pending_removals: BTreeSet<BareJid>,
    pub(super) secrets: HashMap<String, Secret>,
    pub(super) generation: u64,
    /// For each shard, the newest fence (generation, term) that a write has used.
    pub(super) fences: HashMap<u32, (u64, u64)>,
    pub(super) is_unavailable: bool,
    pub(super) are_writes_paused: bool,
    /// Simulates a full write queue.
    pub(super) is_full: bool,
    pub(super) planted_bug: Option<Bug>,
    pub(super) paused_writes: VecDeque<PausedWrite>,
    /// The names of the calls so far, for tests to inspect.
    pub(super) calls: Vec<&'static str>,
    pub(super) returned_message_count: usize,
}

/// A bug that can be planted in the store, to prove that a test detects it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// Reports a write as durable before it is.
    Hasty,
    /// Accepts writes from deposed leaders.
    Unfenced,
    /// Omits the deduplication keys of an account's newest stored messages.
    Markless,
}

/// A pending write with its completion callback.
pub(super) struct PausedWrite {
    pub(super) fence: Fence,
    pub(super) account: BareJid,
    pub(super) changes: Vec<Change>,
    pub(super) on_complete: Box<dyn FnOnce(Result<(), StoreError>) + Send>,
    /// The result, once the write is committed but not yet reported.
    pub(super) outcome: Option<Result<(), StoreError>>,
}

impl MemoryStore {
    pub(super) async fn simulate_latency(&self) {
        if let Some(latency) = self.latency.get() {
            latency().await;
        }
    }

    /// Checks the fence and applies `changes` at once, even while writes are paused.
    pub(super) fn write_now(
        &self,
        call: &'static str,
        fence: Fence,
        account: &BareJid,
        changes: Vec<Change>,
    ) -> Result<(), StoreError> {
        let mut data = self.begin_call(call)?;
        data.check_fence(fence)?;
        if changes.is_empty() {
            return Ok(());
        }
        let Some(row) = data.accounts.get_mut(account) else {
            return Err(StoreError::Broken(format!("{account} does not exist")));
        };
        changes.into_iter().try_for_each(|change| row.apply(change))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, StoreState> {
        self.data.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a call by its name, and returns the locked state. Fails during a simulated outage.
    pub(super) fn begin_call(&self, call: &'static str) -> Result<MutexGuard<'_, StoreState>, StoreError> {
        let mut data = self.lock();
        data.calls.push(call);
        if data.is_unavailable { Err(StoreError::Unavailable("simulated outage".into())) } else { Ok(data) }
    }
}

impl StoreState {
    /// The keys and values of an account's inbox index.
    pub(super) fn chats(&self, account: &BareJid) -> Vec<(String, Bytes)> {
        let values = self.accounts.get(account).into_iter().flat_map(|row| row.values.clone());
        values.filter(|(key, _)| key.starts_with(KEY_PREFIX)).collect()
    }

    /// Deletes up to `limit` expired messages of `host`, and returns their number. `cutoff` maps an account's own
    /// retention in days (0 if it has none) to the oldest id to keep. Messages that wait for delivery are kept.
    pub(super) fn prune(&mut self, host: &str, limit: u32, cutoff: impl Fn(u32) -> StoredId) -> u64 {
        let mut pruned = 0;
        for (_, row) in self.accounts.iter_mut().filter(|(account, _)| account.domain() == host) {
            let retention_days = row.values.get(RETENTION_DAYS_KEY).and_then(|value| parse_retention_days(value));
            let oldest_kept = cutoff(retention_days.unwrap_or(0));
            row.messages.retain(|id, entry| {
                let is_limit_reached = pruned == u64::from(limit);
                let is_kept = *id >= oldest_kept || entry.waiting || is_limit_reached;
                if !is_kept {
                    pruned += 1;
                }
                is_kept
            });
        }
        pruned
    }

    /// Checks the fence: only the newest leader of a shard may write.
    pub(super) fn check_fence(&mut self, fence: Fence) -> Result<(), StoreError> {
        let newest = self.fences.entry(fence.shard).or_default();
        let own = (fence.generation, fence.term);
        if own < *newest && self.planted_bug != Some(Bug::Unfenced) {
            return Err(StoreError::Fenced);
        }
        *newest = own.max(*newest);
        Ok(())
    }
}
