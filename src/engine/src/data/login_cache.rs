//! Caches a login's verifier between the two steps of SASL, so that a login reads the database only once. The verifier
//! is read for the salt and kept until the proof arrives. The credential generation of an accepted login is likewise
//! kept until its stream requests a session.
//!
//! An entry is valid only under the leader term (fence) in which it was cached, because another leader may have changed
//! the password since. The engine's own changes invalidate the cache, and a read that overlapped such a change is not
//! cached.

use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use vesta_xmpp::hash::HashMap;
use vesta_xmpp::sasl::Hash;
use vesta_xmpp::{BareJid, Secret};

use super::access::CredentialGeneration;
use super::store::{Fence, Verifier};

/// The capacity of each of the cache's two halves. When the newer half is full, the older half is evicted, and those
/// logins read the store again (P7: about 250 bytes each).
const CACHED_LOGINS_MIN: usize = 2_048;

/// A verifier, and whether a login may succeed with it.
#[derive(Clone, Debug)]
pub(crate) struct LoginVerifier {
    pub(crate) verifier: Verifier,
    /// The account's credential generation. `None` for a decoy verifier, which hides that the account is missing or
    /// cannot log in.
    pub(crate) generation: Option<CredentialGeneration>,
}

impl LoginVerifier {
    pub(crate) fn is_real_account(&self) -> bool {
        self.generation.is_some()
    }
}

/// The cache of logins in progress.
#[derive(Debug, Default)]
pub(crate) struct LoginCache {
    state: Mutex<State>,
    /// The deployment's key for FAST tokens, once it has been read.
    pub(crate) fast_token_hmac_key: OnceLock<Secret>,
}

#[derive(Debug, Default)]
struct State {
    /// The newer half of the verifiers, each with the fence under which it was cached.
    current: HashMap<Key, (Fence, LoginVerifier)>,
    /// The older half, which is dropped when `current` is full.
    previous: HashMap<Key, (Fence, LoginVerifier)>,
    /// The credential generations of accepted logins: the current half of the cache, then the previous half.
    accepted_logins: [HashMap<BareJid, (Fence, CredentialGeneration)>; 2],
    /// How often an account's entries have been invalidated.
    change_count: u64,
}

type Key = (BareJid, Hash);

/// A snapshot of the change counter, taken before a read. The result is not cached if the counter has advanced since.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ChangeCount(u64);

impl LoginCache {
    /// Returns the current value of the change counter.
    pub(crate) fn change_count(&self) -> ChangeCount {
        ChangeCount(self.state().change_count)
    }

    /// Caches a verifier, unless an account has changed since `change_count` was taken.
    pub(crate) fn insert(
        &self,
        change_count: ChangeCount,
        fence: Fence,
        account: &BareJid,
        hash: Hash,
        found: LoginVerifier,
    ) {
        let mut state = self.state();
        if state.change_count != change_count.0 {
            return;
        }
        if state.current.len() >= CACHED_LOGINS_MIN {
            state.previous = std::mem::take(&mut state.current);
        }
        state.current.insert((account.clone(), hash), (fence, found));
    }

    /// Removes the cached verifier, and returns it if it was cached under this fence.
    pub(crate) fn take(&self, fence: Fence, account: &BareJid, hash: Hash) -> Option<LoginVerifier> {
        let key = (account.clone(), hash);
        let mut state = self.state();
        let older = state.previous.remove(&key);
        let newer = state.current.remove(&key);
        let (cached_fence, found) = newer.or(older)?;
        (cached_fence == fence).then_some(found)
    }

    /// Caches the credential generation of an accepted login, unless an account has changed since `change_count` was
    /// taken.
    pub(crate) fn record_accepted_login(
        &self,
        change_count: ChangeCount,
        fence: Fence,
        account: &BareJid,
        generation: CredentialGeneration,
    ) {
        let mut state = self.state();
        if state.change_count != change_count.0 {
            return;
        }
        let [current, previous] = &mut state.accepted_logins;
        if current.len() >= CACHED_LOGINS_MIN {
            *previous = std::mem::take(current);
        }
        current.insert(account.clone(), (fence, generation));
    }

    /// The credential generation of the account's latest login, if its access has not changed since.
    pub(crate) fn accepted_generation(&self, fence: Fence, account: &BareJid) -> Option<CredentialGeneration> {
        let state = self.state();
        let [current, previous] = &state.accepted_logins;
        let &(cached_fence, generation) = current.get(account).or_else(|| previous.get(account))?;
        (cached_fence == fence).then_some(generation)
    }

    /// Drops an account's entries and invalidates reads in flight. Call it when the account's verifiers or access may
    /// have changed.
    pub(crate) fn invalidate(&self, account: &BareJid) {
        let mut state = self.state();
        state.change_count += 1;
        let State { current, previous, accepted_logins, .. } = &mut *state;
        for half in accepted_logins {
            half.remove(account);
        }
        for entries in [current, previous] {
            entries.retain(|(cached_account, _), _| cached_account != account);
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

    fn verifier() -> LoginVerifier {
        let key = Secret::from("key");
        LoginVerifier {
            verifier: Verifier {
                salt: vec![1],
                iterations: 1,
                stored_key: key.clone(),
                server_key: key,
                alternatives: Vec::new(),
            },
            generation: Some(CredentialGeneration(1)),
        }
    }

    fn account(number: usize) -> BareJid {
        BareJid::parse(&format!("account{number}@example.com")).expect("a JID")
    }

    fn insert(logins: &LoginCache, account: &BareJid) {
        logins.insert(logins.change_count(), FENCE, account, Hash::Sha1, verifier());
    }

    fn take_succeeds(logins: &LoginCache, fence: Fence, account: &BareJid, hash: Hash) -> bool {
        logins.take(fence, account, hash).is_some()
    }

    #[test]
    fn cached_login_is_single_use_and_requires_the_same_term_and_mechanism() {
        let logins = LoginCache::default();
        let juliet = account(0);
        insert(&logins, &juliet);
        assert!(!take_succeeds(&logins, FENCE, &juliet, Hash::Sha256));
        assert!(take_succeeds(&logins, FENCE, &juliet, Hash::Sha1));
        assert!(!take_succeeds(&logins, FENCE, &juliet, Hash::Sha1));
        insert(&logins, &juliet);
        assert!(!take_succeeds(&logins, Fence { term: 2, ..FENCE }, &juliet, Hash::Sha1));
    }

    #[test]
    fn account_change_invalidates_its_cache_entry_and_in_flight_reads() {
        let logins = LoginCache::default();
        let juliet = account(0);
        let romeo = account(1);
        insert(&logins, &juliet);
        insert(&logins, &romeo);
        let change_count = logins.change_count();
        logins.invalidate(&juliet);
        logins.insert(change_count, FENCE, &juliet, Hash::Sha1, verifier());
        assert!(!take_succeeds(&logins, FENCE, &juliet, Hash::Sha1));
        assert!(take_succeeds(&logins, FENCE, &romeo, Hash::Sha1));
    }

    #[test]
    fn cache_keeps_the_newest_entries_up_to_twice_the_limit() {
        let logins = LoginCache::default();
        (0..3 * CACHED_LOGINS_MIN).for_each(|number| insert(&logins, &account(number)));
        let kept = (0..3 * CACHED_LOGINS_MIN)
            .filter(|number| take_succeeds(&logins, FENCE, &account(*number), Hash::Sha1))
            .count();
        assert_eq!(kept, 2 * CACHED_LOGINS_MIN);
        assert!(!take_succeeds(&logins, FENCE, &account(0), Hash::Sha1));
    }
}
