//! Keeps the outcome of each host's last DNS check, so that the set-up checklist never waits for DNS.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;

use super::dns::{Record, RecordStatus, check_host};
use crate::error::{ErrorKind, Result};
use crate::state::Admin;
use crate::state::deployment::Deployment;
use crate::types::now;

const REFRESH_INTERVAL_MS: u64 = 10 * 60 * 1000;
/// Public DNS has no names in these top-level domains (RFC 6761, RFC 6762).
const RESERVED_TOP_LEVEL_DOMAINS: [&str; 4] = [".example", ".invalid", ".local", ".test"];

#[derive(Clone, Copy, Default)]
pub(crate) enum Outcome {
    #[default]
    Unchecked,
    Complete,
    Incomplete,
    NoAnswer,
}

/// The time and outcome of the last check, by host.
#[derive(Default)]
pub(crate) struct DnsCache(Mutex<HashMap<String, (u64, Outcome)>>);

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
        cache.retain(|host, _| self.check_host(host).is_ok());
        records.map_err(|cause| ErrorKind::Unavailable.with_detail(cause))
    }

    /// Returns the last outcome. If that is old, a new check starts in the background.
    pub(crate) fn cached_dns_outcome(self: &Arc<Self>, host: &str, deployment: &Deployment) -> Outcome {
        let is_reserved =
            deployment.dns_servers.is_empty() && RESERVED_TOP_LEVEL_DOMAINS.iter().any(|it| host.ends_with(it));
        let mut cache = self.dns_cache.0.lock();
        let (checked_at, outcome) = cache.entry(host.into()).or_default();
        if !is_reserved && checked_at.abs_diff(now()) > REFRESH_INTERVAL_MS {
            *checked_at = now();
            let (admin, host) = (self.clone(), host.to_owned());
            self.router.spawn(async move {
                if let Err(error) = admin.check_dns(&host).await {
                    tracing::warn!(host, %error, "cannot check the DNS records");
                }
            });
        }
        *outcome
    }
}
