//! The metadata that a server attaches to a stanza while it routes it.
//!
//! Each class of stanza has one kind of metadata. All kinds share the three numbers of [`Envelope::postmark`], because
//! that field and its encoding are released. This module is the only one that knows the layout.

use crate::{DedupKey, Envelope, Flags, MessageType, StanzaType};

/// A stanza's routing metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Postmark {
    /// The stanza has none.
    None,
    /// The key that identifies retransmissions of a message or a request.
    Key(DedupKey),
    /// A room's stored message for its occupants.
    ForOccupants {
        /// The id of the room's previous message, or 1 if there is none.
        previous_id: u64,
    },
    /// A room's message for its subscribers, which has [`Flags::FEED`].
    ForSubscribers {
        /// The key of the session's high-water mark for this feed.
        mark_key: u64,
        /// An id such that the room has stored no message between it and this one.
        previous_id: u64,
        /// A hash of the author's address, or 0.
        author_hash: u64,
    },
    /// The permanent id of the account that has sent a presence.
    SenderAccount([u64; 2]),
    /// A placeholder for a room's message that a queue has left out.
    Omitted {
        /// A hash of the room's address.
        source_hash: u64,
        /// The message's id in the room's store.
        stored_id: u64,
    },
    /// A placeholder for any other stanza. Those of releases up to 0.1.3 have [`Postmark::None`].
    OmittedOther,
}

impl Postmark {
    /// The metadata of `stanza`.
    pub fn of(stanza: &Envelope) -> Self {
        // The three numbers carry no tag, so the class of the stanza and the numbers that are set determine the kind.
        // `attach_to` shows the layout of each kind.
        let DedupKey { sender, sequence, origin } = stanza.postmark;
        if stanza.flags.has(Flags::FEED) {
            return Self::ForSubscribers { mark_key: sender, previous_id: sequence, author_hash: origin };
        }
        if sequence > 0 {
            return Self::Key(stanza.postmark);
        }
        match stanza.kind {
            // The previous id is at least 1, and below the id of the message itself.
            StanzaType::Message(MessageType::Groupchat) if (1..stanza.stored_id()).contains(&sender) => {
                Self::ForOccupants { previous_id: sender }
            }
            // A placeholder is a headline without a sender.
            StanzaType::Message(MessageType::Headline) if stanza.from.is_none() && origin > 0 => {
                Self::Omitted { source_hash: sender, stored_id: origin }
            }
            StanzaType::Message(MessageType::Headline) if stanza.from.is_none() && sender > 0 => Self::OmittedOther,
            StanzaType::Presence(_) if sender != 0 || origin != 0 => Self::SenderAccount([sender, origin]),
            _ => Self::None,
        }
    }

    /// Replaces the metadata of `stanza`, which must be of the matching class.
    pub fn attach_to(self, stanza: &mut Envelope) {
        stanza.postmark = match self {
            Self::None => DedupKey { sender: 0, sequence: 0, origin: 0 },
            Self::Key(key) => key,
            Self::ForOccupants { previous_id } => DedupKey { sender: previous_id, sequence: 0, origin: 0 },
            Self::ForSubscribers { mark_key, previous_id, author_hash } => {
                DedupKey { sender: mark_key, sequence: previous_id, origin: author_hash }
            }
            Self::SenderAccount([high, low]) => DedupKey { sender: high, sequence: 0, origin: low },
            Self::Omitted { source_hash, stored_id } => {
                DedupKey { sender: source_hash, sequence: 0, origin: stored_id }
            }
            Self::OmittedOther => DedupKey { sender: 1, sequence: 0, origin: 0 },
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::PresenceType;

    #[test]
    fn each_class_of_stanza_keeps_its_metadata() {
        let message = |kind| Envelope::new(StanzaType::Message(kind));
        let stored = Envelope { logged: 9, ..message(MessageType::Groupchat) };
        let feed = Envelope { flags: Flags::FEED, ..stored.clone() };
        for (mut stanza, postmark) in [
            (message(MessageType::Chat), Postmark::Key(DedupKey { sender: 1, sequence: 2, origin: 3 })),
            (stored.clone(), Postmark::None),
            (stored, Postmark::ForOccupants { previous_id: 8 }),
            (feed, Postmark::ForSubscribers { mark_key: 1, previous_id: 8, author_hash: 3 }),
            (Envelope::new(StanzaType::Presence(PresenceType::Available)), Postmark::SenderAccount([0, 1])),
            (message(MessageType::Headline), Postmark::Omitted { source_hash: 1, stored_id: 9 }),
            (message(MessageType::Headline), Postmark::OmittedOther),
        ] {
            postmark.attach_to(&mut stanza);
            assert_eq!(Postmark::of(&stanza), postmark);
        }
    }
}
