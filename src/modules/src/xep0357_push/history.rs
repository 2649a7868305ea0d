//! Rate-limits and deduplicates each push registration's notifications.
//!
//! A registration gets at most `BURST_MAX` notifications of each kind in one `PERIOD`. Further ones are *deferred* to
//! the end of the period, and only the newest one of each conversation is kept.

use std::collections::VecDeque;
use std::time::Duration;

use vesta_engine::push::{Content, Kind};
use vesta_engine::{Account, Timestamp};

use super::registration::{Registration, Target};

pub(super) const PERIOD: Duration = Duration::from_secs(15);
/// Maximum notifications per registration in one [`PERIOD`]. Messages, calls and badges each have this quota.
pub(super) const BURST_MAX: u8 = 8;
/// Maximum conversations per quota whose last notification waits for the end of the period.
const DEFERRED_MAX: usize = 8;
const ROOM_MESSAGES_REMEMBERED: usize = 32;

/// Identifies a message that the module may see again.
#[derive(Clone, Copy)]
pub(super) enum MessageKey {
    /// The id in the account's message store. The module sees an unacked message again when its session is detached,
    /// and again when that session ends.
    Stored(u64),
    /// The hash of a room's message. An occupant who is also a subscriber gets two copies.
    Room(u64),
}

/// The rate limit's decision.
pub(super) enum Admission {
    Send,
    /// The notification waits. If it is the first to wait, the caller must call [`History::end_period`] after this
    /// delay.
    Deferred(Option<Duration>),
}

/// The use of one quota in the current period.
#[derive(Default)]
struct Quota {
    used: u8,
    deferred: Vec<Content>,
}

/// One registration's recent notifications.
#[derive(Default)]
pub(super) struct History {
    period_start: Timestamp,
    /// For calls, messages and badges.
    quotas: [Quota; 3],
    /// Whether a timer will end the current period.
    has_timer: bool,
    newest_stored_id: u64,
    /// The hashes of the latest room messages, newest first.
    room_messages: VecDeque<u64>,
    /// The number of messages since the device was last active.
    pub(super) missed_messages: u64,
    /// The last badge that was sent since the device was last active.
    pub(super) badge: Option<u64>,
}

impl History {
    /// Records a message, and returns whether it is new.
    pub(super) fn insert(&mut self, key: MessageKey) -> bool {
        match key {
            MessageKey::Stored(id) if id <= self.newest_stored_id => return false,
            MessageKey::Stored(id) => self.newest_stored_id = id,
            MessageKey::Room(hash) if self.room_messages.contains(&hash) => return false,
            MessageKey::Room(hash) => {
                self.room_messages.truncate(ROOM_MESSAGES_REMEMBERED - 1);
                self.room_messages.push_front(hash);
            }
        }
        true
    }

    /// Counts a notification against its quota. Beyond the quota, it is deferred in place of any earlier one of its
    /// conversation.
    pub(super) fn admit(&mut self, content: &Content, now: Timestamp) -> Admission {
        let remaining = PERIOD.saturating_sub(Duration::from_millis(now.0.abs_diff(self.period_start.0)));
        if remaining.is_zero() && !self.has_timer {
            self.end_period(now);
        }
        let [calls, messages, badges] = &mut self.quotas;
        let quota = match content.kind {
            Kind::Call => calls,
            Kind::Badge => badges,
            _ => messages,
        };
        if quota.used < BURST_MAX {
            quota.used += 1;
            return Admission::Send;
        }
        quota.deferred.retain(|it| it.conversation != content.conversation);
        quota.deferred.push(content.clone());
        let excess = quota.deferred.len().saturating_sub(DEFERRED_MAX);
        quota.deferred.drain(..excess);
        let needs_timer = !self.has_timer;
        self.has_timer = true;
        Admission::Deferred(needs_timer.then_some(remaining))
    }

    /// Starts a new period, and returns the deferred notifications.
    pub(super) fn end_period(&mut self, now: Timestamp) -> Vec<Content> {
        self.period_start = now;
        self.has_timer = false;
        std::mem::take(&mut self.quotas).into_iter().flat_map(|quota| quota.deferred).collect()
    }

    /// Records that the timer could not be scheduled, so that the next deferred notification asks for one again.
    pub(super) fn timer_failed(&mut self) {
        self.has_timer = false;
    }

    /// The device has become active, so it gets its messages directly and sets its own badge.
    pub(super) fn device_returned(&mut self) {
        self.missed_messages = 0;
        self.badge = None;
        self.quotas.iter_mut().for_each(|quota| quota.deferred.clear());
    }
}

/// The histories of an account's registrations. They exist only in its cache.
#[derive(Default)]
pub(super) struct Histories(Vec<(Target, History)>);

impl Histories {
    /// Takes the histories out of the cache, without those of removed registrations.
    pub(super) fn take(account: &mut Account, all: &[Registration]) -> Self {
        let mut histories: Self = account.take_cached().unwrap_or_default();
        histories.0.retain(|(target, _)| all.iter().any(|it| it.target == *target));
        histories
    }

    /// Returns the histories to the account's cache, with an estimate of their size.
    pub(super) fn put_back(self, account: &mut Account) {
        const ENTRY_BYTES: usize = size_of::<(Target, History)>() + ROOM_MESSAGES_REMEMBERED * size_of::<u64>();
        let bytes = self.0.iter().map(|(target, _)| ENTRY_BYTES + target.node.as_ref().map_or(0, String::len)).sum();
        account.cache_sized(self, bytes);
    }

    /// Removes the text of deferred notifications. They are still sent, because each stands for its conversation's
    /// earlier messages too.
    pub(super) fn redact_deferred(&mut self, is_retracted: impl Fn(&Content) -> bool) {
        let quotas = self.0.iter_mut().flat_map(|(_, history)| &mut history.quotas);
        for content in quotas.flat_map(|quota| &mut quota.deferred).filter(|it| is_retracted(it)) {
            content.body = None;
        }
    }

    /// The history of a registration, which is created if it is missing.
    pub(super) fn of(&mut self, target: &Target) -> &mut History {
        let known = self.0.iter().position(|(it, _)| it == target);
        let index = known.unwrap_or(self.0.len());
        if known.is_none() {
            self.0.reserve_exact(1);
            self.0.push((target.clone(), History::default()));
        }
        let (_, history) = &mut self.0[index];
        history
    }
}
