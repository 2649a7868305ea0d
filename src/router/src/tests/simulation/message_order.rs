//! Checks that all occupants receive a room's messages in the order of its archive (P5).

use vesta_tests::ledger::history::ArchivedMessage;
use vesta_tests::ledger::test_message::TestMessage;

/// Returns the messages that were received out of archive order.
pub(super) fn order_violations(archive: &[ArchivedMessage], received: &[TestMessage]) -> Vec<String> {
    let position_of = |line: &TestMessage| archive.iter().position(|row| row.test_message.as_ref() == Ok(line));
    let positions: Vec<_> = received.iter().filter_map(|line| Some((position_of(line)?, line))).collect();
    let inversions = positions.windows(2).filter(|pair| pair[0].0 > pair[1].0);
    inversions.map(|pair| format!("{:?} was received after {:?}", pair[1].1, pair[0].1)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn room_messages_from_different_senders_must_arrive_in_archive_order() {
        let [first, second, third] =
            [(1, 1), (2, 1), (1, 2)].map(|(from, sequence)| TestMessage { from, to: 9, sequence });
        let archive = [first, second, third].map(|line| ArchivedMessage { id: String::new(), test_message: Ok(line) });
        assert_eq!(order_violations(&archive, &[first, second, third]).len(), 0);
        assert_eq!(order_violations(&archive, &[first, third]).len(), 0, "a missed message is not out of order");
        assert_eq!(order_violations(&archive, &[second, first, third]).len(), 1);
    }
}
