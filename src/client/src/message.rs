//! Messages with chat states (XEP-0085), markers (0333), corrections (0308), replies (0461), reactions (0444) and
//! retractions (0424).
//!
//! ```no_run
//! # use vesta_client::{Client, Error, xmpp::Envelope};
//! # async fn example(client: Client, stanza: Envelope) -> Result<(), Error> {
//! use vesta_client::message::Message;
//!
//! if let Some(message) = Message::parse(&stanza) {
//!     client.send(message.displayed()).await?;
//!     client.send(message.react(["👍"])).await?;
//!     client.send(message.reply("Agreed.")).await?;
//! }
//! # Ok(()) }
//! ```

use std::sync::Mutex;

use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::payload::delay::Delay;
use vesta_xmpp::{BareJid, Element, Envelope, Flags, Jid, MessageType, StanzaType, ns};

use crate::extension::{Origin, Subscription, SubscriptionSender, lock};
use crate::recent::RecentKeys;
use crate::{Client, IqRequest, random, stanza};

pub(crate) const REPLY_NAMESPACE: &str = "urn:xmpp:reply:0";
pub(crate) const FALLBACK_NAMESPACE: &str = "urn:xmpp:fallback:0";
/// The namespace of the element that marks a message as a bot's automatic reply.
pub(crate) const AUTOMATIC_REPLY_NAMESPACE: &str = "urn:vesta:automatic";
const OOB_NAMESPACE: &str = "jabber:x:oob";

/// The disco features of the message extensions in this module, for [`Client::advertise`].
pub const FEATURES: [&str; 6] =
    [ns::CHAT_STATES, ns::MARKERS, ns::CORRECTION, REPLY_NAMESPACE, ns::REACTIONS, ns::RETRACTION];

/// The chat state of a conversation partner (XEP-0085).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChatState {
    /// The user is taking part in the chat.
    Active,
    /// The user is typing.
    Composing,
    /// The user has stopped typing.
    Paused,
    /// The user has not interacted with the chat for a while.
    Inactive,
    /// The user has left the chat.
    Gone,
}

const CHAT_STATE_NAMES: [(ChatState, &str); 5] = [
    (ChatState::Active, "active"),
    (ChatState::Composing, "composing"),
    (ChatState::Paused, "paused"),
    (ChatState::Inactive, "inactive"),
    (ChatState::Gone, "gone"),
];

/// A received message. Apply a correction or retraction only if its sender is that of the original.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Message {
    /// The sender.
    pub from: Jid,
    /// The account behind an occupant's nickname, if the room reveals it. Only subscriptions set it.
    pub real_sender: Option<BareJid>,
    /// The message's `type` attribute.
    pub kind: MessageType,
    /// The id that the sender gave the message. Corrections refer to this id.
    pub id: Option<String>,
    /// The id that replies, reactions, markers and retractions refer to: the room's stanza id in a room, and otherwise
    /// the sender's id.
    pub reference: Option<String>,
    /// The body, without fallback text such as a reply's quotation.
    pub body: Option<String>,
    /// The subject.
    pub subject: Option<String>,
    /// The id of the conversation thread.
    pub thread: Option<String>,
    /// The sender's chat state.
    pub state: Option<ChatState>,
    /// The message that the sender has read up to.
    pub displayed: Option<String>,
    /// The message that this one corrects.
    pub corrects: Option<String>,
    /// The message that this one replies to.
    pub replies_to: Option<String>,
    /// The id of another message, and all of the sender's reactions to it.
    pub reactions: Option<(String, Vec<String>)>,
    /// The message that this one retracts.
    pub retracts: Option<String>,
    /// The URL of an attached file (XEP-0066).
    pub attachment: Option<String>,
    /// The time at which the message was first sent, if its delivery was delayed (XEP-0203).
    pub delayed_at: Option<DateTime>,
    /// Whether a program has sent the message as an [automatic answer](Message::automatic_reply).
    pub is_automatic: bool,
    /// The whole stanza, for other extensions.
    pub stanza: Envelope,
}

/// Builds a message with a random id, an optional body and further children.
fn build_message(
    kind: MessageType,
    to: Jid,
    body: Option<&str>,
    children: impl IntoIterator<Item = Element>,
) -> Envelope {
    let mut message = match body {
        Some(body) => stanza::message(kind, to, body),
        None => Envelope { id: Some(random::id().into()), ..Envelope::new(StanzaType::Message(kind)).with_to(to) },
    };
    for child in children {
        message.append(&child);
    }
    message
}

fn store_hint() -> Element {
    Element::new(ns::HINTS, "store")
}

/// Builds a message that contains only a chat state.
pub fn chat_state(kind: MessageType, to: impl Into<Jid>, state: ChatState) -> Envelope {
    let entry = CHAT_STATE_NAMES.iter().find(|(it, _)| *it == state);
    let element = entry.map(|(_, name)| Element::new(ns::CHAT_STATES, name));
    build_message(kind, to.into(), None, element)
}

/// Builds a message that replaces the body of our earlier message `id`.
pub fn correction(kind: MessageType, to: impl Into<Jid>, id: &str, body: &str) -> Envelope {
    build_message(kind, to.into(), Some(body), [Element::new(ns::CORRECTION, "replace").with("id", id)])
}

/// Builds a message that retracts our earlier message with this [reference](Message::reference).
pub fn retraction(kind: MessageType, to: impl Into<Jid>, reference: &str) -> Envelope {
    let children = [
        Element::new(ns::RETRACTION, "retract").with("id", reference),
        Element::new(FALLBACK_NAMESPACE, "fallback").with("for", ns::RETRACTION),
        store_hint(),
    ];
    build_message(kind, to.into(), Some("/me has retracted a message."), children)
}

/// Builds a message that clients display as the file at `url`.
pub fn attachment(kind: MessageType, to: impl Into<Jid>, url: &str) -> Envelope {
    let link = Element::new(OOB_NAMESPACE, "x").with_child(Element::new(OOB_NAMESPACE, "url").with_text(url));
    build_message(kind, to.into(), Some(url), [link])
}

/// The body, without the range of characters that a reply marks as its quotation of the original (XEP-0428).
fn body_without_quotation(message: &Element) -> Option<String> {
    let body = message.child(ns::CLIENT, "body")?.text();
    let fallback = message
        .children()
        .find(|it| it.is(FALLBACK_NAMESPACE, "fallback") && it.attribute("for") == Some(REPLY_NAMESPACE));
    let offset = |name| fallback?.child(FALLBACK_NAMESPACE, "body")?.attribute(name)?.parse::<usize>().ok();
    // Without a fallback element, the range is empty.
    let quoted = offset("start").unwrap_or(0)..offset("end").unwrap_or(0);
    Some(body.chars().enumerate().filter(|(at, _)| !quoted.contains(at)).map(|(_, character)| character).collect())
}

fn parse_chat_state(message: &Element) -> Option<ChatState> {
    let (state, _) = CHAT_STATE_NAMES.iter().find(|(_, name)| message.child(ns::CHAT_STATES, name).is_some())?;
    Some(*state)
}

/// Returns the id of the message that `message` reacts to, and the reactions.
fn parse_reactions(message: &Element) -> Option<(String, Vec<String>)> {
    let reactions = message.child(ns::REACTIONS, "reactions")?;
    let target_id = reactions.attribute("id")?.to_owned();
    Some((target_id, reactions.children().map(Element::text).collect()))
}

fn parse_attachment_url(message: &Element) -> Option<String> {
    Some(message.child(OOB_NAMESPACE, "x")?.child(OOB_NAMESPACE, "url")?.text())
}

impl Message {
    /// Parses a message. Returns `None` for other stanzas and for error messages.
    pub fn parse(stanza: &Envelope) -> Option<Self> {
        let StanzaType::Message(kind) = stanza.kind else { return None };
        if kind == MessageType::Error {
            return None;
        }
        let from = stanza.from.clone()?;
        let element = stanza.to_element().ok()?;
        let id_of = |namespace, name| element.child(namespace, name)?.attribute("id").map(str::to_owned);
        let id = stanza.id.as_deref().map(str::to_owned);
        let retracts = id_of(ns::RETRACTION, "retract");
        // The body of a retraction is only fallback text.
        let body = if retracts.is_none() { body_without_quotation(&element) } else { None };
        let reference =
            if kind == MessageType::Groupchat { stanza::archive_id(stanza, &from.to_bare()) } else { id.clone() };
        Some(Self {
            reference,
            real_sender: None,
            body,
            subject: element.child(ns::CLIENT, "subject").map(Element::text),
            thread: element.child(ns::CLIENT, "thread").map(Element::text),
            state: parse_chat_state(&element),
            displayed: id_of(ns::MARKERS, "displayed"),
            corrects: id_of(ns::CORRECTION, "replace"),
            replies_to: id_of(REPLY_NAMESPACE, "reply"),
            reactions: parse_reactions(&element),
            attachment: parse_attachment_url(&element),
            delayed_at: element.child(ns::DELAY, "delay").and_then(|it| Some(Delay::parse(it).ok()?.stamp)),
            is_automatic: element.child(AUTOMATIC_REPLY_NAMESPACE, "automatic").is_some(),
            stanza: stanza.clone(),
            from,
            kind,
            id,
            retracts,
        })
    }

    /// The sender's nickname, for a message in a room.
    pub fn nick(&self) -> Option<&str> {
        if self.kind == MessageType::Groupchat { self.from.resource() } else { None }
    }

    /// Builds a message to the sender or the room. It includes the `reference` element if this message has an id to
    /// refer to.
    fn build_response(&self, body: Option<&str>, reference: Element, extra: Option<Element>) -> Envelope {
        let to = if self.kind == MessageType::Groupchat { self.from.to_bare().into() } else { self.from.clone() };
        let reference = self.reference.as_ref().map(|id| reference.with("id", id));
        build_message(self.kind, to, body, reference.into_iter().chain(extra))
    }

    /// Builds a reply to this message (XEP-0461).
    pub fn reply(&self, body: &str) -> Envelope {
        self.build_response(Some(body), Element::new(REPLY_NAMESPACE, "reply").with("to", self.from.as_str()), None)
    }

    /// Builds a reply that is marked as automatic. [`Client::new_messages`] skips such replies, so that two bots cannot
    /// answer each other forever.
    pub fn automatic_reply(&self, body: &str) -> Envelope {
        let mut reply = self.reply(body);
        reply.append(&Element::new(AUTOMATIC_REPLY_NAMESPACE, "automatic"));
        reply
    }

    /// Builds a message that replaces all our reactions to this message. An empty list removes them.
    pub fn react<T: Into<String>>(&self, reactions: impl IntoIterator<Item = T>) -> Envelope {
        let reactions = reactions.into_iter().map(|it| Element::new(ns::REACTIONS, "reaction").with_text(it));
        self.build_response(None, Element::new(ns::REACTIONS, "reactions").with_children(reactions), Some(store_hint()))
    }

    /// Builds a marker that says that the user has read up to this message.
    pub fn displayed_marker(&self) -> Envelope {
        self.build_response(None, Element::new(ns::MARKERS, "displayed"), Some(store_hint()))
    }
}

/// Whether a message is part of a room's history. The `<delay/>` of history names the room (XEP-0045 §7.2.14), whereas
/// that of a new message that has waited on a server names the server's domain or the recipient.
pub(crate) fn is_room_history(stanza: &Envelope) -> bool {
    let recipient = stanza.to.as_ref().map(Jid::bare_str);
    let is_from_room =
        |delay: Delay| !delay.from.is_some_and(|from| from.is_domain() || Some(from.as_str()) == recipient);
    let has_room_stamp = |message: Element| message.children().filter_map(|it| Delay::parse(it).ok()).any(is_from_room);
    stanza.kind == StanzaType::Message(MessageType::Groupchat)
        && stanza.flags.has(Flags::DELAY)
        && stanza.to_element().is_ok_and(has_room_stamp)
}

impl Client {
    /// Subscribes to the messages that a bot should act on, each once: all of [`Client::messages`] except a room's
    /// earlier history, echoes of this client's own messages, and [automatic replies](Message::automatic_reply).
    /// Offline messages count as new, and so do those that a room got while the client was rejoining it.
    pub fn new_messages(&self) -> Subscription<Message> {
        self.unseen_messages(|message| !message.is_automatic)
    }

    /// The messages from others that `filter` selects, each once and without a room's earlier history.
    pub(crate) fn unseen_messages(&self, filter: fn(&Message) -> bool) -> Subscription<Message> {
        let delivered = Mutex::new(RecentKeys::default());
        self.select_messages(move |message, origin| {
            let is_history = !origin.is_after_join && is_room_history(&message.stanza);
            if origin.is_own || is_history || !filter(message) {
                return false;
            }
            // A server delivers a message again if the lost session has not acknowledged it, and a sender may resend
            // one.
            let id = stanza::origin_id(&message.stanza).or_else(|| own_archive_id(&message.stanza));
            id.is_none_or(|id| lock(&delivered).insert((message.from.bare_str(), message.nick(), id, &message.body)))
        })
    }

    /// Subscribes to all incoming messages, including room messages, room history and echoes of our own. Bots should
    /// use [`Client::new_messages`].
    pub fn messages(&self) -> Subscription<Message> {
        self.select_messages(|_, _| true)
    }

    fn select_messages(
        &self,
        filter: impl Fn(&Message, &Origin) -> bool + Send + Sync + 'static,
    ) -> Subscription<Message> {
        let observe = move |stanza: &Envelope, origin: &Origin, subscriber: &SubscriptionSender<Message>| {
            if let Some(message) = Message::parse(stanza).filter(|message| filter(message, origin)) {
                subscriber.push(Message { real_sender: origin.real_sender.clone(), ..message });
            }
        };
        let no_interceptor = None::<fn(IqRequest, &SubscriptionSender<Message>) -> Option<IqRequest>>;
        Subscription::with_origin(self, Some(observe), no_interceptor)
    }
}

/// A message's id in its recipient's archive.
fn own_archive_id(stanza: &Envelope) -> Option<String> {
    stanza::archive_id(stanza, &stanza.to.as_ref()?.to_bare())
}
