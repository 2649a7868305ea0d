//! Checks that the messages from one account to another stay in order.

use std::collections::{HashMap, HashSet};

use super::HistoryIndex;
use crate::ledger::history::Event;
use crate::ledger::test_message::TestMessage;

/// Rule C3: messages that were archived or delivered out of order. Only the first copy of a duplicate is checked.
pub(super) fn reordered_messages(index: &HistoryIndex<'_>) -> Vec<String> {
    let mut violations = Vec::new();
    for (owner, account) in index.accounts() {
        for (test_message, newest) in find_out_of_order(index.archived_messages(owner, account)) {
            violations.push(format!("{test_message:?} follows {newest} in the archive of {owner}"));
        }
        for (test_message, newest) in find_out_of_order(account.events.iter().filter_map(Event::received)) {
            violations.push(format!("{test_message:?} was delivered after {newest}"));
        }
    }
    violations
}

/// The messages that follow a newer message of the same conversation, each with the newer message's sequence number.
fn find_out_of_order(test_messages: impl Iterator<Item = TestMessage>) -> Vec<(TestMessage, u32)> {
    let mut seen = HashSet::new();
    let mut newest = HashMap::<(u32, u32), u32>::new();
    let mut late = Vec::new();
    for test_message in test_messages.filter(|test_message| seen.insert(*test_message)) {
        let newest = newest.entry((test_message.from, test_message.to)).or_default();
        if test_message.sequence < *newest {
            late.push((test_message, *newest));
        }
        *newest = test_message.sequence.max(*newest);
    }
    late
}

#[cfg(test)]
mod tests {
    use super::super::tests::{archived_message, set_archive, violated_rules};
    use crate::ledger::check::Rule;

    #[test]
    fn reordered_messages_are_a_violation() {
        assert_eq!(violated_rules(|_, two| two.events.swap(0, 2)), [Rule::InOrder, Rule::InOrder]);
        assert_eq!(
            violated_rules(|_, two| set_archive(
                two,
                vec![archived_message(9, 2), archived_message(10, 1), archived_message(0x100, 3)]
            )),
            [Rule::InOrder]
        );
    }
}
