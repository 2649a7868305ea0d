//! Builds the stanza for a request, and checks it as a connection manager checks a client's.

use serde_json::Value;
use vesta_engine::retraction::{FASTENING_NAMESPACE, is_retraction_namespace};
use vesta_engine::submission;
use vesta_management::CommandContext;
use vesta_management::coded::Result;
use vesta_xmpp::payload::stanza_id::OriginId;
use vesta_xmpp::scan::{Item, Limits, Scanner};
use vesta_xmpp::{BareJid, Element, Envelope, Flags, MessageType, StanzaType, ns};

use crate::destruction::{Act, Denial, Guard};

const STREAM_HEADER: &str = "<stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'>";

/// The namespaces whose elements only the server adds. Clients trust a pubsub event from a bare JID, which this message
/// comes from.
const RESERVED_NAMESPACES: [&str; 8] = [
    ns::STANZA_ID,
    ns::DELAY,
    ns::OCCUPANT_ID,
    ns::ARCHIVE,
    ns::CARBONS,
    ns::MUC_USER,
    ns::PUBSUB_EVENT,
    "urn:xmpp:inbox:1",
];

const CUSTOM_DATA_DEPTH_MAX: u32 = 32;

/// A message as a request describes it.
pub(super) struct Draft {
    pub(super) kind: MessageType,
    pub(super) from: BareJid,
    pub(super) to: BareJid,
    pub(super) nick: Option<String>,
    pub(super) body: String,
    pub(super) payload: String,
    /// The elements for the request's other fields.
    pub(super) elements: Vec<Element>,
}

impl Draft {
    pub(super) fn new(kind: MessageType, from: BareJid, to: BareJid) -> Self {
        Self { kind, from, to, nick: None, body: String::new(), payload: String::new(), elements: Vec::new() }
    }

    /// Validates the draft, and builds its stanza with this id.
    pub(super) fn to_message(&self, id: &str, call: &CommandContext) -> Result<Envelope> {
        let payload = parse_payload(&self.payload).map_err(|error| error.at("payload"))?;
        if payload.children().any(removes_message) {
            self.check_may_retract(call).map_err(|error| error.at("payload"))?;
        }
        // A `<replace/>` element only refers to the corrected message, so it is not content.
        let has_content = !self.body.is_empty()
            || payload.children().next().is_some()
            || self.elements.iter().any(|it| it.namespace() != ns::CORRECTION);
        if !has_content {
            return Err(invalid!(
                "message-content-missing",
                "a message needs a body or a payload, or custom or file_url"
            )
            .at("body"));
        }
        let mut message =
            Envelope::new(StanzaType::Message(self.kind)).with_from(self.from.clone()).with_to(self.to.clone());
        message.id = Some(id.into());
        if !self.body.is_empty() {
            message.append(&Element::new(ns::CLIENT, "body").with_text(&self.body));
        }
        if let Some(nick) = &self.nick {
            message.append(&self.nick_element(nick)?);
        }
        for element in &self.elements {
            message.append(element);
        }
        message.append(&OriginId { id: id.into() }.to_element());
        message.content = [&message.content[..], trimmed(&self.payload).as_bytes()].concat().into();
        let mut scanned = scan(&submission::to_text(&message), call.engine().limits().client_stanza_bytes_max)?;
        add_store_hint_if_needed(&mut scanned);
        Ok(scanned)
    }

    fn check_may_retract(&self, call: &CommandContext) -> Result<()> {
        match Guard::for_caller(call, &self.from).may_destroy(Act::Retract) {
            // Each archive decides for itself whether its tombstone keeps the content.
            Ok(_) | Err(Denial::MessagesKept) => Ok(()),
            Err(denial) => Err(denial.into()),
        }
    }

    /// The element that tells the room the sender's nickname. A nickname must be valid as the resource of a JID.
    fn nick_element(&self, nick: &str) -> Result<Element> {
        let occupant = if nick.trim().is_empty() { None } else { self.to.with_resource(nick).ok() };
        let occupant = occupant.ok_or_else(|| invalid!("nick-invalid", "nick is not a valid nickname").at("nick"))?;
        Ok(Element::new(submission::NAMESPACE, "nick").with_text(occupant.resource()))
    }
}

/// Whether an element of a payload makes archives or clients remove a message. The older forms of retraction and
/// moderation are inside an `<apply-to/>`.
fn removes_message(element: &Element) -> bool {
    let is_retraction = |it: &Element| is_retraction_namespace(it.namespace());
    is_retraction(element) || (element.namespace() == FASTENING_NAMESPACE && element.children().any(is_retraction))
}

/// No archive would keep a message with only an unknown payload, so such a message gets the hint `<store/>`.
fn add_store_hint_if_needed(message: &mut Envelope) {
    let known_content = [
        Flags::BODY,
        Flags::STORE,
        Flags::NO_STORE,
        Flags::NO_PERMANENT_STORE,
        Flags::CHAT_STATE,
        Flags::RECEIPT,
        Flags::MARKER,
    ];
    if !known_content.into_iter().any(|flag| message.flags.has(flag)) {
        message.append(&Element::new(ns::HINTS, "store"));
        message.flags.set(Flags::STORE);
    }
}

/// Whether a value can be part of a command's output. Parsers limit the depth, and an object with `$notice` would be
/// rendered as text.
pub(super) fn is_custom_data(value: &Value) -> bool {
    fn fits(value: &Value, depth: u32) -> bool {
        match value {
            Value::Array(items) => depth > 0 && items.iter().all(|it| fits(it, depth - 1)),
            Value::Object(fields) => {
                depth > 0 && fields.iter().all(|(key, it)| key != "$notice" && fits(it, depth - 1))
            }
            _ => true,
        }
    }
    (value.is_object() || value.is_array()) && fits(value, CUSTOM_DATA_DEPTH_MAX)
}

/// A payload without the byte order mark and the XML declaration that a file or a serializer may add.
fn trimmed(payload: &str) -> &str {
    let text = payload.trim_start_matches('\u{feff}').trim();
    text.strip_prefix("<?xml ").and_then(|rest| rest.split_once("?>")).map_or(text, |(_, rest)| rest.trim())
}

/// Returns a message element whose children are the payload's elements.
fn parse_payload(payload: &str) -> Result<Element> {
    // The parser's own error may quote the payload, which must not reach the audit log.
    let malformed = || {
        invalid!("payload-malformed", "payload must be well-formed XML elements, without comments or text between them")
    };
    let message =
        Envelope::read_standalone(format!("<message xmlns='jabber:client'>{}</message>", trimmed(payload)).as_bytes());
    let message = message.ok().and_then(|it| it.to_element().ok()).ok_or_else(malformed)?;
    if !message.text().trim().is_empty() {
        return Err(malformed());
    }
    check_namespaces(&message)?;
    Ok(message)
}

/// Checks that each child has a namespace of its own, and none that is reserved for the server. Only `<thread/>` may
/// have the stanza's namespace.
fn check_namespaces(message: &Element) -> Result<()> {
    for child in message.children() {
        let namespace = child.namespace();
        let name = child.name();
        if RESERVED_NAMESPACES.contains(&namespace) || namespace.starts_with("urn:vesta:") {
            return Err(invalid!(
                "payload-reserved",
                "payload must not contain <{name}/> of {namespace}, which only the server adds",
                name,
                namespace
            ));
        }
        let lacks_own_namespace = ["", ns::CLIENT, "jabber:server", "jabber:component:accept"].contains(&namespace);
        if lacks_own_namespace && !child.is(ns::CLIENT, "thread") {
            return Err(invalid!(
                "payload-namespace-missing",
                "payload's <{name}/> needs a namespace of its own, such as xmlns='urn:example:app'",
                name
            ));
        }
    }
    Ok(())
}

/// Reads a message with the limits of a client's stream.
fn scan(message: &str, limit: usize) -> Result<Envelope> {
    let count = message.len();
    if count > limit {
        let error =
            invalid!("message-too-large", "the message has {count} bytes, and limits.stanza is {limit}", count, limit);
        return Err(error);
    }
    let mut scanner = Scanner::new(Limits { stanza_bytes: limit, ..Limits::AUTHENTICATED });
    // The scanner reads a stream, so it gets a stream header before the message.
    match scanner.next(&mut STREAM_HEADER.as_bytes()).and_then(|_| scanner.next(&mut message.as_bytes())) {
        Ok(Some(Item::Stanza(message))) => Ok(message),
        Ok(_) => Err(invalid!("message-not-stanza", "the message is not a valid stanza")),
        Err(cause) => Err(invalid!("message-malformed", "the message is not a valid stanza: {cause}", cause)),
    }
}
