//! Writes files durably, and gives them to the server's user when root runs the command.

use std::fs::{DirBuilder, File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::Path;

use tempfile::NamedTempFile;

pub(super) const PRIVATE_FILE: u32 = 0o600;
pub(super) const PRIVATE_DIRECTORY: u32 = 0o700;
/// Leaves a directory's permissions to the umask.
pub(super) const DEFAULT_DIRECTORY: u32 = 0o777;
/// The bits of a mode without the file type, setuid, setgid and sticky bits.
const PERMISSION_BITS: u32 = 0o777;

/// The user and group that new files are given to. By default, they stay with the current user.
#[derive(Clone, Copy, Default)]
pub(super) struct Owner(Option<(u32, u32)>);

impl Owner {
    /// For root, the owner of the first of `paths` that belongs to another user.
    pub(super) fn of(paths: &[&Path]) -> Self {
        let metadata = paths.iter().filter_map(|path| path.metadata().ok()).find(|it| it.uid() != 0);
        if !rustix::process::geteuid().is_root() {
            return Self(None);
        }
        Self(metadata.map(|it| (it.uid(), it.gid())))
    }

    pub(super) fn or(self, other: Self) -> Self {
        Self(self.0.or(other.0))
    }

    /// Whether new files would belong to root.
    pub(super) fn is_root(self) -> bool {
        self.0.is_none() && rustix::process::geteuid().is_root()
    }

    /// Creates a directory, and its missing parents with the default mode.
    pub(super) fn create_directory(self, path: &Path, mode: u32) -> io::Result<()> {
        if path.is_dir() {
            return Ok(());
        }
        if parent_of(path) != path {
            self.create_directory(parent_of(path), DEFAULT_DIRECTORY)?;
        }
        DirBuilder::new().mode(mode).create(path)?;
        if let Some((user, group)) = self.0 {
            std::os::unix::fs::lchown(path, Some(user), Some(group))?;
        }
        sync(parent_of(path))
    }

    /// Creates a temporary file that [`commit`] can rename to `path`.
    pub(super) fn begin_file(self, path: &Path, mode: u32) -> io::Result<NamedTempFile> {
        self.create_directory(parent_of(path), DEFAULT_DIRECTORY)?;
        let file = tempfile::Builder::new()
            .permissions(Permissions::from_mode(mode & PERMISSION_BITS))
            .tempfile_in(parent_of(path))?;
        if let Some((user, group)) = self.0 {
            std::os::unix::fs::fchown(file.as_file(), Some(user), Some(group))?;
        }
        Ok(file)
    }

    /// Copies a file. `to` has either its old content or all of the new.
    pub(super) fn copy(self, from: &Path, to: &Path) -> io::Result<()> {
        let mut source = File::open(from)?;
        // A backup may have been made read-only.
        let mut file = self.begin_file(to, source.metadata()?.mode() | PRIVATE_FILE)?;
        io::copy(&mut source, file.as_file_mut())?;
        commit(file, to)
    }
}

/// Syncs a temporary file, and durably renames it to `path`.
pub(super) fn commit(file: NamedTempFile, path: &Path) -> io::Result<()> {
    file.as_file().sync_all()?;
    file.persist(path)?;
    sync(parent_of(path))
}

/// Atomically writes a file that only its directory's owner, or else the current user, can read.
pub fn write_private_file(path: &Path, content: &[u8]) -> io::Result<()> {
    let owner = Owner::of(&[parent_of(path)]);
    // Root in a container or on NFS may be unable to give files away.
    let mut file = owner.begin_file(path, PRIVATE_FILE).or_else(|_| Owner::default().begin_file(path, PRIVATE_FILE))?;
    file.write_all(content)?;
    commit(file, path)
}

pub(super) fn parent_of(path: &Path) -> &Path {
    path.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

pub(super) fn sync(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

pub(super) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    std::fs::rename(from, to)?;
    sync(parent_of(to))
}

/// Turns "not found" into `None`.
pub(super) fn if_exists<T>(outcome: io::Result<T>) -> io::Result<Option<T>> {
    match outcome {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        outcome => outcome.map(Some),
    }
}
