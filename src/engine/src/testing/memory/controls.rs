//! The methods with which a test injects faults and inspects the store.

use std::collections::VecDeque;

use vesta_xmpp::BareJid;

use super::state::{Bug, MemoryStore, PausedWrite};
use crate::message_store::MessageEntry;
use crate::roster::RosterItem;
use crate::store::{Fence, StoreError};

impl MemoryStore {
    /// Commits the paused writes, but makes them report a failure, as when the database's response is lost.
    pub fn lose_responses(&self) {
        while self.commit_next() {}
        for write in &mut self.lock().paused_writes {
            write.outcome = Some(Err(StoreError::Unavailable("simulated timeout".into())));
        }
    }

    /// While `is_unavailable` is set, every call fails with [`StoreError::Unavailable`].
    pub fn set_unavailable(&self, is_unavailable: bool) {
        self.lock().is_unavailable = is_unavailable;
    }

    /// Takes the names of the calls recorded so far.
    pub fn take_calls(&self) -> Vec<&'static str> {
        std::mem::take(&mut self.lock().calls)
    }

    /// Takes the number of messages that queries have returned so far.
    pub fn take_returned_message_count(&self) -> usize {
        std::mem::take(&mut self.lock().returned_message_count)
    }

    /// While `full` is set, submitted writes fail immediately instead of queueing behind the paused ones
    /// ([`MemoryStore::pause_writes`]).
    pub fn set_full(&self, full: bool) {
        self.lock().is_full = full;
    }

    /// Makes each [write](crate::Store::write) await `latency` before it is applied, and again before it returns.
    ///
    /// # Panics
    /// If called twice.
    pub fn set_latency<F: Future<Output = ()> + Send + 'static>(
        &self,
        latency: impl Fn() -> F + Send + Sync + 'static,
    ) {
        assert!(self.latency.set(Box::new(move || Box::pin(latency()))).is_ok(), "the store's latency is already set");
    }

    /// Plants `bug` in the store.
    pub fn plant_bug(&self, bug: Bug) {
        self.lock().planted_bug = Some(bug);
    }

    /// Discards the matching paused writes without reporting a result, as if their writer had died.
    pub fn discard_paused_writes(&self, is_lost: impl Fn(Fence) -> bool) {
        let paused = std::mem::take(&mut self.lock().paused_writes);
        let (lost, kept): (VecDeque<PausedWrite>, VecDeque<PausedWrite>) =
            paused.into_iter().partition(|write| is_lost(write.fence));
        self.lock().paused_writes = kept;
        // Drop the lost writes outside the lock, because dropping a callback may run the waiter's code.
        drop(lost);
    }

    /// Pauses all writes submitted from now on: they stay queued until the test releases them.
    pub fn pause_writes(&self) {
        self.lock().are_writes_paused = true;
    }

    /// Stops pausing writes, and completes the paused ones in order.
    pub fn resume_writes(&self) {
        self.lock().are_writes_paused = false;
        while self.complete_next_write() {}
    }

    /// Commits the next paused write without reporting its result. Returns `false` if all are committed.
    pub fn commit_next(&self) -> bool {
        let mut data = self.lock();
        let Some(write) = first_uncommitted(&mut data.paused_writes) else { return false };
        let fence = write.fence;
        let account = write.account.clone();
        let changes = std::mem::take(&mut write.changes);
        // `write_now` takes the lock itself.
        drop(data);

        let outcome = self.write_now("commit", fence, &account, changes);
        let mut data = self.lock();
        if let Some(write) = first_uncommitted(&mut data.paused_writes) {
            write.outcome = Some(outcome);
        }
        true
    }

    /// Reports the result of the oldest paused write, committing it first if necessary. Returns `false` if there is
    /// none.
    pub fn complete_next_write(&self) -> bool {
        if self.lock().paused_writes.front().is_some_and(|held| held.outcome.is_none()) {
            self.commit_next();
        }
        let oldest = self.lock().paused_writes.pop_front();
        let Some(PausedWrite { on_complete, outcome: Some(outcome), .. }) = oldest else { return false };
        on_complete(outcome);
        true
    }

    /// An account's stored messages, in order.
    pub fn stored_messages(&self, account: &BareJid) -> Vec<MessageEntry> {
        self.lock().accounts.get(account).map(|row| row.messages.values().cloned().collect()).unwrap_or_default()
    }

    /// The items of an account's roster, in the order of their contacts.
    pub fn roster_items(&self, account: &BareJid) -> Vec<RosterItem> {
        self.lock().accounts.get(account).map(|row| row.roster.items.clone()).unwrap_or_default()
    }
}

fn first_uncommitted(writes: &mut VecDeque<PausedWrite>) -> Option<&mut PausedWrite> {
    writes.iter_mut().find(|write| write.outcome.is_none())
}
