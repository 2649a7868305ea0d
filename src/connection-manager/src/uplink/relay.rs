//! Requests to another connection manager, through any router that is linked to both, and requests to a router itself.
//!
//! Managers have no links to each other, so they relay BOSH requests and proxied bytestreams through a router. A
//! recipient is addressed by its *incarnation*, the random id of its process. Two reserved ids address the router
//! itself and its account pages.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use vesta_wire::attach::{Relay, RelayKind, ToRouter};
use vesta_wire::levels;
use vesta_xmpp::hash::HashMap;

use super::Uplink;
use super::session::link::RouterLink;

/// How often a pending request probes that its recipient and its router are still reachable.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// The most requests from other managers that may wait to be dispatched. Further ones are dropped, and time out.
const INCOMING_REQUESTS_MAX: usize = 4096;

/// Why a request has no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RelayError {
    /// No router knows the recipient.
    UnknownPeer,
    /// No router is linked, or the one in use was lost. The request can be repeated.
    NoRouter,
}

/// The router that has answered a request for the account pages, and holds the rest of that response.
pub(crate) struct PageRouter(Arc<RouterLink>);

/// A request from another manager.
#[derive(Debug)]
pub(crate) struct RelayedRequest {
    link: Arc<RouterLink>,
    request: Relay,
}

impl RelayedRequest {
    pub(crate) fn payload(&self) -> Bytes {
        self.request.payload.clone()
    }

    /// Sends the response. A lost link is ignored, because the requester detects the loss itself.
    pub(crate) async fn respond(self, payload: Bytes) {
        self.link.send(ToRouter::Relay(Relay { kind: RelayKind::Response, payload, ..self.request })).await;
    }
}

/// Matches responses to this manager's pending requests, and queues the requests of other managers.
#[derive(Default)]
pub(super) struct RelayDispatcher {
    next_id: AtomicU64,
    /// The response channels of pending requests. Each belongs to an HTTP request in progress, so the connection limit
    /// bounds their number.
    pending_replies: Mutex<HashMap<u64, oneshot::Sender<Option<Bytes>>>>,
    incoming_sender: OnceLock<mpsc::Sender<RelayedRequest>>,
}

impl RelayDispatcher {
    /// Handles a `Relay` frame from a router.
    pub(super) fn receive(&self, link: &Arc<RouterLink>, relay: Relay) {
        if relay.kind == RelayKind::Request {
            self.queue_request(RelayedRequest { link: link.clone(), request: relay });
        } else {
            self.complete_request(relay);
        }
    }

    /// Queues a request from another manager. Drops the request if the queue is full or has no receiver.
    fn queue_request(&self, request: RelayedRequest) {
        let is_queued = match self.incoming_sender.get() {
            Some(queue) => queue.try_send(request).is_ok(),
            None => false,
        };
        if !is_queued {
            tracing::debug!("dropped a request from another connection manager");
        }
    }

    /// Passes a reply to the task that waits for it. Any reply other than a `Response` is passed as `None`, which that
    /// task reports as `RelayError::UnknownPeer`.
    fn complete_request(&self, reply: Relay) {
        let requester = self.pending_replies.lock().remove(&reply.id);
        let Some(requester) = requester else { return };
        let payload = if reply.kind == RelayKind::Response { Some(reply.payload) } else { None };
        // The requester may have given up.
        let _ = requester.send(payload);
    }
}

/// Forgets a request when its future is dropped.
struct PendingRelayGuard<'a> {
    dispatcher: &'a RelayDispatcher,
    id: u64,
}

impl Drop for PendingRelayGuard<'_> {
    fn drop(&mut self) {
        self.dispatcher.pending_replies.lock().remove(&self.id);
    }
}

impl Uplink {
    /// The random id of this process, by which other connection managers address it.
    pub(crate) fn incarnation(&self) -> u64 {
        self.manager_name.incarnation
    }

    /// Returns the queue of requests from other managers. Only the receiver from the first call gets requests.
    pub(crate) fn relayed_requests(&self) -> mpsc::Receiver<RelayedRequest> {
        let (sender, receiver) = mpsc::channel(INCOMING_REQUESTS_MAX);
        self.relays.incoming_sender.get_or_init(|| sender);
        receiver
    }

    /// Sends a request to the manager `peer`, and waits for its response. The caller sets the timeout.
    pub(crate) async fn relay(&self, peer: u64, payload: Bytes) -> Result<Bytes, RelayError> {
        // A client chooses `peer` through its BOSH session id, so it could name the id that is reserved for the account
        // pages.
        if peer == Relay::PAGES_PEER {
            return Err(RelayError::UnknownPeer);
        }
        let links = self.relay_links();
        if links.is_empty() {
            return Err(RelayError::NoRouter);
        }
        for link in links {
            match self.relay_through(&link, peer, payload.clone()).await {
                // Another router may be linked to the peer.
                Err(RelayError::UnknownPeer) => {}
                outcome => return outcome,
            }
        }
        Err(RelayError::UnknownPeer)
    }

    /// The links that can relay, beginning with a random one.
    fn relay_links(&self) -> Vec<Arc<RouterLink>> {
        let mut links = self.routes.read().links();
        links.retain(|link| link.version >= levels::RELAY);
        if !links.is_empty() {
            let first = (crate::random::next_u64() % links.len() as u64) as usize;
            links.rotate_left(first);
        }
        links
    }

    /// Sends a request for the account pages to `router`, or to any router that serves them. Only an idempotent request
    /// is repeated after the loss of a link. The caller sets the timeout.
    pub(crate) async fn request_page(
        &self,
        router: Option<PageRouter>,
        request: Bytes,
        is_idempotent: bool,
    ) -> Option<(PageRouter, Bytes)> {
        let links = match router {
            Some(PageRouter(link)) => vec![link],
            None => self.relay_links(),
        };
        for link in links {
            match self.relay_through(&link, Relay::PAGES_PEER, request.clone()).await {
                Ok(response) => return Some((PageRouter(link), response)),
                Err(RelayError::NoRouter) if !is_idempotent => break,
                Err(_) => {}
            }
        }
        None
    }

    /// Sends a batch of login attempts to one router. Returns whether that router has confirmed it.
    pub(crate) async fn send_logins(&self, batch: Bytes) -> bool {
        let link = self.relay_links().into_iter().find(|link| link.version >= levels::LOGIN_HISTORY);
        let Some(link) = link else { return false };
        let response = tokio::time::timeout(PROBE_INTERVAL, self.relay_through(&link, Relay::ROUTER_PEER, batch)).await;
        // A router that is still starting sends an empty response.
        matches!(response, Ok(Ok(response)) if !response.is_empty())
    }

    /// Sends a report to every linked router, and returns their ids and responses in the order of the ids. Returns
    /// `None` if routers are linked, but all of them are too old to take reports.
    pub(crate) async fn exchange_reports(&self, mut report_for: impl FnMut(u64) -> Bytes) -> Option<Vec<(u64, Bytes)>> {
        let mut links = self.routes.read().links();
        let has_links = !links.is_empty();
        links.retain(|link| link.version >= levels::RELAY);
        let are_all_routers_too_old = has_links && links.is_empty();
        if are_all_routers_too_old {
            return None;
        }
        links.sort_by_key(|link| link.node);
        let mut requests = Vec::new();
        for link in &links {
            let request = self.relay_through(link, Relay::ROUTER_PEER, report_for(link.node.0));
            requests.push(tokio::time::timeout(PROBE_INTERVAL / 2, request));
        }
        let outcomes = links.iter().zip(futures_util::future::join_all(requests).await);
        // Skip the routers that have timed out or failed.
        Some(outcomes.filter_map(|(link, outcome)| Some((link.node.0, outcome.ok()?.ok()?))).collect())
    }

    /// Sends a request through one router, and probes the recipient periodically until the response arrives.
    async fn relay_through(
        &self,
        link: &RouterLink,
        peer_incarnation: u64,
        payload: Bytes,
    ) -> Result<Bytes, RelayError> {
        let id = self.relays.next_id.fetch_add(1, Ordering::Relaxed);
        let (sender, mut response) = oneshot::channel();
        self.relays.pending_replies.lock().insert(id, sender);
        let _pending = PendingRelayGuard { dispatcher: &self.relays, id };
        let mut frame = Relay { peer_incarnation, id, kind: RelayKind::Request, payload };
        loop {
            link.send(ToRouter::Relay(frame)).await.ok_or(RelayError::NoRouter)?;
            match tokio::time::timeout(PROBE_INTERVAL, &mut response).await {
                Ok(Ok(Some(payload))) => return Ok(payload),
                Ok(_) => return Err(RelayError::UnknownPeer),
                Err(_elapsed) => {}
            }
            frame = Relay { peer_incarnation, id, kind: RelayKind::Probe, payload: Bytes::new() };
        }
    }
}
