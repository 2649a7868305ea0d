//! Keeps guests from reaching other servers through a room, which sends stanzas to anyone who is invited or given an
//! affiliation.

use vesta_engine::hooks::Context;
use vesta_xmpp::{Envelope, Jid, StanzaError};

use crate::named_users::named_users;
use crate::xep0175_anonymous::check_guest_may_send_to;

/// Refuses a guest's stanza that invites a remote user or grants one an affiliation. Banning or removing a remote user
/// is allowed.
pub(super) fn check_recipients(context: &Context<'_>, from: &Jid, stanza: &Envelope) -> Result<(), StanzaError> {
    if !context.is_guest(from) {
        return Ok(());
    }
    for recipient in named_users(stanza) {
        check_guest_may_send_to(context, from, &recipient)?;
    }
    Ok(())
}
