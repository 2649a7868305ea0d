//! Checks that a backup is complete and undamaged, without changing it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use tokio::runtime::Handle;
use vesta_engine::Timestamp;
use vesta_storage::backup::SqliteFile;

use super::access::{Access, check_links};
use super::disk::{if_exists, parent_of};
use super::layout::{BACKUP_CONFIGURATION, DATABASE, MANIFEST, UPLOADS, WRITE_AHEAD_LOG, list_files, object_name};
use super::manifest::{Checksum, Manifest};
use super::uploads::{Upload, listed_uploads};
use super::{BackupError, Result, read_error};
use crate::tarball::Stream;

/// A file that a backup lacks, or that is damaged.
pub struct Problem {
    /// The file's name in the backup.
    pub name: String,
    /// The fault.
    pub reason: String,
}

impl Problem {
    /// Whether the file is an upload.
    pub fn is_upload(&self) -> bool {
        object_name(&self.name).is_some()
    }
}

impl std::fmt::Display for Problem {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}: {}", self.name, self.reason)
    }
}

/// A checked backup.
#[derive(Default)]
pub struct Backup {
    pub(super) directory: PathBuf,
    /// The size of each intact file.
    pub(super) files: BTreeMap<String, u64>,
    /// The uploads that the database lists, and that are not among `files`.
    pub(super) absent_uploads: Vec<Upload>,
    pub(super) has_manifest: bool,
    /// The first fault of each file, by the file's name.
    faults: BTreeMap<String, String>,
    /// Remarks that do not make the backup incomplete.
    pub notes: Vec<String>,
}

impl Backup {
    /// Reads the whole backup. Uploads that have expired by `now` are not needed.
    pub fn check(runtime: &Handle, directory: &Path, now: Timestamp) -> Result<Self> {
        Self::check_with(runtime, directory, now, &BTreeMap::new())
    }

    /// Checks a tar archive. Uploads are not unpacked, so `scratch` needs no room for them, and the result cannot be
    /// restored.
    pub fn check_archive(runtime: &Handle, archive: Stream, scratch: &Path, now: Timestamp) -> Result<Self> {
        let mut uploads = BTreeMap::new();
        let mut directory = scratch.to_owned();
        let outcome = archive.for_each_file(|member| {
            if member.name.starts_with(UPLOADS) {
                uploads.insert(member.name.to_string_lossy().into_owned(), Checksum::of_content(member.content)?);
                return Ok(());
            }
            let path = member.save_in(scratch)?;
            if path.ends_with(DATABASE) {
                directory = parent_of(&path).into();
            }
            Ok(())
        });
        outcome.map_err(|error| BackupError::Read(format!("the archive: {error}")))?;
        Self::check_with(runtime, &directory, now, &uploads)
    }

    /// `streamed` has the files that belong to the backup, but are not in `directory`.
    fn check_with(
        runtime: &Handle,
        directory: &Path,
        now: Timestamp,
        streamed: &BTreeMap<String, Checksum>,
    ) -> Result<Self> {
        let manifest = Manifest::read(directory)?;
        check_is_unused_backup(directory, manifest.as_ref())?;
        check_links(directory, Access::Read)?;
        let mut backup = Self { directory: directory.into(), has_manifest: manifest.is_some(), ..Self::default() };
        let names = list_files(directory, &[]).into_iter().collect::<Result<Vec<_>>>()?;
        match &manifest {
            Some(manifest) => backup.compare_with(manifest, &names, streamed),
            None => {
                backup.files.extend(streamed.iter().map(|(name, checksum)| (name.clone(), checksum.bytes)));
                backup.accept_without_checksums(names)?;
            }
        }
        if backup.files.contains_key(DATABASE) {
            let without_uploads = manifest.is_some_and(|it| it.without_uploads);
            match runtime.block_on(check_database(&directory.join(DATABASE), now)) {
                Ok(uploads) => backup.compare_uploads(uploads, without_uploads),
                Err(error) => backup.add_fault(DATABASE, error.to_string()),
            }
        }
        Ok(backup)
    }

    /// The faults. A backup without any is complete.
    pub fn problems(&self) -> Vec<Problem> {
        self.faults.iter().map(|(name, reason)| Problem { name: name.clone(), reason: reason.clone() }).collect()
    }

    /// The number of intact uploads.
    pub fn upload_count(&self) -> usize {
        self.files.keys().filter(|name| object_name(name).is_some()).count()
    }

    fn add_fault(&mut self, name: &str, reason: String) {
        self.files.remove(name);
        self.faults.entry(name.into()).or_insert(reason);
    }

    /// Records each file of the manifest as intact or faulty. `names` are the files that the directory really has.
    fn compare_with(&mut self, manifest: &Manifest, names: &[String], streamed: &BTreeMap<String, Checksum>) {
        for (name, expected) in &manifest.files {
            self.files.insert(name.clone(), expected.bytes);
            let fault = match streamed.get(name) {
                Some(found) => checksum_fault(Some(found), expected),
                None => find_fault(&self.directory.join(name), expected),
            };
            if let Some(reason) = fault {
                self.add_fault(name, reason);
            }
        }
        if !manifest.read_errors.is_empty() {
            self.add_fault("the data directory", format!("not copied completely: {}", manifest.read_errors.join("; ")));
        }
        let unlisted = names.iter().filter(|name| !manifest.files.contains_key(*name));
        self.notes.extend(unlisted.map(|name| format!("{name} is not in the manifest, and is ignored.")));
    }

    /// Records the files of a backup that has no manifest as intact.
    fn accept_without_checksums(&mut self, names: Vec<String>) -> Result<()> {
        // The command that writes this file also writes a manifest, so the manifest has been lost.
        if self.directory.join(BACKUP_CONFIGURATION).exists() {
            self.add_fault(MANIFEST, "missing".into());
        }
        self.notes
            .push("The backup has no manifest, so only the database and the sizes of uploads are checked.".into());
        for name in names.into_iter().chain([DATABASE.to_owned()]) {
            let path = self.directory.join(&name);
            self.files.insert(name, path.metadata().map_err(read_error(&path))?.len());
        }
        Ok(())
    }

    /// Records which of the uploads that the database lists are missing or have the wrong size.
    fn compare_uploads(&mut self, uploads: Vec<Upload>, are_left_out: bool) {
        if are_left_out {
            self.notes.push("The backup was made with --without-uploads.".into());
            self.absent_uploads = uploads;
            return;
        }
        for upload in uploads {
            let name = format!("{UPLOADS}/{}", upload.object);
            if let Some(reason) = size_fault(self.files.get(&name).copied(), upload.bytes) {
                self.add_fault(&name, reason);
                self.absent_uploads.push(upload);
            }
        }
    }
}

/// Fails if the directory is no backup, or if a server has run on it.
fn check_is_unused_backup(directory: &Path, manifest: Option<&Manifest>) -> Result<()> {
    if manifest.is_none() && !directory.join(DATABASE).is_file() {
        return Err(BackupError::Refused(format!("{} is not a backup: it has no {DATABASE}", directory.display())));
    }
    if directory.join(WRITE_AHEAD_LOG).metadata().is_ok_and(|it| it.len() > 0) {
        return Err(BackupError::Refused(format!(
            "a server has used {0} as its data directory; make a backup of it with `vesta backup NEW --data {0}`",
            directory.display()
        )));
    }
    Ok(())
}

/// Why a file of size `found` is not the expected one. `found` is `None` for a missing file.
pub(super) fn size_fault(found: Option<u64>, expected: u64) -> Option<String> {
    match found {
        None => Some("missing".into()),
        Some(bytes) if bytes < expected => Some(format!("truncated to {bytes} of {expected} bytes")),
        Some(bytes) if bytes > expected => Some(format!("altered: it has {bytes} bytes instead of {expected}")),
        Some(_) => None,
    }
}

fn find_fault(path: &Path, expected: &Checksum) -> Option<String> {
    if path.metadata().is_ok_and(|it| !it.is_file()) {
        return Some("not a regular file".into());
    }
    match if_exists(Checksum::of(path)) {
        Ok(found) => checksum_fault(found.as_ref(), expected),
        Err(error) => Some(error.to_string()),
    }
}

fn checksum_fault(found: Option<&Checksum>, expected: &Checksum) -> Option<String> {
    if let Some(fault) = size_fault(found.map(|it| it.bytes), expected.bytes) {
        return Some(fault);
    }
    (found != Some(expected)).then(|| "altered: its checksum differs".into())
}

/// Checks the schema and the integrity, and returns the uploads that the database lists.
async fn check_database(path: &Path, now: Timestamp) -> Result<Vec<Upload>> {
    let mut database = SqliteFile::open_immutable(path).await?;
    database.check_schema().await?;
    database.check_integrity().await?;
    database.close().await?;
    listed_uploads(path, now).await
}
