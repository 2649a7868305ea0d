//! A group's replicated state machine, and its adapter for openraft.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend};
use parking_lot::RwLock;
use tokio::sync::watch;

use super::codec;
use super::disk::GroupDisk;
use super::log::size_of_payload;
use super::settings::RaftSettings;
use super::snapshots::{SnapshotBuilder, SnapshotEncoder, SnapshotStore};
use super::types::{CommandBatch, Entry, LogId, Snapshot, SnapshotMeta, StoredMembership, Types};
use crate::metrics::raft::RAFT_METRICS;

/// A snapshot is due when the log has grown by this multiple of the previous snapshot's size. So a command's share of
/// the snapshots does not grow with the state, and the log's memory stays in proportion to the state's.
const LOG_BYTES_PER_SNAPSHOT_BYTE: usize = 2;
/// Roughly the memory that a log entry takes besides its commands.
const ENTRY_OVERHEAD_BYTES: usize = 200;

/// The deterministic state of a group. The same commands in the same order give the same state and replies on every
/// replica, in every release that may take part. A machine must not use clocks, randomness or I/O. It chooses its own
/// encoding of commands, replies and snapshots.
pub trait Machine: Send + Sync + 'static {
    /// The most commands that one log entry may carry. All commands of an entry see the same `index`, so a machine that
    /// uses indexes as unique ids sets this to 1.
    const COMMANDS_PER_ENTRY: usize = 1024;

    /// Applies a committed command and returns the reply for its proposer. `index` is the entry's log index and only
    /// grows. An invalid command must produce an error reply, not a panic.
    fn apply(&mut self, index: u64, command: &[u8]) -> Bytes;

    /// Encodes the whole state.
    fn snapshot(&self) -> Bytes;

    /// Returns a function that yields the current [`Machine::snapshot`]. The group waits for this call, but not for the
    /// function, so a machine with a large state only takes a cheap copy here.
    fn capture(&self) -> SnapshotEncoder {
        let snapshot = self.snapshot();
        Box::new(move || snapshot)
    }

    /// Replaces the state with the output of [`Machine::snapshot`] from this or another replica. After an error the
    /// state is unspecified and the replica stops.
    fn restore(&mut self, state: &[u8]) -> Result<(), RestoreError>;
}

/// A snapshot can't be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the snapshot can't be read: {0}")]
pub struct RestoreError(pub String);

/// The machine and its applied index, shared by openraft's worker and the readers.
pub(crate) struct Replica<M> {
    state: RwLock<State<M>>,
    applied_index: watch::Sender<Option<u64>>,
}

struct State<M> {
    machine: M,
    last_applied: Option<LogId>,
    /// The term of the previous leader, as [`Replica::previous_term`] returns it.
    previous_term: Option<u64>,
    membership: StoredMembership,
    /// The number of commands applied without a log entry ([`Replica::apply_standalone`]).
    standalone_command_count: u64,
}

impl<M: Machine> Replica<M> {
    pub(crate) fn new(machine: M) -> Self {
        let membership = StoredMembership::default();
        let state = State { machine, last_applied: None, previous_term: None, membership, standalone_command_count: 0 };
        Replica { state: RwLock::new(state), applied_index: watch::Sender::new(None) }
    }

    /// Reads the state under its read lock.
    pub(crate) fn read<R>(&self, reader: impl FnOnce(&M) -> R) -> R {
        reader(&self.state.read().machine)
    }

    pub(crate) fn update_locally<R>(&self, update: impl FnOnce(&mut M) -> R) -> R {
        update(&mut self.state.write().machine)
    }

    /// Watches the index of the last applied entry.
    pub(crate) fn watch_applied_index(&self) -> watch::Receiver<Option<u64>> {
        self.applied_index.subscribe()
    }

    /// The second-newest term that has an applied entry. `None` if it is unknown because the state came from a
    /// snapshot.
    pub(crate) fn previous_term(&self) -> Option<u64> {
        self.state.read().previous_term
    }

    /// Applies a log entry, and returns one reply for each of its commands.
    fn apply(&self, entry: Entry) -> Result<Vec<Bytes>, codec::DecodeError> {
        let mut state = self.state.write();
        let last_term = state.last_applied.map(|last| last.committed_leader_id().term);
        if last_term != Some(entry.log_id.committed_leader_id().term) {
            state.previous_term = last_term;
        }
        state.last_applied = Some(entry.log_id);
        let index = state.last_applied_index();
        let replies = match entry.payload {
            EntryPayload::Blank => Vec::new(),
            EntryPayload::Normal(batch) => state.apply_batch(index, &batch)?,
            EntryPayload::Membership(membership) => {
                state.membership = StoredMembership::new(Some(entry.log_id), membership);
                Vec::new()
            }
        };
        drop(state);
        self.applied_index.send_replace(Some(index));
        Ok(replies)
    }

    /// Applies a command without a Raft log entry, in a group that has no other member and no durable log.
    pub(crate) fn apply_standalone(&self, command: &[u8]) -> Bytes {
        let mut state = self.state.write();
        state.standalone_command_count += 1;
        let index = state.last_applied_index();
        let reply = state.machine.apply(index, command);
        drop(state);
        self.applied_index.send_replace(Some(index));
        reply
    }

    fn restore(&self, meta: &SnapshotMeta, bytes: &[u8]) -> Result<(), RestoreError> {
        let mut state = self.state.write();
        state.machine.restore(bytes)?;
        state.last_applied = meta.last_log_id;
        state.previous_term = None;
        state.membership = meta.last_membership.clone();
        drop(state);
        self.applied_index.send_replace(meta.last_log_id.map(|last| last.index()));
        Ok(())
    }

    /// Captures the state, with its last log id and membership.
    fn capture(&self) -> (SnapshotMeta, SnapshotEncoder) {
        let state = self.state.read();
        let meta = SnapshotMeta { last_log_id: state.last_applied, last_membership: state.membership.clone() };
        (meta, state.machine.capture())
    }
}

impl<M: Machine> State<M> {
    /// The index of the last applied command. A standalone command has no log entry, so each one counts as a further
    /// index. The index that the machine sees thus keeps growing.
    fn last_applied_index(&self) -> u64 {
        self.last_applied.map_or(0, |last| last.index()) + self.standalone_command_count
    }

    fn apply_batch(&mut self, index: u64, batch: &CommandBatch) -> Result<Vec<Bytes>, codec::DecodeError> {
        let commands = codec::decode_batch(batch)?;
        let mut replies = Vec::with_capacity(commands.len());
        for command in &commands {
            replies.push(self.machine.apply(index, command));
        }
        Ok(replies)
    }
}

/// Adapts a [`Replica`] to openraft: applies entries, and keeps the newest snapshot.
pub(crate) struct StateMachine<M> {
    replica: Arc<Replica<M>>,
    snapshots: SnapshotStore,
    /// How much the log has grown since the last snapshot.
    log_bytes: usize,
}

impl<M: Machine> StateMachine<M> {
    /// A state machine that keeps its snapshots in memory only.
    pub(crate) fn in_memory(replica: Arc<Replica<M>>, settings: &RaftSettings) -> Self {
        StateMachine { replica, snapshots: SnapshotStore::new(None, None, settings), log_bytes: 0 }
    }

    /// A state machine that keeps its snapshots on disk. openraft installs `stored`, the snapshot found there, before
    /// it applies later entries.
    pub(crate) fn on_disk(
        replica: Arc<Replica<M>>,
        disk: GroupDisk,
        stored: Option<Snapshot>,
        settings: &RaftSettings,
    ) -> Self {
        StateMachine { replica, snapshots: SnapshotStore::new(Some(disk), stored, settings), log_bytes: 0 }
    }
}

impl<M: Machine> RaftStateMachine<Types> for StateMachine<M> {
    type SnapshotData = Bytes;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let state = self.replica.state.read();
        Ok((state.last_applied, state.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<Types>, io::Error>> + Unpin + OptionalSend,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            self.log_bytes += ENTRY_OVERHEAD_BYTES + size_of_payload(&entry);
            let replies = self.replica.apply(entry).map_err(io::Error::other)?;
            if let Some(responder) = responder {
                responder.send(replies);
            }
        }
        Ok(())
    }

    /// After a refusal, openraft asks again when [`super::RaftSettings::entries_between_snapshots`] more entries are
    /// committed.
    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SnapshotBuilder> {
        let snapshot_bytes = self.snapshots.current().map_or(0, |current| current.snapshot.len());
        let is_due = self.log_bytes >= LOG_BYTES_PER_SNAPSHOT_BYTE * snapshot_bytes;
        if force || is_due { Some(self.get_snapshot_builder().await) } else { None }
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        let started = tokio::time::Instant::now();
        let (meta, encoder) = self.replica.capture();
        RAFT_METRICS.snapshot_duration.observe(started.elapsed());
        self.log_bytes = 0;
        SnapshotBuilder::new(meta, encoder, self.snapshots.clone())
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: Bytes) -> Result<(), io::Error> {
        self.replica.restore(meta, &snapshot).map_err(io::Error::other)?;
        self.log_bytes = 0;
        self.snapshots.save(meta.clone(), Box::new(move || snapshot)).await.map(drop)
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        Ok(self.snapshots.current())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::log_id;
    use crate::shard::state::ShardMachine;

    #[test]
    fn the_previous_term_skips_elections_that_nobody_won() {
        let replica = Replica::new(ShardMachine::default());
        for (index, (term, previous)) in (1..).zip([(3, None), (3, None), (5, Some(3)), (5, Some(3)), (6, Some(5))]) {
            replica.apply(Entry { log_id: log_id(term, index), payload: EntryPayload::Blank }).expect("applied");
            assert_eq!(replica.previous_term(), previous);
        }
    }
}
