//! Checks that the messages from one account to another stay in order.

use std::collections::{HashMap, HashSet};

use super::HistoryIndex;
use crate::ledger::history::Event;
use crate::ledger::line::Line;

/// Rule C3: messages that were archived or delivered out of order. Only the first copy of a duplicate is checked.
pub(super) fn reordered_messages(index: &HistoryIndex<'_>) -> Vec<String> {
    let mut violations = Vec::new();
    for (owner, account) in index.accounts() {
        for (line, newest) in out_of_order(index.archived(owner, account)) {
            violations.push(format!("{line:?} follows {newest} in the archive of {owner}"));
        }
        let received =
            account.events.iter().filter_map(|it| if let Event::Received(line) = it { Some(*line) } else { None });
        violations
            .extend(out_of_order(received).into_iter().map(|(line, newest)| format!("{line:?} was delivered after {newest}")));
    }
    violations
}

/// The messages that follow a newer message of the same conversation, each with that message's sequence number.
fn out_of_order(lines: impl Iterator<Item = Line>) -> Vec<(Line, u32)> {
    let (mut seen, mut newest) = (HashSet::new(), HashMap::<(u32, u32), u32>::new());
    let mut late = Vec::new();
    for line in lines.filter(|line| seen.insert(*line)) {
        let newest = newest.entry((line.from, line.to)).or_default();
        if line.sequence < *newest {
            late.push((line, *newest));
        }
        *newest = line.sequence.max(*newest);
    }
    late
}

#[cfg(test)]
mod tests {
    use super::super::tests::{row, set_archive, violated_rules};
    use crate::ledger::check::Rule;

    #[test]
    fn reordered_messages_are_a_violation() {
        assert_eq!(violated_rules(|_, two| two.events.swap(0, 2)), [Rule::InOrder, Rule::InOrder]);
        assert_eq!(
            violated_rules(|_, two| set_archive(two, vec![row(9, 2), row(10, 1), row(0x100, 3)])),
            [Rule::InOrder]
        );
    }
}
