//! Builds the row that describes one session in the output of `session.list` and `session.show`.

use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::de::value::{Error, StrDeserializer};
use serde::{Deserialize, Serialize};
use vesta_engine::Session;
use vesta_engine::login::SessionLogin;
use vesta_management::people::Person;
use vesta_router::views::SessionView;
use vesta_xmpp::{Element, ns};

use crate::types::Time;

const STATUS_TEXT_CHARS_MAX: usize = 500;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Transport {
    Tcp,
    DirectTls,
    Websocket,
    Bosh,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Security {
    Tls,
    External,
    Plaintext,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Presence {
    Online,
    Chat,
    Away,
    Xa,
    Dnd,
    Unavailable,
    Detached,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub(crate) struct Row {
    #[schemars(extend("format" = "session"))]
    pub(crate) session: String,
    /// `online`, `chat`, `away`, `xa`, `dnd`, `unavailable`, or `detached` while it awaits resumption.
    presence: Presence,
    status_text: String,
    client: String,
    manager: String,
    since: Time,
    /// The SASL mechanism of its current stream.
    mechanism: String,
    /// Empty without TLS, over BOSH, and behind a proxy that terminates TLS.
    key_exchange: String,
    tls_version: String,
    priority: Option<i8>,
    shard: u32,
    resumable: bool,
    /// The client's IP address.
    #[schemars(extend("x-column" = false))]
    ip_address: Option<String>,
    /// When it sent its current presence.
    #[schemars(extend("x-column" = false))]
    presence_since: Option<Time>,
    #[schemars(extend("x-column" = false))]
    transport: Option<Transport>,
    /// `external` if encryption is left to HTTPS or a proxy.
    #[schemars(extend("x-column" = false))]
    security: Option<Security>,
    /// The name and version that the client has reported on request.
    #[schemars(extend("x-column" = false))]
    pub(crate) software: Option<String>,
}

impl Person for Row {
    fn address(&self) -> &str {
        &self.session
    }
}

impl Row {
    pub(crate) fn new(view: &SessionView<'_>) -> Self {
        let session = view.session;
        let login = SessionLogin::from_session(view.session);
        Self {
            session: session.jid.to_string(),
            presence: presence(view),
            status_text: presence_text(session, "status")
                .unwrap_or_default()
                .chars()
                .take(STATUS_TEXT_CHARS_MAX)
                .collect(),
            client: crate::services::statistics::client_name(session),
            manager: view.manager.into(),
            since: Time(session.bound_at.0),
            mechanism: login.mechanism.into(),
            key_exchange: login.key_exchange.into(),
            tls_version: login.tls.into(),
            priority: session.priority(),
            shard: view.shard.0,
            resumable: view.is_resumable,
            ip_address: ip_address(session).map(str::to_owned),
            presence_since: session.available.as_ref().map(|presence| Time(presence.since.0)),
            transport: transport(session),
            security: security(session),
            software: vesta_modules::xep0092_version::client_software(session),
        }
    }
}

const IP_ADDRESS_INDEX: usize = 4;
const TRANSPORT_INDEX: usize = 5;

/// One field of the session's login slot, a space-separated text in which the connection manager describes the login.
/// The address and the transport follow the four fields of [`SessionLogin`]. A connection manager of an earlier release
/// sends neither.
fn login_field(session: &Session, index: usize) -> Option<&str> {
    let fields = std::str::from_utf8(session.slots.get(vesta_engine::Slot::LOGIN)?).ok()?;
    fields.split(' ').nth(index)
}

/// Parses the serialized name of an enum's variant.
fn parse_variant<T: DeserializeOwned>(name: &str) -> Option<T> {
    T::deserialize(StrDeserializer::<Error>::new(name)).ok()
}

pub(crate) fn ip_address(session: &Session) -> Option<&str> {
    login_field(session, IP_ADDRESS_INDEX)
}

pub(crate) fn transport(session: &Session) -> Option<Transport> {
    parse_variant(login_field(session, TRANSPORT_INDEX)?)
}

pub(crate) fn security(session: &Session) -> Option<Security> {
    if !SessionLogin::from_session(session).tls.is_empty() {
        return Some(Security::Tls);
    }
    // Vesta has done no TLS itself. On any transport but plain TCP, HTTPS or a proxy may have.
    transport(session).map(|it| if it == Transport::Tcp { Security::Plaintext } else { Security::External })
}

pub(crate) fn presence(view: &SessionView<'_>) -> Presence {
    if view.is_detached {
        return Presence::Detached;
    }
    if view.session.available.is_none() {
        return Presence::Unavailable;
    }
    match presence_text(view.session, "show").as_deref().and_then(parse_variant) {
        Some(show @ (Presence::Chat | Presence::Away | Presence::Xa | Presence::Dnd)) => show,
        _ => Presence::Online,
    }
}

/// The text of a child element, such as `show`, of the session's current presence.
pub(crate) fn presence_text(session: &Session, name: &str) -> Option<String> {
    session.available.as_ref()?.stanza.to_element().ok()?.child(ns::CLIENT, name).map(Element::text)
}
