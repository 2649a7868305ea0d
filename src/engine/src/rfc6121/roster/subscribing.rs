//! Processes the four subscription stanzas (RFC 6121 §3), from the user to the contact and back.
//!
//! Each side keeps its own roster on its own shard. It stores its new state first, then sends the stanza to the other
//! side and a roster push to its own resources.
//!
//! A leader may fail between storing and sending. The stanza is then [retransmitted](Flags::MAYBE_APPLIED) to the next
//! leader, where it changes no state, so appendix A would notify nobody. A retransmitted stanza therefore sends all the
//! notifications of a transition into the current state. A duplicate notification is better than a lost one.

use std::sync::Arc;

use super::saving::{RosterPush, check_roster_capacity, save_item};
use crate::api::groups;
use crate::api::hooks::{Context, Flow, InboundSubscription};
use crate::data::ports::Sessions;
use crate::data::roster::{Roster, RosterItem, is_subscribed_to_contact};
use crate::data::store::StoreError;
use crate::data::subscription_state::{Request, ShouldForward, State};
use crate::rfc6121::presence::{send_presence_to, send_unavailable_to};
use crate::rfc6121::routing::contact::blocked_address_error;
use crate::rfc6121::routing::size::without_content;
use crate::rfc6121::routing::{Destination, bounce, deliver, destination};
use bytes::Bytes;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Envelope, Flags, Jid, PresenceType, StanzaError, StanzaType};

use vesta_xmpp::Element;
use vesta_xmpp::envelope::Name;

/// A subscription request larger than this is stored without its content.
const REQUEST_BYTES_MAX: usize = 4096;
/// The lowest value of the limit on pending requests from one remote domain.
const DOMAIN_REQUEST_LIMIT_MIN: usize = 100;

impl Request {
    fn from_stanza_type(kind: StanzaType) -> Option<Self> {
        Some(match kind {
            StanzaType::Presence(PresenceType::Subscribe) => Request::Subscribe,
            StanzaType::Presence(PresenceType::Unsubscribe) => Request::Unsubscribe,
            StanzaType::Presence(PresenceType::Subscribed) => Request::Subscribed,
            StanzaType::Presence(PresenceType::Unsubscribed) => Request::Unsubscribed,
            _ => return None,
        })
    }

    fn kind(self) -> StanzaType {
        StanzaType::Presence(match self {
            Request::Subscribe => PresenceType::Subscribe,
            Request::Unsubscribe => PresenceType::Unsubscribe,
            Request::Subscribed => PresenceType::Subscribed,
            Request::Unsubscribed => PresenceType::Unsubscribed,
        })
    }
}

/// Handles a subscription stanza from the user's client to a contact (§3.1.2, §3.1.5, §3.2.2, §3.3.2, §3.4.2).
pub(crate) async fn handle_outbound(context: &mut Context<'_>, to: &Jid, stanza: &Envelope) -> Result<(), StanzaError> {
    let Some(request) = Request::from_stanza_type(stanza.kind) else { return Ok(()) };
    let contact = to.to_bare();
    match destination(context, Some(&contact)) {
        Destination::Elsewhere => {}
        Destination::Unroutable => return Err(Condition::RemoteServerNotFound.into()),
        Destination::OwnAccount | Destination::Server => return Ok(()),
    }
    let before = context.account.roster(context.ports).await?.item_or_default(&contact);
    let (forward, next) = State::from_item(&before).outbound_transition(request);
    let after = item_after_outbound(&before, request, forward, next);
    if after.listed {
        check_roster_capacity(context, &before).await?;
    }
    let push = save_item(context, after).await?.or_resend_if_retransmitted(context, &contact, stanza);
    // The first copy of a retransmitted stanza may have made the transition, so the stanza is forwarded in any case.
    // The exception is a `subscribed` that leaves the contact unsubscribed, which is only a pre-approval.
    let may_have_forwarded =
        is_retransmitted(stanza) && (request != Request::Subscribed || next.is_contact_subscribed());
    if forward == ShouldForward::Yes || may_have_forwarded {
        context.ports.route_client_stanza(Arc::new(with_bare_addresses(
            stanza,
            context.account.jid.clone(),
            contact.clone(),
        )));
    }
    push.send(context);
    send_presence_for_transition(context, &contact, State::from_item(&before), next);
    // The first copy may have changed the state without sending the presence that follows from the change.
    if forward == ShouldForward::No && may_have_forwarded {
        resend_presence_for_state(context, &contact, next);
    }
    Ok(())
}

fn is_retransmitted(stanza: &Envelope) -> bool {
    stanza.flags.has(Flags::MAYBE_APPLIED)
}

/// Computes the roster item that results from the user's subscription stanza (RFC 6121 appendix A, and §3.4 for
/// pre-approval).
fn item_after_outbound(before: &RosterItem, request: Request, forward: ShouldForward, next: State) -> RosterItem {
    let mut item = before.clone();
    item.set_state(next, Bytes::new);
    match (request, forward) {
        (Request::Subscribe, _) | (Request::Subscribed, ShouldForward::Yes) => item.listed = true,
        // An approval without a pending request is a pre-approval (§3.4).
        (Request::Subscribed, ShouldForward::No) if !next.is_contact_subscribed() => {
            item.approved = true;
            item.listed = true;
        }
        (Request::Unsubscribed, _) => item.approved = false,
        (Request::Subscribed, ShouldForward::No) | (Request::Unsubscribe, _) => {}
    }
    item
}

/// Handles a subscription stanza from a contact to the user (§3.1.3, §3.1.6, §3.2.3, §3.3.3).
pub(crate) async fn handle_inbound(context: &mut Context<'_>, stanza: &Arc<Envelope>) {
    let (Some(request), Some(contact)) = (Request::from_stanza_type(stanza.kind), stanza.sender_bare_jid()) else {
        return;
    };
    if contact == context.account.jid {
        return;
    }
    let hook_point = &context.hooks.inbound_subscription;
    match hook_point.run(context, &mut InboundSubscription { stanza: stanza.clone() }).await {
        Flow::Continue => {}
        Flow::Handled => return,
        Flow::Reject(error) => return bounce(context, stanza, &error),
    }
    let outcome = match request {
        Request::Subscribe => handle_subscribe(context, contact, stanza).await,
        _ => handle_state_change(context, contact, request, stanza).await,
    };
    if let Err(error) = outcome {
        bounce(context, stanza, &error.into());
    }
}

/// Handles a contact's subscription request (§3.1.3). A missing account sends no reply, just like a user who has not
/// answered.
async fn handle_subscribe(context: &mut Context<'_>, contact: BareJid, stanza: &Envelope) -> Result<(), StoreError> {
    let limit = context.settings.roster_items_max;
    let is_foreign = contact.domain() != context.account.jid.domain();
    let roster = context.account.roster(context.ports).await?;
    let is_at_request_limit = has_too_many_requests(roster, &contact, is_foreign, limit);
    let mut item = roster.item_or_default(&contact);
    let before = State::from_item(&item);
    let (forward, pending) = before.inbound_transition(Request::Subscribe);
    if before.is_contact_subscribed() {
        confirm_existing_subscription(context, &contact, before, stanza);
        return Ok(());
    }
    if item.approved {
        // The user has pre-approved the request (§3.4), so the server grants it without asking.
        let (_, next) = pending.outbound_transition(Request::Subscribed);
        item.set_state(next, Bytes::new);
        let push = save_item(context, item).await?;
        send_subscription_stanza(context, Request::Subscribed, &contact);
        push.send(context);
        send_presence_for_transition(context, &contact, before, next);
        return Ok(());
    }
    let is_already_pending = forward == ShouldForward::No && !is_retransmitted(stanza);
    if is_already_pending || !context.account.exists(context.ports).await? {
        return Ok(());
    }
    if !item.listed && is_at_request_limit {
        tracing::info!(account = %context.account.jid, "dropped a subscription request: the account has too many pending requests");
        return Ok(());
    }
    let stanza = with_bare_addresses(stanza, contact, context.account.jid.clone());
    item.set_state(pending, || to_bytes(&stanza));
    save_item(context, item).await?.send(context);
    let mut available = Sessions::from_iter(context.sessions().into_iter().filter(|it| it.available.is_some()));
    context.filter_recipients(&mut available, &stanza);
    deliver(context, &available, Arc::new(stanza));
    Ok(())
}

/// Whether the roster has no room for a pending request from `contact`. An item that is not listed exists only to hold
/// such a request. `is_foreign` says whether the contact's domain differs from the account's.
fn has_too_many_requests(roster: &Roster, contact: &BareJid, is_foreign: bool, limit: usize) -> bool {
    let is_listed = false;
    if roster.count_with_listed_flag(is_listed) >= limit {
        return true;
    }
    if !is_foreign {
        return false;
    }
    // A remote domain can invent any number of senders, so it gets only a quarter of the limit on pending requests.
    let domain_limit = limit.div_ceil(4).max(DOMAIN_REQUEST_LIMIT_MIN);
    let requests_from_domain = roster.items().filter(|item| !item.listed && item.contact.domain() == contact.domain());
    requests_from_domain.count() >= domain_limit
}

/// Answers a request from a contact who is already subscribed. If the request is a retransmission, its first copy may
/// have created the subscription, so the roster push and the presence are sent again too.
fn confirm_existing_subscription(context: &Context<'_>, contact: &BareJid, state: State, request: &Envelope) {
    if is_retransmitted(request) {
        resend_subscription_stanza(context, Request::Subscribed, contact);
        RosterPush::NONE.or_resend_if_retransmitted(context, contact, request).send(context);
        resend_presence_for_state(context, contact, state);
    } else {
        send_subscription_stanza(context, Request::Subscribed, contact);
    }
}

/// Handles a contact's `subscribed`, `unsubscribed` or `unsubscribe`.
async fn handle_state_change(
    context: &mut Context<'_>,
    contact: BareJid,
    request: Request,
    stanza: &Envelope,
) -> Result<(), StoreError> {
    let mut item = context.account.roster(context.ports).await?.item_or_default(&contact);
    let before = State::from_item(&item);
    let (forward, next) = before.inbound_transition(request);
    // The first copy of a retransmitted stanza may have made the transition without notifying the user's resources. A
    // `subscribed` can have done so only if the user is subscribed now.
    let may_have_forwarded =
        is_retransmitted(stanza) && item.listed && (request != Request::Subscribed || is_subscribed_to_contact(&item));
    if forward == ShouldForward::No && !may_have_forwarded {
        return Ok(());
    }
    item.set_state(next, Bytes::new);
    let push = save_item(context, item).await?.or_resend_if_retransmitted(context, &contact, stanza);
    let mut interested = Sessions::from_iter(context.sessions().into_iter().filter(|it| it.interested));
    let stanza = with_bare_addresses(stanza, contact.clone(), context.account.jid.clone());
    context.filter_recipients(&mut interested, &stanza);
    deliver(context, &interested, Arc::new(stanza));
    push.send(context);
    send_presence_for_transition(context, &contact, before, next);
    // The stanza is a retransmission. Its first copy may have ended the contact's subscription without sending
    // unavailable presence.
    if forward == ShouldForward::No && request == Request::Unsubscribe {
        resend_presence_for_state(context, &contact, next);
    }
    Ok(())
}

/// Cancels the subscriptions and pending requests between the account and a removed contact (§2.5.2).
pub(crate) fn cancel_subscriptions(context: &Context<'_>, item: &RosterItem) {
    let state = State::from_item(item);
    let Some(contact) = item.contact.as_bare() else { return };
    if is_subscribed_to_contact(item) || state.pending_out() {
        send_subscription_stanza(context, Request::Unsubscribe, &contact);
    }
    if state.is_contact_subscribed() || state.pending_in() {
        send_subscription_stanza(context, Request::Unsubscribed, &contact);
    }
    send_presence_for_transition(context, &contact, state, State::None);
}

/// Like `cancel_subscriptions`, for when an earlier leader may have removed the contact and the previous state is
/// unknown.
pub(super) fn resend_subscription_cancellations(context: &Context<'_>, contact: &Jid) {
    let Some(contact) = contact.as_bare() else { return };
    resend_subscription_stanza(context, Request::Unsubscribe, &contact);
    resend_subscription_stanza(context, Request::Unsubscribed, &contact);
    resend_presence_for_state(context, &contact, State::None);
}

/// Sends the current presence to a new subscriber (§3.1.5), and unavailable presence to a former one (§3.2.2).
pub(super) fn send_presence_for_transition(context: &Context<'_>, contact: &BareJid, before: State, now: State) {
    match (before.is_contact_subscribed(), now.is_contact_subscribed()) {
        (false, true) => {
            send_presence_to(context, contact);
        }
        // A former subscriber who still sees the account in a shared roster group keeps getting its presence.
        (true, false) if !groups::cached_groups(context).is_viewer(contact) => send_unavailable_to(context, contact),
        _ => {}
    }
}

/// Like `send_presence_for_transition`, for when the previous state is unknown. The contact may never have been
/// subscribed, so it must not learn of the user's resources (T31).
fn resend_presence_for_state(context: &Context<'_>, contact: &BareJid, now: State) {
    if now.is_contact_subscribed() || groups::cached_groups(context).is_viewer(contact) {
        send_presence_to(context, contact);
    } else {
        send_on_behalf_of_account(context, Envelope::new(StanzaType::Presence(PresenceType::Unavailable)), contact);
    }
}

/// Sends a subscription stanza on the user's behalf.
fn send_subscription_stanza(context: &Context<'_>, request: Request, contact: &BareJid) {
    send_on_behalf_of_account(context, Envelope::new(request.kind()), contact);
}

/// Like `send_subscription_stanza`, for a stanza that an earlier leader may already have sent.
fn resend_subscription_stanza(context: &Context<'_>, request: Request, contact: &BareJid) {
    send_on_behalf_of_account(
        context,
        Envelope { flags: Flags::MAYBE_APPLIED, ..Envelope::new(request.kind()) },
        contact,
    );
}

fn send_on_behalf_of_account(context: &Context<'_>, stanza: Envelope, contact: &BareJid) {
    if context.ports.domain_kind(contact.domain()).is_some() {
        context
            .ports
            .route_client_stanza(Arc::new(stanza.with_from(context.account.jid.clone()).with_to(contact.clone())));
    }
}

/// Subscription stanzas go from bare JID to bare JID (§3.1.2).
fn with_bare_addresses(stanza: &Envelope, from: BareJid, to: BareJid) -> Envelope {
    stanza.clone().with_from(from).with_to(to)
}

/// The stored form of a pending subscription request.
fn to_bytes(stanza: &Envelope) -> Bytes {
    let mut out = Vec::new();
    if stanza.content_size() <= REQUEST_BYTES_MAX {
        stanza.write_standalone(&mut out)
    } else {
        without_content(stanza).write_standalone(&mut out)
    }
    out.into()
}

impl Context<'_> {
    /// Sends a subscription stanza on the user's behalf, with the same effect on the roster as if a client had sent it.
    pub async fn send_subscription(
        &mut self,
        kind: PresenceType,
        to: &Jid,
        child: Option<&Element>,
    ) -> Result<(), StanzaError> {
        let mut stanza = Envelope::new(StanzaType::Presence(kind));
        let ends_subscription = matches!(kind, PresenceType::Unsubscribe | PresenceType::Unsubscribed);
        if !ends_subscription && !self.admits(to) {
            return Err(blocked_address_error());
        }
        if let Some(child) = child {
            stanza.append(child);
            stanza.payload = Some(Name::new(child.namespace(), child.name()));
        }
        handle_outbound(self, to, &stanza).await
    }
}
