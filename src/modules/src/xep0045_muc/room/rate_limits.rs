//! A room's per-minute rate limits (T38), and slow mode (XEP-0500).
//!
//! Each limit is a leaky bucket with a burst of one minute's quota. A stanza that would overflow a bucket is refused
//! and uses up nobody else's quota. A new leader starts with empty buckets.

use vesta_engine::Timestamp;
use vesta_engine::host::is_within;
use vesta_xmpp::hash::HashMap;
use vesta_xmpp::stanza_error::{Condition, ErrorType};
use vesta_xmpp::{BareJid, StanzaError};

use crate::xep0045_muc::settings::Limits;

/// The maximum number of accounts whose rates a room tracks (P7). Beyond it, the buckets of all accounts are reset.
const TRACKED_SENDERS_MAX: usize = 32 * 1024;
const MICROS_PER_MINUTE: u64 = 60_000_000;
/// The burst allowance for all occupants' large messages together, as the time it takes to drain at 256 KiB per second.
/// That is 3 MiB, which fits into a session's outbox.
const LARGE_MESSAGES_BURST_MICROS: u64 = 12_000_000;
/// A message of this size or more is large, and is charged once for each full unit.
const SIZE_UNIT_BYTES: u64 = 4096;
/// The time that one size unit takes to drain at 256 KiB per second.
const COST_MICROS_PER_4_KIB: u64 = 1_000_000 / 64;

/// A room's rate limit state.
#[derive(Debug)]
pub(super) struct RateLimiter {
    limits: Limits,
    clock: MonotonicClock,
    /// The groupchat messages of all senders together.
    messages: LeakyBucket,
    /// The presences of all senders together.
    presences: LeakyBucket,
    buckets_by_account: HashMap<BareJid, SenderBuckets>,
    large_messages: LeakyBucket,
    room: BareJid,
    /// The buckets of domains other than the room's host. A remote domain can invent any number of accounts, so it is
    /// limited to half of the room's rates.
    buckets_by_domain: HashMap<String, SenderBuckets>,
}

/// The rate limit state of one account or remote domain in one room.
#[derive(Debug, Default)]
struct SenderBuckets {
    messages: LeakyBucket,
    presences: LeakyBucket,
    requests: LeakyBucket,
    /// When the account last sent a message with human-readable content.
    last_message_at: Option<Timestamp>,
}

/// Derives monotonic time from the wall clock. Otherwise, setting the clock back by an hour would silence the room for
/// an hour.
#[derive(Debug, Default)]
struct MonotonicClock {
    last_reading: Timestamp,
    /// The total by which the clock was set back, in milliseconds.
    offset_ms: u64,
}

impl MonotonicClock {
    /// Takes a reading of the wall clock, and returns the monotonic time.
    fn advance(&mut self, now: Timestamp) -> Timestamp {
        let set_back_ms = self.last_reading.0.saturating_sub(now.0);
        self.offset_ms += set_back_ms;
        self.last_reading = now;
        Timestamp(now.0 + self.offset_ms)
    }
}

/// A leaky bucket, stored as the time at which it will be empty, in microseconds of [`MonotonicClock`] time.
#[derive(Clone, Copy, Debug, Default)]
struct LeakyBucket {
    empty_at_us: u64,
}

impl LeakyBucket {
    /// Counts one stanza against a limit of `per_minute`.
    fn take(&mut self, per_minute: u32, now: Timestamp) -> Result<(), StanzaError> {
        self.take_many(1, per_minute, now)
    }

    /// Counts `count` stanzas against a limit of `per_minute`, or none if they do not all fit.
    fn take_many(&mut self, count: u64, per_minute: u32, now: Timestamp) -> Result<(), StanzaError> {
        // A limit of 0 means no limit, so the stanza then costs nothing.
        let cost = count * MICROS_PER_MINUTE.checked_div(per_minute.into()).unwrap_or(0);
        if self.try_add(cost, MICROS_PER_MINUTE, now) {
            Ok(())
        } else {
            Err(rate_limit_error(format!("Rate limit exceeded ({per_minute} per minute). Try again later.")))
        }
    }

    /// Adds a load that takes `cost_us` to drain. Returns `false` and adds nothing if the bucket would then take more
    /// than `burst_us` to drain.
    fn try_add(&mut self, cost_us: u64, burst_us: u64, now: Timestamp) -> bool {
        let Timestamp(now_ms) = now;
        let now_us = now_ms.saturating_mul(1_000);
        let empty_at = self.empty_at_us.max(now_us) + cost_us;
        let fits = empty_at <= now_us + burst_us;
        if fits {
            self.empty_at_us = empty_at;
        }
        fits
    }
}

impl RateLimiter {
    pub(super) fn new(room: BareJid, limits: Limits) -> Self {
        let messages = LeakyBucket::default();
        let presences = LeakyBucket::default();
        Self {
            limits,
            clock: MonotonicClock::default(),
            messages,
            presences,
            buckets_by_account: HashMap::default(),
            large_messages: LeakyBucket::default(),
            room,
            buckets_by_domain: HashMap::default(),
        }
    }

    pub(super) fn set_limits(&mut self, limits: Limits) {
        self.limits = limits;
    }

    /// The buckets of an account's domain. `None` for an account of the room's own host.
    fn domain_buckets(&mut self, account: &BareJid) -> Option<&mut SenderBuckets> {
        if self.buckets_by_domain.len() >= TRACKED_SENDERS_MAX {
            self.buckets_by_domain.clear();
        }
        let is_foreign = !is_within(self.room.domain(), account.domain());
        is_foreign.then(|| self.buckets_by_domain.entry(account.domain().into()).or_default())
    }

    fn account_buckets(&mut self, account: &BareJid) -> &mut SenderBuckets {
        if self.buckets_by_account.len() >= TRACKED_SENDERS_MAX && !self.buckets_by_account.contains_key(account) {
            self.buckets_by_account.clear();
        }
        self.buckets_by_account.entry(account.clone()).or_default()
    }

    /// Counts a join, a nick change or a presence update.
    ///
    /// # Errors
    /// `wait / policy-violation` if a rate limit is exceeded.
    pub(super) fn check_presence(&mut self, account: &BareJid, now: Timestamp) -> Result<(), StanzaError> {
        let now = self.clock.advance(now);
        let Limits { presences_per_minute, room_presences_per_minute, .. } = self.limits;
        self.account_buckets(account).presences.take(presences_per_minute, now)?;
        if let Some(domain) = self.domain_buckets(account) {
            domain.presences.take(room_presences_per_minute.div_ceil(2), now)?;
        }
        self.presences.take(room_presences_per_minute, now)
    }

    /// Counts a request that notifies other users: an invitation, a voice request or a membership request.
    ///
    /// # Errors
    /// `wait / policy-violation` if the limit is exceeded.
    pub(super) fn check_request(&mut self, account: &BareJid, now: Timestamp) -> Result<(), StanzaError> {
        let now = self.clock.advance(now);
        let per_minute = self.limits.requests_per_minute;
        self.account_buckets(account).requests.take(per_minute, now)
    }

    /// Counts a private message.
    ///
    /// # Errors
    /// `wait / policy-violation` if the limit is exceeded.
    pub(super) fn check_private_message(&mut self, account: &BareJid, now: Timestamp) -> Result<(), StanzaError> {
        let now = self.clock.advance(now);
        let per_minute = self.limits.messages_per_minute;
        self.account_buckets(account).messages.take(per_minute, now)
    }

    /// Counts a groupchat message.
    ///
    /// # Errors
    /// `wait / policy-violation` if the limit is exceeded.
    pub(super) fn check_message(&mut self, account: &BareJid, now: Timestamp) -> Result<(), StanzaError> {
        // Private and groupchat messages share the sender's bucket.
        self.check_private_message(account, now)?;
        let now = self.clock.advance(now);
        let per_minute = self.limits.room_messages_per_minute;
        if let Some(domain) = self.domain_buckets(account) {
            domain.messages.take(per_minute.div_ceil(2), now)?;
        }
        self.messages.take(per_minute, now)
    }

    /// Charges one extra message against the sender's rate limit for each 4 KiB of size, so that one account cannot
    /// fill the other occupants' outboxes.
    ///
    /// # Errors
    /// `wait / policy-violation` if the limit is exceeded.
    pub(super) fn check_size(&mut self, account: &BareJid, bytes: usize, now: Timestamp) -> Result<(), StanzaError> {
        let now = self.clock.advance(now);
        let per_minute = self.limits.messages_per_minute;
        let size_units = bytes as u64 / SIZE_UNIT_BYTES;
        // Cap the extra charge at half a minute's quota, so that the message itself still fits into the bucket.
        let count = size_units.min(u64::from(per_minute) / 2);
        let bucket = &mut self.account_buckets(account).messages;
        // Charge nothing unless the message itself fits too, or each retry would use up the new quota.
        let mut trial = *bucket;
        trial.take_many(count + 1, per_minute, now)?;
        bucket.take_many(count, per_minute, now)?;
        let is_large = size_units > 0;
        let is_room_limited = self.limits.room_messages_per_minute > 0;
        if !is_large || !is_room_limited {
            return Ok(());
        }
        // The cap lets a message of any size pass while the bucket is empty.
        let cost_us = (size_units * COST_MICROS_PER_4_KIB).min(LARGE_MESSAGES_BURST_MICROS);
        let is_admitted = self.large_messages.try_add(cost_us, LARGE_MESSAGES_BURST_MICROS, now);
        if !is_admitted {
            return Err(rate_limit_error("Too many large messages in this room. Try again later.".into()));
        }
        Ok(())
    }

    /// Enforces slow mode (XEP-0500 §5): an account's messages with human-readable content must be `seconds` apart.
    ///
    /// # Errors
    /// `wait / policy-violation` if the limit is exceeded.
    pub(super) fn check_slow_mode(
        &mut self,
        account: &BareJid,
        seconds: u32,
        now: Timestamp,
    ) -> Result<(), StanzaError> {
        let now = self.clock.advance(now);
        let last_message_at = &mut self.account_buckets(account).last_message_at;
        let interval_ms = u64::from(seconds) * 1_000;
        let is_too_soon = last_message_at.is_some_and(|at| now.0 < at.0 + interval_ms);
        if is_too_soon {
            return Err(rate_limit_error(format!(
                "This room is in slow mode. Wait {seconds} seconds between messages."
            )));
        }
        *last_message_at = Some(now);
        Ok(())
    }
}

fn rate_limit_error(text: String) -> StanzaError {
    StanzaError::new(Condition::PolicyViolation).with_type(ErrorType::Wait).with_text(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limiter(limits: Limits) -> RateLimiter {
        RateLimiter::new(BareJid::parse("coven@rooms.example.com").expect("a JID"), limits)
    }

    #[test]
    fn large_message_burst_is_limited_across_accounts() {
        let mut limiter = limiter(Limits::default());
        let mut is_allowed = |number: usize, bytes| {
            let account = BareJid::parse(&format!("u{number}@example.com")).expect("a JID");
            limiter.check_size(&account, bytes, Timestamp(1_000)).is_ok()
        };
        assert_eq!((0..100).filter(|number| is_allowed(*number, 256 << 10)).count(), 12);
        assert!(is_allowed(0, 4_000));
    }

    #[test]
    fn remote_domain_is_limited_to_half_the_room_rate() {
        let mut limiter = limiter(Limits { room_messages_per_minute: 10, ..Limits::default() });
        let mut count =
            |domain| (0..20).filter(|at| is_message_allowed(&mut limiter, &format!("u{at}@{domain}"), 1_000)).count();
        assert_eq!([count("flood.example"), count("example.com")], [5, 5]);
    }

    fn is_message_allowed(limiter: &mut RateLimiter, account: &str, at_ms: u64) -> bool {
        limiter.check_message(&BareJid::parse(account).expect("a JID"), Timestamp(at_ms)).is_ok()
    }

    #[test]
    fn rate_limit_allows_one_minute_burst_then_steady_rate() {
        let limits = Limits { messages_per_minute: 6, ..Limits::default() };
        let mut limiter = limiter(limits);
        let accepted =
            (0..10).map(|_| usize::from(is_message_allowed(&mut limiter, "hag66@example.com", 1_000))).sum::<usize>();
        assert_eq!(accepted, 6);
        assert!(!is_message_allowed(&mut limiter, "hag66@example.com", 10_999));
        assert!(is_message_allowed(&mut limiter, "hag66@example.com", 11_000), "a sixth of a minute later");
        assert!(!is_message_allowed(&mut limiter, "hag66@example.com", 11_000));
        assert!(is_message_allowed(&mut limiter, "crone1@example.com", 11_000), "each account has its own limit");
    }

    #[test]
    fn retries_of_a_large_message_do_not_keep_it_out() {
        let mut limiter = limiter(Limits { messages_per_minute: 60, ..Limits::default() });
        let account = BareJid::parse("hag66@example.com").unwrap();
        while is_message_allowed(&mut limiter, account.as_str(), 0) {}
        let mut send =
            |now| limiter.check_size(&account, 4_096, now).and_then(|()| limiter.check_message(&account, now));
        assert!(send(Timestamp(1_000)).is_err());
        assert!(send(Timestamp(2_000)).is_ok());
    }

    #[test]
    fn backward_clock_jump_does_not_rate_limit_senders() {
        let mut limiter = limiter(Limits { messages_per_minute: 60, ..Limits::default() });
        let speaker = BareJid::parse("hag66@example.com").expect("a JID");
        assert!(is_message_allowed(&mut limiter, "hag66@example.com", 7_200_000));
        assert_eq!(limiter.check_slow_mode(&speaker, 10, Timestamp(7_200_000)), Ok(()));
        assert!(is_message_allowed(&mut limiter, "hag66@example.com", 3_600_000));
        assert!(limiter.check_slow_mode(&speaker, 10, Timestamp(3_609_999)).is_err());
        assert_eq!(limiter.check_slow_mode(&speaker, 10, Timestamp(3_610_000)), Ok(()));
    }

    #[test]
    fn room_wide_rate_limit_applies_and_zero_means_unlimited() {
        let limits = Limits { messages_per_minute: 0, room_messages_per_minute: 3, ..Limits::default() };
        let mut limiter = limiter(limits);
        let senders = ["crone1@example.com", "hag66@example.com"];
        let accepted = (0..10).filter(|number| is_message_allowed(&mut limiter, senders[number % 2], 1_000)).count();
        assert_eq!(accepted, 3);
    }
}
