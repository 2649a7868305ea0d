//! Mutual TLS between nodes: each side presents a certificate from the cluster's CA that states its role (threat T58).
//!
//! Only TLS 1.3 is allowed. Both sides verify the chain to the cluster's CA during the handshake. The dialing side
//! requests the DNS name [`SERVER_NAME`], which all nodes share, and then reads the role and name from the certificate
//! ([`NodeIdentity`]). TLS sessions are never resumed, so each connection authenticates in full. Changed files are
//! reloaded for new connections.

mod identity;
mod issue;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::Mutex;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use x509_parser::prelude::{FromDer, X509Certificate};

pub use identity::{IdentityError, NodeIdentity, Role};
#[cfg(test)]
pub(crate) use issue::test_validity;
pub use issue::{IssueError, PemCertificateAndKey, create_ca, issue_certificate};

/// The DNS name in the certificate of every node.
pub const SERVER_NAME: &str = "node.vesta";

/// The transport security between nodes.
#[derive(Clone, Debug)]
pub enum Security {
    /// Plaintext: anyone who can reach the port has full control. For development on one machine.
    PlainText,
    /// Mutual TLS.
    MutualTls(NodeTls),
}

/// The PEM files of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeTlsFiles {
    /// The certificates of the CAs that sign the cluster's nodes.
    pub ca: PathBuf,
    /// The node's own certificate, followed by any intermediate certificates.
    pub certificate: PathBuf,
    /// The node's private key.
    pub key: PathBuf,
}

/// Why the TLS files are unusable. The operator must correct them.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file can't be read.
    #[error("{path} cannot be read: {reason}")]
    File {
        /// The path that could not be used.
        path: PathBuf,
        /// The underlying I/O error.
        reason: io::Error,
    },
    /// A file lacks the required content.
    #[error("{path} holds no usable {expected} in PEM form")]
    Content {
        /// The path that could not be used.
        path: PathBuf,
        /// The kind of content that was expected.
        expected: &'static str,
    },
    /// The node's certificate has no valid node identity.
    #[error("{path}: {reason}")]
    Identity {
        /// The certificate's path.
        path: PathBuf,
        /// Why the certificate does not identify a node.
        reason: IdentityError,
    },
    /// The certificate, the key and the CA certificate do not match.
    #[error("the node's certificate, its key and the CA certificate cannot be used together: {0}")]
    Unusable(String),
}

/// A node's certificate, key and trusted CAs. Clones share their state.
#[derive(Clone)]
pub struct NodeTls {
    files: Arc<NodeTlsFiles>,
    loaded_keys: Arc<Mutex<LoadedKeys>>,
}

/// The loaded keys, and the files' modification times and lengths at load time.
struct LoadedKeys {
    file_stamps: Option<[FileStamp; 3]>,
    keys: Arc<NodeKeys>,
}

/// The rustls client and server configurations.
pub(crate) struct NodeKeys {
    pub(crate) identity: NodeIdentity,
    expiry: CertificateExpiries,
    certificates: Vec<CertificateDer<'static>>,
    pub(crate) client: Arc<ClientConfig>,
    pub(crate) server: Arc<ServerConfig>,
}

/// When a node's certificates expire, in seconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CertificateExpiries {
    /// When the node's own certificate expires.
    pub node_expires_at: Option<i64>,
    /// The latest expiry among the trusted CA certificates.
    pub ca_expires_at: Option<i64>,
}

/// A file's modification time and length.
type FileStamp = (SystemTime, u64);

impl NodeTls {
    /// Loads the node's CA, certificate and key files.
    ///
    /// # Errors
    /// The error names the file to correct.
    pub fn load(files: NodeTlsFiles) -> Result<Self, TlsError> {
        let stamps = file_stamps(&files);
        let keys = Arc::new(NodeKeys::read(&files)?);
        Ok(Self { files: Arc::new(files), loaded_keys: Arc::new(Mutex::new(LoadedKeys { file_stamps: stamps, keys })) })
    }

    /// Role and name in the node's certificate.
    pub fn identity(&self) -> NodeIdentity {
        self.loaded_keys.lock().keys.identity.clone()
    }

    /// When the certificates in use expire. Reloads the files first if they have changed.
    pub fn expiry(&self) -> CertificateExpiries {
        self.keys().expiry
    }

    /// The trusted CAs' certificates, followed by the node's own chain. Reloads the files first if they have changed.
    pub fn certificates(&self) -> Vec<CertificateDer<'static>> {
        self.keys().certificates.clone()
    }

    /// Returns the keys for a new connection. Changed files are reloaded first, and if that fails, the old keys stay in
    /// use. The files are small and local, so reading them blocks the thread no longer than writing a log line.
    pub(crate) fn keys(&self) -> Arc<NodeKeys> {
        let stamps = file_stamps(&self.files);
        let mut current = self.loaded_keys.lock();
        let have_files_changed = stamps.is_some() && stamps != current.file_stamps;
        if have_files_changed {
            current.file_stamps = stamps;
            match NodeKeys::read(&self.files) {
                Ok(keys) => {
                    tracing::info!(identity = %keys.identity, "node certificate reloaded");
                    current.keys = Arc::new(keys);
                }
                Err(error) => tracing::warn!(%error, "cannot reload the node certificate; keeping the old one"),
            }
        }
        current.keys.clone()
    }
}

impl std::fmt::Debug for NodeTls {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_tuple("NodeTls").field(&self.files).finish()
    }
}

impl NodeKeys {
    fn read(files: &NodeTlsFiles) -> Result<Self, TlsError> {
        let ca_certificates = read_certificates(&files.ca)?;
        let ca_expiry = ca_certificates.iter().filter_map(expires_at).max();
        let roots = root_store(ca_certificates.clone())?;
        let chain = read_certificates(&files.certificate)?;
        let key = PrivateKeyDer::from_pem_slice(&read_file(&files.key)?)
            .map_err(|_| TlsError::Content { path: files.key.clone(), expected: "private key" })?;
        let identity = NodeIdentity::from_certificate(&chain[0])
            .map_err(|reason| TlsError::Identity { path: files.certificate.clone(), reason })?;
        Ok(Self {
            identity,
            expiry: CertificateExpiries { node_expires_at: expires_at(&chain[0]), ca_expires_at: ca_expiry },
            certificates: [ca_certificates, chain.clone()].concat(),
            client: Arc::new(client_config(roots.clone(), chain.clone(), key.clone_key()).map_err(unusable_error)?),
            server: Arc::new(server_config(roots, chain, key)?),
        })
    }
}

/// [`SERVER_NAME`] as the TLS server name that the connecting node requests.
pub(crate) fn server_name() -> ServerName<'static> {
    ServerName::try_from(SERVER_NAME).expect("the constant is a DNS name")
}

fn client_config(
    roots: Arc<RootCertStore>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<ClientConfig, rustls::Error> {
    let mut config = ClientConfig::builder_with_provider(crypto_provider())
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .with_root_certificates(roots)
        .with_client_auth_cert(chain, key)?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    config.resumption = rustls::client::Resumption::disabled();
    Ok(config)
}

fn server_config(
    roots: Arc<RootCertStore>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<ServerConfig, TlsError> {
    let verifier =
        WebPkiClientVerifier::builder_with_provider(roots, crypto_provider()).build().map_err(unusable_error)?;
    let mut config = ServerConfig::builder_with_provider(crypto_provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(unusable_error)?
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain, key)
        .map_err(unusable_error)?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}

fn crypto_provider() -> Arc<rustls::crypto::CryptoProvider> {
    Arc::new(rustls::crypto::aws_lc_rs::default_provider())
}

fn unusable_error(error: impl std::fmt::Display) -> TlsError {
    TlsError::Unusable(error.to_string())
}

/// The end of a certificate's validity, in seconds since 1970. `None` if the certificate is malformed.
pub fn expires_at(certificate: &CertificateDer<'_>) -> Option<i64> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    Some(certificate.validity().not_after.timestamp())
}

fn root_store(ca_certificates: Vec<CertificateDer<'static>>) -> Result<Arc<RootCertStore>, TlsError> {
    let mut roots = RootCertStore::empty();
    for certificate in ca_certificates {
        roots.add(certificate).map_err(unusable_error)?;
    }
    Ok(Arc::new(roots))
}

/// The certificates in a file, at least one.
fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let bytes = read_file(path)?;
    match CertificateDer::pem_slice_iter(&bytes).collect::<Result<Vec<_>, _>>() {
        Ok(certificates) if !certificates.is_empty() => Ok(certificates),
        _ => Err(TlsError::Content { path: path.to_owned(), expected: "certificate" }),
    }
}

fn read_file(path: &Path) -> Result<Vec<u8>, TlsError> {
    std::fs::read(path).map_err(|reason| TlsError::File { path: path.to_owned(), reason })
}

/// Returns each file's modification time and length. `None` while a file is missing because it is being replaced.
fn file_stamps(files: &NodeTlsFiles) -> Option<[FileStamp; 3]> {
    let stamp = |path: &Path| {
        let metadata = std::fs::metadata(path).ok()?;
        Some((metadata.modified().ok()?, metadata.len()))
    };
    Some([stamp(&files.ca)?, stamp(&files.certificate)?, stamp(&files.key)?])
}
