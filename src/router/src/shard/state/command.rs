//! What may happen to a shard's state, and what it comes to.

use bytes::Bytes;
use vesta_engine::log::LogId;
use vesta_engine::service::RecordChange;
use vesta_engine::{SessionChange, SessionKey, Timestamp};
use vesta_wire::{ManagerName, StreamId};
use vesta_xmpp::{BareJid, FullJid};

use super::{Departed, Record, Resumption, WindowStart};

/// A change of the state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Binds a resource. The newest wins: a session that holds it ends.
    Bind {
        /// The full JID.
        jid: FullJid,
        /// The manager that asks.
        manager: ManagerName,
        /// The stream there. The same stream binding again gets the session that it has.
        stream: StreamId,
        /// When.
        at: Timestamp,
        /// Sessions of earlier generations of the shard may have numbers up to this one, and logs remember what came from them.
        after: u64,
    },
    /// A session can be resumed from now on.
    MakeResumable {
        /// Which.
        key: SessionKey,
        /// How.
        resumption: Resumption,
    },
    /// The connection of a session that can be resumed is lost.
    Detach {
        /// Which.
        key: SessionKey,
        /// When.
        at: Timestamp,
    },
    /// Something that is for these sessions is with the leader alone, or is not any more.
    TrackRedeliveries {
        /// Which, and what.
        redeliveries: Vec<Redelivery>,
    },
    /// The same of messages that are in no log.
    Unacked {
        /// Which, and what.
        sessions: Vec<Unacked>,
    },
    /// The managers of these sessions have all that the shard has kept in their place.
    DropUnacked {
        /// Which.
        keys: Vec<SessionKey>,
    },
    /// The managers of these sessions are lost.
    Checkpoints {
        /// What they would say.
        checkpoints: Vec<Checkpoint>,
    },
    /// Another stream takes a session over, in its next epoch. Whoever proposes this has seen the proof.
    Resume {
        /// Which, as it was.
        key: SessionKey,
        /// The manager that asks.
        manager: ManagerName,
        /// The stream there. The same stream resuming again gets the epoch that it has.
        stream: StreamId,
        /// See [`Resumption::pending_entries`].
        pending_entries: Vec<LogId>,
        /// See [`Resumption::resumed_from`].
        from: Bytes,
    },
    /// Ends a session: it has departed.
    End {
        /// Which.
        key: SessionKey,
    },
    /// All that follows from these sessions' ends is done.
    Forget {
        /// Which.
        keys: Vec<SessionKey>,
    },
    /// Changes what is known of a session.
    Change {
        /// Which.
        key: SessionKey,
        /// What.
        change: SessionChange,
    },
    /// Changes records of an entity, all at once.
    ChangeRecords {
        /// Whose.
        entity: BareJid,
        /// What.
        changes: Vec<RecordChange>,
    },
    /// What an earlier generation of the shard has left, or some of it ([`crate::shard::salvage`]).
    Inherit {
        /// The last session number that was given there.
        last_session: u64,
        /// What was known of the time.
        window_start: WindowStart,
        /// Its sessions.
        records: Vec<Record>,
        /// Those that had ended.
        departed: Vec<Departed>,
    },
    /// It is this time by the leader's clock ([`crate::shard::window_start`]).
    Turn {
        /// The time.
        at: Timestamp,
    },
}

/// What a [`Command`] came to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Bound.
    Bound {
        /// The new session.
        session: SessionKey,
        /// The session that had the resource before: it has departed.
        replaced: Option<SessionKey>,
    },
    /// The session goes on, in this epoch.
    Resumed {
        /// As it is now.
        session: SessionKey,
    },
    /// The account has [`SESSIONS_PER_ACCOUNT_MAX`](super::SESSIONS_PER_ACCOUNT_MAX) sessions.
    TooMany,
    /// The session has departed, now or before.
    Ended,
    /// Changed, or forgotten.
    Changed,
    /// The command named a session that is not there, or an older epoch of it.
    Unknown,
}

/// Which entries of its account's log a session is owed from now on, and which no longer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Redelivery {
    /// The session.
    pub key: SessionKey,
    /// What only the leader has for it.
    pub more: Vec<LogId>,
    /// What it has got.
    pub got: Vec<LogId>,
}

/// All that the shard keeps for one session from now on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unacked {
    /// Which.
    pub key: SessionKey,
    /// Oldest first, as [`stanza_to_bytes`] writes them.
    pub messages: Vec<Bytes>,
}

/// What is remembered of one session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// Which.
    pub key: SessionKey,
    /// An announcement, and what goes with it, as [`ToRouter::to_bytes`] writes them.
    pub frames: Vec<Bytes>,
}
