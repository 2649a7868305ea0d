//! Runs the real connection managers, with in-memory client connections and the simulated network to the routers.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tempfile::TempDir;
use tokio::io::DuplexStream;
use tokio::task::JoinSet;
use vesta_connection_manager::peers::PeersConfig;
use vesta_connection_manager::peers::in_memory::InMemoryDialer;
use vesta_connection_manager::{Config, ConnectionManager, DrainTiming, Handle, Metrics};
use vesta_wire::attach::RouterInfo;
use vesta_wire::link::{AttachDialer, LinkError, ManagerLink};

use crate::tests::network::Network;
use crate::tests::test_cluster::{HOST_DOMAIN, ROUTER_NAMES};

/// An interval that is longer than any run.
const LONGER_THAN_ANY_RUN: Duration = Duration::from_secs(86_400);

/// The simulation's connection managers. Their numbers are never reused.
pub(super) struct SimulatedManagers {
    network: Arc<Network>,
    /// Indexed by number. `None` once a manager no longer accepts connections.
    handles: Vec<Option<Handle>>,
    /// The tasks of managers that are shutting down.
    shutdown_tasks: JoinSet<()>,
    certificate_directory: TempDir,
    /// How long a detached session stays resumable.
    resume_timeout: Duration,
    peers: Option<(PeersConfig, Arc<dyn InMemoryDialer>)>,
}

impl SimulatedManagers {
    /// Creates an empty set of managers.
    pub(super) fn new(network: Arc<Network>, resume_timeout: Duration) -> Self {
        let certificate_directory = TempDir::new().expect("a directory");
        Self {
            network,
            handles: Vec::new(),
            shutdown_tasks: JoinSet::new(),
            certificate_directory,
            resume_timeout,
            peers: None,
        }
    }

    /// Lets the managers serve other servers and components.
    pub(super) fn with_peers(self, config: PeersConfig, dialer: Arc<dyn InMemoryDialer>) -> Self {
        Self { peers: Some((config, dialer)), ..self }
    }

    /// Starts another manager.
    pub(super) fn start(&mut self) {
        let name = manager_name(self.handles.len());
        let mut config = Config {
            name: name.as_str().into(),
            starttls_addresses: Vec::new(),
            direct_tls_addresses: Vec::new(),
            router_addresses: ROUTER_NAMES.map(Into::into).into(),
            require_tls: false,
            ..Config::new(vec![HOST_DOMAIN.to_owned()], self.certificate_directory.path().join("tls"))
        };
        // A reload would read the files on another thread, whose timing the seed does not control.
        config.tls.reload_interval = LONGER_THAN_ANY_RUN;
        config.resumption.timeout = self.resume_timeout;
        config.peers = self.peers.as_ref().map(|(config, _)| config.clone());
        let dialer = Arc::new(Dialer { name, network: self.network.clone() });
        let handle = ConnectionManager::start(config, dialer, None, Metrics::default()).expect("the manager starts");
        if let Some((_, dialer)) = &self.peers {
            handle.dial_peers_in_memory(dialer.clone());
        }
        self.handles.push(Some(handle));
    }

    pub(super) fn handle(&self, number: usize) -> &Handle {
        self.handles[number].as_ref().expect("the manager is running")
    }

    /// The numbers of the managers that accept connections.
    pub(super) fn running_indexes(&self) -> Vec<usize> {
        (0..self.handles.len()).filter(|number| self.handles[*number].is_some()).collect()
    }

    /// Opens a connection to a manager, and returns the client's end.
    pub(super) fn connect(&self, number: usize) -> DuplexStream {
        self.handle(number).connect_in_memory()
    }

    /// Kills a manager and cuts it off from all routers. Its clients must stop reading.
    pub(super) fn kill(&mut self, number: usize) {
        self.network.partition(&manager_name(number));
        self.shutdown_tasks.spawn(self.handles[number].take().expect("the manager is running").shutdown());
    }

    /// Drains and stops a manager, as an operator would.
    pub(super) fn drain(&mut self, number: usize, timeout: Duration) {
        let timing = DrainTiming { timeout, accept_grace_period: Duration::ZERO };
        let manager = self.handles[number].take().expect("the manager is running");
        let network = self.network.clone();
        self.shutdown_tasks.spawn(async move {
            manager.drain(timing).await;
            network.partition(&manager_name(number));
        });
    }
}

fn manager_name(number: usize) -> String {
    format!("cm-{number}")
}

struct Dialer {
    name: String,
    network: Arc<Network>,
}

#[async_trait]
impl AttachDialer for Dialer {
    async fn attach(&self, router: &RouterInfo) -> Result<ManagerLink, LinkError> {
        self.network.open_manager_link(&self.name, &router.address)
    }
}
