//! Certificates for the console's HTTPS listener, which runs outside the connection manager.

use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;

use rustls::ServerConfig;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;

use super::config::TlsConfig;
use super::{Certificates, TlsError};

/// Certificates by host. A server name gets its own certificate, or else that of its nearest parent, or else the first
/// host's. Clones share the certificates, and a change takes effect for the next handshake.
#[derive(Clone, Debug)]
pub struct HttpsCertificates(pub(crate) Arc<Certificates>);

impl HttpsCertificates {
    /// Reads the hosts' certificates, and makes self-signed ones for hosts that have none.
    ///
    /// # Errors
    /// A file is missing or invalid.
    ///
    /// # Panics
    /// `hosts` is empty.
    pub fn load(config: &TlsConfig, hosts: &[String]) -> Result<Self, TlsError> {
        Certificates::load(config, hosts).map(Arc::new).map(Self)
    }

    /// Loads the certificates of new hosts, and forgets those of removed ones.
    ///
    /// # Errors
    /// A new host's certificate cannot be loaded. Nothing has changed then.
    pub fn set_hosts(&self, config: &TlsConfig, hosts: &[String]) -> Result<(), TlsError> {
        self.0.set_hosts(config, hosts, None)
    }

    /// Like [`Self::set_hosts`] and [`Self::set_uploaded_certificates`] in one step, so that no certificate is
    /// generated for a host that an upload covers.
    ///
    /// # Errors
    /// As [`Self::set_hosts`].
    pub fn set_hosts_and_uploads(
        &self,
        config: &TlsConfig,
        hosts: &[String],
        pem_by_name: &HashMap<String, &str>,
    ) -> Result<(), TlsError> {
        self.0.set_hosts(config, hosts, Some(pem_by_name))
    }

    /// Replaces a host's self-signed certificate with a chain and a key in PEM.
    ///
    /// # Errors
    /// The chain or the key is invalid, or cannot be written.
    pub fn install(&self, host: &str, chain: &str, key: &str) -> Result<(), TlsError> {
        self.0.install(host, chain, key)
    }

    /// Replaces all uploaded certificates. Each value has a chain and its key. Configured files take precedence.
    pub fn set_uploaded_certificates(&self, pem_by_name: &HashMap<String, &str>) {
        self.0.set_uploads(pem_by_name);
    }

    /// Reads the files that have changed. An invalid file is logged, and leaves the old certificate in use.
    pub fn reload_changed(&self) {
        self.0.reload_changed();
    }

    /// Like [`HttpsCertificates::reload_changed`], for the next 100 certificates.
    pub fn reload_next_changed(&self) {
        self.0.reload_next_changed();
    }

    /// Each host with its certificate's expiry, in seconds since 1970.
    pub fn expiries(&self) -> Vec<(String, i64)> {
        self.0.expiries()
    }

    /// A configuration with the versions and ciphers of the client listeners, and no ALPN protocol.
    pub fn server_config(&self) -> ServerConfig {
        ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .expect("the default provider supports the default versions")
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(self.clone()))
    }
}

impl ResolvesServerCert for HttpsCertificates {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.0.for_domain(hello.server_name().unwrap_or_default()).certified_key.clone())
    }
}

/// The first name or address in a certificate file that is not a wildcard.
///
/// # Errors
/// The file is unreadable, or holds no certificate.
pub fn certificate_name(path: &Path) -> Result<Option<String>, TlsError> {
    Ok(super::host_tls::read_certificate_names(path)?.into_iter().find(|name| !name.starts_with('*')))
}
