//! A connection manager's local reputation store, used when no shared store is configured or the shared one is unavailable.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use tokio::time::Instant;
use vesta_xmpp::BareJid;

use super::guesses::Guesses;
use super::{FORGOTTEN_AFTER, Failures, News, Reputation, Unavailable};

/// The longest ban: ten years.
const BAN_MAX: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// An in-memory reputation store. Its operations never fail.
#[derive(Debug)]
pub struct OwnReputation {
    pub(super) guesses: Guesses,
    /// The expiry of each ban. The size is bounded by operator actions and by the number of failures needed for a ban.
    bans: Mutex<HashMap<IpAddr, Instant>>,
}

impl Default for OwnReputation {
    fn default() -> Self {
        Self::new(FORGOTTEN_AFTER)
    }
}

impl OwnReputation {
    /// Creates an empty store whose failed logins expire `ttl` after the first one.
    pub fn new(forgotten_after: Duration) -> Self {
        Self { guesses: Guesses::new(forgotten_after), bans: Mutex::default() }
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

    pub(super) fn set_ban(&self, address: IpAddr, lasts: Duration) {
        self.bans.lock().insert(address, Instant::now() + lasts.min(BAN_MAX));
    }

    /// Replaces all bans with `bans`.
    pub(super) fn replace_bans(&self, bans: &HashMap<IpAddr, Duration>) {
        let now = Instant::now();
        *self.bans.lock() = bans.iter().map(|(address, left)| (*address, now + (*left).min(BAN_MAX))).collect();
    }
}

#[async_trait]
impl Reputation for OwnReputation {
    async fn failures(&self, address: IpAddr, account: &BareJid) -> Result<Failures, Unavailable> {
        Ok(self.guesses.failures(address, account, Instant::now()))
    }

    async fn failed(&self, address: IpAddr, account: &BareJid) -> Result<Failures, Unavailable> {
        let now = Instant::now();
        self.guesses.failed(address, account, now);
        Ok(self.guesses.failures(address, account, now))
    }

    async fn succeeded(&self, address: IpAddr, account: &BareJid) -> Result<(), Unavailable> {
        self.guesses.succeeded(address, account);
        Ok(())
    }

    async fn exchange(&self, _: &[(IpAddr, u32)]) -> Result<News, Unavailable> {
        Ok(News { connections: HashMap::new(), bans: self.bans() })
    }

    async fn ban(&self, address: IpAddr, lasts: Duration) -> Result<(), Unavailable> {
        self.set_ban(address, lasts);
        Ok(())
    }

    async fn lift(&self, address: IpAddr) -> Result<(), Unavailable> {
        self.bans.lock().remove(&address);
        Ok(())
    }
}
