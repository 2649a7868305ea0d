//! Multiplexes the AppendEntries of all groups that this router leads over one [pool](crate::pool) of links to each
//! follower's router.
//!
//! AppendEntries is most of the traffic between routers: each login takes two entries, each entry goes to two
//! followers, and a busy group also sends two heartbeats a second. As separate calls, their headers and streams would
//! cost more than the work itself. On a link, all requests that are ready at the same time share one message.
//!
//! Shared heartbeats take the first link. That keeps it open, so a follower notices at once when its leader exits.

use std::collections::HashMap;
use std::sync::Arc;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use super::MESSAGE_BYTES_MAX;
use super::dialer::GrpcDialer;
use crate::NodeId;
use crate::attach::RouterInfo;
use crate::convert::MalformedMessage;
use crate::link::{Link, LinkError, QUEUED_FRAMES_MAX};
use crate::proto::raft_client::RaftClient;
use crate::raft::{
    AppendOutcome, AppendReply, AppendRequest, FollowerReply, HeartbeatReply, LeaderRequest, NumberedAppend,
    RaftAcceptor, RaftCallError, SharedHeartbeat,
};

type AppendResult = Result<FollowerReply, RaftCallError>;

/// The links, keyed by the remote router and their index in its pool. The next request reopens a broken link.
#[derive(Default)]
pub(super) struct AppendLinks {
    senders: Mutex<HashMap<(RouterInfo, u32), mpsc::Sender<QueuedAppend>>>,
}

/// A request and the channel for its outcome.
pub(super) struct QueuedAppend {
    pub(super) request: LeaderRequest,
    pub(super) reply: oneshot::Sender<AppendResult>,
}

/// Sends an AppendEntries and waits for its reply.
pub(super) async fn send_append(
    dialer: &GrpcDialer,
    to: &RouterInfo,
    request: AppendRequest,
) -> Result<AppendReply, RaftCallError> {
    // A group always uses the same link of the pool, which keeps its requests in order.
    let link_index = request.receiver.group.0 % crate::pool::pool_size();
    append_via(&request_sender(dialer, to, link_index), &to.address, request).await
}

/// Sends a shared heartbeat and waits for its reply.
pub(super) async fn send_heartbeat(
    dialer: &GrpcDialer,
    to: &RouterInfo,
    heartbeat: SharedHeartbeat,
) -> Result<HeartbeatReply, RaftCallError> {
    let first_link = 0;
    heartbeat_via(&request_sender(dialer, to, first_link), &to.address, heartbeat).await
}

pub(super) async fn append_via(
    link: &mpsc::Sender<QueuedAppend>,
    address: &str,
    request: AppendRequest,
) -> Result<AppendReply, RaftCallError> {
    match exchange(link, address, LeaderRequest::Append(request)).await? {
        FollowerReply::Append(reply) => Ok(reply),
        FollowerReply::Heartbeat(_) => Err(mismatched_reply(address)),
    }
}

pub(super) async fn heartbeat_via(
    link: &mpsc::Sender<QueuedAppend>,
    address: &str,
    heartbeat: SharedHeartbeat,
) -> Result<HeartbeatReply, RaftCallError> {
    match exchange(link, address, LeaderRequest::Heartbeat(heartbeat)).await? {
        FollowerReply::Heartbeat(reply) => Ok(reply),
        FollowerReply::Append(_) => Err(mismatched_reply(address)),
    }
}

fn mismatched_reply(address: &str) -> RaftCallError {
    MalformedMessage("append_outcome.outcome").into_link_error(address).into()
}

/// Queues a request for a link, and waits for its outcome.
async fn exchange(link: &mpsc::Sender<QueuedAppend>, address: &str, request: LeaderRequest) -> AppendResult {
    let broken = || LinkError::Unreachable { address: address.to_owned(), reason: "the link is broken".into() };
    let (reply, outcome) = oneshot::channel();
    link.send(QueuedAppend { request, reply }).await.map_err(|_| broken())?;
    outcome.await.unwrap_or_else(|_| Err(broken().into()))
}

/// Returns the channel to the task that owns the link to `to`, and starts that task if necessary.
fn request_sender(dialer: &GrpcDialer, to: &RouterInfo, index: u32) -> mpsc::Sender<QueuedAppend> {
    let mut links = dialer.append_links().senders.lock();
    let key = (to.clone(), index);
    if let Some(requests) = links.get(&key)
        && !requests.is_closed()
    {
        return requests.clone();
    }
    links.retain(|_, requests| !requests.is_closed());
    let (requests, queue) = mpsc::channel(QUEUED_FRAMES_MAX);
    links.insert(key, requests.clone());
    dialer.spawn(run_append_link(dialer.clone(), to.clone(), queue));
    requests
}

/// Opens the link and carries requests until it breaks.
async fn run_append_link(dialer: GrpcDialer, to: RouterInfo, mut queue: mpsc::Receiver<QueuedAppend>) {
    let opened = dialer.open_link(&to, |channel, batches| async {
        RaftClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX).append(batches).await
    });
    match opened.await {
        Ok(link) => send_requests(link, queue).await,
        Err(error) => {
            queue.close();
            while let Some(QueuedAppend { reply, .. }) = queue.recv().await {
                // Sending fails if the caller has stopped waiting, which is harmless.
                let _ = reply.send(Err(error.clone().into()));
            }
        }
    }
}

/// Sends AppendEntries requests over the link, and passes each reply to its caller. When the link breaks, pending
/// callers see their reply channel dropped.
pub(super) async fn send_requests(
    mut link: Link<NumberedAppend, AppendOutcome>,
    mut queue: mpsc::Receiver<QueuedAppend>,
) {
    let mut in_flight: HashMap<u64, oneshot::Sender<AppendResult>> = HashMap::new();
    let mut last_number = 0;
    loop {
        tokio::select! {
            // This task is the link's only sender, so the capacity checked here is still free at `try_send`. If the
            // link is full, the next reply wakes the loop to check again.
            Some(QueuedAppend { request, reply }) = queue.recv(), if link.sender.capacity() > 0 => {
                last_number += 1;
                in_flight.insert(last_number, reply);
                if link.sender.try_send(NumberedAppend { request_number: last_number, request }).is_err() {
                    return;
                }
            }
            outcome = link.receiver.recv() => {
                let Some(AppendOutcome { request_number, result }) = outcome else { return };
                if let Some(reply) = in_flight.remove(&request_number) {
                    let _ = reply.send(result.map_err(Into::into));
                }
            }
        }
    }
}

/// Serves a link until it ends, then reports which leader's link was lost.
pub(super) async fn serve(link: Link<AppendOutcome, NumberedAppend>, acceptor: Arc<dyn RaftAcceptor>) {
    let mut leader = None;
    dispatch_requests(link, &acceptor, &mut leader).await;
    if let Some(leader) = leader {
        acceptor.on_leader_link_lost(leader).await;
    }
}

/// Passes a link's requests to the replicas concurrently, so that a busy group does not delay the other groups'
/// leaders. Keeps the sender of the latest request in `leader`.
async fn dispatch_requests(
    mut link: Link<AppendOutcome, NumberedAppend>,
    acceptor: &Arc<dyn RaftAcceptor>,
    leader: &mut Option<NodeId>,
) {
    let mut in_flight = FuturesUnordered::new();
    loop {
        tokio::select! {
            append = link.receiver.recv(), if in_flight.len() < QUEUED_FRAMES_MAX => {
                let Some(NumberedAppend { request_number, request }) = append else { return };
                *leader = Some(match &request {
                    LeaderRequest::Append(request) => request.vote.node,
                    LeaderRequest::Heartbeat(heartbeat) => heartbeat.sender,
                });
                in_flight.push(async move {
                    let result = match request {
                        LeaderRequest::Append(request) => acceptor.append(request).await.map(FollowerReply::Append),
                        LeaderRequest::Heartbeat(heartbeat) => {
                            Ok(FollowerReply::Heartbeat(acceptor.heartbeat(&heartbeat)))
                        }
                    };
                    AppendOutcome { request_number, result }
                });
            }
            Some(outcome) = in_flight.next() => {
                if link.sender.send(outcome).await.is_err() {
                    return;
                }
            }
        }
    }
}
