//! How routers tell each other who leads. A router that holds a replica of a shard knows it from there; the others are told by the new
//! leader, so that stanzas find it, and the plan knows how leaderships are spread.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use vesta_wire::ShardId;
use vesta_wire::attach::{Leader, RouterInfo};

use crate::router::Router;

/// How long news are gathered: an election settles many shards at once.
const GATHER: Duration = Duration::from_millis(50);
/// How long to wait before somebody who could not be told is told again, and before a leader who is missed is asked for.
const TELL_AGAIN: Duration = Duration::from_secs(1);

/// Runs until the router ends.
pub async fn keep(router: Arc<Router>) {
    if router.config.is_alone() {
        return;
    }
    let mut changes = router.leaders_changed();
    let mut known = None;
    loop {
        changes.borrow_and_update();
        let (own, others) = (own_leaders(&router), router.others());
        if known.as_ref() != Some(&(own.clone(), others.clone())) {
            known = tell(&router, &own, &others).await.then_some((own, others));
        }
        tokio::select! {
            changed = changes.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(TELL_AGAIN), if known.is_none() || misses_a_leader(&router) => known = None,
        }
        tokio::time::sleep(GATHER).await;
    }
}

/// Whether a leader is unknown of whom no replica here will tell. One who was only out of reach has no reason to speak again.
fn misses_a_leader(router: &Router) -> bool {
    router.leaders().iter().any(|leader| leader.node.is_none() && router.group(leader.shard).is_none())
}

/// Tells others which shards this router leads, and learns which ones they lead. Whether all have answered.
async fn tell(router: &Router, own: &[Leader], others: &[RouterInfo]) -> bool {
    let told = join_all(others.iter().map(|other| router.dialers.cluster.tell(&other.address, own.to_vec()))).await;
    let mut all = true;
    for theirs in told {
        match theirs {
            Ok(leaders) => leaders.into_iter().for_each(|leader| router.learn_leader(leader)),
            Err(_) => all = false,
        }
    }
    all
}

/// The shards that this router leads.
pub fn own_leaders(router: &Router) -> Vec<Leader> {
    router.led_shards().iter().map(|leading| router.leader(leading.shard)).filter(|it| it.node.is_some()).collect()
}

/// The shards that somebody leads at this moment, by the leaders' own account.
pub async fn led_by_all(router: &Arc<Router>, routers: &[RouterInfo]) -> HashSet<ShardId> {
    let own = own_leaders(router);
    let told = join_all(routers.iter().map(|other| router.dialers.cluster.tell(&other.address, own.clone()))).await;
    told.into_iter().flatten().flatten().chain(own).map(|leader| leader.shard).collect()
}
