//! Keeps one name's certificate current: installs the stored one, and contacts the CA when the shared schedule says so.
//!
//! Every connection manager runs a renewer for each name. They share the certificate and the schedule through the
//! database, and only the renewer that holds the name's lease contacts the CA.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Semaphore, watch};
use vesta_notice::Notice;
use vesta_xmpp::payload::date_time::DateTime;
use x509_parser::time::ASN1Time;

use super::certificate::Certificate;
use super::error::Error;
use super::order::order_certificate;
use super::schedule::Schedule;
use super::server::Server;
use crate::config::acme::AcmeConfig;
use crate::metrics::{ResultLabel, ResultLabelSet};
use crate::random::next_fraction;
use crate::state::ManagerState;
use crate::state::shared_state::SharedState;

/// How often the shared state is read for other managers' changes.
const IDLE_INTERVAL: Duration = Duration::from_secs(60);
/// With many names, each waits this long per name instead, so that a manager's rate of reads stays the same. These
/// reads are only a safety net: all managers wake at the times of the shared schedule, and for each retry request.
const IDLE_INTERVAL_PER_NAME: Duration = Duration::from_secs(3);
/// How often the shared state is read while another manager holds the lease, or the database is unavailable.
const BUSY_INTERVAL: Duration = Duration::from_secs(3);

/// The progress of ACME for one name. Times are in seconds since 1970.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AcmeStatus {
    /// When the certificate is due for renewal. `None` until one is issued.
    pub renews_at: Option<i64>,
    /// The time and cause of the last failed order, unless a certificate was issued since.
    pub last_failure: Option<(i64, Notice)>,
    /// When the failed order is repeated.
    pub retries_at: Option<i64>,
    /// The CA's rate limits allow no order before this time.
    pub rate_limited_until: i64,
}

/// A request to refresh the renewal information, and to repeat a failed order. Every manager receives the request. It
/// names the failure by its time, so that the order is repeated only once.
#[derive(Clone, Copy, Debug, Default)]
struct RetryRequest {
    failed_at: Option<i64>,
}

/// Dropping the handle ends the task after its current order.
#[derive(Debug)]
pub(super) struct RenewerHandle {
    status: watch::Receiver<AcmeStatus>,
    requests: watch::Sender<RetryRequest>,
}

impl RenewerHandle {
    pub(super) fn status(&self) -> AcmeStatus {
        self.status.borrow().clone()
    }

    pub(super) fn retry(&self, failed_at: Option<i64>) {
        self.requests.send_replace(RetryRequest { failed_at });
    }
}

/// The task that keeps one name's certificate current.
pub(super) struct Renewer {
    name: String,
    config: Arc<AcmeConfig>,
    shared: Arc<ManagerState>,
    /// Limits how many renewers contact the CA at the same time.
    permits: Arc<Semaphore>,
    status: watch::Sender<AcmeStatus>,
    requests: watch::Receiver<RetryRequest>,
    pending_request: Option<RetryRequest>,
    certificate: Option<Certificate>,
    installed_serial: Option<String>,
    schedule: Schedule,
}

/// The time in seconds since 1970.
fn now() -> i64 {
    ASN1Time::now().timestamp()
}

impl Renewer {
    /// Creates the renewer of `name` and its handle, and installs the stored certificate, if there is one.
    pub(super) async fn load(
        name: &str,
        config: &Arc<AcmeConfig>,
        shared: &Arc<ManagerState>,
        permits: &Arc<Semaphore>,
    ) -> (Self, RenewerHandle) {
        let status = watch::Sender::new(AcmeStatus::default());
        let handle = RenewerHandle { status: status.subscribe(), requests: watch::Sender::default() };
        let mut renewer = Self {
            name: name.into(),
            config: config.clone(),
            shared: shared.clone(),
            permits: permits.clone(),
            status,
            requests: handle.requests.subscribe(),
            pending_request: None,
            certificate: None,
            installed_serial: None,
            schedule: Schedule::default(),
        };
        if let Err(error) = Box::pin(renewer.reload()).await {
            tracing::warn!(name, %error, "cannot load the ACME certificate; retrying");
        }
        // Changed settings may have corrected the cause of a failed order, so that order is repeated at once. A restart
        // alone does not end the backoff.
        if renewer.schedule.settings != config.digest() {
            renewer.pending_request = renewer.failed_at().map(|at| RetryRequest { failed_at: Some(at) });
        }
        (renewer, handle)
    }

    /// Checks the certificate after each pause and on each retry request, until the handle is dropped. `names` are
    /// those of all renewers.
    pub(super) async fn run(mut self, names: watch::Receiver<Vec<String>>) {
        loop {
            let name_count = u32::try_from(names.borrow().len()).unwrap_or(u32::MAX);
            let idle_interval = IDLE_INTERVAL.max(IDLE_INTERVAL_PER_NAME * name_count);
            let pause = Box::pin(self.check(idle_interval)).await.unwrap_or_else(|error| {
                tracing::warn!(name = self.name, %error, "cannot check the ACME certificate; retrying");
                BUSY_INTERVAL
            });
            match tokio::time::timeout(pause, self.requests.changed()).await {
                Ok(Ok(())) => self.pending_request = Some(*self.requests.borrow_and_update()),
                // The handle was dropped.
                Ok(Err(_)) => return,
                // The pause is over.
                Err(_) => {}
            }
        }
    }

    fn key(&self, kind: &str) -> String {
        self.config.shared_state_key(kind, &self.name)
    }

    fn failed_at(&self) -> Option<i64> {
        self.schedule.last_failure.as_ref().map(|(at, _)| *at)
    }

    /// When to ask the CA for renewal information. `i64::MAX`, or never, if there is no unexpired certificate.
    fn next_window_check(&self) -> i64 {
        self.schedule.renewal.as_ref().and_then(|it| it.next_window_check(now())).unwrap_or(i64::MAX)
    }

    /// Does the work that is due, and returns the pause before the next check.
    async fn check(&mut self, idle_interval: Duration) -> Result<Duration, Error> {
        // A name under a wildcard certificate needs no first order. A certificate that it already has is renewed.
        if self.certificate.is_none() && self.shared.certificates.inherits_valid_certificate(&self.name) {
            return Ok(IDLE_INTERVAL);
        }
        self.reload().await?;
        let seconds_left = self.schedule.next_order_at().min(self.next_window_check()) - now();
        if seconds_left > 0 && self.pending_request.is_none() {
            return Ok(Duration::from_secs(seconds_left.unsigned_abs()).min(idle_interval));
        }
        let _permit = self.permits.clone().acquire_owned().await;
        let shared = self.shared.clone();
        let lease = self.key("lease");
        let outcome = SharedState::new(&shared).with_lease(&lease, Box::pin(self.contact_ca())).await?;
        match outcome.transpose()? {
            // Check again at once, which installs a new certificate and computes the next pause.
            Some(()) => Ok(Duration::ZERO),
            // Another manager holds the lease.
            None => Ok(BUSY_INTERVAL),
        }
    }

    /// Reads the certificate and the schedule from the shared state, installs a new certificate, and publishes the
    /// status.
    async fn reload(&mut self) -> Result<(), Error> {
        let state = SharedState::new(&self.shared);
        let stored = state.get(&self.key("certificate")).await?.unwrap_or_default();
        let (chain, key) = AcmeConfig::split_chain_and_key(&stored).unwrap_or_default();
        self.certificate = Certificate::parse(chain);
        let serial = self.certificate.as_ref().map(|it| it.serial.clone());
        let is_new_certificate = serial.is_some() && serial != self.installed_serial;
        if is_new_certificate {
            match self.shared.certificates.install(&self.name, chain, key) {
                Ok(()) => {
                    tracing::info!(name = self.name, "installed a certificate from ACME");
                    self.installed_serial = serial;
                }
                Err(error) => tracing::error!(name = self.name, %error, "cannot install the certificate from ACME"),
            }
        }
        let stored_schedule = state.get(&self.key("schedule")).await?;
        self.schedule = serde_json::from_str(stored_schedule.as_deref().unwrap_or("{}"))?;
        self.reset_schedule_of_other_certificate();
        self.publish_status();
        Ok(())
    }

    /// Starts a new schedule if the loaded one does not belong to the loaded certificate.
    fn reset_schedule_of_other_certificate(&mut self) {
        let serial = self.certificate.as_ref().map(|it| &it.serial);
        let scheduled_serial = self.schedule.renewal.as_ref().map(|it| &it.serial);
        if scheduled_serial == serial {
            return;
        }
        self.schedule = match &self.certificate {
            Some(certificate) => Schedule::for_certificate(&certificate.serial, &certificate.validity),
            None => Schedule::default(),
        };
    }

    fn publish_status(&self) {
        let status = AcmeStatus {
            renews_at: self.schedule.renewal.as_ref().map(|it| it.due_at),
            last_failure: self.schedule.coded_failure(),
            retries_at: self.failed_at().map(|_| self.schedule.next_order_at().max(now())),
            rate_limited_until: self.schedule.rate_limited_until(),
        };
        if self.status.send_replace(status.clone()) != status {
            self.shared.certificates.count_change();
        }
    }

    async fn store_schedule(&self) -> Result<(), Error> {
        let json = serde_json::to_string(&self.schedule)?;
        SharedState::new(&self.shared).put(&self.key("schedule"), &json).await?;
        Ok(())
    }

    /// Refreshes the renewal information and orders a certificate, if they are due. The caller must hold the name's
    /// lease.
    async fn contact_ca(&mut self) -> Result<(), Error> {
        // The lease's previous holder may have done the work.
        self.reload().await?;
        // If the request names another failure than the last one, another manager has already repeated that order.
        if let Some(request) = self.pending_request.filter(|request| request.failed_at == self.failed_at()) {
            tracing::debug!(name = self.name, ?request, "contacting the CA ahead of schedule");
            self.schedule.end_backoff();
            if let Some(renewal) = &mut self.schedule.renewal {
                // A time in the past makes the check due at once.
                renewal.window_check_at = 0;
            }
        }
        if self.next_window_check() <= now() {
            Box::pin(self.check_renewal_window()).await;
        }
        if self.schedule.next_order_at() <= now() {
            Box::pin(self.order()).await?;
        }
        self.store_schedule().await?;
        self.pending_request = None;
        Ok(())
    }

    /// Asks the CA in which period the certificate should be renewed (RFC 9773), and updates the schedule.
    async fn check_renewal_window(&mut self) {
        let certificate_id = self.certificate.as_ref().and_then(|it| it.id.as_ref());
        let (window, retry_after) = match (certificate_id, Server::new(&self.config)) {
            (Some(id), Ok(server)) => (server.renewal_window(id).await, server.retry_after()),
            // The CA cannot be asked about a certificate that has no identifier.
            (None, Ok(_)) => (Ok(None), None),
            (_, Err(error)) => (Err(error), None),
        };
        let window = window.unwrap_or_else(|error| {
            tracing::warn!(name = self.name, %error, "cannot get ACME renewal information; the renewal time stays");
            None
        });
        if let Some(renewal) = &mut self.schedule.renewal {
            renewal.record_window(window, retry_after, now(), next_fraction());
        }
    }

    /// Orders a certificate and records the outcome in the schedule. A failed order still returns `Ok`: `Err` means
    /// that the schedule could not be stored.
    async fn order(&mut self) -> Result<(), Error> {
        // The attempt is stored first, so that a manager that keeps crashing stays within the rate limit.
        self.schedule.record_attempt(now());
        self.schedule.settings = self.config.digest();
        self.store_schedule().await?;
        let name = self.name.as_str();
        let replaces = self.certificate.as_ref().and_then(|it| it.id.clone());
        tracing::info!(name, directory = self.config.directory_url, "ordering a certificate by ACME");
        let result = match order_certificate(name, replaces, &self.config, SharedState::new(&self.shared)).await {
            Ok(certificate) => {
                self.schedule.record_success(&certificate.serial, &certificate.validity, now());
                ResultLabel::Success
            }
            Err(failure) => {
                let error = failure.cause.to_string();
                self.schedule.record_failure(failure, now(), next_fraction());
                let next_attempt = DateTime(self.schedule.next_order_at() * 1000);
                tracing::error!(name, error, %next_attempt, "the ACME order failed; `vesta ctl certificate retry` repeats it sooner");
                ResultLabel::Failure
            }
        };
        self.shared.metrics.acme_orders.get_or_create(&ResultLabelSet { result }).inc();
        Ok(())
    }
}
