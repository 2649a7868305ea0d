//! Saves a change to one roster item: first to the store, then to the cache, then as a roster push to clients (RFC
//! 6121 §2.1.6).

use std::sync::Arc;

use crate::api::groups;
use crate::api::hooks::Context;
use crate::data::ports::{Ports, Sessions};
use crate::data::roster::RosterItem;
use crate::data::store::{Change, StoreError};
use crate::rfc6121::routing::deliver;
use vesta_notice::notice;
use vesta_xmpp::hash::digest128;
use vesta_xmpp::payload::roster::{Item, Roster as Query, Subscription};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Envelope, Flags, IqType, Jid, StanzaError, StanzaType};

/// The largest step between two roster versions. The stored 63 bits last for 16 billion changes of one roster.
const VERSION_STEP_MAX: u64 = 1 << 30;

/// The roster version that follows `current`. The step is random, so that a database that was restored from a backup
/// does not repeat a version that a client has cached for other contents (§2.6).
pub(crate) fn next_version(ports: &dyn Ports, current: u64) -> u64 {
    let random = digest128(&[ports.random_id().as_bytes()]) as u64;
    current + 1 + random % VERSION_STEP_MAX
}

/// A pending roster push to the interested resources. Empty if the change is not visible to clients.
#[must_use]
pub(crate) struct RosterPush(Option<Jid>);

/// Saves an item, or deletes it if it is blank.
///
/// # Errors
/// The store failed. Nothing is changed.
pub(crate) async fn save_item(context: &mut Context<'_>, item: RosterItem) -> Result<RosterPush, StoreError> {
    // The later roster push merges the item with the shared roster groups, and reads them from the cache.
    groups::load(context).await?;
    let ports = context.ports;
    let account = context.account.jid.clone();
    let roster = context.account.roster(ports).await?;
    let before = roster.get(&item.contact);
    let unchanged = before.map_or(item.is_blank(), |before| *before == item);
    if unchanged {
        return Ok(RosterPush::NONE);
    }
    let is_visible_to_clients = before.and_then(RosterItem::to_client_item) != item.to_client_item();
    let version = if is_visible_to_clients { next_version(ports, roster.version) } else { roster.version };
    let change = if item.is_blank() {
        Change::RosterRemove { version, contact: item.contact.clone() }
    } else {
        Change::RosterPut { version, item: item.clone() }
    };
    let written = ports.store().write(ports.fence(), &account, vec![change]).await;
    if let Err(error) = ports.yield_if_fenced(written) {
        // The write may have committed despite the error, so the cached roster cannot be trusted.
        context.account.invalidate_roster();
        return Err(error);
    }
    roster.version = version;
    let contact = item.contact.clone();
    roster.save(item);
    Ok(RosterPush(is_visible_to_clients.then_some(contact)))
}

impl RosterPush {
    /// No push is needed.
    pub(crate) const NONE: Self = Self(None);

    /// Pushes the contact's current item even if nothing changed, provided that the stanza `cause` is a
    /// [retransmission](Flags::MAYBE_APPLIED). Its first copy may have changed the item without a push.
    pub(crate) fn or_resend_if_retransmitted(self, context: &Context<'_>, contact: &Jid, cause: &Envelope) -> Self {
        let Self(pending_contact) = &self;
        if pending_contact.is_some() || !cause.flags.has(Flags::MAYBE_APPLIED) {
            return self;
        }
        let Some(roster) = context.account.last_known_roster() else { return Self::NONE };
        let is_shown = roster.get(contact).and_then(RosterItem::to_client_item).is_some();
        // Only a roster set can have removed the item, so a subscription stanza needs no push for a missing item.
        let is_roster_set = matches!(cause.kind, StanzaType::Iq(_));
        if is_shown || is_roster_set { Self(Some(contact.clone())) } else { Self::NONE }
    }

    /// Sends the push to the account's interested resources.
    pub(crate) fn send(self, context: &Context<'_>) {
        let Self(contact) = self;
        push_items(context, contact.as_slice(), Flags::default());
    }
}

/// Pushes these contacts' current items to the interested resources.
pub(crate) fn push_items(context: &Context<'_>, contacts: &[Jid], flags: Flags) {
    if contacts.is_empty() {
        return;
    }
    let Some(roster) = context.account.last_known_roster() else { return };
    let interested: Sessions = context.sessions().into_iter().filter(|session| session.interested).collect();
    let groups = groups::cached_groups(context);
    let version = groups.roster_version(roster.version);
    for (number, contact) in contacts.iter().enumerate() {
        let item = groups.merge_roster_item(contact, roster.get(contact).and_then(RosterItem::to_client_item));
        let item = item.unwrap_or_else(|| Item { subscription: Subscription::Remove, ..Item::new(contact.clone()) });
        // Only the last push carries the current roster version, so a client that misses it does not appear up to date.
        let is_last = number + 1 == contacts.len();
        let version = if is_last { version.clone() } else { format!("{version}-part{number}") };
        let query = Query { version: Some(version), items: vec![item] }.to_element();
        // RFC 6121 §2.1.6 also allows a push without `from`, but Profanity ignores that.
        let push =
            Envelope::iq(IqType::Set, &context.ports.random_id(), Some(&query)).with_from(context.account.jid.clone());
        if !context.hooks.roster_observers.is_empty() {
            let copy = push.clone();
            context.send(crate::data::delivery_class::DeliveryClass::BestEffort, copy, &context.hooks.roster_observers);
        }
        deliver(context, &interested, Arc::new(Envelope { flags, ..push }));
    }
}

/// Rejects adding an item to a full roster (T33).
pub(crate) async fn check_roster_capacity(context: &mut Context<'_>, item: &RosterItem) -> Result<(), StanzaError> {
    let limit = context.settings.roster_items_max;
    if item.listed {
        return Ok(()); // The item is in the roster already.
    }
    let is_listed = true;
    let listed_count = context.account.roster(context.ports).await?.count_with_listed_flag(is_listed);
    if listed_count >= limit {
        let reason = notice!("roster-full", "The roster is full. Its limit is {limit} contacts.", limit);
        return Err(context.refusal(Condition::PolicyViolation, reason));
    }
    Ok(())
}
