//! The delivery guarantees for stanzas. The sender chooses a class, so that no feature needs failover logic of its own.

use vesta_xmpp::{Envelope, MessageType, PresenceType, StanzaType};

/// The guarantee for a stanza when a shard's leader changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeliveryClass {
    /// The stanza is delivered exactly once and in its sender's order (P1 to P3). Used for messages and IQs.
    Durable,
    /// Delivered once, in the same order for all recipients, who must be sessions. It is sent once per shard and once
    /// per connection manager. For room traffic.
    OrderedBroadcast,
    /// The stanza is not lost, but it may be duplicated, or superseded by its sender's next update. Used for presence
    /// and other notifications of a state that the client can also fetch.
    StateUpdate,
    /// Sent without waiting for an ack. The stanza may be lost, and is dropped and counted under load.
    BestEffort,
}

impl DeliveryClass {
    /// The class of a stanza that is relayed for a client.
    pub fn for_stanza(stanza: &Envelope) -> Self {
        if stanza.is_ephemeral() { Self::StateUpdate } else { Self::Durable }
    }

    /// The delivery class of a stanza that a service entity sends, such as a room to its occupants.
    pub(crate) fn for_entity_stanza(stanza: &Envelope) -> Self {
        use PresenceType::{Available, Unavailable};
        match stanza.kind {
            StanzaType::Message(MessageType::Groupchat) | StanzaType::Presence(Available | Unavailable) => {
                Self::OrderedBroadcast
            }
            _ => Self::for_stanza(stanza),
        }
    }
}
