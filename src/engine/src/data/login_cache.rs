//! Caches a login's verifier between the two steps of SASL, so that a login reads the database only once. The verifier is read for the
//! salt and kept until the proof arrives. The credential generation of an accepted login is likewise kept until its stream requests a
//! session.
//!
//! An entry is valid for one fence only, because another leader may have changed the password since. The engine's own changes invalidate
//! the cache, and a read that overlapped such a change is not cached.

use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use vesta_xmpp::hash::HashMap;
use vesta_xmpp::sasl::Hash;
use vesta_xmpp::{BareJid, Secret};

use super::access::Generation;
use super::store::{Fence, Verifier};

/// The minimum number of cached logins. At twice this number the older half is evicted, and those logins read the store again (P7: about
/// 250 bytes each).
const KEPT: usize = 2_048;

/// A verifier, and whether a login may succeed with it.
#[derive(Clone, Debug)]
pub(crate) struct Found {
    pub(crate) verifier: Verifier,
    /// The account's generation. `None` for a decoy.
    pub(crate) generation: Option<Generation>,
}

impl Found {
    pub(crate) fn is_genuine(&self) -> bool {
        self.generation.is_some()
    }
}

/// The cache of logins in progress.
#[derive(Debug, Default)]
pub(crate) struct Logins {
    state: Mutex<State>,
    /// The deployment's key for FAST tokens, once it has been read.
    pub(crate) token_key: OnceLock<Secret>,
}

#[derive(Debug, Default)]
struct State {
    young: HashMap<Key, (Fence, Found)>,
    old: HashMap<Key, (Fence, Found)>,
    /// The generations of accepted logins: the current half of the cache, then the previous half.
    accepted: [HashMap<BareJid, (Fence, Generation)>; 2],
    changes: u64,
}

type Key = (BareJid, Hash);

/// A snapshot of the change counter, taken before a read. The result is not cached if the counter has advanced since.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Moment(u64);

impl Logins {
    /// Returns the current value of the change counter.
    pub(crate) fn moment(&self) -> Moment {
        Moment(self.state().changes)
    }

    /// Caches a verifier, unless an account has changed since `change_count` was taken.
    pub(crate) fn keep(&self, moment: Moment, fence: Fence, account: &BareJid, hash: Hash, found: Found) {
        let mut state = self.state();
        if state.changes != moment.0 {
            return;
        }
        if state.young.len() >= KEPT {
            state.old = std::mem::take(&mut state.young);
        }
        state.young.insert((account.clone(), hash), (fence, found));
    }

    /// Removes the cached verifier, and returns it if it was cached under this fence.
    pub(crate) fn take(&self, fence: Fence, account: &BareJid, hash: Hash) -> Option<Found> {
        let key = (account.clone(), hash);
        let mut state = self.state();
        let old = state.old.remove(&key);
        let (kept_for, found) = state.young.remove(&key).or(old)?;
        (kept_for == fence).then_some(found)
    }

    /// Caches the generation of an accepted login, unless an account has changed since `change_count` was taken.
    pub(crate) fn accept(&self, moment: Moment, fence: Fence, account: &BareJid, generation: Generation) {
        let mut state = self.state();
        if state.changes != moment.0 {
            return;
        }
        if state.accepted[0].len() >= KEPT {
            state.accepted[1] = std::mem::take(&mut state.accepted[0]);
        }
        state.accepted[0].insert(account.clone(), (fence, generation));
    }

    /// The generation of the account's latest login, if its access has not changed since.
    pub(crate) fn accepted(&self, fence: Fence, account: &BareJid) -> Option<Generation> {
        let (kept_for, generation) = *self.state().accepted.iter().find_map(|half| half.get(account))?;
        (kept_for == fence).then_some(generation)
    }

    /// Drops an account's entries and invalidates reads in flight. Call it when the account's verifiers or access may have changed.
    pub(crate) fn forget(&self, account: &BareJid) {
        let mut state = self.state();
        state.changes += 1;
        let State { young, old, accepted, .. } = &mut *state;
        accepted.iter_mut().for_each(|half| _ = half.remove(account));
        for kept in [young, old] {
            kept.retain(|(of, _), _| of != account);
        }
    }

    /// Ignores lock poisoning: a panic cannot leave a map of independent entries inconsistent.
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use vesta_xmpp::Secret;

    use super::*;

    const FENCE: Fence = Fence { shard: 1, generation: 1, term: 1 };

    fn found() -> Found {
        let key = Secret::from("key");
        Found {
            verifier: Verifier {
                salt: vec![1],
                iterations: 1,
                stored_key: key.clone(),
                server_key: key,
                alternatives: Vec::new(),
            },
            generation: Some(Generation(1)),
        }
    }

    fn account(number: usize) -> BareJid {
        BareJid::parse(&format!("account{number}@example.com")).expect("a JID")
    }

    fn keep(logins: &Logins, account: &BareJid) {
        logins.keep(logins.moment(), FENCE, account, Hash::Sha1, found());
    }

    fn takes(logins: &Logins, fence: Fence, account: &BareJid, hash: Hash) -> bool {
        logins.take(fence, account, hash).is_some()
    }

    #[test]
    fn cached_login_is_single_use_and_requires_the_same_term_and_mechanism() {
        let (logins, juliet) = (Logins::default(), account(0));
        keep(&logins, &juliet);
        assert!(!takes(&logins, FENCE, &juliet, Hash::Sha256));
        assert!(takes(&logins, FENCE, &juliet, Hash::Sha1));
        assert!(!takes(&logins, FENCE, &juliet, Hash::Sha1));
        keep(&logins, &juliet);
        assert!(!takes(&logins, Fence { term: 2, ..FENCE }, &juliet, Hash::Sha1));
    }

    #[test]
    fn account_change_invalidates_its_cache_entry_and_in_flight_reads() {
        let (logins, juliet, romeo) = (Logins::default(), account(0), account(1));
        keep(&logins, &juliet);
        keep(&logins, &romeo);
        let moment = logins.moment();
        logins.forget(&juliet);
        logins.keep(moment, FENCE, &juliet, Hash::Sha1, found());
        assert!(!takes(&logins, FENCE, &juliet, Hash::Sha1));
        assert!(takes(&logins, FENCE, &romeo, Hash::Sha1));
    }

    #[test]
    fn cache_keeps_the_newest_entries_up_to_twice_the_limit() {
        let logins = Logins::default();
        (0..3 * KEPT).for_each(|number| keep(&logins, &account(number)));
        let kept = (0..3 * KEPT).filter(|number| takes(&logins, FENCE, &account(*number), Hash::Sha1)).count();
        assert_eq!(kept, 2 * KEPT);
        assert!(!takes(&logins, FENCE, &account(0), Hash::Sha1));
    }
}
