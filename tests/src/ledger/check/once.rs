//! Checks that each sent message is stored once and delivered once.

use std::collections::HashSet;

use super::Books;
use crate::ledger::history::Event;

/// C2: messages that are archived twice, or delivered twice in one session.
pub(super) fn doubled(books: &Books<'_>) -> Vec<String> {
    let mut doubled = Vec::new();
    for (owner, account) in books.accounts() {
        let mut seen = HashSet::new();
        let again = books.archived(owner, account).filter(|line| !seen.insert(*line));
        doubled.extend(again.map(|line| format!("{line:?} is twice in the archive of {owner}")));
        let mut of_session = HashSet::new();
        for event in &account.events {
            match event {
                Event::Received(line) if !of_session.insert(*line) => {
                    doubled.push(format!("{line:?} came twice in one session"));
                }
                Event::NewSession => of_session.clear(),
                _ => {}
            }
        }
    }
    doubled
}

#[cfg(test)]
mod tests {
    use super::super::tests::{broken, line, row};
    use super::*;
    use crate::ledger::check::Rule;
    use crate::ledger::history::Account;

    #[test]
    fn message_archived_twice_is_reported_as_a_duplicate() {
        let twice = |account: &mut Account| account.archive.push(row(0x101, 3));
        assert!(broken(|_, two| twice(two)).contains(&Rule::NothingDoubled));
        assert!(broken(|one, _| twice(one)).contains(&Rule::NothingDoubled));
    }

    #[test]
    fn message_received_twice_is_a_duplicate_only_within_one_session() {
        let again = |between: Vec<Event>| {
            broken(|_, two| {
                two.events.extend(between);
                two.events.push(Event::Received(line(3)));
            })
        };
        assert_eq!(again(vec![]), [Rule::NothingDoubled]);
        assert_eq!(again(vec![Event::Disconnected, Event::Resumed]), [Rule::NothingDoubled]);
        assert_eq!(again(vec![Event::Disconnected, Event::NewSession]), []);
    }
}
