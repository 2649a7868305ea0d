//! Chooses the reputation store: the shared one while it responds, otherwise the local one.
//!
//! Managers exchange their data once a second ([`ReputationTracker::run`]). The exchange also detects when the shared store fails or
//! recovers. Connection admission uses the result of the last exchange. Only logins query the shared store directly, and they fall back to
//! the local one after [`LOOKUP_TIMEOUT`].

use std::collections::HashMap;
use std::future::Future;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, MissedTickBehavior, timeout};
use tokio_util::sync::CancellationToken;
use vesta_xmpp::BareJid;

use super::{Failures, OwnReputation, Reputation, Unavailable};
use crate::metrics::Metrics;

/// How long a login waits for the shared store.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(40);
/// How often connection managers exchange their data.
const EXCHANGE_EVERY: Duration = Duration::from_secs(1);
/// Timeout of an exchange, after which the shared store counts as unavailable. No client waits for an exchange.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(1);

/// The shared reputation store, with a local fallback.
#[derive(Debug)]
pub(crate) struct Watch {
    /// The local store. It always counts failures, and holds the bans of all managers.
    own: OwnReputation,
    shared: Option<Arc<dyn Reputation>>,
    /// Whether the shared store is available. `None` before the first exchange.
    is_there: Mutex<Option<bool>>,
    /// Connections at other managers.
    elsewhere: Mutex<HashMap<IpAddr, u32>>,
    metrics: Metrics,
}

impl Watch {
    /// Uses the `shared` store, if there is one.
    pub(crate) fn new(shared: Option<Arc<dyn Reputation>>, metrics: Metrics) -> Self {
        Self { own: OwnReputation::default(), shared, is_there: Mutex::default(), elsewhere: Mutex::default(), metrics }
    }

    /// Exchanges data with the other managers until `stop`. `local_connections` returns the counts of the busiest local addresses.
    pub(crate) async fn run(&self, here: impl Fn() -> Vec<(IpAddr, u32)>, stop: CancellationToken) {
        let Some(shared) = &self.shared else { return };
        let mut ticks = tokio::time::interval(EXCHANGE_EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while stop.run_until_cancelled(ticks.tick()).await.is_some() {
            let exchange = self.exchange(shared.as_ref(), here());
            if stop.run_until_cancelled(exchange).await.is_none() {
                return;
            }
        }
    }

    async fn exchange(&self, shared: &dyn Reputation, here: Vec<(IpAddr, u32)>) {
        let news = timeout(EXCHANGE_TIMEOUT, shared.exchange(&here)).await;
        let news = news.unwrap_or_else(|_| Err(Unavailable(format!("no answer within {EXCHANGE_TIMEOUT:?}"))));
        let before = self.is_there.lock().replace(news.is_ok());
        self.metrics.limits_shared.set(news.is_ok().into());
        match news {
            Ok(news) => {
                *self.elsewhere.lock() = news.connections;
                if before == Some(true) {
                    return self.own.replace_bans(&news.bans);
                }
                tracing::info!("limits are shared with the other connection managers");
                // The shared store may have lost its data, so publish the bans again.
                for (address, left) in self.own.bans() {
                    let _ = timeout(EXCHANGE_TIMEOUT, shared.ban(address, left)).await;
                }
            }
            Err(reason) => {
                self.elsewhere.lock().clear();
                if before != Some(false) {
                    tracing::warn!(%reason, "Redis is unavailable; limits apply per connection manager until it is back");
                }
            }
        }
    }

    /// The shared store, if it is available.
    fn shared(&self) -> Option<&dyn Reputation> {
        self.shared.as_deref().filter(|_| *self.is_there.lock() == Some(true))
    }

    /// The failure counts of an address, in total and at an account.
    pub(crate) async fn failures(&self, address: IpAddr, account: &BareJid) -> Failures {
        let shared = match self.shared() {
            Some(shared) => soon(shared.failures(address, account)).await,
            None => None,
        };
        shared.unwrap_or_else(|| self.own.guesses.failures(address, account, Instant::now()))
    }

    /// Records a failed login and returns the new counts.
    pub(crate) async fn failed(&self, address: IpAddr, account: &BareJid) -> Failures {
        let now = Instant::now();
        self.own.guesses.failed(address, account, now);
        let shared = match self.shared() {
            Some(shared) => soon(shared.failed(address, account)).await,
            None => None,
        };
        shared.unwrap_or_else(|| self.own.guesses.failures(address, account, now))
    }

    /// Forgets the failures of an address at an account.
    pub(crate) async fn succeeded(&self, address: IpAddr, account: &BareJid) {
        self.own.guesses.succeeded(address, account);
        if let Some(shared) = self.shared() {
            soon(shared.succeeded(address, account)).await;
        }
    }

    /// Refuses new connections from an address: immediately at this manager, and within a second or two at the others.
    pub(crate) async fn ban(&self, address: IpAddr, lasts: Duration) {
        self.own.set_ban(address, lasts);
        if let Some(shared) = self.shared() {
            soon(shared.ban(address, lasts)).await;
        }
    }

    /// Ends a ban.
    pub(crate) async fn lift(&self, address: IpAddr) {
        soon(self.own.lift(address)).await;
        if let Some(shared) = self.shared() {
            soon(shared.lift(address)).await;
        }
    }

    /// The banned addresses, with their remaining time.
    pub(crate) fn bans(&self) -> HashMap<IpAddr, Duration> {
        self.own.bans()
    }

    /// Whether an address is banned.
    pub(crate) fn is_banned(&self, address: IpAddr, now: Instant) -> bool {
        self.own.is_banned(address, now)
    }

    /// How many connections an address has at the other connection managers.
    pub(crate) fn elsewhere(&self, address: IpAddr) -> u32 {
        self.elsewhere.lock().get(&address).copied().unwrap_or(0)
    }
}

/// Returns the answer, or `None` on an error or a timeout.
async fn soon<T>(answer: impl Future<Output = Result<T, Unavailable>>) -> Option<T> {
    timeout(LOOKUP_TIMEOUT, answer).await.ok()?.ok()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use async_trait::async_trait;

    use super::*;
    use crate::reputation::News;

    /// A store that can be made unresponsive.
    #[derive(Debug, Default)]
    struct Moody {
        memory: OwnReputation,
        sleeps: AtomicBool,
    }

    impl Moody {
        async fn wake(&self) -> &OwnReputation {
            if self.sleeps.load(Ordering::Relaxed) {
                std::future::pending().await
            }
            &self.memory
        }
    }

    #[async_trait]
    impl Reputation for Moody {
        async fn failures(&self, address: IpAddr, account: &BareJid) -> Result<Failures, Unavailable> {
            self.wake().await.failures(address, account).await
        }
        async fn failed(&self, address: IpAddr, account: &BareJid) -> Result<Failures, Unavailable> {
            self.wake().await.failed(address, account).await
        }
        async fn succeeded(&self, address: IpAddr, account: &BareJid) -> Result<(), Unavailable> {
            self.wake().await.succeeded(address, account).await
        }
        async fn exchange(&self, here: &[(IpAddr, u32)]) -> Result<News, Unavailable> {
            self.wake().await.exchange(here).await
        }
        async fn ban(&self, address: IpAddr, lasts: Duration) -> Result<(), Unavailable> {
            self.wake().await.ban(address, lasts).await
        }
        async fn lift(&self, address: IpAddr) -> Result<(), Unavailable> {
            self.wake().await.lift(address).await
        }
    }

    const HOME: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 7));
    const HOUR: Duration = Duration::from_secs(3600);

    fn juliet() -> BareJid {
        BareJid::parse("juliet@capulet.example").expect("a JID")
    }

    /// Two connection managers that share a store.
    async fn pair() -> (Arc<Moody>, Watch, Watch) {
        let shared = Arc::new(Moody::default());
        let watch = || Watch::new(Some(shared.clone()), Metrics::default());
        let (one, two) = (watch(), watch());
        for watch in [&one, &two] {
            watch.exchange(shared.as_ref(), Vec::new()).await;
        }
        (shared.clone(), one, two)
    }

    /// F24: a slow store is treated as unavailable, and no client waits for it.
    #[tokio::test(start_paused = true)]
    async fn failures_are_counted_locally_until_the_shared_store_recovers() {
        let (shared, one, two) = pair().await;
        one.failed(HOME, &juliet()).await;
        assert_eq!(two.failed(HOME, &juliet()).await.at_account, 2, "together");

        shared.sleeps.store(true, Ordering::Relaxed);
        let asked = Instant::now();
        assert_eq!(two.failures(HOME, &juliet()).await.at_account, 1, "only the local count");
        assert_eq!(asked.elapsed(), LOOKUP_TIMEOUT, "by a paused clock");
        two.exchange(shared.as_ref(), Vec::new()).await;
        assert_eq!(two.metrics.limits_shared.get(), 0);
        let asked = Instant::now();
        two.failed(HOME, &juliet()).await;
        assert_eq!(asked.elapsed(), Duration::ZERO, "no login waits for a store that is known to be unavailable");

        shared.sleeps.store(false, Ordering::Relaxed);
        two.exchange(shared.as_ref(), Vec::new()).await;
        assert_eq!((two.metrics.limits_shared.get(), two.failures(HOME, &juliet()).await.at_account), (1, 2));
    }

    #[tokio::test(start_paused = true)]
    async fn ban_applies_on_all_managers_even_after_the_shared_store_loses_it() {
        let (shared, one, two) = pair().await;
        one.ban(HOME, HOUR).await;
        two.exchange(shared.as_ref(), Vec::new()).await;
        assert!(one.is_banned(HOME, Instant::now()) && two.is_banned(HOME, Instant::now()));

        shared.sleeps.store(true, Ordering::Relaxed);
        two.exchange(shared.as_ref(), Vec::new()).await;
        shared.memory.lift(HOME).await.expect("it is always there");
        shared.sleeps.store(false, Ordering::Relaxed);
        two.exchange(shared.as_ref(), Vec::new()).await;
        one.exchange(shared.as_ref(), Vec::new()).await;
        assert!(one.is_banned(HOME, Instant::now()));
        assert!(!one.is_banned(HOME, Instant::now() + HOUR), "it ends");
    }

    #[tokio::test(start_paused = true)]
    async fn lifted_ban_is_removed_on_all_managers() {
        let (shared, one, two) = pair().await;
        one.ban(HOME, HOUR).await;
        two.exchange(shared.as_ref(), Vec::new()).await;
        shared.lift(HOME).await.expect("it answers");
        one.exchange(shared.as_ref(), Vec::new()).await;
        two.exchange(shared.as_ref(), Vec::new()).await;
        assert!(!one.is_banned(HOME, Instant::now()) && !two.is_banned(HOME, Instant::now()));
    }
}
