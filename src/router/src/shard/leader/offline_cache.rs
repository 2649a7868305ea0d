//! Keeps the caches of accounts that have neither sessions nor queued work. A login reads the roster and the last PEP
//! items of every contact, and most contacts are offline.
//!
//! The cache is bounded in bytes, and evicts the least recently used account. Cached module state of unknown size, such
//! as an empty room, stays only for the last [`ACCOUNTS_WITH_UNKNOWN_SIZE_MAX`] accounts that have any.

use hashlink::{LinkedHashMap, LinkedHashSet};
use vesta_engine::Account;
use vesta_xmpp::BareJid;

use crate::metrics::cache::CACHE_METRICS;

/// How many offline accounts of a shard may keep cached module state whose size is unknown.
const ACCOUNTS_WITH_UNKNOWN_SIZE_MAX: usize = 64;
/// The memory that the table needs for each account.
const ENTRY_OVERHEAD_BYTES: usize = 96;

/// One shard's cache of offline accounts.
#[derive(Debug, Default)]
pub(super) struct OfflineAccountCache {
    /// The accounts with their sizes, least recently used first.
    accounts: LinkedHashMap<BareJid, (Box<Account>, usize)>,
    /// The accounts that may have cached module state of unknown size, least recently used first.
    accounts_with_unknown_size: LinkedHashSet<BareJid>,
    total_bytes: usize,
    bytes_max: usize,
}

impl OfflineAccountCache {
    /// Takes an account out of the cache, because it has work to process again.
    pub(super) fn take(&mut self, jid: &str) -> Option<Box<Account>> {
        let (account, bytes) = self.accounts.remove(jid)?;
        self.total_bytes -= bytes;
        Some(account)
    }

    /// Looks at an account without counting that as a use.
    pub(super) fn peek(&self, jid: &str) -> Option<&Account> {
        self.accounts.get(jid).map(|(account, _)| &**account)
    }

    /// Adds an account as the most recently used one, unless it has nothing to cache.
    pub(super) fn insert(&mut self, mut account: Box<Account>) {
        let Some(bytes) = account.offline_cache_bytes().map(|bytes| bytes + ENTRY_OVERHEAD_BYTES) else { return };
        // An account that cannot fit must not evict all others.
        if bytes > self.bytes_max {
            CACHE_METRICS.evictions.inc();
            return;
        }
        if account.should_stay_cached() && account.has_unsized_values() {
            self.keep_values_of_unknown_size(account.jid.clone())
        } else {
            account.drop_unsized_values()
        }
        self.total_bytes += bytes;
        self.accounts.insert(account.jid.clone(), (account, bytes));
        self.evict_excess();
    }

    /// Lets an account keep its cached module state of unknown size. If too many accounts have such state, the least
    /// recently used one loses it.
    fn keep_values_of_unknown_size(&mut self, jid: BareJid) {
        self.accounts_with_unknown_size.insert(jid);
        if self.accounts_with_unknown_size.len() > ACCOUNTS_WITH_UNKNOWN_SIZE_MAX
            && let Some(oldest) = self.accounts_with_unknown_size.pop_front()
            && let Some((account, _)) = self.accounts.get_mut(&oldest)
        {
            account.drop_unsized_values();
        }
    }

    /// Sets the limit, and returns the bytes in use.
    pub(super) fn resize(&mut self, bytes_max: usize) -> usize {
        self.bytes_max = bytes_max;
        self.evict_excess();
        self.total_bytes
    }

    /// Takes the selected accounts out of the cache.
    pub(super) fn take_where(&mut self, is_selected: impl Fn(&BareJid) -> bool) -> Vec<Account> {
        let selected = Vec::from_iter(self.accounts.keys().filter(|jid| is_selected(jid)).cloned());
        selected.iter().filter_map(|jid| self.take(jid.as_str())).map(|account| *account).collect()
    }

    /// Empties the cache, and returns its contents.
    pub(super) fn take_all(&mut self) -> Self {
        std::mem::replace(self, Self { bytes_max: self.bytes_max, ..Self::default() })
    }

    /// Evicts the least recently used accounts until the cache is within its limit.
    fn evict_excess(&mut self) {
        while self.total_bytes > self.bytes_max {
            let Some((_jid, (_account, bytes))) = self.accounts.pop_front() else { break };
            self.total_bytes -= bytes;
            CACHE_METRICS.evictions.inc();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn account(name: &str, bytes: usize) -> Box<Account> {
        let mut account = Account::new(BareJid::parse(&format!("{name}@example.com")).expect("a JID"));
        account.cache_sized(0_u8, bytes);
        Box::new(account)
    }

    fn names(cache: &OfflineAccountCache) -> Vec<&str> {
        cache.accounts.keys().filter_map(|jid| jid.local()).collect()
    }

    #[test]
    fn least_recently_used_account_is_evicted_at_the_byte_limit() {
        let mut cache = OfflineAccountCache { bytes_max: 25_000, ..OfflineAccountCache::default() };
        cache.insert(account("a", 10_000));
        cache.insert(account("b", 10_000));
        let used = cache.take("a@example.com").expect("it is cached");
        cache.insert(used);
        cache.insert(account("c", 10_000));
        assert_eq!(names(&cache), ["a", "c"]);
        cache.insert(account("huge", 30_000));
        assert_eq!(names(&cache), ["a", "c"], "an account that cannot fit evicts nobody");
        assert!((10_000..12_000).contains(&cache.resize(12_000)));
        assert_eq!(names(&cache), ["c"]);
    }

    #[test]
    fn account_without_data_is_not_cached() {
        let mut cache = OfflineAccountCache { bytes_max: usize::MAX, ..OfflineAccountCache::default() };
        cache.insert(account("nobody", 0));
        assert_eq!(cache.total_bytes, 0);
    }

    #[test]
    fn only_recent_accounts_keep_values_of_unknown_size() {
        let mut cache = OfflineAccountCache { bytes_max: usize::MAX, ..OfflineAccountCache::default() };
        for number in 0..=ACCOUNTS_WITH_UNKNOWN_SIZE_MAX {
            let mut account = account(&format!("u{number}"), 1);
            account.cache(String::new());
            account.keep_cached();
            cache.insert(account);
        }
        let [first, second] = ["u0@example.com", "u1@example.com"].map(|jid| cache.take(jid).expect("it is cached"));
        assert_eq!((first.cached::<u8>(), first.cached::<String>()), (Some(&0), None));
        assert!(second.cached::<String>().is_some());
    }
}
