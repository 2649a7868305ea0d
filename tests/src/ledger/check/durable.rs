//! Checks durability: an acked message is in both archives, and is eventually delivered.

use std::collections::HashSet;

use super::HistoryIndex;
use crate::ledger::history::Event;
use crate::ledger::test_message::TestMessage;

/// The messages that the server is responsible for: acked and not bounced.
fn accepted_messages<'a>(index: &'a HistoryIndex<'_>) -> impl Iterator<Item = &'a TestMessage> {
    index.acked_messages.difference(&index.bounced_messages)
}

/// Rule C1: acked messages that are missing from an archive.
pub(super) fn lost_messages(index: &HistoryIndex<'_>) -> Vec<String> {
    let mut lost = Vec::new();
    for (owner, account) in index.accounts() {
        let archived: HashSet<_> = index.archived_messages(owner, account).collect();
        let missing =
            accepted_messages(index).filter(|it| (it.from == owner || it.to == owner) && !archived.contains(it));
        lost.extend(
            missing.map(|test_message| format!("{test_message:?} was acked but is not in the archive of {owner}")),
        );
    }
    lost
}

/// Finds acked messages that never reached the recipient (rule C1). A recipient that lost a session is exempt, because
/// it finds them in its archive.
pub(super) fn undelivered_messages(index: &HistoryIndex<'_>) -> Vec<String> {
    let missing =
        accepted_messages(index).filter(|it| !index.has_lost_session(it.to) && !index.received_messages.contains(it));
    missing.map(|test_message| format!("{test_message:?} was acked but never delivered")).collect()
}

/// Rule C10: acks for messages that were never sent.
pub(super) fn invalid_acks(index: &HistoryIndex<'_>) -> Vec<String> {
    let never_sent = index
        .acked_messages
        .difference(&index.sent_messages)
        .map(|test_message| format!("{test_message:?} was acked but never sent"));
    let invalid_acks = index.accounts().filter(|(_, account)| account.events.contains(&Event::InvalidAck));
    never_sent.chain(invalid_acks.map(|(owner, _)| format!("{owner} got acks for more stanzas than it sent"))).collect()
}

#[cfg(test)]
mod tests {
    use super::super::tests::{archived_message, set_archive, test_message, violated_rules};
    use super::*;
    use crate::ledger::check::Rule;
    use crate::ledger::history::AccountHistory;

    #[test]
    fn acked_message_missing_from_an_archive_is_reported_lost() {
        let lost =
            |account: &mut AccountHistory| set_archive(account, vec![archived_message(9, 1), archived_message(10, 2)]);
        assert_eq!(violated_rules(|_, two| lost(two)), [Rule::NothingLost]);
        assert_eq!(violated_rules(|one, _| lost(one)), [Rule::NothingLost]);
    }

    #[test]
    fn acked_message_never_received_is_reported_undelivered() {
        assert_eq!(violated_rules(|_, two| two.events.truncate(2)), [Rule::AllDelivered]);
        let in_the_archive = violated_rules(|_, two| {
            two.events.truncate(2);
            two.events.push(Event::NewSession);
        });
        assert_eq!(in_the_archive, []);
    }

    #[test]
    fn unacked_or_refused_messages_may_be_missing() {
        let missing = |two: &mut AccountHistory| {
            two.events.pop();
            set_archive(two, vec![archived_message(9, 1), archived_message(10, 2)]);
        };
        let unacked = violated_rules(|one, two| {
            missing(two);
            one.events.pop();
        });
        assert_eq!(unacked, []);
        let refused = violated_rules(|one, two| {
            missing(two);
            one.events.push(Event::Bounced(test_message(3)));
        });
        assert_eq!(refused, []);
    }

    #[test]
    fn ack_for_an_unsent_message_is_a_violation() {
        assert_eq!(violated_rules(|one, _| one.events.push(Event::InvalidAck)), [Rule::AcksValid]);
        let never_sent = violated_rules(|one, _| one.events.push(Event::Acked(test_message(4))));
        assert!(never_sent.contains(&Rule::AcksValid));
    }
}
