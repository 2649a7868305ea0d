//! A seeded simulation of phones with push notifications (P4). They stay disconnected for longer than
//! `clients.resume_timeout`, while routers and managers fail one at a time and managers die during hand-overs. Each
//! phone must keep its first session.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use vesta_engine::module::Module;
use vesta_modules::{xep0160_offline, xep0313_archive, xep0357_push};
use vesta_tests::ledger::check::{ArchiveMode, find_violations_with};
use vesta_tests::ledger::history::{AccountHistory, Event, History};

use super::chat_user::ChatUser;
use super::harness::{Harness, account, start_routers};
use super::runs::{RuleViolation, RunOutcome};
use crate::tests::test_cluster::await_with_timeout;

const PHONE_COUNT: u32 = 8;
const FAULTS_PER_RUN: usize = 6;
const RESUME_TIMEOUT: Duration = Duration::from_secs(2);
/// The time between two faults, in which the leaders notice a lost manager and replicate its sessions.
const FAULT_INTERVAL: Duration = Duration::from_secs(15);

struct PhoneScenario {
    harness: Harness<ChatUser>,
    /// The time until which each phone stays disconnected.
    asleep_until: Vec<Instant>,
}

/// Runs the scenario with one seed. Accounts have archives if the seed is even.
pub(super) async fn run(seed: u64) -> RunOutcome {
    let start = Instant::now();
    let archives = if seed.is_multiple_of(2) { ArchiveMode::Enabled } else { ArchiveMode::None };
    let mut modules: Vec<Arc<dyn Module>> = vec![
        Arc::new(xep0160_offline::OfflineMessages::new(&Default::default())),
        Arc::new(xep0357_push::Push(Default::default())),
    ];
    if archives == ArchiveMode::Enabled {
        modules.insert(0, Arc::new(xep0313_archive::Archive::new(&Default::default())));
    }
    let cluster = start_routers(seed, modules).await;
    for number in (0..PHONE_COUNT).step_by(2) {
        cluster.subscribe_mutually(&account(number), &account(number + 1)).await;
    }
    let mut harness: Harness<ChatUser> = Harness::with_resume_timeout(cluster, seed, None, RESUME_TIMEOUT);
    harness.add_users(PHONE_COUNT).await;
    for phone in &mut harness.users {
        phone
            .client
            .send_xml("<iq type='set' id='push'><enable xmlns='urn:xmpp:push:0' jid='push.invalid' node='n'/></iq>");
    }
    harness.wait_until_acked().await;

    let mut phones = PhoneScenario { harness, asleep_until: vec![start; PHONE_COUNT as usize] };
    for _ in 0..FAULTS_PER_RUN {
        phones.inject_fault().await;
        phones.send_messages_for(FAULT_INTERVAL).await;
    }
    let PhoneScenario { mut harness, .. } = phones;
    harness.wait_until_quiescent().await;

    let mut violations = harness.cluster_violations();
    let with_new_session =
        harness.users.iter().filter(|it| it.events.iter().any(|event| matches!(event, Event::NewSession)));
    violations.extend(
        with_new_session.map(|it| {
            RuleViolation::new("SessionKept", format!("{} has lost its session", account(it.account_number)))
        }),
    );
    let seen = harness.users.iter().map(|it| {
        (
            it.account_number,
            AccountHistory {
                events: it.events.clone(),
                archive: harness.archived_messages(&account(it.account_number)),
                archive_ids_newest_first: None,
            },
        )
    });
    let history = History(seen.collect());
    violations.extend(find_violations_with(archives, &history).into_iter().map(RuleViolation::from));
    RunOutcome::from_history(seed, start, violations, &history)
}

impl PhoneScenario {
    async fn inject_fault(&mut self) {
        let cluster = self.harness.cluster.clone();
        await_with_timeout("the routers settle", cluster.wait_until_converged()).await;
        let routers = cluster.permanent_routers();
        let router = routers[self.harness.rng.next_below(routers.len())];
        let is_crash = self.harness.rng.chance_one_in(4);
        let mut fault = JoinSet::new();
        tracing::info!(router, is_crash, "injecting a fault");
        fault.spawn(async move {
            // A manager may die just before the hand-over, too.
            sleep(Duration::from_millis(20)).await;
            if is_crash {
                cluster.crash(router)
            } else {
                cluster.stop(router).await
            }
            sleep(FAULT_INTERVAL).await;
            cluster.start(router).await.expect("the router rejoins");
        });
        if !is_crash {
            let end = Instant::now() + self.harness.rng.duration_from_ms(0..60);
            while Instant::now() < end {
                self.harness.advance(Duration::from_millis(1)).await;
                self.random_user_action();
            }
            self.kill_manager();
        }
        while fault.try_join_next().is_none() {
            self.send_messages_for(Duration::from_secs(1)).await;
        }
    }

    fn kill_manager(&mut self) {
        let Harness { managers, users, rng, .. } = &mut self.harness;
        let running = managers.running_indexes();
        let manager = running[rng.next_below(running.len())];
        managers.kill(manager);
        let connected = users.iter_mut().filter(|phone| phone.client.manager_index() == Some(manager));
        connected.for_each(|phone| phone.client.drop_connection());
        managers.start();
    }

    async fn send_messages_for(&mut self, time: Duration) {
        let end = Instant::now() + time;
        while Instant::now() < end {
            let pause = self.harness.rng.duration_from_ms(0..400);
            self.harness.advance(pause).await;
            self.random_user_action();
        }
    }

    fn random_user_action(&mut self) {
        let index = self.harness.rng.next_below(PHONE_COUNT as usize);
        if Instant::now() < self.asleep_until[index] || !self.harness.ensure_connected(index) {
            return;
        }
        let phone = &mut self.harness.users[index];
        match self.harness.rng.next_below(20) {
            0 => {
                phone.client.drop_connection();
                self.asleep_until[index] = Instant::now() + self.harness.rng.duration_from_ms(0..40_000);
            }
            1..5 => phone.client.send_ack(),
            5..8 => phone.send_message((phone.account_number + 2) % PHONE_COUNT),
            _ => phone.send_message(phone.account_number ^ 1),
        }
    }
}
