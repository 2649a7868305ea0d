//! A directory or a bucket with a series of backups, each a compressed tar archive that is named after its time.

use std::fs::File;
use std::io;
use std::path::Path;

use object_store::ObjectStoreExt;
use vesta_engine::Timestamp;

use super::disk::{self, Owner, if_exists};
use super::layout::{STORED_BACKUP_FORMAT, is_stored_backup};
use super::manifest::Checksum;
use super::{BackupError, FileStorage, Result, read_error, write_error};

/// A series of backups. Files with other names are neither listed nor deleted.
pub struct Repository(pub FileStorage);

/// A backup in a repository.
pub struct StoredBackup {
    /// The file's name. Names sort by time.
    pub name: String,
    /// The file's size.
    pub bytes: u64,
}

impl Repository {
    /// The backups, the oldest first.
    pub async fn list(&self) -> Result<Vec<StoredBackup>> {
        let mut backups = match &self.0 {
            FileStorage::Directory(root) => list_directory(root).map_err(read_error(root))?,
            FileStorage::Bucket { store, .. } => {
                let top_level = "";
                let (store, _) = self.0.locate(store, top_level)?;
                let listing = store.list_with_delimiter(None).await.map_err(|error| self.0.unreadable(error))?;
                listing
                    .objects
                    .iter()
                    .map(|it| StoredBackup { name: it.location.to_string(), bytes: it.size })
                    .collect()
            }
        };
        backups.retain(|backup| is_stored_backup(&backup.name));
        backups.sort_by(|first, second| first.name.cmp(&second.name));
        Ok(backups)
    }

    /// Moves a checked archive into the repository, and returns its name. For a directory, it must be on the same file
    /// system.
    pub async fn add(&self, archive: &Path, created_at: Timestamp) -> Result<String> {
        let time = chrono::DateTime::from_timestamp_millis(created_at.0 as i64).unwrap_or_default();
        let name = time.format(STORED_BACKUP_FORMAT).to_string();
        match self.0.directory() {
            Some(root) => disk::rename(archive, &root.join(&name)).map_err(write_error(root))?,
            None => self.upload(archive, &name).await?,
        }
        Ok(name)
    }

    /// Uploads the archive, and verifies the upload by downloading it over the local file. Deletes the object if it
    /// differs.
    async fn upload(&self, archive: &Path, name: &str) -> Result<()> {
        let expected = Checksum::of(archive).map_err(read_error(archive))?;
        self.0.put(name, archive, Owner::default()).await?;
        std::fs::remove_file(archive).map_err(write_error(archive))?;
        let was_downloaded = self.0.get(name, archive).await?;
        if was_downloaded && Checksum::of(archive).map_err(read_error(archive))? == expected {
            return Ok(());
        }
        self.remove(name).await?;
        Err(BackupError::Write(format!("{name} to {}: it was different when read back", self.0)))
    }

    /// Opens a backup. From a bucket, it is downloaded into `scratch`.
    pub async fn open(&self, name: &str, scratch: &Path) -> Result<File> {
        let path = self.0.directory().unwrap_or(scratch).join(name);
        if self.0.directory().is_none() {
            self.0.get(name, &path).await?;
        }
        let file = if_exists(File::open(&path)).map_err(read_error(&path))?;
        file.ok_or_else(|| {
            BackupError::Refused(format!("{} has no {name}; `vesta backup --list` shows the names", self.0))
        })
    }

    /// Deletes the oldest backups until `keep` are left, and returns their names. The backup named `added` is never
    /// deleted, even if it seems the oldest because the clock was set back.
    pub async fn prune(&self, keep: usize, added: &str) -> Result<Vec<String>> {
        let mut names = Vec::from_iter(self.list().await?.into_iter().map(|backup| backup.name));
        let surplus = names.len().saturating_sub(keep);
        names.retain(|name| name != added);
        names.truncate(surplus);
        for name in &names {
            self.remove(name).await?;
        }
        Ok(names)
    }

    async fn remove(&self, name: &str) -> Result<()> {
        let outcome = match &self.0 {
            FileStorage::Directory(root) => if_exists(std::fs::remove_file(root.join(name))).map(drop),
            FileStorage::Bucket { store, .. } => {
                let (store, path) = self.0.locate(store, name)?;
                store.delete(&path).await.map_err(io::Error::other)
            }
        };
        outcome.map_err(|error| BackupError::Write(format!("to {}, so {name} is not deleted: {error}", self.0)))
    }
}

fn list_directory(root: &Path) -> io::Result<Vec<StoredBackup>> {
    let mut files = Vec::new();
    for entry in root.read_dir()? {
        let entry = entry?;
        if let Some(metadata) = if_exists(entry.metadata())?.filter(|it| it.is_file()) {
            files.push(StoredBackup { name: entry.file_name().to_string_lossy().into_owned(), bytes: metadata.len() });
        }
    }
    Ok(files)
}
