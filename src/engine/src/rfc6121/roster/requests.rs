//! Handles a client's roster gets and sets (RFC 6121 §2.1–2.6). A client may not change `subscription` and `ask`, so
//! their values are ignored (T30). Only a gateway sets `subscription`, for its own contacts.

use std::sync::Arc;

use super::saving::{RosterPush, check_roster_capacity, save_item};
use super::subscribing;
use crate::api::groups;
use crate::api::hooks::{Context, Forbidden, Hooks, IqAnswer, IqHandler, IqRequest, Scope};
use crate::data::roster::{self, RosterItem};
use crate::data::session::SessionChange;
use crate::data::subscription_state::State;
use async_trait::async_trait;
use vesta_notice::notice;
use vesta_xmpp::payload::roster::{Item, Roster as Query, Subscription};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, Flags, StanzaError, ns};

/// The maximum length of an item's name or a group name, in bytes.
const NAME_BYTES_MAX: usize = 1023;
/// The maximum number of groups per item.
const GROUPS_PER_ITEM_MAX: usize = 100;
/// The size budget per item, for its address, name and groups. It is an average over a full roster.
const AVERAGE_ITEM_BYTES: usize = 512;
/// The size limit of a roster allows for at least this many items, however few contacts are allowed.
const BUDGETED_ITEMS_MIN: usize = 3_000;
/// The largest roster with its shared groups, as sent. It must fit a session's outbox.
const MERGED_ROSTER_BYTES_MAX: usize = 3 << 20;

/// Registers the roster's handlers, and the stream features of versioning (§2.6.1) and pre-approval (§3.4.1).
pub(crate) fn register(hooks: &mut Hooks) {
    hooks.iq_get(ns::ROSTER, "query", Scope::OwnAccount, Arc::new(RosterHandler));
    hooks.iq_set(ns::ROSTER, "query", Scope::OwnAccount, Arc::new(RosterHandler));
    // A roster set for another account is forbidden (§2.1.5).
    hooks.iq_set(ns::ROSTER, "query", Scope::OtherAccount, Arc::new(Forbidden));
    hooks.stream_feature(Element::new(ns::ROSTER_VERSIONING, "ver"));
    hooks.stream_feature(Element::new(ns::PRE_APPROVAL, "sub"));
}

struct RosterHandler;

#[async_trait]
impl IqHandler for RosterHandler {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        let query = Query::parse(&request.payload()?)?;
        if !request.is_set() {
            return handle_get(context, query).await;
        }
        // A client cannot set the subscription.
        let subscription = None;
        apply_set(context, single_item(query)?, subscription, request.stanza).await
    }
}

impl Context<'_> {
    /// Applies a roster set from a privileged component (XEP-0356) at `domain`. `query` is the payload of `request`.
    ///
    /// The component speaks for the contacts in its own domain, so it can set their `subscription`. For any other
    /// contact that would give the account's presence to a third party, and the attribute is ignored.
    pub async fn apply_gateway_roster_set(
        &mut self,
        domain: &str,
        request: &Envelope,
        query: &Element,
    ) -> Result<(), StanzaError> {
        let item = single_item(Query::parse(query)?)?;
        let is_stated = query.child(ns::ROSTER, "item").is_some_and(|item| item.attribute("subscription").is_some());
        let is_own_contact = item.jid.domain() == domain && !item.jid.is_full();
        let subscription = if is_stated && is_own_contact { requested_subscription(&item) } else { None };
        apply_set(self, item, subscription, request).await?;
        Ok(())
    }
}

/// The subscription state that an item of a roster set asks for. `None` if it asks for the item's removal.
fn requested_subscription(item: &Item) -> Option<roster::Subscription> {
    match item.subscription {
        Subscription::None => Some(roster::Subscription::None),
        Subscription::To => Some(roster::Subscription::To),
        Subscription::From => Some(roster::Subscription::From),
        Subscription::Both => Some(roster::Subscription::Both),
        Subscription::Remove => None,
    }
}

/// RFC 6121 §2.3.3: a roster set contains exactly one item.
fn single_item(query: Query) -> Result<Item, StanzaError> {
    let Ok([item]) = <[Item; 1]>::try_from(query.items) else {
        return Err(StanzaError::new(Condition::BadRequest).with_text("A roster set must contain exactly one item."));
    };
    Ok(item)
}

/// Removes, adds or updates the item of a roster set. `subscription` is set only by a gateway.
async fn apply_set(
    context: &mut Context<'_>,
    item: Item,
    subscription: Option<roster::Subscription>,
    stanza: &Envelope,
) -> IqAnswer {
    match item.subscription {
        Subscription::Remove => remove_item(context, item, stanza).await,
        _ => handle_set(context, item, subscription, stanza).await,
    }
}

/// Returns the roster, or an empty result if the client has the current version (§2.2, §2.6.2).
async fn handle_get(context: &mut Context<'_>, query: Query) -> IqAnswer {
    let ports = context.ports;
    let groups = groups::get_or_load(context).await?;
    let version = groups.roster_version(context.account.roster(ports).await?.version);
    if let Some(session) = context.session.filter(|session| !session.interested) {
        ports.change(&context.account.jid, session.key, SessionChange::Interested).await?;
    }
    if query.version.as_ref() == Some(&version) {
        return Ok(None);
    }
    let account = context.account.jid.clone();
    let items = groups
        .merge_roster(&account, context.account.roster(ports).await?.items().filter_map(RosterItem::to_client_item));
    if !groups.is_empty() && items.iter().map(serialized_size).sum::<usize>() > MERGED_ROSTER_BYTES_MAX {
        tracing::warn!(%account, contacts = items.len(), "a roster is too large to send; share fewer groups with the account");
        let text = format!("The roster has {} contacts with its shared groups, and exceeds 3 MiB.", items.len());
        return Err(StanzaError::new(Condition::PolicyViolation).with_text(text));
    }
    let supports_versioning = query.version.is_some();
    let result = Query { version: supports_versioning.then_some(version), items };
    Ok(Some(result.to_element()))
}

/// An estimate of the item's size as XML, in bytes.
fn serialized_size(item: &Item) -> usize {
    let texts = item.name.iter().chain(&item.groups).map(|text| text.len() + "<group></group>".len());
    "<item jid='' subscription='both'></item>".len() + item.jid.as_str().len() + texts.sum::<usize>()
}

/// Adds an item, or updates its name and groups (§2.3, §2.4), and its subscription if one is given.
async fn handle_set(
    context: &mut Context<'_>,
    requested: Item,
    subscription: Option<roster::Subscription>,
    stanza: &Envelope,
) -> IqAnswer {
    validate_item(context, &requested)?;
    let mut item = context.account.roster(context.ports).await?.item_or_default(&requested.jid);
    check_roster_capacity(context, &item).await?;
    item.name = requested.name;
    // Clients echo the names of shared groups in every roster set, so filter those out of the user's own groups.
    let shared = groups::get_or_load(context).await?;
    let is_personal_group =
        |name: &String| item.groups.contains(name) || !shared.names_containing(&requested.jid).any(|it| it == name);
    item.groups = requested.groups.into_iter().filter(is_personal_group).collect();
    item.listed = true;
    let before = State::from_item(&item);
    if let Some(subscription) = subscription {
        item.set_subscription(subscription);
    }
    let after = State::from_item(&item);
    check_size(context, &item).await?;
    save_item(context, item).await?.or_resend_if_retransmitted(context, &requested.jid, stanza).send(context);
    subscribing::send_presence_for_transition(context, &requested.jid.to_bare(), before, after);
    Ok(None)
}

/// Refuses an item that would grow the roster past its size limit, which is [`AVERAGE_ITEM_BYTES`] per allowed contact.
async fn check_size(context: &mut Context<'_>, item: &RosterItem) -> Result<(), StanzaError> {
    let size =
        |it: &RosterItem| it.contact.as_str().len() + it.name.iter().chain(&it.groups).map(String::len).sum::<usize>();
    let limit = context.settings.roster_items_max.max(BUDGETED_ITEMS_MIN).saturating_mul(AVERAGE_ITEM_BYTES);
    let roster = context.account.roster(context.ports).await?;
    let before = roster.get(&item.contact).filter(|it| it.listed).map_or(0, size);
    // A change that does not grow the item is allowed even if the roster is over its limit.
    if size(item) <= before {
        return Ok(());
    }
    let total: usize = roster.items().filter(|it| it.listed).map(size).sum();
    if total - before + size(item) > limit {
        let reason = notice!("roster-too-large", "The roster is full. Its limit is {limit} bytes.", limit);
        return Err(context.refusal(Condition::PolicyViolation, reason));
    }
    Ok(())
}

/// Validates a roster set (§2.3.3).
fn validate_item(context: &Context<'_>, requested: &Item) -> Result<(), StanzaError> {
    let refused = |text: String| Err(StanzaError::new(Condition::NotAcceptable).with_text(text));
    if requested.jid.bare_str() == context.account.jid.as_str() {
        let reason = notice!("contact-is-self", "An account cannot be its own contact.");
        return Err(context.refusal(Condition::NotAllowed, reason));
    }
    if requested.name.as_ref().is_some_and(|name| name.len() > NAME_BYTES_MAX) {
        return refused(format!("The contact's name is longer than {NAME_BYTES_MAX} bytes."));
    }
    if requested.groups.len() > GROUPS_PER_ITEM_MAX {
        return refused(format!("A contact can be in at most {GROUPS_PER_ITEM_MAX} groups."));
    }
    if requested.groups.iter().any(|group| group.is_empty() || group.len() > NAME_BYTES_MAX) {
        return refused(format!("A group name must have 1 to {NAME_BYTES_MAX} bytes."));
    }
    Ok(())
}

/// Removes an item and cancels its subscriptions (§2.5).
async fn remove_item(context: &mut Context<'_>, requested: Item, stanza: &Envelope) -> IqAnswer {
    let is_shared = groups::get_or_load(context).await?.shows(&requested.jid);
    let roster = context.account.roster(context.ports).await?;
    let Some(item) = roster.get(&requested.jid).filter(|item| item.listed).cloned() else {
        if is_shared {
            let reason = notice!("contact-managed", "This contact is in a group that an administrator manages.");
            return Err(context.refusal(Condition::NotAllowed, reason));
        }
        if !stanza.flags.has(Flags::MAYBE_APPLIED) {
            return Err(Condition::ItemNotFound.into());
        }
        // The request is a retransmission. An earlier leader may have removed the item without notifying anybody.
        subscribing::resend_subscription_cancellations(context, &requested.jid);
        RosterPush::NONE.or_resend_if_retransmitted(context, &requested.jid, stanza).send(context);
        return Ok(None);
    };
    let push = save_item(context, RosterItem::new(requested.jid)).await?;
    subscribing::cancel_subscriptions(context, &item);
    push.send(context);
    Ok(None)
}
