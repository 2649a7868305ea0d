//! Injects faults one at a time, in an order derived from a seed, and verifies that each took effect.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::process::Command;
use tokio::time::Instant;

use super::clients::WorkloadClients;
use super::relay::Relay;
use super::{wait_for_required_event, wait_for_required_event_within};
use crate::deployment::{Cluster, Node};
use crate::redis::Redis;
use crate::{http, postgres};

/// A fault. Ids such as F6 refer to the faults in `docs/developers/threats.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The connection manager with the most clients is killed (fault F1), and restarts once all its clients have moved
    /// to another.
    KillManager,
    /// The router that leads the most shards is killed (fault F2).
    KillLeader,
    /// The connection manager with the most clients and the router that leads the most shards are killed at once (fault
    /// F3).
    KillManagerAndLeader,
    /// All routers but the one that leads the most shards are killed, and restart once clients have noticed (fault F4).
    KillMajority,
    /// The database crashes (fault F11).
    CrashDatabase,
    /// The database crashes, and before it is back the router that leads the most shards is killed (faults F11 and F2).
    /// That router's unstored data is lost.
    KillLeaderWithoutDatabase,
    /// The router that leads the most shards is paused, then continued (fault F9).
    PauseLeader,
    /// The connection manager with the most clients is paused (fault F9), and continued once all its clients have moved
    /// to another.
    PauseManager,
    /// The connections of the clients of one connection manager are cut.
    CutClients,
    /// All connections to the router that leads the most shards are cut: those of connection managers and of other
    /// routers.
    CutLinks,
    /// The database delays every write by some seconds (fault F13).
    SlowDatabase,
    /// The database process through which a router writes is paused (fault F13), and continued once a backlog has built
    /// up.
    StopWriter,
    /// All connection managers are killed, and all clients come back at once (fault F21).
    KillManagers,
    /// A client reads nothing, until the server gives up and ends its session (fault F20).
    StalledClient,
}

impl Fault {
    /// Every fault.
    pub const ALL: [Fault; 14] = [
        Fault::KillManager,
        Fault::KillLeader,
        Fault::KillManagerAndLeader,
        Fault::KillMajority,
        Fault::CrashDatabase,
        Fault::KillLeaderWithoutDatabase,
        Fault::PauseLeader,
        Fault::PauseManager,
        Fault::CutClients,
        Fault::CutLinks,
        Fault::SlowDatabase,
        Fault::StopWriter,
        Fault::KillManagers,
        Fault::StalledClient,
    ];
}

/// The number of messages that are sent while the database is unavailable.
const MESSAGES_DURING_DATABASE_FAULT: usize = 100;
/// How many messages must be sent, to all recipients, to fill the send window of a client that reads nothing.
const MESSAGES_TO_FILL_SEND_WINDOW: usize = 3_000;
/// The server waits up to three minutes for a client that is behind and acknowledges nothing.
const STALLED_SESSION_END_TIMEOUT: Duration = Duration::from_secs(200);

/// Schedules each of `faults` once per round, in an order derived from the seed.
pub fn shuffled_schedule<F: Copy>(faults: &[F], seed: u64, rounds: u64) -> Vec<F> {
    let mut rng = Rng(seed);
    let mut planned = Vec::new();
    for _ in 0..rounds {
        let mut round = faults.to_vec();
        for at in (1..round.len()).rev() {
            round.swap(at, rng.next_below(at + 1));
        }
        planned.extend(round);
    }
    planned
}

/// SplitMix64, so that a seed always gives the same numbers.
struct Rng(u64);

impl Rng {
    fn next_below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        ((mixed ^ (mixed >> 31)) % bound as u64) as usize
    }
}

/// Counts the Raft elections among the routers since the monitor was started.
pub struct ElectionMonitor {
    /// The latest term of each Raft group when the monitor was started.
    initial_terms: Vec<u64>,
    started_at: Instant,
}

impl ElectionMonitor {
    /// Records each Raft group's current term as the baseline.
    pub async fn start(cluster: &Cluster) -> Self {
        Self { initial_terms: cluster.status().await.terms, started_at: Instant::now() }
    }

    /// Checks the rate of elections since the start.
    ///
    /// # Panics
    /// A group has had too many elections.
    pub async fn assert_no_election_storm(self, cluster: &Cluster) {
        /// This many new terms of one group per minute are an election storm (fault F7).
        const STORM_TERMS_PER_MINUTE: u64 = 6;
        let before = self.initial_terms;
        let now = cluster.status().await.terms;
        let time = self.started_at.elapsed();
        let most = now.iter().zip(&before).map(|(now, before)| now.saturating_sub(*before)).max().unwrap_or(0);
        println!("at most {most} new terms of one group in {time:?}");
        let minutes = time.as_secs() / 60 + 1;
        assert!(most < STORM_TERMS_PER_MINUTE * minutes, "election storm: {before:?}, then {now:?}");
    }
}

/// The deployment into which faults are injected.
pub struct Testbed {
    /// The servers.
    pub cluster: Cluster,
    /// The cluster's database server.
    pub database: postgres::Server,
    /// The database's URL.
    pub database_url: String,
    /// The Redis server that the connection managers share, if any. It runs on a host of its own.
    pub redis: Option<Redis>,
    /// The relay in front of each connection manager, in the managers' order.
    pub relays: Vec<Relay>,
    /// The clients.
    pub clients: WorkloadClients,
    /// How many sessions ended because a fault made resumption impossible.
    pub allowed_new_sessions: usize,
}

impl Testbed {
    /// Injects a fault, verifies that it took effect, and repairs it.
    ///
    /// # Panics
    /// The fault does not take effect, or the cluster does not recover.
    pub async fn inject_fault(&mut self, fault: Fault) {
        match fault {
            Fault::KillManager => {
                let manager = self.busiest_manager();
                self.expect_disconnection(async |testbed| testbed.cluster.managers[manager].process.kill().await).await;
                self.clients.wait_for_progress(0).await;
                self.cluster.managers[manager].restart();
            }
            Fault::PauseManager => {
                let manager = self.busiest_manager();
                self.expect_disconnection(async |testbed| {
                    testbed.cluster.managers[manager].process.signal("STOP").await
                })
                .await;
                self.clients.wait_for_progress(0).await;
                self.cluster.managers[manager].process.signal("CONT").await;
            }
            Fault::CutClients => {
                let manager = self.busiest_manager();
                self.expect_disconnection(async |testbed| testbed.relays[manager].cut_connections()).await;
            }
            Fault::CutLinks => {
                let router = self.busiest_router().await;
                let address = self.cluster.routers[router].internal_address.expect("a router listens for other nodes");
                cut_connections_to(address).await;
            }
            Fault::SlowDatabase => self.delay_database_writes().await,
            Fault::StopWriter => self.suspend_database_writer().await,
            Fault::KillManagers => self.kill_managers().await,
            Fault::StalledClient => self.stall_client().await,
            Fault::KillLeader => {
                let router = self.busiest_router().await;
                self.cluster.routers[router].process.kill().await;
                self.wait_for_leader_failover(router).await;
                self.cluster.routers[router].restart();
            }
            Fault::KillManagerAndLeader => self.kill_manager_and_leader().await,
            Fault::KillMajority => self.kill_majority().await,
            Fault::PauseLeader => {
                let router = self.busiest_router().await;
                self.cluster.routers[router].process.signal("STOP").await;
                self.wait_for_leader_failover(router).await;
                self.cluster.routers[router].process.signal("CONT").await;
            }
            Fault::CrashDatabase => {
                self.crash_database().await;
                self.database.restart().await;
            }
            Fault::KillLeaderWithoutDatabase => self.kill_leader_without_database().await,
        }
        self.cluster.wait_until_ready().await;
        // After most faults, shard leadership is rebalanced among the routers. Wait for that to end: another fault
        // meanwhile would be a double fault, which loses state that only an old leader had.
        self.cluster.wait_for_stable_placement().await;
    }

    async fn kill_managers(&mut self) {
        self.expect_disconnection(async |testbed| {
            for manager in &mut testbed.cluster.managers {
                manager.process.kill().await;
            }
        })
        .await;
        self.cluster.managers.iter_mut().for_each(Node::restart);
        self.clients.wait_for_progress(0).await;
    }

    async fn kill_manager_and_leader(&mut self) {
        let manager = self.busiest_manager();
        let router = self.busiest_router().await;
        self.expect_disconnection(async |testbed| {
            let Cluster { managers, routers, .. } = &mut testbed.cluster;
            tokio::join!(managers[manager].process.kill(), routers[router].process.kill());
        })
        .await;
        self.wait_for_leader_failover(router).await;
        self.clients.wait_for_progress(0).await;
        // Allow the failed resumptions so far. A session's count of handled stanzas (XEP-0198) is lost only if both its
        // connection manager and its shard's leader die, as they did here.
        self.allowed_new_sessions = self.clients.new_sessions();
        self.cluster.managers[manager].restart();
        self.cluster.routers[router].restart();
    }

    /// Managers disconnect only the killed routers' clients. The survivor's clients stay until they give up themselves,
    /// which depends on how fast they send, so the run is valid without them.
    async fn kill_majority(&mut self) {
        const REMAINING_CLIENTS_TIMEOUT: Duration = Duration::from_secs(30);
        let survivor = self.busiest_router().await;
        let before = self.clients.disconnections();
        for router in self.other_routers(survivor) {
            router.process.kill().await;
        }
        let disconnected = || self.clients.disconnections() - before;
        wait_for_required_event("a client was disconnected", async || (disconnected() > 0).then_some(())).await;
        let started = Instant::now();
        while disconnected() < self.clients.online_count() && started.elapsed() < REMAINING_CLIENTS_TIMEOUT {
            tokio::time::sleep(crate::POLL_INTERVAL).await;
        }
        self.other_routers(survivor).for_each(Node::restart);
    }

    async fn kill_leader_without_database(&mut self) {
        let router = self.busiest_router().await;
        self.crash_database().await;
        let before = self.clients.submitted_count();
        wait_for_required_event("messages wait for the database", async || {
            (self.clients.submitted_count() > before + MESSAGES_DURING_DATABASE_FAULT).then_some(())
        })
        .await;
        self.cluster.routers[router].process.kill().await;
        self.wait_for_leader_failover(router).await;
        self.database.restart().await;
        self.cluster.routers[router].restart();
    }

    async fn delay_database_writes(&self) {
        let slow = postgres::Server::block_writes(&self.database_url);
        let mut submitted = self.clients.submitted_count();
        let mut acked = self.clients.acked_count();
        wait_for_required_event("messages wait for the database", async || {
            // Blocking the writes takes a moment, so restart the count while messages are still being acknowledged.
            if self.clients.acked_count() - acked >= MESSAGES_DURING_DATABASE_FAULT {
                submitted = self.clients.submitted_count();
                acked = self.clients.acked_count();
            }
            (self.clients.submitted_count() > submitted + MESSAGES_DURING_DATABASE_FAULT).then_some(())
        })
        .await;
        drop(slow);
    }

    async fn suspend_database_writer(&self) {
        let unacked = |clients: &WorkloadClients| clients.submitted_count().saturating_sub(clients.acked_count());
        let before = unacked(&self.clients);
        let acked = self.clients.acked_count();
        let stopped = postgres::Server::suspend_writer(&self.database_url).await;
        wait_for_required_event("the accounts of other shards make progress", async || {
            (self.clients.acked_count() > acked + MESSAGES_DURING_DATABASE_FAULT).then_some(())
        })
        .await;
        wait_for_required_event("messages wait for a process of the database", async || {
            (unacked(&self.clients) > before + MESSAGES_DURING_DATABASE_FAULT).then_some(())
        })
        .await;
        drop(stopped);
    }

    async fn stall_client(&mut self) {
        let (account, stalled) = self.clients.start_stalled_client(&self.cluster.endpoints).await;
        assert!(self.has_session(&account).await, "the run is invalid: the stalled client has no session");
        let written = self.clients.submitted_count();
        wait_for_required_event("many messages are sent to the stalled client", async || {
            (self.clients.submitted_count() > written + MESSAGES_TO_FILL_SEND_WINDOW).then_some(())
        })
        .await;
        self.clients.stop_flooding_stalled_client();
        let description = "the session of a client that reads nothing has ended";
        wait_for_required_event_within(STALLED_SESSION_END_TIMEOUT, description, async || {
            // Each check starts a process, which competes with the cluster for the CPU.
            tokio::time::sleep(Duration::from_secs(2)).await;
            (!self.has_session(&account).await).then_some(())
        })
        .await;
        drop(stalled);
    }

    async fn crash_database(&self) {
        self.database.crash().await;
        self.wait_until_not_ready(&self.cluster.routers[0]).await;
    }

    /// Waits until a node reports that it is not ready because a dependency is unavailable.
    pub async fn wait_until_not_ready(&self, node: &Node) {
        wait_for_required_event(&format!("{} reports that it is not ready", node.name), async || {
            http::get(node.http_address, "/readyz?require=database").await.filter(|(status, _)| *status != 200)
        })
        .await;
    }

    /// The connection manager with the most clients.
    pub(super) fn busiest_manager(&self) -> usize {
        let managers = 0..self.relays.len();
        managers.max_by_key(|manager| self.relays[*manager].connection_count()).expect("there are managers")
    }

    pub(super) async fn expect_disconnection(&mut self, inject: impl AsyncFnOnce(&mut Self)) {
        let before = self.clients.disconnections();
        inject(self).await;
        wait_for_required_event("a client has lost its connection", async || {
            (self.clients.disconnections() > before).then_some(())
        })
        .await;
    }

    async fn has_session(&self, account: &str) -> bool {
        let arguments = ["session", "list", "--account", account];
        self.cluster.endpoints.run_ctl_with_retry(&arguments, "").await.contains(&format!("{account}/"))
    }

    /// The router that leads the most shards.
    pub async fn busiest_router(&self) -> usize {
        let mut busiest = (0, 0);
        for (number, router) in self.cluster.routers.iter().enumerate() {
            busiest = busiest.max((router.led_shard_count().await.unwrap_or(0), number));
        }
        let (shards, router) = busiest;
        assert!(shards > 0, "the run is invalid: no router leads a shard");
        router
    }

    fn other_routers(&mut self, except: usize) -> impl Iterator<Item = &mut Node> {
        self.cluster
            .routers
            .iter_mut()
            .enumerate()
            .filter(move |(number, _)| *number != except)
            .map(|(_, router)| router)
    }

    /// Waits until the routers other than `failed_router` lead all shards.
    pub async fn wait_for_leader_failover(&self, failed_router: usize) {
        wait_for_required_event("other routers lead all shards", async || {
            self.cluster.others_lead_all_shards(failed_router).await.then_some(())
        })
        .await;
    }
}

/// Cuts all TCP connections to a listener on this machine, at both ends.
async fn cut_connections_to(address: SocketAddr) {
    let port = format!(":{}", address.port());
    let arguments = ["-K", "-H", "-t", "state", "established", "dport", "=", &port];
    let direct = Command::new("ss").args(arguments).output().await.expect("ss is installed (Debian: iproute2)");
    let mut cut = direct.stdout;
    if cut.is_empty() {
        // Killing sockets requires root.
        let output = Command::new("sudo").args(["-n", "ss"]).args(arguments).output().await;
        cut = output.map(|output| output.stdout).unwrap_or_default();
    }
    assert!(!cut.is_empty(), "the run is invalid: no connection to {address} was cut; is this run by root?");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_plan_is_deterministic_per_seed_and_each_round_has_every_fault() {
        let two = shuffled_schedule(&Fault::ALL, 7, 2);
        assert_eq!(two, shuffled_schedule(&Fault::ALL, 7, 2));
        assert_ne!(two, shuffled_schedule(&Fault::ALL, 8, 2));
        for round in two.chunks(Fault::ALL.len()) {
            assert!(Fault::ALL.iter().all(|fault| round.contains(fault)), "{round:?}");
        }
    }
}
