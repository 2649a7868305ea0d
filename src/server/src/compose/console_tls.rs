//! Loads and reloads the TLS certificates of the `console.https` listener.
//!
//! | case | source | kept current by |
//! |---|---|---|
//! | `console.certificate` is set | its files | this file |
//! | one process | the connection manager's certificates | the connection manager |
//! | a cluster's router | the hosts' files; else the database's certificates; else self-signed ones | this file |

use std::collections::HashMap;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::SetOnce;
use tokio::time::{Instant, sleep};
use vesta_admin::settings::Entry;
use vesta_connection_manager::{AcmeConfig, HostCertificate, HttpsCertificates, TlsConfig, TlsError, certificate_name};
use vesta_engine::{DomainKind, Engine, Store};
use vesta_xmpp::Element;

use super::router::RunningRouter;
use super::{CertificateExpiry, ComposeError};
use crate::config::{ConfigError, LiveSettings, Settings};

/// How often a router checks the database for a renewed ACME certificate.
const RENEWAL_CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// How many hosts take their turn to look for a certificate from ACME in one refresh, beside the new ones.
const HOSTS_PER_REFRESH: usize = 5;
/// The database key under which the module `shared_state` stores each shared value, such as an ACME certificate.
const SHARED_STATE_KEY: &str = "value";

type Error = Box<dyn std::error::Error + Send + Sync>;

/// The certificates of this process's connection manager, which starts after the console.
pub(super) type ManagerCertificates = Arc<SetOnce<HttpsCertificates>>;

/// The certificates that the console serves.
pub(super) struct Certificates {
    /// The name that the default certificate is for.
    pub(super) name: String,
    source: CertificateSource,
    live_settings: LiveSettings,
}

enum CertificateSource {
    /// The certificates of the connection manager in this process.
    Manager(ManagerCertificates),
    /// The files of `console.certificate`.
    Console(HttpsCertificates),
    /// The hosts' certificates, which a cluster's router loads itself.
    Hosts(HttpsCertificates, TlsConfig),
}

/// The files of `console.certificate`, and the name that browsers will expect in them.
///
/// # Errors
/// The certificate is unreadable.
fn console_certificate_files(settings: &Settings) -> Result<Option<HostCertificate>, TlsError> {
    let console = &settings.console;
    let Some((certificate, key)) = console.certificate.clone().zip(console.key.clone()) else { return Ok(None) };
    let public_url = console.public_url.as_ref().and_then(|url| url::Url::parse(url).ok());
    let public_host = public_url.and_then(|url| url.host_str().map(str::to_owned));
    // A name with a colon is an IPv6 address, which needs brackets in a URL.
    let name_in_certificate =
        certificate_name(&certificate)?.map(|name| if name.contains(':') { format!("[{name}]") } else { name });
    let host = public_host.or(name_in_certificate).unwrap_or_else(|| settings.hosts[0].domain.clone());
    Ok(Some(HostCertificate { host, certificate, key }))
}

fn console_certificate_error(error: TlsError) -> ConfigError {
    let reason = format!("{error}; name a PEM certificate and its key in console.certificate and console.key");
    ConfigError::Invalid { key: "console.certificate", reason }
}

/// Loads `console.certificate` as a starting server would.
///
/// # Errors
/// The certificate and key are unreadable, or do not belong together.
pub fn check_console_certificate(settings: &Settings) -> Result<(), ConfigError> {
    let files = console_certificate_files(settings).map_err(console_certificate_error)?;
    files.iter().try_for_each(vesta_connection_manager::check_certificate).map_err(console_certificate_error)
}

/// Loads the certificates of the hosts in the configuration file.
fn load_host_certificates(settings: &Settings, config: &TlsConfig) -> Result<HttpsCertificates, ComposeError> {
    let hosts = Vec::from_iter(settings.hosts.iter().map(|host| host.domain.clone()));
    HttpsCertificates::load(config, &hosts).map_err(|error| {
        let reason = format!(
            "cannot use the hosts' certificates: {error}; give this router the files of hosts.certificate and \
             hosts.key, or set console.certificate and console.key"
        );
        ComposeError::Setting { key: "console.https", reason }
    })
}

impl Certificates {
    /// Loads the console's certificates. `manager_certificates` is `None` on a cluster's router, which has no
    /// connection manager.
    pub(super) fn load(
        live: &LiveSettings,
        data: &Path,
        manager_certificates: Option<&ManagerCertificates>,
        expiry: &CertificateExpiry,
    ) -> Result<Self, ComposeError> {
        let settings = live.get();
        let mut config = super::manager::tls_config(&settings, data);
        let mut name = settings.hosts[0].domain.clone();
        let console_files = console_certificate_files(&settings).map_err(console_certificate_error)?;
        let source = match (console_files, manager_certificates) {
            (Some(files), _) => {
                name = files.host.clone();
                config.certificates = vec![files];
                CertificateSource::Console(
                    HttpsCertificates::load(&config, std::slice::from_ref(&name)).map_err(console_certificate_error)?,
                )
            }
            (None, Some(manager_certificates)) => CertificateSource::Manager(manager_certificates.clone()),
            (None, None) => {
                let certificates = load_host_certificates(&settings, &config)?;
                CertificateSource::Hosts(certificates, config)
            }
        };
        if let CertificateSource::Console(certificates) | CertificateSource::Hosts(certificates, _) = &source {
            expiry.watch_console(certificates.clone());
        }
        Ok(Self { name, source, live_settings: live.clone() })
    }

    /// Spawns the tasks that load renewed certificates and those of new hosts. The tasks end when the router stops.
    pub(super) fn spawn_reloaders(self, running_router: &RunningRouter) -> Arc<SetOnce<HttpsCertificates>> {
        let settings = self.live_settings.get();
        let (certificates, hosts_config) = match self.source {
            CertificateSource::Manager(manager_certificates) => return manager_certificates,
            CertificateSource::Console(certificates) => (certificates, None),
            CertificateSource::Hosts(certificates, config) => (certificates, Some(config)),
        };
        let on_hangup = certificates.clone();
        running_router.router.spawn(self.live_settings.on_reload(move || on_hangup.reload_changed()));
        let interval = super::manager::certificate_reload_interval(&settings);
        let updater = hosts_config.map(|config| HostCertificateUpdater {
            config,
            acme: super::web::acme_config(&settings),
            first_host: settings.hosts[0].domain.clone(),
            installed_certificates: HashMap::new(),
            followed_engine: Weak::new(),
            followed_settings: None,
            acme_hosts: Vec::new(),
            next_acme_host: 0,
            running_router: running_router.clone(),
        });
        running_router.router.spawn(refresh_periodically(certificates.clone(), updater, interval));
        Arc::new(SetOnce::new_with(Some(certificates)))
    }
}

/// Refreshes the certificates at each interval. An error that repeats is logged only once.
async fn refresh_periodically(
    certificates: HttpsCertificates,
    mut updater: Option<HostCertificateUpdater>,
    interval: Duration,
) {
    let mut last_error = None;
    loop {
        let error = refresh(&certificates, updater.as_mut()).await.err().map(|error| error.to_string());
        if error != last_error
            && let Some(error) = &error
        {
            tracing::warn!(error, "cannot update the console's certificates; retrying");
        }
        last_error = error;
        sleep(interval).await;
    }
}

/// Reloads the changed certificate files, and then runs the `updater`, if there is one.
async fn refresh(certificates: &HttpsCertificates, updater: Option<&mut HostCertificateUpdater>) -> Result<(), Error> {
    let reloaded = certificates.clone();
    tokio::task::spawn_blocking(move || reloaded.reload_next_changed()).await?;
    match updater {
        Some(updater) => updater.refresh(certificates).await,
        None => Ok(()),
    }
}

/// Gives a router a certificate for each host, including those added at run time.
struct HostCertificateUpdater {
    config: TlsConfig,
    acme: Option<AcmeConfig>,
    /// The first virtual host, whose `shared_state` module stores the ACME certificates.
    first_host: String,
    /// The certificates from ACME, by host.
    installed_certificates: HashMap<String, InstalledCertificate>,
    /// The engine and the fingerprint of the settings from which the hosts and the uploads were last taken.
    followed_engine: Weak<Engine>,
    followed_settings: Option<(u64, u64)>,
    /// The hosts without configured files, sorted.
    acme_hosts: Vec<String>,
    /// The index of the host whose turn is next.
    next_acme_host: usize,
    running_router: RunningRouter,
}

struct InstalledCertificate {
    /// The chain and the key, as the database stores them.
    stored: String,
    /// When the database was last read for this certificate.
    read_at: Instant,
}

impl HostCertificateUpdater {
    /// Follows the current list of hosts, and installs their uploaded certificates and those from ACME.
    async fn refresh(&mut self, certificates: &HttpsCertificates) -> Result<(), Error> {
        let engine = self.running_router.router.engine().clone();
        let settings = Some(self.running_router.store.settings_fingerprint().await?);
        let mut due = Vec::new();
        if self.followed_engine.as_ptr() != Arc::as_ptr(&engine) || self.followed_settings != settings {
            due = self.follow_hosts(certificates, engine.clone()).await?;
            self.followed_engine = Arc::downgrade(&engine);
            self.followed_settings = settings;
        }
        for _ in 0..HOSTS_PER_REFRESH.min(self.acme_hosts.len()) {
            let index = self.next_acme_host % self.acme_hosts.len();
            due.push(self.acme_hosts[index].clone());
            self.next_acme_host = index + 1;
        }
        let mut outcome = Ok(());
        for host in due {
            // One host's failure must not hold up the others' renewals.
            outcome = outcome.and(self.install_from_acme(certificates, host).await);
        }
        outcome
    }

    /// Loads the hosts' certificates and the uploads. Returns the new hosts that may have a certificate from ACME.
    async fn follow_hosts(
        &mut self,
        certificates: &HttpsCertificates,
        engine: Arc<Engine>,
    ) -> Result<Vec<String>, Error> {
        let mut hosts = Vec::from_iter(engine.routes().domains(DomainKind::Host).map(str::to_owned));
        let entries = Entry::read_all(&self.running_router.store).await?;
        let updated = certificates.clone();
        let config = self.config.clone();
        let names = hosts.clone();

        let update = move || {
            let uploads = super::domains::stored_uploads(&entries, |domain| engine.routes().is_host(domain));
            updated.set_hosts_and_uploads(&config, &names, &uploads)
        };
        tokio::task::spawn_blocking(update).await??;

        // A host with configured certificate files needs no certificate from ACME.
        hosts.retain(|host| self.config.certificates.iter().all(|files| files.host != *host));
        // The hosts are sorted.
        self.installed_certificates.retain(|host, _| hosts.binary_search(host).is_ok());
        let previous = std::mem::replace(&mut self.acme_hosts, hosts.clone());
        hosts.retain(|host| previous.binary_search(host).is_err());
        Ok(hosts)
    }

    /// Installs the host's ACME certificate from the database, if it is new.
    async fn install_from_acme(&mut self, certificates: &HttpsCertificates, host: String) -> Result<(), Error> {
        let Some(entity) = self.acme.as_ref().and_then(|acme| acme.certificate_storage_jid(&host, &self.first_host))
        else {
            return Ok(());
        };
        let was_read_recently =
            self.installed_certificates.get(&host).is_some_and(|it| it.read_at.elapsed() < RENEWAL_CHECK_INTERVAL);
        if was_read_recently {
            return Ok(());
        }
        let Some(value) = self.running_router.store.data(&entity, SHARED_STATE_KEY).await? else { return Ok(()) };
        let stored = Element::parse(&value)?.text();
        let is_new = self.installed_certificates.get(&host).is_none_or(|it| it.stored != stored);
        if is_new {
            let (chain, key) = AcmeConfig::split_chain_and_key(&stored).ok_or("the stored certificate has no key")?;
            certificates.install(&host, chain, key)?;
            tracing::info!(host, "the console uses a certificate from ACME");
        }
        self.installed_certificates.insert(host, InstalledCertificate { stored, read_at: Instant::now() });
        Ok(())
    }
}
