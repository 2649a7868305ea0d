//! The metric that shows when the certificates in use expire.

use std::fmt;
use std::sync::{Arc, OnceLock};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use vesta_connection_manager::{HttpsCertificates, ManagerControl};
use vesta_wire::tls::NodeTls;

use crate::kubernetes::secrets::{LOADED_METRIC, fingerprint};

/// Returns each host's domain and its certificate's expiry, in seconds since 1970.
type HostExpiryReader = Box<dyn Fn() -> Vec<(String, i64)> + Send + Sync>;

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
        self.encode_expiries(&mut encoder)?;
        self.encode_fresh_acme_expiries(&mut encoder)?;
        self.encode_node_fingerprint(&mut encoder)
    }
}

impl CertificateExpiry {
    /// Reports when each watched certificate expires.
    fn encode_expiries(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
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
        for (domain, expires) in self.host_expiry_reader.get().map(|expiries| expiries()).unwrap_or_default() {
            ConstGauge::new(expires).encode(metric.encode_family(&[("kind", "host"), ("domain", &domain)])?)?;
        }
        for (domain, expires) in self.console_certificates.get().map(HttpsCertificates::expiries).unwrap_or_default() {
            ConstGauge::new(expires).encode(metric.encode_family(&[("kind", "console"), ("domain", &domain)])?)?;
        }
        Ok(())
    }

    /// Reports the expiry of the certificates that ACME will renew in time, so that an alert can skip them.
    fn encode_fresh_acme_expiries(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let help =
            "When a certificate from ACME expires, in seconds since 1970, by domain. Absent once its renewal is due.";
        let mut metric =
            encoder.encode_descriptor("vesta_acme_fresh_expiry_timestamp_seconds", help, None, MetricType::Gauge)?;
        let reports = self.manager.get().map(super::domains::certificate_reports).unwrap_or_default();
        for report in reports.iter().filter(|it| it.will_be_renewed(vesta_admin::types::now())) {
            let expires = (report.validity.end / 1000) as i64;
            ConstGauge::new(expires).encode(metric.encode_family(&[("domain", report.name.as_str())])?)?;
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
