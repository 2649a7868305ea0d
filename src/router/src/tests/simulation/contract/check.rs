//! Checks what one recipient has observed against the promise of its cell.

use vesta_tests::ledger::check::{ArchiveMode, Rule, find_violations_with};
use vesta_tests::ledger::history::{Event, History};
use vesta_tests::ledger::test_message::TestMessage;

use super::party::Party;
use super::table::{Promise, Recipient, Row};
use crate::tests::simulation::runs::RuleViolation;

/// `addressee` is the number to which the sender has addressed this recipient's messages.
pub(super) fn violations(
    row: Row,
    sender: &Party,
    recipient: Recipient,
    party: &Party,
    addressee: u32,
) -> Vec<RuleViolation> {
    let promise = row.promise(recipient);
    let select = |select: fn(&Event) -> Option<TestMessage>| -> Vec<_> {
        sender.events.iter().filter_map(select).filter(|message| message.to == addressee).collect()
    };
    let acked = select(|event| if let Event::Acked(message) = event { Some(*message) } else { None });
    let bounced = select(|event| if let Event::Bounced(message) = event { Some(*message) } else { None });
    let received: Vec<_> = party.events.iter().filter_map(Event::received).collect();

    // The sender writes on after the disturbance, so a recipient that lacks the last message is no longer an occupant.
    let has_last_message = acked.last().is_some_and(|last| received.contains(last));
    let was_removed = party.was_removed_from_room || (row.may_lose_removal() && !has_last_message);
    let needs_all = promise == Promise::All || (promise == Promise::AllOrTold && !was_removed);
    let history = History::for_room(addressee, sender.events.iter().cloned(), party.events.clone(), &[]);
    let mut found = find_violations_with(ArchiveMode::None, &history);
    found.retain(|violation| match violation.rule {
        Rule::AllDelivered => needs_all,
        Rule::NoDuplicates => promise != Promise::Newest,
        Rule::InOrder => !row.may_reorder(recipient),
        _ => true,
    });
    let mut found: Vec<_> = found.into_iter().map(RuleViolation::from).collect();

    let mut report = |rule: &str, details: String| found.push(RuleViolation::new(rule, details));
    if promise == Promise::Newest && received.last() != acked.last() {
        report("NewestDelivered", format!("{:?} is the last, not {:?}", received.last(), acked.last()));
    }
    if !bounced.is_empty() && (!row.may_bounce() || bounced.last() == acked.last()) {
        report("Accepted", format!("{} of {} messages have bounced", bounced.len(), acked.len()));
    }
    if let Some(message) = bounced.iter().find(|message| received.contains(message)) {
        report("BouncedOrDelivered", format!("{message:?} has bounced and arrived"));
    }
    if party.was_removed_from_room && promise != Promise::AllOrTold {
        report("OccupantsStay", "the room has removed it".into());
    }
    if party.session_count > 1 && recipient != Recipient::Offline {
        report("SessionKept", "its session has ended".into());
    }
    summarize(found, recipient)
}

/// Keeps the first violation of each rule, with their number.
fn summarize(violations: Vec<RuleViolation>, recipient: Recipient) -> Vec<RuleViolation> {
    let summary = |same: &[RuleViolation]| {
        RuleViolation::new(&same[0].rule, format!("{recipient:?}, {} times: {}", same.len(), same[0].details))
    };
    violations.chunk_by(|one, other| one.rule == other.rule).map(summary).collect()
}
