//! Collects the counts of a cluster's links and disks, and compares them with bounds.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use vesta_wire::raft::GroupId;

use crate::shard::state::Command;
use crate::tests::simulation::runs::RuleViolation;
use crate::tests::test_cluster::TestCluster;

/// Counts by cause or by node.
type Counts = BTreeMap<String, usize>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Quantity {
    /// Log entries, by the kinds of their commands. An entry counts once, however many replicas it has.
    Commits,
    /// The commands in those entries, by kind.
    Commands,
    /// Log syncs, by router.
    Syncs,
    /// Batches on links, by the type of their frames.
    Batches,
    /// The frames in those batches, by kind.
    Frames,
}

/// The work of all nodes for a number of equal operations, including the heartbeats meanwhile.
pub(super) struct Costs {
    operations: usize,
    counts: BTreeMap<Quantity, Counts>,
    /// The frames that each router, and each manager, has sent or received.
    frames_by_tier: [Counts; 2],
}

impl Costs {
    /// Returns the cluster's work since the last call.
    pub(super) fn take(cluster: &TestCluster, operations: usize) -> Self {
        let mut syncs = Counts::new();
        let mut entries = BTreeMap::new();
        for router in cluster.permanent_routers() {
            let mut activity = cluster.disk(router).take_activity();
            syncs.insert(router.to_owned(), activity.syncs);
            entries.append(&mut activity.entries);
        }
        let mut commits = Counts::new();
        let mut commands = Counts::new();
        for ((group, _), entry) in entries {
            let mut kinds = BTreeSet::new();
            for command in entry {
                let kind = command_kind(group, &command);
                *commands.entry(kind.clone()).or_default() += 1;
                kinds.insert(kind);
            }
            *commits.entry(Vec::from_iter(kinds).join(" + ")).or_default() += 1;
        }
        let traffic = cluster.network.metered.as_ref().expect("the network is metered").take_traffic();
        let batches: Counts = traffic.batches.iter().map(|(kind, count)| ((*kind).to_owned(), *count)).collect();
        let frames = traffic.frames_by_kind();
        let (routers, managers): (Counts, Counts) =
            traffic.frames_by_node.into_iter().partition(|(node, _)| syncs.contains_key(node));
        let counts = BTreeMap::from([
            (Quantity::Commits, commits),
            (Quantity::Commands, commands),
            (Quantity::Syncs, syncs),
            (Quantity::Batches, batches),
            (Quantity::Frames, frames),
        ]);
        Self { operations, counts, frames_by_tier: [routers, managers] }
    }

    /// How many commands of this kind were committed.
    pub(super) fn command_count(&self, kind: &str) -> usize {
        self.counts[&Quantity::Commands].get(kind).copied().unwrap_or_default()
    }

    /// Prints the costs of one operation by cause, and returns the bounds that they exceed.
    pub(super) fn check_bounds(&self, operation: &str, bounds: &[(Quantity, f64)]) -> Vec<RuleViolation> {
        let per_operation = |count: usize| count as f64 / self.operations as f64;
        let mut violations = Vec::new();
        for (quantity, counts) in &self.counts {
            let total = per_operation(counts.values().sum());
            println!("{quantity:?} per {operation}: {total:.2}");
            counts.iter().for_each(|(cause, count)| println!("{:10.2} {cause}", per_operation(*count)));
            if let Some((_, bound)) = bounds.iter().find(|(bounded, bound)| bounded == quantity && total > *bound) {
                let details = format!("{total:.2} per {operation}, above {bound}");
                violations.push(RuleViolation::new(format!("{quantity:?}"), details));
            }
        }
        violations
    }

    /// Prints the busiest node of each tier, and returns those with more than `ratio_max` times their tier's mean of
    /// frames.
    pub(super) fn check_balance(&self, operation: &str, ratio_max: f64) -> Vec<RuleViolation> {
        let mut violations = Vec::new();
        for tier in &self.frames_by_tier {
            let (node, frames) = tier.iter().max_by_key(|(_, frames)| **frames).expect("the tier has traffic");
            let ratio = (frames * tier.len()) as f64 / tier.values().sum::<usize>() as f64;
            let details = format!("{node} has {ratio:.2} times the mean of frames per {operation}");
            println!("{details}");
            if ratio > ratio_max {
                violations.push(RuleViolation::new("Balance", details));
            }
        }
        violations
    }
}

fn command_kind(group: GroupId, command: &[u8]) -> String {
    if group == GroupId::META {
        return "Meta".to_owned();
    }
    match Command::decode(command).expect("a logged command decodes") {
        Command::Change { change, .. } => format!("Change.{}", variant_name(&change)),
        command => variant_name(&command),
    }
}

fn variant_name(value: &impl Debug) -> String {
    format!("{value:?}").chars().take_while(char::is_ascii_alphanumeric).collect()
}
