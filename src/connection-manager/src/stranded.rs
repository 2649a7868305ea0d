//! Disconnects clients whose shard has no reachable leader, because this connection manager or a part of the cluster is partitioned. After
//! a timeout they are asked to reconnect elsewhere, as in [`crate::drain`]. Clients that can resume lose nothing.
//!
//! Shards are leaderless for a few seconds whenever a router dies, so until the timeout clients stay connected and their stanzas are
//! queued. After it, new logins are refused after a short wait, because another connection manager may be able to serve them.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use vesta_wire::ShardId;
use vesta_xmpp::hash::HashMap;

use crate::connection::Shared;
use crate::drain;

/// How often to check for shards without a reachable leader.
const EVERY: Duration = Duration::from_millis(500);
/// A shard's clients are disconnected in this many waves, to avoid a burst of reconnects at the other managers.
const WAVES: u32 = 10;

/// A shard without a leader.
#[derive(Debug)]
struct Away {
    since: Instant,
    waves_left: u32,
}

/// Disconnects clients whose shard has had no reachable leader for `time_limit`. Runs until `stop`.
pub(crate) async fn run(shared: Arc<Shared>, time_limit: Duration, stop: CancellationToken) {
    let mut ticks = tokio::time::interval(EVERY);
    let mut away: HashMap<ShardId, Away> = HashMap::default();
    while stop.run_until_cancelled(ticks.tick()).await.is_some() {
        let now = Instant::now();
        let unled = shared.uplink.unled_shards();
        away.retain(|shard, _| unled.contains(shard));
        for shard in unled {
            away.entry(shard).or_insert(Away { since: now, waves_left: WAVES });
        }
        let is_overdue = |away: &Away| now.duration_since(away.since) >= time_limit;
        // Mark the shards first, because a disconnected client may reconnect immediately.
        shared.uplink.give_up(away.iter().filter(|(_, away)| is_overdue(away)).map(|(shard, _)| *shard).collect());
        let mut asked = 0;
        for (shard, away) in away.iter_mut().filter(|(_, away)| is_overdue(away)) {
            asked += drain::ask_idlest(&shared, *shard, away.waves_left);
            away.waves_left = away.waves_left.saturating_sub(1).max(1);
        }
        if asked > 0 {
            tracing::warn!(
                clients = asked,
                "shard leaders are unreachable; asking their clients to reconnect. Check `vesta ctl cluster status`"
            );
        }
    }
}
