//! Checks that sessions survive a lost connection without their contacts noticing.

use super::HistoryIndex;
use crate::ledger::history::Event;

/// Rule C4: unavailable presence from accounts whose session never ended.
pub(super) fn spurious_unavailable_presence(index: &HistoryIndex<'_>) -> Vec<String> {
    let seen = index.accounts().flat_map(|(owner, account)| account.events.iter().map(move |event| (owner, event)));
    seen.filter_map(|(owner, event)| match event {
        Event::Unavailable(other) if !index.has_lost_session(*other) => {
            Some(format!("{owner} saw {other} as unavailable, although that session continued"))
        }
        _ => None,
    })
    .collect()
}

#[cfg(test)]
mod tests {
    use super::super::tests::violated_rules;
    use super::*;
    use crate::ledger::check::Rule;

    #[test]
    fn unavailable_presence_from_a_live_session_is_a_violation() {
        assert_eq!(violated_rules(|_, two| two.events.push(Event::Unavailable(1))), [Rule::PresenceKept]);
        let ended = violated_rules(|one, two| {
            one.events.push(Event::NewSession);
            two.events.push(Event::Unavailable(1));
        });
        assert_eq!(ended, []);
    }
}
