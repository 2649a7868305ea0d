//! A seeded simulation of phones with push notifications (P4). They sleep for longer than `clients.resume_timeout`, while routers and
//! managers fail one at a time and managers die during hand-overs. Each phone must keep its first session.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use vesta_engine::module::Module;
use vesta_modules::{xep0160_offline, xep0313_archive, xep0357_push};
use vesta_tests::ledger::check::{Archives, check_with};
use vesta_tests::ledger::history::{Account, Event, History};

use super::runs::{Breach, Outcome};
use super::stage::{Stage, account, cluster};
use super::talker::Talker;
use crate::tests::world::soon;

const PHONES: u32 = 8;
const FAULTS: usize = 6;
const RESUME_TIMEOUT: Duration = Duration::from_secs(2);
/// The time between two faults, in which the leaders notice a lost manager and replicate its sessions.
const CALM: Duration = Duration::from_secs(15);

struct Phones {
    stage: Stage<Talker>,
    /// The time until which each phone stays disconnected.
    asleep_until: Vec<Instant>,
}

/// Runs the scenario with one seed. Accounts have archives if the seed is even.
pub(super) async fn play(seed: u64) -> Outcome {
    let (begun, archives) = (Instant::now(), if seed.is_multiple_of(2) { Archives::Kept } else { Archives::None });
    let mut modules: Vec<Arc<dyn Module>> = vec![
        Arc::new(xep0160_offline::OfflineMessages::new(&Default::default())),
        Arc::new(xep0357_push::Push(Default::default())),
    ];
    if archives == Archives::Kept {
        modules.insert(0, Arc::new(xep0313_archive::Archive::new(&Default::default())));
    }
    let world = cluster(seed, modules).await;
    for number in (0..PHONES).step_by(2) {
        world.befriend(&account(number), &account(number + 1)).await;
    }
    let mut stage: Stage<Talker> = Stage::with_resume_timeout(world, seed, None, RESUME_TIMEOUT);
    stage.enter(PHONES).await;
    for phone in &mut stage.people {
        phone
            .client
            .says("<iq type='set' id='push'><enable xmlns='urn:xmpp:push:0' jid='push.invalid' node='n'/></iq>");
    }
    stage.all_is_counted().await;

    let mut phones = Phones { stage, asleep_until: vec![begun; PHONES as usize] };
    for _ in 0..FAULTS {
        phones.suffer_fault().await;
        phones.talk_for(CALM).await;
    }
    let Phones { mut stage, .. } = phones;
    stage.comes_to_rest().await;

    let mut breaches = stage.broken_by_routers();
    let renewed = stage.people.iter().filter(|it| it.events.iter().any(|event| matches!(event, Event::NewSession)));
    breaches
        .extend(renewed.map(|it| Breach::new("SessionKept", format!("{} has lost its session", account(it.number)))));
    let seen = stage.people.iter().map(|it| {
        (it.number, Account { events: it.events.clone(), archive: stage.archive(&account(it.number)), backwards: None })
    });
    let history = History(seen.collect());
    breaches.extend(check_with(archives, &history).into_iter().map(Breach::from));
    Outcome::of_history(seed, begun, breaches, &history)
}

impl Phones {
    async fn suffer_fault(&mut self) {
        let world = self.stage.world.clone();
        soon("the routers settle", world.settled()).await;
        let routers = world.residents();
        let router = routers[self.stage.chance.of(routers.len())];
        let (is_crash, mut fault) = (self.stage.chance.once_in(4), JoinSet::new());
        tracing::info!(router, is_crash, "strikes");
        fault.spawn(async move {
            // A manager may die just before the hand-over, too.
            sleep(Duration::from_millis(20)).await;
            if is_crash {
                world.crash(router)
            } else {
                world.stop(router).await
            }
            sleep(CALM).await;
            world.start(router).await.expect("it is a member");
        });
        if !is_crash {
            let end = Instant::now() + self.stage.chance.milliseconds(0..60);
            while Instant::now() < end {
                self.stage.passes(Duration::from_millis(1)).await;
                self.one_moves();
            }
            self.kill_manager();
        }
        while fault.try_join_next().is_none() {
            self.talk_for(Duration::from_secs(1)).await;
        }
    }

    fn kill_manager(&mut self) {
        let Stage { managers, people, chance, .. } = &mut self.stage;
        let running = managers.running();
        let manager = running[chance.of(running.len())];
        managers.kill(manager);
        let there = people.iter_mut().filter(|phone| phone.client.manager() == Some(manager));
        there.for_each(|phone| phone.client.loses_connection());
        managers.start();
    }

    async fn talk_for(&mut self, time: Duration) {
        let end = Instant::now() + time;
        while Instant::now() < end {
            let pause = self.stage.chance.milliseconds(0..400);
            self.stage.passes(pause).await;
            self.one_moves();
        }
    }

    fn one_moves(&mut self) {
        let which = self.stage.chance.of(PHONES as usize);
        if Instant::now() < self.asleep_until[which] || !self.stage.is_up(which) {
            return;
        }
        let phone = &mut self.stage.people[which];
        match self.stage.chance.of(20) {
            0 => {
                phone.client.loses_connection();
                self.asleep_until[which] = Instant::now() + self.stage.chance.milliseconds(0..40_000);
            }
            1..5 => phone.client.acknowledges(),
            5..8 => phone.says((phone.number + 2) % PHONES),
            _ => phone.says(phone.number ^ 1),
        }
    }
}
