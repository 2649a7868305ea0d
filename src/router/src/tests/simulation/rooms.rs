//! Rooms under a seed (P5): everybody is in each of them and says things there, while their leaders and those of their occupants die.
//!
//! Occupants hear what was counted once and in one order, and see nobody enter or leave whose session goes on. All of it comes to who never
//! loses the connection. Who was away may have missed something, if the leader of its shard was lost as well, and finds it in the room's
//! archive (`shard/outbox`). The connection managers live: the other runs are about those that die.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;
use vesta_modules::xep0045_muc;
use vesta_tests::ledger::check::{Rule, check};
use vesta_tests::ledger::history::{Account, Event, History, Row};
use vesta_tests::ledger::line::Line;
use vesta_xmpp::{BareJid, Jid};

use super::bugs::Bug;
use super::nemesis;
use super::occupants::{is_silenced, moved};
use super::one_order::overtaken;
use super::runs::{Breach, Outcome};
use super::stage::{Stage, cluster};
use super::talker::Talker;
use crate::tests::world::soon;

const DOMAIN: &str = "rooms.example.com";
/// The numbers of rooms begin here; those below are accounts'.
const FIRST: u32 = 1_000;
const ROOMS: usize = 2;
const OCCUPANTS: usize = 6;
/// The first ones never lose their connection.
const STEADY: usize = 4;

/// The address of the room with this number; `None`: it is an account's.
pub(super) fn address(number: u32) -> Option<BareJid> {
    let room = number.checked_sub(FIRST)?;
    Some(BareJid::parse(&format!("room-{room}@{DOMAIN}")).expect("a JID"))
}

/// The number of the room that something comes from, if it does.
pub(super) fn number_of(from: &Jid) -> Option<u32> {
    let room = from.local().filter(|_| from.domain() == DOMAIN)?;
    Some(FIRST + room.strip_prefix("room-")?.parse::<u32>().ok()?)
}

fn number(room: usize) -> u32 {
    FIRST + room as u32
}

/// Plays one seed.
pub(super) async fn play(seed: u64, bug: Option<Bug>) -> Outcome {
    let begun = Instant::now();
    let rooms = xep0045_muc::Rooms::new(&Default::default(), &Default::default());
    let mut stage = Stage::set(cluster(seed, vec![Arc::new(rooms)]).await, seed, bug);
    fill(&mut stage).await;
    nemesis::during(nemesis::FOR_ROOMS, seed, &mut stage, 0..150, somebody_moves).await;
    stage.all_is_counted().await;
    // Everything is in order again: whoever is still there says something in each room once more.
    for occupant in stage.people.iter_mut().filter(|it| !has_left(it)) {
        (0..ROOMS).for_each(|room| occupant.says(number(room)));
    }
    stage.comes_to_rest().await;
    let seen = stage.people.iter().map(|it| (it.number, Account { events: it.events.clone(), ..Account::default() }));
    Outcome::of_history(seed, begun, breaches(&stage), &History(seen.collect()))
}

/// Lets everybody enter every room, and waits until all have seen that.
async fn fill(stage: &mut Stage<Talker>) {
    stage.enter(OCCUPANTS as u32).await;
    for at in 0..OCCUPANTS {
        (0..ROOMS).for_each(|room| enters(&mut stage.people[at], room));
        stage.all_is_counted().await;
    }
    soon("everybody sees everybody", async {
        while stage.people.iter().any(|it| it.movements.len() < ROOMS * OCCUPANTS) {
            stage.passes(Duration::from_millis(100)).await;
        }
    })
    .await;
    // What comes from now on is news. Presence that nobody has acknowledged, a leader that was cut off has told anew.
    stage.people.iter_mut().for_each(|it| it.client.acknowledges());
    stage.passes(Duration::from_secs(5)).await;
    stage.people.iter_mut().for_each(|it| it.movements.clear());
}

fn enters(talker: &mut Talker, room: usize) {
    let (room, nick) = (address(number(room)).expect("a room"), format!("talker-{}", talker.number));
    let join = "<x xmlns='http://jabber.org/protocol/muc'/>";
    talker.client.says(&format!("<presence to='{room}/{nick}'>{join}</presence>"));
    // Who comes first makes the room, and opens it for the others.
    if talker.number == 0 {
        let form = "<x xmlns='jabber:x:data' type='submit'/>";
        let query = format!("<query xmlns='http://jabber.org/protocol/muc#owner'>{form}</query>");
        talker.client.says(&format!("<iq type='set' id='open' to='{room}'>{query}</iq>"));
    }
}

fn somebody_moves(stage: &mut Stage<Talker>) {
    let which = stage.chance.of(OCCUPANTS);
    if !stage.is_up(which) || has_left(&stage.people[which]) {
        return;
    }
    let occupant = &mut stage.people[which];
    match stage.chance.of(40) {
        0 if which >= STEADY => occupant.client.loses_connection(),
        1 if which >= STEADY => occupant.client.changes_network(),
        2..25 => occupant.client.acknowledges(),
        _ => {
            stage.said.fetch_add(1, Ordering::Relaxed);
            occupant.says(number(stage.chance.of(ROOMS)));
        }
    }
}

/// The rules that are broken in rooms.
fn breaches(stage: &Stage<Talker>) -> Vec<Breach> {
    let mut breaches = stage.broken_by_routers();
    for closed in stage.people[..STEADY].iter().filter(|it| was_away(it)) {
        breaches.push(Breach::new("SessionKept", format!("{} was disconnected by a router", closed.number)));
    }
    for room in (0..ROOMS).map(number) {
        let archive = stage.archive(&address(room).expect("a room"));
        for occupant in &stage.people {
            let broken = broken_for(&stage.people, occupant, room, &archive).into_iter();
            breaches.extend(broken.map(|Breach { rule, what }| {
                Breach::new(rule, format!("{what} (as {} has seen room {room})", occupant.number))
            }));
        }
    }
    breaches
}

/// The rules that a room has broken as one of its occupants sees it.
fn broken_for(all: &[Talker], occupant: &Talker, room: u32, archive: &[Row]) -> Vec<Breach> {
    let seen = seen_in(occupant, room);
    let heard: Vec<Line> =
        seen.iter().filter_map(|it| if let Event::Received(line) = it { Some(*line) } else { None }).collect();
    let said = all.iter().flat_map(|it| it.events.iter().cloned());
    let mut violations = check(&History::of_room(room, said, seen, archive));
    violations.retain(|it| it.rule != Rule::AllDelivered || !was_away(occupant));
    let mut broken: Vec<_> = violations.into_iter().map(Breach::from).collect();
    broken.extend(overtaken(archive, &heard).into_iter().map(|what| Breach::new("OneOrder", what)));
    if has_left(occupant) {
        return broken;
    }
    let lost: Vec<u32> = (0..).zip(all).filter(|(_, it)| has_left(it)).map(|(at, _)| at).collect();
    let moved = moved(&occupant.movements, room, &lost);
    broken.extend(moved.into_iter().map(|what| Breach::new("OccupantsStay", what)));
    if is_silenced(&occupant.events, room) {
        broken.push(Breach::new("OccupantsStay", "it may not speak any more"));
    }
    broken
}

/// Whether somebody's session did not go on: it is in no room any more.
fn has_left(occupant: &Talker) -> bool {
    occupant.events.contains(&Event::NewSession)
}

fn was_away(occupant: &Talker) -> bool {
    occupant.events.contains(&Event::Disconnected)
}

/// What somebody has heard in a room while it was in it.
fn seen_in(occupant: &Talker, room: u32) -> Vec<Event> {
    let is_from_there = |event: &&Event| match event {
        Event::Received(line) => line.to == room,
        Event::Altered(_) => true,
        _ => false,
    };
    let while_there = occupant.events.iter().take_while(|event| **event != Event::NewSession);
    while_there.filter(is_from_there).cloned().collect()
}
