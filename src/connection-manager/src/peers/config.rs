//! The configuration of streams with other servers and components.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ipnet::IpNet;
use vesta_xmpp::Envelope;

use crate::Rate;

/// What a listener's peers speak.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listening {
    /// Servers, with STARTTLS.
    Starttls,
    /// Servers, with direct TLS (XEP-0368).
    DirectTls,
    /// Components, without TLS.
    Component,
    /// Components, with direct TLS.
    ComponentTls,
}

/// Who owns which domain, and what they may do.
pub trait Domains: std::fmt::Debug + Send + Sync {
    /// Whether it is a virtual host, a service or a component.
    fn is_ours(&self, domain: &str) -> bool;

    /// Whether it is another server's, and federation with it is allowed.
    fn is_remote(&self, domain: &str) -> bool;

    /// Whether that server may have an invalid certificate, and then prove its domain by dialback.
    fn allows_dialback(&self, domain: &str) -> bool;

    /// The stanzas that a component gets when it connects. `None` if the domain is not a component's.
    fn greeting(&self, component: &str) -> Option<Vec<Envelope>>;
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

/// Listeners and policy.
#[derive(Clone, Debug)]
pub struct PeersConfig {
    /// The listen addresses.
    pub listeners: Vec<(Listening, SocketAddr)>,
    /// The domains.
    pub domains: Arc<dyn Domains>,
    /// The CAs that other servers' certificates must chain to.
    pub trust: super::Trust,
    /// Replace DNS for a domain and its subdomains.
    pub routes: BTreeMap<String, Route>,
    /// Private address ranges that DNS may lead to.
    pub private_ranges: Vec<IpNet>,
    /// The largest stanza.
    pub stanza_bytes: usize,
    /// Stanzas per stream from another server. Beyond that, it is read more slowly.
    pub stanza_rate: Rate,
    /// Likewise, bytes.
    pub byte_rate: Rate,
    /// A stream with another server is closed after this time without a stanza.
    pub idle_timeout: Duration,
}
