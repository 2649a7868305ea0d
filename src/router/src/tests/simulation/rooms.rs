//! Rooms under a seed (P5): everybody is in each of them and says things there, while their leaders and those of their occupants die.
//!
//! Occupants hear what was counted once and in one order, and see nobody enter or leave whose session goes on. All of it comes to who never
//! loses the connection. Who was away may have missed something, if the leader of its shard was lost as well, and finds it in the room's
//! archive (`shard/outbox`). The connection manager lives: the other runs are about those that die.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use vesta_modules::xep0045_muc;
use vesta_tests::ledger::check::{Rule, check};
use vesta_tests::ledger::history::{Account, Event, History, Row};
use vesta_tests::ledger::line::Line;
use vesta_xmpp::{BareJid, Jid};

use super::bugs::Bug;
use super::chance::Chance;
use super::leaders::Leaders;
use super::occupants::{is_silenced, moved};
use super::one_order::overtaken;
use super::runs::{Breach, Outcome};
use super::talker::Talker;
use super::{PATIENCE, archive, broken_by_routers, disturb, nemesis, outcome};
use crate::tests::manager::Manager;
use crate::tests::world::{World, soon};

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

/// The rooms' occupants, and the manager that they are connected to.
struct Talk {
    world: Arc<World>,
    leaders: Leaders,
    manager: Manager,
    occupants: Vec<Talker>,
    /// How many lines they have sent.
    said: Arc<AtomicUsize>,
    chance: Chance,
}

impl Talk {
    async fn begin(seed: u64, bug: Option<Bug>) -> Self {
        let rooms = xep0045_muc::Rooms::new(&Default::default(), &Default::default());
        let world = World::with_disks(vec![Arc::new(rooms)]).await;
        let accounts: Vec<_> = (0..OCCUPANTS as u32).map(super::account).collect();
        for account in &accounts {
            world.make_account(account).await;
        }
        disturb(&world, seed, bug);
        let mut manager = Manager::attach(&world, "cm-0").await;
        let mut occupants = Vec::new();
        for account in accounts {
            occupants.push(Talker::log_in(account, 0, &mut manager).await);
        }
        let mut talk = Self {
            world: Arc::new(world),
            leaders: Leaders::default(),
            manager,
            occupants,
            said: Arc::default(),
            chance: Chance::new(seed, 5),
        };
        talk.fill().await;
        talk
    }

    /// Lets everybody enter every room, and waits until all have seen that.
    async fn fill(&mut self) {
        for room in 0..ROOMS {
            for at in 0..OCCUPANTS {
                self.enters(at, room).await;
            }
        }
        soon("everybody sees everybody", async {
            while self.occupants.iter().any(|it| it.movements.len() < ROOMS * OCCUPANTS) {
                self.passes(Instant::now() + Duration::from_millis(100)).await;
            }
        })
        .await;
        // What comes from now on is news. Presence that nobody has acknowledged, a leader that was cut off has told anew.
        self.occupants.iter_mut().for_each(|it| it.acknowledges(&mut self.manager));
        self.passes(Instant::now() + Duration::from_secs(5)).await;
        self.occupants.iter_mut().for_each(|it| it.movements.clear());
    }

    async fn enters(&mut self, at: usize, room: usize) {
        let (session, manager) = (self.occupants[at].session, &mut self.manager);
        let (room, nick) = (address(number(room)).expect("a room"), format!("talker-{at}"));
        let join = "<x xmlns='http://jabber.org/protocol/muc'/>";
        manager.says(session, &format!("<presence to='{room}/{nick}'>{join}</presence>"));
        manager.all_accepted(session).await;
        // Who comes first makes the room, and opens it for the others.
        if at == 0 {
            let form = "<x xmlns='jabber:x:data' type='submit'/>";
            let query = format!("<query xmlns='http://jabber.org/protocol/muc#owner'>{form}</query>");
            manager.says(session, &format!("<iq type='set' id='open' to='{room}'>{query}</iq>"));
            manager.all_accepted(session).await;
        }
    }

    /// Takes what comes until `time`, and lets everybody look at it.
    async fn passes(&mut self, time: Instant) {
        loop {
            tokio::select! {
                biased;
                () = sleep_until(time) => break,
                () = self.manager.take_frame() => {}
            }
        }
        self.leaders.look(&self.world);
        for occupant in self.occupants.iter_mut().filter(|it| it.at.is_some()) {
            occupant.looks(&mut self.manager);
        }
    }

    /// Somebody does something.
    async fn moves(&mut self) {
        let which = self.chance.of(OCCUPANTS);
        let (occupant, manager) = (&mut self.occupants[which], &mut self.manager);
        if occupant.at.is_none() {
            return occupant.comes_back(0, manager).await;
        }
        if has_left(occupant) {
            return;
        }
        match self.chance.of(40) {
            0 if which >= STEADY => occupant.loses_connection(manager),
            // Its network changes, and its manager does not notice.
            1 if which >= STEADY => occupant.is_lost(),
            2..25 => occupant.acknowledges(manager),
            _ => {
                self.said.fetch_add(1, Ordering::Relaxed);
                occupant.says(number(self.chance.of(ROOMS)), manager);
            }
        }
    }

    /// Everything is in order again: all come back, and whoever is still there says something in each room once more.
    async fn comes_right(&mut self) {
        self.all_is_counted().await;
        for occupant in self.occupants.iter_mut().filter(|it| !has_left(it)) {
            (0..ROOMS).for_each(|room| occupant.says(number(room), &mut self.manager));
        }
        self.all_is_counted().await;
        self.passes(Instant::now() + Duration::from_secs(10)).await;
    }

    async fn all_is_counted(&mut self) {
        let end = Instant::now() + PATIENCE;
        while !self.occupants.iter().all(Talker::is_done) {
            if Instant::now() > end {
                let open = self.occupants.iter().filter(|it| !it.is_done());
                let open: Vec<_> = open.map(|it| (&it.account, self.manager.state(it.session))).collect();
                panic!("what was said is never counted: {open:#?}");
            }
            for occupant in self.occupants.iter_mut().filter(|it| it.at.is_none()) {
                occupant.comes_back(0, &mut self.manager).await;
            }
            self.passes(Instant::now() + Duration::from_millis(100)).await;
        }
    }

    /// The rules that are broken in rooms.
    fn breaches(&self) -> Vec<Breach> {
        let mut breaches = Vec::new();
        for closed in self.occupants[..STEADY].iter().filter(|it| was_away(it)) {
            breaches.push(Breach::new("SessionKept", format!("{} was disconnected by a router", closed.account)));
        }
        for room in (0..ROOMS).map(number) {
            let archive = archive(&self.world, &address(room).expect("a room"));
            for occupant in &self.occupants {
                let broken = self.broken_for(occupant, room, &archive).into_iter();
                breaches.extend(broken.map(|Breach { rule, what }| {
                    Breach::new(rule, format!("{what} (as {} has seen room {room})", occupant.account))
                }));
            }
        }
        breaches
    }

    /// The rules that a room has broken as one of its occupants sees it.
    fn broken_for(&self, occupant: &Talker, room: u32, archive: &[Row]) -> Vec<Breach> {
        let seen = seen_in(occupant, room);
        let heard: Vec<Line> =
            seen.iter().filter_map(|it| if let Event::Received(line) = it { Some(*line) } else { None }).collect();
        let said = self.occupants.iter().flat_map(|it| it.events.iter().cloned());
        let mut violations = check(&History::of_room(room, said, seen, archive));
        violations.retain(|it| it.rule != Rule::AllDelivered || !was_away(occupant));
        let mut broken: Vec<_> =
            violations.into_iter().map(|it| Breach::new(format!("{:?}", it.rule), it.what)).collect();
        broken.extend(overtaken(archive, &heard).into_iter().map(|what| Breach::new("OneOrder", what)));
        if has_left(occupant) {
            return broken;
        }
        let lost: Vec<u32> = (0..).zip(&self.occupants).filter(|(_, it)| has_left(it)).map(|(at, _)| at).collect();
        let moved = moved(&occupant.movements, room, &lost);
        broken.extend(moved.into_iter().map(|what| Breach::new("OccupantsStay", what)));
        if is_silenced(&occupant.events, room) {
            broken.push(Breach::new("OccupantsStay", "it may not speak any more"));
        }
        broken
    }

    fn history(&self) -> History {
        let accounts = self.occupants.iter().map(|it| Account { events: it.events.clone(), ..Account::default() });
        History((0..).zip(accounts).collect())
    }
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

/// Plays one seed.
pub(super) async fn play(seed: u64, bug: Option<Bug>) -> Outcome {
    let begun = Instant::now();
    let mut talk = Talk::begin(seed, bug).await;
    let scene = (talk.world.clone(), talk.said.clone());
    let suffered = nemesis::during(nemesis::FOR_ROOMS, seed, scene, async || {
        let pause = talk.chance.milliseconds(0..150);
        talk.passes(Instant::now() + pause).await;
        talk.moves().await;
    })
    .await;
    println!("seed {seed}: {suffered:?}");
    talk.comes_right().await;
    let mut breaches = broken_by_routers(&talk.world, std::mem::take(&mut talk.leaders), &talk.occupants);
    breaches.extend(talk.breaches());
    outcome(seed, begun, breaches, &talk.history())
}
