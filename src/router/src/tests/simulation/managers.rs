//! Runs the real connection managers, with in-memory client connections and the simulated network to the routers.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tempfile::TempDir;
use tokio::io::DuplexStream;
use tokio::task::JoinSet;
use vesta_connection_manager::{Config, ConnectionManager, Handle, Leaving, Metrics};
use vesta_wire::attach::RouterInfo;
use vesta_wire::link::{AttachDialer, LinkError, ManagerLink};

use crate::tests::world::{HOST, NAMES, Wires};

/// An interval that is longer than any run.
const NEVER: Duration = Duration::from_secs(86_400);

/// The simulation's connection managers. Their numbers are never reused.
pub(super) struct Managers {
    wires: Arc<Wires>,
    /// Indexed by number. `None` once a manager no longer accepts connections.
    all: Vec<Option<Handle>>,
    /// The tasks of managers that are shutting down.
    ending: JoinSet<()>,
    certificates: TempDir,
    /// How long a detached session stays resumable.
    resume_timeout: Duration,
}

impl Managers {
    /// Creates an empty set of managers.
    pub(super) fn new(wires: Arc<Wires>, resume_timeout: Duration) -> Self {
        let certificates = TempDir::new().expect("a directory");
        Self { wires, all: Vec::new(), ending: JoinSet::new(), certificates, resume_timeout }
    }

    /// Starts another manager.
    pub(super) fn start(&mut self) {
        let name = name(self.all.len());
        let mut config = Config {
            name: name.as_str().into(),
            starttls: Vec::new(),
            direct_tls: Vec::new(),
            routers: NAMES.map(Into::into).into(),
            require_tls: false,
            ..Config::new(vec![HOST.to_owned()], self.certificates.path().join("tls"))
        };
        // A reload would read the files on another thread, whose timing the seed does not control.
        config.tls.reload_every = NEVER;
        config.resumption.within = self.resume_timeout;
        let dialer = Arc::new(Dialer { name, wires: self.wires.clone() });
        self.all.push(Some(ConnectionManager::start(config, dialer, None, Metrics::default()).expect("it starts")));
    }

    /// The numbers of the managers that accept connections.
    pub(super) fn running(&self) -> Vec<usize> {
        (0..self.all.len()).filter(|number| self.all[*number].is_some()).collect()
    }

    /// A client's end of a new connection.
    pub(super) fn connect(&self, number: usize) -> DuplexStream {
        self.all[number].as_ref().expect("it runs").connect()
    }

    /// Kills a manager and cuts it off from all routers. Its clients must stop reading.
    pub(super) fn kill(&mut self, number: usize) {
        self.wires.cut(&name(number));
        self.ending.spawn(self.all[number].take().expect("it runs").shutdown());
    }

    /// Drains and stops a manager, as an operator would.
    pub(super) fn drain(&mut self, number: usize, within: Duration) {
        let leaving = Leaving { within, settle: Duration::ZERO };
        let (manager, wires) = (self.all[number].take().expect("it runs"), self.wires.clone());
        self.ending.spawn(async move {
            manager.leave(leaving).await;
            wires.cut(&name(number));
        });
    }
}

fn name(number: usize) -> String {
    format!("cm-{number}")
}

struct Dialer {
    name: String,
    wires: Arc<Wires>,
}

#[async_trait]
impl AttachDialer for Dialer {
    async fn attach(&self, router: &RouterInfo) -> Result<ManagerLink, LinkError> {
        self.wires.attach(&self.name, &router.address)
    }
}
