//! Restores a checked backup.
//!
//! The steps that need space come first, and only add files. One rename or one transaction then replaces the database.
//! A restore that stops before that leaves the old installation working, and a restore can be repeated after stopping
//! at any point.

use std::fs::{File, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use vesta_engine::Timestamp;
use vesta_storage::backup::{SnapshotError, SqliteFile};
use vesta_storage::secrets::KEY_FILE_NAME;

use super::disk::{self, Owner, PRIVATE_DIRECTORY, if_exists, parent_of};
use super::layout::{
    ADMIN_SOCKET, BACKUP_CONFIGURATION, CERTIFICATES, DATABASE, JOURNALS, PARTIAL_RESTORE, REPLACED_PREFIX, object_name,
};
use super::manifest::Checksum;
use super::uploads::remove_upload_records;
use super::{Access, Backup, BackupError, Installation, Result, read_error, write_error};

/// The options of a restore.
pub struct RestoreOptions {
    /// Makes all checks, and writes nothing.
    pub dry_run: bool,
    /// Replaces an existing database.
    pub overwrite: bool,
    /// Restores the intact files of a backup whose database is intact.
    pub allow_missing_files: bool,
    /// Restores no uploads, and removes their records from the restored database.
    pub discard_uploads: bool,
    /// The current time.
    pub now: Timestamp,
}

/// Restores `backup` to a stopped installation. Returns remarks for the operator.
pub fn restore(backup: &Backup, target: &mut Installation, options: &RestoreOptions) -> Result<Vec<String>> {
    target.check_links(Access::Write)?;
    let runtime = target.runtime.clone();
    let mut restore = Restore {
        owner: server_user(&target.data, &backup.directory),
        partial: target.data.join(PARTIAL_RESTORE),
        replaced: target.data.join(format!("{REPLACED_PREFIX}{}", options.now.0)),
        notes: Vec::new(),
        backup,
        target,
        options,
    };
    restore.refuse_overlap()?;
    runtime.block_on(restore.refuse_damage())?;
    runtime.block_on(restore.refuse_running_server())?;
    runtime.block_on(restore.refuse_existing_data())?;
    let names = restore.select_data_files()?;
    if !options.dry_run {
        runtime.block_on(Box::pin(restore.run(&names)))?;
    }
    Ok(restore.notes)
}

/// Deletes the files that restores have replaced and kept in `data`. Returns the number of those restores.
pub fn delete_replaced(data: &Path) -> Result<usize> {
    let mut count = 0;
    for entry in data.read_dir().map_err(read_error(data))? {
        let path = entry.map_err(read_error(data))?.path();
        let time = path.file_name().and_then(|name| name.to_str()?.strip_prefix(REPLACED_PREFIX));
        if time.is_some_and(|time| time.parse::<u64>().is_ok()) {
            std::fs::remove_dir_all(&path).map_err(write_error(&path))?;
            count += 1;
        }
    }
    Ok(count)
}

/// The system user who will own the restored files, normally the owner of the data directory. Root may own a mount
/// point that serves as that directory, so the owner of the database file is considered too.
fn server_user(data: &Path, backup: &Path) -> Owner {
    if data.exists() { Owner::of(&[data, &data.join(DATABASE)]) } else { Owner::of(&[parent_of(data), backup]) }
}

/// One restore. Each of its `refuse_` methods fails if the restore must not go on.
struct Restore<'a> {
    backup: &'a Backup,
    target: &'a mut Installation,
    options: &'a RestoreOptions,
    owner: Owner,
    /// Holds the new files of the data directory until all are written.
    partial: PathBuf,
    /// Keeps the files that are replaced.
    replaced: PathBuf,
    notes: Vec<String>,
}

fn refuse(reason: impl Into<String>) -> Result<()> {
    Err(BackupError::Refused(reason.into()))
}

impl Restore<'_> {
    /// Fails if the data directory or the directory of the uploads is inside the backup.
    fn refuse_overlap(&self) -> Result<()> {
        let backup = self.backup.directory.canonicalize().map_err(read_error(&self.backup.directory))?;
        for path in self.target.files.directory().into_iter().chain([self.target.data.as_path()]) {
            let absolute = std::path::absolute(path).map_err(read_error(path))?;
            let existing_ancestor = absolute.ancestors().find_map(|it| it.canonicalize().ok());
            if existing_ancestor.is_some_and(|it| it.starts_with(&backup)) {
                return refuse(format!("{} is part of the backup; restore to another directory", path.display()));
            }
        }
        Ok(())
    }

    /// Fails if the backup's database is unusable, or if other files are lost and the operator has not allowed that.
    async fn refuse_damage(&mut self) -> Result<()> {
        let RestoreOptions { allow_missing_files, discard_uploads, .. } = *self.options;
        if !self.backup.files.contains_key(DATABASE) {
            return Err(BackupError::Read("the backup's database, so nothing was restored".into()));
        }
        let lost = self.count_lost_files().await?;
        if lost > 0 && !allow_missing_files {
            return Err(BackupError::Read(format!(
                "{lost} of the files that the backup should have, so nothing was restored; use another backup, or restore the rest with \
                 --allow-missing-files"
            )));
        }
        if lost > 0 {
            self.notes.push(format!("Files that are missing or damaged, and are not restored: {lost}."));
        } else if !self.backup.absent_uploads.is_empty() && !discard_uploads {
            self.notes.push(format!("The uploads that the backup lacks are in {} already.", self.target.files));
        }
        Ok(())
    }

    /// The number of files that cannot be restored. A backup without uploads, or without a manifest, may rely on the
    /// uploads that the target's storage still has.
    async fn count_lost_files(&self) -> Result<usize> {
        let discard_uploads = self.options.discard_uploads;
        let needs_own_uploads = self.backup.has_manifest && !discard_uploads;
        let mut lost = self.backup.problems().iter().filter(|it| !it.is_upload() || needs_own_uploads).count();
        if lost == 0 && !discard_uploads {
            for upload in &self.backup.absent_uploads {
                if !self.target.files.holds(upload).await? {
                    lost += 1;
                }
            }
        }
        Ok(lost)
    }

    async fn refuse_running_server(&mut self) -> Result<()> {
        if UnixStream::connect(self.target.data.join(ADMIN_SOCKET)).is_ok() {
            return refuse(format!("a server is running in {}; stop it first", self.target.data.display()));
        }
        if let Some(postgres) = &mut self.target.postgres
            && postgres.is_in_use().await?
        {
            return refuse("a server is running on this database; stop all routers first");
        }
        Ok(())
    }

    /// Fails if the target has a database that may not be replaced.
    async fn refuse_existing_data(&mut self) -> Result<()> {
        let Some(postgres) = &mut self.target.postgres else {
            let database = self.target.data.join(DATABASE);
            if database.exists() && !self.options.overwrite {
                return refuse(format!(
                    "{} exists already; use a new data directory, or --overwrite",
                    database.display()
                ));
            }
            return Ok(());
        };
        match postgres.schema_version().await {
            Ok(_) => {}
            Err(SnapshotError::NewerSchema { .. }) => {
                return refuse("a newer release has migrated the PostgreSQL database; restore to an empty one");
            }
            Err(error) => return Err(error.into()),
        }
        if !self.options.overwrite && !postgres.is_empty().await? {
            return refuse(
                "the PostgreSQL database has data already; use an empty one, or --overwrite to delete all that is in it",
            );
        }
        Ok(())
    }

    /// The files to write to the data directory, apart from the database and the uploads. Of the existing files only
    /// certificates and the database's key are replaced: another one may be the configuration or a password of this
    /// installation.
    fn select_data_files(&mut self) -> Result<Vec<String>> {
        let is_data_file =
            |name: &str| object_name(name).is_none() && ![DATABASE, BACKUP_CONFIGURATION].contains(&name);
        let mut names = Vec::new();
        for name in self.backup.files.keys().filter(|name| is_data_file(name)) {
            let path = self.target.data.join(name);
            if has_same_content(&self.backup.directory.join(name), &path)? {
                continue;
            }
            let is_replaceable = name == KEY_FILE_NAME || Path::new(name).starts_with(CERTIFICATES);
            if path.exists() && !is_replaceable {
                self.notes.push(format!(
                    "{} differs from the backup's, and is kept. Delete it first to restore it.",
                    path.display()
                ));
            } else {
                names.push(name.clone());
            }
        }
        Ok(names)
    }

    /// Locks the data directory, writes the backup, and adds the final notes. `names` is from `select_data_files`.
    async fn run(&mut self, names: &[String]) -> Result<()> {
        let data = self.target.data.clone();
        self.owner.create_directory(&data, PRIVATE_DIRECTORY).map_err(write_error(&data))?;
        // A server holds a shared lock. On a file system without locks, the other checks must do.
        let lock = File::open(&data).map_err(read_error(&data))?;
        if let Err(TryLockError::WouldBlock) = lock.try_lock() {
            return refuse(format!("a server or another restore is running in {}; stop it first", data.display()));
        }
        self.remove_partial()?;
        let outcome = self.write(names).await;
        let cleanup = self.remove_partial();
        outcome?;
        cleanup?;
        if self.replaced.exists() {
            self.notes.push(format!(
                "The replaced files are in {}. Delete it when the server works.",
                self.replaced.display()
            ));
        }
        if self.owner.is_root() {
            self.notes.push(format!(
                "{} belongs to root. If the server runs as another user, chown it and the uploads.",
                data.display()
            ));
        }
        Ok(())
    }

    fn remove_partial(&self) -> Result<()> {
        if_exists(std::fs::remove_dir_all(&self.partial)).map(drop).map_err(write_error(&self.partial))
    }

    /// Copies the files to `partial` and the uploads to their storage. Then replaces the database, and the other files.
    async fn write(&mut self, names: &[String]) -> Result<()> {
        self.owner.create_directory(&self.partial, PRIVATE_DIRECTORY).map_err(write_error(&self.partial))?;
        for name in names.iter().map(String::as_str).chain([DATABASE]) {
            let path = self.partial.join(name);
            self.owner.copy(&self.backup.directory.join(name), &path).map_err(write_error(&path))?;
        }
        if self.options.discard_uploads {
            remove_upload_records(&self.partial.join(DATABASE), self.options.now).await?;
        } else {
            self.write_uploads().await?;
        }
        // The copies may have taken hours, so a server may have started since the first check.
        self.refuse_running_server().await?;
        match &mut self.target.postgres {
            Some(postgres) => postgres.restore(&self.partial.join(DATABASE)).await?,
            None => self.replace_sqlite().await?,
        }
        for name in names {
            let path = self.target.data.join(name);
            self.install(name, &path).map_err(write_error(&path))?;
        }
        Ok(())
    }

    /// Copies the uploads to the target's storage. No name is ever used for two uploads, so this cannot overwrite a
    /// different file that the old database refers to.
    async fn write_uploads(&self) -> Result<()> {
        let storage = &self.target.files;
        let owner = Owner::of(storage.directory().as_slice()).or(self.owner);
        for name in self.backup.files.keys() {
            let Some(object) = object_name(name) else { continue };
            let source = self.backup.directory.join(name);
            let is_present = match storage.directory() {
                Some(root) => has_same_content(&source, &root.join(object))?,
                None => false,
            };
            if !is_present {
                storage.put(object, &source, owner).await?;
            }
        }
        Ok(())
    }

    async fn replace_sqlite(&self) -> Result<()> {
        let path = self.target.data.join(DATABASE);
        if path.exists() {
            SqliteFile::merge_write_ahead_log(&path).await.map_err(write_error(&path))?;
        }
        // A corrupt or deleted database may have left a journal, which SQLite would apply to the new one.
        for name in JOURNALS {
            let journal = self.target.data.join(name);
            self.keep(name, &journal).map_err(write_error(&journal))?;
            if_exists(std::fs::remove_file(&journal)).map_err(write_error(&journal))?;
        }
        self.install(DATABASE, &path).map_err(write_error(&path))
    }

    /// Moves a file from `partial` to its place. A symbolic link there is replaced, and its target stays as it is.
    fn install(&self, name: &str, path: &Path) -> io::Result<()> {
        self.keep(name, path)?;
        self.owner.create_directory(parent_of(path), PRIVATE_DIRECTORY)?;
        match disk::rename(&self.partial.join(name), path) {
            Err(error) if error.kind() == ErrorKind::CrossesDevices => self.owner.copy(&self.partial.join(name), path),
            outcome => outcome,
        }
    }

    /// Saves a file in `replaced`, if it exists.
    fn keep(&self, name: &str, path: &Path) -> io::Result<()> {
        if !path.exists() {
            return Ok(());
        }
        let kept = self.replaced.join(name);
        self.owner.create_directory(&self.replaced, PRIVATE_DIRECTORY)?;
        self.owner.create_directory(parent_of(&kept), PRIVATE_DIRECTORY)?;
        std::fs::hard_link(path, &kept).or_else(|_| self.owner.copy(path, &kept))?;
        disk::sync(parent_of(&kept))
    }
}

fn has_same_content(source: &Path, target: &Path) -> Result<bool> {
    let Some(existing) = if_exists(Checksum::of(target)).map_err(read_error(target))? else { return Ok(false) };
    Ok(existing == Checksum::of(source).map_err(read_error(source))?)
}
