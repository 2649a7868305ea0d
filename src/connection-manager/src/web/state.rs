//! The state that the web listener's handlers share.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use http::StatusCode;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::bosh;
use super::bytestreams::Bytestreams;
use super::error::HttpError;
use super::file_store::Files;
use crate::admission::limits::AdmittedConnection;
use crate::config::protocol::{Protocol, Scheme};
use crate::config::web::WebConfig;
use crate::state::ManagerState;

/// How long the last responses may take at shutdown.
const STOP_TIMEOUT: Duration = Duration::from_millis(500);

pub(super) type Request = http::Request<hyper::body::Incoming>;

/// The state shared by the requests of one HTTP connection.
pub(crate) struct Connection {
    pub(super) peer: IpAddr,
    pub(super) scheme: Scheme,
    /// Counts the connection against the connection limits. `None` for a trusted proxy, whose requests come from many
    /// clients, and after an upgrade to WebSocket.
    pub(super) admission_guard: Mutex<Option<AdmittedConnection>>,
    pub(super) request_count: AtomicU64,
}

/// The state of the web listener.
#[derive(Debug)]
pub(crate) struct WebServer {
    pub(crate) shared: Arc<ManagerState>,
    pub(super) config: WebConfig,
    pub(super) files: Option<Files>,
    pub(super) bosh_sessions: bosh::Sessions,
    pub(super) bytestreams: Bytestreams,
    /// Cancelled when the listeners close. Connections then finish their requests and close.
    pub(super) stop_accepting: CancellationToken,
    /// Cancelled at the end of the shutdown, which aborts all remaining tasks.
    pub(super) stop: CancellationToken,
    /// HTTP connections.
    pub(super) connection_tasks: TaskTracker,
    /// All other tasks, such as BOSH sessions and uploads.
    tasks: TaskTracker,
}

impl WebServer {
    pub(crate) fn new(
        shared: Arc<ManagerState>,
        config: WebConfig,
        files: Option<Files>,
        stop_accepting: CancellationToken,
    ) -> Arc<Self> {
        Arc::new(Self {
            shared,
            config,
            files,
            bosh_sessions: Default::default(),
            bytestreams: Default::default(),
            stop_accepting,
            stop: Default::default(),
            connection_tasks: Default::default(),
            tasks: Default::default(),
        })
    }

    pub(super) fn is_trusted_proxy(&self, address: IpAddr) -> bool {
        self.shared.trusted_proxies.contains(Protocol::Web(Scheme::Http), address)
    }

    /// A token that is cancelled once the file store's first check has ended. `None` if there is no file store.
    pub(crate) fn file_store_checked(&self) -> Option<CancellationToken> {
        Some(self.files.as_ref()?.health.checked.clone())
    }

    /// Why the file store fails, if it does.
    pub(crate) fn file_store_problem(&self) -> Option<String> {
        self.files.as_ref()?.health.problem()
    }

    /// Builds the 429 response for an address or account that has exceeded its quota of a resource pool, and counts it
    /// in the metrics.
    pub(super) fn over_quota_error(&self, text: impl Into<String>) -> HttpError {
        self.shared.metrics.record_limit(crate::metrics::LimitLabel::Share);
        HttpError::new(StatusCode::TOO_MANY_REQUESTS, text)
    }

    /// Spawns a task that is aborted when the web listener stops.
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(self.stop.clone().run_until_cancelled_owned(task));
    }

    /// Lets requests that are in progress complete, until `deadline`.
    pub(crate) async fn finish_transfers(&self, deadline: Instant) {
        self.connection_tasks.close();
        if timeout_at(deadline, self.connection_tasks.wait()).await.is_err() {
            tracing::info!(connections = self.connection_tasks.len(), "closing HTTP connections that are still in use");
        }
    }

    /// Gives the last responses a moment to be written, and then aborts all tasks and waits for them.
    pub(crate) async fn stop(&self) {
        self.connection_tasks.close();
        self.tasks.close();
        // Connections that take longer are cancelled below.
        let _ = timeout(STOP_TIMEOUT, self.connection_tasks.wait()).await;
        self.stop.cancel();
        self.connection_tasks.wait().await;
        self.tasks.wait().await;
    }
}
