//! Clients whose shard no router leads within reach: this connection manager is cut off, or a part of the cluster is. After a while
//! they are asked to go on elsewhere, as in [`crate::drain`]; those that can resume their sessions miss nothing.
//!
//! Leaders are away for some seconds whenever a router dies. Until then clients stay, and what they send waits. Who comes later
//! is told after a moment that it can't log in here: another connection manager may be able to serve it.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use vesta_wire::ShardId;
use vesta_xmpp::hash::HashMap;

use crate::connection::Shared;
use crate::drain;

/// How often it is looked which shards are led.
const EVERY: Duration = Duration::from_millis(500);
/// The clients of a shard are let go in so many waves, so that the other connection managers get no storm.
const WAVES: u32 = 10;

/// A shard without a leader.
#[derive(Debug)]
struct Away {
    since: Instant,
    waves_left: u32,
}

/// Lets clients go whose shard was led by nobody within reach for `patience`, until `stop`.
pub(crate) async fn run(shared: Arc<Shared>, patience: Duration, stop: CancellationToken) {
    let mut ticks = tokio::time::interval(EVERY);
    let mut away: HashMap<ShardId, Away> = HashMap::default();
    while stop.run_until_cancelled(ticks.tick()).await.is_some() {
        let now = Instant::now();
        let unled = shared.uplink.unled_shards();
        away.retain(|shard, _| unled.contains(shard));
        for shard in unled {
            away.entry(shard).or_insert(Away { since: now, waves_left: WAVES });
        }
        let is_overdue = |away: &Away| now.duration_since(away.since) >= patience;
        // First: who is asked to leave may be back at once.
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
