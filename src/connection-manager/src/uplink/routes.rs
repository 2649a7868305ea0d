//! Which router leads which shard, as far as this manager knows, and the links that are up.

use std::sync::Arc;

use vesta_wire::attach::Leader;
use vesta_wire::ids::shard_of;
use vesta_wire::pool::PoolSlot;
use vesta_wire::{NodeId, ShardId, Term};
use vesta_xmpp::hash::HashMap;

use super::session::link::RouterLink;

/// The routing table. Terms only increase, so updates from older terms are ignored.
#[derive(Debug, Default)]
pub(super) struct Routes {
    shard_count: Option<u32>,
    /// The newest generation with which a router has reported `shard_count`. A generation rises with each resharding,
    /// so it tells which of two counts is newer.
    generation: u64,
    leaders: HashMap<ShardId, KnownLeader>,
    /// Each router's pool of links. Each shard uses one fixed link of its leader's pool.
    links: HashMap<NodeId, Vec<Arc<RouterLink>>>,
}

/// The newest report about a shard's leader.
#[derive(Debug, Default)]
struct KnownLeader {
    term: Term,
    /// `None` if no leader is known in that term.
    node: Option<NodeId>,
}

/// How a router's number of shards relates to the manager's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ShardCountUpdate {
    Unchanged,
    /// The cluster has been resharded.
    Changed,
    /// The router has missed a resharding, or belongs to another cluster.
    Refused,
}

impl Routes {
    /// Takes a router's number of shards, unless a different one has been reported with the same or a newer generation.
    pub(super) fn set_shard_count(&mut self, shards: u32, generation: u64) -> ShardCountUpdate {
        let differs = self.shard_count.is_some_and(|known| known != shards);
        let is_outdated = differs && generation <= self.generation;
        if shards == 0 || is_outdated {
            return ShardCountUpdate::Refused;
        }
        self.shard_count = Some(shards);
        self.generation = self.generation.max(generation);
        if !differs {
            return ShardCountUpdate::Unchanged;
        }
        self.leaders.retain(|shard, _| shard.0 < shards);
        ShardCountUpdate::Changed
    }

    /// One link to each linked router.
    pub(super) fn links(&self) -> Vec<Arc<RouterLink>> {
        self.links.values().filter_map(|pool| pool.first()).cloned().collect()
    }

    /// The shard of a bare JID. `None` until a router has reported the number of shards.
    pub(super) fn shard_of(&self, bare: &str) -> Option<ShardId> {
        Some(shard_of(bare, self.shard_count?))
    }

    /// Applies a leader update. Returns whether it changed the table.
    pub(super) fn update_leader(&mut self, update: Leader) -> bool {
        let known = self.leaders.entry(update.shard).or_default();
        let names_missing_leader = update.term == known.term && known.node.is_none() && update.node.is_some();
        let is_newer = update.term > known.term || names_missing_leader;
        if is_newer {
            *known = KnownLeader { term: update.term, node: update.node };
        }
        is_newer
    }

    /// The newest term known of a shard.
    pub(super) fn term(&self, shard: ShardId) -> Term {
        self.leaders.get(&shard).map(|leader| leader.term).unwrap_or_default()
    }

    /// The sum of all shards' terms. It changes with every election.
    pub(super) fn term_sum(&self) -> u64 {
        self.leaders.values().map(|leader| leader.term.0).fold(0, u64::wrapping_add)
    }

    /// The link to a shard's leader, if it is known and up.
    pub(super) fn leader_link(&self, shard: ShardId) -> Option<&Arc<RouterLink>> {
        let leader = self.leaders.get(&shard)?.node?;
        let pool = self.links.get(&leader)?;
        let slot = PoolSlot::of(shard, pool.len() as u32);
        pool.get(slot.index as usize)
    }

    /// Whether every shard's leader is known and linked.
    pub(super) fn reaches_all_leaders(&self) -> bool {
        self.shard_count.is_some_and(|shards| (0..shards).all(|shard| self.leader_link(ShardId(shard)).is_some()))
    }

    /// Whether any shard has a known and linked leader.
    ///
    /// A router that is cut off from the others still claims to lead its shards. So if only one router is linked, it
    /// must lead more than half of the shards to count.
    pub(super) fn reaches_any_leader(&self) -> bool {
        let shard_count = self.shard_count.unwrap_or(0) as usize;
        let leaderless_count = self.leaderless_shards().len();
        let has_several_routers = self.links.len() > 1;
        if has_several_routers { leaderless_count < shard_count } else { 2 * leaderless_count < shard_count }
    }

    /// The shards whose leader is not known or not linked.
    pub(super) fn leaderless_shards(&self) -> Vec<ShardId> {
        let shards = (0..self.shard_count.unwrap_or(0)).map(ShardId);
        shards.filter(|shard| self.leader_link(*shard).is_none()).collect()
    }

    /// Adds a router's links. Returns `false`, and adds nothing, if that router is already linked.
    pub(super) fn add_pool(&mut self, node: NodeId, pool: &[Arc<RouterLink>]) -> bool {
        if self.is_linked(node) {
            return false;
        }
        self.links.insert(node, pool.to_vec());
        true
    }

    /// The combined fill level of all links' send queues, for the metrics.
    pub(super) fn queue_level(&self) -> vesta_telemetry::QueueLevel {
        self.links.values().flatten().map(|link| link.queue_level()).collect()
    }

    /// Whether there is a link to any router.
    pub(super) fn has_links(&self) -> bool {
        !self.links.is_empty()
    }

    /// Whether there is a link to `node`.
    pub(super) fn is_linked(&self, node: NodeId) -> bool {
        self.links.contains_key(&node)
    }

    pub(super) fn remove_pool(&mut self, node: NodeId) {
        self.links.remove(&node);
    }

    /// The shards that a router leads.
    pub(super) fn shards_led_by(&self, node: NodeId) -> Vec<ShardId> {
        self.leaders.iter().filter(|(_, leader)| leader.node == Some(node)).map(|(shard, _)| *shard).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leader(term: u64, node: Option<u64>) -> Leader {
        Leader { shard: ShardId(3), term: Term(term), node: node.map(NodeId) }
    }

    #[test]
    fn only_a_newer_term_or_an_election_result_updates_the_route() {
        let mut routes = Routes::default();
        let table = [
            (leader(2, Some(1)), true),
            (leader(2, Some(1)), false),
            (leader(1, Some(9)), false),
            (leader(2, None), false),
            (leader(3, None), true),
            (leader(2, Some(1)), false),
            (leader(3, Some(2)), true),
        ];
        for (update, is_applied) in table {
            assert_eq!(routes.update_leader(update), is_applied, "{update:?}");
        }
        assert_eq!(routes.term(ShardId(3)), Term(3));
        assert_eq!(routes.shards_led_by(NodeId(2)), [ShardId(3)]);
    }

    #[test]
    fn shard_count_changes_only_with_a_newer_generation() {
        let mut routes = Routes::default();
        assert_eq!(routes.set_shard_count(8, 1), ShardCountUpdate::Unchanged);
        assert_eq!(routes.set_shard_count(8, 0), ShardCountUpdate::Unchanged);
        assert_eq!(routes.set_shard_count(64, 1), ShardCountUpdate::Refused);
        assert_eq!(routes.set_shard_count(64, 2), ShardCountUpdate::Changed);
        assert_eq!(routes.set_shard_count(8, 1), ShardCountUpdate::Refused);
    }
}
