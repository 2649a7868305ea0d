//! The certificates of the virtual hosts: loaded from files, selected by server name and reloaded when a file changes.
//!
//! A name uses the first of these that it has: configured files, an upload, a certificate from ACME, a generated one.

use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use arc_swap::{ArcSwap, ArcSwapOption};
use aws_lc_rs::digest;
use parking_lot::{Mutex, RwLock};
use rustls::ServerConfig;
use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::Ticketer;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::NoClientAuth;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_util::sync::CancellationToken;
use x509_parser::prelude::{FromDer, X509Certificate};

use super::config::{HostCertificate, TlsConfig};
use super::deferred::DeferredVerifier;
use super::names::{certificate_names, name_matches_host, server_name};
use super::summary::{CertificateSummary, ServedCertificate};
use super::{ALPN, TlsError, self_signed};

/// A warning is logged for a certificate that expires within this time.
const EXPIRY_WARNING_PERIOD: Duration = Duration::from_secs(14 * 24 * 3600);

/// The TLS configuration of one virtual host.
#[derive(Debug)]
pub(crate) struct HostTls {
    /// The rustls configuration for client streams, with the host's certificate.
    pub(crate) config: Arc<ServerConfig>,
    /// Like `config`, but also requests a client certificate.
    pub(crate) mutual_tls_config: Arc<ServerConfig>,
    /// Like `config`, but with the ALPN protocols of HTTPS.
    pub(crate) https_config: Arc<ServerConfig>,
    /// The chain and key, for streams with other servers.
    pub(crate) certified_key: Arc<CertifiedKey>,
    /// The channel binding `tls-server-end-point` (RFC 5929 §4.1), where it is defined for the certificate.
    pub(crate) end_point_binding: Option<Vec<u8>>,
    summary: Arc<CertificateSummary>,
}

/// All virtual hosts' certificates. Changes take effect for the next handshake.
#[derive(Debug)]
pub(crate) struct Certificates {
    provider: Arc<CryptoProvider>,
    /// The first host's entry, for a missing or unknown server name.
    default_entry: Arc<Entry>,
    /// Keyed by the server name as it appears in a ClientHello.
    hosts: RwLock<HashMap<String, Arc<Entry>>>,
}

/// The certificate of one name, and its sources.
#[derive(Debug)]
struct Entry {
    files: HostCertificate,
    /// Whether the configuration names the files.
    is_configured: bool,
    host_tls: ArcSwap<HostTls>,
    /// An administrator's upload, which takes precedence over `host_tls`.
    upload: ArcSwapOption<Upload>,
    /// The files' modification times and sizes at the last read.
    last_file_stamps: Mutex<FileStamps>,
}

#[derive(Debug)]
struct Upload {
    pem_digest: digest::Digest,
    host_tls: Arc<HostTls>,
}

impl Entry {
    fn current(&self) -> Arc<HostTls> {
        match self.upload.load_full() {
            Some(upload) => upload.host_tls.clone(),
            None => self.host_tls.load_full(),
        }
    }

    /// Uses an uploaded chain and key if they cover this entry's name, and otherwise returns to the entry's own
    /// certificate.
    fn set_upload(&self, provider: &Arc<CryptoProvider>, pem: Option<&[u8]>) -> Result<(), TlsError> {
        let host = &self.files.host;
        let origin = Path::new("(uploaded)");
        let pem_digest = digest::digest(&digest::SHA256, pem.unwrap_or_default());
        let is_unchanged =
            self.upload.load_full().is_some_and(|upload| upload.pem_digest.as_ref() == pem_digest.as_ref());
        if is_unchanged {
            return Ok(());
        }
        let Some(pem) = pem else {
            self.upload.store(None);
            return Ok(());
        };
        let summary = summarize(origin, &parse_chain(origin, pem)?)?;
        if !summary.covers(host) {
            self.upload.store(None);
            return Ok(());
        }
        let files = HostCertificate { host: host.clone(), certificate: origin.into(), key: origin.into() };
        // An upload holds both the chain and the key.
        let host_tls = Arc::new(parse_host_tls(provider, &files, pem, pem)?);
        self.upload.store(Some(Arc::new(Upload { pem_digest, host_tls })));
        tracing::info!(host, "installed an uploaded certificate");
        Ok(())
    }

    /// Reads a host's certificate, or makes a self-signed one.
    fn load(provider: &Arc<CryptoProvider>, config: &TlsConfig, host: &str) -> Result<Arc<Self>, TlsError> {
        let configured = config.certificates.iter().find(|configured| configured.host == host).cloned();
        let is_configured = configured.is_some();
        let stored = match configured {
            Some(files) => Ok(files),
            None => self_signed::ensure_certificate(&config.directory, host),
        };
        let (files, in_memory) = match stored {
            Ok(files) => (files, None),
            Err(error @ TlsError::File { .. }) => {
                tracing::warn!(host, %error, "no certificate is configured and none can be stored; using a temporary self-signed one");
                let files = HostCertificate { host: host.to_owned(), certificate: PathBuf::new(), key: PathBuf::new() };
                (files, Some(self_signed::generate(host)?))
            }
            Err(error) => return Err(error),
        };
        let last_file_stamps = Mutex::new(read_file_stamps(&files));
        let host_tls = ArcSwap::from_pointee(match in_memory {
            Some(issued) => parse_host_tls(provider, &files, issued.chain.as_bytes(), issued.key.as_bytes())?,
            None => load_host_tls(provider, &files)?,
        });
        Ok(Arc::new(Self { files, is_configured, host_tls, upload: ArcSwapOption::empty(), last_file_stamps }))
    }
}

impl Certificates {
    /// Loads all certificates, and generates self-signed ones for hosts that have none. `hosts` must not be empty. The
    /// first host's certificate is the default for clients that send no server name or an unknown one.
    ///
    /// # Errors
    /// A file is missing or invalid.
    pub(crate) fn load(config: &TlsConfig, hosts: &[String]) -> Result<Self, TlsError> {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let default_entry = Entry::load(&provider, config, &hosts[0])?;
        let known = HashMap::from([(server_name(&hosts[0]), default_entry.clone())]);
        let certificates = Self { provider, default_entry, hosts: RwLock::new(known) };
        certificates.set_hosts(config, hosts)?;
        Ok(certificates)
    }

    /// Loads the certificates of new hosts, and forgets those of removed ones.
    pub(crate) fn set_hosts(&self, config: &TlsConfig, hosts: &[String]) -> Result<(), TlsError> {
        let entries = hosts.iter().map(|host| self.find_or_load(config, host)).collect::<Result<_, TlsError>>()?;
        *self.hosts.write() = entries;
        Ok(())
    }

    /// Returns the server name of `host` and its entry, which is loaded only if the host is new.
    fn find_or_load(&self, config: &TlsConfig, host: &str) -> Result<(String, Arc<Entry>), TlsError> {
        let name = server_name(host);
        let known = self.hosts.read().get(&name).cloned();
        let entry = match known {
            Some(entry) => entry,
            None => Entry::load(&self.provider, config, host)?,
        };
        Ok((name, entry))
    }

    fn entries(&self) -> Vec<Arc<Entry>> {
        self.hosts.read().values().cloned().collect()
    }

    /// Returns the TLS configuration of the host that a client named by SNI, or that of the default host.
    pub(crate) fn for_server_name(&self, name: Option<&str>) -> Arc<HostTls> {
        let hosts = self.hosts.read();
        name.and_then(|name| hosts.get(&name.to_ascii_lowercase())).unwrap_or(&self.default_entry).current()
    }

    /// The certificate of a domain, or else that of its nearest parent, or else the default one.
    pub(crate) fn for_domain(&self, domain: &str) -> Arc<HostTls> {
        let name = server_name(domain);
        let hosts = self.hosts.read();
        let mut names = std::iter::successors(Some(name.as_str()), |name| Some(name.split_once('.')?.1));
        names.find_map(|name| hosts.get(name)).unwrap_or(&self.default_entry).current()
    }

    /// Each virtual host with the time at which its certificate expires, in seconds since 1970.
    pub(crate) fn expiries(&self) -> Vec<(String, i64)> {
        self.entries().iter().map(|it| (it.files.host.clone(), it.current().summary.not_after)).collect()
    }

    pub(crate) fn served(&self) -> Vec<ServedCertificate> {
        let describe = |entry: Arc<Entry>| ServedCertificate {
            name: entry.files.host.clone(),
            is_configured: entry.is_configured,
            is_uploaded: entry.upload.load().is_some(),
            summary: entry.current().summary.clone(),
        };
        self.entries().into_iter().map(describe).collect()
    }

    /// Replaces all uploaded certificates. They are never written to disk.
    pub(crate) fn set_uploads(&self, pem_by_name: &HashMap<String, &str>) {
        for entry in self.entries().iter().filter(|entry| !entry.is_configured) {
            let host = &entry.files.host;
            if let Err(error) = entry.set_upload(&self.provider, pem_by_name.get(host).map(|pem| pem.as_bytes())) {
                tracing::error!(host, %error, "cannot use the uploaded certificate; see `vesta ctl cluster problems`, or upload it again");
            }
        }
    }

    /// Uses a new certificate from ACME for a host that has none configured. It replaces the self-signed one on disk,
    /// if there is one.
    pub(crate) fn install(&self, host: &str, chain: &str, key: &str) -> Result<(), TlsError> {
        let Some(entry) = self.hosts.read().get(&server_name(host)).cloned() else { return Ok(()) };
        entry.host_tls.store(Arc::new(parse_host_tls(&self.provider, &entry.files, chain.as_bytes(), key.as_bytes())?));
        if entry.files.key.exists() {
            // Record the new stamps under the lock, so that `reload_changed` does not take this write for a change.
            let mut seen = entry.last_file_stamps.lock();
            self_signed::replace_certificate_files(&entry.files, chain, key)?;
            *seen = read_file_stamps(&entry.files);
        }
        Ok(())
    }

    /// Reloads the files that have changed. If a file is invalid, the old certificate stays in use.
    pub(crate) fn reload_changed(&self) {
        for entry in self.entries() {
            let Entry { files, host_tls, last_file_stamps, .. } = &*entry;
            let stamps = read_file_stamps(files);
            let previous_stamps = std::mem::replace(&mut *last_file_stamps.lock(), stamps);
            if previous_stamps == stamps {
                continue;
            }
            match load_host_tls(&self.provider, files) {
                Ok(host) => {
                    host_tls.store(Arc::new(host));
                    tracing::info!(host = files.host, "certificate reloaded");
                }
                Err(error) => {
                    tracing::error!(host = files.host, %error, "cannot reload the certificate; keeping the old one. Fix its files")
                }
            }
        }
    }

    /// Checks the files periodically until `stop`.
    pub(crate) async fn watch(self: Arc<Self>, every: Duration, stop: CancellationToken) {
        while stop.run_until_cancelled(tokio::time::sleep(every)).await.is_some() {
            let certificates = self.clone();
            // The only possible error is a panic in the task, and the next check retries soon.
            let _ = tokio::task::spawn_blocking(move || certificates.reload_changed()).await;
        }
    }
}

/// The modification time and size of the two files. `None` if a file is missing or unreadable.
type FileStamps = [Option<(SystemTime, u64)>; 2];

fn read_file_stamps(files: &HostCertificate) -> FileStamps {
    [&files.certificate, &files.key].map(|path| {
        let metadata = fs::metadata(path).ok()?;
        Some((metadata.modified().ok()?, metadata.len()))
    })
}

/// Checks that a host's certificate and key can be read and belong together.
///
/// # Errors
/// The error that a connection manager would fail to start with.
pub fn check_certificate(files: &HostCertificate) -> Result<(), TlsError> {
    load_host_tls(&Arc::new(rustls::crypto::aws_lc_rs::default_provider()), files).map(drop)
}

/// The DNS names and IP addresses in a file's first certificate.
pub(super) fn read_certificate_names(path: &Path) -> Result<Vec<String>, TlsError> {
    let chain = parse_chain(path, &read_file(path)?)?;
    let (_, leaf) = X509Certificate::from_der(&chain[0])
        .map_err(|error| TlsError::InvalidContent { path: path.to_owned(), reason: error.to_string() })?;
    Ok(certificate_names(&leaf).collect())
}

fn load_host_tls(provider: &Arc<CryptoProvider>, files: &HostCertificate) -> Result<HostTls, TlsError> {
    parse_host_tls(provider, files, &read_file(&files.certificate)?, &read_file(&files.key)?)
}

/// Builds a host's TLS configuration from PEM data. `files` only supplies the host name and the paths for error
/// messages.
fn parse_host_tls(
    provider: &Arc<CryptoProvider>,
    files: &HostCertificate,
    chain: &[u8],
    key: &[u8],
) -> Result<HostTls, TlsError> {
    let chain = parse_chain(&files.certificate, chain)?;
    let key = parse_key(&files.key, key)?;
    let end_point_binding = inspect_leaf(&chain[0], files)?;
    let summary = Arc::new(summarize(&files.certificate, &chain)?);
    let pair_error = |error: rustls::Error| TlsError::InvalidKeyPair {
        certificate: files.certificate.clone(),
        key: files.key.clone(),
        reason: error.to_string(),
    };
    let certified_key = Arc::new(CertifiedKey::from_der(chain, key, provider).map_err(pair_error)?);
    let config = build_server_config(provider, &certified_key, Arc::new(NoClientAuth)).map_err(pair_error)?;
    let client_verifier = Arc::new(DeferredVerifier(provider.clone()));
    let mutual_tls_config =
        Arc::new(build_server_config(provider, &certified_key, client_verifier).map_err(pair_error)?);
    let mut https_config = config.clone();
    https_config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(HostTls {
        config: Arc::new(config),
        mutual_tls_config,
        https_config: Arc::new(https_config),
        certified_key,
        end_point_binding,
        summary,
    })
}

/// The rustls configuration for client streams. `verifier` decides whether a client certificate is requested.
fn build_server_config(
    provider: &Arc<CryptoProvider>,
    certified_key: &Arc<CertifiedKey>,
    verifier: Arc<dyn ClientCertVerifier>,
) -> Result<ServerConfig, rustls::Error> {
    let mut config = ServerConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()?
        .with_client_cert_verifier(verifier)
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(certified_key.clone())));
    config.alpn_protocols = vec![ALPN.to_vec()];
    // Stateless tickets (RFC 8446 §4.6.1) save a returning client half the handshake. One ticket is enough, because
    // each resumed connection issues a new one.
    config.ticketer = Ticketer::new()?;
    config.send_tls13_tickets = 1;
    Ok(config)
}

fn summarize(path: &Path, chain: &[CertificateDer<'_>]) -> Result<CertificateSummary, TlsError> {
    CertificateSummary::of_chain(chain)
        .ok_or_else(|| TlsError::InvalidContent { path: path.to_owned(), reason: "holds no valid certificate".into() })
}

fn parse_chain(path: &Path, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let chain = CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>();
    match chain {
        Ok(chain) if !chain.is_empty() => Ok(chain),
        Ok(_) => Err(TlsError::InvalidContent { path: path.to_owned(), reason: "holds no PEM certificate".to_owned() }),
        Err(error) => Err(TlsError::InvalidContent { path: path.to_owned(), reason: error.to_string() }),
    }
}

fn parse_key(path: &Path, pem: &[u8]) -> Result<PrivateKeyDer<'static>, TlsError> {
    PrivateKeyDer::from_pem_slice(pem).map_err(|error| TlsError::InvalidContent {
        path: path.to_owned(),
        reason: format!("holds no PEM private key: {error}"),
    })
}

fn read_file(path: &Path) -> Result<Vec<u8>, TlsError> {
    fs::read(path).map_err(|source| TlsError::File { path: path.to_owned(), source })
}

/// Warns of a certificate that clients will refuse, and computes its channel binding.
fn inspect_leaf(leaf: &CertificateDer<'_>, files: &HostCertificate) -> Result<Option<Vec<u8>>, TlsError> {
    let (_, certificate) = X509Certificate::from_der(leaf)
        .map_err(|error| TlsError::InvalidContent { path: files.certificate.clone(), reason: error.to_string() })?;
    let path = files.certificate.display();
    let validity = certificate.validity();
    let lifetime = (validity.not_after - validity.not_before).unwrap_or_default().unsigned_abs();
    match validity.time_to_expiration() {
        None => {
            tracing::warn!(host = files.host, %path, "the certificate has expired or is not valid yet; replace it")
        }
        // The warning waits for half of the lifetime, or a short-lived certificate would get it when it is issued.
        Some(left) if left.unsigned_abs() < EXPIRY_WARNING_PERIOD.min(lifetime / 2) => {
            tracing::warn!(host = files.host, %path, days = left.whole_days(), "the certificate expires soon; renew it");
        }
        Some(_) => {}
    }
    if !certificate_names(&certificate).any(|name| name_matches_host(&name, &server_name(&files.host))) {
        tracing::warn!(host = files.host, %path, "the certificate does not cover this domain, so clients will reject it; replace it");
    }
    Ok(end_point_digest(&certificate).map(|algorithm| digest::digest(algorithm, leaf).as_ref().to_vec()))
}

/// RFC 5929 §4.1: the hash function of the certificate's signature, SHA-256 in place of MD5 and SHA-1; not defined for
/// signatures without a single hash function (Ed25519).
fn end_point_digest(certificate: &X509Certificate<'_>) -> Option<&'static digest::Algorithm> {
    match certificate.signature_algorithm.algorithm.to_id_string().as_str() {
        // MD5, SHA-1 and SHA-256 with RSA; SHA-1 and SHA-256 with ECDSA.
        "1.2.840.113549.1.1.4"
        | "1.2.840.113549.1.1.5"
        | "1.2.840.113549.1.1.11"
        | "1.2.840.10045.4.1"
        | "1.2.840.10045.4.3.2" => Some(&digest::SHA256),
        // SHA-384 with RSA or ECDSA.
        "1.2.840.113549.1.1.12" | "1.2.840.10045.4.3.3" => Some(&digest::SHA384),
        // SHA-512 with RSA or ECDSA.
        "1.2.840.113549.1.1.13" | "1.2.840.10045.4.3.4" => Some(&digest::SHA512),
        _ => None,
    }
}
