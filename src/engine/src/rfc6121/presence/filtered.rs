//! Corrects presence in both directions when an account's filters, such as its block list, change. For each peer, it
//! compares the decisions of the old and the new rules. The peers include the *viewers*: users who see the account in a
//! shared roster group, without a subscription.

use std::collections::BTreeSet;
use std::sync::Arc;

use vesta_xmpp::{Envelope, Flags, Jid, PresenceType, StanzaType};

use super::broadcast::{available_sessions, group_subscriptions, send_filtered, send_unfiltered};
use crate::api::groups;
use crate::api::hooks::{Context, Direction, RuleSet};
use crate::data::roster::Roster;
use crate::data::session::Session;
use crate::data::store::StoreError;
use crate::rfc6121::routing;
use crate::rfc6121::routing::deliver;

/// Updates presence after a filter change. A newly blocked peer and the account get unavailable presence from each
/// other. A newly unblocked peer and the account exchange their current presence.
fn send_visibility_changes(context: &Context<'_>, before: &RuleSet) {
    update_outbound_presence(context, before);
    update_inbound_presence(context, before);
}

/// Corrects the presence that others see of the account.
fn update_outbound_presence(context: &Context<'_>, before: &RuleSet) {
    let account = &*context.account;
    let roster = account.last_known_roster();
    let groups = groups::cached_groups(context);
    // Collect the viewers to check one by one: those whom the new or the old rules name, and those in the account's
    // groups. Subscribers are left out, because the roster lists them.
    let named = account.filter_rules.iter().chain([before]).filter_map(|it| it.named_accounts(account)).flatten();
    let mut group_subscribers = BTreeSet::from_iter(named.filter(|it| groups.is_viewer(it)));
    group_subscribers.extend(groups.listed_viewers(&account.jid));
    group_subscribers.retain(|it| !roster.is_some_and(|roster| roster.is_subscriber(it)));
    for session in context.sessions() {
        if session.available.is_some() {
            for subscriber in roster.into_iter().flat_map(Roster::subscribers).chain(&group_subscribers) {
                let is_subscriber = true;
                update_peer(context, before, &session, subscriber, is_subscriber);
            }
        }
        for recipient in session.directed.iter() {
            let is_subscriber = false;
            update_peer(context, before, &session, recipient, is_subscriber);
        }
    }
    // If the whole domain sees the account, the accounts that were not checked above are updated together.
    if groups.is_public() {
        let told = roster.into_iter().flat_map(Roster::subscribers).chain(&group_subscribers).chain([&*account.jid]);
        update_domain(context, before, &Vec::from_iter(told.cloned()));
    }
}

/// Sends a session's unavailable presence to a newly blocked peer, or its current presence to a newly unblocked
/// subscriber.
fn update_peer(context: &Context<'_>, before: &RuleSet, session: &Session, peer: &Jid, is_subscriber: bool) {
    let account = &*context.account;
    let unavailable = presence(PresenceType::Unavailable).with_from(session.jid.clone()).with_to(peer.clone());
    let was_allowed = before.allows(account, Direction::Outbound, &unavailable);
    let is_allowed = account.rules_allow(Direction::Outbound, &unavailable);
    let is_newly_blocked = was_allowed && !is_allowed;
    let is_newly_allowed = is_allowed && !was_allowed;
    if is_newly_blocked {
        // The new rules would stop this stanza too.
        send_unfiltered(context, unavailable);
    } else if is_newly_allowed
        && is_subscriber
        && let Some(current) = &session.available
    {
        send_filtered(context, Envelope::clone(&current.stanza).with_to(peer.clone()));
    }
}

/// Corrects the presence that the account sees of others. A newly blocked contact appears to become unavailable, and a
/// newly unblocked one is probed.
fn update_inbound_presence(context: &Context<'_>, before: &RuleSet) {
    let account = &*context.account;
    let sessions = available_sessions(context);
    let roster = account.last_known_roster();
    let group_subscriptions = group_subscriptions(context);
    for contact in roster.into_iter().flat_map(Roster::subscriptions).chain(&group_subscriptions) {
        let unavailable = Arc::new(presence(PresenceType::Unavailable).with_from(contact.clone()));
        for session in &sessions {
            let was_allowed = before.allows_resource(account, session.jid.resource(), &unavailable);
            let is_allowed = context.session_may_receive(session, &unavailable);
            if was_allowed && !is_allowed {
                deliver(context, std::slice::from_ref(session), unavailable.clone());
            } else if is_allowed && !was_allowed {
                let probe = presence(PresenceType::Probe).with_to(contact.clone()).with_from(session.jid.clone());
                send_filtered(context, probe);
            }
        }
    }
}

fn presence(kind: PresenceType) -> Envelope {
    Envelope::new(StanzaType::Presence(kind))
}

/// Updates all accounts of the domain, except those in `except`, when the whole domain sees the account in a group. No
/// rule names these accounts, so the rules treat them all alike, and one made-up address is checked in their place.
fn update_domain(context: &Context<'_>, before: &RuleSet, except: &[Jid]) {
    let domain = context.account.jid.domain();
    let Ok(unnamed) = Jid::from_parts(Some(&context.random_id()), domain, None) else { return };
    for session in context.sessions() {
        let Some(current) = session.available.as_ref().map(|it| Envelope::clone(&it.stanza)) else { continue };
        let was_allowed =
            before.allows(context.account, Direction::Outbound, &current.clone().with_to(unnamed.clone()));
        let is_allowed = context.may_send(&current, &unnamed);
        if is_allowed == was_allowed {
            continue;
        }
        let mut update =
            if is_allowed { current } else { presence(PresenceType::Unavailable).with_from(session.jid.clone()) };
        update.flags.set(Flags::BULK | Flags::TO_BARE);
        context.ports.fan_out_to_domain(&update, domain, except);
    }
}

impl Context<'_> {
    /// Loads the account's filters again, and corrects the presence that the change affects.
    pub async fn reload_filters(&mut self) -> Result<(), StoreError> {
        let before = self.account.filter_rules.take().unwrap_or_default();
        routing::filter::load(self).await?;
        self.account.roster(self.ports).await?;
        groups::load(self).await?;
        send_visibility_changes(self, &before);
        routing::offline::rules_changed(self);
        Ok(())
    }
}
