//! A bound session at its connection manager: the state shared by its connection and the links to the routers.
//!
//! The connection's task adds the client's input ([`Window`]) and takes the output. A link's task does the reverse.
//! Neither waits for the other: each holds the lock only to move some bytes. Blocked work continues later, when the
//! connection is woken or the link has capacity.
//!
//! A resumable session outlives its connection. While *detached*, it keeps adding frames from routers to its unacked
//! queue, which mirrors the leader's outbox, until the client resumes it at any manager or it times out.

mod activity;
mod backpressure;
pub(super) mod link;
mod managed;
pub(crate) mod mobility;
mod progress;
mod received;
pub(super) mod registry;
mod sending;

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::task::{Context, Waker};

use parking_lot::Mutex;
use vesta_telemetry::Histogram;
use vesta_wire::attach::{
    AnnounceOutcome, BoundSession, DeliveryTarget, EndReason, InboundEvent, RESUMED_ELSEWHERE_TEXT, ResumedSession,
};
use vesta_wire::high_water::BroadcastEntry;
use vesta_wire::{Epoch, Sequence, SessionId, StreamId, Term};
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::stream_management::{self, Counters};
use vesta_xmpp::{Envelope, FullJid, MessageType, PresenceType, StanzaType, StreamError};

use super::outgoing::{Batch, OutgoingLimits, OutgoingQueue};
use super::stream_management::{Resumption, StreamManagement};
use super::window::Window;
use link::RouterLink;
pub(crate) use managed::ResumptionConfig;
use received::ReceivedMessageTracker;

/// A bound session, shared by its connection's task and the link tasks.
#[derive(Debug)]
pub(crate) struct Session {
    /// The session's id.
    pub(crate) id: SessionId,
    /// The number of the stream that carries the session here. It rises with each resumption.
    pub(crate) epoch: Epoch,
    /// The session's full JID.
    pub(crate) jid: FullJid,
    /// The stream's id, once the connection has taken over the session.
    stream_id: AtomicU64,
    /// When the client last sent data, in seconds of the manager's clock.
    last_contact_s: AtomicU32,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    attachment: Attachment,
    inbound_window: Window,
    outgoing: OutgoingQueue,
    /// The last frame received from a router.
    last_received_sequence: Sequence,
    received_messages: ReceivedMessageTracker,
    /// The last frame delivered to the client: acknowledged by it or, without XEP-0198, written to its socket.
    last_delivered_sequence: Sequence,
    /// Whether the router has yet to learn `last_delivered_sequence`.
    has_unreported_delivery: bool,
    /// Wakes the connection's task.
    waker: Option<Waker>,
    /// The reason and error that end the connection. Set once.
    close_cause: Option<Box<CloseCause>>,
    phase: Phase,
    /// When the last whitespace keepalive was sent, in seconds of the manager's clock.
    last_ping_s: u32,
    /// The XEP-0198 state, once the client has enabled stream management.
    stream_management: Option<Box<StreamManagement>>,
    activity: Activity,

    /// Whether the client can authenticate again without its user, as a resumption requires.
    has_reusable_credential: bool,
}

/// The client's state (XEP-0352), and whether the router knows it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Activity {
    #[default]
    Active,
    /// Active, and not yet reported to the router.
    BecameActive,
    /// Inactive, and not yet reported to the router. `is_repeated` means that the state is being resent because the
    /// session was announced to a shard leader.
    BecameInactive {
        is_repeated: bool,
    },
    Inactive,
}

/// The session's attachment to its shard's leader. To attach a session, the manager *announces* it: it sends the
/// session's id and sequence numbers. `Attachment::Detached` concerns the link to the router, whereas `Phase::Detached`
/// concerns the client's connection.
#[derive(Debug, Default)]
pub(super) enum Attachment {
    /// No leader is known or linked. The client's frames stay queued.
    #[default]
    Detached,
    /// The session will be announced to this term's leader as soon as this link has capacity.
    PendingAnnouncement(Box<LeaderRoute>),
    /// The session has been announced to this term's leader. The client's frames stay queued until the leader answers.
    Announced(Box<LeaderRoute>),
    /// The leader knows the session, and frames are exchanged over this link.
    Attached(Arc<RouterLink>),
}

/// The link to a shard's leader, and that leader's term.
#[derive(Clone, Debug)]
pub(super) struct LeaderRoute {
    link: Arc<RouterLink>,
    term: Term,
}

impl Attachment {
    fn link(&self) -> Option<&Arc<RouterLink>> {
        match self {
            Attachment::Detached => None,
            Attachment::PendingAnnouncement(route) | Attachment::Announced(route) => Some(&route.link),
            Attachment::Attached(link) => Some(link),
        }
    }

    fn is_attached_to(&self, link: &Arc<RouterLink>) -> bool {
        matches!(self, Attachment::Attached(current) if Arc::ptr_eq(current, link))
    }

    /// Whether to accept frames that the leader of `term` sends over `link`. A leader numbers its frames from the
    /// sequence number that the session reported to it, so frames still in flight from another leader would collide
    /// with those numbers.
    fn accepts_frames_from(&self, link: &Arc<RouterLink>, term: Term) -> bool {
        match self {
            Attachment::Detached | Attachment::PendingAnnouncement(_) => true,
            Attachment::Announced(route) => route.term == term,
            Attachment::Attached(current) => Arc::ptr_eq(current, link),
        }
    }
}

/// The stage of the session's life, as far as its client's connection is concerned.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Live,
    /// The connection is lost. The client can resume the session at this or any other manager.
    Detached {
        /// Whether the manager has reported the lost connection to the shard's leader.
        is_reported: bool,
    },
    /// The connection has ended, but the router has not accepted the end yet.
    Ended,
    /// The router no longer knows the session.
    Removed,
}

/// The reason and error that end a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CloseCause {
    /// The reason reported to the router.
    pub(crate) reason: EndReason,
    /// The error sent to the client.
    pub(crate) error: StreamError,
}

/// The outcome of delivering a frame to a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DeliveryOutcome {
    /// The frame is queued for the client.
    Queued,
    /// The frame is a duplicate, or is meant for an earlier or later stream (epoch) of the session.
    Ignored,
    /// The session has ended, but the router does not know yet.
    SessionEnded,
    /// The session has since been announced to another leader, which must send the frame.
    Refused,
    /// An earlier frame is missing.
    SequenceGap,
    /// The client reads too slowly: its stream ends.
    Overflow {
        /// Whether the frame is kept for delivery after resumption.
        is_kept_for_resumption: bool,
    },
}

/// A session's queue sizes, for the gauges.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct QueueSizes {
    /// Stanzas that no router has accepted.
    pub(crate) unaccepted_stanzas: usize,
    /// Bytes to be written to the client.
    pub(crate) outgoing_bytes: usize,
    /// The number of stanzas in `outgoing_bytes`.
    pub(crate) outgoing_stanzas: usize,
    /// 1 for a detached session and otherwise 0, so that the sum counts detached sessions.
    pub(crate) detached_sessions: usize,
}

/// Handlers for frames from routers.
impl Session {
    /// Creates a session that `link`'s router has bound.
    pub(super) fn new(bound: BoundSession, link: &Arc<RouterLink>, now_s: u32) -> Arc<Self> {
        Self::with_state(bound, State { attachment: Attachment::Attached(link.clone()), ..State::default() }, now_s)
    }

    /// Creates a session that `link`'s router has resumed on a new stream.
    pub(super) fn from_resumed(resumed: ResumedSession, link: &Arc<RouterLink>, now_s: u32) -> Arc<Self> {
        let ResumedSession {
            bound_session,
            resumption_timeout_seconds,
            last_accepted,
            received_before_enable,
            last_delivered: delivered,
            sent_before_enable,
            received_messages,
            high_water_marks,
        } = resumed;
        let counters = Counters::new(received_before_enable.0, sent_before_enable.0).with_acknowledged(delivered.0);
        let mut management = StreamManagement::with_counters(counters, Resumption::Granted(resumption_timeout_seconds));
        management.resumable_since_s = now_s;
        let state = State {
            attachment: Attachment::Attached(link.clone()),
            inbound_window: Window::starting_after(last_accepted),
            last_received_sequence: delivered,
            received_messages: ReceivedMessageTracker::new(received_messages, high_water_marks),
            last_delivered_sequence: delivered,

            stream_management: Some(Box::new(management)),
            ..State::default()
        };
        Self::with_state(bound_session, state, now_s)
    }

    fn with_state(bound: BoundSession, state: State, now_s: u32) -> Arc<Self> {
        Arc::new(Self {
            id: bound.session,
            epoch: bound.epoch,
            jid: bound.jid,
            stream_id: AtomicU64::new(0),
            last_contact_s: AtomicU32::new(now_s),
            state: Mutex::new(state),
        })
    }

    /// Handles one frame from a leader: checks its sequence number and calls `write` to append its XML.
    pub(super) fn deliver(
        &self,
        (link, term): (&Arc<RouterLink>, Term),
        target: &DeliveryTarget,
        (stanza, entry): (&Arc<Envelope>, Option<BroadcastEntry>),
        limits: OutgoingLimits,
        write: impl FnOnce(&mut Vec<u8>),
    ) -> DeliveryOutcome {
        let mut state = self.state.lock();
        if target.epoch != self.epoch {
            return DeliveryOutcome::Ignored;
        }
        if !state.accepts_frames() {
            return DeliveryOutcome::SessionEnded;
        }
        if !state.attachment.accepts_frames_from(link, term) {
            return DeliveryOutcome::Refused;
        }
        if target.sequence <= state.last_received_sequence {
            // The router missed our ack, so send it again.
            state.has_unreported_delivery |= state.last_delivered_sequence >= target.sequence;
            return DeliveryOutcome::Ignored;
        }
        let is_next_in_sequence = target.sequence.0 == state.last_received_sequence.0 + 1;
        if !is_next_in_sequence {
            // A gap is a lost frame only on the attached link. Otherwise an announcement is already under way, after
            // which the leader resends the frames.
            let is_attached = matches!(state.attachment, Attachment::Attached(_));
            return if is_attached { DeliveryOutcome::SequenceGap } else { DeliveryOutcome::Refused };
        }
        state.queue_frame(target.sequence, stanza, entry, limits, write)
    }

    /// Marks the client's input up to `sequence` as accepted by the router. `uncommitted_count` further frames are
    /// processed, but wait for a Raft commit. Returns whether the session is over and can be removed.
    ///
    /// Does nothing unless the session is attached to `link`. A new leader expects every frame after the last accepted
    /// one that the session announced. A late ack from the old leader would drop some of those frames before they are
    /// retransmitted.
    pub(super) fn mark_accepted_up_to(
        self: &Arc<Self>,
        epoch: Epoch,
        sequence: Sequence,
        uncommitted_count: u32,
        link: &Arc<RouterLink>,
        latency: &Histogram,
    ) -> bool {
        let mut state = self.state.lock();
        if epoch != self.epoch || !state.attachment.is_attached_to(link) {
            return false;
        }
        let was_full = !state.inbound_window.has_capacity();
        state.inbound_window.end_traces(sequence, latency);
        state.mark_accepted_up_to(sequence);
        state.inbound_window.set_uncommitted_count(uncommitted_count);
        let is_ack_awaited = std::mem::take(&mut state.inbound_window.wakes_on_router_ack);
        let has_regained_capacity = was_full && state.inbound_window.has_capacity();
        if is_ack_awaited || has_regained_capacity {
            state.wake();
        }
        // The ack may have made room for unsent input, and uncommitted input may need a request to commit.
        if state.inbound_window.has_unsent() || uncommitted_count > 0 {
            state.send_pending(self);
        }
        state.is_end_accepted()
    }

    /// Handles the router's answer to the session's `Announce` frame. Returns whether the session is over and can be
    /// removed.
    pub(super) fn handle_announce_reply(
        self: &Arc<Self>,
        epoch: Epoch,
        outcome: AnnounceOutcome,
        link: &Arc<RouterLink>,
        latency: &Histogram,
    ) -> bool {
        let mut state = self.state.lock();
        let is_awaited = matches!(&state.attachment, Attachment::Announced(route) if Arc::ptr_eq(&route.link, link));
        if epoch != self.epoch || !is_awaited {
            return false;
        }
        match outcome {
            AnnounceOutcome::Continues { last_accepted, needs_restore, .. } => {
                state.inbound_window.end_traces(last_accepted, latency);
                state.mark_accepted_up_to(last_accepted);
                state.schedule_resend_to_leader(needs_restore);
                state.attachment = Attachment::Attached(link.clone());
                state.send_pending(self);
                state.wake();
                state.is_end_accepted()
            }
            AnnounceOutcome::Unknown => {
                let error = StreamError::new(StreamCondition::Reset).with_text("The session was lost.");
                state.mark_removed(EndReason::Lost, error);
                true
            }
            AnnounceOutcome::NotLeader(_) => {
                state.attachment = Attachment::Detached;
                false
            }
        }
    }

    /// Handles a `Close` frame: the router has ended the session.
    pub(super) fn handle_close(&self, error: StreamError) {
        let mut state = self.state.lock();
        if let Some(management) = &mut state.stream_management {
            management.was_resumed_elsewhere = error.text.as_deref() == Some(RESUMED_ELSEWHERE_TEXT);
        }
        state.mark_removed(EndReason::Failed, error);
    }
}

/// Methods that choose the session's link.
impl Session {
    /// Switches to the link and leader term that `route` returns. `route` runs under the session's lock, so the newest
    /// result wins. Announces the session on that link, unless it is already attached there and `force` is false.
    pub(super) fn attach(self: &Arc<Self>, force: bool, route: impl FnOnce() -> Option<(Arc<RouterLink>, Term)>) {
        let mut state = self.state.lock();
        if state.phase == Phase::Removed {
            return;
        }
        let Some((link, term)) = route() else {
            state.attachment = Attachment::Detached;
            return;
        };
        let is_same_link = state.attachment.link().is_some_and(|current| Arc::ptr_eq(current, &link));
        if force || !is_same_link {
            state.attachment = Attachment::PendingAnnouncement(Box::new(LeaderRoute { link, term }));
            state.send_pending(self);
        }
    }

    pub(super) fn is_attached_to(&self, link: &Arc<RouterLink>) -> bool {
        self.state.lock().attachment.is_attached_to(link)
    }

    /// Sends pending frames while the link has capacity.
    pub(super) fn send_pending(self: &Arc<Self>) {
        self.state.lock().send_pending(self);
    }
}

/// Methods called by the connection's task.
impl Session {
    /// Assigns the session to `stream`.
    pub(crate) fn set_stream_id(&self, stream: StreamId) {
        self.stream_id.store(stream.0, Ordering::Relaxed);
    }

    /// Queues an event from the client, such as a stanza, for the router, and returns its sequence number.
    pub(crate) fn submit(self: &Arc<Self>, event: InboundEvent) -> Sequence {
        let mut state = self.state.lock();
        if state.phase == Phase::Live {
            state.inbound_window.push(event);
            state.send_pending(self);
        }
        state.inbound_window.last_sequence()
    }

    /// Handles the end of the connection, and tells the router if it does not know yet. Returns whether the session is
    /// over and can be removed.
    pub(super) fn end(self: &Arc<Self>, reason: EndReason) -> bool {
        let mut state = self.state.lock();
        state.waker = None;
        state.outgoing = OutgoingQueue::default();
        if state.phase == Phase::Live {
            // If the connection was asked to end, the reason given then takes precedence.
            let reason = state.close_cause.as_ref().map_or(reason, |cause| cause.reason);
            if state.is_resumable_after(reason) {
                state.phase = Phase::Detached { is_reported: false };
            } else {
                state.stream_management = None;
                state.inbound_window.push(InboundEvent::Ended(reason));
                state.phase = Phase::Ended;
            }
            state.send_pending(self);
        }
        state.phase == Phase::Removed
    }

    /// Whether another stanza may be read from the client. The queue to the router must have room, and fewer than
    /// `outgoing_bytes` may be queued for the client, which could otherwise cause unlimited replies without reading
    /// them. The connection's task is woken when the queue to the router has room again. That task drains the output
    /// itself.
    pub(crate) fn may_read(&self, outgoing_bytes: usize) -> bool {
        let state = self.state.lock();
        state.has_read_capacity() && state.outgoing.byte_count() < outgoing_bytes
    }

    /// Registers the task's waker for the session's next event.
    pub(crate) fn register_waker(&self, cx: &Context<'_>) {
        let mut state = self.state.lock();
        if !state.waker.as_ref().is_some_and(|waker| waker.will_wake(cx.waker())) {
            state.waker = Some(cx.waker().clone());
        }
    }

    /// Takes all output that is ready to be written.
    pub(crate) fn take_outgoing(&self) -> Option<Batch> {
        let mut state = self.state.lock();
        let last_sequence = state.last_received_sequence;
        let is_ack_request_due = match &mut state.stream_management {
            Some(management) => management.should_request_ack(last_sequence),
            None => false,
        };
        if is_ack_request_due {
            state.outgoing.push(stream_management::write_request);
        }
        let bytes = state.outgoing.take()?;
        Some(Batch { bytes, last_sequence })
    }

    /// Records that a batch was written, and reports the delivery to the router.
    pub(crate) fn mark_written(self: &Arc<Self>, last: Sequence) {
        let mut state = self.state.lock();
        state.outgoing.mark_written();
        // With stream management, a frame counts as delivered only once the client has acknowledged it.
        let delivered = match &state.stream_management {
            Some(management) => last.min(management.last_acked_sequence()),
            None => last,
        };
        state.mark_delivered_up_to(delivered);
        state.send_pending(self);
    }

    /// The reason and error to end the connection with, if it must end.
    pub(crate) fn close_cause(&self) -> Option<CloseCause> {
        self.state.lock().close_cause.as_deref().cloned()
    }

    /// Whether the session has a stream that was not asked to end.
    pub(crate) fn is_live(&self) -> bool {
        self.state.lock().is_writable()
    }

    /// Whether this manager is done with the session: the router has accepted its end, or has resumed it elsewhere.
    pub(crate) fn is_finished(&self) -> bool {
        let state = self.state.lock();
        state.phase == Phase::Removed || state.is_end_accepted()
    }

    /// Asks the connection to end. The first caller's reason and error win.
    pub(crate) fn end_with(&self, reason: EndReason, error: StreamError) {
        self.state.lock().end_with(reason, error);
    }

    /// Records that the client sent data.
    pub(crate) fn record_contact(&self, now_s: u32) {
        self.last_contact_s.store(now_s, Ordering::Relaxed);
    }

    /// Seconds since the client last sent data.
    pub(crate) fn idle_seconds(&self, now_s: u32) -> u32 {
        now_s.saturating_sub(self.last_contact_s.load(Ordering::Relaxed))
    }

    /// Sends a whitespace keepalive, unless output is already queued or one was sent less than `every_s` ago.
    pub(crate) fn ping(&self, now_s: u32, every_s: u32) {
        let mut state = self.state.lock();
        let is_quiet = state.outgoing.byte_count() == 0;
        if is_quiet && state.phase == Phase::Live && now_s.saturating_sub(state.last_ping_s) >= every_s {
            state.last_ping_s = now_s;
            state.outgoing.push(|out| out.push(b' '));
            state.wake();
        }
    }

    /// The queue sizes in both directions.
    pub(crate) fn queue_sizes(&self) -> QueueSizes {
        let state = self.state.lock();
        let detached_sessions = usize::from(matches!(state.phase, Phase::Detached { .. }));
        QueueSizes {
            unaccepted_stanzas: state.inbound_window.len(),
            outgoing_bytes: state.outgoing.byte_count(),
            outgoing_stanzas: state.outgoing.stanza_count(),
            detached_sessions,
        }
    }
}

impl State {
    /// Takes the next frame in sequence. While the connection is writable, `write` appends the stanza to its output.
    /// With stream management, the stanza is also kept until the client acknowledges it.
    fn queue_frame(
        &mut self,
        sequence: Sequence,
        stanza: &Arc<Envelope>,
        entry: Option<BroadcastEntry>,
        limits: OutgoingLimits,
        write: impl FnOnce(&mut Vec<u8>),
    ) -> DeliveryOutcome {
        let is_writable = self.is_writable();
        let overflows = is_writable && !self.outgoing.has_capacity(limits);
        if overflows {
            // The client may resume the session once it reads again.
            let error = StreamError::new(StreamCondition::ResourceConstraint).with_text("The client reads too slowly.");
            self.end_with(EndReason::Lost, error);
            if !self.accepts_frames() {
                return DeliveryOutcome::Overflow { is_kept_for_resumption: false };
            }
        }
        let is_queued = is_writable && !overflows;
        if is_queued {
            self.outgoing.push(write);
            self.wake();
        }
        if let Some(management) = &mut self.stream_management {
            management.push_unacked(stanza.clone());
            if is_queued && management.should_request_ack_mid_batch(sequence) {
                self.outgoing.push(stream_management::write_request);
            }
        }
        self.record_received(sequence, stanza, entry);
        if overflows { DeliveryOutcome::Overflow { is_kept_for_resumption: true } } else { DeliveryOutcome::Queued }
    }

    /// Records a frame as received. An error stanza may answer one of the client's stanzas that is still in the window.
    fn record_received(&mut self, sequence: Sequence, stanza: &Envelope, entry: Option<BroadcastEntry>) {
        match stanza.kind {
            StanzaType::Message(MessageType::Error) => self.inbound_window.fail_trace(stanza),
            StanzaType::Presence(PresenceType::Error) => self.inbound_window.forget_refused_presence(stanza),
            _ => {}
        }
        self.last_received_sequence = sequence;
        self.received_messages.record(stanza, entry);
    }

    /// Schedules all that a new leader may lack: the unaccepted input, the last delivery, the unacked stanzas (if the
    /// leader `needs_restore`), the client's state and the loss of the connection.
    fn schedule_resend_to_leader(&mut self, needs_restore: bool) {
        self.inbound_window.rewind();
        self.has_unreported_delivery = self.last_delivered_sequence > Sequence(0);
        if let Some(management) = &mut self.stream_management {
            management.schedule_restore(needs_restore.then_some(self.last_received_sequence));
        }
        // A new leader assumes an active and responsive client, so only another state is reported again.
        if self.activity == Activity::Inactive {
            self.activity = Activity::BecameInactive { is_repeated: true };
        } else if self.activity == Activity::Active && self.is_unresponsive() {
            self.activity = Activity::BecameActive;
        }
        if let Phase::Detached { is_reported } = &mut self.phase {
            *is_reported = false;
        }
    }

    /// Whether the connection has ended, and the router has accepted all of the session's input, including that end.
    fn is_end_accepted(&self) -> bool {
        self.phase == Phase::Ended && self.inbound_window.len() == 0
    }

    /// Wakes the connection's task.
    fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    /// Marks the client's input up to `sequence` as accepted.
    fn mark_accepted_up_to(&mut self, sequence: Sequence) {
        let before = self.inbound_window.last_accepted_sequence();
        self.inbound_window.mark_accepted_up_to(sequence);
        if self.inbound_window.last_accepted_sequence() > before {
            self.notify_accepted();
        }
    }

    /// Records that the client has the frames up to `sequence`, and schedules the report to the router.
    fn mark_delivered_up_to(&mut self, sequence: Sequence) {
        if sequence > self.last_delivered_sequence {
            self.last_delivered_sequence = sequence;
            self.has_unreported_delivery = true;
        }
    }

    /// Whether frames for the client are written to its connection.
    fn is_writable(&self) -> bool {
        self.phase == Phase::Live && self.close_cause.is_none()
    }

    /// Whether frames for the client are accepted, either to be written or to be kept for resumption.
    fn accepts_frames(&self) -> bool {
        let is_kept = match (self.phase, &self.close_cause) {
            (Phase::Detached { .. }, _) => true,
            (Phase::Live, Some(cause)) => self.is_resumable_after(cause.reason),
            _ => false,
        };
        is_kept || self.is_writable()
    }

    fn end_with(&mut self, reason: EndReason, error: StreamError) {
        if self.close_cause.is_none() {
            self.close_cause = Some(Box::new(CloseCause { reason, error }));
            self.wake();
        }
    }

    /// Records that the router no longer knows the session. Drops the unaccepted input, and ends the connection.
    fn mark_removed(&mut self, reason: EndReason, error: StreamError) {
        self.phase = Phase::Removed;
        self.attachment = Attachment::Detached;
        self.inbound_window.clear();
        self.end_with(reason, error);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With the `Arc` counters, a session exactly fills the allocator's 256-byte size class. The next class has 320
    /// bytes.
    #[test]
    fn session_struct_stays_within_its_size_limit() {
        let bytes = size_of::<Session>();
        assert!(bytes <= 240, "{bytes} bytes");
    }
}
