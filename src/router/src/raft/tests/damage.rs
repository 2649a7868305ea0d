//! Tests of disk corruption: a torn write is discarded, and damage to durable data is always detected.
//!
//! No checksum can detect a directory that was rolled back as a whole, or one that was wiped. The node's identity is
//! therefore stored with its log: a node that has lost both is a new node, and is not a voter in any group.

use std::fs;
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use vesta_wire::raft::GroupId;

use super::cluster::panic_on_failure;
use crate::raft::OpenError;
use crate::raft::codec;
use crate::raft::disk::{Change, Disk, Waiter};
use crate::raft::marks;
use crate::raft::types::{Entry, log_id};

const GROUP: GroupId = GroupId(3);
const ENTRY_COUNT: u64 = 20;
const IDENTITY_KEY: &str = "id";

fn entry(index: u64) -> Entry {
    let batch = codec::encode_batch(&[bytes::Bytes::from(format!("command {index}"))]);
    Entry { log_id: log_id(1, index), payload: openraft::EntryPayload::Normal(batch) }
}

/// A cleanly closed directory whose log holds [`ENTRY_COUNT`] durable entries, each in its own batch.
async fn filled_directory() -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let disk = Disk::open(directory.path(), panic_on_failure()).unwrap();
    for index in 0..ENTRY_COUNT {
        disk.for_group(GROUP).write_durably(vec![Change::append(&entry(index))]).await.unwrap();
    }
    disk.stop().await;
    directory
}

/// Like [`filled_directory`], but with an identity, and with data flushed from the journal to tables, as after a long
/// uptime.
async fn flushed_directory() -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let disk = Disk::open(directory.path(), panic_on_failure()).unwrap();
    disk.write_identity(IDENTITY_KEY, b"node 1").await.unwrap();
    for index in 0..ENTRY_COUNT {
        disk.for_group(GROUP).write_durably(vec![Change::append(&entry(index))]).await.unwrap();
        if index == ENTRY_COUNT / 2 {
            disk.flush_memtables().unwrap();
        }
    }
    disk.stop().await;
    directory
}

/// Opens the directory, and returns the number of entries or the error.
async fn count_entries(directory: &Path) -> Result<usize, OpenError> {
    let disk = Disk::open(directory, panic_on_failure())?;
    let found = disk.load(GROUP).map(|found| found.entries.len());
    disk.stop().await;
    found
}

fn journal_path(directory: &Path) -> PathBuf {
    let mut journals = fs::read_dir(directory.join("log")).unwrap().map(|file| file.unwrap().path());
    journals.find(|path| path.extension().is_some_and(|extension| extension == "jnl")).unwrap()
}

/// A copy of the directory with its journal changed.
fn copy_with_changed_journal(directory: &Path, change: impl FnOnce(&mut Vec<u8>)) -> TempDir {
    let copy = tempfile::tempdir().unwrap();
    copy_all(directory, copy.path());
    let mut bytes = marks::trim_preallocated(&fs::read(journal_path(copy.path())).unwrap()).to_vec();
    change(&mut bytes);
    fs::write(journal_path(copy.path()), bytes).unwrap();
    copy
}

fn copy_all(from: &Path, to: &Path) {
    for file in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let target = to.join(file.file_name());
        if file.file_type().unwrap().is_dir() {
            fs::create_dir_all(&target).unwrap();
            copy_all(&file.path(), &target);
        } else {
            fs::copy(file.path(), target).unwrap();
        }
    }
}

/// The relative paths of all files below a directory.
fn files(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for file in fs::read_dir(directory).unwrap().map(Result::unwrap) {
        if file.file_type().unwrap().is_dir() {
            found.extend(files(&file.path()).into_iter().map(|below| Path::new(&file.file_name()).join(below)))
        } else {
            found.push(file.file_name().into())
        }
    }
    found
}

/// The offsets of the integrity marks in a journal. Each batch starts a few bytes before its mark.
fn mark_offsets(bytes: &[u8]) -> Vec<usize> {
    bytes
        .windows(16)
        .enumerate()
        .filter(|(_, window)| window == b"vesta-raft-mark\0")
        .map(|(offset, _)| offset)
        .collect()
}

#[tokio::test]
async fn written_entries_survive_reopening_the_directory() {
    let directory = filled_directory().await;
    assert_eq!(count_entries(directory.path()).await.unwrap(), ENTRY_COUNT as usize);
    assert_eq!(count_entries(directory.path()).await.unwrap(), ENTRY_COUNT as usize);
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn bit_flips_in_durable_batches_never_lose_entries_silently() {
    let directory = filled_directory().await;
    let bytes = fs::read(journal_path(directory.path())).unwrap();
    let last = *mark_offsets(&bytes).last().unwrap();
    let mut refused = 0;
    for offset in (0..last - 64).step_by(61) {
        let copy = copy_with_changed_journal(directory.path(), |bytes| bytes[offset] ^= 1 << (offset % 8));
        match count_entries(copy.path()).await {
            // The flipped bit is in the database's own metadata and has no effect, so all entries must be present.
            Ok(found) => assert_eq!(found, ENTRY_COUNT as usize, "byte {offset}"),
            Err(OpenError::Damaged { .. }) => {
                refused += 1;
                assert!(count_entries(copy.path()).await.is_err(), "byte {offset}: a second start");
            }
            Err(other) => panic!("byte {offset}: {other}"),
        }
    }
    assert!(refused > 0);
}

#[tokio::test]
async fn missing_file_never_loses_entries_silently() {
    let directory = flushed_directory().await;
    let mut refused = 0;
    for file in files(directory.path()) {
        let copy = tempfile::tempdir().unwrap();
        copy_all(directory.path(), copy.path());
        fs::remove_file(copy.path().join(&file)).unwrap();
        let Ok(disk) = Disk::open(copy.path(), panic_on_failure()) else {
            refused += 1;
            continue;
        };
        let identity = disk.read_identity(IDENTITY_KEY).unwrap();
        let log = disk.load(GROUP).unwrap();
        let context = format!("{}: {identity:?}, {} entries", file.display(), log.entries.len());
        match identity {
            Some(_) => assert_eq!(log.entries.len(), ENTRY_COUNT as usize, "{context}"),
            None => assert!(log.entries.is_empty() && log.vote.is_none(), "{context}"),
        }
        disk.stop().await;
    }
    assert!(refused > 0);
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn corrupt_table_files_never_lose_entries_silently() {
    let directory = flushed_directory().await;
    let tables: Vec<_> =
        files(directory.path()).into_iter().filter(|file| file.components().any(is_tables_directory)).collect();
    assert!(!tables.is_empty());
    let mut refused = 0;
    for table in tables {
        let length = fs::read(directory.path().join(&table)).unwrap().len();
        for offset in (0..length).step_by(length / 12 + 1) {
            let copy = tempfile::tempdir().unwrap();
            copy_all(directory.path(), copy.path());
            let mut bytes = fs::read(copy.path().join(&table)).unwrap();
            bytes[offset] ^= 1 << (offset % 8);
            fs::write(copy.path().join(&table), bytes).unwrap();
            match count_entries(copy.path()).await {
                Ok(found) => assert_eq!(found, ENTRY_COUNT as usize, "byte {offset} of {}", table.display()),
                Err(_) => refused += 1,
            }
        }
    }
    assert!(refused > 0);
}

/// Whether a path component is the directory of the tables that the database flushes its journal to.
fn is_tables_directory(part: std::path::Component<'_>) -> bool {
    part.as_os_str() == "tables"
}

#[tokio::test]
async fn zeroed_sector_in_durable_batches_fails_the_open() {
    let directory = filled_directory().await;
    let bytes = fs::read(journal_path(directory.path())).unwrap();
    let middle = mark_offsets(&bytes)[ENTRY_COUNT as usize / 2] / 512 * 512;
    let copy = copy_with_changed_journal(directory.path(), |bytes| bytes[middle..middle + 512].fill(0));
    assert!(matches!(count_entries(copy.path()).await, Err(OpenError::Damaged { .. })));
}

#[tokio::test]
async fn a_damaged_directory_stays_refused() {
    let directory = filled_directory().await;
    let bytes = fs::read(journal_path(directory.path())).unwrap();
    let middle = mark_offsets(&bytes)[ENTRY_COUNT as usize / 2];
    let copy = copy_with_changed_journal(directory.path(), |bytes| bytes[middle + 3] ^= 1);
    for _ in 0..2 {
        assert!(matches!(count_entries(copy.path()).await, Err(OpenError::Damaged { .. })));
    }
}

#[tokio::test]
async fn gap_in_the_log_fails_the_open() {
    let directory = filled_directory().await;
    let disk = Disk::open(directory.path(), panic_on_failure()).unwrap();
    disk.for_group(GROUP).write_durably(vec![Change::remove(7)]).await.unwrap();
    disk.stop().await;
    assert!(matches!(count_entries(directory.path()).await, Err(OpenError::Damaged { .. })));
}

#[tokio::test]
async fn record_missing_from_the_database_fails_the_open() {
    let directory = filled_directory().await;
    {
        let database = fjall::Database::builder(directory.path().join("log")).open().unwrap();
        let log = database.keyspace("log", fjall::KeyspaceCreateOptions::default).unwrap();
        let last = log.last_key_value().unwrap().key().unwrap();
        log.remove(last).unwrap();
    }
    assert!(matches!(count_entries(directory.path()).await, Err(OpenError::Damaged { .. })));
}

#[tokio::test]
async fn torn_tail_that_was_never_durable_is_discarded() {
    let directory = tempfile::tempdir().unwrap();
    let disk = Disk::open(directory.path(), panic_on_failure()).unwrap();
    disk.for_group(GROUP).write_durably(vec![Change::append(&entry(0))]).await.unwrap();
    disk.for_group(GROUP).write_durably(vec![Change::append(&entry(1))]).await.unwrap();
    // Simulate a crash by copying the files without a clean shutdown.
    let crashed = copy_with_changed_journal(directory.path(), |_| {});
    disk.stop().await;
    assert_eq!(count_entries(crashed.path()).await.unwrap(), 2);

    let whole = fs::read(journal_path(crashed.path())).unwrap();
    let last = *mark_offsets(&whole).last().unwrap();
    for end in (last..marks::trim_preallocated(&whole).len()).step_by(3) {
        let torn = copy_with_changed_journal(crashed.path(), |bytes| bytes.truncate(end));
        let found = count_entries(torn.path()).await.unwrap();
        assert!(found == 1 || found == 2, "cut at {end}, {} bytes into the last mark: {found} entries", end - last);
    }
}

#[tokio::test]
async fn groups_do_not_see_each_others_entries() {
    let directory = filled_directory().await;
    let disk = Disk::open(directory.path(), panic_on_failure()).unwrap();
    for other in [GroupId::META, GroupId(GROUP.0 - 1), GroupId(GROUP.0 + 1), GroupId(u32::MAX)] {
        disk.for_group(other).write(vec![Change::append(&entry(0))], Waiter::None).await.unwrap();
    }
    disk.stop().await;
    assert_eq!(count_entries(directory.path()).await.unwrap(), ENTRY_COUNT as usize);
}
