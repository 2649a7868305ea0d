//! Every key, with its default. A doc comment here is the key's documentation in the generated default file.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::address;
use super::headers::Headers;
use super::quantity::{Period, Size};

/// The whole configuration.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Settings {
    /// This node's name: unique among the nodes of its role, and the name in its certificate (`vesta://ROLE/NAME`).
    pub name: String,
    /// How many threads serve connections; 0: one for each core that this process may use. Where several processes share a
    /// machine, as many threads in all as it has cores: five processes with two threads each cost twice the CPU on two cores.
    pub threads: u16,
    /// The virtual hosts. The first one is the default for clients that name none by SNI.
    pub hosts: Vec<Host>,
    /// Where durable data is kept.
    pub storage: Storage,
    /// What connection managers share and may forget.
    pub redis: Redis,
    /// Where clients connect, and how.
    pub clients: Clients,
    /// What bounds clients. Where it says "slows", a client's socket is read later and no error is sent.
    pub limits: Limits,
    /// Passwords and logins.
    pub authentication: Authentication,
    /// The nodes of a cluster, and how they reach each other. Of no concern to `vesta serve`.
    pub cluster: Cluster,
    /// Health, metrics and administration.
    pub administration: Administration,
    /// Logs, and the export of traces, metrics and logs.
    pub telemetry: Telemetry,
    /// The XEPs. A virtual host may override each key in its own table `modules`.
    pub modules: vesta_modules::Config,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            name: "vesta".into(),
            threads: 0,
            hosts: vec![Host::default()],
            storage: Storage::default(),
            redis: Redis::default(),
            clients: Clients::default(),
            limits: Limits::default(),
            authentication: Authentication::default(),
            cluster: Cluster::default(),
            administration: Administration::default(),
            telemetry: Telemetry::default(),
            modules: vesta_modules::Config::default(),
        }
    }
}

/// A virtual host.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Host {
    /// Its domain.
    pub domain: String,
    /// PEM file with its certificate, the chain behind it; read again when it changes. Without one, a self-signed certificate is
    /// made at the first start.
    pub certificate: Option<PathBuf>,
    /// PEM file with the certificate's private key.
    pub key: Option<PathBuf>,
    /// Overrides keys of `[modules]` for this host.
    #[schemars(with = "Option<BTreeMap<String, BTreeMap<String, String>>>")]
    pub modules: Option<toml::Table>,
}

impl Default for Host {
    fn default() -> Self {
        Self { domain: "localhost".into(), certificate: None, key: None, modules: None }
    }
}

/// Where durable data is kept.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Storage {
    /// `sqlite` keeps it in the file `vesta.db` of the data directory: for `vesta serve` alone. A cluster needs PostgreSQL:
    /// `postgres://user:password@host:5432/database?sslmode=verify-full`. After a fail-over the same address must lead to the new
    /// primary (a service, a proxy, a virtual address); a standby is waited for until it is one.
    pub url: String,
    /// PostgreSQL: connections that one router keeps for reading; a few more are kept for writing.
    pub pool_size: u32,
    /// PostgreSQL: how long one attempt to get a connection may take.
    pub connect_timeout: Period,
    /// PostgreSQL: how long the database may be away (a restart, a fail-over) before what needs it is answered with an error. Until
    /// then it waits, and what the same account does behind it.
    pub patience: Period,
}

impl Default for Storage {
    fn default() -> Self {
        Self { url: "sqlite".into(), pool_size: 12, connect_timeout: Period::seconds(3), patience: Period::seconds(30) }
    }
}

/// What connection managers share and may forget.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Redis {
    /// A Redis (5 or later) in which all connection managers count failed logins, connections of an address and bans together:
    /// `redis://user:password@host:6379/0`, with TLS `rediss://…`. Nothing in it must last. Without one, and while it is away, each
    /// connection manager counts by itself.
    pub url: Option<String>,
}

/// Where clients connect, and how.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Clients {
    /// Addresses for connections that begin in plaintext and upgrade by STARTTLS. `":5222"` means all IPv4 and IPv6 addresses.
    #[serde(deserialize_with = "address::list")]
    pub starttls: Vec<SocketAddr>,
    /// Addresses for connections that begin with TLS (XEP-0368).
    #[serde(deserialize_with = "address::list")]
    pub direct_tls: Vec<SocketAddr>,
    /// Whether a client must use TLS before it may log in. `false` is for development on one machine: then SCRAM is offered in
    /// clear, PLAIN never.
    pub require_tls: bool,
    /// How often certificate files are looked at for changes.
    pub certificate_check: Period,
    /// A space is sent to a client that has been silent for so long, so that a dead connection is noticed.
    pub ping_after: Period,
    /// How long bytes may stay unacknowledged by the client's TCP before the connection counts as lost.
    pub unacknowledged_max: Period,
    /// A client that has been silent for so long is disconnected; told to it by XEP-0478. Without a value: never.
    pub idle_max: Option<Period>,
    /// How long after the loss of its connection a client may resume its session (XEP-0198), at whatever connection manager. Its contacts
    /// see nothing of the loss, and what comes for it is kept in memory until then, within the limits of a slow client. `"0s"`: never.
    pub resume_within: Period,
    /// Where clients are told to come back to for that, `host:port`. Without a value: wherever they find the service.
    pub resume_at: Option<String>,
    /// How long a connection manager may reach no router that is in charge of a client's account before it asks the client to go on at
    /// another one. It is not ready meanwhile. A router that dies is replaced within some seconds: that should not count.
    pub leader_patience: Period,
    /// A connection manager that is stopped (SIGTERM) leaves within this time, whatever happens: its clients are asked to go on at others,
    /// a few at a time, and miss nothing if they can resume their sessions. Whoever starts and ends processes has to give it more (Kubernetes:
    /// `terminationGracePeriodSeconds`). A second signal ends it at once. `vesta serve` does not wait: nobody else could take its clients.
    pub drain: Period,
    /// How much of that time, half at most, new connections are still accepted though `/readyz` says no: as long as a load balancer needs to
    /// notice.
    pub settle: Period,
}

impl Default for Clients {
    fn default() -> Self {
        let both = |port| vec![SocketAddr::from(([0, 0, 0, 0], port)), SocketAddr::from(([0u16; 8], port))];
        Self {
            starttls: both(5222),
            direct_tls: both(5223),
            require_tls: true,
            certificate_check: Period::seconds(5),
            ping_after: Period::seconds(150),
            unacknowledged_max: Period::seconds(60),
            idle_max: Some(Period::seconds(3600)),
            resume_within: Period::seconds(300),
            resume_at: None,
            leader_patience: Period::seconds(15),
            drain: Period::seconds(20),
            settle: Period::seconds(5),
        }
    }
}

/// What bounds clients.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Limits {
    /// The longest stanza before login. Longer ones end the stream with `policy-violation`.
    pub stanza_before_login: Size,
    /// The longest stanza after login. Longer ones end the stream with `policy-violation`; told to clients by XEP-0478.
    pub stanza: Size,
    /// How long a client may take from connecting to a bound resource. While it waits for the server its time stands still.
    pub login_time: Period,
    /// How long a client's part of a TLS handshake may take, and the rest of it.
    pub handshake_time: Period,
    /// Logins that one connection manager works at at once. More wait for their turn; who has come further goes first, and sessions that
    /// are resumed before new ones.
    pub logins_at_once: usize,
    /// How long a client may have to wait for its turn while many log in. Who would wait longer is told at once to come back later.
    pub login_wait: Period,
    /// Logins per second that one connection manager begins in the long run; ten times as many at once. More wait likewise.
    pub logins_per_second: f64,
    /// Memory that this process may take; 0: what its container may take, if that is limited. When nine tenths are taken, new clients are told to
    /// come back later, and those who are there go on.
    pub memory: Size,
    /// Connections of this process. More are closed at once.
    pub connections: usize,
    /// Connections from one IPv4 address or IPv6 /64 network, at all connection managers that share a Redis. More are closed at once.
    pub connections_per_address: u32,
    /// New connections per second from one address in the long run; ten times as many at once. More are closed at once.
    pub connections_per_second: f64,
    /// Stanzas per second from one client in the long run, twice as many at once. More slows.
    pub stanzas_per_second: f64,
    /// Bytes per second from one client in the long run, twice as many at once. More slows.
    pub bytes_per_second: Size,
    /// Failed logins after which a stream is closed; at least 2, at most 5 are recommended (RFC 6120 §6.4.5). Some clients try several
    /// mechanisms in turn, and each counts.
    pub login_attempts: u32,
    /// Failed logins from one address within ten minutes, at whatever accounts, for which it is banned: no new connection of it is
    /// accepted. Each login is slowed long before that, by up to 8 s. No account is ever locked.
    pub failed_logins: u32,
    /// How long such a ban lasts.
    pub ban: Period,
    /// Accounts that one IPv4 address or IPv6 /64 network may register per hour, at each connection manager. Further registrations
    /// get `resource-constraint`. 0: no limit.
    pub registrations_per_hour: u32,
    /// Whether `registrations_per_hour` also applies to loopback addresses.
    pub limit_loopback_registrations: bool,
    /// Bytes that wait for one client that does not read. More end its stream with `resource-constraint`.
    pub outgoing: Size,
    /// Contacts in one roster. More are refused with `policy-violation`.
    pub roster_items: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            stanza_before_login: Size(10_000),
            stanza: Size(256 * 1024),
            login_time: Period::seconds(30),
            handshake_time: Period::seconds(10),
            logins_at_once: 256,
            login_wait: Period::seconds(10),
            logins_per_second: 2_000.0,
            memory: Size(0),
            connections: 1_000_000,
            connections_per_address: 1_000,
            connections_per_second: 50.0,
            stanzas_per_second: 1_000.0,
            bytes_per_second: Size(1024 * 1024),
            login_attempts: 5,
            failed_logins: 1_000,
            ban: Period::seconds(3600),
            registrations_per_hour: 5,
            limit_loopback_registrations: false,
            outgoing: Size(4 * 1024 * 1024),
            roster_items: 3_000,
        }
    }
}

/// Passwords and logins.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Authentication {
    /// SCRAM iterations of passwords that are set from now on; at least 10000. Every login costs the client that much.
    pub scram_iterations: u32,
}

impl Default for Authentication {
    fn default() -> Self {
        Self { scram_iterations: 10_000 }
    }
}

/// The nodes of a cluster, and how they reach each other.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Cluster {
    /// Where this router listens for connection managers, other routers and administrators.
    #[serde(deserialize_with = "address::one")]
    pub listen: SocketAddr,
    /// Where the session routers are found, the same for routers and connection managers: `host:port` of any of them, this one
    /// included, or a DNS name that stands for all. Who is found tells of the others; it need not be changed when routers come or go.
    pub join: Vec<String>,
    /// Where other nodes reach this router: `host:port`. It may change when the router is started again, of one router after the other: a
    /// majority has to hear of it. Without a value: its `name`, at the port of `listen`.
    pub address: Option<String>,
    /// The zone that this router stands in: the replicas of a shard are spread over zones.
    pub zone: String,
    /// What to do with the disk of a router that the cluster has let go: `true` empties it, so that the next start joins as a new router;
    /// `false` refuses to start.
    pub rejoin: bool,
    /// The number of shards that the cluster is bootstrapped with. It can't be changed later. `vesta serve` ignores this key and uses
    /// twice the number of cores, at least 4 and at most 64.
    pub shards: u32,
    /// How long a connection manager may be away before its sessions end.
    pub manager_grace: Period,
    /// How long a shard may be without a leader before it begins anew on the routers that are left. Routers that come back later find
    /// themselves replaced there: it should be longer than a restart of your machines takes.
    pub reopen_after: Period,
    /// PEM file with the authority that signs the nodes' certificates (`vesta certificates`).
    pub authority: Option<PathBuf>,
    /// PEM file with this node's certificate. Read again when it changes.
    pub certificate: Option<PathBuf>,
    /// PEM file with its private key.
    pub key: Option<PathBuf>,
    /// Lets nodes speak in clear and trust everybody who reaches them. For development on one machine.
    pub insecure_plain_text: bool,
}

impl Default for Cluster {
    fn default() -> Self {
        Self {
            listen: SocketAddr::from(([0, 0, 0, 0], 5280)),
            join: Vec::new(),
            address: None,
            zone: String::new(),
            rejoin: false,
            shards: 64,
            manager_grace: Period::seconds(5),
            reopen_after: Period::seconds(60),
            authority: None,
            certificate: None,
            key: None,
            insecure_plain_text: false,
        }
    }
}

/// Health, metrics and administration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Administration {
    /// Where `/healthz`, `/readyz` and `/metrics` are served over plain HTTP. Not for the Internet.
    #[serde(deserialize_with = "address::optional")]
    pub http: Option<SocketAddr>,
}

impl Default for Administration {
    fn default() -> Self {
        Self { http: Some(SocketAddr::from(([127, 0, 0, 1], 5281))) }
    }
}

/// Logs, and the export of traces, metrics and logs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Telemetry {
    /// What is logged: `error`, `warn`, `info`, `debug`, `trace`, or by part: `info,vesta_router=debug`.
    pub log: String,
    /// How: for people (`human`) or one JSON object a line (`json`).
    pub format: LogFormat,
    /// An OTLP receiver (gRPC) that gets traces, metrics and logs: `http://127.0.0.1:4317`, or `https://…` with a
    /// certificate that the system's roots vouch for.
    pub otlp: Option<String>,
    /// Headers of all requests to it, such as an API key: `{ x-api-key = "…" }`. Their values are secret: no log and no command shows
    /// them.
    #[schemars(with = "BTreeMap<String, String>")]
    pub headers: Headers,
    /// How often metrics are sent there; at most once a second.
    pub metrics_every: Period,
    /// The share of traces that is sent there, from 0.0 to 1.0. What the nodes do is traced, never single stanzas.
    pub trace_ratio: f64,
}

/// The form of log lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// For people.
    #[default]
    Human,
    /// One JSON object a line.
    Json,
}

impl Default for Telemetry {
    fn default() -> Self {
        Self {
            log: "info,openraft=error,rustls=error".into(),
            format: LogFormat::Human,
            otlp: None,
            headers: Headers::default(),
            metrics_every: Period::seconds(15),
            trace_ratio: 1.0,
        }
    }
}
