//! The events of an account, and the token that tells when all that an inbound frame brought forth is done.

use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use tokio::sync::oneshot;
use vesta_engine::engine::{AdminCommand, AdminError};
use vesta_engine::{Session, SessionKey};
use vesta_telemetry::{Span, Trace, Value};
use vesta_wire::attach::{EndReason, RequestId, Resumable};
use vesta_wire::forward::IngressId;
use vesta_wire::{Epoch, Sequence, ShardId, StreamId};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, MessageType, StanzaError, StanzaType, StreamError};

use super::leading::Leading;
use super::logging::Durable;
use super::outbox::Unconfirmed;
use super::resuming::Resume;
use crate::links::forward::Own;
use crate::links::managers::ManagerHandle;
use crate::links::owner::Answers;

/// An event of one account.
#[derive(Debug)]
pub enum Work {
    /// A stanza from a session's client.
    Outbound {
        /// Where it came in: session, epoch and place.
        ingress: IngressId,
        /// The stanza.
        stanza: Arc<Envelope>,
        /// What it brings forth, and when that is done.
        token: Token,
    },
    /// What a session's client sent is no stanza.
    Rejected {
        /// The session.
        session: SessionKey,
        /// The error that answers it, if one does.
        answer: Option<Arc<Envelope>>,
        /// The frame's.
        token: Token,
    },
    /// A stanza for the account.
    Inbound(Arrived),
    /// What the account's log was to take is durable, or can't be.
    Logged(Box<Durable>),
    /// A stream has authenticated and wants a resource.
    Bind {
        /// To be answered there.
        manager: Arc<ManagerHandle>,
        /// The request.
        request: RequestId,
        /// What was asked for, prepared.
        resource: Option<String>,
        /// The stream.
        stream: StreamId,
        /// The login's trace.
        trace: Trace,
    },
    /// A session's client has asked to be able to resume it.
    MakeResumable {
        /// The session.
        session: SessionKey,
        /// The place from which on its client counts.
        place: Sequence,
        /// How.
        resumable: Resumable,
        /// The frame's.
        token: Token,
    },
    /// Another stream resumes a session. All that its old one had sent is done.
    Resume {
        /// The session, as it was when it was looked at.
        key: SessionKey,
        /// Who asks.
        resume: Resume,
    },
    /// The connection of a session that can be resumed is lost.
    Detach {
        /// The session's number.
        session: u64,
        /// Its epoch.
        epoch: Epoch,
    },
    /// A manager speaks of a session that was taken for detached: its connection is there.
    Attach {
        /// The session.
        session: SessionKey,
    },
    /// A manager announces a session that was lost with an earlier generation of the shard: the contacts are told that it has gone, then the
    /// manager.
    Unknown {
        /// The session: see [`super::salvage::last_seen`].
        session: Arc<Session>,
        /// To be answered there.
        manager: Arc<ManagerHandle>,
    },
    /// An earlier leader alone had what came for a session: see [`super::owing`].
    Repay {
        /// The session's number.
        session: u64,
    },
    /// A session of the account has room for more of what waits, or none takes messages any more.
    HandOn,
    /// A session's client has missed presence: it is told anew.
    Refresh {
        /// The session.
        session: SessionKey,
    },
    /// A session's stream has ended at its manager, or its manager is lost.
    StreamEnded {
        /// The session's number.
        session: u64,
        /// Its epoch.
        epoch: Epoch,
        /// Why.
        reason: EndReason,
        /// The manager's frame that says so: the manager keeps it until it is accepted. `None`: nobody says so.
        said_by: Option<(Arc<ManagerHandle>, Sequence)>,
    },
    /// A session is to end with an error.
    Close {
        /// The session's number.
        session: u64,
        /// Its epoch.
        epoch: Epoch,
        /// What its client is told.
        error: StreamError,
    },
    /// A session has departed: the contacts have to know, what it has not taken is routed again.
    Ended {
        /// The session as it was.
        session: Arc<Session>,
        /// What its client has not taken.
        undelivered: Vec<Unconfirmed>,
    },
    /// An administrator's command.
    Administer {
        /// The command.
        command: AdminCommand,
        /// Where the outcome goes.
        reply: oneshot::Sender<Result<Option<Element>, AdminError>>,
    },
    /// In-band registration before authentication.
    Register {
        /// To be answered there.
        manager: Arc<ManagerHandle>,
        /// The request.
        request: RequestId,
        /// The IQ.
        stanza: Arc<Envelope>,
    },
}

/// A stanza on its way to the account of its `to`.
#[derive(Debug)]
pub struct Arrived {
    /// The stanza.
    pub stanza: Arc<Envelope>,
    /// What it is recognised by when it comes twice; `None` for what a server made itself.
    pub ingress: Option<IngressId>,
    /// Who waits for it to be done.
    pub token: Token,
}

impl Work {
    /// Whether the account's queue may be full for it. What a session of the account sends is bounded by the window at its
    /// manager, and what follows from an event by that event; those can't be refused.
    pub fn may_be_refused(&self) -> bool {
        match self {
            Work::Inbound(_) | Work::Bind { .. } | Work::Administer { .. } | Work::Register { .. } => true,
            Work::StreamEnded { said_by, .. } => said_by.is_none(),
            // A client's wish: it may try again.
            Work::Resume { .. } => true,
            Work::Outbound { .. }
            | Work::Rejected { .. }
            | Work::MakeResumable { .. }
            | Work::Detach { .. }
            | Work::Attach { .. }
            | Work::Unknown { .. }
            | Work::Repay { .. }
            | Work::Refresh { .. }
            | Work::HandOn
            | Work::Close { .. }
            | Work::Ended { .. } => false,
            // Bounded by the engine.
            Work::Logged(_) => false,
        }
    }

    /// Whether it goes before everything but those that go first and others like it, which came earlier.
    pub fn goes_next(&self) -> bool {
        matches!(self, Work::Logged(_))
    }

    /// Whether it goes before everything that waits: it is older than that. What a session did not take came before what waits
    /// for the account now (P3).
    pub fn goes_first(&self) -> bool {
        matches!(self, Work::Close { .. } | Work::Ended { .. })
    }

    /// The stanza and the token of an event that has them.
    pub fn stanza(&self) -> Option<(Arc<Envelope>, Token)> {
        match self {
            Work::Outbound { stanza, token, .. } | Work::Inbound(Arrived { stanza, token, .. }) => {
                Some((stanza.clone(), token.clone()))
            }
            Work::Logged(durable) => Some((durable.logged.stanza()?.clone(), durable.token.clone())),
            _ => None,
        }
    }
}

/// Follows an inbound frame through everything that it brings forth. Each clone ends by [`Token::done`]; when the last one has,
/// the frame is accepted: what had to be stored is stored, what had to be handed to another shard is there.
///
/// A clone that is dropped otherwise (its queue is gone, the process ends) leaves the frame undone: a client's stays with its
/// manager, a router's is refused, and each comes again to the next leader.
#[derive(Clone, Debug, Default)]
pub struct Token(Option<Arc<Frame>>);

struct Frame {
    outcome: AtomicU8,
    origin: Origin,
    /// What the session is told when it is done.
    answer: OnceLock<Arc<Envelope>>,
    /// Covers all the work that a message causes from here on.
    span: Span,
    /// The error that the message was answered with.
    error: OnceLock<Condition>,
}

/// Nothing was dropped yet.
const GOING_WELL: u8 = 0;
/// A clone was dropped undone.
const UNDONE: u8 = 1;
/// It counts as done whatever becomes of it.
const GIVEN_UP: u8 = 2;

/// Where a frame came from, and so who is told when it is done.
enum Origin {
    /// A client's session. Weak: a frame on its way must not keep a leadership alive that has ended.
    Session { leading: Weak<Leading>, ingress: IngressId },
    /// Another router.
    Router { answers: Arc<Answers>, number: u64, shard: ShardId },
    /// This router, which has sent it to a leadership of its own.
    Lane(Own),
    /// Frames that wait for the same.
    Several(Vec<Token>),
}

impl Token {
    /// The token of a client's frame that came in at `leading`.
    pub fn of_session(leading: &Arc<Leading>, ingress: IngressId) -> Self {
        Self::of_traced_session(leading, ingress, Trace::NONE)
    }

    /// As [`Token::of_session`], with a span in the stanza's trace.
    pub fn of_traced_session(leading: &Arc<Leading>, ingress: IngressId, trace: Trace) -> Self {
        Self::of(Origin::Session { leading: Arc::downgrade(leading), ingress }, trace)
    }

    /// The token of a stanza that another router has sent as its frame `number`.
    pub fn of_router(answers: &Arc<Answers>, number: u64, shard: ShardId, trace: Trace) -> Self {
        Self::of(Origin::Router { answers: answers.clone(), number, shard }, trace)
    }

    /// The token of a stanza that this router has sent to a leadership of its own.
    pub fn of_lane(own: Own, trace: Trace) -> Self {
        Self::of(Origin::Lane(own), trace)
    }

    fn of(origin: Origin, trace: Trace) -> Self {
        let (outcome, span) = (AtomicU8::new(GOING_WELL), Span::child_of(trace));
        Self(Some(Arc::new(Frame { outcome, origin, answer: OnceLock::new(), span, error: OnceLock::new() })))
    }

    /// The trace context for work that this frame causes.
    pub fn trace(&self) -> Trace {
        match self.0.as_deref() {
            Some(Frame { origin: Origin::Several(all), .. }) => all.first().map_or(Trace::NONE, Token::trace),
            Some(frame) => frame.span.trace(),
            None => Trace::NONE,
        }
    }

    /// Marks the frame's span as failed.
    pub fn fail(&self, condition: Condition) {
        if let Some(frame) = &self.0 {
            frame.error.get_or_init(|| condition);
        }
    }

    /// Marks the frame's span as failed if the frame is answered with this stanza and it is an error.
    pub fn note_answer(&self, stanza: &Envelope) {
        if stanza.kind == StanzaType::Message(MessageType::Error) {
            self.fail(stanza.error_condition().unwrap_or(Condition::UndefinedCondition));
        }
    }

    /// The token of something that nobody waits for.
    pub fn none() -> Self {
        Self(None)
    }

    /// Whether somebody waits for it to be done.
    pub fn is_awaited(&self) -> bool {
        self.0.is_some()
    }

    /// Whether it is of another router that waits here for very much. Should that become more, it would have no room for messages.
    pub fn is_in_crowd(&self) -> bool {
        matches!(self.0.as_deref(), Some(Frame { origin: Origin::Router { answers, .. }, .. }) if answers.is_crowded())
    }

    /// Another frame has brought the same: from now on this stands for both.
    pub fn join(&mut self, other: &Token) {
        match self.0.as_mut().and_then(Arc::get_mut) {
            // Not one inside the other: thousands would be dropped by as deep a recursion.
            Some(Frame { origin: Origin::Several(all), .. }) => all.push(other.clone()),
            _ => *self = Self::of(Origin::Several(vec![std::mem::take(self), other.clone()]), Trace::NONE),
        }
    }

    /// The token for something that goes its own way from here.
    pub fn for_another(&self) -> Self {
        self.let_go();
        self.clone()
    }

    fn let_go(&self) {
        match self.0.as_deref() {
            Some(Frame { origin: Origin::Lane(own), .. }) => own.let_go(),
            Some(Frame { origin: Origin::Several(all), .. }) => all.iter().for_each(Token::let_go),
            _ => {}
        }
    }

    /// The same before this router has sent the stanza to a leadership of its own, which has not taken it: its lane lets it go.
    pub fn out_of_lane(self) -> Self {
        let before = match self.0.as_deref().map(|frame| &frame.origin) {
            Some(Origin::Lane(own)) => own.take_back(),
            _ => return self,
        };
        self.done();
        before
    }

    /// Whether the stanza goes to the next leader by itself, in order, where it is not done: its lane has it still.
    pub fn comes_again(&self) -> bool {
        match self.0.as_deref().map(|frame| &frame.origin) {
            Some(Origin::Router { .. } | Origin::Lane(_)) => true,
            Some(Origin::Several(all)) => all.iter().any(Token::comes_again),
            Some(Origin::Session { .. }) | None => false,
        }
    }

    /// Whether it is a client's frame that came in at a leadership which is over: its manager sends it to the next leader.
    pub fn is_left_to_others(&self) -> bool {
        match self.0.as_deref().map(|frame| &frame.origin) {
            Some(Origin::Session { leading, .. }) => leading.upgrade().is_none_or(|it| it.over.is_cancelled()),
            Some(Origin::Several(all)) => all.iter().all(Token::is_left_to_others),
            Some(Origin::Router { .. } | Origin::Lane(_)) | None => false,
        }
    }

    /// Whether the leadership that the frame came in at has acted for so long without a break. One that is over minds nothing.
    pub fn origin_acts_for(&self, time: Duration, now: Instant) -> bool {
        match self.0.as_deref().map(|frame| &frame.origin) {
            Some(Origin::Session { leading, .. }) => {
                leading.upgrade().is_none_or(|leading| leading.acts_for(time, now))
            }
            Some(Origin::Several(all)) => all.iter().all(|token| token.origin_acts_for(time, now)),
            Some(Origin::Router { .. } | Origin::Lane(_)) | None => true,
        }
    }

    /// The frame of a session of this router, where the router goes on leading that: nobody would send it again.
    pub fn session_frame(&self) -> Option<IngressId> {
        match self.0.as_deref()?.origin {
            Origin::Session { ref leading, ingress } => {
                leading.upgrade().filter(|it| !it.over.is_cancelled()).map(|_| ingress)
            }
            Origin::Several(ref all) => all.iter().find_map(Token::session_frame),
            Origin::Router { .. } | Origin::Lane(_) => None,
        }
    }

    /// Keeps the answer for a frame's session until the frame is done. `false`: it is not the session's frame, or has an answer.
    pub fn answer(&self, session: SessionKey, answer: &Arc<Envelope>) -> bool {
        let Some(Frame { origin: Origin::Session { ingress, .. }, answer: kept, .. }) = self.0.as_deref() else {
            return false;
        };
        let is_own = ingress.session.number == session.number && ingress.epoch.0 == session.epoch;
        is_own && kept.set(answer.clone()).is_ok()
    }

    /// This part of what the frame brought forth is done.
    pub fn done(mut self) {
        self.0.take();
    }

    /// The frame can't be worked at, and could not if it came again: it counts as done.
    pub fn give_up(mut self) {
        if let Some(frame) = self.0.take() {
            frame.outcome.store(GIVEN_UP, Ordering::Relaxed);
        }
    }
}

impl Drop for Token {
    fn drop(&mut self) {
        if let Some(frame) = &self.0 {
            // Fails where it was given up: that stays.
            let _ = frame.outcome.compare_exchange(GOING_WELL, UNDONE, Ordering::Relaxed, Ordering::Relaxed);
        }
    }
}

impl Frame {
    fn end_span(&self, done: bool) {
        if !self.span.trace().is_some() {
            return;
        }
        let (name, shard) = match &self.origin {
            Origin::Session { ingress, .. } => ("sender's shard", ingress.session.shard),
            Origin::Router { shard, .. } | Origin::Lane(Own { shard, .. }) => ("recipient's shard", *shard),
            Origin::Several(_) => return,
        };
        let outcome = Value::Text(if done { "done" } else { "retried" });
        let attributes = [("vesta.shard", Value::Number(shard.0.into())), ("vesta.outcome", outcome)];
        self.span.end(name, self.error.get().map(|condition| condition.name()), &attributes);
    }
}

impl Drop for Frame {
    fn drop(&mut self) {
        let done = *self.outcome.get_mut() != UNDONE;
        self.end_span(done);
        match &mut self.origin {
            Origin::Several(all) if done => all.iter_mut().for_each(|token| std::mem::take(token).done()),
            // Dropped undone, each tells for itself.
            Origin::Several(_) => {}
            Origin::Router { answers, number, .. } if done => answers.done(*number),
            Origin::Router { answers, number, shard } => answers.refuse(*number, *shard),
            Origin::Lane(own) if done => own.done(),
            Origin::Lane(own) => own.refuse(),
            Origin::Session { leading, ingress } => {
                if let Some(leading) = leading.upgrade().filter(|_| done) {
                    accept(&leading, *ingress, self.answer.take());
                }
            }
        }
    }
}

/// A session's frame is done. Its manager must not hear of that before it has the answer: nobody would ask the next leader.
fn accept(leading: &Arc<Leading>, ingress: IngressId, answer: Option<Arc<Envelope>>) {
    let key = SessionKey { number: ingress.session.number, epoch: ingress.epoch.0 };
    if let Some(mut answer) = answer {
        let must_wait = !leading.delivery.is_prompt(key) && leading.session(key).is_some();
        // The shard keeps what has a postmark while no manager has it. A message that is counted and whose error is lost would be lost itself (P1).
        let is_kept = must_wait || matches!(answer.kind, StanzaType::Message(_));
        if let Some(postmark) = leading.router.postmark(ingress).filter(|_| is_kept) {
            Arc::make_mut(&mut answer).postmark = postmark;
        }
        if must_wait {
            let token = Token::of_session(leading, ingress);
            leading.deliver(&[key], &answer, &token);
            return token.done();
        }
        leading.deliver(&[key], &answer, &Token::none());
    }
    leading.delivery.finish(key.number, ingress.epoch, ingress.sequence);
}

impl std::fmt::Debug for Frame {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.origin {
            Origin::Session { ingress, .. } => write!(formatter, "Frame({ingress:?})"),
            Origin::Router { number, .. } => write!(formatter, "Frame({number})"),
            Origin::Lane(own) => write!(formatter, "Frame({own:?})"),
            Origin::Several(all) => write!(formatter, "{all:?}"),
        }
    }
}

/// What a refused event is answered with.
pub fn overloaded() -> StanzaError {
    StanzaError::new(Condition::ResourceConstraint)
        .with_text("This account has too much to do just now. Try again later.")
}
