//! A metered cluster with the default modules, and phones in proportion to its routers.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use vesta_engine::Timestamp;
use vesta_engine::roster::{RosterItem, Subscription};
use vesta_engine::store::{Change, Store};
use vesta_wire::ShardId;
use vesta_wire::ids::shard_of;
use vesta_xmpp::BareJid;

use super::meter::Costs;
use super::phone::{self, PEP_NODES, Phone};
use crate::tests::simulation::client;
use crate::tests::simulation::managers::SimulatedManagers;
use crate::tests::simulation::rng::Rng;
use crate::tests::test_cluster::{HOST_DOMAIN, ROUTER_NAMES, TEST_FENCE, TestCluster};

const PHONES_PER_ROUTER: usize = 40;
/// One phone in this many is logging in at a time: 20 with three routers.
const PHONES_PER_CONCURRENT_LOGIN: usize = 6;
const CONTACTS: usize = 50;
const ROOMS_PER_PHONE: usize = 3;
const OCCUPANTS: usize = 20;
const ROOMS_DOMAIN: &str = "rooms.example.com";
/// The duration of a log sync and of a database operation, and the interval at which phones read.
const TICK: Duration = Duration::from_millis(1);
/// Each router gets one message or presence change per interval.
const SEND_INTERVAL: Duration = Duration::from_millis(10);
/// How long a measurement continues after its last delivery, to include deferred commits and acks.
const SETTLING_TIME: Duration = Duration::from_secs(1);
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// How accounts and rooms are spread over the shards.
#[derive(Clone, Copy)]
pub(super) enum Spread {
    /// As their names happen to hash.
    Random,
    /// Equally, as on a large site. Otherwise chance would give some router twice its share of the few rooms.
    Even,
}

impl Spread {
    fn addresses(self, count: usize, domain: &str, shards: u32) -> Vec<BareJid> {
        let mut candidates = (0..u32::MAX).map(|number| format!("n{number}@{domain}"));
        let mut addresses = Vec::new();
        let mut rng = Rng::new(0, 0);
        for shard in (0..shards).map(ShardId).cycle().take(count) {
            let address = candidates.find(|it| matches!(self, Self::Random) || shard_of(it, shards) == shard);
            let address = BareJid::parse(&address.expect("some name hashes to the shard")).expect("a JID");
            // Shuffled, so that a phone's shard is independent of its manager and its contacts.
            addresses.insert(rng.next_below(addresses.len() + 1), address);
        }
        addresses
    }
}

pub(super) struct Site {
    cluster: TestCluster,
    managers: SimulatedManagers,
    accounts: Vec<BareJid>,
    rooms: Vec<BareJid>,
    /// In the order of `accounts`.
    phones: Vec<Phone>,
}

impl Site {
    /// Starts the routers and two managers for every three, and creates the accounts and rooms. All phones are offline
    /// afterwards.
    pub(super) async fn start(routers: usize, shards: u32, spread: Spread) -> Self {
        let mut names = ROUTER_NAMES.to_vec();
        names.extend((ROUTER_NAMES.len()..routers).map(|number| &*format!("router-{number}").leak()));
        let modules = vesta_modules::enabled_modules(&Default::default(), Timestamp(1));
        let cluster = TestCluster::metered(&names, shards, modules).await;
        names.iter().for_each(|name| cluster.disk(name).set_sync_latency(Some(TICK)));
        let mut managers = SimulatedManagers::new(cluster.network.clone(), Duration::from_secs(300));
        (0..routers * 2 / 3).for_each(|_| managers.start());
        sleep(SETTLING_TIME).await;

        let accounts = spread.addresses(routers * PHONES_PER_ROUTER, HOST_DOMAIN, shards);
        let rooms = spread.addresses(accounts.len() * ROOMS_PER_PHONE / OCCUPANTS, ROOMS_DOMAIN, shards);
        let phones =
            accounts.iter().enumerate().map(|(index, it)| Phone::new(it.clone(), format!("phone{index}"))).collect();
        let mut site = Self { cluster, managers, accounts, rooms, phones };
        site.store_accounts().await;
        site.cluster.store.set_latency(|| sleep(TICK));
        site.run_first_sessions().await;
        site
    }

    async fn store_accounts(&self) {
        let store = &self.cluster.store;
        let credentials = client::credentials();
        for (index, account) in self.accounts.iter().enumerate() {
            store.create_account(TEST_FENCE, account, &credentials, Timestamp(1)).await.expect("the store works");
            let roster = (0..CONTACTS).map(|number| {
                let item = RosterItem::new(self.contact(index, number).clone());
                let item = RosterItem { subscription: Subscription::Both, listed: true, ..item };
                Change::RosterPut { version: 1, item }
            });
            store.write(TEST_FENCE, account, roster.collect()).await.expect("the store works");
        }
    }

    async fn run_first_sessions(&mut self) {
        for index in 0..self.phones.len() {
            let rooms = self.rooms_of(index);
            self.phones[index].plan_setup(&rooms[0]);
            if index.is_multiple_of(OCCUPANTS) {
                rooms.iter().for_each(|room| self.phones[index].plan_room_creation(room));
            }
        }
        self.run_scripts().await;
        self.wait_for_deliveries(0).await;
        self.log_out().await;
    }

    /// One of a phone's contacts, who are its neighbours on a ring.
    fn contact(&self, phone: usize, number: usize) -> &BareJid {
        let count = self.accounts.len();
        let distance = number / 2 + 1;
        let offset = if number.is_multiple_of(2) { distance } else { count - distance };
        &self.accounts[(phone + offset) % count]
    }

    /// A phone's rooms. Each holds a different stretch of the ring.
    fn rooms_of(&self, phone: usize) -> [BareJid; ROOMS_PER_PHONE] {
        std::array::from_fn(|number| {
            let position = (phone + number * OCCUPANTS.div_ceil(ROOMS_PER_PHONE)) % self.accounts.len();
            self.rooms[position / OCCUPANTS * ROOMS_PER_PHONE + number].clone()
        })
    }

    /// Logs all phones in, and then out.
    pub(super) async fn measure_logins(&mut self) -> Costs {
        self.reset_meter();
        self.log_in().await;
        self.log_out().await;
        let costs = Costs::take(&self.cluster, self.phones.len());
        assert!(costs.command_count("End") >= self.phones.len(), "the measurement misses some logouts");
        costs
    }

    pub(super) async fn measure_chat_messages(&mut self) -> Costs {
        self.measure_stanzas(5, 1, |site, index, round| message("chat", site.contact(index, round))).await
    }

    pub(super) async fn measure_room_messages(&mut self) -> Costs {
        self.measure_stanzas(ROOMS_PER_PHONE, OCCUPANTS, |site, index, round| {
            message("groupchat", &site.rooms_of(index)[round])
        })
        .await
    }

    pub(super) async fn measure_presence_changes(&mut self) -> Costs {
        self.measure_stanzas(1, CONTACTS, |_, _, _| phone::presence("<status>At the ball</status>")).await
    }

    /// Has each phone send one stanza per round, which must reach `recipients` phones. `stanza` gets the phone's index
    /// and the round.
    async fn measure_stanzas(
        &mut self,
        rounds: usize,
        recipients: usize,
        stanza: fn(&Self, usize, usize) -> String,
    ) -> Costs {
        self.reset_meter();
        for round in 0..rounds {
            for first in 0..PHONES_PER_ROUTER {
                for index in (first..self.phones.len()).step_by(PHONES_PER_ROUTER) {
                    let xml = stanza(self, index, round);
                    self.phones[index].client.send_xml(&xml);
                }
                self.advance(SEND_INTERVAL).await;
            }
        }
        self.wait_for_deliveries(rounds * recipients).await;
        Costs::take(&self.cluster, rounds * self.phones.len())
    }

    fn reset_meter(&self) {
        Costs::take(&self.cluster, 0);
    }

    /// Logs all phones in, and waits until they have their contacts' PEP items.
    pub(super) async fn log_in(&mut self) {
        for index in 0..self.phones.len() {
            let rooms = self.rooms_of(index);
            self.phones[index].plan_login(&rooms);
        }
        self.run_scripts().await;
        self.wait_for_deliveries(CONTACTS * PEP_NODES.len()).await;
    }

    async fn log_out(&mut self) {
        self.phones.iter_mut().for_each(|phone| phone.client.log_out());
        self.advance(SETTLING_TIME).await;
    }

    /// Connects the phones, a limited number at a time, and waits until their scripts have finished.
    async fn run_scripts(&mut self) {
        let managers = self.managers.running_indexes().len();
        let concurrency = self.phones.len() / PHONES_PER_CONCURRENT_LOGIN;
        for index in 0..self.phones.len() {
            self.advance_until("a login finishes", |phones| {
                phones[..index].iter().filter(|it| it.is_busy()).count() < concurrency
            })
            .await;
            self.phones[index].client.connect(index % managers, self.managers.connect(index % managers));
        }
        self.advance_until("all logins finish", |phones| !phones.iter().any(Phone::is_busy)).await;
    }

    /// Waits until each phone has had `count` deliveries since the last call, and the cluster has settled.
    async fn wait_for_deliveries(&mut self, count: usize) {
        let description = format!("each phone gets {count} deliveries");
        self.advance_until(&description, |phones| phones.iter().all(|it| it.deliveries >= count)).await;
        self.advance(SETTLING_TIME).await;
        self.phones.iter_mut().for_each(|phone| phone.deliveries = 0);
    }

    async fn advance(&mut self, time: Duration) {
        let end = Instant::now() + time;
        self.advance_until("time passes", |_| Instant::now() >= end).await;
    }

    async fn advance_until(&mut self, description: &str, is_done: impl Fn(&[Phone]) -> bool) {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while !is_done(&self.phones) {
            assert!(Instant::now() < deadline, "{description}: never happened");
            sleep(TICK).await;
            self.phones.iter_mut().for_each(Phone::poll);
        }
    }
}

fn message(kind: &str, to: &BareJid) -> String {
    format!("<message type='{kind}' to='{to}'><body>Wherefore art thou?</body></message>")
}
