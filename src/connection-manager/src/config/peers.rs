//! The configuration of streams with other servers and components.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ipnet::IpNet;
use vesta_xmpp::Envelope;

use super::Rate;

/// The kind of peer that a listener accepts, and how TLS starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListenerKind {
    /// Servers, with STARTTLS.
    Starttls,
    /// Servers, with direct TLS (XEP-0368).
    DirectTls,
    /// Components, without TLS.
    Component,
    /// Components, with direct TLS.
    ComponentTls,
}

/// Distinguishes local domains from remote ones, and supplies the federation policy for each.
pub trait DomainPolicy: std::fmt::Debug + Send + Sync {
    /// Whether `domain` is a virtual host, a service or a component of this server.
    fn is_local(&self, domain: &str) -> bool;

    /// Whether `domain` belongs to another server with which federation is allowed.
    fn is_remote(&self, domain: &str) -> bool;

    /// Whether the server of `domain` may present an invalid certificate and authenticate by dialback instead.
    fn allows_dialback(&self, domain: &str) -> bool;

    /// The stanzas that a component gets when it connects. `None` if the domain is not a component's.
    fn component_greeting_stanzas(&self, component: &str) -> Option<Vec<Envelope>>;

    /// The size limit for the responses of `domain` to a virtual host's own requests, if it is not that of other
    /// stanzas.
    fn response_bytes_max(&self, _domain: &str) -> Option<usize> {
        None
    }
}

/// An endpoint to connect to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// A host name or an IP address.
    pub host: String,
    /// The TCP port.
    pub port: u16,
    /// Whether the connection begins with TLS.
    pub is_direct_tls: bool,
}

/// The listeners, policy and limits for streams with other servers and components.
#[derive(Clone, Debug)]
pub struct PeersConfig {
    /// The listen addresses.
    pub listeners: Vec<(ListenerKind, SocketAddr)>,
    /// The local domains and the federation policy.
    pub domain_policy: Arc<dyn DomainPolicy>,
    /// The CAs that other servers' certificates must chain to.
    pub trust_store: crate::tls::trust_store::TrustStore,
    /// Static routes, each of which replaces DNS for a domain and its subdomains.
    pub routes: BTreeMap<String, Route>,
    /// Private address ranges that may be contacted when DNS resolves to them.
    pub allowed_private_ranges: Vec<IpNet>,
    /// Maximum stanza size, in bytes.
    pub stanza_bytes_max: usize,
    /// Stanza rate per stream from another server, above which the stream is throttled.
    pub stanza_rate: Rate,
    /// Byte rate per stream from another server, above which the stream is throttled.
    pub byte_rate: Rate,
    /// A stream with another server is closed after this time without a stanza.
    pub idle_timeout: Duration,
}

impl PeersConfig {
    /// The size of the largest stanza that `domain` may send.
    pub(crate) fn stream_bytes_max(&self, domain: &str) -> usize {
        self.stanza_bytes_max.max(self.domain_policy.response_bytes_max(domain).unwrap_or(0))
    }
}
