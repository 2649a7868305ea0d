//! The labels of the connection manager's metrics, with the values that exist from start-up.

use prometheus_client::encoding::EncodeLabelValue;
use vesta_telemetry::label_set;
use vesta_xmpp::sasl::fast::HashedToken;
use vesta_xmpp::sasl::{Mechanism, SaslCondition, bearer, gssapi};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::stream_error::StreamCondition;

pub(super) const STANZA_KINDS: [&str; 3] = ["message", "presence", "iq"];
pub(crate) const STATUS_CLASSES: [&str; 5] = ["1xx", "2xx", "3xx", "4xx", "5xx"];
const WEB_ROUTES: [&str; 10] =
    ["websocket", "bosh", "host_meta", "upload", "download", "acme", "chat", "account", "module", "unknown"];

/// Defines an enum of label values, with the list `ALL`.
macro_rules! label_values {
    ($(#[$doc:meta])* pub enum $name:ident { $($(#[$variant_doc:meta])* $variant:ident,)+ }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, EncodeLabelValue)]
        pub enum $name { $($(#[$variant_doc])* $variant,)+ }

        impl $name {
            const ALL: &[Self] = &[$(Self::$variant,)+];
        }
    };
}

label_values! {
    /// How a client is connected.
    pub enum TransportLabel {
        /// TCP, plaintext or upgraded by STARTTLS.
        Starttls,
        /// TLS from the first byte.
        DirectTls,
        /// A stream over WebSocket.
        WebSocket,
        /// A BOSH session, whose requests also use HTTP connections.
        Bosh,
        /// An HTTP connection that is not a WebSocket.
        Http,
        /// A stream from another server.
        Federation,
        /// An external component's stream.
        Component,
    }
}

label_values! {
    /// The outcome of a handshake or an authentication.
    pub enum ResultLabel {
        /// The handshake or authentication succeeded.
        Success,
        /// The handshake or authentication failed because of the client, for example with a wrong password.
        Failure,
        /// The server could not decide in time.
        Unavailable,
    }
}

label_values! {
    /// A limit that was hit.
    pub enum LimitLabel {
        /// Total connections.
        Connections,
        /// Connections per address.
        ConnectionsPerAddress,
        /// New connections per address and second.
        ConnectionRate,
        /// The address is banned.
        Banned,
        /// The byte limit before authentication.
        Authentication,
        /// The TLS handshake timeout.
        Handshake,
        /// The maximum wait for login admission.
        Logins,
        /// The memory limit: a new connection or login was refused.
        Memory,
        /// Bytes or stanzas per second: reading was throttled.
        Rate,
        /// The limit on a session's stanzas that no router has accepted yet: reading from its socket was paused.
        Window,
        /// Bytes or stanzas waiting for a client that does not read: the stream was ended.
        Outgoing,
        /// The idle timeout: the stream was ended.
        Idle,
        /// New accounts of one address per hour.
        Registrations,
        /// HTTP requests of one address per second.
        RequestRate,
        /// An address's or account's quota of the buffers for BOSH requests, uploads or downloads.
        Share,
    }
}

label_set! {
    /// The label set of connection metrics.
    pub struct TransportLabelSet { transport: TransportLabel = TransportLabel::ALL.to_vec() }
    /// The label set of handshake and authentication metrics.
    pub struct ResultLabelSet { result: ResultLabel = ResultLabel::ALL.to_vec() }
    /// The label set of the limit metric.
    pub struct LimitLabelSet { limit: LimitLabel = LimitLabel::ALL.to_vec() }
    /// The label of refused resumptions.
    pub struct ReasonLabelSet { reason: &'static str = ["no_router", "overloaded", "malformed_id"] }

    pub(crate) struct DirectionLabel { direction: &'static str = ["in", "out"] }
    pub(crate) struct WebRequestLabels {
        route: &'static str = WEB_ROUTES,
        status: &'static str = STATUS_CLASSES,
    }
    pub(super) struct StanzaLabels {
        direction: &'static str = ["in", "out"],
        kind: &'static str = STANZA_KINDS,
    }
    pub(super) struct DeliveryLabel { kind: &'static str = ["direct", "room"] }
    pub(super) struct StanzaErrorLabel { condition: &'static str = Condition::ALL.iter().map(|it| it.name()) }
    pub(super) struct StreamEndLabel {
        reason: &'static str = StreamCondition::ALL.iter().map(|it| it.name()).chain(["closed", "lost"]),
    }
    pub(super) struct SessionStartLabel { outcome: &'static str = ["bound", "resumed", "abandoned"] }
    pub(super) struct LoginLabels {
        mechanism: &'static str = login_mechanisms(),
        outcome: &'static str = login_outcomes(),
    }
}

fn login_mechanisms() -> impl Iterator<Item = &'static str> {
    let others = [bearer::NAME, gssapi::NAME, "EXTERNAL", "ANONYMOUS", "unknown"];
    Mechanism::ALL.iter().map(|it| it.name()).chain(HashedToken::ALL.map(HashedToken::name)).chain(others)
}

/// The login outcomes whose series exist from start-up. The stream errors for malformed input are left out, because
/// they would double the number of series. Their series are created when they first occur.
fn login_outcomes() -> impl Iterator<Item = &'static str> {
    let stream_errors = [
        StreamCondition::ConnectionTimeout,
        StreamCondition::InternalServerError,
        StreamCondition::PolicyViolation,
        StreamCondition::ResourceConstraint,
        StreamCondition::SystemShutdown,
    ];
    let failures = SaslCondition::ALL.iter().map(|it| it.name()).chain(stream_errors.map(StreamCondition::name));
    failures.chain(["bound", "resumed", "abandoned"])
}
