//! Holds the input that follows a throttled request of a login.

use std::collections::VecDeque;

use vesta_xmpp::scan::Item;
use vesta_xmpp::{Flags, StanzaType, ns};

/// The connection stops reading once this many items, or this many bytes, are queued.
const READ_AHEAD_ITEMS_MAX: usize = 128;
const READ_AHEAD_BYTES_MAX: usize = 64 << 10;

/// Parsed input, in the order of arrival.
#[derive(Debug, Default)]
pub(super) struct ReadAheadQueue {
    /// Each item with its size in bytes.
    items: VecDeque<(Item, usize)>,
    bytes: usize,
}

impl ReadAheadQueue {
    /// Queues an item and returns `None`. An item that must not wait is returned instead: a message with a body, or the
    /// end of the stream. A script may send both and exit at once. If they waited, the script's next run could replace
    /// the session before they were handled. A stream header and a rejected stanza are returned too.
    pub(super) fn offer(&mut self, item: Item) -> Option<Item> {
        let bytes = match &item {
            Item::Stanza(stanza) if matches!(stanza.kind, StanzaType::Message(_)) && stanza.flags.has(Flags::BODY) => {
                return Some(item);
            }
            Item::Stanza(stanza) => stanza.estimated_size(),
            Item::Element(element) => {
                let mut xml = Vec::new();
                element.write(&mut xml, ns::CLIENT);
                xml.len()
            }
            Item::Open(_) | Item::Rejected(_) | Item::Close => return Some(item),
        };
        self.bytes += bytes;
        self.items.push_back((item, bytes));
        None
    }

    pub(super) fn pop(&mut self) -> Option<Item> {
        let (item, bytes) = self.items.pop_front()?;
        self.bytes -= bytes;
        Some(item)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    pub(super) fn is_full(&self) -> bool {
        self.items.len() >= READ_AHEAD_ITEMS_MAX || self.bytes >= READ_AHEAD_BYTES_MAX
    }
}

#[cfg(test)]
mod tests {
    use vesta_xmpp::{Envelope, PresenceType};

    use super::*;

    #[test]
    fn queue_is_bounded_by_count_and_by_bytes() {
        for (content_bytes, capacity) in [(0, READ_AHEAD_ITEMS_MAX), (READ_AHEAD_BYTES_MAX / 2, 2)] {
            let mut queue = ReadAheadQueue::default();
            let mut stanza = Envelope::new(StanzaType::Presence(PresenceType::Available));
            stanza.content = vec![b' '; content_bytes].into();
            for _ in 0..capacity {
                assert!(!queue.is_full());
                assert_eq!(queue.offer(Item::Stanza(stanza.clone())), None);
            }
            assert!(queue.is_full());
            assert!(queue.pop().is_some() && !queue.is_full());
        }
    }
}
