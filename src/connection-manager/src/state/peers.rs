//! The state that the streams with other servers and components share.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::config::Config;
use crate::config::peers::PeersConfig;

/// Maximum number of concurrent outgoing connection attempts.
const CONCURRENT_DIALS_MAX: usize = 512;
/// How long the streams stay open after the last client session has ended.
const STOP_DELAY: Duration = Duration::from_millis(200);
/// How long the streams have to close.
const STOP_TIMEOUT: Duration = Duration::from_secs(13);

/// The manager's end of a stream with a simulated peer.
#[cfg(feature = "testing")]
#[derive(Debug)]
pub struct InMemoryStream {
    /// The connection.
    pub io: tokio::io::DuplexStream,
    /// Whether the peer supports XEP-0198.
    pub has_stream_management: bool,
}

/// Connects to simulated peers.
#[cfg(feature = "testing")]
pub trait InMemoryDialer: std::fmt::Debug + Send + Sync {
    /// Opens a stream for a queue. `None` if its peer is down.
    fn dial(&self, queue_jid: &vesta_xmpp::BareJid) -> Option<InMemoryStream>;
}

#[derive(Debug)]
pub(crate) struct Peers {
    pub(crate) config: ArcSwapOption<PeersConfig>,
    pub(crate) resolver: tokio::sync::OnceCell<vesta_dns::Resolver>,
    pub(crate) dial_permits: Semaphore,
    pub(crate) stop: CancellationToken,
    pub(crate) tasks: TaskTracker,
    #[cfg(feature = "testing")]
    pub(crate) in_memory_dialer: std::sync::OnceLock<Arc<dyn InMemoryDialer>>,
}

impl Peers {
    pub(crate) fn new(config: &Config) -> Self {
        let config = ArcSwapOption::from_pointee(config.peers.clone());
        Self {
            config,
            resolver: Default::default(),
            dial_permits: Semaphore::new(CONCURRENT_DIALS_MAX),
            stop: Default::default(),
            tasks: Default::default(),
            #[cfg(feature = "testing")]
            in_memory_dialer: Default::default(),
        }
    }

    /// Reloads the policy from `config`. The listeners do not change.
    pub(crate) fn configure(&self, config: &Config) {
        if let Some(peers) = &config.peers {
            self.config.store(Some(Arc::new(peers.clone())));
        }
    }

    /// Closes all peer streams gracefully. Other connection managers take over sending the stanzas queued for those
    /// peers.
    pub(crate) async fn stop(&self) {
        if self.config.load().is_some() {
            // Wait, so that the unavailable presence of the sessions that have just ended is still sent.
            tokio::time::sleep(STOP_DELAY).await;
        }
        self.stop.cancel();
        self.tasks.close();
        if timeout(STOP_TIMEOUT, self.tasks.wait()).await.is_err() {
            tracing::warn!(
                "some streams with other servers did not close in time; their unacknowledged stanzas may be repeated"
            );
        }
    }
}
