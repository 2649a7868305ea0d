//! Makes a backup, also of a running installation. It takes a snapshot of the database, copies the certificates, the
//! other data files and the uploads, and ends with a manifest of their checksums.

use std::collections::BTreeMap;
use std::fs::Permissions;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use vesta_engine::Timestamp;
use vesta_storage::backup::{SnapshotError, SqliteFile};
use vesta_storage::secrets::KEY_FILE_NAME;
use vesta_xmpp::payload::date_time::DateTime;

use super::check::size_fault;
use super::disk::{self, DEFAULT_DIRECTORY, Owner, PRIVATE_DIRECTORY, parent_of, write_private_file};
use super::layout::{
    BACKUP_CONFIGURATION, CERTIFICATES, DATABASE, LAST_BACKUP, LOST_AND_FOUND, MANIFEST, PARTIAL_BACKUP_PREFIX,
    UPLOADS, is_same_file, list_files,
};
use super::manifest::{Checksum, FORMAT, Manifest};
use super::uploads::{Upload, listed_uploads};
use super::{Access, BackupError, FileStorage, Installation, Problem, Result, read_error, write_error};
use crate::tarball::Packer;

/// The options of a backup.
pub struct CreateOptions {
    /// The content of [`BACKUP_CONFIGURATION`].
    pub configuration: String,
    /// The file with the key of the stored secrets. It need not exist.
    pub key_file: PathBuf,
    /// Leaves out the uploaded files.
    pub without_uploads: bool,
    /// The current time.
    pub now: Timestamp,
}

/// The outcome of a backup. It is complete if it has no read errors, no bucket error and no missing uploads.
#[derive(Default)]
pub struct Created {
    /// Why certificates, or uploads in a directory, could not be copied.
    pub read_errors: Vec<String>,
    /// Why the backup lacks the key of its encrypted secrets.
    pub key_fault: Option<String>,
    /// Why the bucket could not be read.
    pub bucket_error: Option<String>,
    /// Why other files of the data directory could not be copied.
    pub skipped_files: Vec<String>,
    /// The uploads that the database lists, and that the backup lacks.
    pub missing_uploads: Vec<Problem>,
    /// PostgreSQL's tables that are not Vesta's.
    pub foreign_tables: Vec<String>,
}

/// Writes a backup to a new or empty directory. An incomplete backup is kept too, because it may be the best that can
/// be had.
pub fn create(source: &mut Installation, destination: &Path, options: &CreateOptions) -> Result<Created> {
    source.check_links(Access::Read)?;
    let runtime = source.runtime.clone();
    let partial = create_partial_directory(destination)?;
    let mut writer = Writer { source, directory: partial.path(), files: BTreeMap::new(), archive: None };
    let created = runtime.block_on(Box::pin(writer.write(options)))?;
    publish(partial.path(), destination).map_err(write_error(destination))?;
    Ok(created)
}

/// Writes a backup as a tar archive. The empty directory `scratch` needs room for the database and one upload.
pub fn create_archive(
    source: &mut Installation,
    scratch: &Path,
    output: &mut dyn io::Write,
    options: &CreateOptions,
) -> Result<Created> {
    source.check_links(Access::Read)?;
    let runtime = source.runtime.clone();
    let mut writer = Writer { source, directory: scratch, files: BTreeMap::new(), archive: Some(Packer::new(output)) };
    let created = runtime.block_on(Box::pin(writer.write(options)))?;
    writer.move_to_archive(MANIFEST)?;
    if let Some(archive) = writer.archive {
        archive.finish().map_err(archive_error)?;
    }
    Ok(created)
}

fn archive_error(error: io::Error) -> BackupError {
    BackupError::Write(format!("the archive: {error}"))
}

/// Creates the temporary directory in which the backup is written, normally beside the destination. If the destination
/// exists, the directory is inside it, because it may be a mount point, or its parent may be read-only.
fn create_partial_directory(destination: &Path) -> Result<TempDir> {
    let is_ignored = |entry: io::Result<std::fs::DirEntry>| {
        let name = entry.map(|it| it.file_name()).unwrap_or_default();
        name == LOST_AND_FOUND || name.to_string_lossy().starts_with(PARTIAL_BACKUP_PREFIX)
    };
    let is_empty = || destination.read_dir().is_ok_and(|mut entries| entries.all(is_ignored));
    if destination.exists() && !is_empty() {
        return Err(BackupError::Refused(format!(
            "{} exists already; name a new or empty directory",
            destination.display()
        )));
    }
    let parent = if destination.exists() { destination } else { parent_of(destination) };
    Owner::default().create_directory(parent, DEFAULT_DIRECTORY).map_err(write_error(destination))?;
    let permissions = Permissions::from_mode(PRIVATE_DIRECTORY);
    tempfile::Builder::new()
        .prefix(PARTIAL_BACKUP_PREFIX)
        .permissions(permissions)
        .tempdir_in(parent)
        .map_err(write_error(destination))
}

/// Moves a finished backup to its destination: as a whole or, if it was written inside the destination, entry by entry.
fn publish(partial: &Path, destination: &Path) -> io::Result<()> {
    if !is_same_file(parent_of(partial), destination) {
        return disk::rename(partial, destination);
    }
    // A mount point may belong to another user. Its entries are made private instead.
    let is_private = std::fs::set_permissions(destination, Permissions::from_mode(PRIVATE_DIRECTORY)).is_ok();
    let mut entries = partial.read_dir()?.collect::<io::Result<Vec<_>>>()?;
    // The database comes last: without it, the directory is not mistaken for a backup.
    entries.sort_by_key(|entry| entry.file_name() == DATABASE);
    for entry in entries {
        if !is_private {
            let mode = entry.metadata()?.permissions().mode() & PRIVATE_DIRECTORY;
            std::fs::set_permissions(entry.path(), Permissions::from_mode(mode))?;
        }
        disk::rename(&entry.path(), &destination.join(entry.file_name()))?;
    }
    Ok(())
}

/// Writes the files of one backup to `directory`, and collects their checksums for the manifest.
struct Writer<'a> {
    source: &'a mut Installation,
    directory: &'a Path,
    files: BTreeMap<String, Checksum>,
    /// Takes each file out of `directory` once it is complete.
    archive: Option<Packer<'a>>,
}

impl Writer<'_> {
    /// Writes the whole backup. The manifest comes last.
    async fn write(&mut self, options: &CreateOptions) -> Result<Created> {
        let database = self.directory.join(DATABASE);
        let failed = |error| BackupError::Write(format!("a copy of the database to {}: {error}", database.display()));
        let foreign_tables = self.source.snapshot(&database).await.map_err(failed)?;
        let read_errors = self.copy_certificates().await?;
        let key_fault = self.copy_key_file(&options.key_file, &database).await?;
        let skipped_files = self.copy_other_files().await?;
        let mut created = Created { foreign_tables, key_fault, skipped_files, ..Created::default() };
        created.read_errors.clone_from(&read_errors);
        if !options.without_uploads {
            // A file is stored before its record says so. Every file that the snapshot lists therefore exists by now.
            let uploads = listed_uploads(&database, options.now).await?;
            let mut errors = self.copy_uploads(&uploads).await?;
            match self.source.files {
                FileStorage::Directory(_) => created.read_errors.extend(errors),
                // Copying from a bucket stops at the first error, so there is at most one.
                FileStorage::Bucket { .. } => created.bucket_error = errors.pop(),
            }
            created.missing_uploads = self.find_missing(&uploads).await?;
        }
        disk::sync(&database).map_err(write_error(&database))?;
        self.write_configuration(&options.configuration)?;
        self.add_file(DATABASE)?;
        self.write_manifest(options, read_errors)?;
        Ok(created)
    }

    fn write_configuration(&mut self, content: &str) -> Result<()> {
        let path = self.directory.join(BACKUP_CONFIGURATION);
        write_private_file(&path, content.as_bytes()).map_err(write_error(&path))?;
        self.add_file(BACKUP_CONFIGURATION)
    }

    fn write_manifest(&mut self, options: &CreateOptions, read_errors: Vec<String>) -> Result<()> {
        let manifest = Manifest {
            format: FORMAT,
            created_at: DateTime::from_unix_ms(options.now.0).to_string(),
            without_uploads: options.without_uploads,
            read_errors,
            files: std::mem::take(&mut self.files),
        };
        manifest.write(self.directory)
    }

    /// Records the checksum of a finished file, and moves the file to the archive if there is one.
    fn add_file(&mut self, name: &str) -> Result<()> {
        let path = self.directory.join(name);
        self.files.insert(name.into(), Checksum::of(&path).map_err(read_error(&path))?);
        self.move_to_archive(name)
    }

    fn move_to_archive(&mut self, name: &str) -> Result<()> {
        let Some(archive) = &mut self.archive else { return Ok(()) };
        archive.move_file(&self.directory.join(name), name).map_err(archive_error)
    }

    /// Returns the read errors.
    async fn copy_certificates(&mut self) -> Result<Vec<String>> {
        let storage = FileStorage::Directory(self.source.data.join(CERTIFICATES));
        self.copy_files(&storage, storage.names(&[]), &format!("{CERTIFICATES}/")).await
    }

    /// Copies the key of the stored secrets, if it can be read. Returns the [`Created::key_fault`].
    async fn copy_key_file(&mut self, path: &Path, snapshot: &Path) -> Result<Option<String>> {
        let mut database = SqliteFile::open_immutable(snapshot).await?;
        let fault = database.key_fault(path).await?;
        database.close().await?;
        // A read error needs no report here: if the database needs the key, `fault` already says so.
        if let Ok(key) = std::fs::read(path) {
            let copy = self.directory.join(KEY_FILE_NAME);
            write_private_file(&copy, &key).map_err(write_error(&copy))?;
            self.add_file(KEY_FILE_NAME)?;
        }
        Ok(fault.map(|it| format!("the backup lacks the key of the stored secrets: {it}")))
    }

    /// Copies the rest of the data directory. Returns the read errors.
    async fn copy_other_files(&mut self) -> Result<Vec<String>> {
        let data = self.source.data.clone();
        let default_uploads = data.join(UPLOADS);
        let uploads = self.source.files.directory().unwrap_or(&default_uploads);
        let mut names = list_files(&data, &[&default_uploads, uploads, &data.join(CERTIFICATES)]);
        names.retain(|name| !name.as_ref().is_ok_and(|name| self.files.contains_key(name)));
        let no_prefix = "";
        self.copy_files(&FileStorage::Directory(data), names, no_prefix).await
    }

    /// Returns the read errors.
    async fn copy_uploads(&mut self, uploads: &[Upload]) -> Result<Vec<String>> {
        let storage = self.source.files.clone();
        self.copy_files(&storage, storage.names(uploads), &format!("{UPLOADS}/")).await
    }

    /// Copies files into the backup, with `prefix` before each name. Returns the read errors, and fails on any other
    /// error.
    async fn copy_files(
        &mut self,
        from: &FileStorage,
        names: Vec<Result<String>>,
        prefix: &str,
    ) -> Result<Vec<String>> {
        let mut read_errors = Vec::new();
        for name in names {
            let outcome = match name {
                Ok(name) => self.copy_file(from, &name, &format!("{prefix}{name}")).await,
                Err(error) => Err(error),
            };
            match outcome {
                Err(error @ BackupError::Read(_)) => read_errors.push(error.to_string()),
                outcome => outcome?,
            }
            // The bucket's client has retried already, and would wait as long for every further object.
            let is_bucket = from.directory().is_none();
            if is_bucket && !read_errors.is_empty() {
                break;
            }
        }
        Ok(read_errors)
    }

    async fn copy_file(&mut self, from: &FileStorage, name: &str, name_in_backup: &str) -> Result<()> {
        let exists = from.get(name, &self.directory.join(name_in_backup)).await?;
        if exists { self.add_file(name_in_backup) } else { Ok(()) }
    }

    /// Returns the uploads that the backup lacks. An upload that the server has deleted since the snapshot does not
    /// count: this function removes its record from the snapshot.
    async fn find_missing(&mut self, uploads: &[Upload]) -> Result<Vec<Problem>> {
        let mut snapshot = SqliteFile::open(&self.directory.join(DATABASE)).await?;
        let mut missing = Vec::new();
        for upload in uploads {
            let name = format!("{UPLOADS}/{}", upload.object);
            let Some(reason) = size_fault(self.files.get(&name).map(|it| it.bytes), upload.bytes) else { continue };
            if self.source.still_lists(upload).await? {
                missing.push(Problem { name, reason });
            } else {
                snapshot.remove_data(&upload.entity, &upload.key).await?;
            }
        }
        snapshot.close().await?;
        Ok(missing)
    }
}

impl Installation {
    /// Writes and checks a snapshot. Returns the tables that are not Vesta's.
    async fn snapshot(&mut self, to: &Path) -> Result<Vec<String>> {
        let foreign_tables = match &mut self.postgres {
            Some(postgres) => postgres.snapshot(to).await?,
            None => {
                vesta_storage::snapshot(&self.data.join(DATABASE), to).await.map_err(SnapshotError::from)?;
                Vec::new()
            }
        };
        let mut snapshot = SqliteFile::open_immutable(to).await?;
        snapshot.check_integrity().await?;
        snapshot.close().await?;
        Ok(foreign_tables)
    }

    /// Whether the live database still has the record of an upload.
    async fn still_lists(&mut self, upload: &Upload) -> Result<bool> {
        if let Some(postgres) = &mut self.postgres {
            return Ok(postgres.has_data(&upload.entity, &upload.key).await?);
        }
        let mut database = SqliteFile::open(&self.data.join(DATABASE)).await?;
        let is_listed = database.has_data(&upload.entity, &upload.key).await?;
        database.close().await?;
        Ok(is_listed)
    }

    /// Stores the time of a successful backup, for the console's checklist.
    pub fn record_backup(&mut self, at: Timestamp) -> Result<()> {
        if let Some(postgres) = &mut self.postgres {
            return Ok(self.runtime.block_on(postgres.record_backup(at))?);
        }
        let path = self.data.join(LAST_BACKUP);
        let whole_second_ms = at.0 / 1000 * 1000;
        write_private_file(&path, format!("{}\n", DateTime::from_unix_ms(whole_second_ms)).as_bytes())
            .map_err(write_error(&path))
    }
}
