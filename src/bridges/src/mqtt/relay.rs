//! Selects the routes for a message, in both directions.

use std::collections::HashMap;

use vesta_xmpp::{BareJid, Envelope, Jid, PresenceType, StanzaType};

use super::filter::Filter;
use super::items::Items;
use super::outbox::Outbox;
use super::packet::{Message, PAYLOAD_BYTES_MAX};
use super::route::{self, Route, Target};
use super::subscriptions::Subscriptions;
use crate::link::{DropReason, LinkId, Origin};
use crate::recent::BoundedMap;
use crate::xmpp::{Action, Event, Retry, RoomEvent, XmppHandle};

const PRESENCE_PAYLOAD_BYTES_MAX: usize = 200;

pub(super) struct Relay {
    pub(super) routes: Vec<Route>,
    /// The last payload of each status topic.
    presence_payloads: BoundedMap<String, Vec<u8>>,
    /// The items of each pubsub node, by service and node.
    items: HashMap<(Jid, String), Items>,
}

impl Relay {
    pub(super) fn new(routes: Vec<Route>) -> Self {
        Self { routes, presence_payloads: BoundedMap::default(), items: HashMap::new() }
    }

    /// Converts one copy of a message. A recipient of several matching routes gets it through the most reliable one.
    pub(super) fn on_message(
        &mut self,
        xmpp: &XmppHandle,
        subscriptions: &Subscriptions,
        message: &Message,
    ) -> Vec<(LinkId, Action)> {
        let mut links = subscriptions.routes_for(&self.routes, message);
        if links.is_empty() && subscriptions.is_stale(message) {
            let cause = format!(
                "a message for a removed route has arrived; if that continues, add its filter to unsubscribe (topic {})",
                message.topic
            );
            xmpp.drop_message(&Origin::remote(None, None), DropReason::NoTarget, &cause);
        }
        // The most reliable routes come first: unshared before shared, and then QoS 1 before QoS 0.
        links.sort_by_key(|(link, _)| {
            let route = &self.routes[*link];
            let is_shared = route.filter.as_ref().is_some_and(Filter::is_shared);
            (is_shared, !route.requires_ack, *link)
        });
        let matching = Vec::from_iter(links.iter().map(|(link, _)| &self.routes[*link]));
        let mut actions = Vec::new();
        for (rank, (link, gets_this_copy)) in links.into_iter().enumerate() {
            if !gets_this_copy {
                continue;
            }
            let route = matching[rank];
            let origin = Origin::remote(Some(link), None).incidental(message.payload.is_empty());
            if message.payload.len() > PAYLOAD_BYTES_MAX {
                xmpp.drop_message(&origin, DropReason::TooLarge, "an MQTT payload is larger than 64 KiB");
                continue;
            }
            if matches!(route.target, Target::Presence(_)) {
                self.presence_payloads.insert(
                    message.topic.clone(),
                    message.payload.iter().copied().take(PRESENCE_PAYLOAD_BYTES_MAX).collect(),
                );
            }
            let retry = self.retry_for(route, message);
            let preferred_routes = &matching[..rank];
            match route.to_xmpp(xmpp, message, preferred_routes) {
                Ok(route_actions) => {
                    if let Target::Node(service, node) = &route.target
                        && !route_actions.is_empty()
                    {
                        let items = self.items.entry((service.clone(), node.clone())).or_default();
                        // The broker repeats its retained messages on each connection.
                        if message.retain && items.is_current(&message.topic, &message.payload) {
                            continue;
                        }
                        items.on_message(&message.topic, &message.payload);
                    }
                    for action in route_actions {
                        actions.push((link, action.with_origin(origin.clone()).with_retry(retry)));
                    }
                }
                Err((reason, cause)) => xmpp.drop_message(&origin, reason, cause),
            }
        }
        actions
    }

    /// Without the broker, no device can be reached. The next connection brings their retained states.
    pub(super) async fn mark_devices_offline(&mut self, xmpp: &XmppHandle) {
        xmpp.remove_remote_users();
        let offline = Envelope::new(StanzaType::Presence(PresenceType::Unavailable));
        for topic in self.presence_payloads.take_all().into_keys() {
            self.send_device_presence(xmpp, &topic, &offline).await;
        }
    }

    /// Sends a device's presence to all accounts that watch it.
    async fn send_device_presence(&self, xmpp: &XmppHandle, topic: &str, presence: &Envelope) {
        let Some(device) = xmpp.address_of(topic) else { return };
        for (link, route) in self.routes.iter().enumerate().filter(|(_, it)| it.subscribes_to(topic)) {
            let Target::Presence(accounts) = &route.target else { continue };
            for account in accounts {
                let presence = presence.clone().with_from(device.clone()).with_to(account.clone());
                xmpp.enqueue(link, Action::send(presence)).await;
            }
        }
    }

    /// How long the stanzas for a message are retried if the XMPP side does not accept them.
    fn retry_for(&self, route: &Route, message: &Message) -> Retry {
        // An empty payload retracts a pubsub item, which always fails if the item is missing.
        if message.id.is_none() || !route.requires_ack || message.payload.is_empty() {
            Retry::Briefly
        } else if self.routes.iter().filter(|it| it.filter.is_some()).count() > 1 {
            // Messages are acknowledged in order, so a waiting one stops the other routes once the broker's window is
            // full.
            Retry::Persistently
        } else {
            Retry::Forever
        }
    }

    /// Marks a message that a shared subscription may send back.
    pub(super) fn with_marker(&self, xmpp: &XmppHandle, message: Message) -> Message {
        let may_return =
            self.routes.iter().flat_map(|it| &it.filter).any(|it| it.is_shared() && it.matches(&message.topic));
        Message { bridged_by: may_return.then(|| xmpp.own_jid.domain().into()), ..message }
    }

    /// Handles an event from XMPP.
    pub(super) async fn on_event(&mut self, xmpp: &XmppHandle, event: &Event, outbox: &mut Outbox) {
        match event {
            Event::Presence { from, to, kind } => self.answer_presence(xmpp, from, to, *kind),
            // The server has withdrawn the devices' presence when the last connection ended.
            Event::Connected => {
                for (topic, status) in self.presence_payloads.iter() {
                    self.send_device_presence(xmpp, topic, &route::presence_from_payload(status)).await;
                }
            }
            _ => self.relay_to_broker(xmpp, event, outbox),
        }
    }

    /// Publishes an event through the routes that take it, or reports why none does.
    fn relay_to_broker(&mut self, xmpp: &XmppHandle, event: &Event, outbox: &mut Outbox) {
        let Some(origin) = xmpp.origin_of(event) else { return };
        let mut messages =
            Vec::from_iter(self.routes.iter().enumerate().filter_map(|(link, it)| Some((link, it.to_mqtt(event)?))));
        match event {
            Event::Item { service, node, id, payload: None } => {
                let items = self.items.entry((service.clone(), node.clone())).or_default();
                let Some(topic) = items.on_retraction(id) else { return };
                let is_responsible = |route: &Route| route.publishes_item(event) && route.may_publish_to(&topic);
                let Some(link) = self.routes.iter().position(is_responsible) else { return };
                // An empty retained message deletes the topic's.
                messages.push((link, Ok(Message { topic, retain: true, ..Message::default() })));
            }
            Event::Item { .. } if messages.is_empty() => {
                let cause = "an item's topic is invalid, or is not below the route's `publish`";
                xmpp.drop_message(&origin, DropReason::NoTarget, cause)
            }
            Event::Item { service, node, id, .. } => {
                let items = self.items.entry((service.clone(), node.clone())).or_default();
                for message in messages.iter().filter_map(|(_, message)| message.as_ref().ok()) {
                    items.on_item(id, &message.topic, &message.payload);
                }
            }
            Event::Chat { .. } if messages.is_empty() => {
                xmpp.drop_message(&origin, DropReason::NoTarget, "no route of this bridge lets the sender publish")
            }
            // A chat message takes one route, preferably one that subscribes to the recipient's topic.
            Event::Chat { to, .. } => {
                messages.sort_by_key(|(link, _)| !self.routes[*link].subscribes_to(to));
                messages.truncate(1);
            }
            Event::Room { event: RoomEvent::PrivateMessage { .. }, .. } => {
                xmpp.drop_message(&origin, DropReason::Unsupported, "MQTT has no private messages")
            }
            Event::Room { room, .. } if messages.is_empty() && self.publishes_room(room) => {
                xmpp.drop_message(&origin, DropReason::Unsupported, "MQTT has no subjects, reactions or retractions")
            }
            _ => {}
        }
        self.publish(xmpp, messages, &origin, outbox);
    }

    /// Queues the messages that the routes have made of one event, at most one for each topic.
    fn publish(
        &self,
        xmpp: &XmppHandle,
        messages: Vec<(LinkId, Result<Message, &'static str>)>,
        origin: &Origin,
        outbox: &mut Outbox,
    ) {
        let mut topics = Vec::new();
        for (link, message) in messages {
            let origin = Origin { link: Some(link), ..origin.clone() };
            match message {
                Err(cause) => xmpp.drop_message(&origin, DropReason::Malformed, cause),
                Ok(message) if message.payload.len() > PAYLOAD_BYTES_MAX => {
                    xmpp.drop_message(&origin, DropReason::TooLarge, "a message for MQTT is larger than 64 KiB")
                }
                // An earlier route has published this event to the same topic.
                Ok(message) if topics.contains(&message.topic) => {}
                Ok(message) => {
                    topics.push(message.topic.clone());
                    outbox.push(self.with_marker(xmpp, message), self.routes[link].requires_ack, Some(origin));
                }
            }
        }
    }

    fn publishes_room(&self, room: &BareJid) -> bool {
        self.routes
            .iter()
            .any(|it| it.topic.is_some() && matches!(&it.target, Target::Room(linked) if linked.room == *room))
    }

    /// Answers a subscription request or a probe for a status topic. An account that may watch the topic gets its last
    /// status.
    fn answer_presence(&self, xmpp: &XmppHandle, account: &BareJid, topic: &str, kind: PresenceType) {
        let may_watch = self
            .routes
            .iter()
            .any(|it| it.subscribes_to(topic) && matches!(&it.target, Target::Presence(all) if all.contains(account)));
        let Some(from) = xmpp.address_of(topic) else { return };
        if kind == PresenceType::Subscribe {
            let decision = if may_watch { PresenceType::Subscribed } else { PresenceType::Unsubscribed };
            let answer = Envelope::new(StanzaType::Presence(decision));
            xmpp.try_enqueue(None, Action::send(answer.with_from(from.to_bare()).with_to(account.clone())));
        }
        if let Some(status) = self.presence_payloads.get(topic)
            && may_watch
        {
            xmpp.try_enqueue(
                None,
                Action::send(route::presence_from_payload(status).with_from(from).with_to(account.clone())),
            );
        }
    }
}
