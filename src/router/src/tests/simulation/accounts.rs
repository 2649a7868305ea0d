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
use super::chat_user::ChatUser;
use super::harness::{Harness, MANAGERS, account, start_routers};
use super::nemesis;
use super::runs::{Outcome, RuleViolation};
use crate::tests::world::World;

/// The number of active accounts, in pairs of contacts.
const ACTIVE_USERS: u32 = 8;
/// The number of accounts that log in only after the faults have ended.
const OFFLINE_USERS: u32 = 2;

/// Runs the simulation for one seed.
pub(super) async fn run(seed: u64, bug: Option<Bug>, archives: Archives) -> Outcome {
    let start = Instant::now();
    let mut harness = Harness::new(start_cluster(seed, archives).await, seed, bug);
    let network = harness.world.network.clone();
    let (violations, history) = tokio::select! {
        biased;
        violation = network.acked_entries.wait_for_violation() => (vec![violation], History::default()),
        seen = run_with_faults(&mut harness, seed, archives) => seen,
    };
    Outcome::from_history(seed, start, violations, &history)
}

async fn start_cluster(seed: u64, archives: Archives) -> World {
    let mut modules: Vec<Arc<dyn Module>> = vec![
        Arc::new(xep0160_offline::OfflineMessages::new(&xep0160_offline::Config::default())),
        Arc::new(xep0280_carbons::Carbons),
    ];
    if archives == Archives::Enabled {
        let config = xep0313_archive::Config { page_max: 500, ..Default::default() };
        modules.insert(0, Arc::new(xep0313_archive::Archive::new(&config)));
    }
    let world = start_routers(seed, modules).await;
    for number in (0..ACTIVE_USERS).step_by(2) {
        world.subscribe_mutually(&account(number), &account(number + 1)).await;
    }
    for number in ACTIVE_USERS..ACTIVE_USERS + OFFLINE_USERS {
        world.create_account(&account(number)).await;
    }
    world
}

/// Runs the clients' traffic while the seed's faults are injected. Returns the violated invariants and the clients' history.
async fn run_with_faults(
    harness: &mut Harness<ChatUser>,
    seed: u64,
    archives: Archives,
) -> (Vec<RuleViolation>, History) {
    harness.add_users(ACTIVE_USERS).await;
    nemesis::run_with_faults(nemesis::ALL_FAULTS, seed, harness, 0..60, |harness| {
        inject_manager_fault(harness);
        random_user_action(harness);
    })
    .await;
    harness.settle().await;
    harness.add_users(OFFLINE_USERS).await;
    harness.settle().await;
    let seen = (0..).zip(&harness.users).map(|(number, user)| {
        (
            number,
            Account {
                events: user.events.clone(),
                archive: harness.archived_messages(&account(number)),
                reverse_ids: None,
            },
        )
    });
    let history = History(seen.collect());
    let mut violations = harness.cluster_violations();
    violations.extend(check_with(archives, &history).into_iter().map(RuleViolation::from));
    (violations, history)
}

/// Occasionally kills a connection manager with all its connections, or drains one. A replacement starts after a while.
fn inject_manager_fault(Harness { managers, users, rng, .. }: &mut Harness<ChatUser>) {
    let running = managers.running_numbers();
    let manager = running[rng.below(running.len())];
    match (running.len() == MANAGERS, rng.below(1_000)) {
        (false, 0..20) => managers.start(),
        (true, 0) => managers.drain(manager, rng.duration_from_ms(5_000..30_000)),
        (true, 1..3) => {
            managers.kill(manager);
            let connected = users.iter_mut().filter(|user| user.client.manager() == Some(manager));
            connected.for_each(|user| user.client.drop_connection());
        }
        _ => {}
    }
}

fn random_user_action(harness: &mut Harness<ChatUser>) {
    let index = harness.rng.below(harness.users.len());
    if !harness.ensure_connected(index) {
        return;
    }
    let (user, number) = (&mut harness.users[index], index as u32);
    let to = match harness.rng.below(40) {
        0 => return user.client.drop_connection(),
        // Change networks while the message just sent is in flight.
        1 => {
            user.send_message(number ^ 1);
            return user.client.abandon_connection();
        }
        2..10 => return user.client.send_ack(),
        10..15 => ACTIVE_USERS + number % OFFLINE_USERS,
        15..18 => (number + 2) % ACTIVE_USERS,
        _ => number ^ 1,
    };
    harness.sent.fetch_add(1, Ordering::Relaxed);
    user.send_message(to);
}
