//! The limits that a broker announces (MQTT 5 §3.2.2.3), and its reason codes (§2.4).

use mqtt_protocol_core::mqtt::packet::Property;

pub(super) const UNSUPPORTED_VERSION: u8 = 0x84;
pub(super) const INVALID_CLIENT_ID: u8 = 0x85;
pub(super) const PACKET_TOO_LARGE: u8 = 0x95;
pub(super) const RETAIN_NOT_SUPPORTED: u8 = 0x9a;
pub(super) const QOS_NOT_SUPPORTED: u8 = 0x9b;

/// The properties of CONNACK. The bridge uses no topic aliases, so their limit is absent.
pub(super) struct Limits {
    pub(super) receive_maximum: u16,
    pub(super) packet_bytes_max: usize,
    pub(super) has_qos_1: bool,
    pub(super) has_retain: bool,
    pub(super) has_wildcards: bool,
    pub(super) has_shared_subscriptions: bool,
    pub(super) has_subscription_ids: bool,
    pub(super) keep_alive_seconds: Option<u16>,
    pub(super) session_expiry_seconds: Option<u32>,
    pub(super) assigned_client_id: Option<String>,
}

impl Limits {
    pub(super) fn new(properties: &[Property]) -> Self {
        let mut limits = Self {
            receive_maximum: u16::MAX,
            packet_bytes_max: usize::MAX,
            has_qos_1: true,
            has_retain: true,
            has_wildcards: true,
            has_shared_subscriptions: true,
            has_subscription_ids: true,
            keep_alive_seconds: None,
            session_expiry_seconds: None,
            assigned_client_id: None,
        };
        for property in properties {
            match property {
                Property::ReceiveMaximum(it) => limits.receive_maximum = it.val(),
                Property::MaximumPacketSize(it) => limits.packet_bytes_max = it.val() as usize,
                Property::MaximumQos(it) => limits.has_qos_1 = it.val() > 0,
                Property::RetainAvailable(it) => limits.has_retain = it.val() > 0,
                Property::WildcardSubscriptionAvailable(it) => limits.has_wildcards = it.val() > 0,
                Property::SharedSubscriptionAvailable(it) => limits.has_shared_subscriptions = it.val() > 0,
                Property::SubscriptionIdentifierAvailable(it) => limits.has_subscription_ids = it.val() > 0,
                Property::ServerKeepAlive(it) => limits.keep_alive_seconds = Some(it.val()).filter(|it| *it > 0),
                Property::SessionExpiryInterval(it) => limits.session_expiry_seconds = Some(it.val()),
                Property::AssignedClientIdentifier(it) => limits.assigned_client_id = Some(it.val().into()),
                _ => {}
            }
        }
        limits
    }
}

/// A reason code, with the broker's explanation.
pub(super) struct Reason {
    pub(super) code: u8,
    details: String,
}

impl Reason {
    pub(super) fn new(code: u8, properties: &[Property]) -> Self {
        let details = properties.iter().filter_map(|property| match property {
            Property::ReasonString(it) => Some(format!(" ({})", it.val())),
            Property::ServerReference(it) => Some(format!(" (it names the server {})", it.val())),
            _ => None,
        });
        Self { code, details: details.collect() }
    }

    /// Translates the return code of an MQTT 3.1.1 CONNACK.
    pub(super) fn from_return_code(code: u8) -> Self {
        // The MQTT 5 reason codes for the return codes 0 to 5. The last three are "server unavailable", "bad user name
        // or password" and "not authorized".
        let codes = [0, UNSUPPORTED_VERSION, INVALID_CLIENT_ID, 0x88, 0x86, 0x87];
        Self::new(codes.get(usize::from(code)).copied().unwrap_or(code), &[])
    }

    pub(super) fn is_failure(&self) -> bool {
        self.code >= 0x80
    }

    /// Whether a DISCONNECT with this reason can be the answer to one PUBLISH or SUBSCRIBE.
    pub(super) fn may_concern_a_packet(&self) -> bool {
        matches!(self.code, 0x80..=0x83 | 0x87 | 0x8f | 0x90 | 0x95 | 0x97 | 0x99..=0x9b | 0x9e | 0xa1 | 0xa2)
    }
}

impl std::fmt::Display for Reason {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let meaning = match self.code {
            0 | 0x80 | 0x83 => "no specific reason",
            0x81 | 0x82 | 0x91 | 0x93 | 0x94 => "protocol error",
            UNSUPPORTED_VERSION => "unsupported protocol version; set version to \"3.1.1\" or \"5\"",
            INVALID_CLIENT_ID => "invalid client id; set client_id",
            0x86 | 0x8c => "bad credentials; check user and password",
            0x87 => "not authorized; check user, password and the broker's access rules",
            0x88 | 0x89 => "unavailable or busy",
            0x8a => "banned",
            0x8b => "shutting down",
            0x8d => "keep-alive timeout",
            0x8e => "another client has the same id; run one instance, or set client_id",
            0x8f | 0x90 => "invalid topic",
            PACKET_TOO_LARGE => "packet too large",
            0x96 | 0x9f => "rate limit exceeded",
            0x97 => "quota exceeded",
            0x98 => "administrative action",
            0x99 => "invalid payload",
            RETAIN_NOT_SUPPORTED => "retained messages are not supported",
            QOS_NOT_SUPPORTED => "QoS 1 is not supported",
            0x9c | 0x9d => "moved to another server; change url",
            0x9e => "shared subscriptions are not supported",
            0xa0 => "maximum connection time reached",
            0xa1 => "subscription identifiers are not supported",
            0xa2 => "wildcards are not supported",
            _ => "unknown reason",
        };
        write!(formatter, "code {:#04x}, {meaning}{}", self.code, self.details)
    }
}
