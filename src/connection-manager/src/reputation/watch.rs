//! The memory that a connection manager goes by: the shared one while it answers, its own while it does not, or where there is none.
//!
//! Once a second they exchange what they know ([`Watch::run`]); that is also how it is noticed that the shared memory is away, or
//! back. Whoever lets connections in looks at what was exchanged last. Only a login asks the shared memory itself, and goes on without it
//! after [`PATIENCE`].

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

/// How long a login waits for the shared memory.
const PATIENCE: Duration = Duration::from_millis(40);
/// How often connection managers exchange what they know.
const EXCHANGE_EVERY: Duration = Duration::from_secs(1);
/// How long an exchange may take before the shared memory counts as away; nobody waits for it.
const EXCHANGE_PATIENCE: Duration = Duration::from_secs(1);

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Watch {
    /// Keeps count all the time, and has the bans of all.
    own: OwnReputation,
    shared: Option<Arc<dyn Reputation>>,
    /// `None`: not tried yet.
    is_there: Mutex<Option<bool>>,
    /// Connections at other managers.
    elsewhere: Mutex<HashMap<IpAddr, u32>>,
    metrics: Metrics,
}

impl Watch {
    /// Goes by `shared`, if there is one.
    pub(crate) fn new(shared: Option<Arc<dyn Reputation>>, metrics: Metrics) -> Self {
        Self { own: OwnReputation::default(), shared, is_there: Mutex::default(), elsewhere: Mutex::default(), metrics }
    }

    /// Exchanges what connection managers know until `stop`. `here` says how many connections the busiest addresses have.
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
        let news = timeout(EXCHANGE_PATIENCE, shared.exchange(&here)).await;
        let news = news.unwrap_or_else(|_| Err(Unavailable(format!("no answer within {EXCHANGE_PATIENCE:?}"))));
        let before = self.is_there.lock().replace(news.is_ok());
        self.metrics.limits_shared.set(news.is_ok().into());
        match news {
            Ok(news) => {
                *self.elsewhere.lock() = news.connections;
                if before == Some(true) {
                    return self.own.replace_bans(&news.bans);
                }
                tracing::info!("limits are shared with the other connection managers");
                // It may have forgotten everything.
                for (address, left) in self.own.bans() {
                    let _ = timeout(EXCHANGE_PATIENCE, shared.ban(address, left)).await;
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

    /// The shared memory, unless it is away.
    fn shared(&self) -> Option<&dyn Reputation> {
        self.shared.as_deref().filter(|_| *self.is_there.lock() == Some(true))
    }

    /// The failed logins of an address, and at an account.
    pub(crate) async fn failures(&self, address: IpAddr, account: &BareJid) -> Failures {
        let shared = match self.shared() {
            Some(shared) => soon(shared.failures(address, account)).await,
            None => None,
        };
        shared.unwrap_or_else(|| self.own.guesses.failures(address, account, Instant::now()))
    }

    /// Remembers a failed login, and gives all.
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

    /// Lets no new connection of an address in, here at once, at the others within a second or two.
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

/// The answer, if it comes soon.
async fn soon<T>(answer: impl Future<Output = Result<T, Unavailable>>) -> Option<T> {
    timeout(PATIENCE, answer).await.ok()?.ok()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use async_trait::async_trait;

    use super::*;
    use crate::reputation::News;

    /// A memory that answers or does not.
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

    /// Two connection managers that share a memory.
    async fn pair() -> (Arc<Moody>, Watch, Watch) {
        let shared = Arc::new(Moody::default());
        let watch = || Watch::new(Some(shared.clone()), Metrics::default());
        let (one, two) = (watch(), watch());
        for watch in [&one, &two] {
            watch.exchange(shared.as_ref(), Vec::new()).await;
        }
        (shared.clone(), one, two)
    }

    /// F24: slow is as bad as gone, and nobody waits for it.
    #[tokio::test(start_paused = true)]
    async fn while_the_shared_memory_is_away_each_counts_by_itself_and_then_together_again() {
        let (shared, one, two) = pair().await;
        one.failed(HOME, &juliet()).await;
        assert_eq!(two.failed(HOME, &juliet()).await.at_account, 2, "together");

        shared.sleeps.store(true, Ordering::Relaxed);
        let asked = Instant::now();
        assert_eq!(two.failures(HOME, &juliet()).await.at_account, 1, "what it has seen itself");
        assert_eq!(asked.elapsed(), PATIENCE, "by a paused clock");
        two.exchange(shared.as_ref(), Vec::new()).await;
        assert_eq!(two.metrics.limits_shared.get(), 0);
        let asked = Instant::now();
        two.failed(HOME, &juliet()).await;
        assert_eq!(asked.elapsed(), Duration::ZERO, "nobody waits for what is known to be away");

        shared.sleeps.store(false, Ordering::Relaxed);
        two.exchange(shared.as_ref(), Vec::new()).await;
        assert_eq!((two.metrics.limits_shared.get(), two.failures(HOME, &juliet()).await.at_account), (1, 2));
    }

    #[tokio::test(start_paused = true)]
    async fn a_ban_holds_everywhere_also_when_the_shared_memory_has_forgotten_it() {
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
    async fn a_ban_that_is_lifted_is_lifted_everywhere() {
        let (shared, one, two) = pair().await;
        one.ban(HOME, HOUR).await;
        two.exchange(shared.as_ref(), Vec::new()).await;
        shared.lift(HOME).await.expect("it answers");
        one.exchange(shared.as_ref(), Vec::new()).await;
        two.exchange(shared.as_ref(), Vec::new()).await;
        assert!(!one.is_banned(HOME, Instant::now()) && !two.is_banned(HOME, Instant::now()));
    }
}
