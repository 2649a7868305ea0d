//! A room's per-minute rate limits (T38), and slow mode (XEP-0500).
//!
//! Each limit is a leaky bucket with a burst of one minute's quota. A stanza that would overflow a bucket is refused and uses up nobody
//! else's quota. A new leader starts with empty buckets.

use vesta_engine::Timestamp;
use vesta_engine::host::is_within;
use vesta_xmpp::hash::HashMap;
use vesta_xmpp::stanza_error::{Condition, ErrorType};
use vesta_xmpp::{BareJid, StanzaError};

use crate::xep0045_muc::Limits;

/// The maximum number of accounts whose rates a room tracks (P7). Beyond it, the buckets of all accounts are reset.
const ACCOUNTS_MAX: usize = 32 * 1024;
const MINUTE_US: u64 = 60_000_000;
/// The burst allowance for all occupants' large messages together: 3 MiB, which fits into an outbox. The steady rate is 256 KiB per second.
const LARGE_BURST_US: u64 = 12_000_000;
const LARGE_US_PER_4_KIB: u64 = 1_000_000 / 64;

/// A room's rate limit state.
#[derive(Debug)]
pub(super) struct Paces {
    limits: Limits,
    clock: Steady,
    messages: Vessel,
    presences: Vessel,
    accounts: HashMap<BareJid, Pace>,
    large_messages: Vessel,
    room: BareJid,
    /// The buckets of domains other than the room's host. A remote domain can invent any number of accounts, so it is limited to half of
    /// the room's rates.
    domains: HashMap<String, Pace>,
}

/// The rate limit state of one account or remote domain in one room.
#[derive(Debug, Default)]
struct Pace {
    messages: Vessel,
    presences: Vessel,
    requests: Vessel,
    /// When the account last sent a message with human-readable content.
    said_at: Option<Timestamp>,
}

/// Derives monotonic time from the wall clock. Otherwise, setting the clock back by an hour would silence the room for an hour.
#[derive(Debug, Default)]
struct Steady {
    read: Timestamp,
    /// The total by which the clock was set back, in milliseconds.
    behind: u64,
}

impl Steady {
    fn at(&mut self, now: Timestamp) -> Timestamp {
        self.behind += self.read.0.saturating_sub(now.0);
        self.read = now;
        Timestamp(now.0 + self.behind)
    }
}

/// A leaky bucket, stored as the time at which it will be empty, in microseconds of [`MonotonicClock`] time.
#[derive(Clone, Copy, Debug, Default)]
struct Vessel(u64);

impl Vessel {
    fn take(&mut self, per_minute: u32, now: Timestamp) -> Result<(), StanzaError> {
        self.take_many(1, per_minute, now)
    }

    fn take_many(&mut self, count: u64, per_minute: u32, now: Timestamp) -> Result<(), StanzaError> {
        match self.fill(count * MINUTE_US.checked_div(per_minute.into()).unwrap_or(0), MINUTE_US, now) {
            true => Ok(()),
            false => Err(too_fast(format!("{per_minute} a minute are allowed here. Try again later."))),
        }
    }

    /// Adds a load that takes `cost_us` to drain. Returns `false` and adds nothing if the bucket would then take more than `burst_us` to
    /// drain.
    fn fill(&mut self, cost_us: u64, burst_us: u64, now: Timestamp) -> bool {
        let now_us = now.0.saturating_mul(1_000);
        let empty_at = self.0.max(now_us) + cost_us;
        let fits = empty_at <= now_us + burst_us;
        if fits {
            self.0 = empty_at;
        }
        fits
    }
}

impl Paces {
    pub(super) fn new(room: BareJid, limits: Limits) -> Self {
        let (messages, presences) = (Vessel::default(), Vessel::default());
        Self {
            limits,
            clock: Steady::default(),
            messages,
            presences,
            accounts: HashMap::default(),
            large_messages: Vessel::default(),
            room,
            domains: HashMap::default(),
        }
    }

    /// The buckets of an account's domain. `None` for an account of the room's own host.
    fn of_domain(&mut self, account: &BareJid) -> Option<&mut Pace> {
        if self.domains.len() >= ACCOUNTS_MAX {
            self.domains.clear();
        }
        let is_foreign = !is_within(self.room.domain(), account.domain());
        is_foreign.then(|| self.domains.entry(account.domain().into()).or_default())
    }

    fn of(&mut self, account: &BareJid) -> &mut Pace {
        if self.accounts.len() >= ACCOUNTS_MAX && !self.accounts.contains_key(account) {
            self.accounts.clear();
        }
        self.accounts.entry(account.clone()).or_default()
    }

    /// Counts a join, a nick change or a presence update.
    ///
    /// # Errors
    /// `wait / policy-violation` if a rate limit is exceeded.
    pub(super) fn presence(&mut self, account: &BareJid, now: Timestamp) -> Result<(), StanzaError> {
        let now = self.clock.at(now);
        let Limits { presences_per_minute, room_presences_per_minute, .. } = self.limits;
        self.of(account).presences.take(presences_per_minute, now)?;
        self.of_domain(account).map_or(Ok(()), |it| it.presences.take(room_presences_per_minute.div_ceil(2), now))?;
        self.presences.take(room_presences_per_minute, now)
    }

    /// Counts a request that notifies other users: an invitation, a voice request or a membership request.
    ///
    /// # Errors
    /// `wait / policy-violation` if the limit is exceeded.
    pub(super) fn request(&mut self, account: &BareJid, now: Timestamp) -> Result<(), StanzaError> {
        let (now, per_minute) = (self.clock.at(now), self.limits.requests_per_minute);
        self.of(account).requests.take(per_minute, now)
    }

    /// Counts a private message.
    ///
    /// # Errors
    /// `wait / policy-violation` if the limit is exceeded.
    pub(super) fn whisper(&mut self, account: &BareJid, now: Timestamp) -> Result<(), StanzaError> {
        let (now, per_minute) = (self.clock.at(now), self.limits.messages_per_minute);
        self.of(account).messages.take(per_minute, now)
    }

    /// Counts a groupchat message.
    ///
    /// # Errors
    /// `wait / policy-violation` if the limit is exceeded.
    pub(super) fn message(&mut self, account: &BareJid, now: Timestamp) -> Result<(), StanzaError> {
        self.whisper(account, now)?;
        let (now, per_minute) = (self.clock.at(now), self.limits.room_messages_per_minute);
        self.of_domain(account).map_or(Ok(()), |it| it.messages.take(per_minute.div_ceil(2), now))?;
        self.messages.take(per_minute, now)
    }

    /// Counts a message once more for each 4 KiB, so that one account cannot fill the other occupants' outboxes.
    ///
    /// # Errors
    /// `wait / policy-violation` if the limit is exceeded.
    pub(super) fn size(&mut self, account: &BareJid, bytes: usize, now: Timestamp) -> Result<(), StanzaError> {
        let (now, per_minute) = (self.clock.at(now), self.limits.messages_per_minute);
        // At most half a minute's quota, which leaves room for the message itself.
        let count = (bytes as u64 / 4096).min(u64::from(per_minute) / 2);
        self.of(account).messages.take_many(count, per_minute, now)?;
        if bytes < 4096 || self.limits.room_messages_per_minute == 0 {
            return Ok(());
        }
        let cost_us = (bytes as u64 / 4096 * LARGE_US_PER_4_KIB).min(LARGE_BURST_US);
        let is_admitted = self.large_messages.fill(cost_us, LARGE_BURST_US, now);
        is_admitted
            .then_some(())
            .ok_or_else(|| too_fast("This room gets too many large messages. Try again later.".into()))
    }

    /// Enforces slow mode (XEP-0500 §5): an account's messages with human-readable content must be `seconds` apart.
    ///
    /// # Errors
    /// `wait / policy-violation` if the limit is exceeded.
    pub(super) fn slowly(&mut self, account: &BareJid, seconds: u32, now: Timestamp) -> Result<(), StanzaError> {
        let now = self.clock.at(now);
        let said_at = &mut self.of(account).said_at;
        if said_at.is_some_and(|at| now.0 < at.0 + u64::from(seconds) * 1_000) {
            return Err(too_fast(format!("This room is in slow mode. Wait {seconds} seconds between messages.")));
        }
        *said_at = Some(now);
        Ok(())
    }
}

fn too_fast(text: String) -> StanzaError {
    StanzaError::new(Condition::PolicyViolation).with_type(ErrorType::Wait).with_text(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn paces(limits: Limits) -> Paces {
        Paces::new(BareJid::parse("coven@rooms.example.com").expect("a JID"), limits)
    }

    #[test]
    fn large_messages_of_all_accounts_together_fit_into_an_outbox() {
        let mut paces = paces(Limits::default());
        let mut is_allowed = |number: usize, bytes| {
            let account = BareJid::parse(&format!("u{number}@example.com")).expect("a JID");
            paces.size(&account, bytes, Timestamp(1_000)).is_ok()
        };
        assert_eq!((0..100).filter(|number| is_allowed(*number, 256 << 10)).count(), 12);
        assert!(is_allowed(0, 4_000));
    }

    #[test]
    fn another_domain_gets_half_of_a_rooms_rate() {
        let mut paces = paces(Limits { room_messages_per_minute: 10, ..Limits::default() });
        let mut count = |domain| (0..20).filter(|at| allowed(&mut paces, &format!("u{at}@{domain}"), 1_000)).count();
        assert_eq!([count("flood.example"), count("example.com")], [5, 5]);
    }

    fn allowed(paces: &mut Paces, account: &str, at_ms: u64) -> bool {
        paces.message(&BareJid::parse(account).expect("a JID"), Timestamp(at_ms)).is_ok()
    }

    #[test]
    fn rate_limit_allows_one_minute_burst_then_steady_rate() {
        let limits = Limits { messages_per_minute: 6, ..Limits::default() };
        let mut paces = paces(limits);
        let said = (0..10).filter(|_| allowed(&mut paces, "hag66@example.com", 1_000)).count();
        assert_eq!(said, 6);
        assert!(!allowed(&mut paces, "hag66@example.com", 10_999));
        assert!(allowed(&mut paces, "hag66@example.com", 11_000), "a sixth of a minute later");
        assert!(!allowed(&mut paces, "hag66@example.com", 11_000));
        assert!(allowed(&mut paces, "crone1@example.com", 11_000), "everybody has a limit of their own");
    }

    #[test]
    fn backward_clock_jump_does_not_rate_limit_senders() {
        let mut paces = paces(Limits { messages_per_minute: 60, ..Limits::default() });
        let speaker = BareJid::parse("hag66@example.com").expect("a JID");
        assert!(allowed(&mut paces, "hag66@example.com", 7_200_000));
        assert_eq!(paces.slowly(&speaker, 10, Timestamp(7_200_000)), Ok(()));
        assert!(allowed(&mut paces, "hag66@example.com", 3_600_000));
        assert!(paces.slowly(&speaker, 10, Timestamp(3_609_999)).is_err());
        assert_eq!(paces.slowly(&speaker, 10, Timestamp(3_610_000)), Ok(()));
    }

    #[test]
    fn room_wide_rate_limit_applies_and_zero_means_unlimited() {
        let limits = Limits { messages_per_minute: 0, room_messages_per_minute: 3, ..Limits::default() };
        let mut paces = paces(limits);
        let witches = ["crone1@example.com", "hag66@example.com"];
        let said = (0..10).filter(|number| allowed(&mut paces, witches[number % 2], 1_000)).count();
        assert_eq!(said, 3);
    }
}
