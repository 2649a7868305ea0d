//! A connection manager's start-up configuration: plain values, built by the code that assembles the server.

pub(crate) mod acme;
pub(crate) mod client_networks;
pub(crate) mod peers;
pub(crate) mod protocol;
pub(crate) mod trusted_proxies;
pub(crate) mod web;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ipnet::IpNet;

use self::client_networks::ClientNetworks;
use self::trusted_proxies::ListenerProxies;
use crate::tls::client_certificates::ClientCa;
pub use crate::tls::config::{HostCertificate, TlsConfig};
pub use vesta_common::rate::Rate;
pub use vesta_xmpp::negotiation::receiving::HostOffer;

/// The configuration of a connection manager.
#[derive(Clone, Debug)]
pub struct Config {
    /// The manager's name in the cluster. It is stable across restarts.
    pub name: Arc<str>,
    /// The virtual hosts served, as prepared domainparts. The first is the default one.
    pub hosts: Vec<String>,
    /// Listen addresses for plaintext connections that upgrade with STARTTLS (RFC 6120 §5).
    pub starttls_addresses: Vec<SocketAddr>,
    /// Listen addresses for direct TLS (XEP-0368).
    pub direct_tls_addresses: Vec<SocketAddr>,
    /// The settings of the HTTP and HTTPS listeners.
    pub web: web::WebConfig,
    /// Streams with other servers and components. `None` disables them.
    pub peers: Option<peers::PeersConfig>,
    /// Listen addresses of the SOCKS5 proxy (XEP-0065).
    pub bytestream_addresses: Vec<SocketAddr>,
    /// Certificates to order by ACME.
    pub acme: Option<acme::AcmeConfig>,
    /// Peers that may begin a connection to a client port with a PROXY protocol header.
    pub trusted_proxies: Vec<IpNet>,
    /// Peers that may send a PROXY protocol header to the other listeners. The web listener's proxies may also send
    /// `X-Forwarded-For`.
    pub listener_proxies: ListenerProxies,
    /// The accept backlog of each listener, capped by `net.core.somaxconn`. Beyond it, clients appear to connect and
    /// are reset when they send data.
    pub listen_backlog: u32,
    /// Seed routers as `host:port`: one or more routers, or a name that resolves to all of them. A single empty address
    /// means the in-process router. The first router that answers reports the others.
    pub router_addresses: Vec<Arc<str>>,
    /// The TLS certificates.
    pub tls: TlsConfig,
    /// Whether SASL is offered only over TLS. Disable it only for development.
    pub require_tls: bool,
    /// Whether in-band registration is offered before authentication (XEP-0077).
    pub offers_registration: bool,
    /// The stream features that each virtual host's modules offer, by domain.
    pub features_by_host: BTreeMap<String, HostOffer>,
    /// The addresses from which each domain accepts clients. A domain without an entry accepts all.
    pub client_networks: BTreeMap<String, ClientNetworks>,
    /// The CAs of client certificates, by the domains that accept them.
    pub client_cas: BTreeMap<String, ClientCa>,
    /// The verifiers of Kerberos tickets, by the domains that accept them.
    pub kerberos_acceptors: BTreeMap<String, crate::kerberos::Acceptor>,
    /// The session flag that each Bind 2 feature sets, by the feature's namespace.
    pub bind2_feature_flags: BTreeMap<String, u16>,
    /// Resource and rate limits for peers.
    pub limits: LimitsConfig,
    /// Keepalives and timeouts for idle peers.
    pub liveness: LivenessConfig,
    /// The settings for session resumption.
    pub resumption: Resumption,
    /// Timeout for a request to a router, after which the client is told to retry later. It should be longer than a
    /// database failover and shorter than [`LimitsConfig::authentication_timeout`], which closes the stream.
    pub request_timeout: Duration,
    /// How long the shard of a client's account may have no reachable leader before the client is asked to reconnect
    /// elsewhere. It should be longer than a leader change.
    pub leader_timeout: Duration,
}

impl Config {
    /// A configuration with the default ports and limits, TLS data under `directory`, and a router in the same process.
    pub fn new(hosts: Vec<String>, directory: PathBuf) -> Self {
        let wildcard_addresses = |port| {
            vec![SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)), SocketAddr::from((Ipv6Addr::UNSPECIFIED, port))]
        };
        Self {
            name: "connection-manager".into(),
            hosts,
            starttls_addresses: wildcard_addresses(5222),
            direct_tls_addresses: wildcard_addresses(5223),
            web: Default::default(),
            acme: None,
            peers: None,
            bytestream_addresses: Vec::new(),
            trusted_proxies: Vec::new(),
            listener_proxies: Default::default(),
            listen_backlog: 4096,
            router_addresses: vec!["".into()],
            tls: TlsConfig { certificates: Vec::new(), directory, reload_interval: Duration::from_secs(5) },
            require_tls: true,
            offers_registration: false,
            features_by_host: BTreeMap::new(),
            client_networks: BTreeMap::new(),
            client_cas: BTreeMap::new(),
            kerberos_acceptors: BTreeMap::new(),
            bind2_feature_flags: BTreeMap::new(),
            limits: LimitsConfig::default(),
            liveness: LivenessConfig::default(),
            resumption: Resumption::default(),
            request_timeout: Duration::from_secs(25),
            leader_timeout: Duration::from_secs(15),
        }
    }
}

/// The settings for session resumption (XEP-0198 §5).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resumption {
    /// How long a session stays resumable after its connection is lost. A client may request less. Zero disables
    /// resumption. For this period the router and the manager both keep the session's outbox in memory.
    pub timeout: Duration,
    /// The `host:port` advertised to clients for resumption. They may resume at any manager.
    pub location: Option<String>,
}

impl Default for Resumption {
    fn default() -> Self {
        Self { timeout: Duration::from_secs(300), location: None }
    }
}

/// Resource and rate limits for peers. To throttle a peer, the manager delays reading its socket and sends no error.
#[derive(Clone, Debug)]
pub struct LimitsConfig {
    /// Maximum size of a first-level element before authentication, in bytes. The total before authentication is
    /// limited to four times this size.
    pub stanza_bytes_before_auth: usize,
    /// Maximum stanza size after authentication, in bytes.
    pub stanza_bytes_after_auth: usize,
    /// Time limit for a client from connecting to binding a resource, regardless of traffic (T10). Time spent waiting
    /// for the server does not count.
    pub authentication_timeout: Duration,
    /// Timeout for the client's part of a TLS handshake, and again for the rest of the handshake (T8).
    pub handshake_timeout: Duration,
    /// Maximum number of concurrent login steps, such as handshakes and router requests (T8). Further steps are queued.
    pub concurrent_logins_max: usize,
    /// The most work that logins may have in flight at the routers, in stanzas per worker thread.
    pub login_stanza_budget_per_thread: u32,
    /// How long a login may be queued. A login that would wait longer is refused immediately.
    pub login_wait_max: Duration,
    /// Rate limit on new logins. Excess logins wait.
    pub login_rate: Rate,
    /// The process's memory limit, in bytes. `None` uses the container's limit. New logins are refused above 90% of it
    /// (F22).
    pub memory_bytes_max: Option<u64>,
    /// Maximum number of connections. Further ones are closed immediately.
    pub connections_max: usize,
    /// Maximum number of connections per IPv4 address or IPv6 /64 network, across all connection managers that share
    /// their limits. Further ones are closed immediately.
    pub connections_per_address: u32,
    /// Rate limit on new connections per address. Excess connections are closed immediately.
    pub connection_rate: Rate,
    /// Addresses to which no per-address limit or ban applies.
    pub exempt_networks: Vec<IpNet>,
    /// Stanza rate per session, above which the session is throttled.
    pub stanza_rate: Rate,
    /// Byte rate per session, above which the session is throttled.
    pub byte_rate: Rate,
    /// Failed authentications after which a stream ends (RFC 6120 §6.4.5).
    pub auth_attempts_max: u32,
    /// Number of failed authentications, across all accounts, at which an address is banned. The count resets ten
    /// minutes after the first failure (T11).
    pub auth_failures_before_ban: u32,
    /// Duration of an address ban.
    pub ban_duration: Duration,
    /// Accounts that one address may register per hour (XEP-0077). 0: no limit.
    pub registrations_per_hour: u32,
    /// Whether `registrations_per_hour` also applies to loopback addresses.
    pub limit_loopback_registrations: bool,
    /// Maximum bytes queued for a client that does not read. Exceeding it ends the stream with `resource-constraint`
    /// (T61).
    pub outgoing_bytes_max: usize,
    /// Maximum stanzas queued for a client that does not read. Exceeding it ends the stream. It matches the router's
    /// limit, because a client that joins many rooms at once receives the presence of thousands of occupants.
    pub outgoing_stanzas_max: usize,
    /// How long a closing stream waits for the peer to read the final bytes and close its side.
    pub close_timeout: Duration,
}

impl Default for LimitsConfig {
    fn default() -> Self {
        Self {
            stanza_bytes_before_auth: 10_000,
            stanza_bytes_after_auth: 256 * 1024,
            authentication_timeout: Duration::from_secs(30),
            handshake_timeout: Duration::from_secs(10),
            concurrent_logins_max: 256,
            login_stanza_budget_per_thread: 20_000,
            memory_bytes_max: None,
            login_wait_max: Duration::from_secs(10),
            login_rate: Rate { per_second: 2_000.0, burst: 20_000.0 },
            connections_max: 1_000_000,
            connections_per_address: 1_000,
            connection_rate: Rate { per_second: 50.0, burst: 500.0 },
            exempt_networks: Vec::new(),
            stanza_rate: Rate { per_second: 1_000.0, burst: 2_000.0 },
            byte_rate: Rate { per_second: 1_048_576.0, burst: 2_097_152.0 },
            auth_attempts_max: 5,
            auth_failures_before_ban: 1_000,
            ban_duration: Duration::from_secs(3600),
            registrations_per_hour: 5,
            limit_loopback_registrations: false,
            outgoing_bytes_max: 4 * 1024 * 1024,
            outgoing_stanzas_max: 10_000,
            close_timeout: Duration::from_secs(5),
        }
    }
}

/// Keepalives and timeouts for idle peers. All times count from the last byte received from the peer.
#[derive(Clone, Copy, Debug)]
pub struct LivenessConfig {
    /// Idle time after which a whitespace keepalive is sent (RFC 6120 §4.6.1), so that TCP detects a dead peer.
    pub ping_after_idle: Duration,
    /// How long sent bytes may stay unacknowledged by the peer's TCP before the connection counts as lost.
    pub tcp_user_timeout: Duration,
    /// A stream ends with `connection-timeout` after this much silence; advertised as XEP-0478 `idle-seconds`. `None`:
    /// never.
    pub idle_timeout: Option<Duration>,
    /// A stream counts as lost when its client stays silent for this long after an ack request (XEP-0198). Zero: never.
    pub ack_timeout: Duration,
    /// Interval between liveness checks of all connections.
    pub sweep_interval: Duration,
}

impl Default for LivenessConfig {
    fn default() -> Self {
        Self {
            ping_after_idle: Duration::from_secs(150),
            tcp_user_timeout: Duration::from_secs(60),
            idle_timeout: Some(Duration::from_secs(3600)),
            ack_timeout: Duration::from_secs(60),
            sweep_interval: Duration::from_secs(10),
        }
    }
}
