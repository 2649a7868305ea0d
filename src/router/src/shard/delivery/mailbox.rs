//! One session's inbox, outbox and link to its connection manager.
//!
//! A new leader knows nothing of a session's queues until the manager *announces* the session, that is, reports its
//! sequence numbers and the messages that it already has.

use std::sync::Arc;

use tokio::sync::Notify;
use vesta_engine::SessionKey;
use vesta_wire::high_water::{BroadcastEntry, HighWaterMarks, ReceivedMessages};
use vesta_wire::{Epoch, Sequence, SessionId};
use vesta_xmpp::{Envelope, Flags, MessageType, StanzaType};

use super::backlogs::SessionBacklogs;
use super::csi::CsiBuffer;
use super::hibernation::Hibernation;
use super::inbox::Inbox;
use super::limits::SlowReaderMarker;
use super::outbox::{Outbox, ReleasedGuards};
use super::{OrphanedStanzas, SessionProgress, UnconfirmedStanza};
use crate::routing::AckGuard;
use crate::routing::backlog::{is_room_traffic, is_state};
use crate::routing::managers::ManagerHandle;

/// A value for `other_recipient_count` that keeps a stanza from being rerouted when the session ends. Only a stanza
/// with the count 0 is rerouted, so any higher count would do.
const NOT_REROUTED: usize = 1;

/// Whether the shard holds a stream management checkpoint of the session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub(super) enum CheckpointState {
    #[default]
    None,
    /// This leader has saved a checkpoint.
    Saved,
    /// This leader has restored the mailbox from a checkpoint.
    Restored,
}

#[derive(Debug, Default)]
pub(super) struct Mailbox {
    pub(super) epoch: Epoch,
    /// `None` until the connection manager has announced the session's sequence numbers to this leader.
    pub(super) inbox: Option<Inbox>,
    pub(super) outbox: Outbox,
    /// The link to the session's connection manager. `None` until the manager has announced the session, while the link
    /// is down, and after the session's stream has ended.
    pub(super) link: Option<Arc<ManagerHandle>>,
    /// Whether the link's writer is draining the outbox. New stanzas then queue behind.
    pub(super) is_lagging: bool,
    /// Whether the outbox overflowed, so that the session is about to end.
    pub(super) is_overflowing: bool,
    pub(super) slow_reader_marker: Option<SlowReaderMarker>,
    /// Whether the session is detached or being resumed. Cleared when a manager announces the session.
    pub(super) is_detached: bool,
    pub(super) hibernation: Option<Hibernation>,
    /// Set while the session is behind.
    pub(super) backlogs: Option<Box<SessionBacklogs>>,
    /// The stored messages that the manager had when it first announced the session here.
    pub(super) messages_received_at_announcement: ReceivedMessages,
    /// The id of the newest message that the session has received from each room or other broadcast source.
    pub(super) high_water_marks: Option<Box<HighWaterMarks>>,
    /// Set while the client is inactive (XEP-0352).
    pub(super) csi_buffer: Option<Box<CsiBuffer>>,
    /// Whether the client leaves an ack request unanswered. It then counts as inactive, but nothing is buffered.
    pub(super) is_unresponsive: bool,
    pub(super) checkpoint: CheckpointState,
    /// The number of the last granted resumption request, or 0 if there was none.
    pub(super) resume_attempt: u64,
    /// Set while a resumption fences the old stream. Notified whenever
    /// [`ShardDelivery::sequences_if_drained`](super::ShardDelivery::sequences_if_drained) may have become available.
    pub(super) resumption_fence: Option<Arc<Notify>>,
}

impl Mailbox {
    /// Creates the mailbox of a session from an earlier leader, which its manager has not announced to this leader yet.
    pub(super) fn for_inherited_session(key: SessionKey) -> Self {
        Self { epoch: Epoch(key.epoch), outbox: Outbox::for_inherited_session(), ..Self::default() }
    }

    /// Wakes a resumption that waits for the old stream's frames to finish.
    pub(super) fn notify_progress(&self) {
        if let Some(fence) = &self.resumption_fence {
            fence.notify_waiters();
        }
    }

    /// Marks the session as detached, and releases the senders of stanzas that cannot be replicated.
    pub(super) fn detach(&mut self) -> ReleasedGuards {
        self.is_detached = true;
        self.outbox.release_unreplicable_guards()
    }

    /// The session's sequence numbers, as a manager that had received the stanzas up to `last` would report them.
    pub(super) fn progress(&self, inbox: &Inbox, last: Sequence, confirmed: Sequence) -> SessionProgress {
        SessionProgress {
            outbound_received_up_to: last,
            outbound_delivered_up_to: confirmed,
            inbound_accepted_up_to: inbox.accepted_up_to(),
            inbound_sent_up_to: inbox.last_seen_sequence(),
            received_messages: self.outbox.delivered_messages(last),
            high_water_marks: self.high_water_marks_up_to(last),
        }
    }

    /// Returns the stanzas that only this ending leadership holds. Leaves out those that a connected manager already
    /// has, and those of a hibernating session that are in its snapshot or may be dropped.
    pub(super) fn into_orphaned_stanzas(self, number: u64, has_snapshot: bool) -> OrphanedStanzas {
        let (sent_count, mut stanzas) = match (self.link, self.checkpoint, self.hibernation) {
            // With neither a manager nor a checkpoint, even the sent stanzas may exist only here.
            (None, CheckpointState::None, None) => (self.outbox.sent_stanzas().count(), self.outbox.into_unconfirmed()),
            _ => (0, self.outbox.into_unreceived()),
        };
        if self.hibernation.is_some() {
            let is_groupchat = |it: &UnconfirmedStanza| it.stanza.kind == StanzaType::Message(MessageType::Groupchat);
            let may_be_left_out = |it: &UnconfirmedStanza| has_snapshot || is_groupchat(it);
            // A stanza whose sender still waits is always returned.
            stanzas.retain(|it| it.guard.is_awaited() || !may_be_left_out(it));
        }
        let mut buffered = self.csi_buffer.map(|mut csi_buffer| csi_buffer.take()).unwrap_or_default();
        // Of the backlogs, only the rooms' state is returned. The next leader refreshes the contacts' presence itself,
        // but does not ask the rooms for all occupants.
        let held = self.backlogs.iter().flat_map(|backlogs| backlogs.stanzas());
        buffered.extend(held.filter(|it| is_room_traffic(it) && is_state(it)).cloned());
        stanzas.extend(buffered.into_iter().map(|stanza| UnconfirmedStanza {
            stanza,
            guard: AckGuard::none(),
            other_recipient_count: NOT_REROUTED,
        }));
        OrphanedStanzas { key: SessionKey { number, epoch: self.epoch.0 }, stanzas, sent_count }
    }

    /// Unlinks the session from its manager. Stanzas in flight are held in the outbox again, with their guards.
    pub(super) fn unlink_manager(&mut self, id: SessionId) -> Option<Arc<ManagerHandle>> {
        self.is_lagging = false;
        let link = self.link.take()?;
        link.for_each_in_flight(id, |sequence, it| self.outbox.set_sent_guard(sequence, &it.stanza, &it.guard));
        Some(link)
    }

    /// Records a broadcast as the newest message that the session has received from its sender.
    pub(super) fn advance_high_water_mark(&mut self, stanza: &Envelope, entry: BroadcastEntry) {
        self.high_water_marks.get_or_insert_default().record_stanza(stanza, entry);
    }

    /// Whether a broadcast is a delayed one from an earlier leader of the sending room's shard.
    pub(super) fn is_late_broadcast(&self, stanza: &Envelope, entry: BroadcastEntry) -> bool {
        self.high_water_marks.as_ref().is_some_and(|high_water_marks| high_water_marks.is_stale(stanza, entry))
    }

    /// Whether the session is known to have received the stanza already. A carbon copy counts only once the client has
    /// it, because copies are not rerouted if the session ends.
    pub(super) fn has_received(&self, stanza: &Envelope, entry: Option<BroadcastEntry>) -> bool {
        let is_session_announced = self.inbox.is_some();
        if !is_session_announced {
            return false;
        }
        if let Some(entry) = entry {
            return self.high_water_marks.as_ref().is_none_or(|high_water_marks| high_water_marks.covers(entry));
        }
        let id = stanza.stored_id();
        let was_announced = if stanza.flags.has(Flags::MAYBE_DELIVERED) {
            self.messages_received_at_announcement.contains(id)
        } else {
            // Require this exact id, because an offline message may be older than many that the session has received.
            self.messages_received_at_announcement.contains_explicitly(id)
        };
        let is_known = was_announced || self.outbox.has_seen_stored_message(id);
        is_known && (stanza.flags.has(Flags::SESSION_COPY) || !self.outbox.has_only_carbon_copy(id))
    }

    pub(super) fn flush_csi_buffer(&mut self, id: SessionId) {
        let Some(stanzas) = self.csi_buffer.as_mut().map(|csi_buffer| csi_buffer.take()) else { return };
        self.enqueue_all(&stanzas);
        self.start_draining(id);
    }

    /// Adds stanzas that only this session gets to the outbox. An overflow is detected when the next stanza is added.
    pub(super) fn enqueue_all<'a>(&mut self, stanzas: impl IntoIterator<Item = &'a Arc<Envelope>>) {
        for stanza in stanzas {
            if let Some(entry) = BroadcastEntry::from_envelope(stanza) {
                self.advance_high_water_mark(stanza, entry);
            }
            let _has_room = self.enqueue(stanza, NOT_REROUTED);
        }
    }

    /// Flushes and removes the CSI buffer when the client becomes active. Returns whether an earlier leader's buffer
    /// may have been lost.
    pub(super) fn end_csi_buffering(&mut self) -> bool {
        let Some(mut csi_buffer) = self.csi_buffer.take() else { return false };
        self.enqueue_all(&csi_buffer.take());
        csi_buffer.may_have_missed_stanzas
    }

    /// Marks the session as lagging if it has unsent stanzas, so that the link's writer drains the outbox.
    pub(super) fn start_draining(&mut self, id: SessionId) {
        if let Some(link) = self.link.as_ref()
            && !self.is_lagging
            && self.outbox.has_unsent()
        {
            self.is_lagging = true;
            link.mark_lagging(id);
        }
    }

    /// The newest message id that the client has from each room, given that it has received all stanzas up to
    /// `delivered`.
    pub(super) fn high_water_marks_up_to(&self, delivered: Sequence) -> HighWaterMarks {
        let mut high_water_marks = self.high_water_marks.as_deref().cloned().unwrap_or_default();
        let undelivered = self.outbox.stanzas_after(delivered).filter_map(|it| BroadcastEntry::from_envelope(it));
        for entry in undelivered.chain(self.outbox.omitted_room_messages(delivered)) {
            high_water_marks.rewind_before(entry);
        }
        high_water_marks
    }

    /// Discards the checkpoint, and any state restored from it. Called when the manager returns, because the checkpoint
    /// may then be stale.
    pub(super) fn discard_checkpoint(&mut self) {
        let was_restored = self.checkpoint == CheckpointState::Restored;
        self.checkpoint = CheckpointState::None;
        if was_restored {
            self.inbox = None;
            self.outbox.forget_sent();
        }
    }

    pub(super) fn uses_link(&self, link: &Arc<ManagerHandle>) -> bool {
        self.link.as_ref().is_some_and(|it| Arc::ptr_eq(it, link))
    }

    /// Adds a stanza to the outbox. `others` is the number of other sessions that also get it. Returns `false` if the
    /// outbox overflowed and the session must end. Further stanzas are kept for rerouting, up to a hard limit.
    pub(super) fn enqueue(&mut self, stanza: &Arc<Envelope>, others: usize) -> bool {
        if !self.is_overflowing {
            let is_queued = self.outbox.push(stanza.clone(), others).is_ok();
            if is_queued {
                return true;
            }
        }
        let is_kept = self.outbox.push_over_limit(stanza.clone(), others).is_ok();
        if !is_kept {
            tracing::warn!("dropped a stanza for a session that is closing because its outbox overflowed");
        }
        false
    }
}
