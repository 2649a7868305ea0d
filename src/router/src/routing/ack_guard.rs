//! Ack guards, which track a frame until all the work that it causes is done.
//!
//! Each guard is one span of a trace, so the span covers all that work. An IQ response is tied to the request's guard,
//! and is sent when every affected shard has received the resulting stanzas.

use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use smallvec::SmallVec;
use vesta_engine::SessionKey;
use vesta_engine::outcome::{MessageOutcome, is_shown};
use vesta_telemetry::{AttributeValue, Span, Trace};
use vesta_wire::ShardId;
use vesta_wire::forward::IngressId;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Envelope, Flags, Jid, MessageType, StanzaType};

use super::credits::Credit;
use super::forward_replies::ForwardReplies;
use super::lanes::LaneTicket;

/// A stanza on its way to its recipient's account.
#[derive(Debug)]
pub struct RoutedStanza {
    pub stanza: Arc<Envelope>,
    /// Identifies the frame that brought the stanza into the cluster, for deduplication. `None` for stanzas that the
    /// server generates.
    pub ingress: Option<IngressId>,
    pub guard: AckGuard,
}

impl RoutedStanza {
    /// A stanza that is not deduplicated, and for which no sender waits.
    pub fn untracked(stanza: Arc<Envelope>) -> Self {
        Self { stanza, ingress: None, guard: AckGuard::none() }
    }

    /// Whether this message is a retransmission, whose first copy may have been delivered. A full queue accepts such a
    /// message anyway, because a bounce would tell the sender that a delivered message has failed.
    pub fn is_retransmitted_message(&self) -> bool {
        let Envelope { kind, flags, .. } = &*self.stanza;
        matches!(kind, StanzaType::Message(_)) && (flags.has(Flags::MAYBE_APPLIED) || flags.has(Flags::MAYBE_DELIVERED))
    }
}

/// Follows an inbound frame through all the work that it causes. The frame is acked to its sender when every clone has
/// called [`AckGuard::mark_done`].
///
/// If a clone is dropped without being marked as done, the frame is not acked, and the connection manager or router
/// that sent it retransmits it to the next leader.
#[derive(Clone, Debug, Default)]
pub struct AckGuard {
    /// `None` if nothing waits for this guard, or if this clone has been marked as done.
    frame: Option<Arc<PendingFrame>>,
    /// Held only so that the credit is returned when the last clone is dropped.
    credit: Option<Arc<Credit>>,
    /// The trace of a guard without a frame.
    unawaited_trace: Option<Arc<Trace>>,
}

/// The state that all clones of an ack guard share. Dropping it reports the outcome to the frame's origin.
struct PendingFrame {
    /// One of the `OUTCOME_` constants.
    outcome: AtomicU8,
    origin: FrameOrigin,
    /// The response that the session gets when the frame is done.
    response: OnceLock<Arc<Envelope>>,
    /// The tracing span that covers all the work that the message causes from here on.
    span: Span,
    /// The span's error: the condition that the message was answered with, or `dropped`.
    error: OnceLock<&'static str>,
    /// Set if the message has ended within the span, and the span may be exported.
    message_end: Mutex<Option<Box<MessageEnd>>>,
}

/// The id and the outcome of a span's message.
struct MessageEnd {
    id: Option<String>,
    outcome: MessageOutcome,
}

/// Receives the bounce of a message that an administrator's command has sent. That sender has no session to receive the
/// bounce.
pub struct BounceSlot {
    message: Arc<Envelope>,
    bounce: OnceLock<Envelope>,
}

impl BounceSlot {
    pub fn new(message: Arc<Envelope>) -> Self {
        Self { message, bounce: OnceLock::new() }
    }

    pub fn bounce(&self) -> Option<&Envelope> {
        self.bounce.get()
    }
}

/// No clone of the ack guard has been dropped without a call to `mark_done`.
const OUTCOME_NONE_DROPPED: u8 = 0;
/// A clone of the ack guard was dropped without a call to `mark_done`.
const OUTCOME_DROPPED: u8 = 1;
/// The frame was abandoned, and counts as done even if a clone of its ack guard is dropped.
const OUTCOME_ABANDONED: u8 = 2;

/// The shard leader that received a client's frame.
pub trait FrameOwner: Send + Sync {
    /// Whether the leadership has ended.
    fn has_ended(&self) -> bool;
    /// Whether the leadership has been active for `time` without interruption, or has ended.
    fn has_been_active_for(&self, time: Duration, now: Instant) -> bool;
    /// Called when all work that the frame caused is done. `answer` goes to the client before the frame is accepted.
    fn on_frame_done(self: Arc<Self>, ingress: IngressId, answer: Option<Arc<Envelope>>);
}

/// The source of a frame, which is notified when the frame is done.
///
/// The variants reach the router only through trait objects. The router holds ack guards, so its types would otherwise
/// be recursive, and the compiler would take minutes to prove that futures are `Send`.
enum FrameOrigin {
    /// A client's session. The reference is weak, so that a frame in flight does not keep an ended leadership alive.
    Session { leader: Weak<dyn FrameOwner>, ingress: IngressId },
    /// Another router, which has forwarded the frame.
    Router { replies: Arc<ForwardReplies>, frame_number: u64, shard: ShardId },
    /// A batch from another server or a component, or a command's message. `done_sender` is dropped if it must be
    /// submitted again.
    Peer {
        leader: Weak<dyn FrameOwner>,
        done_sender: Option<tokio::sync::oneshot::Sender<()>>,
        bounce_slot: Option<Arc<BounceSlot>>,
    },
    /// A stanza that one of this router's forwarding queues (lanes) has passed to a local shard leader.
    Lane(LaneTicket),
    /// Several frames that wait for the same work, or a peer's batch while one of its messages has a span of its own.
    Joined(Vec<AckGuard>),
}

impl AckGuard {
    pub fn for_session(leader: &Arc<impl FrameOwner + 'static>, ingress: IngressId, trace: Trace) -> Self {
        Self::with_origin(FrameOrigin::Session { leader: Arc::downgrade(leader) as _, ingress }, trace)
    }

    /// Creates the guard for frame `number` of another router.
    pub fn for_router(replies: &Arc<ForwardReplies>, number: u64, shard: ShardId, trace: Trace) -> Self {
        Self::with_origin(FrameOrigin::Router { replies: replies.clone(), frame_number: number, shard }, trace)
    }

    /// Creates the guard for a batch from another server or a component. `done` is signalled when its work is done.
    pub fn for_peer(leader: &Arc<impl FrameOwner + 'static>, done: tokio::sync::oneshot::Sender<()>) -> Self {
        Self::with_origin(
            FrameOrigin::Peer { leader: Arc::downgrade(leader) as _, done_sender: Some(done), bounce_slot: None },
            Trace::NONE,
        )
    }

    /// Clones the guard of a peer's batch for one of its messages, whose work `span` covers.
    pub fn clone_with_span(&self, span: Span) -> Self {
        Self::with_span(FrameOrigin::Joined(vec![self.clone()]), span)
    }

    /// Like `for_peer`, for the message of an administrator's command. `slot` receives the message's bounce.
    pub fn for_command(
        leader: &Arc<impl FrameOwner + 'static>,
        done: tokio::sync::oneshot::Sender<()>,
        slot: Arc<BounceSlot>,
        span: Span,
    ) -> Self {
        let leader = Arc::downgrade(leader) as _;
        Self::with_span(FrameOrigin::Peer { leader, done_sender: Some(done), bounce_slot: Some(slot) }, span)
    }

    pub fn for_lane(ticket: LaneTicket, trace: Trace) -> Self {
        Self::with_origin(FrameOrigin::Lane(ticket), trace)
    }

    fn with_origin(origin: FrameOrigin, trace: Trace) -> Self {
        Self::with_span(origin, Span::child_of(trace))
    }

    fn with_span(origin: FrameOrigin, span: Span) -> Self {
        let frame = PendingFrame {
            outcome: AtomicU8::new(OUTCOME_NONE_DROPPED),
            origin,
            response: OnceLock::new(),
            span,
            error: OnceLock::new(),
            message_end: Mutex::new(None),
        };
        Self { frame: Some(Arc::new(frame)), credit: None, unawaited_trace: None }
    }

    /// The trace context for work that this frame causes.
    pub fn trace(&self) -> Trace {
        match self.frame.as_deref() {
            Some(PendingFrame { origin: FrameOrigin::Joined(all), span, .. }) if !span.trace().is_some() => {
                all.first().map_or(Trace::NONE, AckGuard::trace)
            }
            Some(frame) => frame.span.trace(),
            None => self.unawaited_trace.as_deref().copied().unwrap_or(Trace::NONE),
        }
    }

    /// Marks the frame's span as failed.
    pub fn record_error(&self, condition: Condition) {
        if let Some(frame) = &self.frame {
            frame.error.get_or_init(|| condition.name());
        }
    }

    /// Records a message's outcome in the frame's span. If the frame causes several messages, as when a room relays
    /// one, the span keeps the first failure, or else the first outcome.
    pub fn record_outcome(&self, message: &Envelope, outcome: &MessageOutcome) {
        let Some(frame) = self.frame.as_deref().filter(|frame| frame.span.is_recording()) else { return };
        if outcome.is_failure() && is_shown(message) {
            frame.error.get_or_init(|| outcome.error().map_or(outcome.name(), |error| error.condition.name()));
        }
        let mut end = frame.message_end.lock();
        if end.as_ref().is_none_or(|earlier| outcome.is_failure() && !earlier.outcome.is_failure()) {
            *end = Some(Box::new(MessageEnd { id: message.id.as_deref().map(Into::into), outcome: outcome.clone() }));
        }
    }

    /// Marks the frame's span as failed if `stanza`, the response to the frame, is an error message.
    pub fn record_if_error(&self, stanza: &Envelope) {
        if stanza.kind == StanzaType::Message(MessageType::Error) {
            self.record_error(stanza.error_condition().unwrap_or(Condition::UndefinedCondition));
        }
    }

    fn bounce_slot(&self) -> Option<&BounceSlot> {
        match &self.frame.as_deref()?.origin {
            FrameOrigin::Peer { bounce_slot, .. } => bounce_slot.as_deref(),
            _ => None,
        }
    }

    /// Keeps `stanza` for the command that waits for this guard, and returns `true`, if it is the bounce of that
    /// command's message.
    pub fn capture_bounce(&self, stanza: &Envelope, to: &[Jid]) -> bool {
        if !stanza.kind.is_error() {
            return false;
        }
        let Some(BounceSlot { message, bounce }) = self.bounce_slot() else { return false };
        let is_answer = stanza.id == message.id && stanza.from == message.to && to == message.from.as_slice();
        if !is_answer {
            return false;
        }
        bounce.set(stanza.clone()).is_ok()
    }

    pub fn has_captured_bounce(&self) -> bool {
        self.bounce_slot().is_some_and(|slot| slot.bounce().is_some())
    }

    /// A guard that nothing waits for.
    pub fn none() -> Self {
        Self::default()
    }

    /// A guard that nothing waits for, and that only passes a trace on.
    pub fn for_trace(trace: Trace) -> Self {
        Self { frame: None, credit: None, unawaited_trace: trace.is_some().then(|| Arc::new(trace)) }
    }

    /// Keeps a credit for as long as this guard or a later clone of it exists.
    pub fn hold_credit(&mut self, credit: Credit) {
        self.credit = Some(Arc::new(credit));
    }

    /// Whether a sender waits for this guard's frame to be acked.
    pub fn is_awaited(&self) -> bool {
        self.frame.is_some()
    }

    /// Whether the frame came from a router that already has many unanswered frames. Holding more of them would take
    /// the queue capacity that it needs for messages.
    pub fn is_from_congested_router(&self) -> bool {
        match self.frame.as_deref().map(|frame| &frame.origin) {
            Some(FrameOrigin::Router { replies, .. }) => replies.is_congested(),
            _ => false,
        }
    }

    /// Joins a duplicate frame's guard to this one, so that both frames are done when this guard's work is done.
    pub fn join(&mut self, other: &AckGuard) {
        match self.frame.as_mut().and_then(Arc::get_mut) {
            // Keep the list flat, because dropping thousands of nested guards would overflow the stack.
            Some(PendingFrame { origin: FrameOrigin::Joined(all), .. }) => all.push(other.clone()),
            _ => {
                let both = vec![std::mem::take(self), other.clone()];
                *self = Self::with_origin(FrameOrigin::Joined(both), Trace::NONE);
            }
        }
    }

    /// Clones the guard for a further stanza that this frame causes. The original stanza stops blocking its forwarding
    /// queue, which the new stanza may have to pass through.
    pub fn clone_for_routing(&self) -> Self {
        self.unblock_lane();
        self.clone()
    }

    fn unblock_lane(&self) {
        match self.frame.as_deref() {
            Some(PendingFrame { origin: FrameOrigin::Lane(ticket), .. }) => ticket.mark_non_blocking(),
            Some(PendingFrame { origin: FrameOrigin::Joined(all), .. }) => all.iter().for_each(AckGuard::unblock_lane),
            _ => {}
        }
    }

    /// Removes the stanza from this router's forwarding queue, and returns the guard that it was queued with.
    pub fn remove_from_lane(self) -> Self {
        let original = match self.frame.as_deref().map(|frame| &frame.origin) {
            Some(FrameOrigin::Lane(ticket)) => ticket.take_original_guard(),
            _ => return self,
        };
        self.mark_done();
        original
    }

    /// Whether a forwarding queue still holds the stanza and will retransmit it, in order.
    pub fn will_be_retransmitted(&self) -> bool {
        match self.frame.as_deref().map(|frame| &frame.origin) {
            Some(FrameOrigin::Router { .. } | FrameOrigin::Lane(_)) => true,
            Some(FrameOrigin::Joined(all)) => all.iter().any(AckGuard::will_be_retransmitted),
            Some(FrameOrigin::Session { .. } | FrameOrigin::Peer { .. }) | None => false,
        }
    }

    /// Whether the frame came from a session or peer whose shard leadership has ended. The connection manager then
    /// retransmits it.
    pub fn has_origin_leader_ended(&self) -> bool {
        match self.frame.as_deref().map(|frame| &frame.origin) {
            Some(FrameOrigin::Session { leader, .. } | FrameOrigin::Peer { leader, .. }) => {
                leader.upgrade().is_none_or(|it| it.has_ended())
            }
            Some(FrameOrigin::Joined(all)) => all.iter().all(AckGuard::has_origin_leader_ended),
            Some(FrameOrigin::Router { .. } | FrameOrigin::Lane(_)) | None => false,
        }
    }

    /// Whether the shard leader that received the frame has been continuously active for at least `time`. Also `true`
    /// if that leadership has ended, or if the frame did not come from a session or peer.
    pub fn has_origin_been_active_for(&self, time: Duration, now: Instant) -> bool {
        match self.frame.as_deref().map(|frame| &frame.origin) {
            Some(FrameOrigin::Session { leader, .. } | FrameOrigin::Peer { leader, .. }) => {
                leader.upgrade().is_none_or(|leader| leader.has_been_active_for(time, now))
            }
            Some(FrameOrigin::Joined(all)) => all.iter().all(|guard| guard.has_origin_been_active_for(time, now)),
            Some(FrameOrigin::Router { .. } | FrameOrigin::Lane(_)) | None => true,
        }
    }

    /// The ingress id of a client's frame, if this router still leads the session's shard. In that case nobody
    /// retransmits the frame.
    pub fn session_ingress_id(&self) -> Option<IngressId> {
        match self.frame.as_deref()?.origin {
            FrameOrigin::Session { ref leader, ingress } => {
                let is_still_leading = leader.upgrade().is_some_and(|leader| !leader.has_ended());
                is_still_leading.then_some(ingress)
            }
            FrameOrigin::Joined(ref all) => all.iter().find_map(AckGuard::session_ingress_id),
            FrameOrigin::Router { .. } | FrameOrigin::Lane(_) | FrameOrigin::Peer { .. } => None,
        }
    }

    /// Defers the session's response until the frame is done. Returns `false` if the frame belongs to another session
    /// or already has a response.
    pub fn defer_response(&self, session: SessionKey, answer: &Arc<Envelope>) -> bool {
        let Some(PendingFrame { origin: FrameOrigin::Session { ingress, .. }, response: response_slot, .. }) =
            self.frame.as_deref()
        else {
            return false;
        };
        let is_own = ingress.session.number == session.number && ingress.epoch.0 == session.epoch;
        if !is_own {
            return false;
        }
        response_slot.set(answer.clone()).is_ok()
    }

    /// Marks this clone's work as done.
    pub fn mark_done(mut self) {
        // Without its frame, this clone's `drop` does not record `OUTCOME_DROPPED`.
        self.frame.take();
    }

    /// Counts the frame as done, because it cannot be processed even if it is retransmitted.
    pub fn abandon(mut self) {
        if let Some(frame) = self.frame.take() {
            frame.outcome.store(OUTCOME_ABANDONED, Ordering::Relaxed);
        }
    }
}

impl Drop for AckGuard {
    fn drop(&mut self) {
        if let Some(frame) = &self.frame {
            // `OUTCOME_ABANDONED` is not overwritten.
            let _ = frame.outcome.compare_exchange(
                OUTCOME_NONE_DROPPED,
                OUTCOME_DROPPED,
                Ordering::Relaxed,
                Ordering::Relaxed,
            );
        }
    }
}

impl PendingFrame {
    fn end_span(&mut self, done: bool) {
        if !self.span.is_recording() {
            return;
        }
        let (name, shard) = match &self.origin {
            FrameOrigin::Session { ingress, .. } => ("sender's shard", Some(ingress.session.shard)),
            FrameOrigin::Router { shard, .. } | FrameOrigin::Lane(LaneTicket { shard, .. }) => {
                ("recipient's shard", Some(*shard))
            }
            FrameOrigin::Joined(_) => ("peer's message", None),
            FrameOrigin::Peer { .. } => ("back end's message", None),
        };
        let end = self.message_end.get_mut().take();
        let cause = end.as_ref().and_then(|end| end.outcome.cause()).map(ToString::to_string);
        let outcome = match &end {
            _ if !done => "retried",
            Some(end) => end.outcome.name(),
            None => "forwarded",
        };
        let mut attributes = SmallVec::<[_; 3]>::new();
        attributes.push(("vesta.outcome", AttributeValue::Text(outcome)));
        attributes.extend(cause.as_deref().map(|cause| ("vesta.outcome.cause", AttributeValue::Name(cause))));
        attributes.extend(shard.map(|shard| ("vesta.shard", AttributeValue::Number(shard.0.into()))));
        let id = end.as_ref().and_then(|end| end.id.as_deref());
        self.span.end_for_message(name, self.error.get().copied(), id, &attributes);
    }
}

impl Drop for PendingFrame {
    fn drop(&mut self) {
        let done = *self.outcome.get_mut() != OUTCOME_DROPPED;
        self.end_span(done);
        match &mut self.origin {
            FrameOrigin::Joined(all) if done => all.iter_mut().for_each(|guard| std::mem::take(guard).mark_done()),
            // Each joined guard reports to its own origin when it is dropped.
            FrameOrigin::Joined(_) => {}
            FrameOrigin::Router { replies, frame_number, .. } if done => replies.send_done(*frame_number),
            FrameOrigin::Router { replies, frame_number, shard } => replies.refuse(*frame_number, *shard),
            FrameOrigin::Peer { done_sender, .. } => {
                // Dropping the sender without a signal tells the receiver that the work is not done.
                let sender = done_sender.take();
                if done && let Some(sender) = sender {
                    // The receiver may have stopped waiting.
                    let _ = sender.send(());
                }
            }
            FrameOrigin::Lane(ticket) if done => ticket.mark_done(),
            FrameOrigin::Lane(ticket) => ticket.refuse(),
            FrameOrigin::Session { leader, ingress } => {
                if let Some(leader) = leader.upgrade()
                    && done
                {
                    leader.on_frame_done(*ingress, self.response.take());
                }
            }
        }
    }
}

impl std::fmt::Debug for PendingFrame {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.origin {
            FrameOrigin::Session { ingress, .. } => write!(formatter, "Frame({ingress:?})"),
            FrameOrigin::Router { frame_number: number, .. } => write!(formatter, "Frame({number})"),
            FrameOrigin::Peer { .. } => formatter.write_str("Frame(peer)"),
            FrameOrigin::Lane(ticket) => write!(formatter, "Frame({ticket:?})"),
            FrameOrigin::Joined(all) => write!(formatter, "{all:?}"),
        }
    }
}
