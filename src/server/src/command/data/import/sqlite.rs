//! `vesta import sqlite`: copies a single process's data into a cluster's database and file storage.

use std::path::{Path, PathBuf};

use vesta_import_export::backup::layout::{MANIFEST, RECORDED_CONFIGURATION, UPLOADS};
use vesta_import_export::backup::{FileStorage, UploadImport};
use vesta_import_export::{Progress, Report};
use vesta_storage::secrets::KEY_FILE_NAME;
use vesta_storage::{CopyError, SqliteCopy};

use super::action::ImportOptions;
use crate::command::common::data_directory::{FileAccess, check_recorded_paths, file_storage, load_settings};
use crate::command::common::{Failure, RunArguments, output};
use crate::command::data::copied_secrets;
use crate::command::data::database::{Database, ProgressDisplay, Scratch, no_database_error};
use crate::compose::{self, ADMIN_SOCKET_FILE, SQLITE_FILE_NAME};
use crate::config::record::Record;
use crate::config::{Settings, secrets};

/// Copies the uploads and then the database from `directory`. `url` overrides the configured target database.
pub(super) fn run(directory: &Path, url: Option<String>, common: &ImportOptions) -> Result<Report, Failure> {
    if !directory.join(SQLITE_FILE_NAME).is_file() {
        return Err(no_database_error(directory));
    }
    let source_files = source_storage(directory)?;
    let source_key = source_key_file(directory)?;
    let create_if_missing = true;
    let database = Database::open_with(target_settings(&common.target, url)?, directory, create_if_missing)?;
    if !common.dry_run {
        // Only the target database must be unused. No administration socket can exist below `/dev/null`, so this skips
        // the check for a local server.
        database.check_not_in_use(Path::new("/dev/null"), "stop the cluster's routers first")?;
    }
    let Database { runtime, settings, .. } = &database;
    let is_running = std::os::unix::net::UnixStream::connect(directory.join(ADMIN_SOCKET_FILE)).is_ok();
    let scratch = Scratch::new(runtime, directory)?;
    let has_storage = settings.files.directory.is_some() || settings.files.s3_bucket.is_some();
    let target_files = if has_storage { Some(file_storage(settings, &common.target.data)) } else { None };

    // Files are copied first, because a second run of the command copies the files again, but not the database.
    let uploads = UploadImport { from: &source_files, to: target_files.as_ref(), dry_run: common.dry_run };
    let mut report = common.new_report()?;
    runtime.block_on(uploads.run(&scratch.snapshot(), crate::clock::now(), &mut report))?;
    if is_running {
        let reason = "the single process still runs, and what it stores from now on is not copied";
        report.record_skipped("changes", directory.display(), reason);
    }
    copy_database(&database, &scratch, directory, &source_key, common, &mut report)?;
    Ok(report)
}

/// Copies the snapshot's tables into the target database, which then adopts the secrets that `source_key` protects.
fn copy_database(
    database: &Database,
    scratch: &Scratch,
    directory: &Path,
    source_key: &Path,
    common: &ImportOptions,
    report: &mut Report,
) -> Result<(), Failure> {
    let runtime = &database.runtime;
    let copy = runtime.block_on(SqliteCopy::open(&scratch.snapshot()))?;
    for (table, rows) in &copy.tables {
        report.record_imported(*table, *rows as usize);
    }
    let bar = ProgressDisplay::new();
    bar.begin(copy.tables.iter().map(|(_, rows)| rows).sum());
    let store = database.existing_store(directory)?;
    runtime.block_on(copy.run(store, common.overwrite, common.dry_run, &|rows| bar.advance(rows)))?;
    if !common.dry_run {
        runtime.block_on(copied_secrets::adopt(store, source_key));
    }
    Ok(())
}

/// The key file of the SQLite database. A backup has it under the default name. A recorded configuration counts only if
/// it uses SQLite, because a server on PostgreSQL may have run in this directory since and recorded the cluster's key.
fn source_key_file(directory: &Path) -> Result<PathBuf, Failure> {
    let default = directory.join(KEY_FILE_NAME);
    if !directory.join(RECORDED_CONFIGURATION).exists() {
        return Ok(default);
    }
    let Some(mut record) = Record::read(directory)? else { return Ok(default) };
    record.move_to(directory);
    let settings = record.settings(Vec::new())?;
    Ok(if compose::uses_sqlite(&settings)? { secrets::key_file(&settings, directory) } else { default })
}

fn target_settings(target: &RunArguments, url: Option<String>) -> Result<Settings, Failure> {
    let mut settings = load_settings(target.config.as_deref(), &target.data, FileAccess::Write)?;
    if let Some(url) = url {
        settings.storage.url = url;
        settings.storage.url_file = None;
    }
    if compose::uses_sqlite(&settings)? {
        return Err(CopyError::NotPostgres.into());
    }
    // The store is opened with the source's directory, whose key is not the target's.
    settings.storage.secrets_key_file = Some(secrets::key_file(&settings, &target.data));
    Ok(settings)
}

/// Where the single process keeps its uploads. `--config` and the variables describe the cluster, so they do not apply.
fn source_storage(directory: &Path) -> Result<FileStorage, Failure> {
    let default = FileStorage::Directory(directory.join(UPLOADS));
    if directory.join(MANIFEST).exists() && !directory.join(RECORDED_CONFIGURATION).exists() {
        return Ok(default);
    }
    let Some(mut record) = Record::read(directory)? else {
        output::print_error_line(format_args!(
            "No server has recorded its configuration in {}, so uploads are read from {default}. If they are in files.directory or S3, \
             import a backup that was made with --config.",
            directory.display()
        ));
        return Ok(default);
    };
    record.move_to(directory);
    check_recorded_paths(&record, FileAccess::Read)?;
    let settings = record.settings(Vec::new())?;
    // A server that has run here on PostgreSQL since then has recorded the cluster's storage.
    Ok(if compose::uses_sqlite(&settings)? { file_storage(&settings, directory) } else { default })
}
