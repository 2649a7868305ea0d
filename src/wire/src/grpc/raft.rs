//! The Raft service: calls between the members of groups.

use std::io;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use futures_util::StreamExt;
use tokio::net::TcpStream;
use tonic::codegen::BoxStream;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status, Streaming};

use super::access::peer_name;
use super::connect::call_error;
use super::dialer::{GrpcDialer, with_timeout};
use super::server::LinkTasks;
use super::{CALL_TIMEOUT, CONNECT_TIMEOUT, MESSAGE_BYTES_MAX, SNAPSHOT_TIMEOUT, appends};
use crate::attach::RouterInfo;
use crate::convert::{MalformedMessage, snapshot_from_parts, split_snapshot};
use crate::link::LinkError;
use crate::proto;
use crate::proto::raft_client::RaftClient;
use crate::proto::raft_server::Raft;
use crate::proto::snapshot_part::Part;
use crate::raft::{
    AppendReply, AppendRequest, GroupId, HeartbeatReply, LeadershipTransferRequest, RaftAcceptor, RaftCallError,
    RaftDialer, RaftRefusal, SNAPSHOT_STATE_BYTES_MAX, SharedHeartbeat, SnapshotRequest, Vote, VoteReply, VoteRequest,
};

/// The maximum number of snapshot bytes in one gRPC message.
const SNAPSHOT_CHUNK_BYTES: usize = 1024 * 1024;

/// Passes incoming Raft calls to the router.
pub(super) struct RaftService {
    pub(super) acceptor: Arc<dyn RaftAcceptor>,
    pub(super) tasks: LinkTasks,
}

#[tonic::async_trait]
impl Raft for RaftService {
    type AppendStream = BoxStream<proto::AppendOutcomeBatch>;

    async fn append(
        &self,
        request: Request<Streaming<proto::AppendBatch>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        let peer = peer_name(&request);
        let (link, batches) = self.tasks.accept(request.into_inner(), peer);
        self.tasks.spawn(appends::serve(link, self.acceptor.clone()));
        Ok(Response::new(Box::pin(batches.map(Ok))))
    }

    async fn request_vote(&self, request: Request<proto::VoteRequest>) -> Result<Response<proto::VoteReply>, Status> {
        let reply = self.acceptor.vote(request.into_inner().try_into()?).await?;
        Ok(Response::new(reply.into()))
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<proto::SnapshotPart>>,
    ) -> Result<Response<proto::SnapshotReply>, Status> {
        let collecting = async { collect_snapshot(request.into_inner()).await.map(Response::new) };
        let snapshot = with_timeout(SNAPSHOT_TIMEOUT, collecting).await?;
        let vote = self.acceptor.install_snapshot(snapshot).await?;
        Ok(Response::new(proto::SnapshotReply { vote: Some(vote.into()) }))
    }

    async fn transfer(
        &self,
        request: Request<proto::TransferRequest>,
    ) -> Result<Response<proto::TransferReply>, Status> {
        self.acceptor.transfer_leadership(request.into_inner().try_into()?).await?;
        Ok(Response::new(proto::TransferReply {}))
    }
}

/// Reassembles a snapshot. Its length must match its header.
async fn collect_snapshot(mut parts: Streaming<proto::SnapshotPart>) -> Result<SnapshotRequest, Status> {
    let Some(Part::Header(header)) = parts.message().await?.and_then(|first| first.part) else {
        return Err(MalformedMessage("snapshot.header").into());
    };
    let expected = usize::try_from(header.state_bytes).unwrap_or(usize::MAX);
    if expected > SNAPSHOT_STATE_BYTES_MAX {
        return Err(Status::out_of_range(format!("a snapshot may have at most {SNAPSHOT_STATE_BYTES_MAX} bytes")));
    }
    let mut state = BytesMut::new();
    while let Some(next) = parts.message().await? {
        let Some(Part::State(piece)) = next.part else { return Err(MalformedMessage("snapshot.state").into()) };
        if state.len() + piece.len() > expected {
            return Err(MalformedMessage("snapshot.state_bytes").into());
        }
        state.extend_from_slice(&piece);
    }
    if state.len() != expected {
        return Err(MalformedMessage("snapshot.state_bytes").into());
    }
    Ok(snapshot_from_parts(header, state.freeze())?)
}

#[async_trait]
impl RaftDialer for GrpcDialer {
    async fn append(&self, to: &RouterInfo, request: AppendRequest) -> Result<AppendReply, RaftCallError> {
        appends::send_append(self, to, request).await
    }

    async fn heartbeat(&self, to: &RouterInfo, heartbeat: SharedHeartbeat) -> Result<HeartbeatReply, RaftCallError> {
        appends::send_heartbeat(self, to, heartbeat).await
    }

    async fn vote(&self, to: &RouterInfo, request: VoteRequest) -> Result<VoteReply, RaftCallError> {
        let group = request.receiver.group;
        let mut client = raft_client(self, to)?;
        let reply = with_timeout(CALL_TIMEOUT, client.request_vote(proto::VoteRequest::from(request))).await;
        convert_reply(to, reply.map_err(|status| raft_error(to, group, &status))?)
    }

    async fn install_snapshot(&self, to: &RouterInfo, request: SnapshotRequest) -> Result<Vote, RaftCallError> {
        let group = request.receiver.group;
        let mut client = raft_client(self, to)?;
        let parts = tokio_stream::iter(snapshot_parts(request));
        let reply = with_timeout(SNAPSHOT_TIMEOUT, client.install_snapshot(parts)).await;
        convert_reply(to, reply.map_err(|status| raft_error(to, group, &status))?)
    }

    async fn transfer_leadership(
        &self,
        to: &RouterInfo,
        request: LeadershipTransferRequest,
    ) -> Result<(), RaftCallError> {
        let group = request.receiver.group;
        let mut client = raft_client(self, to)?;
        let reply = with_timeout(CALL_TIMEOUT, client.transfer(proto::TransferRequest::from(request))).await;
        reply.map(drop).map_err(|status| raft_error(to, group, &status))
    }

    async fn has_exited(&self, router: &RouterInfo) -> bool {
        // Only a refused connection proves that no process listens. A timeout may be a network partition.
        let dialled = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(&*router.address)).await;
        matches!(dialled, Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused)
    }
}

fn raft_client(dialer: &GrpcDialer, to: &RouterInfo) -> Result<RaftClient<Channel>, LinkError> {
    let channel = dialer.channel(&to.address, Some(&to.name))?;
    Ok(RaftClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX))
}

/// Splits a snapshot into messages that share its buffer.
fn snapshot_parts(snapshot: SnapshotRequest) -> impl Iterator<Item = proto::SnapshotPart> {
    let (header, mut state) = split_snapshot(snapshot);
    let pieces = std::iter::from_fn(move || {
        let piece: Bytes = state.split_to(state.len().min(SNAPSHOT_CHUNK_BYTES));
        if piece.is_empty() { None } else { Some(Part::State(piece)) }
    });
    std::iter::once(Part::Header(header)).chain(pieces).map(|part| proto::SnapshotPart { part: Some(part) })
}

/// Decodes a reply from `to`. A malformed reply counts as a failure of the link.
fn convert_reply<T, P: TryInto<T, Error = MalformedMessage>>(to: &RouterInfo, reply: P) -> Result<T, RaftCallError> {
    let reply = reply.try_into().map_err(|malformed| malformed.into_link_error(&to.address));
    reply.map_err(RaftCallError::Link)
}

impl From<RaftRefusal> for Status {
    fn from(refusal: RaftRefusal) -> Self {
        match refusal {
            RaftRefusal::NoReplica(_) => Status::not_found(refusal.to_string()),
            RaftRefusal::OtherNode(reason) => Status::aborted(reason),
            RaftRefusal::Stopped(reason) => Status::failed_precondition(reason),
        }
    }
}

/// Recovers the receiver's [`RaftRefusal`] from a status. Any other status counts as a failure of the link.
fn raft_error(to: &RouterInfo, group: GroupId, status: &Status) -> RaftCallError {
    match status.code() {
        Code::NotFound => RaftRefusal::NoReplica(group).into(),
        Code::Aborted => RaftRefusal::OtherNode(status.message().to_owned()).into(),
        Code::FailedPrecondition => RaftRefusal::Stopped(status.message().to_owned()).into(),
        _ => call_error(&to.address, status).into(),
    }
}
