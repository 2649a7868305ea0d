//! Checks that a role could start: for `vesta config check --role`, and for the Helm chart's Job that runs before an
//! upgrade.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use serde::Deserialize;

use crate::command::common::{Failure, output};
use crate::compose::{Roles, preflight};
use crate::config::{ConfigError, Settings, environment, load, secrets};
use crate::telemetry;

/// The command that will use a configuration.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub enum Role {
    /// All roles in one process.
    Serve,
    /// A session router.
    SessionRouter,
    /// A connection manager.
    ConnectionManager,
    /// Bridges in a process of their own.
    Bridge,
}

impl Role {
    /// The errors that would stop this role at its start.
    pub(super) fn start_errors(self, settings: &Settings) -> Vec<Failure> {
        let of_node = |roles| preflight::start_errors(settings, roles).into_iter().map(Failure::from).collect();
        let mut errors: Vec<Failure> = match self {
            Self::Serve => of_node(Roles::All),
            Self::SessionRouter => of_node(Roles::SessionRouter),
            Self::ConnectionManager => of_node(Roles::ConnectionManager),
            Self::Bridge => Vec::from_iter(check_bridges(settings).err()),
        };
        errors.extend(check_telemetry(settings).err());
        errors
    }
}

fn check_bridges(settings: &Settings) -> Result<(), Failure> {
    crate::config::bridges::build(settings, &Default::default())
        .map_err(|reason| ConfigError::Invalid { key: "bridges", reason })?;
    Ok(())
}

fn check_telemetry(settings: &Settings) -> Result<(), Failure> {
    telemetry::check_log_level(&settings.telemetry.log)?;
    telemetry::ExportSettings::resolve(&settings.telemetry, environment())?;
    secrets::otlp_headers(settings)?;
    Ok(())
}

/// A volume or a source of variables that the real pod needs.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Input {
    /// Such as `Secret ldap`.
    name: String,
    /// Where the real pod mounts it. Empty for a source of variables.
    path: String,
    /// Where the Job mounts its keys under their own names.
    probe: PathBuf,
    keys: Vec<String>,
    /// The Job does not mount it, because the release creates it or only the real pod can have it.
    skipped: bool,
    /// It may set configuration keys through variables.
    sets_keys: bool,
    /// For a Secret that is read once, and that no pod waits for: a file that exists if the installed release names it
    /// too.
    used_marker: Option<PathBuf>,
}

impl Input {
    fn is_used(&self) -> bool {
        self.used_marker.as_deref().is_some_and(Path::exists)
    }

    /// Describes what is missing. The kubelet mounts a missing object as a directory with only its own `..` entries.
    fn missing(&self) -> Option<String> {
        if let Some(key) = self.keys.iter().find(|key| !self.probe.join(key).exists()) {
            return Some(format!("the {} is missing, or has no key {key:?}", self.name));
        }
        is_empty(&self.probe).then(|| format!("the {} is missing or empty", self.name))
    }

    /// Whether an error is about a file of this volume.
    fn is_named_in(&self, error: &str) -> bool {
        let mut words = error.split([' ', '"', '`', ':', ';', ',', '(', ')']);
        !self.path.is_empty() && words.any(|word| Path::new(word).starts_with(&self.path))
    }
}

/// Whether a directory is unreadable, or has only the kubelet's own entries.
fn is_empty(directory: &Path) -> bool {
    let Ok(entries) = std::fs::read_dir(directory) else { return true };
    entries.flatten().all(|entry| entry.file_name().as_encoded_bytes().starts_with(b".."))
}

/// The options of `vesta config preflight`.
#[derive(Debug, Args)]
pub struct PreflightArguments {
    /// The command that the pod runs.
    role: Role,
    /// The new configuration file.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// A file that exists only if the release is installed. Until then, Secrets may be missing.
    #[arg(long, value_name = "FILE")]
    installed: PathBuf,
    /// A volume or a source of variables that the pod needs.
    #[arg(long = "input", value_name = "JSON", value_parser = |text: &str| serde_json::from_str::<Input>(text))]
    inputs: Vec<Input>,
}

impl PreflightArguments {
    pub(super) fn run(self) -> Result<(), Failure> {
        let mut errors = self.configuration_errors();
        for input in self.inputs.iter().filter(|input| !input.skipped && !input.is_used()) {
            let Some(missing) = input.missing() else { continue };
            // Before the first installation, the pods wait for a missing input. No pod waits for one with a marker.
            let must_exist_now = self.installed.exists() || input.used_marker.is_some();
            if must_exist_now {
                errors.insert(format!("{missing}. Create it first, or add its name to preflight.skip"));
            } else {
                output::print_error_line(format_args!("vesta: warning: {missing}. The pods will wait for it"));
            }
        }
        if !errors.is_empty() {
            let reason = Vec::from_iter(errors).join("\n");
            return Err(ConfigError::Value { origin: "the new pods would not start".into(), reason }.into());
        }
        output::print_line("The configuration is good.");
        Ok(())
    }

    /// The errors that no absent input explains.
    fn configuration_errors(&self) -> BTreeSet<String> {
        let absent = Vec::from_iter(self.inputs.iter().filter(|input| input.skipped || input.missing().is_some()));
        let errors = match load(Some(&self.config), environment()) {
            Ok(settings) => self.role.start_errors(&settings),
            Err(error @ (ConfigError::Invalid { .. } | ConfigError::Coded { .. })) => vec![error.into()],
            Err(error) => return BTreeSet::from([error.to_string()]),
        };
        let is_explained = |error: &String| absent.iter().any(|input| input.sets_keys || input.is_named_in(error));
        errors.iter().map(Failure::to_string).filter(|error| !is_explained(error)).collect()
    }
}
