//! The web listener, which serves all HTTP requests from clients.
//!
//! | file | subject |
//! |---|---|
//! | `server` | connections: admission, TLS, HTTP/1.1 and 2, timeouts |
//! | `routes` | maps paths to handlers |
//! | `caller` | the client's address and origin |
//! | `handlers` | one handler per route |
//! | `bytestreams` | the SOCKS5 proxy for file transfers |

mod bosh;
mod bytestreams;
mod caller;
mod handlers;
mod routes;
mod server;

use std::sync::Arc;
use std::time::Duration;

use axum::response::{IntoResponse, Response};
use http::StatusCode;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use vesta_xmpp::StanzaError;
use vesta_xmpp::stanza_error::Condition;

pub(crate) use self::routes::route_labels;
pub(crate) use self::server::Scheme;
pub use crate::config::web::{ChatConfig, FilesConfig, S3Config, Storage, WebConfig};
use crate::connection::ManagerState;
use bytestreams::Bytestreams;
pub use handlers::chat::is_installed as is_chat_installed;

/// How long the last responses may take at shutdown.
const STOP_TIMEOUT: Duration = Duration::from_millis(500);

type Request = http::Request<hyper::body::Incoming>;

/// An HTTP error response: a status code and a human-readable message.
#[derive(Debug)]
pub(crate) struct HttpError(StatusCode, String);

impl HttpError {
    fn new(status: StatusCode, text: impl Into<String>) -> Self {
        Self(status, text.into())
    }

    fn not_found() -> Self {
        Self::new(StatusCode::NOT_FOUND, "Not found.")
    }
}

/// Maps a router's stanza error to an HTTP status.
impl From<StanzaError> for HttpError {
    fn from(error: StanzaError) -> Self {
        let status = match error.condition {
            Condition::ItemNotFound | Condition::ServiceUnavailable | Condition::JidMalformed => {
                return Self::not_found();
            }
            Condition::BadRequest | Condition::NotAcceptable => StatusCode::BAD_REQUEST,
            Condition::Conflict => StatusCode::CONFLICT,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self::new(status, error.text.unwrap_or_else(|| error.condition.name().into()))
    }
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        (self.0, self.1 + "\n").into_response()
    }
}

/// The state of the web listener.
#[derive(Debug)]
pub(crate) struct WebServer {
    pub(crate) shared: Arc<ManagerState>,
    config: WebConfig,
    files: Option<handlers::files::Files>,
    bosh_sessions: bosh::Sessions,
    bytestreams: Bytestreams,
    /// Cancelled when the listeners close. Connections then finish their requests and close.
    stop_accepting: CancellationToken,
    stop: CancellationToken,
    /// HTTP connections.
    connection_tasks: TaskTracker,
    tasks: TaskTracker,
}

impl WebServer {
    pub(crate) fn new(
        shared: Arc<ManagerState>,
        config: WebConfig,
        files: Option<handlers::files::Files>,
        stop_accepting: CancellationToken,
    ) -> Arc<Self> {
        let (bosh_sessions, bytestreams, stop, connection_tasks, tasks) = Default::default();
        Arc::new(Self {
            shared,
            config,
            files,
            bosh_sessions,
            bytestreams,
            stop_accepting,
            stop,
            connection_tasks,
            tasks,
        })
    }

    /// Starts the background tasks.
    pub(crate) fn start(self: &Arc<Self>) {
        self.spawn(self.clone().serve_relayed_requests());
        if !self.config.http_addresses.is_empty() || !self.config.https_addresses.is_empty() {
            self.spawn(handlers::files::monitor(self.clone()));
            self.spawn(handlers::files::sweep(self.clone()));
        }
    }

    /// Serves the requests that other managers relay for this manager's BOSH sessions and bytestreams.
    async fn serve_relayed_requests(self: Arc<Self>) {
        let mut requests = self.shared.uplink.relayed_requests();
        while let Some(request) = requests.recv().await {
            let (web, payload) = (self.clone(), request.payload());
            self.spawn(async move {
                let response = match Bytestreams::is_request(&payload) {
                    true => web.bytestreams.handle_request(payload).await,
                    false => bosh::answer_relayed_request(&web, &payload).await,
                };
                request.respond(response).await;
            });
        }
    }

    pub(crate) fn accept_bytestream(self: &Arc<Self>, stream: tokio::net::TcpStream, client: std::net::IpAddr) {
        let web = self.clone();
        self.spawn(async move {
            if web.bytestreams.serve(&web.shared, stream, client).await.is_none() {
                tracing::debug!(%client, "closed a proxy connection that was refused, broken or idle");
            }
        });
    }

    /// Builds the 429 response for an address or account that has exceeded its quota of a resource pool, and counts it in the metrics.
    fn over_quota_error(&self, text: impl Into<String>) -> HttpError {
        self.shared.metrics.record_limit(crate::metrics::LimitLabel::Share);
        HttpError::new(StatusCode::TOO_MANY_REQUESTS, text)
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(self.stop.clone().run_until_cancelled_owned(task));
    }

    /// Lets requests that are in progress complete, until `deadline`.
    pub(crate) async fn finish_transfers(&self, deadline: Instant) {
        self.connection_tasks.close();
        if timeout_at(deadline, self.connection_tasks.wait()).await.is_err() {
            tracing::info!(connections = self.connection_tasks.len(), "closing HTTP connections that are still in use");
        }
    }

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
