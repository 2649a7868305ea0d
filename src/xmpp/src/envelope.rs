//! A stanza in transit (RFC 6120 §8), with its routing attributes as fields and its content as bytes.
//!
//! The stanza's start tag is parsed once, on receipt, and serialized from the fields on the way out. `from` can
//! therefore be stamped, and `to` written for each recipient, without touching the content. [`Envelope::content`] is
//! everything between the start tag and the end tag, as the sender wrote it, already scanned ([`crate::scan`]).
//!
//! The metadata (`flags`, `logged` and `postmark`) stays in the envelope, because these are public fields of a released
//! type. If it moved to a wrapper, an extension that clones or replaces a stanza would lose its deduplication key.

use bytes::Bytes;

use crate::element::{Element, ElementError};
use crate::framing::write_attribute;
use crate::names::named_enum;
use crate::stanza_error::StanzaError;
use crate::{BareJid, Jid, ns};

/// Kind and `type` of a stanza.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum StanzaType {
    /// `<message/>`
    Message(MessageType),
    /// `<presence/>`
    Presence(PresenceType),
    /// `<iq/>`
    Iq(IqType),
}

named_enum! {
    /// The `type` of a message (RFC 6121 §5.2.2). An unknown value counts as `normal`.
    MessageType {
        /// The default; written without attribute.
        Normal = "normal",
        /// One-to-one chat.
        Chat = "chat",
        /// A message in a multi-user chat room.
        Groupchat = "groupchat",
        /// An alert or notification to which no reply is expected.
        Headline = "headline",
        /// An error that answers a message.
        Error = "error",
    }
}

named_enum! {
    /// The `type` of a presence (RFC 6121 §4.7.1). No attribute means available.
    PresenceType {
        /// No attribute: the sender is available. `""` is never written.
        Available = "",
        /// The sender is no longer available.
        Unavailable = "unavailable",
        /// Asks for a subscription.
        Subscribe = "subscribe",
        /// Allows a subscription.
        Subscribed = "subscribed",
        /// Ends a subscription.
        Unsubscribe = "unsubscribe",
        /// Denies or cancels a subscription.
        Unsubscribed = "unsubscribed",
        /// A server asks for presence.
        Probe = "probe",
        /// An error that answers a presence.
        Error = "error",
    }
}

named_enum! {
    /// The `type` of an IQ (RFC 6120 §8.2.3).
    IqType {
        /// A request for information.
        Get = "get",
        /// A request for a change.
        Set = "set",
        /// The response to a successful request.
        Result = "result",
        /// The response to a failed request.
        Error = "error",
    }
}

impl StanzaType {
    /// The element's name.
    pub fn element_name(self) -> &'static str {
        match self {
            StanzaType::Message(_) => "message",
            StanzaType::Presence(_) => "presence",
            StanzaType::Iq(_) => "iq",
        }
    }

    /// The value of the `type` attribute, or `None` if the attribute is omitted.
    pub fn attribute(self) -> Option<&'static str> {
        match self {
            StanzaType::Message(MessageType::Normal) | StanzaType::Presence(PresenceType::Available) => None,
            StanzaType::Message(kind) => Some(kind.name()),
            StanzaType::Presence(kind) => Some(kind.name()),
            StanzaType::Iq(kind) => Some(kind.name()),
        }
    }

    /// Derives the type from an element's name and its `type` attribute. Returns `None` if the element is not a stanza,
    /// or if the `type` is invalid for its kind (RFC 6120 §8.2.3, RFC 6121 §4.7.1). An unknown message type is `normal`
    /// (RFC 6121 §5.2.2).
    pub fn from_names(element: &str, attribute: Option<&str>) -> Option<Self> {
        Some(match element {
            "message" => StanzaType::Message(attribute.and_then(MessageType::from_name).unwrap_or(MessageType::Normal)),
            "presence" => StanzaType::Presence(match attribute {
                None => PresenceType::Available,
                Some("") => return None,
                Some(name) => PresenceType::from_name(name)?,
            }),
            "iq" => StanzaType::Iq(IqType::from_name(attribute?)?),
            _ => return None,
        })
    }

    /// Whether this is of type `error`.
    pub fn is_error(self) -> bool {
        matches!(
            self,
            StanzaType::Message(MessageType::Error)
                | StanzaType::Presence(PresenceType::Error)
                | StanzaType::Iq(IqType::Error)
        )
    }

    /// Whether a stanza of this type may be answered with an error: errors and results never are (RFC 6120 §8.3.1).
    pub fn may_be_answered(self) -> bool {
        !self.is_error() && self != StanzaType::Iq(IqType::Result)
    }

    fn to_error(self) -> Self {
        match self {
            StanzaType::Message(_) => StanzaType::Message(MessageType::Error),
            StanzaType::Presence(_) => StanzaType::Presence(PresenceType::Error),
            StanzaType::Iq(_) => StanzaType::Iq(IqType::Error),
        }
    }
}

/// Records which children the scanner found in a stanza, so that later stages need not parse it again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Flags(pub u32);

impl Flags {
    /// A `<body/>` in the content namespace.
    pub const BODY: Flags = Flags(1);
    /// A `<thread/>` in the content namespace.
    pub const THREAD: Flags = Flags(1 << 1);
    /// A `<subject/>` in the content namespace.
    pub const SUBJECT: Flags = Flags(1 << 2);
    /// XEP-0334 `<store/>`.
    pub const STORE: Flags = Flags(1 << 3);
    /// XEP-0334 `<no-store/>`.
    pub const NO_STORE: Flags = Flags(1 << 4);
    /// XEP-0334 `<no-permanent-store/>`.
    pub const NO_PERMANENT_STORE: Flags = Flags(1 << 5);
    /// XEP-0334 `<no-copy/>`.
    pub const NO_COPY: Flags = Flags(1 << 6);
    /// XEP-0085: a chat state.
    pub const CHAT_STATE: Flags = Flags(1 << 7);
    /// XEP-0184: a receipt or a request for one.
    pub const RECEIPT: Flags = Flags(1 << 8);
    /// XEP-0333: a chat marker.
    pub const MARKER: Flags = Flags(1 << 9);
    /// XEP-0280 `<private/>`.
    pub const PRIVATE: Flags = Flags(1 << 10);
    /// XEP-0203: a delay stamp.
    pub const DELAY: Flags = Flags(1 << 11);
    /// A child element that is outside the content namespace and in none of the namespaces that the preceding flags
    /// cover.
    pub const OTHER: Flags = Flags(1 << 12);
    /// A child that only a server may assert, regardless of who added it. See [`Envelope::strip_server_asserted`].
    pub const SERVER_ASSERTED: Flags = Flags(1 << 13);
    /// XEP-0359 `<origin-id/>`.
    pub const ORIGIN_ID: Flags = Flags(1 << 14);
    /// A child with a user-visible effect even without a `<body/>`: encrypted content (XEP-0373, 0380, 0384), a
    /// correction (0308), a retraction (0424), reactions (0444) or a direct invitation (0249).
    pub const VISIBLE_CONTENT: Flags = Flags(1 << 15);
    /// XEP-0045: a `muc#user` child, which a room or its occupants send to a user.
    pub const MUC_USER: Flags = Flags(1 << 16);
    /// An earlier leader of the recipient's shard may have delivered the stanza, so sessions that already have it are
    /// skipped ([`Envelope::logged`]). Set by servers, never by the scanner.
    pub const MAYBE_DELIVERED: Flags = Flags(1 << 17);
    /// A copy for one session (a carbon, a page of an archive, a room's subject for a joining occupant). It can be
    /// dropped if that session has ended. Set by servers, never by the scanner.
    pub const SESSION_COPY: Flags = Flags(1 << 18);
    /// An earlier shard leader may have stored the change that this stanza requests without sending the resulting
    /// notifications, so they must be sent even if nothing changes now. Set by servers, never by the scanner.
    pub const MAYBE_APPLIED: Flags = Flags(1 << 19);
    /// Part of a room's response to a join (XEP-0045 §7.1). A client waits for the whole response, in order, so
    /// duplicate or late delivery is preferred to partial delivery. Set by servers, never by the scanner.
    pub const JOIN_RESPONSE: Flags = Flags(1 << 20);
    /// The message was delayed at a partitioned leader, and newer messages from its sender may have arrived since, so
    /// it is too late to deliver it. Set by servers, never by the scanner.
    pub const REORDERED: Flags = Flags(1 << 21);
    /// Part of a burst that the client cannot be expected to read at once, such as a large group's presence. Set by
    /// servers.
    pub const BULK: Flags = Flags(1 << 22);
    /// The `to` attribute is written as the recipient's bare JID. Set by servers on a stanza without `to`.
    pub const TO_BARE: Flags = Flags(1 << 23);
    /// A request that each recipient's account processes, even if it has no session. Set by servers on a stanza without
    /// `to`.
    pub const TO_ACCOUNTS: Flags = Flags(1 << 24);
    /// A broadcast to all online accounts of a domain. Its recipient list is the domain, followed by the accounts to
    /// leave out.
    pub const TO_DOMAIN: Flags = Flags(1 << 25);
    /// A notification from a service entity, such as a room, to its subscribers. Servers route and filter it as the
    /// `groupchat` message that it wraps, and never answer it. It is written without a type, from the entity's bare
    /// JID. Set by servers, never by the scanner.
    pub const FEED: Flags = Flags(1 << 26);

    /// Whether a message carries a chat state and no other significant content.
    pub fn is_chat_state_alone(self) -> bool {
        const SIGNIFICANT_CONTENT: [Flags; 6] =
            [Flags::BODY, Flags::SUBJECT, Flags::RECEIPT, Flags::MARKER, Flags::OTHER, Flags::STORE];
        self.has(Flags::CHAT_STATE) && !SIGNIFICANT_CONTENT.into_iter().any(|flag| self.has(flag))
    }

    /// Whether all of `flags` are set.
    pub fn has(self, flags: Flags) -> bool {
        self.0 & flags.0 == flags.0
    }

    /// Returns these flags with `flags` cleared.
    #[must_use]
    pub fn without(self, flags: Flags) -> Flags {
        Flags(self.0 & !flags.0)
    }

    /// Sets `flags`.
    pub fn set(&mut self, flags: Flags) {
        self.0 |= flags.0;
    }
}

impl std::ops::BitOr for Flags {
    type Output = Flags;
    fn bitor(self, other: Flags) -> Flags {
        Flags(self.0 | other.0)
    }
}

/// Namespace and name of an element.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Name {
    /// The namespace's URI.
    pub namespace: Box<str>,
    /// The local name.
    pub name: Box<str>,
}

impl Name {
    /// Creates a name from a namespace URI and a local name.
    pub fn new(namespace: &str, name: &str) -> Self {
        Self { namespace: namespace.into(), name: name.into() }
    }

    /// Whether the namespace and the local name equal the given ones.
    pub fn is(&self, namespace: &str, name: &str) -> bool {
        *self.namespace == *namespace && *self.name == *name
    }
}

/// The deduplication key of a message or a request, assigned where it entered the cluster. It identifies the stanza
/// everywhere, even if the stanza is not stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct DedupKey {
    /// A number that uniquely identifies the sending session.
    pub sender: u64,
    /// The stanza's position among all that the session has sent, from 1. 0 means that the stanza has no deduplication
    /// key.
    pub sequence: u64,
    /// A hash of the sender's origin id (XEP-0359), which stays the same when the stanza is resent in another session.
    /// 0 if there is none.
    pub origin: u64,
}

impl DedupKey {
    /// Whether both keys identify the same message.
    pub fn matches(self, other: Self) -> bool {
        let has_same_position = self.sender == other.sender && self.sequence == other.sequence;
        let has_same_origin_id = self.origin != 0 && self.origin == other.origin;
        has_same_position || has_same_origin_id
    }
}

/// A stanza in transit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// The stanza's kind (message, presence or IQ) and its `type` attribute.
    pub kind: StanzaType,
    /// The sender. Always present inside a server, because it is set when the stanza is received (RFC 6120 §8.1.2.1).
    pub from: Option<Jid>,
    /// The recipient; `None` addresses the sender's own account (RFC 6120 §10.3).
    pub to: Option<Jid>,
    /// The attribute `id`, unescaped.
    pub id: Option<Box<str>>,
    /// The attribute `xml:lang`, unescaped. Defaults to the stream's language (RFC 6120 §8.1.5).
    pub lang: Option<Box<str>>,
    /// The name of an IQ's only child. For other kinds, the name of the first child in a foreign namespace.
    pub payload: Option<Name>,
    /// The children that the scanner found, and markers set by servers.
    pub flags: Flags,
    /// The stanza's id in the message store of the receiving session's account or, for `groupchat`, of its room. 0 if
    /// it is not stored. Ids only grow and entries arrive in order, so the highest id identifies all entries that a
    /// session has received from a store.
    pub logged: u64,
    /// The encoded [`Postmark`](crate::postmark::Postmark), usually a deduplication key. Set by servers, never by the
    /// scanner.
    pub postmark: DedupKey,
    /// Other attributes of the start tag as written, each with a space before it: prefix declarations that the content
    /// needs, attributes in foreign namespaces. Mostly empty.
    pub attributes: Bytes,
    /// The bytes between the start tag and the end tag. Their default namespace is the stanza's.
    pub content: Bytes,
}

impl Envelope {
    /// A stanza without addresses and content.
    pub fn new(kind: StanzaType) -> Self {
        Self {
            kind,
            from: None,
            to: None,
            id: None,
            lang: None,
            payload: None,
            flags: Flags::default(),
            logged: 0,
            postmark: DedupKey::default(),
            attributes: Bytes::new(),
            content: Bytes::new(),
        }
    }

    /// An IQ with `payload` as its only child, or none (an empty result).
    pub fn iq(kind: IqType, id: &str, payload: Option<&Element>) -> Self {
        let mut envelope = Self::new(StanzaType::Iq(kind));
        envelope.id = Some(id.into());
        if let Some(payload) = payload {
            envelope.payload = Some(Name::new(payload.namespace(), payload.name()));
            envelope.content = payload.to_bytes(ns::CLIENT);
        }
        envelope
    }

    /// Replaces the recipient.
    #[must_use]
    pub fn with_to(mut self, to: impl Into<Jid>) -> Self {
        self.to = Some(to.into());
        self
    }

    /// Replaces the sender.
    #[must_use]
    pub fn with_from(mut self, from: impl Into<Jid>) -> Self {
        self.from = Some(from.into());
        self
    }

    /// The id of the message's entry in a message store, or 0 if it is not stored. The field is `logged`.
    pub fn stored_id(&self) -> u64 {
        self.logged
    }

    /// Sets the id of the message's entry in a message store.
    pub fn set_stored_id(&mut self, id: u64) {
        self.logged = id;
    }

    /// The key that identifies retransmissions of this stanza. The field is `postmark`.
    pub fn dedup_key(&self) -> DedupKey {
        self.postmark
    }

    /// Sets the key that identifies retransmissions of this stanza.
    pub fn set_dedup_key(&mut self, key: DedupKey) {
        self.postmark = key;
    }

    /// Sets [`DedupKey::origin`] in the deduplication key.
    pub fn set_dedup_origin(&mut self, origin: u64) {
        self.postmark.origin = origin;
    }

    /// The deduplication key of a message that is not stored, if it has one. A [copy](Flags::SESSION_COPY) gets a
    /// different key from the original.
    pub fn unstored_dedup_key(&self) -> Option<DedupKey> {
        let DedupKey { sender, sequence, origin } = self.postmark;
        if self.logged != 0 || sequence == 0 {
            return None;
        }
        if self.flags.has(Flags::SESSION_COPY) {
            // Invert the sender and negate the origin, so that a session can receive both the copy and the original.
            // Negation keeps an origin of 0, which means that there is no origin id.
            return Some(DedupKey { sender: !sender, sequence, origin: origin.wrapping_neg() });
        }
        Some(self.postmark)
    }

    /// Whether a retransmission of the stanza can be deduplicated for a session that already has it.
    pub fn can_be_deduplicated(&self) -> bool {
        self.logged > 0 || self.postmark.sequence > 0
    }

    /// Whether the stanza reports its sender's current state and is superseded by the next of its kind: presence or a
    /// chat state.
    pub fn is_ephemeral(&self) -> bool {
        match self.kind {
            StanzaType::Presence(kind) => matches!(kind, PresenceType::Available | PresenceType::Unavailable),
            StanzaType::Message(kind) => kind != MessageType::Error && self.flags.is_chat_state_alone(),
            StanzaType::Iq(_) => false,
        }
    }

    /// The account that the sender belongs to.
    pub fn sender_bare_jid(&self) -> Option<BareJid> {
        self.from.as_ref().map(Jid::to_bare)
    }

    /// Builds the result that answers this IQ, with `payload` as its child.
    pub fn result(&self, payload: Option<&Element>) -> Self {
        let mut answer = Self::iq(IqType::Result, self.id.as_deref().unwrap_or_default(), payload);
        answer.from = self.to.clone();
        answer.to = self.from.clone();
        answer
    }

    /// The error that answers this stanza (RFC 6120 §8.3.1). It includes the offending content if that is small enough.
    /// Returns `None` for errors and results, which are never answered.
    pub fn error(&self, error: &StanzaError) -> Option<Self> {
        /// Content above this size is left out of the error.
        const ERROR_ECHO_BYTES_MAX: usize = 4096;
        if !self.kind.may_be_answered() || self.flags.has(Flags::FEED) {
            return None;
        }
        let mut content = Vec::new();
        let mut answer = Self::new(self.kind.to_error());
        if self.content.len() + self.attributes.len() <= ERROR_ECHO_BYTES_MAX {
            content.extend_from_slice(&self.content);
            answer.attributes = self.attributes.clone();
            answer.payload = self.payload.clone();
            // These flags describe the delivery of the original stanza, and do not apply to its error.
            let delivery_flags = Flags::MAYBE_DELIVERED | Flags::SESSION_COPY | Flags::JOIN_RESPONSE | Flags::REORDERED;
            answer.flags = self.flags.without(delivery_flags);
        }
        error.write(&mut content);
        answer.content = content.into();
        answer.id = self.id.clone();
        answer.from = self.to.clone();
        answer.to = self.from.clone();
        Some(answer)
    }

    /// Like [`Envelope::error`], with an application-specific condition (RFC 6120 §8.3.4).
    pub fn error_with(&self, error: &StanzaError, condition: &Element) -> Option<Self> {
        const ERROR_END_TAG: &[u8] = b"</error>";
        let mut answer = self.error(error)?;
        // The condition goes inside `<error/>`, which ends the content.
        let before_end_tag = answer.content.strip_suffix(ERROR_END_TAG)?;
        let content = [before_end_tag, &condition.to_bytes(ns::CLIENT), ERROR_END_TAG].concat();
        answer.content = content.into();
        Some(answer)
    }

    /// Appends the stanza as XML, addressed to `to` (or to [`Envelope::to`] where `None`). The default namespace is
    /// inherited from the stream's header.
    pub fn write(&self, out: &mut Vec<u8>, to: Option<&str>) {
        self.write_xml(out, to, None);
    }

    /// Appends the stanza as standalone XML, with its namespace declared. Used for storage and for payloads that carry
    /// whole stanzas.
    pub fn write_standalone(&self, out: &mut Vec<u8>) {
        self.write_xml(out, None, Some(ns::CLIENT));
    }

    /// Appends the stanza as XML, and declares `namespace` as its default namespace if that is given.
    fn write_xml(&self, out: &mut Vec<u8>, to: Option<&str>, namespace: Option<&str>) {
        // Allocate once instead of growing repeatedly.
        out.reserve(self.estimated_size());
        let element = self.kind.element_name().as_bytes();
        out.push(b'<');
        out.extend_from_slice(element);
        if let Some(namespace) = namespace {
            write_attribute("xmlns", namespace, out);
        }
        self.write_routing_attributes(out, to);
        out.extend_from_slice(&self.attributes);
        if self.content.is_empty() {
            out.extend_from_slice(b"/>");
            return;
        }
        out.push(b'>');
        out.extend_from_slice(&self.content);
        out.extend_from_slice(b"</");
        out.extend_from_slice(element);
        out.push(b'>');
    }

    /// Appends the attributes that the envelope holds as fields. `to` replaces [`Envelope::to`] if it is given.
    fn write_routing_attributes(&self, out: &mut Vec<u8>, to: Option<&str>) {
        let is_feed = self.flags.has(Flags::FEED);
        if let Some(from) = &self.from {
            let address = if is_feed { from.bare_str() } else { from.as_str() };
            write_attribute("from", address, out);
        }
        if let Some(to) = to.or(self.to.as_ref().map(Jid::as_str)) {
            let address = if self.flags.has(Flags::TO_BARE) { without_resource(to) } else { to };
            write_attribute("to", address, out);
        }
        if !is_feed && let Some(kind) = self.kind.attribute() {
            write_attribute("type", kind, out);
        }
        if let Some(id) = &self.id {
            write_attribute("id", id, out);
        }
        if let Some(lang) = &self.lang {
            write_attribute("xml:lang", lang, out);
        }
    }

    /// Parses the stanza into a tree, for modules that need more than the fields.
    ///
    /// # Errors
    /// Only for bytes that the scanner has not accepted.
    pub fn to_element(&self) -> Result<Element, ElementError> {
        let mut bytes = Vec::with_capacity(self.content.len() + 256);
        self.write_standalone(&mut bytes);
        Element::parse(&bytes)
    }

    /// The defined condition of an error stanza (RFC 6120 §8.3.3). `None` for other stanzas, and if there is no
    /// `<error/>` child.
    pub fn error_condition(&self) -> Option<crate::stanza_error::Condition> {
        if !self.kind.is_error() {
            return None;
        }
        let stanza = self.to_element().ok()?;
        Some(StanzaError::from_element(stanza.child(ns::CLIENT, "error")?).condition)
    }

    /// The child that [`Envelope::payload`] names, as a tree.
    ///
    /// # Errors
    /// As [`Envelope::to_element`].
    pub fn payload_element(&self) -> Result<Option<Element>, ElementError> {
        let Some(name) = &self.payload else { return Ok(None) };
        Ok(self.to_element()?.take_child(&name.namespace, &name.name))
    }

    /// Appends `child` to the content.
    pub fn append(&mut self, child: &Element) {
        let mut content = Vec::with_capacity(self.content.len() + 128);
        content.extend_from_slice(&self.content);
        child.write(&mut content, ns::CLIENT);
        // Converting a vector with spare capacity to `Bytes` would take an extra allocation.
        self.content = content.into_boxed_slice().into();
    }

    /// The stanza's id in the message store of the receiving session's account. 0 if it is not stored, or is stored by
    /// a room.
    pub fn account_stored_id(&self) -> u64 {
        if self.kind == StanzaType::Message(MessageType::Groupchat) { 0 } else { self.logged }
    }

    /// The serialized size of the content, attributes, id and language: all parts that the sender controls, except the
    /// addresses.
    pub fn content_size(&self) -> usize {
        self.content.len()
            + self.attributes.len()
            + escaped_size(self.id.as_deref())
            + escaped_size(self.lang.as_deref())
    }

    /// The stanza's approximate size in bytes, including addresses and overhead, as counted against queue limits.
    pub fn estimated_size(&self) -> usize {
        const OVERHEAD_BYTES: usize = 256;
        let address = |jid: &Option<Jid>| jid.as_ref().map_or(0, |jid| jid.as_str().len());
        let payload = self.payload.as_ref().map_or(0, |name| name.namespace.len() + name.name.len());
        self.content_size() + address(&self.from) + address(&self.to) + payload + OVERHEAD_BYTES
    }
}

/// The bare JID in a JID's text.
fn without_resource(jid: &str) -> &str {
    jid.split_once('/').map_or(jid, |(bare, _resource)| bare)
}

/// An attribute value's size after escaping, where each escaped character takes up to 6 bytes. Short values are counted
/// unescaped.
fn escaped_size(value: Option<&str>) -> usize {
    const ESCAPE_SCAN_BYTES_MIN: usize = 128;
    /// The longest escape, such as `&quot;`, is this much longer than the character that it replaces.
    const ESCAPE_EXTRA_BYTES_MAX: usize = 5;
    let value = value.unwrap_or_default();
    if value.len() < ESCAPE_SCAN_BYTES_MIN {
        return value.len();
    }
    let is_escaped = |byte: &u8| *byte < b' ' || b"&<>'\"".contains(byte);
    let escaped_count = value.bytes().filter(is_escaped).count();
    value.len() + ESCAPE_EXTRA_BYTES_MAX * escaped_count
}

/// The former name of [`DedupKey`].
#[deprecated(note = "renamed to `DedupKey`")]
pub type Postmark = DedupKey;
