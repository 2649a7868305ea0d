//! The in-memory front of a peer's queue: its stanzas in order, and the stream and batch in which each was sent.

use std::collections::VecDeque;

use vesta_engine::Timestamp;
use vesta_engine::message_store::StoredId;
use vesta_wire::peers::QueuedStanza;
use vesta_xmpp::Envelope;

use super::usage::{QueueSize, Usage};

/// Limits for stored messages in memory, as (count, bytes). Further messages stay in the database until there is room.
const STORED_STANZAS_AND_BYTES_MAX: (usize, usize) = (4_096, 2 << 20);
/// Limits for stanzas that are not stored. Further stanzas are refused (P7).
const UNSTORED_SIZE_MAX: QueueSize = QueueSize { stanzas: 32_768, bytes: 16 << 20 };
const BATCH_STANZAS_AND_BYTES_MAX: (usize, usize) = (512, 512 << 10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// The message is being written to the store. Later stanzas are not sent until it is durable.
    Writing,
    Ready,
    Sent {
        stream: u64,
        batch: u64,
    },
}

pub(super) struct Item {
    pub(super) queued: QueuedStanza,
    pub(super) queued_at: Timestamp,
    pub(super) state: State,
}

/// The stanzas removed from the window, and the ranges of store positions that no longer contain a queued message.
#[derive(Default)]
pub(super) struct RemovedStanzas {
    pub(super) stanzas: Vec<QueuedStanza>,
    pub(super) ranges: Vec<(StoredId, StoredId)>,
}

#[derive(Default)]
pub(super) struct Window {
    items: VecDeque<Item>,
    bytes: usize,
    pub(super) unstored: Usage,
}

impl Window {
    pub(super) fn oldest(&self) -> Option<Timestamp> {
        self.items.front().map(|item| item.queued_at)
    }

    /// Whether another stored message fits in memory. Unstored stanzas do not count towards this limit.
    pub(super) fn has_capacity(&self) -> bool {
        let QueueSize { stanzas, bytes } = self.unstored.total;
        self.items.len() - (stanzas as usize) < STORED_STANZAS_AND_BYTES_MAX.0
            && self.bytes - (bytes as usize) < STORED_STANZAS_AND_BYTES_MAX.1
    }

    pub(super) fn admits_unstored(&self, stanza: &Envelope) -> bool {
        self.unstored.admits(stanza, UNSTORED_SIZE_MAX)
    }

    pub(super) fn push(&mut self, item: Item) {
        self.bytes += item.queued.stanza.weight();
        if item.queued.position == 0 {
            self.unstored.add(&item.queued.stanza);
        }
        self.items.push_back(item);
    }

    /// Marks the messages up to this position as durable.
    pub(super) fn mark_written(&mut self, position: u64) {
        let written = self.items.iter_mut().filter(|it| it.state == State::Writing && it.queued.position <= position);
        written.for_each(|item| item.state = State::Ready);
    }

    /// Returns the next batch of ready stanzas that match `is_for_stream`, and marks them as sent on `stream`.
    pub(super) fn take_batch(
        &mut self,
        stream: u64,
        batch: u64,
        is_for_stream: impl Fn(&QueuedStanza) -> bool,
    ) -> Vec<QueuedStanza> {
        let (mut taken, mut bytes) = (Vec::new(), 0);
        let ready =
            self.items.iter_mut().take_while(|it| it.state != State::Writing).filter(|it| it.state == State::Ready);
        for item in ready.filter(|it| is_for_stream(&it.queued)) {
            item.state = State::Sent { stream, batch };
            bytes += item.queued.stanza.weight();
            taken.push(item.queued.clone());
            if taken.len() == BATCH_STANZAS_AND_BYTES_MAX.0 || bytes >= BATCH_STANZAS_AND_BYTES_MAX.1 {
                break;
            }
        }
        taken
    }

    /// Marks a stream's unacknowledged stanzas as ready to be sent again. Returns the largest of them.
    pub(super) fn requeue_unacked(&mut self, stream: u64) -> Option<QueuedStanza> {
        let unacked = self
            .items
            .iter_mut()
            .filter(|it| matches!(it.state, State::Sent { stream: holder, .. } if holder == stream));
        let released = unacked.map(|item| {
            item.state = State::Ready;
            &item.queued
        });
        released.max_by_key(|queued| queued.stanza.weight()).cloned()
    }

    pub(super) fn remove(&mut self, mut is_removed: impl FnMut(&Item) -> bool) -> RemovedStanzas {
        let (mut removed, mut is_in_range) = (RemovedStanzas::default(), false);
        self.items.retain(|item| {
            let (should_remove, position) = (is_removed(item), StoredId(item.queued.position));
            if position.0 > 0 {
                match removed.ranges.last_mut() {
                    Some((_, end)) if should_remove && is_in_range => *end = position,
                    _ if should_remove => removed.ranges.push((position, position)),
                    _ => {}
                }
                is_in_range = should_remove;
            }
            if should_remove {
                self.bytes -= item.queued.stanza.weight();
                if position.0 == 0 {
                    self.unstored.remove(&item.queued.stanza);
                }
                removed.stanzas.push(item.queued.clone());
            }
            !should_remove
        });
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

    fn window(items: &[(u64, State)]) -> Window {
        let mut window = Window::default();
        for &(position, state) in items {
            let stanza = Envelope::new(StanzaType::Message(MessageType::Chat)).into();
            window.push(Item { queued: QueuedStanza { id: None, position, stanza }, queued_at: Timestamp(0), state });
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
    fn removed_ranges_exclude_messages_that_are_still_queued() {
        let mut window = window(&[1, 0, 2, 3, 4].map(|position| (position, State::Ready)));
        let removed = window.remove(|item| ![0, 3].contains(&item.queued.position));
        assert_eq!(removed.ranges, [(StoredId(1), StoredId(2)), (StoredId(4), StoredId(4))]);
    }
}
