//! `vesta import sqlite`: copies a single process's data into a cluster's database and file storage.

use std::path::Path;
use std::sync::Arc;

use futures_util::TryStreamExt;
use object_store::local::LocalFileSystem;
use object_store::{ObjectStore, ObjectStoreExt};
use tokio::io::AsyncWriteExt;
use vesta_migration::{Progress, Report};
use vesta_storage::{CopyError, SqliteCopy};

use super::Failure;
use super::database::{Database, ProgressDisplay, io_failure, no_database_error};
use super::import::ImportOptions;
use crate::compose::{self, ADMIN_SOCKET_FILE, SQLITE_FILE_NAME};
use crate::config::{environment, load};

pub(super) fn run(directory: &Path, url: Option<String>, common: &ImportOptions) -> Result<Report, Failure> {
    let (source, mut settings) =
        (directory.join(SQLITE_FILE_NAME), load(common.target.config.as_deref(), environment())?);
    if !source.is_file() {
        return Err(no_database_error(directory));
    }
    if let Some(url) = url {
        (settings.storage.url, settings.storage.url_file) = (url, None);
    }
    if compose::uses_sqlite(&settings)? {
        return Err(CopyError::NotPostgres.into());
    }
    let (database, bar, mut report) =
        (Database::open_with(settings, directory, true)?, ProgressDisplay::new(), Report::default());
    if std::os::unix::net::UnixStream::connect(directory.join(ADMIN_SOCKET_FILE)).is_ok() {
        report.record_skipped(
            "changes",
            directory.display(),
            "the single process still runs, and what it stores from now on is not copied",
        );
    }
    if !common.dry_run {
        database.check_not_in_use(Path::new("/dev/null"), "stop the cluster's routers first")?;
    }
    // Work on a snapshot, so that schema migrations do not change the source database.
    let scratch = tempfile::Builder::new()
        .prefix("copy-")
        .tempdir_in(directory)
        .or_else(|_| tempfile::tempdir())
        .map_err(io_failure(directory))?;
    database.runtime.block_on(async {
        let snapshot = scratch.path().join(SQLITE_FILE_NAME);
        vesta_storage::snapshot(&source, &snapshot).await?;
        let copy = SqliteCopy::open(&snapshot).await?;
        copy.tables.iter().for_each(|(table, rows)| report.record_imported(table, *rows as usize));
        bar.begin(copy.tables.iter().map(|(_, rows)| rows).sum());
        // Files are copied first, because a second run of the command copies the files again, but not the database.
        copy_files(&database, &directory.join("files"), common.dry_run, &mut report).await?;
        copy.run(database.existing_store(directory)?, common.overwrite, common.dry_run, &|rows| bar.advance(rows))
            .await?;
        Ok(report)
    })
}

async fn copy_files(database: &Database, source: &Path, dry_run: bool, report: &mut Report) -> Result<(), Failure> {
    let (files, failed) = (&database.settings.files, |error: &dyn std::fmt::Display| {
        Failure::Unreachable(format!("cannot copy the uploaded files: {error}"))
    });
    if !source.is_dir()
        || files.directory.as_ref().is_some_and(|target| target.canonicalize().ok() == source.canonicalize().ok())
    {
        return Ok(());
    }
    let from = LocalFileSystem::new_with_prefix(source).map_err(|error| failed(&error))?;
    if let Some(directory) = files.directory.as_ref().filter(|_| !dry_run) {
        compose::make_directory(directory)?;
    }
    let has_target = files.directory.is_some() || files.s3_bucket.is_some();
    let to = (has_target && !dry_run)
        .then(|| compose::open_upload_storage(&database.settings, source))
        .transpose()
        .map_err(|error| failed(&error))?;
    let mut objects = from.list(None);
    while let Some(object) = objects.try_next().await.map_err(|error| failed(&error))? {
        if let Some(to) = &to {
            copy_file(&from, to.clone(), &object.location).await.map_err(|error| failed(&error))?;
        }
        match has_target {
            true => report.record_imported("uploaded files", 1),
            false => report.record_skipped(
                "uploaded files",
                source.display(),
                "[files] names no storage; copy this directory's content to the cluster's",
            ),
        }
    }
    Ok(())
}

async fn copy_file(
    from: &dyn ObjectStore,
    to: Arc<dyn ObjectStore>,
    name: &object_store::path::Path,
) -> std::io::Result<()> {
    let (mut parts, mut writer) =
        (from.get(name).await?.into_stream(), object_store::buffered::BufWriter::new(to, name.clone()));
    while let Some(part) = parts.try_next().await? {
        writer.put(part).await?;
    }
    writer.shutdown().await
}
