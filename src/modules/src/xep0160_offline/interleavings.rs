//! Property tests of the delivery guarantees (P1 to P3) for one sender and one recipient. However the recipient's
//! connects and disconnects interleave with the steps of a slow store, no message is reordered, lost, or delivered
//! twice to one session.
//!
//! Order is guaranteed per address, so the bare JID and the full JID are checked separately. With an archive, a message
//! that is not archived (a receipt, for example) is stored only after it could not be delivered, so it may follow
//! messages that were archived in the meantime. The tests therefore check the order of archived messages if there is an
//! archive, and of all messages otherwise.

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
    Send { kind: MessageKind, to_resource: bool },
    /// Juliet binds her resource. She is not yet available for messages.
    Bind,
    /// Juliet sends initial presence.
    SendPresence,
    /// Juliet loses her connection after receiving `after_stanzas` more stanzas.
    LoseConnection { after_stanzas: usize },
    /// The store commits its oldest pending write, but does not report that yet.
    Commit,
    /// The store reports the commit.
    ReportCommit,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum MessageKind {
    /// The message is archived.
    Archived,
    /// The message is not archived, but is stored as an offline message if no session receives it.
    OfflineOnly,
}

fn steps_strategy(
    kind: impl Strategy<Value = MessageKind>,
    to_resource: impl Strategy<Value = bool>,
) -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        6 => (kind, to_resource).prop_map(|(kind, to_resource)| Step::Send { kind, to_resource }),
        2 => Just(Step::Bind),
        2 => Just(Step::SendPresence),
        2 => (0..4_usize).prop_map(|after| Step::LoseConnection { after_stanzas: after }),
        4 => Just(Step::Commit),
        8 => Just(Step::ReportCommit),
    ];
    prop::collection::vec(step, 1..40)
}

/// Two messages must stay in order if they are equal in these properties.
#[derive(Clone, Copy, PartialEq)]
struct SentMessage {
    kind: MessageKind,
    to_resource: bool,
}

/// The messages that Romeo has sent and those that Juliet has received, by number.
struct Conversation {
    sent_messages: Vec<SentMessage>,
    /// The kind of message whose order is checked.
    ordered_kind: MessageKind,
    delivered_numbers: BTreeSet<usize>,
    delivered_in_session: BTreeSet<usize>,
}

impl Conversation {
    /// Records a delivery. Checks that first deliveries are in order, and that no session receives a message twice.
    fn record_delivery(&mut self, number: usize) -> TestCaseResult {
        prop_assert!(self.delivered_in_session.insert(number), "message {} was delivered twice in one session", number);
        let is_first_delivery = self.delivered_numbers.insert(number);
        if is_first_delivery && self.sent_messages[number].kind == self.ordered_kind {
            let later = self
                .delivered_numbers
                .range(number + 1..)
                .find(|other| self.sent_messages[**other] == self.sent_messages[number]);
            prop_assert_eq!(later, None, "a later message was delivered before message {}", number);
        }
        Ok(())
    }
}

fn message_number(stanza: &Envelope) -> Option<usize> {
    let is_message = matches!(stanza.kind, StanzaType::Message(_));
    if !is_message {
        return None;
    }
    stanza.to_element().ok()?.child(ns::CLIENT, "body")?.text().parse().ok()
}

fn read_stanzas(juliet: Actor<'_>, conversation: &mut Conversation, stanzas: usize) -> TestCaseResult {
    for stanza in std::iter::from_fn(|| juliet.take_received()).take(stanzas) {
        if let Some(number) = message_number(&stanza) {
            conversation.record_delivery(number)?;
        }
    }
    Ok(())
}

/// Runs the steps, and checks that every message arrives. `is_slow` simulates slow clients.
fn run_scenario(steps: &[Step], ordered_kind: MessageKind, is_slow: bool) -> TestCaseResult {
    let world = World::new(vec![
        Arc::new(Archive::new(&xep0313_archive::Config::default())),
        Arc::new(OfflineMessages::new(&Config::default())),
        Arc::new(Carbons),
    ]);
    let romeo = world.connect_available("romeo@example.net/orchard");
    world.ensure_account("juliet@example.com");
    world.pause_store_writes();
    if is_slow {
        world.simulate_slow_clients();
    }
    let mut conversation = Conversation {
        sent_messages: Vec::new(),
        ordered_kind,
        delivered_numbers: BTreeSet::new(),
        delivered_in_session: BTreeSet::new(),
    };
    let mut juliet: Option<Actor<'_>> = None;
    for step in steps {
        match (*step, juliet) {
            (Step::Send { kind, to_resource }, _) => {
                let number = conversation.sent_messages.len();
                conversation.sent_messages.push(SentMessage { kind, to_resource });
                let to = if to_resource { "juliet@example.com/balcony" } else { "juliet@example.com" };
                let hint = match kind {
                    MessageKind::Archived => "",
                    MessageKind::OfflineOnly => "<no-permanent-store xmlns='urn:xmpp:hints'/>",
                };
                let id = format!("<origin-id xmlns='urn:xmpp:sid:0' id='{number}'/>");
                romeo.sends(&format!("<message type='chat' to='{to}'><body>{number}</body>{hint}{id}</message>"));
            }
            (Step::Bind, None) => juliet = Some(world.connect("juliet@example.com/balcony")),
            (Step::SendPresence, Some(juliet)) => juliet.sends("<presence/>"),
            (Step::LoseConnection { after_stanzas }, Some(actor)) => {
                read_stanzas(actor, &mut conversation, after_stanzas)?;
                actor.loses_connection();
                conversation.delivered_in_session.clear();
                juliet = None;
            }
            (Step::Commit, _) => drop(world.store().commit_next()),
            (Step::ReportCommit, _) => drop(world.complete_next_write()),
            (Step::Bind | Step::SendPresence | Step::LoseConnection { .. }, _) => {}
        }
    }
    // Juliet finally comes online, and reads until no new message arrives.
    while world.complete_next_write() {}
    let juliet = juliet.unwrap_or_else(|| world.connect("juliet@example.com/balcony"));
    juliet.sends("<presence/>");
    while world.complete_next_write() {}
    loop {
        let seen = conversation.delivered_numbers.len();
        read_stanzas(juliet, &mut conversation, usize::MAX)?;
        while world.complete_next_write() {}
        if conversation.delivered_numbers.len() == seen {
            break;
        }
    }
    prop_assert_eq!(
        conversation.delivered_numbers,
        (0..conversation.sent_messages.len()).collect::<BTreeSet<_>>(),
        "a message was never delivered"
    );
    romeo.receives_nothing();
    Ok(())
}

#[test]
fn unarchived_message_does_not_flush_later_messages_before_an_undelivered_one() -> TestCaseResult {
    let send = |kind, to_resource| Step::Send { kind, to_resource };
    let to_bare = send(MessageKind::Archived, false);
    let to_full = send(MessageKind::Archived, true);
    let unarchived = send(MessageKind::OfflineOnly, true);
    run_scenario(
        &[Step::Bind, to_bare, unarchived, to_full, Step::LoseConnection { after_stanzas: 0 }, to_full, Step::Bind],
        MessageKind::Archived,
        false,
    )
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn messages_are_never_reordered_lost_or_duplicated(
        steps in steps_strategy(prop_oneof![3 => Just(MessageKind::Archived), 1 => Just(MessageKind::OfflineOnly)], any::<bool>()),
        is_slow: bool,
    ) {
        run_scenario(&steps, MessageKind::Archived, is_slow)?;
    }

    #[test]
    fn messages_are_never_reordered_lost_or_duplicated_without_an_archive(
        steps in any::<bool>().prop_flat_map(|to_resource| steps_strategy(Just(MessageKind::OfflineOnly), Just(to_resource))),
        is_slow: bool,
    ) {
        run_scenario(&steps, MessageKind::OfflineOnly, is_slow)?;
    }
}
