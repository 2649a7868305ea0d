//! For simulations: links that batch and encode their frames as over gRPC, but run in memory and count their traffic.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::Status;

use super::appends::{self, QueuedAppend};
use super::pump::pump;
use crate::attach::{ToManager, ToRouter};
use crate::forward::{FromOwner, ToOwner};
use crate::link::{self, ForwardLink, ManagerLink, OwnerLink, QUEUED_FRAMES_MAX, RouterLink};
use crate::proto;
use crate::raft::{AppendOutcome, AppendReply, AppendRequest, NumberedAppend, RaftAcceptor, RaftCallError};

/// How long a batch takes to reach the other node. Batches do not wait for each other.
const LATENCY: Duration = Duration::from_millis(1);
/// The source of the frames' names, because the generated types have no `Debug` output.
const CONTRACTS: &str = concat!(include_str!("../../proto/attach.proto"), include_str!("../../proto/forward.proto"));

/// The traffic on all links of a [`MeteredTransport`].
#[derive(Default)]
pub struct Traffic {
    /// Batches by the type of their frames, such as `ToRouter`.
    pub batches: BTreeMap<&'static str, usize>,
    /// The frames that each node has sent or received.
    pub frames_by_node: BTreeMap<String, usize>,
    /// Frames by their type and the number of their first field.
    frames: BTreeMap<(&'static str, u32), usize>,
}

impl Traffic {
    /// Frames by their kind, such as `ToManager.deliver`.
    pub fn frames_by_kind(&self) -> BTreeMap<String, usize> {
        let mut kinds = BTreeMap::new();
        for (&(message, field), &count) in &self.frames {
            let kind = variant_name(message, field).map_or_else(|| message.to_owned(), |it| format!("{message}.{it}"));
            *kinds.entry(kind).or_default() += count;
        }
        kinds
    }

    fn add_batch(&mut self, ends: &[String; 2], message: &'static str, frames: &[impl Message]) {
        *self.batches.entry(message).or_default() += 1;
        for node in ends {
            *self.frames_by_node.entry(node.clone()).or_default() += frames.len();
        }
        for frame in frames {
            let field =
                prost::encoding::decode_key(&mut frame.encode_to_vec().as_slice()).map_or(0, |(number, _)| number);
            *self.frames.entry((message, field)).or_default() += 1;
        }
    }
}

/// The name of a field in a message's `oneof frame`.
fn variant_name(message: &str, field: u32) -> Option<&'static str> {
    let (_, definition) = CONTRACTS.split_once(&format!("\nmessage {message} {{"))?;
    let (_, variants) = definition.split_once("oneof frame {")?;
    let (before_number, _) = variants.split_once(&format!(" = {field};"))?;
    before_number.rsplit(' ').next()
}

/// Opens a link with a pump at each end, and returns the ends of `$from` and `$to`.
macro_rules! pumped_link {
    ($transport:ident, $from:ident: $request:ident in $requests:ident, $to:ident: $reply:ident in $replies:ident) => {{
        let (near, near_transport) = link::pair::<$request, $reply>();
        let (far, far_transport) = link::pair::<$reply, $request>();
        let (to_far, from_near) =
            $transport.stream::<proto::$requests, _>([$from, $to], stringify!($request), |it| it.frames.as_slice());
        let (to_near, from_far) =
            $transport.stream::<proto::$replies, _>([$to, $from], stringify!($reply), |it| it.frames.as_slice());
        $transport.tasks.spawn(pump(near_transport, to_far, from_far, $transport.stop.clone()));
        $transport.tasks.spawn(pump(far_transport, to_near, from_near, $transport.stop.clone()));
        (near, far)
    }};
}

/// The links of one cluster, between nodes that are known by name. Dropping the transport ends them.
#[derive(Default)]
pub struct MeteredTransport {
    traffic: Arc<Mutex<Traffic>>,
    append_links: Mutex<BTreeMap<[String; 2], mpsc::Sender<QueuedAppend>>>,
    tasks: TaskTracker,
    stop: CancellationToken,
}

impl MeteredTransport {
    /// Returns the traffic since the last call.
    pub fn take_traffic(&self) -> Traffic {
        std::mem::take(&mut *self.traffic.lock())
    }

    /// Opens a link from a connection manager to a router.
    pub fn attach(&self, manager: &str, router: &str) -> (ManagerLink, RouterLink) {
        pumped_link!(self, manager: ToRouter in ToRouterBatch, router: ToManager in ToManagerBatch)
    }

    /// Opens a forwarding link between two routers.
    pub fn forward(&self, from: &str, to: &str) -> (ForwardLink, OwnerLink) {
        pumped_link!(self, from: ToOwner in ToOwnerBatch, to: FromOwner in FromOwnerBatch)
    }

    /// Sends a request over the append link between two routers. The first request's `acceptor` serves the link.
    ///
    /// # Errors
    /// The acceptor refuses the request.
    pub async fn append(
        &self,
        from: &str,
        to: &str,
        acceptor: Arc<dyn RaftAcceptor>,
        request: AppendRequest,
    ) -> Result<AppendReply, RaftCallError> {
        let (reply, outcome) = oneshot::channel();
        let requests = self.append_link(from, to, acceptor);
        requests.send(QueuedAppend { request, reply }).await.expect("a metered link never breaks");
        outcome.await.expect("a metered link never breaks")
    }

    fn append_link(&self, from: &str, to: &str, acceptor: Arc<dyn RaftAcceptor>) -> mpsc::Sender<QueuedAppend> {
        let open = || {
            let (near, far) =
                pumped_link!(self, from: NumberedAppend in AppendBatch, to: AppendOutcome in AppendOutcomeBatch);
            let (requests, queue) = mpsc::channel(QUEUED_FRAMES_MAX);
            self.tasks.spawn(appends::send_requests(near, queue));
            self.tasks.spawn(appends::serve(far, acceptor));
            requests
        };
        self.append_links.lock().entry([from, to].map(str::to_owned)).or_insert_with(open).clone()
    }

    /// One direction of a link, which counts, encodes, delays and decodes each batch.
    fn stream<B: Message + Default + 'static, F: Message + 'static>(
        &self,
        ends: [&str; 2],
        message: &'static str,
        frames_of: fn(&B) -> &[F],
    ) -> (mpsc::Sender<B>, ReceiverStream<Result<B, Status>>) {
        let (outgoing, mut sent) = mpsc::channel::<B>(1);
        let (departures, mut in_flight) = mpsc::channel::<(Instant, Bytes)>(QUEUED_FRAMES_MAX);
        let (arrivals, incoming) = mpsc::channel::<Result<B, Status>>(1);
        let traffic = self.traffic.clone();
        let ends = ends.map(str::to_owned);
        self.tasks.spawn(async move {
            while let Some(batch) = sent.recv().await {
                traffic.lock().add_batch(&ends, message, frames_of(&batch));
                if departures.send((Instant::now() + LATENCY, batch.encode_to_vec().into())).await.is_err() {
                    return;
                }
            }
        });
        self.tasks.spawn(async move {
            while let Some((due, bytes)) = in_flight.recv().await {
                sleep_until(due).await;
                let batch = B::decode(bytes).expect("an encoded batch decodes");
                if arrivals.send(Ok(batch)).await.is_err() {
                    return;
                }
            }
        });
        (outgoing, ReceiverStream::new(incoming))
    }
}

impl Drop for MeteredTransport {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}
