//! Processes the four subscription stanzas (RFC 6121 §3), from the user to the contact and back.
//!
//! Each side keeps its own roster on its own shard. It stores its new state first, then sends the stanza to the other side and a roster
//! push to its own resources.
//!
//! A leader may fail between storing and sending. The stanza is then [repeated](Flags::REPEATED) at the next leader, where it changes no
//! state, so appendix A would notify nobody. A repeated stanza therefore sends all the notifications of a transition into the current
//! state. A duplicate notification is better than a lost one.

use std::sync::Arc;

use super::saving::{Push, check_room, save};
use crate::api::groups;
use crate::api::hooks::{Context, Flow, InboundSubscription};
use crate::data::ports::Sessions;
use crate::data::roster::{RosterItem, sees_contact};
use crate::data::store::StoreError;
use crate::data::subscription_state::{Pass, Request, State};
use crate::rfc6121::presence::pending::without_content;
use crate::rfc6121::presence::{show_to, withdraw_from};
use crate::rfc6121::routing::{Destination, bounce, deliver, destination};
use bytes::Bytes;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Envelope, Flags, Jid, PresenceType, StanzaError, StanzaType};

use vesta_xmpp::Element;
use vesta_xmpp::envelope::Name;

/// A subscription request larger than this is stored without its content.
const REQUEST_BYTES_MAX: usize = 4096;

impl Request {
    fn of(kind: StanzaType) -> Option<Self> {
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
pub(crate) async fn outbound(context: &mut Context<'_>, to: &Jid, stanza: &Envelope) -> Result<(), StanzaError> {
    let Some(request) = Request::of(stanza.kind) else { return Ok(()) };
    let contact = to.to_bare();
    match destination(context, Some(&contact)) {
        Destination::Elsewhere => {}
        Destination::Nowhere => return Err(Condition::RemoteServerNotFound.into()),
        Destination::OwnAccount | Destination::Server => return Ok(()),
    }
    let before = context.account.roster(context.ports).await?.item(&contact);
    let (pass, next) = State::of(&before).outbound(request);
    let after = decided(&before, request, pass, next);
    if after.listed {
        check_room(context, &before).await?;
    }
    let push = save(context, after).await?.or_again(context, &contact, stanza);
    let may_have_passed = is_repeated(stanza) && (request != Request::Subscribed || next.contact_sees_us());
    if pass == Pass::Yes || may_have_passed {
        context.ports.relay(Arc::new(between(stanza, context.account.jid.clone(), contact.clone())));
    }
    push.send(context);
    update_visibility(context, &contact, State::of(&before), next);
    if pass == Pass::No && may_have_passed {
        repeat_visibility(context, &contact, next);
    }
    Ok(())
}

fn is_repeated(stanza: &Envelope) -> bool {
    stanza.flags.has(Flags::MAYBE_APPLIED)
}

/// The item after the user's stanza, following appendix A and pre-approval (§3.4).
fn decided(before: &RosterItem, request: Request, pass: Pass, next: State) -> RosterItem {
    let mut item = before.clone();
    item.enter(next, Bytes::new);
    match (request, pass) {
        (Request::Subscribe, _) | (Request::Subscribed, Pass::Yes) => item.listed = true,
        (Request::Subscribed, Pass::No) if !next.contact_sees_us() => {
            item.approved = true;
            item.listed = true;
        }
        (Request::Unsubscribed, _) => item.approved = false,
        (Request::Subscribed, Pass::No) | (Request::Unsubscribe, _) => {}
    }
    item
}

/// Handles a subscription stanza from a contact to the user (§3.1.3, §3.1.6, §3.2.3, §3.3.3).
pub(crate) async fn inbound(context: &mut Context<'_>, stanza: &Arc<Envelope>) {
    let (Some(request), Some(contact)) = (Request::of(stanza.kind), stanza.from_bare()) else { return };
    if contact == context.account.jid {
        return;
    }
    let point = &context.hooks.inbound_subscription;
    match point.run(context, &mut InboundSubscription { stanza: stanza.clone() }).await {
        Flow::Continue => {}
        Flow::Handled => return,
        Flow::Reject(error) => return bounce(context, stanza, &error),
    }
    let outcome = match request {
        Request::Subscribe => asked(context, contact, stanza).await,
        _ => informed(context, contact, request, stanza).await,
    };
    if let Err(error) = outcome {
        bounce(context, stanza, &error.into());
    }
}

/// Handles a contact's subscription request (§3.1.3). A missing account sends no reply, just like a user who has not answered.
async fn asked(context: &mut Context<'_>, contact: BareJid, stanza: &Envelope) -> Result<(), StoreError> {
    let (limit, is_foreign) = (context.settings.roster_items_max, contact.domain() != context.account.jid.domain());
    let roster = context.account.roster(context.ports).await?;
    // A remote domain can invent any number of senders, so it gets only a quarter of the limit on pending requests.
    let of_its_domain = || roster.items().filter(|it| !it.listed && it.contact.domain() == contact.domain());
    let full = roster.count(false) >= limit || (is_foreign && of_its_domain().count() >= limit.div_ceil(4).max(100));
    let mut item = roster.item(&contact);
    let before = State::of(&item);
    let (pass, pending) = before.inbound(Request::Subscribe);
    if before.contact_sees_us() && is_repeated(stanza) {
        answer_again(context, Request::Subscribed, &contact);
        Push::NONE.or_again(context, &contact, stanza).send(context);
        repeat_visibility(context, &contact, before);
        return Ok(());
    }
    if before.contact_sees_us() {
        answer(context, Request::Subscribed, &contact);
        return Ok(());
    }
    if item.approved {
        let (_, next) = pending.outbound(Request::Subscribed);
        item.enter(next, Bytes::new);
        let push = save(context, item).await?;
        answer(context, Request::Subscribed, &contact);
        push.send(context);
        update_visibility(context, &contact, before, next);
        return Ok(());
    }
    if (pass == Pass::No && !is_repeated(stanza)) || !context.account.exists(context.ports).await? {
        return Ok(());
    }
    if !item.listed && full {
        tracing::info!(account = %context.account.jid, "dropped a subscription request: the account has too many pending requests");
        return Ok(());
    }
    let stanza = between(stanza, contact, context.account.jid.clone());
    item.enter(pending, || to_bytes(&stanza));
    save(context, item).await?.send(context);
    let available = context.sessions().into_iter().filter(|session| session.available.is_some());
    deliver(context, &available.collect::<Sessions>(), Arc::new(stanza));
    Ok(())
}

/// Handles a contact's `subscribed`, `unsubscribed` or `unsubscribe`.
async fn informed(
    context: &mut Context<'_>,
    contact: BareJid,
    request: Request,
    stanza: &Envelope,
) -> Result<(), StoreError> {
    let mut item = context.account.roster(context.ports).await?.item(&contact);
    let before = State::of(&item);
    let (pass, next) = before.inbound(request);
    let may_have_passed = is_repeated(stanza) && item.listed && (request != Request::Subscribed || sees_contact(&item));
    if pass == Pass::No && !may_have_passed {
        return Ok(());
    }
    item.enter(next, Bytes::new);
    let push = save(context, item).await?.or_again(context, &contact, stanza);
    let interested = context.sessions().into_iter().filter(|session| session.interested);
    let stanza = between(stanza, contact.clone(), context.account.jid.clone());
    deliver(context, &interested.collect::<Sessions>(), Arc::new(stanza));
    push.send(context);
    update_visibility(context, &contact, before, next);
    if pass == Pass::No && request == Request::Unsubscribe {
        repeat_visibility(context, &contact, next);
    }
    Ok(())
}

/// Cancels the subscriptions and pending requests between the account and a removed contact (§2.5.2).
pub(crate) fn cancel(context: &Context<'_>, item: &RosterItem) {
    let state = State::of(item);
    let Some(contact) = item.contact.as_bare() else { return };
    if sees_contact(item) || state.pending_out() {
        answer(context, Request::Unsubscribe, &contact);
    }
    if state.contact_sees_us() || state.pending_in() {
        answer(context, Request::Unsubscribed, &contact);
    }
    update_visibility(context, &contact, state, State::None);
}

/// Like `cancel`, for when an earlier leader may have removed the contact and the previous state is unknown.
pub(super) fn cancel_again(context: &Context<'_>, contact: &Jid) {
    let Some(contact) = contact.as_bare() else { return };
    answer_again(context, Request::Unsubscribe, &contact);
    answer_again(context, Request::Unsubscribed, &contact);
    repeat_visibility(context, &contact, State::None);
}

/// Sends the current presence to a new subscriber (§3.1.5), and unavailable presence to a former one (§3.2.2).
fn update_visibility(context: &Context<'_>, contact: &BareJid, before: State, now: State) {
    match (before.contact_sees_us(), now.contact_sees_us()) {
        (false, true) => {
            show_to(context, contact);
        }
        (true, false) if !groups::cached(context).contains(contact) => withdraw_from(context, contact),
        _ => {}
    }
}

/// Like `update_visibility`, for when the previous state is unknown. The contact may never have been subscribed, so it must not learn of
/// the user's resources (T31).
fn repeat_visibility(context: &Context<'_>, contact: &BareJid, now: State) {
    if now.contact_sees_us() || groups::cached(context).contains(contact) {
        show_to(context, contact);
    } else {
        on_behalf(context, Envelope::new(StanzaType::Presence(PresenceType::Unavailable)), contact);
    }
}

/// Sends a subscription stanza on the user's behalf.
fn answer(context: &Context<'_>, request: Request, contact: &BareJid) {
    on_behalf(context, Envelope::new(request.kind()), contact);
}

/// Like `send_reply`, for a stanza that an earlier leader may already have sent.
fn answer_again(context: &Context<'_>, request: Request, contact: &BareJid) {
    on_behalf(context, Envelope { flags: Flags::MAYBE_APPLIED, ..Envelope::new(request.kind()) }, contact);
}

fn on_behalf(context: &Context<'_>, stanza: Envelope, contact: &BareJid) {
    if context.ports.domain_kind(contact.domain()).is_some() {
        context.ports.relay(Arc::new(stanza.with_from(context.account.jid.clone()).with_to(contact.clone())));
    }
}

/// Subscription stanzas go from bare JID to bare JID (§3.1.2).
fn between(stanza: &Envelope, from: BareJid, to: BareJid) -> Envelope {
    stanza.clone().with_from(from).with_to(to)
}

fn to_bytes(stanza: &Envelope) -> Bytes {
    let mut out = Vec::new();
    match stanza.size() <= REQUEST_BYTES_MAX {
        true => stanza.write_standalone(&mut out),
        false => without_content(stanza).write_standalone(&mut out),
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
        stanza.payload =
            child.inspect(|child| stanza.append(child)).map(|child| Name::new(child.namespace(), child.name()));
        outbound(self, to, &stanza).await
    }
}
