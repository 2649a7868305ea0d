//! The subscriber scenario (P5): users send and receive messages in rooms that nobody has joined, while routers die.
//!
//! Each session receives a room's messages once and in the archive's order. Each user receives all acked messages, also
//! one that loses its connection or logs out.

use std::sync::atomic::Ordering;

use tokio::time::Instant;
use vesta_tests::ledger::history::{AccountHistory, Event, History};

use super::chat_user::ChatUser;
use super::harness::{Harness, start_routers};
use super::message_order::order_violations;
use super::nemesis;
use super::rooms::{room_jid, room_number};
use super::runs::{RuleViolation, RunOutcome};
use crate::tests::feeds::{subscribe_xml, subscription_modules};

const ROOM_COUNT: usize = 2;
const USER_COUNT: usize = 7;
/// The first users send the messages and keep their connections.
const SENDER_COUNT: usize = 4;

/// Runs the scenario with one seed.
pub(super) async fn run(seed: u64) -> RunOutcome {
    let start = Instant::now();
    let mut harness = Harness::<ChatUser>::new(start_routers(seed, subscription_modules()).await, seed, None);
    harness.add_users(USER_COUNT as u32).await;
    for index in 0..USER_COUNT {
        for room in (0..ROOM_COUNT).map(room_number).filter_map(room_jid) {
            harness.users[index].client.send_xml(&subscribe_xml(&room, &format!("talker-{index}")));
        }
        harness.wait_until_acked().await;
    }
    nemesis::run_with_faults(nemesis::ROOM_FAULTS, seed, &mut harness, 0..150, random_action).await;
    harness.wait_until_quiescent().await;
    // A catch-up waits for its client's acks.
    harness.users.iter_mut().for_each(|it| it.client.send_ack());
    harness.wait_until_quiescent().await;
    let mut violations = harness.cluster_violations();
    violations.extend((0..ROOM_COUNT).flat_map(|room| room_violations(&harness, room_number(room))));
    let seen = harness
        .users
        .iter()
        .map(|it| (it.account_number, AccountHistory { events: it.events.clone(), ..AccountHistory::default() }));
    RunOutcome::from_history(seed, start, violations, &History(seen.collect()))
}

fn random_action(harness: &mut Harness<ChatUser>) {
    let index = harness.rng.next_below(USER_COUNT);
    if !harness.ensure_connected(index) {
        return;
    }
    let user = &mut harness.users[index];
    match (index < SENDER_COUNT, harness.rng.next_below(20)) {
        (false, 0) => user.client.drop_connection(),
        (false, 1) => user.client.abandon_connection(),
        (false, 2) => user.client.log_out(),
        (true, 0..14) => {
            harness.sent_stanza_count.fetch_add(1, Ordering::Relaxed);
            user.send_message(room_number(harness.rng.next_below(ROOM_COUNT)));
        }
        _ => user.client.send_ack(),
    }
}

fn room_violations(harness: &Harness<ChatUser>, room: u32) -> Vec<RuleViolation> {
    let archive = harness.archived_messages(&room_jid(room).expect("a room"));
    let acked = Vec::from_iter(harness.users.iter().flat_map(|user| {
        user.events.iter().filter_map(move |event| match event {
            Event::Acked(it) if it.to == room && !user.events.contains(&Event::Bounced(*it)) => Some(*it),
            _ => None,
        })
    }));
    assert!(!acked.is_empty(), "room {room} has refused all messages");
    let mut violations = Vec::new();
    for user in &harness.users {
        let mut report = |rule: &'static str, details: String| {
            violations.push(RuleViolation::new(rule, format!("{details} (subscriber {})", user.account_number)));
        };
        for missed in acked.iter().filter(|it| !user.events.contains(&Event::Received(**it))) {
            report("AllDelivered", format!("{missed:?} is missing"));
        }
        for session in user.events.split(|event| *event == Event::NewSession) {
            let received = Vec::from_iter(session.iter().filter_map(|event| match event {
                Event::Received(it) if it.to == room => Some(*it),
                _ => None,
            }));
            order_violations(&archive, &received).into_iter().for_each(|details| report("OneOrder", details));
            for pair in received.windows(2).filter(|pair| pair[0] == pair[1]) {
                report("Once", format!("{:?} arrived twice", pair[0]));
            }
        }
    }
    violations
}
