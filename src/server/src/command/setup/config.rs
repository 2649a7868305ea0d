//! The `vesta config` subcommands.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use vesta_connection_manager::check_certificate;
use vesta_wire::tls::NodeTls;

use super::preflight::{PreflightArguments, Role};
use crate::command::common::received::Received;
use crate::command::common::{DEFAULT_DATA_DIRECTORY, Failure, output, stdio};
use crate::compose::{Roles, host_certificates, node_tls_files};
use crate::config::key_types::key_types;
use crate::config::reloadable::reloadable_keys;
use crate::config::renamed::current_name;
use crate::config::{ConfigError, Settings, document, environment, load, secrets};

/// The subcommands of `vesta config`.
#[derive(Debug, Subcommand)]
pub enum ConfigAction {
    /// Print every key with its documentation and default.
    PrintDefault,
    /// Print every key with its type, including former names.
    PrintKeys {
        /// Print only the keys that a reload applies.
        #[arg(long)]
        reloadable: bool,
    },
    /// Check a configuration file, the VESTA_… variables and the certificate and secret files that they name.
    Check {
        /// The configuration file, or `-` for standard input. Without one, the defaults and VESTA_… variables are
        /// checked.
        file: Option<PathBuf>,
        /// The same as FILE.
        #[arg(long, value_name = "FILE", conflicts_with = "file")]
        config: Option<PathBuf>,
        /// Check what this command needs to start, and only the files that it reads.
        #[arg(long)]
        role: Option<Role>,
    },
    /// Check a pod's next configuration. The Helm chart runs this before an upgrade.
    // The chart uses the alias, because an older image quotes an unknown subcommand in its error.
    #[command(hide = true, alias = "preflight (needs Vesta 0.1.2: raise image.tag, or set image.version=0.1.1)")]
    Preflight(PreflightArguments),
}

impl ConfigAction {
    /// Runs the subcommand.
    pub fn run(self) -> Result<(), Failure> {
        match self {
            ConfigAction::PrintDefault => output::print_text(document::default_file()),
            ConfigAction::Preflight(arguments) => arguments.run()?,
            ConfigAction::PrintKeys { reloadable } => {
                let mut types = key_types();
                if reloadable {
                    types.retain(|key, _| reloadable_keys().any(|it| it == current_name(key)));
                }
                for (key, type_name) in types {
                    output::print_line(format_args!("{key}: {type_name}"));
                }
            }
            ConfigAction::Check { file, config, role } => check(file.or(config).as_deref(), role)?,
        }
        Ok(())
    }
}

/// Runs `vesta config check`: fails at the first error, or prints the warnings and a confirmation.
fn check(file: Option<&Path>, role: Option<Role>) -> Result<(), Failure> {
    let settings = load_file_or_input(file)?;
    match role {
        Some(role) => {
            if let Some(first_error) = role.start_errors(&settings).into_iter().next() {
                return Err(first_error);
            }
        }
        None => check_for_any_role(&settings)?,
    }
    let export = crate::telemetry::ExportSettings::resolve(&settings.telemetry, environment())?;
    for warning in export.warnings.into_iter().chain(settings.console.plaintext_warning()) {
        output::print_error_line(format_args!("vesta: warning: {warning}"));
    }
    match file {
        Some(file) => output::print_line(format_args!("{} is good.", file.display())),
        None => output::print_line("No file was given. The defaults and VESTA_… variables are good."),
    }
    Ok(())
}

fn load_file_or_input(file: Option<&Path>) -> Result<Settings, Failure> {
    if !file.is_some_and(stdio::is_dash) {
        return Ok(load(file, environment())?);
    }
    let received = Received::new(stdio::open_input()?, DEFAULT_DATA_DIRECTORY.as_ref())?;
    Ok(load(Some(&received.only_file()?), environment())?)
}

/// Reads and checks everything that one of the roles reads at its start. The values themselves are discarded.
fn check_for_any_role(settings: &Settings) -> Result<(), Failure> {
    check_certificates(settings)?;
    check_storage(settings)?;
    secrets::redis_credentials(settings)?;
    secrets::acme_external_account(settings)?;
    secrets::openfire_secret(settings)?;
    crate::compose::account_pages_config(settings)?;
    check_authentication(settings)?;
    crate::compose::push::load(settings, Roles::All)?;
    crate::compose::check_addresses_unique(settings)?;
    check_component_secrets(settings)?;
    crate::config::bridges::build(settings, &Default::default())
        .map_err(|reason| ConfigError::Invalid { key: "bridges", reason })?;
    crate::compose::load_trust_store(settings)?;
    secrets::otlp_headers(settings)?;
    for host in &settings.hosts {
        secrets::load_module_secrets(&mut crate::config::load::host_modules_config(&settings.modules, host)?)?;
    }
    Ok(crate::telemetry::check_log_level(&settings.telemetry.log)?)
}

/// Checks the settings of the database, its replicas and the S3 bucket.
fn check_storage(settings: &Settings) -> Result<(), Failure> {
    let url = secrets::storage_credentials(settings)?.url;
    if url != "sqlite" {
        vesta_storage::SqlStore::validate_postgres_url(&url)
            .map_err(|error| ConfigError::Invalid { key: "storage.url", reason: error.to_string() })?;
    }
    crate::compose::replicas::check(settings)?;
    secrets::s3_credentials(settings)?;
    if settings.files.s3_endpoint.is_some() && settings.files.s3_bucket.is_none() {
        output::print_error_line("vesta: warning: without files.s3_bucket, only backups use files.s3_endpoint");
    }
    Ok(())
}

/// Checks the hosts' login policies, the first administrator, the client CAs and Kerberos.
fn check_authentication(settings: &Settings) -> Result<(), Failure> {
    let plugins = crate::compose::plugins(settings, Roles::All, Default::default())?;
    let policies = crate::compose::authentication::policies(settings, &plugins)?;
    crate::config::first_admin::check(settings, &policies)?;
    crate::compose::authentication::client_cas(settings)?;
    if let Some(warning) = crate::compose::kerberos::check(settings)? {
        output::print_error_line(warning);
    }
    Ok(())
}

/// Reads the external components' secrets. If none has a secret, that is only a warning.
fn check_component_secrets(settings: &Settings) -> Result<(), Failure> {
    if settings.components.external.iter().any(|it| it.secret.is_some() || it.secret_file.is_some()) {
        secrets::component_secrets(settings)?;
    } else if !settings.components.external.is_empty() {
        output::print_error_line(
            "vesta: warning: the components have no secrets, so only a connection manager can use this configuration",
        );
    }
    Ok(())
}

/// Loads the certificates and keys as a starting server would.
fn check_certificates(settings: &Settings) -> Result<(), ConfigError> {
    let invalid = |key, reason| ConfigError::Invalid { key, reason };
    for files in host_certificates(settings) {
        check_certificate(&files).map_err(|error| invalid("hosts.certificate", format!("{}: {error}", files.host)))?;
    }
    crate::compose::check_console_certificate(settings)?;
    let cluster = &settings.cluster;
    for (key, path) in
        [("cluster.ca", &cluster.ca), ("cluster.certificate", &cluster.certificate), ("cluster.key", &cluster.key)]
    {
        if let Some(path) = path {
            std::fs::File::open(path).map_err(|error| invalid(key, format!("{}: {error}", path.display())))?;
        }
    }
    if let Some(files) = node_tls_files(settings) {
        NodeTls::load(files).map_err(|error| invalid("cluster.certificate", error.to_string()))?;
    }
    Ok(())
}
