//! The connection managers' reports on their certificates.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The key of the settings row with an uploaded chain and its private key, in PEM. The row's `scope` is the virtual
/// host, or one of its subdomains.
pub const UPLOAD_KEY: &str = "certificate";

/// Where a certificate comes from, in order of precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CertificateSource {
    /// The configuration names its files.
    File,
    /// An administrator has uploaded it.
    Upload,
    /// An ACME server has issued it.
    Acme,
    /// It was found in the data directory, such as after ACME was turned off.
    DataDirectory,
    /// Vesta has generated it.
    Generated,
}

/// A connection manager's report on one certificate. Times are in milliseconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateReport {
    /// The name for which the manager presents it.
    pub name: String,
    /// Where it comes from.
    pub source: CertificateSource,
    /// The issuer's organization and common name.
    pub issuer: String,
    /// Its DNS names and addresses.
    pub names: Vec<String>,
    /// Its period of validity.
    pub validity: std::ops::Range<u64>,
    /// Its SHA-256 digest.
    pub fingerprint: String,
    /// Whether one of `names` matches `name`.
    pub covers_name: bool,
    /// Whether it is self-signed, or from a CA that Vesta has generated.
    pub is_self_signed: bool,
    /// Whether its chain leads to one of the system's CAs.
    pub is_trusted: bool,
    /// Whether ACME is enabled for the name.
    pub uses_acme: bool,
    /// When the certificate from ACME is due for renewal, if one was issued.
    pub acme_renewal: Option<u64>,
    /// The time and cause of the last failed order, unless a certificate was issued since.
    pub acme_failure: Option<(u64, String)>,
    /// When the failed order is repeated.
    pub acme_next_attempt: Option<u64>,
    /// The CA's rate limits allow no order before this time.
    pub acme_rate_limited_until: Option<u64>,
}

impl CertificateReport {
    /// Whether ACME will renew it later. A short-lived certificate needs no attention until then.
    pub fn will_be_renewed(&self, now: u64) -> bool {
        self.source == CertificateSource::Acme && self.acme_renewal > Some(now)
    }
}
