//! Tells backups which objects the file storage must hold.

use vesta_engine::Timestamp;

use super::SUBDOMAIN;
use super::records::{FILE_KEY_PREFIX, FileRecord};

/// A file that clients can download.
pub struct StoredFile {
    /// The parts of the object's name: host, owner and id.
    pub object_path: [String; 3],
    /// The file's size.
    pub size_bytes: u64,
}

impl StoredFile {
    /// The prefix of the data keys that hold files' records.
    pub const KEY_PREFIX: &str = FILE_KEY_PREFIX;

    /// Reads a record of `entity`. `None` for an unused slot, an expired file, and other data.
    pub fn from_record(entity: &str, value: &[u8], now: Timestamp) -> Option<Self> {
        let (owner, service) = entity.split_once('@')?;
        let host = service.strip_prefix(SUBDOMAIN)?.strip_prefix('.')?;
        let now_seconds = now.0 / 1000;
        let record = FileRecord::parse(value).ok().filter(|it| it.is_stored && it.expires_at > now_seconds)?;
        Some(Self { object_path: [host.into(), owner.into(), record.id], size_bytes: record.size_bytes })
    }
}
