//! Starts the queues for other servers and components that earlier leaders have left in the database. The leaderships
//! that begin together share one read, because it returns every queue in a single process and after resharding.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use vesta_wire::ids::shard_of;

use crate::federation::stored_queues;
use crate::router::Router;

/// How often to check for new leaderships.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Runs until the router stops.
pub async fn run(router: Arc<Router>) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        // Chosen before the read, so that it sees all writes of their predecessors.
        let waiting: BTreeMap<_, _> = router
            .all_shard_leaders()
            .into_iter()
            .filter(|leader| leader.peers.awaits_stored_queues.load(Ordering::SeqCst))
            .map(|leader| (leader.shard, leader))
            .collect();
        if waiting.is_empty() {
            continue;
        }
        let shards = Vec::from_iter(waiting.keys().copied());
        let shard_count = router.shard_count();
        // The store logs its own outages.
        let Ok(queues) = stored_queues(&*router.store, &shards, shard_count).await else { continue };
        for queue in queues {
            if let Some(leader) = waiting.get(&shard_of(queue.as_str(), shard_count)) {
                leader.as_federation_leadership().wake(&queue);
            }
        }
        waiting.values().for_each(|leader| leader.peers.awaits_stored_queues.store(false, Ordering::SeqCst));
    }
}
