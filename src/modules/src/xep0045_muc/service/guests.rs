//! Keeps guests from reaching other servers through a room, which sends stanzas to anyone who is invited or given an
//! affiliation.

use vesta_engine::hooks::Context;
use vesta_xmpp::payload::data_form::Form;
use vesta_xmpp::{Element, Envelope, Jid, StanzaError, ns};

use crate::xep0175_anonymous::check_guest_may_send_to;

/// Refuses a guest's stanza that invites a remote user or grants one an affiliation. Banning or removing a remote user
/// is allowed.
pub(super) fn check_recipients(context: &Context<'_>, from: &Jid, stanza: &Envelope) -> Result<(), StanzaError> {
    if !context.is_guest(from) {
        return Ok(());
    }
    let Ok(stanza) = stanza.to_element() else { return Ok(()) };
    // Invitations, items and forms are children of the stanza's payload.
    let addresses = stanza.children().flat_map(Element::children).flat_map(invited_or_affiliated_addresses);
    for recipient in addresses.filter_map(|text| Jid::parse(text.trim()).ok()) {
        check_guest_may_send_to(context, from, &recipient)?;
    }
    Ok(())
}

/// The addresses in an invitation, in a grant of an affiliation, or among the admins and owners of a configuration
/// form.
fn invited_or_affiliated_addresses(element: &Element) -> Vec<String> {
    let attribute = |name| element.attribute(name).map(str::to_owned).into_iter().collect();
    match (element.namespace(), element.name()) {
        (ns::MUC_USER, "invite") => attribute("to"),
        (ns::MUC_ADMIN, "item") if !matches!(element.attribute("affiliation"), Some("outcast" | "none")) => {
            attribute("jid")
        }
        (ns::DATA_FORMS, "x") => {
            let Ok(form) = Form::parse(element) else { return Vec::new() };
            let mut addresses = Vec::new();
            for name in ["muc#roomconfig_roomadmins", "muc#roomconfig_roomowners"] {
                if let Some(field) = form.field(name) {
                    addresses.extend(field.values.iter().cloned());
                }
            }
            addresses
        }
        _ => Vec::new(),
    }
}
