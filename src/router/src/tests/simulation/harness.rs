//! The setup that all scenarios share: routers, connection managers, and simulated users with clients.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use vesta_engine::Store;
use vesta_engine::message_store::MessageEntry;
use vesta_engine::module::Module;
use vesta_tests::ledger::history::ArchivedMessage;
use vesta_xmpp::{BareJid, Envelope};

use super::bugs::InjectedBug;
use super::chat_user;
use super::client::{self, Client, ClientEvent};
use super::leaders::LeaderChecker;
use super::managers::SimulatedManagers;
use super::rng::Rng;
use super::runs::RuleViolation;
use crate::tests::test_cluster::{
    EXTRA_ROUTERS, HOST_DOMAIN, QUEUE_LIMITS, ROUTER_NAMES, TEST_FENCE, TINY_QUEUES, TestCluster, shard_of_account,
};

/// The number of connection managers that a scenario keeps running.
pub(super) const MANAGER_COUNT: usize = 2;
/// Timeout for all stanzas to be acked after the faults have healed.
const WAIT_TIMEOUT: Duration = Duration::from_secs(300);
/// How often waiting users poll their clients.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The JID of the simulated account with this number.
pub(super) fn account(number: u32) -> BareJid {
    BareJid::parse(&format!("talker-{number}@{HOST_DOMAIN}")).expect("a JID")
}

/// Extracts the account number from a JID or a nickname.
pub(super) fn account_number_of(name: &str) -> Option<u32> {
    name.strip_prefix("talker-")?.split('@').next()?.parse().ok()
}

/// Starts three routers, or five for every third seed. With five, each router holds only some shards and must be told
/// who leads the others. Odd seeds get tiny queues.
pub(super) async fn start_routers(seed: u64, modules: Vec<Arc<dyn Module>>) -> TestCluster {
    if seed % 2 == 1 {
        QUEUE_LIMITS.set(TINY_QUEUES);
    }
    let extra_routers = if seed % 3 == 1 { &EXTRA_ROUTERS[..] } else { &[] };
    TestCluster::with_disks(&[&ROUTER_NAMES, extra_routers].concat(), modules).await
}

/// A simulated user.
pub(super) trait SimulatedUser {
    /// Creates the user of the account with this number.
    fn new(number: u32) -> Self;
    /// The user's client.
    fn client(&mut self) -> &mut Client;
    /// Handles an event from the user's client.
    fn handle_event(&mut self, event: ClientEvent);
}

/// The cluster, connection managers and users of one run.
pub(super) struct Harness<P> {
    pub(super) cluster: Arc<TestCluster>,
    pub(super) managers: SimulatedManagers,
    /// Indexed by account number.
    pub(super) users: Vec<P>,
    /// How many stanzas the users have sent.
    pub(super) sent_stanza_count: Arc<AtomicUsize>,
    pub(super) rng: Rng,
    leader_checker: LeaderChecker,
}

impl<P: SimulatedUser> Harness<P> {
    /// Creates a harness without users. Enables random frame delays and plants `bug`, if given.
    pub(super) fn new(cluster: TestCluster, seed: u64, bug: Option<InjectedBug>) -> Self {
        Self::with_resume_timeout(cluster, seed, bug, Duration::from_secs(300))
    }

    /// Like [`Harness::new`], with the given `clients.resume_timeout`.
    pub(super) fn with_resume_timeout(
        cluster: TestCluster,
        seed: u64,
        bug: Option<InjectedBug>,
        resume_timeout: Duration,
    ) -> Self {
        let managers = SimulatedManagers::new(cluster.network.clone(), resume_timeout);
        Self::with_managers(cluster, seed, bug, managers)
    }

    /// Like [`Harness::new`], with a set of managers of which none has started.
    pub(super) fn with_managers(
        cluster: TestCluster,
        seed: u64,
        bug: Option<InjectedBug>,
        mut managers: SimulatedManagers,
    ) -> Self {
        let delay_rng = Mutex::new(Rng::new(seed, 4));
        let frame_delay = move || delay_rng.lock().frame_delay();
        cluster.network.frame_delay.get_or_init(|| Box::new(frame_delay));
        if let Some(bug) = bug {
            bug.inject(&cluster);
        }
        (0..MANAGER_COUNT).for_each(|_| managers.start());
        let cluster = Arc::new(cluster);
        let rng = Rng::new(seed, 0);
        Self {
            cluster,
            managers,
            users: Vec::new(),
            sent_stanza_count: Arc::default(),
            rng,
            leader_checker: LeaderChecker::default(),
        }
    }

    /// Creates an account with the clients' password.
    pub(super) async fn create_account(&self, account: &BareJid) {
        self.cluster.create_account(account).await;
        self.cluster.store.set_credentials(TEST_FENCE, account, &client::credentials()).await.expect("the store works");
    }

    /// Creates and logs in `count` more users.
    pub(super) async fn add_users(&mut self, count: u32) {
        for number in (self.users.len() as u32..).take(count as usize) {
            self.create_account(&account(number)).await;
            self.users.push(P::new(number));
        }
        self.wait_until_acked().await;
    }

    /// Advances time, then lets every user process its client's events.
    pub(super) async fn advance(&mut self, time: Duration) {
        sleep(time).await;
        self.leader_checker.sample(&self.cluster);
        for user in &mut self.users {
            while let Some(event) = user.client().poll_event() {
                user.handle_event(event);
            }
            if self.rng.chance_one_in(5) {
                user.client().close_abandoned_connection();
            }
        }
    }

    /// Connects a disconnected user to a random manager. Returns whether the user can send.
    pub(super) fn ensure_connected(&mut self, index: usize) -> bool {
        let client = self.users[index].client();
        if client.manager_index().is_none() {
            let running = self.managers.running_indexes();
            let manager = running[self.rng.next_below(running.len())];
            client.connect(manager, self.managers.connect(manager));
        }
        client.is_ready()
    }

    /// Reconnects all users and waits until all their stanzas are acked.
    pub(super) async fn wait_until_acked(&mut self) {
        let end = Instant::now() + WAIT_TIMEOUT;
        loop {
            self.advance(POLL_INTERVAL).await;
            let mut pending: Vec<_> = (0..self.users.len()).collect();
            pending.retain(|&index| !(self.ensure_connected(index) && self.users[index].client().is_fully_acked()));
            let Some(&first) = pending.first() else { return };
            assert!(Instant::now() < end, "sent stanzas are never acked: {:?}", self.users[first].client());
        }
    }

    /// Waits until all stanzas are acked, stanzas in flight have had time to arrive, and every shard has a stable
    /// leader.
    pub(super) async fn wait_until_quiescent(&mut self) {
        self.wait_until_acked().await;
        self.advance(Duration::from_secs(10)).await;
        let end = Instant::now() + WAIT_TIMEOUT;
        while !self.cluster.has_converged() {
            assert!(Instant::now() < end, "the routers never settle");
            self.advance(POLL_INTERVAL).await;
        }
        self.wait_until_acked().await;
    }

    /// The messages in an archive.
    pub(super) fn archived_messages(&self, of: &BareJid) -> Vec<ArchivedMessage> {
        let row = |entry: MessageEntry| {
            let stanza = Envelope::read_standalone(&entry.stanza).expect("a stanza was stored");
            ArchivedMessage { id: entry.id.to_string(), test_message: chat_user::parse_test_message(&stanza) }
        };
        self.cluster.store.stored_messages(of).into_iter().filter(|entry| entry.archived).map(row).collect()
    }

    /// Returns the invariant violations found in the routers themselves. Call it once every shard has a stable leader.
    pub(super) fn cluster_violations(&self) -> Vec<RuleViolation> {
        let mut violations = self.leader_checker.violations.clone();
        violations
            .extend(self.cluster.raft_failures.lock().iter().map(|details| RuleViolation::new("SoundLog", details)));
        let detached = (0..self.users.len() as u32).map(account).filter(|account| self.has_detached_session(account));
        violations.extend(
            detached
                .map(|account| RuleViolation::new("SessionKept", format!("{account} still has a detached session"))),
        );
        violations
    }

    /// Whether an account has a detached session, which would eventually expire (P5).
    fn has_detached_session(&self, account: &BareJid) -> bool {
        let shard = shard_of_account(account);
        let shard_leader =
            self.cluster.leader(shard).and_then(|name| self.cluster.router(name).active_shard_leader(shard));
        shard_leader.is_some_and(|shard_leader| {
            shard_leader
                .state
                .read(|state| state.records_of_account(account).any(|it| it.resumption_if_detached().is_some()))
        })
    }
}
