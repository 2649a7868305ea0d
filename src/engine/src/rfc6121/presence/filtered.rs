//! Corrects presence on both sides when an account's filters change.

use std::collections::BTreeSet;
use std::sync::Arc;

use vesta_xmpp::{Envelope, Flags, Jid, PresenceType, StanzaType};

use super::broadcast::{available_sessions, group_subscriptions, send_filtered, send_unfiltered};
use crate::api::groups;
use crate::api::hooks::{Context, Direction, RuleSet};
use crate::data::roster::Roster;
use crate::data::store::StoreError;
use crate::rfc6121::routing;
use crate::rfc6121::routing::deliver;

/// Updates presence after a filter change. A newly blocked peer and the account get unavailable presence from each
/// other. A newly unblocked peer and the account exchange their current presence.
fn send_visibility_changes(context: &Context<'_>, before: &RuleSet) {
    let account = &*context.account;
    let sessions = available_sessions(context);
    // Returns whether the stanza was allowed before the change, and whether it is allowed now.
    let change = |direction, stanza: &Envelope| {
        (before.allows(account, direction, stanza), account.rules_allow(direction, stanza))
    };
    let presence = |kind| Envelope::new(StanzaType::Presence(kind));
    let roster = account.last_known_roster();
    let groups = groups::cached_groups(context);
    let group_subscriptions = group_subscriptions(context);
    // Collect the viewers to check one by one: those whom the new or the old rules name, and those in the account's
    // groups. Subscribers are left out, because the roster lists them.
    let named = account.filter_rules.iter().chain([before]).filter_map(|it| it.named_accounts(account)).flatten();
    let mut group_subscribers = BTreeSet::from_iter(named.filter(|it| groups.is_viewer(it)));
    group_subscribers.extend(groups.listed_viewers(&account.jid));
    group_subscribers.retain(|it| !roster.is_some_and(|roster| roster.is_subscriber(it)));
    // Correct the presence that others see of the account.
    for session in context.sessions() {
        let mut subscribers = Vec::new();
        if session.available.is_some() {
            subscribers.extend(roster.into_iter().flat_map(Roster::subscribers).chain(&group_subscribers));
        }
        let unavailable = presence(PresenceType::Unavailable).with_from(session.jid.clone());
        for (peer, is_subscriber) in
            subscribers.into_iter().map(|it| (it, true)).chain(session.directed.iter().map(|it| (it, false)))
        {
            let unavailable = unavailable.clone().with_to(peer.clone());
            let (was_allowed, is_allowed) = change(Direction::Outbound, &unavailable);
            let is_newly_allowed = is_allowed && !was_allowed;
            if was_allowed && !is_allowed {
                // The new rules would stop this stanza too.
                send_unfiltered(context, unavailable);
            } else if is_newly_allowed
                && is_subscriber
                && let Some(current) = &session.available
            {
                send_filtered(context, Envelope::clone(&current.stanza).with_to(peer.clone()));
            }
        }
    }
    if groups.is_public() {
        let told = roster.into_iter().flat_map(Roster::subscribers).chain(&group_subscribers).chain([&*account.jid]);
        update_domain(context, before, &Vec::from_iter(told.cloned()));
    }
    // Correct the presence that the account sees of others.
    for contact in roster.into_iter().flat_map(Roster::subscriptions).chain(&group_subscriptions) {
        let unavailable = Arc::new(presence(PresenceType::Unavailable).with_from(contact.clone()));
        for session in &sessions {
            let was_allowed = before.allows_resource(account, session.jid.resource(), &unavailable);
            match (was_allowed, context.session_may_receive(session, &unavailable)) {
                (true, false) => deliver(context, std::slice::from_ref(session), unavailable.clone()),
                (false, true) => send_filtered(
                    context,
                    presence(PresenceType::Probe).with_to(contact.clone()).with_from(session.jid.clone()),
                ),
                _ => {}
            }
        }
    }
}

/// Updates the remaining accounts of a domain that sees the account in a group. No rule names them, so one stands for
/// all.
fn update_domain(context: &Context<'_>, before: &RuleSet, except: &[Jid]) {
    let domain = context.account.jid.domain();
    let Ok(unnamed) = Jid::from_parts(Some(&context.random_id()), domain, None) else { return };
    for session in context.sessions() {
        let Some(current) = session.available.as_ref().map(|it| Envelope::clone(&it.stanza)) else { continue };
        let was_allowed =
            before.allows(context.account, Direction::Outbound, &current.clone().with_to(unnamed.clone()));
        let mut update = match (was_allowed, context.may_send(&current, &unnamed)) {
            (true, false) => {
                Envelope::new(StanzaType::Presence(PresenceType::Unavailable)).with_from(session.jid.clone())
            }
            (false, true) => current,
            _ => continue,
        };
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
        Ok(())
    }
}
