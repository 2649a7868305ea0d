//! The administration interface of a running connection manager.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio_util::sync::CancellationToken;

use super::handle::certificate_names;
use crate::acme::{Acme, AcmeStatus};
use crate::config::Config;
use crate::state::ManagerState;
use crate::tls::TlsError;
use crate::tls::summary::ServedCertificate;
use crate::web::state::WebServer;

const LOGIN_BATCH_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Changes the hosts and bans of a running manager, and sends its reports. Created by
/// [`Handle::control`](crate::Handle::control).
#[derive(Clone, Debug)]
pub struct ManagerControl {
    pub(crate) shared: Arc<ManagerState>,
    pub(crate) web: Arc<WebServer>,
    pub(crate) acme: Option<Arc<Acme>>,
}

impl ManagerControl {
    /// Sends each linked router the report that `report_for` makes for its id. Returns the ids and responses of those
    /// that have answered, in the order of the ids. `None` if no router's protocol version supports reports.
    pub async fn exchange_reports(&self, report_for: impl FnMut(u64) -> Bytes) -> Option<Vec<(u64, Bytes)>> {
        self.shared.uplink.exchange_reports(report_for).await
    }

    /// [`ManagerControl::exchange_reports`] with the same report for all routers.
    #[deprecated(note = "use `exchange_reports`")]
    pub async fn report_to_routers(&self, report: Bytes) -> Option<Vec<Bytes>> {
        let answers = self.exchange_reports(|_| report.clone()).await?;
        Some(answers.into_iter().map(|(_, answer)| answer).collect())
    }

    /// The number of virtual hosts.
    pub fn host_count(&self) -> usize {
        self.shared.feature_offer().hosts.len()
    }

    /// The number of open connections, and its limit.
    pub fn connections_and_limit(&self) -> (usize, usize) {
        self.shared.admission.connections_and_limit()
    }

    /// Starts to record login attempts, and sends them to the routers for the login history. It never returns.
    pub async fn forward_logins(self) {
        let buffer = self.shared.login_buffer.get_or_init(Default::default);
        loop {
            let batch = buffer.next_batch().await;
            let payload = serde_json::to_vec(&batch).expect("a batch has only lists, texts and numbers");
            let was_sent = self.shared.uplink.send_logins(payload.into()).await;
            if !was_sent {
                buffer.add_batch(batch);
                tokio::time::sleep(LOGIN_BATCH_RETRY_DELAY).await;
            }
        }
    }

    /// Reloads the virtual hosts, their features and their certificates from `config`. Other settings are ignored.
    ///
    /// # Errors
    /// Fails without changing anything if a new host's certificate cannot be loaded.
    pub fn set_hosts(&self, config: &Config) -> Result<(), TlsError> {
        self.reload_hosts(config, None)
    }

    /// Like [`Self::set_hosts`] and [`Self::set_uploaded_certificates`] in one step, so that no certificate is
    /// generated for a host that an upload covers.
    ///
    /// # Errors
    /// As [`Self::set_hosts`].
    pub fn set_hosts_and_uploads(&self, config: &Config, pem_by_name: &HashMap<String, &str>) -> Result<(), TlsError> {
        self.reload_hosts(config, Some(pem_by_name))
    }

    fn reload_hosts(&self, config: &Config, uploads: Option<&HashMap<String, &str>>) -> Result<(), TlsError> {
        self.shared.certificates.set_hosts(&config.tls, &certificate_names(config), uploads)?;
        self.shared.set_hosts(config);
        if let Some(acme) = &self.acme
            && let Some(acme_config) = &config.acme
        {
            acme.set_domain_names(acme_config.domain_names.clone());
        }
        Ok(())
    }

    /// Replaces all uploaded certificates. Each value has a chain and its key. Configured files take precedence.
    pub fn set_uploaded_certificates(&self, pem_by_name: &HashMap<String, &str>) {
        self.shared.certificates.set_uploads(pem_by_name);
    }

    /// The certificates in use. A host that uses the wildcard certificate of another is not listed.
    pub fn certificates(&self) -> Vec<ServedCertificate> {
        self.shared.certificates.served()
    }

    /// A number that rises after each change of [`Self::certificates`] or [`Self::acme_statuses`].
    pub fn certificate_change_count(&self) -> u64 {
        self.shared.certificates.change_count()
    }

    /// The status of each name for which ACME is enabled.
    pub fn acme_statuses(&self) -> HashMap<String, AcmeStatus> {
        self.acme.as_ref().map(|acme| acme.statuses()).unwrap_or_default()
    }

    /// A token that is cancelled once the file store has been checked. `None` if there is no store.
    pub fn file_store_checked(&self) -> Option<CancellationToken> {
        self.web.file_store_checked()
    }

    /// The cause and the remedy, while the store of uploaded files fails.
    pub fn file_store_problem(&self) -> Option<String> {
        self.web.file_store_problem()
    }

    /// Refreshes a name's renewal information, and repeats the certificate order that failed at `failed_at`, unless
    /// another manager has repeated it already.
    pub fn retry_acme(&self, name: &str, failed_at: Option<i64>) {
        if let Some(acme) = &self.acme {
            acme.retry(name, failed_at);
        }
    }

    /// The banned addresses, with their remaining time.
    pub fn bans(&self) -> HashMap<IpAddr, Duration> {
        self.shared.admission.reputation.bans()
    }

    /// Bans an address. A zero duration lifts its ban.
    pub async fn set_ban(&self, network: IpAddr, duration: Duration) {
        let reputation = &self.shared.admission.reputation;
        if duration.is_zero() { reputation.lift_ban(network).await } else { reputation.ban(network, duration).await }
    }
}
