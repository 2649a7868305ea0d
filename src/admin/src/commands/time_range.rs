//! The period that a search of the archive or the audit log covers.

use std::ops::Range;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::types::{DAY_MS, Day, Time};

#[derive(Deserialize, JsonSchema)]
pub(super) struct TimeRange {
    /// The first day, in UTC.
    start: Option<Day>,
    /// The last day, in UTC.
    end: Option<Day>,
    /// The first instant, such as 2030-01-31T00:00:00+01:00. It overrides the first day.
    since: Option<Time>,
    /// The first instant that is excluded. It overrides the last day.
    until: Option<Time>,
}

impl TimeRange {
    /// Milliseconds since 1970, capped at the last time that a stored message's id can hold.
    pub(super) fn milliseconds(&self) -> Range<u64> {
        const TIME_MAX: u64 = (1 << 43) - 1;
        let start_of_first_day = self.start.as_deref().map(|day| day * DAY_MS);
        let end_of_last_day = self.end.as_deref().map(|day| (day + 1) * DAY_MS);
        let since = self.since.as_deref().copied().or(start_of_first_day).unwrap_or(0);
        let until = self.until.as_deref().copied().or(end_of_last_day).unwrap_or(TIME_MAX);
        since.min(TIME_MAX)..until.min(TIME_MAX)
    }
}
