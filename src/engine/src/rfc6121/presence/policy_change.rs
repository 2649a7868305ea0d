//! Corrects presence after a host's [address policies](crate::hooks::AddressPolicy) have changed. The account's shard
//! does so for both directions, because the other party may be on another server.

use std::sync::Arc;

use vesta_xmpp::{Envelope, Jid, PresenceType, StanzaType};

use super::broadcast::{group_subscriptions, load_contacts, send_filtered};
use crate::api::deployment::Deployment;
use crate::api::groups;
use crate::api::hooks::{Context, Direction};
use crate::data::delivery_class::DeliveryClass;
use crate::data::host::DomainKind;
use crate::data::roster::Roster;
use crate::data::session::Session;
use crate::data::store::StoreError;
use crate::rfc6121::routing::deliver;

enum Change {
    Excluded,
    Admitted,
}

/// Makes the account and the peers that are newly excluded appear offline to each other, and lets it exchange presence
/// with newly admitted contacts. `before` has the former policies. Repeating this does no harm.
pub(crate) async fn correct_presence(context: &mut Context<'_>, before: &Deployment) -> Result<(), StoreError> {
    load_contacts(context).await?;
    let roster = context.account.last_known_roster();
    let mut subscribers = groups::cached_groups(context).listed_viewers(&context.account.jid);
    subscribers.extend(roster.into_iter().flat_map(Roster::subscribers).cloned());
    let mut subscriptions = group_subscriptions(context);
    subscriptions.extend(roster.into_iter().flat_map(Roster::subscriptions).cloned());

    for session in context.sessions() {
        if session.available.is_some() {
            update_subscribers(context, before, &session, &subscribers);
            update_subscriptions(context, before, &session, &subscriptions);
        }
        end_directed_presence(context, before, &session);
    }
    Ok(())
}

fn change_for(context: &Context<'_>, before: &Deployment, peer: &Jid) -> Option<Change> {
    match (before.admits_pair(&context.account.jid, peer), context.admits(peer)) {
        (true, false) => Some(Change::Excluded),
        (false, true) => Some(Change::Admitted),
        _ => None,
    }
}

fn update_subscribers(context: &Context<'_>, before: &Deployment, session: &Session, subscribers: &[Jid]) {
    for subscriber in subscribers {
        match (change_for(context, before, subscriber), &session.available) {
            (Some(Change::Excluded), _) => send_last_unavailable(context, session, subscriber),
            (Some(Change::Admitted), Some(current)) => {
                send_filtered(context, Envelope::clone(&current.stanza).with_to(subscriber.clone()));
            }
            _ => {}
        }
    }
}

fn update_subscriptions(context: &Context<'_>, before: &Deployment, session: &Arc<Session>, contacts: &[Jid]) {
    for contact in contacts {
        match change_for(context, before, contact) {
            Some(Change::Excluded) => show_as_offline(context, session, contact),
            Some(Change::Admitted) => {
                let probe = presence(PresenceType::Probe).with_from(session.jid.clone()).with_to(contact.clone());
                send_filtered(context, probe);
            }
            None => {}
        }
    }
}

/// Leaves the rooms that are newly excluded, and ends other directed presence likewise.
fn end_directed_presence(context: &Context<'_>, before: &Deployment, session: &Arc<Session>) {
    for recipient in &session.directed {
        if let Some(Change::Excluded) = change_for(context, before, recipient) {
            send_last_unavailable(context, session, recipient);
            // Only a local room's confirmation still arrives.
            if context.domain_kind(recipient.domain()) != Some(DomainKind::Service) {
                show_as_offline(context, session, recipient);
            }
        }
    }
}

/// Sends unavailable presence past the new policies, which would stop it.
fn send_last_unavailable(context: &Context<'_>, session: &Session, peer: &Jid) {
    let stanza = presence(PresenceType::Unavailable).with_from(session.jid.clone()).with_to(peer.clone());
    if context.domain_kind(peer.domain()).is_some() && context.account.rules_allow(Direction::Outbound, &stanza) {
        context.ports.route(DeliveryClass::StateUpdate, Arc::new(stanza));
    }
}

fn show_as_offline(context: &Context<'_>, session: &Arc<Session>, peer: &Jid) {
    let stanza = presence(PresenceType::Unavailable).with_from(peer.clone());
    deliver(context, std::slice::from_ref(session), Arc::new(stanza));
}

fn presence(kind: PresenceType) -> Envelope {
    Envelope::new(StanzaType::Presence(kind))
}
