//! Builds the registry of a process's metrics.

use std::fmt;
use std::path::{Path, PathBuf};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use vesta_admin::Health;
use vesta_router::RouterMetrics;
use vesta_telemetry::{Queue, QueueCollector};

use super::{CertificateExpiry, Roles};
use crate::config::live::RELOAD_COUNTER;

/// The parts of a node that metrics are read from.
#[derive(Clone, Default)]
pub struct MetricSources {
    /// The connection manager's metrics.
    pub manager: vesta_connection_manager::Metrics,
    /// The router's metrics.
    pub router: std::sync::Arc<RouterMetrics>,
    /// The certificates in use.
    pub expiry: CertificateExpiry,
    /// The readiness checks.
    pub health: Health,
}

impl MetricSources {
    /// The metrics of a process with these roles and this data directory.
    pub fn registry(&self, roles: Roles, data: &Path) -> Registry {
        let mut registry = Registry::default();
        crate::telemetry::register_process_metrics(&mut registry);
        vesta_wire::metrics::register(&mut registry);
        crate::telemetry::register_build_info(&mut registry, role_label(roles));
        registry.register(
            "vesta_config_reloads",
            "Reloads of the configuration or a secret file, by result",
            RELOAD_COUNTER.clone(),
        );
        if roles != Roles::SessionRouter {
            vesta_connection_manager::register(&self.manager, &mut registry);
        }
        if roles != Roles::ConnectionManager {
            self.register_router_metrics(&mut registry);
        }
        #[cfg(feature = "bridges")]
        if roles == Roles::All {
            vesta_bridges::register_metrics(&mut registry);
        }
        registry.register_collector(Box::new(self.expiry.clone()));
        registry.register_collector(Box::new(QueueCollector(queues(roles))));
        registry.register_collector(Box::new(NodeState {
            roles,
            health: self.health.clone(),
            data_directory: data.into(),
        }));
        registry
    }

    /// Registers the metrics of the router and of the crates that run inside it.
    fn register_router_metrics(&self, registry: &mut Registry) {
        self.router.register(registry);
        let of_modules = vesta_modules::MANIFESTS.iter().map(|(name, manifest)| (*name, manifest.events));
        for (module, events) in of_modules.chain(vesta_engine::EVENTS).chain([vesta_admin::account::EVENTS]) {
            self.router.declare_module_events(module, events);
        }
        vesta_storage::metrics::register(registry);
        super::rollback::register_metrics(registry);
        super::last_backup::register_metrics(registry);
        vesta_identity::metrics::register(registry);
        vesta_push::metrics::register(registry);
        vesta_plugins::metrics::register(registry);
        crate::config::extensions::register_metrics(registry);
    }
}

fn role_label(roles: Roles) -> &'static str {
    match roles {
        Roles::All => "all",
        Roles::ConnectionManager => "connection-manager",
        Roles::SessionRouter => "session-router",
    }
}

/// The bounded queues of a process with these roles.
pub fn queues(roles: Roles) -> Vec<&'static Queue> {
    let mut queues = Vec::new();
    if roles != Roles::SessionRouter {
        queues.extend(vesta_connection_manager::metrics::QUEUES);
    }
    if roles != Roles::ConnectionManager {
        queues.extend(vesta_router::metrics::queues::ALL_QUEUES);
        queues.extend(vesta_storage::metrics::QUEUES);
    }
    queues.extend(crate::telemetry::QUEUES);
    queues
}

/// Collects the node's readiness and disk space at each scrape.
struct NodeState {
    roles: Roles,
    health: Health,
    data_directory: PathBuf,
}

impl fmt::Debug for NodeState {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("NodeState")
    }
}

impl Collector for NodeState {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut gauge = |name: &str, help: &str, value: u64| {
            ConstGauge::new(value).encode(encoder.encode_descriptor(name, help, None, MetricType::Gauge)?)
        };
        let (is_ready, _) = self.health.report(&[]);
        gauge("vesta_ready", "1 if all readiness checks pass, 0 if not.", is_ready.into())?;
        // A connection manager stores nothing, and a router's directory may not exist yet.
        if self.roles != Roles::ConnectionManager
            && let Ok(disk) = rustix::fs::statvfs(&self.data_directory)
        {
            gauge(
                "vesta_disk_free_bytes",
                "Free space on the data directory's file system.",
                disk.f_bavail * disk.f_frsize,
            )?;
            gauge("vesta_disk_size_bytes", "Size of the data directory's file system.", disk.f_blocks * disk.f_frsize)?;
        }
        Ok(())
    }
}
