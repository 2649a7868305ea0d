//! The certificates of the virtual hosts, which follow the hosts, the uploads and the files.
//!
//! A change loads only the names that it affects. A certificate is generated only for a name that has no other
//! ([`selection`](super::selection)), so thousands of hosts under one wildcard need no keys and no files.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use rustls::crypto::CryptoProvider;
use tokio_util::sync::CancellationToken;
use x509_parser::time::ASN1Time;

use super::TlsError;
use super::config::TlsConfig;
use super::host_tls::HostTls;
use super::names::server_name;
use super::selection::CertificateTable;
use super::sources::{Entry, Upload};
use super::summary::ServedCertificate;

/// How many certificates' files one periodic check examines.
const ENTRIES_PER_CHECK: usize = 100;
/// How many certificates one change or periodic check generates. Each takes some milliseconds, and a start must not
/// wait for thousands. Until a name has its own certificate, it gets the default one.
pub(crate) const GENERATED_AT_ONCE_MAX: usize = 100;

/// All virtual hosts' certificates. Changes take effect for the next handshake.
#[derive(Debug)]
pub(crate) struct Certificates {
    provider: Arc<CryptoProvider>,
    table: ArcSwap<CertificateTable>,
    /// Held while the next table is built. Handshakes never wait for it.
    update_lock: Mutex<()>,
    change_count: AtomicU64,
    /// Whether some names still wait for a generated certificate.
    has_more_to_generate: AtomicBool,
    /// The entries that the next periodic checks examine.
    unchecked: Mutex<Vec<Weak<Entry>>>,
}

impl Certificates {
    /// Loads all certificates, and begins to generate self-signed ones for hosts that have none. `hosts` must not be
    /// empty. The first host's certificate is the default for clients that send no server name or an unknown one.
    ///
    /// # Errors
    /// A file is missing or invalid.
    pub(crate) fn load(config: &TlsConfig, hosts: &[String]) -> Result<Self, TlsError> {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let configured = config.certificates.iter().find(|files| files.host == hosts[0]);
        let default_entry = Entry::load(&provider, &hosts[0], configured, &config.directory)?;
        default_entry.generate_if_missing(&provider)?;
        let default_name = server_name(&hosts[0]);
        let entries = HashMap::from([(default_name.clone(), default_entry)]);
        let table = ArcSwap::from_pointee(CertificateTable { default_name, entries, uploads: HashMap::new() });
        let certificates = Self {
            provider,
            table,
            update_lock: Mutex::default(),
            change_count: AtomicU64::new(0),
            has_more_to_generate: AtomicBool::new(false),
            unchecked: Mutex::default(),
        };
        certificates.set_hosts(config, hosts, None)?;
        Ok(certificates)
    }

    /// Loads the certificates of new hosts, and forgets those of removed ones. `uploads` replace all uploaded
    /// certificates in the same step.
    ///
    /// # Errors
    /// A new host's certificate cannot be loaded. Nothing has changed then.
    pub(crate) fn set_hosts(
        &self,
        config: &TlsConfig,
        hosts: &[String],
        uploads: Option<&HashMap<String, &str>>,
    ) -> Result<(), TlsError> {
        let _guard = self.update_lock.lock();
        let old = self.table.load_full();
        let new = CertificateTable {
            default_name: old.default_name.clone(),
            entries: self.load_entries(&old, config, hosts)?,
            uploads: uploads.map_or_else(|| old.uploads.clone(), |uploads| self.parse_uploads(&old, uploads)),
        };
        self.generate_missing(&new)?;
        self.table.store(Arc::new(new));
        self.count_change();
        Ok(())
    }

    /// Replaces all uploaded certificates.
    pub(crate) fn set_uploads(&self, pem_by_name: &HashMap<String, &str>) {
        let _guard = self.update_lock.lock();
        let old = self.table.load_full();
        let new = CertificateTable {
            default_name: old.default_name.clone(),
            entries: old.entries.clone(),
            uploads: self.parse_uploads(&old, pem_by_name),
        };
        self.generate_missing_or_log(&new);
        self.table.store(Arc::new(new));
        self.count_change();
    }

    /// The entries of `hosts` and of the first host. Only those that `old` lacks are read.
    fn load_entries(
        &self,
        old: &CertificateTable,
        config: &TlsConfig,
        hosts: &[String],
    ) -> Result<HashMap<String, Arc<Entry>>, TlsError> {
        let configured = HashMap::<_, _>::from_iter(config.certificates.iter().map(|files| (&files.host, files)));
        let mut entries = HashMap::from([(old.default_name.clone(), old.entries[&old.default_name].clone())]);
        for host in hosts {
            let name = server_name(host);
            let entry = match old.entries.get(&name) {
                Some(entry) => entry.clone(),
                None => Entry::load(&self.provider, host, configured.get(host).copied(), &config.directory)?,
            };
            entries.insert(name, entry);
        }
        Ok(entries)
    }

    /// Parses the uploads that `old` lacks. If one is unusable, its name keeps the previous upload.
    fn parse_uploads(
        &self,
        old: &CertificateTable,
        pem_by_name: &HashMap<String, &str>,
    ) -> HashMap<String, Arc<Upload>> {
        let mut uploads = HashMap::new();
        for (host, pem) in pem_by_name {
            let name = server_name(host);
            let mut upload = old.uploads.get(&name).cloned();
            if upload.as_ref().is_none_or(|known| !known.is_parsed_from(pem.as_bytes())) {
                match Upload::parse(&self.provider, host, pem.as_bytes()) {
                    Ok(parsed) => upload = Some(Arc::new(parsed)),
                    Err(error) => {
                        tracing::error!(host, %error, "cannot use the uploaded certificate; see `vesta ctl cluster problems`, or upload it again");
                    }
                }
            }
            uploads.extend(upload.map(|upload| (name, upload)));
        }
        uploads
    }

    /// Generates certificates for the names that have no other, up to [`GENERATED_AT_ONCE_MAX`].
    fn generate_missing(&self, table: &CertificateTable) -> Result<(), TlsError> {
        let mut missing = table.entries.iter().filter(|(name, entry)| {
            entry.host_tls.load().is_none() && table.own(name).is_none() && table.inherited(name).is_none()
        });
        for (_, entry) in missing.by_ref().take(GENERATED_AT_ONCE_MAX) {
            entry.generate_if_missing(&self.provider)?;
        }
        self.has_more_to_generate.store(missing.next().is_some(), Ordering::Relaxed);
        Ok(())
    }

    fn generate_missing_or_log(&self, table: &CertificateTable) {
        if let Err(error) = self.generate_missing(table) {
            tracing::error!(%error, "a domain has lost its certificate and cannot get a generated one; upload one");
        }
    }

    /// The certificate for the name that a client has sent by SNI. Unless it covers that name, a client that has
    /// addressed a host before STARTTLS gets that host's.
    pub(crate) fn for_client(&self, name: Option<&str>, addressed_host: Option<&str>) -> Arc<HostTls> {
        let name = name.unwrap_or_default();
        let named = self.for_domain(name);
        match addressed_host {
            Some(host) if host != name && !named.summary.covers(name) => self.for_domain(host),
            _ => named,
        }
    }

    /// The certificate of a domain, or else that of its nearest parent, or else the default one.
    pub(crate) fn for_domain(&self, domain: &str) -> Arc<HostTls> {
        let table = self.table.load();
        table.select(&server_name(domain)).unwrap_or_else(|| table.default_certificate())
    }

    /// Whether a host inherits a certificate that has not expired and that a CA has issued.
    pub(crate) fn inherits_valid_certificate(&self, host: &str) -> bool {
        let inherited = self.table.load().inherited(&server_name(host));
        inherited.is_some_and(|it| !it.summary.is_self_signed && it.summary.not_after > ASN1Time::now().timestamp())
    }

    /// Each virtual host with the time at which its certificate expires, in seconds since 1970.
    pub(crate) fn expiries(&self) -> Vec<(String, i64)> {
        let table = self.table.load_full();
        table
            .names()
            .filter_map(|(name, host)| Some((host.to_owned(), table.select(name)?.summary.not_after)))
            .collect()
    }

    /// The certificates in use. One that other names inherit is listed only for its own name.
    pub(crate) fn served(&self) -> Vec<ServedCertificate> {
        let table = self.table.load_full();
        table.names().filter_map(|(name, host)| table.describe(name, host)).collect()
    }

    /// Uses a new certificate from ACME for a host that has none configured. It replaces the self-signed one on disk,
    /// if there is one.
    pub(crate) fn install(&self, host: &str, chain: &str, key: &str) -> Result<(), TlsError> {
        let Some(entry) = self.table.load().entries.get(&server_name(host)).cloned() else { return Ok(()) };
        let outcome = entry.install(&self.provider, chain, key);
        // The certificate is in use even if its files could not be written.
        self.count_change();
        outcome
    }

    /// Rises after each change of a certificate or of its ACME status.
    pub(crate) fn change_count(&self) -> u64 {
        self.change_count.load(Ordering::Acquire)
    }

    pub(crate) fn count_change(&self) {
        self.change_count.fetch_add(1, Ordering::Release);
    }

    /// Reloads the files that have changed. If a file is invalid, the old certificate stays in use.
    pub(crate) fn reload_changed(&self) {
        self.reload_entries(self.table.load_full().entries.values().cloned());
    }

    /// Like [`Certificates::reload_changed`], for the next [`ENTRIES_PER_CHECK`] certificates.
    pub(crate) fn reload_next_changed(&self) {
        let mut unchecked = self.unchecked.lock();
        if unchecked.is_empty() {
            unchecked.extend(self.table.load().entries.values().map(Arc::downgrade));
        }
        let first = unchecked.len().saturating_sub(ENTRIES_PER_CHECK);
        self.reload_entries(unchecked.drain(first..).filter_map(|entry| entry.upgrade()));
    }

    fn reload_entries(&self, entries: impl Iterator<Item = Arc<Entry>>) {
        let mut has_changed = false;
        for entry in entries {
            has_changed |= entry.reload_if_changed(&self.provider);
        }
        // A new certificate may cover fewer names than the old one.
        if has_changed || self.has_more_to_generate.load(Ordering::Relaxed) {
            let _guard = self.update_lock.lock();
            self.generate_missing_or_log(&self.table.load_full());
            self.count_change();
        }
    }

    /// Checks the files periodically until `stop`.
    pub(crate) async fn watch(self: Arc<Self>, every: Duration, stop: CancellationToken) {
        while stop.run_until_cancelled(tokio::time::sleep(every)).await.is_some() {
            let certificates = self.clone();
            // The only possible error is a panic in the task, and the next check retries soon.
            let _ = tokio::task::spawn_blocking(move || certificates.reload_next_changed()).await;
        }
    }
}
