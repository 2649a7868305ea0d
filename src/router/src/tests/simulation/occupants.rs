//! Checks that occupants stay in their rooms (P5): an occupant whose session survives is never seen to join or leave,
//! and can still send messages.

use vesta_tests::ledger::history::Event;

/// A join or leave that a room has announced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct OccupancyChange {
    pub(super) room: u32,
    pub(super) user: u32,
    pub(super) is_join: bool,
}

/// Returns the unexpected joins and leaves in a room. `allowed` lists the users that may join or leave: visitors, and
/// users whose session ended.
pub(super) fn unexpected_changes(changes: &[OccupancyChange], room: u32, allowed: &[u32]) -> Vec<String> {
    let unexpected = changes.iter().filter(|it| it.room == room && !allowed.contains(&it.user));
    unexpected.map(|it| format!("{} was seen to {}", it.user, if it.is_join { "join" } else { "leave" })).collect()
}

/// Whether a user's last message to a room was refused. That message is sent after all faults have healed.
pub(super) fn is_last_message_refused(events: &[Event], room: u32) -> bool {
    let last = events.iter().rev().find_map(|event| match event {
        Event::Sent(line) if line.to == room => Some(*line),
        _ => None,
    });
    last.is_some_and(|line| events.contains(&Event::Bounced(line)))
}

#[cfg(test)]
mod tests {
    use vesta_tests::ledger::test_message::TestMessage;

    use super::*;

    #[test]
    fn only_occupants_that_lost_a_session_may_be_seen_leaving() {
        let leaves = |room, user| OccupancyChange { room, user, is_join: false };
        let changes = [leaves(7, 1), leaves(7, 2), leaves(8, 2)];
        assert_eq!(unexpected_changes(&changes, 7, &[1]), ["2 was seen to leave"]);
        assert_eq!(unexpected_changes(&changes, 8, &[2]), [""; 0]);
    }

    #[test]
    fn occupant_counts_as_removed_if_its_last_message_is_refused() {
        let line = |to, sequence| TestMessage { from: 1, to, sequence };
        let events = [Event::Sent(line(7, 1)), Event::Bounced(line(7, 1)), Event::Sent(line(7, 2))];
        assert!(!is_last_message_refused(&events, 7), "only the last message counts");
        assert!(is_last_message_refused(&events[..2], 7) && !is_last_message_refused(&events[..2], 8));
    }
}
