//! Chooses the reputation store: the shared one while it responds, otherwise the local one.
//!
//! Managers exchange their data once a second ([`ReputationTracker::run`]). The exchange also detects when the shared
//! store fails or recovers. Connection admission uses the result of the last exchange. Only logins query the shared
//! store directly, and they fall back to the local one after [`LOOKUP_TIMEOUT`].

use std::collections::HashMap;
use std::future::Future;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, MissedTickBehavior, timeout};
use tokio_util::sync::CancellationToken;
use vesta_xmpp::BareJid;

use super::{LocalReputation, LoginFailureCounts, ReputationStore, StoreUnavailable};
use crate::metrics::Metrics;

/// How long a login waits for the shared store.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(40);
/// How often connection managers exchange their connection counts and bans.
const STORE_SYNC_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout of one synchronization with the shared store, after which the store counts as unavailable. No client waits
/// for a synchronization.
const STORE_SYNC_TIMEOUT: Duration = Duration::from_secs(1);

/// The shared reputation store, with a local fallback.
#[derive(Debug)]
pub(crate) struct ReputationTracker {
    /// The local store. It always counts failures, and holds the bans of all managers.
    local: LocalReputation,
    shared_store: Option<Arc<dyn ReputationStore>>,
    /// Whether the shared store is available. `None` before the first exchange.
    is_shared_store_available: Mutex<Option<bool>>,
    /// The number of connections per address at the other connection managers.
    remote_connections: Mutex<HashMap<IpAddr, u32>>,
    metrics: Metrics,
}

impl ReputationTracker {
    /// Creates a tracker that prefers the `shared` store, if there is one.
    pub(crate) fn new(shared: Option<Arc<dyn ReputationStore>>, metrics: Metrics) -> Self {
        Self {
            local: LocalReputation::default(),
            shared_store: shared,
            is_shared_store_available: Mutex::default(),
            remote_connections: Mutex::default(),
            metrics,
        }
    }

    /// Exchanges data with the other managers until `stop`. `local_connections` returns the counts of the busiest local
    /// addresses.
    pub(crate) async fn run(&self, local_connections: impl Fn() -> Vec<(IpAddr, u32)>, stop: CancellationToken) {
        let Some(shared) = &self.shared_store else { return };
        let mut ticks = tokio::time::interval(STORE_SYNC_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while stop.run_until_cancelled(ticks.tick()).await.is_some() {
            let exchange = self.sync_with_shared_store(shared.as_ref(), local_connections());
            if stop.run_until_cancelled(exchange).await.is_none() {
                return;
            }
        }
    }

    /// Publishes this manager's connection counts, adopts the other managers' counts and bans, and records whether the
    /// shared store has answered.
    async fn sync_with_shared_store(&self, shared: &dyn ReputationStore, local_connections: Vec<(IpAddr, u32)>) {
        let report = timeout(STORE_SYNC_TIMEOUT, shared.sync_connection_counts(&local_connections)).await;
        let report =
            report.unwrap_or_else(|_| Err(StoreUnavailable(format!("no answer within {STORE_SYNC_TIMEOUT:?}"))));
        let was_available = self.is_shared_store_available.lock().replace(report.is_ok());
        self.metrics.shared_limits_available.set(report.is_ok().into());
        match report {
            Ok(report) => {
                *self.remote_connections.lock() = report.connection_counts;
                // While the shared store stays available, its list of bans is authoritative.
                if was_available == Some(true) {
                    self.local.replace_bans(&report.bans);
                    return;
                }
                tracing::info!("limits are shared with the other connection managers");
                // The shared store has just become available and may have lost its data. So the local bans are
                // published instead of replaced. The next exchange fetches the complete list.
                for (address, left) in self.local.bans() {
                    let _ = timeout(STORE_SYNC_TIMEOUT, shared.ban(address, left)).await;
                }
            }
            Err(reason) => {
                // The other managers' counts can no longer be updated, so they stop counting against the limits.
                self.remote_connections.lock().clear();
                if was_available != Some(false) {
                    tracing::warn!(%reason, "Redis is unavailable; limits apply per connection manager until it is back");
                }
            }
        }
    }

    /// The shared store, if it is available.
    fn shared_store(&self) -> Option<&dyn ReputationStore> {
        let is_available = *self.is_shared_store_available.lock() == Some(true);
        if is_available { self.shared_store.as_deref() } else { None }
    }

    /// The failure counts of an address, in total and at an account.
    pub(crate) async fn failures(&self, address: IpAddr, account: &BareJid) -> LoginFailureCounts {
        let shared = match self.shared_store() {
            Some(shared) => with_lookup_timeout(shared.failures(address, account)).await,
            None => None,
        };
        shared.unwrap_or_else(|| self.local.failed_logins.failures(address, account, Instant::now()))
    }

    /// Records a failed login and returns the new counts. The local store counts it too, so that the fallback has the
    /// failures if the shared store fails.
    pub(crate) async fn record_failure(&self, address: IpAddr, account: &BareJid) -> LoginFailureCounts {
        let now = Instant::now();
        self.local.failed_logins.record_failure(address, account, now);
        let shared = match self.shared_store() {
            Some(shared) => with_lookup_timeout(shared.record_failure(address, account)).await,
            None => None,
        };
        shared.unwrap_or_else(|| self.local.failed_logins.failures(address, account, now))
    }

    /// Forgets the failures of an address at an account.
    pub(crate) async fn record_success(&self, address: IpAddr, account: &BareJid) {
        self.local.failed_logins.record_success(address, account);
        if let Some(shared) = self.shared_store() {
            with_lookup_timeout(shared.record_success(address, account)).await;
        }
    }

    /// Refuses new connections from an address: immediately at this manager, and within a second or two at the others.
    pub(crate) async fn ban(&self, address: IpAddr, duration: Duration) {
        self.local.set_ban(address, duration);
        if let Some(shared) = self.shared_store() {
            with_lookup_timeout(shared.ban(address, duration)).await;
        }
    }

    /// Ends a ban.
    pub(crate) async fn lift_ban(&self, address: IpAddr) {
        with_lookup_timeout(self.local.lift_ban(address)).await;
        if let Some(shared) = self.shared_store() {
            with_lookup_timeout(shared.lift_ban(address)).await;
        }
    }

    /// The banned addresses, with their remaining time.
    pub(crate) fn bans(&self) -> HashMap<IpAddr, Duration> {
        self.local.bans()
    }

    /// Whether an address is banned.
    pub(crate) fn is_banned(&self, address: IpAddr, now: Instant) -> bool {
        self.local.is_banned(address, now)
    }

    /// How many connections an address has at the other connection managers.
    pub(crate) fn remote_connections(&self, address: IpAddr) -> u32 {
        self.remote_connections.lock().get(&address).copied().unwrap_or(0)
    }
}

/// Returns the answer, or `None` on an error or a timeout.
async fn with_lookup_timeout<T>(answer: impl Future<Output = Result<T, StoreUnavailable>>) -> Option<T> {
    timeout(LOOKUP_TIMEOUT, answer).await.ok()?.ok()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use async_trait::async_trait;

    use super::*;
    use crate::admission::reputation::ClusterReport;

    /// A store that can be made unresponsive.
    #[derive(Debug, Default)]
    struct StallableStore {
        inner: LocalReputation,
        is_stalled: AtomicBool,
    }

    impl StallableStore {
        async fn inner_unless_stalled(&self) -> &LocalReputation {
            if self.is_stalled.load(Ordering::Relaxed) {
                std::future::pending().await
            }
            &self.inner
        }
    }

    #[async_trait]
    impl ReputationStore for StallableStore {
        async fn failures(&self, address: IpAddr, account: &BareJid) -> Result<LoginFailureCounts, StoreUnavailable> {
            self.inner_unless_stalled().await.failures(address, account).await
        }
        async fn record_failure(
            &self,
            address: IpAddr,
            account: &BareJid,
        ) -> Result<LoginFailureCounts, StoreUnavailable> {
            self.inner_unless_stalled().await.record_failure(address, account).await
        }
        async fn record_success(&self, address: IpAddr, account: &BareJid) -> Result<(), StoreUnavailable> {
            self.inner_unless_stalled().await.record_success(address, account).await
        }
        async fn sync_connection_counts(
            &self,
            local_connections: &[(IpAddr, u32)],
        ) -> Result<ClusterReport, StoreUnavailable> {
            self.inner_unless_stalled().await.sync_connection_counts(local_connections).await
        }
        async fn ban(&self, address: IpAddr, duration: Duration) -> Result<(), StoreUnavailable> {
            self.inner_unless_stalled().await.ban(address, duration).await
        }
        async fn lift_ban(&self, address: IpAddr) -> Result<(), StoreUnavailable> {
            self.inner_unless_stalled().await.lift_ban(address).await
        }
    }

    const ADDRESS: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 7));
    const HOUR: Duration = Duration::from_secs(3600);

    fn juliet() -> BareJid {
        BareJid::parse("juliet@capulet.example").expect("a JID")
    }

    /// Two connection managers that share a store.
    async fn two_managers() -> (Arc<StallableStore>, ReputationTracker, ReputationTracker) {
        let shared = Arc::new(StallableStore::default());
        let tracker = || ReputationTracker::new(Some(shared.clone()), Metrics::default());
        let one = tracker();
        let two = tracker();
        for tracker in [&one, &two] {
            tracker.sync_with_shared_store(shared.as_ref(), Vec::new()).await;
        }
        (shared.clone(), one, two)
    }

    /// F24: a slow store is treated as unavailable, and no client waits for it.
    #[tokio::test(start_paused = true)]
    async fn failures_are_counted_locally_until_the_shared_store_recovers() {
        let (shared, one, two) = two_managers().await;
        one.record_failure(ADDRESS, &juliet()).await;
        assert_eq!(two.record_failure(ADDRESS, &juliet()).await.per_account, 2, "both managers' failures are counted");

        shared.is_stalled.store(true, Ordering::Relaxed);
        let start = Instant::now();
        assert_eq!(two.failures(ADDRESS, &juliet()).await.per_account, 1, "only the local count");
        assert_eq!(start.elapsed(), LOOKUP_TIMEOUT, "measured on the paused clock");
        two.sync_with_shared_store(shared.as_ref(), Vec::new()).await;
        assert_eq!(two.metrics.shared_limits_available.get(), 0);
        let start = Instant::now();
        two.record_failure(ADDRESS, &juliet()).await;
        assert_eq!(start.elapsed(), Duration::ZERO, "no login waits for a store that is known to be unavailable");

        shared.is_stalled.store(false, Ordering::Relaxed);
        two.sync_with_shared_store(shared.as_ref(), Vec::new()).await;
        assert_eq!(
            (two.metrics.shared_limits_available.get(), two.failures(ADDRESS, &juliet()).await.per_account),
            (1, 2)
        );
    }

    #[tokio::test(start_paused = true)]
    async fn ban_applies_on_all_managers_even_after_the_shared_store_loses_it() {
        let (shared, one, two) = two_managers().await;
        one.ban(ADDRESS, HOUR).await;
        two.sync_with_shared_store(shared.as_ref(), Vec::new()).await;
        assert!(one.is_banned(ADDRESS, Instant::now()) && two.is_banned(ADDRESS, Instant::now()));

        shared.is_stalled.store(true, Ordering::Relaxed);
        two.sync_with_shared_store(shared.as_ref(), Vec::new()).await;
        shared.inner.lift_ban(ADDRESS).await.expect("the local store never fails");
        shared.is_stalled.store(false, Ordering::Relaxed);
        two.sync_with_shared_store(shared.as_ref(), Vec::new()).await;
        one.sync_with_shared_store(shared.as_ref(), Vec::new()).await;
        assert!(one.is_banned(ADDRESS, Instant::now()));
        assert!(!one.is_banned(ADDRESS, Instant::now() + HOUR), "the ban expires");
    }

    #[tokio::test(start_paused = true)]
    async fn lifted_ban_is_removed_on_all_managers() {
        let (shared, one, two) = two_managers().await;
        one.ban(ADDRESS, HOUR).await;
        two.sync_with_shared_store(shared.as_ref(), Vec::new()).await;
        shared.lift_ban(ADDRESS).await.expect("the store is not stalled");
        one.sync_with_shared_store(shared.as_ref(), Vec::new()).await;
        two.sync_with_shared_store(shared.as_ref(), Vec::new()).await;
        assert!(!one.is_banned(ADDRESS, Instant::now()) && !two.is_banned(ADDRESS, Instant::now()));
    }
}
