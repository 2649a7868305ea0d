//! Injects network faults between the nodes one at a time, and verifies that each took effect. Clients can always reach
//! every connection manager, even one that is cut off from all other nodes.

use futures_util::future::join_all;
use tokio::time::Instant;

use super::clients::account_jid;
use super::nemesis::{ElectionMonitor, Testbed};
use super::wait_for_required_event;
use crate::network::{Host, Network, PacketLoss};
use crate::player::TestClient;
use crate::{http, poll_until};

/// A network fault. Ids such as F6 refer to the faults in `docs/developers/threats.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Partition {
    /// The connection manager with the most clients and the router that leads the most shards are cut off from all
    /// others and from the database (fault F6).
    Minority,
    /// The router that leads the most shards and the other routers don't reach each other (fault F6).
    Router,
    /// The connection manager with the most clients and the router that leads the most shards don't reach each other,
    /// and everybody else reaches both (fault F6).
    Link,
    /// Packets from the router that leads the most shards to the other routers are lost, while it still receives theirs
    /// (fault F7).
    OneWay,
    /// Two routers can't reach each other, and the third can reach both (fault F7).
    Bridge,
    /// Each of five routers reaches only its two neighbours (fault F7). Used by a separate test.
    Ring,
    /// The router that leads the most shards does not reach the database (fault F6).
    Database,
    /// No node reaches the database (fault F6).
    DatabaseIsolated,
    /// No node reaches Redis (fault F6).
    Redis,
    /// Every twentieth packet is lost, everywhere (fault F8).
    PacketLoss,
    /// Large packets are lost, everywhere (fault F8).
    LargePacketLoss,
    /// Packets are delayed, everywhere (fault F8).
    LowBandwidth,
}

impl Partition {
    /// Every fault of a network with three routers.
    pub const ALL: [Partition; 11] = [
        Partition::Minority,
        Partition::Router,
        Partition::Link,
        Partition::OneWay,
        Partition::Bridge,
        Partition::Database,
        Partition::DatabaseIsolated,
        Partition::Redis,
        Partition::PacketLoss,
        Partition::LargePacketLoss,
        Partition::LowBandwidth,
    ];
}

/// The number of messages that must get through before a fault ends, if the fault leaves other clients unaffected.
const MESSAGES_DURING_FAULT: usize = 200;
/// The number of packets that must be lost before a fault ends, if the fault soon stalls all clients.
const MIN_LOST_PACKETS: u64 = 100;

impl Testbed {
    /// Injects a network fault, verifies that it took effect, and repairs it.
    ///
    /// # Panics
    /// The fault does not take effect, or the cluster does not recover.
    pub async fn inject_partition(&mut self, network: &Network, partition: Partition) {
        let elections = ElectionMonitor::start(&self.cluster).await;
        let router = self.busiest_router().await;
        let router_host = require_host(&self.cluster.routers[router].process_options.host);
        let others: Vec<_> = self
            .cluster
            .routers
            .iter()
            .map(|it| require_host(&it.process_options.host))
            .filter(|it| *it != router_host)
            .collect();
        let started_at = Instant::now();
        match partition {
            Partition::Minority => self.isolate_minority(network, router).await,
            Partition::Router => {
                others.iter().for_each(|other| network.cut_link(&router_host, other));
                self.wait_for_leader_failover(router).await;
                self.clients.wait_for_progress(MESSAGES_DURING_FAULT).await;
            }
            Partition::Link => {
                let manager = require_host(&self.cluster.managers[self.busiest_manager()].process_options.host);
                // The connection manager and the router both stay healthy. The clients that the manager can't serve
                // move to another manager.
                self.expect_disconnection(async |_| network.cut_link(&manager, &router_host)).await;
                self.clients.wait_for_progress(MESSAGES_DURING_FAULT).await;
            }
            Partition::OneWay => {
                others.iter().for_each(|other| network.block_one_way(&router_host, other));
                self.wait_for_leader_failover(router).await;
                self.clients.wait_for_progress(MESSAGES_DURING_FAULT).await;
            }
            Partition::Bridge => {
                network.cut_link(&router_host, &others[0]);
                self.wait_for_partial_progress().await;
            }
            Partition::Ring => self.partition_into_ring(network).await,
            Partition::Database => {
                network
                    .cut_link(&router_host, self.database.host.as_ref().expect("the process has its own network host"));
                self.wait_until_not_ready(&self.cluster.routers[router]).await;
            }
            Partition::DatabaseIsolated => self.isolate_database(network).await,
            Partition::Redis => self.isolate_redis(network).await,
            Partition::PacketLoss => {
                network.inject_loss(PacketLoss::Percent(5));
                self.clients.wait_for_progress(MESSAGES_DURING_FAULT).await;
            }
            Partition::LargePacketLoss => {
                network.inject_loss(PacketLoss::LargerThan(600));
                wait_for_required_event("large packets are lost", async || {
                    (network.dropped_packets() > MIN_LOST_PACKETS).then_some(())
                })
                .await;
            }
            Partition::LowBandwidth => {
                network.limit_bandwidth();
                self.clients.wait_for_progress(MESSAGES_DURING_FAULT).await;
            }
        }
        let lost = network.dropped_packets();
        let delayed = network.delayed_packets();
        assert!(lost + delayed > 0, "the run is invalid: {partition:?} dropped and delayed no packet");
        println!("{partition:?}: {lost} packets were lost and {delayed} delayed in {:?}", started_at.elapsed());
        network.heal();
        self.cluster.wait_until_ready().await;
        self.cluster.wait_for_stable_placement().await;
        self.wait_for_shared_limits_state(true).await;
        elections.assert_no_election_storm(&self.cluster).await;
    }

    async fn isolate_minority(&mut self, network: &Network, router: usize) {
        let manager = self.busiest_manager();
        let router_host = require_host(&self.cluster.routers[router].process_options.host);
        network.isolate(&[&require_host(&self.cluster.managers[manager].process_options.host), &router_host]);
        self.wait_for_leader_failover(router).await;
        // Redirect the clients, as a load balancer does after checking each manager's readiness.
        self.wait_until_not_ready(&self.cluster.managers[manager]).await;
        let [from, to] =
            [manager, (manager + 1) % self.relays.len()].map(|it| self.cluster.endpoints.starttls_addresses[it]);
        self.expect_disconnection(async |testbed| testbed.relays[manager].redirect_to(to)).await;
        self.clients.wait_for_progress(MESSAGES_DURING_FAULT).await;
        self.relays[manager].redirect_to(from);
        // Some sessions cannot be resumed: only the isolated connection manager and router know their counts of handled
        // stanzas (XEP-0198). The same happens when both are killed.
        self.clients.wait_for_progress(0).await;
        self.allowed_new_sessions = self.clients.new_sessions();
    }

    async fn partition_into_ring(&self, network: &Network) {
        let ring: Vec<_> = self.cluster.routers.iter().map(|it| require_host(&it.process_options.host)).collect();
        for (number, one) in ring.iter().enumerate() {
            network.cut_link(one, &ring[(number + 2) % ring.len()]);
        }
        // Wait twice, because messages already in flight can satisfy the first wait, whichever routers lead the shards.
        // A message that can't reach its recipient's router bounces after a while, and is acknowledged too.
        for _ in 0..2 {
            self.clients.wait_for_progress(MESSAGES_DURING_FAULT).await;
        }
    }

    async fn isolate_database(&self, network: &Network) {
        network.isolate(&[self.database.host.as_ref().expect("the process has its own network host")]);
        join_all(self.cluster.routers.iter().map(|it| self.wait_until_not_ready(it))).await;
        let submitted = self.clients.submitted_count();
        let acked = self.clients.acked_count();
        let waiting = async || (self.clients.submitted_count() > submitted + MESSAGES_DURING_FAULT).then_some(());
        wait_for_required_event("messages wait for the database", waiting).await;
        assert_eq!(self.clients.acked_count(), acked, "messages were acked while the database was unreachable");
    }

    async fn isolate_redis(&self, network: &Network) {
        network.isolate(&[&require_host(&self.redis.as_ref().expect("the testbed has a Redis server").host)]);
        self.wait_for_shared_limits_state(false).await;
        for manager in 0..self.relays.len() {
            let visitor = self.cluster.endpoints.client_config(account_jid(0).as_str(), manager);
            TestClient::new_logged_in("a visitor", visitor).await.close_stream().await;
        }
        self.clients.wait_for_progress(MESSAGES_DURING_FAULT).await;
    }

    /// Waits until every connection manager reports that its limits are shared through Redis, or not shared, as
    /// `are_shared` says.
    async fn wait_for_shared_limits_state(&self, are_shared: bool) {
        for manager in &self.cluster.managers {
            poll_until(&format!("{} to know whether it shares its limits: {are_shared}", manager.name), async || {
                let reported = http::fetch_metric(manager.http_address, "xmpp_server_limits_shared").await?;
                (reported == i64::from(are_shared)).then_some(())
            })
            .await;
        }
    }

    /// Waits until more messages from any clients have been acknowledged.
    async fn wait_for_partial_progress(&self) {
        let before = self.clients.acked_count();
        wait_for_required_event("other clients make progress", async || {
            (self.clients.acked_count() > before + MESSAGES_DURING_FAULT).then_some(())
        })
        .await;
    }
}

fn require_host(host: &Option<Host>) -> Host {
    host.clone().expect("the process has its own network host")
}
