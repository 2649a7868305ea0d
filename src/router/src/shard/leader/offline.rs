//! Continues flushes of offline messages after a leader change, a database outage or a resumption. A *flush* sends an
//! account's stored offline messages to its sessions, one page at a time.
//!
//! A new leader asks the store which available accounts still have offline messages. Sessions skip duplicates, because
//! managers remember at least one page of them.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use vesta_engine::StoreError;
use vesta_engine::writes::OFFLINE_FLUSH_MESSAGES_MAX;
use vesta_wire::high_water::OFFLINE_IDS_MAX;
use vesta_xmpp::BareJid;

use super::events::RETRY_DELAY;
use super::{AccountEvent, ShardLeader};

// A manager must remember the ids of a whole flush, so that its session can skip them all as duplicates.
const _: () = assert!(OFFLINE_FLUSH_MESSAGES_MAX as usize <= OFFLINE_IDS_MAX);

/// The most accounts in one query for offline messages.
const ACCOUNTS_PER_QUERY: usize = 1_024;

/// The accounts whose flush of offline messages waits for the database or for a resumption. Both sets are bounded by
/// the replicated state.
#[derive(Debug, Default)]
pub(super) struct DeferredFlushes {
    awaiting_store: Mutex<BTreeSet<BareJid>>,
    awaiting_resumption: Mutex<BTreeSet<BareJid>>,
}

impl DeferredFlushes {
    /// Adds an account to those that wait for the database. Returns `true` if no account was waiting before.
    fn defer_until_store_recovers(&self, account: &BareJid) -> bool {
        let mut deferred = self.awaiting_store.lock();
        let was_empty = deferred.is_empty();
        deferred.insert(account.clone());
        was_empty
    }
}

impl ShardLeader {
    #[cfg(test)]
    pub fn is_flush_deferred(&self, account: &BareJid) -> bool {
        self.deferred_flushes.awaiting_resumption.lock().contains(account)
    }

    /// Flushes the offline messages of all available accounts when a leadership begins, in case the previous leader did
    /// not finish.
    pub fn flush_all_offline_messages(self: &Arc<Self>) {
        let mut recipients: Vec<BareJid> = self.state.read(|state| {
            let recipients = state.all_records().filter(|record| record.session.accepts_messages());
            recipients.map(|record| record.session.jid.to_bare()).collect()
        });
        if recipients.is_empty() {
            return;
        }
        let leader = self.clone();
        self.spawn(async move {
            // Sorted inside the task, because there may be very many accounts.
            recipients.sort_unstable();
            recipients.dedup();
            let _ = leader.state.leadership_ended.run_until_cancelled(leader.find_offline_messages(&recipients)).await;
        });
    }

    /// Handles a failed flush. If the database is unavailable, the flush continues when it recovers.
    pub fn on_offline_flush_failed(self: &Arc<Self>, account: &BareJid, error: &StoreError) {
        let is_outage = matches!(error, StoreError::Unavailable(_));
        let is_first = is_outage && self.deferred_flushes.defer_until_store_recovers(account);
        tracing::warn!(%account, %error, "offline message delivery failed; will retry");
        // One task waits for the database on behalf of all deferred accounts.
        if is_first {
            let leader = self.clone();
            self.spawn(async move { leader.flush_when_store_recovers().await });
        }
    }

    /// Pings the database until it answers, and then queues the flushes that have waited for it. Stops if the
    /// leadership ends.
    async fn flush_when_store_recovers(self: &Arc<Self>) {
        let leadership_ended = &self.state.leadership_ended;
        while leadership_ended.run_until_cancelled(tokio::time::sleep(RETRY_DELAY)).await.is_some() {
            let answer = leadership_ended.run_until_cancelled(self.router.store.ping()).await;
            if matches!(answer, Some(Ok(()))) {
                let deferred = std::mem::take(&mut *self.deferred_flushes.awaiting_store.lock());
                for account in &deferred {
                    self.submit_or_refuse(account, AccountEvent::FlushOffline);
                }
                return;
            }
        }
    }

    /// Defers the flush until [`ShardLeader::resume_offline_flush`] if all sessions that accept messages are detached.
    /// Returns whether it was deferred.
    pub fn defer_flush_while_detached(&self, account: &BareJid) -> bool {
        let are_detached = || {
            self.state.read(|state| {
                let mut recipients =
                    state.records_of_account(account).filter(|record| record.session.accepts_messages()).peekable();
                recipients.peek().is_some() && recipients.all(|record| record.resumption_if_detached().is_some())
            })
        };
        if !are_detached() {
            return false;
        }
        self.deferred_flushes.awaiting_resumption.lock().insert(account.clone());
        // Check again, because a resumption just before the insertion would not have seen the entry.
        if are_detached() {
            return true;
        }
        // A session was resumed meanwhile. If the entry is gone, `resume_offline_flush` has already queued the flush.
        let was_still_deferred = self.deferred_flushes.awaiting_resumption.lock().remove(account);
        !was_still_deferred
    }

    /// Continues a deferred flush, because a session was resumed, has ended or has changed its presence.
    pub fn resume_offline_flush(self: &Arc<Self>, account: &BareJid) {
        let was_deferred = self.deferred_flushes.awaiting_resumption.lock().remove(account);
        if was_deferred {
            self.submit_or_refuse(account, AccountEvent::FlushOffline);
        }
    }

    /// Queues a flush for each of these accounts that has offline messages. Retries until the store answers.
    async fn find_offline_messages(self: &Arc<Self>, recipients: &[BareJid]) {
        let mut remaining = recipients.to_vec();
        let Err(error) = self.try_find_offline_messages(&mut remaining, ACCOUNTS_PER_QUERY).await else { return };
        tracing::warn!(shard = %self.shard, %error, "offline message lookup failed; retrying");
        // If the database as a whole answers, only one Citus worker may be down. One round of single lookups then
        // serves the accounts on the other workers. Later rounds use full batches again.
        let mut accounts_per_query = if self.router.store.is_away() { ACCOUNTS_PER_QUERY } else { 1 };
        while self.try_find_offline_messages(&mut remaining, accounts_per_query).await.is_err() {
            accounts_per_query = ACCOUNTS_PER_QUERY;
            tokio::time::sleep(RETRY_DELAY).await;
        }
        tracing::info!(shard = %self.shard, "offline message lookup recovered");
    }

    /// Makes one attempt for each account, and leaves those whose lookup has failed in `remaining`.
    async fn try_find_offline_messages(
        self: &Arc<Self>,
        remaining: &mut Vec<BareJid>,
        accounts_per_query: usize,
    ) -> Result<(), StoreError> {
        let mut outcome = Ok(());
        for recipients in std::mem::take(remaining).chunks(accounts_per_query) {
            match self.router.store.log_waits(recipients).await {
                Ok(with_offline_messages) => {
                    for account in with_offline_messages {
                        self.submit_or_refuse(&account, AccountEvent::FlushOffline);
                    }
                }
                Err(error) => {
                    remaining.extend_from_slice(recipients);
                    outcome = Err(error);
                }
            }
        }
        outcome
    }
}
