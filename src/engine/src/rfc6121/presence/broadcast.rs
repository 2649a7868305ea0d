//! Broadcasts presence without `to` (RFC 6121 §4.2, §4.4, §4.5) to all subscribers and to the account's available
//! resources, including the sender.
//!
//! Presence also goes to the account's *viewers*: the users who see it in a shared roster group, without a
//! subscription.

use std::sync::Arc;

use vesta_xmpp::{Envelope, Flags, Jid, PresenceType, StanzaError, StanzaType};

use super::{pending, priority};
use crate::api::address_policy::PolicyDecision;
use crate::api::groups;
use crate::api::hooks::{Context, Direction, SessionAvailable, SessionUnavailable};
use crate::data::audience::Audience;
use crate::data::delivery_class::DeliveryClass;
use crate::data::ports::Sessions;
use crate::data::roster::Roster;
use crate::data::session::{AvailablePresence, Session, SessionChange};
use crate::data::store::StoreError;
use crate::rfc6121::routing::size::without_content;
use crate::rfc6121::routing::{deliver, offline};

/// Handles initial presence (§4.2), or a presence update of an available resource (§4.4).
pub(crate) async fn handle_available(
    context: &mut Context<'_>,
    session: &Arc<Session>,
    stanza: Arc<Envelope>,
) -> Result<(), StanzaError> {
    let ports = context.ports;
    let priority = priority::parse(&stanza)?;
    // Load the contacts first, so that a failure has no side effects.
    load_contacts(context).await?;
    let presence = AvailablePresence { priority, stanza: stanza.clone(), since: ports.now() };
    let change = SessionChange::Presence(Some(presence));
    let Some(updated_session) = ports.change(&context.account.jid, session.key, change).await? else { return Ok(()) };
    notify_contacts(context, &stanza).await;
    // An earlier leader may have marked the session available and then failed before the remaining steps.
    let may_be_initial = session.available.is_none() || stanza.flags.has(Flags::MAYBE_APPLIED);
    deliver(context, &available_sessions(context), stanza);
    if may_be_initial {
        send_initial_state(context, &updated_session).await?;
        let is_first_resource = available_sessions(context).len() == 1;
        if is_first_resource {
            pending::repeat_unanswered_requests(context);
        }
    }
    let hooks = context.hooks;
    let mut event = SessionAvailable { session: updated_session, previous_priority: session.priority() };
    if !hooks.session_available.is_empty() {
        hooks.session_available.run(context, &mut event).await;
    }
    if event.starts_accepting_messages() {
        offline::start_flush(context, &event.session).await;
    }
    Ok(())
}

/// Sends a newly available resource the presence of the account's other resources and of its contacts, and the pending
/// subscription requests (§4.2.2, §3.1.3).
async fn send_initial_state(context: &mut Context<'_>, session: &Arc<Session>) -> Result<(), StanzaError> {
    sync_presence(context, session).await?;
    let roster = context.account.roster(context.ports).await?;
    let requests = pending::pending_subscription_requests(roster);
    for request in requests.into_iter().filter(|request| context.session_may_receive(session, request)) {
        deliver(context, std::slice::from_ref(session), Arc::new(request));
    }
    Ok(())
}

/// Resends presence to an available resource that may have missed some.
pub(crate) async fn resend_presence(context: &mut Context<'_>, session: &Arc<Session>) {
    if session.available.is_some()
        && let Err(error) = sync_presence(context, session).await
    {
        tracing::warn!(session = %session.jid, ?error, "cannot resend missed presence; the client may show outdated presence. Check the database");
    }
}

/// Sends a resource the presence of the account's other resources, and probes the contacts on its behalf.
async fn sync_presence(context: &mut Context<'_>, session: &Arc<Session>) -> Result<(), StanzaError> {
    for other in available_sessions(context).iter().filter(|other| other.key != session.key) {
        if let Some(available) = &other.available {
            deliver(context, std::slice::from_ref(session), available.stanza.clone());
        }
    }
    load_contacts(context).await?;
    probe_contacts(context, session);
    Ok(())
}

/// Probes the contacts from the roster and from the shared roster groups. The probes come from the full JID, so that
/// only this resource gets the answers.
fn probe_contacts(context: &Context<'_>, session: &Session) {
    let probe = Envelope::new(StanzaType::Presence(PresenceType::Probe)).with_from(session.jid.clone());
    let contacts = context.account.last_known_roster().into_iter().flat_map(Roster::subscriptions);
    let contacts = contacts
        .filter(|to| context.may_send(&probe, to) && context.domain_kind(to.domain()).is_some())
        .cloned()
        .collect();
    context.ports.fan_out_request(probe, contacts);
    // The members of the shared roster groups get a second probe, marked `BULK`. A member who has just left the group
    // would deny that probe with `unsubscribed`. A probe that is flagged as a retransmission (`MAYBE_APPLIED`) is never
    // denied, so this one has that flag too.
    let probe = Envelope {
        flags: Flags::BULK | Flags::MAYBE_APPLIED,
        ..Envelope::new(StanzaType::Presence(PresenceType::Probe))
    };
    context.fan_out(probe.with_from(session.jid.clone()), &group_subscriptions(context));
}

/// Handles unavailable presence from a resource (§4.5.2), which also ends its directed presence.
pub(crate) async fn handle_unavailable(
    context: &mut Context<'_>,
    session: &Arc<Session>,
    stanza: Arc<Envelope>,
) -> Result<(), StanzaError> {
    let ports = context.ports;
    load_contacts(context).await?;
    // Notify the directed presence recipients first. Once the change is committed, a new leader would not know them.
    notify_directed_recipients(context, session, &stanza).await;
    ports.change(&context.account.jid, session.key, SessionChange::Presence(None)).await?;
    // An earlier leader may have marked the session unavailable and then failed before the broadcast.
    let may_have_been_available = session.available.is_some() || stanza.flags.has(Flags::MAYBE_APPLIED);
    if may_have_been_available {
        broadcast_unavailable(context, session, stanza).await;
    }
    Ok(())
}

/// Sends unavailable presence on behalf of a session that has ended for any reason (§4.5.2).
pub(crate) async fn session_ended(context: &mut Context<'_>, session: &Arc<Session>) {
    if session.available.is_none() && session.directed.is_empty() {
        return;
    }
    if let Err(error) = load_contacts(context).await {
        tracing::warn!(session = %session.jid, %error, "cannot load the roster; sending unavailable presence to the cached contacts");
    }
    let stanza = Envelope::new(StanzaType::Presence(PresenceType::Unavailable)).with_from(session.jid.clone());
    notify_directed_recipients(context, session, &stanza).await;
    if session.available.is_some() {
        broadcast_unavailable(context, session, Arc::new(stanza)).await;
    }
}

/// Sends `stanza` to the session's directed presence recipients, except those that get it as subscribers.
async fn notify_directed_recipients(context: &Context<'_>, session: &Session, stanza: &Envelope) {
    // Subscribers get the broadcast only if the session was available.
    let roster = if session.available.is_some() { context.account.last_known_roster() } else { None };
    for entity in &session.directed {
        let gets_broadcast = roster.is_some_and(|roster| roster.is_subscriber(entity));
        if !gets_broadcast && !context.has_new_owner(session, entity).await {
            send_filtered(context, stanza.clone().with_to(entity.clone()));
        }
    }
}

/// Notifies the contacts, the account's resources and the modules that a resource has become unavailable.
async fn broadcast_unavailable(context: &mut Context<'_>, session: &Arc<Session>, stanza: Arc<Envelope>) {
    notify_contacts(context, &stanza).await;
    let recipients = context.sessions().into_iter().filter(|it| it.available.is_some() || it.key == session.key);
    deliver(context, &recipients.collect::<Sessions>(), stanza.clone());
    let hooks = context.hooks;
    if !hooks.session_unavailable.is_empty() {
        let mut event = SessionUnavailable { session: session.clone(), stanza };
        hooks.session_unavailable.run(context, &mut event).await;
    }
}

/// Sends the presence of every available resource to a new subscriber (§3.1.5) or to the sender of a probe (§4.3.2).
/// Returns whether any resource was visible.
pub(crate) fn send_presence_to(context: &Context<'_>, entity: &Jid) -> bool {
    let sessions = context.sessions_visible_to(entity);
    for available in sessions.iter().filter_map(|session| session.available.as_ref()) {
        send_filtered(context, (*available.stanza).clone().with_to(entity.clone()));
    }
    !sessions.is_empty()
}

/// Sends unavailable presence from every available resource to an entity whose subscription has ended (§3.2.2, §3.3.3).
pub(crate) fn send_unavailable_to(context: &Context<'_>, entity: &Jid) {
    for session in available_sessions(context) {
        let stanza = Envelope::new(StanzaType::Presence(PresenceType::Unavailable)).with_from(session.jid.clone());
        send_filtered(context, stanza.with_to(entity.clone()));
    }
}

/// Sends presence to the account's subscribers, and to the viewers of its shared roster groups.
async fn notify_contacts(context: &Context<'_>, stanza: &Envelope) {
    for contact in context.account.last_known_roster().into_iter().flat_map(Roster::subscribers) {
        send_filtered(context, stanza.clone().with_to(contact.clone()));
    }
    let groups = groups::cached_groups(context);
    if !groups.is_empty() {
        Box::pin(send_to_viewers(context, stanza, groups.audience(&context.account.jid))).await;
    }
}

/// Sends presence to viewers of the account's groups, except those who have a subscription of their own.
pub(crate) async fn send_to_viewers(context: &Context<'_>, stanza: &Envelope, mut viewers: Audience) {
    for contact in context.account.last_known_roster().into_iter().flat_map(Roster::subscribers) {
        let is_included = false;
        viewers.set(contact, is_included);
    }
    let stanza = Envelope { flags: stanza.flags | Flags::BULK, ..stanza.clone() };
    if let Err(error) = context.fan_out_to_audience(stanza, &viewers).await {
        tracing::warn!(account = %context.account.jid, %error, "cannot send presence to all who see the account's groups; check the database");
    }
}

/// The contacts whose presence the account gets only through groups.
pub(crate) fn group_subscriptions(context: &Context<'_>) -> Vec<Jid> {
    let mut members = groups::cached_groups(context).shown_members(&context.account.jid);
    members.retain(|member| !context.account.last_known_roster().is_some_and(|roster| roster.is_subscribed_to(member)));
    members
}

/// Loads the roster and the shared roster groups. When the last session has ended, the engine drops the groups again
/// after the event.
pub(super) async fn load_contacts(context: &mut Context<'_>) -> Result<(), StoreError> {
    context.account.roster(context.ports).await?;
    context.account.groups = Some(groups::get_or_load(context).await?);
    Ok(())
}

/// Sends presence that the server generates, unless an address policy or the account's filters stop it. Without a route
/// it is dropped silently.
pub(crate) fn send_filtered(context: &Context<'_>, stanza: Envelope) {
    if context.account.rules_allow(Direction::Outbound, &stanza) {
        send_unfiltered(context, stanza);
    }
}

/// Like `send_filtered`, but ignores the account's filters.
pub(crate) fn send_unfiltered(context: &Context<'_>, stanza: Envelope) {
    let stanza = match context.decide_by_policies(Direction::Outbound, &stanza) {
        PolicyDecision::Allow => stanza,
        PolicyDecision::AllowWithoutContent => without_content(&stanza),
        PolicyDecision::Deny => return,
    };
    if stanza.to.as_ref().is_some_and(|to| context.ports.domain_kind(to.domain()).is_some()) {
        context.ports.route(DeliveryClass::StateUpdate, Arc::new(stanza));
    }
}

pub(crate) fn available_sessions(context: &Context<'_>) -> Sessions {
    context.sessions().into_iter().filter(|session| session.available.is_some()).collect()
}
