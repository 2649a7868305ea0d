//! A seeded simulation of message delivery between accounts (P1 to P4). They send messages to each other and to offline
//! accounts while faults hit routers, connection managers and client connections.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::time::Instant;
use vesta_engine::module::Module;
use vesta_modules::{xep0160_offline, xep0280_carbons, xep0313_archive};
use vesta_tests::ledger::check::{ArchiveMode, find_violations_with};
use vesta_tests::ledger::history::{AccountHistory, History};

use super::bugs::InjectedBug;
use super::chat_user::ChatUser;
use super::harness::{Harness, MANAGER_COUNT, account, start_routers};
use super::nemesis;
use super::runs::{RuleViolation, RunOutcome};
use crate::tests::test_cluster::TestCluster;

/// The number of active accounts, in pairs of contacts.
const ACTIVE_USER_COUNT: u32 = 8;
/// The number of accounts that log in only after the faults have ended.
const OFFLINE_USER_COUNT: u32 = 2;

/// Runs the simulation for one seed.
pub(super) async fn run(seed: u64, bug: Option<InjectedBug>, archives: ArchiveMode) -> RunOutcome {
    let start = Instant::now();
    let mut harness = Harness::new(start_cluster(seed, archives).await, seed, bug);
    let network = harness.cluster.network.clone();
    let (violations, history) = tokio::select! {
        biased;
        violation = network.acked_entries.wait_for_violation() => (vec![violation], History::default()),
        seen = run_with_faults(&mut harness, seed, archives) => seen,
    };
    RunOutcome::from_history(seed, start, violations, &history)
}

async fn start_cluster(seed: u64, archives: ArchiveMode) -> TestCluster {
    let mut modules: Vec<Arc<dyn Module>> = vec![
        Arc::new(xep0160_offline::OfflineMessages::new(&xep0160_offline::Config::default())),
        Arc::new(xep0280_carbons::Carbons),
    ];
    if archives == ArchiveMode::Enabled {
        let config = xep0313_archive::Config { page_max: 500, ..Default::default() };
        modules.insert(0, Arc::new(xep0313_archive::Archive::new(&config)));
    }
    let cluster = start_routers(seed, modules).await;
    for number in (0..ACTIVE_USER_COUNT).step_by(2) {
        cluster.subscribe_mutually(&account(number), &account(number + 1)).await;
    }
    for number in ACTIVE_USER_COUNT..ACTIVE_USER_COUNT + OFFLINE_USER_COUNT {
        cluster.create_account(&account(number)).await;
    }
    cluster
}

/// Runs the clients' traffic while the seed's faults are injected. Returns the violated invariants and the clients'
/// history.
async fn run_with_faults(
    harness: &mut Harness<ChatUser>,
    seed: u64,
    archives: ArchiveMode,
) -> (Vec<RuleViolation>, History) {
    harness.add_users(ACTIVE_USER_COUNT).await;
    nemesis::run_with_faults(nemesis::ALL_FAULTS, seed, harness, 0..60, |harness| {
        inject_manager_fault(harness);
        random_user_action(harness);
    })
    .await;
    harness.wait_until_quiescent().await;
    harness.add_users(OFFLINE_USER_COUNT).await;
    harness.wait_until_quiescent().await;
    let seen = (0..).zip(&harness.users).map(|(number, user)| {
        (
            number,
            AccountHistory {
                events: user.events.clone(),
                archive: harness.archived_messages(&account(number)),
                archive_ids_newest_first: None,
            },
        )
    });
    let history = History(seen.collect());
    let mut violations = harness.cluster_violations();
    violations.extend(find_violations_with(archives, &history).into_iter().map(RuleViolation::from));
    (violations, history)
}

/// Occasionally kills a connection manager with all its connections, or drains one. A replacement starts after a while.
fn inject_manager_fault(Harness { managers, users, rng, .. }: &mut Harness<ChatUser>) {
    let running = managers.running_indexes();
    let manager = running[rng.next_below(running.len())];
    match (running.len() == MANAGER_COUNT, rng.next_below(1_000)) {
        (false, 0..20) => managers.start(),
        (true, 0) => managers.drain(manager, rng.duration_from_ms(5_000..30_000)),
        (true, 1..3) => {
            managers.kill(manager);
            let connected = users.iter_mut().filter(|user| user.client.manager_index() == Some(manager));
            connected.for_each(|user| user.client.drop_connection());
        }
        _ => {}
    }
}

fn random_user_action(harness: &mut Harness<ChatUser>) {
    let index = harness.rng.next_below(harness.users.len());
    if !harness.ensure_connected(index) {
        return;
    }
    let user = &mut harness.users[index];
    let number = index as u32;
    let to = match harness.rng.next_below(40) {
        0 => return user.client.drop_connection(),
        // Change networks while the message just sent is in flight.
        1 => {
            user.send_message(number ^ 1);
            return user.client.abandon_connection();
        }
        2..10 => return user.client.send_ack(),
        10..15 => ACTIVE_USER_COUNT + number % OFFLINE_USER_COUNT,
        15..18 => (number + 2) % ACTIVE_USER_COUNT,
        _ => number ^ 1,
    };
    harness.sent_stanza_count.fetch_add(1, Ordering::Relaxed);
    user.send_message(to);
}
