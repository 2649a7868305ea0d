//! The parts of a stored message that clients do not see:
//!
//! - the author of a room's message, and a message's content before its retraction, for audited reads by
//!   administrators;
//! - the arrival time, if the time in the message's id differs from it;
//! - the mark of a [tenure](super::tenure).
//!
//! They are children of the stored stanza, so they expire and are erased with it.
//! [`StoredMessage::read`](super::message_store::StoredMessage::read) removes them.

use std::sync::Arc;

use vesta_xmpp::{Element, Envelope, Flags, ns};

use super::account_id::AccountId;
use super::message_store::StoredId;
use super::time::Timestamp;

/// The namespace of those children.
pub const NAMESPACE: &str = "urn:vesta:audit";

/// Names the account that wrote a room's message.
pub fn add_author(message: &mut Envelope, author: &AccountId) {
    message.append(&Element::new(NAMESPACE, "author").with("id", author.as_str()));
}

/// The id from [`add_author`]. The last one counts, because the sender may have included another.
pub fn author(message: &Element) -> Option<AccountId> {
    let author = message.children().filter(|child| child.is(NAMESPACE, "author")).last()?;
    author.attribute("id").map(AccountId::new)
}

/// Takes the author out of a private message from a room, so that only the recipient's stored copy has it.
pub(crate) fn take_author(message: &mut Arc<Envelope>) -> Option<AccountId> {
    if !message.flags.has(Flags::MUC_USER) {
        return None;
    }
    let found = author(&message.to_element().ok()?)?;
    Arc::make_mut(message).remove_children(|namespace, _| namespace == NAMESPACE).ok()?;
    Some(found)
}

/// Records a message's real arrival time, for the case that the time in its stored id lies in the future.
pub(crate) fn add_arrival_time(message: &mut Envelope, time: Timestamp) {
    message.append(&Element::new(NAMESPACE, "arrived").with("at", time.0.to_string()));
}

/// The time from [`add_arrival_time`]. The last one counts, because the sender may have included another.
fn named_arrival_time(message: &Element) -> Option<Timestamp> {
    let arrived = message.children().filter(|it| it.is(NAMESPACE, "arrived")).last()?;
    arrived.attribute("at")?.parse().ok().map(Timestamp)
}

/// Like [`named_arrival_time`], for a message's stored form.
pub(crate) fn stored_arrival_time(stored: &[u8]) -> Option<Timestamp> {
    // A search for the name of the element saves parsing the messages that lack it.
    let may_have_element = memchr::memmem::find(stored, b"arrived").is_some();
    if !may_have_element {
        return None;
    }
    named_arrival_time(&Element::parse(stored).ok()?)
}

/// When the stored message with this id arrived.
pub fn arrival_time(id: StoredId, message: &Element) -> Timestamp {
    named_arrival_time(message).unwrap_or(id.arrival_time())
}

/// The element that keeps the content of a retracted `message` inside its tombstone, the stanza that replaces it in the
/// archive.
pub fn original(message: &Element) -> Element {
    let content = message.children().filter(|it| it.namespace() != NAMESPACE).cloned();
    Element::new(NAMESPACE, "original").with_children(content)
}

/// A stored message's body, or else the body that it had before its retraction.
pub fn body(message: &Element) -> Option<String> {
    let original = || message.child(NAMESPACE, "original")?.child(ns::CLIENT, "body");
    message.child(ns::CLIENT, "body").or_else(original).map(Element::text)
}

/// Removes the children in this namespace from a message. Returns `None` if the message is malformed.
pub fn remove(mut message: Envelope) -> Option<Envelope> {
    // A search for the namespace saves parsing the messages that lack it.
    let may_have_children = memchr::memmem::find(&message.content, NAMESPACE.as_bytes()).is_some();
    if may_have_children {
        message.remove_children(|namespace, _| namespace == NAMESPACE).ok()?;
    }
    Some(message)
}
