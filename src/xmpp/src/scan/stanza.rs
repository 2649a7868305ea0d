//! Turns a well-formed first-level element into an [`Envelope`], or into the stanza error that answers it.

use std::borrow::Cow;

use bytes::Bytes;

use super::asserted::is_server_asserted;
use super::characters::as_text;
use super::scope::Scope;
use super::stream::{ContentNamespace, Stream};
use super::tag::{Span, Tag};
use super::{Item, RejectedStanza, ScanError};
use crate::envelope::{Flags, IqType, Name, PresenceType, StanzaType};
use crate::stanza_error::{Condition, StanzaError};
use crate::{Envelope, Jid, escape_into, ns};

/// No namespace that sets a specific flag is longer than this.
const KNOWN_NAMESPACE_BYTES_MAX: usize = 128;

/// The three kinds of stanza.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Message,
    Presence,
    Iq,
}

impl Kind {
    pub(super) fn from_name(name: &[u8]) -> Option<Self> {
        Some(match name {
            b"message" => Kind::Message,
            b"presence" => Kind::Presence,
            b"iq" => Kind::Iq,
            _ => return None,
        })
    }

    fn name(self) -> &'static str {
        match self {
            Kind::Message => "message",
            Kind::Presence => "presence",
            Kind::Iq => "iq",
        }
    }

    /// The type to assume for the error reply when the stanza's own type is invalid.
    fn fallback_type(self) -> StanzaType {
        match self {
            Kind::Message => StanzaType::Message(crate::MessageType::Normal),
            Kind::Presence => StanzaType::Presence(PresenceType::Available),
            Kind::Iq => StanzaType::Iq(IqType::Get),
        }
    }
}

/// The facts collected about a stanza while its children are scanned.
#[derive(Debug)]
pub(super) struct StanzaSummary {
    kind: Kind,
    content_namespace: ContentNamespace,
    flags: Flags,
    /// The name of the first child that counts as a payload.
    payload_name: Option<Name>,
    child_count: usize,
}

impl StanzaSummary {
    pub(super) fn new(kind: Kind, content_namespace: ContentNamespace) -> Self {
        Self { kind, content_namespace, flags: Flags::default(), payload_name: None, child_count: 0 }
    }

    /// Records a child of the stanza.
    pub(super) fn record_child(&mut self, namespace: &[u8], tag: &Tag, bytes: &[u8]) -> Result<(), ScanError> {
        let name = tag.name.local(bytes);
        let is_content_namespace = namespace == self.content_namespace.namespace().as_bytes();
        self.child_count += 1;
        // A child in the stanza's own namespace, such as a message's body.
        if is_content_namespace && self.kind != Kind::Iq {
            self.flags.set(core_child_flags(name));
            return Ok(());
        }
        // Many children can share one long namespace, so avoid validating it for each. No known namespace is this long.
        if namespace.len() > KNOWN_NAMESPACE_BYTES_MAX && self.payload_name.is_some() {
            self.flags.set(Flags::OTHER);
            return Ok(());
        }
        let namespace = as_text(namespace)?;
        // An IQ's payload, in any namespace, selects its handler (RFC 6120 §8.2.3). An `<error/>` is not a payload.
        let is_payload = !(is_content_namespace && name == b"error");
        if is_payload && self.payload_name.is_none() {
            self.payload_name = Some(Name::new(namespace, as_text(name)?));
        }
        let child_flags =
            if is_content_namespace { core_child_flags(name) } else { extension_child_flags(namespace, name) };
        self.flags.set(child_flags);
        // The scanner does not know the server's addresses, so it assumes that every address is the server's.
        if self.kind != Kind::Iq && is_server_asserted(namespace, tag, bytes, |_| true) {
            self.flags.set(Flags::SERVER_ASSERTED);
        }
        Ok(())
    }

    /// Whether an IQ to the client's own server is accepted without an id. iksemel binds its resource without one, and
    /// XMPP4R asks for its roster so. These requests are never routed, so no other entity sees them.
    fn may_lack_id(&self) -> bool {
        let Some(payload) = &self.payload_name else { return false };
        let is_from_client = self.content_namespace == ContentNamespace::Client;
        is_from_client && matches!(&*payload.namespace, ns::BIND | ns::SESSION | ns::ROSTER)
    }

    /// Builds the envelope of a stanza with this start tag and content, or its rejection.
    pub(super) fn finish(
        self,
        root: &Tag,
        content: Span,
        bytes: &[u8],
        scope: &Scope,
        stream: &Stream,
    ) -> Result<Item, ScanError> {
        let fields = StanzaAttributes::read(root, bytes)?;
        let to = match parse_address("to", fields.to.as_deref()) {
            Ok(to) => to,
            Err(error) => return Ok(self.reject(fields, None, error)),
        };
        let from = match parse_address("from", fields.from.as_deref()) {
            Ok(from) => from,
            Err(error) => return Ok(self.reject(fields, to, error)),
        };
        let kind = match self.check_type(&fields) {
            Ok(kind) => kind,
            Err(error) => return Ok(self.reject(fields, to, error)),
        };
        Ok(Item::Stanza(Envelope {
            kind,
            from,
            to,
            id: fields.id.map(Into::into),
            lang: fields.lang.map(Into::into).or_else(|| stream.lang.clone()),
            payload: self.payload_name,
            flags: self.flags,
            logged: 0,
            postmark: Default::default(),
            attributes: other_attributes(root, bytes, scope, stream),
            content: Bytes::copy_from_slice(content.slice(bytes)),
        }))
    }

    /// Returns the stanza's type, if it is valid and an IQ follows the rules of RFC 6120 §8.2.3.
    fn check_type(&self, fields: &StanzaAttributes<'_>) -> Result<StanzaType, StanzaError> {
        let Some(kind) = StanzaType::from_names(self.kind.name(), fields.kind.as_deref()) else {
            return Err(bad_request("invalid stanza type"));
        };
        if let StanzaType::Iq(iq_type) = kind {
            if fields.id.is_none() && (fields.to.is_some() || !self.may_lack_id()) {
                return Err(bad_request("an IQ needs an id"));
            }
            if matches!(iq_type, IqType::Get | IqType::Set) && self.child_count != 1 {
                return Err(bad_request("an IQ get or set must have exactly one child"));
            }
        }
        Ok(kind)
    }

    /// Builds the item for an invalid stanza. `to` is its recipient, if that address is valid.
    fn reject(&self, fields: StanzaAttributes<'_>, to: Option<Jid>, error: StanzaError) -> Item {
        let stated_type = StanzaType::from_names(self.kind.name(), fields.kind.as_deref());
        let kind = stated_type.unwrap_or(self.kind.fallback_type());
        Item::Rejected(RejectedStanza { kind, id: fields.id.map(Into::into), to, error })
    }
}

/// Parses the value of the address attribute `name`, if the stanza has that attribute.
fn parse_address(name: &str, value: Option<&str>) -> Result<Option<Jid>, StanzaError> {
    let Some(value) = value else { return Ok(None) };
    match Jid::parse(value) {
        Ok(address) => Ok(Some(address)),
        Err(error) => Err(StanzaError::new(Condition::JidMalformed).with_text(format!("{name}: {error}"))),
    }
}

fn bad_request(text: &str) -> StanzaError {
    StanzaError::new(Condition::BadRequest).with_text(text)
}

/// The attributes that become fields of the envelope.
#[derive(Default)]
struct StanzaAttributes<'a> {
    to: Option<Cow<'a, str>>,
    from: Option<Cow<'a, str>>,
    id: Option<Cow<'a, str>>,
    kind: Option<Cow<'a, str>>,
    lang: Option<Cow<'a, str>>,
}

impl<'a> StanzaAttributes<'a> {
    fn read(tag: &Tag, bytes: &'a [u8]) -> Result<Self, ScanError> {
        let mut fields = Self::default();
        for attribute in &tag.attributes {
            let field = match attribute.name.span.slice(bytes) {
                b"to" => &mut fields.to,
                b"from" => &mut fields.from,
                b"id" => &mut fields.id,
                b"type" => &mut fields.kind,
                b"xml:lang" => &mut fields.lang,
                _ => continue,
            };
            *field = Some(attribute.unescaped(bytes)?);
        }
        Ok(fields)
    }
}

/// The attributes that do not become fields of the envelope, as written. They are followed by a declaration for each
/// prefix that the stanza uses but only the stream header declares.
fn other_attributes(tag: &Tag, bytes: &[u8], scope: &Scope, stream: &Stream) -> Bytes {
    let mut others = Vec::new();
    for attribute in &tag.attributes {
        let name = attribute.name.span.slice(bytes);
        if !matches!(name, b"to" | b"from" | b"id" | b"type" | b"xml:lang" | b"xmlns") {
            others.push(b' ');
            others.extend_from_slice(attribute.full_span().slice(bytes));
        }
    }
    declare_used_prefixes(&mut others, scope, stream);
    others.into()
}

/// Appends a declaration, with a space before it, for each prefix of the stream's header that an item has used.
pub(super) fn declare_used_prefixes(out: &mut Vec<u8>, scope: &Scope, stream: &Stream) {
    for (prefix, namespace) in scope.used_header_prefixes(stream) {
        out.extend_from_slice(b" xmlns:");
        out.extend_from_slice(prefix.as_bytes());
        out.extend_from_slice(b"='");
        escape_into(out, namespace);
        out.push(b'\'');
    }
}

/// The flags that a child in the stanza's own namespace sets.
fn core_child_flags(name: &[u8]) -> Flags {
    match name {
        b"body" => Flags::BODY,
        b"thread" => Flags::THREAD,
        b"subject" => Flags::SUBJECT,
        _ => Flags::default(),
    }
}

/// The flags that a child in any other namespace sets.
fn extension_child_flags(namespace: &str, name: &[u8]) -> Flags {
    match (namespace, name) {
        (ns::HINTS, b"store") => Flags::STORE,
        (ns::HINTS, b"no-store") => Flags::NO_STORE,
        (ns::HINTS, b"no-permanent-store") => Flags::NO_PERMANENT_STORE,
        (ns::HINTS, b"no-copy") => Flags::NO_COPY,
        (ns::HINTS, _) => Flags::default(),
        (ns::CHAT_STATES, _) => Flags::CHAT_STATE,
        (ns::RECEIPTS, _) => Flags::RECEIPT,
        (ns::MARKERS, _) => Flags::MARKER,
        (ns::CARBONS, b"private") => Flags::PRIVATE,
        (ns::DELAY, _) => Flags::DELAY,
        (ns::STANZA_ID, b"origin-id") => Flags::ORIGIN_ID,
        (ns::MUC_USER, b"x") => Flags::MUC_USER | Flags::OTHER,
        _ if is_message_content(namespace) => Flags::VISIBLE_CONTENT | Flags::OTHER,
        _ => Flags::OTHER,
    }
}

/// Whether a child in this namespace sets [`Flags::VISIBLE_CONTENT`].
fn is_message_content(namespace: &str) -> bool {
    const CONTENT_NAMESPACES: [&str; 10] = [
        "urn:xmpp:fasten:0",
        ns::CORRECTION,
        ns::DIRECT_INVITATION,
        ns::ENCRYPTION,
        ns::JINGLE_MESSAGE,
        ns::OMEMO,
        ns::OMEMO_LEGACY,
        ns::OPENPGP,
        ns::REACTIONS,
        ns::RETRACTION,
    ];
    CONTENT_NAMESPACES.contains(&namespace)
}
