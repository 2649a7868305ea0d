//! Handles ended (departed) sessions. Each stays in the replicated state until its contacts have been notified.

use std::collections::BTreeMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use vesta_common::logins::SESSION_LIMIT_TEXT;
use vesta_engine::SessionKey;
use vesta_engine::feed::FeedMarks;
use vesta_engine::ports::OutcomeUnknown;
use vesta_wire::Epoch;
use vesta_xmpp::hash::HashMap;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{BareJid, StreamError};

use super::{AccountEvent, ShardLeader};
use crate::shard::delivery::{EndedSession, is_rerouted_on_session_end};
use crate::shard::failover::quorum_recovery::as_available;
use crate::shard::state::{Command, DepartedSession};

/// How long the removal of a departed session waits for another command to share an entry with.
const FORGET_DELAY: Duration = Duration::from_secs(2);
/// How often to check whether accounts have finished their events.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The departed sessions being processed, and whether their contacts have been notified. Bounded by the replicated
/// state.
#[derive(Debug, Default)]
pub(super) struct DepartedSessionTracker {
    /// The flag is `true` from the notification of a session's contacts until its removal is proposed.
    is_notified: Mutex<HashMap<SessionKey, bool>>,
}

impl DepartedSessionTracker {
    /// Starts tracking a session. Returns `false` if it is tracked already.
    fn start(&self, key: SessionKey) -> bool {
        let mut sessions = self.is_notified.lock();
        let Entry::Vacant(entry) = sessions.entry(key) else { return false };
        entry.insert(false);
        true
    }
}

/// The high-water marks of the departed sessions whose end the modules have yet to see, by session number.
#[derive(Debug, Default)]
pub(super) struct FinalMarks {
    by_number: Mutex<BTreeMap<u64, FeedMarks>>,
}

impl ShardLeader {
    /// The high-water marks of a bound or departed session, if this leader knows them.
    pub(super) fn feed_marks(&self, key: SessionKey) -> Option<FeedMarks> {
        self.delivery.feed_marks(key).or_else(|| self.final_marks.by_number.lock().get(&key.number).cloned())
    }

    /// Closes a departed session's stream with `error`, or with `conflict` if it was replaced, and queues the
    /// notification of its contacts. Idempotent.
    pub fn handle_departed_session(self: &Arc<Self>, key: SessionKey, error: Option<StreamError>) {
        let departed = self.state.read(|state| state.departed_session(key).cloned());
        let Some(DepartedSession { mut record, was_replaced }) = departed else { return };
        let is_first_call = self.departures.start(key);
        if !is_first_call {
            // The sweep may have found the session between the commit of its end and this call. The sweep has no error
            // to close the stream with, so this call still has to close it.
            if let (Some(link), Some(error)) = (self.router.managers.link(&record.manager, self.shard), error) {
                link.close_session(self.shard, key, error);
            }
            return;
        }
        let account = record.session.jid.to_bare();
        let EndedSession { link, undelivered, accepted_up_to } = self.take_mailbox_contents(&account, key);
        self.failover.on_session_ended(&record, accepted_up_to);
        let link =
            link.filter(|link| !link.is_closed()).or_else(|| self.router.managers.link(&record.manager, self.shard));
        let conflict =
            || StreamError::new(StreamCondition::Conflict).with_text("Another stream has bound this resource.");
        let error = if was_replaced { Some(conflict()) } else { error };
        // If no manager has announced the session, the previous leader may have broadcast a presence without committing
        // it. The session is therefore treated as available, so that its contacts learn of its end.
        let is_unannounced = accepted_up_to.is_none();
        if is_unannounced && error.is_some() {
            record.session = as_available(Arc::unwrap_or_clone(record.session));
        }
        if let (Some(link), Some(error)) = (link, error) {
            link.close_session(self.shard, key, error);
        }
        self.submit_or_refuse(&account, AccountEvent::SessionDeparted { session: record.session, undelivered });
    }

    /// Ends the account's session that has been detached for longest. A hibernating one is chosen last, because its
    /// device is expected back. If none is detached and `may_be_connected`, ends the oldest session. Returns whether it
    /// has ended one.
    pub(super) async fn evict_session(
        self: &Arc<Self>,
        account: &BareJid,
        may_be_connected: bool,
    ) -> Result<bool, OutcomeUnknown> {
        let sessions: Vec<_> = self.state.read(|state| {
            let records = state.records_of_account(account);
            records
                .map(|record| (record.session.key, record.resumption_if_detached().and_then(|it| it.detached_at)))
                .collect()
        });
        let detached = sessions.iter().filter(|(_, detached_at)| detached_at.is_some());
        let oldest_detached = detached.min_by_key(|(key, since)| (self.delivery.is_hibernating(*key), *since));
        let (key, error) = if let Some((key, _)) = oldest_detached {
            (*key, StreamError::new(StreamCondition::ResourceConstraint).with_text(SESSION_LIMIT_TEXT))
        } else if may_be_connected && let Some((key, _)) = sessions.iter().min() {
            (*key, StreamError::new(StreamCondition::Conflict).with_text("A newer login has replaced this session."))
        } else {
            return Ok(false);
        };
        self.state.propose(Command::End { key }).await?;
        self.handle_departed_session(key, Some(error));
        Ok(true)
    }

    /// Ends the detached sessions that have queued messages, and waits until those are stored as offline messages.
    pub async fn end_detached_sessions(self: &Arc<Self>) {
        let mut sessions: Vec<_> = self.state.read(|state| {
            let detached = state.all_records().filter(|record| record.resumption_if_detached().is_some());
            detached.map(|record| (record.session.jid.to_bare(), record.session.key)).collect()
        });
        sessions.retain(|(_, key)| {
            self.delivery.unacked_stanzas(*key).iter().any(|stanza| is_rerouted_on_session_end(stanza))
        });
        for (account, key) in &sessions {
            let error = StreamError::new(StreamCondition::SystemShutdown);
            self.submit_or_refuse(
                account,
                AccountEvent::Close { session_number: key.number, epoch: Epoch(key.epoch), error },
            );
        }
        for (account, key) in sessions {
            let is_account_idle = || self.queues.may_bypass_queue(account.as_str(), |_| true);
            while self.state.session(key).is_some() || !is_account_idle() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    }

    /// Waits until no account has an event or a write in progress.
    pub async fn wait_until_idle(&self) {
        while !self.queues.are_idle() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Takes the link, the undelivered stanzas and the accepted count out of a departed session's mailbox.
    pub fn take_mailbox_contents(&self, account: &BareJid, key: SessionKey) -> EndedSession {
        let others: Vec<_> = self.state.read(|state| {
            // Include the account's other ended sessions, because they are still responsible for rerouting the messages
            // that they hold.
            let departed = state.departed_by_account(account).map(|departed| &departed.record);
            state.records_of_account(account).chain(departed).map(|other| other.session.key).collect()
        });
        if let Some(marks) = self.delivery.feed_marks(key) {
            self.final_marks.by_number.lock().insert(key.number, marks);
        }
        self.delivery.remove_session(key, &others)
    }

    /// Records that a departed session's contacts have been notified.
    pub fn mark_contacts_notified(&self, key: SessionKey) {
        self.departures.is_notified.lock().insert(key, true);
        self.final_marks.by_number.lock().remove(&key.number);
    }

    /// Handles the ended sessions that an earlier leader left behind or whose `End` command committed late. Removes
    /// those whose contacts have been notified from the replicated state.
    pub fn clean_up_ended_sessions(self: &Arc<Self>) {
        let departed: Vec<_> = self
            .state
            .read(|state| state.all_departed_sessions().map(|departed| departed.record.session.key).collect());
        let mut notified = Vec::new();
        for key in departed {
            // Clearing the flag keeps the next sweep from proposing the session again.
            let is_notified = self.departures.is_notified.lock().get_mut(&key).map(std::mem::take);
            match is_notified {
                Some(true) => notified.push(key),
                // The notification of the contacts, or the session's removal, is in progress.
                Some(false) => {}
                // This leader has not handled the session's end yet.
                None => self.handle_departed_session(key, None),
            }
        }
        if notified.is_empty() {
            return;
        }
        let leader = self.clone();
        self.spawn(async move {
            let command = Command::ForgetDeparted { keys: notified.clone() };
            let commit = leader.state.propose_within(FORGET_DELAY, command).await;
            if commit.await.is_ok() {
                for key in notified {
                    leader.delivery.discard_late_stanzas(key);
                    leader.departures.is_notified.lock().remove(&key);
                }
            }
        });
    }
}
