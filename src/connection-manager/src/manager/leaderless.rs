//! Disconnects clients whose shard has no reachable leader, because this connection manager or a part of the cluster is
//! partitioned. After a timeout they are asked to reconnect elsewhere, as in [`super::drain`]. Clients that can resume
//! lose nothing.
//!
//! Shards are leaderless for a few seconds whenever a router dies, so until `leader_timeout` clients stay connected and
//! their stanzas are queued. After that timeout, new logins are refused after a short wait, because another connection
//! manager may be able to serve them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use vesta_wire::ShardId;
use vesta_xmpp::hash::HashMap;

use super::drain;
use crate::state::ManagerState;

/// How often to check for shards without a reachable leader.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// A shard's clients are disconnected in this many waves, to avoid a burst of reconnects at the other managers.
const DISCONNECT_WAVES: u32 = 10;

/// A shard without a leader.
#[derive(Debug)]
struct LeaderlessShard {
    leaderless_since: Instant,
    waves_left: u32,
}

/// Disconnects clients whose shard has had no reachable leader for `time_limit`. Runs until `stop`.
pub(crate) async fn run(shared: Arc<ManagerState>, time_limit: Duration, stop: CancellationToken) {
    let mut ticks = tokio::time::interval(CHECK_INTERVAL);
    let mut leaderless: HashMap<ShardId, LeaderlessShard> = HashMap::default();
    while stop.run_until_cancelled(ticks.tick()).await.is_some() {
        let now = Instant::now();
        update_leaderless_shards(&mut leaderless, &shared, now);
        let disconnected = disconnect_overdue(&mut leaderless, &shared, time_limit, now);
        if disconnected > 0 {
            tracing::warn!(
                clients = disconnected,
                "shard leaders are unreachable; asking their clients to reconnect. Check `vesta ctl cluster status`"
            );
        }
    }
}

/// Forgets the shards that have a leader again, and adds those that have just lost theirs.
fn update_leaderless_shards(leaderless: &mut HashMap<ShardId, LeaderlessShard>, shared: &ManagerState, now: Instant) {
    let unreachable = BTreeSet::from_iter(shared.uplink.leaderless_shards());
    leaderless.retain(|shard, _| unreachable.contains(shard));
    for shard in unreachable {
        leaderless.entry(shard).or_insert(LeaderlessShard { leaderless_since: now, waves_left: DISCONNECT_WAVES });
    }
}

/// Disconnects one wave of clients from each shard that has had no leader for `time_limit`. Returns their number.
fn disconnect_overdue(
    leaderless: &mut HashMap<ShardId, LeaderlessShard>,
    shared: &ManagerState,
    time_limit: Duration,
    now: Instant,
) -> usize {
    let is_overdue = |state: &LeaderlessShard| now.duration_since(state.leaderless_since) >= time_limit;
    // Mark the shards first, because a disconnected client may reconnect immediately.
    let overdue_shards = leaderless.iter().filter(|(_, state)| is_overdue(state)).map(|(shard, _)| *shard).collect();
    shared.uplink.set_unreachable_shards(overdue_shards);
    let mut disconnected = 0;
    for (shard, state) in leaderless.iter_mut().filter(|(_, state)| is_overdue(state)) {
        disconnected += drain::disconnect_idlest(shared, *shard, state.waves_left);
        // The last wave repeats for as long as the shard has no leader.
        state.waves_left = state.waves_left.saturating_sub(1).max(1);
    }
    disconnected
}
