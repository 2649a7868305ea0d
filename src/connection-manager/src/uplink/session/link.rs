//! An established link to one router, with the sessions that wait for capacity on it and the requests that wait for an
//! answer.
//!
//! A router that needs to know whether the manager has taken a stanza gives it a *receipt number*. The manager confirms
//! these numbers cumulatively, and lists those whose stanzas it has refused.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, oneshot};
use vesta_wire::attach::{EndReason, InboundEvent, RequestId, ToManager, ToRouter};
use vesta_wire::{Epoch, NodeId, Sequence, SessionId};
use vesta_xmpp::hash::HashMap;

use super::Session;

/// The receipt number of a stanza for which the router wants no receipt.
const NO_RECEIPT: u64 = 0;

/// The manager's end of a link to a router.
#[derive(Debug)]
pub(crate) struct RouterLink {
    /// The router at the other end.
    pub(crate) node: NodeId,
    /// The router's protocol version.
    pub(crate) version: u32,
    sender: mpsc::Sender<ToRouter>,
    /// Sessions that found the link full. Each appears about once, so the number of sessions bounds the queue.
    stalled_sessions: Mutex<VecDeque<Arc<Session>>>,
    stall_notify: Notify,
    /// `None` once the link is lost.
    pending_requests: Mutex<Option<HashMap<RequestId, oneshot::Sender<Reply>>>>,
    next_request_id: AtomicU64,
    receipts: Mutex<Receipts>,
}

/// The receipts that the manager still owes the router for delivered stanzas. Bounded by the link's capacity.
#[derive(Debug, Default)]
struct Receipts {
    /// The highest receipt number received.
    last_received: u64,
    /// The highest receipt number confirmed to the router.
    last_confirmed: u64,
    /// The unconfirmed receipt numbers whose stanzas were refused.
    refused_receipts: Vec<u64>,
    /// Sessions that were sent stanzas but are unknown to this manager.
    unknown_sessions: BTreeSet<(SessionId, Epoch)>,
}

/// Why no capacity could be reserved for a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReserveError {
    /// The link's queue is full.
    Full,
    /// The link is closed.
    LinkLost,
}

/// A router's answer to a request.
#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) frame: ToManager,
    /// The handle of a newly bound session, which keeps the session alive.
    pub(crate) bound_session: Option<super::registry::BoundSessionHandle>,
}

impl RouterLink {
    pub(crate) fn new(node: NodeId, version: u32, sender: mpsc::Sender<ToRouter>) -> Arc<Self> {
        Arc::new(Self {
            node,
            version,
            sender,
            stalled_sessions: Mutex::default(),
            stall_notify: Notify::new(),
            pending_requests: Mutex::new(Some(HashMap::default())),
            next_request_id: AtomicU64::new(1),
            receipts: Mutex::default(),
        })
    }

    /// The fill level of the link's send queue, for the metrics.
    pub(crate) fn queue_level(&self) -> vesta_telemetry::QueueLevel {
        vesta_wire::link::fill_level(&self.sender)
    }

    /// Reserves capacity for one frame without waiting.
    pub(crate) fn try_reserve(&self) -> Result<mpsc::Permit<'_, ToRouter>, ReserveError> {
        self.sender.try_reserve().map_err(|error| match error {
            mpsc::error::TrySendError::Full(()) => ReserveError::Full,
            mpsc::error::TrySendError::Closed(()) => ReserveError::LinkLost,
        })
    }

    /// Records the receipt number of a stanza from the router, and whether the manager took responsibility for it or
    /// refused it.
    pub(crate) fn record_receipt(&self, receipt: u64, is_accepted: bool) {
        if receipt == NO_RECEIPT {
            return;
        }
        let mut receipts = self.receipts.lock();
        receipts.last_received = receipt;
        if !is_accepted {
            receipts.refused_receipts.push(receipt);
        }
    }

    /// Records that a stanza arrived for a session that this manager does not know. This happens if the link was lost
    /// before the bind response arrived. The manager reports the session as ended before it sends the stanza's receipt.
    pub(crate) fn record_unknown_session(&self, session: SessionId, epoch: Epoch) {
        self.receipts.lock().unknown_sessions.insert((session, epoch));
    }

    /// Reports the unknown sessions as ended, and then sends one cumulative receipt.
    ///
    /// If the link is full, the receipt is sent after the next frames arrive.
    pub(crate) fn send_receipt(&self) {
        let mut receipts = self.receipts.lock();
        while let Some(&(session, epoch)) = receipts.unknown_sessions.first() {
            let Ok(permit) = self.try_reserve() else { return };
            let event = InboundEvent::Ended(EndReason::Lost);
            // The session never had a connection here, so its end is its first frame.
            let sequence = Sequence(1);
            permit.send(ToRouter::Inbound { session, epoch, sequence, event });
            receipts.unknown_sessions.pop_first();
        }
        if receipts.last_received > receipts.last_confirmed
            && let Ok(permit) = self.try_reserve()
        {
            receipts.last_confirmed = receipts.last_received;
            permit.send(ToRouter::Taken {
                last_receipt: receipts.last_received,
                refused_receipts: std::mem::take(&mut receipts.refused_receipts),
            });
        }
    }

    /// Queues a session to continue sending when the link has capacity.
    pub(crate) fn queue_stalled_session(&self, session: &Arc<Session>) {
        self.stalled_sessions.lock().push_back(session.clone());
        self.stall_notify.notify_one();
    }

    /// Resumes stalled sessions whenever the link has capacity again. Returns only when the link is lost. Cancel-safe.
    pub(crate) async fn resume_stalled_sessions(&self) {
        loop {
            while self.stalled_sessions.lock().is_empty() {
                self.stall_notify.notified().await;
            }
            // The permit is released immediately, because the sessions reserve their own.
            if self.sender.reserve().await.is_err() {
                return;
            }
            self.resume_while_capacity_lasts();
        }
    }

    /// Lets each stalled session send, until the link is full again. A session that stalls again joins the end of the
    /// queue, and gets no second turn in this call.
    fn resume_while_capacity_lasts(&self) {
        let stalled_count = self.stalled_sessions.lock().len();
        for _ in 0..stalled_count {
            let Some(session) = self.stalled_sessions.lock().pop_front() else { break };
            session.send_pending();
            if self.sender.capacity() == 0 {
                break;
            }
        }
    }

    /// Sends a frame when there is capacity. `None`: the link is lost.
    pub(crate) async fn send(&self, frame: ToRouter) -> Option<()> {
        self.sender.send(frame).await.ok()
    }

    /// Sends a request and waits for its answer. `None`: the link is lost, or the router can't serve it.
    pub(crate) async fn request(&self, frame: impl FnOnce(RequestId) -> ToRouter) -> Option<Reply> {
        let request = RequestId(self.next_request_id.fetch_add(1, Ordering::Relaxed));
        let (reply, answered) = oneshot::channel();
        let permit = self.sender.reserve().await.ok()?;
        self.pending_requests.lock().as_mut()?.insert(request, reply);
        let _guard = PendingRequestGuard { link: self, request };
        permit.send(frame(request));
        answered.await.ok()
    }

    /// Takes the reply channel of a request, if the request is still pending.
    pub(crate) fn take_pending(&self, request: RequestId) -> Option<oneshot::Sender<Reply>> {
        self.pending_requests.lock().as_mut()?.remove(&request)
    }

    /// Handles the loss of the link. Dropping the reply channels makes the requesters retry. The stalled sessions are
    /// only forgotten here, because the caller then reattaches all sessions.
    pub(crate) fn handle_disconnect(&self) {
        let pending = self.pending_requests.lock().take();
        drop(pending);
        self.stalled_sessions.lock().clear();
    }
}

/// Removes a pending request when its requester stops waiting.
struct PendingRequestGuard<'a> {
    link: &'a RouterLink,
    request: RequestId,
}

impl Drop for PendingRequestGuard<'_> {
    fn drop(&mut self) {
        self.link.take_pending(self.request);
    }
}

#[cfg(test)]
mod tests {
    use vesta_telemetry::Trace;
    use vesta_wire::attach::BoundSession;
    use vesta_wire::{ShardId, Term};
    use vesta_xmpp::{Envelope, FullJid, MessageType, StanzaType};

    use super::*;

    #[tokio::test]
    async fn sessions_blocked_on_a_full_link_continue_in_order_when_it_has_capacity() {
        let (sender, mut receiver) = mpsc::channel(2);
        let link = RouterLink::new(NodeId(1), vesta_wire::attach::PROTOCOL_VERSION, sender);
        let bound = |number| BoundSession {
            session: SessionId { shard: ShardId(0), number },
            epoch: Epoch(1),
            jid: FullJid::parse("juliet@capulet.example/balcony").expect("a JID"),
            term: Term(1),
        };
        let sessions = [Session::new(bound(1), &link, 0), Session::new(bound(2), &link, 0)];
        for session in &sessions {
            for _ in 0..5 {
                let stanza = Envelope::new(StanzaType::Message(MessageType::Chat));
                session.submit(InboundEvent::Stanza(Arc::new(stanza), Trace::NONE));
            }
        }
        let mut seen = [Vec::new(), Vec::new()];
        while seen.iter().map(Vec::len).sum::<usize>() < 10 {
            tokio::select! {
                () = link.resume_stalled_sessions() => panic!("the link is not lost"),
                frame = receiver.recv() => match frame {
                    Some(ToRouter::Inbound { session, sequence, .. }) => {
                        seen[session.number as usize - 1].push(sequence.0);
                    }
                    other => panic!("{other:?}"),
                },
            }
        }
        assert_eq!(seen, [[1, 2, 3, 4, 5], [1, 2, 3, 4, 5]].map(|sequences| sequences.to_vec()));
    }

    /// If the stanza's receipt came before the report of the unknown session, the router would count a lost stanza as
    /// delivered (guarantee P1).
    #[test]
    fn unknown_session_is_reported_to_the_router_before_the_stanza_receipt() {
        let (sender, mut receiver) = mpsc::channel(1);
        let link = RouterLink::new(NodeId(1), vesta_wire::attach::PROTOCOL_VERSION, sender);
        link.try_reserve().expect("a new link has room").send(ToRouter::Ping);
        link.record_unknown_session(SessionId { shard: ShardId(0), number: 1 }, Epoch(1));
        link.record_receipt(1, true);
        let next = || {
            link.send_receipt();
            receiver.try_recv().ok()
        };
        let frames: Vec<_> = std::iter::from_fn(next).collect();
        let [ToRouter::Ping, ToRouter::Inbound { event, .. }, ToRouter::Taken { last_receipt: 1, .. }] = &frames[..]
        else {
            panic!("{frames:?}")
        };
        assert!(matches!(event, InboundEvent::Ended(EndReason::Lost)));
    }
}
