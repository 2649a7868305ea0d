//! `vesta import`: imports data from Openfire, XEP-0227 files, a CSV file or a single process's SQLite database.

use std::collections::BTreeMap;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use vesta_migration::{Importer, Options, Report, openfire, users, xep0227};

use super::database::{Database, ProgressDisplay, host_services, io_failure, read_file};
use super::{Failure, RunArguments, import_sqlite, output};
use crate::compose::authentication::password_rules;
use crate::config::authentication::{Authentication, Provider};

/// The sources of an import.
#[derive(Debug, Subcommand)]
pub enum ImportAction {
    /// Import an Openfire installation, and print the configuration that matches it.
    Openfire {
        /// A postgres:// or mysql:// URL; the directory of a stopped Openfire with an embedded database, or its .script file; or a
        /// plain dump of pg_dump.
        source: String,
        /// Openfire's conf/security.xml, for encrypted passwords. Default: the one in Openfire's directory.
        #[arg(long, value_name = "FILE")]
        security_xml: Option<PathBuf>,
        /// Openfire's domain. Default: the one in its database.
        #[arg(long)]
        domain: Option<String>,
        /// Save the configuration, with its secrets, to this new file instead of printing it.
        #[arg(long, value_name = "FILE")]
        write_config: Option<PathBuf>,
        #[command(flatten)]
        common: ImportOptions,
    },
    /// Import XEP-0227 files, as ejabberd, Prosody and `vesta export` write them.
    Xep0227 {
        /// Files, or directories of .xml files.
        #[arg(required = true, value_name = "PATH")]
        paths: Vec<PathBuf>,
        #[command(flatten)]
        common: ImportOptions,
    },
    /// Create users from a CSV file with the columns username and password, and optionally name and email.
    Csv {
        /// The CSV file to import.
        file: PathBuf,
        /// The domain of user names that have none. Default: the first host.
        #[arg(long)]
        domain: Option<String>,
        #[command(flatten)]
        common: ImportOptions,
    },
    /// Copy a single process's SQLite database and files into PostgreSQL and the configured file storage.
    Sqlite {
        /// The single process's data directory, or a backup of it.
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
    /// Replace what exists already. From CSV, only the password, name and email address. The server must be stopped.
    #[arg(long)]
    pub(super) overwrite: bool,
    /// Print the report as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    pub(super) target: RunArguments,
}

impl ImportAction {
    pub(super) fn run(self) -> Result<(), Failure> {
        match self {
            Self::Openfire { source, security_xml, domain, write_config, common } => common.import_openfire(
                &openfire::Source { location: source, security_xml_path: security_xml, domain },
                write_config.as_deref(),
            ),
            Self::Xep0227 { paths, common } => {
                let name = Vec::from_iter(paths.iter().map(|path| absolute_path(path))).join(" ");
                let (report, ()) =
                    common.import(&common.open_database()?, &name, |importer| xep0227::import(importer, &paths))?;
                common.print_report(&report, None);
                Ok(())
            }
            Self::Csv { file, domain, common } => common.import_csv(&file, domain),
            Self::Sqlite { directory, to, common } => {
                import_sqlite::run(&directory, to, &common).map(|report| common.print_report(&report, None))
            }
        }
    }
}

fn absolute_path(path: &Path) -> String {
    path.canonicalize().unwrap_or_else(|_| path.into()).display().to_string()
}

impl ImportOptions {
    fn open_database(&self) -> Result<Database, Failure> {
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
    fn import<T>(
        &self,
        database: &Database,
        name: &str,
        read: impl FnOnce(&mut Importer) -> vesta_migration::Result<T>,
    ) -> Result<(Report, T), Failure> {
        let options = Options {
            source_id: vesta_xmpp::sasl::encode_base64(
                &vesta_xmpp::sasl::Hash::Sha256.compute_digest(name.as_bytes())[..12],
            ),
            dry_run: self.dry_run,
            overwrite: self.overwrite,
            hosts: database.hosts()?,
            new_host_services: host_services(&database.settings.modules),
            scram_iterations: database.settings.authentication.scram_iterations,
            now: crate::clock::now(),
        };
        let mut importer = Importer::new(
            database.runtime.handle().clone(),
            database.store.clone(),
            options,
            Box::new(ProgressDisplay::new()),
        )?;
        match read(&mut importer) {
            Ok(outcome) => Ok((importer.finish()?, outcome)),
            Err(error) => {
                let report = importer.abort()?;
                if report.lines().next().is_some() {
                    self.print_report(&report, None);
                    output::print_error_line(
                        "The import has stopped. Run it again when the cause is fixed; nothing is imported twice.",
                    );
                }
                Err(error.into())
            }
        }
    }

    fn print_report(&self, report: &Report, configuration: Option<String>) {
        if self.json {
            let report = serde_json::json!({ "dry_run": self.dry_run, "report": Vec::from_iter(report.lines()), "configuration": configuration });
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

    fn import_openfire(&self, source: &openfire::Source, config_file: Option<&Path>) -> Result<(), Failure> {
        if let Some(path) = config_file.filter(|path| path.exists()) {
            return Err(Failure::Usage(format!("{} exists already; --write-config needs a new file", path.display())));
        }
        // The input's name omits a URL's credentials, because they may change between two runs.
        let name = source.location.split_once("://").map_or_else(
            || absolute_path(source.location.as_ref()),
            |(_, rest)| rest.rsplit('@').next().and_then(|location| location.split('?').next()).unwrap_or(rest).into(),
        );
        let (report, configuration) =
            self.import(&self.open_database()?, &name, |importer| openfire::import(importer, source))?;
        self.print_report(&report, config_file.is_none().then(|| configuration.to_text(false)));
        let Some(path) = config_file else { return Ok(()) };
        let file = std::fs::File::options().write(true).create_new(true).mode(0o600).open(path);
        file.and_then(|mut file| file.write_all(configuration.to_text(true).as_bytes())).map_err(io_failure(path))
    }

    fn import_csv(&self, file: &Path, domain: Option<String>) -> Result<(), Failure> {
        let (bytes, database, mut rules) =
            (read_file(file, users::FILE_BYTES_MAX)?, self.open_database()?, BTreeMap::new());
        for host in &database.settings.hosts {
            let config = Authentication::for_host(&database.settings, host)?;
            if config.has(Provider::Internal) {
                rules.insert(host.domain.as_str(), password_rules(&config)?);
            }
        }
        let domain = domain.unwrap_or_else(|| database.settings.hosts[0].domain.clone());
        let read = |importer: &mut Importer| match users::import(importer, &bytes, &domain, &|domain| {
            rules.get(domain).cloned()
        }) {
            Err(vesta_migration::Error::Input(reason)) => {
                Err(vesta_migration::Error::Input(format!("{}: {reason}", file.display())))
            }
            outcome => outcome,
        };
        self.print_report(&self.import(&database, &absolute_path(file), read)?.0, None);
        Ok(())
    }
}
