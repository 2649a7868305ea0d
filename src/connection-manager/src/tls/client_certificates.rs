//! Client certificates (XEP-0178). Only `xmppAddr` names an account, and never the common name (T18).

use std::path::Path;
use std::sync::Arc;

use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use vesta_xmpp::BareJid;
use x509_parser::asn1_rs::{Any, Utf8String};
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

use super::TlsError;

/// `id-on-xmppAddr` (RFC 6120 §13.7.1.4).
const XMPP_ADDR_OID: &str = "1.3.6.1.5.5.7.8.5";

/// The CAs that issue a virtual host's client certificates.
#[derive(Clone, Debug)]
pub struct ClientCa(Arc<dyn ClientCertVerifier>);

impl ClientCa {
    /// Reads a PEM file.
    ///
    /// # Errors
    /// The file is unreadable, or has no usable certificate.
    pub fn load(path: &Path) -> Result<Self, TlsError> {
        let pem = std::fs::read(path).map_err(|source| TlsError::File { path: path.into(), source })?;
        let mut roots = RootCertStore::empty();
        let without_byte_order_mark = pem.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&pem);
        roots.add_parsable_certificates(CertificateDer::pem_slice_iter(without_byte_order_mark).flatten());
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).build();
        verifier
            .map(Self)
            .map_err(|_| TlsError::InvalidContent { path: path.into(), reason: "holds no PEM certificate".into() })
    }

    /// Returns the accounts at `host` that the client's certificate names. Empty if the chain is invalid.
    pub(crate) fn authenticated_accounts(&self, chain: &[CertificateDer<'_>], host: &str) -> Vec<BareJid> {
        let Some((leaf, intermediates)) = chain.split_first() else { return Vec::new() };
        if let Err(error) = self.0.verify_client_cert(leaf, intermediates, UnixTime::now()) {
            tracing::debug!(host, %error, "ignoring an invalid client certificate");
            return Vec::new();
        }
        let Ok((_, certificate)) = X509Certificate::from_der(leaf) else { return Vec::new() };
        let extension = certificate.subject_alternative_name().ok().flatten();
        let names = extension.iter().flat_map(|extension| &extension.value.general_names);
        names.filter_map(xmpp_address).filter(|account| account.domain() == host).collect()
    }
}

/// The JID in a subject alternative name, if that name is an `xmppAddr`.
fn xmpp_address(name: &GeneralName<'_>) -> Option<BareJid> {
    let GeneralName::OtherName(oid, value) = name else { return None };
    if oid.to_id_string() != XMPP_ADDR_OID {
        return None;
    }
    // The string is inside an explicit tag.
    let (_, tagged) = Any::from_der(value).ok()?;
    let (_, address) = Utf8String::from_der(tagged.data).ok()?;
    BareJid::parse(address.as_ref()).ok()
}
