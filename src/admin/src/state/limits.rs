//! The limits and timeouts of the console's listeners.

use std::net::IpAddr;
use std::time::Duration;

use ipnet::IpNet;
use vesta_common::client_address::is_in_ranges;
use vesta_common::rate::Rate;

/// Caps the configured per-address limit at a quarter of this listener's 256 connections. The configured limit is sized
/// for XMPP listeners with a million connections.
pub(crate) const CONNECTIONS_PER_ADDRESS_MAX: u32 = 64;

/// The limits that the console shares with the client listeners.
#[derive(Clone, Debug)]
pub struct Limits {
    /// If not empty, the only ranges that the console answers.
    pub allowed_networks: Vec<IpNet>,
    /// The ranges that the console refuses in any case.
    pub blocked_networks: Vec<IpNet>,
    /// The ranges to which no per-address limit or ban applies.
    pub exempt_networks: Vec<IpNet>,
    /// The maximum number of connections from one address to one listener. Values above 64 count as 64.
    pub connections_per_address: u32,
    /// The rate limit for new connections from one address.
    pub connection_rate: Rate,
    /// The maximum number of failed logins from one address within five minutes. Values above 100 count as 100.
    pub failed_logins_max: u32,
    /// Timeout for reading a PROXY protocol header, and for a TLS handshake.
    pub handshake_timeout: Duration,
    /// Timeout for reading a request's headers, and for an idle connection. Values above 15 s count as 15 s.
    pub header_timeout: Duration,
    /// How long sent data may remain unacknowledged by TCP.
    pub tcp_user_timeout: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            allowed_networks: Vec::new(),
            blocked_networks: Vec::new(),
            exempt_networks: Vec::new(),
            connections_per_address: CONNECTIONS_PER_ADDRESS_MAX,
            connection_rate: Rate { per_second: 50.0, burst: 500.0 },
            failed_logins_max: 100,
            handshake_timeout: Duration::from_secs(10),
            header_timeout: Duration::from_secs(15),
            tcp_user_timeout: Duration::from_secs(60),
        }
    }
}

impl Limits {
    pub(crate) fn admits(&self, client: IpAddr) -> bool {
        let is_allowed = self.allowed_networks.is_empty() || is_in_ranges(&self.allowed_networks, client);
        is_allowed && !is_in_ranges(&self.blocked_networks, client)
    }

    pub(crate) fn is_exempt(&self, client: IpAddr) -> bool {
        is_in_ranges(&self.exempt_networks, client)
    }
}
