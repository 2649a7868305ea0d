//! The room scenario (P5): all users send messages in every room, while the leaders of the rooms' and the occupants' shards die.
//!
//! Occupants receive acked messages once and in one order, and see no join or leave of a user whose session survives. An occupant that
//! never loses its connection receives every message. One that was disconnected may miss messages if its shard's leader was lost as well,
//! and finds them in the room's archive (`shard/outbox`). Meanwhile visitors join and leave, including in rooms that are created for each
//! visit. The connection managers stay up: other scenarios cover their failure.

use std::ops::Range;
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
use super::visits::{Stay, is_shown};
use crate::tests::world::soon;

const DOMAIN: &str = "rooms.example.com";
const JOIN: &str = "<x xmlns='http://jabber.org/protocol/muc'/>";
/// The first room number. Lower numbers are accounts.
const FIRST: u32 = 1_000;
const ROOMS: usize = 2;
const OCCUPANTS: usize = 6;
/// The first `STABLE_OCCUPANTS` occupants never lose their connection.
const STEADY: usize = 4;
/// The numbers of the users that join and leave without sending messages. They also keep their connections.
const VISITORS: Range<usize> = OCCUPANTS..OCCUPANTS + 2;

/// The address of the room with this number. `None` if the number is an account's.
pub(super) fn address(number: u32) -> Option<BareJid> {
    let room = number.checked_sub(FIRST)?;
    Some(BareJid::parse(&format!("room-{room}@{DOMAIN}")).expect("a JID"))
}

/// The number of the room that `from` belongs to, if any.
pub(super) fn number_of(from: &Jid) -> Option<u32> {
    let room = from.local().filter(|_| from.domain() == DOMAIN)?;
    Some(FIRST + room.strip_prefix("room-")?.parse::<u32>().ok()?)
}

fn number(room: usize) -> u32 {
    FIRST + room as u32
}

/// Runs the scenario with one seed.
pub(super) async fn play(seed: u64, bug: Option<Bug>) -> Outcome {
    let begun = Instant::now();
    let rooms = xep0045_muc::Rooms::new(&Default::default(), &Default::default());
    let mut stage = Stage::set(cluster(seed, vec![Arc::new(rooms)]).await, seed, bug);
    fill(&mut stage).await;
    nemesis::during(nemesis::FOR_ROOMS, seed, &mut stage, 0..150, |stage| {
        somebody_moves(stage);
        somebody_visits(stage);
    })
    .await;
    stage.all_is_counted().await;
    // All faults have healed. Each remaining occupant sends one more message to each room.
    for occupant in stage.people[..OCCUPANTS].iter_mut().filter(|it| !has_left(it)) {
        (0..ROOMS).for_each(|room| occupant.says(number(room)));
    }
    stage.comes_to_rest().await;
    let seen = stage.people.iter().map(|it| (it.number, Account { events: it.events.clone(), ..Account::default() }));
    Outcome::of_history(seed, begun, breaches(&stage), &History(seen.collect()))
}

/// Joins every occupant to every room, and waits until all have seen each other.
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
    // Record only joins and leaves from here on. Ack first, because a leader that was partitioned resends unacked presence.
    stage.people.iter_mut().for_each(|it| it.client.acknowledges());
    stage.passes(Duration::from_secs(5)).await;
    stage.people.iter_mut().for_each(|it| it.movements.clear());
    stage.enter(VISITORS.len() as u32).await;
}

fn enters(talker: &mut Talker, room: usize) {
    let (room, nick) = (address(number(room)).expect("a room"), format!("talker-{}", talker.number));
    talker.client.says(&format!("<presence to='{room}/{nick}'>{JOIN}</presence>"));
    // The first occupant creates the room and unlocks it for the others.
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

/// A visitor joins or leaves either a shared room or its own room.
fn somebody_visits(stage: &mut Stage<Talker>) {
    let which = VISITORS.start + stage.chance.of(VISITORS.len());
    if !stage.is_up(which) || !stage.chance.once_in(3) {
        return;
    }
    let visitor = &mut stage.people[which];
    visitor.client.acknowledges();
    let room = number(Some(stage.chance.of(ROOMS + 1)).filter(|room| *room < ROOMS).unwrap_or(which));
    let to = format!("{}/talker-{which}", address(room).expect("a room"));
    let stay = visitor.stays.entry(room).or_default();
    match stay {
        Stay::Outside => {
            let id = stage.chance.of(usize::MAX).to_string();
            visitor.client.says(&format!("<presence id='{id}' to='{to}'>{JOIN}</presence>"));
            visitor.movements.retain(|it| it.room != room);
            *stay = Stay::Entering(id);
        }
        Stay::Inside => {
            visitor.client.says(&format!("<presence type='unavailable' to='{to}'/>"));
            *stay = Stay::Leaving;
        }
        Stay::Entering(_) | Stay::Seated | Stay::Leaving | Stay::Refused => return,
    }
    tracing::debug!(talker = which, room, ?stay);
}

/// Checks that each visitor got a response, and that occupants who were never disconnected know which visitors are present.
fn broken_by_visits(all: &[Talker]) -> Vec<Breach> {
    let mut broken = Vec::new();
    for visitor in &all[VISITORS] {
        for (room, stay) in visitor.stays.iter().filter(|(_, stay)| **stay != Stay::Refused) {
            let what = format!("{} is {stay:?} in room {room}", visitor.number);
            if stay.waits() {
                broken.push(Breach::new("Answered", what));
                continue;
            }
            let is_there = |it: &&Talker| match VISITORS.contains(&(it.number as usize)) {
                true => it.stays.get(room) == Some(&Stay::Inside),
                false => *room < number(ROOMS),
            };
            let witnesses = all.iter().filter(|it| !was_away(it)).filter(is_there);
            let misled =
                witnesses.filter(|it| is_shown(&it.movements, *room, visitor.number) != (*stay == Stay::Inside));
            broken.extend(misled.map(|it| Breach::new("TrueOccupants", format!("{what}, unknown to {}", it.number))));
        }
    }
    broken
}

/// Returns the rule violations in all rooms.
fn breaches(stage: &Stage<Talker>) -> Vec<Breach> {
    let mut breaches = stage.broken_by_routers();
    breaches.extend(broken_by_visits(&stage.people));
    for closed in stage.people[..STEADY].iter().chain(&stage.people[VISITORS]).filter(|it| was_away(it)) {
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

/// Returns a room's rule violations as seen by one occupant.
fn broken_for(all: &[Talker], occupant: &Talker, room: u32, archive: &[Row]) -> Vec<Breach> {
    let seen = seen_in(occupant, room);
    let heard: Vec<Line> =
        seen.iter().filter_map(|it| if let Event::Received(line) = it { Some(*line) } else { None }).collect();
    let said = all.iter().flat_map(|it| it.events.iter().cloned());
    let mut violations = check(&History::of_room(room, said, seen, archive));
    let is_visitor = |number: u32| VISITORS.contains(&(number as usize));
    violations.retain(|it| it.rule != Rule::AllDelivered || !(was_away(occupant) || is_visitor(occupant.number)));
    let mut broken: Vec<_> = violations.into_iter().map(Breach::from).collect();
    broken.extend(overtaken(archive, &heard).into_iter().map(|what| Breach::new("OneOrder", what)));
    if has_left(occupant) || is_visitor(occupant.number) {
        return broken;
    }
    let moving: Vec<u32> = all.iter().filter(|it| has_left(it) || is_visitor(it.number)).map(|it| it.number).collect();
    let moved = moved(&occupant.movements, room, &moving);
    broken.extend(moved.into_iter().map(|what| Breach::new("OccupantsStay", what)));
    if is_silenced(&occupant.events, room) {
        broken.push(Breach::new("OccupantsStay", "it may not speak any more"));
    }
    broken
}

/// Whether an occupant's session ended, which removes it from all rooms.
fn has_left(occupant: &Talker) -> bool {
    occupant.events.contains(&Event::NewSession)
}

fn was_away(occupant: &Talker) -> bool {
    occupant.events.contains(&Event::Disconnected)
}

/// The messages that an occupant received from a room while it was in the room.
fn seen_in(occupant: &Talker, room: u32) -> Vec<Event> {
    let is_from_there = |event: &&Event| match event {
        Event::Received(line) => line.to == room,
        Event::Altered(_) => true,
        _ => false,
    };
    let while_there = occupant.events.iter().take_while(|event| **event != Event::NewSession);
    while_there.filter(is_from_there).cloned().collect()
}
