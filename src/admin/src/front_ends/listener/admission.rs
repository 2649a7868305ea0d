//! Applies per-address limits, so that one address cannot use all of a listener's connections (threat T10).

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ipnet::IpNet;
use parking_lot::Mutex;
use tokio::time::Instant;
use vesta_common::client_address::{is_in_ranges, network_of};
use vesta_common::per_address::{PerAddressLimiter, Refusal};
use vesta_common::rate::Rate;

/// Caps the configured per-address limit at a quarter of this listener's 256 connections. The configured limit is sized for XMPP
/// listeners with a million connections.
const CONNECTIONS_PER_ADDRESS_MAX: u32 = 64;
/// The longest delay for a connection over the rate limit. A script that connects for each request is slowed down instead of failing.
const RATE_LIMIT_DELAY_MAX: Duration = Duration::from_millis(500);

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
    pub(super) fn admits(&self, client: IpAddr) -> bool {
        let is_allowed = self.allowed_networks.is_empty() || is_in_ranges(&self.allowed_networks, client);
        is_allowed && !is_in_ranges(&self.blocked_networks, client)
    }

    pub(crate) fn is_exempt(&self, client: IpAddr) -> bool {
        is_in_ranges(&self.exempt_networks, client)
    }
}

/// Counts each address's connections to one listener.
pub(super) struct Admission {
    limits: Limits,
    per_address: Arc<Mutex<PerAddressLimiter>>,
}

/// One connection of an address, released on drop.
pub(super) struct ConnectionSlot {
    per_address: Arc<Mutex<PerAddressLimiter>>,
    network: IpAddr,
}

impl Admission {
    pub(super) fn new(mut limits: Limits) -> Self {
        limits.connections_per_address = limits.connections_per_address.min(CONNECTIONS_PER_ADDRESS_MAX);
        Self { per_address: Arc::new(Mutex::new(PerAddressLimiter::new(limits.connection_rate))), limits }
    }

    /// Admits a connection, after any delay that the rate limit requires. Returns a guard that counts against the address's connection
    /// limit, or `None` if the address is exempt.
    pub(super) async fn admit_connection(
        &self,
        client: IpAddr,
        is_banned: bool,
    ) -> Result<Option<ConnectionSlot>, Refusal> {
        /// A banned address keeps enough connections for an operator to see the ban and lift it.
        const CONNECTIONS_WHILE_BANNED_MAX: u32 = 4;
        if self.limits.is_exempt(client) {
            return Ok(None);
        }
        let (network, configured_max) = (network_of(client), self.limits.connections_per_address);
        let connections_max = if is_banned { configured_max.min(CONNECTIONS_WHILE_BANNED_MAX) } else { configured_max };
        let wait = self.per_address.lock().admit(network, connections_max, RATE_LIMIT_DELAY_MAX, Instant::now())?;
        let slot = ConnectionSlot { per_address: self.per_address.clone(), network };
        if !wait.is_zero() {
            tokio::time::sleep(wait).await;
        }
        Ok(Some(slot))
    }

    /// Admits a request that a proxy has forwarded. The request occupies a proxy connection, so it counts against the client's connection
    /// limit.
    pub(super) fn admit_forwarded_request(&self, client: IpAddr) -> Result<Option<ConnectionSlot>, Refusal> {
        if self.limits.is_exempt(client) {
            return Ok(None);
        }
        let network = network_of(client);
        self.per_address.lock().admit_without_rate_limit(
            network,
            self.limits.connections_per_address,
            Instant::now(),
        )?;
        Ok(Some(ConnectionSlot { per_address: self.per_address.clone(), network }))
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.per_address.lock().release(self.network);
    }
}
