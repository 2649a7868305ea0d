//! Multiplexes the AppendEntries of all groups that this router leads over one link to each follower's router.
//!
//! AppendEntries is most of the traffic between routers: each login takes two entries, each entry goes to two followers, and every leader
//! sends two heartbeats a second. As separate calls, their headers and streams would cost more than the work itself. On a link, all
//! requests that are ready at the same time share one message.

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
use crate::link::{FRAMES_MAX, Link, LinkError};
use crate::proto::raft_client::RaftClient;
use crate::raft::{AppendOutcome, AppendReply, AppendRequest, NumberedAppend, RaftAcceptor, RaftCallError};

type Outcome = Result<AppendReply, RaftCallError>;

/// The links, keyed by the remote router. The next request reopens a broken link.
#[derive(Default)]
pub(super) struct Appends(Mutex<HashMap<RouterInfo, mpsc::Sender<Waiting>>>);

/// A request and the channel for its outcome.
struct Waiting {
    request: AppendRequest,
    reply: oneshot::Sender<Outcome>,
}

/// Sends a request and waits for its outcome.
pub(super) async fn send(dialer: &GrpcDialer, to: &RouterInfo, request: AppendRequest) -> Outcome {
    let broken = || LinkError::Unreachable { address: to.address.to_string(), reason: "the link is broken".into() };
    let (reply, outcome) = oneshot::channel();
    let requests = requests(dialer, to);
    requests.send(Waiting { request, reply }).await.map_err(|_| broken())?;
    outcome.await.unwrap_or_else(|_| Err(broken().into()))
}

/// Returns the channel to the task that owns the link to `to`, and starts that task if necessary.
fn requests(dialer: &GrpcDialer, to: &RouterInfo) -> mpsc::Sender<Waiting> {
    let mut links = dialer.appends().0.lock();
    if let Some(requests) = links.get(to).filter(|requests| !requests.is_closed()) {
        return requests.clone();
    }
    links.retain(|_, requests| !requests.is_closed());
    let (requests, waiting) = mpsc::channel(FRAMES_MAX);
    links.insert(to.clone(), requests.clone());
    dialer.spawn(run(dialer.clone(), to.clone(), waiting));
    requests
}

/// Opens the link and carries requests until it breaks.
async fn run(dialer: GrpcDialer, to: RouterInfo, mut waiting: mpsc::Receiver<Waiting>) {
    let opened = dialer.open_link(&to, |channel, batches| async {
        RaftClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX).append(batches).await
    });
    match opened.await {
        Ok(link) => carry(link, waiting).await,
        Err(error) => {
            waiting.close();
            while let Some(Waiting { reply, .. }) = waiting.recv().await {
                // Sending fails if the caller has stopped waiting, which is harmless.
                let _ = reply.send(Err(error.clone().into()));
            }
        }
    }
}

/// Sends requests and dispatches their outcomes. When the link breaks, pending callers see their reply channel dropped.
async fn carry(mut link: Link<NumberedAppend, AppendOutcome>, mut waiting: mpsc::Receiver<Waiting>) {
    let mut under_way: HashMap<u64, oneshot::Sender<Outcome>> = HashMap::new();
    let mut number = 0;
    loop {
        tokio::select! {
            // This task is the only sender, so free capacity stays free. If there is none, the next outcome wakes the loop to check again.
            Some(Waiting { request, reply }) = waiting.recv(), if link.sender.capacity() > 0 => {
                number += 1;
                under_way.insert(number, reply);
                if link.sender.try_send(NumberedAppend { number, request }).is_err() {
                    return;
                }
            }
            outcome = link.receiver.recv() => {
                let Some(AppendOutcome { number, result }) = outcome else { return };
                if let Some(reply) = under_way.remove(&number) {
                    let _ = reply.send(result.map_err(Into::into));
                }
            }
        }
    }
}

/// Serves a link until it ends, then reports which leader's link was lost.
pub(super) async fn serve(link: Link<AppendOutcome, NumberedAppend>, acceptor: Arc<dyn RaftAcceptor>) {
    let mut leader = None;
    hand_on(link, &acceptor, &mut leader).await;
    if let Some(leader) = leader {
        acceptor.link_lost(leader).await;
    }
}

/// Passes a link's requests to the replicas concurrently, so that a busy group does not delay the other groups' leaders.
async fn hand_on(
    mut link: Link<AppendOutcome, NumberedAppend>,
    acceptor: &Arc<dyn RaftAcceptor>,
    leader: &mut Option<NodeId>,
) {
    let mut under_way = FuturesUnordered::new();
    loop {
        tokio::select! {
            append = link.receiver.recv(), if under_way.len() < FRAMES_MAX => {
                let Some(NumberedAppend { number, request }) = append else { return };
                *leader = Some(request.vote.node);
                under_way.push(async move { AppendOutcome { number, result: acceptor.append(request).await } });
            }
            Some(outcome) = under_way.next() => {
                if link.sender.send(outcome).await.is_err() {
                    return;
                }
            }
        }
    }
}
