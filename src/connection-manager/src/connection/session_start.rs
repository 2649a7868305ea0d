//! Passes a new session's first queries, initial presence and room joins through the [login
//! budget](crate::admission::login_budget). Each of these *requests* takes a permit from the budget, and holds it until
//! the router has processed the request or it has stalled. The stanzas that the session receives meanwhile are the
//! request's *cost*, from which the budget estimates later requests.
//!
//! While such a request waits, further input [queues](super::read_ahead) behind it, so the client's stanzas keep their
//! order. A user's message or the end of the stream ends the wait. Resumed sessions, and sessions older than
//! [`LOGIN_PHASE_SECONDS`], never wait.

use std::collections::VecDeque;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_util::future::BoxFuture;
use tokio::time::{Instant, Sleep, sleep};
use vesta_wire::attach::InboundEvent;
use vesta_wire::{Epoch, Sequence};
use vesta_xmpp::scan::Item;
use vesta_xmpp::{IqType, PresenceType, StanzaType, ns};

use super::read_ahead::ReadAheadQueue;
use crate::admission::login_budget::{Permit, StartRequest};
use crate::state::ManagerState;
use crate::uplink::session::Session;

/// For this long after binding, a session's initial presence and room joins are throttled as part of its login.
const LOGIN_PHASE_SECONDS: u32 = 60;
/// How many IQ requests before the initial presence count as part of a login. Some clients never send presence.
const THROTTLED_QUERIES_MAX: u8 = 16;
/// The most throttled requests that one session has in flight. Further ones queue behind other sessions' requests.
const REQUESTS_IN_FLIGHT_MAX: usize = 4;
/// After this many checks for progress, an unfinished initial presence or room join releases its permit, even if its
/// session still receives stanzas.
const STALL_CHECKS_MAX: u8 = 8;

/// Throttles one new session's first queries, initial presence and room joins.
#[derive(Debug)]
pub(super) struct LoginThrottle {
    /// When the throttling of this session's login ends, in seconds of the manager's clock. 0 exempts the session.
    login_phase_end_s: u32,
    has_sent_presence: bool,
    throttled_query_count: u8,
    /// The throttled requests. `None` while none waits or is in flight.
    requests: Option<Box<ThrottledRequests>>,
}

struct ThrottledRequests {
    awaiting_permit: Option<WaitingRequest>,
    /// The input that followed the stanza in `awaiting_permit`.
    read_ahead: ReadAheadQueue,
    in_flight: VecDeque<RequestInFlight>,
    /// The last frame that the session had received when the previous request ended. Later frames count as caused by
    /// the oldest request in flight.
    cost_counted_up_to: Sequence,
    /// Times the checks for stalled requests. A request releases its permit if the session receives no frame between
    /// two checks, because waiting for a leaderless shard or a lost manager causes no load.
    stall_check_timer: Pin<Box<Sleep>>,
    stall_check_count: u8,
    sequence_at_last_stall_check: Sequence,
}

/// A stanza that waits for the login budget.
struct WaitingRequest {
    event: InboundEvent,
    kind: StartRequest,
    /// Yields the permit, or `None` if the wait has timed out.
    permit: BoxFuture<'static, Option<Permit>>,
}

/// A request that was submitted, and that the router has not finished yet.
struct RequestInFlight {
    kind: StartRequest,
    /// The sequence number of the request's last stanza.
    sequence: Sequence,
    /// How many pipelined queries share the permit. 1 for presence.
    stanza_count: u8,
    permit: Option<Permit>,
}

impl LoginThrottle {
    pub(super) fn new(session: &Session, shared: &ManagerState) -> Self {
        // The epoch starts at 1 and rises with each resumption.
        let is_resumed = session.epoch > Epoch(1);
        let login_phase_end_s = if is_resumed { 0 } else { shared.clock.now_seconds() + LOGIN_PHASE_SECONDS };
        Self { login_phase_end_s, has_sent_presence: false, throttled_query_count: 0, requests: None }
    }

    /// Submits the client's input to its session. A request of the login is held if it must wait for the login budget.
    pub(super) fn submit(&mut self, event: InboundEvent, session: &Arc<Session>, shared: &ManagerState) {
        let Some(kind) = self.classify_and_count(&event, shared) else {
            session.submit(event);
            return;
        };
        let requests = self.requests.get_or_insert_with(|| Box::new(ThrottledRequests::new(shared)));
        // Pipelined queries share one permit.
        if kind == StartRequest::Queries
            && let Some(last) = requests.in_flight.back_mut()
            && last.kind == StartRequest::Queries
        {
            last.sequence = session.submit(event);
            last.stanza_count += 1;
            return;
        }
        let budget = &shared.login_budget;
        let permit = if requests.may_send(kind, shared) { budget.try_admit_request(kind) } else { None };
        match permit {
            Some(permit) => requests.send(event, kind, Some(permit), session, shared),
            None => {
                let permit = Box::pin(budget.clone().admit_request(kind));
                requests.awaiting_permit = Some(WaitingRequest { event, kind, permit });
            }
        }
    }

    /// Whether a stanza waits for a login permit. No further client input may be submitted meanwhile.
    pub(super) fn is_waiting(&self) -> bool {
        self.requests.as_ref().is_some_and(|requests| requests.awaiting_permit.is_some())
    }

    /// Queues an item behind the waiting stanza. Returns the item if it must not wait.
    pub(super) fn offer(&mut self, item: Item) -> Option<Item> {
        match &mut self.requests {
            Some(requests) => requests.read_ahead.offer(item),
            None => Some(item),
        }
    }

    /// Takes the oldest item that was queued behind a waiting stanza.
    pub(super) fn next_queued(&mut self) -> Option<Item> {
        self.requests.as_mut()?.read_ahead.pop()
    }

    pub(super) fn is_queue_full(&self) -> bool {
        self.requests.as_ref().is_some_and(|requests| requests.read_ahead.is_full())
    }

    /// Submits the waiting stanza without a permit. Returns the input behind it, which the caller must handle next.
    pub(super) fn stop_waiting(&mut self, session: &Arc<Session>) -> ReadAheadQueue {
        let Some(requests) = &mut self.requests else { return ReadAheadQueue::default() };
        if let Some(waiting) = requests.awaiting_permit.take() {
            session.submit(waiting.event);
        }
        std::mem::take(&mut requests.read_ahead)
    }

    /// Exempts further requests from throttling. Returns whether any throttled request is waiting or in flight.
    pub(super) fn end_login_phase(&mut self) -> bool {
        self.login_phase_end_s = 0;
        self.requests.is_some()
    }

    /// Releases the permits of finished requests, and sends the waiting request once it has a permit. Returns `Ready`
    /// if no request waits.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, session: &Arc<Session>, shared: &ManagerState) -> Poll<()> {
        let Some(requests) = &mut self.requests else { return Poll::Ready(()) };
        requests.release_finished(cx, session, shared);
        ready!(requests.poll_send_waiting(cx, session, shared));
        if requests.in_flight.is_empty() && requests.read_ahead.is_empty() {
            self.requests = None;
        }
        Poll::Ready(())
    }

    /// Returns the kind of permit that `event` needs, if any, and counts it as sent.
    fn classify_and_count(&mut self, event: &InboundEvent, shared: &ManagerState) -> Option<StartRequest> {
        let InboundEvent::Stanza(stanza, _) = event else { return None };
        // Of all directed presence, only a room join needs a permit. Any other is cheap, and would lower the estimated
        // cost of logins.
        let is_join = || stanza.content.windows(ns::MUC.len()).any(|text| text == ns::MUC.as_bytes());
        let is_ping = || stanza.payload.as_ref().is_some_and(|payload| &*payload.namespace == ns::PING);
        let kind = match (stanza.kind, &stanza.to) {
            (StanzaType::Iq(IqType::Get | IqType::Set), _)
                if !self.has_sent_presence && self.throttled_query_count < THROTTLED_QUERIES_MAX && !is_ping() =>
            {
                self.throttled_query_count += 1;
                StartRequest::Queries
            }
            (StanzaType::Presence(PresenceType::Available), None) if !self.has_sent_presence => {
                self.has_sent_presence = true;
                StartRequest::Presence
            }
            (StanzaType::Presence(PresenceType::Available), Some(to)) if to.is_full() && is_join() => {
                StartRequest::Presence
            }
            _ => return None,
        };
        (shared.clock.now_seconds() < self.login_phase_end_s).then_some(kind)
    }
}

impl ThrottledRequests {
    fn new(shared: &ManagerState) -> Self {
        Self {
            awaiting_permit: None,
            read_ahead: ReadAheadQueue::default(),
            in_flight: VecDeque::new(),
            cost_counted_up_to: Sequence::default(),
            stall_check_timer: Box::pin(sleep(shared.login_budget.stall_timeout())),
            stall_check_count: 0,
            sequence_at_last_stall_check: Sequence::default(),
        }
    }

    /// Sends the waiting request once it has its permit. Returns `Ready` when no request waits any longer.
    fn poll_send_waiting(&mut self, cx: &mut Context<'_>, session: &Arc<Session>, shared: &ManagerState) -> Poll<()> {
        let must_wait = self.awaiting_permit.as_ref().is_some_and(|waiting| !self.may_send(waiting.kind, shared));
        if must_wait {
            return Poll::Pending;
        }
        let Some(waiting) = &mut self.awaiting_permit else { return Poll::Ready(()) };
        let permit = ready!(waiting.permit.as_mut().poll(cx));
        if let Some(WaitingRequest { event, kind, .. }) = self.awaiting_permit.take() {
            self.send(event, kind, permit, session, shared);
            // This polls the stall timer, so that the task is woken for the request that was just sent.
            self.release_finished(cx, session, shared);
        }
        Poll::Ready(())
    }

    /// Whether one more request stays within this session's limits on requests in flight and on its part of the budget.
    fn may_send(&self, kind: StartRequest, shared: &ManagerState) -> bool {
        let held_permits = self.in_flight.iter().flat_map(|request| &request.permit).map(Permit::num_permits).sum();
        self.in_flight.len() < REQUESTS_IN_FLIGHT_MAX && shared.login_budget.is_within_session_share(held_permits, kind)
    }

    fn send(
        &mut self,
        event: InboundEvent,
        kind: StartRequest,
        permit: Option<Permit>,
        session: &Arc<Session>,
        shared: &ManagerState,
    ) {
        if self.in_flight.is_empty() {
            self.cost_counted_up_to = session.watch_progress().last_received_sequence;
            self.stall_check_count = 0;
            self.schedule_stall_check(self.cost_counted_up_to, shared);
        }
        let sequence = session.submit(event);
        self.in_flight.push_back(RequestInFlight { kind, sequence, stanza_count: 1, permit });
    }

    /// Releases the permits of the requests that are processed or stalled, and records their cost.
    fn release_finished(&mut self, cx: &mut Context<'_>, session: &Session, shared: &ManagerState) {
        while let Some(oldest) = self.in_flight.front() {
            let progress = session.watch_progress();
            let is_processed = oldest.sequence <= progress.last_processed_sequence;
            if !is_processed && self.stall_check_timer.as_mut().poll(cx).is_pending() {
                return;
            }
            self.stall_check_count += 1;
            let is_stalled = progress.last_received_sequence == self.sequence_at_last_stall_check
                || self.stall_check_count >= STALL_CHECKS_MAX;
            if is_processed || is_stalled {
                self.release(is_processed, progress.last_received_sequence, shared);
            }
            self.schedule_stall_check(progress.last_received_sequence, shared);
        }
    }

    /// Releases the permit of the oldest request, and records its cost. Unless `is_processed`, that request has
    /// stalled. The router acknowledges requests in order, so all later ones are then released too.
    fn release(&mut self, is_processed: bool, last_received: Sequence, shared: &ManagerState) {
        let finished_count = if is_processed { 1 } else { self.in_flight.len() };
        for request in self.in_flight.drain(..finished_count) {
            let caused_stanzas = last_received.0.saturating_sub(self.cost_counted_up_to.0);
            match request.kind {
                StartRequest::Queries => shared.login_budget.record_query_count(request.stanza_count),
                StartRequest::Presence => shared.login_budget.record_cost(caused_stanzas, is_processed),
            }
            self.cost_counted_up_to = last_received;
            self.stall_check_count = 0;
        }
    }

    fn schedule_stall_check(&mut self, received: Sequence, shared: &ManagerState) {
        self.sequence_at_last_stall_check = received;
        self.stall_check_timer.as_mut().reset(Instant::now() + shared.login_budget.stall_timeout());
    }
}

impl fmt::Debug for ThrottledRequests {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Requests").field("in_flight", &self.in_flight.len()).finish_non_exhaustive()
    }
}
