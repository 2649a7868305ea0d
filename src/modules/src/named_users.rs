//! Finds the users whom a stanza asks a room or a pubsub node to contact. A limit on the stanza's sender must count
//! them like direct recipients.

use vesta_xmpp::payload::data_form::Form;
use vesta_xmpp::{Element, Envelope, Flags, IqType, Jid, StanzaType, ns};

/// The users whom a stanza invites, subscribes or gives an affiliation. Those whom it bans or removes are left out.
pub(crate) fn named_users(stanza: &Envelope) -> Vec<Jid> {
    let may_name_users = match stanza.kind {
        StanzaType::Message(_) => stanza.flags.has(Flags::MUC_USER),
        StanzaType::Iq(kind) => kind == IqType::Set,
        StanzaType::Presence(_) => false,
    };
    if !may_name_users {
        return Vec::new();
    }
    let Ok(stanza) = stanza.to_element() else { return Vec::new() };

    let mut addresses = Vec::new();
    for payload in stanza.children() {
        if payload.is(ns::MUCSUB, "subscribe") {
            addresses.extend(attribute(payload, "jid"));
        }
        addresses.extend(payload.children().flat_map(addresses_in));
    }
    addresses.iter().filter_map(|text| Jid::parse(text.trim()).ok()).collect()
}

/// The addresses that a child of a stanza's payload names.
fn addresses_in(element: &Element) -> Vec<String> {
    let grants_affiliation = |item: &Element| !matches!(item.attribute("affiliation"), None | Some("outcast" | "none"));
    let jids_of_children = |attribute_name: &str, value: &str| {
        let children = element.children().filter(|it| it.attribute(attribute_name) == Some(value));
        children.filter_map(|it| attribute(it, "jid")).collect()
    };
    match (element.namespace(), element.name()) {
        (ns::MUC_USER, "invite") => Vec::from_iter(attribute(element, "to")),
        (ns::MUC_ADMIN, "item") if grants_affiliation(element) => Vec::from_iter(attribute(element, "jid")),
        (ns::DATA_FORMS, "x") => admins_and_owners(element),
        (ns::PUBSUB_OWNER, "subscriptions") => jids_of_children("subscription", "subscribed"),
        // Only an owner gets stanzas without a subscription.
        (ns::PUBSUB_OWNER, "affiliations") => jids_of_children("affiliation", "owner"),
        _ => Vec::new(),
    }
}

/// The admins and owners in a room's configuration form.
fn admins_and_owners(form: &Element) -> Vec<String> {
    let Ok(form) = Form::parse(form) else { return Vec::new() };
    let mut addresses = Vec::new();
    for name in ["muc#roomconfig_roomadmins", "muc#roomconfig_roomowners"] {
        if let Some(field) = form.field(name) {
            addresses.extend(field.values.iter().cloned());
        }
    }
    addresses
}

fn attribute(element: &Element, name: &str) -> Option<String> {
    element.attribute(name).map(str::to_owned)
}
