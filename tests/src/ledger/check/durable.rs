//! Checks durability: an acked message is in both archives, and is eventually delivered.

use std::collections::HashSet;

use super::Books;
use crate::ledger::history::Event;
use crate::ledger::line::Line;

/// The messages that the server is responsible for: acked and not bounced.
fn promised<'a>(books: &'a Books<'_>) -> impl Iterator<Item = &'a Line> {
    books.counted.difference(&books.refused)
}

/// C1: acked messages that are missing from an archive.
pub(super) fn lost(books: &Books<'_>) -> Vec<String> {
    let mut lost = Vec::new();
    for (owner, account) in books.accounts() {
        let archived: HashSet<_> = books.archived(owner, account).collect();
        let missing = promised(books).filter(|it| (it.from == owner || it.to == owner) && !archived.contains(it));
        lost.extend(missing.map(|line| format!("{line:?} was counted and is not in the archive of {owner}")));
    }
    lost
}

/// C1: acked messages that never reached the recipient. A recipient that lost a session is exempt, because it finds them in its archive.
pub(super) fn never_delivered(books: &Books<'_>) -> Vec<String> {
    let missing = promised(books).filter(|it| !books.has_lost_session(it.to) && !books.received.contains(it));
    missing.map(|line| format!("{line:?} was counted and never came")).collect()
}

/// C10: acks for messages that were never sent.
pub(super) fn miscounted(books: &Books<'_>) -> Vec<String> {
    let invented = books.counted.difference(&books.sent).map(|line| format!("{line:?} was counted and never sent"));
    let miscounted = books.accounts().filter(|(_, account)| account.events.contains(&Event::Miscounted));
    invented.chain(miscounted.map(|(owner, _)| format!("{owner} was told of more than it had sent"))).collect()
}

#[cfg(test)]
mod tests {
    use super::super::tests::{broken, line, row, set_archive};
    use super::*;
    use crate::ledger::check::Rule;
    use crate::ledger::history::Account;

    #[test]
    fn acked_message_missing_from_an_archive_is_reported_lost() {
        let lost = |account: &mut Account| set_archive(account, vec![row(9, 1), row(10, 2)]);
        assert_eq!(broken(|_, two| lost(two)), [Rule::NothingLost]);
        assert_eq!(broken(|one, _| lost(one)), [Rule::NothingLost]);
    }

    #[test]
    fn acked_message_never_received_is_reported_undelivered() {
        assert_eq!(broken(|_, two| two.events.truncate(2)), [Rule::AllDelivered]);
        let in_the_archive = broken(|_, two| {
            two.events.truncate(2);
            two.events.push(Event::NewSession);
        });
        assert_eq!(in_the_archive, []);
    }

    #[test]
    fn unacked_or_refused_messages_may_be_missing() {
        let missing = |two: &mut Account| {
            two.events.pop();
            set_archive(two, vec![row(9, 1), row(10, 2)]);
        };
        let uncounted = broken(|one, two| {
            missing(two);
            one.events.pop();
        });
        assert_eq!(uncounted, []);
        let refused = broken(|one, two| {
            missing(two);
            one.events.push(Event::Refused(line(3)));
        });
        assert_eq!(refused, []);
    }

    #[test]
    fn ack_for_an_unsent_message_is_a_violation() {
        assert_eq!(broken(|one, _| one.events.push(Event::Miscounted)), [Rule::CountedRight]);
        let invented = broken(|one, _| one.events.push(Event::Counted(line(4))));
        assert!(invented.contains(&Rule::CountedRight));
    }
}
