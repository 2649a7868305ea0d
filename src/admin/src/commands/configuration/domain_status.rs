//! Commands that show whether clients can find and trust the virtual hosts.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::command_registry::Role::Viewer;
use crate::command_registry::{Call, Registry};
use crate::error::Result;
use crate::services::domains::certificate_status::{AcmeState, Status};
use crate::services::domains::dns::Record;
use crate::services::domains::suspension::HostState;
use crate::state::certificates::UPLOAD_KEY;
use crate::state::settings::{HOST_KEY, Source};
use crate::types::{Domain, Listing, OneDomain, Page, Time};

pub(crate) fn register(registry: &mut Registry) {
    let text = "Domain status. Lists the hosted domains with their certificates, suspension and isolation.";
    registry.define("domain.status", "GET /domain-status", Viewer, text, list_statuses);
    let text = "Check DNS. Looks up the records that clients and other servers need, and shows the ones to add.";
    registry.define("domain.dns", "GET /dns/{domain}", Viewer, text, check_dns);
}

#[derive(Deserialize, JsonSchema)]
struct StatusSearch {
    /// Only this domain.
    domain: Option<Domain>,
    #[serde(flatten)]
    listing: Listing,
}

#[derive(Serialize, JsonSchema)]
struct HostStatus {
    name: String,
    source: Source,
    /// Omitted until a connection manager has reported the certificate.
    certificate: Option<Status>,
    issuer: Option<String>,
    expires: Option<Time>,
    acme: Option<AcmeState>,
    /// Whether an uploaded certificate is stored.
    uploaded: bool,
    /// Whether the server exchanges stanzas with other servers.
    federation: bool,
    state: HostState,
    /// Whether its users and services can reach only each other.
    isolated: bool,
}

async fn list_statuses(call: Call, StatusSearch { domain, listing }: StatusSearch) -> Result<Page<HostStatus>> {
    if let Some(domain) = &domain {
        call.require_host(domain.as_str())?;
    }
    let (_, entries) = call.settings.get().unwrap_or_default();
    let certificates = call.certificates();
    let rows = BTreeSet::from_iter(entries.iter().map(|it| (it.scope.as_str(), it.key.as_str())));
    let federation = call.router.engine().settings().peers.federation.is_some();
    let hosts = domain.map_or_else(|| call.hosts(), |domain| vec![domain.to_string()]);
    let statuses = hosts.iter().map(|name| {
        let certificate = certificates.get(name);
        HostStatus {
            name: name.clone(),
            source: if rows.contains(&(name.as_str(), HOST_KEY)) { Source::Database } else { Source::File },
            certificate: certificate.map(|it| it.status),
            issuer: certificate.map(|it| it.issuer.clone()),
            expires: certificate.and_then(|it| it.expires.clone()),
            acme: certificate.map(|it| it.acme),
            uploaded: rows.contains(&(name.as_str(), UPLOAD_KEY)),
            federation,
            state: call.host_state(name),
            isolated: super::tenants::is_isolated(&call, name),
        }
    });
    listing.searched_page(statuses, |it| it.name.clone())
}

async fn check_dns(call: Call, OneDomain { domain }: OneDomain) -> Result<Page<Record>> {
    Ok(call.check_dns(domain.as_str()).await?.into_iter().collect())
}
