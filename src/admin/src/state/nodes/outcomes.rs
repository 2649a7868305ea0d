//! Counts of failed and slow messages and logins. The limits are those of the critical alerts in
//! `deploy/monitoring/objectives.py`.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use vesta_notice::Notice;

/// The period that a connection manager's report covers.
pub const WINDOW: Duration = Duration::from_secs(120);
/// A message or login that takes longer is slow.
pub const SLOW_SECONDS: f64 = 5.0;
const FAILED_PERCENT_MAX: u64 = 5;
const SLOW_PERCENT_MAX: u64 = 10;
/// The limits apply to at least this total, so that one failure on a quiet server is no outage.
const TOTAL_MIN: u64 = 100;

/// The outcomes of messages or of logins.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Outcomes {
    /// All attempts.
    pub total: u64,
    /// The attempts that failed because of the server.
    pub failed: u64,
    /// The attempts that took longer than [`SLOW_SECONDS`].
    pub slow: u64,
}

impl Outcomes {
    /// The increase since an earlier reading.
    pub fn since(self, earlier: Self) -> Self {
        self.combine(earlier, u64::saturating_sub)
    }

    pub(crate) fn plus(self, other: Self) -> Self {
        self.combine(other, u64::saturating_add)
    }

    fn combine(self, other: Self, operation: fn(u64, u64) -> u64) -> Self {
        Self {
            total: operation(self.total, other.total),
            failed: operation(self.failed, other.failed),
            slow: operation(self.slow, other.slow),
        }
    }

    /// A count's share of the total, with one decimal.
    pub(crate) fn percent(self, count: u64) -> f64 {
        let total = self.total.max(count).max(1);
        let per_mille = (count as f64 * 1000.0 / total as f64).round();
        per_mille / 10.0
    }

    /// Describes the counts if one exceeds its limit.
    pub(crate) fn problem(self) -> Option<Notice> {
        let Self { total, failed, slow } = self;
        // A slow message may have been sent before the window began, so a count can exceed the total.
        let total = total.max(failed).max(slow);
        let exceeds = |count: u64, percent: u64| count * 100 > total.max(TOTAL_MIN) * percent;
        (exceeds(failed, FAILED_PERCENT_MAX) || exceeds(slow, SLOW_PERCENT_MAX)).then(|| {
            notice!("outcomes-poor", "{failed} failed and {slow} slow, of {total} in two minutes", failed, slow, total)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problem_needs_a_large_share_and_several_events() {
        for (total, failed, slow, expected) in
            [(0, 0, 0, false), (2, 2, 0, false), (8, 8, 0, true), (1000, 50, 100, false), (1000, 0, 101, true)]
        {
            let outcomes = Outcomes { total, failed, slow };
            assert_eq!(outcomes.problem().is_some(), expected, "{outcomes:?}");
            assert!(outcomes.percent(failed).is_finite());
        }
    }
}
