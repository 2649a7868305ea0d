//! The `[console]` table of the configuration file.

use std::net::SocketAddr;
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ConfigError, address};

/// The web console and the REST APIs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Console {
    /// `false` closes both listeners.
    pub enabled: bool,
    /// Listen address for plain HTTP, from this machine or from a proxy with TLS. An address beyond loopback causes a
    /// warning. Default: `127.0.0.1:9090` for `vesta serve`, and none in a cluster.
    #[serde(deserialize_with = "address::deserialize_optional")]
    pub http: Option<SocketAddr>,
    /// Listen address for HTTPS, such as `":9443"`. It uses the hosts' certificates unless `certificate` is set.
    /// Default: none.
    #[serde(deserialize_with = "address::deserialize_optional")]
    pub https: Option<SocketAddr>,
    /// PEM file with a certificate for `https`, followed by its chain. Reloaded when it changes.
    pub certificate: Option<PathBuf>,
    /// PEM file with the certificate's private key.
    pub key: Option<PathBuf>,
    /// The URL at which people reach the console, without a path. An `http://` URL allows logins without TLS.
    pub public_url: Option<String>,
    /// Address ranges of proxies that may send `X-Forwarded-For` or a PROXY protocol header here. Default:
    /// `clients.trusted_proxies`.
    pub trusted_proxies: Option<Vec<address::IpRange>>,
    /// If not empty, the console and the REST APIs answer only these address ranges, such as `["10.0.0.0/8"]`.
    pub allowed_networks: Vec<address::IpRange>,
    /// Address ranges that the console and the REST APIs refuse, even within `allowed_networks`.
    pub blocked_networks: Vec<address::IpRange>,
    /// File with a shared secret for Openfire's REST API, so that scripts can keep theirs. An API token works in its
    /// place too.
    pub openfire_secret_file: Option<PathBuf>,
    /// Enables `/userservice` in Openfire's REST API. It takes the secret and passwords in its URL, which proxies may
    /// log.
    pub openfire_userservice: bool,
}

impl Default for Console {
    fn default() -> Self {
        Self {
            enabled: true,
            http: None,
            https: None,
            certificate: None,
            key: None,
            public_url: None,
            trusted_proxies: None,
            allowed_networks: Vec::new(),
            blocked_networks: Vec::new(),
            openfire_secret_file: None,
            openfire_userservice: false,
        }
    }
}

/// Whether two listeners would claim the same port on the same interface.
fn listeners_conflict(first: SocketAddr, second: SocketAddr) -> bool {
    // For port 0, the system chooses a free port.
    let is_same_port = first.port() == second.port() && first.port() != 0;
    let is_same_family = first.is_ipv4() == second.is_ipv4();
    let has_wildcard = first.ip().is_unspecified() || second.ip().is_unspecified();
    let shares_interface = first.ip() == second.ip() || (is_same_family && has_wildcard);
    is_same_port && shares_interface
}

impl Console {
    /// A warning for the operator if other machines can reach the console's plaintext listener.
    pub fn plaintext_warning(&self) -> Option<String> {
        let address = self.http?;
        if !self.enabled || address.ip().to_canonical().is_loopback() {
            return None;
        }
        Some(format!(
            "console.http listens on {address} without TLS, so passwords and tokens cross the network in plaintext; use console.https, \
             or let only a proxy with TLS reach this address"
        ))
    }

    pub(super) fn validate(&self) -> Result<(), ConfigError> {
        let invalid = |key, reason: &str| Err(ConfigError::Invalid { key, reason: reason.into() });
        if self.certificate.is_some() != self.key.is_some() {
            return invalid("console.certificate", "set both console.certificate and console.key");
        }
        if self.certificate.is_some() && self.https.is_none() {
            return invalid("console.certificate", "it needs console.https, such as \":9443\"");
        }
        if let (Some(http), Some(https)) = (self.http, self.https)
            && listeners_conflict(http, https)
        {
            return invalid("console.https", "console.http has this port; choose another");
        }
        let Some(url) = &self.public_url else { return Ok(()) };
        super::web::parse_base_url("console.public_url", url)?;
        // Two slashes follow the scheme. A third one starts a path.
        let has_path = url.trim_end_matches('/').matches('/').count() > 2;
        if has_path {
            let reason = "the console needs a host name or port of its own, without a path".into();
            return Err(ConfigError::Invalid { key: "console.public_url", reason });
        }
        Ok(())
    }
}
