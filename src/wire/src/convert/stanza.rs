//! A hand-written protobuf codec for `Envelope` of `common.proto`, the wire form of a stanza.
//!
//! The generated type would copy each address and name for every link that a stanza crosses. This codec encodes
//! straight from an envelope and decodes into the envelope's final allocation. A frame therefore holds only a pointer.
//! That matters because frames are moved several times on each link, and every frame is as large as the largest
//! variant.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes};
use prost::encoding::{self, DecodeContext, WireType, encode_key, encode_varint, encoded_len_varint, key_len};
use prost::{DecodeError, Message};
use vesta_xmpp::envelope::Name;
use vesta_xmpp::{DedupKey, Envelope, Flags, Jid, MessageType, StanzaType};

use super::MalformedMessage;
use super::common::{stanza_type_from_proto, stanza_type_to_proto};
use crate::pacing::Urgency;
use crate::proto;

/// Encodes a stanza in its wire format, for storage.
pub fn stanza_to_bytes(stanza: Arc<Envelope>) -> Bytes {
    WireEnvelope::from(stanza).encode_to_vec().into()
}

/// Decodes the output of [`stanza_to_bytes`]. Returns `None` if the bytes are malformed.
pub fn stanza_from_bytes(bytes: Bytes) -> Option<Arc<Envelope>> {
    WireEnvelope::decode(bytes).ok()?.try_into().ok()
}

/// A shared envelope that encodes and decodes as a protobuf message without an intermediate copy.
#[derive(Clone)]
pub struct WireEnvelope {
    envelope: Arc<Envelope>,
    /// The cached encoded length of an outgoing stanza. Encoding a batch asks for it at each nesting level.
    length: Option<usize>,
    /// Whether a known stanza kind was decoded. If not, the conversion to an `Envelope` fails.
    has_kind: bool,
    /// Whether an invalid address was decoded. If so, the conversion to an `Envelope` fails.
    has_bad_address: bool,
}

/// Protobuf field numbers.
mod tag {
    pub(super) const KIND: u32 = 1;
    pub(super) const FROM: u32 = 2;
    pub(super) const TO: u32 = 3;
    pub(super) const ID: u32 = 4;
    pub(super) const LANG: u32 = 5;
    pub(super) const PAYLOAD: u32 = 6;
    pub(super) const FLAGS: u32 = 7;
    pub(super) const ATTRIBUTES: u32 = 8;
    pub(super) const CONTENT: u32 = 9;
    pub(super) const STORED_ID: u32 = 10;
    pub(super) const SENDER: u32 = 11;
    pub(super) const SEQUENCE: u32 = 12;
    pub(super) const ORIGIN: u32 = 13;
    /// The fields of `ElementName`.
    pub(super) const NAMESPACE: u32 = 1;
    pub(super) const NAME: u32 = 2;
}

/// The position of `to` in `EnvelopeFields::text_fields`.
const TO_FIELD_INDEX: usize = 1;

/// The envelope's fields to encode, with their protobuf field numbers.
/// Fields that are not `optional` in protobuf are omitted when empty.
#[derive(PartialEq, Hash)]
struct EnvelopeFields<'a> {
    kind: i32,
    /// `from`, `to`, `id` and `xml:lang`.
    text_fields: [(u32, Option<&'a [u8]>); 4],
    /// The payload's namespace and name, which form a nested message.
    payload: Option<[(u32, &'a [u8]); 2]>,
    flags: u32,
    /// The other attributes, and the content.
    byte_fields: [(u32, &'a [u8]); 2],
    /// The stored id, and the three parts of the deduplication key.
    number_fields: [(u32, u64); 4],
}

impl WireEnvelope {
    /// Whether this is a fan-out stanza: it has no `to`, and its frame lists the recipients.
    pub(crate) fn is_fan_out(&self) -> bool {
        self.envelope.to.is_none()
    }

    /// How soon the stanza must be sent. A message with a body is the most urgent, and one with only a chat state, a
    /// receipt or a marker may wait longest.
    pub(crate) fn urgency(&self) -> Urgency {
        if !matches!(self.envelope.kind, StanzaType::Message(_)) {
            return Urgency::Routine;
        }
        let flags = self.envelope.flags;
        let has_notification = flags.has(Flags::CHAT_STATE) || flags.has(Flags::RECEIPT) || flags.has(Flags::MARKER);
        if flags.has(Flags::BODY) {
            Urgency::Immediate
        } else if has_notification && !flags.has(Flags::OTHER) {
            Urgency::Ack
        } else {
            Urgency::Routine
        }
    }

    pub(crate) fn to(&self) -> Option<&Jid> {
        self.envelope.to.as_ref()
    }

    /// Whether both are one stanza, at most with different values of `to`.
    pub(crate) fn is_copy_of(&self, other: &Self) -> bool {
        if self.is_same_allocation(other) {
            return true;
        }
        if self.to().is_none() || self.envelope.from != other.envelope.from {
            return false;
        }
        // Give both the same `to`, so that only the other fields are compared.
        let mut own_fields = self.fields();
        let other_fields = other.fields();
        own_fields.text_fields[TO_FIELD_INDEX] = other_fields.text_fields[TO_FIELD_INDEX];
        own_fields == other_fields
    }

    /// Copies a decoded stanza. If `to` is given, it replaces the recipient, and an invalid one makes the copy
    /// malformed.
    pub(crate) fn copy_to(&self, to: Option<String>) -> Self {
        let mut copy = self.clone();
        if let Some(text) = to {
            let to = Jid::from_prepared(&text).ok();
            copy.has_bad_address |= to.is_none();
            Arc::make_mut(&mut copy.envelope).to = to;
            copy.length = None;
        }
        copy
    }

    /// Whether both point to the same envelope.
    pub(crate) fn is_same_allocation(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.envelope, &other.envelope)
    }

    fn fields(&self) -> EnvelopeFields<'_> {
        EnvelopeFields::from_envelope(&self.envelope)
    }
}

fn jid_bytes(jid: &Jid) -> &[u8] {
    jid.as_str().as_bytes()
}

fn payload_fields<'a>(namespace: &'a str, name: &'a str) -> [(u32, &'a [u8]); 2] {
    [(tag::NAMESPACE, namespace.as_bytes()), (tag::NAME, name.as_bytes())]
}

fn number_fields(stored_id: u64, dedup_key: DedupKey) -> [(u32, u64); 4] {
    [
        (tag::STORED_ID, stored_id),
        (tag::SENDER, dedup_key.sender),
        (tag::SEQUENCE, dedup_key.sequence),
        (tag::ORIGIN, dedup_key.origin),
    ]
}

impl<'a> EnvelopeFields<'a> {
    fn from_envelope(envelope: &'a Envelope) -> Self {
        EnvelopeFields {
            kind: stanza_type_to_proto(envelope.kind).into(),
            text_fields: [
                (tag::FROM, envelope.from.as_ref().map(jid_bytes)),
                (tag::TO, envelope.to.as_ref().map(jid_bytes)),
                (tag::ID, envelope.id.as_deref().map(str::as_bytes)),
                (tag::LANG, envelope.lang.as_deref().map(str::as_bytes)),
            ],
            payload: envelope.payload.as_ref().map(|it| payload_fields(&it.namespace, &it.name)),
            flags: envelope.flags.0,
            byte_fields: [(tag::ATTRIBUTES, &envelope.attributes), (tag::CONTENT, &envelope.content)],
            number_fields: number_fields(envelope.logged, envelope.postmark),
        }
    }
}

impl EnvelopeFields<'_> {
    fn write(&self, out: &mut impl BufMut) {
        if self.kind != 0 {
            encoding::int32::encode(tag::KIND, &self.kind, out);
        }
        for (tag, text) in self.text_fields {
            if let Some(text) = text {
                write_field(tag, text, out);
            }
        }
        if let Some(payload) = self.payload {
            encode_key(tag::PAYLOAD, WireType::LengthDelimited, out);
            encode_varint(fields_length(payload) as u64, out);
            write_fields(payload, out);
        }
        if self.flags != 0 {
            encoding::uint32::encode(tag::FLAGS, &self.flags, out);
        }
        write_fields(self.byte_fields, out);
        for (tag, number) in self.nonzero_number_fields() {
            encoding::uint64::encode(tag, &number, out);
        }
    }

    fn nonzero_number_fields(&self) -> impl Iterator<Item = (u32, u64)> {
        self.number_fields.into_iter().filter(|(_, number)| *number != 0)
    }

    /// The number of bytes that [`Self::write`] produces.
    fn encoded_length(&self) -> usize {
        let mut length = 0;
        if self.kind != 0 {
            length += encoding::int32::encoded_len(tag::KIND, &self.kind);
        }
        for (tag, text) in self.text_fields {
            if let Some(text) = text {
                length += field_length(tag, text.len());
            }
        }
        if let Some(payload) = self.payload {
            length += field_length(tag::PAYLOAD, fields_length(payload));
        }
        if self.flags != 0 {
            length += encoding::uint32::encoded_len(tag::FLAGS, &self.flags);
        }
        length += fields_length(self.byte_fields);
        for (tag, number) in self.nonzero_number_fields() {
            length += encoding::uint64::encoded_len(tag, &number);
        }
        length
    }
}

/// Writes one length-delimited field, even if it is empty.
fn write_field(tag: u32, bytes: &[u8], out: &mut impl BufMut) {
    encode_key(tag, WireType::LengthDelimited, out);
    encode_varint(bytes.len() as u64, out);
    out.put_slice(bytes);
}

/// Writes the length-delimited fields that are not empty.
fn write_fields(fields: [(u32, &[u8]); 2], out: &mut impl BufMut) {
    for (tag, bytes) in fields {
        if !bytes.is_empty() {
            write_field(tag, bytes, out);
        }
    }
}

/// The encoded length of a length-delimited field whose value has this many bytes.
fn field_length(tag: u32, bytes: usize) -> usize {
    key_len(tag) + encoded_len_varint(bytes as u64) + bytes
}

/// The number of bytes that [`write_fields`] produces.
fn fields_length(fields: [(u32, &[u8]); 2]) -> usize {
    fields.iter().filter(|(_, bytes)| !bytes.is_empty()).map(|(tag, bytes)| field_length(*tag, bytes.len())).sum()
}

impl Default for WireEnvelope {
    fn default() -> Self {
        let envelope = Arc::new(Envelope::new(StanzaType::Message(MessageType::Normal)));
        Self { envelope, length: None, has_kind: false, has_bad_address: false }
    }
}

impl PartialEq for WireEnvelope {
    fn eq(&self, other: &Self) -> bool {
        self.fields() == other.fields()
    }
}

// The generated types that contain a `WireEnvelope` require `Eq` and `Hash`.
impl Eq for WireEnvelope {}

impl Hash for WireEnvelope {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.fields().hash(state);
    }
}

impl Message for WireEnvelope {
    fn encode_raw(&self, buf: &mut impl BufMut) {
        self.fields().write(buf);
    }

    fn encoded_len(&self) -> usize {
        self.length.unwrap_or_else(|| self.fields().encoded_length())
    }

    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        buf: &mut impl Buf,
        ctx: DecodeContext,
    ) -> Result<(), DecodeError> {
        self.length = None;
        let envelope = Arc::make_mut(&mut self.envelope);
        match tag {
            tag::KIND => {
                let number: i32 = read_field(encoding::int32::merge, wire_type, buf, ctx)?;
                let kind = proto::StanzaType::try_from(number).ok().and_then(stanza_type_from_proto);
                self.has_kind = kind.is_some();
                envelope.kind = kind.unwrap_or(envelope.kind);
                Ok(())
            }
            tag::FROM | tag::TO => {
                let text: Bytes = read_field(encoding::bytes::merge, wire_type, buf, ctx)?;
                let address = if tag == tag::FROM { &mut envelope.from } else { &mut envelope.to };
                *address = parse_address(&text);
                self.has_bad_address |= address.is_none();
                Ok(())
            }
            tag::ID => {
                let id: String = read_field(encoding::string::merge, wire_type, buf, ctx)?;
                envelope.id = Some(id.into());
                Ok(())
            }
            tag::LANG => {
                let lang: String = read_field(encoding::string::merge, wire_type, buf, ctx)?;
                envelope.lang = Some(lang.into());
                Ok(())
            }
            tag::PAYLOAD => {
                let payload: proto::ElementName = read_field(encoding::message::merge, wire_type, buf, ctx)?;
                envelope.payload = Some(Name { namespace: payload.namespace.into(), name: payload.name.into() });
                Ok(())
            }
            tag::FLAGS => encoding::uint32::merge(wire_type, &mut envelope.flags.0, buf, ctx),
            tag::ATTRIBUTES => encoding::bytes::merge(wire_type, &mut envelope.attributes, buf, ctx),
            tag::CONTENT => encoding::bytes::merge(wire_type, &mut envelope.content, buf, ctx),
            tag::STORED_ID => encoding::uint64::merge(wire_type, &mut envelope.logged, buf, ctx),
            tag::SENDER => encoding::uint64::merge(wire_type, &mut envelope.postmark.sender, buf, ctx),
            tag::SEQUENCE => encoding::uint64::merge(wire_type, &mut envelope.postmark.sequence, buf, ctx),
            tag::ORIGIN => encoding::uint64::merge(wire_type, &mut envelope.postmark.origin, buf, ctx),
            _ => encoding::skip_field(wire_type, tag, buf, ctx),
        }
    }

    fn clear(&mut self) {
        *self = Self::default();
    }
}

/// Parses a JID that the sending node has already normalized. Returns `None` if it is invalid.
fn parse_address(bytes: &[u8]) -> Option<Jid> {
    let text = std::str::from_utf8(bytes).ok()?;
    Jid::from_prepared(text).ok()
}

/// Decodes one field's value with one of prost's `merge` functions.
fn read_field<T: Default, B: Buf>(
    merge: impl FnOnce(WireType, &mut T, &mut B, DecodeContext) -> Result<(), DecodeError>,
    wire_type: WireType,
    buf: &mut B,
    ctx: DecodeContext,
) -> Result<T, DecodeError> {
    let mut value = T::default();
    merge(wire_type, &mut value, buf, ctx).map(|()| value)
}

impl From<Arc<Envelope>> for WireEnvelope {
    fn from(envelope: Arc<Envelope>) -> Self {
        let length = EnvelopeFields::from_envelope(&envelope).encoded_length();
        Self { envelope, length: Some(length), has_kind: true, has_bad_address: false }
    }
}

impl From<Envelope> for WireEnvelope {
    fn from(envelope: Envelope) -> Self {
        Arc::new(envelope).into()
    }
}

impl TryFrom<WireEnvelope> for Arc<Envelope> {
    type Error = MalformedMessage;

    fn try_from(decoded: WireEnvelope) -> Result<Self, MalformedMessage> {
        match decoded {
            WireEnvelope { has_kind: false, .. } => Err(MalformedMessage("envelope.kind")),
            WireEnvelope { has_bad_address: true, .. } => Err(MalformedMessage("envelope.from or envelope.to")),
            WireEnvelope { envelope, .. } => Ok(envelope),
        }
    }
}

impl TryFrom<WireEnvelope> for Envelope {
    type Error = MalformedMessage;

    fn try_from(decoded: WireEnvelope) -> Result<Self, MalformedMessage> {
        decoded.try_into().map(Arc::unwrap_or_clone)
    }
}
