//! The gRPC client side: opens a node's links to routers and makes its calls.

use std::collections::HashMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::transport::Channel;
use tonic::{Request, Response, Status, Streaming};

use super::CALL_TIMEOUT;
use super::appends::AppendLinks;
use super::batch::Batch;
use super::connect::{call_error, connect, connect_lazy};
use super::pump::Pump;
use super::send_queue::Batches;
use crate::attach::RouterInfo;
use crate::convert::MalformedMessage;
use crate::link::{Link, LinkError};
use crate::tls::Security;

/// Maximum number of cached channels for calls. At the limit, all are dropped and recreated on demand.
const CACHED_CHANNELS_MAX: usize = 1024;

/// Dials routers over gRPC. Each link has its own connection, so that Raft heartbeats never wait behind stanzas. All
/// calls to one router share a further connection, which is opened on first use and reopened after a failure. Clones
/// share their state.
#[derive(Clone)]
pub struct GrpcDialer {
    shared: Arc<DialerState>,
}

struct DialerState {
    security: Security,
    tasks: TaskTracker,
    stop: CancellationToken,
    /// The channels for calls. Links do not use them.
    channels: Mutex<HashMap<ChannelKey, Channel>>,
    append_links: AppendLinks,
}

/// An address and, if known, the name of the router expected there.
type ChannelKey = (String, Option<Arc<str>>);

impl GrpcDialer {
    /// Creates a dialer that authenticates with `security`. The links' tasks run on `tasks`. `stop` ends them, even
    /// with frames in flight.
    pub fn new(security: Security, tasks: TaskTracker, stop: CancellationToken) -> Self {
        Self {
            shared: Arc::new(DialerState {
                security,
                tasks,
                stop,
                channels: Mutex::default(),
                append_links: AppendLinks::default(),
            }),
        }
    }

    /// The links that carry AppendEntries.
    pub(super) fn append_links(&self) -> &AppendLinks {
        &self.shared.append_links
    }

    /// Spawns a task that ends when the node stops.
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let stop = self.shared.stop.clone();
        self.shared.tasks.spawn(async move {
            let _ = stop.run_until_cancelled_owned(task).await;
        });
    }

    /// Returns the channel for calls to the router at `address`. Without a `name`, any router is accepted.
    pub(super) fn channel(&self, address: &str, name: Option<&Arc<str>>) -> Result<Channel, LinkError> {
        let key = (address.to_owned(), name.cloned());
        let mut channels = self.shared.channels.lock();
        if let Some(channel) = channels.get(&key) {
            return Ok(channel.clone());
        }
        let channel = connect_lazy(address, name.cloned(), &self.shared.security)?;
        if channels.len() >= CACHED_CHANNELS_MAX {
            channels.clear();
        }
        channels.insert(key, channel.clone());
        Ok(channel)
    }

    /// Opens a link to `router`: `open` makes the service's call with the stream of outgoing batches.
    ///
    /// The link sends frames of type `S` in batches of type `Out`, and receives frames of type `R` in batches of type
    /// `In`.
    pub(super) async fn open_link<S, R, Out, In, Open, Opening>(
        &self,
        router: &RouterInfo,
        open: Open,
    ) -> Result<Link<S, R>, LinkError>
    where
        S: Send + 'static,
        R: TryFrom<In::Frame, Error = MalformedMessage> + Send + 'static,
        Out: Batch,
        Out::Frame: From<S>,
        In: Batch,
        Open: FnOnce(Channel, Request<Batches<S, Out>>) -> Opening,
        Opening: Future<Output = Result<Response<Streaming<In>>, Status>>,
    {
        let channel = connect(&router.address, expected_name(router), &self.shared.security).await?;
        let (owner_end, batches, pump) = Pump::new_link();
        let opening = open(channel.clone(), Request::new(batches));
        let incoming =
            with_timeout(CALL_TIMEOUT, opening).await.map_err(|status| call_error(&router.address, &status))?;
        let stop = self.shared.stop.clone();
        let address = router.address.clone();
        self.shared.tasks.spawn(async move {
            match pump.run(incoming, stop).await {
                Ok(()) => tracing::debug!(router = %address, "link closed"),
                Err(error) => tracing::warn!(router = %address, %error, "link to a node failed; it will be reopened"),
            }
            // Keep the HTTP/2 connection open until the link has ended.
            drop(channel);
        });
        Ok(owner_end)
    }

    /// Makes a call to the router at `address`, with a timeout of [`CALL_TIMEOUT`].
    pub(super) async fn call<T>(
        &self,
        address: &str,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, LinkError> {
        with_timeout(CALL_TIMEOUT, call).await.map_err(|status| call_error(address, &status))
    }
}

/// Awaits a call's response, and fails with `DEADLINE_EXCEEDED` after `limit`.
pub(super) async fn with_timeout<T>(
    limit: Duration,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, Status> {
    match tokio::time::timeout(limit, call).await {
        Ok(answer) => answer.map(Response::into_inner),
        Err(_) => Err(Status::deadline_exceeded("no answer in time")),
    }
}

/// The name required in the router's certificate. `None`, which accepts any router, if only its address is known.
fn expected_name(router: &RouterInfo) -> Option<Arc<str>> {
    if router.name.is_empty() { None } else { Some(router.name.clone()) }
}
