//! The retention period that a service entity sets for its own messages.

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
