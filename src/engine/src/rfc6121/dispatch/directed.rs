//! Directed presence (RFC 6121 §4.6), which is presence with `to`. The session records the recipients, so that they get
//! unavailable presence however the session ends.

use std::sync::Arc;

use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, Jid, PresenceType, StanzaError, StanzaType, ns};

use super::route_outbound;
use crate::api::hooks::Context;
use crate::data::host::DomainKind;
use crate::data::ports::Sessions;
use crate::data::session::{DIRECTED_PRESENCE_RECIPIENTS_MAX, Session, SessionChange};
use crate::rfc6121::routing::{Destination, destination};

/// The maximum total size of a session's directed presence recipients, for each thousand recipients that its limit
/// allows. The list is replicated through Raft.
const RECIPIENT_JIDS_BYTES_MAX: usize = 128 << 10;

/// Sends available presence to one recipient.
pub(super) async fn send_available(
    context: &mut Context<'_>,
    session: &Arc<Session>,
    to: &Jid,
    stanza: &Arc<Envelope>,
) -> Result<(), StanzaError> {
    if must_record_recipient(context, session, to).await {
        check_recipient_limit(context, session, to).await?;
        context.record_recipient_id(session, to).await?;
        // Record the recipient before sending, so that every recipient later gets unavailable presence.
        let change = SessionChange::AddDirected(to.clone());
        context.ports.change(&context.account.jid, session.key, change).await?;
    } else if session.directed.contains(to) {
        // The name may have a new owner.
        context.record_recipient_id(session, to).await?;
    }
    let mut stanza = stanza.clone();
    // Presence to a service carries the sender's account id, so that joining a room needs no query.
    if context.routes.kind(to.domain()) == Some(DomainKind::Service) {
        context.account.sender_stamp.apply(Arc::make_mut(&mut stanza));
    }
    route_outbound(context, stanza).await;
    Ok(())
}

/// Fails if `to` would take the session's directed presence recipients past their limit in number or in total size.
async fn check_recipient_limit(context: &Context<'_>, session: &Session, to: &Jid) -> Result<(), StanzaError> {
    // Joining a room is directed presence, so the account's limit on joined rooms covers all recipients.
    let own_limit = context.limits_of(&context.account.jid).await?.joined_rooms;
    let limit = own_limit.map_or(DIRECTED_PRESENCE_RECIPIENTS_MAX, |limit| limit as usize);
    let bytes: usize = session.directed.iter().chain([to]).map(|it| it.as_str().len()).sum();
    let thousands_of_recipients = limit.div_ceil(1_000);
    if session.directed.len() < limit && bytes <= RECIPIENT_JIDS_BYTES_MAX * thousands_of_recipients {
        return Ok(());
    }
    let text = format!(
        "You have joined too many rooms, or sent directed presence to too many addresses. The limit is {limit}."
    );
    Err(StanzaError::new(Condition::PolicyViolation).with_text(text))
}

/// Sends unavailable presence to one recipient.
pub(super) async fn send_unavailable(
    context: &mut Context<'_>,
    session: &Arc<Session>,
    to: &Jid,
    stanza: &Arc<Envelope>,
) -> Result<(), StanzaError> {
    route_outbound(context, stanza.clone()).await;
    remove_recipient(context, session, to).await
}

/// Forgets a directed presence recipient that answers with an error. That recipient needs no unavailable presence
/// later.
pub(crate) async fn remove_recipient_on_error(context: &mut Context<'_>, stanza: &Envelope, targets: &Sessions) {
    if stanza.kind != StanzaType::Presence(PresenceType::Error) {
        return;
    }
    // Only an error that goes to exactly one session shows whose directed presence has failed.
    let ([session], Some(from)) = (targets.as_slice(), &stanza.from) else { return };
    // Keep the recipient after a temporary error: a room sends one to a user who may already be an occupant
    // (XEP-0045 §7.14).
    let is_transient = |stanza: Element| {
        stanza.child(ns::CLIENT, "error").is_some_and(|error| error.attribute("type") == Some("wait"))
    };
    if stanza.to_element().is_ok_and(is_transient) {
        return;
    }
    if let Err(error) = remove_recipient(context, session, from).await {
        tracing::debug!(%error, "cannot remove a directed presence record");
    }
}

async fn remove_recipient(context: &Context<'_>, session: &Session, entity: &Jid) -> Result<(), StanzaError> {
    if session.directed.contains(entity) {
        let change = SessionChange::RemoveDirected(entity.clone());
        context.ports.change(&context.account.jid, session.key, change).await?;
    }
    Ok(())
}

/// Whether to record `to` as a directed presence recipient. Recipients that get the unavailable broadcast anyway, and
/// unreachable ones, need no record.
async fn must_record_recipient(context: &mut Context<'_>, session: &Session, to: &Jid) -> bool {
    if session.directed.contains(to) || destination(context, Some(to)) != Destination::Elsewhere {
        return false;
    }
    let subscribed = context.account.roster(context.ports).await.is_ok_and(|roster| roster.is_subscriber(to));
    let gets_unavailable_broadcast = session.available.is_some() && subscribed;
    !gets_unavailable_broadcast
}
