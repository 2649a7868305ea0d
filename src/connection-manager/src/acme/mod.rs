//! Obtains and renews certificates by ACME (RFC 8555), with the HTTP-01 challenge.
//!
//! The account, the certificates, their schedules and the pending challenges are
//! [shared state](crate::state::shared_state). The connection manager that holds a name's lease orders its certificate.
//! Any manager can answer the challenge, and all managers install the certificate.
//!
//! | file | subject |
//! |---|---|
//! | `renewer` | the task that keeps one name's certificate current |
//! | `order`, `account` | one order; the account that places it |
//! | `server` | HTTP requests, the directory and renewal information |
//! | `schedule` | when to order: backoff and renewal times, without I/O |
//! | `certificate`, `keys`, `error` | a stored certificate; the keys of the shared state; causes and remedies |

mod account;
mod certificate;
mod error;
mod keys;
mod order;
mod renewer;
mod schedule;
mod server;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use vesta_xmpp::StanzaError;

pub use self::renewer::AcmeStatus;
use self::renewer::{Renewer, RenewerHandle};
use crate::config::acme::AcmeConfig;
use crate::state::ManagerState;
use crate::state::shared_state::SharedState;

const CONCURRENT_ORDERS_MAX: usize = 8;
/// How many names read their stored certificates at the same time.
const CONCURRENT_LOADS_MAX: usize = 16;

/// Runs a renewer for each domain name that needs a certificate.
#[derive(Debug)]
pub(crate) struct Acme {
    config: Arc<AcmeConfig>,
    shared: Arc<ManagerState>,
    /// The current names to obtain certificates for. They change when hosts are added or removed at run time.
    domain_names: watch::Sender<Vec<String>>,
    has_loaded_certificates: AtomicBool,
    renewers: Mutex<HashMap<String, RenewerHandle>>,
}

/// The response to a pending challenge.
pub(crate) async fn challenge_response(shared: &ManagerState, token: &str) -> Result<Option<String>, StanzaError> {
    SharedState::new(shared).get(&keys::challenge_key(token)).await
}

impl Acme {
    pub(crate) fn new(config: AcmeConfig, shared: Arc<ManagerState>) -> Self {
        Self {
            domain_names: watch::Sender::new(config.domain_names.clone()),
            config: Arc::new(config),
            shared,
            has_loaded_certificates: AtomicBool::new(false),
            renewers: Mutex::default(),
        }
    }

    pub(crate) fn set_domain_names(&self, names: Vec<String>) {
        self.domain_names.send_replace(names);
        self.shared.certificates.count_change();
    }

    pub(crate) fn statuses(&self) -> HashMap<String, AcmeStatus> {
        let names = self.domain_names.borrow();
        let renewers = self.renewers.lock();
        names
            .iter()
            .map(|name| (name.clone(), renewers.get(name).map(RenewerHandle::status).unwrap_or_default()))
            .collect()
    }

    /// Asks the renewer of `name` to refresh its renewal information, and to repeat the order that failed at
    /// `failed_at`, in seconds since 1970.
    pub(crate) fn retry(&self, name: &str, failed_at: Option<i64>) {
        if let Some(renewer) = self.renewers.lock().get(name) {
            renewer.retry(failed_at);
        }
    }

    /// Whether the first attempt to load stored certificates has finished. Until then, clients could needlessly get a
    /// self-signed one.
    pub(crate) fn has_loaded_certificates(&self) -> bool {
        self.has_loaded_certificates.load(Ordering::Relaxed)
    }

    /// Runs one task per name, so that a slow or failing name delays no other.
    pub(crate) async fn run(self: Arc<Self>) {
        // The shared state is read through the routers, so wait until they can be reached.
        self.shared.uplink.wait_for_all_leaders().await;
        let mut changes = self.domain_names.subscribe();
        let mut tasks = JoinSet::new();
        let permits = Arc::new(Semaphore::new(CONCURRENT_ORDERS_MAX));
        let acme = self.clone();
        tasks.spawn(async move { account::synchronize_contact(&acme.config, SharedState::new(&acme.shared)).await });
        loop {
            let names = changes.borrow_and_update().clone();
            let added = self.update_renewers(names, &permits).await;
            // A load balancer forwards challenges only to a manager that is ready, so orders start afterwards.
            self.has_loaded_certificates.store(true, Ordering::Relaxed);
            for renewer in added {
                tasks.spawn(renewer.run(self.domain_names.subscribe()));
            }
            tokio::select! {
                _ = changes.changed() => {}
                Some(_) = tasks.join_next() => {}
            }
        }
    }

    /// Ends the renewers of names that are not in `names`, and loads a renewer for each new name. Returns the new
    /// renewers, which are not running yet.
    async fn update_renewers(&self, names: Vec<String>, permits: &Arc<Semaphore>) -> Vec<Renewer> {
        let wanted = HashSet::<String>::from_iter(names);
        // Dropping a handle ends the renewer of a name that was removed.
        self.renewers.lock().retain(|name, _| wanted.contains(name));
        let new_names = Vec::from_iter(wanted.into_iter().filter(|name| !self.renewers.lock().contains_key(name)));
        let load = |name: String| async move {
            let (renewer, handle) = Renewer::load(&name, &self.config, &self.shared, permits).await;
            self.renewers.lock().insert(name, handle);
            self.shared.certificates.count_change();
            renewer
        };
        stream::iter(new_names).map(load).buffer_unordered(CONCURRENT_LOADS_MAX).collect().await
    }
}
