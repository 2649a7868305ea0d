//! `vesta backup`: makes or checks a backup.

use std::fmt::Display;
use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::Args;
use tokio::runtime::Runtime;
use vesta_import_export::backup::layout::RECORDED_CONFIGURATION;
use vesta_import_export::backup::{self, Backup, CreateOptions, Created, FileStorage, Installation};

use super::location::{bucket_path, is_archive, open_archive, open_repository};
use super::series::{self, Candidate};
use crate::clock;
use crate::command::common::data_directory::{FileAccess, Purpose, load_settings, open_installation};
use crate::command::common::spool::Spool;
use crate::command::common::{Failure, RunArguments, build_runtime, io_failure, output, stdio};
use crate::command::data::database::no_database_error;
use crate::compose::SQLITE_FILE_NAME;
use crate::config::record::Record;

/// A longer list of problems or remarks is cut off.
const PRINTED_LINES_MAX: usize = 20;

/// The options of `vesta backup`.
#[derive(Debug, Args)]
pub struct BackupArguments {
    /// A new or empty directory for the backup, or `-` for a tar archive on standard output. With --check, an existing
    /// backup: a directory, an archive, or `-` for standard input.
    #[arg(value_name = "DIR")]
    destination: PathBuf,
    /// Make no backup, but check that DIR is complete and undamaged.
    #[arg(long, group = "mode", conflicts_with_all = ["without_uploads", "allow_missing_files"])]
    check: bool,
    /// Add a checked archive to the series in DIR, and then delete all but the newest COUNT. DIR can be
    /// s3://BUCKET/PREFIX.
    #[arg(long, group = "mode", value_name = "COUNT")]
    keep: Option<NonZeroUsize>,
    /// Make no backup, but list the series in DIR, the oldest first.
    #[arg(long, group = "mode")]
    list: bool,
    /// Make no backup, but copy an archive that --list shows to standard output.
    #[arg(long, group = "mode")]
    fetch: bool,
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
    pub(crate) fn run(self) -> Result<(), Failure> {
        let runtime = build_runtime(1)?;
        if self.check {
            self.run_check(&runtime)
        } else if self.list {
            series::list(&runtime, &self.destination, &self.source)
        } else if self.fetch {
            series::fetch(&self.destination, &self.source)
        } else {
            self.create(&runtime)
        }
    }

    fn destination_name(&self) -> String {
        if !stdio::is_dash(&self.destination) {
            self.destination.display().to_string()
        } else if self.check {
            "standard input".into()
        } else {
            "standard output".into()
        }
    }

    fn run_check(&self, runtime: &Runtime) -> Result<(), Failure> {
        let backup = if is_archive(&self.destination) {
            let archive = open_archive(&self.destination, &self.source)?;
            let spool = Spool::new(&self.source.data)?;
            Backup::check_archive(runtime.handle(), archive, spool.path(), clock::now())?
        } else {
            Backup::check(runtime.handle(), &self.destination, clock::now())?
        };
        print_findings(&backup);
        let directory = self.destination_name();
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
        let mut source = open_installation(runtime, &settings, data, Purpose::Backup)?;
        if source.postgres.is_none() && !data.join(SQLITE_FILE_NAME).is_file() {
            return Err(no_database_error(data));
        }
        let record = Record::new(&settings, data).map_err(io_failure(data))?;
        let outside_files = record.outside_files();
        let options = CreateOptions {
            configuration: record.without_locations().to_text().map_err(io_failure(data))?,
            key_file: crate::config::secrets::key_file(&settings, data),
            without_uploads: self.without_uploads,
            now: clock::now(),
        };
        print_left_out("files that the configuration names outside the data directory", &outside_files);
        match self.keep {
            Some(keep) => self.add_to_series(runtime, &mut source, &options, keep.get()),
            None => self.create_single(&mut source, &options),
        }
    }

    /// Writes one backup to a directory or to standard output.
    fn create_single(&self, source: &mut Installation, options: &CreateOptions) -> Result<(), Failure> {
        let is_stream = stdio::is_dash(&self.destination);
        let created = if is_stream {
            let spool = Spool::new(&source.data)?;
            stdio::write_output(|out| Ok(backup::create_archive(source, spool.path(), out, options)?))?
        } else if bucket_path(&self.destination).is_some() {
            return Err(Failure::Usage("a bucket holds a series of backups; add --keep COUNT".into()));
        } else {
            backup::create(source, &self.destination, options)?
        };
        print_omissions(&created);
        if let Some(reason) = self.why_incomplete(&created, &source.files) {
            let message = format!("the backup in {} is incomplete: {reason}", self.destination_name());
            let is_fatal = is_stream || requires_uploads(source) || !created.read_errors.is_empty();
            if is_fatal {
                return Err(Failure::Unreachable(message));
            }
            output::print_error_line(format_args!("Warning: {message}."));
        } else {
            record_success(source, options);
        }
        let note = self.note_on_uploads(&created, &source.files);
        output::print_line(format_args!("The backup is in {}.{note}", self.destination_name()));
        Ok(())
    }

    /// Older backups are deleted only when the new one is complete, checked and stored.
    fn add_to_series(
        &self,
        runtime: &Runtime,
        source: &mut Installation,
        options: &CreateOptions,
        keep: usize,
    ) -> Result<(), Failure> {
        let repository = open_repository(&self.destination, &self.source)?;
        let candidate = Candidate::write(&repository, source, options)?;
        print_omissions(&candidate.created);
        if let Some(reason) = self.why_incomplete(&candidate.created, &source.files) {
            return Err(Failure::Unreachable(format!("the new backup is incomplete, and is discarded: {reason}")));
        }
        candidate.check(runtime, options.now)?;
        let name = runtime.block_on(repository.add(&candidate.path, options.now))?;
        record_success(source, options);
        let note = self.note_on_uploads(&candidate.created, &source.files);
        output::print_line(format_args!(
            "The backup is in {}, and has passed its check.{note}",
            self.destination.join(&name).display()
        ));
        for deleted in runtime.block_on(repository.prune(keep, &name))? {
            output::print_line(format_args!("Deleted {deleted}."));
        }
        Ok(())
    }

    /// Why the new backup counts as incomplete, with the remedy. `None` if it is complete.
    fn why_incomplete(&self, created: &Created, storage: &FileStorage) -> Option<String> {
        if !created.read_errors.is_empty() || created.bucket_error.is_some() {
            return Some("some files cannot be read. Give this command access to them".into());
        }
        // In a series, a backup without the key file must not displace the older backups that have it.
        if created.key_fault.is_some() && self.keep.is_some() && !self.allow_missing_files {
            return Some(
                "it lacks the key file. Restore that, or use --allow-missing-files if you keep it elsewhere".into(),
            );
        }
        let count = created.missing_uploads.len();
        if count == 0 || self.allow_missing_files {
            return None;
        }
        Some(format!(
            "{storage} lacks {count} of the uploads that the database lists. Name the server's configuration \
             with --config, or use --allow-missing-files if they are lost"
        ))
    }

    /// A sentence, with a leading space, on the uploads that the backup lacks. Empty if there is nothing to say.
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

/// For an SQLite directory without a record, missing uploads are only a warning, so that scripts for earlier releases
/// keep working.
fn requires_uploads(source: &Installation) -> bool {
    source.postgres.is_some() || source.data.join(RECORDED_CONFIGURATION).exists()
}

fn record_success(source: &mut Installation, options: &CreateOptions) {
    if let Err(error) = source.record_backup(options.now) {
        output::print_error_line(format_args!("The console will not show this backup: {error}"));
    }
}

fn print_omissions(created: &Created) {
    print_left_out("tables that are not Vesta's", &created.foreign_tables);
    print_left_out("files that this user cannot read", &created.skipped_files);
    print_list(&created.missing_uploads);
    print_list(&created.read_errors);
    print_list(created.key_fault.as_slice());
    print_list(created.bucket_error.as_slice());
}

pub(super) fn print_findings(backup: &Backup) {
    let mut problems = backup.problems();
    problems.sort_by_key(|problem| problem.is_upload());
    print_list(&backup.notes);
    print_list(&problems);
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
