//! The commands that change a shard's state, and their outcomes.

use bytes::Bytes;
use vesta_engine::message_store::StoredId;
use vesta_engine::service::RecordChange;
use vesta_engine::{SessionChange, SessionKey, Timestamp};
use vesta_wire::erasure::ErasedStanzas;
use vesta_wire::{ManagerName, StreamId};
use vesta_xmpp::{BareJid, FullJid};

use super::{DedupWindowStart, DepartedSession, ReplicatedSession, Resumption};

/// An entry of a shard's Raft log. `ShardState::apply` applies it on every replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Binds a resource, and ends the session that holds it.
    Bind {
        jid: FullJid,
        manager: ManagerName,
        /// The stream that binds. If the same stream repeats the command, it gets the same session.
        stream: StreamId,
        bound_at: Timestamp,
        /// The new session's number is above this one. Numbers up to it may have been used before a quorum recovery.
        session_number_floor: u64,
        /// The login details to save with the session. If empty, none are saved.
        login_data: Bytes,
        /// The account's own limit of sessions. Needs feature level 11.
        sessions_max: Option<u32>,
    },
    /// Records that a session's client has enabled stream resumption (XEP-0198).
    MakeResumable { key: SessionKey, resumption: Resumption },
    /// Marks a resumable session as detached, because it has lost its connection.
    Detach { key: SessionKey, detached_at: Timestamp },
    /// Adds and removes pending redeliveries of stored messages.
    TrackRedeliveries { redeliveries: Vec<Redelivery> },
    /// Replaces sessions' replicated unacked messages.
    SetUnacked { sessions: Vec<UnackedMessages> },
    /// Drops these sessions' replicated unacked messages, because their managers have received them.
    DropUnacked { keys: Vec<SessionKey> },
    /// Erases stanzas from a session's replicated messages and checkpoint, in any epoch. Needs feature level 10.
    EraseUnacked { session_number: u64, erased: ErasedStanzas },
    /// Saves stream management checkpoints.
    SaveCheckpoints { checkpoints: Vec<Checkpoint> },
    /// Moves a session to a new stream, and starts its next epoch. The proposer has verified the resumption secret.
    Resume {
        key: SessionKey,
        manager: ManagerName,
        /// The new stream. If the same stream repeats the command, it gets the same epoch.
        stream: StreamId,
        /// The ids of the stored messages that the session must get again. They replace the earlier list.
        pending_redelivery_ids: Vec<StoredId>,
        /// The resumption's checkpoint, saved as [`Resumption::last_resume_checkpoint`].
        checkpoint: Bytes,
        /// The new stream's login details, to save with the session. If empty, the session keeps its earlier ones.
        login_data: Bytes,
    },
    /// Ends a session. It stays in the state as [`DepartedSession`] until its contacts have been notified.
    End { key: SessionKey },
    /// Removes ended sessions whose contacts have been notified.
    ForgetDeparted { keys: Vec<SessionKey> },
    /// Changes a session's own state, such as its presence.
    Change { key: SessionKey, change: SessionChange },
    /// Atomically changes the replicated records of a service entity, such as a room's occupants.
    ChangeRecords { entity: BareJid, changes: Vec<RecordChange> },
    /// Restores part of an earlier generation's state during quorum recovery.
    Inherit {
        last_session_number: u64,
        window_start: DedupWindowStart,
        records: Vec<ReplicatedSession>,
        departed_sessions: Vec<DepartedSession>,
    },
    /// Advances the deduplication window to the leader's time.
    AdvanceWindow { at: Timestamp },
    /// Refuses all further binds, because resharding replaces the shard. Needs feature level 8.
    Drain,
}

/// The result of applying a `Command`, which its proposer receives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// `Command::Bind` has succeeded.
    Bound {
        session: SessionKey,
        /// The session that had the resource before, and has been ended.
        replaced_session: Option<SessionKey>,
    },
    /// `Command::Resume` has succeeded.
    Resumed {
        /// The session's key in its new epoch.
        session: SessionKey,
    },
    /// The account has [`SESSIONS_PER_ACCOUNT_MAX`](super::SESSIONS_PER_ACCOUNT_MAX) sessions, or as many as its own
    /// limit allows.
    TooManySessions,
    /// `Command::End` has ended the session, or the session had already departed.
    Ended,
    /// A command that has no result of its own has been applied.
    Changed,
    /// The session does not exist in this epoch, or was not bound because the shard is draining.
    Unknown,
}

/// A change to the list of stored messages that must be redelivered to a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Redelivery {
    pub key: SessionKey,
    /// The ids of the stored messages that become pending.
    pub to_add: Vec<StoredId>,
    /// The ids of the stored messages that have been delivered.
    pub to_remove: Vec<StoredId>,
}

/// A session's unacked messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnackedMessages {
    pub key: SessionKey,
    /// The messages, oldest first, encoded by `stanza_to_bytes`.
    pub messages: Vec<Bytes>,
}

/// A session's stream management checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    pub key: SessionKey,
    /// The session's `Announce` and `Restore` frames, as [`vesta_wire::attach::ToRouter::to_bytes`] writes them.
    pub frames: Vec<Bytes>,
}
