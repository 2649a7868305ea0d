//! The commands that change a shard's state, and their outcomes.

use bytes::Bytes;
use vesta_engine::message_store::StoredId;
use vesta_engine::service::RecordChange;
use vesta_engine::{SessionChange, SessionKey, Timestamp};
use vesta_wire::{ManagerName, StreamId};
use vesta_xmpp::{BareJid, FullJid};

use super::{Departed, Record, Resumption, WindowStart};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Binds a resource, and ends the session that holds it.
    Bind {
        jid: FullJid,
        manager: ManagerName,
        /// A stream that binds again gets the same session.
        stream: StreamId,
        at: Timestamp,
        /// The new session's number is above this one, which earlier generations may have used.
        min_session: u64,
        /// The value for the session's login slot. If it is empty, the slot stays unset.
        login: Bytes,
    },
    MakeResumable {
        key: SessionKey,
        resumption: Resumption,
    },
    /// A resumable session has lost its connection.
    Detach {
        key: SessionKey,
        at: Timestamp,
    },
    /// Adds and removes pending redeliveries of stored messages.
    TrackRedeliveries {
        redeliveries: Vec<Redelivery>,
    },
    /// Replaces sessions' replicated unacked messages.
    SetUnacked {
        sessions: Vec<Unacked>,
    },
    /// These sessions' managers have received their replicated messages.
    DropUnacked {
        keys: Vec<SessionKey>,
    },
    /// Saves stream management checkpoints.
    SaveCheckpoints {
        checkpoints: Vec<Checkpoint>,
    },
    /// A new stream takes a session over, in its next epoch. The proposer has verified the secret.
    Resume {
        key: SessionKey,
        manager: ManagerName,
        /// A stream that resumes again gets the same epoch.
        stream: StreamId,
        pending_entries: Vec<StoredId>,
        /// The resumption's checkpoint, saved as [`Resumption::resumed_from`].
        checkpoint: Bytes,
        /// The value for the session's login slot. If it is empty, the slot is unchanged.
        login: Bytes,
    },
    /// Ends a session. It stays in the state as [`Departed`] until its contacts have been notified.
    End {
        key: SessionKey,
    },
    /// Removes ended sessions whose contacts have been notified.
    ForgetDeparted {
        keys: Vec<SessionKey>,
    },
    Change {
        key: SessionKey,
        change: SessionChange,
    },
    /// Changes an entity's records atomically.
    ChangeRecords {
        entity: BareJid,
        changes: Vec<RecordChange>,
    },
    /// Restores part of an earlier generation's state during quorum recovery.
    Inherit {
        last_session: u64,
        window_start: WindowStart,
        records: Vec<Record>,
        departed: Vec<Departed>,
    },
    /// Advances the deduplication window to the leader's time.
    AdvanceWindow {
        at: Timestamp,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    Bound {
        session: SessionKey,
        /// The session that had the resource before, and has been ended.
        replaced: Option<SessionKey>,
    },
    Resumed {
        session: SessionKey,
    },
    /// The account has [`SESSIONS_PER_ACCOUNT_MAX`](super::SESSIONS_PER_ACCOUNT_MAX) sessions.
    TooManySessions,
    Ended,
    Changed,
    /// The session does not exist in this epoch.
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
pub struct Unacked {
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
