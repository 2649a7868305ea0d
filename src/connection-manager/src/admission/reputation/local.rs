//! A connection manager's local reputation store, used when no shared store is configured or the shared one is
//! unavailable.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use tokio::time::Instant;
use vesta_xmpp::BareJid;

use super::failed_logins::FailedLogins;
use super::{ClusterReport, FAILURES_TTL, LoginFailureCounts, ReputationStore, StoreUnavailable};

/// The longest ban: ten years.
const BAN_DURATION_MAX: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// An in-memory reputation store. Its operations never fail.
#[derive(Debug)]
pub struct LocalReputation {
    pub(super) failed_logins: FailedLogins,
    /// The expiry of each ban. The size is bounded by operator actions and by the number of failures needed for a ban.
    bans: Mutex<HashMap<IpAddr, Instant>>,
}

impl Default for LocalReputation {
    fn default() -> Self {
        Self::new(FAILURES_TTL)
    }
}

impl LocalReputation {
    /// Creates an empty store whose failed logins expire `ttl` after the first one.
    pub fn new(ttl: Duration) -> Self {
        Self { failed_logins: FailedLogins::new(ttl), bans: Mutex::default() }
    }

    /// Whether an address is banned.
    pub(super) fn is_banned(&self, address: IpAddr, now: Instant) -> bool {
        self.bans.lock().get(&address).is_some_and(|until| *until > now)
    }

    /// The banned addresses, with their remaining time.
    pub(super) fn bans(&self) -> HashMap<IpAddr, Duration> {
        let now = Instant::now();
        let mut bans = self.bans.lock();
        bans.retain(|_, until| *until > now);
        bans.iter().map(|(address, until)| (*address, *until - now)).collect()
    }

    pub(super) fn set_ban(&self, address: IpAddr, duration: Duration) {
        self.bans.lock().insert(address, Instant::now() + duration.min(BAN_DURATION_MAX));
    }

    /// Replaces all bans with `bans`.
    pub(super) fn replace_bans(&self, bans: &HashMap<IpAddr, Duration>) {
        let now = Instant::now();
        *self.bans.lock() =
            bans.iter().map(|(address, left)| (*address, now + (*left).min(BAN_DURATION_MAX))).collect();
    }
}

#[async_trait]
impl ReputationStore for LocalReputation {
    async fn failures(&self, address: IpAddr, account: &BareJid) -> Result<LoginFailureCounts, StoreUnavailable> {
        Ok(self.failed_logins.failures(address, account, Instant::now()))
    }

    async fn record_failure(&self, address: IpAddr, account: &BareJid) -> Result<LoginFailureCounts, StoreUnavailable> {
        let now = Instant::now();
        self.failed_logins.record_failure(address, account, now);
        Ok(self.failed_logins.failures(address, account, now))
    }

    async fn record_success(&self, address: IpAddr, account: &BareJid) -> Result<(), StoreUnavailable> {
        self.failed_logins.record_success(address, account);
        Ok(())
    }

    async fn sync_connection_counts(&self, _: &[(IpAddr, u32)]) -> Result<ClusterReport, StoreUnavailable> {
        Ok(ClusterReport { connection_counts: HashMap::new(), bans: self.bans() })
    }

    async fn ban(&self, address: IpAddr, duration: Duration) -> Result<(), StoreUnavailable> {
        self.set_ban(address, duration);
        Ok(())
    }

    async fn lift_ban(&self, address: IpAddr) -> Result<(), StoreUnavailable> {
        self.bans.lock().remove(&address);
        Ok(())
    }
}
