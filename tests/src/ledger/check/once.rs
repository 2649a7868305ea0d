//! Checks that each sent message is stored once and delivered once.

use std::collections::HashSet;

use super::HistoryIndex;
use crate::ledger::history::Event;

/// Rule C2: messages that are archived twice, or delivered twice in one session.
pub(super) fn duplicate_messages(index: &HistoryIndex<'_>) -> Vec<String> {
    let mut violations = Vec::new();
    for (owner, account) in index.accounts() {
        let mut seen = HashSet::new();
        let repeated = index.archived_messages(owner, account).filter(|test_message| !seen.insert(*test_message));
        violations.extend(repeated.map(|test_message| format!("{test_message:?} is twice in the archive of {owner}")));
        let mut seen_in_session = HashSet::new();
        for event in &account.events {
            match event {
                Event::Received(test_message) if !seen_in_session.insert(*test_message) => {
                    violations.push(format!("{test_message:?} was delivered twice in one session"));
                }
                Event::NewSession => seen_in_session.clear(),
                _ => {}
            }
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::super::tests::{archived_message, test_message, violated_rules};
    use super::*;
    use crate::ledger::check::Rule;
    use crate::ledger::history::AccountHistory;

    #[test]
    fn message_archived_twice_is_reported_as_a_duplicate() {
        let twice = |account: &mut AccountHistory| account.archive.push(archived_message(0x101, 3));
        assert!(violated_rules(|_, two| twice(two)).contains(&Rule::NoDuplicates));
        assert!(violated_rules(|one, _| twice(one)).contains(&Rule::NoDuplicates));
    }

    #[test]
    fn message_received_twice_is_a_duplicate_only_within_one_session() {
        let redeliver_after = |between: Vec<Event>| {
            violated_rules(|_, two| {
                two.events.extend(between);
                two.events.push(Event::Received(test_message(3)));
            })
        };
        assert_eq!(redeliver_after(vec![]), [Rule::NoDuplicates]);
        assert_eq!(redeliver_after(vec![Event::Disconnected, Event::Resumed]), [Rule::NoDuplicates]);
        assert_eq!(redeliver_after(vec![Event::Disconnected, Event::NewSession]), []);
    }
}
