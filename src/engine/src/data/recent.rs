//! Deduplicates retransmitted stanzas (P2). A stanza is retransmitted when a link breaks before it is acked, when a shard changes leader,
//! and when a client starts a new session and resends the stanzas that were unacked in the old one.
//!
//! The shard's leader holds one table for all accounts of the shard, so an idle account uses no memory:
//!
//! | item | key | checked by |
//! |---|---|---|
//! | messages | the account and one of the message's deduplication keys | the engine, before it stores them |
//! | all other stanzas | the account and the ingress id | the router, before it passes them to the engine |
//! | messages that an earlier leader may have sent to a session | the session and the message store entry | the router, before it sends them |
//!
//! **The deduplication window** covers at least the last [`ROTATION_INTERVAL`], and at most twice that. More than
//! [`KEYS_PER_PERIOD_MAX`] keys in that time (a few hundred messages per second and shard) shorten it. The window does not depend on an
//! account's own traffic.
//!
//! Keys that a new leader loads from the message store are *inherited*: the message was stored, but only the previous leader knew whether
//! it was delivered. The first retransmission of such a message is delivered to the sessions that lack it ([`vesta_xmpp::Flags::AGAIN`]).
//! Unstored messages and requests to clients are deduplicated by the sessions that received them ([`vesta_xmpp::Postmark`]). All other
//! stanzas are known only to the leader that processed them.

use std::hash::{BuildHasher, Hash};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use vesta_xmpp::BareJid;
use vesta_xmpp::hash::{HashMap, RandomState};

use super::log::{LogId, Mark};
use super::time::Timestamp;

/// The interval at which to call [`DedupTable::rotate`]. It equals the default resumption timeout, after which a client resends its
/// unacked stanzas.
pub const TURN_EVERY: Duration = Duration::from_secs(300);
/// The maximum number of keys kept since the last rotation (P7), at 17 bytes each. The previous period holds as many again.
pub const YOUNG_MAX: usize = 114_688;

/// The deduplication table of one shard.
#[derive(Debug, Default)]
pub struct Recent {
    hasher: RandomState,
    names: Mutex<Names>,
}

/// A key of the table: a hash that outsiders cannot predict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Name(u64);

/// Maps each key to a message store id, a recorded number, or 0. The value may have [`INHERITED`] set.
#[derive(Debug, Default)]
struct Names {
    young: HashMap<u64, u64>,
    old: HashMap<u64, u64>,
}

/// The bit that marks a value as inherited. The milliseconds in an id will not reach it for more than a hundred years.
const INHERITED: u64 = 1 << 63;

impl Names {
    fn get(&self, Name(name): Name) -> Option<u64> {
        self.young.get(&name).or_else(|| self.old.get(&name)).copied()
    }

    fn insert(&mut self, Name(name): Name, entry: u64) {
        if self.young.len() >= YOUNG_MAX {
            self.turn();
        }
        self.young.insert(name, entry);
    }

    fn remove(&mut self, Name(name): Name) {
        self.young.remove(&name);
        self.old.remove(&name);
    }

    fn turn(&mut self) {
        self.old = std::mem::take(&mut self.young);
    }
}

impl Recent {
    fn names(&self) -> MutexGuard<'_, Names> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Hashes a value into a key.
    pub fn name(&self, of: impl Hash) -> Name {
        Name(self.hasher.hash_one(of))
    }

    /// Whether the key is in the deduplication window.
    pub fn contains(&self, name: Name) -> bool {
        self.names().get(name).is_some()
    }

    /// Records the key as seen.
    pub fn insert(&self, name: Name) {
        self.note(name, 0);
    }

    /// Records `number` as the latest seen of a series of items that share one key.
    pub fn note(&self, name: Name, number: u64) {
        self.names().insert(name, number);
    }

    /// The number last recorded for the key.
    pub fn newest(&self, name: Name) -> Option<u64> {
        self.names().get(name)
    }

    /// Rotates the window: drops the keys recorded before the previous call.
    pub fn turn(&self) {
        self.names().turn();
    }

    /// A view of the table for the messages of one account.
    pub(crate) fn messages<'a>(&'a self, account: &'a BareJid) -> Messages<'a> {
        Messages { recent: self, account }
    }
}

/// The deduplication keys of a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Marks {
    /// The key derived from the ingress id.
    pub(crate) ingress: Option<Mark>,
    /// The key derived from the sender's origin id.
    pub(crate) origin: Option<Mark>,
}

/// A view of the deduplication table for the messages of one account.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Messages<'a> {
    recent: &'a Recent,
    account: &'a BareJid,
}

impl Messages<'_> {
    fn names_of(self, marks: Marks) -> impl Iterator<Item = Name> {
        let marks = [marks.ingress, marks.origin].into_iter().flatten();
        marks.map(move |mark| self.recent.name((self.account, mark)))
    }

    /// Whether all of these entries are within the window.
    pub(crate) fn remembers_all(self, logged: &[(LogId, Option<Mark>, Option<Mark>)], since: Timestamp) -> bool {
        logged.iter().all(|(id, ..)| *id >= LogId::first_of(since))
    }

    /// Adds the keys that a new leader has loaded from the message store. Keys already in the table are newer and stay unchanged.
    pub(crate) fn inherit(self, logged: &[(LogId, Option<Mark>, Option<Mark>)], since: Timestamp) {
        for (id, ingress, origin) in logged.iter().filter(|(id, ..)| *id >= LogId::first_of(since)) {
            for name in self.names_of(Marks { ingress: *ingress, origin: *origin }) {
                let mut names = self.recent.names();
                if names.get(name).is_none() {
                    names.insert(name, id.0 | INHERITED);
                }
            }
        }
    }

    /// The id of an earlier message with one of these keys, if there is one. The id is 0 if that message was not stored.
    pub(crate) fn find(self, marks: Marks) -> Option<LogId> {
        self.names_of(marks).find_map(|name| self.recent.names().get(name)).map(|entry| LogId(entry & !INHERITED))
    }

    /// Returns whether the message is inherited, and clears that flag. The caller becomes responsible for delivery.
    pub(crate) fn claim(self, marks: Marks) -> bool {
        let mut is_inherited = false;
        for name in self.names_of(marks) {
            let mut names = self.recent.names();
            if let Some(entry) = names.get(name).filter(|entry| entry & INHERITED != 0) {
                names.insert(name, entry & !INHERITED);
                is_inherited = true;
            }
        }
        is_inherited
    }

    /// Records a message as seen. A message without keys cannot be deduplicated.
    pub(crate) fn insert(self, id: LogId, marks: Marks) {
        self.names_of(marks).for_each(|name| self.recent.names().insert(name, id.0));
    }

    /// Removes the keys of a message that was rejected or could not be stored.
    pub(crate) fn forget(self, id: LogId, marks: Marks) {
        for name in self.names_of(marks) {
            let mut names = self.recent.names();
            if names.get(name).is_some_and(|entry| entry & !INHERITED == id.0) {
                names.remove(name);
            }
        }
    }
}

/// The start of the deduplication window, assuming that the clock has always been correct.
pub fn before_a_turn(now: Timestamp) -> Timestamp {
    Timestamp(now.0.saturating_sub(TURN_EVERY.as_millis() as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp(1_000_000);

    fn marks(ingress: u128, origin: u128) -> Marks {
        let mark = |number| (number != 0).then_some(Mark(number));
        Marks { ingress: mark(ingress), origin: mark(origin) }
    }

    fn jid(jid: &str) -> BareJid {
        BareJid::parse(jid).expect("a JID")
    }

    #[test]
    fn message_is_found_by_either_deduplication_key_within_its_account() {
        let (recent, juliet, nurse) = (Recent::default(), jid("juliet@example.com"), jid("nurse@example.com"));
        let messages = recent.messages(&juliet);
        messages.insert(LogId(7), marks(1, 2));
        messages.insert(LogId(0), marks(0, 3));
        assert_eq!(messages.find(marks(1, 9)), Some(LogId(7)));
        assert_eq!(messages.find(marks(9, 2)), Some(LogId(7)));
        assert_eq!(messages.find(marks(0, 3)), Some(LogId(0)));
        assert_eq!(messages.find(marks(9, 8)), None);
        assert_eq!(messages.find(marks(0, 0)), None);
        assert_eq!(recent.messages(&nurse).find(marks(1, 2)), None);
        messages.forget(LogId(8), marks(1, 2));
        assert_eq!(messages.find(marks(1, 2)), Some(LogId(7)), "forgetting another id keeps the key");
        messages.forget(LogId(7), marks(1, 2));
        assert_eq!(messages.find(marks(1, 2)), None);
    }

    #[test]
    fn deduplication_keys_from_the_previous_leader_are_claimed_once() {
        let (recent, juliet) = (Recent::default(), jid("juliet@example.com"));
        let messages = recent.messages(&juliet);
        let (young, old) = (LogId::first_of(NOW), LogId::first_of(Timestamp(1)));
        messages.insert(young, marks(8, 0));
        let logged = [(young, Some(Mark(8)), None), (young, Some(Mark(7)), Some(Mark(6))), (old, Some(Mark(5)), None)];
        messages.inherit(&logged, before_a_turn(NOW));
        assert!(!messages.claim(marks(8, 0)), "a key that this leader recorded is not inherited");
        assert!(messages.claim(marks(7, 6)) && !messages.claim(marks(7, 6)));
        assert_eq!(messages.find(marks(7, 0)), Some(young));
        assert_eq!(messages.find(marks(5, 0)), None, "too long ago");
    }

    /// P2: a busy account has the same window as an idle one, and a long-idle account uses no memory.
    #[test]
    fn deduplication_window_has_time_and_size_limits_shared_by_all_accounts() {
        let recent = Recent::default();
        let name = |number: usize| recent.name(number);
        recent.insert(name(0));
        recent.turn();
        assert!(recent.contains(name(0)), "a key survives one rotation");
        recent.turn();
        assert!(!recent.contains(name(0)));
        (0..=YOUNG_MAX).for_each(|number| recent.insert(name(number)));
        assert!(recent.contains(name(0)) && recent.contains(name(YOUNG_MAX)));
        (0..=2 * YOUNG_MAX).for_each(|number| recent.insert(name(number)));
        assert!(!recent.contains(name(0)));
        recent.turn();
        recent.turn();
        assert_eq!(recent.names().old.capacity(), 0);
    }
}
