//! Builds the engine, at start-up and again when hosts or settings change.

use std::sync::Arc;

use vesta_admin::xep0133::ServiceAdministration;
use vesta_engine::{Engine, Host, Timestamp};

use super::{ComposeError, Roles};
use crate::config::authentication::{Authentication, Provider};
use crate::config::{Settings, load, secrets};

/// What all engines of a process have in common.
#[derive(Clone)]
pub struct EngineBuilder {
    pub roles: Roles,
    pub service_administration: Arc<ServiceAdministration>,
    started_at: Timestamp,
}

impl EngineBuilder {
    pub fn new(roles: Roles) -> Self {
        Self { roles, service_administration: Arc::default(), started_at: crate::clock::now() }
    }

    /// The engine, with each host's modules. A connection manager only reads its features, and has no access to the modules' secrets.
    ///
    /// # Errors
    /// A host's modules are misconfigured.
    pub fn build(&self, settings: &Settings) -> Result<Arc<Engine>, ComposeError> {
        let mut hosts = Vec::new();
        for host in &settings.hosts {
            let mut config = load::modules_of(&settings.modules, host)?;
            if config.upload.url.is_empty() {
                config.upload.url = super::web::upload_url(settings, self.roles, &host.domain).unwrap_or_default();
            }
            if self.roles != Roles::ConnectionManager {
                secrets::complete_modules(&mut config)?;
            }
            config.anonymous = Authentication::of(settings, host)?.has(Provider::Anonymous);
            config.archive.is_searchable = settings.storage.search_index;
            config.components.external = super::peers::components_of(settings, &host.domain);
            let mut modules = vesta_modules::all(&config, self.started_at);
            // Before the capabilities, which hash the features of all other modules.
            modules.insert(modules.len().saturating_sub(1), self.service_administration.clone());
            hosts.push((Host { domain: host.domain.clone() }, modules));
        }
        let engine = vesta_engine::engine::Settings {
            roster_items_max: settings.limits.roster_items,
            scram_iterations: settings.authentication.scram_iterations,
            logins: match self.roles {
                Roles::ConnectionManager => Default::default(),
                _ => super::authentication::policies(settings)?,
            },
            peers: super::peers::engine_settings(settings, self.roles)?,
        };
        Ok(Arc::new(Engine::new(engine, hosts)))
    }
}
