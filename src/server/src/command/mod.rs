//! The command line. Commands print only through `output`, which escapes users' text.

#![deny(clippy::print_stdout, clippy::print_stderr)]

mod backup;
mod backup_location;
mod backup_series;
mod ban;
#[cfg(feature = "bridges")]
mod bridge;
mod certificates;
mod chat_page;
mod check;
mod cluster;
mod config;
mod confirmation;
mod copied_secrets;
mod ctl;
mod data_directory;
mod database;
mod database_admin;
mod export;
mod group;
mod idle;
mod import;
mod import_input;
#[cfg(feature = "importers")]
mod import_other_server;
mod import_sqlite;
mod invite;
mod kubernetes;
mod metrics_listener;
mod output;
mod preflight;
mod probe;
mod pubsub;
mod received;
mod recover;
mod registry;
mod report;
mod request;
mod restore;
mod room;
mod send;
mod serve;
mod short_names;
mod smoke_test;
mod spool;
mod status;
mod stdio;
mod verbs;
mod welcome;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};

use self::data_directory::{FileAccess, load_settings};
use crate::compose::{ComposeError, Roles};
use crate::config::quantity::Period;
use crate::config::{ConfigError, environment, load};

/// Vesta, an XMPP server for one laptop or many machines.
#[derive(Debug, Parser)]
#[command(version, about, max_term_width = 100)]
pub struct Command {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Run the whole server in one process, on SQLite unless PostgreSQL is configured.
    Serve {
        /// The domain in users' addresses, if the configuration has no `hosts`. Can be repeated. Default: localhost.
        #[arg(long, value_parser = serve::parse_domain)]
        domain: Vec<String>,
        #[command(flatten)]
        arguments: RunArguments,
    },
    /// Run a cluster's connection manager, which accepts clients.
    ConnectionManager(RunArguments),
    /// Run a cluster's session router, which routes stanzas and uses the database.
    SessionRouter(RunArguments),
    /// Run the bridges to IRC, MQTT or Matrix, as components of any XMPP server.
    #[cfg(feature = "bridges")]
    Bridge(bridge::BridgeArguments),
    #[cfg(not(feature = "bridges"))]
    #[command(hide = true, disable_help_flag = true)]
    Bridge {
        #[arg(allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Administer a running server: accounts, sessions, rooms, domains, settings, access and the cluster.
    Ctl(ctl::Ctl),
    /// Send a message or a file, through any XMPP server.
    Send(send::SendArguments),
    /// Log in and send a message at an interval, and report the result as metrics.
    Probe(Box<probe::ProbeArguments>),
    /// Print or check the configuration.
    #[command(subcommand)]
    Config(config::ConfigAction),
    /// Check a deployment's DNS records, file store or push apps.
    #[command(subcommand)]
    Check(check::CheckAction),
    /// Create the certificates for mutual TLS between nodes.
    #[command(subcommand)]
    Certificates(certificates::CertificatesAction),
    /// Install the files of the chat page.
    #[command(subcommand)]
    ChatPage(chat_page::ChatPageAction),
    /// Create or update the database schema, and exit. Servers also do this at start-up if their database role may change the schema.
    Migrate(RunArguments),
    /// Inspect the database, or distribute it with Citus.
    #[command(subcommand)]
    Database(database_admin::DatabaseAction),
    /// Import users and their data from another server, from a file, or from a single process into a cluster.
    #[command(subcommand)]
    Import(import::ImportAction),
    /// Export the server's data as XEP-0227, or everything about one account.
    Export(export::ExportArguments),
    /// Back up the database, uploads and certificates of a single process or a cluster, also while it runs. Or check a backup.
    Backup(backup::BackupArguments),
    /// Check a backup, and restore it to the configured database and file storage.
    Restore(restore::RestoreArguments),
    /// Record the configuration and wait, without a server. This keeps a container alive for restores and imports.
    Idle(RunArguments),
    /// Run a task of the Helm chart's Jobs, inside a pod.
    #[command(subcommand)]
    Kubernetes(kubernetes::KubernetesAction),
    /// Print a script that completes vesta's commands in a shell.
    Completions {
        /// The shell to print the script for.
        shell: clap_complete::Shell,
    },
}

/// The options of the commands that run a server.
#[derive(Debug, Args)]
pub struct RunArguments {
    /// Data directory, for the SQLite database, generated certificates and Raft logs.
    #[arg(long, default_value = DEFAULT_DATA_DIRECTORY, value_name = "DIR")]
    pub data: PathBuf,
    /// Configuration file. Without one, a server uses the defaults, and other commands use the configuration that the server has
    /// recorded in the data directory. VESTA_… variables override either.
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
}

/// The default data directory.
pub const DEFAULT_DATA_DIRECTORY: &str = "./vesta-data";

/// A command's error, worded for the person who ran the command.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// The configuration is invalid or unreadable.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A role can't be started.
    #[error(transparent)]
    Compose(#[from] ComposeError),
    /// An operating system call failed.
    #[error("{what}: {reason}")]
    Io {
        /// A description of the failed operation.
        what: String,
        /// The operating system's error.
        reason: std::io::Error,
    },
    /// An import or export has stopped.
    #[error(transparent)]
    Migration(#[from] vesta_migration::Error),
    /// A snapshot or copy of the database has failed.
    #[error(transparent)]
    Copy(#[from] vesta_storage::CopyError),
    /// Telemetry could not be set up.
    #[error(transparent)]
    Telemetry(#[from] crate::telemetry::TelemetryError),
    /// The server returned an error.
    #[error(transparent)]
    Administration(#[from] vesta_wire::administration::AdministrationError),
    /// The server refused an administration command.
    #[error(transparent)]
    Refused(#[from] vesta_admin::Error),
    /// A call to the Kubernetes API has failed.
    #[error(transparent)]
    Kubernetes(#[from] crate::kubernetes::ApiError),
    /// A Helm release's Secrets could not be brought up to date.
    #[error(transparent)]
    Secrets(#[from] crate::kubernetes::secrets::SecretsError),
    /// The server does not answer.
    #[error("{0}")]
    Unreachable(String),
    /// The command was used incorrectly.
    #[error("{0}")]
    Usage(String),
    /// An essential part of the process failed. The log has the cause.
    #[error("the server stopped because of a fatal error; see the log")]
    Ended,
    /// A second signal arrived during graceful shutdown.
    #[error("a second signal cut the shutdown short")]
    Interrupted,
}

impl Failure {
    /// Prints the failure to standard error as one line. A parser's multi-line report on the operator's own input keeps its layout.
    pub(crate) fn print(&self) {
        let has_layout = match self {
            Failure::Config(_) | Failure::Compose(ComposeError::Config(_)) => true,
            // The reports of the TOML and regular expression parsers, on a setting or a rule.
            Failure::Refused(vesta_admin::Error { kind: vesta_admin::ErrorKind::Invalid, detail }) => {
                detail.ends_with("`\n") || detail.contains("regex parse error:\n")
            }
            _ => false,
        };
        let text = format!("vesta: {self}");
        if has_layout { output::print_error_text(text) } else { output::print_error_line(text) }
    }

    /// The exit code: 78 (EX_CONFIG) for configuration errors, 64 (EX_USAGE) for usage errors, otherwise 1.
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Failure::Config(_) | Failure::Compose(ComposeError::Setting { .. } | ComposeError::Config(_)) => {
                ExitCode::from(78)
            }
            Failure::Usage(_) | Failure::Refused(vesta_admin::Error { kind: vesta_admin::ErrorKind::Invalid, .. }) => {
                ExitCode::from(64)
            }
            _ => ExitCode::FAILURE,
        }
    }
}

impl Command {
    /// The complete clap definition, including the `vesta ctl` subcommands generated from the registry of administration commands.
    pub fn clap_definition() -> clap::Command {
        Self::command()
            .name("vesta")
            .mut_subcommand("ctl", |ctl| short_names::add_help(verbs::arrange(registry::add_commands(ctl))))
    }

    /// Parses the process's arguments and runs the command.
    ///
    /// # Errors
    /// See [`Failure`].
    pub fn run_from_arguments() -> Result<(), Failure> {
        let matches = short_names::parse_arguments(Self::clap_definition)?;
        let ctl = matches.subcommand_matches("ctl");
        let invocation = ctl.map(registry::parse_invocation).transpose()?.flatten();
        ctl.map_or(Ok(()), confirmation::confirm)?;
        match invocation {
            Some(call) => build_runtime(1)?.block_on(call.run()),
            None => Self::from_arg_matches(&matches).unwrap_or_else(|error| error.exit()).run(),
        }
    }

    fn run(self) -> Result<(), Failure> {
        if matches!(
            self.action,
            Action::Config(_) | Action::Migrate(_) | Action::Database(_) | Action::Import(_) | Action::Export(_)
        ) {
            crate::telemetry::print_database_warnings();
        }
        match self.action {
            Action::Serve { domain, arguments } => serve::run(&arguments, &domain, Roles::All),
            Action::ConnectionManager(arguments) => serve::run(&arguments, &[], Roles::ConnectionManager),
            Action::SessionRouter(arguments) => serve::run(&arguments, &[], Roles::SessionRouter),
            #[cfg(feature = "bridges")]
            Action::Bridge(arguments) => arguments.run(),
            #[cfg(not(feature = "bridges"))]
            Action::Bridge { .. } => Err(missing_feature("bridges")),
            Action::Send(arguments) => arguments.run(),
            Action::Probe(arguments) => arguments.run(),
            Action::Ctl(ctl) => ctl.run(),
            Action::Config(action) => action.run(),
            Action::Check(action) => action.run(),
            Action::Certificates(action) => action.run(),
            Action::ChatPage(action) => action.run(),
            Action::Migrate(arguments) => migrate(&arguments),
            Action::Database(action) => action.run(),
            Action::Import(action) => action.run(),
            Action::Export(arguments) => arguments.run(),
            Action::Backup(arguments) => arguments.run(),
            Action::Restore(arguments) => arguments.run(),
            Action::Idle(arguments) => idle::run(&arguments),
            Action::Kubernetes(action) => action.run(),
            Action::Completions { shell } => {
                let mut script = Vec::new();
                clap_complete::generate(shell, &mut Self::clap_definition(), "vesta", &mut script);
                output::print_text(String::from_utf8_lossy(&script));
                Ok(())
            }
        }
    }
}

fn migrate(arguments: &RunArguments) -> Result<(), Failure> {
    // The chart's Job has only a variable, and a migration needs no more than the database.
    let has_only_variable = arguments.config.is_none()
        && !arguments.data.exists()
        && environment().any(|(name, _)| name.starts_with("VESTA_STORAGE_URL"));
    let settings = if has_only_variable {
        load(None, environment())?
    } else {
        load_settings(arguments.config.as_deref(), &arguments.data, FileAccess::None)?
    };
    build_runtime(1)?.block_on(crate::compose::migrate(&settings, &arguments.data))?;
    output::print_line("The database schema is up to date.");
    Ok(())
}

/// The error of a command that this build leaves out.
#[cfg(not(all(feature = "bridges", feature = "importers")))]
fn missing_feature(feature: &str) -> Failure {
    Failure::Usage(format!("this binary was built without the Cargo feature `{feature}`; build it with that feature"))
}

/// Parses a duration on the command line.
fn parse_period(text: &str) -> Result<Period, String> {
    Period::try_from(text.to_owned())
}

/// Builds a runtime with `threads` worker threads, or one per core if `threads` is 0.
fn build_runtime(threads: u16) -> Result<tokio::runtime::Runtime, Failure> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    if threads > 0 {
        builder.worker_threads(threads.into());
    }
    builder.enable_all().build().map_err(|reason| Failure::Io { what: "cannot start the async runtime".into(), reason })
}

/// The former name of [`DEFAULT_DATA_DIRECTORY`].
#[deprecated(note = "renamed to `DEFAULT_DATA_DIRECTORY`")]
pub const DEFAULT_DATA: &str = DEFAULT_DATA_DIRECTORY;
