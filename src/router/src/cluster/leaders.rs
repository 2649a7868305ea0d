//! Exchanges shard leaders between routers. A router that holds a replica of a shard learns the leader from Raft. The
//! new leader notifies the other routers, so that stanzas reach it and the planner knows how leaderships are
//! distributed.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use vesta_wire::attach::{Leader, RouterInfo};
use vesta_wire::{ShardId, Term};

use crate::router::Router;

/// How long leader changes are batched, because elections change many shards at once.
const BATCH_DELAY: Duration = Duration::from_millis(50);
/// Delay before retrying a failed notification, and before asking for an unknown leader.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Exchanges shard leaders with the other routers until shutdown.
pub async fn run(router: Arc<Router>) {
    if router.config.is_single_node() {
        return;
    }
    let mut changes = router.watch_leader_changes();
    // The leaderships and routers of the last exchange that every router answered. `None` forces another exchange.
    let mut last_announced = None;
    loop {
        changes.borrow_and_update();
        let own = local_leaderships(&router);
        let others = router.other_routers();
        if last_announced.as_ref() != Some(&(own.clone(), others.clone())) {
            let all_answered = exchange_leaderships(&router, &own, &others).await;
            last_announced = if all_answered { Some((own, others)) } else { None };
        }
        let needs_retry = last_announced.is_none() || has_unknown_leader(&router);
        tokio::select! {
            changed = changes.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(RETRY_DELAY), if needs_retry => last_announced = None,
        }
        tokio::time::sleep(BATCH_DELAY).await;
    }
}

/// Whether the leader of a shard without a local replica is unknown. This router must then ask, because a leader that
/// was only unreachable does not announce itself again.
fn has_unknown_leader(router: &Router) -> bool {
    router.leaders().iter().any(|leader| leader.node.is_none() && router.shard_group(leader.shard).is_none())
}

/// Sends this router's leaderships to the other routers and learns theirs. Returns whether all of them answered.
async fn exchange_leaderships(router: &Router, own: &[Leader], others: &[RouterInfo]) -> bool {
    let calls = others.iter().map(|other| router.dialers.cluster.exchange_leaders(&other.address, own.to_vec()));
    let replies = join_all(calls).await;
    let mut all_answered = true;
    for theirs in replies {
        match theirs {
            Ok(leaders) => leaders.into_iter().for_each(|leader| router.learn_leader(leader)),
            Err(_) => all_answered = false,
        }
    }
    all_answered
}

/// The shards that this router leads.
pub fn local_leaderships(router: &Router) -> Vec<Leader> {
    router
        .active_shard_leaders()
        .iter()
        .map(|leading| router.leader(leading.shard))
        .filter(|it| it.node.is_some())
        .collect()
}

/// The shards that have a leader now, as reported by the leaders themselves. Leaders before `first_term` do not count.
pub async fn shards_with_leader(router: &Arc<Router>, routers: &[RouterInfo], first_term: Term) -> HashSet<ShardId> {
    let own = local_leaderships(router);
    let calls = routers.iter().map(|other| router.dialers.cluster.exchange_leaders(&other.address, own.clone()));
    let replies = join_all(calls).await;
    let reported = replies.into_iter().filter_map(Result::ok).flatten();
    reported.chain(own).filter(|leader| leader.term >= first_term).map(|leader| leader.shard).collect()
}
