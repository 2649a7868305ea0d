//! Frames, decodes and encodes MQTT 3.1.1 and 5 packets behind one interface.

use bytes::{Buf, BytesMut};
use mqtt_protocol_core::mqtt::packet::{
    DecodeResult, Property, Qos, ReceiveMaximum, SessionExpiryInterval, SubEntry, SubOpts, VariableByteInteger, v3_1_1,
    v5_0,
};
use mqtt_protocol_core::mqtt::result_code::MqttError;

use super::Version;

/// The largest accepted payload. A message with a larger one is dropped.
pub(super) const PAYLOAD_BYTES_MAX: usize = 64 * 1024;
/// A packet is parsed up to this length: enough for the longest topic, some properties, and detecting an oversized payload.
const PACKET_BYTES_MAX: usize = 4 * PAYLOAD_BYTES_MAX;
pub(super) const KEEP_ALIVE_SECONDS: u16 = 30;
/// How many unacknowledged messages the broker may send. Only MQTT 5 can announce this limit.
const RECEIVE_MAX: u16 = 2_048;
/// How long an MQTT 5 broker keeps the session and its messages while the bridge is disconnected.
const SESSION_EXPIRY_SECONDS: u32 = 7 * 24 * 3600;

#[derive(Clone, Debug)]
pub(super) struct Message {
    pub(super) topic: String,
    pub(super) payload: Vec<u8>,
    pub(super) retain: bool,
    /// The packet id. Only QoS 1 has one.
    pub(super) id: Option<u16>,
}

pub(super) enum Packet {
    /// CONNACK, with the maximum number of unacknowledged messages that the broker accepts, and whether it has kept the session.
    Connected {
        receive_maximum: u16,
        has_session: bool,
    },
    Subscribed {
        refused_filter_indexes: Vec<usize>,
    },
    Publish(Message),
    Acknowledged {
        id: u16,
        refusal_reason: Option<String>,
    },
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

pub(super) struct Credentials<'a> {
    pub(super) client_id: &'a str,
    pub(super) user: Option<&'a str>,
    pub(super) password: Option<&'a str>,
    pub(super) will_topic: Option<&'a str>,
}

impl Version {
    pub(super) fn encode_connect(self, it: &Credentials<'_>) -> Result<Vec<u8>, MqttError> {
        macro_rules! common {
            ($builder:expr) => {{
                let mut builder = $builder.client_id(it.client_id)?.clean_start(false).keep_alive(KEEP_ALIVE_SECONDS);
                if let Some(user) = it.user {
                    builder = builder.user_name(user)?;
                }
                if let Some(password) = it.password {
                    builder = builder.password(password)?;
                }
                if let Some(topic) = it.will_topic {
                    builder = builder.will_message(topic, "offline", Qos::AtLeastOnce, true)?;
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
    pub(super) fn encode_subscribe(self, id: u16, filters: &[(&str, bool)]) -> Result<Vec<u8>, MqttError> {
        let entry = |(filter, is_acknowledged): &(&str, bool)| {
            SubEntry::new(*filter, SubOpts::new().set_qos(qos(*is_acknowledged)).set_nl(self == Version::V5))
        };
        let entries = filters.iter().map(entry).collect::<Result<Vec<_>, _>>()?;
        Ok(
            with_version_module!(self, it => it::Subscribe::builder().packet_id(id).entries(entries).build()?.to_continuous_buffer()),
        )
    }

    pub(super) fn encode_publish(self, message: &Message, is_retransmission: bool) -> Result<Vec<u8>, MqttError> {
        Ok(with_version_module!(self, it => {
            let builder = it::Publish::builder().topic_name(&message.topic)?.qos(qos(message.id.is_some())).packet_id(message.id);
            builder.dup(is_retransmission).retain(message.retain).payload(&message.payload).build()?.to_continuous_buffer()
        }))
    }

    pub(super) fn encode_puback(self, id: u16) -> Result<Vec<u8>, MqttError> {
        Ok(with_version_module!(self, it => it::Puback::builder().packet_id(id).build()?.to_continuous_buffer()))
    }

    pub(super) fn encode_ping(self) -> Vec<u8> {
        with_version_module!(self, it => it::Pingreq::new().to_continuous_buffer())
    }

    /// Decodes one packet. The outer error is a malformed packet, and the inner one the broker's refusal.
    fn parse_packet(self, header: u8, body: &[u8]) -> Result<Result<Packet, String>, MqttError> {
        let refused = |failures: Vec<bool>| Packet::Subscribed {
            refused_filter_indexes: (0..failures.len()).filter(|at| failures[*at]).collect(),
        };
        Ok(Ok(match (header >> 4, self) {
            (2, Version::V3) => match v3_1_1::Connack::parse(body)?.0 {
                it if it.return_code().is_failure() => {
                    return Ok(Err(format!("the broker refuses the login: {}", it.return_code())));
                }
                it => Packet::Connected { receive_maximum: u16::MAX, has_session: it.session_present() },
            },
            (2, Version::V5) => match v5_0::Connack::parse(body)?.0 {
                it if it.reason_code() as u8 != 0 => {
                    return Ok(Err(format!("the broker refuses the login: {}", it.reason_code())));
                }
                it => {
                    let window = it
                        .props()
                        .iter()
                        .find_map(|it| if let Property::ReceiveMaximum(it) = it { Some(it.val()) } else { None });
                    Packet::Connected { receive_maximum: window.unwrap_or(u16::MAX), has_session: it.session_present() }
                }
            },
            (3, _) => with_version_module!(self, it => {
                let it = it::Publish::parse(header & 0xf, body.into())?.0;
                Packet::Publish(Message { topic: it.topic_name().into(), payload: it.payload().as_slice().into(), retain: it.retain(), id: it.packet_id() })
            }),
            (4, _) => with_version_module!(self, it => {
                let it = it::Puback::parse(body)?.0;
                Packet::Acknowledged { id: it.packet_id(), refusal_reason: it.reason_code().filter(|it| it.is_failure()).map(|it| it.to_string()) }
            }),
            (9, Version::V3) => {
                refused(v3_1_1::Suback::parse(body)?.0.return_codes().iter().map(|it| it.is_failure()).collect())
            }
            (9, Version::V5) => {
                refused(v5_0::Suback::parse(body)?.0.reason_codes().iter().map(|it| it.is_failure()).collect())
            }
            (14, _) => {
                return Ok(Err(format!(
                    "the broker closed the connection: {:?}",
                    v5_0::Disconnect::parse(body)?.0.reason_code()
                )));
            }
            _ => Packet::Other,
        }))
    }
}

/// Splits received bytes into packets. An oversized packet is truncated instead of discarded, so that it can still be acknowledged.
#[derive(Default)]
pub(super) struct PacketReader {
    pub(super) buffer: BytesMut,
    bytes_to_skip: usize,
}

impl PacketReader {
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
            .map_err(|error| format!("the broker has sent a malformed packet: {error}"))?
            .map(Some)
    }
}
