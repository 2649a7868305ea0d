//! Identifies the stanzas that an account's erasure removes from a session's queue of unacked stanzas.
//!
//! The shard's leader, the connection manager and the replicated state each hold a copy of that queue, and a new leader
//! restores its own from the other two. All three apply the same [`ErasedStanzas`].

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use vesta_xmpp::hash::digest128;
use vesta_xmpp::postmark::Postmark;
use vesta_xmpp::{Envelope, MessageType, StanzaType, ns};

/// An empty headline that replaces a dropped stanza, because the client's count (XEP-0198) may include it. A router of
/// an older release delivers it, and clients ignore it.
pub static PLACEHOLDER_STANZA: LazyLock<Arc<Envelope>> = LazyLock::new(|| {
    let mut placeholder = Envelope::new(StanzaType::Message(MessageType::Headline));
    Postmark::OmittedOther.attach_to(&mut placeholder);
    Arc::new(placeholder)
});

/// Digests of stanzas. They cover only the parts that are the same in every copy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ErasedStanzas(pub BTreeSet<u64>);

impl ErasedStanzas {
    /// Marks a stanza as erased.
    pub fn insert(&mut self, stanza: &Envelope) {
        self.0.insert(digest(stanza));
    }

    /// The stanza that takes an erased one's place, or `None` if `stanza` is not erased. A presence only loses its
    /// status text, so that no contact stays online by mistake.
    pub fn replacement(&self, stanza: &Envelope) -> Option<Arc<Envelope>> {
        if !self.0.contains(&digest(stanza)) {
            return None;
        }
        match without_status(stanza) {
            Some(presence) => Some(Arc::new(presence)),
            None => Some(PLACEHOLDER_STANZA.clone()),
        }
    }

    /// Replaces the erased stanzas of a queue.
    pub fn apply<'a>(&self, queue: impl IntoIterator<Item = &'a mut Arc<Envelope>>) {
        for stanza in queue {
            if let Some(replacement) = self.replacement(stanza) {
                *stanza = replacement;
            }
        }
    }
}

/// Hashes the parts that are the same in every copy of a stanza: whether it is a message, its sender and its content.
fn digest(stanza: &Envelope) -> u64 {
    let from = stanza.from.as_ref().map_or("", |it| it.as_str());
    let is_message = matches!(stanza.kind, StanzaType::Message(_));
    digest128(&[&[is_message.into()], from.as_bytes(), &stanza.content]) as u64
}

/// Copies a presence without its status text. Returns `None` unless the stanza is a presence with such a text.
pub fn without_status(stanza: &Envelope) -> Option<Envelope> {
    if !matches!(stanza.kind, StanzaType::Presence(_)) {
        return None;
    }
    let mut copy = stanza.clone();
    let removed_count = copy.remove_children(|namespace, name| namespace == ns::CLIENT && name == "status").ok()?;
    if removed_count == 0 {
        return None;
    }
    // Removing a child has recomputed the flags from the XML, which drops those that servers set.
    Some(Envelope { flags: stanza.flags, ..copy })
}
