//! The rules for subscribing, unsubscribing and listing subscribers.

use vesta_engine::account_id::AccountId;
use vesta_engine::message_store::StoredId;
use vesta_engine::{ContactPermit, Timestamp};
use vesta_xmpp::payload::muc::{Affiliation, Role};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Jid, StanzaError};

use super::super::broadcast::PresenceUpdate;
use super::super::privileges::{RoleChange, initial_role};
use super::super::{Effects, Room};
use crate::xep0045_muc::subscription::protocol::{Request, element, subscriber_address};
use crate::xep0045_muc::subscription::{NAMESPACE, Node, Nodes, Subscription};

fn refusal(condition: Condition, text: &str) -> StanzaError {
    StanzaError::new(condition).with_text(text)
}

impl Room {
    /// Checks a request to subscribe, or to change a subscription, and returns the subscription that it asks for.
    pub(crate) fn authorize_subscription(
        &mut self,
        request: &Request<'_>,
        account_id: AccountId,
        now: Timestamp,
    ) -> Result<Subscription, StanzaError> {
        let Request { requester, account, .. } = request;
        // An admin command sends its request from the service's own address, and has no rate limit.
        let is_from_service = requester.as_str() == self.jid.domain();
        if request.is_own() {
            self.rate_limiter.check_presence(account, now)?;
        } else if !is_from_service {
            self.check_moderates(request)?;
            self.rate_limiter.check_message(&requester.to_bare(), now)?;
        }
        self.check_may_subscribe(request, is_from_service)?;
        let existing = self.subscribers.get(account);
        let mut nick = request.nick;
        let mut nodes = request.nodes;
        // An admin command may omit the nick and the nodes.
        if is_from_service {
            nick = nick.or(existing.map(|it| it.nick.as_str())).or(self.reserved_nick(account)).or(account.local());
            if nodes == Nodes::default() {
                nodes = existing.map_or(Nodes::from_iter([Node::Messages, Node::Subject]), |it| it.nodes);
            }
        }
        let nick = self.check_subscriber_nick(account, nick)?;
        if let Some(existing) = existing {
            // A subscriber who did not get messages so far gets only those from now on.
            let had_messages = existing.nodes.contains(Node::Messages);
            let since = if had_messages { existing.since } else { StoredId(self.newest_archive_id) };
            // A user who changes their own subscription has accepted it, so it no longer counts as a moderator's.
            let added_by = if request.is_own() { None } else { existing.added_by.clone() };
            return Ok(Subscription { nick, nodes, since, added_by, ..existing.clone() });
        }
        let affiliation = self.affiliation(account);
        // An occupant who has lost voice does not get it back by subscribing.
        let lowest_role = self.occupants().filter(|it| it.jid == *account).map(|it| it.role).min();
        Ok(Subscription {
            nick,
            nodes,
            since: StoredId(self.newest_archive_id),
            subscribed_at: now,
            occupant_id: self.occupant_id(&account_id),
            account_id: Some(account_id),
            added_by: None,
            affiliation,
            assigned_role: lowest_role.filter(|role| *role < initial_role(affiliation, &self.config)),
            former_address: None,
        })
    }

    /// Checks that the room admits the account as a subscriber.
    fn check_may_subscribe(&self, request: &Request<'_>, is_from_service: bool) -> Result<(), StanzaError> {
        let Request { requester, account, .. } = request;
        let is_new = self.subscribers.get(account).is_none();
        let affiliation = self.affiliation(account);
        // Existing subscribers and occupants were admitted already, and an admin command needs no password.
        let needs_password = is_new && !is_from_service && self.occupant(requester).is_none();
        let is_wrong_password = needs_password && self.config.password().is_some_and(|it| request.password != Some(it));
        let lacks_membership = self.config.is_members_only && affiliation < Affiliation::Member;
        #[rustfmt::skip]
        let refusals = [
            (affiliation == Affiliation::Outcast,                Condition::Forbidden,            "The user is banned from this room."),
            (!self.config.allows_subscription,                   Condition::NotAllowed,           "This room does not allow subscriptions."),
            (self.is_locked && affiliation < Affiliation::Owner, Condition::NotAllowed,           "The room is not configured yet."),
            (lacks_membership,                                   Condition::RegistrationRequired, "Only members can subscribe to this room."),
            (is_wrong_password,                                  Condition::NotAuthorized,        "The room's password is missing or wrong."),
        ];
        if let Some((_, condition, text)) = refusals.into_iter().find(|(applies, ..)| *applies) {
            return Err(refusal(condition, text));
        }
        Ok(())
    }

    /// Returns the nick in its normalized form, if the account may subscribe with it.
    fn check_subscriber_nick(&self, account: &BareJid, nick: Option<&str>) -> Result<String, StanzaError> {
        let address = subscriber_address(&self.jid, nick)?;
        let nick = address.resource();
        let current = self.subscribers.get(account).map(|it| it.nick.as_str());
        if current != Some(nick) {
            if current.is_some() && !self.config.allows_nick_change {
                return Err(refusal(Condition::NotAcceptable, "Nicknames cannot be changed in this room."));
            }
            self.check_nick_available(nick, account)
                .map_err(|error| error.with_text("Another user has this nickname."))?;
            self.check_reserved_nick(account, nick)?;
        }
        Ok(nick.to_owned())
    }

    /// Checks that the room has space for a new subscriber. A remote server can invent accounts, so its domain gets
    /// half of the space.
    pub(crate) fn check_subscriber_limit(&self, account: &BareJid, is_remote: bool) -> Result<(), StanzaError> {
        let limit = self.subscribers.settings.subscribers_per_room as usize;
        let accounts = self.subscribers.by_account.keys();
        let is_unlimited = limit == 0;
        if is_unlimited {
            return Ok(());
        }
        if accounts.len() >= limit {
            let text = format!("The room has reached its limit of {limit} subscribers.");
            return Err(refusal(Condition::PolicyViolation, &text));
        }
        if is_remote && accounts.filter(|it| it.domain() == account.domain()).count() >= limit.div_ceil(2) {
            let text =
                format!("The room has reached its limit of {} subscribers from one remote domain.", limit.div_ceil(2));
            return Err(refusal(Condition::PolicyViolation, &text));
        }
        Ok(())
    }

    /// Stores a subscription that [`Room::authorize_subscription`] has returned.
    pub(crate) fn subscribe(&mut self, permit: &ContactPermit, subscription: Subscription) -> Effects {
        let account = permit.user();
        let mut effects = Effects::default();
        let nick = subscription.nick.clone();
        let is_new = self.subscribers.get(account).is_none();
        self.put_subscription(account.clone(), subscription, &mut effects);
        if is_new {
            self.notify_of_subscription("subscribe", account, &nick, &mut effects);
        }
        effects
    }

    /// Ends a subscription. The request also succeeds if there is none.
    pub(crate) fn unsubscribe(&mut self, request: &Request<'_>) -> Result<Effects, StanzaError> {
        let mut effects = Effects::default();
        let mut notice = None;
        if !request.is_own() {
            self.check_moderates(request)?;
            notice =
                self.notify_of_removal(&request.account, Node::System, &PresenceUpdate::unavailable(&[]), &mut effects);
        }
        self.end_subscription_with(&request.account, notice, &mut effects);
        Ok(effects)
    }

    /// Lists the subscribers for a moderator or a subscriber, with their real JIDs if the requester may see those.
    pub(crate) fn list_subscribers(&self, requester: &Jid) -> Result<Element, StanzaError> {
        let is_moderator = self.is_moderator(requester);
        if !is_moderator && self.subscribers.get(requester).is_none() {
            return Err(refusal(Condition::Forbidden, "Only moderators and subscribers can list the subscribers."));
        }
        let with_jids = is_moderator || self.config.is_non_anonymous;
        // The list is in the order of the nicks, because the order of hidden JIDs would hint at them.
        let items = self.subscribers.accounts_by_nick.iter().filter_map(|(nick, account)| {
            let nodes = self.subscribers.get(account)?.nodes;
            Some(element("subscription", with_jids.then_some(account), Some(nick), nodes))
        });
        Ok(Element::new(NAMESPACE, "subscriptions").with_children(items))
    }

    fn is_moderator(&self, user: &Jid) -> bool {
        self.affiliation(user) >= Affiliation::Admin
            || self.participant(user).is_some_and(|it| it.role == Role::Moderator)
    }

    /// Checks that the requester is a moderator, and could kick the account if it is a subscriber.
    fn check_moderates(&self, Request { requester, account, .. }: &Request<'_>) -> Result<(), StanzaError> {
        if !self.is_moderator(requester) {
            return Err(refusal(Condition::Forbidden, "Only moderators can change another user's subscription."));
        }
        let Some(subscription) = self.subscribers.get(account) else { return Ok(()) };
        let target = (subscription.affiliation, subscription.role(&self.config));
        let kick =
            RoleChange { requester: (self.affiliation(requester), Role::Moderator), target, new_role: Role::None };
        kick.authorize().map_err(|error| error.with_text("Your rank is too low to change this user's subscription."))
    }
}
