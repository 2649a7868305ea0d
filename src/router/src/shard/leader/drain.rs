//! Ends all sessions of a shard that resharding replaces.
//!
//! Unlike at an ordinary end, a session's unacked messages are stored *before* it ends. If the leader dies meanwhile,
//! the session's manager still has them, and the next leader starts again (P1). If the database fails, the leader
//! retries without a time limit, because the senders have no session in which they could get an error.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use tokio::time::sleep;
use vesta_engine::store::Change;
use vesta_engine::{Account, Session, SessionKey, StoreError};
use vesta_wire::attach::ToManager;
use vesta_wire::cluster::DrainReply;
use vesta_wire::levels;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{BareJid, DedupKey, Envelope, Jid, StreamError};

use super::events::RETRY_DELAY;
use super::{AccountEvent, ShardLeader, ShardPorts};
use crate::shard::delivery::UnconfirmedStanza;
use crate::shard::failover::{FailoverEvent, quorum_recovery};
use crate::shard::state::{Command, ShardState};

/// The time for stanzas in flight to arrive, and between two requests for acks.
const SETTLE_TIME: Duration = Duration::from_secs(1);
/// A client that has not acked a message after this many requests gets it once more in its next session.
const ACK_REQUESTS_MAX: u32 = 5;
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const STORE_RETRY_DELAY: Duration = Duration::from_secs(1);
/// How many of a shard's accounts are drained at a time.
const CONCURRENT_ACCOUNTS: usize = 256;
/// The most stanzas, and roughly the most bytes, that an account stores at a time. The engine limits an account's
/// pending writes.
const BATCH_STANZAS: usize = 128;
const BATCH_BYTES: usize = 128 * 1024;
/// Roughly how many bytes of records one reply carries.
const REPLY_BYTES: usize = 256 * 1024;

/// One leadership's progress in draining its shard.
#[derive(Debug, Default)]
pub(super) struct Drain {
    has_started: AtomicBool,
    /// Set once the sessions begin to end. From then on, the engine treats all accounts as offline.
    hides_sessions: AtomicBool,
    /// The unarchived messages that have been stored, with their recipients. Bounded by the shard's outboxes.
    stored_messages: Mutex<HashSet<(Jid, DedupKey)>>,
}

impl Drain {
    /// Whether draining has stored this message already. A session outlives its mailbox here, so its manager, a
    /// checkpoint or the previous leader's copy can supply the same messages again.
    pub(super) fn has_stored(&self, stanza: &Envelope) -> bool {
        self.message_key(stanza).is_some_and(|key| self.stored_messages.lock().contains(&key))
    }

    pub(super) fn record_stored(&self, stanza: &Envelope) {
        if let Some(key) = self.message_key(stanza) {
            self.stored_messages.lock().insert(key);
        }
    }

    /// The key of a message in `stored_messages`. `None` before the sessions are hidden, and for an archived message,
    /// which needs no key because it keeps its id.
    fn message_key(&self, stanza: &Envelope) -> Option<(Jid, DedupKey)> {
        if !self.hides_sessions() {
            return None;
        }
        let key = stanza.unstored_dedup_key()?;
        let recipient = stanza.to.as_ref().or(stanza.from.as_ref())?;
        Some((recipient.clone(), key))
    }

    /// Whether the engine is to treat all accounts as offline, and so store their messages.
    pub(super) fn hides_sessions(&self) -> bool {
        self.hides_sessions.load(Ordering::Relaxed)
    }
}

impl ShardLeader {
    /// Whether the shard refuses logins, and stanzas from other servers and components.
    pub fn is_draining(&self) -> bool {
        self.state.read(ShardState::is_draining)
    }

    /// Whether draining leaves a session's inbound stanzas unprocessed and unacked. A resumable session is paused at
    /// once, because its client sends unacked stanzas again. Any other client might not, so its session is paused only
    /// when the sessions begin to end.
    pub(super) fn is_paused(&self, key: SessionKey) -> bool {
        self.drain.hides_sessions()
            || self
                .state
                .read(|state| state.is_draining() && state.record(key).is_some_and(|it| it.resumption.is_some()))
    }

    /// Starts draining, once. The caller polls this method. When the shard is drained, the reply carries its service
    /// entities' records, such as room occupants, for the new shards. They come in chunks, and `offset` is the number
    /// of chunks that the caller already has.
    pub fn drain(self: &Arc<Self>, offset: usize) -> DrainReply {
        let had_started = self.drain.has_started.swap(true, Ordering::Relaxed);
        if !had_started {
            let leader = self.clone();
            self.spawn(async move {
                leader.state.leadership_ended.run_until_cancelled(leader.end_all_sessions()).await;
            });
        }
        if self.is_drained() {
            DrainReply { is_drained: true, records: self.state.read(|state| record_chunks(state, offset)) }
        } else {
            DrainReply::default()
        }
    }

    fn is_drained(&self) -> bool {
        let have_all_sessions_ended = self
            .state
            .read(|state| state.is_draining() && state.is_empty() && state.all_departed_sessions().next().is_none());
        have_all_sessions_ended && self.queues.are_idle() && self.router.lanes.pending_count() == 0
    }

    /// Drains the shard: replicates the start of the drain, collects the clients' acks, waits for the database, and
    /// then drains each connected account.
    async fn end_all_sessions(self: &Arc<Self>) {
        while self.state.propose(Command::Drain).await.is_err() {
            sleep(RETRY_DELAY).await;
        }
        sleep(SETTLE_TIME).await;
        self.collect_acks().await;
        // The store logs its own outages.
        while self.router.store.ping().await.is_err() {
            sleep(RETRY_DELAY).await;
        }
        self.drain.hides_sessions.store(true, Ordering::Relaxed);
        let accounts: BTreeSet<_> = self.state.read(|state| state.connected_accounts().cloned().collect());
        stream::iter(accounts).for_each_concurrent(CONCURRENT_ACCOUNTS, |account| self.drain_account(account)).await;
    }

    /// Asks the clients for acks, so that the messages that they already have are not stored again.
    async fn collect_acks(&self) {
        for _ in 0..ACK_REQUESTS_MAX {
            for link in &self.router.managers.links_for(self.shard) {
                if link.protocol_version >= levels::ACK_REQUESTS {
                    link.send(ToManager::RequestAcks(self.shard));
                }
            }
            sleep(SETTLE_TIME).await;
            if !self.delivery.awaits_client_acks() {
                return;
            }
        }
    }

    /// Stores the unacked messages of an account's sessions, and then ends those sessions.
    async fn drain_account(self: &Arc<Self>, account: BareJid) {
        wait_until(|| self.bound_sessions(&account).iter().all(|it| self.failover.gather_unacked(it.key))).await;
        // A new leader's redeliveries reach the outboxes through the account's queue.
        wait_until(|| self.is_account_idle(&account)).await;
        for (session, stanzas) in self.take_unacked_stanzas(&account) {
            for batch in split_into_batches(stanzas) {
                // The semaphore is never closed.
                let _permit = self.router.drain_permits.acquire().await;
                wait_until(|| !self.router.store.is_away()).await;
                let event = FailoverEvent::StoreUnacked(session.clone(), batch);
                self.submit_or_refuse(&account, AccountEvent::Failover(event));
                wait_until(|| self.is_account_idle(&account)).await;
            }
        }
        let error =
            StreamError::new(StreamCondition::Reset).with_text("The server is being reconfigured. Log in again.");
        while let Some(session) = self.bound_sessions(&account).pop() {
            match self.state.propose(Command::End { key: session.key }).await {
                Ok(_) => self.handle_departed_session(session.key, Some(error.clone())),
                Err(_) => sleep(RETRY_DELAY).await,
            }
        }
    }

    /// Loads an account's message store, and retries while the database is unavailable.
    pub(super) async fn load_with_retries(self: &Arc<Self>, account: &mut Account) {
        let engine = self.router.engine().clone();
        let ports = ShardPorts::new(self);
        loop {
            let outcome = engine.load_message_store(account, &ports).await;
            if !self.wait_before_retry(&outcome).await {
                return;
            }
        }
    }

    /// Repeats a write while its `outcome` is that the database is unavailable. The messages keep their ids, and so
    /// their order.
    pub(super) async fn retry_write(
        &self,
        account: &BareJid,
        changes: &[Change],
        outcome: &mut Result<(), StoreError>,
    ) {
        while matches!(outcome, Err(StoreError::Unavailable(_))) {
            let write = self.router.store.write(self.state.fence, account, changes.to_vec());
            let Some(repeated) = self.state.leadership_ended.run_until_cancelled(write).await else { return };
            *outcome = repeated;
            if !self.wait_before_retry(outcome).await {
                return;
            }
        }
    }

    /// Pauses and returns `true` if `outcome` says that the database is unavailable. Returns `false` for any other
    /// outcome, or if the leadership ends during the pause.
    async fn wait_before_retry(&self, outcome: &Result<(), StoreError>) -> bool {
        let Err(error @ StoreError::Unavailable(_)) = outcome else { return false };
        tracing::warn!(shard = %self.shard, %error, "resharding waits for the database to store unacked messages");
        self.state.leadership_ended.run_until_cancelled(sleep(STORE_RETRY_DELAY)).await.is_some()
    }

    /// Empties the mailboxes of an account's sessions. A stanza that several of them hold is returned once.
    fn take_unacked_stanzas(&self, account: &BareJid) -> Vec<(Arc<Session>, Vec<UnconfirmedStanza>)> {
        let mut seen = HashSet::new();
        let mut unacked = Vec::new();
        for session in self.bound_sessions(account) {
            let stanzas = self.take_mailbox_contents(account, session.key).undelivered.into_iter();
            // `insert` returns `true` only for a stanza's first occurrence.
            let (first, repeated): (Vec<_>, Vec<_>) = stanzas.partition(|it| seen.insert(Arc::as_ptr(&it.stanza)));
            for duplicate in repeated {
                duplicate.guard.mark_done();
            }
            unacked.push((session, first));
        }
        unacked
    }

    fn is_account_idle(&self, account: &BareJid) -> bool {
        self.queues.may_bypass_queue(account.as_str(), |_| true)
    }

    fn bound_sessions(&self, account: &BareJid) -> Vec<Arc<Session>> {
        self.state.read(|state| state.records_of_account(account).map(|record| record.session.clone()).collect())
    }
}

async fn wait_until(condition: impl Fn() -> bool) {
    while !condition() {
        sleep(POLL_INTERVAL).await;
    }
}

fn split_into_batches(stanzas: Vec<UnconfirmedStanza>) -> Vec<Vec<UnconfirmedStanza>> {
    let mut batches = Vec::new();
    let mut batch = Vec::new();
    let mut bytes = 0;
    for unacked in stanzas {
        bytes += unacked.stanza.estimated_size();
        batch.push(unacked);
        if batch.len() >= BATCH_STANZAS || bytes >= BATCH_BYTES {
            batches.push(std::mem::take(&mut batch));
            bytes = 0;
        }
    }
    if !batch.is_empty() {
        batches.push(batch);
    }
    batches
}

/// The encoded chunks of records from `offset` on that fit into one reply.
fn record_chunks(state: &ShardState, offset: usize) -> Vec<Bytes> {
    let mut chunks = Vec::new();
    let mut bytes = 0;
    for command in quorum_recovery::record_commands(state).skip(offset) {
        if bytes >= REPLY_BYTES {
            break;
        }
        let chunk = command.encode();
        bytes += chunk.len();
        chunks.push(chunk);
    }
    chunks
}
