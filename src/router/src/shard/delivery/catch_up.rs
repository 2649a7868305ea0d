//! Moves a session's backlogs into its outbox as fast as its client takes stanzas. The backlogs hold the stanzas that
//! had to wait because the client was slow or away.
//!
//! The leader polls `catch_up_actions`, and runs each due [step](CatchUpAction::Step) in the account's queue. A step
//! calls `advance_backlogs` and `finish_step`, and then saves the session's *replicated record*. That record tells the
//! next leader that the session is behind, and in which rooms it would lack messages.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;
use vesta_engine::SessionKey;
use vesta_engine::replay::{IdRange, Page};
use vesta_wire::high_water::BroadcastEntry;
use vesta_xmpp::{BareJid, Envelope};

use super::backlogs::{Next, SessionBacklogs};
use super::mailbox::Mailbox;
use super::outbox::SendWindow;
use super::{ShardDelivery, complete_guards};
use crate::routing::backlog::is_stored_room_message;

/// How long a client that is behind may confirm nothing while it leaves an ack request unanswered.
const UNRESPONSIVE_STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// How long any other client that is behind may confirm nothing. Without stream management, only a completed write
/// shows progress, and one write can be large.
const STALL_TIMEOUT: Duration = Duration::from_secs(180);
/// How long a client must keep up before its replicated record is removed. The delay saves Raft entries for a client
/// that repeatedly falls behind and catches up.
const CAUGHT_UP_DELAY: Duration = Duration::from_secs(5);

/// The numbers of the sessions whose backlogs may need an action.
#[derive(Debug, Default)]
pub(super) struct WatchedSessions {
    numbers: Mutex<BTreeSet<u64>>,
    added: Notify,
}

impl WatchedSessions {
    pub(super) fn insert(&self, number: u64) {
        if self.numbers.lock().insert(number) {
            self.added.notify_one();
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CatchUpAction {
    /// The backlogs can advance, or the replicated record needs a change.
    Step,
    /// The client makes no progress.
    GiveUp,
}

/// The end of a step.
#[derive(Debug, Default)]
pub struct StepOutcome {
    /// The rooms that must remove the session, because it lacks some of their stanzas.
    pub lost_rooms: Vec<BareJid>,
    /// The value for [`Slot::BEHIND`](vesta_engine::Slot::BEHIND).
    pub record: Option<Bytes>,
    /// The version of `record`, to pass to `mark_record_replicated`. `None` if the session has caught up.
    pub version: Option<u32>,
}

impl Mailbox {
    /// Whether the session has a manager and a client, and is not being resumed.
    pub(super) fn is_connected(&self) -> bool {
        self.link.is_some() && !self.is_detached && self.resumption_fence.is_none()
    }

    /// Puts a stanza from the backlogs into the outbox, unless it is a late duplicate of a room's stored message.
    fn enqueue_unless_duplicate(&mut self, stanza: &Arc<Envelope>) {
        let entry = BroadcastEntry::from_envelope(stanza);
        let is_duplicate =
            is_stored_room_message(stanza) && entry.is_some_and(|entry| self.is_late_broadcast(stanza, entry));
        if !is_duplicate {
            self.enqueue_all([stanza]);
        }
    }

    /// Updates the times since when the client has stalled or kept up, and returns the action that is due, if any. A
    /// returned step is marked as queued, and no action follows until `allow_next_step`.
    fn schedule_next_action(&mut self, window: SendWindow, now: Instant) -> Option<CatchUpAction> {
        let is_connected = self.is_connected();
        let has_capacity = is_connected && self.outbox.has_capacity(window);
        let confirmed = self.outbox.last_confirmed();
        let backlogs = self.backlogs.as_mut().filter(|backlogs| !backlogs.is_step_queued)?;

        let may_stall = is_connected && !has_capacity;
        // A stall starts anew whenever the client confirms another stanza.
        let is_same_stall = backlogs.stalled_since.is_some_and(|(sequence, _)| sequence == confirmed);
        if !may_stall {
            backlogs.stalled_since = None;
        } else if !is_same_stall {
            backlogs.stalled_since = Some((confirmed, now));
        }
        let timeout = if self.is_unresponsive { UNRESPONSIVE_STALL_TIMEOUT } else { STALL_TIMEOUT };
        let has_stalled_too_long = backlogs.stalled_since.is_some_and(|(_, since)| now >= since + timeout);
        if has_stalled_too_long {
            backlogs.stalled_since = None;
            return Some(CatchUpAction::GiveUp);
        }

        let has_work = !backlogs.is_empty() || backlogs.is_inherited;
        let is_caught_up = has_capacity && !has_work;
        if !is_caught_up {
            backlogs.caught_up_since = None;
        } else if backlogs.caught_up_since.is_none() {
            backlogs.caught_up_since = Some(now);
        }
        let is_due = (has_capacity && has_work) || has_kept_up(backlogs, now) || !backlogs.is_replicated();
        backlogs.is_step_queued = is_due;
        is_due.then_some(CatchUpAction::Step)
    }
}

/// Whether the backlogs are empty, and the client has kept up for `CAUGHT_UP_DELAY`.
fn has_kept_up(backlogs: &SessionBacklogs, now: Instant) -> bool {
    backlogs.is_empty() && backlogs.caught_up_since.is_some_and(|since| now >= since + CAUGHT_UP_DELAY)
}

impl ShardDelivery {
    /// Registers a session that was behind under an earlier leader. `record` is from its [`StepOutcome`].
    pub fn inherit_backlogs(&self, key: SessionKey, record: &[u8]) {
        if let Some(sessions) = self.mailboxes.lock().as_mut() {
            let mailbox = sessions.entry(key.number).or_insert_with(|| Mailbox::for_inherited_session(key));
            mailbox.backlogs = Some(Box::new(SessionBacklogs::inherited(record)));
        }
    }

    /// Waits until [`ShardDelivery::catch_up_actions`] may have something to do.
    pub async fn wait_for_backlogs(&self) {
        if self.watched_sessions.numbers.lock().is_empty() {
            self.watched_sessions.added.notified().await;
        }
    }

    /// Returns the actions that are due for the sessions that are behind. Stops watching each session that has caught
    /// up, or that has no client and whose record is replicated.
    pub fn catch_up_actions(&self, now: Instant) -> Vec<(SessionKey, CatchUpAction)> {
        let mut actions = Vec::new();
        let mut sessions = self.mailboxes.lock();
        self.watched_sessions.numbers.lock().retain(|number| {
            let Some(mailbox) = sessions.as_mut().and_then(|sessions| sessions.get_mut(number)) else { return false };
            let key = SessionKey { number: *number, epoch: mailbox.epoch.0 };
            if let Some(action) = mailbox.schedule_next_action(self.window, now) {
                actions.push((key, action));
            }
            // The session stays watched while it is behind, and either has a client or waits for replication.
            mailbox.backlogs.as_ref().is_some_and(|backlogs| mailbox.is_connected() || !backlogs.is_replicated())
        });
        actions
    }

    /// Whether a connected session must ask its rooms and contacts to resend the state that an earlier leader held for
    /// it. Clears the flag, so it returns `true` only once.
    pub fn take_inherited_flag(&self, key: SessionKey) -> bool {
        self.update_mailbox(key.number, |mailbox| {
            if !mailbox.is_connected() {
                return false;
            }
            let Some(backlogs) = &mut mailbox.backlogs else { return false };
            std::mem::take(&mut backlogs.is_inherited)
        })
    }

    /// Has the `joined` rooms remove a session whose checkpoint does not say which of their messages it has left out.
    pub fn drop_rooms_in_doubt(&self, key: SessionKey, joined: impl Iterator<Item = BareJid>) {
        self.update_mailbox(key.number, |mailbox| {
            if let Some(backlogs) = &mut mailbox.backlogs {
                backlogs.drop_rooms_in_doubt(joined);
            }
        });
    }

    /// Fills a session's outbox from its backlogs and `page`. Returns the messages to read next, if the session can
    /// take more.
    pub fn advance_backlogs(&self, key: SessionKey, mut page: Option<(BareJid, Page)>) -> Option<(BareJid, IdRange)> {
        self.update_mailbox(key.number, |mailbox| {
            let mut to_read = None;
            while mailbox.is_connected() && !mailbox.outbox.is_half_full(self.window) {
                match mailbox.backlogs.as_mut()?.next(&mut page) {
                    Next::Deliver(stanza) => mailbox.enqueue_unless_duplicate(&stanza),
                    Next::Read(source, range) => {
                        to_read = Some((source, range));
                        break;
                    }
                    Next::Done => break,
                }
            }
            mailbox.start_draining(self.id(key.number));
            to_read
        })
    }

    /// Ends a step, and removes the session's backlogs if it has caught up. `has_record` says whether the replicated
    /// record shows the session as behind.
    pub fn finish_step(
        &self,
        key: SessionKey,
        has_record: bool,
        is_joined: impl Fn(&BareJid) -> bool,
        now: Instant,
    ) -> StepOutcome {
        self.update_mailbox(key.number, |mailbox| {
            let is_connected = mailbox.is_connected();
            let has_capacity = is_connected && mailbox.outbox.has_capacity(self.window);
            let Some(backlogs) = &mut mailbox.backlogs else { return StepOutcome::default() };
            let mut lost_rooms = if is_connected { backlogs.take_lost_rooms() } else { Vec::new() };
            lost_rooms.retain(&is_joined);
            let is_idle = backlogs.is_empty() && !backlogs.is_inherited && !backlogs.has_waiting_senders();
            // An existing record is removed only after the client has kept up for a while.
            let has_caught_up = is_idle && has_capacity && (!has_record || has_kept_up(backlogs, now));
            if has_caught_up {
                mailbox.backlogs = None;
                return StepOutcome { lost_rooms, ..StepOutcome::default() };
            }
            let (record, version) = backlogs.record(is_joined);
            // Every leader assumes that a hibernating session is behind, so an empty record need not be created.
            let is_implied = mailbox.hibernation.is_some() && record.is_empty() && !has_record;
            let record = if is_implied { None } else { Some(record) };
            StepOutcome { lost_rooms, record, version: Some(version) }
        })
    }

    /// Releases the senders that have waited for this version of the replicated record.
    pub fn mark_record_replicated(&self, key: SessionKey, version: u32) {
        let released = self.update_mailbox(key.number, |mailbox| {
            mailbox.backlogs.as_mut().map(|backlogs| backlogs.mark_replicated(version)).unwrap_or_default()
        });
        complete_guards(released);
    }

    /// Records that the session's queued step has run, so that another can be queued.
    pub fn allow_next_step(&self, key: SessionKey) {
        self.update_mailbox(key.number, |mailbox| {
            if let Some(backlogs) = &mut mailbox.backlogs {
                backlogs.is_step_queued = false;
            }
        });
    }

    /// The rooms that sessions must leave now, because the next leader may not know the replicated record.
    pub fn rooms_lost_without_record(&self) -> Vec<(SessionKey, BTreeSet<BareJid>)> {
        let sessions = self.mailboxes.lock();
        let lost = sessions.iter().flatten().filter_map(|(number, mailbox)| {
            // A hibernating session's snapshot includes its held stanzas.
            let is_handed_over = mailbox.hibernation.is_some();
            let rooms = mailbox.backlogs.as_ref()?.rooms_lost_without_record(is_handed_over);
            Some((SessionKey { number: *number, epoch: mailbox.epoch.0 }, rooms))
        });
        lost.collect()
    }
}
