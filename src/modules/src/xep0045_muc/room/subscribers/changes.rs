//! Stores and ends subscriptions, and keeps them in step with affiliations, roles and account names.

use std::sync::Arc;

use vesta_engine::extension::MessageEventKind;
use vesta_engine::message_store::StoredId;
use vesta_engine::store::Change;
use vesta_xmpp::payload::muc::status::Status;
use vesta_xmpp::payload::muc::{Affiliation, Role};
use vesta_xmpp::{BareJid, Envelope};

use super::super::broadcast::PresenceUpdate;
use super::super::privileges::initial_role;
use super::super::{Effects, Room, RoomConfig};
use crate::xep0045_muc::subscription::period::Period;
use crate::xep0045_muc::subscription::{Node, Subscription, subscription_key};

/// The most ended subscriptions that one operation announces. The cost of announcing grows with the square of their
/// number.
const ANNOUNCEMENTS_MAX: usize = 100;

impl Room {
    /// Adds or replaces a subscription.
    pub(super) fn put_subscription(&mut self, account: BareJid, subscription: Subscription, effects: &mut Effects) {
        let is_first = self.subscribers.is_empty();
        if self.subscribers.get(&account).is_none() {
            effects.membership_events.push((MessageEventKind::Subscription, account.clone(), "subscribed"));
        }
        effects.store_changes.push(Change::DataPut { key: subscription_key(&account), value: subscription.to_bytes() });
        self.subscribers.insert(account, subscription);
        // A room with subscribers persists without occupants, so its first subscriber changes how it is stored.
        if is_first {
            self.store_config(effects);
            effects.destroys_room = false;
        }
    }

    /// Removes a subscription without announcing it.
    pub(crate) fn take_subscription(&mut self, account: &BareJid, effects: &mut Effects) -> Option<Subscription> {
        // Return before `remove`, which would clear the cached recipients even if there is no subscription.
        self.subscribers.get(account)?;
        let subscription = self.subscribers.remove(account);
        effects.membership_events.push((MessageEventKind::Subscription, account.clone(), "none"));
        effects.store_changes.push(Change::DataRemove { key: subscription_key(account) });
        if self.subscribers.is_empty() {
            self.store_config(effects);
            effects.destroys_room = self.is_empty_and_temporary();
        }
        subscription
    }

    /// Removes a subscription without announcing it. The subscriber may be offline, so the period that the subscription
    /// covered is kept, to send the missed messages later. `notice` is the event that tells the subscriber why the
    /// subscription has ended.
    fn close_subscription(
        &mut self,
        account: &BareJid,
        notice: Option<(Node, Arc<Envelope>)>,
        effects: &mut Effects,
    ) -> Option<Subscription> {
        let subscription = self.take_subscription(account, effects)?;
        let Subscription { since, nodes, subscribed_at, .. } = subscription;
        let until = StoredId(self.newest_archive_id);
        let settings = self.subscribers.settings;
        // A subscription without the messages node covers no messages, so its period is empty.
        let since = if nodes.contains(Node::Messages) { since } else { until };
        let sends_missed_events = settings.enabled && settings.offline_messages_max > 0;
        let has_events = since < until || notice.is_some();
        if sends_missed_events && has_events {
            // The shorter retention applies. 0 means that there is no limit.
            let retention_days =
                [self.config.retention_days, self.domain_retention_days].into_iter().filter(|days| *days > 0).min();
            // The room has no clock, so `ended_at` is a placeholder. `mucsub::ended::record` sets the real time.
            let period = Period { since, until, nodes, subscribed_at, ended_at: subscribed_at, retention_days, notice };
            effects.ended_subscriptions.push((account.clone(), period));
        }
        Some(subscription)
    }

    /// Ends an account's subscription, if it has one, and announces that.
    pub(crate) fn end_subscription(&mut self, account: &BareJid, effects: &mut Effects) {
        self.end_subscription_with(account, None, effects);
    }

    /// Like `end_subscription`, and keeps the `notice` of the removal for a subscriber who is offline.
    pub(super) fn end_subscription_with(
        &mut self,
        account: &BareJid,
        notice: Option<(Node, Arc<Envelope>)>,
        effects: &mut Effects,
    ) {
        if let Some(subscription) = self.subscribers.get(account) {
            self.notify_of_subscription("unsubscribe", account, &subscription.nick, effects);
        }
        self.close_subscription(account, notice, effects);
    }

    /// Ends all subscriptions, because the room is destroyed or no longer allows them.
    pub(crate) fn end_all_subscriptions(&mut self, update: &PresenceUpdate, effects: &mut Effects) {
        for account in Vec::from_iter(self.subscribers.by_account.keys().cloned()) {
            let notice = self.notify_of_removal(&account, Node::Config, update, effects);
            self.close_subscription(&account, notice, effects);
        }
    }

    /// Applies a moderator's decision to the account's subscription, if it has one. A kick ends the subscription.
    pub(crate) fn set_subscriber_role(
        &mut self,
        account: &BareJid,
        role: Role,
        update: &PresenceUpdate,
        effects: &mut Effects,
    ) {
        let Some(subscription) = self.subscribers.get(account).cloned() else { return };
        if role == Role::None {
            let notice = self.notify_of_removal(account, Node::Affiliations, &removal(Status::Kicked, update), effects);
            self.notify_of_subscription("unsubscribe", account, &subscription.nick, effects);
            self.close_subscription(account, notice, effects);
            return;
        }
        let is_default_role = role == initial_role(subscription.affiliation, &self.config);
        let assigned_role = if is_default_role { None } else { Some(role) };
        self.put_subscription(account.clone(), Subscription { assigned_role, ..subscription }, effects);
    }

    /// Stores a renamed account's subscription under its new address.
    pub(crate) fn adopt_subscription(
        &mut self,
        old: &BareJid,
        new: &BareJid,
        subscription: Subscription,
        effects: &mut Effects,
    ) {
        // The room's groups may still list the old address, which gives the new one another affiliation. The
        // subscription then remembers the old address, so that its review waits until the rename is complete.
        let former_address = (self.affiliation(new) != subscription.affiliation).then(|| old.clone());
        self.subscribers.needs_review |= former_address.is_some();
        let subscription =
            Subscription { account_id: Some(subscription.account_id_or(old)), former_address, ..subscription };
        self.put_subscription(new.clone(), subscription, effects);
    }

    /// Applies a new configuration to the subscriptions.
    pub(crate) fn reconfigure_subscribers(&mut self, before: &RoomConfig, effects: &mut Effects) {
        self.subscribers.recipients.take();
        if !self.config.allows_subscription {
            let reason = Some("The room no longer allows subscriptions.".into());
            return self.end_all_subscriptions(&PresenceUpdate { reason, ..PresenceUpdate::unavailable(&[]) }, effects);
        }
        if self.config.is_members_only && !before.is_members_only {
            self.review_subscribers(self.outdated_subscribers(), &PresenceUpdate::default(), effects);
        }
        let resets_voice = before.is_for_announcements != self.config.is_for_announcements
            || (before.restricts_voice() && !self.config.restricts_voice());
        if resets_voice {
            self.reset_subscriber_voice(effects);
        }
    }

    /// Withdraws the roles below moderator that were assigned to subscribers, so that their affiliations decide again.
    fn reset_subscriber_voice(&mut self, effects: &mut Effects) {
        let mut affected = Vec::new();
        for (account, subscription) in &self.subscribers.by_account {
            if subscription.assigned_role.is_some_and(|role| role < Role::Moderator) {
                affected.push((account.clone(), subscription.clone()));
            }
        }
        for (account, subscription) in affected {
            self.put_subscription(account, Subscription { assigned_role: None, ..subscription }, effects);
        }
    }

    /// Applies the new affiliation of a user, or of a whole domain, to the subscriptions.
    pub(crate) fn apply_affiliation_to_subscribers(
        &mut self,
        person: &BareJid,
        update: &PresenceUpdate,
        effects: &mut Effects,
    ) {
        let is_domain = person.local().is_none();
        let accounts = if is_domain {
            self.outdated_subscribers().into_iter().filter(|it| it.domain() == person.as_str()).collect()
        } else {
            vec![person.clone()]
        };
        self.review_subscribers(accounts, update, effects);
    }

    /// The accounts whose subscriptions must change or end.
    pub(crate) fn outdated_subscribers(&self) -> Vec<BareJid> {
        let all = self.subscribers.by_account.iter();
        let outdated = all.filter(|(account, it)| self.reviewed(account, it).as_ref() != Ok(*it));
        outdated.map(|(account, _)| account.clone()).collect()
    }

    /// Updates or ends these accounts' subscriptions. A subscription is left for a later review if its account's
    /// current or former address is in `renamed`.
    pub(crate) fn review_subscribers_except(
        &mut self,
        accounts: Vec<BareJid>,
        renamed: &[BareJid],
        effects: &mut Effects,
    ) {
        let (waiting, due): (Vec<_>, Vec<_>) = accounts.into_iter().partition(|account| {
            let former_address = self.subscribers.get(account).and_then(|it| it.former_address.as_ref());
            renamed.contains(account) || former_address.is_some_and(|it| renamed.contains(it))
        });
        self.subscribers.needs_review = !waiting.is_empty();
        self.review_subscribers(due, &PresenceUpdate::default(), effects);
    }

    /// Updates these accounts' subscriptions to their current affiliations, and ends those that are no longer allowed.
    /// `update` supplies the actor and the reason for the removals.
    fn review_subscribers(&mut self, accounts: Vec<BareJid>, update: &PresenceUpdate, effects: &mut Effects) {
        let mut ended = Vec::new();
        for account in accounts {
            let Some(subscription) = self.subscribers.get(&account) else { continue };
            match self.reviewed(&account, subscription) {
                Ok(current) if current == *subscription => {}
                Ok(current) => self.put_subscription(account, current, effects),
                Err(status) => {
                    let notice =
                        self.notify_of_removal(&account, Node::Affiliations, &removal(status, update), effects);
                    if let Some(closed) = self.close_subscription(&account, notice, effects) {
                        ended.push((account, closed.nick));
                    }
                }
            }
        }
        // If too many subscriptions have ended to announce each, one notice says that the room has changed.
        if ended.len() > ANNOUNCEMENTS_MAX {
            return self.broadcast_statuses(vec![Status::ConfigurationChanged], effects);
        }
        for (account, nick) in &ended {
            self.notify_of_subscription("unsubscribe", account, nick, effects);
        }
    }

    /// The subscription under the account's current affiliation, or the reason why it ends.
    fn reviewed(&self, account: &BareJid, subscription: &Subscription) -> Result<Subscription, Status> {
        match self.affiliation(account) {
            Affiliation::Outcast => Err(Status::Banned),
            Affiliation::None if subscription.affiliation >= Affiliation::Member => Err(Status::AffiliationLost),
            Affiliation::None if self.config.is_members_only => Err(Status::MembersOnly),
            affiliation => {
                // XEP-0045 §5.1.3: a granted role stays, unless the new affiliation brings at least that role.
                let stays = |role: &Role| {
                    affiliation == subscription.affiliation || *role > initial_role(affiliation, &self.config)
                };
                Ok(Subscription {
                    affiliation,
                    assigned_role: subscription.assigned_role.filter(stays),
                    // While rooms are disabled, an earlier release renames a subscriber without telling the room. The
                    // stored occupant id may therefore be outdated, and is computed again.
                    occupant_id: self.occupant_id(&subscription.account_id_or(account)),
                    former_address: None,
                    ..subscription.clone()
                })
            }
        }
    }
}

/// The presence of a removed subscriber, with the actor and the reason of `cause`.
fn removal(status: Status, cause: &PresenceUpdate) -> PresenceUpdate {
    PresenceUpdate {
        actor: cause.actor.clone(),
        reason: cause.reason.clone(),
        ..PresenceUpdate::unavailable(&[status])
    }
}
