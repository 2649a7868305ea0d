//! Spools: temporary directories for data that a command reads from a stream or writes to one.
//!
//! A container has no shell with which an operator could delete leftover files. A spool is therefore removed in each of
//! these cases:
//!
//! - The command drops the `Spool`.
//! - The command gets SIGTERM or SIGINT. A watchdog thread then removes the spool and ends the process.
//! - The command was killed. The next command that creates a spool in the same place removes the abandoned one.

use std::fs::{File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::signal::unix::{SignalKind, signal};
use vesta_import_export::backup::layout::SPOOL_PREFIX;

use super::Failure;
use crate::compose::ADMIN_SOCKET_FILE;

/// The free space that a spool leaves to a server on the same volume. On a small volume it leaves a tenth instead.
const RESERVED_BYTES: u64 = 128 << 20;
const SPACE_CHECK_INTERVAL: Duration = Duration::from_millis(20);
const LOCK_FILE: &str = "lock";

/// The directories of this process's spools, for `exit` to remove.
static DIRECTORIES: Mutex<Vec<PathBuf>> = Mutex::new(Vec::new());
/// Whether the watchdog thread has been started.
static IS_WATCHED: AtomicBool = AtomicBool::new(false);

/// A private temporary directory.
pub(crate) struct Spool {
    /// The subdirectory for the command's files.
    content: PathBuf,
    /// A locked file, which tells other commands that this spool is in use. The lock ends with the process.
    _lock: File,
    /// Removes the directory when it is dropped.
    _directory: TempDir,
}

impl Spool {
    /// Uses the first writable place. The data directory comes before `/tmp`, which may be missing or count as memory.
    pub(crate) fn new(data: &Path) -> Result<Self, Failure> {
        let chosen = std::env::var_os("TMPDIR").filter(|it| !it.is_empty()).map(PathBuf::from);
        let mut places = chosen.into_iter().chain([data.into(), "/tmp".into(), ".".into()]);
        places.find_map(|place| Self::new_in(&place).ok()).ok_or_else(|| {
            Failure::Usage("there is no writable directory for temporary files; run this where the server's data is, or set TMPDIR".into())
        })
    }

    /// Creates a spool in `parent`, after removing the abandoned spools there.
    pub(crate) fn new_in(parent: &Path) -> io::Result<Self> {
        remove_abandoned(parent);
        if !IS_WATCHED.swap(true, Ordering::Relaxed) {
            start_watchdog()?;
        }
        let mut directories = DIRECTORIES.lock();
        let private = Permissions::from_mode(0o700);
        let directory =
            tempfile::Builder::new().prefix(SPOOL_PREFIX).permissions(private).tempdir_in(parent.canonicalize()?)?;
        directories.push(directory.path().into());
        // Other commands remove a spool whose `LOCK_FILE` is unlocked, so the file gets that name only after it has
        // been locked. On a file system without locks it never gets the name, and the spool never counts as abandoned.
        let lock = tempfile::NamedTempFile::new_in(&directory)?;
        let is_locked = lock.as_file().try_lock().is_ok();
        let lock = if is_locked { lock.persist(directory.path().join(LOCK_FILE))? } else { lock.into_file() };
        let content = directory.path().join("stream");
        std::fs::create_dir(&content)?;
        Ok(Self { content, _lock: lock, _directory: directory })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.content
    }
}

/// Removes the spools of killed commands. Those of other users stay.
pub(crate) fn remove_abandoned(parent: &Path) {
    let Ok(entries) = parent.read_dir() else { return };
    for entry in entries.filter_map(Result::ok) {
        let is_spool = entry.file_name().to_string_lossy().starts_with(SPOOL_PREFIX);
        if is_spool && is_abandoned(&entry.path()) {
            remove(&entry.path());
        }
    }
}

/// Whether a spool has a lock file that this user can open and that no process has locked.
fn is_abandoned(spool: &Path) -> bool {
    let lock_file = File::options().read(true).write(true).open(spool.join(LOCK_FILE));
    lock_file.is_ok_and(|file| file.try_lock().is_ok())
}

fn remove(directory: &Path) {
    // Another thread may still create files. After the rename, their paths lead nowhere.
    let renamed = directory.with_extension("removed");
    match std::fs::rename(directory, &renamed).and_then(|()| std::fs::remove_dir_all(&renamed)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            super::output::print_error_line(format_args!("vesta: cannot remove {}: {error}", directory.display()));
        }
        _ => {}
    }
}

impl Drop for Spool {
    /// Unregisters the spool from `DIRECTORIES`. The `_directory` field then removes the files.
    ///
    /// A thread in `exit` holds the lock of `DIRECTORIES` until the process ends. This thread then blocks here, so it
    /// cannot end the process while `exit` is still removing files.
    fn drop(&mut self) {
        DIRECTORIES.lock().retain(|directory| !self.content.starts_with(directory));
    }
}

/// Removes this process's spools, and ends it.
pub(crate) fn exit(code: i32) -> ! {
    let directories = DIRECTORIES.lock();
    directories.iter().for_each(|directory| remove(directory));
    std::process::exit(code)
}

/// Starts a thread that ends the process at a signal, or before a spool fills a server's volume.
fn start_watchdog() -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let context = runtime.enter();
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    drop(context);
    let watch = async move {
        let reason = tokio::select! {
            _ = terminate.recv() => "terminated",
            _ = interrupt.recv() => "interrupted",
            () = wait_for_full_volume() => "temporary files would fill the server's volume; enlarge it, or set TMPDIR to another",
        };
        super::output::print_error_line(format_args!("vesta: {reason}"));
    };
    let run = move || {
        runtime.block_on(watch);
        exit(1);
    };
    std::thread::Builder::new().spawn::<_, ()>(run).map(drop)
}

async fn wait_for_full_volume() {
    while !is_any_volume_full() {
        tokio::time::sleep(SPACE_CHECK_INTERVAL).await;
    }
}

/// Whether a spool shares a nearly full volume with a server. An admin socket next to the spool indicates a server.
fn is_any_volume_full() -> bool {
    let directories = DIRECTORIES.lock();
    let beside_server = directories.iter().filter(|directory| directory.with_file_name(ADMIN_SOCKET_FILE).exists());
    let mut volumes = beside_server.filter_map(|directory| rustix::fs::statvfs(directory).ok());
    volumes.any(|volume| {
        let block_bytes = volume.f_frsize;
        let free_bytes = volume.f_bavail * block_bytes;
        let total_bytes = volume.f_blocks * block_bytes;
        free_bytes < RESERVED_BYTES.min(total_bytes / 10)
    })
}
