//! Applies a client's changes to its session at once, and commits them with the shard's next entry.
//!
//! The client gets its answers without waiting for Raft. Its frames stay unaccepted until the commit, so the manager
//! retransmits them to a new leader. That leader holds the account's other events for them, or it would route by an
//! outdated presence or carbons setting.
//!
//! A client's ack request (`<r/>`) or message, a lost manager and a hand-over hasten the commit. A database write or a
//! kick from a room waits for the commit, because the retransmitted frames would otherwise undo later changes.
//!
//! On a busy router, a session's end also waits for the next entry, and the manager retransmits it until it is
//! committed. Stanzas that arrive meanwhile are rerouted like any undelivered ones.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use vesta_engine::ports::OutcomeUnknown;
use vesta_engine::{Session, SessionChange, SessionKey};
use vesta_wire::Sequence;
use vesta_xmpp::{BareJid, Envelope, IqType, Jid, PresenceType, StanzaType};

use super::{AccountEvent, ShardLeader};
use crate::clock;
use crate::shard::state::{COMMIT_DELAY, Command};

/// How long a new leader holds an account's events for a manager that may have died too.
const RETRANSMISSION_TIMEOUT: Duration = Duration::from_millis(500);

impl ShardLeader {
    /// Applies a change to a session, and returns the changed session if it exists.
    ///
    /// `frame` is the session's own frame that caused the change. If that frame can be held unaccepted, the manager
    /// would retransmit it to a new leader, so this function returns before the commit. Otherwise it waits for it.
    pub(super) async fn change_session(
        self: &Arc<Self>,
        key: SessionKey,
        change: SessionChange,
        frame: Option<Sequence>,
    ) -> Result<Option<Arc<Session>>, OutcomeUnknown> {
        let held_frame = self.hold_frame_until_commit(key, frame);
        let delay = if held_frame.is_some() { COMMIT_DELAY } else { Duration::ZERO };
        let committed = self.state.propose_within(delay, Command::Change { key, change: change.clone() }).await;
        // An ended leadership must not apply the change early. It takes the path that waits for the commit's outcome.
        let held_frame = if self.state.leadership_ended.is_cancelled() { None } else { held_frame };
        let Some(sequence) = held_frame else {
            committed.await?;
            // The account's earlier changes are committed too, but their tasks may not have run yet. `settle` replaces
            // the leader's uncommitted version of the session with the committed one.
            if let Some(session) = self.state.session(key) {
                self.state.group.update_locally(|machine| machine.0.settle(&session));
            }
            return Ok(self.state.session(key));
        };
        let changed = self.state.group.update_locally(|machine| machine.0.apply_uncommitted(key, change));
        let leader = self.clone();
        let session = changed.clone();
        self.spawn(async move {
            let outcome = committed.await;
            if let Some(session) = session {
                leader.state.group.update_locally(|machine| machine.0.settle(&session));
            }
            if outcome.is_ok() {
                leader.delivery.mark_committed(key, sequence);
            }
        });
        Ok(changed)
    }

    /// Keeps a session's frame unaccepted until its change is committed. Returns the frame if it is now held, and
    /// `None` if the commit must not be deferred.
    fn hold_frame_until_commit(&self, key: SessionKey, frame: Option<Sequence>) -> Option<Sequence> {
        let sequence = frame?;
        if self.router.config.is_single_node() {
            return None;
        }
        let is_held = self.delivery.await_commit(key, sequence);
        is_held.then_some(sequence)
    }

    /// Whether a client's stanza must wait for the commit, because a new leader would repeat its write over a newer
    /// one. A message need not wait, because a repeated message is deduplicated.
    pub(super) fn is_write_behind_change(&self, key: SessionKey, stanza: &Envelope) -> bool {
        let is_write = match stanza.kind {
            StanzaType::Iq(IqType::Set) => !self.router.engine().stores_nothing(stanza),
            StanzaType::Presence(_) => !stanza.is_ephemeral(),
            StanzaType::Iq(_) | StanzaType::Message(_) => false,
        };
        is_write && self.state.read(|state| state.has_uncommitted(key))
    }

    /// Whether a stanza for a session must wait for the commit, because it ends a directed presence that a new leader
    /// would repeat. That would undo a kick from a room.
    pub(super) fn ends_uncommitted_presence(&self, to: &Jid, stanza: &Envelope) -> bool {
        if stanza.kind != StanzaType::Presence(PresenceType::Unavailable) {
            return false;
        }
        let Some(from) = stanza.from.as_ref() else {
            return false;
        };
        self.state.read(|state| {
            state
                .record_by_jid(to)
                .is_some_and(|it| state.has_uncommitted(it.session.key) && it.session.directed.contains(from))
        })
    }

    /// Commits the deferred changes. Returns `false` if the leadership has ended.
    pub(super) async fn commit_changes(&self) -> bool {
        let outcome = self.state.leadership_ended.run_until_cancelled(self.state.group.flush()).await;
        // Yield, so that the tasks that wait for this commit can accept their frames first.
        tokio::task::yield_now().await;
        outcome == Some(Ok(())) && !self.state.leadership_ended.is_cancelled()
    }

    /// Whether an event must wait, because its account may have changes that the previous leader has not committed.
    pub(super) fn awaits_retransmissions(&self, account: &BareJid, work: &AccountEvent) -> bool {
        use AccountEvent::{Administer, Bind, Inbound, Outbound};
        matches!(work, Inbound(_) | Outbound { .. } | Bind { .. } | Administer { .. })
            && !work.has_high_priority()
            && self.is_catching_up(account)
    }

    /// Whether this leader is new, and still waits for the account's managers to retransmit frames.
    pub(super) fn is_catching_up(&self, account: &Jid) -> bool {
        if !self.lifecycle.is_new.load(Ordering::Relaxed) {
            return false;
        }
        if clock::monotonic_now() > *self.lifecycle.has_quorum_since.lock() + RETRANSMISSION_TIMEOUT {
            self.lifecycle.is_new.store(false, Ordering::Relaxed);
            return false;
        }
        self.may_lack_changes(&account.to_bare())
    }

    /// Whether a stanza is a presence probe that must be answered later, because this leader may lack the account's
    /// latest presence. Contacts drop a retransmitted presence, so they would keep an outdated answer.
    pub(super) fn is_early_probe(&self, account: &BareJid, stanza: &Envelope) -> bool {
        stanza.kind == StanzaType::Presence(PresenceType::Probe)
            && !self.router.config.is_single_node()
            && self.may_lack_changes(account)
    }

    /// Whether one of the account's attached sessions has frames that its manager has yet to retransmit.
    fn may_lack_changes(&self, account: &BareJid) -> bool {
        let attached: Vec<_> = self.state.read(|state| {
            let records = state.records_of_account(account).filter(|it| it.resumption_if_detached_or_lost().is_none());
            records.map(|it| it.session.key).collect()
        });
        !attached.into_iter().all(|key| self.delivery.has_all_retransmissions(key))
    }
}
