//! Maps MQTT topics to XMPP rooms, pubsub nodes, chats and presence.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_common::secret::Hidden;
use vesta_common::text::{is_xml_char, strip_invalid_xml_chars, truncated};
use vesta_xmpp::{BareJid, Element, Envelope, IqType, Jid, MessageType, PresenceType, StanzaType, ns};

use super::filter::{Filter, is_valid_topic};
use super::packet::Message;
use crate::link::DropReason;
use crate::xmpp::{Action, Event, LinkConfig, RemoteUser, RoomConfig, RoomEvent, XmppHandle, new_message};

/// The namespace of a pubsub item's payload.
const NAMESPACE: &str = "urn:vesta:mqtt";
const STATUS_BYTES_MAX: usize = 200;
const OFFLINE_PAYLOADS: [&str; 6] = ["", "0", "false", "offline", "disconnected", "lost"];

/// One route. It has exactly one of `node`, `room`, `chat` and `presence`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RouteConfig {
    /// The topic filter whose messages go to XMPP. It may have `+` and `#`, and begin with `$share/GROUP/`.
    pub subscribe: Option<String>,
    /// The topic that XMPP messages go to.
    pub publish: Option<String>,
    /// 0 or 1. Default: 1.
    pub qos: Option<u8>,
    /// A pubsub node, as `SERVICE/NODE`.
    pub node: Option<String>,
    /// A room.
    pub room: Option<String>,
    /// The room's password.
    pub room_password: Option<Hidden>,
    /// Accounts that get chat messages, and may publish.
    pub chat: Vec<String>,
    /// Accounts that see each topic as a contact's presence.
    pub presence: Vec<String>,
}

pub(super) enum Target {
    /// A pubsub service, and the name of its node.
    Node(Jid, String),
    Room(RoomConfig),
    Chat(Vec<BareJid>),
    Presence(Vec<BareJid>),
}

pub(super) struct Route {
    pub(super) filter: Option<Filter>,
    /// The topic to which the route publishes XMPP messages.
    pub(super) topic: Option<String>,
    /// Whether the route uses QoS 1.
    pub(super) requires_ack: bool,
    pub(super) target: Target,
}

/// The payload as text, if XML preserves it exactly. An XML parser would turn a carriage return into a line feed.
fn payload_as_text(payload: &[u8]) -> Option<&str> {
    str::from_utf8(payload).ok().filter(|text| text.chars().all(|it| is_xml_char(it) && it != '\r'))
}

fn text_or_base64(payload: &[u8]) -> String {
    let text = str::from_utf8(payload).ok().filter(|text| text.chars().all(is_xml_char));
    text.map_or_else(|| format!("base64:{}", BASE64_STANDARD.encode(payload)), str::to_owned)
}

/// Converts a status topic's payload to a presence stanza.
pub(super) fn presence_from_payload(payload: &[u8]) -> Envelope {
    let status = text_or_base64(payload);
    let is_offline = OFFLINE_PAYLOADS.iter().any(|it| it.eq_ignore_ascii_case(status.trim()));
    let kind = if is_offline { PresenceType::Unavailable } else { PresenceType::Available };
    let mut presence = Envelope::new(StanzaType::Presence(kind));
    presence.append(&Element::new(ns::CLIENT, "status").with_text(truncated(&status, STATUS_BYTES_MAX)));
    // Vesta withdraws such a presence if the bridge crashes.
    presence.append(&Element::new("urn:vesta:component", "transient"));
    presence
}

/// The IQ that publishes a payload as the item of its topic. An empty payload retracts that item.
fn pubsub_request(xmpp: &XmppHandle, node: &str, topic: &str, payload: &[u8]) -> Envelope {
    let item = Element::new(ns::PUBSUB, "item").with("id", strip_invalid_xml_chars(topic));
    let content = Element::new(NAMESPACE, "message")
        .with("topic", strip_invalid_xml_chars(topic))
        .with("by", xmpp.own_jid.domain());
    let content = match payload_as_text(payload) {
        Some(text) => content.with_text(text),
        None => content.with("encoding", "base64").with_text(BASE64_STANDARD.encode(payload)),
    };
    let request = if payload.is_empty() {
        Element::new(ns::PUBSUB, "retract").with("node", node).with("notify", "true").with_child(item)
    } else {
        Element::new(ns::PUBSUB, "publish").with("node", node).with_child(item.with_child(content))
    };
    let pubsub = Element::new(ns::PUBSUB, "pubsub").with_child(request);
    Envelope { id: None, ..Envelope::iq(IqType::Set, "", Some(&pubsub)) }
}

/// The MQTT payload for a pubsub item: its decoded base64, its text if it has only text, or else its XML.
fn payload_of_item(item: &Element) -> Result<Vec<u8>, &'static str> {
    if item.attribute("encoding") == Some("base64") {
        let encoded = item.text().replace(char::is_whitespace, "");
        return BASE64_STANDARD.decode(encoded).map_err(|_| "an item's payload is not valid base64");
    }
    let has_only_text = item.children().next().is_none() && !item.text().is_empty();
    if has_only_text { Ok(item.text().into()) } else { Ok(item.to_bytes("").into()) }
}

impl Target {
    fn new(config: &RouteConfig) -> Result<Self, String> {
        let accounts = |list: &[String]| {
            list.iter()
                .map(|it| BareJid::parse(it.trim()).map_err(|_| format!("{it:?} is not an account")))
                .collect::<Result<_, _>>()
        };
        let target = match (&config.node, &config.room, &config.chat[..], &config.presence[..]) {
            (Some(node), None, [], []) => {
                let parts =
                    node.split_once('/').and_then(|(service, node)| Some((Jid::parse(service).ok()?, node.to_owned())));
                let (service, node) =
                    parts.ok_or_else(|| format!("{node:?} is not a node such as pubsub.example.com/sensors"))?;
                Target::Node(service, node)
            }
            (None, Some(room), [], []) => Target::Room(RoomConfig::new(room, config.room_password.as_ref())?),
            (None, None, chat @ [_, ..], []) => Target::Chat(accounts(chat)?),
            (None, None, [], watchers @ [_, ..]) if config.publish.is_none() => Target::Presence(accounts(watchers)?),
            _ => {
                return Err(
                    "a route needs exactly one of node, room, chat and presence, and presence cannot publish".into()
                );
            }
        };
        Ok(target)
    }
}

impl Route {
    pub(super) fn new(config: &RouteConfig) -> Result<Self, String> {
        let target = Target::new(config)?;
        if config.subscribe.is_none() && config.publish.is_none() {
            return Err("a route needs subscribe, publish or both".into());
        }
        let parse_filter =
            |filter: &str| Filter::parse(filter).ok_or_else(|| format!("{filter:?} is not a topic filter"));
        let filter = config.subscribe.as_deref().map(parse_filter).transpose()?;
        if let Some(topic) = &config.publish
            && !is_valid_topic(topic)
        {
            return Err(format!("{topic:?} is not a topic without wildcards"));
        }
        if config.qos.is_some_and(|qos| qos > 1) {
            return Err("qos must be 0 or 1".into());
        }
        Ok(Self { filter, topic: config.publish.clone(), requires_ack: config.qos != Some(0), target })
    }

    pub(super) fn subscribes_to(&self, topic: &str) -> bool {
        self.filter.as_ref().is_some_and(|filter| filter.matches(topic))
    }

    /// Whether `topic` is the one to which the route publishes, or is below it.
    pub(super) fn may_publish_to(&self, topic: &str) -> bool {
        let rest = self.topic.as_deref().and_then(|own| topic.strip_prefix(own));
        is_valid_topic(topic) && rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    /// Whether the event is an item of a node whose items this route publishes.
    pub(super) fn publishes_item(&self, event: &Event) -> bool {
        let (Target::Node(own_service, own_node), Event::Item { service, node, .. }) = (&self.target, event) else {
            return false;
        };
        self.topic.is_some() && own_service == service && own_node == node
    }

    pub(super) fn to_link(&self) -> LinkConfig {
        let mut topics = Vec::from_iter(self.filter.iter().map(Filter::to_string).chain(self.topic.clone()));
        topics.dedup();
        let remote = topics.join(", ");
        let list = |accounts: &[BareJid]| Vec::from_iter(accounts.iter().map(|it| it.as_str())).join(", ");
        let (xmpp, node) = match &self.target {
            Target::Room(room) => return LinkConfig::for_room(room.clone(), &remote),
            Target::Node(service, node) => {
                (format!("{service}/{node}"), self.topic.is_some().then(|| (service.clone(), node.clone())))
            }
            Target::Chat(accounts) => (list(accounts), None),
            Target::Presence(accounts) => (format!("{} (presence)", list(accounts)), None),
        };
        LinkConfig { xmpp, remote, room: None, node }
    }

    /// Whether `other` delivers to this route's room or node, or in the same way to its `account`.
    fn shares_recipient(&self, other: &Self, account: Option<&BareJid>) -> bool {
        match (&self.target, &other.target) {
            (Target::Node(service, node), Target::Node(other_service, other_node)) => {
                (service, node) == (other_service, other_node)
            }
            (Target::Room(own), Target::Room(other)) => own.room == other.room,
            (Target::Chat(_), Target::Chat(all)) | (Target::Presence(_), Target::Presence(all)) => {
                account.is_some_and(|it| all.contains(it))
            }
            _ => false,
        }
    }

    /// Converts an MQTT message to XMPP actions. `preferred` lists the more reliable routes that match the message too.
    /// Their recipients are skipped, so that nobody gets the message twice. A retained message is old, so it yields
    /// only a pubsub item or a presence.
    pub(super) fn to_xmpp(
        &self,
        xmpp: &XmppHandle,
        Message { topic, payload, retain, .. }: &Message,
        preferred: &[&Self],
    ) -> Result<Vec<Action>, (DropReason, &'static str)> {
        // Whether a preferred route delivers to this account, or with `None`, to this route's room or node.
        let is_served = |account: Option<&BareJid>| preferred.iter().any(|it| self.shares_recipient(it, account));
        let sender =
            || xmpp.address_of(topic).ok_or((DropReason::TooLarge, "an MQTT topic is too long for an address"));
        let to_each = |accounts: &[BareJid], stanza: Envelope| {
            Vec::from_iter(
                accounts
                    .iter()
                    .filter(|to| !is_served(Some(to)))
                    .map(|to| Action::send(stanza.clone().with_to(to.clone()))),
            )
        };
        if is_served(None) {
            return Ok(Vec::new());
        }
        Ok(match &self.target {
            Target::Node(service, node) => {
                let iq = pubsub_request(xmpp, node, topic, payload);
                vec![Action::send(iq.with_from(xmpp.own_jid.clone()).with_to(service.clone()))]
            }
            Target::Presence(accounts) => to_each(accounts, presence_from_payload(payload).with_from(sender()?)),
            Target::Chat(_) | Target::Room(_) if *retain => Vec::new(),
            Target::Chat(_) | Target::Room(_) if payload.is_empty() => {
                return Err((DropReason::Unsupported, "an MQTT payload for a chat or room is empty"));
            }
            Target::Chat(accounts) => {
                to_each(accounts, new_message(MessageType::Chat, &text_or_base64(payload)).with_from(sender()?))
            }
            Target::Room(RoomConfig { room, .. }) => {
                // A topic of one level could be an absent occupant's nickname.
                let suffix = if topic.contains('/') { "" } else { "|mqtt" };
                let occupant = RemoteUser::new(topic, topic, suffix);
                let message = new_message(MessageType::Groupchat, &text_or_base64(payload));
                vec![Action::room_message(room, Some(occupant), message)]
            }
        })
    }

    /// Converts an XMPP event to an MQTT message, if this route publishes it. The caller assigns the packet id.
    pub(super) fn to_mqtt(&self, event: &Event) -> Option<Result<Message, &'static str>> {
        let topic = self.topic.as_deref()?;
        match (&self.target, event) {
            (Target::Room(linked), Event::Room { room, event: RoomEvent::Message(post), .. })
                if linked.room == *room && post.is_text() =>
            {
                Some(Ok(Message { topic: topic.into(), payload: post.text.clone().into(), ..Message::default() }))
            }
            (Target::Chat(accounts), Event::Chat { from, body, .. }) if accounts.contains(&from.to_bare()) => {
                Some(Ok(Message { topic: topic.into(), payload: body.clone().into(), ..Message::default() }))
            }
            (_, Event::Item { payload: Some(payload), .. }) if self.publishes_item(event) => {
                let topic = match payload.attribute("topic") {
                    Some(named) if payload.namespace() == NAMESPACE && self.may_publish_to(named) => named,
                    // In another bridge's item, `topic` says where the message has come from.
                    Some(_) if payload.namespace() == NAMESPACE && payload.attribute("by").is_none() => return None,
                    _ => topic,
                };
                let to_message = |payload| Message { topic: topic.into(), payload, retain: true, ..Message::default() };
                Some(payload_of_item(payload).map(to_message))
            }
            _ => None,
        }
    }
}
