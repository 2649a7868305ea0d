//! The `vesta config` subcommands.

use std::path::PathBuf;

use clap::Subcommand;
use vesta_connection_manager::check_certificate;
use vesta_wire::tls::NodeTls;

use super::{Failure, output};
use crate::compose::{Roles, host_certificates, node_tls_files};
use crate::config::{ConfigError, Settings, document, environment, load, secrets};

/// The subcommands of `vesta config`.
#[derive(Debug, Subcommand)]
pub enum ConfigAction {
    /// Print every key with its documentation and default.
    PrintDefault,
    /// Check a configuration file, the VESTA_… variables and the certificate and secret files that they name.
    Check {
        /// The configuration file. Without one, the defaults and VESTA_… variables are checked.
        file: Option<PathBuf>,
        /// The same as FILE.
        #[arg(long, value_name = "FILE", conflicts_with = "file")]
        config: Option<PathBuf>,
    },
}

impl ConfigAction {
    /// Runs the subcommand.
    pub fn run(self) -> Result<(), Failure> {
        match self {
            ConfigAction::PrintDefault => output::text(document::default_file()),
            ConfigAction::Check { file, config } => {
                let file = file.or(config);
                let settings = load(file.as_deref(), environment())?;
                check_certificates(&settings)?;
                secrets::storage(&settings)?;
                secrets::redis(&settings)?;
                secrets::openfire(&settings)?;
                crate::compose::authentication::policies(
                    &settings,
                    &crate::compose::plugins(&settings, Roles::All, Default::default())?,
                )?;
                crate::compose::authentication::client_cas(&settings)?;
                crate::compose::check_addresses(&settings)?;
                if settings.components.external.iter().any(|it| it.secret.is_some() || it.secret_file.is_some()) {
                    secrets::components(&settings)?;
                } else if !settings.components.external.is_empty() {
                    output::error_line(
                        "vesta: warning: the components have no secrets, so only a connection manager can use this configuration",
                    );
                }
                settings.bridges.prepare(None).map_err(|reason| ConfigError::Invalid { key: "bridges", reason })?;
                crate::compose::trust(&settings)?;
                secrets::otlp_headers(&settings)?;
                for host in &settings.hosts {
                    secrets::complete_modules(&mut crate::config::load::modules_of(&settings.modules, host)?)?;
                }
                let export = crate::telemetry::Export::resolve(&settings.telemetry, environment())?;
                for warning in export.warnings.into_iter().chain(settings.console.plaintext_warning()) {
                    output::error_line(format_args!("vesta: warning: {warning}"));
                }
                match file {
                    Some(file) => output::line(format_args!("{} is good.", file.display())),
                    None => output::line("No file was given. The defaults and VESTA_… variables are good."),
                }
            }
        }
        Ok(())
    }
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
