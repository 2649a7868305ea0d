//! The metric that shows when the certificates in use expire.
//!
//! With more than [`LABELLED_DOMAINS_MAX`] hosts, only that many of their certificates have series: those that need
//! attention first. An alert on the earliest expiry therefore still fires.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, OnceLock};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use vesta_connection_manager::{HttpsCertificates, ManagerControl};
use vesta_router::LABELLED_DOMAINS_MAX;
use vesta_wire::tls::NodeTls;

use crate::kubernetes::secrets::{LOADED_METRIC, fingerprint};

/// Returns each host's domain and its certificate's expiry, in seconds since 1970.
type HostExpiryReader = Box<dyn Fn() -> Vec<(String, i64)> + Send + Sync>;

/// The certificate of a host or a service. Those that need attention first sort first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct HostExpiry {
    /// Whether ACME will renew it in time.
    is_fresh: bool,
    /// In seconds since 1970.
    expires: i64,
    domain: String,
}

/// The collector of the certificate expiry metric. Clones share the watched certificates.
#[derive(Clone, Default)]
pub struct CertificateExpiry {
    node_tls: Arc<OnceLock<NodeTls>>,
    host_expiry_reader: Arc<OnceLock<HostExpiryReader>>,
    console_certificates: Arc<OnceLock<HttpsCertificates>>,
    manager: Arc<OnceLock<ManagerControl>>,
}

impl CertificateExpiry {
    /// Adds the node's certificate and its CA to the metric.
    pub(super) fn watch_node(&self, tls: &NodeTls) {
        self.node_tls.get_or_init(|| tls.clone());
    }

    /// Adds the virtual hosts' certificates to the metric.
    pub(super) fn watch_hosts(&self, expiries: impl Fn() -> Vec<(String, i64)> + Send + Sync + 'static) {
        self.host_expiry_reader.get_or_init(|| Box::new(expiries));
    }

    /// Adds the metric by which an alert can skip the short-lived certificates that ACME will renew.
    pub(super) fn watch_acme(&self, manager: ManagerControl) {
        self.manager.get_or_init(|| manager);
    }

    /// Adds the certificates that only the console uses to the metric.
    pub(super) fn watch_console(&self, certificates: HttpsCertificates) {
        self.console_certificates.get_or_init(|| certificates);
    }
}

impl fmt::Debug for CertificateExpiry {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("CertificateExpiry")
    }
}

impl Collector for CertificateExpiry {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let hosts = self.labelled_host_expiries();
        self.encode_expiries(&mut encoder, &hosts)?;
        encode_fresh_acme_expiries(&mut encoder, &hosts)?;
        self.encode_node_fingerprint(&mut encoder)
    }
}

impl CertificateExpiry {
    /// The hosts' certificates that have series.
    fn labelled_host_expiries(&self) -> Vec<HostExpiry> {
        let now = vesta_admin::types::now();
        let reports = self.manager.get().map(super::domains::certificate_reports).unwrap_or_default();
        let fresh = BTreeSet::from_iter(reports.iter().filter(|it| it.will_be_renewed(now)).map(|it| &it.name));
        let mut hosts = Vec::new();
        for (domain, expires) in self.host_expiry_reader.get().map(|expiries| expiries()).unwrap_or_default() {
            hosts.push(HostExpiry { is_fresh: fresh.contains(&domain), expires, domain });
        }
        if self.manager.get().is_some_and(|manager| manager.host_count() > LABELLED_DOMAINS_MAX) {
            hosts.sort_unstable();
            hosts.truncate(LABELLED_DOMAINS_MAX);
        }
        hosts
    }

    /// The console's certificates that have series. If there are many, they are the hosts' certificates. They are then
    /// left to the connection managers, which know those that ACME will renew.
    fn labelled_console_expiries(&self) -> Vec<(String, i64)> {
        let expiries = self.console_certificates.get().map(HttpsCertificates::expiries).unwrap_or_default();
        if expiries.len() > LABELLED_DOMAINS_MAX { Vec::new() } else { expiries }
    }

    /// Reports when each watched certificate expires.
    fn encode_expiries(&self, encoder: &mut DescriptorEncoder<'_>, hosts: &[HostExpiry]) -> fmt::Result {
        let help =
            "When a certificate in use expires, in seconds since 1970, by kind (host, console, node, ca) and domain.";
        let mut metric =
            encoder.encode_descriptor("vesta_certificate_expiry_timestamp_seconds", help, None, MetricType::Gauge)?;
        if let Some(tls) = self.node_tls.get() {
            let expiry = tls.expiry();
            for (kind, expires) in [("node", expiry.node_expires_at), ("ca", expiry.ca_expires_at)] {
                let Some(expires) = expires else { continue };
                ConstGauge::new(expires).encode(metric.encode_family(&[("kind", kind)])?)?;
            }
        }
        for HostExpiry { domain, expires, .. } in hosts {
            ConstGauge::new(*expires).encode(metric.encode_family(&[("kind", "host"), ("domain", domain)])?)?;
        }
        for (domain, expires) in self.labelled_console_expiries() {
            ConstGauge::new(expires).encode(metric.encode_family(&[("kind", "console"), ("domain", &domain)])?)?;
        }
        Ok(())
    }

    /// Reports which CAs and node certificate this process has loaded.
    fn encode_node_fingerprint(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let help =
            "Always 1. The fingerprint identifies the CAs and the certificate for new connections between nodes.";
        let mut metric = encoder.encode_descriptor(LOADED_METRIC, help, None, MetricType::Gauge)?;
        if let Some(tls) = self.node_tls.get() {
            let labels = [("fingerprint", fingerprint(&tls.certificates()))];
            ConstGauge::new(1_i64).encode(metric.encode_family(&labels)?)?;
        }
        Ok(())
    }
}

/// Reports the expiry of the certificates that ACME will renew in time, so that an alert can skip them.
fn encode_fresh_acme_expiries(encoder: &mut DescriptorEncoder<'_>, hosts: &[HostExpiry]) -> fmt::Result {
    let help =
        "When a certificate from ACME expires, in seconds since 1970, by domain. Absent once its renewal is due.";
    let mut metric =
        encoder.encode_descriptor("vesta_acme_fresh_expiry_timestamp_seconds", help, None, MetricType::Gauge)?;
    for host in hosts.iter().filter(|it| it.is_fresh) {
        ConstGauge::new(host.expires).encode(metric.encode_family(&[("domain", host.domain.as_str())])?)?;
    }
    Ok(())
}
