//! Tests the race between building a snapshot and installing a newer one.

use std::sync::Arc;

use openraft::RaftSnapshotBuilder;
use openraft::storage::RaftStateMachine;
use vesta_wire::raft::GroupId;

use super::cluster::{RecordingMachine, panic_on_failure};
use crate::raft::Machine;
use crate::raft::disk::Disk;
use crate::raft::machine::{Replica, StateMachine};
use crate::raft::types::{SnapshotMeta, log_id};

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
        race_build_against_install(&mut StateMachine::in_memory(replica()), is_concurrent).await;

        let directory = tempfile::tempdir().unwrap();
        let disk = Disk::open(directory.path(), panic_on_failure()).unwrap();
        race_build_against_install(&mut StateMachine::on_disk(replica(), disk.for_group(GROUP), None), is_concurrent)
            .await;
        assert_eq!(disk.load(GROUP).unwrap().snapshot.unwrap().meta.last_log_id, Some(log_id(1, 9)));
    }
}
