//! Counts failed logins and computes the delay that slows password guessing (threat T11).
//!
//! Failures are counted twice: per address and account, with a small allowance, and per address alone, with a large one. A user who forgot
//! a password therefore does not slow others behind the same NAT, while an attacker who tries one password on many accounts is still
//! slowed. Failures from other addresses cause no delay, so guessing cannot lock an account.
//!
//! The delay applies to the result of every attempt, right or wrong. Concurrent attempts wait concurrently, and the per-address connection
//! limit bounds their number.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, RandomState};
use std::net::IpAddr;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use vesta_xmpp::BareJid;

use super::Failures;

/// Failures per address and account that cause no delay.
const FREE_AT_ACCOUNT: u32 = 3;
/// Failures per address, across all accounts, that cause no delay. Sized for a large network at its login peak.
const FREE_OF_ADDRESS: u32 = 100;
/// The maximum delay of an attempt.
const DELAY_MAX: Duration = Duration::from_secs(8);
/// The capacity of each failure table, which fits in 4 MiB. A full table drops new entries, so an attacker with enough addresses to fill
/// both tables is slowed only on the earliest ones. An attacker with few addresses fills only the per-account table and is slowed by the
/// per-address table.
const REMEMBERED_MAX: usize = 65_536;
/// How often a full table is scanned for expired entries.
const TIDY_EVERY: Duration = Duration::from_secs(10);

impl Failures {
    /// The delay before an attempt's result: zero within the allowance, then doubling with each failure.
    pub fn delay(self) -> Duration {
        let beyond =
            self.at_account.saturating_sub(FREE_AT_ACCOUNT).max(self.of_address.saturating_sub(FREE_OF_ADDRESS));
        match beyond {
            0 => Duration::ZERO,
            _ => Duration::from_millis(125 << beyond.min(6)).min(DELAY_MAX),
        }
    }
}

/// The recent failed logins. Keys are hashed with a secret key, so an entry's size does not depend on the names.
#[derive(Debug)]
pub(super) struct Guesses {
    hasher: RandomState,
    forgotten_after: Duration,
    at_accounts: Mutex<Table>,
    of_addresses: Mutex<Table>,
}

impl Guesses {
    pub(super) fn new(forgotten_after: Duration) -> Self {
        Self {
            hasher: RandomState::new(),
            forgotten_after,
            at_accounts: Mutex::default(),
            of_addresses: Mutex::default(),
        }
    }

    /// The current failure counts of `address`, in total and at `account`.
    pub(super) fn failures(&self, address: IpAddr, account: &BareJid, now: Instant) -> Failures {
        Failures {
            at_account: self.at_accounts.lock().failures(self.key((address, account)), self.forgotten_after, now),
            of_address: self.of_addresses.lock().failures(self.key(address), self.forgotten_after, now),
        }
    }

    /// Records a failed attempt.
    pub(super) fn failed(&self, address: IpAddr, account: &BareJid, now: Instant) {
        self.at_accounts.lock().add(self.key((address, account)), self.forgotten_after, now);
        self.of_addresses.lock().add(self.key(address), self.forgotten_after, now);
    }

    /// Clears the failures of this address at this account after a successful login.
    pub(super) fn succeeded(&self, address: IpAddr, account: &BareJid) {
        self.at_accounts.lock().entries.remove(&self.key((address, account)));
    }

    fn key(&self, of: impl Hash) -> u64 {
        self.hasher.hash_one(of)
    }
}

#[derive(Debug, Default)]
struct Table {
    entries: HashMap<u64, Entry>,
    tidied: Option<Instant>,
}

#[derive(Debug)]
struct Entry {
    count: u32,
    /// Time of the first failure. Expiry counts from it, so a phone that occasionally retries an old password never accumulates a ban.
    first: Instant,
}

impl Entry {
    fn is_forgotten(&self, after: Duration, now: Instant) -> bool {
        now.saturating_duration_since(self.first) >= after
    }
}

impl Table {
    fn failures(&self, key: u64, forgotten_after: Duration, now: Instant) -> u32 {
        self.entries.get(&key).filter(|entry| !entry.is_forgotten(forgotten_after, now)).map_or(0, |entry| entry.count)
    }

    fn add(&mut self, key: u64, forgotten_after: Duration, now: Instant) {
        if !self.entries.contains_key(&key) && !self.has_room(forgotten_after, now) {
            return;
        }
        let entry = self.entries.entry(key).or_insert(Entry { count: 0, first: now });
        if entry.is_forgotten(forgotten_after, now) {
            *entry = Entry { count: 0, first: now };
        }
        entry.count = entry.count.saturating_add(1);
    }

    /// Whether another entry fits, after removing expired entries if necessary.
    fn has_room(&mut self, forgotten_after: Duration, now: Instant) -> bool {
        let is_due = self.tidied.is_none_or(|tidied| now.saturating_duration_since(tidied) >= TIDY_EVERY);
        if self.entries.len() >= REMEMBERED_MAX && is_due {
            self.entries.retain(|_, entry| !entry.is_forgotten(forgotten_after, now));
            self.tidied = Some(now);
        }
        self.entries.len() < REMEMBERED_MAX
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;
    use crate::reputation::FORGOTTEN_AFTER;

    const HOME: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 7));
    const ELSEWHERE: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 8));

    fn account(localpart: &str) -> BareJid {
        BareJid::parse(&format!("{localpart}@capulet.example")).expect("a JID")
    }

    #[test]
    fn t11_login_delay_grows_with_failures_and_expires() {
        let (guesses, juliet, now) = (Guesses::new(FORGOTTEN_AFTER), account("juliet"), Instant::now());
        let delays: Vec<_> = (0..12)
            .map(|_| {
                guesses.failed(HOME, &juliet, now);
                guesses.failures(HOME, &juliet, now).delay().as_millis()
            })
            .collect();
        assert_eq!(delays, [0, 0, 0, 250, 500, 1000, 2000, 4000, 8000, 8000, 8000, 8000]);
        let later = now + FORGOTTEN_AFTER;
        assert_eq!(guesses.failures(HOME, &juliet, later).delay(), Duration::ZERO);
        guesses.failed(HOME, &juliet, later);
        assert_eq!(guesses.failures(HOME, &juliet, later).delay(), Duration::ZERO, "the count restarts");
    }

    #[test]
    fn t11_login_delay_applies_only_to_the_failing_address_and_account_pair() {
        let (guesses, now) = (Guesses::new(FORGOTTEN_AFTER), Instant::now());
        for _ in 0..20 {
            guesses.failed(HOME, &account("juliet"), now);
        }
        assert_eq!(guesses.failures(HOME, &account("juliet"), now).delay(), DELAY_MAX);
        assert_eq!(guesses.failures(HOME, &account("nurse"), now).delay(), Duration::ZERO, "behind the same address");
        assert_eq!(
            guesses.failures(ELSEWHERE, &account("juliet"), now).delay(),
            Duration::ZERO,
            "no account is locked"
        );
    }

    #[test]
    fn t11_failures_across_many_accounts_delay_the_whole_address() {
        let (guesses, now) = (Guesses::new(FORGOTTEN_AFTER), Instant::now());
        for number in 0..FREE_OF_ADDRESS {
            guesses.failed(HOME, &account(&format!("guest{number}")), now);
        }
        assert_eq!(guesses.failures(HOME, &account("juliet"), now).delay(), Duration::ZERO);
        for number in 0..20 {
            guesses.failed(HOME, &account(&format!("servant{number}")), now);
        }
        assert_eq!(guesses.failures(HOME, &account("juliet"), now).delay(), DELAY_MAX);
        assert_eq!(guesses.failures(ELSEWHERE, &account("juliet"), now).delay(), Duration::ZERO);
    }

    #[test]
    fn occasional_login_failures_never_cause_a_delay() {
        let (guesses, juliet, mut now) = (Guesses::new(FORGOTTEN_AFTER), account("juliet"), Instant::now());
        for _ in 0..100 {
            guesses.failed(HOME, &juliet, now);
            assert_eq!(guesses.failures(HOME, &juliet, now).delay(), Duration::ZERO);
            now += FORGOTTEN_AFTER / 3;
        }
    }

    #[test]
    fn successful_login_resets_the_failure_delay() {
        let (guesses, juliet, now) = (Guesses::new(FORGOTTEN_AFTER), account("juliet"), Instant::now());
        for _ in 0..6 {
            guesses.failed(HOME, &juliet, now);
        }
        guesses.succeeded(HOME, &juliet);
        assert_eq!(guesses.failures(HOME, &juliet, now).delay(), Duration::ZERO);
    }

    #[test]
    fn full_failure_table_ignores_new_keys_until_entries_expire() {
        let (mut table, now) = (Table::default(), Instant::now());
        let newcomer = REMEMBERED_MAX as u64;
        for key in 0..newcomer {
            table.add(key, FORGOTTEN_AFTER, now);
        }
        table.add(newcomer, FORGOTTEN_AFTER, now);
        table.add(0, FORGOTTEN_AFTER, now);
        let failures = |key| table.failures(key, FORGOTTEN_AFTER, now);
        assert_eq!((failures(newcomer), failures(0)), (0, 2));
        let later = now + FORGOTTEN_AFTER;
        table.add(newcomer, FORGOTTEN_AFTER, later);
        assert_eq!((table.failures(newcomer, FORGOTTEN_AFTER, later), table.entries.len()), (1, 1));
    }
}
