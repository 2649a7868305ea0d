//! Commands that show, upload, remove and order the certificates of the virtual hosts and of their subdomains.

use std::collections::BTreeSet;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::is_within;
use vesta_xmpp::payload::date_time::DateTime;

use crate::command_registry::Role::{Administrator, Viewer};
use crate::command_registry::{Call, Registry};
use crate::error::{Error, Result, no_domain};
use crate::services::domains::certificate_status::{AcmeState, Certificate, EXPIRY_WARNING_MS, covers};
use crate::services::domains::upload::{self, Upload};
use crate::state::certificates::{CertificateSource, UPLOAD_KEY};
use crate::state::deployment::ascii_name;
use crate::state::nodes::REPORT_INTERVAL;
use crate::types::{Domain, Done, File, Listing, OneDomain, Page, Paging, Time, now};

/// All uploads reach a connection manager in one frame, with the other run-time settings.
const ALL_UPLOADS_BYTES_MAX: usize = 4 << 20;
const MANAGER_POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) fn register(registry: &mut Registry) {
    let text = "Certificates. Lists the connection managers' certificates and when they expire.";
    registry.define("cluster.certificates", "GET /cluster/certificates", Viewer, text, list_expiries);
    let text = "Certificates. Lists each name's certificate with its issuer, source and ACME state.";
    registry
        .define("certificate.list", "GET /certificates", Viewer, text, list_certificates)
        .describe_group("Manage the domains' uploaded certificates");
    let text = "Certificate. Shows the certificate that clients of a domain get.";
    registry.define("certificate.get", "GET /certificates/{domain}", Viewer, text, get_certificate);
    let text = "Upload certificate. New connections to all nodes get it within seconds.";
    registry.define("certificate.upload", "PUT /certificates/{domain}", Administrator, text, upload_certificate);
    let text = "Remove uploaded certificate. The domain returns to its certificate from ACME or a local CA.";
    registry.define("certificate.remove", "DELETE /certificates/{domain}", Administrator, text, remove_certificate);
    let text = "Retry ACME. Repeats the failed orders of a domain and its services, and asks the CA whether to renew the others.";
    registry.define("certificate.retry", "POST /certificates/{domain}/retry", Administrator, text, retry_acme);
}

#[derive(Serialize, JsonSchema)]
struct Expiry {
    name: String,
    manager: String,
    /// `valid`, `expiring` within 14 days, or `expired`.
    status: &'static str,
    expires: Time,
    /// Whether it is self-signed, or from a CA that Vesta has generated.
    #[schemars(extend("x-column" = false))]
    self_signed: bool,
}

async fn list_expiries(call: Call, paging: Paging) -> Result<Page<Expiry>> {
    let mut expiries = Vec::new();
    for (manager, report) in call.nodes.reports() {
        let self_signed_names =
            BTreeSet::from_iter(report.certificate_details.iter().filter(|it| it.is_self_signed).map(|it| &it.name));
        let renewed_names = BTreeSet::from_iter(
            report.certificate_details.iter().filter(|it| it.will_be_renewed(now())).map(|it| &it.name),
        );
        for (name, expires_seconds) in report.certificates {
            let expires = u64::try_from(expires_seconds).unwrap_or(0) * 1000;
            let will_be_renewed = renewed_names.contains(&name);
            let status = match expires.checked_sub(now()) {
                None => "expired",
                Some(remaining_ms) if remaining_ms < EXPIRY_WARNING_MS && !will_be_renewed => "expiring",
                Some(_) => "valid",
            };
            let self_signed = self_signed_names.contains(&name);
            expiries.push(Expiry { name, manager: manager.clone(), status, expires: Time(expires), self_signed });
        }
    }
    Ok(paging.sort_and_page(expiries, |it| format!("{} {}", it.name, it.manager)))
}

#[derive(Deserialize, JsonSchema)]
struct CertificateSearch {
    /// Only the certificates of this domain and its services.
    domain: Option<Domain>,
    #[serde(flatten)]
    listing: Listing,
}

async fn list_certificates(
    call: Call,
    CertificateSearch { domain, listing }: CertificateSearch,
) -> Result<Page<Certificate>> {
    if let Some(domain) = &domain {
        call.require_host(domain.as_str())?;
    }
    let host = domain.map(|domain| domain.to_string());
    let is_selected = |name: &str| host.is_none() || call.nearest_host(name) == host;
    let certificates = call.certificates().into_values().filter(|it| is_selected(&it.name));
    listing.searched_page(certificates, |it| it.name.clone())
}

async fn get_certificate(call: Call, OneDomain { domain }: OneDomain) -> Result<Certificate> {
    call.certificates()
        .remove(domain.as_str())
        .ok_or_else(|| not_found!("certificate-not-found", "there is no certificate for {domain}", domain))
}

// The files are plain strings, because the error for an invalid `File` quotes the value.
#[derive(Deserialize, JsonSchema)]
struct NewCertificate {
    /// The domain, or one of its subdomains such as `rooms.example.com`.
    domain: Domain,
    /// A PEM or DER file with the certificate, and optionally its chain and key, in base64.
    #[schemars(with = "File")]
    certificate: String,
    /// A file with the unencrypted private key, in base64.
    #[schemars(with = "Option<File>")]
    private_key: Option<String>,
    /// A file with the intermediate certificates, in base64.
    #[schemars(with = "Option<File>")]
    chain: Option<String>,
}

async fn upload_certificate(
    call: Call,
    NewCertificate { domain, certificate, private_key, chain }: NewCertificate,
) -> Result<Done> {
    let host = domain.as_str();
    check_may_change(&call, host)?;
    // A cluster's routers need not have the managers' `hosts.certificate`, so the managers' reports count too.
    let is_own_file = |it: &Certificate| it.source == CertificateSource::File && it.inherited_from.is_none();
    let has_certificate_file = call.deployment(host).is_ok_and(|it| it.has_certificate_file)
        || call.certificates().get(host).is_some_and(is_own_file);
    if has_certificate_file {
        return Err(failure!(
            Conflict,
            "certificate-in-file",
            "the configuration file names the certificate of {domain}; replace its files, or remove hosts.certificate and hosts.key",
            domain
        ));
    }
    let Upload { pem, names, unused_count } =
        upload::prepare(host, &[("certificate", Some(certificate)), ("private_key", private_key), ("chain", chain)])?;
    check_not_inherited(&call, host, &names)?;
    check_room_for_upload(&call, host, pem.len()).await?;
    call.put_entry(host, UPLOAD_KEY, Some(&pem)).await?;
    let is_confirmed = wait_for_managers(&call).await;
    match (is_confirmed, unused_count) {
        (false, _) => done!(
            "certificate-stored",
            "Stored the certificate of {domain}. Not all connection managers have confirmed it yet.",
            domain
        ),
        (true, 0) => done!("certificate-uploaded", "{domain} uses the new certificate.", domain),
        (true, count) => done!(
            "certificate-uploaded-partly",
            "{domain} uses the new certificate. Certificates outside its chain were left out: {count}.",
            domain,
            count
        ),
    }
}

/// Fails if a new upload for `host`, together with the other hosts' uploads, would exceed the limit.
async fn check_room_for_upload(call: &Call, host: &str, upload_bytes: usize) -> Result<()> {
    let entries = call.load_setting_entries().await?;
    let others_bytes: usize =
        entries.iter().filter(|it| it.key == UPLOAD_KEY && it.scope != host).map(|it| it.value.len()).sum();
    if others_bytes + upload_bytes > ALL_UPLOADS_BYTES_MAX {
        return Err(failure!(
            Conflict,
            "certificate-storage-full",
            "all uploaded certificates together can have at most 4 MiB"
        ));
    }
    Ok(())
}

async fn remove_certificate(call: Call, OneDomain { domain }: OneDomain) -> Result<Done> {
    let host = domain.as_str();
    check_may_change(&call, host)?;
    let has_upload = call.load_setting_entries().await?.iter().any(|it| it.key == UPLOAD_KEY && it.scope == host);
    if !has_upload {
        return Err(not_found!(
            "certificate-upload-not-found",
            "there is no uploaded certificate for {domain}",
            domain
        ));
    }
    check_not_inherited(&call, host, &[])?;
    call.put_entry(host, UPLOAD_KEY, None).await?;
    wait_for_managers(&call).await;
    done!("certificate-removed", "The uploaded certificate of {domain} is removed.", domain)
}

async fn retry_acme(call: Call, OneDomain { domain }: OneDomain) -> Result<Done> {
    let is_selected = |name: &str| name == domain.as_str() || call.host_of(name).as_deref() == Some(domain.as_str());
    let certificates = Vec::from_iter(
        call.certificates().into_values().filter(|it| it.acme != AcmeState::Off && is_selected(&it.name)),
    );
    if certificates.is_empty() {
        return Err(failure!(Conflict, "acme-not-used", "{domain} does not get its certificate by ACME", domain));
    }
    let retries = certificates.iter().map(|it| (it.name.clone(), it.acme_failed_at.as_ref().map(|at| at.0)));
    call.nodes.queue_acme_retries(&retries.collect());
    // If the CA has rate-limited one of the names, the answer says until when.
    let limited = certificates.iter().find_map(|it| Some((&it.name, it.acme_rate_limited_until.as_ref()?.0)));
    let Some((domain, until)) = limited else {
        return done!("acme-retrying", "Contacting the CA for {domain} now.", domain);
    };
    let (date, time) = upload::date_and_time(&DateTime::from_unix_ms(until));
    done!("acme-delayed", "The CA's rate limit delays the order for {domain} until {date}T{time}Z.", domain, date, time)
}

/// Refuses a domain's own administrator if other domains depend on its certificate. The first host's certificate is the
/// default for unknown names, and the web listener and the console may have their names within a host's domain.
fn check_may_change(call: &Call, host: &str) -> Result<()> {
    let console_name = url::Url::parse(&call.config.console_url).ok().and_then(|url| url.domain().map(str::to_owned));
    let owner = call.nearest_host(host).ok_or_else(|| no_domain(host))?;
    let mut shared_names = call.deployment(&owner)?.web_name.into_iter().chain(console_name);
    let suffix = format!(".{}", ascii_name(host));
    let is_shared =
        host == call.config.default_domain || shared_names.any(|name| format!(".{name}").ends_with(&suffix));
    let is_domain_administrator = call.caller.grant.domain.is_some();
    if is_shared && is_domain_administrator && call.hosts().len() > 1 {
        return Err(shared_certificate(host));
    }
    Ok(())
}

/// Refuses a domain's own administrator if another host uses the certificate of `name`, or would use a new one with the
/// DNS names `new_names`.
fn check_not_inherited(call: &Call, name: &str, new_names: &[String]) -> Result<()> {
    if call.caller.grant.domain.is_none() {
        return Ok(());
    }
    let certificates = call.certificates();
    for host in call.hosts().iter().filter(|host| *host != name && is_within(host, name)) {
        let current = certificates.get(host);
        let inherited_from = current.and_then(|it| it.inherited_from.as_deref());
        let has_own = inherited_from.is_none() && current.is_some_and(|it| it.source != CertificateSource::Generated);
        if inherited_from == Some(name) || (!has_own && covers(new_names, host)) {
            return Err(shared_certificate(name));
        }
    }
    Ok(())
}

fn shared_certificate(domain: &str) -> Error {
    failure!(
        Forbidden,
        "certificate-shared",
        "other domains depend on the certificate of {domain}; ask an administrator of all domains",
        domain
    )
}

/// Returns whether all connection managers have confirmed the current settings in time. A confirmation takes two report
/// intervals. A manager of an earlier release ignores uploads and reports no certificate details, so a report without
/// details does not count as a confirmation.
async fn wait_for_managers(call: &Call) -> bool {
    let is_confirmed = || {
        let (hash, _) = call.settings.get().unwrap_or_default();
        let reports = call.nodes.reports();
        !reports.is_empty()
            && reports.iter().all(|(_, it)| it.settings_hash == hash && !it.certificate_details.is_empty())
    };
    let confirmation = async {
        while !is_confirmed() {
            tokio::time::sleep(MANAGER_POLL_INTERVAL).await;
        }
    };
    tokio::time::timeout(REPORT_INTERVAL * 4, confirmation).await.is_ok()
}
