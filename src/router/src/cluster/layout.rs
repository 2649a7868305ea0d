//! Applies a new *layout*, the division of the accounts into shards, on this router without a restart. Each layout has
//! a higher *generation* than the one that it replaces.
//!
//! The router stops its old leaders before it routes by the new shard count. Routers of different layouts refuse each
//! other's forward links, and connection managers take the count with the newest generation.

use std::collections::BTreeMap;
use std::time::Duration;

use vesta_wire::ShardId;
use vesta_wire::attach::Leader;
use vesta_wire::ids::shard_of;
use vesta_wire::raft::GroupId;

use crate::links::attach;
use crate::meta::layout::{Phase, Resharding};
use crate::meta::state::MetaState;
use crate::raft::RaftHost;
use crate::router::Router;
use crate::shard::state::{Command, ShardState, term_in_generation};

/// How often the router checks whether its old shard leaders have stopped.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Makes the router route by the layout in `state`, unless it does already. The replicas of other layouts must be
/// closed.
pub(super) async fn adopt(router: &Router, host: &RaftHost, state: &MetaState) {
    let generation = state.layout().generation;
    if generation == router.layout_generation() && state.shard_count() == router.shard_count() {
        return;
    }
    while !router.all_shard_leaders().is_empty() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    // The new generation's first term supersedes the old leaders, also in later reports from a router that lags.
    for (shard, _) in state.placements() {
        router.learn_leader(Leader { shard, term: term_in_generation(generation, 0), node: None });
    }
    router.set_layout(generation, state.shard_count());
    // A lane queues the stanzas for one shard's leader, so the old layout's lanes are obsolete.
    router.lanes.clear();
    attach::send_router_list(router);
    router.set_bootstrapped();
    router.spawn(delete_retired_groups(host.clone(), state.layout().last_retired_group));
}

/// Deletes the Raft data of earlier layouts. This also runs at each start, in case the router was down or killed.
async fn delete_retired_groups(host: RaftHost, last_retired_group: u32) {
    let mut groups = 0;
    // Group 0 is `meta`, which is never retired.
    for group in 1..=last_retired_group {
        match host.delete_group(GroupId(group)).await {
            Ok(had_data) => groups += u32::from(had_data),
            Err(error) => tracing::warn!(group, %error, "cannot delete a replaced shard's Raft data; check the disk"),
        }
    }
    if groups > 0 {
        tracing::info!(groups, "deleted the Raft data of replaced shards");
    }
}

/// The initial states of the new shards that inherit records, such as room occupants, from the replaced shards. Empty
/// unless a resharding is in its phase `Starting`.
pub(super) fn inherited_states(state: &MetaState) -> BTreeMap<ShardId, ShardState> {
    let mut states = BTreeMap::<_, ShardState>::new();
    let Some(Resharding { phase: Phase::Starting, records, shard_count }) = &state.layout().resharding else {
        return states;
    };
    for chunk in records {
        let Ok(Command::ChangeRecords { entity, changes }) = Command::decode(chunk) else {
            tracing::error!("cannot decode a replaced shard's records; report this bug");
            continue;
        };
        let shard = shard_of(entity.as_str(), *shard_count);
        states.entry(shard).or_default().apply(Command::ChangeRecords { entity, changes });
    }
    states
}
