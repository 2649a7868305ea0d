//! Starts the queues for other servers and components that earlier leaders have left in the database. The database cannot select one
//! shard's queues, so the leaderships that begin together share one read.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use vesta_wire::ids::shard_of;

use crate::federation::stored_queues;
use crate::router::Router;

/// How often to check for new leaderships.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// A read delays the next one by this much for each queue, so that more leaderships share it when shards move one after another.
const PAUSE_PER_QUEUE: Duration = Duration::from_millis(2);
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// Runs until the router stops.
pub async fn run(router: Arc<Router>) {
    let mut pause = CHECK_INTERVAL;
    loop {
        tokio::time::sleep(pause).await;
        pause = CHECK_INTERVAL;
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
        // The store logs its own outages.
        let Ok(queues) = stored_queues(&*router.store).await else { continue };
        pause = (PAUSE_PER_QUEUE * queues.len() as u32).clamp(CHECK_INTERVAL, PAUSE_MAX);
        for queue in queues {
            if let Some(leader) = waiting.get(&shard_of(queue.as_str(), router.shard_count())) {
                leader.as_federation_leadership().wake(&queue);
            }
        }
        waiting.values().for_each(|leader| leader.peers.awaits_stored_queues.store(false, Ordering::SeqCst));
    }
}
