//! Helpers for a room's messages that need no loaded room.

use vesta_engine::message_store::{StoredQuery, View};
use vesta_xmpp::{Envelope, Flags, ns};

/// The base query for a room's archived messages.
pub(super) const ARCHIVE_QUERY: StoredQuery =
    StoredQuery { view: View::Archived, peer: None, after: None, before: None, ids: None, limit: 1, backwards: false };

/// Whether a message changes the room's subject. §8.1: one that also has a body or a thread does not.
pub(super) fn sets_subject(message: &Envelope) -> bool {
    let has = |flag| message.flags.has(flag);
    has(Flags::SUBJECT) && !has(Flags::BODY) && !has(Flags::THREAD)
}

/// Removes the `muc#user` element from a message. Returns `None` if the message is malformed.
pub(super) fn without_muc_user(mut message: Envelope) -> Option<Envelope> {
    if message.flags.has(Flags::MUC_USER) {
        message.remove_children(|namespace, name| (namespace, name) == (ns::MUC_USER, "x")).ok()?;
    }
    Some(message)
}
