//! The operations that a writer runs for an account within its transaction. Each statement is idempotent, so a
//! transaction with an unknown outcome can be retried.

use vesta_engine::Timestamp;
use vesta_engine::account_id::AccountId;
use vesta_engine::message_store::MessageStoreState;
use vesta_engine::store::{AccessChange, Change, Credentials};
use vesta_xmpp::BareJid;

use super::home::Home;

/// A write request to the store.
pub(crate) enum Operation {
    /// Creates the account: `false` if it already exists.
    Create { credentials: Credentials, id: Option<AccountId>, now: Timestamp },
    /// Replaces the verifiers: `false` if there is no account.
    SetCredentials(Credentials),
    /// Stores a change to an account's access, and increments its credential generation to invalidate earlier logins:
    /// `false` if there is no account.
    IncrementGeneration(Box<AccessChange>),
    /// Removes the account and all its data: `false` if there is no account.
    Remove,
    /// Removes the account, and creates it again with only these values and items.
    Replace { changes: Vec<Change>, now: Timestamp },
    /// Like [`Operation::Remove`], and records the removal as pending.
    BeginRemoval,
    /// Deletes the record of a pending removal.
    FinishRemoval,
    /// Moves the account to a new name, and then changes its data: `false` if it cannot be moved.
    BeginRename { new: Box<BareJid>, changes: Vec<Change>, now: Timestamp },
    /// Moves the message store to a new entity, which gets these values: `false` if that entity exists.
    MoveMessages { new: Box<BareJid>, changes: Vec<Change> },
    /// Changes the account's data.
    Change(Vec<Change>),
    /// Reads the message store state that is needed before writing, with this many recent deduplication keys. It runs
    /// as a write operation, so that fencing rejects a stale leader.
    ReadMessageStoreState(u32),
}

/// The result of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OperationOutput {
    /// Whether the operation had an effect. Always true for data changes.
    Done(bool),
    /// The result of [`Operation::ReadMessageStoreState`].
    MessageStoreState(MessageStoreState),
}

impl Operation {
    /// Whether a retry gives the same result if the first attempt was committed.
    pub(crate) fn is_idempotent(&self) -> bool {
        match self {
            Operation::SetCredentials(_)
            | Operation::IncrementGeneration(_)
            | Operation::FinishRemoval
            | Operation::Change(_)
            | Operation::ReadMessageStoreState(_) => true,
            Operation::Create { .. }
            | Operation::Replace { .. }
            | Operation::Remove
            | Operation::BeginRemoval
            | Operation::MoveMessages { .. }
            | Operation::BeginRename { .. } => false,
        }
    }

    /// Whether the operation inserts rows that the database refuses if the account does not exist.
    pub(crate) fn needs_account(&self) -> bool {
        let inserts = |change: &Change| {
            matches!(
                change,
                Change::Log(_) | Change::DataPut { .. } | Change::ItemPut { .. } | Change::RosterPut { .. }
            )
        };
        matches!(self, Operation::Change(changes) if changes.iter().any(inserts))
    }

    /// Whether the operation involves the account's Citus worker. A write without changes counts too, because it checks
    /// the leader's fence there.
    pub(crate) fn uses_worker(&self) -> bool {
        let allows_claims = true;
        if self.uses_only_worker(allows_claims) {
            return true;
        }
        let changes_existing_owner = self.changes_owner() && !matches!(self, Operation::Create { .. });
        let is_on_worker = |change: &Change| Home::of(change, allows_claims) != Home::Coordinator;
        changes_existing_owner || self.data_changes().iter().any(is_on_worker)
    }

    /// Whether the operation changes nothing on the Citus coordinator.
    pub(crate) fn uses_only_worker(&self, allows_claims: bool) -> bool {
        match self {
            Operation::Change(changes) => changes.iter().all(|change| Home::of(change, allows_claims) == Home::Worker),
            other => matches!(other, Operation::ReadMessageStoreState(_)),
        }
    }

    /// Whether the operation changes which message store an account's name has: it creates, removes or moves one. The
    /// store's number is the `owner` of its messages.
    pub(crate) fn changes_owner(&self) -> bool {
        matches!(
            self,
            Operation::Create { .. }
                | Operation::Replace { .. }
                | Operation::Remove
                | Operation::BeginRemoval
                | Operation::MoveMessages { .. }
                | Operation::BeginRename { .. }
        )
    }

    /// The operation's approximate size in bytes while it is queued.
    pub(crate) fn size_bytes(&self) -> usize {
        let payload_size = |change: &Change| match change {
            Change::Log(entry) => entry.stanza.len(),
            Change::DataPut { value, .. }
            | Change::ItemPut { value, .. }
            | Change::LogReplace { stanza: value, .. } => value.len(),
            Change::RosterPut { item, .. } => item.pending_in.as_ref().map_or(0, |stanza| stanza.len()),
            Change::RosterRemove { .. }
            | Change::LogWait(_)
            | Change::LogSettle { .. }
            | Change::DataRemove { .. }
            | Change::ItemsRemove { .. } => 0,
        };
        match self {
            Operation::Replace { changes, .. } | Operation::Change(changes) => {
                changes.iter().map(|change| size_of::<Change>() + payload_size(change)).sum()
            }
            _ => size_of::<Self>(),
        }
    }

    /// The data changes that follow if the operation has an effect. After a rename or a move, they apply to the new
    /// name.
    pub(crate) fn data_changes(&self) -> &[Change] {
        match self {
            Operation::Change(changes)
            | Operation::Replace { changes, .. }
            | Operation::MoveMessages { changes, .. }
            | Operation::BeginRename { changes, .. } => changes,
            Operation::IncrementGeneration(change) => &change.value_changes,
            _ => &[],
        }
    }
}
