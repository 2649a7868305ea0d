//! XEP-0215: External Service Discovery (version 1.0.0): the STUN and TURN servers for calls.
//!
//! TURN credentials are derived from a secret that the TURN server shares (coturn's `use-auth-secret`), and expire by
//! themselves.

use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{Context, Hooks, IqAnswer, IqHandler, IqRequest, Scope};
use vesta_engine::module::{Module, Spec, Status};
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::sasl::{Hash, encode_base64, scram};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Secret, StanzaError};

use crate::entity::hash_name;
use crate::manifest::{Manifest, SettingsPlace};

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "calls", section: "calls", rank: 1 }]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 215,
    title: "External Service Discovery",
    version: "1.0.0",
    status: Status::Complete,
    since: "0.1.1",
    note: "STUN and TURN, with time-limited credentials; changes are not pushed",
};

const NAMESPACE: &str = "urn:xmpp:extdisco:2";
/// The default ports of STUN and TURN.
const PLAIN_PORT: u16 = 3478;
const TLS_PORT: u16 = 5349;

/// Key `external_services`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables the module. It is advertised only if there are services.
    pub enabled: bool,
    /// STUN and TURN servers as URIs, such as "stun:turn.example.com" and "turn:turn.example.com:3478?transport=tcp".
    pub services: Vec<ServiceUri>,
    /// The secret that the TURN servers share.
    pub secret: String,
    /// A file with that secret, which is read at start-up.
    pub secret_file: String,
    /// Seconds for which TURN credentials are valid.
    pub credentials_seconds: u32,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            enabled: true,
            services: Vec::new(),
            secret: String::new(),
            secret_file: String::new(),
            credentials_seconds: 86_400,
        }
    }
}

impl fmt::Debug for Config {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Config")
            .field("enabled", &self.enabled)
            .field("services", &self.services)
            .finish_non_exhaustive()
    }
}

impl Config {
    /// Whether a TURN server is listed.
    pub fn needs_secret(&self) -> bool {
        self.enabled && self.services.iter().any(ServiceUri::needs_credentials)
    }
}

/// A STUN or TURN URI (RFC 7064, RFC 7065).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
#[schemars(with = "String")]
pub struct ServiceUri {
    text: String,
    kind: String,
    host: String,
    port: u16,
    transport: String,
}

impl TryFrom<String> for ServiceUri {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        Self::parse(&text).ok_or_else(|| {
            format!("{text:?} is not a STUN or TURN URI: write it as \"turn:turn.example.com:3478?transport=udp\"")
        })
    }
}

impl From<ServiceUri> for String {
    fn from(uri: ServiceUri) -> Self {
        uri.text
    }
}

/// Splits `host[:port]`. Returns `None` if the port is invalid.
fn split_port(address: &str, default_port: u16) -> Option<(&str, u16)> {
    // The colons inside the brackets of an IPv6 address do not introduce a port.
    if address.ends_with(']') {
        return Some((address, default_port));
    }
    let Some((host, port)) = address.rsplit_once(':') else { return Some((address, default_port)) };
    let port: u16 = port.parse().ok()?;
    if port == 0 { None } else { Some((host, port)) }
}

/// Validates a host name or an IP address. Returns an IPv6 address without its brackets.
fn parse_host(host: &str) -> Option<&str> {
    if let Some(address) = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'))
        && address.parse::<std::net::Ipv6Addr>().is_ok()
    {
        return Some(address);
    }
    let is_name = !host.is_empty() && host.chars().all(|letter| letter.is_alphanumeric() || "-._".contains(letter));
    is_name.then_some(host)
}

impl ServiceUri {
    /// Parses `scheme:host[:port][?transport=udp|tcp]`.
    fn parse(text: &str) -> Option<Self> {
        let (scheme, rest) = text.trim().split_once(':')?;
        let kind = scheme.to_ascii_lowercase();
        let (default_transport, default_port) = match kind.as_str() {
            "stun" | "turn" => ("udp", PLAIN_PORT),
            "stuns" | "turns" => ("tcp", TLS_PORT),
            _ => return None,
        };
        let (address, transport) = rest.split_once("?transport=").unwrap_or((rest, default_transport));
        if !matches!(transport, "udp" | "tcp") {
            return None;
        }
        let (host, port) = split_port(address, default_port)?;
        let host = parse_host(host)?.to_owned();
        Some(Self { text: text.to_owned(), kind, host, port, transport: transport.to_owned() })
    }

    fn needs_credentials(&self) -> bool {
        self.kind.starts_with("turn")
    }
}

/// The external service discovery module. The server has already read `secret_file` into the configuration's `secret`.
pub struct ExternalServices(pub Config);

impl Module for ExternalServices {
    fn name(&self) -> &'static str {
        "external_services"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        if !self.0.services.is_empty() {
            hooks.server.feature(NAMESPACE);
            hooks.iq_get(NAMESPACE, "services", Scope::Server, self.clone());
            hooks.iq_get(NAMESPACE, "credentials", Scope::Server, self);
        }
    }
}

impl ExternalServices {
    /// Builds a `<service/>`. For a TURN server, it includes temporary credentials for the context's account.
    fn service_element(&self, context: &Context<'_>, uri: &ServiceUri) -> Element {
        let service = Element::new(NAMESPACE, "service")
            .with("type", &uri.kind)
            .with("host", &uri.host)
            .with("port", uri.port.to_string())
            .with("transport", &uri.transport);
        if !uri.needs_credentials() {
            return service;
        }
        // SCRAM's server signature is a plain HMAC, and coturn expects HMAC-SHA-1 in Base64.
        let sign = |text: &str| {
            encode_base64(&scram::server_signature(Hash::Sha1, &Secret::from(self.0.secret.as_str()), text.as_bytes()))
        };
        let expires_at_seconds = context.now().0 / 1_000 + u64::from(self.0.credentials_seconds);
        // TURN sends the user name in plaintext, so a pseudonym is used instead of the JID. The pseudonym is stable,
        // for the TURN server's per-user quotas.
        let username = format!("{expires_at_seconds}:{}", hash_name(&sign(context.account.jid.as_str())));
        let service = service
            .with("restricted", "true")
            .with("expires", DateTime::from_unix_ms(expires_at_seconds * 1_000).to_string());
        service.with("password", sign(&username)).with("username", username)
    }
}

#[async_trait]
impl IqHandler for ExternalServices {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        if context.session.is_none() {
            return Err(
                StanzaError::new(Condition::Forbidden).with_text("Only this domain's users may use these services.")
            );
        }
        let payload = request.payload()?;
        let criteria = if payload.name() == "services" {
            Some(&payload)
        } else {
            payload.child(NAMESPACE, "service").filter(|it| it.attribute("host").is_some())
        };
        let criteria = criteria
            .ok_or_else(|| StanzaError::new(Condition::BadRequest).with_text("Specify the service's host and type."))?;
        let matches_criteria = |uri: &&ServiceUri| {
            let attributes = [
                ("type", &uri.kind),
                ("host", &uri.host),
                ("port", &uri.port.to_string()),
                ("transport", &uri.transport),
            ];
            attributes.into_iter().all(|(name, value)| criteria.attribute(name).is_none_or(|it| it == value))
        };
        let services = self.0.services.iter().filter(matches_criteria).map(|uri| self.service_element(context, uri));
        let answer = Element::new(NAMESPACE, payload.name())
            .with_optional("type", payload.attribute("type"))
            .with_children(services);
        if answer.name() == "credentials" && answer.nodes().is_empty() {
            return Err(Condition::ItemNotFound.into());
        }
        Ok(Some(answer))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transcript::{assert_iq_response, online_users, text_between, world};

    #[test]
    fn uris_are_parsed_with_their_defaults() {
        let parse = |text: &str| {
            ServiceUri::try_from(text.to_owned())
                .map(|it| format!("{} {} {} {}", it.kind, it.host, it.port, it.transport))
        };
        assert_eq!(parse("stun:example.com").unwrap(), "stun example.com 3478 udp");
        assert_eq!(parse("turns:[::1]").unwrap(), "turns ::1 5349 tcp");
        assert_eq!(parse("TURN:192.0.2.1:80?transport=tcp").unwrap(), "turn 192.0.2.1 80 tcp");
        for invalid in
            ["example.com", "turn://example.com", "turn:", "turn:a:0", "turn:a:99999", "turn:a?transport=sctp"]
        {
            assert!(parse(invalid).unwrap_err().contains(invalid));
        }
    }

    #[test]
    fn only_turn_services_get_credentials() {
        let world = world("external_services = { secret = 's', services = ['stun:s.example', 'turn:t.example'] }");
        let [juliet] = online_users(&world, ["juliet"]);
        let get = |request: &str, pattern| {
            assert_iq_response(&juliet, "get", "example.com", &request.replace('~', NAMESPACE), pattern)
        };
        get("<services xmlns='~' type='stun'/>", "s.example !t.example !password");
        let answer =
            get("<credentials xmlns='~'><service host='t.example' type='turn'/></credentials>", "password= expires=");
        assert!(!text_between(&answer, "username='", '\'').contains("juliet"));
        get("<credentials xmlns='~'><service host='other.example' type='turn'/></credentials>", "item-not-found");
        get("<credentials xmlns='~'/>", "bad-request");
    }
}
