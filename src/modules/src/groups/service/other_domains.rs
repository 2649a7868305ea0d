//! Subscriptions with members on other domains.
//!
//! A group cannot give away the presence of another domain's user. So an account that sees such a member asks once for
//! a subscription, and cancels it when the member is gone. The member's own requests are approved for as long as the
//! group allows, and leave no roster item.

use std::collections::BTreeSet;

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Flow, Hook, InboundSubscription, SessionAvailable};
use vesta_engine::store::Change;
use vesta_engine::{DeliveryClass, StoreError};
use vesta_xmpp::{Envelope, Jid, PresenceType, StanzaType};

use crate::groups::Groups;

/// The account's value that lists the members whom it has asked, one per line.
pub(super) const ASKED_KEY: &str = "group-subscriptions";

/// Sends a subscription stanza in the account's name, unless the account may not send it or there is no route.
fn send_subscription(context: &Context<'_>, kind: PresenceType, to: &Jid) {
    let stanza = Envelope::new(StanzaType::Presence(kind)).with_from(context.account.jid.clone());
    if context.may_send(&stanza, to) && context.domain_kind(to.domain()).is_some() {
        context.send(DeliveryClass::Durable, stanza, std::slice::from_ref(to));
    }
}

impl Groups {
    /// Ends a removed account's subscriptions, which the next owner of its name would inherit.
    pub(super) async fn cancel_subscriptions(&self, context: &Context<'_>) -> Result<(), StoreError> {
        let members = self.cache.view(context, &context.account.jid).await?.contacts_on_other_domains();
        for member in &members {
            send_subscription(context, PresenceType::Unsubscribe, member);
        }
        Ok(())
    }

    /// Asks the new members on other domains for a subscription, cancels those with former members, and stores whom the
    /// account has asked.
    pub(super) async fn update_subscriptions(&self, context: &mut Context<'_>) -> Result<(), StoreError> {
        let mut wanted = self.cache.view(context, &context.account.jid).await?.contacts_on_other_domains();
        // A member whose domain has no route cannot be asked.
        wanted.retain(|member| context.domain_kind(member.domain()).is_some());
        let stored = context.read_value(ASKED_KEY).await?.unwrap_or_default();
        let asked =
            BTreeSet::from_iter(String::from_utf8_lossy(&stored).lines().filter_map(|it| Jid::from_prepared(it).ok()));
        if wanted == asked {
            return Ok(());
        }
        for member in wanted.symmetric_difference(&asked) {
            let is_wanted = wanted.contains(member);
            update_subscription(context, member, is_wanted).await?;
        }
        let key = ASKED_KEY.into();
        let change = if wanted.is_empty() {
            Change::DataRemove { key }
        } else {
            Change::DataPut { key, value: Vec::from_iter(wanted.iter().map(Jid::as_str)).join("\n").into() }
        };
        context.write(vec![change]).await
    }
}

/// Subscribes to a member who has appeared in the account's groups, or ends the subscriptions with one who is gone.
async fn update_subscription(context: &mut Context<'_>, member: &Jid, is_wanted: bool) -> Result<(), StoreError> {
    let roster = context.roster().await?;
    // The user's own subscription or request stays as it is.
    let has_own_subscription =
        roster.is_subscribed_to(member) || roster.get(member).is_some_and(|item| item.pending_out);
    if !has_own_subscription {
        let kind = if is_wanted { PresenceType::Subscribe } else { PresenceType::Unsubscribe };
        send_subscription(context, kind, member);
    }
    // A former member also loses its subscription to the account, unless the user has yet to answer its request, or it
    // may see the account's presence for another reason.
    let awaits_answer = context.roster().await?.get(member).is_some_and(|item| item.pending_in.is_some());
    if !is_wanted && !awaits_answer && !context.presence_is_visible_to(member).await? {
        send_subscription(context, PresenceType::Unsubscribed, member);
    }
    Ok(())
}

#[async_trait]
impl Hook<SessionAvailable> for Groups {
    fn applies(&self, event: &SessionAvailable) -> bool {
        event.is_initial()
    }

    async fn on(&self, context: &mut Context<'_>, _: &mut SessionAvailable) -> Flow {
        // A login must not wait for an unreachable database. The next login updates the subscriptions.
        if context.store().is_away() {
            return Flow::Continue;
        }
        if let Err(error) = self.update_subscriptions(context).await {
            tracing::warn!(account = %context.account.jid, %error, "cannot subscribe to group members on other domains; the next login retries");
        }
        Flow::Continue
    }
}

#[async_trait]
impl Hook<InboundSubscription> for Groups {
    fn applies(&self, event: &InboundSubscription) -> bool {
        event.stanza.kind == StanzaType::Presence(PresenceType::Subscribe)
    }

    async fn on(&self, context: &mut Context<'_>, event: &mut InboundSubscription) -> Flow {
        let Some(from) = event.stanza.sender_bare_jid().filter(|it| it.domain() != context.host.domain) else {
            return Flow::Continue;
        };
        match self.cache.view(context, &context.account.jid).await {
            Ok(view) if view.roster.is_viewer(&from) => {}
            Ok(_) => return Flow::Continue,
            Err(error) => return Flow::Reject(error.into()),
        }
        // A group lets the requester see the account. So the request is approved without asking the user, and the
        // requester gets the presence of each available session.
        send_subscription(context, PresenceType::Subscribed, &from);
        for available in context.sessions().iter().filter_map(|session| session.available.as_ref()) {
            context.fan_out(Envelope::clone(&available.stanza), &[from.clone().into()]);
        }
        Flow::Handled
    }
}
