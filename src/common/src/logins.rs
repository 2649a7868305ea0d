//! Login attempts on their way to the login history. Connection managers and routers both collect them in a
//! [`LoginBuffer`].

use std::borrow::Cow;
use std::collections::HashMap;
use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};

/// The text by which a connection manager tells the session limit from a bind's other `resource-constraint` errors.
pub const SESSION_LIMIT_TEXT: &str = "This account has reached its limit of sessions.";

/// A buffer drops further attempts at this size. Failures may fill only half of it.
const BUFFERED_MAX: usize = 10_000;
const BATCH_MAX: usize = 2_000;
/// How long a success waits for others. A failure does not wait, because the router infers its cause from the account's
/// current state.
const SUCCESS_DELAY: Duration = Duration::from_secs(2);
/// The rate limit of partial batches.
const BATCH_INTERVAL: Duration = Duration::from_millis(500);
const BATCH_BURST: u32 = 10;

/// The result of a login attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum LoginOutcome {
    /// The user got a new or resumed session.
    Success,
    /// The password was not accepted.
    WrongPassword,
    /// The code of the second factor was missing or wrong.
    WrongCode,
    /// The account was locked.
    Locked,
    /// The account's provider had disabled the user.
    Disabled,
    /// The account had no password.
    NoPassword,
    /// The domain did not use the account's provider.
    ProviderRemoved,
    /// The device's token had expired.
    TokenExpired,
    /// The token was revoked or invalid.
    TokenRejected,
    /// The account had no verifier for this SCRAM mechanism.
    UnsupportedMechanism,
    /// The account had too many sessions.
    SessionLimit,
    /// The address had too many failed logins.
    Throttled,
    /// The user was authenticated, but had no administrative role.
    NoRole,
    /// The provider, the database or the router was unreachable or overloaded.
    Unavailable,
    /// The connection ended before the client had a session.
    Incomplete,
    /// The client's channel binding was not offered or did not match, and it tried nothing else.
    ChannelBinding,
    /// The client chose a mechanism that is not offered, or sent something that the protocol does not allow.
    InvalidRequest,
    /// Any other refusal.
    #[serde(other)]
    Refused,
}

/// A login attempt. Equal ones are counted together.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LoginAttempt {
    /// The prepared bare JID. The account need not exist.
    pub account: String,
    /// The client's address.
    pub address: IpAddr,
    /// The SASL mechanism or the web front end.
    pub method: Cow<'static, str>,
    /// The result, as far as the sender knows it.
    pub outcome: LoginOutcome,
    /// Whether earlier failures delayed the attempt.
    pub was_delayed: bool,
}

/// How often an attempt was made.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Occurrences {
    /// The number of times.
    pub count: u32,
    /// The last time, in milliseconds since 1970.
    pub last_at: u64,
}

/// Attempts that are sent or stored together.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LoginBatch {
    /// The attempts, in no order.
    pub logins: Vec<(LoginAttempt, Occurrences)>,
    /// How many attempts a full buffer has dropped since the previous batch.
    pub dropped: u64,
}

/// Coalesces attempts into batches for one consumer. Adding never waits.
#[derive(Debug, Default)]
pub struct LoginBuffer {
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct State {
    logins: HashMap<LoginAttempt, Occurrences>,
    has_failure: bool,
    dropped: u64,
    /// When the rate limit allows a whole burst again.
    refilled_at: Option<Instant>,
}

impl State {
    /// Whether a batch should be taken without waiting for further successes.
    fn is_due(&self) -> bool {
        self.has_failure || self.logins.len() >= BATCH_MAX
    }

    /// Counts a batch against the rate limit, and returns when it may be taken. A full batch is exempt.
    fn reserve_batch(&mut self, now: Instant) -> Instant {
        if self.logins.len() >= BATCH_MAX {
            return now;
        }
        // Each partial batch postpones the refill by one interval. It waits once the refill is more than a burst away.
        let refilled_at = self.refilled_at.unwrap_or(now).max(now) + BATCH_INTERVAL;
        self.refilled_at = Some(refilled_at);
        now + (refilled_at - now).saturating_sub(BATCH_INTERVAL * BATCH_BURST)
    }

    fn take_batch(&mut self) -> LoginBatch {
        let mut all = std::mem::take(&mut self.logins).into_iter();
        let logins = all.by_ref().take(BATCH_MAX).collect();
        self.logins = all.collect();
        if self.logins.is_empty() {
            self.has_failure = false;
        }
        LoginBatch { logins, dropped: std::mem::take(&mut self.dropped) }
    }
}

impl LoginBuffer {
    /// Adds an attempt that has just ended.
    pub fn record(&self, attempt: LoginAttempt) {
        #[allow(
            clippy::disallowed_methods,
            reason = "the history shows wall-clock times, and no protocol logic uses them"
        )]
        let last_at = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_millis() as u64;
        self.add(attempt, Occurrences { count: 1, last_at });
    }

    /// Adds another buffer's batch, or puts one back for a retry.
    pub fn add_batch(&self, batch: LoginBatch) {
        self.state.lock().dropped += batch.dropped;
        for (attempt, occurrences) in batch.logins {
            self.add(attempt, occurrences);
        }
    }

    /// Merges `new` into the attempt's entry, and wakes the consumer if necessary. A full buffer only counts a new
    /// attempt as dropped.
    fn add(&self, attempt: LoginAttempt, new: Occurrences) {
        let mut state = self.state.lock();
        let is_failure = attempt.outcome != LoginOutcome::Success;
        let limit = if is_failure { BUFFERED_MAX / 2 } else { BUFFERED_MAX };
        if state.logins.len() >= limit && !state.logins.contains_key(&attempt) {
            state.dropped += u64::from(new.count);
            return;
        }
        let was_empty = state.logins.is_empty();
        let old = state.logins.entry(attempt).or_default();
        *old = Occurrences { count: old.count.saturating_add(new.count), last_at: old.last_at.max(new.last_at) };
        state.has_failure |= is_failure;
        if was_empty || state.is_due() {
            self.changed.notify_one();
        }
    }

    /// Waits until a batch is due, and takes it.
    pub async fn next_batch(&self) -> LoginBatch {
        self.wait_until(|state| !state.logins.is_empty()).await;
        tokio::select! {
            () = self.wait_until(State::is_due) => {}
            () = sleep(SUCCESS_DELAY) => {}
        }
        let start = self.state.lock().reserve_batch(Instant::now());
        sleep_until(start).await;
        self.state.lock().take_batch()
    }

    async fn wait_until(&self, condition: fn(&State) -> bool) {
        while !condition(&self.state.lock()) {
            self.changed.notified().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attempt(user: usize, outcome: LoginOutcome) -> LoginAttempt {
        let account = format!("{user}@example.com");
        let address = [192, 0, 2, 1].into();
        LoginAttempt { account, address, method: "PLAIN".into(), outcome, was_delayed: false }
    }

    #[test]
    fn flood_of_failed_logins_is_coalesced_and_leaves_room_for_successes() {
        let buffer = LoginBuffer::default();
        (0..BUFFERED_MAX).chain([0, 0]).for_each(|user| buffer.record(attempt(user, LoginOutcome::WrongPassword)));
        buffer.record(attempt(0, LoginOutcome::Success));
        let mut state = buffer.state.lock();
        assert_eq!(state.logins[&attempt(0, LoginOutcome::WrongPassword)].count, 3);
        assert_eq!(state.logins[&attempt(0, LoginOutcome::Success)].count, 1);
        let batch = state.take_batch();
        assert_eq!((batch.logins.len(), batch.dropped, state.logins.len()), (2_000, 5_000, 3_001));
    }

    #[test]
    fn batches_are_rate_limited_after_a_burst() {
        let mut state = State::default();
        let now = Instant::now();
        (0..BATCH_BURST).for_each(|_| assert_eq!(state.reserve_batch(now), now));
        assert_eq!(state.reserve_batch(now), now + BATCH_INTERVAL);
    }
}
