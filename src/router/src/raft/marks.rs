//! Integrity marks in the journal, which distinguish lost or changed data from a torn tail.
//!
//! Each batch starts with a mark: its number, the number of the last batch that was durable when it was written, and a
//! digest of all stored data including this batch. Start-up checks two conditions:
//!
//! - The digest of the readable data equals the digest in the newest readable mark, so no record has changed, vanished
//!   or reappeared.
//! - No mark in the journal's files reports a later batch as durable. A crash may lose only the batches after the last
//!   sync. If more are missing, recovery stopped at damage and dropped durable batches.
//!
//! If either check fails, the directory is refused. If the second fails, a file in the directory also records the
//! damage, because the database has truncated its journal there and would look intact at the next start.

use std::io;
use std::path::Path;

use super::codec;
use super::failure::OpenError;

/// The database key of the newest integrity mark.
pub(crate) const INTEGRITY_MARK_KEY: &[u8] = b"mark";

/// The database's path within the directory.
pub(crate) const DATABASE_DIRECTORY: &str = "log";

/// A batch's integrity mark. The default is the mark of an empty directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct IntegrityMark {
    /// The batch's number, from 1.
    pub(crate) batch_number: u64,
    /// The last batch that was durable when this one was written; 0 for none.
    pub(crate) last_durable_batch: u64,
    /// Digest of all records in the database once this batch is written: the XOR of their [`fingerprint`]s.
    pub(crate) digest: u64,
}

/// A record's contribution to the digest. The same XOR adds it and removes it.
pub(crate) fn fingerprint(keyspace_id: u8, key: &[u8], record: &[u8]) -> u64 {
    // A record ends with its own checksum, which stands in for the whole record.
    let own_checksum = record.last_chunk::<8>().map_or(record, |checksum| &checksum[..]);
    codec::checksum(&[&[keyspace_id], key, own_checksum].concat())
}

/// Encodes a mark for the journal: a magic string to search for, the three numbers, and a checksum.
pub(crate) fn encode(mark: IntegrityMark) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    for number in [mark.batch_number, mark.last_durable_batch, mark.digest] {
        bytes.extend(number.to_le_bytes());
    }
    let sum = codec::checksum(&bytes);
    bytes.extend(sum.to_le_bytes());
    bytes
}

/// Decodes a mark written by [`encode`]. Returns `None` if the bytes are not a valid mark.
pub(crate) fn decode(bytes: &[u8]) -> Option<IntegrityMark> {
    let bytes = bytes.strip_prefix(MAGIC)?.get(..ENCODED_MARK_BYTES - MAGIC.len())?;
    let ([batch_number, last_durable_batch, digest, _checksum], _) = bytes.as_chunks::<8>() else { return None };
    let mark = IntegrityMark {
        batch_number: u64::from_le_bytes(*batch_number),
        last_durable_batch: u64::from_le_bytes(*last_durable_batch),
        digest: u64::from_le_bytes(*digest),
    };
    // Encoding the mark again verifies its checksum.
    encode(mark).ends_with(bytes).then_some(mark)
}

/// The last durable batch according to the journal's files. Zero for an empty directory.
pub(crate) fn last_durable_batch(directory: &Path) -> io::Result<u64> {
    let database = directory.join(DATABASE_DIRECTORY);
    if !database.exists() {
        return Ok(0);
    }
    let mut durable = 0;
    for file in std::fs::read_dir(database)? {
        let path = file?.path();
        if path.extension().is_some_and(|extension| extension == "jnl") {
            durable = durable.max(highest_durable_batch(&std::fs::read(path)?));
        }
    }
    Ok(durable)
}

/// Searches a journal file's raw bytes for marks. Returns the highest batch that any of them reports as durable, or 0.
fn highest_durable_batch(journal: &[u8]) -> u64 {
    let candidates = trim_preallocated(journal).windows(ENCODED_MARK_BYTES).filter(|window| window.starts_with(MAGIC));
    candidates.filter_map(decode).map(|mark| mark.last_durable_batch).max().unwrap_or(0)
}

/// Strips the zeros with which the database preallocates its journal files.
pub(crate) fn trim_preallocated(mut journal: &[u8]) -> &[u8] {
    while let Some((rest, block)) = journal.split_last_chunk::<4096>()
        && *block == [0; 4096]
    {
        journal = rest;
    }
    journal
}

/// Fails if the directory was found damaged before.
pub(crate) fn refuse_if_damaged(directory: &Path) -> Result<(), OpenError> {
    match std::fs::read_to_string(directory.join(DAMAGED_FILE)) {
        Ok(reason) => Err(OpenError::Damaged { directory: directory.display().to_string(), reason }),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(OpenError::Io { directory: directory.display().to_string(), reason: error.to_string() }),
    }
}

/// Marks the directory as damaged, so that every later start refuses it.
pub(crate) fn mark_damaged(directory: &Path, reason: &str) {
    // This start is refused even if the file can't be written.
    if let Err(error) = std::fs::write(directory.join(DAMAGED_FILE), reason) {
        tracing::error!(%error, "cannot mark the Raft log as damaged; delete its directory before restarting this router");
    }
}

const DAMAGED_FILE: &str = "DAMAGED";
const MAGIC: &[u8; 16] = b"vesta-raft-mark\0";
const ENCODED_MARK_BYTES: usize = MAGIC.len() + 4 * 8;

#[cfg(test)]
mod tests {
    use super::*;

    fn mark(batch_number: u64, last_durable_batch: u64) -> IntegrityMark {
        IntegrityMark { batch_number, last_durable_batch, digest: batch_number * 77 }
    }

    #[test]
    fn highest_integrity_mark_is_found_in_raw_journal_bytes() {
        let journal =
            [&[7; 100][..], &encode(mark(3, 2)), b"vesta-raft-", &encode(mark(4, 3)), &encode(mark(5, 3)), &[0; 9000]];
        assert_eq!(highest_durable_batch(&journal.concat()), 3);
        assert_eq!(highest_durable_batch(&[]), 0);
    }

    #[test]
    fn corrupt_integrity_mark_does_not_decode() {
        let bytes = encode(mark(9, 8));
        assert_eq!(decode(&bytes), Some(mark(9, 8)));
        for bit in 0..bytes.len() * 8 {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(decode(&damaged), None, "bit {bit}");
        }
        assert_eq!(decode(&bytes[..ENCODED_MARK_BYTES - 1]), None);
    }

    #[test]
    fn fingerprint_depends_on_keyspace_key_and_content() {
        let digests = [fingerprint(0, b"key", b"content1"), fingerprint(1, b"key", b"content1")];
        assert_ne!(digests[0], digests[1]);
        assert_ne!(digests[0], fingerprint(0, b"kez", b"content1"));
        assert_ne!(digests[0], fingerprint(0, b"key", b"content2"));
    }
}
