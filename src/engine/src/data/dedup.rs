//! Deduplicates retransmitted stanzas (P2). A stanza is retransmitted when a link breaks before it is acked, when a
//! shard changes leader, and when a client starts a new session and resends the stanzas that were unacked in the old
//! one.
//!
//! The shard's leader holds one table for all accounts of the shard, so an idle account uses no memory:
//!
//! | item | key | checked by |
//! |---|---|---|
//! | messages | the account and one of the message's deduplication keys | the engine, before it stores them |
//! | all other stanzas | the account and the ingress id | the router, before it passes them to the engine |
//! | an earlier leader's messages to a session | the session and the store entry | the router, before it sends them |
//!
//! **The deduplication window** covers at least the last [`ROTATION_INTERVAL`], and at most twice that. More than
//! [`KEYS_PER_ROTATION_MAX`] keys in that time (a few hundred messages per second and shard) shorten it. The window
//! does not depend on an account's own traffic.
//!
//! Keys that a new leader loads from the message store are *inherited*: the message was stored, but only the previous
//! leader knew whether it was delivered. The first retransmission of such a message is delivered to the sessions that
//! lack it ([`vesta_xmpp::Flags::MAYBE_DELIVERED`]). Unstored messages and requests to clients are deduplicated by the
//! sessions that received them ([`vesta_xmpp::DedupKey`]). All other stanzas are known only to the leader that
//! processed them.

use std::hash::{BuildHasher, Hash};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use vesta_xmpp::BareJid;
use vesta_xmpp::hash::{HashMap, RandomState};

use super::message_store::{DedupHash, StoredId};
use super::time::Timestamp;

/// The interval at which to call [`DedupTable::rotate`]. It equals the default resumption timeout, after which a client
/// resends its unacked stanzas.
pub const ROTATION_INTERVAL: Duration = Duration::from_secs(300);
/// The maximum number of keys kept since the last rotation (P7), at 17 bytes each. The previous period holds as many
/// again.
pub const KEYS_PER_ROTATION_MAX: usize = 114_688;

/// The deduplication table of one shard.
#[derive(Debug, Default)]
pub struct DedupTable {
    hasher: RandomState,
    keys: Mutex<KeyWindow>,
}

/// A key of the deduplication table: a keyed hash that clients cannot predict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyHash(u64);

/// Maps each deduplication key to a stored message's id, a number from `record_latest_number`, or 0. The value may have
/// [`FROM_PREVIOUS_LEADER_BIT`] set.
#[derive(Debug, Default)]
struct KeyWindow {
    /// The keys recorded since the last rotation.
    current: HashMap<u64, u64>,
    /// The keys of the period before the last rotation.
    previous: HashMap<u64, u64>,
}

/// The bit that marks a message id as loaded from a previous leader's writes. The timestamp in an id will not reach
/// this bit for more than a hundred years.
const FROM_PREVIOUS_LEADER_BIT: u64 = 1 << 63;

/// The value of a key that is only recorded as seen.
const NO_NUMBER: u64 = 0;

/// Whether a value of the `KeyWindow` was loaded from a previous leader's writes.
fn is_from_previous_leader(entry: u64) -> bool {
    entry & FROM_PREVIOUS_LEADER_BIT != 0
}

/// The message id in a value of the `KeyWindow`.
fn message_id_of(entry: u64) -> StoredId {
    StoredId(entry & !FROM_PREVIOUS_LEADER_BIT)
}

impl KeyWindow {
    fn get(&self, KeyHash(key): KeyHash) -> Option<u64> {
        self.current.get(&key).or_else(|| self.previous.get(&key)).copied()
    }

    fn insert(&mut self, KeyHash(key): KeyHash, entry: u64) {
        if self.current.len() >= KEYS_PER_ROTATION_MAX {
            self.rotate();
        }
        self.current.insert(key, entry);
    }

    fn remove(&mut self, KeyHash(key): KeyHash) {
        self.current.remove(&key);
        self.previous.remove(&key);
    }

    fn rotate(&mut self) {
        self.previous = std::mem::take(&mut self.current);
    }
}

impl DedupTable {
    fn keys(&self) -> MutexGuard<'_, KeyWindow> {
        self.keys.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Hashes a value into a key.
    pub fn hash_key(&self, value: impl Hash) -> KeyHash {
        KeyHash(self.hasher.hash_one(value))
    }

    /// Whether the key is in the deduplication window.
    pub fn contains(&self, key: KeyHash) -> bool {
        self.keys().get(key).is_some()
    }

    /// Records the key as seen.
    pub fn insert(&self, key: KeyHash) {
        self.record_latest_number(key, NO_NUMBER);
    }

    /// Records `number` as the latest value seen for the key, such as a session's newest sequence number.
    pub fn record_latest_number(&self, key: KeyHash, number: u64) {
        self.keys().insert(key, number);
    }

    /// The number last recorded for the key.
    pub fn latest_number(&self, key: KeyHash) -> Option<u64> {
        self.keys().get(key)
    }

    /// Rotates the window: drops the keys recorded before the previous call.
    pub fn rotate(&self) {
        self.keys().rotate();
    }

    /// A view of the table for the messages of one account.
    pub(crate) fn for_account<'a>(&'a self, account: &'a BareJid) -> AccountDedup<'a> {
        AccountDedup { table: self, account }
    }
}

/// The deduplication keys of a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DedupHashes {
    /// The key that the server gives all copies of a message. It derives from the ingress id or, for a room's private
    /// message, from the recipient's account and the origin id.
    pub(crate) server_key: Option<DedupHash>,
    /// The key derived from the sender's origin id.
    pub(crate) origin_id_hash: Option<DedupHash>,
}

/// A view of the deduplication table for the messages of one account.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AccountDedup<'a> {
    table: &'a DedupTable,
    account: &'a BareJid,
}

impl AccountDedup<'_> {
    /// The table's keys for a message of this account: one for each deduplication key that the message has.
    fn key_hashes(self, hashes: DedupHashes) -> impl Iterator<Item = KeyHash> {
        let hashes = [hashes.server_key, hashes.origin_id_hash].into_iter().flatten();
        hashes.map(move |hash| self.table.hash_key((self.account, hash)))
    }

    /// Whether all of these stored messages are in the deduplication window, which starts at `since`. Each tuple has a
    /// message's id, its server key and its origin id's hash.
    pub(crate) fn all_in_window(
        self,
        stored: &[(StoredId, Option<DedupHash>, Option<DedupHash>)],
        since: Timestamp,
    ) -> bool {
        stored.iter().all(|(id, ..)| *id >= StoredId::first_at_or_after(since))
    }

    /// Adds the keys that a new leader has loaded from the message store. Keys already in the table are newer and stay
    /// unchanged.
    pub(crate) fn insert_from_previous_leader(
        self,
        stored: &[(StoredId, Option<DedupHash>, Option<DedupHash>)],
        since: Timestamp,
    ) {
        let first_id_in_window = StoredId::first_at_or_after(since);
        for &(id, server_key, origin_id_hash) in stored {
            if id < first_id_in_window {
                continue;
            }
            for key in self.key_hashes(DedupHashes { server_key, origin_id_hash }) {
                let mut keys = self.table.keys();
                if keys.get(key).is_none() {
                    keys.insert(key, id.0 | FROM_PREVIOUS_LEADER_BIT);
                }
            }
        }
    }

    /// The id of an earlier message with one of these keys, if there is one. The id is 0 if that message was not
    /// stored.
    pub(crate) fn find(self, hashes: DedupHashes) -> Option<StoredId> {
        self.key_hashes(hashes).find_map(|key| self.table.keys().get(key)).map(message_id_of)
    }

    /// Returns whether the message's keys were loaded from an earlier leader's writes, and clears that flag. The caller
    /// then becomes responsible for delivering the message.
    pub(crate) fn claim_from_previous_leader(self, hashes: DedupHashes) -> bool {
        let mut is_inherited = false;
        for key in self.key_hashes(hashes) {
            let mut keys = self.table.keys();
            if let Some(entry) = keys.get(key)
                && is_from_previous_leader(entry)
            {
                keys.insert(key, entry & !FROM_PREVIOUS_LEADER_BIT);
                is_inherited = true;
            }
        }
        is_inherited
    }

    /// Records a message as seen. A message without keys cannot be deduplicated.
    pub(crate) fn insert(self, id: StoredId, hashes: DedupHashes) {
        for key in self.key_hashes(hashes) {
            self.table.keys().insert(key, id.0);
        }
    }

    /// Removes the keys of a message that was rejected or could not be stored.
    pub(crate) fn forget(self, id: StoredId, hashes: DedupHashes) {
        for key in self.key_hashes(hashes) {
            let mut keys = self.table.keys();
            let belongs_to_message = keys.get(key).map(message_id_of) == Some(id);
            if belongs_to_message {
                keys.remove(key);
            }
        }
    }
}

/// The start of the deduplication window by this node's clock: one `ROTATION_INTERVAL` before `now`. It is wrong if the
/// clock has jumped meanwhile.
pub fn window_start(now: Timestamp) -> Timestamp {
    Timestamp(now.0.saturating_sub(ROTATION_INTERVAL.as_millis() as u64))
}

/// The former name of [`ROTATION_INTERVAL`].
#[deprecated(note = "renamed to `ROTATION_INTERVAL`")]
pub const TURN_EVERY: Duration = ROTATION_INTERVAL;

/// The former name of [`KEYS_PER_ROTATION_MAX`].
#[deprecated(note = "renamed to `KEYS_PER_ROTATION_MAX`")]
pub const YOUNG_MAX: usize = KEYS_PER_ROTATION_MAX;

/// The former name of [`DedupTable`].
#[deprecated(note = "renamed to `DedupTable`")]
pub type Recent = DedupTable;

/// The former name of [`KeyHash`].
#[deprecated(note = "renamed to `KeyHash`")]
pub use KeyHash as Name;

/// The former name of [`window_start`].
#[deprecated(note = "renamed to `window_start`")]
pub use window_start as before_a_turn;

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp(1_000_000);

    fn hashes(ingress: u128, origin: u128) -> DedupHashes {
        let hash = |number| (number != 0).then_some(DedupHash(number));
        DedupHashes { server_key: hash(ingress), origin_id_hash: hash(origin) }
    }

    fn jid(jid: &str) -> BareJid {
        BareJid::parse(jid).expect("a JID")
    }

    #[test]
    fn message_is_found_by_either_deduplication_key_within_its_account() {
        let table = DedupTable::default();
        let juliet = jid("juliet@example.com");
        let nurse = jid("nurse@example.com");
        let messages = table.for_account(&juliet);
        messages.insert(StoredId(7), hashes(1, 2));
        messages.insert(StoredId(0), hashes(0, 3));
        assert_eq!(messages.find(hashes(1, 9)), Some(StoredId(7)));
        assert_eq!(messages.find(hashes(9, 2)), Some(StoredId(7)));
        assert_eq!(messages.find(hashes(0, 3)), Some(StoredId(0)));
        assert_eq!(messages.find(hashes(9, 8)), None);
        assert_eq!(messages.find(hashes(0, 0)), None);
        assert_eq!(table.for_account(&nurse).find(hashes(1, 2)), None);
        messages.forget(StoredId(8), hashes(1, 2));
        assert_eq!(messages.find(hashes(1, 2)), Some(StoredId(7)), "forgetting another id keeps the key");
        messages.forget(StoredId(7), hashes(1, 2));
        assert_eq!(messages.find(hashes(1, 2)), None);
    }

    #[test]
    fn deduplication_keys_from_the_previous_leader_are_claimed_once() {
        let table = DedupTable::default();
        let juliet = jid("juliet@example.com");
        let messages = table.for_account(&juliet);
        let new_id = StoredId::first_at_or_after(NOW);
        let old_id = StoredId::first_at_or_after(Timestamp(1));
        messages.insert(new_id, hashes(8, 0));
        let stored = [
            (new_id, Some(DedupHash(8)), None),
            (new_id, Some(DedupHash(7)), Some(DedupHash(6))),
            (old_id, Some(DedupHash(5)), None),
        ];
        messages.insert_from_previous_leader(&stored, window_start(NOW));
        assert!(!messages.claim_from_previous_leader(hashes(8, 0)), "a key that this leader recorded is not inherited");
        assert!(
            messages.claim_from_previous_leader(hashes(7, 6)) && !messages.claim_from_previous_leader(hashes(7, 6))
        );
        assert_eq!(messages.find(hashes(7, 0)), Some(new_id));
        assert_eq!(messages.find(hashes(5, 0)), None, "too long ago");
    }

    /// A busy account has the same deduplication window as an idle one (P2), and a long-idle account uses no memory.
    #[test]
    fn deduplication_window_has_time_and_size_limits_shared_by_all_accounts() {
        let table = DedupTable::default();
        let key = |number: usize| table.hash_key(number);
        table.insert(key(0));
        table.rotate();
        assert!(table.contains(key(0)), "a key survives one rotation");
        table.rotate();
        assert!(!table.contains(key(0)));
        (0..=KEYS_PER_ROTATION_MAX).for_each(|number| table.insert(key(number)));
        assert!(table.contains(key(0)) && table.contains(key(KEYS_PER_ROTATION_MAX)));
        (0..=2 * KEYS_PER_ROTATION_MAX).for_each(|number| table.insert(key(number)));
        assert!(!table.contains(key(0)));
        table.rotate();
        table.rotate();
        assert_eq!(table.keys().previous.capacity(), 0);
    }
}
