//! Runs openraft's own tests of a log store and a state machine, on the in-memory and the on-disk store.

use std::sync::Arc;

use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use tempfile::TempDir;
use vesta_wire::raft::GroupId;

use super::cluster::{RecordingMachine, panic_on_failure};
use crate::raft::disk::Disk;
use crate::raft::log::LogStore;
use crate::raft::machine::{Replica, StateMachine};
use crate::raft::types::Types;

type BuildResult<G> = Result<(G, LogStore, StateMachine<RecordingMachine>), StorageError<Types>>;

struct InMemoryStoreBuilder;

impl StoreBuilder<Types, LogStore, StateMachine<RecordingMachine>> for InMemoryStoreBuilder {
    async fn build(&self) -> BuildResult<()> {
        let replica = Arc::new(Replica::new(RecordingMachine::default()));
        Ok(((), LogStore::in_memory(), StateMachine::in_memory(replica, &Default::default())))
    }
}

struct OnDiskStoreBuilder;

impl StoreBuilder<Types, LogStore, StateMachine<RecordingMachine>, (Disk, TempDir)> for OnDiskStoreBuilder {
    async fn build(&self) -> BuildResult<(Disk, TempDir)> {
        let directory = tempfile::tempdir().unwrap();
        let disk = Disk::open(directory.path(), panic_on_failure()).unwrap();
        let group = GroupId(7);
        let found = disk.load(group).unwrap();
        let replica = Arc::new(Replica::new(RecordingMachine::default()));
        let log = LogStore::on_disk(disk.for_group(group), found);
        let machine = StateMachine::on_disk(replica, disk.for_group(group), None, &Default::default());
        Ok(((disk, directory), log, machine))
    }
}

#[tokio::test]
async fn in_memory_store_passes_the_openraft_test_suite() {
    Suite::test_all(InMemoryStoreBuilder).await.unwrap();
}

#[tokio::test]
async fn on_disk_store_passes_the_openraft_test_suite() {
    Suite::test_all(OnDiskStoreBuilder).await.unwrap();
}
