//! Which proxies may name the client's address at which listeners (threat T64).

use std::net::IpAddr;

use ipnet::IpNet;
use vesta_common::client_address::is_in_ranges;

use super::Config;
use super::peers::ListenerKind;
use super::protocol::Protocol;

/// The trusted proxies of each kind of listener. `None` stands for those of the client ports,
/// [`crate::Config::trusted_proxies`].
#[derive(Clone, Debug, Default)]
pub struct ListenerProxies {
    /// For the HTTP and HTTPS listeners.
    pub web: Option<Vec<IpNet>>,
    /// For the listeners for other servers.
    pub federation: Option<Vec<IpNet>>,
    /// For the listeners for components.
    pub components: Option<Vec<IpNet>>,
    /// For the SOCKS5 proxy.
    pub bytestreams: Option<Vec<IpNet>>,
}

#[derive(Debug)]
pub(crate) struct TrustedProxies {
    clients: Vec<IpNet>,
    others: ListenerProxies,
}

impl TrustedProxies {
    pub(crate) fn new(config: &Config) -> Self {
        Self { clients: config.trusted_proxies.clone(), others: config.listener_proxies.clone() }
    }

    /// Whether `address` is a trusted proxy for this kind of listener. A listener without a list of its own uses that
    /// of the client ports.
    pub(crate) fn contains(&self, listener: Protocol, address: IpAddr) -> bool {
        let own = match listener {
            Protocol::Starttls | Protocol::DirectTls => &None,
            Protocol::Web(_) => &self.others.web,
            Protocol::Peer(ListenerKind::Starttls | ListenerKind::DirectTls) => &self.others.federation,
            Protocol::Peer(ListenerKind::Component | ListenerKind::ComponentTls) => &self.others.components,
            Protocol::Bytestreams => &self.others.bytestreams,
        };
        is_in_ranges(own.as_ref().unwrap_or(&self.clients), address)
    }
}
