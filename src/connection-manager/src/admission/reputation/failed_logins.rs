//! Counts failed logins and computes the delay that slows password guessing (threat T11).
//!
//! Failures are counted twice: per address and account, with a small allowance, and per address alone, with a large
//! one. A user who forgot a password therefore does not slow others behind the same NAT, while an attacker who tries
//! one password on many accounts is still slowed. Failures from other addresses cause no delay, so guessing cannot lock
//! an account.
//!
//! The delay applies to the result of every attempt, right or wrong. Concurrent attempts wait concurrently, and the
//! per-address connection limit bounds their number.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, RandomState};
use std::net::IpAddr;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use vesta_common::backoff;
use vesta_xmpp::BareJid;

use super::LoginFailureCounts;

/// Failures per address and account that cause no delay.
const UNDELAYED_FAILURES_PER_ACCOUNT: u32 = 3;
/// Failures per address, across all accounts, that cause no delay. Sized for a large network at its login peak.
const UNDELAYED_FAILURES_PER_ADDRESS: u32 = 100;
/// The delay that is doubled once for each failure beyond the allowance.
const BASE_DELAY: Duration = Duration::from_millis(125);
/// The maximum delay of an attempt.
const DELAY_MAX: Duration = Duration::from_secs(8);
/// The capacity of each failure table, which fits in 4 MiB. A full table drops new entries, so an attacker with enough
/// addresses to fill both tables is slowed only on the earliest ones. An attacker with few addresses fills only the
/// per-account table and is slowed by the per-address table.
const ENTRIES_MAX: usize = 65_536;
/// How often a full table is scanned for expired entries.
const PRUNE_INTERVAL: Duration = Duration::from_secs(10);

impl LoginFailureCounts {
    /// The delay before an attempt's result: zero within the allowance, then doubling with each failure.
    pub fn delay(self) -> Duration {
        let account_excess = self.per_account.saturating_sub(UNDELAYED_FAILURES_PER_ACCOUNT);
        let address_excess = self.per_address.saturating_sub(UNDELAYED_FAILURES_PER_ADDRESS);
        match account_excess.max(address_excess) {
            0 => Duration::ZERO,
            doublings => backoff::delay(BASE_DELAY, DELAY_MAX, doublings),
        }
    }
}

/// The recent failed logins. Keys are hashed with a secret key, so an entry's size does not depend on the names.
#[derive(Debug)]
pub(super) struct FailedLogins {
    hasher: RandomState,
    ttl: Duration,
    per_account: Mutex<FailureTable>,
    per_address: Mutex<FailureTable>,
}

impl FailedLogins {
    pub(super) fn new(ttl: Duration) -> Self {
        Self { hasher: RandomState::new(), ttl, per_account: Mutex::default(), per_address: Mutex::default() }
    }

    /// The current failure counts of `address`, in total and at `account`.
    pub(super) fn failures(&self, address: IpAddr, account: &BareJid, now: Instant) -> LoginFailureCounts {
        LoginFailureCounts {
            per_account: self.per_account.lock().failure_count(self.hash_key((address, account)), self.ttl, now),
            per_address: self.per_address.lock().failure_count(self.hash_key(address), self.ttl, now),
        }
    }

    /// Records a failed attempt.
    pub(super) fn record_failure(&self, address: IpAddr, account: &BareJid, now: Instant) {
        self.per_account.lock().add(self.hash_key((address, account)), self.ttl, now);
        self.per_address.lock().add(self.hash_key(address), self.ttl, now);
    }

    /// Clears the failures of this address at this account after a successful login.
    pub(super) fn record_success(&self, address: IpAddr, account: &BareJid) {
        self.per_account.lock().entries.remove(&self.hash_key((address, account)));
    }

    fn hash_key(&self, value: impl Hash) -> u64 {
        self.hasher.hash_one(value)
    }
}

#[derive(Debug, Default)]
struct FailureTable {
    entries: HashMap<u64, Entry>,
    pruned_at: Option<Instant>,
}

#[derive(Debug)]
struct Entry {
    count: u32,
    /// Time of the first failure. Expiry counts from it, so a phone that occasionally retries an old password never
    /// accumulates a ban.
    first_failure: Instant,
}

impl Entry {
    fn is_expired(&self, after: Duration, now: Instant) -> bool {
        now.saturating_duration_since(self.first_failure) >= after
    }
}

impl FailureTable {
    fn failure_count(&self, key: u64, ttl: Duration, now: Instant) -> u32 {
        self.entries.get(&key).filter(|entry| !entry.is_expired(ttl, now)).map_or(0, |entry| entry.count)
    }

    /// Counts a failure. A full table ignores the failures of new keys.
    fn add(&mut self, key: u64, ttl: Duration, now: Instant) {
        if !self.entries.contains_key(&key) {
            self.prune_if_full(ttl, now);
            if self.entries.len() >= ENTRIES_MAX {
                return;
            }
        }
        let entry = self.entries.entry(key).or_insert(Entry { count: 0, first_failure: now });
        if entry.is_expired(ttl, now) {
            *entry = Entry { count: 0, first_failure: now };
        }
        entry.count = entry.count.saturating_add(1);
    }

    /// Removes the expired entries of a full table, at most once per `PRUNE_INTERVAL`.
    fn prune_if_full(&mut self, ttl: Duration, now: Instant) {
        let is_due = self.pruned_at.is_none_or(|pruned_at| now.saturating_duration_since(pruned_at) >= PRUNE_INTERVAL);
        if self.entries.len() >= ENTRIES_MAX && is_due {
            self.entries.retain(|_, entry| !entry.is_expired(ttl, now));
            self.pruned_at = Some(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;
    use crate::admission::reputation::FAILURES_TTL;

    const ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 7));
    const OTHER_ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 8));

    fn account(localpart: &str) -> BareJid {
        BareJid::parse(&format!("{localpart}@capulet.example")).expect("a JID")
    }

    #[test]
    fn t11_login_delay_grows_with_failures_and_expires() {
        let failed_logins = FailedLogins::new(FAILURES_TTL);
        let juliet = account("juliet");
        let now = Instant::now();
        let delays: Vec<_> = (0..12)
            .map(|_| {
                failed_logins.record_failure(ADDRESS, &juliet, now);
                failed_logins.failures(ADDRESS, &juliet, now).delay().as_millis()
            })
            .collect();
        assert_eq!(delays, [0, 0, 0, 250, 500, 1000, 2000, 4000, 8000, 8000, 8000, 8000]);
        let later = now + FAILURES_TTL;
        assert_eq!(failed_logins.failures(ADDRESS, &juliet, later).delay(), Duration::ZERO);
        failed_logins.record_failure(ADDRESS, &juliet, later);
        assert_eq!(failed_logins.failures(ADDRESS, &juliet, later).delay(), Duration::ZERO, "the count restarts");
    }

    #[test]
    fn t11_login_delay_applies_only_to_the_failing_address_and_account_pair() {
        let failed_logins = FailedLogins::new(FAILURES_TTL);
        let now = Instant::now();
        for _ in 0..20 {
            failed_logins.record_failure(ADDRESS, &account("juliet"), now);
        }
        assert_eq!(failed_logins.failures(ADDRESS, &account("juliet"), now).delay(), DELAY_MAX);
        assert_eq!(
            failed_logins.failures(ADDRESS, &account("nurse"), now).delay(),
            Duration::ZERO,
            "behind the same address"
        );
        assert_eq!(
            failed_logins.failures(OTHER_ADDRESS, &account("juliet"), now).delay(),
            Duration::ZERO,
            "no account is locked"
        );
    }

    #[test]
    fn t11_failures_across_many_accounts_delay_the_whole_address() {
        let failed_logins = FailedLogins::new(FAILURES_TTL);
        let now = Instant::now();
        for number in 0..UNDELAYED_FAILURES_PER_ADDRESS {
            failed_logins.record_failure(ADDRESS, &account(&format!("guest{number}")), now);
        }
        assert_eq!(failed_logins.failures(ADDRESS, &account("juliet"), now).delay(), Duration::ZERO);
        for number in 0..20 {
            failed_logins.record_failure(ADDRESS, &account(&format!("servant{number}")), now);
        }
        assert_eq!(failed_logins.failures(ADDRESS, &account("juliet"), now).delay(), DELAY_MAX);
        assert_eq!(failed_logins.failures(OTHER_ADDRESS, &account("juliet"), now).delay(), Duration::ZERO);
    }

    #[test]
    fn occasional_login_failures_never_cause_a_delay() {
        let failed_logins = FailedLogins::new(FAILURES_TTL);
        let juliet = account("juliet");
        let mut now = Instant::now();
        for _ in 0..100 {
            failed_logins.record_failure(ADDRESS, &juliet, now);
            assert_eq!(failed_logins.failures(ADDRESS, &juliet, now).delay(), Duration::ZERO);
            now += FAILURES_TTL / 3;
        }
    }

    #[test]
    fn successful_login_resets_the_failure_delay() {
        let failed_logins = FailedLogins::new(FAILURES_TTL);
        let juliet = account("juliet");
        let now = Instant::now();
        for _ in 0..6 {
            failed_logins.record_failure(ADDRESS, &juliet, now);
        }
        failed_logins.record_success(ADDRESS, &juliet);
        assert_eq!(failed_logins.failures(ADDRESS, &juliet, now).delay(), Duration::ZERO);
    }

    #[test]
    fn full_failure_table_ignores_new_keys_until_entries_expire() {
        let mut table = FailureTable::default();
        let now = Instant::now();
        let newcomer = ENTRIES_MAX as u64;
        for key in 0..newcomer {
            table.add(key, FAILURES_TTL, now);
        }
        table.add(newcomer, FAILURES_TTL, now);
        table.add(0, FAILURES_TTL, now);
        let failures = |key| table.failure_count(key, FAILURES_TTL, now);
        assert_eq!((failures(newcomer), failures(0)), (0, 2));
        let later = now + FAILURES_TTL;
        table.add(newcomer, FAILURES_TTL, later);
        assert_eq!((table.failure_count(newcomer, FAILURES_TTL, later), table.entries.len()), (1, 1));
    }
}
