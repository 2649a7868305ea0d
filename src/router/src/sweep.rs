//! The timer that drives the periodic work of every shard that this router leads.

use std::sync::Arc;
use std::time::Duration;

use vesta_wire::ShardId;

use crate::clock;
use crate::router::Router;
use crate::time_slice::TimeSlice;

const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// Every tenth sweep looks at all sessions, which is expensive and rarely finds anything.
const SWEEPS_PER_FULL_SCAN: u64 = 10;
/// Sweeps the shards that this router leads periodically, until the router stops.
pub async fn run(router: Arc<Router>) {
    let mut tick = tokio::time::interval(SWEEP_INTERVAL);
    for round in 0..=u64::MAX {
        tick.tick().await;
        let now = clock::monotonic_now();
        let is_full_scan = round.is_multiple_of(SWEEPS_PER_FULL_SCAN);
        let mut sessions = 0;
        let mut detached = 0;
        let mut hibernating = 0;
        let mut slice = TimeSlice::default();
        for shard in 0..router.shard_count() {
            let Some(leader) = router.active_shard_leader(ShardId(shard)) else { continue };
            sessions += leader.state.read(|state| state.len());
            if is_full_scan {
                detached += leader
                    .state
                    .read(|state| state.all_records().filter(|it| it.resumption_if_detached().is_some()).count());
                hibernating += leader.delivery.hibernating_count();
            }
            leader.failover.sweep(now, is_full_scan);
            leader.clean_up_ended_sessions();
            slice.yield_if_expired().await;
        }
        router.managers.forget_lost_managers(now, router.config.manager_grace);
        router.metrics.sessions.set(sessions as i64);
        if is_full_scan {
            router.metrics.sessions_detached.set(detached as i64);
            router.metrics.sessions_hibernating.set(hibernating as i64);
        }
        router.metrics.managers_linked.set(router.managers.links().len() as i64);
    }
}
