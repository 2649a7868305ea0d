//! Checks that no message is altered or invented, and that archives are intact.

use super::HistoryIndex;
use crate::ledger::history::Event;

/// Rule C8: archived or delivered messages that were altered, or never sent to or by that account.
pub(super) fn altered_messages(index: &HistoryIndex<'_>) -> Vec<String> {
    let mut altered = Vec::new();
    for (owner, account) in index.accounts() {
        altered.extend(account.archive.iter().filter_map(|row| match &row.test_message {
            Ok(test_message) if index.is_sent_by_or_to(test_message, owner) => None,
            Ok(test_message) => Some(format!("{test_message:?} in the archive of {owner} was never sent there")),
            Err(text) => Some(format!("{text:?} in the archive of {owner} is not an intact test message")),
        }));
        altered.extend(account.events.iter().filter_map(|event| match event {
            Event::Received(test_message)
                if !index.sent_messages.contains(test_message) || test_message.to != owner =>
            {
                Some(format!("{test_message:?} was delivered to {owner} but never sent there"))
            }
            Event::Altered(text) => {
                Some(format!("{text:?} was delivered to {owner} but is not an intact test message"))
            }
            _ => None,
        }));
    }
    altered
}

/// Finds archives in which an id occurs twice, or whose rows differ between paging forwards and backwards (rule C9).
pub(super) fn inconsistent_archives(index: &HistoryIndex<'_>) -> Vec<String> {
    let mut violations = Vec::new();
    for (owner, account) in index.accounts() {
        let forwards: Vec<_> = account.archive.iter().map(|row| &row.id).collect();
        let mut seen = std::collections::HashSet::new();
        let repeated = forwards.iter().filter(|id| !seen.insert(**id));
        violations.extend(repeated.map(|id| format!("the id {id} occurs twice in the archive of {owner}")));
        let backwards = account.archive_ids_newest_first.as_ref().map(|ids| ids.iter().rev().collect::<Vec<_>>());
        if let Some(backwards) = backwards.filter(|backwards| *backwards != forwards) {
            violations.push(format!(
                "{} rows in the archive of {owner}, backwards {}",
                forwards.len(),
                backwards.len()
            ));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::super::tests::{archived_message, set_archive, test_message, violated_rules};
    use super::*;
    use crate::ledger::check::Rule;
    use crate::ledger::history::{AccountHistory, ArchivedMessage};

    #[test]
    fn altered_or_never_sent_messages_are_detected() {
        let altered = ArchivedMessage { id: "101".into(), test_message: Err("ledger".into()) };
        let found = |rules: Vec<Rule>| rules.contains(&Rule::NothingAltered);
        assert!(found(violated_rules(|_, two| two.archive.push(altered))));
        assert!(found(violated_rules(|_, two| two.archive.push(archived_message(0x101, 4)))));
        assert!(found(violated_rules(|_, two| two.events.push(Event::Altered("ledger".into())))));
        assert!(found(violated_rules(|_, two| two.events.push(Event::Received(test_message(4))))));
        // A message is delivered to the wrong account.
        assert!(found(violated_rules(|one, _| one.events.push(Event::Received(test_message(3))))));
    }

    #[test]
    fn repeated_id_or_paging_mismatch_makes_an_archive_inconsistent() {
        let same = violated_rules(|_, two| {
            set_archive(two, vec![archived_message(9, 1), archived_message(10, 2), archived_message(10, 3)])
        });
        assert_eq!(same, [Rule::ArchivesConsistent]);
        let one_less = |two: &mut AccountHistory| drop(two.archive_ids_newest_first.as_mut().and_then(Vec::pop));
        assert_eq!(violated_rules(|_, two| one_less(two)), [Rule::ArchivesConsistent]);
        assert_eq!(violated_rules(|_, two| two.archive_ids_newest_first = None), []);
    }
}
