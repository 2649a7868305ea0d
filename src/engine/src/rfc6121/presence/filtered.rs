//! Corrects presence on both sides when an account's filters change.

use std::collections::BTreeSet;
use std::sync::Arc;

use vesta_xmpp::{Envelope, PresenceType, StanzaType};

use super::broadcast::{available_sessions, group_subscriptions, send_filtered, send_unfiltered};
use crate::api::groups;
use crate::api::hooks::{Context, Direction, RuleSet};
use crate::data::roster::Roster;
use crate::data::store::StoreError;
use crate::rfc6121::routing;
use crate::rfc6121::routing::deliver;

/// Updates presence after a filter change. A newly blocked peer and the account get unavailable presence from each other. A newly unblocked
/// peer and the account exchange their current presence.
fn send_visibility_changes(context: &Context<'_>, before: &RuleSet) {
    let (account, sessions) = (&*context.account, available_sessions(context));
    let change = |direction, stanza: &Envelope| {
        (before.allows(&account.jid, direction, stanza), account.rules_allow(direction, stanza))
    };
    let presence = |kind| Envelope::new(StanzaType::Presence(kind));
    let roster = account.last_known_roster();
    let (groups, group_subscriptions) = (groups::cached_groups(context), group_subscriptions(context));
    let named = account.filter_rules.iter().chain([before]).filter_map(RuleSet::named_accounts).flatten();
    let mut group_subscribers = BTreeSet::from_iter(named.filter(|it| groups.is_viewer(it)));
    group_subscribers.extend(groups.listed_viewers(&account.jid));
    group_subscribers.retain(|it| !roster.is_some_and(|roster| roster.is_subscriber(it)));
    for session in context.sessions() {
        let subscribers = roster
            .into_iter()
            .flat_map(Roster::subscribers)
            .chain(&group_subscribers)
            .filter(|_| session.available.is_some());
        let unavailable = presence(PresenceType::Unavailable).with_from(session.jid.clone());
        for (peer, is_subscriber) in
            subscribers.map(|it| (it, true)).chain(session.directed.iter().map(|it| (it, false)))
        {
            let unavailable = unavailable.clone().with_to(peer.clone());
            match (change(Direction::Outbound, &unavailable), &session.available) {
                ((true, false), _) => send_unfiltered(context, unavailable),
                ((false, true), Some(current)) if is_subscriber => {
                    send_filtered(context, Envelope::clone(&current.stanza).with_to(peer.clone()))
                }
                _ => {}
            }
        }
    }
    for contact in roster.into_iter().flat_map(Roster::subscriptions).chain(&group_subscriptions) {
        let unavailable = presence(PresenceType::Unavailable).with_from(contact.clone());
        match change(Direction::Inbound, &unavailable) {
            (true, false) => deliver(context, &sessions, Arc::new(unavailable)),
            (false, true) => {
                let probe = presence(PresenceType::Probe).with_to(contact.clone());
                sessions
                    .iter()
                    .for_each(|session| send_filtered(context, probe.clone().with_from(session.jid.clone())));
            }
            _ => {}
        }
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
