//! A seeded simulation of accounts (P1 to P4). They send messages to each other and to offline accounts while faults hit routers,
//! connection managers and client connections.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::time::Instant;
use vesta_engine::module::Module;
use vesta_modules::{xep0160_offline, xep0280_carbons, xep0313_archive};
use vesta_tests::ledger::check::{Archives, check_with};
use vesta_tests::ledger::history::{Account, History};

use super::bugs::Bug;
use super::nemesis;
use super::runs::{Breach, Outcome};
use super::stage::{MANAGERS, Stage, account, cluster};
use super::talker::Talker;
use crate::tests::world::World;

/// The number of active accounts, in pairs of contacts.
const TALKERS: u32 = 8;
/// The number of accounts that log in only after the faults have ended.
const AWAY: u32 = 2;

/// Runs the simulation for one seed.
pub(super) async fn play(seed: u64, bug: Option<Bug>, archives: Archives) -> Outcome {
    let begun = Instant::now();
    let mut stage = Stage::set(world(seed, archives).await, seed, bug);
    let wires = stage.world.wires.clone();
    let (breaches, history) = tokio::select! {
        biased;
        breach = wires.members.breach() => (vec![breach], History::default()),
        seen = live_through(&mut stage, seed, archives) => seen,
    };
    Outcome::of_history(seed, begun, breaches, &history)
}

async fn world(seed: u64, archives: Archives) -> World {
    let mut modules: Vec<Arc<dyn Module>> = vec![
        Arc::new(xep0160_offline::OfflineMessages::new(&xep0160_offline::Config::default())),
        Arc::new(xep0280_carbons::Carbons),
    ];
    if archives == Archives::Kept {
        let config = xep0313_archive::Config { page_max: 500, ..Default::default() };
        modules.insert(0, Arc::new(xep0313_archive::Archive::new(&config)));
    }
    let world = cluster(seed, modules).await;
    for number in (0..TALKERS).step_by(2) {
        world.befriend(&account(number), &account(number + 1)).await;
    }
    for number in TALKERS..TALKERS + AWAY {
        world.make_account(&account(number)).await;
    }
    world
}

/// Runs the clients' traffic through a seed's faults. Returns the violated invariants and the clients' history.
async fn live_through(stage: &mut Stage<Talker>, seed: u64, archives: Archives) -> (Vec<Breach>, History) {
    stage.enter(TALKERS).await;
    nemesis::during(nemesis::ANY, seed, stage, 0..60, |stage| {
        befalls_a_manager(stage);
        somebody_moves(stage);
    })
    .await;
    stage.comes_to_rest().await;
    stage.enter(AWAY).await;
    stage.comes_to_rest().await;
    let seen = (0..).zip(&stage.people).map(|(number, talker)| {
        (number, Account { events: talker.events.clone(), archive: stage.archive(&account(number)), backwards: None })
    });
    let history = History(seen.collect());
    let mut breaches = stage.broken_by_routers();
    breaches.extend(check_with(archives, &history).into_iter().map(Breach::from));
    (breaches, history)
}

/// Occasionally kills a connection manager with all its connections, or drains one. A replacement starts after a while.
fn befalls_a_manager(Stage { managers, people, chance, .. }: &mut Stage<Talker>) {
    let running = managers.running();
    let manager = running[chance.of(running.len())];
    match (running.len() == MANAGERS, chance.of(1_000)) {
        (false, 0..20) => managers.start(),
        (true, 0) => managers.drain(manager, chance.milliseconds(5_000..30_000)),
        (true, 1..3) => {
            managers.kill(manager);
            let there = people.iter_mut().filter(|talker| talker.client.manager() == Some(manager));
            there.for_each(|talker| talker.client.loses_connection());
        }
        _ => {}
    }
}

fn somebody_moves(stage: &mut Stage<Talker>) {
    let which = stage.chance.of(stage.people.len());
    if !stage.is_up(which) {
        return;
    }
    let (talker, number) = (&mut stage.people[which], which as u32);
    let to = match stage.chance.of(40) {
        0 => return talker.client.loses_connection(),
        // Change networks while the message just sent is in flight.
        1 => {
            talker.says(number ^ 1);
            return talker.client.changes_network();
        }
        2..10 => return talker.client.acknowledges(),
        10..15 => TALKERS + number % AWAY,
        15..18 => (number + 2) % TALKERS,
        _ => number ^ 1,
    };
    stage.said.fetch_add(1, Ordering::Relaxed);
    talker.says(to);
}
