//! Repeats pending subscription requests after a resource's initial presence: the user's own (RFC 6121 §3.1.2), and the
//! contacts' (§3.1.3).

use std::sync::Arc;

use vesta_xmpp::{Envelope, Flags, PresenceType, StanzaType};

use crate::api::hooks::Context;
use crate::data::host::DomainKind;
use crate::data::roster::Roster;
use crate::rfc6121::routing::size::without_content;

/// The maximum total size of the subscription requests that a resource gets when it becomes available.
const REQUESTS_BYTES_MAX: usize = 2 << 20;

/// The unanswered subscription requests to send to a resource that becomes available. They must fit into the session's
/// outbound queue, so requests beyond a quarter of `REQUESTS_BYTES_MAX` lose their content, and those beyond the full
/// limit are omitted until others have been answered.
pub(crate) fn pending_subscription_requests(roster: &Roster) -> Vec<Envelope> {
    let pending = roster.items().filter_map(|item| item.pending_in.as_ref());
    let mut requests = Vec::new();
    let mut bytes = 0;
    for request in pending.filter_map(|stanza| Envelope::read_standalone(stanza).ok()) {
        let has_room_for_content = bytes + request.content_size() <= REQUESTS_BYTES_MAX / 4;
        let mut request = if has_room_for_content { request } else { without_content(&request) };
        bytes += request.estimated_size();
        if bytes > REQUESTS_BYTES_MAX {
            break;
        }
        request.flags.set(Flags::BULK);
        requests.push(request);
    }
    requests
}

/// Sends the user's unanswered requests to other servers again, because those may have lost them.
pub(super) fn repeat_unanswered_requests(context: &Context<'_>) {
    let request = Envelope::new(StanzaType::Presence(PresenceType::Subscribe)).with_from(context.account.jid.clone());
    let items = context.account.last_known_roster().into_iter().flat_map(Roster::items);
    for contact in items.filter(|item| item.pending_out).map(|item| &item.contact) {
        if context.domain_kind(contact.domain()) == Some(DomainKind::Remote) && context.may_send(&request, contact) {
            context.ports.route_client_stanza(Arc::new(request.clone().with_to(contact.to_bare())));
        }
    }
}
