//! The events of an account.

use std::sync::Arc;

use tokio::sync::oneshot;
use vesta_engine::engine::{AdminCommand, AdminError};
use vesta_engine::{Session, SessionKey};
use vesta_telemetry::Trace;
use vesta_wire::attach::{EndReason, RequestId, Resumable};
use vesta_wire::forward::IngressId;
use vesta_wire::{Epoch, Sequence, StreamId};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, StanzaError, StreamError};

use super::writes::Durable;
use crate::links::managers::ManagerHandle;
use crate::shard::delivery::{AckGuard, Arrived, Unconfirmed};
use crate::shard::failover::Event;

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
        guard: AckGuard,
    },
    /// What a session's client sent is no stanza.
    Rejected {
        /// The session.
        session: SessionKey,
        /// The error that answers it, if one does.
        answer: Option<Arc<Envelope>>,
        /// The frame's.
        guard: AckGuard,
    },
    /// A module's timer has expired.
    Timer(u64),
    /// See [`Event`].
    Failover(Event),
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
        guard: AckGuard,
    },
    /// A manager announces a session that was lost with an earlier generation of the shard: the contacts are told that it has gone, then the
    /// manager.
    Unknown {
        /// The session: see [`super::salvage::last_seen`].
        session: Arc<Session>,
        /// To be answered there.
        manager: Arc<ManagerHandle>,
    },
    /// A session of the account has room for more of what waits, or none takes messages any more.
    FlushOffline,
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

impl Work {
    /// Whether the account's queue may be full for it. What a session of the account sends is bounded by the window at its
    /// manager, and what follows from an event by that event; those can't be refused.
    pub fn may_be_refused(&self) -> bool {
        match self {
            Work::Inbound(_) | Work::Bind { .. } | Work::Administer { .. } | Work::Register { .. } => true,
            Work::StreamEnded { said_by, .. } => said_by.is_none(),
            // A client's wish: it may try again.
            Work::Failover(Event::Resume { .. } | Event::Activity(..)) => true,
            Work::Outbound { .. }
            | Work::Rejected { .. }
            | Work::MakeResumable { .. }
            | Work::Failover(_)
            | Work::Unknown { .. }
            | Work::FlushOffline
            | Work::Timer(_)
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
    pub fn stanza(&self) -> Option<(Arc<Envelope>, AckGuard)> {
        match self {
            Work::Outbound { stanza, guard, .. } | Work::Inbound(Arrived { stanza, guard, .. }) => {
                Some((stanza.clone(), guard.clone()))
            }
            Work::Logged(durable) => Some((durable.logged.stanza()?.clone(), durable.guard.clone())),
            _ => None,
        }
    }
}

/// What a refused event is answered with.
pub fn overloaded() -> StanzaError {
    StanzaError::new(Condition::ResourceConstraint)
        .with_text("This account has too much to do just now. Try again later.")
}
