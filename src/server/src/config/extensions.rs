//! The extensions that are compiled into this binary. They determine which tables `[extensions]` can have.

use std::sync::{Arc, OnceLock};

use serde::de::DeserializeOwned;
use vesta_admin::registry::Registry as Commands;
use vesta_engine::Host;
use vesta_engine::module::Module;
use vesta_management::Declarations;

use super::{ConfigError, Settings};

/// The registry of a process's metrics.
pub type Metrics = prometheus_client::registry::Registry;

/// A module with its configuration, commands and metrics. All nodes of a cluster must run the same binary.
pub trait Extension: Send + Sync + 'static {
    /// The extension's name. Its configuration is the table `[extensions.NAME]`.
    const NAME: &'static str;

    /// The type that `[extensions.NAME]` deserializes into. A missing table is read as an empty one.
    type Config: DeserializeOwned;

    /// Builds the module of one virtual host. Called again when its run-time settings or the global ones change, so
    /// long-lived state belongs in `self`.
    fn module(&self, config: Self::Config, host: &Host) -> Arc<dyn Module>;

    /// Declares the module's commands, periodic jobs and personal data, as a built-in module does.
    fn declare(&self, _declarations: &mut Declarations) {}

    /// Adds low-level admin commands, whose handlers take a `vesta_admin` `Call` directly. Prefer
    /// [`Extension::declare`].
    fn commands(&self, _commands: &mut Commands) {}

    /// Adds metrics to the routers' `/metrics`.
    fn metrics(&self, _metrics: &mut Metrics) {}
}

/// An object-safe form of [`Extension`].
pub(crate) trait DynExtension: Send + Sync {
    fn name(&self) -> &'static str;
    /// Parses the extension's configuration and, if `host` is given, builds that host's module.
    fn load(&self, settings: &Settings, host: Option<&Host>) -> Result<Option<Arc<dyn Module>>, ConfigError>;
    fn add_declarations(&self, declarations: &mut Declarations);
    fn add_commands(&self, commands: &mut Commands);
    fn add_metrics(&self, metrics: &mut Metrics);
}

impl<E: Extension> DynExtension for E {
    fn name(&self) -> &'static str {
        E::NAME
    }

    fn load(&self, settings: &Settings, host: Option<&Host>) -> Result<Option<Arc<dyn Module>>, ConfigError> {
        let table = settings.extensions.get(E::NAME).cloned().unwrap_or_else(|| toml::Table::new().into());
        let invalid = |error: toml::de::Error| ConfigError::Value {
            origin: format!("extensions.{}", E::NAME),
            reason: error.to_string(),
        };
        let config = table.try_into().map_err(invalid)?;
        Ok(host.map(|host| self.module(config, host)))
    }

    fn add_declarations(&self, declarations: &mut Declarations) {
        self.declare(declarations);
    }

    fn add_commands(&self, commands: &mut Commands) {
        self.commands(commands);
    }

    fn add_metrics(&self, metrics: &mut Metrics) {
        self.metrics(metrics);
    }
}

pub(crate) static INSTALLED_EXTENSIONS: OnceLock<Vec<Box<dyn DynExtension>>> = OnceLock::new();

pub(crate) fn installed_extensions() -> &'static [Box<dyn DynExtension>] {
    INSTALLED_EXTENSIONS.get().map_or(&[], Vec::as_slice)
}

/// Checks that each table in `[extensions]` names an installed extension, and that each extension's configuration
/// parses.
pub(crate) fn validate_config(settings: &Settings) -> Result<(), ConfigError> {
    for name in settings.extensions.keys() {
        let is_installed = installed_extensions().iter().any(|extension| extension.name() == name);
        if !is_installed {
            let reason = format!("this binary has no extension {name:?}");
            return Err(ConfigError::Invalid { key: "extensions", reason });
        }
    }
    for extension in installed_extensions() {
        extension.load(settings, None)?;
    }
    Ok(())
}

/// Builds the modules of all extensions for one virtual host.
pub(crate) fn load_modules(settings: &Settings, host: &Host) -> Result<Vec<Arc<dyn Module>>, ConfigError> {
    let mut modules = Vec::new();
    for extension in installed_extensions() {
        modules.extend(extension.load(settings, Some(host))?);
    }
    Ok(modules)
}

pub(crate) fn register_metrics(metrics: &mut Metrics) {
    installed_extensions().iter().for_each(|it| it.add_metrics(metrics));
}
