//! Selects the subscribers who receive each of a room's events. A subscriber chooses *nodes*, which are kinds of
//! events. An event that can reveal a real JID is sent in two variants, one for each `Audience`.

use std::sync::Arc;

use vesta_engine::feed::Subscribers;
use vesta_engine::service::Outgoing;
use vesta_xmpp::payload::muc::status::Status;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Envelope, Jid, MessageType, StanzaError, StanzaType};

use super::super::broadcast::PresenceUpdate;
use super::super::privileges::{Privilege, has_privilege};
use super::super::subscriber_list::Audience;
use super::super::{Effects, Occupant, Room};
use crate::xep0045_muc::subscription::protocol::element;
use crate::xep0045_muc::subscription::{Node, Nodes, Notification, Subscription};

impl Room {
    /// The event for a node's subscribers. `stanza` is called only if there are any.
    pub(crate) fn notification(
        &self,
        node: Node,
        audience: Audience,
        stanza: impl FnOnce() -> Envelope,
    ) -> Option<Notification> {
        if self.subscribers.is_empty() || !self.subscribers.settings.enabled {
            return None;
        }
        let cached_lists = self.subscribers.recipients.get_or_init(Box::default);
        let to = cached_lists[node as usize][audience as usize].get_or_init(|| {
            let recipients =
                self.subscribers.by_account.iter().filter(|(_, it)| self.is_event_recipient(it, node, audience));
            recipients.map(|(account, _)| Jid::from(account.clone())).collect()
        });
        if to.is_empty() {
            return None;
        }
        // A session that has joined gets the stanza itself, and is therefore excluded from the event. Occupants get no
        // stanza about subscriptions, so nobody is excluded from that event.
        let joined = self.occupants().filter(|it| node != Node::Subscribers && self.subscribers.get(&it.jid).is_some());
        let except = joined.flat_map(Occupant::session_jids).collect();
        Some(Notification { node, stanza: Arc::new(stanza()), to: to.clone(), except })
    }

    /// Whether a subscriber has subscribed to `node` and belongs to `audience`.
    fn is_event_recipient(&self, subscription: &Subscription, node: Node, audience: Audience) -> bool {
        let sees_real_jids =
            self.config.is_non_anonymous || has_privilege(subscription.role(&self.config), Privilege::SeeRealJids);
        let is_in_audience = match audience {
            Audience::Everyone => true,
            Audience::WithRealJids => sees_real_jids,
            Audience::WithoutRealJids => !sees_real_jids,
        };
        subscription.nodes.contains(node) && is_in_audience
    }

    /// The event for a groupchat message.
    pub(crate) fn message_notification(&self, message: &Envelope) -> Option<Notification> {
        self.notification(Node::of_message(message), Audience::Everyone, || message.clone())
    }

    /// The subscribers of the room's messages.
    pub(crate) fn message_subscribers(&self) -> Subscribers {
        // An empty message stands in for any message, because only the recipients of its event are needed.
        let message = Envelope::new(StanzaType::Message(MessageType::Groupchat));
        self.message_notification(&message).map(|it| it.to).unwrap_or_default()
    }

    /// Sends an event in two variants. `stanza` is told whether its recipients may see real JIDs.
    fn notify_by_audience(&self, node: Node, stanza: impl Fn(bool) -> Envelope, effects: &mut Effects) {
        effects.notifications.extend(self.notification(node, Audience::WithRealJids, || stanza(true)));
        effects.notifications.extend(self.notification(node, Audience::WithoutRealJids, || stanza(false)));
    }

    /// Sends a change of an occupant's presence to the subscribers.
    pub(crate) fn notify_of_presence(&self, occupant: &Occupant, update: &PresenceUpdate, effects: &mut Effects) {
        let is_removal =
            |it: &Status| matches!(it, Status::Kicked | Status::Banned | Status::AffiliationLost | Status::MembersOnly);
        let changes_affiliation = update.affiliation_versions.is_some() || update.statuses.iter().any(is_removal);
        let is_departure = update.is_unavailable && update.new_nick.is_none();
        let is_own = false;
        let presence = |with_jid: bool| self.presence_of(occupant, update, with_jid, is_own);
        if changes_affiliation {
            self.notify_by_audience(Node::Affiliations, presence, effects);
        }
        // A change of affiliation is an event of the presence node only if it also removes the occupant.
        if !changes_affiliation || update.is_unavailable {
            self.notify_by_audience(Node::Presence, presence, effects);
        }
        if update.is_join || is_departure {
            self.notify_by_audience(Node::Participants, presence, effects);
        }
    }

    /// Announces a new or ended subscription. `verb` is `subscribe` or `unsubscribe`.
    pub(super) fn notify_of_subscription(&self, verb: &str, account: &BareJid, nick: &str, effects: &mut Effects) {
        let stanza = |with_jid: bool| {
            let mut event = Envelope::new(StanzaType::Message(MessageType::Normal)).with_from(self.jid.clone());
            event.append(&element(verb, with_jid.then_some(account), Some(nick), Nodes::default()));
            event
        };
        self.notify_by_audience(Node::Subscribers, stanza, effects);
    }

    /// Tells a subscriber why the subscription ends: on `node` if the subscriber has it, or else on the system node.
    /// Every subscriber learns that the room is destroyed. Returns the event.
    pub(super) fn notify_of_removal(
        &self,
        account: &BareJid,
        node: Node,
        update: &PresenceUpdate,
        effects: &mut Effects,
    ) -> Option<(Node, Arc<Envelope>)> {
        let subscriber = self.subscriber(account)?;
        let subscription = self.subscribers.get(account)?;
        let subscribed_node = [node, Node::System].into_iter().find(|it| subscription.nodes.contains(*it));
        let node = match subscribed_node {
            Some(node) => node,
            None if update.destroy.is_some() => Node::System,
            None => return None,
        };
        let with_real_jid = true;
        let is_own = true;
        let stanza = Arc::new(self.presence_of(&subscriber, update, with_real_jid, is_own));
        let to = Subscribers::from_iter([Jid::from(account.clone())]);
        effects.notifications.push(Notification { node, stanza: stanza.clone(), to, except: Vec::new() });
        Some((node, stanza))
    }

    /// Addresses a private message to a subscriber who is not in the room. As in ejabberd, it is not wrapped.
    pub(crate) fn private_message_for(&self, account: &BareJid, message: Envelope) -> Result<Outgoing, StanzaError> {
        if self.subscribers.get(account).is_none_or(|it| !it.nodes.contains(Node::Messages)) {
            return Err(StanzaError::new(Condition::RecipientUnavailable)
                .with_text("This user is not in the room, and does not subscribe to its messages."));
        }
        Ok(Outgoing::to(account.clone(), message))
    }
}
