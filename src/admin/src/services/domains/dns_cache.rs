//! Keeps the outcome of each host's last DNS check, so that the set-up checklist never waits for DNS.

use std::sync::Arc;

use super::dns::{Record, RecordStatus, check_host};
use crate::error::{ErrorKind, Result, no_domain};
use crate::state::Admin;
use crate::state::deployment::{Deployment, Outcome, Service};
use crate::types::now;

const REFRESH_INTERVAL_MS: u64 = 10 * 60 * 1000;
/// Public DNS has no names in these top-level domains (RFC 6761, RFC 6762).
const RESERVED_TOP_LEVEL_DOMAINS: [&str; 4] = [".example", ".invalid", ".local", ".test"];

impl Admin {
    /// Checks a host's records, and stores the outcome.
    pub(crate) async fn check_dns(&self, host: &str) -> Result<Vec<Record>> {
        let mut deployment = self.deployment(host)?;
        self.use_manager_ports(&mut deployment.services);
        let records = Box::pin(check_host(host, &deployment)).await;
        let has = |status: RecordStatus| records.iter().flatten().any(|record| record.status == status);
        let outcome = if has(RecordStatus::Missing) || has(RecordStatus::Disabled) || has(RecordStatus::NoAddress) {
            Outcome::Incomplete
        } else if records.is_err() || has(RecordStatus::NoAnswer) {
            Outcome::NoAnswer
        } else {
            Outcome::Complete
        };
        let mut cache = self.dns_cache.0.lock();
        cache.insert(host.into(), (now(), outcome));
        // Drop the entries of hosts that no longer exist.
        cache.retain(|host, _| self.require_host(host).is_ok());
        records.map_err(|cause| ErrorKind::Unavailable.because(cause))
    }

    /// Returns the last outcome. If that is old, a new check starts in the background.
    pub(crate) fn cached_dns_outcome(self: &Arc<Self>, host: &str, deployment: &Deployment) -> Outcome {
        // A reserved name is checked only if the configuration names its own DNS servers.
        let is_reserved =
            deployment.dns_servers.is_empty() && RESERVED_TOP_LEVEL_DOMAINS.iter().any(|it| host.ends_with(it));
        let mut cache = self.dns_cache.0.lock();
        let (checked_at, outcome) = cache.entry(host.into()).or_default();
        let needs_check = !is_reserved && checked_at.abs_diff(now()) > REFRESH_INTERVAL_MS;
        if needs_check {
            // Set the time now, so that further calls start no second check.
            *checked_at = now();
            let admin = self.clone();
            let host = host.to_owned();
            self.router.spawn(async move {
                if let Err(error) = admin.check_dns(&host).await {
                    tracing::warn!(host, %error, "cannot check the DNS records");
                }
            });
        }
        *outcome
    }

    pub(crate) fn deployment(&self, host: &str) -> Result<Deployment> {
        self.configuration.deployment(host).ok_or_else(|| no_domain(host))
    }

    /// Gives the services the ports that the connection managers report, because a router's file need not have their
    /// listeners.
    fn use_manager_ports(&self, services: &mut Vec<Service>) {
        let listeners = Vec::from_iter(self.nodes.reports().into_iter().flat_map(|(_, it)| it.process.listeners));
        if listeners.is_empty() || self.router.config.is_single_node() {
            return;
        }
        services.retain_mut(|service| {
            let peers = if service.name.ends_with("client") { "clients" } else { "servers" };
            let purpose = format!("{peers}-{}", if service.is_direct_tls() { "direct-tls" } else { "starttls" });
            let ports = listeners.iter().filter(|it| it.purpose == purpose).map(|it| it.address.port());
            // Prefer the configured port, and otherwise the lowest. A service without a listener is dropped.
            let Some(port) = ports.min_by_key(|port| (*port != service.port, *port)) else { return false };
            service.port = port;
            true
        });
    }
}
