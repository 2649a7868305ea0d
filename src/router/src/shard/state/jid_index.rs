//! Orders and counts a shard's sessions by domain, for administrators' lists. The index is derived from the sessions,
//! and not replicated.

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};

use vesta_xmpp::FullJid;

/// The sessions of each domain.
#[derive(Clone, Debug, Default)]
pub struct JidIndex(BTreeMap<String, DomainSessions>);

/// The sessions of one domain.
#[derive(Clone, Debug, Default)]
pub struct DomainSessions {
    /// The session number of each bound JID.
    numbers: BTreeMap<FullJid, u64>,
    /// The number of accounts that have at least one session.
    pub account_count: usize,
}

impl JidIndex {
    pub(super) fn insert(&mut self, jid: &FullJid, number: u64, is_first_of_account: bool) {
        let domain = self.0.entry(jid.domain().into()).or_default();
        domain.numbers.insert(jid.clone(), number);
        domain.account_count += usize::from(is_first_of_account);
    }

    pub(super) fn remove(&mut self, jid: &FullJid, is_last_of_account: bool) {
        let Some(domain) = self.0.get_mut(jid.domain()) else { return };
        domain.numbers.remove(jid);
        domain.account_count -= usize::from(is_last_of_account);
        if domain.account_count == 0 {
            self.0.remove(jid.domain());
        }
    }

    /// The sessions of the domain `only`, or those of every domain if it is `None`.
    pub fn domains(&self, only: Option<&str>) -> impl Iterator<Item = &DomainSessions> {
        // The range from a name to itself holds only that domain. The unbounded range holds all domains.
        let bound = only.map_or(Unbounded, Included);
        self.0.range::<str, _>((bound, bound)).map(|(_, sessions)| sessions)
    }
}

impl DomainSessions {
    pub fn session_count(&self) -> usize {
        self.numbers.len()
    }

    /// The sessions' numbers in the order of their JIDs, from `start` inclusive.
    pub fn numbers_from(&self, start: &str, is_descending: bool) -> impl Iterator<Item = u64> {
        let bounds = if is_descending { (Unbounded, Included(start)) } else { (Included(start), Unbounded) };
        let mut numbers = self.numbers.range::<str, _>(bounds).map(|(_, number)| *number);
        std::iter::from_fn(move || if is_descending { numbers.next_back() } else { numbers.next() })
    }
}
