//! Tests when snapshots are taken, which one is kept, and how the entries that they cover are deleted.

use std::sync::{Arc, Barrier};

use bytes::Bytes;
use futures_util::stream;
use openraft::storage::{RaftLogStorage, RaftLogStorageExt, RaftStateMachine};
use openraft::{EntryPayload, RaftSnapshotBuilder};
use vesta_engine::service::RecordChange;
use vesta_engine::session::AvailablePresence;
use vesta_engine::{SessionChange, SessionKey, Timestamp};
use vesta_wire::raft::GroupId;
use vesta_wire::{ManagerName, StreamId};
use vesta_xmpp::{BareJid, Envelope, FullJid, PresenceType, StanzaType};

use super::cluster::{RecordingMachine, panic_on_failure};
use crate::raft::disk::Disk;
use crate::raft::log::LogStore;
use crate::raft::machine::{Replica, StateMachine};
use crate::raft::types::{Entry, SnapshotMeta, log_id};
use crate::raft::{Machine, RaftSettings, RestoreError, SnapshotEncoder, codec};
use crate::shard::state::{Command, ShardMachine};

const GROUP: GroupId = GroupId(7);

async fn install(machine: &mut StateMachine<RecordingMachine>, index: u64) {
    let meta = SnapshotMeta { last_log_id: Some(log_id(1, index)), last_membership: Default::default() };
    machine.install_snapshot(&meta, RecordingMachine::default().snapshot()).await.unwrap();
}

/// The snapshot at index 5 is built during or after the installation of the one at index 9.
async fn race_build_against_install(machine: &mut StateMachine<RecordingMachine>, is_concurrent: bool) {
    install(machine, 5).await;
    let mut builder = machine.get_snapshot_builder().await;
    if is_concurrent {
        tokio::join!(install(machine, 9), builder.build_snapshot()).1.unwrap();
    } else {
        install(machine, 9).await;
        builder.build_snapshot().await.unwrap();
    }
    assert_eq!(machine.get_current_snapshot().await.unwrap().unwrap().meta.last_log_id, Some(log_id(1, 9)));
}

#[tokio::test]
async fn an_older_snapshot_never_replaces_a_newer_one() {
    for is_concurrent in [false, true] {
        let replica = || Arc::new(Replica::new(RecordingMachine::default()));
        race_build_against_install(&mut StateMachine::in_memory(replica(), &Default::default()), is_concurrent).await;

        let directory = tempfile::tempdir().unwrap();
        let disk = Disk::open(directory.path(), panic_on_failure()).unwrap();
        race_build_against_install(
            &mut StateMachine::on_disk(replica(), disk.for_group(GROUP), None, &Default::default()),
            is_concurrent,
        )
        .await;
        assert_eq!(disk.load(GROUP).unwrap().snapshot.unwrap().meta.last_log_id, Some(log_id(1, 9)));
    }
}

fn bind(number: u64) -> Command {
    Command::Bind {
        sessions_max: None,
        jid: FullJid::from_prepared(&format!("user-{number}@example.com/phone")).unwrap(),
        manager: ManagerName { name: "cm-1".into(), incarnation: 1 },
        stream: StreamId(number),
        bound_at: Timestamp(1),
        session_number_floor: 0,
        login_data: Bytes::from_static(&[b'x'; 400]),
    }
}

fn presence_change(number: u64) -> Command {
    let stanza = Arc::new(Envelope::new(StanzaType::Presence(PresenceType::Available)));
    let change = SessionChange::Presence(Some(AvailablePresence { priority: 0, stanza, since: Timestamp(1) }));
    Command::Change { key: SessionKey { number, epoch: 1 }, change }
}

/// The snapshot bytes per presence change in a shard whose sessions take about 500 bytes each.
async fn snapshot_bytes_per_change(sessions: u64) -> u64 {
    let mut shard = ShardMachine::default();
    for number in 1..=sessions {
        shard.0.apply(bind(number));
        shard.0.apply(presence_change(number));
    }
    let mut machine = StateMachine::in_memory(Arc::new(Replica::new(shard)), &Default::default());
    machine.try_create_snapshot_builder(false).await.unwrap().build_snapshot().await.unwrap();
    let payload = EntryPayload::Normal(codec::encode_batch(&[presence_change(1).encode()]));
    for index in 1..=10 * sessions {
        let entry = Entry { log_id: log_id(1, index), payload: payload.clone() };
        machine.apply(stream::iter([Ok((entry, None))])).await.unwrap();
        if index.is_multiple_of(RaftSettings::default().entries_between_snapshots)
            && let Some(mut builder) = machine.try_create_snapshot_builder(false).await
        {
            return builder.build_snapshot().await.unwrap().snapshot.len() as u64 / index;
        }
    }
    panic!("the log has outgrown the state of {sessions} sessions");
}

#[tokio::test]
async fn snapshot_bytes_per_presence_change_do_not_grow_with_the_sessions() {
    let small = snapshot_bytes_per_change(400).await;
    let large = snapshot_bytes_per_change(4_000).await;
    assert!(large <= 2 * small, "{small} and {large} bytes");
}

#[test]
fn captured_state_ignores_later_and_uncommitted_changes() {
    let key = SessionKey { number: 1, epoch: 1 };
    let set_occupant = |value: &'static [u8]| Command::ChangeRecords {
        entity: BareJid::parse("garden@rooms.example.com").unwrap(),
        changes: vec![RecordChange { name: "romeo".into(), value: Some(Bytes::from_static(value)) }],
    };
    let mut shard = ShardMachine::default();
    shard.0.apply(bind(1));
    shard.0.apply(bind(2));
    shard.0.apply(set_occupant(b"visitor"));
    let expected = shard.snapshot();
    let Command::Change { change, .. } = presence_change(1) else { unreachable!() };
    shard.0.apply_uncommitted(key, change).unwrap();

    let encoder = shard.capture();
    for command in [presence_change(2), Command::End { key }, bind(3), set_occupant(b"moderator")] {
        shard.0.apply(command);
    }
    assert_eq!(encoder(), expected);
    assert_ne!(shard.snapshot(), expected);
}

/// A machine whose snapshot is encoded only once the test allows it.
struct SlowMachine(Arc<Barrier>);

impl Machine for SlowMachine {
    fn apply(&mut self, _index: u64, _command: &[u8]) -> Bytes {
        Bytes::new()
    }
    fn snapshot(&self) -> Bytes {
        unreachable!("only a captured state is encoded")
    }
    fn capture(&self) -> SnapshotEncoder {
        let barrier = self.0.clone();
        Box::new(move || {
            barrier.wait();
            Bytes::from_static(b"state")
        })
    }
    fn restore(&mut self, _state: &[u8]) -> Result<(), RestoreError> {
        Ok(())
    }
}

#[tokio::test]
async fn entries_are_applied_on_the_only_thread_while_a_snapshot_is_encoded() {
    let barrier = Arc::new(Barrier::new(2));
    let replica = Arc::new(Replica::new(SlowMachine(barrier.clone())));
    let mut machine = StateMachine::in_memory(replica.clone(), &RaftSettings::default());
    let mut builder = machine.get_snapshot_builder().await;
    let applying = async {
        let entry = Entry { log_id: log_id(1, 1), payload: EntryPayload::Blank };
        machine.apply(stream::iter([Ok((entry, None))])).await.unwrap();
        barrier.wait();
    };
    let (snapshot, ()) = tokio::join!(biased; builder.build_snapshot(), applying);
    assert_eq!(snapshot.unwrap().meta.last_log_id, None);
    assert_eq!(*replica.watch_applied_index().borrow(), Some(1));
}

#[tokio::test]
async fn long_log_is_deleted_in_steps_and_never_has_a_gap_on_disk() {
    let directory = tempfile::tempdir().unwrap();
    let disk = Disk::open(directory.path(), panic_on_failure()).unwrap();
    let mut log = LogStore::on_disk(disk.for_group(GROUP), Default::default());
    let blank = |index| Entry { log_id: log_id(1, index), payload: EntryPayload::Blank };
    let first_stored = || disk.load(GROUP).unwrap().entries.into_keys().next();
    log.blocking_append((0..5_000).map(blank)).await.unwrap();
    log.purge(log_id(1, 2_499)).await.unwrap();
    log.blocking_append([blank(5_000)]).await.unwrap();
    assert!(first_stored() > Some(0) && first_stored() < Some(2_500));
    log.blocking_append((5_001..5_100).map(blank)).await.unwrap();
    assert_eq!(first_stored(), Some(2_500));

    // A snapshot from the leader arrives while deletions are pending.
    log.purge(log_id(1, 5_000)).await.unwrap();
    log.purge(log_id(1, 9_000)).await.unwrap();
    log.blocking_append([blank(9_001)]).await.unwrap();
    assert_eq!(first_stored(), Some(9_001));
}
