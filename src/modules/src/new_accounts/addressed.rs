//! Finds the people whom a client's stanza would reach, and who therefore count against the limit.

use vesta_engine::DomainKind;
use vesta_engine::hooks::Context;
use vesta_xmpp::payload::data_form::Form;
use vesta_xmpp::payload::muc::user::User;
use vesta_xmpp::{BareJid, Element, Envelope, Flags, IqType, Jid, MessageType, PresenceType, StanzaType, ns};

use crate::entity::payload_of;
use crate::named_users::named_users;
use crate::strangers::has_directed_presence;
use crate::xep0060_pubsub::node_address;

/// Whether a client may show a stanza of this type to its user, or a service may act on it.
pub(super) fn may_be_shown(stanza: &Envelope) -> bool {
    use PresenceType::{Available, Error, Subscribe, Unavailable};

    matches!(
        stanza.kind,
        StanzaType::Message(_)
            | StanzaType::Presence(Available | Unavailable | Error | Subscribe)
            | StanzaType::Iq(IqType::Set)
    )
}

/// The other users and occupants whom a stanza addresses, or asks a service to contact.
pub(super) fn addressed_people(context: &Context<'_>, stanza: &Envelope) -> Vec<Jid> {
    let through_service = named_users(stanza).into_iter().map(|it| Jid::from(it.to_bare()));
    let mut people = Vec::from_iter(through_service.chain(declined_inviter(stanza)));
    people.extend(stanza.to.as_ref().and_then(|to| counted_recipient(context, stanza, to)));
    people.extend(room_asked_for_rights(stanza));
    people.retain(|it| it.local().is_some() && it.bare_str() != context.account.jid.as_str());
    people
}

/// The room that a stanza asks for voice or membership. Its moderators get the request, and count as one person.
fn room_asked_for_rights(stanza: &Envelope) -> Option<Jid> {
    let room = stanza.to.as_ref().filter(|to| !to.is_full())?;
    let is_request = match stanza.kind {
        StanzaType::Message(MessageType::Normal | MessageType::Chat | MessageType::Headline) => {
            let form = form_in(&stanza.to_element().ok()?)?;
            // A moderator's answer has the same form type, and a field of its own.
            form.form_type() == Some(ns::MUC_REQUEST_FORM) && form.field("muc#request_allow").is_none()
        }
        StanzaType::Iq(IqType::Set) => form_in(&payload_of(stanza)?)?.form_type() == Some(ns::MUC_REGISTRATION_FORM),
        _ => false,
    };
    if is_request { Some(room.clone()) } else { None }
}

fn form_in(parent: &Element) -> Option<Form> {
    Form::parse(parent.child(ns::DATA_FORMS, "x")?).ok()
}

/// The node of a local pubsub service to which a stanza subscribes, by its internal JID.
pub(super) fn subscribed_service_node(context: &Context<'_>, stanza: &Envelope) -> Option<BareJid> {
    let service = stanza.to.as_ref()?;
    if stanza.kind != StanzaType::Iq(IqType::Set) || context.domain_kind(service.domain()) != Some(DomainKind::Service)
    {
        return None;
    }
    let pubsub = payload_of(stanza)?;
    node_address(&service.to_bare(), pubsub.child(ns::PUBSUB, "subscribe")?.attribute("node")?)
}

/// The recipient of a decline that has a text. A room passes on a decline from anybody.
fn declined_inviter(stanza: &Envelope) -> Option<Jid> {
    if !stanza.flags.has(Flags::MUC_USER) {
        return None;
    }
    let decline = User::from_stanza(&stanza.to_element().ok()?)?.decline?;
    if decline.reason.is_some() { decline.to } else { None }
}

/// The address under which a stanza's recipient counts: an occupant's full JID, or a user's bare JID. `None` if the
/// stanza is for a room, another service entity or the server.
fn counted_recipient(context: &Context<'_>, stanza: &Envelope, to: &Jid) -> Option<Jid> {
    let kind = context.domain_kind(to.domain());
    let is_at_service = kind == Some(DomainKind::Service);
    // An address that has the account's directed presence may be in a remote room that the account has joined.
    let may_be_in_room = is_at_service || (kind != Some(DomainKind::Host) && has_directed_presence(context, to));

    let reaches_a_person = match stanza.kind {
        StanzaType::Presence(PresenceType::Subscribe) => !is_at_service,
        StanzaType::Presence(_) | StanzaType::Message(MessageType::Error) => {
            let joins_remote_room = kind != Some(DomainKind::Host) && is_join(stanza);
            !may_be_in_room && !joins_remote_room
        }
        // The owner of a personal node may be asked to approve the subscription.
        StanzaType::Iq(_) if is_node_subscription(stanza) => !is_at_service,
        // A server refuses a groupchat message to a user's bare JID, and itself answers an IQ to it.
        StanzaType::Message(MessageType::Groupchat) | StanzaType::Iq(_) => to.is_full(),
        StanzaType::Message(_) => to.is_full() || !is_at_service,
    };
    if !reaches_a_person {
        return None;
    }
    if may_be_in_room { Some(to.clone()) } else { Some(to.to_bare().into()) }
}

fn is_join(stanza: &Envelope) -> bool {
    stanza.kind == StanzaType::Presence(PresenceType::Available)
        && stanza.to_element().is_ok_and(|presence| presence.child(ns::MUC, "x").is_some())
}

fn is_node_subscription(stanza: &Envelope) -> bool {
    payload_of(stanza).is_some_and(|payload| payload.child(ns::PUBSUB, "subscribe").is_some())
}
