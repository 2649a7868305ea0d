//! Computes the deduplication keys of a message.

use vesta_xmpp::{Envelope, Flags, Jid, MessageType, StanzaType};

use crate::api::hooks::Context;
use crate::data::dedup::DedupHashes;
use crate::data::host::DomainKind;
use crate::data::message_store::DedupHash;

/// The deduplication keys of the stanza that is being processed: its ingress id, and the hash of its origin id.
pub(super) fn dedup_keys(context: &Context<'_>, stanza: &Envelope) -> DedupHashes {
    DedupHashes { server_key: context.ports.ingress(), origin_id_hash: direct_message_key(context, stanza) }
}

/// The deduplication keys of a message from a service entity, such as a room. They are the keys of the stanza that
/// caused it, whatever that stanza's type.
pub(super) fn entity_message_dedup_keys(context: &Context<'_>, cause: &Envelope) -> DedupHashes {
    DedupHashes { server_key: context.ports.ingress(), origin_id_hash: origin_key(context, cause, Jid::as_str) }
}

/// The key by which a client's retransmission of a `chat` or `normal` message is recognised, also from a new session.
pub(super) fn direct_message_key(context: &Context<'_>, stanza: &Envelope) -> Option<DedupHash> {
    let is_direct = matches!(stanza.kind, StanzaType::Message(MessageType::Chat | MessageType::Normal));
    if is_direct { origin_key(context, stanza, Jid::as_str) } else { None }
}

/// The key of a service's notification. It comes by fan-out, and so has no ingress id.
pub(super) fn notification_key(stanza: &Envelope) -> Option<DedupHash> {
    if stanza.kind != StanzaType::Message(MessageType::Headline) {
        return None;
    }
    let key = stanza.unstored_dedup_key()?;
    // The key has only a sender and a sequence, so the incarnation, the shard and the part are 0.
    let incarnation = 0;
    let shard = 0;
    let part = 0;
    Some(DedupHash::ingress(incarnation, shard, key.sender, key.sequence, part))
}

/// The key that all copies of a room's private message share. A room sends one copy to each device behind a nickname.
pub(super) fn private_message_key(context: &Context<'_>, stanza: &Envelope) -> Option<DedupHash> {
    let is_copy = is_from_occupant(context, stanza) && stanza.to.as_ref().is_some_and(Jid::is_full);
    if is_copy { origin_key(context, stanza, Jid::bare_str) } else { None }
}

/// The hash of a message's sender, recipient and origin id. `recipient` selects the full or the bare form of `to`.
fn origin_key(context: &Context<'_>, stanza: &Envelope, recipient: fn(&Jid) -> &str) -> Option<DedupHash> {
    let from = stanza.from.as_ref()?;
    let to = stanza.to.as_ref()?;
    // Use a client's bare JID, because its resource may change before a retransmission. Use an occupant's full JID,
    // because the nickname identifies it.
    let sender = if is_from_occupant(context, stanza) { from.as_str() } else { from.bare_str() };
    DedupHash::origin(sender, recipient(to), stanza)
}

/// Whether the stanza is marked as coming through a room, and its sender is not a local account.
fn is_from_occupant(context: &Context<'_>, stanza: &Envelope) -> bool {
    stanza.flags.has(Flags::MUC_USER)
        && stanza.from.as_ref().is_some_and(|from| context.ports.domain_kind(from.domain()) != Some(DomainKind::Host))
}
