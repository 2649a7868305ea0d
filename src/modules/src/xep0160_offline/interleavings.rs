//! Property tests of P1–P3 for one sender and one recipient. However the recipient's connects and disconnects interleave with the steps of
//! a slow store, no message is reordered, lost, or delivered twice to one session.
//!
//! Order is guaranteed per address, so the bare JID and the full JID are checked separately. With an archive, a message that is not
//! archived (a receipt, for example) is stored only after it could not be delivered, so it may follow messages that were archived in the
//! meantime. The tests therefore check the order of archived messages if there is an archive, and of all messages otherwise.

use std::collections::BTreeSet;
use std::sync::Arc;

use proptest::prelude::*;
use proptest::test_runner::TestCaseResult;
use vesta_engine::testing::{Actor, World};
use vesta_xmpp::{Envelope, StanzaType, ns};

use super::{Config, OfflineMessages};
use crate::xep0280_carbons::Carbons;
use crate::xep0313_archive::{self, Archive};

/// One step of a generated scenario.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// Romeo sends a message to Juliet's bare or full JID.
    Send { kind: Kind, to_resource: bool },
    /// Juliet binds her resource. She is not yet available for messages.
    Bind,
    /// Juliet sends initial presence.
    SendPresence,
    /// Juliet loses her connection after receiving `after` more stanzas.
    LoseConnection { after: usize },
    /// The store commits its oldest pending write, but does not report that yet.
    Commit,
    /// The store reports the commit.
    ReportCommit,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    /// The message is archived.
    Archived,
    /// The message is not archived, but is stored as an offline message if no session receives it.
    OfflineOnly,
}

fn steps(
    kind: impl Strategy<Value = Kind>,
    to_resource: impl Strategy<Value = bool>,
) -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        6 => (kind, to_resource).prop_map(|(kind, to_resource)| Step::Send { kind, to_resource }),
        2 => Just(Step::Bind),
        2 => Just(Step::SendPresence),
        2 => (0..4_usize).prop_map(|after| Step::LoseConnection { after }),
        4 => Just(Step::Commit),
        8 => Just(Step::ReportCommit),
    ];
    prop::collection::vec(step, 1..40)
}

/// The messages that Romeo has sent and those that Juliet has received, by number.
struct Conversation {
    /// Each message's kind, and whether it went to the full JID.
    sent_messages: Vec<(Kind, bool)>,
    /// The kind of message whose order is checked.
    ordered_kind: Kind,
    seen: BTreeSet<usize>,
    seen_in_session: BTreeSet<usize>,
}

impl Conversation {
    /// Records a delivery. Checks that first deliveries are in order, and that no session receives a message twice.
    fn record_delivery(&mut self, number: usize) -> TestCaseResult {
        prop_assert!(self.seen_in_session.insert(number), "message {} was delivered twice in one session", number);
        if self.seen.insert(number) && self.sent_messages[number].0 == self.ordered_kind {
            let later =
                self.seen.range(number + 1..).find(|other| self.sent_messages[**other] == self.sent_messages[number]);
            prop_assert_eq!(later, None, "a later message was delivered before message {}", number);
        }
        Ok(())
    }
}

fn message_number(stanza: &Envelope) -> Option<usize> {
    let is_message = matches!(stanza.kind, StanzaType::Message(_));
    stanza.to_element().ok().filter(|_| is_message)?.child(ns::CLIENT, "body")?.text().parse().ok()
}

fn read_stanzas(juliet: Actor<'_>, conversation: &mut Conversation, stanzas: usize) -> TestCaseResult {
    for stanza in std::iter::from_fn(|| juliet.takes()).take(stanzas) {
        message_number(&stanza).map_or(Ok(()), |number| conversation.record_delivery(number))?;
    }
    Ok(())
}

fn run_scenario(steps: &[Step], ordered_kind: Kind, is_slow: bool) -> TestCaseResult {
    let world = World::new(vec![
        Arc::new(Archive::new(&xep0313_archive::Config::default())),
        Arc::new(OfflineMessages::new(&Config::default())),
        Arc::new(Carbons),
    ]);
    let romeo = world.online("romeo@example.net/orchard");
    world.account("juliet@example.com");
    world.hold_store();
    if is_slow {
        world.set_slow();
    }
    let mut conversation = Conversation {
        sent_messages: Vec::new(),
        ordered_kind,
        seen: BTreeSet::new(),
        seen_in_session: BTreeSet::new(),
    };
    let mut juliet: Option<Actor<'_>> = None;
    for step in steps {
        match (*step, juliet) {
            (Step::Send { kind, to_resource }, _) => {
                let number = conversation.sent_messages.len();
                conversation.sent_messages.push((kind, to_resource));
                let to = if to_resource { "juliet@example.com/balcony" } else { "juliet@example.com" };
                let hint = match kind {
                    Kind::Archived => "",
                    Kind::OfflineOnly => "<no-permanent-store xmlns='urn:xmpp:hints'/>",
                };
                let id = format!("<origin-id xmlns='urn:xmpp:sid:0' id='{number}'/>");
                romeo.sends(&format!("<message type='chat' to='{to}'><body>{number}</body>{hint}{id}</message>"));
            }
            (Step::Bind, None) => juliet = Some(world.connect("juliet@example.com/balcony")),
            (Step::SendPresence, Some(juliet)) => juliet.sends("<presence/>"),
            (Step::LoseConnection { after }, Some(actor)) => {
                read_stanzas(actor, &mut conversation, after)?;
                actor.loses_connection();
                conversation.seen_in_session.clear();
                juliet = None;
            }
            (Step::Commit, _) => drop(world.store().commit_next()),
            (Step::ReportCommit, _) => drop(world.release_next()),
            (Step::Bind | Step::SendPresence | Step::LoseConnection { .. }, _) => {}
        }
    }
    while world.release_next() {}
    let juliet = juliet.unwrap_or_else(|| world.connect("juliet@example.com/balcony"));
    juliet.sends("<presence/>");
    while world.release_next() {}
    loop {
        let seen = conversation.seen.len();
        read_stanzas(juliet, &mut conversation, usize::MAX)?;
        while world.release_next() {}
        if conversation.seen.len() == seen {
            break;
        }
    }
    prop_assert_eq!(
        conversation.seen,
        (0..conversation.sent_messages.len()).collect::<BTreeSet<_>>(),
        "a message was never delivered"
    );
    romeo.receives_nothing();
    Ok(())
}

#[test]
fn unarchived_message_does_not_flush_later_messages_before_an_undelivered_one() -> TestCaseResult {
    let send = |kind, to_resource| Step::Send { kind, to_resource };
    let (to_bare, to_full, unarchived) =
        (send(Kind::Archived, false), send(Kind::Archived, true), send(Kind::OfflineOnly, true));
    run_scenario(
        &[Step::Bind, to_bare, unarchived, to_full, Step::LoseConnection { after: 0 }, to_full, Step::Bind],
        Kind::Archived,
        false,
    )
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn messages_are_never_reordered_lost_or_duplicated(
        steps in steps(prop_oneof![3 => Just(Kind::Archived), 1 => Just(Kind::OfflineOnly)], any::<bool>()),
        is_slow: bool,
    ) {
        run_scenario(&steps, Kind::Archived, is_slow)?;
    }

    #[test]
    fn messages_are_never_reordered_lost_or_duplicated_without_an_archive(
        steps in any::<bool>().prop_flat_map(|to_resource| steps(Just(Kind::OfflineOnly), Just(to_resource))),
        is_slow: bool,
    ) {
        run_scenario(&steps, Kind::OfflineOnly, is_slow)?;
    }
}
