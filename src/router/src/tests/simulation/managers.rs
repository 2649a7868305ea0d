//! The connection managers: the real ones, with connections in memory on one side and the world's wires on the other.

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

/// Longer than any run.
const NEVER: Duration = Duration::from_secs(86_400);

/// See the module's documentation. No two of them have the same number.
pub(super) struct Managers {
    wires: Arc<Wires>,
    /// By number; `None`: it takes no connections any more.
    all: Vec<Option<Handle>>,
    /// What comes to its end by itself.
    ending: JoinSet<()>,
    certificates: TempDir,
    /// How long their sessions wait for a resumption.
    resume_timeout: Duration,
}

impl Managers {
    /// None yet.
    pub(super) fn new(wires: Arc<Wires>, resume_timeout: Duration) -> Self {
        let certificates = TempDir::new().expect("a directory");
        Self { wires, all: Vec::new(), ending: JoinSet::new(), certificates, resume_timeout }
    }

    /// Starts another one.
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
        // Another thread would look at the files, and no seed says when that is done.
        config.tls.reload_every = NEVER;
        config.resumption.within = self.resume_timeout;
        let dialer = Arc::new(Dialer { name, wires: self.wires.clone() });
        self.all.push(Some(ConnectionManager::start(config, dialer, None, Metrics::default()).expect("it starts")));
    }

    /// The numbers of those that take connections.
    pub(super) fn running(&self) -> Vec<usize> {
        (0..self.all.len()).filter(|number| self.all[*number].is_some()).collect()
    }

    /// A client's end of a new connection.
    pub(super) fn connect(&self, number: usize) -> DuplexStream {
        self.all[number].as_ref().expect("it runs").connect()
    }

    /// One dies: no router hears of it any more. Its clients must not read on.
    pub(super) fn kill(&mut self, number: usize) {
        self.wires.cut(&name(number));
        self.ending.spawn(self.all[number].take().expect("it runs").shutdown());
    }

    /// One is stopped as by an operator.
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
