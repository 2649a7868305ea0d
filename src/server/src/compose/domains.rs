//! Passes certificates and their state between the administration layer and the listeners, and describes a host's
//! deployment.

use std::collections::HashMap;
use std::path::Path;

use vesta_admin::domains::certificates::{CertificateReport, CertificateSource, UPLOAD_KEY};
use vesta_admin::domains::deployment::{Deployment, Service};
use vesta_admin::settings::Entry;
use vesta_connection_manager::{AcmeStatus, ManagerControl, ServedCertificate};
use vesta_xmpp::jid::domain_and_parents;

use super::Roles;
use super::manager_hosts::ManagerHosts;
use crate::config::Settings;
use crate::config::load::host_modules_config;
use crate::config::peers::service_domains;

/// The file in the data directory that holds the time of the last `vesta backup`.
pub const BACKUP_RECORD_FILE: &str = "last-backup";

/// `None` if there is no such host. The settings are validated, so a host's modules have no error.
fn modules_of(settings: &Settings, host: &str) -> Option<vesta_modules::Config> {
    host_modules_config(&settings.modules, settings.hosts.iter().find(|it| it.domain == host)?).ok()
}

/// The domains of a host's services and components that other servers connect to.
pub(super) fn federated_subdomains(settings: &Settings, modules: &vesta_modules::Config, host: &str) -> Vec<String> {
    let services = service_domains(modules, host);
    let components = settings.components.external.iter().filter(|it| it.host.as_deref() == Some(host));
    services.into_iter().chain(components.map(|it| it.domain.clone())).collect()
}

/// The SRV records that lead to a host's listeners.
pub fn dns_services(settings: &Settings, host: &str) -> Vec<Service> {
    let Settings { clients, federation, .. } = settings;
    let mut records = vec![
        ("xmpp-client", host.to_owned(), &clients.starttls),
        ("xmpps-client", host.to_owned(), &clients.direct_tls),
    ];
    let subdomains = modules_of(settings, host).map(|modules| federated_subdomains(settings, &modules, host));
    for domain in [host.to_owned()].into_iter().chain(subdomains.unwrap_or_default()) {
        records.extend([
            ("xmpp-server", domain.clone(), &federation.starttls),
            ("xmpps-server", domain, &federation.direct_tls),
        ]);
    }
    let mut services = Vec::new();
    for (name, domain, listeners) in records {
        if let Some(listener) = listeners.first() {
            services.push(Service { name, domain, port: listener.port() });
        }
    }
    services
}

/// The facts that the administration layer needs to check a host's deployment. `None` if there is no such host.
pub(super) fn deployment(settings: &Settings, roles: Roles, data: &Path, host: &str) -> Option<Deployment> {
    let upload = modules_of(settings, host)?.upload;
    let web_url = settings.web.public_url.as_ref().and_then(|url| url::Url::parse(url).ok());
    let offers_uploads =
        upload.enabled && (!upload.url.is_empty() || super::web::upload_url(settings, roles, host).is_some());
    let uses_sqlite = super::uses_sqlite(settings).unwrap_or(false);
    Some(Deployment {
        services: dns_services(settings, host),
        dns_servers: settings.administration.dns_servers.clone(),
        web_name: web_url.and_then(|url| url.domain().map(str::to_owned)),
        has_certificate_file: settings.hosts.iter().any(|it| it.domain == host && it.certificate.is_some()),
        offers_uploads,
        backup_record: uses_sqlite.then(|| data.join(BACKUP_RECORD_FILE)),
    })
}

/// The uploaded certificates of the virtual hosts and of their subdomains, by name.
pub(super) fn stored_uploads(entries: &[Entry], is_host: impl Fn(&str) -> bool) -> HashMap<String, &str> {
    let is_served = |entry: &&Entry| domain_and_parents(&entry.scope).any(&is_host);
    let uploads = entries.iter().filter(|entry| entry.key == UPLOAD_KEY).filter(is_served);
    uploads.map(|entry| (entry.scope.clone(), entry.value.as_str())).collect()
}

/// The uploaded certificates by each name that may use them. With ACME, a host's services have certificates of their
/// own, which the host's upload replaces too. It replaces neither that of another host nor a service's own upload.
pub(super) fn uploads_by_name<'a>(hosts: &ManagerHosts, entries: &'a [Entry]) -> HashMap<String, &'a str> {
    let is_host = |domain: &str| hosts.by_domain.contains_key(domain);
    let mut uploads = stored_uploads(entries, is_host);
    let services_use_acme = hosts.settings.acme.enabled && hosts.settings.federation.is_enabled();
    if !services_use_acme {
        return uploads;
    }
    for (domain, pem) in uploads.clone() {
        let Some(host) = hosts.by_domain.get(&domain) else { continue };
        for name in host.federated_subdomains.iter().filter(|name| !is_host(name)) {
            uploads.entry(name.clone()).or_insert(pem);
        }
    }
    uploads
}

/// Describes each certificate that the connection manager serves.
pub(super) fn certificate_reports(control: &ManagerControl) -> Vec<CertificateReport> {
    let acme_statuses = control.acme_statuses();
    control.certificates().into_iter().map(|certificate| certificate_report(certificate, &acme_statuses)).collect()
}

fn certificate_report(
    certificate: ServedCertificate,
    acme_statuses: &HashMap<String, AcmeStatus>,
) -> CertificateReport {
    let ServedCertificate { name, is_configured, is_uploaded, summary } = certificate;
    let acme = acme_statuses.get(&name);
    let source = if is_configured {
        CertificateSource::File
    } else if is_uploaded {
        CertificateSource::Upload
    } else if summary.is_self_signed {
        CertificateSource::Generated
    } else if acme.is_some() {
        CertificateSource::Acme
    } else {
        CertificateSource::DataDirectory
    };
    let last_failure = acme.and_then(|it| it.last_failure.clone());
    CertificateReport {
        source,
        issuer: summary.issuer.clone(),
        names: summary.names.clone(),
        validity: milliseconds(summary.not_before)..milliseconds(summary.not_after),
        fingerprint: summary.fingerprint.clone(),
        covers_name: summary.covers(&name),
        is_self_signed: summary.is_self_signed,
        is_trusted: summary.is_trusted,
        uses_acme: acme.is_some(),
        acme_renewal: acme.and_then(|it| it.renews_at).map(milliseconds),
        acme_failure: last_failure.map(|(at, cause)| (milliseconds(at), cause.into())),
        acme_next_attempt: acme.and_then(|it| it.retries_at).map(milliseconds),
        acme_rate_limited_until: acme.map(|it| milliseconds(it.rate_limited_until)),
        name,
    }
}

/// Converts a Unix time from seconds to milliseconds. A time before 1970 becomes 0.
fn milliseconds(seconds: i64) -> u64 {
    u64::try_from(seconds).unwrap_or(0) * 1000
}
