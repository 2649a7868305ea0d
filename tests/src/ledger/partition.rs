//! Injects network faults between the nodes one at a time, and verifies that each took effect. Clients can always reach every connection
//! manager, even one that is cut off from all other nodes.

use futures_util::future::join_all;
use tokio::time::Instant;

use super::crew::account;
use super::nemesis::{Elections, Scene};
use super::prove;
use crate::network::{Host, Loss, Network};
use crate::player::Player;
use crate::{http, until};

/// A network fault. The number in brackets refers to the design's list of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Partition {
    /// The connection manager with the most clients and the router that leads the most shards are cut off from all others and from
    /// the database (F6).
    Minority,
    /// The router that leads the most shards and the other routers don't reach each other (F6).
    Router,
    /// The connection manager with the most clients and the router that leads the most shards don't reach each other, and everybody else
    /// reaches both (F6).
    Link,
    /// Packets from the router that leads the most shards to the other routers are lost, while it still receives theirs (F7).
    Mute,
    /// Two routers don't reach each other, and the third one reaches both (F7).
    Bridge,
    /// Each of five routers reaches only its two neighbours (F7). Used by a separate test.
    Ring,
    /// The router that leads the most shards does not reach the database (F6).
    Database,
    /// No node reaches the database (F6).
    DatabaseAlone,
    /// No node reaches Redis (F6).
    Redis,
    /// Every twentieth packet is lost, everywhere (F8).
    Flaky,
    /// Large packets are lost, everywhere (F8).
    SmallPackets,
    /// Packets are delayed, everywhere (F8).
    Narrow,
}

impl Partition {
    /// Every fault of a network with three routers.
    pub const ALL: [Partition; 11] = [
        Partition::Minority,
        Partition::Router,
        Partition::Link,
        Partition::Mute,
        Partition::Bridge,
        Partition::Database,
        Partition::DatabaseAlone,
        Partition::Redis,
        Partition::Flaky,
        Partition::SmallPackets,
        Partition::Narrow,
    ];
}

/// The number of messages that must get through before a fault ends, if the fault leaves other clients unaffected.
const MEANWHILE: usize = 200;
/// The number of packets that must be lost before a fault ends, if the fault soon stalls all clients.
const LOST: u64 = 100;

impl Scene {
    /// Injects a network fault, verifies that it took effect, and repairs it.
    ///
    /// # Panics
    /// The fault does not take effect, or the cluster does not recover.
    pub async fn suffer_partition(&mut self, network: &Network, partition: Partition) {
        let elections = Elections::watch(&self.cluster).await;
        let router = self.busiest_router().await;
        let own = host(&self.cluster.routers[router].place.host);
        let others: Vec<_> =
            self.cluster.routers.iter().map(|it| host(&it.place.host)).filter(|it| *it != own).collect();
        let begun = Instant::now();
        match partition {
            Partition::Minority => self.cut_minority_off(network, router).await,
            Partition::Router => {
                others.iter().for_each(|other| network.cut(&own, other));
                self.others_lead(router).await;
                self.crew.goes_on(MEANWHILE).await;
            }
            Partition::Link => {
                let manager = host(&self.cluster.managers[self.busiest_manager()].place.host);
                // Both nodes are healthy. The clients that the manager can't serve move to another manager.
                self.clients_notice(async |_| network.cut(&manager, &own)).await;
                self.crew.goes_on(MEANWHILE).await;
            }
            Partition::Mute => {
                others.iter().for_each(|other| network.silence(&own, other));
                self.others_lead(router).await;
                self.crew.goes_on(MEANWHILE).await;
            }
            Partition::Bridge => {
                network.cut(&own, &others[0]);
                self.some_go_on().await;
            }
            Partition::Ring => self.arrange_ring(network).await,
            Partition::Database => {
                network.cut(&own, self.database.host.as_ref().expect("it has a host of its own"));
                self.is_not_ready(&self.cluster.routers[router]).await;
            }
            Partition::DatabaseAlone => self.cut_database_off(network).await,
            Partition::Redis => self.cut_redis_off(network).await,
            Partition::Flaky => {
                network.lose(Loss::Percent(5));
                self.crew.goes_on(MEANWHILE).await;
            }
            Partition::SmallPackets => {
                network.lose(Loss::Above(600));
                prove("large packets are lost", async || (network.lost() > LOST).then_some(())).await;
            }
            Partition::Narrow => {
                network.narrow();
                self.crew.goes_on(MEANWHILE).await;
            }
        }
        let (lost, waited) = (network.lost(), network.waited());
        assert!(lost + waited > 0, "the run is invalid: {partition:?} dropped and delayed no packet");
        println!("{partition:?}: {lost} packets were lost and {waited} waited in {:?}", begun.elapsed());
        network.heal();
        self.cluster.ready().await;
        self.cluster.settled().await;
        self.limits_are_shared(true).await;
        elections.judge(&self.cluster).await;
    }

    async fn cut_minority_off(&mut self, network: &Network, router: usize) {
        let manager = self.busiest_manager();
        let own = host(&self.cluster.routers[router].place.host);
        network.cut_off(&[&host(&self.cluster.managers[manager].place.host), &own]);
        self.others_lead(router).await;
        // Redirect the clients, as a load balancer does after checking each manager's readiness.
        self.is_not_ready(&self.cluster.managers[manager]).await;
        let [from, to] = [manager, (manager + 1) % self.relays.len()].map(|it| self.cluster.access.starttls[it]);
        self.clients_notice(async |scene| scene.relays[manager].lead_to(to)).await;
        self.crew.goes_on(MEANWHILE).await;
        self.relays[manager].lead_to(from);
        // As when both are killed, no other node knows the handled counts of their clients.
        self.crew.goes_on(0).await;
        self.excused = self.crew.new_sessions();
    }

    async fn arrange_ring(&self, network: &Network) {
        let ring: Vec<_> = self.cluster.routers.iter().map(|it| host(&it.place.host)).collect();
        for (number, one) in ring.iter().enumerate() {
            network.cut(one, &ring[(number + 2) % ring.len()]);
        }
        // Wait twice, because messages already in flight satisfy the first wait under any leader. A message that can't reach its
        // recipient's router bounces after a while, and is acknowledged too.
        for _ in 0..2 {
            self.crew.goes_on(MEANWHILE).await;
        }
    }

    async fn cut_database_off(&self, network: &Network) {
        network.cut_off(&[self.database.host.as_ref().expect("it has a host of its own")]);
        join_all(self.cluster.routers.iter().map(|it| self.is_not_ready(it))).await;
        let (taken, counted) = (self.crew.taken(), self.crew.counted());
        let waiting = async || (self.crew.taken() > taken + MEANWHILE).then_some(());
        prove("messages wait for the database", waiting).await;
        assert_eq!(self.crew.counted(), counted, "messages were acked while the database was unreachable");
    }

    async fn cut_redis_off(&self, network: &Network) {
        network.cut_off(&[&host(&self.redis.as_ref().expect("there is one").host)]);
        self.limits_are_shared(false).await;
        for manager in 0..self.relays.len() {
            let visitor = self.cluster.access.client(account(0).as_str(), manager);
            Player::logged_in("a visitor", visitor).await.leave().await;
        }
        self.crew.goes_on(MEANWHILE).await;
    }

    /// Waits until every connection manager reports that its limits are shared, or not shared, as `are_shared` says.
    async fn limits_are_shared(&self, are_shared: bool) {
        for manager in &self.cluster.managers {
            until(&format!("{} to know whether it shares its limits: {are_shared}", manager.name), async || {
                let told = http::metric(manager.http, "xmpp_server_limits_shared").await?;
                (told == i64::from(are_shared)).then_some(())
            })
            .await;
        }
    }

    /// Waits until more messages from any clients have been acknowledged.
    async fn some_go_on(&self) {
        let before = self.crew.counted();
        prove("others go on", async || (self.crew.counted() > before + MEANWHILE).then_some(())).await;
    }
}

fn host(host: &Option<Host>) -> Host {
    host.clone().expect("it has a host of its own")
}
