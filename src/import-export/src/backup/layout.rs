//! The names in a data directory, and which of them a backup holds.

use std::io::ErrorKind;
use std::path::Path;

use walkdir::{DirEntry, WalkDir};

use super::{BackupError, Result, read_error};

/// The SQLite database.
pub const DATABASE: &str = "vesta.db";
/// The default directory of uploaded files. A backup always has them here.
pub const UPLOADS: &str = "files";
/// A backup's list of files.
pub const MANIFEST: &str = "manifest.json";
/// The configuration that a server has recorded.
pub const RECORDED_CONFIGURATION: &str = "recorded-configuration.toml";
/// A backup's configuration, which names no database and no file storage.
pub const BACKUP_CONFIGURATION: &str = "backup-configuration.toml";
/// Begins the name of a directory with a running command's temporary files.
pub const SPOOL_PREFIX: &str = ".vesta-spool-";
pub(super) const WRITE_AHEAD_LOG: &str = "vesta.db-wal";
/// The files that SQLite keeps beside the database.
pub(super) const JOURNALS: [&str; 3] = [WRITE_AHEAD_LOG, "vesta.db-shm", "vesta.db-journal"];
pub(super) const ADMIN_SOCKET: &str = "administration.sock";
pub(super) const CERTIFICATES: &str = "certificates";
pub(super) const LAST_BACKUP: &str = "last-backup";
pub(super) const LOST_AND_FOUND: &str = "lost+found";
pub(super) const PARTIAL_BACKUP_PREFIX: &str = "partial-backup-";
pub(super) const PARTIAL_RESTORE: &str = "partial-restore";
pub(super) const REPLACED_PREFIX: &str = "before-restore-";

/// Entries that are written in another way, or that describe only the running process.
const NOT_COPIED: [&str; 7] =
    [DATABASE, MANIFEST, RECORDED_CONFIGURATION, BACKUP_CONFIGURATION, LAST_BACKUP, "raft", "kerberos-replay-cache"];

/// The name in the file storage of a backup's file, if that is an upload.
pub(super) fn object_name(name: &str) -> Option<&str> {
    name.strip_prefix(UPLOADS)?.strip_prefix('/')
}

/// The name of a backup in a repository, as a format of its time in UTC.
pub(super) const STORED_BACKUP_FORMAT: &str = "vesta-%Y%m%dT%H%M%SZ.tar.gz";

pub(super) fn is_stored_backup(name: &str) -> bool {
    chrono::NaiveDateTime::parse_from_str(name, STORED_BACKUP_FORMAT).is_ok()
}

/// Whether a backup copies this file as it is, or descends into this directory.
fn is_copied(entry: &DirEntry, skipped_directories: &[&Path]) -> bool {
    let name = &*entry.file_name().to_string_lossy();
    let is_top_level = entry.depth() == 1;
    if is_top_level && (NOT_COPIED.contains(&name) || JOURNALS.contains(&name)) {
        return false;
    }
    if is_stored_backup(name) {
        return false;
    }
    let is_root = entry.depth() == 0;
    if is_root || !entry.file_type().is_dir() {
        return true;
    }
    let is_scratch = [LOST_AND_FOUND, PARTIAL_BACKUP_PREFIX, PARTIAL_RESTORE, REPLACED_PREFIX, SPOOL_PREFIX]
        .iter()
        .any(|it| name.starts_with(it));
    let is_other_backup = entry.path().join(DATABASE).exists();
    !is_scratch && !is_other_backup && !skipped_directories.iter().any(|it| is_same_file(it, entry.path()))
}

pub(super) fn is_same_file(first: &Path, second: &Path) -> bool {
    matches!((first.canonicalize(), second.canonicalize()), (Ok(first), Ok(second)) if first == second)
}

/// The relative names of the files below `root` that are copied as they are. Follows symbolic links, and skips what
/// vanishes meanwhile.
pub(super) fn list_files(root: &Path, skipped_directories: &[&Path]) -> Vec<Result<String>> {
    let relative_name = |path: &Path| {
        let name = path.strip_prefix(root).ok().and_then(Path::to_str);
        name.map(str::to_owned).ok_or("its name is not UTF-8; rename it").map_err(read_error(path))
    };
    let entries =
        WalkDir::new(root).follow_links(true).into_iter().filter_entry(|it| is_copied(it, skipped_directories));
    let mut names = Vec::new();
    for entry in entries {
        match entry {
            Ok(entry) if entry.file_type().is_file() => names.push(relative_name(entry.path())),
            Ok(_) => {}
            Err(error) if error.io_error().is_some_and(|it| it.kind() == ErrorKind::NotFound) => {}
            Err(error) => names.push(Err(BackupError::Read(format!("all of {}: {error}", root.display())))),
        }
    }
    names
}
