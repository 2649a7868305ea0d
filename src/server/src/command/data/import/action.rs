//! `vesta import`: imports data from Openfire, XEP-0227 files, a CSV file or a single process's SQLite database.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use vesta_import_export::{Importer, Options, RenameMap, Report, users};

use super::sqlite;
use crate::command::common::spool::Spool;
use crate::command::common::stdio::read_file;
use crate::command::common::{Failure, RunArguments, io_failure, output, stdio};
use crate::command::data::backup::location::BackupDirectory;
use crate::command::data::database::{Database, ProgressDisplay, host_services};
use crate::compose::authentication::password_rules;
use crate::config::authentication::{Authentication, Provider};

/// How much of the hash of an input's name identifies that input.
const SOURCE_ID_BYTES: usize = 12;

/// The sources of an import.
#[derive(Debug, Subcommand)]
pub enum ImportAction {
    /// Import an Openfire installation, and print the configuration that matches it.
    Openfire {
        /// A URL of PostgreSQL or MySQL; the directory of a stopped Openfire with an embedded database, or its .script
        /// file; an SQL dump of PostgreSQL, MySQL, SQL Server or Oracle; or a directory with an SQL or CSV file for
        /// each table. `-` reads a dump or a tar archive from standard input.
        source: String,
        /// Openfire's conf/security.xml, for encrypted passwords. Default: the one in Openfire's directory or archive.
        /// `-` reads it, or a tar archive of conf, from standard input.
        #[arg(long, value_name = "FILE")]
        security_xml: Option<PathBuf>,
        /// Openfire's domain. Default: the one in its database.
        #[arg(long)]
        domain: Option<String>,
        /// Save the configuration, with its secrets, to this new file instead of printing it. `-` is standard output.
        #[arg(long, value_name = "FILE")]
        write_config: Option<PathBuf>,
        #[command(flatten)]
        common: ImportOptions,
    },
    /// Import XEP-0227 files, as ejabberd, Prosody, Tigase, Openfire's export plug-in and `vesta export` write them.
    Xep0227 {
        /// Files, or directories of .xml files. `-` reads a file or a tar archive from standard input.
        #[arg(required = true, value_name = "PATH")]
        paths: Vec<PathBuf>,
        /// The domain for a file in the Openfire plug-in's own format, which names none. Default: the only host.
        #[arg(long)]
        domain: Option<String>,
        #[command(flatten)]
        common: ImportOptions,
    },
    /// Create users from a CSV file with the columns username and password, and optionally name and email.
    Csv {
        /// The CSV file to import, or `-` for standard input.
        file: PathBuf,
        /// The domain of user names that have none. Default: the first host.
        #[arg(long)]
        domain: Option<String>,
        #[command(flatten)]
        common: ImportOptions,
    },
    /// Copy a single process's SQLite database and files into PostgreSQL and the configured file storage.
    Sqlite {
        /// The single process's data directory, or a backup of it. `-` reads a tar archive from standard input.
        #[arg(value_name = "DIR")]
        directory: PathBuf,
        /// The PostgreSQL URL. Default: storage.url.
        #[arg(long, value_name = "URL")]
        to: Option<String>,
        #[command(flatten)]
        common: ImportOptions,
    },
}

/// The options of every import.
#[derive(Debug, Args)]
pub struct ImportOptions {
    /// Read everything and report, but import nothing.
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Replace what exists already. From CSV, only the password, name, email address and lock. The server must be
    /// stopped.
    #[arg(long)]
    pub(super) overwrite: bool,
    /// Print the report as JSON.
    #[arg(long)]
    pub(super) json: bool,
    /// Also write the report to this CSV file, with a row for every changed or skipped item. `-` is standard output.
    #[arg(long, value_name = "FILE")]
    pub(super) report: Option<PathBuf>,
    /// Rename accounts and rooms. Each line of the file has an old and a new name, such as `ann lee,ann.lee`. Not for
    /// `import sqlite`. The file can be `-`, or part of the tar archive on standard input.
    #[arg(long, value_name = "FILE")]
    pub(super) rename_map: Option<PathBuf>,
    #[command(flatten)]
    pub(super) target: RunArguments,
    /// Identifies standard input across runs, because the path of its spool changes.
    #[arg(skip)]
    pub(super) stream_name: Option<String>,
}

impl ImportAction {
    pub(crate) fn run(mut self) -> Result<(), Failure> {
        if !cfg!(feature = "importers") && matches!(self, Self::Openfire { .. } | Self::Xep0227 { .. }) {
            // This build lacks the importers, so `import_files` fails. Let it fail before standard input is read.
            return self.import_files();
        }
        self.reserve_output()?;
        let options = self.options();
        if !options.report.as_deref().is_some_and(stdio::is_dash) {
            return self.receive_and_import();
        }
        // The report is sent last, so that its reader cannot stop the import halfway.
        let spool = Spool::new(&options.target.data)?;
        let path = options.report.insert(spool.path().join("report.csv"));
        let report = std::fs::File::create_new(&path).map_err(io_failure(path))?;
        let outcome = self.receive_and_import();
        outcome.and(stdio::copy_to_output(report))
    }

    fn receive_and_import(mut self) -> Result<(), Failure> {
        let Some(mut received) = self.receive()? else { return self.import_files() };
        let outcome = self.use_files(&mut received).and_then(|()| self.import_files());
        outcome.map_err(|failure| received.without_paths(failure))
    }

    fn import_files(self) -> Result<(), Failure> {
        match self {
            #[cfg(feature = "importers")]
            Self::Openfire { source, security_xml, domain, write_config, common } => common.import_openfire(
                &vesta_import_export::openfire::Source { location: source, security_xml_path: security_xml, domain },
                write_config.as_deref(),
            ),
            #[cfg(feature = "importers")]
            Self::Xep0227 { paths, domain, common } => common.import_xep0227(&paths, domain.as_deref()),
            #[cfg(not(feature = "importers"))]
            Self::Openfire { .. } | Self::Xep0227 { .. } => {
                Err(crate::command::common::failure::missing_feature("importers"))
            }
            Self::Csv { file, domain, common } => common.import_csv(&file, domain),
            Self::Sqlite { common, .. } if common.rename_map.is_some() => Err(Failure::Usage(
                "`import sqlite` takes no --rename-map; use `vesta ctl user rename` afterwards".into(),
            )),
            Self::Sqlite { directory, to, common } => {
                let directory = BackupDirectory::open(&directory, &common.target)?;
                sqlite::run(&directory.path, to, &common).and_then(|report| common.conclude(&report, None))
            }
        }
    }
}

pub(super) fn absolute_path(path: &Path) -> String {
    path.canonicalize().unwrap_or_else(|_| path.into()).display().to_string()
}

fn read_rename_map(path: &Path, report: &mut Report) -> Result<RenameMap, Failure> {
    RenameMap::parse(&read_file(path, users::FILE_BYTES_MAX)?, report)
        .map_err(|error| vesta_import_export::Error::Input(format!("{}: {error}", path.display())).into())
}

/// Adds the file's name to an error in its content.
fn with_file_name(error: vesta_import_export::Error, file: &Path) -> vesta_import_export::Error {
    match error {
        vesta_import_export::Error::Input(reason) => {
            vesta_import_export::Error::Input(format!("{}: {reason}", file.display()))
        }
        error => error,
    }
}

impl ImportOptions {
    pub(super) fn open_database(&self) -> Result<Database, Failure> {
        let database = Database::open(&self.target, !self.dry_run)?;
        if self.overwrite && !self.dry_run {
            database.check_not_in_use(
                &self.target.data,
                "stop it for --overwrite. `vesta ctl user import` can change passwords while it runs",
            )?;
        }
        Ok(database)
    }

    /// Runs `read` with a new importer, and returns the report. `name` identifies the input across runs.
    pub(super) fn import<T>(
        &self,
        database: &Database,
        name: &str,
        read: impl FnOnce(&mut Importer) -> vesta_import_export::Result<T>,
    ) -> Result<(Report, T), Failure> {
        let options = self.importer_options(database, name)?;
        let mut report = self.new_report()?;
        let rename_map = self.rename_map.as_deref().map(|path| read_rename_map(path, &mut report)).transpose()?;
        let mut importer = Importer::new(
            database.runtime.handle().clone(),
            database.store.clone(),
            options,
            Box::new(ProgressDisplay::new()),
            report,
        )?;
        if let Some(map) = rename_map {
            importer.set_rename_map(map);
        }
        match read(&mut importer) {
            Ok(outcome) => Ok((importer.finish()?, outcome)),
            Err(error) => {
                self.report_aborted(&importer.abort()?);
                Err(error.into())
            }
        }
    }

    fn importer_options(&self, database: &Database, name: &str) -> Result<Options, Failure> {
        let name = self.stream_name.as_deref().unwrap_or(name);
        let name_digest = vesta_xmpp::sasl::Hash::Sha256.compute_digest(name.as_bytes());
        Ok(Options {
            source_id: vesta_xmpp::sasl::encode_base64(&name_digest[..SOURCE_ID_BYTES]),
            dry_run: self.dry_run,
            overwrite: self.overwrite,
            hosts: database.hosts()?,
            new_host_services: host_services(&database.settings.modules),
            scram_iterations: database.settings.authentication.scram_iterations,
            now: crate::clock::now(),
        })
    }

    /// Reports what an import has done before an error stopped it.
    fn report_aborted(&self, report: &Report) {
        if report.lines().next().is_some() {
            self.print_report(report, None);
            output::print_error_line(
                "The import has stopped. Run it again when the cause is fixed; nothing is imported twice.",
            );
        }
        if let Err(failure) = self.finish_report_file(report) {
            output::print_error_line(failure);
        }
    }

    /// An empty report, which also writes the file of `--report`.
    pub(super) fn new_report(&self) -> Result<Report, Failure> {
        match self.report.as_deref() {
            Some(path) => Report::with_file(path).map_err(io_failure(path)),
            None => Ok(Report::default()),
        }
    }

    fn finish_report_file(&self, report: &Report) -> Result<(), Failure> {
        let Some(path) = &self.report else { return Ok(()) };
        report.finish_file().map_err(io_failure(path))
    }

    /// Reports an import that has reached the end of its input.
    pub(super) fn conclude(&self, report: &Report, configuration: Option<String>) -> Result<(), Failure> {
        self.print_report(report, configuration);
        if let Some(cause) = report.why_nothing_is_imported() {
            output::print_error_line(format!("Nothing is imported ({cause})."));
        }
        if report.is_truncated() && self.report.is_none() {
            output::print_error_line("Some lists above are cut short. --report FILE names every item.");
        }
        self.finish_report_file(report)
    }

    fn print_report(&self, report: &Report, configuration: Option<String>) {
        if self.json {
            let lines = vesta_notice::in_english(serde_json::json!(Vec::from_iter(report.lines())));
            let report =
                serde_json::json!({ "dry_run": self.dry_run, "report": lines, "configuration": configuration });
            return output::print_json(&report);
        }
        output::print_text(report);
        if let Some(configuration) = configuration {
            output::print_text(format_args!("\n# The matching configuration:\n{configuration}"));
        }
        if self.dry_run {
            output::print_heading("# This was a dry run. Nothing was imported.");
        }
    }

    fn import_csv(&self, file: &Path, domain: Option<String>) -> Result<(), Failure> {
        let bytes = read_file(file, users::FILE_BYTES_MAX)?;
        let database = self.open_database()?;
        let mut rules = BTreeMap::new();
        for host in &database.settings.hosts {
            let config = Authentication::for_host(&database.settings, host)?;
            if config.has(Provider::Internal) {
                rules.insert(host.domain.as_str(), password_rules(&config)?);
            }
        }
        let domain = domain.unwrap_or_else(|| database.settings.hosts[0].domain.clone());
        let read = |importer: &mut Importer| {
            let outcome = users::import(importer, &bytes, &domain, &|host| rules.get(host).cloned());
            outcome.map_err(|error| with_file_name(error, file))
        };
        let (report, _) = self.import(&database, &absolute_path(file), read)?;
        self.conclude(&report, None)
    }
}
