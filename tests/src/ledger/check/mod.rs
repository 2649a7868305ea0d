//! Checks a history against the invariants that must hold despite any failure (`C1`–`C10`, as far as clients can
//! observe them). Each guarantee has its own file:
//!
//! | file | guarantee |
//! |---|---|
//! | `durable` | an acked message is stored and delivered |
//! | `once` | a message is stored once and delivered once |
//! | `ordered` | messages from one account to another stay in order |
//! | `presence` | a session survives a lost connection without its contacts noticing |
//! | `integrity` | nothing is altered or invented; archives are consistent |
//!
//! The rules cover only what is *guaranteed*. An unacked message may be present or absent, but at most once and
//! unaltered. A message that was bounced with an error is the sender's responsibility again. In a new session the
//! server may redeliver a message whose delivery it cannot confirm, but never within one session.

mod durable;
mod integrity;
mod once;
mod ordered;
mod presence;

use std::collections::{BTreeSet, HashSet};

use super::history::{AccountHistory, Event, History};
use super::test_message::TestMessage;

/// A guarantee that a history is checked against.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Rule {
    /// Rule C1: an acked message is in the archives of its sender and its recipient.
    NothingLost,
    /// Rule C1: an acked message eventually reaches its recipient. If the recipient's session was lost in the meantime,
    /// its archive has the message instead.
    AllDelivered,
    /// Rule C2: no message is in an archive twice, or is delivered twice in one session.
    NoDuplicates,
    /// Rule C3: messages from one account to another are delivered and archived in the order of sending.
    InOrder,
    /// Rule C4: no user appears unavailable while their session continues.
    PresenceKept,
    /// Rule C8: no message is altered, and none appears that was not sent.
    NothingAltered,
    /// Rule C9: no id occurs twice in an archive, and paging forwards and backwards returns the same messages.
    ArchivesConsistent,
    /// Rule C10: the server acks no message that was not sent.
    AcksValid,
}

impl Rule {
    /// Every rule.
    pub const ALL: [Rule; 8] = [
        Rule::NothingLost,
        Rule::AllDelivered,
        Rule::NoDuplicates,
        Rule::InOrder,
        Rule::PresenceKept,
        Rule::NothingAltered,
        Rule::ArchivesConsistent,
        Rule::AcksValid,
    ];

    /// Describes each violation of this rule in the history.
    fn violations(self, index: &HistoryIndex<'_>) -> Vec<String> {
        match self {
            Rule::NothingLost => durable::lost_messages(index),
            Rule::AllDelivered => durable::undelivered_messages(index),
            Rule::AcksValid => durable::invalid_acks(index),
            Rule::NoDuplicates => once::duplicate_messages(index),
            Rule::InOrder => ordered::reordered_messages(index),
            Rule::PresenceKept => presence::spurious_unavailable_presence(index),
            Rule::NothingAltered => integrity::altered_messages(index),
            Rule::ArchivesConsistent => integrity::inconsistent_archives(index),
        }
    }
}

/// One violation of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The rule that was violated.
    pub rule: Rule,
    /// A description of the violation.
    pub description: String,
}

/// Checks a history against every rule, and returns the violations.
pub fn find_violations(history: &History) -> Vec<Violation> {
    let index = HistoryIndex::new(history);
    let violations_of =
        |rule: Rule| rule.violations(&index).into_iter().map(move |description| Violation { rule, description });
    Rule::ALL.into_iter().flat_map(violations_of).collect()
}

/// Whether the deployment under test archives messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArchiveMode {
    /// All messages are archived.
    Enabled,
    /// There are no archives, so a message exists only in transit.
    None,
}

/// Like [`find_violations`], but also for deployments without archives.
pub fn find_violations_with(archives: ArchiveMode, history: &History) -> Vec<Violation> {
    let mut violations = find_violations(history);
    violations.retain(|it| archives == ArchiveMode::Enabled || it.rule != Rule::NothingLost);
    violations
}

/// The history of a test run, with the client events (sends, acks and so on) of all accounts aggregated.
struct HistoryIndex<'a> {
    history: &'a History,
    sent_messages: BTreeSet<TestMessage>,
    acked_messages: BTreeSet<TestMessage>,
    bounced_messages: BTreeSet<TestMessage>,
    received_messages: BTreeSet<TestMessage>,
}

impl<'a> HistoryIndex<'a> {
    fn new(history: &'a History) -> Self {
        let collect_messages = |select: fn(&Event) -> Option<TestMessage>| {
            history.0.values().flat_map(|account| &account.events).filter_map(select).collect()
        };
        Self {
            history,
            sent_messages: collect_messages(|event| if let Event::Sent(it) = event { Some(*it) } else { None }),
            acked_messages: collect_messages(|event| if let Event::Acked(it) = event { Some(*it) } else { None }),
            bounced_messages: collect_messages(|event| if let Event::Bounced(it) = event { Some(*it) } else { None }),
            received_messages: collect_messages(Event::received),
        }
    }

    /// Every account with its number.
    fn accounts(&self) -> impl Iterator<Item = (u32, &'a AccountHistory)> {
        self.history.0.iter().map(|(number, account)| (*number, account))
    }

    /// Whether a message was sent, with `owner` as its sender or recipient.
    fn is_sent_by_or_to(&self, test_message: &TestMessage, owner: u32) -> bool {
        self.sent_messages.contains(test_message) && (test_message.from == owner || test_message.to == owner)
    }

    /// The messages in an account's archive that belong there, in archive order.
    fn archived_messages(&self, owner: u32, account: &'a AccountHistory) -> impl Iterator<Item = TestMessage> {
        account
            .archive
            .iter()
            .filter_map(|row| row.test_message.as_ref().ok().copied())
            .filter(move |it| self.is_sent_by_or_to(it, owner))
    }

    /// Whether the account lost a session, and with it the stream management counters.
    fn has_lost_session(&self, account: u32) -> bool {
        self.history.0.get(&account).is_some_and(|account| account.events.contains(&Event::NewSession))
    }
}

/// The totals of messages, disconnections and sessions in a test run's history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Messages sent.
    pub sent_count: usize,
    /// Messages acked by the server.
    pub acked_count: usize,
    /// Messages that came back as errors.
    pub bounced_count: usize,
    /// Messages sent again in a new session.
    pub resent_count: usize,
    /// Messages received.
    pub received_count: usize,
    /// Messages redelivered in a later session. This is allowed, but should be rare.
    pub redelivered_count: usize,
    /// Connections lost.
    pub disconnections: usize,
    /// Sessions that were resumed.
    pub resumptions: usize,
    /// Sessions that could not be resumed and were replaced.
    pub new_sessions: usize,
    /// Rows in all archives.
    pub archived_count: usize,
}

/// Counts the events in a history.
pub fn summarize(history: &History) -> Summary {
    let mut summary = Summary::default();
    for account in history.0.values() {
        let mut seen = HashSet::new();
        for event in &account.events {
            match event {
                Event::Sent(_) => summary.sent_count += 1,
                Event::Acked(_) => summary.acked_count += 1,
                Event::Bounced(_) => summary.bounced_count += 1,
                Event::Resent(_) => summary.resent_count += 1,
                Event::Received(test_message) => {
                    summary.received_count += 1;
                    summary.redelivered_count += usize::from(!seen.insert(*test_message));
                }
                Event::Disconnected => summary.disconnections += 1,
                Event::Resumed => summary.resumptions += 1,
                Event::NewSession => summary.new_sessions += 1,
                Event::Altered(_) | Event::Unavailable(_) | Event::InvalidAck => {}
            }
        }
        summary.archived_count += account.archive.len();
    }
    summary
}

#[cfg(test)]
mod tests {
    use super::super::history::ArchivedMessage;
    use super::*;

    pub fn test_message(sequence: u32) -> TestMessage {
        TestMessage { from: 1, to: 2, sequence }
    }

    pub fn archived_message(id: u32, sequence: u32) -> ArchivedMessage {
        ArchivedMessage { id: format!("{id:x}"), test_message: Ok(test_message(sequence)) }
    }

    fn account_history(events: Vec<Event>, archive: Vec<ArchivedMessage>) -> AccountHistory {
        let archive_ids_newest_first = Some(archive.iter().rev().map(|row| row.id.clone()).collect());
        AccountHistory { events, archive, archive_ids_newest_first }
    }

    /// A valid history in which account 1 sends three messages to account 2.
    fn valid_history() -> History {
        use Event::{Acked, Received, Sent};
        let one = (1..=3).flat_map(|n| [Sent(test_message(n)), Acked(test_message(n))]).collect();
        let two = (1..=3).map(|n| Received(test_message(n))).collect();
        let archive = || vec![archived_message(9, 1), archived_message(10, 2), archived_message(0x100, 3)];
        History([(1, account_history(one, archive())), (2, account_history(two, archive()))].into())
    }

    /// The rules that a valid history violates after `mutate` has modified it.
    pub fn violated_rules(mutate: impl FnOnce(&mut AccountHistory, &mut AccountHistory)) -> Vec<Rule> {
        let mut history = valid_history();
        let mut two = history.0.remove(&2).expect("the item exists");
        mutate(history.0.get_mut(&1).expect("the item exists"), &mut two);
        history.0.insert(2, two);
        find_violations(&history).into_iter().map(|violation| violation.rule).collect()
    }

    pub fn set_archive(account: &mut AccountHistory, archive: Vec<ArchivedMessage>) {
        *account = self::account_history(account.events.clone(), archive);
    }

    #[test]
    fn valid_history_violates_no_rule() {
        assert_eq!(find_violations(&valid_history()), []);
        let summary = summarize(&valid_history());
        assert_eq!(
            (summary.sent_count, summary.acked_count, summary.received_count, summary.archived_count),
            (3, 3, 3, 6)
        );
    }

    #[test]
    fn summary_counts_redelivery_in_a_later_session() {
        let mut history = valid_history();
        let two = history.0.get_mut(&2).expect("the item exists");
        two.events.extend([Event::Disconnected, Event::NewSession, Event::Received(test_message(3))]);
        let summary = summarize(&history);
        assert_eq!((summary.redelivered_count, summary.new_sessions, summary.disconnections), (1, 1, 1));
    }
}
