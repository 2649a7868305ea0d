//! `vesta restore`: restores a backup to the configured database and file storage.

use std::path::{Path, PathBuf};

use clap::Args;
use tokio::runtime::Runtime;
use vesta_import_export::backup::layout::RECORDED_CONFIGURATION;
use vesta_import_export::backup::{Backup, Installation, RestoreOptions, delete_replaced, restore};
use vesta_storage::secrets::KEY_FILE_NAME;

use super::create;
use super::location::BackupDirectory;
use crate::command::common::data_directory::{FileAccess, Purpose, load_settings, open_installation};
use crate::command::common::{Failure, RunArguments, build_runtime, io_failure, output};
use crate::command::data::copied_secrets;
use crate::compose::{SQLITE_FILE_NAME, open_store};
use crate::config::record::Record;
use crate::config::{Settings, environment, secrets};

/// The options of `vesta restore`.
#[derive(Debug, Args)]
pub struct RestoreArguments {
    /// A directory or archive that `vesta backup` has made, or `-` for an archive on standard input. It is not changed.
    #[arg(value_name = "DIR", required_unless_present = "delete_replaced")]
    backup: Option<PathBuf>,
    /// Restore nothing, but delete the databases and certificates that earlier restores have kept in the data
    /// directory.
    #[arg(long, conflicts_with_all = ["backup", "dry_run", "overwrite", "allow_missing_files", "discard_uploads"])]
    delete_replaced: bool,
    /// Check the backup and the target, but restore nothing.
    #[arg(long)]
    dry_run: bool,
    /// Replace the data that the target has.
    #[arg(long)]
    overwrite: bool,
    /// Restore the rest of a backup in which files other than the database are missing or damaged.
    #[arg(long)]
    allow_missing_files: bool,
    /// Restore no uploaded files, as for a cluster without a file storage. Their links stop working.
    #[arg(long)]
    discard_uploads: bool,
    #[command(flatten)]
    target: RunArguments,
}

impl RestoreArguments {
    pub(crate) fn run(self) -> Result<(), Failure> {
        if let Some(backup) = &self.backup {
            return self.restore_from(backup);
        }
        let count = delete_replaced(&self.target.data)?;
        output::print_line(format_args!("Deleted the replaced files. Restores that had kept some: {count}."));
        Ok(())
    }

    fn restore_from(&self, location: &Path) -> Result<(), Failure> {
        let Self { dry_run, overwrite, allow_missing_files, discard_uploads, .. } = *self;
        let RunArguments { data, config } = &self.target;
        let settings = load_settings(config.as_deref(), data, FileAccess::Write)?;
        let runtime = build_runtime(1)?;
        let directory = BackupDirectory::open(location, &self.target)?;
        let backup = Backup::check(runtime.handle(), &directory.path, crate::clock::now())?;
        create::print_findings(&backup);
        let mut target = open_installation(&runtime, &settings, data, Purpose::Restore)?;
        if target.postgres.is_some() && !discard_uploads {
            check_file_storage(&backup, &settings)?;
        }
        let options =
            RestoreOptions { dry_run, overwrite, allow_missing_files, discard_uploads, now: crate::clock::now() };
        restore(&backup, &mut target, &options)?.iter().for_each(output::print_error_line);
        if !dry_run {
            if directory.path.join(KEY_FILE_NAME).exists() {
                adopt_restored_secrets(&runtime, &settings, data)?;
            }
            if let Err(error) = self.record_configuration(&directory.path, settings) {
                output::print_error_line(format_args!(
                    "Other commands need --config until the server has started: {error}"
                ));
            }
        }
        self.print_summary(&backup, &target);
        Ok(())
    }

    /// Prints where the database and the uploaded files were restored to.
    fn print_summary(&self, backup: &Backup, target: &Installation) {
        let verb = if self.dry_run { "This was a dry run. It would restore" } else { "Restored" };
        let database = match target.postgres {
            Some(_) => "PostgreSQL".to_owned(),
            None => self.target.data.join(SQLITE_FILE_NAME).display().to_string(),
        };
        let count = backup.upload_count();
        let uploads = if self.discard_uploads {
            format!("without the uploaded files ({count})")
        } else {
            format!("and the uploaded files ({count}) to {}", target.files)
        };
        output::print_line(format_args!("{verb} the database to {database}, {uploads}."));
    }

    /// Gives a new data directory a record, so that other commands find the restored data before a server has started.
    fn record_configuration(&self, backup: &Path, mut settings: Settings) -> Result<(), Failure> {
        let RunArguments { data, config } = &self.target;
        if data.join(RECORDED_CONFIGURATION).exists() {
            return Ok(());
        }
        if config.is_none() {
            let Some(mut record) = Record::read(backup)? else { return Ok(()) };
            record.move_to(data);
            settings = record.without_locations().settings(environment().collect())?;
        }
        Record::new(&settings, data).and_then(|record| record.write()).map_err(io_failure(data))
    }
}

/// If the configuration names another key file than the restored one, makes the store adopt the restored secrets.
fn adopt_restored_secrets(runtime: &Runtime, settings: &Settings, data: &Path) -> Result<(), Failure> {
    let restored_key = data.join(KEY_FILE_NAME);
    if secrets::key_file(settings, data) == restored_key {
        return Ok(());
    }
    let is_single_process = true;
    let store = runtime.block_on(open_store(settings, data, is_single_process))?;
    runtime.block_on(copied_secrets::adopt(&store, &restored_key));
    runtime.block_on(store.close());
    Ok(())
}

/// Refuses to restore uploads to a cluster without a file storage. They would be lost in the data directory, because
/// only a single process serves them from there.
fn check_file_storage(backup: &Backup, Settings { cluster, files, .. }: &Settings) -> Result<(), Failure> {
    let count = backup.upload_count();
    let is_single_process = cluster.join.is_empty();
    let has_storage = files.s3_bucket.is_some() || files.directory.is_some();
    if count == 0 || is_single_process || has_storage {
        return Ok(());
    }
    Err(Failure::Usage(format!(
        "the backup has uploaded files ({count}), but this cluster has no storage for them, so nothing was restored; set \
         files.s3_bucket (the chart's s3.bucket) or files.directory, or restore the rest with --discard-uploads"
    )))
}
