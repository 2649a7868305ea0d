//! For simulations: links that batch and encode their frames as over gRPC, but run in memory and count their traffic.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use parking_lot::Mutex;
use prost::Message;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::Status;

use super::appends::{self, QueuedAppend};
use super::batch::Batch;
use super::pump::Pump;
use crate::attach::{ToManager, ToRouter};
use crate::convert::MalformedMessage;
use crate::forward::{FromOwner, ToOwner};
use crate::link::{ForwardLink, Link, ManagerLink, OwnerLink, QUEUED_FRAMES_MAX, RouterLink};
use crate::proto;
use crate::raft::{
    AppendOutcome, AppendReply, AppendRequest, HeartbeatReply, NumberedAppend, RaftAcceptor, RaftCallError,
    SharedHeartbeat,
};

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
            let kind = match variant_name(message, field) {
                Some(variant) => format!("{message}.{variant}"),
                None => message.to_owned(),
            };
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
            *self.frames.entry((message, first_field_number(frame))).or_default() += 1;
        }
    }
}

/// The number of the first field in a frame's encoding, which identifies its variant. 0 if the encoding is empty.
fn first_field_number(frame: &impl Message) -> u32 {
    let encoded = frame.encode_to_vec();
    let key = prost::encoding::decode_key(&mut encoded.as_slice());
    key.map_or(0, |(number, _)| number)
}

/// The name of a field in a message's `oneof frame`, looked up in the text of the `.proto` files.
fn variant_name(message: &str, field: u32) -> Option<&'static str> {
    let (_, definition) = CONTRACTS.split_once(&format!("\nmessage {message} {{"))?;
    let (_, variants) = definition.split_once("oneof frame {")?;
    let (before_number, _) = variants.split_once(&format!(" = {field};"))?;
    before_number.rsplit(' ').next()
}

/// One direction of a link, whose batches are of type `B` and have frames of type `F`.
struct Direction<'a, B, F> {
    /// The names of the sender and the receiver.
    ends: [&'a str; 2],
    /// The name of the frames' protobuf message.
    message: &'static str,
    frames_of: fn(&B) -> &[F],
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
        let requests = Direction {
            ends: [manager, router],
            message: "ToRouter",
            frames_of: |batch: &proto::ToRouterBatch| batch.frames.as_slice(),
        };
        let replies = Direction {
            ends: [router, manager],
            message: "ToManager",
            frames_of: |batch: &proto::ToManagerBatch| batch.frames.as_slice(),
        };
        self.spawn_pumps::<ToRouter, ToManager, _, _>(requests, replies)
    }

    /// Opens a forwarding link between two routers.
    pub fn forward(&self, from: &str, to: &str) -> (ForwardLink, OwnerLink) {
        let requests = Direction {
            ends: [from, to],
            message: "ToOwner",
            frames_of: |batch: &proto::ToOwnerBatch| batch.frames.as_slice(),
        };
        let replies = Direction {
            ends: [to, from],
            message: "FromOwner",
            frames_of: |batch: &proto::FromOwnerBatch| batch.frames.as_slice(),
        };
        self.spawn_pumps::<ToOwner, FromOwner, _, _>(requests, replies)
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
        appends::append_via(&self.append_link(from, to, acceptor), to, request).await
    }

    /// Like [`MeteredTransport::append`], for a shared heartbeat.
    ///
    /// # Errors
    /// The transport has stopped.
    pub async fn heartbeat(
        &self,
        from: &str,
        to: &str,
        acceptor: Arc<dyn RaftAcceptor>,
        heartbeat: SharedHeartbeat,
    ) -> Result<HeartbeatReply, RaftCallError> {
        appends::heartbeat_via(&self.append_link(from, to, acceptor), to, heartbeat).await
    }

    /// Returns the queue of the append link between two routers, and opens that link on first use.
    fn append_link(&self, from: &str, to: &str, acceptor: Arc<dyn RaftAcceptor>) -> mpsc::Sender<QueuedAppend> {
        let mut links = self.append_links.lock();
        let ends = [from, to].map(str::to_owned);
        links.entry(ends).or_insert_with(|| self.open_append_link(from, to, acceptor)).clone()
    }

    fn open_append_link(&self, from: &str, to: &str, acceptor: Arc<dyn RaftAcceptor>) -> mpsc::Sender<QueuedAppend> {
        let requests = Direction {
            ends: [from, to],
            message: "NumberedAppend",
            frames_of: |batch: &proto::AppendBatch| batch.frames.as_slice(),
        };
        let replies = Direction {
            ends: [to, from],
            message: "AppendOutcome",
            frames_of: |batch: &proto::AppendOutcomeBatch| batch.frames.as_slice(),
        };
        let (near, far) = self.spawn_pumps::<NumberedAppend, AppendOutcome, _, _>(requests, replies);
        let (queue_sender, queue) = mpsc::channel(QUEUED_FRAMES_MAX);
        self.tasks.spawn(appends::send_requests(near, queue));
        self.tasks.spawn(appends::serve(far, acceptor));
        queue_sender
    }

    /// Joins two directions into a link with a pump at each end. Returns the requester's end and the replier's end.
    fn spawn_pumps<Request, Reply, RequestBatch, ReplyBatch>(
        &self,
        requests: Direction<'_, RequestBatch, RequestBatch::Frame>,
        replies: Direction<'_, ReplyBatch, ReplyBatch::Frame>,
    ) -> (Link<Request, Reply>, Link<Reply, Request>)
    where
        Request: TryFrom<RequestBatch::Frame, Error = MalformedMessage> + Send + 'static,
        Reply: TryFrom<ReplyBatch::Frame, Error = MalformedMessage> + Send + 'static,
        RequestBatch: Batch + Message + Default,
        RequestBatch::Frame: From<Request>,
        ReplyBatch: Batch + Message + Default,
        ReplyBatch::Frame: From<Reply>,
    {
        let (near, request_batches, near_pump) = Pump::new_link();
        let (far, reply_batches, far_pump) = Pump::new_link();
        self.tasks.spawn(near_pump.run(self.carry(reply_batches, replies), self.stop.clone()));
        self.tasks.spawn(far_pump.run(self.carry(request_batches, requests), self.stop.clone()));
        (near, far)
    }

    /// Counts, encodes, delays and decodes each batch of one direction.
    fn carry<B: Message + Default + 'static, F: Message + 'static>(
        &self,
        mut sent: impl Stream<Item = B> + Send + Unpin + 'static,
        Direction { ends, message, frames_of }: Direction<'_, B, F>,
    ) -> ReceiverStream<Result<B, Status>> {
        let (departures, mut in_flight) = mpsc::channel::<(Instant, Bytes)>(QUEUED_FRAMES_MAX);
        let (arrivals, incoming) = mpsc::channel::<Result<B, Status>>(1);
        let traffic = self.traffic.clone();
        let ends = ends.map(str::to_owned);
        // The sending side counts and encodes each batch, and stamps it with its arrival time.
        self.tasks.spawn(async move {
            while let Some(batch) = sent.next().await {
                traffic.lock().add_batch(&ends, message, frames_of(&batch));
                let due = Instant::now() + LATENCY;
                if departures.send((due, batch.encode_to_vec().into())).await.is_err() {
                    return;
                }
            }
        });
        // The receiving side decodes each batch at its arrival time.
        self.tasks.spawn(async move {
            while let Some((due, bytes)) = in_flight.recv().await {
                sleep_until(due).await;
                let batch = B::decode(bytes).expect("an encoded batch decodes");
                if arrivals.send(Ok(batch)).await.is_err() {
                    return;
                }
            }
        });
        ReceiverStream::new(incoming)
    }
}

impl Drop for MeteredTransport {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}
