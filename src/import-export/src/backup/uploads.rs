//! The storage of uploaded files, and the files that a database lists.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures_util::TryStreamExt;
use object_store::buffered::BufWriter;
use object_store::path::Path as ObjectPath;
use object_store::{ObjectStore, ObjectStoreExt};
use tokio::io::AsyncWriteExt;
use vesta_engine::Timestamp;
use vesta_modules::xep0363_upload::stored::StoredFile;
use vesta_storage::backup::SqliteFile;

use super::access::{Access, check_links};
use super::disk::{self, Owner, if_exists};
use super::layout::{is_same_file, list_files};
use super::{BackupError, Result, read_error, write_error};
use crate::personal::FileStoreResult;

/// Leaves a file's permissions to the umask.
const DEFAULT_FILE_MODE: u32 = 0o666;

/// A file that clients can download, according to the database.
pub(super) struct Upload {
    /// The owner and the key of the file's record.
    pub(super) entity: String,
    pub(super) key: String,
    /// The file's name in the storage.
    pub(super) object: String,
    pub(super) bytes: u64,
}

/// The uploads that a snapshot of the database lists, and that are still available at `now`.
pub(super) async fn listed_uploads(snapshot: &Path, now: Timestamp) -> Result<Vec<Upload>> {
    let mut database = SqliteFile::open_immutable(snapshot).await?;
    let mut uploads = Vec::new();
    let add = |entity: &str, key: &str, value: &[u8]| {
        let Some(file) = StoredFile::from_record(entity, value, now) else { return };
        uploads.push(Upload {
            entity: entity.into(),
            key: key.into(),
            object: ObjectPath::from_iter(file.object_path).to_string(),
            bytes: file.size_bytes,
        });
    };
    database.for_each_data(StoredFile::KEY_PREFIX, add).await?;
    database.close().await?;
    Ok(uploads)
}

/// Removes the uploads from a copy of the database, so that later backups do not report them as missing.
pub(super) async fn remove_upload_records(copy: &Path, now: Timestamp) -> Result<()> {
    let uploads = listed_uploads(copy, now).await?;
    let mut database = SqliteFile::open(copy).await?;
    for upload in uploads {
        database.remove_data(&upload.entity, &upload.key).await?;
    }
    Ok(database.close().await?)
}

/// A place that holds files by name.
#[derive(Clone)]
pub enum FileStorage {
    /// A directory, which need not exist.
    Directory(PathBuf),
    /// An S3 bucket.
    Bucket {
        /// The bucket's name, with the server if that is configured.
        name: String,
        /// The client.
        store: FileStoreResult,
    },
}

impl std::fmt::Display for FileStorage {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Directory(path) => write!(formatter, "{}", path.display()),
            Self::Bucket { name, .. } => write!(formatter, "the S3 bucket {name}"),
        }
    }
}

impl FileStorage {
    pub(super) fn directory(&self) -> Option<&Path> {
        match self {
            Self::Directory(path) => Some(path),
            Self::Bucket { .. } => None,
        }
    }

    pub(super) fn check_links(&self, access: Access) -> Result<()> {
        self.directory().map_or(Ok(()), |root| check_links(root, access))
    }

    pub(super) fn is_same_as(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Directory(first), Self::Directory(second)) => is_same_file(first, second),
            (Self::Bucket { name: first, .. }, Self::Bucket { name: second, .. }) => first == second,
            _ => false,
        }
    }

    pub(super) fn unreadable(&self, reason: impl std::fmt::Display) -> BackupError {
        BackupError::Read(format!("{self}: {reason}"))
    }

    /// The client of this bucket, and the path of the object `name`. Fails if the client could not be created.
    pub(super) fn locate(&self, store: &FileStoreResult, name: &str) -> Result<(Arc<dyn ObjectStore>, ObjectPath)> {
        let store = store.clone().map_err(|reason| self.unreadable(reason))?;
        Ok((store, ObjectPath::parse(name).map_err(|error| self.unreadable(error))?))
    }

    /// Whether the storage has this upload, with the right size.
    pub(super) async fn holds(&self, upload: &Upload) -> Result<bool> {
        let (store, path) = match self {
            Self::Directory(root) => {
                let metadata = if_exists(root.join(&upload.object).metadata()).map_err(read_error(root))?;
                return Ok(metadata.is_some_and(|it| it.len() == upload.bytes));
            }
            Self::Bucket { store, .. } => self.locate(store, &upload.object)?,
        };
        match store.head(&path).await {
            Ok(metadata) => Ok(metadata.size == upload.bytes),
            Err(object_store::Error::NotFound { .. }) => Ok(false),
            Err(error) => Err(self.unreadable(error)),
        }
    }

    /// The names to copy: all of a directory, and of a bucket those that the database lists.
    pub(super) fn names(&self, uploads: &[Upload]) -> Vec<Result<String>> {
        match self {
            Self::Directory(root) => list_files(root, &[]),
            Self::Bucket { .. } => uploads.iter().map(|upload| Ok(upload.object.clone())).collect(),
        }
    }

    /// Copies a file out of the storage. Returns `false` if it does not exist.
    pub(super) async fn get(&self, name: &str, to: &Path) -> Result<bool> {
        let (store, path) = match self {
            Self::Directory(root) => return copy_if_exists(&root.join(name), to),
            Self::Bucket { store, .. } => self.locate(store, name)?,
        };
        let mut parts = match store.get(&path).await {
            Ok(object) => object.into_stream(),
            Err(object_store::Error::NotFound { .. }) => return Ok(false),
            Err(error) => return Err(self.unreadable(error)),
        };
        let mut file = Owner::default().begin_file(to, DEFAULT_FILE_MODE).map_err(write_error(to))?;
        while let Some(part) = parts.try_next().await.map_err(|error| self.unreadable(error))? {
            file.write_all(&part).map_err(write_error(to))?;
        }
        disk::commit(file, to).map_err(write_error(to))?;
        Ok(true)
    }

    /// Copies a file into the storage, completely or not at all.
    pub(super) async fn put(&self, name: &str, from: &Path, owner: Owner) -> Result<()> {
        let outcome = match self {
            Self::Directory(root) => {
                owner.create_directory(root, disk::PRIVATE_DIRECTORY).and_then(|()| owner.copy(from, &root.join(name)))
            }
            Self::Bucket { store, .. } => {
                let (store, path) = self.locate(store, name)?;
                send(from, store, path).await
            }
        };
        outcome.map_err(|error| BackupError::Write(format!("{name} to {self}: {error}")))
    }
}

/// Returns `false` if `from` does not exist.
fn copy_if_exists(from: &Path, to: &Path) -> Result<bool> {
    if if_exists(File::open(from)).map_err(read_error(from))?.is_none() {
        return Ok(false);
    }
    match Owner::default().copy(from, to) {
        // The file was deleted during the copy.
        Err(_) if !from.exists() => Ok(false),
        outcome => outcome.map(|()| true).map_err(write_error(to)),
    }
}

/// Uploads a file to a bucket, in parts that are large enough to stay within S3's limit on their number.
async fn send(from: &Path, store: Arc<dyn ObjectStore>, to: ObjectPath) -> std::io::Result<()> {
    const PART_BYTES_MIN: u64 = 10 << 20;
    /// S3's limit for one object.
    const PARTS_MAX: u64 = 10_000;
    let part_bytes = from.metadata()?.len().div_ceil(PARTS_MAX).max(PART_BYTES_MIN);
    let mut writer = BufWriter::with_capacity(store, to, part_bytes as usize).with_max_concurrency(2);
    tokio::io::copy(&mut tokio::fs::File::open(from).await?, &mut writer).await?;
    writer.shutdown().await
}
