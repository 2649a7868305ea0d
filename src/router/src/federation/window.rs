//! The in-memory front of a peer's queue: its stanzas in order, and the stream and batch in which each was sent.
//!
//! A *stored* stanza is also in the journal, the queue's part in the database. An *unstored* one, such as presence,
//! exists only here. The two kinds have separate limits.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Instant;

use vesta_engine::Timestamp;
use vesta_engine::message_store::StoredId;
use vesta_wire::peers::QueuedStanza;
use vesta_xmpp::Envelope;

use super::usage::{QueueSize, QueueUsage};
use crate::routing::AckGuard;

/// The most stored messages in memory. Further messages stay in the database until there is room.
const STORED_STANZAS_MAX: usize = 4_096;
/// The same limit in bytes.
const STORED_BYTES_MAX: usize = 2 << 20;
/// Limits for stanzas that are not stored. Further stanzas are refused (P7).
const UNSTORED_SIZE_MAX: QueueSize = QueueSize { stanza_count: 32_768, bytes: 16 << 20 };
/// The peer is behind once its unstored stanzas have this many bytes.
const WINDOW_BYTES: usize = 2 << 20;
/// The size at which a batch ends. A peer acknowledges whole batches, so a slow one needs small ones to show its
/// progress.
const BATCH_BYTES: usize = 48 << 10;
/// The position of a stanza that is not in the journal.
pub(super) const UNSTORED_POSITION: u64 = 0;

/// How far a stanza in the window has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// The message is being written to the store. Later stanzas are not sent until it is durable.
    Writing,
    /// The stanza waits for a stream's next batch.
    Ready,
    /// The stanza went out in a batch that the peer has not acked yet.
    Sent { stream_id: u64, batch_number: u64 },
}

pub(super) struct WindowEntry {
    pub(super) queued_stanza: QueuedStanza,
    pub(super) queued_at: Timestamp,
    pub(super) state: State,
    /// The sender that waits until a manager has the stanza, and until when it waits.
    pub(super) sender: Option<(AckGuard, Instant)>,
}

impl WindowEntry {
    pub(super) fn new(queued_stanza: QueuedStanza, queued_at: Timestamp, state: State) -> Self {
        Self { queued_stanza, queued_at, state, sender: None }
    }

    /// Whether the journal has the stanza, or is writing it.
    pub(super) fn is_stored(&self) -> bool {
        self.queued_stanza.position != UNSTORED_POSITION
    }

    /// Whether the stanza was not sent to a manager, is not in the journal, and has no waiting sender that would
    /// retransmit it.
    fn is_only_copy(&self) -> bool {
        self.state == State::Ready && !self.is_stored() && self.sender.is_none()
    }

    fn was_sent_on(&self, stream: u64) -> bool {
        matches!(self.state, State::Sent { stream_id, .. } if stream_id == stream)
    }

    fn release_sender(&mut self) {
        if let Some((guard, _)) = self.sender.take() {
            guard.mark_done();
        }
    }
}

/// The stanzas removed from the window, and the ranges of store positions that no longer contain a queued message.
#[derive(Default)]
pub(super) struct RemovedStanzas {
    pub(super) stanzas: Vec<QueuedStanza>,
    pub(super) stored_id_ranges: Vec<(StoredId, StoredId)>,
}

impl RemovedStanzas {
    /// Adds a stored message's id to the last range, or starts a new range with it.
    fn add_stored_id(&mut self, id: StoredId, extends_last_range: bool) {
        match self.stored_id_ranges.last_mut() {
            Some((_, end)) if extends_last_range => *end = id,
            _ => self.stored_id_ranges.push((id, id)),
        }
    }
}

/// The stanzas in memory, oldest first. A stanza's `position` is its id in the journal, or 0 if it is not stored.
#[derive(Default)]
pub(super) struct SendWindow {
    items: VecDeque<WindowEntry>,
    size_bytes: usize,
    pub(super) unstored_usage: QueueUsage,
}

impl SendWindow {
    pub(super) fn oldest_queued_at(&self) -> Option<Timestamp> {
        self.items.front().map(|item| item.queued_at)
    }

    /// Whether another stored message fits in memory. Unstored stanzas do not count towards this limit.
    pub(super) fn has_capacity(&self) -> bool {
        let QueueSize { stanza_count, bytes } = self.unstored_usage.total;
        self.items.len() - (stanza_count as usize) < STORED_STANZAS_MAX
            && self.size_bytes - (bytes as usize) < STORED_BYTES_MAX
    }

    pub(super) fn has_capacity_for_unstored(&self, stanza: &Envelope) -> bool {
        self.unstored_usage.has_capacity_for(stanza, UNSTORED_SIZE_MAX)
    }

    /// The number and the size of the unstored stanzas.
    fn unstored(&self) -> (usize, usize) {
        let QueueSize { stanza_count, bytes } = self.unstored_usage.total;
        (stanza_count as usize, bytes as usize)
    }

    /// Whether the peer is behind: its unstored stanzas have reached the number `send_window`, or `WINDOW_BYTES`.
    pub(super) fn is_beyond(&self, send_window: usize) -> bool {
        let (count, bytes) = self.unstored();
        count >= send_window || bytes >= WINDOW_BYTES
    }

    /// Whether the peer has taken enough for another burst from its backlogs.
    pub(super) fn has_capacity_for_burst(&self, send_window: usize) -> bool {
        let (count, bytes) = self.unstored();
        count < send_window / 4 && bytes < WINDOW_BYTES / 4
    }

    /// The (count, bytes) that such a burst may still have. It leaves half of the window to other stanzas.
    pub(super) fn space_for_burst(&self, send_window: usize) -> Option<(usize, usize)> {
        let (count, bytes) = self.unstored();
        let has_space = count < send_window / 2 && bytes < WINDOW_BYTES / 2;
        has_space.then(|| (send_window / 2 - count, WINDOW_BYTES / 2 - bytes))
    }

    /// Releases the senders of the stanzas that a stream's manager has.
    pub(super) fn release_received(&mut self, stream: u64) {
        for entry in &mut self.items {
            if entry.was_sent_on(stream) {
                entry.release_sender();
            }
        }
    }

    /// Takes the senders that have waited long enough, each with its stanza.
    pub(super) fn take_overdue_senders(&mut self, now: Instant) -> Vec<(Arc<Envelope>, AckGuard)> {
        let mut overdue = Vec::new();
        for entry in &mut self.items {
            if let Some((guard, _)) = entry.sender.take_if(|(_, deadline)| now >= *deadline) {
                overdue.push((entry.queued_stanza.stanza.clone(), guard));
            }
        }
        overdue
    }

    pub(super) fn has_only_copies(&self) -> bool {
        self.items.iter().any(WindowEntry::is_only_copy)
    }

    pub(super) fn has_unsent(&self) -> bool {
        self.items.iter().rev().any(|it| !matches!(it.state, State::Sent { .. }))
    }

    /// Empties the window, and returns the stanzas of which it has the only copy.
    pub(super) fn take_unsent(&mut self) -> Vec<Arc<Envelope>> {
        let only_here = std::mem::take(self).items.into_iter().filter(WindowEntry::is_only_copy);
        only_here.map(|it| it.queued_stanza.stanza).collect()
    }

    pub(super) fn push(&mut self, item: WindowEntry) {
        self.size_bytes += item.queued_stanza.stanza.estimated_size();
        if !item.is_stored() {
            self.unstored_usage.add(&item.queued_stanza.stanza);
        }
        self.items.push_back(item);
    }

    /// Marks the messages up to this position as durable.
    pub(super) fn mark_written(&mut self, position: u64) {
        for entry in &mut self.items {
            if entry.state == State::Writing && entry.queued_stanza.position <= position {
                entry.state = State::Ready;
            }
        }
    }

    /// Returns the next batch of ready stanzas that match `is_for_stream`, and marks them as sent on `stream`.
    pub(super) fn take_batch(
        &mut self,
        stream: u64,
        batch_number: u64,
        is_for_stream: impl Fn(&QueuedStanza) -> bool,
    ) -> Vec<QueuedStanza> {
        let mut taken = Vec::new();
        let mut bytes = 0;
        // A component may have several streams. While a sender has unacked stanzas on another stream, its later stanzas
        // wait, because that stream may fail and the earlier ones would then arrive out of order.
        let mut senders_elsewhere = BTreeSet::new();
        for item in self.items.iter_mut().take_while(|it| it.state != State::Writing) {
            let sender = || item.queued_stanza.stanza.sender_bare_jid();
            match item.state {
                State::Sent { stream_id, .. } if stream_id != stream => {
                    senders_elsewhere.insert(sender());
                    continue;
                }
                State::Ready if is_for_stream(&item.queued_stanza) => {}
                _ => continue,
            }
            if !senders_elsewhere.is_empty() && senders_elsewhere.contains(&sender()) {
                continue;
            }
            item.state = State::Sent { stream_id: stream, batch_number };
            bytes += item.queued_stanza.stanza.estimated_size();
            taken.push(item.queued_stanza.clone());
            if bytes >= BATCH_BYTES {
                break;
            }
        }
        taken
    }

    /// Marks a stream's unacknowledged stanzas as ready to be sent again. Returns the largest of them.
    pub(super) fn requeue_unacked(&mut self, stream: u64) -> Option<QueuedStanza> {
        let mut largest: Option<&QueuedStanza> = None;
        for entry in &mut self.items {
            if !entry.was_sent_on(stream) {
                continue;
            }
            entry.state = State::Ready;
            let size = entry.queued_stanza.stanza.estimated_size();
            if largest.is_none_or(|queued| size >= queued.stanza.estimated_size()) {
                largest = Some(&entry.queued_stanza);
            }
        }
        largest.cloned()
    }

    /// Removes the matching stanzas and releases their senders. Consecutive stored messages form one range of ids.
    pub(super) fn remove_matching(&mut self, mut is_removed: impl FnMut(&WindowEntry) -> bool) -> RemovedStanzas {
        let mut removed = RemovedStanzas::default();
        let mut was_previous_stored_removed = false;
        self.items.retain_mut(|item| {
            if !is_removed(item) {
                if item.is_stored() {
                    was_previous_stored_removed = false;
                }
                return true;
            }
            if item.is_stored() {
                removed.add_stored_id(StoredId(item.queued_stanza.position), was_previous_stored_removed);
                was_previous_stored_removed = true;
            }
            item.release_sender();
            self.size_bytes -= item.queued_stanza.stanza.estimated_size();
            if !item.is_stored() {
                self.unstored_usage.remove(&item.queued_stanza.stanza);
            }
            removed.stanzas.push(item.queued_stanza.clone());
            false
        });
        // An empty window frees its buffer.
        if self.items.is_empty() {
            self.items = VecDeque::new();
        }
        removed
    }
}

#[cfg(test)]
mod tests {
    use vesta_xmpp::{Envelope, MessageType, StanzaType};

    use super::*;

    fn window(items: &[(u64, State)]) -> SendWindow {
        let mut window = SendWindow::default();
        for &(position, state) in items {
            let stanza = Envelope::new(StanzaType::Message(MessageType::Chat)).into();
            window.push(WindowEntry::new(QueuedStanza { id: None, position, stanza }, Timestamp(0), state));
        }
        window
    }

    fn positions(stanzas: Vec<QueuedStanza>) -> Vec<u64> {
        stanzas.iter().map(|it| it.position).collect()
    }

    #[test]
    fn message_being_written_blocks_later_stanzas() {
        let mut window = window(&[(1, State::Ready), (2, State::Writing), (0, State::Ready)]);
        assert_eq!(positions(window.take_batch(7, 1, |_| true)), [1]);
        window.mark_written(2);
        assert_eq!(positions(window.take_batch(7, 2, |_| true)), [2, 0]);
        window.requeue_unacked(7);
        assert_eq!(positions(window.take_batch(8, 1, |_| true)), [1, 2, 0]);
    }

    #[test]
    fn senders_stanzas_wait_for_its_earlier_ones_on_another_stream() {
        let mut window = window(&[(1, State::Sent { stream_id: 7, batch_number: 1 }), (2, State::Ready)]);
        assert!(window.take_batch(8, 1, |_| true).is_empty());
        window.requeue_unacked(7);
        assert_eq!(positions(window.take_batch(8, 1, |_| true)), [1, 2]);
    }

    #[test]
    fn removed_ranges_exclude_messages_that_are_still_queued() {
        let mut window = window(&[1, 0, 2, 3, 4].map(|position| (position, State::Ready)));
        let removed = window.remove_matching(|item| ![0, 3].contains(&item.queued_stanza.position));
        assert_eq!(removed.stored_id_ranges, [(StoredId(1), StoredId(2)), (StoredId(4), StoredId(4))]);
    }
}
