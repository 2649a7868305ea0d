//! What has come before (P2). Stanzas come again when a link broke before they were answered, when a shard got another leader, and when a
//! client that begins a new session sends again what was not acknowledged in the old one.
//!
//! One memory for all accounts of a shard, held by its leader, so that an account at rest takes none of it:
//!
//! | what | is known by | who asks |
//! |---|---|---|
//! | messages | their account and one of their marks | the engine, on the way into the log |
//! | all other stanzas | their account and where they came into the cluster | the router, before it hands them to the engine |
//! | what an earlier leader may have sent to a session | the session and the entry of the log | the router, before it sends |
//!
//! **The window**: whatever came within the last [`TURN_EVERY`], and up to twice as long ago. More than [`YOUNG_MAX`] names within that
//! time (some hundred messages per second and shard) shorten it. How much an account sends and receives itself makes no difference.
//!
//! What a new leader has read of the log is *inherited*: it was stored, and whether it was delivered as well only the leader before
//! knew. When such a message comes again, it goes once more to the sessions that have not got it ([`vesta_xmpp::Flags::AGAIN`]), once.
//! Messages that are in no log, and requests to clients, are known to the sessions that have got them ([`vesta_xmpp::Postmark`]);
//! all else only to the leader that saw them.

use std::hash::{BuildHasher, Hash};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use vesta_xmpp::BareJid;
use vesta_xmpp::hash::{HashMap, RandomState};

use super::log::{LogId, Mark};
use super::time::Timestamp;

/// How often [`Recent::turn`] is to be called: as long as a session waits for its client by default, who then sends again what it had not
/// seen acknowledged.
pub const TURN_EVERY: Duration = Duration::from_secs(300);
/// How many names are kept of the time since the last turn (P7), in 17 bytes each; of the time before that as many.
pub const YOUNG_MAX: usize = 114_688;

/// See the module's documentation.
#[derive(Debug, Default)]
pub struct Recent {
    hasher: RandomState,
    names: Mutex<Names>,
}

/// What something is known by: a hash that nobody outside can foresee.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Name(u64);

/// By name: the entry of the log, a number that was noted, or 0. [`INHERITED`] may be set in it.
#[derive(Debug, Default)]
struct Names {
    young: HashMap<u64, u64>,
    old: HashMap<u64, u64>,
}

/// The bit of an entry that says so: milliseconds leave it free for some hundred years.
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

    /// The name of something.
    pub fn name(&self, of: impl Hash) -> Name {
        Name(self.hasher.hash_one(of))
    }

    /// Whether it has come before.
    pub fn contains(&self, name: Name) -> bool {
        self.names().get(name).is_some()
    }

    /// It has come.
    pub fn insert(&self, name: Name) {
        self.note(name, 0);
    }

    /// Of several that have one name, that with this number has come.
    pub fn note(&self, name: Name, number: u64) {
        self.names().insert(name, number);
    }

    /// The number that was noted last.
    pub fn newest(&self, name: Name) -> Option<u64> {
        self.names().get(name)
    }

    /// Forgets what came before the last call.
    pub fn turn(&self) {
        self.names().turn();
    }

    /// The messages of one account.
    pub(crate) fn messages<'a>(&'a self, account: &'a BareJid) -> Messages<'a> {
        Messages { recent: self, account }
    }
}

/// What a message is recognised by.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Marks {
    /// Where it came into the cluster.
    pub(crate) ingress: Option<Mark>,
    /// How its sender calls it.
    pub(crate) origin: Option<Mark>,
}

/// The messages of one account.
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

    /// What a new leader has read of the log. What is known already is newer.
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

    /// Whether a message with one of these marks has come before, and its id; 0 where it is not in the log.
    pub(crate) fn find(self, marks: Marks) -> Option<LogId> {
        self.names_of(marks).find_map(|name| self.recent.names().get(name)).map(|entry| LogId(entry & !INHERITED))
    }

    /// Whether the message is inherited. From now on it is not: whoever asks sees to it.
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

    /// A message has come. Without a mark it could not be recognised.
    pub(crate) fn insert(self, id: LogId, marks: Marks) {
        self.names_of(marks).for_each(|name| self.recent.names().insert(name, id.0));
    }

    /// The message was refused, or its entry did not become one.
    pub(crate) fn forget(self, id: LogId, marks: Marks) {
        for name in self.names_of(marks) {
            let mut names = self.recent.names();
            if names.get(name).is_some_and(|entry| entry & !INHERITED == id.0) {
                names.remove(name);
            }
        }
    }
}

/// Where the window begins if the clock has always been right.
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
    fn a_message_is_recognised_by_either_mark_at_its_account() {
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
        assert_eq!(messages.find(marks(1, 2)), Some(LogId(7)), "that was another one");
        messages.forget(LogId(7), marks(1, 2));
        assert_eq!(messages.find(marks(1, 2)), None);
    }

    #[test]
    fn what_is_inherited_is_claimed_once() {
        let (recent, juliet) = (Recent::default(), jid("juliet@example.com"));
        let messages = recent.messages(&juliet);
        let (young, old) = (LogId::first_of(NOW), LogId::first_of(Timestamp(1)));
        messages.insert(young, marks(8, 0));
        let logged = [(young, Some(Mark(8)), None), (young, Some(Mark(7)), Some(Mark(6))), (old, Some(Mark(5)), None)];
        messages.inherit(&logged, before_a_turn(NOW));
        assert!(!messages.claim(marks(8, 0)), "it came to this leader");
        assert!(messages.claim(marks(7, 6)) && !messages.claim(marks(7, 6)));
        assert_eq!(messages.find(marks(7, 0)), Some(young));
        assert_eq!(messages.find(marks(5, 0)), None, "too long ago");
    }

    /// P2: a busy account does not forget sooner than one at rest, and what was idle for long takes no memory.
    #[test]
    fn the_window_is_a_time_and_a_number_that_all_accounts_share() {
        let recent = Recent::default();
        let name = |number: usize| recent.name(number);
        recent.insert(name(0));
        recent.turn();
        assert!(recent.contains(name(0)), "it came less than a turn ago");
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
