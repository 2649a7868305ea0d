//! The XML of MUC/Sub: event nodes, requests, and the pubsub events in which subscribers receive a room's stanzas.

use std::sync::Arc;

use vesta_engine::feed::Subscribers;
use vesta_xmpp::envelope::Name;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, Flags, FullJid, IqType, Jid, MessageType, StanzaError, StanzaType};

use crate::xep0045_muc::messages::sets_subject;

/// The namespace of the requests, and the disco feature.
pub const NAMESPACE: &str = vesta_xmpp::ns::MUCSUB;
const EVENT_NAMESPACE: &str = "http://jabber.org/protocol/pubsub#event";
const NODE_PREFIX: &str = "urn:xmpp:mucsub:nodes:";

/// A kind of event that a subscriber can ask for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Node {
    /// Groupchat messages, retractions and private messages.
    Messages,
    /// The occupants' presence.
    Presence,
    /// Changes of affiliations, kicks and bans.
    Affiliations,
    /// New and ended subscriptions.
    Subscribers,
    /// Changes of the configuration, and the room's destruction.
    Config,
    /// Changes of the subject.
    Subject,
    /// The subscriber's own removal, and the room's destruction.
    System,
    /// Occupants who join or leave.
    Participants,
}

impl Node {
    /// All nodes.
    pub const ALL: &[Self] = &[
        Self::Messages,
        Self::Presence,
        Self::Affiliations,
        Self::Subscribers,
        Self::Config,
        Self::Subject,
        Self::System,
        Self::Participants,
    ];

    /// The value of the attribute `node`.
    pub fn uri(self) -> &'static str {
        match self {
            Self::Messages => "urn:xmpp:mucsub:nodes:messages",
            Self::Presence => "urn:xmpp:mucsub:nodes:presence",
            Self::Affiliations => "urn:xmpp:mucsub:nodes:affiliations",
            Self::Subscribers => "urn:xmpp:mucsub:nodes:subscribers",
            Self::Config => "urn:xmpp:mucsub:nodes:config",
            Self::Subject => "urn:xmpp:mucsub:nodes:subject",
            Self::System => "urn:xmpp:mucsub:nodes:system",
            Self::Participants => "urn:xmpp:mucsub:nodes:participants",
        }
    }

    /// The last part of the URI, such as `messages`.
    pub fn name(self) -> &'static str {
        &self.uri()[NODE_PREFIX.len()..]
    }

    /// The node of a groupchat message.
    pub fn of_message(message: &Envelope) -> Self {
        if sets_subject(message) { Self::Subject } else { Self::Messages }
    }

    /// The node with this URI or name.
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|node| node.uri() == text || node.name() == text)
    }
}

/// A set of nodes, with one bit for each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Nodes(u16);

impl Nodes {
    /// Whether the set has the node.
    pub fn contains(self, node: Node) -> bool {
        self.0 & (1 << node as u16) != 0
    }

    /// The nodes, in the order of [`Node::ALL`].
    pub fn iter(self) -> impl Iterator<Item = Node> {
        Node::ALL.iter().copied().filter(move |node| self.contains(*node))
    }
}

impl FromIterator<Node> for Nodes {
    fn from_iter<T: IntoIterator<Item = Node>>(nodes: T) -> Self {
        Self(nodes.into_iter().fold(0, |bits, node| bits | (1 << node as u16)))
    }
}

/// Builds a `<subscribe/>`, `<unsubscribe/>` or `<subscription/>` element.
pub(crate) fn element(name: &str, jid: Option<&BareJid>, nick: Option<&str>, nodes: Nodes) -> Element {
    Element::new(NAMESPACE, name)
        .with_optional("jid", jid.map(|jid| jid.as_str()))
        .with_optional("nick", nick)
        .with_children(nodes.iter().map(|node| Element::new(NAMESPACE, "event").with("node", node.uri())))
}

/// Whether a stanza is a request to subscribe.
pub(crate) fn is_subscribe_request(stanza: &Envelope) -> bool {
    stanza.kind == StanzaType::Iq(IqType::Set)
        && stanza.payload.as_ref().is_some_and(|it| it.is(NAMESPACE, "subscribe"))
}

/// The occupant JID for the nick in a request to subscribe.
pub(crate) fn subscriber_address(room: &BareJid, nick: Option<&str>) -> Result<FullJid, StanzaError> {
    let nick =
        nick.ok_or_else(|| StanzaError::new(Condition::BadRequest).with_text("The attribute nick is missing."))?;
    let address = if nick.trim().is_empty() { None } else { room.with_resource(nick).ok() };
    address.ok_or_else(|| StanzaError::new(Condition::JidMalformed).with_text("The nickname is empty or invalid."))
}

/// A request to subscribe or unsubscribe.
pub(crate) struct Request<'a> {
    pub(crate) requester: &'a Jid,
    /// The account whose subscription changes.
    pub(crate) account: BareJid,
    pub(crate) nick: Option<&'a str>,
    pub(crate) password: Option<&'a str>,
    pub(crate) nodes: Nodes,
}

impl<'a> Request<'a> {
    /// Parses a request. Unknown nodes are skipped, as in ejabberd. A request that has only unknown nodes is refused,
    /// because it would deliver nothing.
    pub(crate) fn parse(requester: &'a Jid, payload: &'a Element) -> Result<Self, StanzaError> {
        let account = match payload.attribute("jid") {
            Some(jid) => Jid::parse(jid).ok(),
            None => Some(requester.clone()),
        };
        let account = account.filter(|jid| jid.local().is_some()).ok_or_else(|| {
            StanzaError::new(Condition::JidMalformed).with_text("A subscriber's address has the form user@domain.")
        })?;
        let events = payload.children().filter(|child| child.is(NAMESPACE, "event"));
        let nodes = Nodes::from_iter(events.filter_map(|event| Node::parse(event.attribute("node")?)));
        let has_only_unknown_nodes =
            nodes == Nodes::default() && payload.children().any(|child| child.name() == "event");
        if has_only_unknown_nodes {
            let text = format!("None of the event nodes is known. For messages, use {}.", Node::Messages.uri());
            return Err(StanzaError::new(Condition::BadRequest).with_text(text));
        }
        let nick = payload.attribute("nick");
        let password = payload.attribute("password");
        Ok(Self { requester, account: account.to_bare(), nick, password, nodes })
    }

    /// Whether the request is about the requester's own subscription.
    pub(crate) fn is_own(&self) -> bool {
        self.account.as_str() == self.requester.bare_str()
    }
}

/// An event for some of a room's subscribers.
#[derive(Clone, Debug)]
pub struct Notification {
    /// The kind of event.
    pub node: Node,
    /// The stanza as occupants receive it. For [`Node::Subscribers`], only its content is sent.
    pub stanza: Arc<Envelope>,
    /// The subscribers' bare JIDs, sorted.
    pub to: Subscribers,
    /// The subscribers' sessions that are in the room, and so receive the stanza itself.
    pub except: Vec<Jid>,
}

/// Wraps a room's stanza in a pubsub event from the room, without `to` and without a stored id. `id` is the stanza's
/// archive id, if any.
pub fn wrap(room: &BareJid, node: Node, id: &str, stanza: &Envelope) -> Envelope {
    let item = Element::new(EVENT_NAMESPACE, "item").with("id", id).to_bytes(EVENT_NAMESPACE);
    // The stanza is copied as bytes, so that it need not be parsed. The empty `<item/>` is turned into a start tag.
    let mut content = format!("<event xmlns='{EVENT_NAMESPACE}'><items node='{}'>", node.uri()).into_bytes();
    content.extend_from_slice(item.strip_suffix(b"/>").unwrap_or(&item));
    content.push(b'>');
    match node {
        Node::Subscribers => content.extend_from_slice(&stanza.content),
        _ => stanza.write_standalone(&mut content),
    }
    content.extend_from_slice(b"</item></items></event>");
    Envelope {
        from: Some(room.clone().into()),
        id: Some(id.into()),
        payload: Some(Name::new(EVENT_NAMESPACE, "event")),
        flags: Flags::OTHER,
        content: content.into_boxed_slice().into(),
        ..Envelope::new(StanzaType::Message(MessageType::Normal))
    }
}

/// The node and the stanza of a wrapped event. The event must come from a bare JID, and the stanza from that JID or one
/// of its resources. Whether that JID is a room is for the caller to check.
pub fn unwrap(message: &Envelope) -> Option<(Node, Element)> {
    let is_event = message.payload.as_ref().is_some_and(|payload| payload.is(EVENT_NAMESPACE, "event"));
    if !is_event {
        return None;
    }
    let element = message.to_element().ok()?;
    let (node, stanza) = unwrap_element(&element)?;
    Some((node, stanza.clone()))
}

/// Like [`unwrap`], for a parsed message.
fn unwrap_element(message: &Element) -> Option<(Node, &Element)> {
    let room = message.attribute("from").filter(|from| !from.contains('/'))?;
    let items = message.child(EVENT_NAMESPACE, "event")?.child(EVENT_NAMESPACE, "items")?;
    let node = Node::parse(items.attribute("node")?.strip_prefix(NODE_PREFIX)?)?;
    let stanza = items.child(EVENT_NAMESPACE, "item")?.children().next()?;
    let is_from_same_room = stanza.attribute("from").is_none_or(|from| from.split('/').next() == Some(room));
    is_from_same_room.then_some((node, stanza))
}
