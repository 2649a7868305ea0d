//! Checks leadership (P6): a shard has at most one leader at a time, and only one in each term.

use std::collections::BTreeMap;

use vesta_wire::{ShardId, Term};

use super::runs::RuleViolation;
use crate::tests::test_cluster::{SHARD_COUNT, TestCluster};

/// The observed leader of each shard in each term.
#[derive(Default)]
pub(super) struct LeaderChecker {
    observed_leaders: BTreeMap<(ShardId, Term), &'static str>,
    pub(super) violations: Vec<RuleViolation>,
}

impl LeaderChecker {
    /// Samples every shard's leaders and records violations.
    pub(super) fn sample(&mut self, cluster: &TestCluster) {
        for shard in (0..SHARD_COUNT).map(ShardId) {
            let active = cluster.active_leaders(shard);
            if active.len() > 1 {
                self.violations
                    .push(RuleViolation::new("OneLeader", format!("{shard} is led at the same time by {active:?}")));
            }
            for (name, term) in active {
                let first = *self.observed_leaders.entry((shard, term)).or_insert(name);
                if first != name {
                    let details = format!("{shard} is led in {term:?} by {first} and by {name}");
                    self.violations.push(RuleViolation::new("OneLeader", details));
                }
            }
        }
    }
}
