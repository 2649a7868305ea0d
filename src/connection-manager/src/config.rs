//! What a connection manager is told at its start: plain values, built by whoever composes the server.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ipnet::IpNet;

pub use vesta_common::rate::Rate;
pub use vesta_xmpp::negotiation::receiving::HostOffer;

/// Everything a connection manager needs to know.
#[derive(Clone, Debug)]
pub struct Config {
    /// Its name in the cluster, the same at each start.
    pub name: Arc<str>,
    /// The virtual hosts served, as prepared domainparts. The first is the default one.
    pub hosts: Vec<String>,
    /// Where clients connect in clear and upgrade by STARTTLS (RFC 6120 §5).
    pub starttls: Vec<SocketAddr>,
    /// Where clients connect by TLS at once (XEP-0368).
    pub direct_tls: Vec<SocketAddr>,
    /// The HTTP listeners and what they serve.
    pub web: crate::web::WebConfig,
    /// Streams with other servers and components. `None`: there are none.
    pub peers: Option<crate::peers::PeersConfig>,
    /// Listen addresses of the SOCKS5 proxy (XEP-0065).
    pub bytestreams: Vec<SocketAddr>,
    /// Certificates to order by ACME.
    pub acme: Option<crate::AcmeConfig>,
    /// Peers that may begin a connection with a PROXY protocol header, or send `X-Forwarded-For`.
    pub trusted_proxies: Vec<IpNet>,
    /// Connections that the kernel holds for us until they are accepted, per listener; no more than `net.core.somaxconn`. Beyond that
    /// clients believe to be connected and are reset when they speak.
    pub backlog: u32,
    /// `host:port` where routers are found, of one or more of them or a name that stands for all; one empty address where the router is in the same process. Others come
    /// with the first router's welcome.
    pub routers: Vec<Arc<str>>,
    /// Certificates.
    pub tls: TlsConfig,
    /// Whether SASL is offered inside TLS only. Off for development alone.
    pub require_tls: bool,
    /// Whether in-band registration is offered before authentication (XEP-0077).
    pub registration: bool,
    /// What each virtual host's modules offer, by domain.
    pub host_offers: BTreeMap<String, HostOffer>,
    /// The CAs of client certificates, by the domains that accept them.
    pub client_cas: BTreeMap<String, crate::ClientCa>,
    /// The session slot that each feature of Bind 2 sets, by its namespace.
    pub bind_flags: BTreeMap<String, u16>,
    /// What bounds a peer.
    pub limits: LimitsConfig,
    /// When a silent peer is looked after.
    pub liveness: LivenessConfig,
    /// Whether clients may resume their sessions.
    pub resumption: Resumption,
    /// How long a request to a router may take before the client is told to try again later. Longer than a fail-over of the database,
    /// shorter than [`LimitsConfig::authentication_timeout`], which closes the stream.
    pub request_timeout: Duration,
    /// How long no router within reach may lead the shard of a client's account before the client is asked to go on elsewhere. Longer than a
    /// change of leader.
    pub leader_patience: Duration,
}

impl Config {
    /// A configuration with the default ports and limits, TLS data under `data`, and a router in the same process.
    pub fn new(hosts: Vec<String>, data: PathBuf) -> Self {
        let any = |port| {
            vec![SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)), SocketAddr::from((Ipv6Addr::UNSPECIFIED, port))]
        };
        Self {
            name: "connection-manager".into(),
            hosts,
            starttls: any(5222),
            direct_tls: any(5223),
            web: Default::default(),
            acme: None,
            peers: None,
            bytestreams: Vec::new(),
            trusted_proxies: Vec::new(),
            backlog: 4096,
            routers: vec!["".into()],
            tls: TlsConfig { certificates: Vec::new(), data, reload_every: Duration::from_secs(5) },
            require_tls: true,
            registration: false,
            host_offers: BTreeMap::new(),
            client_cas: BTreeMap::new(),
            bind_flags: BTreeMap::new(),
            limits: LimitsConfig::default(),
            liveness: LivenessConfig::default(),
            resumption: Resumption::default(),
            request_timeout: Duration::from_secs(25),
            leader_patience: Duration::from_secs(15),
        }
    }
}

/// Where certificates come from.
#[derive(Clone, Debug)]
pub struct TlsConfig {
    /// Certificates from files. A host without one gets a self-signed one.
    pub certificates: Vec<HostCertificate>,
    /// Where self-signed certificates are kept.
    pub data: PathBuf,
    /// How often the files are looked at for changes.
    pub reload_every: Duration,
}

/// The certificate of one virtual host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostCertificate {
    /// The virtual host, as in [`Config::hosts`].
    pub host: String,
    /// PEM file with the host's certificate first and the chain behind it.
    pub certificate: PathBuf,
    /// PEM file with the private key.
    pub key: PathBuf,
}

/// Whether clients may resume their sessions (XEP-0198 §5).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resumption {
    /// For how long after the loss of a connection; a client may wish for less. Zero: not at all. Until then the session's outbox is kept
    /// in memory, at the router and here.
    pub within: Duration,
    /// Where clients are told to come back to: `host:port`. They may come back anywhere.
    pub location: Option<String>,
}

impl Default for Resumption {
    fn default() -> Self {
        Self { within: Duration::from_secs(300), location: None }
    }
}

/// What bounds peers. Where it says "slows", the peer's socket is read later and no error is sent.
#[derive(Clone, Debug)]
pub struct LimitsConfig {
    /// Longest first-level element before authentication, in bytes. Four times as much may be sent in all before it.
    pub stanza_bytes_before: usize,
    /// Longest stanza after authentication, in bytes.
    pub stanza_bytes_after: usize,
    /// Time that a client may take from the connection to a bound resource, whatever arrives (T10). While it waits for us its time stands
    /// still.
    pub authentication_timeout: Duration,
    /// Time for a client's part of a TLS handshake, and for the rest of it (T8).
    pub handshake_timeout: Duration,
    /// Logins that are worked at at once: handshakes, questions to routers (T8). More wait.
    pub logins_at_once: usize,
    /// How long a login may wait for its turn. One that would wait longer is refused at once.
    pub login_wait: Duration,
    /// Logins that begin. More wait.
    pub login_rate: Rate,
    /// Memory that the process may take, in bytes; `None`: what its container may take. When nine tenths are taken no login begins (F22).
    pub memory: Option<u64>,
    /// Connections in all. More are closed at once.
    pub connections_max: usize,
    /// Connections of one IPv4 address or IPv6 /64 network, at all connection managers that share their limits. More are closed at once.
    pub connections_per_address: u32,
    /// New connections of one address: more are closed at once.
    pub connection_rate: Rate,
    /// Addresses to which no per-address limit or ban applies.
    pub exempt: Vec<IpNet>,
    /// Stanzas of one session: more slows.
    pub stanza_rate: Rate,
    /// Bytes of one session: more slows.
    pub byte_rate: Rate,
    /// Failed authentications after which a stream ends (RFC 6120 §6.4.5).
    pub attempts_max: u32,
    /// Failed authentications of one address, at whatever accounts, for which it is banned; they are forgotten ten minutes after the first
    /// one (T11).
    pub failures_max: u32,
    /// How long that lasts.
    pub ban: Duration,
    /// Accounts that one address may register per hour (XEP-0077). 0: no limit.
    pub registrations_per_hour: u32,
    /// Whether that limit also applies to loopback addresses.
    pub limit_loopback_registrations: bool,
    /// Bytes waiting for one client that does not read: more ends its stream with `resource-constraint` (T61).
    pub outgoing_bytes: usize,
    /// Stanzas waiting for one client that does not read: more ends its stream. As many as a router may have for it: who enters many rooms at
    /// once is told of thousands of people.
    pub outgoing_stanzas: usize,
    /// How long a stream that ends waits for its peer to take the last bytes and to close too.
    pub close_timeout: Duration,
}

impl Default for LimitsConfig {
    fn default() -> Self {
        Self {
            stanza_bytes_before: 10_000,
            stanza_bytes_after: 256 * 1024,
            authentication_timeout: Duration::from_secs(30),
            handshake_timeout: Duration::from_secs(10),
            logins_at_once: 256,
            memory: None,
            login_wait: Duration::from_secs(10),
            login_rate: Rate { per_second: 2_000.0, burst: 20_000.0 },
            connections_max: 1_000_000,
            connections_per_address: 1_000,
            connection_rate: Rate { per_second: 50.0, burst: 500.0 },
            exempt: Vec::new(),
            stanza_rate: Rate { per_second: 1_000.0, burst: 2_000.0 },
            byte_rate: Rate { per_second: 1_048_576.0, burst: 2_097_152.0 },
            attempts_max: 5,
            failures_max: 1_000,
            ban: Duration::from_secs(3600),
            registrations_per_hour: 5,
            limit_loopback_registrations: false,
            outgoing_bytes: 4 * 1024 * 1024,
            outgoing_stanzas: 10_000,
            close_timeout: Duration::from_secs(5),
        }
    }
}

/// When a silent peer is looked after. All times are counted from the last byte that came from it.
#[derive(Clone, Copy, Debug)]
pub struct LivenessConfig {
    /// A space is sent after this much silence (RFC 6120 §4.6.1), so that a dead peer is found out by TCP.
    pub ping_after: Duration,
    /// How long sent bytes may stay unacknowledged by the peer's TCP before the connection counts as lost.
    pub unacknowledged_max: Duration,
    /// A stream ends with `connection-timeout` after this much silence; advertised as XEP-0478 `idle-seconds`. `None`: never.
    pub close_after: Option<Duration>,
    /// How often all connections are looked at.
    pub sweep_every: Duration,
}

impl Default for LivenessConfig {
    fn default() -> Self {
        Self {
            ping_after: Duration::from_secs(150),
            unacknowledged_max: Duration::from_secs(60),
            close_after: Some(Duration::from_secs(3600)),
            sweep_every: Duration::from_secs(10),
        }
    }
}
