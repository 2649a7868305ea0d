//! What all plays have: routers, connection managers, and people with clients.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use vesta_engine::Store;
use vesta_engine::log::LogEntry;
use vesta_engine::module::Module;
use vesta_tests::ledger::history::Row;
use vesta_xmpp::{BareJid, Envelope};

use super::bugs::Bug;
use super::chance::Chance;
use super::client::{self, Client, News};
use super::leaders::Leaders;
use super::managers::Managers;
use super::runs::Breach;
use super::talker;
use crate::tests::world::{FENCE, HOST, LATER, NAMES, World, shard};

/// How many connection managers there should be.
pub(super) const MANAGERS: usize = 2;
/// How long it may take until all is counted when everything is in order again.
const PATIENCE: Duration = Duration::from_secs(300);
/// How often people look for news when they only wait.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// The accounts of a simulation have numbers, and are called by them.
pub(super) fn account(number: u32) -> BareJid {
    BareJid::parse(&format!("talker-{number}@{HOST}")).expect("a JID")
}

/// The number in such an address, or in a nick.
pub(super) fn number_of(name: &str) -> Option<u32> {
    name.strip_prefix("talker-")?.split('@').next()?.parse().ok()
}

/// Three routers, or five under every third seed: then each holds only some shards, and has to be told who leads the others.
pub(super) async fn cluster(seed: u64, modules: Vec<Arc<dyn Module>>) -> World {
    let more = if seed % 3 == 1 { &LATER[..] } else { &[] };
    World::with_disks(&[&NAMES, more].concat(), modules).await
}

/// Somebody on the stage.
pub(super) trait Person {
    /// Whose account has this number.
    fn new(number: u32) -> Self;
    /// Their client.
    fn client(&mut self) -> &mut Client;
    /// Something has happened to that.
    fn hears(&mut self, news: News);
}

/// See the module's documentation.
pub(super) struct Stage<P> {
    pub(super) world: Arc<World>,
    pub(super) managers: Managers,
    /// By the numbers of their accounts.
    pub(super) people: Vec<P>,
    /// How much they have sent.
    pub(super) said: Arc<AtomicUsize>,
    pub(super) chance: Chance,
    leaders: Leaders,
}

impl<P: Person> Stage<P> {
    /// Nobody is there yet. From now on frames are late at times, and there is the bug that is asked for.
    pub(super) fn set(world: World, seed: u64, bug: Option<Bug>) -> Self {
        Self::with_resume_timeout(world, seed, bug, Duration::from_secs(300))
    }

    /// The same with another `clients.resume_timeout`.
    pub(super) fn with_resume_timeout(world: World, seed: u64, bug: Option<Bug>, resume_timeout: Duration) -> Self {
        let hesitates = Mutex::new(Chance::new(seed, 4));
        let hesitation = move || hesitates.lock().hesitation();
        assert!(world.wires.hesitation.set(Box::new(hesitation)).is_ok(), "the world is new");
        if let Some(bug) = bug {
            bug.plant(&world);
        }
        let mut managers = Managers::new(world.wires.clone(), resume_timeout);
        (0..MANAGERS).for_each(|_| managers.start());
        let (world, chance) = (Arc::new(world), Chance::new(seed, 0));
        Self { world, managers, people: Vec::new(), said: Arc::default(), chance, leaders: Leaders::default() }
    }

    /// So many more people log in.
    pub(super) async fn enter(&mut self, count: u32) {
        for number in (self.people.len() as u32..).take(count as usize) {
            let account = account(number);
            self.world.make_account(&account).await;
            self.world.store.set_credentials(FENCE, &account, &client::credentials()).await.expect("the store works");
            self.people.push(P::new(number));
        }
        self.all_is_counted().await;
    }

    /// Time passes, and then everybody looks at what has come.
    pub(super) async fn passes(&mut self, time: Duration) {
        sleep(time).await;
        self.leaders.look(&self.world);
        for person in &mut self.people {
            while let Some(news) = person.client().news() {
                person.hears(news);
            }
            if self.chance.once_in(5) {
                person.client().is_missed();
            }
        }
    }

    /// Whether somebody can send. Who has no connection makes one, to whatever manager.
    pub(super) fn is_up(&mut self, which: usize) -> bool {
        let client = self.people[which].client();
        if client.manager().is_none() {
            let running = self.managers.running();
            let manager = running[self.chance.of(running.len())];
            client.connects(manager, self.managers.connect(manager));
        }
        client.is_up()
    }

    /// Everybody comes back, and waits until all that was sent is counted.
    pub(super) async fn all_is_counted(&mut self) {
        let end = Instant::now() + PATIENCE;
        loop {
            self.passes(LOOK_EVERY).await;
            let mut open: Vec<_> = (0..self.people.len()).collect();
            open.retain(|&which| !(self.is_up(which) && self.people[which].client().is_done()));
            let Some(&first) = open.first() else { return };
            assert!(Instant::now() < end, "what was sent is never counted: {:?}", self.people[first].client());
        }
    }

    /// The same, and what is still on its way has its time to come. The routers have to agree again that all is in its place.
    pub(super) async fn comes_to_rest(&mut self) {
        self.all_is_counted().await;
        self.passes(Duration::from_secs(10)).await;
        let end = Instant::now() + PATIENCE;
        while !self.world.is_settled() {
            assert!(Instant::now() < end, "the routers never settle");
            self.passes(LOOK_EVERY).await;
        }
        self.all_is_counted().await;
    }

    /// What an archive holds.
    pub(super) fn archive(&self, of: &BareJid) -> Vec<Row> {
        let row = |entry: LogEntry| {
            let stanza = Envelope::read_alone(&entry.stanza).expect("a stanza was stored");
            Row { id: entry.id.to_string(), line: talker::line(&stanza) }
        };
        self.world.store.log(of).into_iter().filter(|entry| entry.archived).map(row).collect()
    }

    /// The rules that the cluster itself has broken. To be asked when all has come to rest.
    pub(super) fn broken_by_routers(&self) -> Vec<Breach> {
        let mut breaches = self.leaders.breaches.clone();
        breaches.extend(self.world.unsound.lock().iter().map(|what| Breach::new("SoundLog", what)));
        let away = (0..self.people.len() as u32).map(account).filter(|account| self.is_taken_for_away(account));
        breaches.extend(away.map(|account| Breach::new("SessionKept", format!("{account} is taken for away"))));
        breaches
    }

    /// Whether somebody's session waits for its client: it would end after a while (P5).
    fn is_taken_for_away(&self, account: &BareJid) -> bool {
        let shard = shard(account);
        let leading = self.world.leader(shard).and_then(|name| self.world.router(name).leading(shard));
        leading
            .is_some_and(|leading| leading.state.read(|state| state.records(account).any(|it| it.detached().is_some())))
    }
}
