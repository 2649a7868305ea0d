//! The connection manager's lifecycle: start, status queries, drain and shutdown.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use vesta_wire::link::AttachDialer;

use super::control::ManagerControl;
use super::drain::DrainTiming;
use super::listener::Listener;
use super::rebalance::{RebalanceConfig, Rebalancer};
use super::{drain, leaderless, sweeper};
use crate::acme::Acme;
use crate::admission::reputation::{ReputationStore, ReputationTracker};
use crate::clock::Clock;
use crate::config::Config;
use crate::config::protocol::{Protocol, Scheme};
use crate::metrics::Metrics;
use crate::state::ManagerState;
use crate::tls::https::HttpsCertificates;
use crate::tls::{Certificates, TlsError};
use crate::uplink::Uplink;
use crate::web::state::WebServer;

/// The entry point of the crate: [`ConnectionManager::start`] starts a connection manager.
#[derive(Debug)]
pub struct ConnectionManager;

/// Why a connection manager cannot start. The operator must fix the cause.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// No virtual host is configured.
    #[error("no virtual host is configured: name at least one")]
    NoHost,
    /// A listen address cannot be bound.
    #[error("cannot listen at {address}: {source}{}", listen_remedy(.address, .source))]
    Listen {
        /// The listen address.
        address: SocketAddr,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// A certificate can't be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The storage for uploaded files can't be used.
    #[error("cannot open the storage for uploaded files; check [files]: {0}")]
    FileStorage(String),
}

/// The addresses that a connection manager listens on. Port 0 is replaced by the port that the system chose.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListenAddresses {
    /// The STARTTLS listeners.
    pub starttls: Vec<SocketAddr>,
    /// The direct TLS listeners.
    pub direct_tls: Vec<SocketAddr>,
    /// The web listener without TLS.
    pub http: Vec<SocketAddr>,
    /// The web listener with TLS.
    pub https: Vec<SocketAddr>,
}

impl ConnectionManager {
    /// Starts a connection manager: reads certificates, opens the listeners and connects to the routers. Clients are
    /// accepted immediately, but are told to retry later until a router answers. `shared_reputation` is the store
    /// common to all connection managers of a cluster. Without it, limits apply to this manager alone.
    ///
    /// # Errors
    /// See [`StartError`].
    pub fn start(
        config: Config,
        dialer: Arc<dyn AttachDialer>,
        shared_reputation: Option<Arc<dyn ReputationStore>>,
        metrics: Metrics,
    ) -> Result<Handle, StartError> {
        if config.hosts.is_empty() {
            return Err(StartError::NoHost);
        }
        let certificates = Arc::new(Certificates::load(&config.tls, &certificate_names(&config))?);
        let files = config.web.files.as_ref().map(|files| files.open()).transpose().map_err(StartError::FileStorage)?;
        let listeners = bind_listeners(&config)?;
        let addresses = listen_addresses(&listeners);
        let clock = Clock::new();
        let uplink = Uplink::start(&config, dialer, metrics.clone(), clock);
        let reputation = ReputationTracker::new(shared_reputation, metrics.clone());
        let shared = ManagerState::new(&config, certificates, uplink, metrics, clock, reputation);
        let stop_accepting = CancellationToken::new();
        let handle = Handle {
            web: WebServer::new(shared.clone(), config.web.clone(), files, stop_accepting.clone()),
            acme: config.acme.clone().map(|acme| Arc::new(Acme::new(acme, shared.clone()))),
            shared,
            addresses,
            listeners: listeners.iter().filter_map(purpose_and_address).collect(),
            drain_started: CancellationToken::new(),
            stop_accepting,
            stop: CancellationToken::new(),
            tasks: TaskTracker::new(),
        };
        handle.spawn(config, listeners);
        Ok(handle)
    }
}

/// The virtual hosts, and further names that have a certificate of their own. A name may occur twice.
pub(crate) fn certificate_names(config: &Config) -> Vec<String> {
    let configured = config.tls.certificates.iter().map(|files| &files.host);
    let others = configured.chain(config.acme.iter().flat_map(|acme| &acme.domain_names));
    config.hosts.iter().chain(others).cloned().collect()
}

/// Every configured listen address, with the protocol that is served there.
fn configured_addresses(config: &Config) -> Vec<(Protocol, SocketAddr)> {
    let by_protocol = [
        (Protocol::Starttls, &config.starttls_addresses[..]),
        (Protocol::DirectTls, &config.direct_tls_addresses),
        (Protocol::Bytestreams, &config.bytestream_addresses),
        (Protocol::Web(Scheme::Http), &config.web.http_addresses),
        (Protocol::Web(Scheme::Https), &config.web.https_addresses),
        (Protocol::Web(Scheme::AcmeOnly), config.acme.as_ref().map_or(&[], |acme| &acme.challenge_addresses)),
    ];
    let mut all = Vec::new();
    for (protocol, addresses) in by_protocol {
        all.extend(addresses.iter().map(|address| (protocol, *address)));
    }
    if let Some(peers) = &config.peers {
        all.extend(peers.listeners.iter().map(|(kind, address)| (Protocol::Peer(*kind), *address)));
    }
    all
}

/// Opens all listeners. An address that cannot be bound is an error, unless it is optional or needs missing IPv6.
fn bind_listeners(config: &Config) -> Result<Vec<Listener>, StartError> {
    let mut listeners = Vec::new();
    for (protocol, address) in configured_addresses(config) {
        match Listener::bind(address, protocol, config.listen_backlog, config.liveness.tcp_user_timeout) {
            Ok(listener) => listeners.push(listener),
            // Skip `[::]` on a machine without IPv6, because a wildcard address asks only for the addresses that exist.
            Err(error) if address.is_ipv6() && address.ip().is_unspecified() && is_ipv6_unavailable(&error) => {
                tracing::info!(%address, %error, "IPv6 is unavailable; skipping this address");
            }
            Err(error) if config.web.optional_addresses.contains(&address) => {
                tracing::warn!(%address, %error, "cannot open the default web listener; set web.http and web.https to other ports");
            }
            Err(source) => return Err(StartError::Listen { address, source }),
        }
    }
    Ok(listeners)
}

fn listen_remedy(address: &SocketAddr, error: &io::Error) -> &'static str {
    let lacks_capability = address.port() < 1024 && error.kind() == io::ErrorKind::PermissionDenied;
    if lacks_capability { "; a port below 1024 needs the capability CAP_NET_BIND_SERVICE" } else { "" }
}

fn is_ipv6_unavailable(error: &io::Error) -> bool {
    /// EAFNOSUPPORT, for which the standard library has no kind.
    const ADDRESS_FAMILY_NOT_SUPPORTED: i32 = 97;
    error.kind() == io::ErrorKind::AddrNotAvailable || error.raw_os_error() == Some(ADDRESS_FAMILY_NOT_SUPPORTED)
}

fn purpose_and_address(listener: &Listener) -> Option<(&'static str, SocketAddr)> {
    let address = listener.address().ok()?;
    Some((listener.protocol.purpose(), address))
}

fn listen_addresses(listeners: &[Listener]) -> ListenAddresses {
    let addresses_of = |wanted| {
        let wanted = listeners.iter().filter(|listener| listener.protocol == wanted);
        wanted.filter_map(|listener| listener.address().ok()).collect()
    };
    ListenAddresses {
        starttls: addresses_of(Protocol::Starttls),
        direct_tls: addresses_of(Protocol::DirectTls),
        http: addresses_of(Protocol::Web(Scheme::Http)),
        https: addresses_of(Protocol::Web(Scheme::Https)),
    }
}

/// A running connection manager. Stop it with [`Handle::drain`] or [`Handle::shutdown`].
#[derive(Debug)]
pub struct Handle {
    shared: Arc<ManagerState>,
    web: Arc<WebServer>,
    acme: Option<Arc<Acme>>,
    addresses: ListenAddresses,
    listeners: Vec<(&'static str, SocketAddr)>,
    /// Cancelled when no new clients should be routed to this manager.
    drain_started: CancellationToken,
    /// Cancelled when the manager stops accepting connections.
    stop_accepting: CancellationToken,
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl Handle {
    /// Starts the listeners and all background tasks.
    fn spawn(&self, config: Config, listeners: Vec<Listener>) {
        for listener in listeners {
            self.tasks.spawn(listener.run(self.web.clone(), self.stop_accepting.clone()));
        }
        self.web.start();
        let dial_requests = crate::peers::serve_dial_requests(self.shared.clone());
        self.tasks.spawn(self.stop.clone().run_until_cancelled_owned(dial_requests));
        if let Some(acme) = self.acme.clone() {
            self.tasks.spawn(self.stop.clone().run_until_cancelled_owned(acme.run()));
        }
        self.tasks.spawn(self.shared.admission.clone().sync_limits(self.stop.clone()));
        self.tasks.spawn(sweeper::run(self.shared.clone(), config.liveness, self.stop.clone()));
        self.tasks.spawn(leaderless::run(self.shared.clone(), config.leader_timeout, self.stop.clone()));
        let certificates = self.shared.certificates.clone();
        self.tasks.spawn(certificates.watch(config.tls.reload_interval, self.stop.clone()));
    }

    /// The listen addresses.
    pub fn addresses(&self) -> &ListenAddresses {
        &self.addresses
    }

    /// The purpose and address of every listener, including those for servers and components.
    pub fn listeners(&self) -> &[(&'static str, SocketAddr)] {
        &self.listeners
    }

    /// Returns the readiness check. The manager is ready if it is not draining and has links to the shards' leaders. At
    /// start-up it must reach the leaders of all shards. Afterwards one is enough, because a leaderless shard is
    /// equally unavailable from every other manager. With ACME, the stored certificates must also be loaded, or clients
    /// would get a self-signed one.
    pub fn readiness_check(&self) -> impl Fn() -> bool + Send + Sync + 'static {
        let shared = self.shared.clone();
        let draining = self.drain_started.clone();
        let acme = self.acme.clone();
        let has_reached_all_leaders = AtomicBool::new(false);
        move || {
            if shared.uplink.reaches_all_leaders() {
                has_reached_all_leaders.store(true, Ordering::Relaxed);
            }
            let is_linked = has_reached_all_leaders.load(Ordering::Relaxed) && shared.uplink.reaches_any_leader();
            !draining.is_cancelled() && is_linked && acme.as_ref().is_none_or(|acme| acme.has_loaded_certificates())
        }
    }

    /// Waits until the leader of every shard is known and linked.
    pub async fn wait_until_ready(&self) {
        self.shared.uplink.wait_for_all_leaders().await;
    }

    /// Returns the interface for changing hosts and bans at run time.
    pub fn control(&self) -> ManagerControl {
        ManagerControl { shared: self.shared.clone(), web: self.web.clone(), acme: self.acme.clone() }
    }

    /// Creates this manager's part in rebalancing. Without `config`, it only reports its load.
    pub fn rebalancer(&self, config: Option<RebalanceConfig>) -> Rebalancer {
        Rebalancer::new(self.shared.clone(), config)
    }

    /// The number of open connections.
    pub fn connection_count(&self) -> usize {
        self.shared.connection_tasks.len()
    }

    /// Opens an in-memory connection that counts as plaintext from localhost. If it is not admitted, it is closed
    /// immediately.
    #[cfg(feature = "testing")]
    pub fn connect_in_memory(&self) -> tokio::io::DuplexStream {
        use crate::connection::{Encryption, Transport};
        use crate::metrics::TransportLabel::Starttls;
        /// The buffer size in each direction.
        const PIPE_CAPACITY_BYTES: usize = 1024 * 1024;
        let (client_end, server_end) = tokio::io::duplex(PIPE_CAPACITY_BYTES);
        if let Some(admitted) = self.shared.admission.admit([127, 0, 0, 1].into(), Starttls, Instant::now()) {
            self.shared.serve(Transport::Memory(server_end), admitted, Encryption::Starttls);
        }
        client_end
    }

    /// Makes `dialer` open all streams to other servers.
    #[cfg(feature = "testing")]
    pub fn dial_peers_in_memory(&self, dialer: Arc<dyn crate::peers::in_memory::InMemoryDialer>) {
        self.shared.peers.in_memory_dialer.get_or_init(|| dialer);
    }

    /// Serves a stream that a simulated server or component has opened for the queue `queue_jid`.
    #[cfg(feature = "testing")]
    pub fn accept_peer_in_memory(
        &self,
        queue_jid: vesta_xmpp::BareJid,
        stream: crate::peers::in_memory::InMemoryStream,
    ) {
        crate::peers::in_memory::accept(&self.shared, queue_jid, stream);
    }

    /// Visits every session, for tests.
    #[cfg(test)]
    pub(crate) fn for_each_session(&self, visit: impl FnMut(&Arc<crate::uplink::session::Session>)) {
        self.shared.uplink.for_each_session(visit);
    }

    /// The hosts' certificates, for another listener in this process. The connection manager keeps them current.
    pub fn https_certificates(&self) -> HttpsCertificates {
        HttpsCertificates(self.shared.certificates.clone())
    }

    /// Reloads changed certificate files now instead of at the next periodic check.
    pub fn reload_certificates(&self) {
        self.shared.certificates.reload_changed();
    }

    /// A function that lists each virtual host with its certificate's expiry, in seconds since 1970.
    pub fn certificate_expiries(&self) -> impl Fn() -> Vec<(String, i64)> + Send + Sync + 'static {
        let certificates = self.shared.certificates.clone();
        move || certificates.expiries()
    }

    /// Returns a function that reloads changed certificates, like [`Handle::reload_certificates`].
    pub fn certificate_reloader(&self) -> impl Fn() + Send + Sync + 'static {
        let certificates = self.shared.certificates.clone();
        move || certificates.reload_changed()
    }

    /// A function that counts the open connections.
    pub fn connection_counter(&self) -> impl Fn() -> usize + Send + Sync + 'static {
        let connections = self.shared.connection_tasks.clone();
        move || connections.len()
    }

    /// Leaves the cluster: asks clients in waves to reconnect elsewhere, then shuts down.
    pub async fn drain(self, timing: DrainTiming) {
        self.drain_started.cancel();
        self.shared.metrics.draining.set(1);
        let deadline = Instant::now() + timing.timeout;
        let drained = async {
            drain::drain(&self.shared, &self.stop_accepting, &timing).await;
            // The last tenth of the time is left for the shutdown.
            self.web.finish_transfers(deadline - timing.timeout / 10).await;
            self.shutdown().await;
        };
        if timeout_at(deadline, drained).await.is_err() {
            tracing::warn!(within = ?timing.timeout, "drain timed out; raise clients.drain_timeout to move all clients gradually");
        }
    }

    /// Ends the remaining streams with `system-shutdown`, then closes the links to the routers.
    pub async fn shutdown(self) {
        self.drain_started.cancel();
        self.stop_accepting.cancel();
        drain::shutdown(&self.shared).await;
        self.web.stop().await;
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}
