//! A session's position in the [feeds](vesta_engine::feed) that its account subscribes to, and in the rooms that it has
//! joined.
//!
//! The position is the session's *high-water mark* for that source: the id of the newest message that it has. Each
//! message names its predecessor's id, so a lower mark reveals a gap.

use std::sync::Arc;

use vesta_engine::SessionKey;
use vesta_engine::feed::{FeedMarks, direct_previous_id, is_announcement, previous_id, to_plain_message};
use vesta_engine::message_store::StoredId;
use vesta_wire::high_water::{BroadcastEntry, HighWaterMarks};
use vesta_wire::{Sequence, levels};
use vesta_xmpp::{Envelope, Flags, MessageType};

use super::ShardDelivery;

impl ShardDelivery {
    /// Checks whether the session has missed messages of the room before this `groupchat` message. If so, returns the
    /// id of the newest message that the session has from that room.
    pub fn gap_before(&self, key: SessionKey, stanza: &Envelope) -> Option<StoredId> {
        let entry = BroadcastEntry::from_envelope(stanza)?;
        let previous = direct_previous_id(stanza)?;
        let position = self.read_mailbox(key, |mailbox| mailbox.position_in(entry))?;
        if position < previous { Some(position) } else { None }
    }

    /// Whether a stanza is a room's retransmission of a message that the session has.
    pub fn is_known_duplicate(&self, key: SessionKey, stanza: &Envelope) -> bool {
        if !stanza.flags.has(Flags::MAYBE_DELIVERED) || stanza.flags.has(Flags::JOIN_RESPONSE) {
            return false;
        }
        let Some(entry) = BroadcastEntry::from_envelope(stanza) else { return false };
        let position = self.read_mailbox(key, |mailbox| mailbox.position_in(entry));
        position.is_some_and(|newest| newest >= StoredId(entry.stored_id))
    }

    /// Whether the session's manager has told this leader its high-water marks.
    pub fn is_announced(&self, key: SessionKey) -> bool {
        self.read_mailbox(key, |mailbox| mailbox.inbox.is_some())
    }

    /// Whether a session keeps up, and is known to have every message that precedes a feed message.
    ///
    /// Some feed messages only announce the id of their source's newest message, and no client may get them. For those
    /// the session must have the announced message itself, so that the outbox skips the announcement as a duplicate.
    pub fn is_ready_for(&self, key: SessionKey, stanza: &Envelope) -> bool {
        let Some(entry) = BroadcastEntry::from_envelope(stanza) else { return true };
        let needed = if is_announcement(stanza) { entry.stored_id } else { previous_id(stanza).0 };
        self.read_mailbox(key, |mailbox| {
            let newest = mailbox.high_water_marks.as_ref().and_then(|marks| marks.newest_id(entry.sender_hash));
            newest >= Some(needed) && !mailbox.is_behind(self.window)
        })
    }

    /// A session's high-water marks. `None` until its manager or a checkpoint has supplied them.
    pub fn feed_marks(&self, key: SessionKey) -> Option<FeedMarks> {
        let to_map = |marks: &HighWaterMarks| marks.0.iter().map(|it| (it.sender_hash, it.stored_id)).collect();
        self.read_mailbox(key, |mailbox| {
            // A session without an inbox has not been announced or restored yet.
            mailbox.inbox.as_ref()?;
            let confirmed = if mailbox.outbox.is_incomplete() {
                HighWaterMarks::default()
            } else {
                // No stanza that is still in the outbox counts as confirmed.
                let before_first_stanza = Sequence(0);
                mailbox.high_water_marks_up_to(before_first_stanza)
            };
            let queued = mailbox.high_water_marks.as_deref().map(to_map).unwrap_or_default();
            Some(FeedMarks { queued, confirmed: to_map(&confirmed) })
        })
    }
}

/// Converts a feed message for a connection manager that is too old to write it.
pub(super) fn for_manager_version(stanza: Arc<Envelope>, version: u32) -> Arc<Envelope> {
    if version >= levels::FEEDS || !stanza.flags.has(Flags::FEED) {
        return stanza;
    }
    Arc::new(Envelope { flags: Flags::SESSION_COPY | Flags::TO_BARE, ..to_plain_message(&stanza, MessageType::Normal) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn older_manager_gets_an_ordinary_message_with_the_same_xml() {
        let xml = b"<message xmlns='jabber:client' type='groupchat' from='coven@rooms.example.com/hecate'><event xmlns='urn:example'/></message>";
        let stanza = Envelope::read_standalone(xml).expect("a stanza");
        let stanza = Arc::new(Envelope { flags: Flags::FEED | Flags::TO_BARE, logged: 7, ..stanza });
        let converted = for_manager_version(stanza.clone(), levels::FEEDS - 1);
        assert!(!converted.flags.has(Flags::FEED) && converted.stored_id() == 0);
        assert_eq!(converted.to_element().expect("XML"), stanza.to_element().expect("XML"));
    }
}
