//! Keeps another user from misusing a command that root runs. That user may own a symbolic link, or a file that records
//! a path. Root follows such a reference only if its owner could access the target too.
//!
//! The checks use owners and modes. They do not see access through supplementary groups or ACLs.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use walkdir::WalkDir;

use super::layout::LOST_AND_FOUND;
use super::{BackupError, Result};

const READ: u32 = 0o4;
const WRITE: u32 = 0o2;
const SEARCH: u32 = 0o1;

/// What a command does with a file or directory.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// Reads it, with all that is below it.
    Read,
    /// Also creates files below it.
    Write,
}

/// The owner of a link or a record.
struct Author {
    user: u32,
    group: u32,
}

impl Author {
    /// `None` unless root runs the command, and another user owns `path`.
    fn of(path: &Path) -> Option<Self> {
        let metadata = path.symlink_metadata().ok().filter(|it| it.uid() != 0 && is_root())?;
        Some(Self { user: metadata.uid(), group: metadata.gid() })
    }

    /// Whether the author owns the file, or its mode gives the author all of these permission bits.
    fn is_permitted(&self, file: &Metadata, bits: u32) -> bool {
        // The shift moves the group's permission bits to the place of the others' bits. An owner is always permitted.
        let mode = if file.gid() == self.group { file.mode() >> 3 } else { file.mode() };
        file.uid() == self.user || mode & bits == bits
    }

    /// Whether the author can reach `path`, and has this access to everything below it.
    fn can_access(&self, path: &Path, access: Access) -> bool {
        // A path that cannot be resolved has nothing to read, but a write may create it.
        let Ok(path) = path.canonicalize() else { return access == Access::Read || self.can_create(path) };
        let ancestors = Vec::from_iter(path.ancestors().filter_map(|it| it.metadata().ok()));
        let owns_path_or_ancestor = ancestors.iter().any(|it| it.uid() == self.user);
        if owns_path_or_ancestor {
            return true;
        }
        let directory_bits = if access == Access::Write { READ | WRITE | SEARCH } else { READ | SEARCH };
        let entries =
            WalkDir::new(path).follow_links(true).into_iter().filter_entry(|it| it.file_name() != LOST_AND_FOUND);
        let mut contents = entries.filter_map(|entry| entry.ok()?.path().metadata().ok());
        // The first of the ancestors is the path itself.
        let is_reachable = ancestors.iter().skip(1).all(|directory| self.is_permitted(directory, SEARCH));
        is_reachable && contents.all(|it| self.is_permitted(&it, if it.is_dir() { directory_bits } else { READ }))
    }

    /// Whether the author can write to the nearest existing ancestor. A path with `..` never passes.
    fn can_create(&self, path: &Path) -> bool {
        let parent = path.ancestors().find_map(|it| it.metadata().ok());
        !path.iter().any(|part| part == "..") && parent.is_some_and(|it| self.is_permitted(&it, WRITE | SEARCH))
    }
}

fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// Checks a reference from `source`, which is a link or a file that records a path, to `target`. Fails if root runs the
/// command, and the owner of `source` lacks this access to `target`.
pub fn check_reference(source: &Path, target: &Path, access: Access) -> Result<()> {
    match Author::of(source) {
        Some(author) if !author.can_access(target, access) => Err(BackupError::Refused(format!(
            "{} leads to {}, to which its owner (user {}) has no access; run the command as that user, or {}",
            source.display(),
            target.canonicalize().as_deref().unwrap_or(target).display(),
            author.user,
            if source.is_symlink() { "remove the link" } else { "use --config" },
        ))),
        _ => Ok(()),
    }
}

/// Checks every symbolic link at or below `root`.
pub(super) fn check_links(root: &Path, access: Access) -> Result<()> {
    if !is_root() {
        return Ok(());
    }
    // The copy that follows reports unreadable entries.
    let entries = WalkDir::new(root).follow_links(true).into_iter().flatten();
    entries.filter(|it| it.path_is_symlink()).try_for_each(|link| check_reference(link.path(), link.path(), access))
}
