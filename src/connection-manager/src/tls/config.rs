//! The certificate settings.

use std::path::PathBuf;
use std::time::Duration;

/// The sources of TLS certificates.
#[derive(Clone, Debug)]
pub struct TlsConfig {
    /// Certificates loaded from files. A host that has none gets a self-signed certificate.
    pub certificates: Vec<HostCertificate>,
    /// The directory for self-signed certificates.
    pub directory: PathBuf,
    /// How often the files are checked for changes.
    pub reload_interval: Duration,
}

/// The certificate of one virtual host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostCertificate {
    /// The virtual host, as in [`Config::hosts`](crate::Config::hosts).
    pub host: String,
    /// PEM file with the host's certificate, followed by its chain.
    pub certificate: PathBuf,
    /// PEM file with the private key.
    pub key: PathBuf,
}
