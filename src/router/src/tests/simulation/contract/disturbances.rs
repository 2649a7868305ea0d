//! Applies a row's disturbance while the sender writes.

use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::sleep;

use super::party::Link;
use super::run::Run;
use super::table::{Disturbance, Recipient};
use crate::tests::test_cluster::{ROUTER_NAMES, await_with_timeout};

/// Exceeds the default send window.
const BURST_COUNT: usize = 2_400;
/// The same for chat, where each message is sent to each recipient. It stays within the quota of offline messages.
const CHAT_BURST_COUNT: usize = 400;
const OUTAGE: Duration = Duration::from_secs(3);

impl Run {
    pub(super) async fn disturb(&mut self) {
        match self.row.disturbance {
            Disturbance::Burst => self.send_at_once(if self.is_chat() { CHAT_BURST_COUNT } else { BURST_COUNT }).await,
            Disturbance::SlowLink => {
                self.are_links_slow = true;
                self.send_for(Duration::from_secs(30)).await;
            }
            Disturbance::ShortOutage => self.disconnect_recipients().await,
            Disturbance::HandOver => self.restart_routers(false).await,
            Disturbance::KilledRouter => self.restart_routers(true).await,
            Disturbance::DrainedManager => {
                for manager in self.harness.managers.running_indexes() {
                    self.harness.managers.start();
                    self.send_for(Duration::from_secs(1)).await;
                    self.harness.managers.drain(manager, Duration::from_secs(10));
                    self.send_for(Duration::from_secs(12)).await;
                }
            }
            Disturbance::DatabaseAway => {
                self.harness.cluster.store.set_unavailable(true);
                self.send_for(Duration::from_secs(8)).await;
                self.harness.cluster.store.set_unavailable(false);
                self.send_for(Duration::from_secs(5)).await;
            }
        }
    }

    async fn disconnect_recipients(&mut self) {
        let affected = Vec::from_iter(Recipient::ALL.into_iter().filter(|it| !self.party(*it).is_away));
        for recipient in &affected {
            let party = self.party(*recipient);
            party.is_away = true;
            match &mut party.link {
                Link::Client(client) => client.drop_connection(),
                Link::Peer(peer) => peer.stop(),
            }
        }
        self.send_for(OUTAGE).await;
        for recipient in affected {
            let party = self.party(recipient);
            party.is_away = false;
            if let Link::Peer(peer) = &party.link {
                peer.start();
            }
        }
    }

    async fn restart_routers(&mut self, is_crash: bool) {
        for router in ROUTER_NAMES {
            let cluster = self.harness.cluster.clone();
            let mut restart = JoinSet::new();
            tracing::info!(router, is_crash, "restarting a router");
            restart.spawn(async move {
                if is_crash {
                    cluster.crash(router);
                } else {
                    cluster.stop(router).await;
                }
                sleep(OUTAGE).await;
                cluster.start(router).await.expect("the router rejoins");
                await_with_timeout("the routers settle", cluster.wait_until_converged()).await;
            });
            while restart.try_join_next().transpose().expect("the restart succeeds").is_none() {
                self.send_for(Duration::from_millis(100)).await;
            }
            self.send_for(Duration::from_secs(1)).await;
        }
    }
}
