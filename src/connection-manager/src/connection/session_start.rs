//! Passes a new session's initial presence and room joins through the [login budget](super::login_budget).
//!
//! While an initial presence or a room join waits, the connection reads nothing further, so the client's stanzas keep their order. Resumed
//! sessions, and sessions older than [`LOGIN_PHASE_SECONDS`], never wait.

use std::collections::VecDeque;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_util::future::BoxFuture;
use tokio::time::{Instant, Sleep, sleep};
use vesta_wire::attach::InboundEvent;
use vesta_wire::{Epoch, Sequence};
use vesta_xmpp::{PresenceType, StanzaType};

use super::ManagerState;
use super::login_budget::Permit;
use crate::uplink::session::Session;

/// For this long after binding, a session's initial presence and room joins are throttled as part of its login.
const LOGIN_PHASE_SECONDS: u32 = 60;
/// The most throttled requests (initial presence and room joins) that one session has in flight. Further ones queue behind other sessions'
/// requests.
const REQUESTS_IN_FLIGHT_MAX: usize = 4;
/// After this many checks for progress, an unfinished initial presence or room join releases its permit, even if its session still receives
/// stanzas.
const STALL_CHECKS_MAX: u8 = 8;

/// Throttles one new session's initial presence and room joins.
#[derive(Debug)]
pub(super) struct LoginThrottle {
    /// When the throttling of this session's login ends, in seconds of the manager's clock.
    login_phase_end_s: u32,
    has_sent_presence: bool,
    /// The throttled initial presence and room joins. `None` while none waits or is in flight.
    requests: Option<Box<ThrottledRequests>>,
}

struct ThrottledRequests {
    /// The stanza that waits for the login budget, and the future that yields its permit.
    awaiting_permit: Option<(InboundEvent, BoxFuture<'static, Option<Permit>>)>,
    in_flight: VecDeque<(Sequence, Option<Permit>)>,
    /// The last frame that the session had received when the previous request ended. Later frames count as caused by the oldest request in
    /// flight.
    cost_counted_up_to: Sequence,
    /// Times the checks for stalled requests. A request releases its permit if the session receives no frame between two checks, because
    /// waiting for a leaderless shard or a lost manager causes no load.
    stall_check_timer: Pin<Box<Sleep>>,
    stall_check_count: u8,
    sequence_at_last_stall_check: Sequence,
}

impl LoginThrottle {
    pub(super) fn new(session: &Session, shared: &ManagerState) -> Self {
        let login_phase_end_s =
            if session.epoch > Epoch(1) { 0 } else { shared.clock.now_seconds() + LOGIN_PHASE_SECONDS };
        Self { login_phase_end_s, has_sent_presence: false, requests: None }
    }

    /// Submits the client's input to its session. An initial presence or a room join is held if it must wait for the login budget.
    pub(super) fn submit(&mut self, event: InboundEvent, session: &Arc<Session>, shared: &ManagerState) {
        if !self.is_initial_presence_or_join(&event, shared) {
            session.submit(event);
            return;
        }
        let requests = self.requests.get_or_insert_with(|| Box::new(ThrottledRequests::new(shared)));
        match requests.may_send_another(shared).then(|| shared.login_budget.try_admit_request()).flatten() {
            Some(permit) => requests.send(event, Some(permit), session, shared),
            None => requests.awaiting_permit = Some((event, Box::pin(shared.login_budget.clone().admit_request()))),
        }
    }

    /// Whether a stanza waits for a login permit. No further client input may be submitted meanwhile.
    pub(super) fn is_waiting(&self) -> bool {
        self.requests.as_ref().is_some_and(|requests| requests.awaiting_permit.is_some())
    }

    /// Stops throttling the session, and submits a waiting stanza without a permit. Returns whether any throttled stanza was waiting or in
    /// flight.
    pub(super) fn stop_waiting(&mut self, session: &Arc<Session>) -> bool {
        self.login_phase_end_s = 0;
        let Some(requests) = self.requests.take() else { return false };
        if let Some((event, _)) = requests.awaiting_permit {
            session.submit(event);
        }
        true
    }

    /// Releases the permits of finished requests, and sends the waiting request once it has a permit. Returns `Ready` if no request waits.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, session: &Arc<Session>, shared: &ManagerState) -> Poll<()> {
        let Some(requests) = &mut self.requests else { return Poll::Ready(()) };
        requests.release_finished(cx, session, shared);
        let may_send = requests.may_send_another(shared);
        if let Some((_, permit)) = &mut requests.awaiting_permit {
            if !may_send {
                return Poll::Pending;
            }
            let permit = ready!(permit.as_mut().poll(cx));
            if let Some((event, _)) = requests.awaiting_permit.take() {
                requests.send(event, permit, session, shared);
                requests.release_finished(cx, session, shared);
            }
        }
        self.requests.take_if(|requests| requests.in_flight.is_empty());
        Poll::Ready(())
    }

    fn is_initial_presence_or_join(&mut self, event: &InboundEvent, shared: &ManagerState) -> bool {
        let InboundEvent::Stanza(stanza, _) = event else { return false };
        stanza.kind == StanzaType::Presence(PresenceType::Available)
            && shared.clock.now_seconds() < self.login_phase_end_s
            && match &stanza.to {
                None => !std::mem::replace(&mut self.has_sent_presence, true),
                Some(to) => to.is_full(),
            }
    }
}

impl ThrottledRequests {
    fn new(shared: &ManagerState) -> Self {
        let (awaiting_permit, in_flight, cost_counted_up_to, stall_check_count, sequence_at_last_stall_check) =
            Default::default();
        let stall_check_timer = Box::pin(sleep(shared.login_queue.stall_timeout()));
        Self {
            awaiting_permit,
            in_flight,
            cost_counted_up_to,
            stall_check_timer,
            stall_check_count,
            sequence_at_last_stall_check,
        }
    }

    fn may_send_another(&self, shared: &ManagerState) -> bool {
        let held_permits = self.in_flight.iter().flat_map(|(_, permit)| permit).map(Permit::num_permits).sum();
        self.in_flight.len() < REQUESTS_IN_FLIGHT_MAX && shared.login_budget.is_within_session_share(held_permits)
    }

    fn send(&mut self, event: InboundEvent, permit: Option<Permit>, session: &Arc<Session>, shared: &ManagerState) {
        if self.in_flight.is_empty() {
            (self.cost_counted_up_to, self.stall_check_count) = (session.watch_progress().last_received_sequence, 0);
            self.schedule_stall_check(self.cost_counted_up_to, shared);
        }
        self.in_flight.push_back((session.submit(event), permit));
    }

    fn release_finished(&mut self, cx: &mut Context<'_>, session: &Session, shared: &ManagerState) {
        while let Some((oldest, _)) = self.in_flight.front() {
            let progress = session.watch_progress();
            let is_accepted = *oldest <= progress.last_accepted_sequence;
            if !is_accepted && self.stall_check_timer.as_mut().poll(cx).is_pending() {
                return;
            }
            self.stall_check_count += 1;
            let is_stalled = progress.last_received_sequence == self.sequence_at_last_stall_check
                || self.stall_check_count >= STALL_CHECKS_MAX;
            if is_accepted || is_stalled {
                // The router acknowledges requests in order. So if the oldest is stalled, release the permits of all later ones too.
                for _ in self.in_flight.drain(..if is_accepted { 1 } else { self.in_flight.len() }) {
                    shared.login_budget.record_cost(
                        progress.last_received_sequence.0.saturating_sub(self.cost_counted_up_to.0),
                        is_accepted,
                    );
                    (self.cost_counted_up_to, self.stall_check_count) = (progress.last_received_sequence, 0);
                }
            }
            self.schedule_stall_check(progress.last_received_sequence, shared);
        }
    }

    fn schedule_stall_check(&mut self, received: Sequence, shared: &ManagerState) {
        self.sequence_at_last_stall_check = received;
        self.stall_check_timer.as_mut().reset(Instant::now() + shared.login_queue.stall_timeout());
    }
}

impl fmt::Debug for ThrottledRequests {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Requests").field("in_flight", &self.in_flight.len()).finish_non_exhaustive()
    }
}
