//! Checks that no message is altered or invented, and that archives are intact.

use super::Books;
use crate::ledger::history::Event;

/// C8: archived or delivered messages that were altered, or never sent to or by that account.
pub(super) fn altered(books: &Books<'_>) -> Vec<String> {
    let mut altered = Vec::new();
    for (owner, account) in books.accounts() {
        altered.extend(account.archive.iter().filter_map(|row| match &row.line {
            Ok(line) if books.belongs(line, owner) => None,
            Ok(line) => Some(format!("{line:?} in the archive of {owner} was never sent there")),
            Err(text) => Some(format!("{text:?} in the archive of {owner} was never written")),
        }));
        altered.extend(account.events.iter().filter_map(|event| match event {
            Event::Received(line) if !books.sent.contains(line) || line.to != owner => {
                Some(format!("{line:?} came to {owner} and was never sent there"))
            }
            Event::Altered(text) => Some(format!("{text:?} came to {owner} and was never written")),
            _ => None,
        }));
    }
    altered
}

/// C9: no id occurs twice, and paging forwards and backwards finds the same rows.
pub(super) fn torn(books: &Books<'_>) -> Vec<String> {
    let mut torn = Vec::new();
    for (owner, account) in books.accounts() {
        let forwards: Vec<_> = account.archive.iter().map(|row| &row.id).collect();
        let mut seen = std::collections::HashSet::new();
        let repeated = forwards.iter().filter(|id| !seen.insert(**id));
        torn.extend(repeated.map(|id| format!("the id {id} occurs twice in the archive of {owner}")));
        let backwards = account.backwards.as_ref().map(|ids| ids.iter().rev().collect::<Vec<_>>());
        if let Some(backwards) = backwards.filter(|backwards| *backwards != forwards) {
            torn.push(format!("{} rows in the archive of {owner}, backwards {}", forwards.len(), backwards.len()));
        }
    }
    torn
}

#[cfg(test)]
mod tests {
    use super::super::tests::{broken, line, row, set_archive};
    use super::*;
    use crate::ledger::check::Rule;
    use crate::ledger::history::{Account, Row};

    #[test]
    fn altered_or_never_sent_messages_are_detected() {
        let altered = Row { id: "101".into(), line: Err("ledger".into()) };
        let found = |rules: Vec<Rule>| rules.contains(&Rule::NothingAltered);
        assert!(found(broken(|_, two| two.archive.push(altered))));
        assert!(found(broken(|_, two| two.archive.push(row(0x101, 4)))));
        assert!(found(broken(|_, two| two.events.push(Event::Altered("ledger".into())))));
        assert!(found(broken(|_, two| two.events.push(Event::Received(line(4))))));
        // A message is delivered to the wrong account.
        assert!(found(broken(|one, _| one.events.push(Event::Received(line(3))))));
    }

    #[test]
    fn an_archive_that_repeats_an_id_or_differs_from_itself_is_not_whole() {
        let same = broken(|_, two| set_archive(two, vec![row(9, 1), row(10, 2), row(10, 3)]));
        assert_eq!(same, [Rule::ArchivesWhole]);
        let one_less = |two: &mut Account| drop(two.backwards.as_mut().and_then(Vec::pop));
        assert_eq!(broken(|_, two| one_less(two)), [Rule::ArchivesWhole]);
        assert_eq!(broken(|_, two| two.backwards = None), []);
    }
}
