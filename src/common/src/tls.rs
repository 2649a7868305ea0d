//! Builds the TLS client configuration for outbound connections, with the system's CAs or those in a file.

use std::path::Path;
use std::sync::{Arc, LazyLock};

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// Reads the operating system's CA certificates, without those that rustls cannot use.
pub fn system_certificates() -> Vec<CertificateDer<'static>> {
    let found = rustls_native_certs::load_native_certs();
    for error in &found.errors {
        tracing::warn!(%error, "cannot read some of the system's CA certificates");
    }
    found.certs.into_iter().filter(|certificate| RootCertStore::empty().add(certificate.clone()).is_ok()).collect()
}

/// The operating system's CAs, read once.
pub static SYSTEM_ROOTS: LazyLock<Arc<RootCertStore>> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(system_certificates());
    Arc::new(roots)
});

/// A client configuration that trusts the CAs in a PEM file, or without one those of the system.
///
/// # Errors
/// The file is unreadable, or has no usable certificate.
pub fn client_config(ca: Option<&Path>) -> Result<ClientConfig, String> {
    let roots = match ca {
        Some(path) => load_roots(path)?,
        None => SYSTEM_ROOTS.clone(),
    };
    let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
    Ok(builder
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .with_root_certificates(roots)
        .with_no_client_auth())
}

/// Returns an error's message, with the remedy if it reports a kind of server certificate that rustls never accepts. It
/// searches the text, because several client libraries expose nothing else.
pub fn with_remedy(error: impl std::fmt::Display) -> String {
    let text = error.to_string();
    let defect = if text.contains("UnsupportedCertVersion") {
        "has X.509 version 1"
    } else if text.contains("CaUsedAsEndEntity") {
        "is marked as a CA"
    } else if text.contains("not valid for any names") {
        "has no subjectAltName"
    } else {
        return text;
    };
    format!("{text}. The server's certificate {defect}. Reissue it as version 3, with a subjectAltName and CA:FALSE")
}

fn load_roots(path: &Path) -> Result<Arc<RootCertStore>, String> {
    let bytes = std::fs::read(path).map_err(|error| format!("{}: {error}", path.display()))?;
    let mut roots = RootCertStore::empty();
    let pem = bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&bytes);
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(pem).flatten());
    // A file without PEM may be in DER, which is how Windows exports a CA.
    if roots.is_empty() {
        roots
            .add(CertificateDer::from(bytes))
            .map_err(|_| format!("{}: the file holds no certificate", path.display()))?;
    }
    Ok(Arc::new(roots))
}
