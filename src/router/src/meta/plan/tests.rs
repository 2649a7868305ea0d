//! Tests that the planner's guarantees hold from any starting state, for any order of steps, and when routers fail in
//! between.

use super::*;

/// A model cluster that executes plans. A seed determines the order of events.
struct ModelCluster {
    view: ClusterView,
    seed: u64,
    last_node_id: u64,
    move_count: usize,
}

impl ModelCluster {
    /// A newly bootstrapped cluster: one router that holds and leads every shard.
    fn bootstrapped(shards: usize, seed: u64) -> Self {
        let replicas = ShardReplicas { voters: vec![NodeId(1)], target_voters: Vec::new(), leader: Some(NodeId(1)) };
        let view = ClusterView { members: Vec::new(), shards: vec![replicas; shards] };
        let mut cluster = Self { view, seed, last_node_id: 0, move_count: 0 };
        cluster.join("");
        cluster
    }

    /// Returns a pseudo-random number less than `bound` (xorshift), so that the same seed gives the same run.
    fn random_below(&mut self, bound: usize) -> usize {
        self.seed ^= self.seed << 13;
        self.seed ^= self.seed >> 7;
        self.seed ^= self.seed << 17;
        (self.seed % bound as u64) as usize
    }

    fn join(&mut self, zone: &str) -> NodeId {
        self.last_node_id += 1;
        let node = NodeId(self.last_node_id);
        let name = format!("sr-{node}").into();
        self.view.members.push(Member {
            node,
            name,
            zone: zone.into(),
            is_leaving: false,
            is_unreachable: false,
            is_slow: false,
        });
        node
    }

    fn join_up_to(&mut self, size: usize) {
        while self.staying_count() < size {
            self.join("");
        }
    }

    fn member(&mut self, node: NodeId) -> &mut Member {
        self.view.members.iter_mut().find(|member| member.node == node).expect("a member")
    }

    fn is_reachable(&self, node: NodeId) -> bool {
        self.view.members.iter().any(|member| member.node == node && !member.is_unreachable)
    }

    fn staying_count(&self) -> usize {
        self.view.members.iter().filter(|member| !member.is_leaving).count()
    }

    fn has_majority(&self, voters: &[NodeId]) -> bool {
        voters.is_empty() || 2 * voters.iter().filter(|node| self.is_reachable(**node)).count() > voters.len()
    }

    fn all_shards_have_quorum(&self) -> bool {
        self.view.shards.iter().all(|it| self.has_majority(&it.voters) && self.has_majority(&it.target_voters))
    }

    /// Makes a plan, checks and starts each step, and returns the number of steps.
    fn plan_and_start_steps(&mut self) -> usize {
        let steps = plan(&self.view);
        let mut touched = std::collections::BTreeSet::new();
        for step in &steps {
            assert!(touched.insert(step.shard()), "two steps for one shard: {steps:?}");
            match step {
                Step::Move { shard, target_voters: to } => {
                    self.check_move(*shard, to);
                    self.view.shards[shard.0 as usize].target_voters = to.clone();
                    self.move_count += 1;
                }
                Step::HandOver { shard, to } => {
                    let replicas = &mut self.view.shards[shard.0 as usize];
                    assert!(replicas.voters.contains(to) && replicas.target_voters.is_empty());
                    replicas.leader = Some(*to);
                }
            }
        }
        steps.len()
    }

    fn check_move(&self, shard: ShardId, to: &[NodeId]) {
        let replicas = &self.view.shards[shard.0 as usize];
        let lost = |node: &NodeId| !replicas.voters.contains(node) && !self.is_reachable(*node);
        assert!(
            replicas.target_voters.is_empty() || replicas.target_voters.iter().any(lost),
            "one change at a time: {replicas:?}"
        );
        let mut unique = to.to_vec();
        unique.sort_unstable();
        unique.dedup();
        assert_eq!(unique.len(), to.len(), "a router votes once");
        assert!(self.has_majority(&replicas.voters) && self.has_majority(to), "{replicas:?} → {to:?}");
        assert!(
            to.len() >= REPLICAS_PER_SHARD.min(self.staying_count()).min(replicas.voters.len()),
            "{replicas:?} → {to:?}"
        );
        for node in to.iter().filter(|node| !replicas.voters.contains(node)) {
            let member = self.view.members.iter().find(|it| it.node == *node).expect("a member");
            assert!(!member.is_leaving && !member.is_unreachable, "{member:?} gets a shard");
        }
    }

    /// Completes a shard's change of voters if both the old and the new voters have a quorum.
    fn finish_move(&mut self, shard: usize) {
        let replicas = self.view.shards[shard].clone();
        if replicas.target_voters.is_empty()
            || !self.has_majority(&replicas.voters)
            || !self.has_majority(&replicas.target_voters)
        {
            return;
        }
        self.view.shards[shard].voters = replicas.target_voters;
        self.view.shards[shard].target_voters = Vec::new();
        self.elect_leaders();
    }

    fn elect_leaders(&mut self) {
        for shard in 0..self.view.shards.len() {
            let replicas = &self.view.shards[shard];
            if replicas.leader.is_none_or(|leader| !self.is_reachable(leader) || !replicas.voters.contains(&leader)) {
                let candidates: Vec<_> =
                    replicas.voters.iter().copied().filter(|node| self.is_reachable(*node)).collect();
                let at = self.random_below(candidates.len().max(1));
                self.view.shards[shard].leader = candidates.get(at).copied();
            }
        }
    }

    /// Applies a random event: a router dies, comes back, joins or is decommissioned.
    fn apply_random_event(&mut self) {
        let at = self.random_below(self.view.members.len());
        let Member { node, is_unreachable, is_leaving, .. } = self.view.members[at];
        match self.random_below(4) {
            0 if !is_unreachable => {
                self.member(node).is_unreachable = true;
                // Quorum loss is outside the scope of these tests.
                if !self.all_shards_have_quorum() {
                    self.member(node).is_unreachable = false;
                }
                self.elect_leaders();
            }
            1 => self.member(node).is_unreachable = false,
            2 if self.view.members.len() < 16 => {
                self.join("");
            }
            3 if !is_leaving && self.staying_count() > 1 => self.member(node).is_leaving = true,
            _ => {}
        }
    }

    /// Executes plans until none has any steps, and removes leaving routers that no longer hold a replica.
    fn run_until_stable(&mut self) {
        for _ in 0..10_000 {
            let planned = self.plan_and_start_steps();
            let moving: Vec<_> =
                (0..self.view.shards.len()).filter(|at| !self.view.shards[*at].target_voters.is_empty()).collect();
            if planned == 0 && moving.is_empty() {
                let shards = &self.view.shards;
                let holds = |node| shards.iter().any(|replicas| replicas.voters.contains(&node));
                self.view.members.retain(|member| !member.is_leaving || holds(member.node));
                return;
            }
            if !moving.is_empty() {
                let at = self.random_below(moving.len());
                self.finish_move(moving[at]);
            }
        }
        panic!("planning does not terminate: {:?}", self.view);
    }

    /// Asserts that the cluster is fully replicated and balanced. Zones are not checked.
    fn assert_balanced(&self) {
        let size = REPLICAS_PER_SHARD.min(self.staying_count());
        for replicas in &self.view.shards {
            assert_eq!(replicas.voters.len(), size, "{replicas:?}");
        }
        assert!(self.view.members.iter().all(|member| !member.is_leaving), "{:?}", self.view.members);
        self.assert_evenly_distributed("replicas", |replicas, node| replicas.voters.contains(&node));
        self.assert_evenly_distributed("leaderships", |replicas, node| replicas.leader == Some(node));
    }

    fn assert_evenly_distributed(&self, label: &str, counts: impl Fn(&ShardReplicas, NodeId) -> bool) {
        let count = |member: &Member| self.view.shards.iter().filter(|it| counts(it, member.node)).count();
        let counts: Vec<_> = self.view.members.iter().map(count).collect();
        assert!(counts.iter().max() <= counts.iter().min().map(|least| least + 1).as_ref(), "{label}: {counts:?}");
    }
}

#[test]
fn shards_stay_balanced_when_scaling_from_one_router_to_sixteen_and_back() {
    for (shards, seed) in [(64, 1), (8, 2), (100, 3)] {
        let mut cluster = ModelCluster::bootstrapped(shards, seed);
        for size in [1, 3, 5, 9, 16, 9, 5, 3, 1, 2, 1] {
            cluster.join_up_to(size);
            while cluster.staying_count() > size {
                let staying: Vec<_> =
                    cluster.view.members.iter().filter(|it| !it.is_leaving).map(|it| it.node).collect();
                let at = cluster.random_below(staying.len());
                cluster.member(staying[at]).is_leaving = true;
            }
            cluster.run_until_stable();
            cluster.assert_balanced();
        }
    }
}

#[test]
fn placement_converges_after_random_disturbances() {
    for seed in 1..=100 {
        println!("seed {seed}");
        let shards = 1 + seed as usize % 24;
        let mut cluster = ModelCluster::bootstrapped(shards, seed * 0x9e37_79b9);
        for _ in 0..200 {
            match cluster.random_below(3) {
                0 => cluster.apply_random_event(),
                1 => drop(cluster.plan_and_start_steps()),
                _ => {
                    let at = cluster.random_below(shards);
                    cluster.finish_move(at);
                }
            }
        }
        cluster.view.members.iter_mut().for_each(|member| member.is_unreachable = false);
        cluster.elect_leaders();
        cluster.run_until_stable();
        cluster.assert_balanced();
    }
}

#[test]
fn adding_or_removing_a_router_moves_only_its_share_of_replicas() {
    let mut cluster = ModelCluster::bootstrapped(64, 7);
    cluster.join_up_to(5);
    cluster.run_until_stable();
    cluster.move_count = 0;
    let sixth = cluster.join("");
    cluster.run_until_stable();
    assert_eq!(cluster.move_count, 64 * REPLICAS_PER_SHARD / 6, "only the new router's share moves");
    cluster.move_count = 0;
    cluster.member(sixth).is_leaving = true;
    cluster.run_until_stable();
    assert_eq!(cluster.move_count, 64 * REPLICAS_PER_SHARD / 6, "only the leaving router's replicas move");
    cluster.assert_balanced();
}

#[test]
fn moves_are_limited_per_router() {
    // Each of ten routers has the only replica of ten shards.
    let mut cluster = ModelCluster::bootstrapped(100, 1);
    cluster.join_up_to(10);
    for (replicas, node) in cluster.view.shards.iter_mut().zip((1..=10).map(NodeId).cycle()) {
        replicas.voters = vec![node];
        replicas.leader = Some(node);
    }
    assert!(cluster.plan_and_start_steps() >= 10);
    assert_eq!(cluster.plan_and_start_steps(), 0);
    assert_eq!(Planner::new(&cluster.view).step_counts.into_values().max(), Some(STEPS_PER_ROUTER_MIN));
}

#[test]
fn placing_more_shards_takes_about_as_many_rounds() {
    let [few, many] = [192, 1024].map(|shards| {
        let mut cluster = ModelCluster::bootstrapped(shards, 1);
        let mut rounds = 0;
        cluster.join_up_to(3);
        while cluster.plan_and_start_steps() > 0 {
            (0..shards).for_each(|shard| cluster.finish_move(shard));
            rounds += 1;
        }
        cluster.assert_balanced();
        rounds
    });
    assert!(many <= 2 * few, "{few} and {many} rounds");
}

#[test]
fn restarted_router_gets_its_share_of_leaderships_and_no_others_move() {
    let mut cluster = ModelCluster::bootstrapped(300, 1);
    cluster.join_up_to(3);
    for (replicas, leader) in cluster.view.shards.iter_mut().zip([1, 1, 2].into_iter().cycle()) {
        replicas.voters = [1, 2, 3].map(NodeId).into();
        replicas.leader = Some(NodeId(leader));
    }
    let rounds = std::iter::repeat_with(|| cluster.plan_and_start_steps());
    assert_eq!(rounds.take_while(|steps| *steps > 0).sum::<usize>(), 100);
    cluster.assert_balanced();
}

#[test]
fn slow_router_keeps_its_replicas_and_leads_nothing_until_it_recovers() {
    for size in [2, 3, 5, 12] {
        let mut cluster = ModelCluster::bootstrapped(64, 7);
        cluster.join_up_to(size);
        cluster.run_until_stable();
        let move_count = cluster.move_count;
        cluster.member(NodeId(2)).is_slow = true;
        cluster.run_until_stable();
        assert!(cluster.view.shards.iter().all(|shard| shard.leader != Some(NodeId(2))), "{size}");
        cluster.member(NodeId(2)).is_slow = false;
        cluster.run_until_stable();
        cluster.assert_balanced();
        assert_eq!(cluster.move_count, move_count);
    }
}

#[test]
fn unreachable_router_keeps_its_replicas() {
    let mut cluster = ModelCluster::bootstrapped(16, 8);
    cluster.join_up_to(5);
    cluster.run_until_stable();
    cluster.move_count = 0;
    cluster.member(NodeId(2)).is_unreachable = true;
    cluster.elect_leaders();
    cluster.run_until_stable();
    assert_eq!(cluster.move_count, 0);
    // Once the lost router is decommissioned, its replicas move to other routers.
    cluster.member(NodeId(2)).is_leaving = true;
    cluster.run_until_stable();
    cluster.assert_balanced();
}

#[test]
fn voters_of_a_shard_are_in_different_zones() {
    let mut cluster = ModelCluster::bootstrapped(64, 9);
    cluster.member(NodeId(1)).zone = "a".into();
    for zone in ["a", "b", "b", "c", "c", "a"] {
        cluster.join(zone);
    }
    cluster.run_until_stable();
    for replicas in &cluster.view.shards {
        let mut zones: Vec<_> =
            replicas.voters.iter().map(|node| cluster.view.members[node.0 as usize - 1].zone.clone()).collect();
        zones.sort_unstable();
        assert_eq!(zones, ["a", "b", "c"].map(Arc::from));
    }
    cluster.assert_evenly_distributed("leaderships", |replicas, node| replicas.leader == Some(node));
}

#[test]
fn membership_change_without_a_reachable_quorum_is_not_planned() {
    let member = |node, is_leaving, is_unreachable| Member {
        node: NodeId(node),
        name: "".into(),
        zone: "".into(),
        is_leaving,
        is_unreachable,
        is_slow: false,
    };
    let shard =
        ShardReplicas { voters: [1, 2, 3].map(NodeId).into(), target_voters: Vec::new(), leader: Some(NodeId(1)) };
    // Only two voters would remain, and one of them is unreachable.
    let members = vec![member(1, false, false), member(2, false, true), member(3, true, false)];
    assert_eq!(plan(&ClusterView { members, shards: vec![shard] }), []);
}

#[test]
fn meta_group_prefers_an_odd_voter_count_and_keeps_current_voters() {
    let members = |count| -> Vec<_> {
        let member = |node| Member {
            node: NodeId(node),
            name: "".into(),
            zone: "".into(),
            is_leaving: false,
            is_unreachable: false,
            is_slow: false,
        };
        (1..=count).map(member).collect()
    };
    let sizes: Vec<_> = (1..=7).map(|count| meta_voters(&members(count), &[]).len()).collect();
    assert_eq!(sizes, [1, 2, 3, 3, 5, 5, 5]);
    let mut seven = members(7);
    let voters = [3, 4, 5, 6, 7].map(NodeId);
    assert_eq!(meta_voters(&seven, &voters), voters);
    seven[3].is_unreachable = true;
    assert_eq!(meta_voters(&seven, &voters), voters, "an unreachable voter keeps its vote");
    seven[3].is_leaving = true;
    assert_eq!(meta_voters(&seven, &voters), [1, 3, 5, 6, 7].map(NodeId));
}

#[test]
fn unconverged_shards_include_those_beyond_the_next_steps() {
    let member = |node| Member {
        node: NodeId(node),
        name: format!("sr-{node}").into(),
        zone: "".into(),
        is_leaving: false,
        is_unreachable: false,
        is_slow: false,
    };
    let on_first_router = ShardReplicas { voters: vec![NodeId(1)], target_voters: Vec::new(), leader: Some(NodeId(1)) };
    let view = ClusterView { members: [1, 2, 3].map(member).into(), shards: vec![on_first_router; 255] };
    assert_eq!(count_unconverged_shards(&view), 170);
}
