//! The `[proxy]` table of the configuration file.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Settings, address};

const DEFAULT_PORT: u16 = 7777;

/// The SOCKS5 proxy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Proxy {
    /// Enables the service `proxy.` at the first virtual host, for the users of all hosts. Set it on all nodes.
    pub enabled: bool,
    /// The connection managers' listen addresses.
    #[serde(deserialize_with = "address::deserialize_list")]
    pub listen: Vec<SocketAddr>,
    /// Address ranges of load balancers that may send a PROXY protocol header here. Default: `clients.trusted_proxies`.
    pub trusted_proxies: Option<Vec<address::IpRange>>,
    /// The name or IP address at which clients reach them. Default: the first virtual host's domain.
    pub public_host: Option<String>,
    /// The port that clients connect to at `public_host`. Default: the port of the first listen address.
    pub public_port: Option<u16>,
}

impl Default for Proxy {
    fn default() -> Self {
        Self {
            enabled: false,
            listen: vec![(Ipv4Addr::UNSPECIFIED, DEFAULT_PORT).into(), (Ipv6Addr::UNSPECIFIED, DEFAULT_PORT).into()],
            trusted_proxies: None,
            public_host: None,
            public_port: None,
        }
    }
}

/// Builds the configuration of the XEP-0065 module. `None` if the proxy is disabled.
pub fn module_config(Settings { proxy, hosts, .. }: &Settings) -> Option<vesta_modules::xep0065_proxy::Config> {
    let domain = hosts[0].domain.clone();
    let port = proxy.public_port.or(proxy.listen.first().map(SocketAddr::port)).unwrap_or(DEFAULT_PORT);
    proxy.enabled.then(|| vesta_modules::xep0065_proxy::Config {
        host: proxy.public_host.clone().unwrap_or(domain.clone()),
        domain,
        port,
    })
}

/// The former name of [`module_config`].
#[deprecated(note = "renamed to `module_config`")]
pub use module_config as module;
