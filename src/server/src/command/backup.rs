//! `vesta backup`: makes or checks a backup.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use clap::Args;
use tokio::runtime::Runtime;
use vesta_migration::backup::layout::RECORDED_CONFIGURATION;
use vesta_migration::backup::{self, Backup, CreateOptions, Created, FileStorage, Installation};

use super::data_directory::{FileAccess, load_settings, open_installation};
use super::database::{io_failure, no_database_error};
use super::{Failure, RunArguments, build_runtime, output};
use crate::clock;
use crate::compose::SQLITE_FILE_NAME;
use crate::config::record::Record;

/// A longer list of problems or remarks is cut off.
const PRINTED_LINES_MAX: usize = 20;

/// The options of `vesta backup`.
#[derive(Debug, Args)]
pub struct BackupArguments {
    /// A new or empty directory for the backup. With --check, an existing backup.
    #[arg(value_name = "DIR")]
    destination: PathBuf,
    /// Make no backup, but check that DIR is complete and undamaged.
    #[arg(long, conflicts_with_all = ["without_uploads", "allow_missing_files"])]
    check: bool,
    /// Leave out the uploaded files, because you back up their bucket or directory in another way.
    #[arg(long)]
    without_uploads: bool,
    /// Succeed even if the file storage has lost uploads. They are still listed.
    #[arg(long)]
    allow_missing_files: bool,
    #[command(flatten)]
    source: RunArguments,
}

impl BackupArguments {
    pub(super) fn run(self) -> Result<(), Failure> {
        let runtime = build_runtime(1)?;
        if self.check { self.run_check(&runtime) } else { self.create(&runtime) }
    }

    fn run_check(&self, runtime: &Runtime) -> Result<(), Failure> {
        let backup = check(runtime, &self.destination)?;
        let directory = self.destination.display();
        if !backup.problems().is_empty() {
            return Err(Failure::Unreachable(format!("the backup in {directory} has failed the check")));
        }
        output::print_line(format_args!(
            "The backup in {directory} is complete. Uploaded files: {}.",
            backup.upload_count()
        ));
        Ok(())
    }

    fn create(&self, runtime: &Runtime) -> Result<(), Failure> {
        let RunArguments { data, config } = &self.source;
        let settings = load_settings(config.as_deref(), data, FileAccess::Read)?;
        let mut source = open_installation(runtime, &settings, data)?;
        if source.postgres.is_none() && !data.join(SQLITE_FILE_NAME).is_file() {
            return Err(no_database_error(data));
        }
        let record = Record::new(&settings, data).map_err(io_failure(data))?;
        let outside_files = record.outside_files();
        let options = CreateOptions {
            configuration: record.without_locations().to_text().map_err(io_failure(data))?,
            without_uploads: self.without_uploads,
            now: clock::now(),
        };
        let created = backup::create(&mut source, &self.destination, &options)?;
        print_left_out("tables that are not Vesta's", &created.foreign_tables);
        print_left_out("files that the configuration names outside the data directory", &outside_files);
        print_left_out("files that this user cannot read", &created.skipped_files);
        print_list(&created.missing_uploads);
        print_list(&created.read_errors);
        print_list(created.bucket_error.as_slice());
        if let Some(reason) = self.why_incomplete(&created, &source.files) {
            let message = format!("the backup in {} is incomplete: {reason}", self.destination.display());
            if requires_uploads(&source) || !created.read_errors.is_empty() {
                return Err(Failure::Unreachable(message));
            }
            output::print_error_line(format_args!("Warning: {message}."));
        } else if let Err(error) = source.record_backup(options.now) {
            output::print_error_line(format_args!("The console will not show this backup: {error}"));
        }
        let note = self.note_on_uploads(&created, &source.files);
        output::print_line(format_args!("The backup is in {}.{note}", self.destination.display()));
        Ok(())
    }

    fn why_incomplete(&self, created: &Created, storage: &FileStorage) -> Option<String> {
        if !created.read_errors.is_empty() || created.bucket_error.is_some() {
            return Some("some files cannot be read. Give this command access to them".into());
        }
        let count = created.missing_uploads.len();
        (count > 0 && !self.allow_missing_files).then(|| {
            format!(
                "{storage} lacks {count} of the uploads that the database lists. Name the server's configuration with --config, or use \
                 --allow-missing-files if they are lost"
            )
        })
    }

    fn note_on_uploads(&self, created: &Created, storage: &FileStorage) -> String {
        if self.without_uploads {
            format!(" The uploaded files are in {storage}, and are not part of it.")
        } else if created.bucket_error.is_some() {
            " The uploaded files are in the S3 bucket, and are not part of it.".into()
        } else if self.allow_missing_files && !created.missing_uploads.is_empty() {
            format!(" It lacks {} of the uploaded files.", created.missing_uploads.len())
        } else {
            String::new()
        }
    }
}

/// For an SQLite directory without a record, missing uploads are only a warning, so that scripts for earlier releases keep working.
fn requires_uploads(source: &Installation) -> bool {
    source.postgres.is_some() || source.data.join(RECORDED_CONFIGURATION).exists()
}

/// Checks a backup, and prints the findings.
pub(super) fn check(runtime: &Runtime, directory: &Path) -> Result<Backup, Failure> {
    let backup = Backup::check(runtime.handle(), directory, clock::now())?;
    let mut problems = backup.problems();
    problems.sort_by_key(|problem| problem.is_upload());
    print_list(&backup.notes);
    print_list(&problems);
    Ok(backup)
}

fn print_list(lines: &[impl Display]) {
    lines.iter().take(PRINTED_LINES_MAX).for_each(output::print_error_line);
    if lines.len() > PRINTED_LINES_MAX {
        output::print_error_line(format_args!("… and {} more", lines.len() - PRINTED_LINES_MAX));
    }
}

fn print_left_out(description: &str, names: &[String]) {
    if !names.is_empty() {
        output::print_error_line(format_args!("Keep your own copy of the {description}: {}", names.join(", ")));
    }
}
