//! The metrics of all Raft groups in this process.

use std::sync::LazyLock;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;
use vesta_telemetry::Histogram;

#[derive(Default)]
pub(crate) struct RaftMetrics {
    pub(crate) commit_duration: Histogram,
    pub(crate) proposals_failed: Counter,
    pub(crate) sync_duration: Histogram,
    pub(crate) snapshot_duration: Histogram,
    pub(crate) snapshot_bytes: Counter,
}

pub(crate) static RAFT_METRICS: LazyLock<RaftMetrics> = LazyLock::new(RaftMetrics::default);

pub(super) fn register(registry: &mut Registry) {
    let registry = registry.sub_registry_with_prefix("vesta_raft");
    registry.register(
        "commit_duration_seconds",
        "Time from proposing a log entry to applying it",
        RAFT_METRICS.commit_duration.clone(),
    );
    registry.register(
        "failed_proposals",
        "Log entries that were refused or not committed in time",
        RAFT_METRICS.proposals_failed.clone(),
    );
    registry.register(
        "sync_duration_seconds",
        "Time to write and sync one batch to the Raft log",
        RAFT_METRICS.sync_duration.clone(),
    );
    registry.register(
        "snapshot_duration_seconds",
        "Time to encode a snapshot, during which its group waits",
        RAFT_METRICS.snapshot_duration.clone(),
    );
    registry.register("snapshot_bytes", "Size of the snapshots taken", RAFT_METRICS.snapshot_bytes.clone());
}
