//! Merges the connection managers' reports into one state per certificate name.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;
use vesta_notice::Notice;
use vesta_xmpp::jid::domain_and_parents;

use crate::state::Admin;
use crate::state::certificates::{CertificateReport, CertificateSource};
use crate::state::deployment::ascii_name;
use crate::state::nodes::Nodes;
use crate::types::{DAY_MS, Time, now};

/// A certificate is `expiring` for this long.
pub(crate) const EXPIRY_WARNING_MS: u64 = 14 * DAY_MS;

/// Whether clients will accept a certificate, from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Status {
    Expired,
    NotYetValid,
    WrongName,
    SelfSigned,
    Expiring,
    Valid,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum AcmeState {
    Off,
    Pending,
    Issued,
    Failed,
}

/// The certificate of one name. If the connection managers have different ones, this is the worst.
#[derive(Clone, Serialize, JsonSchema)]
pub(crate) struct Certificate {
    pub(crate) name: String,
    pub(crate) status: Status,
    pub(crate) source: CertificateSource,
    /// The domain whose certificate this one uses, because a wildcard or another of its names covers it.
    #[schemars(extend("x-column" = false))]
    pub(crate) inherited_from: Option<String>,
    pub(crate) issuer: String,
    /// Omitted for a generated certificate, which never expires.
    pub(crate) expires: Option<Time>,
    names: Vec<String>,
    /// The SHA-256 digest.
    #[schemars(extend("x-column" = false))]
    fingerprint: String,
    /// Whether the chain leads to a CA that the server's operating system trusts.
    trusted: bool,
    /// The connection managers that present this certificate.
    #[schemars(extend("x-column" = false))]
    managers: Vec<String>,
    /// The connection managers that present another one.
    #[schemars(extend("x-column" = false))]
    other_managers: Vec<String>,
    pub(crate) acme: AcmeState,
    acme_renewal: Option<Time>,
    pub(crate) acme_failed_at: Option<Time>,
    pub(crate) acme_error: Option<Notice>,
    /// When the failed order is repeated.
    acme_next_attempt: Option<Time>,
    /// The CA's rate limits allow no order before this time.
    #[schemars(extend("x-column" = false))]
    pub(crate) acme_rate_limited_until: Option<Time>,
}

impl CertificateReport {
    fn status(&self, now: u64) -> Status {
        if self.validity.end < now {
            Status::Expired
        } else if now < self.validity.start {
            Status::NotYetValid
        } else if !self.covers_name {
            Status::WrongName
        } else if self.is_self_signed {
            Status::SelfSigned
        } else if self.validity.end < now + EXPIRY_WARNING_MS && !self.will_be_renewed(now) {
            Status::Expiring
        } else {
            Status::Valid
        }
    }
}

impl Admin {
    /// The certificates that the connection managers present, by name.
    pub(crate) fn certificates(&self) -> BTreeMap<String, Certificate> {
        let mut by_name = BTreeMap::<_, Vec<_>>::new();
        for (manager, report) in self.nodes.reports() {
            for certificate in report.certificate_details {
                by_name.entry(certificate.name.clone()).or_default().push((manager.clone(), certificate));
            }
        }
        let merged =
            by_name.into_iter().filter_map(|(name, reports)| Some((name, merge(&self.nodes, &reports, now())?)));
        let mut certificates = BTreeMap::from_iter(merged);
        // The managers report a certificate only for its own name, however many hosts inherit it.
        let mut inherited = Vec::new();
        for host in self.hosts().into_iter().filter(|host| !certificates.contains_key(host)) {
            let parents = domain_and_parents(&host).skip(1).chain([self.config.default_domain.as_str()]);
            let found = parents.filter_map(|parent| certificates.get(parent)).find(|it| covers(&it.names, &host));
            inherited.extend(found.map(|certificate| (host.clone(), certificate.inherited_by(&host))));
        }
        certificates.extend(inherited);
        certificates
    }
}

impl Certificate {
    fn inherited_by(&self, host: &str) -> Self {
        Self {
            name: host.to_owned(),
            inherited_from: Some(self.name.clone()),
            acme: AcmeState::Off,
            acme_renewal: None,
            acme_failed_at: None,
            acme_error: None,
            acme_next_attempt: None,
            acme_rate_limited_until: None,
            ..self.clone()
        }
    }
}

/// Whether one of a certificate's DNS names matches the domain. A wildcard stands for one label (RFC 9525 §6.3).
pub(crate) fn covers(names: &[String], domain: &str) -> bool {
    let domain = ascii_name(domain);
    let parent = domain.split_once('.').map(|(_label, parent)| parent);
    names.iter().any(|name| match name.strip_prefix("*.") {
        Some(wildcard_parent) => Some(wildcard_parent) == parent,
        None => *name == domain,
    })
}

/// Merges the managers' reports on one name. The certificate is the worst one, and the ACME failure is the latest one.
fn merge(nodes: &Nodes, reports: &[(String, CertificateReport)], now: u64) -> Option<Certificate> {
    let (_, worst) = reports.iter().min_by_key(|(_, it)| (it.status(now), it.validity.end))?;
    let (reporter, latest) = reports.iter().max_by_key(|(_, it)| &it.acme_failure)?;
    let failure = latest.acme_failure.as_ref();
    let mut managers = Vec::new();
    let mut other_managers = Vec::new();
    for (manager, report) in reports {
        if report.fingerprint == worst.fingerprint {
            managers.push(manager.clone());
        } else {
            other_managers.push(manager.clone());
        }
    }
    let shows_expiry = worst.source != CertificateSource::Generated || worst.validity.end < now;
    let acme = if !worst.uses_acme {
        AcmeState::Off
    } else if failure.is_some() {
        AcmeState::Failed
    } else if worst.acme_renewal.is_some() {
        AcmeState::Issued
    } else {
        AcmeState::Pending
    };
    Some(Certificate {
        name: worst.name.clone(),
        status: worst.status(now),
        source: worst.source,
        inherited_from: None,
        issuer: worst.issuer.clone(),
        expires: shows_expiry.then_some(Time(worst.validity.end)),
        names: worst.names.clone(),
        fingerprint: worst.fingerprint.clone(),
        trusted: worst.is_trusted,
        managers,
        other_managers,
        acme,
        acme_renewal: worst.acme_renewal.map(Time),
        acme_failed_at: failure.map(|(at, _)| Time(*at)),
        acme_error: failure
            .map(|(_, cause)| nodes.acme_error(reporter, &latest.name).unwrap_or_else(|| cause.as_str().into())),
        acme_next_attempt: latest.acme_next_attempt.map(Time),
        acme_rate_limited_until: latest.acme_rate_limited_until.filter(|until| *until > now).map(Time),
    })
}
