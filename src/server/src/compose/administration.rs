//! Starts a router's administration layer and gives it access to the configuration.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use vesta_admin::settings::{Configuration, Entry, IdentitySettings, Setting};
use vesta_admin::{Admin, Config, Parts};
use vesta_router::Router;
use vesta_xmpp::BareJid;

use super::ComposeError;
use super::console::Listeners;
use super::engine::EngineBuilder;
use super::router::RunningRouter;
use crate::config::authentication::Authentication;
use crate::config::{LiveSettings, Settings, runtime, secrets};

/// Starts the administration layer and applies the run-time settings. Also returns the console's URL, if the console listens.
pub(super) async fn start(
    live: &LiveSettings,
    engines: &EngineBuilder,
    running_router: &RunningRouter,
    data: &std::path::Path,
    console: Listeners,
) -> Result<(Arc<Admin>, Option<String>), ComposeError> {
    let file_settings = live.get();
    let config = Config {
        admins: file_settings.administration.admins.iter().filter_map(|account| BareJid::parse(account).ok()).collect(),
        default_domain: file_settings.hosts[0].domain.clone(),
        console_url: console.url.clone(),
        trusted_proxies: file_settings.clients.trusted_proxies.iter().map(|range| range.0).collect(),
        openfire_secret: secrets::openfire(&file_settings)?,
    };
    let files = super::files(&file_settings, data);
    let applied = Mutex::new((Vec::new(), file_settings.clone()));
    let configuration = RouterConfiguration {
        limits: super::console::limits(&file_settings),
        file_settings,
        applied,
        live: live.clone(),
        engines: engines.clone(),
        router: running_router.router.clone(),
    };
    let admin = Admin::start(Parts {
        config,
        router: running_router.router.clone(),
        backend: running_router.administration.clone(),
        store: running_router.store.clone(),
        configuration: Arc::new(configuration),
        warnings: crate::telemetry::warnings::recent,
        hub: engines.hub.clone(),
        files,
    });
    engines.service_administration.connect(&admin);
    engines.bridge_reports.connect(&admin);
    if let Err(error) = admin.refresh_settings().await {
        tracing::warn!(%error, "cannot read the run-time settings; retrying");
    }
    let url = console.serve(&admin, running_router);
    Ok((admin, url))
}

struct RouterConfiguration {
    /// The configuration at start-up.
    file_settings: Arc<Settings>,
    /// The run-time settings rows that were last applied, and the resulting configuration.
    applied: Mutex<(Vec<Entry>, Arc<Settings>)>,
    limits: vesta_admin::listener::Limits,
    live: LiveSettings,
    engines: EngineBuilder,
    router: Arc<Router>,
}

impl Configuration for RouterConfiguration {
    fn describe(&self, entries: &[Entry], domain: Option<&str>) -> Result<Vec<Setting>, String> {
        let known = Some(self.applied.lock()).filter(|applied| applied.0 == entries).map(|applied| applied.1.clone());
        let effective = match known {
            Some(effective) => effective,
            None => {
                let effective = runtime::overlay(&self.file_settings, entries)?;
                self.engines.build(&effective).map_err(|error| error.to_string())?;
                Arc::new(effective)
            }
        };
        runtime::describe(&self.file_settings, &effective, entries, domain)
    }

    fn check_addresses(&self, before: &[Entry], after: &[Entry]) -> Result<(), String> {
        let collisions = |entries| {
            let engine = self
                .engines
                .build(&runtime::overlay(&self.file_settings, entries)?)
                .map_err(|error| error.to_string())?;
            Ok::<_, String>(engine.collisions().to_vec())
        };
        let found = collisions(after)?;
        let known = if found.is_empty() { Vec::new() } else { collisions(before).unwrap_or_default() };
        found.iter().find(|collision| !known.contains(collision)).map_or(Ok(()), |collision| Err(collision.to_string()))
    }

    fn data_owners(&self, entries: &[Entry]) -> Result<BTreeMap<String, String>, String> {
        let engine =
            self.engines.build(&runtime::overlay(&self.file_settings, entries)?).map_err(|error| error.to_string())?;
        Ok(engine.data_owners())
    }

    fn identity(&self, host: &str) -> Option<IdentitySettings> {
        let effective = self.applied.lock().1.clone();
        let config = Authentication::of(&effective, effective.hosts.iter().find(|it| it.domain == host)?).ok()?;
        Some(IdentitySettings { ldap: config.ldap, oidc: config.oidc })
    }

    fn audit_retention(&self) -> Option<std::time::Duration> {
        self.file_settings.administration.audit_retention.map(|period| period.0)
    }

    fn listener_limits(&self) -> vesta_admin::listener::Limits {
        self.limits.clone()
    }

    fn plugins(&self) -> vesta_plugins::Config {
        self.applied.lock().1.plugins.clone()
    }

    fn apply(&self, entries: &[Entry]) -> Result<(), String> {
        let (effective, mut applied) = (runtime::overlay(&self.file_settings, entries)?, self.applied.lock());
        if effective != *applied.1 {
            let (engine, before) =
                (self.engines.build(&effective).map_err(|error| error.to_string())?, self.router.engine().clone());
            for collision in engine.collisions().iter().filter(|collision| !before.collisions().contains(collision)) {
                tracing::error!(%collision, "a service is off, because its address has another owner; correct the run-time settings");
            }
            self.router.replace_engine(engine);
            // Cached filter rules depend on the modules, and the data of a disabled service changes without its leader.
            if effective.hosts != applied.1.hosts || effective.modules != applied.1.modules {
                self.router.clear_caches();
            }
            self.engines
                .hub
                .retain_queues(|name| effective.plugins.grpc.iter().any(|it| it.enabled && it.name == name));
            self.live.set_log_level(&effective.telemetry.log);
            tracing::info!(hosts = effective.hosts.len(), "applied the run-time settings");
        }
        *applied = (entries.to_vec(), Arc::new(effective));
        Ok(())
    }
}
