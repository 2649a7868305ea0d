//! The retention periods of domains and service entities, and the work of pruning the messages that are past them.

use super::message_store::StoredId;
use super::time::Timestamp;

/// The data key of a service entity, such as a room, whose messages expire sooner than its domain's. The value is a
/// number of days.
pub const RETENTION_DAYS_KEY: &str = "retention-days";

/// Parses a value of [`RETENTION_DAYS_KEY`].
pub fn parse_retention_days(value: &[u8]) -> Option<u32> {
    str::from_utf8(value).ok()?.parse().ok()
}

/// The time before which messages with a retention of `days` have expired. With 0 days, none expires.
pub fn retention_cutoff(days: u32, now: Timestamp) -> Timestamp {
    Timestamp(if days == 0 { 0 } else { now.0.saturating_sub(u64::from(days) * 86_400_000) })
}

/// A host's or a service's retention at the start of a pruning pass.
#[derive(Clone, Copy, Debug)]
pub struct DomainRetention<'a> {
    /// The host or service.
    pub domain: &'a str,
    /// Messages with smaller ids have expired. It is 0 if messages are kept forever.
    pub cutoff: StoredId,
    /// Whether the domain's entities can have a [`RETENTION_DAYS_KEY`].
    pub is_service: bool,
    /// Whether this router leads the domain's shard. Only that router publishes the cutoff to the others.
    pub is_led: bool,
}

/// Which messages of a domain have expired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expiry {
    /// Those before this id.
    Before(StoredId),
    /// Those before this id, up to which the archive's partitions have been dropped.
    Survivors(StoredId),
    /// Those that their owner's own retention no longer covers at this time.
    PerEntity(Timestamp),
}

/// Messages that are due for deletion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PruningTask {
    /// Those that removed accounts have left.
    RemovedAccounts,
    /// The expired ones of this domain.
    Expired(String, Expiry),
}

/// A router's part of the pruning: the message stores whose number, modulo the number of shards, is a shard that it
/// leads.
#[derive(Clone, Debug)]
pub struct PruningPart {
    /// The shards that the router leads.
    pub shards: Vec<u32>,
    /// The cluster's number of shards.
    pub shard_count: u32,
}

impl PruningPart {
    /// All message stores.
    pub fn whole() -> Self {
        Self { shards: vec![0], shard_count: 1 }
    }
}

/// The outcome of one step of a [`PruningTask`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PruningStep {
    /// The number of deleted messages.
    pub deleted: u64,
    /// Whether the task needs another step.
    pub has_more: bool,
}
