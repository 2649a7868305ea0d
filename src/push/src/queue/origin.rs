//! The concurrency limit and circuit breaker of one server that accepts notifications.
//!
//! Users choose their endpoints' paths at a shared service, so one user's responses must not pause that service.
//! Back-off is therefore per device, and the breaker opens only after failures of several accounts.

use std::time::Duration;

use tokio::time::Instant;
use vesta_xmpp::BareJid;

use crate::push::Retry;

/// The requests in flight to a server that has not responded yet. Each response allows one more.
const CONCURRENCY_MIN: usize = 32;
const CONCURRENCY_MAX: usize = 256;
/// A server counts as down once this many accounts have failed in a row. One user's endpoints cannot cause that.
const FAILED_ACCOUNTS_MAX: usize = 5;
/// The interval between requests to a server that is down.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The longest time for which one response stops the notifications of other devices.
const PAUSE_MAX: Duration = Duration::from_secs(15 * 60);

#[derive(Default)]
pub(super) struct OriginHealth {
    in_flight: usize,
    /// The number of final responses. It raises the concurrency limit, and is reset when the server is down.
    responses: usize,
    /// The accounts whose requests have failed since the last final response.
    failed_accounts: Vec<BareJid>,
    /// When the next request may start, while the server is down.
    next_probe_at: Option<Instant>,
    /// The end of a pause that the server has asked for.
    paused_until: Option<Instant>,
}

impl OriginHealth {
    pub fn has_capacity(&self) -> bool {
        self.in_flight < (CONCURRENCY_MIN + self.responses).min(CONCURRENCY_MAX)
    }

    /// When the next request may start, if that is later than `now`.
    pub fn blocked_until(&self, now: Instant) -> Option<Instant> {
        self.next_probe_at.max(self.paused_until).filter(|until| *until > now)
    }

    fn is_down(&self) -> bool {
        self.failed_accounts.len() == FAILED_ACCOUNTS_MAX
    }

    pub fn record_start(&mut self, now: Instant) {
        self.in_flight += 1;
        self.next_probe_at = if self.is_down() { Some(now + PROBE_INTERVAL) } else { None };
    }

    /// Records a final response, which shows that the server works.
    pub fn record_response(&mut self) {
        self.in_flight -= 1;
        self.responses += 1;
        self.failed_accounts.clear();
        self.next_probe_at = None;
    }

    pub fn record_failure(&mut self, account: &BareJid, retry: Retry, now: Instant) {
        self.in_flight -= 1;
        if self.is_down() {
            self.responses = 0;
        } else if !self.failed_accounts.contains(account) {
            self.failed_accounts.push(account.clone());
        }
        if retry.pauses_origin {
            self.paused_until = self.paused_until.max(Some(now + retry.after.min(PAUSE_MAX)));
        }
    }
}
