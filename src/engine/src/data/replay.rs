//! A service entity's stored messages, as they are read for a recipient that is behind.

use std::sync::Arc;

use vesta_xmpp::Envelope;

use super::message_store::StoredId;

/// How a service's stored messages are delivered.
#[derive(Clone, Copy, Debug)]
pub struct Replay {
    /// Turns a stored message into the form in which its recipients get it. `None` leaves the message out.
    pub filter: fn(Envelope) -> Option<Envelope>,
    /// The module whose event `caught_up` counts the messages.
    pub module: &'static str,
}

/// A range of ids in a message store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdRange {
    /// The last id before the range.
    pub after: StoredId,
    /// The last id in the range.
    pub up_to: StoredId,
}

impl IdRange {
    /// Whether the range has no id.
    pub fn is_empty(self) -> bool {
        self.after >= self.up_to
    }
}

/// Consecutive messages of one entity.
#[derive(Clone, Debug)]
pub struct Page {
    /// The ids that were read.
    pub range: IdRange,
    /// The messages with those ids, oldest first and without `to`.
    pub messages: Vec<Arc<Envelope>>,
}

impl Page {
    /// Whether the page covers the id that follows `position`.
    pub fn continues_after(&self, position: StoredId) -> bool {
        (self.range.after..self.range.up_to).contains(&position)
    }

    /// The page's first message after `position`.
    pub fn message_after(&self, position: StoredId) -> Option<&Arc<Envelope>> {
        let index = self.messages.partition_point(|message| StoredId(message.stored_id()) <= position);
        self.messages.get(index)
    }
}
