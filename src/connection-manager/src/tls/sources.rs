//! The sources of one name's certificate: files, which are configured or in the data directory, and an upload.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use arc_swap::ArcSwapOption;
use aws_lc_rs::digest;
use parking_lot::Mutex;
use rustls::crypto::CryptoProvider;

use super::config::HostCertificate;
use super::host_tls::{HostTls, load_host_tls, parse_chain, parse_host_tls, summarize};
use super::{TlsError, self_signed};

/// The certificate of one name that is configured, from ACME or generated.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) files: HostCertificate,
    /// Whether the configuration names the files.
    pub(super) is_configured: bool,
    /// `None` while the name needs no generated certificate, because it has an upload or uses another name's.
    pub(super) host_tls: ArcSwapOption<HostTls>,
    /// The directory for a generated certificate.
    directory: PathBuf,
    /// The files' modification times and sizes at the last read.
    last_file_stamps: Mutex<FileStamps>,
}

impl Entry {
    /// Reads a name's configured files, or else those in `directory` if they exist.
    pub(super) fn load(
        provider: &Arc<CryptoProvider>,
        host: &str,
        configured: Option<&HostCertificate>,
        directory: &Path,
    ) -> Result<Arc<Self>, TlsError> {
        let is_configured = configured.is_some();
        let files = configured.cloned().unwrap_or_else(|| self_signed::certificate_files(directory, host));
        let stamps = read_file_stamps(&files);
        let has_files = is_configured || stamps.iter().all(Option::is_some);
        let host_tls = if has_files { Some(load_host_tls(provider, &files)?) } else { None };
        Ok(Arc::new(Self {
            files,
            is_configured,
            host_tls: ArcSwapOption::from_pointee(host_tls),
            directory: directory.to_owned(),
            last_file_stamps: Mutex::new(stamps),
        }))
    }

    /// Generates a certificate from a local CA, unless the entry has a certificate.
    pub(super) fn generate_if_missing(&self, provider: &Arc<CryptoProvider>) -> Result<(), TlsError> {
        let mut stamps = self.last_file_stamps.lock();
        if self.host_tls.load().is_some() {
            return Ok(());
        }
        let host = &self.files.host;
        let host_tls = match self_signed::ensure_certificate(&self.directory, host) {
            Ok(files) => load_host_tls(provider, &files)?,
            Err(error @ TlsError::File { .. }) => {
                tracing::warn!(host, %error, "no certificate is configured and none can be stored; using a temporary self-signed one");
                let issued = self_signed::generate(host)?;
                parse_host_tls(provider, &self.files, issued.chain.as_bytes(), issued.key.as_bytes())?
            }
            Err(error) => return Err(error),
        };
        *stamps = read_file_stamps(&self.files);
        self.host_tls.store(Some(Arc::new(host_tls)));
        Ok(())
    }

    /// Uses a new certificate from ACME. It replaces the generated one on disk, if there is one.
    pub(super) fn install(&self, provider: &Arc<CryptoProvider>, chain: &str, key: &str) -> Result<(), TlsError> {
        let host_tls = parse_host_tls(provider, &self.files, chain.as_bytes(), key.as_bytes())?;
        // Record the new stamps under the lock, so that `reload_if_changed` does not take this write for a change.
        let mut stamps = self.last_file_stamps.lock();
        self.host_tls.store(Some(Arc::new(host_tls)));
        if self.files.key.exists() {
            self_signed::replace_certificate_files(&self.files, chain, key)?;
            *stamps = read_file_stamps(&self.files);
        }
        Ok(())
    }

    /// Reloads the files if they have changed, and returns whether the certificate is new. If a file is invalid, the
    /// old certificate stays in use.
    pub(super) fn reload_if_changed(&self, provider: &Arc<CryptoProvider>) -> bool {
        let mut last_stamps = self.last_file_stamps.lock();
        let stamps = read_file_stamps(&self.files);
        if std::mem::replace(&mut *last_stamps, stamps) == stamps {
            return false;
        }
        let host = &self.files.host;
        match load_host_tls(provider, &self.files) {
            Ok(host_tls) => {
                self.host_tls.store(Some(Arc::new(host_tls)));
                tracing::info!(host, "certificate reloaded");
                true
            }
            Err(error) => {
                tracing::error!(host, %error, "cannot reload the certificate; keeping the old one. Fix its files");
                false
            }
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

/// A certificate that an administrator has uploaded. It is never written to disk.
#[derive(Debug)]
pub(super) struct Upload {
    /// The name that it is for.
    pub(super) host: String,
    pem_digest: digest::Digest,
    /// `None` if the certificate does not cover the name.
    pub(super) host_tls: Option<Arc<HostTls>>,
}

impl Upload {
    /// Parses a chain and its key.
    pub(super) fn parse(provider: &Arc<CryptoProvider>, host: &str, pem: &[u8]) -> Result<Self, TlsError> {
        let origin = Path::new("(uploaded)");
        let mut upload =
            Self { host: host.to_owned(), pem_digest: digest::digest(&digest::SHA256, pem), host_tls: None };
        if summarize(origin, &parse_chain(origin, pem)?)?.covers(host) {
            let files = HostCertificate { host: host.to_owned(), certificate: origin.into(), key: origin.into() };
            upload.host_tls = Some(Arc::new(parse_host_tls(provider, &files, pem, pem)?));
            tracing::info!(host, "installed an uploaded certificate");
        }
        Ok(upload)
    }

    pub(super) fn is_parsed_from(&self, pem: &[u8]) -> bool {
        self.pem_digest.as_ref() == digest::digest(&digest::SHA256, pem).as_ref()
    }
}
