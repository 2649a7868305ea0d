//! The setup that all scenarios share: routers, connection managers, and simulated users with clients.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use vesta_engine::Store;
use vesta_engine::message_store::MessageEntry;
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

/// The number of connection managers that a scenario keeps running.
pub(super) const MANAGERS: usize = 2;
/// Timeout for all stanzas to be acked after the faults have healed.
const WAIT_TIMEOUT: Duration = Duration::from_secs(300);
/// How often waiting users poll their clients.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// The JID of the simulated account with this number.
pub(super) fn account(number: u32) -> BareJid {
    BareJid::parse(&format!("talker-{number}@{HOST}")).expect("a JID")
}

/// Extracts the account number from a JID or a nickname.
pub(super) fn number_of(name: &str) -> Option<u32> {
    name.strip_prefix("talker-")?.split('@').next()?.parse().ok()
}

/// Starts three routers, or five for every third seed. With five, each router holds only some shards and must be told who leads the others.
pub(super) async fn cluster(seed: u64, modules: Vec<Arc<dyn Module>>) -> World {
    let more = if seed % 3 == 1 { &LATER[..] } else { &[] };
    World::with_disks(&[&NAMES, more].concat(), modules).await
}

/// A simulated user.
pub(super) trait Person {
    /// Creates the user of the account with this number.
    fn new(number: u32) -> Self;
    /// The user's client.
    fn client(&mut self) -> &mut Client;
    /// Handles an event from the user's client.
    fn hears(&mut self, news: News);
}

/// The cluster, connection managers and users of one run.
pub(super) struct Stage<P> {
    pub(super) world: Arc<World>,
    pub(super) managers: Managers,
    /// Indexed by account number.
    pub(super) people: Vec<P>,
    /// How many stanzas the users have sent.
    pub(super) said: Arc<AtomicUsize>,
    pub(super) chance: Chance,
    leaders: Leaders,
}

impl<P: Person> Stage<P> {
    /// Creates a harness without users. Enables random frame delays and plants `bug`, if given.
    pub(super) fn set(world: World, seed: u64, bug: Option<Bug>) -> Self {
        Self::with_resume_timeout(world, seed, bug, Duration::from_secs(300))
    }

    /// Like [`Harness::new`], with the given `clients.resume_timeout`.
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

    /// Creates and logs in `count` more users.
    pub(super) async fn enter(&mut self, count: u32) {
        for number in (self.people.len() as u32..).take(count as usize) {
            let account = account(number);
            self.world.make_account(&account).await;
            self.world.store.set_credentials(FENCE, &account, &client::credentials()).await.expect("the store works");
            self.people.push(P::new(number));
        }
        self.all_is_counted().await;
    }

    /// Advances time, then lets every user process its client's events.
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

    /// Connects a disconnected user to a random manager. Returns whether the user can send.
    pub(super) fn is_up(&mut self, which: usize) -> bool {
        let client = self.people[which].client();
        if client.manager().is_none() {
            let running = self.managers.running();
            let manager = running[self.chance.of(running.len())];
            client.connects(manager, self.managers.connect(manager));
        }
        client.is_up()
    }

    /// Reconnects all users and waits until all their stanzas are acked.
    pub(super) async fn all_is_counted(&mut self) {
        let end = Instant::now() + WAIT_TIMEOUT;
        loop {
            self.passes(LOOK_EVERY).await;
            let mut open: Vec<_> = (0..self.people.len()).collect();
            open.retain(|&which| !(self.is_up(which) && self.people[which].client().is_done()));
            let Some(&first) = open.first() else { return };
            assert!(Instant::now() < end, "sent stanzas are never acked: {:?}", self.people[first].client());
        }
    }

    /// Waits until all stanzas are acked, stanzas in flight have had time to arrive, and the routers have settled.
    pub(super) async fn comes_to_rest(&mut self) {
        self.all_is_counted().await;
        self.passes(Duration::from_secs(10)).await;
        let end = Instant::now() + WAIT_TIMEOUT;
        while !self.world.is_settled() {
            assert!(Instant::now() < end, "the routers never settle");
            self.passes(LOOK_EVERY).await;
        }
        self.all_is_counted().await;
    }

    /// The messages in an archive.
    pub(super) fn archive(&self, of: &BareJid) -> Vec<Row> {
        let row = |entry: MessageEntry| {
            let stanza = Envelope::read_standalone(&entry.stanza).expect("a stanza was stored");
            Row { id: entry.id.to_string(), line: talker::line(&stanza) }
        };
        self.world.store.stored_messages(of).into_iter().filter(|entry| entry.archived).map(row).collect()
    }

    /// Returns the cluster's own rule violations. Call it after the cluster has settled.
    pub(super) fn broken_by_routers(&self) -> Vec<Breach> {
        let mut breaches = self.leaders.breaches.clone();
        breaches.extend(self.world.unsound.lock().iter().map(|what| Breach::new("SoundLog", what)));
        let away = (0..self.people.len() as u32).map(account).filter(|account| self.is_taken_for_away(account));
        breaches.extend(away.map(|account| Breach::new("SessionKept", format!("{account} is taken for away"))));
        breaches
    }

    /// Whether an account has a detached session, which would eventually expire (P5).
    fn is_taken_for_away(&self, account: &BareJid) -> bool {
        let shard = shard(account);
        let leading = self.world.leader(shard).and_then(|name| self.world.router(name).leading(shard));
        leading
            .is_some_and(|leading| leading.state.read(|state| state.records(account).any(|it| it.detached().is_some())))
    }
}
