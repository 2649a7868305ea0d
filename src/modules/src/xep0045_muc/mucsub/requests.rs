//! Handles MUC/Sub requests, and makes the checks for which a room needs the store.

use vesta_engine::hooks::Context;
use vesta_engine::store::Change;
use vesta_engine::{ClusterFeature, ContactPermit, DomainKind};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, Jid, PresenceType, StanzaError, StanzaType};

use super::{CHANGED_SIGNAL, consent};
use crate::xep0045_muc::room::{Effects, Room};
use crate::xep0045_muc::subscription::protocol::{Request, element};
use crate::xep0045_muc::subscription::{KEY_PREFIX, MODULE_NAME, NAMESPACE, subscription_key, subscriptions_of};

/// The most unfinished renames and removals that a review of subscriptions considers.
const PENDING_RENAMES_MAX: u32 = 10_000;

/// Handles a request to a room, and returns its effects and the payload of its result.
pub(crate) async fn handle(
    context: &Context<'_>,
    room: &mut Room,
    from: &Jid,
    payload: &Element,
    is_set: bool,
) -> Result<(Effects, Option<Element>), StanzaError> {
    match (payload.name(), is_set) {
        ("subscribe", true) => {
            let (effects, result) = subscribe(context, room, from, payload).await?;
            Ok((effects, Some(result)))
        }
        ("unsubscribe", true) => {
            let request = Request::parse(from, payload)?;
            // Once a user has left, only a contact may subscribe them to this room again.
            if request.is_own() && room.subscribers.get(from).is_some() {
                consent::report_left(context, &request.account);
            }
            Ok((room.unsubscribe(&request)?, None))
        }
        ("subscriptions", false) => Ok((Effects::default(), Some(room.list_subscribers(from)?))),
        _ => Err(StanzaError::new(Condition::BadRequest)
            .with_text("Send subscribe or unsubscribe with the type set, or subscriptions with the type get.")),
    }
}

/// Adds a subscriber or changes a subscription. Returns the effects and the payload of the result.
async fn subscribe(
    context: &Context<'_>,
    room: &mut Room,
    from: &Jid,
    payload: &Element,
) -> Result<(Effects, Element), StanzaError> {
    let request = Request::parse(from, payload)?;
    let account_id = context.account_id(&request.account).await?;
    let mut subscription = room.authorize_subscription(&request, account_id, context.now())?;
    let is_new_subscriber = room.subscribers.get(&request.account).is_none();
    let permit = if is_new_subscriber {
        let is_imposed = !request.is_own() && consent::is_waived(context, room, &request).await?;
        let permit = check_new_subscriber(context, room, &request, is_imposed).await?;
        // The subscription records the moderator, so that the user can end it by blocking that moderator.
        let is_by_moderator = !request.is_own() && !is_imposed;
        if is_by_moderator {
            subscription.added_by = Some(context.account_id(&from.to_bare()).await?);
        }
        context.count_event(MODULE_NAME, "subscribed", 1);
        permit
    } else {
        permit_without_consent(context, &request.account).await?
    };
    let result = element("subscribe", None, Some(&subscription.nick), subscription.nodes);
    Ok((room.subscribe(&permit, subscription), result))
}

/// Checks the address, consent and limits of a new subscriber. `is_imposed` means that an administrator subscribes
/// another user, and needs no consent.
async fn check_new_subscriber(
    context: &Context<'_>,
    room: &Room,
    request: &Request<'_>,
    is_imposed: bool,
) -> Result<ContactPermit, StanzaError> {
    let refused = |text: &str| Err(StanzaError::new(Condition::NotAcceptable).with_text(text));
    // An older router that leads the room would neither serve its subscriptions nor end them.
    if !context.all_routers_support(ClusterFeature::Feeds) {
        return refused("Subscriptions are possible once all routers are upgraded.");
    }
    let mut permit = permit_without_consent(context, &request.account).await?;
    match context.domain_kind(request.account.domain()) {
        None => return refused("This server has no route to the subscriber's domain."),
        Some(DomainKind::Service) => return refused("A room or another service cannot be a subscriber."),
        Some(kind) => {
            let is_remote = kind == DomainKind::Remote;
            room.check_subscriber_limit(&request.account, is_remote)?;
        }
    }
    let settings = room.subscribers.settings;
    let own_limit = context.limits_of(&request.account).await?.room_subscriptions;
    let mut limit = u64::from(own_limit.unwrap_or(settings.subscriptions_per_account));

    let is_by_moderator = !request.is_own() && !is_imposed;
    if is_by_moderator {
        permit = consent::check(context, settings.subscribe_others, request).await?;
        // Other users must not be able to use up an account's quota.
        limit = limit.div_ceil(2);
    }
    if !is_imposed {
        check_rules_allow_join(context, &request.account)?;
    }
    // A limit of 0 means that there is none.
    if limit > 0 && context.store().data_count(room.jid.domain(), &subscription_key(&request.account)).await? >= limit {
        let text = format!("{} has reached the limit of {limit} subscriptions.", request.account);
        return Err(StanzaError::new(Condition::PolicyViolation).with_text(text));
    }
    Ok(permit)
}

/// The permit for a user who has asked for the subscription, or whom an administrator subscribes.
async fn permit_without_consent(context: &Context<'_>, account: &BareJid) -> Result<ContactPermit, StanzaError> {
    let permit = context.may_contact(account, account).await?;
    permit.ok_or_else(|| StanzaError::new(Condition::NotAcceptable).with_text("The server blocks this address."))
}

/// A rule that keeps a user from joining the room also prevents a subscription.
fn check_rules_allow_join(context: &Context<'_>, account: &BareJid) -> Result<(), StanzaError> {
    let join = Envelope::new(StanzaType::Presence(PresenceType::Available))
        .with_from(account.clone())
        .with_to(context.account.jid.clone());
    if !context.allows_implied_stanza(join, &[]) {
        return Err(
            StanzaError::new(Condition::PolicyViolation).with_text("A server rule keeps the user out of this room.")
        );
    }
    Ok(())
}

/// Answers a request to the service: the requester's own subscriptions to its rooms.
pub(crate) async fn list_own(
    context: &Context<'_>,
    from: &Jid,
    payload: &Element,
    is_set: bool,
) -> Result<Element, StanzaError> {
    if is_set || payload.name() != "subscriptions" {
        return Err(StanzaError::new(Condition::NotAllowed).with_text("Send this request to a room."));
    }
    let mut found = subscriptions_of(context.store(), &from.to_bare()).await?;
    found.retain(|(room, _)| room.domain() == context.account.jid.domain());
    let items = found.iter().map(|(room, it)| element("subscription", Some(room), Some(&it.nick), it.nodes));
    Ok(Element::new(NAMESPACE, "subscriptions").with_children(items))
}

/// Applies the changes of affiliations that were made outside the room: in its groups, or in the service's
/// configuration.
pub(crate) async fn review(context: &Context<'_>, room: &mut Room, effects: &mut Effects) -> Result<(), StanzaError> {
    if !room.subscribers.needs_review {
        return Ok(());
    }
    room.subscribers.needs_review = false;
    let outdated = room.outdated_subscribers();
    if !outdated.is_empty() {
        // A rename reaches a room and its groups in any order, so a renamed subscriber may briefly seem to have lost a
        // group's affiliation. The store lists the old address as a pending removal until the rename is complete, and
        // these subscribers are reviewed later.
        let renamed = context.store().pending_removals(None, PENDING_RENAMES_MAX).await?;
        room.review_subscribers_except(outdated, &renamed, effects);
    }
    Ok(())
}

/// The changes of subscriptions among a room's store changes: each account with its subscription's new stored value,
/// or with `None` if it has unsubscribed.
pub(crate) fn changed_subscriptions(changes: &[Change]) -> Vec<(BareJid, Option<bytes::Bytes>)> {
    let account = |key: &str| BareJid::from_prepared(key.strip_prefix(KEY_PREFIX)?).ok();
    let parse = |change: &Change| match change {
        Change::DataPut { key, value } => Some((account(key)?, Some(value.clone()))),
        Change::DataRemove { key } => Some((account(key)?, None)),
        _ => None,
    };
    changes.iter().filter_map(parse).collect()
}

/// Tells accounts that their subscriptions have changed. Call it once the changes are durable.
pub(crate) fn signal_changes(context: &Context<'_>, changes: Vec<(BareJid, Option<bytes::Bytes>)>) {
    for (account, value) in changes {
        let has_unsubscribed = value.is_none();
        let topic = if has_unsubscribed { "unsubscribed" } else { "subscribed" };
        context.count_event(MODULE_NAME, "unsubscribed", usize::from(has_unsubscribed));
        context.signal(CHANGED_SIGNAL, topic, value.unwrap_or_default(), &[account.into()]);
    }
}
