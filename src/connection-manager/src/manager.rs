//! The connection manager as a whole: started, asked, drained, stopped.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use vesta_wire::link::AttachDialer;

use crate::clock::Clock;
use crate::config::Config;
use crate::connection::Shared;
use crate::drain::{self, Leaving};
use crate::listener::Listener;
use crate::metrics::{Metrics, TransportLabel};
use crate::reputation::{Reputation, Watch};
use crate::stranded;
use crate::sweeper;
use crate::tls::{Certificates, TlsError};
use crate::uplink::Uplink;

/// Starts connection managers.
#[derive(Debug)]
pub struct ConnectionManager;

/// Why a connection manager can't start. The operator is to put it right.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// No virtual host is configured.
    #[error("no virtual host is configured: name at least one")]
    NoHost,
    /// An address can't be listened at.
    #[error("cannot listen at {address}: {source}")]
    Listen {
        /// Which one.
        address: SocketAddr,
        /// Why.
        source: io::Error,
    },
    /// A certificate can't be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
}

/// Where a connection manager listens: with the ports that the system chose, where port 0 was asked for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Addresses {
    /// With STARTTLS.
    pub starttls: Vec<SocketAddr>,
    /// With TLS from the first byte.
    pub direct_tls: Vec<SocketAddr>,
}

impl ConnectionManager {
    /// Starts one: reads certificates, listens, links to the routers. Clients are accepted at once; they are told to try
    /// again later until a router answers. `shared` is the memory of addresses that all connection managers of a cluster have in common;
    /// without one, limits are this one's alone.
    ///
    /// # Errors
    /// See [`StartError`].
    pub fn start(
        config: Config,
        dialer: Arc<dyn AttachDialer>,
        shared: Option<Arc<dyn Reputation>>,
        metrics: Metrics,
    ) -> Result<Handle, StartError> {
        if config.hosts.is_empty() {
            return Err(StartError::NoHost);
        }
        let certificates = Arc::new(Certificates::load(&config.tls, &config.hosts)?);
        let listeners = listeners(&config)?;
        let addresses = addresses(&listeners);
        let clock = Clock::new();
        let uplink = Uplink::start(&config, dialer, metrics.clone(), clock);
        let watch = Watch::new(shared, metrics.clone());
        let shared = Shared::new(&config, certificates, uplink, metrics, clock, watch);
        let handle = Handle {
            shared,
            addresses,
            leaving: CancellationToken::new(),
            accepting: CancellationToken::new(),
            stop: CancellationToken::new(),
            tasks: TaskTracker::new(),
        };
        handle.spawn(config, listeners);
        Ok(handle)
    }
}

fn listeners(config: &Config) -> Result<Vec<(TransportLabel, Listener)>, StartError> {
    let starttls = config.starttls.iter().map(|address| (TransportLabel::Starttls, *address));
    let direct = config.direct_tls.iter().map(|address| (TransportLabel::DirectTls, *address));
    let mut listeners = Vec::new();
    for (transport, address) in starttls.chain(direct) {
        match Listener::bind(address, transport, config.backlog, config.liveness.unacknowledged_max) {
            Ok(listener) => listeners.push((transport, listener)),
            // A machine without IPv6 has no such address family; "any address" means those that there are.
            Err(error) if address.is_ipv6() && address.ip().is_unspecified() && is_without_ipv6(&error) => {
                tracing::info!(%address, %error, "IPv6 is unavailable; skipping this address");
            }
            Err(source) => return Err(StartError::Listen { address, source }),
        }
    }
    Ok(listeners)
}

fn is_without_ipv6(error: &io::Error) -> bool {
    /// EAFNOSUPPORT, for which the standard library has no kind.
    const ADDRESS_FAMILY_NOT_SUPPORTED: i32 = 97;
    error.kind() == io::ErrorKind::AddrNotAvailable || error.raw_os_error() == Some(ADDRESS_FAMILY_NOT_SUPPORTED)
}

fn addresses(listeners: &[(TransportLabel, Listener)]) -> Addresses {
    let of = |wanted| {
        let wanted = listeners.iter().filter(|(transport, _)| *transport == wanted);
        wanted.filter_map(|(_, listener)| listener.address().ok()).collect()
    };
    Addresses { starttls: of(TransportLabel::Starttls), direct_tls: of(TransportLabel::DirectTls) }
}

/// A running connection manager. It is to be ended with [`Handle::leave`] or [`Handle::shutdown`].
#[derive(Debug)]
pub struct Handle {
    shared: Arc<Shared>,
    addresses: Addresses,
    /// Cancelled when no more clients are to be sent here.
    leaving: CancellationToken,
    /// Cancelled when none are accepted any more.
    accepting: CancellationToken,
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl Handle {
    fn spawn(&self, config: Config, listeners: Vec<(TransportLabel, Listener)>) {
        for (_, listener) in listeners {
            self.tasks.spawn(listener.run(self.shared.clone(), self.accepting.clone()));
        }
        self.tasks.spawn(self.shared.admission.clone().share(self.stop.clone()));
        self.tasks.spawn(sweeper::run(self.shared.clone(), config.liveness, self.stop.clone()));
        self.tasks.spawn(stranded::run(self.shared.clone(), config.leader_patience, self.stop.clone()));
        let certificates = self.shared.certificates.clone();
        self.tasks.spawn(certificates.watch(config.tls.reload_every, self.stop.clone()));
    }

    /// Where it listens.
    pub fn addresses(&self) -> &Addresses {
        &self.addresses
    }

    /// Tells whether clients are to be sent here: it is not about to leave, and the leaders of the shards are known and linked. All of them at
    /// first; later most: where a shard has no leader, no other connection manager has one for it either.
    pub fn readiness(&self) -> impl Fn() -> bool + Send + Sync + 'static {
        let (shared, leaving) = (self.shared.clone(), self.leaving.clone());
        let was_complete = AtomicBool::new(false);
        move || {
            if shared.uplink.is_complete() {
                was_complete.store(true, Ordering::Relaxed);
            }
            let is_linked = was_complete.load(Ordering::Relaxed) && shared.uplink.is_mostly_complete();
            !leaving.is_cancelled() && is_linked
        }
    }

    /// Waits until the leader of every shard is known and linked.
    pub async fn ready(&self) {
        self.shared.uplink.complete().await;
    }

    /// Open connections.
    pub fn connections(&self) -> usize {
        self.shared.connections.len()
    }

    /// A connection in memory, as if it came in clear from this machine. One that is not let in is closed at once.
    #[cfg(feature = "testing")]
    pub fn connect(&self) -> tokio::io::DuplexStream {
        /// What may be under way in each direction.
        const BYTES_MAX: usize = 1024 * 1024;
        let (near, far) = tokio::io::duplex(BYTES_MAX);
        let admitted = self.shared.admission.admit([127, 0, 0, 1].into(), TransportLabel::Starttls, Instant::now());
        if let Some(admitted) = admitted {
            self.shared.serve(crate::connection::Transport::Memory(far), admitted, false);
        }
        near
    }

    /// What the tests look into.
    #[cfg(test)]
    pub(crate) fn for_each_session(&self, act: impl FnMut(&Arc<crate::uplink::session::Session>)) {
        self.shared.uplink.for_each_session(act);
    }

    /// Reads certificates whose files have changed now, rather than at the next look.
    pub fn reload_certificates(&self) {
        self.shared.certificates.reload_changed();
    }

    /// A function that lists each virtual host with its certificate's expiry, in seconds since 1970.
    pub fn certificate_expiries(&self) -> impl Fn() -> Vec<(String, i64)> + Send + Sync + 'static {
        let certificates = self.shared.certificates.clone();
        move || certificates.expiries()
    }

    /// A function that does [`Handle::reload_certificates`].
    pub fn certificate_reloader(&self) -> impl Fn() + Send + Sync + 'static {
        let certificates = self.shared.certificates.clone();
        move || certificates.reload_changed()
    }

    /// A function that counts the open connections.
    pub fn connection_counter(&self) -> impl Fn() -> usize + Send + Sync + 'static {
        let connections = self.shared.connections.clone();
        move || connections.len()
    }

    /// Leaves a cluster: clients are asked in waves to go on elsewhere, then all ends.
    pub async fn leave(self, leaving: Leaving) {
        self.leaving.cancel();
        self.shared.metrics.draining.set(1);
        let deadline = Instant::now() + leaving.within;
        let left = async {
            drain::drain(&self.shared, &self.accepting, &leaving).await;
            self.shutdown().await;
        };
        if timeout_at(deadline, left).await.is_err() {
            tracing::warn!(within = ?leaving.within, "drain timed out; raise clients.drain_timeout to move all clients gradually");
        }
    }

    /// Ends everything: streams that are left with `system-shutdown`, then the links to the routers.
    pub async fn shutdown(self) {
        self.leaving.cancel();
        self.accepting.cancel();
        drain::shutdown(&self.shared).await;
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}
