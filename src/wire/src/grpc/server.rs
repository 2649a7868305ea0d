//! The gRPC server side: accepts connections, authenticates peers, and passes links and calls to the router.

use std::convert::Infallible;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use futures_util::{Stream, StreamExt};
use tokio::net::TcpListener;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::Streaming;
use tonic::service::interceptor::InterceptedService;
use tonic::service::{Routes, RoutesBuilder};
use tonic::transport::Server;

use super::accept::{Connection, accept};
use super::access::require_role;
use super::administration::AdministrationService;
use super::attach::AttachService;
use super::batch::Batch;
use super::cluster::ClusterService;
use super::forward::ForwardService;
use super::pump::Pump;
use super::raft::RaftService;
use super::send_queue::Batches;
use super::{
    CALL_TIMEOUT, CONNECTION_WINDOW_BYTES, CONNECTIONS_MAX, HEADER_BYTES_MAX, HTTP2_FRAME_BYTES_MAX, MESSAGE_BYTES_MAX,
    PENDING_RESETS_MAX, PING_INTERVAL, PING_TIMEOUT, STREAM_WINDOW_BYTES, STREAMS_PER_CONNECTION_MAX,
};
use crate::administration::Administration;
use crate::cluster::ClusterAcceptor;
use crate::convert::MalformedMessage;
use crate::link::{AttachAcceptor, ForwardAcceptor, Link};
use crate::proto::administration_server::AdministrationServer;
use crate::proto::attach_server::AttachServer;
use crate::proto::cluster_server::ClusterServer;
use crate::proto::forward_server::ForwardServer;
use crate::proto::raft_server::RaftServer;
use crate::raft::RaftAcceptor;
use crate::tls::{Role, Security};

/// The services of a router. A service that is `None` is not offered.
#[derive(Clone, Default)]
pub struct Services {
    /// Accepts links from connection managers.
    pub attach: Option<Arc<dyn AttachAcceptor>>,
    /// Accepts links from other routers.
    pub forward: Option<Arc<dyn ForwardAcceptor>>,
    /// Handles Raft calls from other routers.
    pub raft: Option<Arc<dyn RaftAcceptor>>,
    /// Handles cluster management calls from other routers.
    pub cluster: Option<Arc<dyn ClusterAcceptor>>,
    /// Handles requests from administrators.
    pub administration: Option<Arc<dyn Administration>>,
}

/// The server stopped for a reason other than shutdown.
#[derive(Debug, thiserror::Error)]
#[error("the connection to the node is closed: {0}")]
pub struct ServeError(#[from] tonic::transport::Error);

/// Serves nodes and administrators until `shutdown`. Then closes all links and waits up to a few seconds for calls in
/// flight.
///
/// # Errors
/// Only if the HTTP/2 server fails as a whole. An error on one connection closes only that connection.
pub fn serve(
    listener: TcpListener,
    security: Security,
    services: Services,
    shutdown: CancellationToken,
) -> BoxFuture<'static, Result<(), ServeError>> {
    if matches!(security, Security::PlainText) {
        tracing::warn!(
            "the cluster port has no TLS, so anyone who reaches it has full control; configure cluster certificates"
        );
    }
    let state = ListenerState::new(shutdown.child_token());
    let (accepted, connections) = mpsc::channel(1);
    // The future is boxed so that its HTTP/2 and TLS code is compiled in this crate, and not with each build of the
    // calling crate.
    Box::pin(async move {
        state.tasks.spawn(accept(listener, security, accepted, state.clone()));
        state.serve(services, ReceiverStream::new(connections)).await
    })
}

/// State shared by the connections of one listener.
#[derive(Clone)]
pub(super) struct ListenerState {
    pub(super) tasks: TaskTracker,
    pub(super) stop: CancellationToken,
    /// One permit for each further connection that the listener may hold.
    permits: Arc<Semaphore>,
}

impl ListenerState {
    pub(super) fn new(stop: CancellationToken) -> Self {
        Self { tasks: TaskTracker::new(), stop, permits: Arc::new(Semaphore::new(CONNECTIONS_MAX)) }
    }

    /// Waits until the connection limit allows one more connection.
    pub(super) async fn acquire_permit(&self) -> OwnedSemaphorePermit {
        self.permits.clone().acquire_owned().await.expect("the semaphore is never closed")
    }

    /// Serves `connections` until the listener stops. Calls in flight then get [`CALL_TIMEOUT`] to finish. Returns once
    /// all tasks of the listener have ended.
    pub(super) async fn serve(
        self,
        services: Services,
        connections: impl Stream<Item = Connection>,
    ) -> Result<(), ServeError> {
        let links = LinkTasks { tasks: self.tasks.clone(), stop: self.stop.clone() };
        let serving = http2_server()
            .add_routes(routes(services, &links))
            .serve_with_incoming_shutdown(connections.map(Ok::<_, Infallible>), self.stop.clone().cancelled_owned());
        let shutdown_deadline = async {
            self.stop.cancelled().await;
            tokio::time::sleep(CALL_TIMEOUT).await;
        };
        let served = tokio::select! {
            served = serving => served,
            () = shutdown_deadline => Ok(()),
        };
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
        Ok(served?)
    }
}

/// Builds an HTTP/2 server with the per-connection limits.
fn http2_server() -> Server {
    Server::builder()
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(HTTP2_FRAME_BYTES_MAX)
        .max_concurrent_streams(STREAMS_PER_CONNECTION_MAX)
        .http2_max_header_list_size(HEADER_BYTES_MAX)
        .http2_max_pending_accept_reset_streams(Some(PENDING_RESETS_MAX))
        .http2_keepalive_interval(Some(PING_INTERVAL))
        .http2_keepalive_timeout(Some(PING_TIMEOUT))
}

/// Builds the routes, with each service behind its role check.
fn routes(services: Services, links: &LinkTasks) -> Routes {
    const MANAGER_ROLES: &[Role] = &[Role::ConnectionManager];
    const ROUTER_ROLES: &[Role] = &[Role::SessionRouter];
    const ADMINISTRATION_ROLES: &[Role] = &[Role::Administrator, Role::SessionRouter];
    let mut routes = RoutesBuilder::default();
    if let Some(acceptor) = services.attach {
        let server = AttachServer::new(AttachService { acceptor, tasks: links.clone() });
        let server = server.max_decoding_message_size(MESSAGE_BYTES_MAX);
        routes.add_service(InterceptedService::new(server, require_role(MANAGER_ROLES)));
    }
    if let Some(acceptor) = services.forward {
        let server = ForwardServer::new(ForwardService { acceptor, tasks: links.clone() });
        let server = server.max_decoding_message_size(MESSAGE_BYTES_MAX);
        routes.add_service(InterceptedService::new(server, require_role(ROUTER_ROLES)));
    }
    if let Some(acceptor) = services.raft {
        let server = RaftServer::new(RaftService { acceptor, tasks: links.clone() });
        let server = server.max_decoding_message_size(MESSAGE_BYTES_MAX);
        routes.add_service(InterceptedService::new(server, require_role(ROUTER_ROLES)));
    }
    if let Some(acceptor) = services.cluster {
        let server = ClusterServer::new(ClusterService { acceptor }).max_decoding_message_size(MESSAGE_BYTES_MAX);
        routes.add_service(InterceptedService::new(server, require_role(ROUTER_ROLES)));
    }
    if let Some(administration) = services.administration {
        let server = AdministrationServer::new(AdministrationService { administration });
        routes.add_service(InterceptedService::new(server, require_role(ADMINISTRATION_ROLES)));
    }
    routes.routes()
}

/// Spawns and tracks the tasks of links.
#[derive(Clone)]
pub(super) struct LinkTasks {
    tasks: TaskTracker,
    stop: CancellationToken,
}

impl LinkTasks {
    /// Turns an incoming stream into a link. Returns the router's end and the stream of outgoing batches.
    ///
    /// The link sends frames of type `S` in batches of type `Out`, and receives frames of type `R` in batches of type
    /// `In`.
    pub(super) fn accept<S, R, Out, In>(
        &self,
        incoming: Streaming<In>,
        peer: Option<String>,
    ) -> (Link<S, R>, Batches<S, Out>)
    where
        S: Send + 'static,
        R: TryFrom<In::Frame, Error = MalformedMessage> + Send + 'static,
        Out: Batch,
        Out::Frame: From<S>,
        In: Batch,
    {
        let (owner_end, batches, pump) = Pump::new_link();
        let stop = self.stop.clone();
        self.tasks.spawn(async move {
            match pump.run(incoming, stop).await {
                Ok(()) => tracing::debug!(peer, "link closed"),
                Err(error) => tracing::warn!(peer, %error, "link to a node failed; it will be reopened"),
            }
        });
        (owner_end, batches)
    }

    /// Spawns the task that serves a link. When the node stops, the link ends, and so does the task.
    pub(super) fn spawn(&self, server: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(server);
    }
}
