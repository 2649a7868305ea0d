//! Makes, checks and restores backups. A backup is a data directory with an SQLite database and a manifest.
//!
//! | module | subject |
//! |---|---|
//! | `create`, `check`, `restore` | the three operations |
//! | `repository` | a directory or bucket with a series of backups |
//! | `upload_import` | copies the uploads of a single process to a cluster |
//! | `uploads` | the storage of uploaded files, and the files that a database lists |
//! | `manifest` | the list of a backup's files with their checksums |
//! | [`layout`] | the names in a data directory, and which of them a backup holds |
//! | `disk` | durable writes, and the owner of new files |
//! | `access` | which links and recorded paths root follows |

mod access;
mod check;
mod create;
mod disk;
pub mod layout;
mod manifest;
mod repository;
mod restore;
mod upload_import;
mod uploads;

use std::fmt::Display;
use std::path::{Path, PathBuf};

pub use access::{Access, check_reference};
pub use check::{Backup, Problem};
pub use create::{CreateOptions, Created, create, create_archive};
pub use disk::write_private_file;
pub use repository::{Repository, StoredBackup};
pub use restore::{RestoreOptions, delete_replaced, restore};
use tokio::runtime::Handle;
pub use upload_import::UploadImport;
pub use uploads::FileStorage;
use vesta_storage::backup::{PostgresDatabase, SnapshotError};

/// Where an installation keeps its data.
pub struct Installation {
    /// Runs the requests to the database and the bucket.
    pub runtime: Handle,
    /// The data directory.
    pub data: PathBuf,
    /// `None` if the database is the SQLite file in the data directory.
    pub postgres: Option<PostgresDatabase>,
    /// The storage of uploaded files.
    pub files: FileStorage,
}

impl Installation {
    fn check_links(&self, access: Access) -> Result<()> {
        access::check_links(&self.data, access)?;
        self.files.check_links(access)
    }
}

/// Why a backup, check or restore has stopped.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BackupError {
    /// The operation is not allowed in this situation.
    #[error("{0}")]
    Refused(String),
    /// A source is unreadable or damaged.
    #[error("cannot read {0}")]
    Read(String),
    /// A target cannot be written.
    #[error("cannot write {0}")]
    Write(String),
    /// A database has failed.
    #[error(transparent)]
    Database(#[from] SnapshotError),
}

type Result<T> = std::result::Result<T, BackupError>;

fn read_error<E: Display>(path: &Path) -> impl Fn(E) -> BackupError {
    move |reason| BackupError::Read(format!("{}: {reason}", path.display()))
}

fn write_error<E: Display>(path: &Path) -> impl Fn(E) -> BackupError {
    move |reason| BackupError::Write(format!("{}: {reason}", path.display()))
}
