//! Checks that occupants stay in their rooms (P5): an occupant whose session survives is never seen to join or leave, and can still send
//! messages.

use vesta_tests::ledger::history::Event;

/// A join or leave that a room has announced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Movement {
    pub(super) room: u32,
    pub(super) who: u32,
    pub(super) enters: bool,
}

/// Returns the unexpected joins and leaves in a room. `allowed` lists the users that may join or leave: visitors, and users whose session
/// ended.
pub(super) fn moved(seen: &[Movement], room: u32, moving: &[u32]) -> Vec<String> {
    let strange = seen.iter().filter(|it| it.room == room && !moving.contains(&it.who));
    strange.map(|it| format!("{} was seen to {}", it.who, if it.enters { "enter" } else { "leave" })).collect()
}

/// Whether a user's last message to a room was refused. That message is sent after all faults have healed.
pub(super) fn is_silenced(events: &[Event], room: u32) -> bool {
    let last = events.iter().rev().find_map(|event| match event {
        Event::Sent(line) if line.to == room => Some(*line),
        _ => None,
    });
    last.is_some_and(|line| events.contains(&Event::Refused(line)))
}

#[cfg(test)]
mod tests {
    use vesta_tests::ledger::line::Line;

    use super::*;

    #[test]
    fn only_occupants_that_lost_a_session_may_be_seen_leaving() {
        let leaves = |room, who| Movement { room, who, enters: false };
        let seen = [leaves(7, 1), leaves(7, 2), leaves(8, 2)];
        assert_eq!(moved(&seen, 7, &[1]), ["2 was seen to leave"]);
        assert_eq!(moved(&seen, 8, &[2]), [""; 0]);
    }

    #[test]
    fn occupant_counts_as_removed_if_its_last_message_is_refused() {
        let line = |to, sequence| Line { from: 1, to, sequence };
        let events = [Event::Sent(line(7, 1)), Event::Refused(line(7, 1)), Event::Sent(line(7, 2))];
        assert!(!is_silenced(&events, 7), "it may have been too late for the first one");
        assert!(is_silenced(&events[..2], 7) && !is_silenced(&events[..2], 8));
    }
}
