//! Every configuration key with its default. The doc comments become the generated configuration file.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::address::{self, IpRange};
use super::authentication::Authentication;
pub use super::console::Console;
use super::headers::Headers;
use super::peers::{Components, Federation};
use super::quantity::{Period, Size};
use super::runtime::ExplicitKeys;
use super::web::{Acme, Files, Web};

/// The whole configuration.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Settings {
    /// This node's name, unique among the nodes of its role. Default: the node name in `cluster.certificate` if it has
    /// one, otherwise the host name.
    pub name: Option<String>,
    /// Worker threads. 0 means one per available core. If several nodes share a machine, give them one thread per core
    /// in total.
    pub threads: u16,
    /// Reloads the configuration file within five seconds of a change, as SIGHUP does. The Helm chart sets this.
    pub auto_reload: bool,
    /// The virtual hosts. Clients that send no SNI get the first host's certificate.
    pub hosts: Vec<Host>,
    /// The database.
    pub storage: Storage,
    /// Redis, through which connection managers share limits and bans.
    pub redis: Redis,
    /// Client listeners and connections.
    pub clients: Clients,
    /// The web listener: WebSocket, BOSH, file transfers and the chat page.
    pub web: Web,
    /// The web listener's pages for users: their account, invitations and password resets. Routers render them.
    pub account_pages: super::account_pages::AccountPages,
    /// The mail server through which routers send password reset links.
    pub smtp: vesta_admin::mail::Smtp,
    /// Where connection managers store uploaded files. `[modules.upload]` has the limits.
    pub files: Files,
    /// The SOCKS5 proxy (XEP-0065), through which clients send files to each other.
    pub proxy: super::proxy::Proxy,
    /// Moving sessions to new connection managers after a scale-up.
    pub rebalancing: super::rebalancing::Rebalancing,
    /// Certificates from Let's Encrypt or another ACME server.
    pub acme: Acme,
    /// Streams with other servers.
    pub federation: Federation,
    /// External components (XEP-0114), such as gateways and bots.
    pub components: Components,
    /// Limits on clients. An address is an IPv4 address or an IPv6 /64 network.
    pub limits: Limits,
    /// How users log in. A virtual host can override each key in its own `authentication` table.
    pub authentication: Authentication,
    /// How the nodes of a cluster find and authenticate each other.
    pub cluster: Cluster,
    /// Features that use the Kubernetes API, with the pod's service account. The Helm chart sets these keys.
    pub kubernetes: Kubernetes,
    /// Health checks, metrics and remote administration.
    pub administration: Administration,
    /// The web console and the REST APIs, which routers serve.
    pub console: Console,
    /// Logging and OpenTelemetry export.
    pub telemetry: Telemetry,
    /// Protocol extensions (XEPs). A virtual host can override each key in its own `modules` table.
    pub modules: vesta_modules::Config,
    /// gRPC plug-ins, webhooks and rules. The console can add more.
    pub plugins: vesta_plugins::Config,
    /// Push notifications for your own apps, through APNs, FCM and Web Push. Routers send them.
    pub push: vesta_push::Config,
    /// Bridges to other networks. `vesta serve` runs them all, and `vesta bridge` those of one protocol.
    #[cfg(feature = "bridges")]
    pub bridges: vesta_bridges::Config,
    /// One table for each extension that is compiled into this binary.
    #[schemars(with = "BTreeMap<String, BTreeMap<String, String>>")]
    pub extensions: toml::Table,
    /// The keys that the file and the environment set.
    #[serde(skip)]
    pub explicit: ExplicitKeys,
    /// The hosts that an administrator has suspended at run time.
    #[serde(skip)]
    pub suspended_hosts: std::collections::BTreeSet<String>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            name: None,
            threads: 0,
            auto_reload: false,
            hosts: vec![Host::default()],
            storage: Storage::default(),
            redis: Redis::default(),
            clients: Clients::default(),
            web: Web::default(),
            account_pages: Default::default(),
            smtp: Default::default(),
            files: Files::default(),
            proxy: Default::default(),
            rebalancing: Default::default(),
            acme: Acme::default(),
            federation: Federation::default(),
            components: Components::default(),
            limits: Limits::default(),
            authentication: Authentication::default(),
            cluster: Cluster::default(),
            kubernetes: Kubernetes::default(),
            administration: Administration::default(),
            console: Console::default(),
            telemetry: Telemetry::default(),
            modules: vesta_modules::Config::default(),
            plugins: Default::default(),
            push: Default::default(),
            #[cfg(feature = "bridges")]
            bridges: Default::default(),
            extensions: Default::default(),
            explicit: ExplicitKeys::default(),
            suspended_hosts: Default::default(),
        }
    }
}

/// A virtual host.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Host {
    /// The domain in the users' addresses.
    pub domain: String,
    /// PEM file with the domain's certificate, followed by its chain. Reloaded when it changes. Default: a certificate
    /// from a local CA.
    pub certificate: Option<PathBuf>,
    /// PEM file with the certificate's private key.
    pub key: Option<PathBuf>,
    /// Overrides keys of `[authentication]` for this host.
    #[schemars(with = "Option<BTreeMap<String, String>>")]
    pub authentication: Option<toml::Table>,
    /// Overrides keys of `[modules]` for this host.
    #[schemars(with = "Option<BTreeMap<String, BTreeMap<String, String>>>")]
    pub modules: Option<toml::Table>,
    /// Certificates of subdomains, such as the room service. Any other subdomain uses this host's certificate.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub subdomain_certificates: Vec<SubdomainCertificate>,
}

/// The certificate of a virtual host's subdomain.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SubdomainCertificate {
    /// The subdomain in full, such as `rooms.example.com`.
    pub domain: String,
    /// PEM file with the certificate, followed by its chain. Reloaded when it changes.
    pub certificate: PathBuf,
    /// PEM file with the certificate's private key.
    pub key: PathBuf,
}

impl Default for Host {
    fn default() -> Self {
        Self {
            domain: "localhost".into(),
            certificate: None,
            key: None,
            authentication: None,
            modules: None,
            subdomain_certificates: Vec::new(),
        }
    }
}

/// The database.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Storage {
    /// `sqlite` uses the file `vesta.db` in the data directory, and works only with `vesta serve`. A cluster needs
    /// PostgreSQL: `postgres://user:password@host:5432/database?sslmode=verify-full`. Of several hosts, as in
    /// `db1:5432,db2:5432`, Vesta uses the one that accepts writes.
    pub url: String,
    /// File that contains the URL, instead of `url`. Reloaded when it changes.
    pub url_file: Option<PathBuf>,
    /// File that contains the PostgreSQL password, which replaces any password in the URL. Reloaded when it changes.
    pub password_file: Option<PathBuf>,
    /// File with the key that encrypts the secrets in the database: at least 32 random characters, the same on every
    /// router. The default is `secrets.key`, in a cluster beside `cluster.key`, and otherwise in the data directory.
    pub secrets_key_file: Option<PathBuf>,
    /// PostgreSQL URL of one or more standbys, which then serve archive searches, analytics and exports. The primary
    /// takes over while they lag or are down. `password_file` applies here too.
    pub replica_url: Option<String>,
    /// File that contains the standbys' URL, instead of `replica_url`. Reloaded when it changes.
    pub replica_url_file: Option<PathBuf>,
    /// PostgreSQL connections per router, besides two for writes. They serve reads, except that from 12 threads on,
    /// further writers take up to a third of them.
    pub pool_size: u32,
    /// Connections per router to each Citus worker for reads. Writes use one more. With 0, routers connect only to the
    /// coordinator.
    pub worker_pool_size: u32,
    /// Set `transaction` behind a connection pooler in transaction mode, such as PgBouncer. `session` is faster, and
    /// needs a direct connection or a pooler in session mode.
    pub pool_mode: PoolMode,
    /// Timeout for one attempt to get a PostgreSQL connection.
    pub connect_timeout: Period,
    /// How long operations are retried while PostgreSQL is unavailable. After that, they fail until the database is
    /// back.
    pub retry_timeout: Period,
    /// Keeps a full-text index of archived messages, for the console's search and XEP-0431. It costs disk space and
    /// time for each message. `vesta ctl archive reindex` adds older messages.
    pub search_index: bool,
    /// Deletes expired messages from PostgreSQL immediately, row by row. By default they are hidden immediately, and
    /// dropped with their partition up to a twelfth of the retention later, which costs far less.
    pub exact_retention: bool,
    /// Memory per router for the rosters and last published items of offline accounts, which their contacts' logins
    /// read. An account with 50 contacts takes about 16 KiB.
    pub cache_size: Size,
}

impl Default for Storage {
    fn default() -> Self {
        Self {
            url: "sqlite".into(),
            url_file: None,
            password_file: None,
            secrets_key_file: None,
            replica_url: None,
            replica_url_file: None,
            pool_size: 12,
            worker_pool_size: 3,
            pool_mode: PoolMode::Session,
            connect_timeout: Period::from_secs(3),
            retry_timeout: Period::from_secs(30),
            search_index: false,
            exact_retention: false,
            cache_size: Size(256 << 20),
        }
    }
}

/// How long a connection to PostgreSQL keeps its server process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum PoolMode {
    /// Until the connection closes.
    Session,
    /// Until the end of each transaction.
    Transaction,
}

impl From<PoolMode> for vesta_storage::PoolMode {
    fn from(mode: PoolMode) -> Self {
        match mode {
            PoolMode::Session => Self::Session,
            PoolMode::Transaction => Self::Transaction,
        }
    }
}

/// Redis, through which connection managers share limits and bans.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Redis {
    /// Redis 5 or later: `redis://user:password@host:6379/0`, or `rediss://…` for TLS. For Redis Cluster, list one or
    /// more nodes: `redis://a:6379,b:6379`. For Sentinel: `redis+sentinel://a:26379,b:26379/MASTER`. Without Redis, and
    /// while it is unavailable, each connection manager counts on its own.
    pub url: Option<String>,
    /// File that contains the URL, instead of `url`. Reloaded when it changes.
    pub url_file: Option<PathBuf>,
    /// File that contains the password, which replaces any password in the URL. Reloaded when it changes.
    pub password_file: Option<PathBuf>,
}

/// Client listeners and connections.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Clients {
    /// Listen addresses for STARTTLS. `":5222"` means all IPv4 and IPv6 addresses.
    #[serde(deserialize_with = "address::deserialize_list")]
    pub starttls: Vec<SocketAddr>,
    /// Listen addresses for direct TLS (XEP-0368).
    #[serde(deserialize_with = "address::deserialize_list")]
    pub direct_tls: Vec<SocketAddr>,
    /// Address ranges of load balancers that may send a PROXY protocol header (version 1 or 2), such as
    /// `["10.0.0.0/24"]`. Limits and bans then apply to the client address in the header. Every host in these ranges
    /// can claim any address. It also applies to each other listener that has no `trusted_proxies` of its own.
    pub trusted_proxies: Vec<IpRange>,
    /// Requires TLS before login. `false` is for development, and allows SCRAM but never PLAIN over plaintext.
    pub require_tls: bool,
    /// How often the hosts' certificate files are checked for changes.
    pub certificate_reload_interval: Period,
    /// Idle time after which the server sends whitespace, to detect a dead connection.
    pub keepalive_interval: Period,
    /// How long a client with stream management may stay silent after an ack request before its connection counts as
    /// lost. 0 disables this.
    pub ack_timeout: Period,
    /// How long sent data may remain unacknowledged by TCP before the connection is closed.
    pub tcp_user_timeout: Period,
    /// Idle time after which a client is disconnected. Advertised with XEP-0478.
    pub idle_timeout: Option<Period>,
    /// How long a disconnected client can resume its session (XEP-0198), at any connection manager. Until then it stays
    /// online for its contacts, and its stanzas are queued in memory. `"0s"` disables resumption.
    pub resume_timeout: Period,
    /// How long a disconnected client with push notifications can resume its session. It stays in its rooms until then.
    /// Routers read this key.
    pub push_resume_timeout: Period,
    /// The `host:port` at which clients are told to resume. Default: none, so they reconnect as usual.
    pub resume_location: Option<String>,
    /// How long a connection manager may be without a link to a shard's leader before it asks that shard's clients to
    /// reconnect elsewhere. It should be longer than a failover, which takes a few seconds.
    pub leader_timeout: Period,
    /// Time from SIGTERM until a connection manager exits. It asks its clients to reconnect in batches during this
    /// time. The stop timeout of systemd or Kubernetes must be longer. `vesta serve` does not drain.
    pub drain_timeout: Period,
    /// How long a draining connection manager still accepts connections, so that the load balancer has time to notice
    /// `/readyz`. At most half of `drain_timeout` is used.
    pub drain_delay: Period,
}

impl Default for Clients {
    fn default() -> Self {
        let both = |port| vec![SocketAddr::from(([0, 0, 0, 0], port)), SocketAddr::from(([0u16; 8], port))];
        Self {
            starttls: both(5222),
            direct_tls: both(5223),
            trusted_proxies: Vec::new(),
            require_tls: true,
            certificate_reload_interval: Period::from_secs(5),
            keepalive_interval: Period::from_secs(150),
            ack_timeout: Period::from_secs(60),
            tcp_user_timeout: Period::from_secs(60),
            idle_timeout: Some(Period::from_secs(3600)),
            resume_timeout: Period::from_secs(300),
            push_resume_timeout: Period::from_secs(72 * 3_600),
            resume_location: None,
            leader_timeout: Period::from_secs(15),
            drain_timeout: Period::from_secs(20),
            drain_delay: Period::from_secs(5),
        }
    }
}

/// Limits on clients.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Limits {
    /// Address ranges to which no per-address limit or ban applies, such as an office's NAT gateway:
    /// `["192.0.2.0/24"]`.
    pub exempt: Vec<IpRange>,
    /// Largest stanza before login. A larger one closes the stream with `policy-violation`. The providers `oidc` and
    /// `jwt` raise the default to 32 KiB, and a Kerberos keytab to 72 KiB.
    pub stanza_before_login: Size,
    /// Largest stanza after login. A larger one closes the stream with `policy-violation`. Advertised with XEP-0478.
    pub stanza: Size,
    /// Time allowed from connecting to binding a resource. Time spent waiting for the server does not count. A client
    /// that has asked for the registration form gets 15 minutes more.
    pub login_timeout: Period,
    /// Time allowed for each half of a TLS handshake, and for a PROXY protocol header. Some clients ask their user
    /// about the certificate during this time.
    pub handshake_timeout: Period,
    /// Logins that one connection manager processes at a time. Further logins queue, and resumptions go first.
    pub concurrent_logins: usize,
    /// The most work that logins may have in flight at the routers, in stanzas per thread of a connection manager.
    /// Below this ceiling, the manager adapts its login window to the latency of the routers and the database. Further
    /// logins queue.
    pub login_stanzas: u32,
    /// Longest wait in the login queue. A client that would wait longer is told immediately to retry later.
    pub login_queue_timeout: Period,
    /// Logins per second at one connection manager, with a burst of ten times as many. Further logins queue.
    pub logins_per_second: f64,
    /// Memory limit of the process. At 90 %, new clients are told to retry later. 0 means the container's limit, if
    /// there is one.
    pub memory: Size,
    /// Most client connections of the process. Further ones are closed. The limit on open files, less a reserve of 256,
    /// also applies.
    pub connections: usize,
    /// Most connections per address, across all connection managers that share a Redis. Further ones are closed.
    pub connections_per_address: u32,
    /// New connections per second and address, with a burst of ten times as many. Further ones are closed. Each file
    /// transfer counts too.
    pub connections_per_second: f64,
    /// Stanzas per second and client, with a burst of twice as many. Beyond that, the server reads more slowly.
    pub stanzas_per_second: f64,
    /// Bytes per second and client, with a burst of twice as many. Beyond that, the server reads more slowly.
    pub bytes_per_second: Size,
    /// Wrong passwords or tokens after which a stream is closed, at least 2 (RFC 6120 §6.4.5). Failures that tested
    /// neither, such as an unknown mechanism, close it after 16.
    pub login_attempts: u32,
    /// Failed logins within ten minutes after which an address is banned. Earlier failures delay its logins by up to 8
    /// s. Accounts are never locked.
    pub failed_logins: u32,
    /// Duration of such a ban.
    pub ban_duration: Period,
    /// In-band registrations per hour and address, at each connection manager. Further ones get `resource-constraint`.
    /// 0 means no limit.
    pub registrations_per_hour: u32,
    /// Applies `registrations_per_hour` to loopback addresses too.
    pub limit_loopback_registrations: bool,
    /// Most bytes queued for a client that does not read. Beyond that, its stream is closed with `resource-constraint`.
    pub send_buffer: Size,
    /// Most contacts per roster. Further ones are refused with `policy-violation`.
    pub roster_items: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            exempt: Vec::new(),
            stanza_before_login: Size(10_000),
            stanza: Size(256 * 1024),
            login_timeout: Period::from_secs(90),
            handshake_timeout: Period::from_secs(60),
            concurrent_logins: 256,
            login_stanzas: 20_000,
            login_queue_timeout: Period::from_secs(10),
            logins_per_second: 2_000.0,
            memory: Size(0),
            connections: 1_000_000,
            connections_per_address: 1_000,
            connections_per_second: 50.0,
            stanzas_per_second: 1_000.0,
            bytes_per_second: Size(1024 * 1024),
            login_attempts: 5,
            failed_logins: 1_000,
            ban_duration: Period::from_secs(3600),
            registrations_per_hour: 5,
            limit_loopback_registrations: false,
            send_buffer: Size(4 * 1024 * 1024),
            roster_items: 3_000,
        }
    }
}

/// How the nodes of a cluster find and authenticate each other.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Cluster {
    /// Where a router listens for connection managers, other routers and `vesta ctl --address`.
    #[serde(deserialize_with = "address::deserialize_one")]
    pub listen: SocketAddr,
    /// Where nodes look for routers: `host:port` of some routers, or a DNS name that resolves to all of them. A node
    /// learns of the others from the first router that it reaches.
    pub join: Vec<String>,
    /// The `host:port` at which other nodes reach this router. It may change at a restart. Default: the node's name and
    /// the port of `listen`. In Kubernetes, the pod's own DNS name is replaced by its IP address, because DNS answers
    /// may be cached.
    pub address: Option<String>,
    /// This router's availability zone. A shard's replicas are spread over zones.
    pub zone: String,
    /// The name of the machine that this node runs on. The status warns when the loss of one machine would end
    /// sessions. The Helm chart sets this.
    pub machine: String,
    /// How long all routers must have run a new release before the cluster finalizes the upgrade. Until then they can
    /// be rolled back, and some new features are off.
    pub finalize_after: Period,
    /// Keeps the cluster from finalizing an upgrade by itself. `vesta ctl cluster finalize` still does.
    pub hold_feature_level: bool,
    /// What a router that was removed from the cluster does at its next start. `true`: it deletes its Raft data and
    /// joins as a new member. `false`: it waits and is not ready.
    pub rejoin: bool,
    /// Lets routers without Raft data bootstrap a new cluster on a database that belongs to an earlier one. They do so
    /// only after no router of that cluster has responded or used the database for 20 s. Stored data is kept, and
    /// clients log in again. Routers with Raft data take over another cluster's database after the same silence.
    pub auto_recover: bool,
    /// Number of shards of a new cluster. 0 means 256, and never changes a running cluster; `vesta ctl cluster reshard`
    /// does. `vesta serve` ignores it and uses two per core, from 4 to 64.
    pub shards: u32,
    /// Reshard the cluster when `shards` has changed on all routers, which ends all sessions. The first value that the
    /// cluster sees changes nothing. The Helm chart sets this.
    pub auto_reshard: bool,
    /// How long a connection manager may be disconnected from a router before it counts as lost.
    pub manager_timeout: Period,
    /// How long a shard may be without a leader before it restarts from the remaining replicas. It should be longer
    /// than a reboot, because routers that return later have been replaced in that shard.
    pub shard_recovery_timeout: Period,
    /// How long a router may be unreachable before its shards get new replicas on the others, if at least three remain.
    /// The router stays a member, and gets shards again when it returns. 0 disables this.
    pub router_replacement_timeout: Period,
    /// Whether a router gives up its leaderships and stops being ready while it waits ten times as long as the others
    /// for a CPU, its disk or the network.
    pub evict_slow_router: bool,
    /// How long a router that is being removed keeps running after SIGTERM, to hand over its shards.
    pub decommission_timeout: Period,
    /// PEM file with the CA certificates that node certificates must chain to. Reloaded when it changes.
    pub ca: Option<PathBuf>,
    /// PEM file with this node's or its role's certificate (see `vesta certificates`). Reloaded when it changes.
    pub certificate: Option<PathBuf>,
    /// PEM file with the certificate's private key.
    pub key: Option<PathBuf>,
    /// Disables TLS and authentication between nodes. Only for development, or under a service mesh that provides both.
    pub insecure_plain_text: bool,
}

impl Default for Cluster {
    fn default() -> Self {
        Self {
            listen: SocketAddr::from(([0, 0, 0, 0], 5280)),
            join: Vec::new(),
            address: None,
            zone: String::new(),
            machine: String::new(),
            finalize_after: Period::from_secs(24 * 3600),
            hold_feature_level: false,
            rejoin: false,
            auto_recover: false,
            shards: vesta_router::config::AUTOMATIC_SHARD_COUNT,
            auto_reshard: false,
            manager_timeout: Period::from_secs(5),
            shard_recovery_timeout: Period::from_secs(60),
            router_replacement_timeout: Period::from_secs(600),
            evict_slow_router: true,
            decommission_timeout: Period::from_secs(540),
            ca: None,
            certificate: None,
            key: None,
            insecure_plain_text: false,
        }
    }
}

/// Features that use the Kubernetes API.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Kubernetes {
    /// Name of the routers' StatefulSet. Its replica count becomes the cluster size, and surplus routers hand over
    /// their shards before they exit. Needs permission to `get` that StatefulSet.
    pub statefulset: Option<String>,
    /// Name of the Kubernetes node that this router runs on. If `cluster.zone` is empty, the node's label
    /// `topology.kubernetes.io/zone` is used. Needs permission to `get` nodes.
    pub node: Option<String>,
    /// Makes a connection manager publish its connection count as its pod's deletion cost, so that scaling down removes
    /// the emptiest pod. Needs permission to `patch` pods.
    pub pod_deletion_cost: bool,
}

/// Health checks, metrics and remote administration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Administration {
    /// Listen address for `/livez`, `/healthz`, `/readyz` and `/metrics`. Plain HTTP without authentication, so keep it
    /// private.
    #[serde(deserialize_with = "address::deserialize_optional")]
    pub http: Option<SocketAddr>,
    /// Listen address at which `vesta serve` accepts `vesta ctl --address`. Needs `cluster.ca` and a router's
    /// `cluster.certificate` and `cluster.key`. Routers use `cluster.listen` instead.
    #[serde(deserialize_with = "address::deserialize_optional")]
    pub grpc: Option<SocketAddr>,
    /// Accounts that administer all domains, over XMPP and in the console. Nobody can register these names, so create
    /// them with `vesta ctl user add`.
    pub admins: Vec<String>,
    /// An account to create with the role `administrator`, such as `admin` or `admin@example.com`. That happens once
    /// per database, and never to an existing account.
    pub first_admin: Option<String>,
    /// File with that account's initial password, of at least 8 characters.
    pub first_admin_password_file: Option<PathBuf>,
    /// How long audit log entries are kept, such as `"400 days"`. At least one day. Default: for ever. It cannot be
    /// changed at run time.
    pub audit_retention: Option<Period>,
    /// How long login attempts are kept, with their IP addresses. `"0s"` turns the login history off and deletes it.
    pub login_history_retention: Period,
    /// File with the random password of `vesta probe`, of at least 20 characters. Routers create an ordinary account
    /// for it in the first domain, named `vesta-probe-…`.
    pub probe_password_file: Option<PathBuf>,
    /// The DNS servers that the DNS check asks, such as `["192.0.2.53:53"]`. Set it if this network sees other records
    /// than clients do. Default: the system's.
    pub dns_servers: Vec<SocketAddr>,
}

impl Default for Administration {
    fn default() -> Self {
        Self {
            http: Some(SocketAddr::from(([127, 0, 0, 1], 5281))),
            grpc: None,
            admins: Vec::new(),
            first_admin: None,
            first_admin_password_file: None,
            audit_retention: None,
            probe_password_file: None,
            login_history_retention: Period(std::time::Duration::from_secs(30 * 24 * 3600)),
            dns_servers: Vec::new(),
        }
    }
}

/// Logging and OpenTelemetry export.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Telemetry {
    /// Log level (`error`, `warn`, `info`, `debug` or `trace`), optionally per module: `info,vesta_router=debug`.
    /// Reloaded on SIGHUP.
    pub log: String,
    /// Log format: `human`, or `json` for one object per line.
    pub format: LogFormat,
    /// OTLP endpoint for traces, metrics and logs, such as `http://127.0.0.1:4317`. With `https://`, the system's CAs
    /// are trusted. The standard `OTEL_*` variables override this key and those below.
    pub otlp: Option<String>,
    /// OTLP protocol: `grpc` or `http/protobuf`. By default `http/protobuf` for port 4318, and otherwise `grpc`.
    pub protocol: Option<OtlpProtocol>,
    /// Headers for every OTLP request, such as `{ x-api-key = "…" }`. Their values are never logged or printed.
    #[schemars(with = "BTreeMap<String, String>")]
    pub headers: Headers,
    /// File with more such headers, one `name=value` per line. Reloaded when it changes.
    pub headers_file: Option<PathBuf>,
    /// How often metrics are exported, at most once per second.
    pub metrics_interval: Period,
    /// Fraction of messages and logins that are traced, from 0.0 to 1.0. Slow and failed ones are traced regardless.
    pub trace_ratio: f64,
    /// A message or login that takes this long counts as slow.
    pub trace_slow_after: Period,
    /// Limit per node and second on each of: sampled traces, on-demand traces, spans of slow traces, and failed spans.
    pub traces_per_second: u32,
}

/// The transport of OTLP.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum OtlpProtocol {
    /// gRPC.
    #[serde(rename = "grpc")]
    Grpc,
    /// Protocol Buffers over HTTP.
    #[serde(rename = "http/protobuf")]
    Http,
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// For people.
    #[default]
    Human,
    /// One JSON object per line.
    Json,
}

impl Default for Telemetry {
    fn default() -> Self {
        Self {
            log: "info,openraft=error,rustls=error".into(),
            format: LogFormat::Human,
            otlp: None,
            protocol: None,
            headers: Headers::default(),
            headers_file: None,
            metrics_interval: Period::from_secs(15),
            trace_ratio: 0.001,
            trace_slow_after: Period::from_secs(1),
            traces_per_second: 100,
        }
    }
}
