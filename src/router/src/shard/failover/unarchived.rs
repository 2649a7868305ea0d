//! Replicates unarchived messages while no connection manager has them (P1).
//!
//! A session's messages are at no manager after its manager is lost, and briefly during a resumption. Archived messages
//! in the same outbox are replicated too, so that the next leader knows their order (P3).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::time::timeout;
use vesta_engine::SessionKey;
use vesta_wire::{Sequence, stanza_from_bytes, stanza_to_bytes};
use vesta_xmpp::hash::HashSet;
use vesta_xmpp::{Envelope, Flags};

use super::Failover;
use crate::routing::with_duplicate_flag;
use crate::shard::state::{Command, ReplicatedSession, UnackedMessages};

/// The most bytes of replicated messages per session (P7). Messages beyond that stay only on the leader.
const REPLICATED_BYTES_PER_SESSION_MAX: usize = 128 * 1024;
/// The most sessions in one Raft proposal, which must fit into one message between nodes.
const SESSIONS_PER_PROPOSAL: usize = 32;
/// How long one sweep waits for a manager's receipt.
const RECEIPT_TIMEOUT: Duration = Duration::from_millis(500);

/// Whether a message may be missing from the store: it was never stored, or it is an offline message, which is deleted
/// on delivery unless it is archived.
fn may_be_only_copy(message: &Envelope) -> bool {
    message.stored_id() == 0 || message.flags.has(Flags::DELAY)
}

/// Encodes the leading messages that fit into `REPLICATED_BYTES_PER_SESSION_MAX`.
fn encode_up_to_limit(messages: &[Arc<Envelope>]) -> Vec<Bytes> {
    let mut encoded = Vec::new();
    let mut bytes = 0;
    for message in messages {
        bytes += message.estimated_size();
        if bytes > REPLICATED_BYTES_PER_SESSION_MAX {
            break;
        }
        encoded.push(stanza_to_bytes(message.clone()));
    }
    encoded
}

fn replicated_messages(record: &ReplicatedSession) -> &[Bytes] {
    record.resumption.as_ref().map_or(&[], |resumption| &resumption.unacked_messages)
}

/// Whether the shard holds unacked messages or a resumption checkpoint for the session. Both are obsolete once its
/// manager has received all stanzas.
fn has_replicated_data(record: &ReplicatedSession) -> bool {
    record
        .resumption
        .as_ref()
        .is_some_and(|it| !it.unacked_messages.is_empty() || !it.last_resume_checkpoint.is_empty())
}

/// The numbers of the sessions that may have replicated stanzas. Bounded by the replicated state.
#[derive(Debug, Default)]
pub struct UnackedSessions {
    numbers: Mutex<BTreeSet<u64>>,
}

impl UnackedSessions {
    pub fn insert(&self, key: SessionKey) {
        self.numbers.lock().insert(key.number);
    }
}

impl Failover {
    /// Replicates these sessions' messages after `delivered`, then releases their senders. Returns `false` if a
    /// proposal failed.
    pub async fn replicate_unacked(&self, sessions: &[SessionKey], delivered: Sequence) -> bool {
        let undelivered = |key: &SessionKey| (*key, self.delivery.undelivered_messages(*key, delivered));
        let mut to_replicate = sessions
            .iter()
            .map(undelivered)
            .filter(|(_, undelivered)| undelivered.iter().any(|it| may_be_only_copy(it)));
        loop {
            let batch: Vec<_> = to_replicate.by_ref().take(SESSIONS_PER_PROPOSAL).collect();
            if batch.is_empty() {
                return true;
            }
            let sessions = batch
                .iter()
                .map(|(key, undelivered)| UnackedMessages { key: *key, messages: encode_up_to_limit(undelivered) });
            let is_committed = self.propose_unacked(sessions.collect()).await;
            if !is_committed {
                return false;
            }
            for (key, undelivered) in batch {
                self.release_senders_of_unstored(key, &undelivered);
            }
        }
    }

    /// Releases the senders of the unstored messages among a session's `messages`.
    fn release_senders_of_unstored(&self, key: SessionKey, messages: &[Arc<Envelope>]) {
        let dedup_keys: HashSet<_> = messages.iter().filter_map(|stanza| stanza.unstored_dedup_key()).collect();
        self.delivery
            .release_guards(key, |stanza| stanza.unstored_dedup_key().is_some_and(|it| dedup_keys.contains(&it)));
    }

    /// Redelivers the replicated messages when a leadership begins. Sessions skip duplicates.
    pub fn redeliver_replicated_messages(self: &Arc<Self>) {
        let sessions: Vec<_> = self.state.read(|state| {
            let records = state.all_records().filter(|record| has_replicated_data(record));
            records.map(|record| (record.session.key, replicated_messages(record).to_vec())).collect()
        });
        for (key, messages) in sessions {
            self.unacked_sessions.insert(key);
            for message in messages {
                match stanza_from_bytes(message) {
                    Some(stanza) => self.with_leader(|leader| leader.redeliver(key, &with_duplicate_flag(stanza))),
                    None => {
                        tracing::error!(shard = %self.state.shard, session = key.number, "cannot decode a session's replicated unacked stanzas; they are lost. Report this bug")
                    }
                }
            }
        }
    }

    /// Drops the replicated messages that managers have received.
    pub fn drop_confirmed_messages(self: &Arc<Self>) {
        let mut sessions = self.prune_unacked_sessions();
        sessions.retain(|key| self.delivery.has_manager_link(*key));
        if sessions.is_empty() {
            return;
        }
        let this = self.clone();
        self.spawn(async move {
            let delivery = &this.delivery;
            let answers =
                join_all(sessions.iter().map(|key| timeout(RECEIPT_TIMEOUT, delivery.confirm_received(*key)))).await;
            // A session that is being resumed is about to leave its manager.
            let stays_attached = |key| delivery.has_manager_link(key) && !delivery.is_fenced(key);
            let answers_in_time = answers.into_iter().flatten();
            let received = answers_in_time.filter(|(key, is_received)| *is_received && stays_attached(*key));
            let keys: Vec<_> = received.map(|(key, _)| key).collect();
            if !keys.is_empty() {
                // The next sweep retries a failure.
                drop(this.state.propose(Command::DropUnacked { keys }).await);
            }
        });
    }

    /// Stops tracking the sessions that have no replicated data any more, and returns the others.
    fn prune_unacked_sessions(&self) -> Vec<SessionKey> {
        let mut remaining = Vec::new();
        self.unacked_sessions.numbers.lock().retain(|number| {
            let key_of = |record: &ReplicatedSession| has_replicated_data(record).then_some(record.session.key);
            let key = self.state.read(|state| state.record_by_number(*number).and_then(key_of));
            let Some(key) = key else { return false };
            remaining.push(key);
            true
        });
        remaining
    }

    /// Proposes the lists of unacked messages that have changed. Returns `false` if the proposal failed.
    async fn propose_unacked(&self, mut sessions: Vec<UnackedMessages>) -> bool {
        let numbers: Vec<_> = sessions.iter().map(|it| it.key.number).collect();
        self.state.read(|state| {
            sessions.retain(|it| state.record(it.key).is_some_and(|record| replicated_messages(record) != it.messages));
        });
        let mut is_committed = true;
        if !sessions.is_empty() {
            is_committed = self.state.propose(Command::SetUnacked { sessions }).await.is_ok();
        }
        self.unacked_sessions.numbers.lock().extend(numbers);
        is_committed
    }
}
