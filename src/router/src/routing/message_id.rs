//! Identifies a message so that any leader can recognise its retransmission (P2).

use std::sync::Arc;

use vesta_engine::message_store::DedupHash;
use vesta_wire::forward::IngressId;
use vesta_wire::high_water::BroadcastEntry;
use vesta_xmpp::{DedupKey, Envelope, Flags, MessageType, StanzaType};

/// The deduplication key of an ingress id. It omits the session's epoch, because a resumed session continues its
/// sequence numbers.
pub fn ingress_dedup_key(
    bootstrap_generation: u64,
    IngressId { session, sequence, stanza_index, .. }: IngressId,
) -> DedupHash {
    // Session numbers restart with each cluster bootstrap. The ids of stanzas from other servers and components do not.
    let is_from_peer = session.shard == vesta_wire::peers::PEER_SHARD;
    let generation = if is_from_peer { 0 } else { bootstrap_generation };
    DedupHash::ingress(generation, session.shard.0, session.number, sequence.0, stanza_index)
}

/// The stored id of a message that is in no message store.
const NOT_STORED: u64 = 0;

/// The id by which a message and its retransmissions are recognised as the same.
#[derive(Clone, Copy, Debug)]
pub enum MessageId {
    /// The message's id in the recipient's message store.
    Stored(u64),
    /// The deduplication key of a message that is not stored.
    Unstored(DedupKey),
    /// The message's id in the message store of its sender, such as a room.
    Broadcast(BroadcastEntry),
}

impl MessageId {
    /// The id of a message to an account. `None` for a broadcast, and for a message without an id.
    pub fn from_account_message(stanza: &Envelope) -> Option<Self> {
        if stanza.kind == StanzaType::Message(MessageType::Groupchat) {
            return None;
        }
        match stanza.stored_id() {
            NOT_STORED => stanza.unstored_dedup_key().map(Self::Unstored),
            entry => Some(Self::Stored(entry)),
        }
    }

    /// Whether `stanza` is the message with this id.
    pub fn matches(self, stanza: &Envelope) -> bool {
        match self {
            Self::Stored(entry) => stanza.account_stored_id() == entry,
            Self::Unstored(dedup_key) => stanza.unstored_dedup_key().is_some_and(|it| it.matches(dedup_key)),
            // Compare the stored id first, because comparing the source requires computing a hash.
            Self::Broadcast(entry) => {
                stanza.stored_id() == entry.stored_id && BroadcastEntry::from_envelope(stanza) == Some(entry)
            }
        }
    }
}

/// Marks a stanza as a possible duplicate.
pub fn with_duplicate_flag(mut stanza: Arc<Envelope>) -> Arc<Envelope> {
    // Only stored messages need the flag: the deduplication key of an unstored one is always checked, and so is a
    // feed's high-water mark.
    let needs_flag = stanza.stored_id() != NOT_STORED && !stanza.flags.has(Flags::FEED);
    if needs_flag && !stanza.flags.has(Flags::MAYBE_DELIVERED) {
        Arc::make_mut(&mut stanza).flags.set(Flags::MAYBE_DELIVERED);
    }
    stanza
}
