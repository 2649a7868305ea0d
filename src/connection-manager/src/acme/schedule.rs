//! Decides when a name's certificate is ordered. Times are in seconds since 1970, and `random` is between 0 and 1.
//!
//! Let's Encrypt allows five failed validations per name and hour. It pauses a name after a long run of failures, but
//! forgives one per day.

use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use vesta_common::backoff;
use vesta_notice::Notice;

const MINUTE: i64 = 60;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;
const ATTEMPTS_PER_HOUR_MAX: usize = 5;
/// The first and the longest pause after a failed order, and after an outage.
const FAILURE_BACKOFF: Range<Duration> = Duration::from_secs(600)..Duration::from_secs(24 * 3600);
const OUTAGE_BACKOFF: Range<Duration> = Duration::from_secs(60)..Duration::from_secs(3600);
/// A certificate with a shorter lifetime is renewed after half of it, and any other after two thirds.
const SHORT_LIFETIME: i64 = 10 * DAY;
/// The pause between requests for renewal information, unless the CA names one.
const WINDOW_CHECK_INTERVAL: i64 = 6 * HOUR;

/// A failed order.
pub(super) struct Failure {
    pub(super) cause: Notice,
    /// Whether the CA was unavailable, and so has not counted the order.
    pub(super) is_outage: bool,
    pub(super) retry_after: Option<Duration>,
}

/// A name's schedule. It is stored as JSON, and only the holder of the name's lease changes it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Schedule {
    pub(super) renewal: Option<Renewal>,
    /// The time and cause of the last failure since a certificate was issued.
    pub(super) last_failure: Option<(i64, String)>,
    /// The cause in `last_failure`, with its code. It is missing if an earlier release has rewritten the schedule.
    last_cause: Option<Notice>,
    /// The digest of the settings at the last attempt.
    pub(super) settings: String,
    /// The number of failed orders since a certificate was issued, not counting outages.
    failures: u32,
    /// The number of orders in a row that have failed because of an outage.
    outages: u32,
    backoff_ends_at: i64,
    retry_after_ends_at: i64,
    /// The latest attempts that the CA may have counted, oldest first.
    attempts: Vec<i64>,
}

/// The plan for renewing the current certificate.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Renewal {
    pub(super) serial: String,
    pub(super) due_at: i64,
    /// When to ask the CA for its renewal window next.
    pub(super) window_check_at: i64,
    /// The period in which the CA suggests renewing the certificate (RFC 9773).
    window: Option<Range<i64>>,
    obtained_at: i64,
    expires_at: i64,
    /// How many certificates in a row were replaced within two days.
    early_renewals: u32,
}

/// The pause after `count` events in a row. It doubles with each.
fn backoff(limits: Range<Duration>, count: u32) -> i64 {
    let Some(doublings) = count.checked_sub(1) else { return 0 };
    seconds(backoff::delay(limits.start, limits.end, doublings))
}

fn seconds(duration: Duration) -> i64 {
    duration.as_secs().try_into().unwrap_or(DAY)
}

impl Schedule {
    /// The schedule for a certificate that was stored without one, such as by an earlier release.
    pub(super) fn for_certificate(serial: &str, validity: &Range<i64>) -> Self {
        Self { renewal: Some(Renewal::new(serial, validity, validity.start)), ..Self::default() }
    }

    pub(super) fn next_order_at(&self) -> i64 {
        let due_at = self.renewal.as_ref().map_or(0, |it| it.due_at);
        due_at.max(self.backoff_ends_at).max(self.rate_limited_until())
    }

    /// No order is placed before this time, even at an operator's request.
    pub(super) fn rate_limited_until(&self) -> i64 {
        // Once the hourly limit is used up, the next attempt waits until the oldest counted one is an hour old.
        let oldest_counted_attempt = self.attempts.iter().rev().nth(ATTEMPTS_PER_HOUR_MAX - 1);
        let hourly_limit_ends_at = oldest_counted_attempt.map_or(0, |at| at + HOUR);
        hourly_limit_ends_at.max(self.retry_after_ends_at)
    }

    /// The time and cause of the last failure. The cause is plain text if its code was not stored.
    pub(super) fn coded_failure(&self) -> Option<(i64, Notice)> {
        let (failed_at, text) = self.last_failure.clone()?;
        let cause = self.last_cause.clone().unwrap_or_else(|| text.into());
        Some((failed_at, cause))
    }

    pub(super) fn end_backoff(&mut self) {
        self.backoff_ends_at = 0;
    }

    pub(super) fn record_attempt(&mut self, now: i64) {
        self.attempts.retain(|at| at + HOUR > now);
        self.attempts.push(now);
    }

    /// Records a failed order, and sets the backoff before the next attempt.
    pub(super) fn record_failure(&mut self, failure: Failure, now: i64, random: f64) {
        let mut pause = if failure.is_outage {
            // The CA has not counted this attempt, so it does not count against the hourly limit.
            self.attempts.pop();
            self.outages += 1;
            backoff(OUTAGE_BACKOFF, self.outages)
        } else {
            self.failures += 1;
            self.outages = 0;
            backoff(FAILURE_BACKOFF, self.failures)
        };
        // Leave time for several more attempts before the certificate expires.
        if let Some(renewal) = self.renewal.as_ref().filter(|it| it.expires_at > now) {
            pause = pause.min(((renewal.expires_at - now) / 4).max(MINUTE));
        }
        let jitter = (pause as f64 * random / 10.0) as i64;
        self.backoff_ends_at = now + pause + jitter;
        self.retry_after_ends_at = failure.retry_after.map_or(0, |it| now + seconds(it));
        // A retry request names a failure by its time, so no two may have the same.
        let failed_at = self.last_failure.as_ref().map_or(now, |(previous, _)| now.max(previous + 1));
        self.last_failure = Some((failed_at, failure.cause.to_string()));
        self.last_cause = Some(failure.cause);
    }

    /// Starts a new schedule for the certificate that was just issued.
    pub(super) fn record_success(&mut self, serial: &str, validity: &Range<i64>, now: i64) {
        let mut renewal = Renewal::new(serial, validity, now);
        let recent = self.renewal.as_ref().filter(|previous| now < previous.obtained_at + 2 * DAY);
        renewal.early_renewals = recent.map_or(0, |previous| previous.early_renewals.saturating_add(1));
        *self = Self { renewal: Some(renewal), ..Self::default() };
    }
}

impl Renewal {
    fn new(serial: &str, validity: &Range<i64>, obtained_at: i64) -> Self {
        // CAs backdate certificates, which must not make a short-lived one due at once.
        let lifetime = validity.end - obtained_at;
        let margin = if lifetime < SHORT_LIFETIME { lifetime / 2 } else { lifetime / 3 };
        let due_at = validity.end - margin;
        Self { serial: serial.into(), due_at, obtained_at, expires_at: validity.end, ..Self::default() }
    }

    /// When to ask for renewal information next. RFC 9773 forbids that for an expired certificate.
    pub(super) fn next_window_check(&self, now: i64) -> Option<i64> {
        (now < self.expires_at).then_some(self.window_check_at)
    }

    /// Schedules the next request for renewal information. If the CA has sent a new `window`, also moves the renewal to
    /// a random time in that window.
    pub(super) fn record_window(
        &mut self,
        window: Option<Range<i64>>,
        retry_after: Option<Duration>,
        now: i64,
        random: f64,
    ) {
        self.window_check_at = now + retry_after.map_or(WINDOW_CHECK_INTERVAL, seconds).clamp(MINUTE, DAY);
        let Some(window) = window else { return };
        if self.window.as_ref() == Some(&window) {
            return;
        }
        let lifetime = self.expires_at - self.obtained_at;
        // A CA that calls every new certificate due must not cause a loop of orders.
        let earliest = self.obtained_at + backoff(FAILURE_BACKOFF, self.early_renewals).min(lifetime / 2);
        let picked = window.start + ((window.end - window.start) as f64 * random) as i64;
        // Leave time for retries before the certificate expires, whatever the window says.
        let latest = self.expires_at - (lifetime / 4).min(DAY);
        self.due_at = picked.max(earliest).min(latest);
        self.window = Some(window);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lets the next order fail, and returns its time.
    fn fail(schedule: &mut Schedule, is_outage: bool) -> i64 {
        let now = schedule.next_order_at();
        schedule.record_attempt(now);
        schedule.record_failure(Failure { cause: Notice::default(), is_outage, retry_after: None }, now, 0.0);
        now
    }

    #[test]
    fn failing_name_backs_off_to_one_order_a_day() {
        let mut schedule = Schedule::default();
        let times = Vec::from_iter((0..400).map(|_| fail(&mut schedule, false)));
        assert_eq!(times[..4], [0, 10 * MINUTE, 30 * MINUTE, 70 * MINUTE]);
        assert!(times[8..].windows(2).all(|pair| pair[1] - pair[0] == DAY));
    }

    #[test]
    fn operators_retries_keep_the_hourly_limit_except_in_an_outage() {
        for (is_outage, next_order_at) in [(false, HOUR), (true, 0)] {
            let mut schedule = Schedule::default();
            for _ in 0..5 {
                assert_eq!(fail(&mut schedule, is_outage), 0);
                schedule.end_backoff();
            }
            assert_eq!(schedule.next_order_at(), next_order_at);
        }
    }

    #[test]
    fn renewal_time_follows_the_usable_lifetime() {
        for (validity, due_at) in [(0..90 * DAY, 60 * DAY), (0..6 * DAY, 3 * DAY), (-HOUR..10 * MINUTE, 5 * MINUTE)] {
            assert_eq!(Renewal::new("", &validity, 0).due_at, due_at);
        }
    }

    #[test]
    fn failed_renewal_is_repeated_shortly_before_expiry() {
        let mut schedule = Schedule::for_certificate("", &(0..6 * DAY));
        assert!((0..40).any(|_| (6 * DAY - HOUR..6 * DAY).contains(&fail(&mut schedule, false))));
    }

    #[test]
    fn time_in_a_window_is_picked_once_and_precedes_expiry() {
        let mut renewal = Renewal::new("", &(0..90 * DAY), 0);
        for (days, random, due_day) in [(10..12, 0.5, 11), (10..12, 0.0, 11), (95..99, 0.0, 89)] {
            renewal.record_window(Some(days.start * DAY..days.end * DAY), None, 0, random);
            assert_eq!(renewal.due_at, due_day * DAY);
        }
    }

    #[test]
    fn windows_in_the_past_cause_no_loop_of_orders() {
        let mut schedule = Schedule::default();
        for _ in 0..20 {
            let now = schedule.next_order_at();
            schedule.record_success("", &(now..now + 90 * DAY), now);
            schedule.renewal.as_mut().unwrap().record_window(Some(-2..-1), None, now, 0.0);
        }
        assert!(schedule.next_order_at() > 10 * DAY);
    }
}
