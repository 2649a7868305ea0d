//! Sums up who has joined and left a room, so that any number of changes takes one line on IRC.

/// Beyond this, a notice has only the number of the others.
const NAMES_MAX: usize = 4;
/// Further changes are not announced.
const CHANGES_MAX: usize = 1_000;

/// The changes since the last notice.
#[derive(Default)]
pub(super) struct Announcements {
    joined: Vec<String>,
    left: Vec<String>,
}

/// Adds a change, unless it undoes one in `opposite`.
fn record(nick: &str, changes: &mut Vec<String>, opposite: &mut Vec<String>) {
    if let Some(at) = opposite.iter().position(|it| it == nick) {
        opposite.remove(at);
    } else if changes.len() < CHANGES_MAX {
        changes.push(nick.into());
    }
}

fn describe(nicks: &[String], verb: &str) -> Option<String> {
    match nicks {
        [] => None,
        [nick] => Some(format!("{nick} has {verb}")),
        [first @ .., last] if nicks.len() <= NAMES_MAX => Some(format!("{} and {last} have {verb}", first.join(", "))),
        _ => {
            let (named, others) = nicks.split_at(NAMES_MAX - 1);
            Some(format!("{} and {} others have {verb}", named.join(", "), others.len()))
        }
    }
}

impl Announcements {
    pub(super) fn on_join(&mut self, nick: &str) {
        record(nick, &mut self.joined, &mut self.left);
    }

    pub(super) fn on_leave(&mut self, nick: &str) {
        record(nick, &mut self.left, &mut self.joined);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.joined.is_empty() && self.left.is_empty()
    }

    pub(super) fn take_text(&mut self) -> String {
        let Self { joined, left } = std::mem::take(self);
        let parts = Vec::from_iter(describe(&left, "left").into_iter().chain(describe(&joined, "joined")));
        format!("* {}", parts.join("; "))
    }
}

#[test]
fn many_changes_take_one_line() {
    let mut announcements = Announcements::default();
    for number in 0..25 {
        announcements.on_join(&number.to_string());
    }
    announcements.on_leave("0");
    announcements.on_leave("Ann");
    assert_eq!(announcements.take_text(), "* Ann has left; 1, 2, 3 and 21 others have joined");
    assert!(announcements.is_empty());
}
