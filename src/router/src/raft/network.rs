//! openraft's calls to other members, made through the group's [`RaftDialer`].
//!
//! Each follower has one AppendEntries in flight at a time. Proposals are batched before they get here
//! ([`super::proposals`]), so the next call carries everything that arrived during the previous one.
//!
//! A shard's followers learn the new commit index with the next entries or heartbeat, because separate calls for it
//! would be half of all calls. Only the followers of `meta` are notified at once, because every router acts on that
//! state.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt, future};
use openraft::base::{BoxFuture, BoxStream};
use openraft::entry::RaftEntry;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{RPCOption, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest,
    VoteResponse,
};
use openraft::{OptionalSend, RPCTypes, RaftNetworkFactory, RaftNetworkV2};
use vesta_wire::attach::RouterInfo;
use vesta_wire::raft::{AppendReply, GroupId, RaftCallError, RaftDialer, TargetReplica};

use super::convert;
use super::followers::Followers;
use super::types::{LogId, Member, Snapshot, Types, Vote};

type CallError = RPCError<Types>;
type Replies<'s> = BoxStream<'s, Result<AppendResult<Types>, CallError>>;

/// No correct follower sends this reply.
#[derive(Debug, thiserror::Error)]
#[error("the follower reports a conflict at the start of the log")]
struct ConflictAtStart;

/// Creates a group's connections to other members.
pub(crate) struct Network {
    /// The group's id.
    pub(crate) group: GroupId,
    /// This node's Raft id.
    pub(crate) node: u64,
    /// Connects to other members.
    pub(crate) dialer: Arc<dyn RaftDialer>,
    /// Timeout of an AppendEntries with entries. It includes the follower's fsync.
    pub(crate) append_timeout: Duration,
    pub(crate) followers: Followers,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: u64, member: &Member) -> Connection {
        Connection {
            group: self.group,
            node: self.node,
            target: convert::router_from_member(target, member),
            dialer: self.dialer.clone(),
            append_timeout: self.append_timeout,
            followers: self.followers.clone(),
        }
    }
}

/// A connection to one member of one group.
pub(crate) struct Connection {
    followers: Followers,
    group: GroupId,
    node: u64,
    target: RouterInfo,
    dialer: Arc<dyn RaftDialer>,
    append_timeout: Duration,
}

impl Connection {
    fn receiver(&self) -> TargetReplica {
        TargetReplica { group: self.group, node: self.target.node }
    }

    async fn call_with_timeout<T>(
        &self,
        timeout: Duration,
        action: RPCTypes,
        call: impl Future<Output = Result<T, RaftCallError>>,
    ) -> Result<T, CallError> {
        match tokio::time::timeout(timeout, call).await {
            Ok(Ok(reply)) => Ok(reply),
            Ok(Err(error)) => Err(RPCError::Unreachable(Unreachable::new(&error))),
            Err(_) => Err(RPCError::Timeout(Timeout { action, id: self.node, target: self.target.node.0, timeout })),
        }
    }

    async fn request_vote(
        &self,
        request: VoteRequest<Types>,
        pre_vote: bool,
        option: &RPCOption,
    ) -> Result<VoteResponse<Types>, CallError> {
        let request = convert::vote_request_to_wire(self.receiver(), request, pre_vote);
        let call = self.dialer.vote(&self.target, request);
        let reply = self.call_with_timeout(option.soft_ttl(), RPCTypes::Vote, call).await?;
        Ok(convert::vote_reply_from_wire(reply))
    }
}

impl RaftNetworkV2<Types> for Connection {
    type SnapshotData = Bytes;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendResult<Types>, CallError> {
        let timeout = if request.entries.is_empty() { option.hard_ttl() } else { self.append_timeout };
        let mut request = convert::append_to_wire(self.receiver(), request);
        let member = self.target.node;
        let term = request.vote.term;
        let leader_commit = request.leader_commit.map(|it| it.index);
        let previous = request.prev_log_id;
        let last = request.entries.last().map(|it| it.id).or(previous);
        // A follower that lacks an entry which it has acknowledged learns from this flag that it was rolled back.
        request.is_prev_acknowledged =
            previous.is_some_and(|previous| self.followers.has_acknowledged(member, term, previous.index));
        let call = self.dialer.append(&self.target, request);
        let reply = self.call_with_timeout(timeout, RPCTypes::AppendEntries, call).await?;
        if let (AppendReply::Success, Some(last)) = (&reply, last) {
            self.followers.record_append(member, term, last.index, leader_commit);
        }
        let result = convert::append_reply_from_wire(reply, previous, last);
        result.ok_or_else(|| RPCError::Unreachable(Unreachable::new(&ConflictAtStart)))
    }

    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<Replies<'s>, CallError>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        let mut stream = FollowerStream { sends_commits_at_once: self.group == GroupId::META, last_sent: None };
        let requests = requests.filter(move |request| future::ready(stream.should_send(request)));
        stream_append_sequential(self, requests, option)
    }

    async fn vote(&mut self, request: VoteRequest<Types>, option: RPCOption) -> Result<VoteResponse<Types>, CallError> {
        let pre_vote = false;
        self.request_vote(request, pre_vote, &option).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, CallError> {
        let pre_vote = true;
        self.request_vote(request, pre_vote, &option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let request = convert::snapshot_to_wire(self.receiver(), &vote, snapshot);
        let call = self.dialer.install_snapshot(&self.target, request);
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            reply = self.call_with_timeout(option.soft_ttl(), RPCTypes::InstallSnapshot, call) => {
                Ok(SnapshotResponse::new(convert::vote_from_wire(reply?)))
            }
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, CallError> {
        let call = self.dialer.transfer_leadership(&self.target, convert::transfer_to_wire(self.receiver(), &request));
        self.call_with_timeout(option.soft_ttl(), RPCTypes::TransferLeader, call).await?;
        Ok(Ok(()))
    }
}

/// The state of one stream of AppendEntries calls to a follower. The stream ends at the first failed call, so a further
/// request implies that the previous one succeeded.
struct FollowerStream {
    /// Whether the follower is notified of commits immediately.
    sends_commits_at_once: bool,
    /// The follower's last entry after the previous request. The outer `None` means that there was no request yet, and
    /// the inner one that the log is empty.
    last_sent: Option<Option<LogId>>,
}

impl FollowerStream {
    /// Records a request, and returns whether it carries more than a new commit index. A skipped request gets no answer
    /// either, because an answer would imply that the follower is alive.
    fn should_send(&mut self, request: &AppendEntriesRequest<Types>) -> bool {
        let last = request.entries.last().map(RaftEntry::log_id).or(request.prev_log_id);
        let has_update = self.sends_commits_at_once || !request.entries.is_empty() || self.last_sent != Some(last);
        self.last_sent = Some(last);
        has_update
    }
}
