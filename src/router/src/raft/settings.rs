//! Timeouts and sizes for the Raft groups of a node.

use std::sync::Arc;
use std::time::Duration;

use openraft::{Config, SnapshotPolicy};

/// Settings for all groups of a node. All members of a cluster should use the same values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftSettings {
    /// A leader's heartbeat interval. Default: 500 ms, a quarter of its lease.
    pub heartbeat_interval: Duration,
    /// Range of the random election timeout, which starts when the leader's lease has expired. The upper bound is also
    /// the length of the lease. The lower bound must exceed the heartbeat interval. Default: 1 s and 2 s.
    pub election_timeout: (Duration, Duration),
    /// After this time an uncommitted proposal fails with an unknown outcome. Default: 5 s.
    pub proposal_timeout: Duration,
    /// Timeout for sending a snapshot to another member. Default: 60 s.
    pub snapshot_timeout: Duration,
    /// The number of log entries between checks whether a snapshot is due. One is due when the log, which is also held
    /// in memory, has grown by twice the size of the previous snapshot. Default: 1,024.
    pub entries_between_snapshots: u64,
    /// The number of entries that stay in the log after a snapshot covers them, so that a slightly lagging follower
    /// needs no snapshot. Default: 256.
    pub entries_kept_after_snapshot: u64,
    /// Whether another thread encodes snapshots. A simulation turns this off to stay deterministic. Default: yes.
    pub encodes_snapshots_in_background: bool,
    /// Whether this node is the only member of its groups and no state outlives the process. Commands are then applied
    /// immediately and no log is kept, because no entry would ever be read. Members can't be added. Default: no.
    pub is_standalone: bool,
}

impl Default for RaftSettings {
    fn default() -> Self {
        RaftSettings {
            heartbeat_interval: Duration::from_millis(500),
            election_timeout: (Duration::from_secs(1), Duration::from_secs(2)),
            proposal_timeout: Duration::from_secs(5),
            snapshot_timeout: Duration::from_secs(60),
            entries_between_snapshots: 1024,
            entries_kept_after_snapshot: 256,
            encodes_snapshots_in_background: true,
            is_standalone: false,
        }
    }
}

/// The settings contradict each other.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the Raft timeouts are inconsistent: {0}")]
pub struct BadSettings(String);

impl RaftSettings {
    /// Settings for a process that is the whole cluster and keeps its log in memory.
    pub fn standalone() -> Self {
        RaftSettings { is_standalone: true, ..RaftSettings::default() }
    }

    /// How long a leader may act after the last answer from a quorum. No other leader is elected in that time.
    pub(crate) fn lease_duration(&self) -> Duration {
        let (_, longest_timeout) = self.election_timeout;
        longest_timeout
    }

    pub(crate) fn to_openraft(&self) -> Result<Arc<Config>, BadSettings> {
        let (shortest_timeout, longest_timeout) = self.election_timeout;
        let config = Config {
            cluster_name: "vesta".to_owned(),
            heartbeat_interval: milliseconds(self.heartbeat_interval),
            election_timeout_min: milliseconds(shortest_timeout),
            election_timeout_max: milliseconds(longest_timeout),
            install_snapshot_timeout: milliseconds(self.snapshot_timeout),
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.entries_between_snapshots),
            max_in_snapshot_log_to_keep: self.entries_kept_after_snapshot,
            replication_lag_threshold: self.entries_between_snapshots + self.entries_kept_after_snapshot,
            enable_pre_vote: Some(true),
            // The `timers` module triggers heartbeats and elections instead.
            enable_tick: false,
            enable_elect: false,
            // A restarted leader must win a new election, so that its first entry has a new term. Applying that entry
            // proves that it has applied everything it committed before ([`super::leadership`]).
            enable_leader_restore: Some(false),
            // Never accept a node whose log has reverted. It may have lost votes or entries that it acknowledged (D1).
            allow_log_reversion: Some(false),
            ..Config::default()
        };
        config.validate().map(Arc::new).map_err(|error| BadSettings(error.to_string()))
    }
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
