//! Frames, decodes and encodes MQTT 3.1.1 and 5 packets behind one interface.

use bytes::{Buf, BytesMut};
use mqtt_protocol_core::mqtt::packet::{
    DecodeResult, Property, Qos, ReceiveMaximum, RetainHandling, SessionExpiryInterval, SubEntry, SubOpts,
    SubscriptionIdentifier, UserProperty, VariableByteInteger, v3_1_1, v5_0,
};
use mqtt_protocol_core::mqtt::result_code::MqttError;

use super::Version;
use super::broker::{Limits, Reason};
use super::filter::Filter;

/// The largest accepted payload. A message with a larger one is dropped.
pub(super) const PAYLOAD_BYTES_MAX: usize = 64 * 1024;
/// A packet is parsed up to this length: enough for the longest topic, some properties, and detecting an oversized
/// payload.
const PACKET_BYTES_MAX: usize = 4 * PAYLOAD_BYTES_MAX;
/// The packet id of UNSUBSCRIBE, and below it that of SUBSCRIBE. Published messages use lower ids.
const UNSUBSCRIBE_PACKET_ID: u16 = u16::MAX;
pub(super) const SUBSCRIBE_PACKET_ID: u16 = u16::MAX - 1;
/// The name of the user property that holds [`Message::bridged_by`].
const MARKER_PROPERTY: &str = "bridged-by";
/// How many unacknowledged messages the broker may send. Only MQTT 5 can announce this limit.
const RECEIVE_MAX: u16 = 2_048;
/// How long an MQTT 5 broker keeps the session and its messages while the bridge is disconnected.
pub(super) const SESSION_EXPIRY_SECONDS: u32 = 7 * 24 * 3600;

// The types of the packets that a broker sends (MQTT 5 §2.1.2).
const CONNACK: u8 = 2;
const PUBLISH: u8 = 3;
const PUBACK: u8 = 4;
const SUBACK: u8 = 9;
const UNSUBACK: u8 = 11;
const PINGRESP: u8 = 13;
const DISCONNECT: u8 = 14;
/// The bits of a PUBLISH header that hold the QoS.
const QOS_BITS: u8 = 0b110;

#[derive(Clone, Debug, Default)]
pub(super) struct Message {
    pub(super) topic: String,
    pub(super) payload: Vec<u8>,
    pub(super) retain: bool,
    /// The packet id. Only QoS 1 has one.
    pub(super) id: Option<u16>,
    /// The subscriptions for which the broker has sent this copy.
    pub(super) subscription_ids: Vec<u32>,
    /// The domain of the bridge that has published it. It identifies echoes on shared subscriptions, where No Local is
    /// forbidden.
    pub(super) bridged_by: Option<String>,
}

pub(super) enum Packet {
    Connected {
        limits: Limits,
        /// Whether the broker has kept the bridge's earlier session.
        has_session: bool,
    },
    LoginRefused(Reason),
    /// SUBACK. A code that is no failure is the granted QoS.
    Subscribed(Reason),
    Unsubscribed,
    Publish(Message),
    /// A PUBLISH with an unreadable topic or properties, and its packet id.
    Unreadable(Option<u16>),
    Acknowledged {
        id: u16,
        reason: Reason,
    },
    Pong,
    Disconnected(Reason),
    Other,
}

/// Evaluates `$body` with `$module` as an alias for the packet module of `$version`.
macro_rules! with_version_module {
    ($version:expr, $module:ident => $body:expr) => {
        match $version {
            Version::V3 => {
                use v3_1_1 as $module;
                $body
            }
            Version::V5 => {
                use v5_0 as $module;
                $body
            }
        }
    };
}

fn qos(is_acknowledged: bool) -> Qos {
    if is_acknowledged { Qos::AtLeastOnce } else { Qos::AtMostOnce }
}

/// The content of CONNECT.
pub(super) struct Login {
    pub(super) client_id: String,
    pub(super) user: Option<String>,
    pub(super) password: Option<String>,
    pub(super) keep_alive_seconds: u16,
    pub(super) will_topic: Option<String>,
    pub(super) is_will_acknowledged: bool,
    pub(super) is_will_retained: bool,
}

fn u16_at(body: &[u8], at: usize) -> Result<u16, MqttError> {
    body.get(at..).and_then(|it| it.first_chunk()).map(|it| u16::from_be_bytes(*it)).ok_or(MqttError::MalformedPacket)
}

impl Version {
    pub(super) fn encode_connect(self, login: &Login) -> Result<Vec<u8>, MqttError> {
        macro_rules! common {
            ($builder:expr) => {{
                let mut builder = $builder
                    .client_id(login.client_id.as_str())?
                    .clean_start(false)
                    .keep_alive(login.keep_alive_seconds);
                if let Some(user) = login.user.as_deref() {
                    builder = builder.user_name(user)?;
                }
                if let Some(password) = login.password.as_deref() {
                    builder = builder.password(password)?;
                }
                if let Some(topic) = login.will_topic.as_deref() {
                    builder = builder.will_message(
                        topic,
                        "offline",
                        qos(login.is_will_acknowledged),
                        login.is_will_retained,
                    )?;
                }
                builder.build()?.to_continuous_buffer()
            }};
        }
        let properties: Vec<Property> =
            vec![SessionExpiryInterval::new(SESSION_EXPIRY_SECONDS)?.into(), ReceiveMaximum::new(RECEIVE_MAX)?.into()];
        Ok(match self {
            Version::V3 => common!(v3_1_1::Connect::builder()),
            Version::V5 => common!(v5_0::Connect::builder().props(properties)),
        })
    }

    /// Encodes SUBSCRIBE. With MQTT 5 it sets No Local, so that the broker does not echo the bridge's own messages.
    /// `is_acknowledged` selects QoS 1, and `id` is the subscription identifier. A renewal repeats a subscription that
    /// the session already has, so it asks not to get the retained messages again.
    pub(super) fn encode_subscribe(
        self,
        filter: &Filter,
        is_acknowledged: bool,
        id: Option<u32>,
        is_renewal: bool,
    ) -> Result<Vec<u8>, MqttError> {
        let mut options =
            SubOpts::new().set_qos(qos(is_acknowledged)).set_nl(self == Version::V5 && !filter.is_shared());
        if is_renewal && self == Version::V5 {
            options = options.set_rh(RetainHandling::SendRetainedIfNotExists);
        }
        let entries = vec![SubEntry::new(filter.to_string().as_str(), options)?];
        let properties = Vec::from_iter(id.map(SubscriptionIdentifier::new).transpose()?.map(Property::from));
        Ok(match self {
            Version::V3 => v3_1_1::Subscribe::builder()
                .packet_id(SUBSCRIBE_PACKET_ID)
                .entries(entries)
                .build()?
                .to_continuous_buffer(),
            Version::V5 => v5_0::Subscribe::builder()
                .packet_id(SUBSCRIBE_PACKET_ID)
                .entries(entries)
                .props(properties)
                .build()?
                .to_continuous_buffer(),
        })
    }

    pub(super) fn encode_unsubscribe(self, filter: &Filter) -> Result<Vec<u8>, MqttError> {
        Ok(with_version_module!(self, it => {
            let builder = it::Unsubscribe::builder().packet_id(UNSUBSCRIBE_PACKET_ID);
            builder.entries([filter.to_string().as_str()])?.build()?.to_continuous_buffer()
        }))
    }

    pub(super) fn encode_publish(self, message: &Message, is_retransmission: bool) -> Result<Vec<u8>, MqttError> {
        macro_rules! common {
            ($builder:expr) => {{
                let builder = $builder.topic_name(&message.topic)?.qos(qos(message.id.is_some())).packet_id(message.id);
                builder
                    .dup(is_retransmission)
                    .retain(message.retain)
                    .payload(&message.payload)
                    .build()?
                    .to_continuous_buffer()
            }};
        }
        let marker = message.bridged_by.as_deref().map(|it| UserProperty::new(MARKER_PROPERTY, it)).transpose()?;
        Ok(match self {
            Version::V3 => common!(v3_1_1::Publish::builder()),
            Version::V5 => common!(v5_0::Publish::builder().props(Vec::from_iter(marker.map(Property::from)))),
        })
    }

    pub(super) fn encode_puback(self, id: u16) -> Result<Vec<u8>, MqttError> {
        Ok(with_version_module!(self, it => it::Puback::builder().packet_id(id).build()?.to_continuous_buffer()))
    }

    pub(super) fn encode_ping(self) -> Vec<u8> {
        with_version_module!(self, it => it::Pingreq::new().to_continuous_buffer())
    }

    fn parse_publish(self, flags: u8, body: &[u8]) -> Result<Message, MqttError> {
        macro_rules! common {
            ($it:expr) => {{
                let topic = $it.topic_name().into();
                let payload = $it.payload().as_slice().into();
                Message { topic, payload, retain: $it.retain(), id: $it.packet_id(), ..Message::default() }
            }};
        }
        if self == Version::V3 {
            let (packet, _) = v3_1_1::Publish::parse(flags, body.into())?;
            return Ok(common!(packet));
        }
        let (packet, _) = v5_0::Publish::parse(flags, body.into())?;
        let mut message = common!(packet);
        for property in packet.props() {
            match property {
                Property::SubscriptionIdentifier(it) => message.subscription_ids.push(it.val()),
                Property::UserProperty(it) if it.key() == MARKER_PROPERTY => message.bridged_by = Some(it.val().into()),
                _ => {}
            }
        }
        Ok(message)
    }

    /// Decodes one packet. Reason codes are read as plain bytes, because brokers use some that the specification does
    /// not allow in that packet: Mosquitto answers a payload above `message_size_limit` with 0x95 in PUBACK.
    fn parse_packet(self, header: u8, body: &[u8]) -> Result<Packet, MqttError> {
        let packet_type = header >> 4;
        Ok(match (packet_type, body) {
            (CONNACK, _) => parse_connack(body)?,
            (PUBLISH, _) => match self.parse_publish(header & 0xf, body) {
                Ok(message) => Packet::Publish(message),
                // A message with QoS 0 has no packet id.
                Err(_) if header & QOS_BITS == 0 => Packet::Unreadable(None),
                Err(_) => {
                    // The packet id follows the topic, which begins with its length in two bytes.
                    let topic_length = usize::from(u16_at(body, 0)?);
                    Packet::Unreadable(Some(u16_at(body, 2 + topic_length)?))
                }
            },
            // The reason code follows the two bytes of the packet id.
            (PUBACK, _) => {
                let id = u16_at(body, 0)?;
                let properties = v5_0::Puback::parse(body).ok().and_then(|(packet, _)| packet.props);
                Packet::Acknowledged { id, reason: reason_at(body, 2, properties) }
            }
            // The reason code is the last byte. MQTT 5 has properties between the packet id and that code.
            (SUBACK, [_, _, code]) => Packet::Subscribed(Reason::new(*code, &[])),
            (SUBACK, [_, _, _, ..]) => {
                let properties = v5_0::Suback::parse(body).ok().map(|(packet, _)| packet.props);
                Packet::Subscribed(reason_at(body, body.len() - 1, properties))
            }
            (SUBACK, _) => return Err(MqttError::MalformedPacket),
            (UNSUBACK, _) => Packet::Unsubscribed,
            (PINGRESP, _) => Packet::Pong,
            (DISCONNECT, _) => {
                let properties = v5_0::Disconnect::parse(body).ok().and_then(|(packet, _)| packet.props);
                Packet::Disconnected(reason_at(body, 0, properties))
            }
            _ => Packet::Other,
        })
    }
}

/// Decodes CONNACK, which begins with its flags and its code. With only those two bytes it has the form of MQTT 3.1.1.
/// A longer one has the properties of MQTT 5.
fn parse_connack(body: &[u8]) -> Result<Packet, MqttError> {
    Ok(match body {
        [flags, 0] => Packet::Connected {
            limits: Limits { has_subscription_ids: false, ..Limits::new(&[]) },
            has_session: flags & 1 == 1,
        },
        [_, code] => Packet::LoginRefused(Reason::from_return_code(*code)),
        [_, 1..=u8::MAX, ..] => {
            let properties = v5_0::Connack::parse(body).ok().map(|(packet, _)| packet.props);
            Packet::LoginRefused(reason_at(body, 1, properties))
        }
        _ => {
            let (packet, _) = v5_0::Connack::parse(body)?;
            Packet::Connected { limits: Limits::new(packet.props()), has_session: packet.session_present() }
        }
    })
}

/// Reads the reason code at an offset of the body. An absent code is 0, which means success.
fn reason_at(body: &[u8], offset: usize, properties: Option<Vec<Property>>) -> Reason {
    Reason::new(body.get(offset).copied().unwrap_or(0), &properties.unwrap_or_default())
}

/// Splits received bytes into packets. An oversized packet is truncated instead of discarded, so that it can still be
/// acknowledged.
#[derive(Default)]
pub(super) struct PacketReader {
    pub(super) buffer: BytesMut,
    /// How much of the previous packet has still to be removed from the input. Some of it may not have arrived yet.
    bytes_to_skip: usize,
}

impl PacketReader {
    /// Returns `None` until the buffer holds another packet.
    pub(super) fn next_packet(&mut self, version: Version) -> Result<Option<Packet>, String> {
        let skipped = self.bytes_to_skip.min(self.buffer.len());
        self.buffer.advance(skipped);
        self.bytes_to_skip -= skipped;
        let Some((&header, rest)) = self.buffer.split_first() else { return Ok(None) };
        let (length, start) = match VariableByteInteger::decode_stream(rest) {
            DecodeResult::Ok(length, size) => (length.to_u32() as usize, 1 + size),
            DecodeResult::Incomplete => return Ok(None),
            DecodeResult::Err(reason) => return Err(format!("the broker has sent a malformed packet: {reason}")),
        };
        let Some(body) = self.buffer.get(start..start + length.min(PACKET_BYTES_MAX)) else { return Ok(None) };
        self.bytes_to_skip = start + length;
        version
            .parse_packet(header, body)
            .map_err(|error| format!("the broker has sent a malformed packet: {error}"))
            .map(Some)
    }
}
