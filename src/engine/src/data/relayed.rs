//! The user behind a stanza that a service sends from an address of its own.
//!
//! A room relays a private message from an occupant JID, and a pubsub node announces an item from the service's
//! address. Neither address shows the recipient's filters who has caused the stanza. So the service names that user in
//! a last child, which the recipient's shard removes before any client or store sees the stanza.

use std::sync::Arc;

use vesta_xmpp::{Element, Envelope, Flags, IqType, Jid, MessageType, StanzaType, ns};

use super::host::{DomainKind, RouteTable};

const NAMESPACE: &str = "urn:vesta:relayed";
const ELEMENT_NAME: &str = "relayed-sender";

/// Whether a stanza of this type can name a sender: an IQ of type `set`, or a message to one user.
pub fn can_name_sender(kind: StanzaType) -> bool {
    use MessageType::{Chat, Headline, Normal};
    matches!(kind, StanzaType::Iq(IqType::Set) | StanzaType::Message(Chat | Normal | Headline))
}

/// Names the user who has caused a service's stanza.
///
/// Call it last, only for recipients at a virtual host, and only once all routers support
/// [`RelayedSenders`](crate::ClusterFeature::RelayedSenders). Otherwise the recipient would see the address.
pub fn name_sender(stanza: &mut Envelope, sender: &Jid) {
    if can_name_sender(stanza.kind) {
        stanza.append(&Element::new(NAMESPACE, ELEMENT_NAME).with("jid", sender.as_str()));
    }
}

/// Removes the address that a local service has added with [`name_sender`], and returns it.
pub fn take_sender(routes: &RouteTable, stanza: &mut Arc<Envelope>) -> Option<Jid> {
    if !can_name_sender(stanza.kind) || !stanza.content.ends_with(b"/>") {
        return None;
    }
    // The element is empty, so it begins at the last `<`. The rest of the stanza needs no parsing.
    let start = memchr::memrchr(b'<', &stanza.content)?;
    let last_tag = &stanza.content[start..];
    if !last_tag[1..].starts_with(ELEMENT_NAME.as_bytes()) {
        return None;
    }
    if routes.kind(stanza.from.as_ref()?.domain()) != Some(DomainKind::Service) {
        return None;
    }
    let element = Element::parse(last_tag).ok()?;
    if !element.is(NAMESPACE, ELEMENT_NAME) {
        return None;
    }
    Arc::make_mut(stanza).content.truncate(start);
    Jid::parse(element.attribute("jid")?).ok()
}

/// The sender that a mediated invitation or decline names (XEP-0045 §7.8.2). Only a local room's claim is certain.
pub fn mediated_sender(stanza: &Envelope) -> Option<Jid> {
    let is_candidate = stanza.kind == StanzaType::Message(MessageType::Normal) && stanza.flags.has(Flags::MUC_USER);
    if !is_candidate {
        return None;
    }
    let message = stanza.to_element().ok()?;
    let user = message.child(ns::MUC_USER, "x")?;
    let invite_or_decline = user.child(ns::MUC_USER, "invite").or(user.child(ns::MUC_USER, "decline"))?;
    Jid::parse(invite_or_decline.attribute("from")?).ok()
}
