//! Decides whom a moderator may subscribe. Every user can create a room, so without these checks a subscription would
//! be a way to message people past their block lists and the operator's rules.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::ClusterFeature;
use vesta_engine::account_id::AccountId;
use vesta_engine::hooks::{Context, Flow, Hook, Hooks, Signal};
use vesta_engine::store::Change;
use vesta_engine::{ContactPermit, DomainKind, StoreError};
use vesta_xmpp::payload::muc::user::{Invitation, User};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Envelope, Flags, Jid, MessageType, StanzaError, StanzaType};

use crate::xep0045_muc::requests::ReviewConsent;
use crate::xep0045_muc::room::{Effects, Room};
use crate::xep0045_muc::subscription::protocol::Request;
use crate::xep0045_muc::subscription::{MODULE_NAME, SubscribeOthers, subscriptions_of};

/// The account's value that lists the rooms that it has left, one per line. It is not in the room, which its owner can
/// recreate.
const LEFT_ROOMS_KEY: &str = "mucsub-left";
const LEFT_ROOMS_MAX: usize = 1_000;
/// The signal from a room to an account that has unsubscribed.
const LEFT_SIGNAL: &str = "mucsub-left";

/// Whether the requester needs no consent. An admin command has checked its caller's domain and the account. A
/// service's administrator has authority only over the accounts of its host.
pub(super) async fn is_waived(context: &Context<'_>, room: &Room, request: &Request<'_>) -> Result<bool, StanzaError> {
    let Request { requester, account, .. } = request;
    // An admin command sends its request from the service's own address.
    let is_admin_command = requester.as_str() == room.jid.domain();
    if is_admin_command {
        return Ok(true);
    }
    let has_authority = room.is_administrator(requester) && account.domain() == context.host.domain;
    Ok(has_authority && account_exists(context, account).await?)
}

async fn account_exists(context: &Context<'_>, account: &BareJid) -> Result<bool, StoreError> {
    Ok(context.store().access(account).await?.is_some())
}

/// Checks that the requester may subscribe the request's account. The account must exist, or its name's next owner
/// would inherit the subscription. All refusals are alike, so a block looks like a missing account.
pub(super) async fn check(
    context: &Context<'_>,
    policy: SubscribeOthers,
    request: &Request<'_>,
) -> Result<ContactPermit, StanzaError> {
    let Request { requester, account, .. } = request;
    // Normally the requester must be a contact of the account. The policy `Local` waives that among the host's own
    // users, except for guests, on a host that filters strangers, and for an account that has left this room before.
    let needs_no_contact = policy == SubscribeOthers::Local
        && [requester.domain(), account.domain()].iter().all(|domain| *domain == context.host.domain)
        && !context.is_guest(requester)
        && !context.hooks.has_module("strangers")
        && !has_left(context, account).await?;
    let is_allowed = policy != SubscribeOthers::Nobody
        && context.routes.is_host(account.domain())
        && rules_allow_invitation(context, request)
        && account_exists(context, account).await?
        && (needs_no_contact || context.contacts_of(account).await?.contains(requester));
    let permit = if is_allowed { context.may_contact(requester, account).await? } else { None };
    permit.ok_or_else(|| {
        StanzaError::new(Condition::Forbidden).with_text("You cannot subscribe this user. Send an invitation instead.")
    })
}

/// The operator's rules see the request as an invitation from the moderator.
fn rules_allow_invitation(context: &Context<'_>, request: &Request<'_>) -> bool {
    let invitation = Invitation { to: Some(request.account.clone().into()), ..Invitation::default() };
    let mut message = Envelope::new(StanzaType::Message(MessageType::Normal))
        .with_from(request.requester.clone())
        .with_to(context.account.jid.clone());
    message.append(&User { invitations: vec![invitation], ..User::default() }.to_element());
    message.flags.set(Flags::MUC_USER);
    context.allows_implied_stanza(message, &[request.account.clone().into()])
}

/// The current or last name of the account with this id. An id that the store does not know may be an address itself.
async fn name_of(context: &Context<'_>, id: &AccountId) -> Result<Option<BareJid>, StoreError> {
    Ok(context.store().id_owner(id).await?.map(|it| it.name).or_else(|| BareJid::parse(id.as_str()).ok()))
}

/// An empty chat message, with which to test whether an account blocks `sender`.
fn message_from(sender: Jid) -> Envelope {
    Envelope::new(StanzaType::Message(MessageType::Chat)).with_from(sender)
}

pub(super) fn register(hooks: &mut Hooks) {
    hooks.signal(LEFT_SIGNAL, Arc::new(RecordLeftRoom));
}

/// Records that only a contact may subscribe the account to this room again.
pub(super) fn report_left(context: &Context<'_>, account: &BareJid) {
    context.signal(LEFT_SIGNAL, "", Default::default(), &[account.clone().into()]);
}

/// Whether the account has unsubscribed from the context's room before.
async fn has_left(context: &Context<'_>, account: &BareJid) -> Result<bool, StoreError> {
    let rooms = context.store().data(account, LEFT_ROOMS_KEY).await?.unwrap_or_default();
    Ok(String::from_utf8_lossy(&rooms).lines().any(|room| room == context.account.jid.as_str()))
}

/// Puts `room` first in the list of the rooms that the context's account has left. A full list loses its oldest entry.
async fn record_left_room(context: &mut Context<'_>, room: &BareJid) -> Result<(), StoreError> {
    let stored = context.read_value(LEFT_ROOMS_KEY).await?.unwrap_or_default();
    let stored = String::from_utf8_lossy(&stored);
    let mut rooms = vec![room.as_str()];
    rooms.extend(stored.lines().filter(|other| *other != room.as_str()));
    rooms.truncate(LEFT_ROOMS_MAX);
    let value = rooms.join("\n").into();
    context.write(vec![Change::DataPut { key: LEFT_ROOMS_KEY.into(), value }]).await
}

/// Handles `LEFT_SIGNAL` on the account's shard.
struct RecordLeftRoom;

#[async_trait]
impl Hook<Signal> for RecordLeftRoom {
    async fn on(&self, context: &mut Context<'_>, Signal { from, .. }: &mut Signal) -> Flow {
        if let Err(error) = record_left_room(context, from).await {
            tracing::warn!(%error, "cannot record that a user has left a room; check the database");
        }
        Flow::Continue
    }
}

/// Asks the rooms to review the account's subscriptions that a moderator has made, if the account may now block that
/// moderator.
pub(crate) async fn withdraw_after_block(context: &Context<'_>, blocked: &BTreeSet<String>) -> Result<(), StanzaError> {
    let account = &context.account.jid;
    // During a rolling upgrade, a room may be on a router that does not know the request.
    if !context.all_routers_support(ClusterFeature::ConsentReviews) {
        return Ok(());
    }
    let has_subscriptions =
        context.routes.domains(DomainKind::Service).any(|it| context.has_module_at(it, MODULE_NAME));
    if !has_subscriptions {
        return Ok(());
    }
    for (room, subscription) in subscriptions_of(context.store(), account).await? {
        if !context.routes.is_local(room.domain()) {
            continue;
        }
        let Some(id) = subscription.added_by else { continue };
        // Only the room can tell whether a blocked nickname is the moderator's.
        let blocks_address_in_room = blocked.iter().any(|it| it.starts_with(room.as_str()));
        if blocks_address_in_room || blocks_account(context, &id).await? {
            context.ask_shard(&room, ReviewConsent { account: account.clone() }).await?;
        }
    }
    Ok(())
}

/// Whether the context's account refuses messages from the account with this id.
async fn blocks_account(context: &Context<'_>, id: &AccountId) -> Result<bool, StoreError> {
    let Some(name) = name_of(context, id).await? else { return Ok(false) };
    Ok(!context.may_receive(&message_from(name.into())))
}

/// Ends a subscription if its account blocks the moderator who has made it, by real JID or by nickname.
pub(crate) async fn review(context: &Context<'_>, room: &mut Room, account: &BareJid) -> Result<Effects, StoreError> {
    let mut effects = Effects::default();
    let Some(id) = room.subscribers.get(account).and_then(|it| it.added_by.as_ref()) else { return Ok(effects) };
    let Some(name) = name_of(context, id).await? else { return Ok(effects) };
    let occupant = room.occupant_by_account(name.as_str()).map(|it| it.address.clone());
    let occupant = occupant.or_else(|| room.participant(&name).map(|it| it.address.clone()));
    // A block of the whole room also matches the moderator's nickname. Such a block only silences the room, so the
    // nickname is not tested then.
    let blocks_room = !context.would_receive(account, &message_from(room.jid.clone().into())).await?;
    let mut moderator_addresses: Vec<Jid> = vec![name.into()];
    if !blocks_room && let Some(occupant) = occupant {
        moderator_addresses.push(Jid::from(occupant));
    }
    for sender in moderator_addresses {
        let is_still_subscribed = room.subscribers.get(account).is_some();
        if is_still_subscribed && !context.would_receive(account, &message_from(sender)).await? {
            room.end_subscription(account, &mut effects);
            // The room keeps no record of the ended subscription, so the account gets no messages that it has missed.
            effects.ended_subscriptions.clear();
            report_left(context, account);
        }
    }
    Ok(effects)
}
