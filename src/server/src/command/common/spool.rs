//! Temporary directories for data that comes from or goes to a stream.
//!
//! A container has no shell to clean up with. A spool is therefore also removed at a signal, and a killed command's by
//! the next command.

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

/// The space that a spool leaves to a server on the same volume, or a tenth of a small volume.
const RESERVED_BYTES: u64 = 128 << 20;
const SPACE_CHECK_INTERVAL: Duration = Duration::from_millis(20);
const LOCK_FILE: &str = "lock";

static DIRECTORIES: Mutex<Vec<PathBuf>> = Mutex::new(Vec::new());
static IS_WATCHED: AtomicBool = AtomicBool::new(false);

/// A private temporary directory.
pub(crate) struct Spool {
    content: PathBuf,
    /// Tells other commands that this spool is in use.
    _lock: File,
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
        // The file gets its name only when it is locked. On a file system without locks, the spool never counts as
        // abandoned.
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
    for entry in parent.read_dir().into_iter().flatten().flatten() {
        let is_spool = entry.file_name().to_string_lossy().starts_with(SPOOL_PREFIX);
        let lock = || File::options().read(true).write(true).open(entry.path().join(LOCK_FILE));
        if is_spool && lock().is_ok_and(|file| file.try_lock().is_ok()) {
            remove(&entry.path());
        }
    }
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
    /// Waits while another thread is in [`exit`], so that the process does not end before the files are removed.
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

fn is_any_volume_full() -> bool {
    let directories = DIRECTORIES.lock();
    let beside_server = directories.iter().filter(|directory| directory.with_file_name(ADMIN_SOCKET_FILE).exists());
    let mut volumes = beside_server.filter_map(|directory| rustix::fs::statvfs(directory).ok());
    volumes.any(|it| it.f_bavail * it.f_frsize < RESERVED_BYTES.min(it.f_blocks * it.f_frsize / 10))
}
