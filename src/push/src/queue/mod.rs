//! The queue of one app's notifications that wait for one push provider, such as APNs. It decides which notification is
//! sent next, and when a failed one is retried.
//!
//! Each device has one request in flight at most, so its notifications and badge counts arrive in order. Devices take
//! turns within their origin (the server that they are reached through), and origins take turns too. A full queue drops
//! its oldest notification, so the backlog of a failing origin never keeps out the notifications for a working one.
//!
//! The queue is in memory: a notification only announces a stored message, so it is not worth a database write.

mod origin;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use hashlink::LinkedHashSet;
use tokio::time::Instant;
use vesta_engine::push::{Kind, Notification};
use vesta_xmpp::BareJid;

use self::origin::OriginHealth;
use crate::metrics::Metrics;
use crate::push::{Action, Push, Retry};

const IN_FLIGHT_MAX: usize = 512;
const ACCOUNT_IN_FLIGHT_MAX: usize = 8;
const ACCOUNT_NOTIFICATIONS_MAX: usize = 200;

/// Numbers the notifications in the order of their arrival.
type EntryId = u64;

#[derive(PartialEq, Eq, Hash)]
struct DeviceKey {
    account: BareJid,
    origin: Arc<str>,
    token: String,
}

/// A notification that waits or is in flight.
pub(crate) struct Entry {
    pub push: Arc<Push>,
    id: EntryId,
    device: Arc<DeviceKey>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Priority {
    Call,
    FirstAttempt,
    Retry,
}

/// Where a device is in the schedule, with its key in the map that holds it. The `u64` is the device's turn, which
/// orders devices of equal priority or time.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Position {
    /// In no list: the device is new, or is about to be scheduled again.
    #[default]
    Unlisted,
    /// In its origin's `ready`, waiting for its turn.
    Ready((Priority, u64)),
    /// In `delayed_devices`, until its back-off or the provider's `Retry-After` ends.
    Delayed((Instant, u64)),
    /// In its account's `parked`, because the account has too many requests in flight.
    Parked,
    InFlight,
}

#[derive(Default)]
struct Device {
    calls: BTreeSet<EntryId>,
    others: BTreeSet<EntryId>,
    position: Position,
    /// The number of consecutive failed requests.
    failures: u32,
    backoff_until: Option<Instant>,
    /// The end of the provider's `Retry-After`. Unlike the back-off, it also binds calls and the flush at shutdown.
    held_until: Option<Instant>,
    /// The notification to retry if the request in flight fails.
    in_flight: Option<Arc<Push>>,
}

impl Device {
    fn next_entry(&self) -> Option<EntryId> {
        self.calls.first().or(self.others.first()).copied()
    }
}

#[derive(Default)]
struct Account {
    devices: Vec<Arc<DeviceKey>>,
    waiting: BTreeSet<EntryId>,
    bytes: usize,
    in_flight: usize,
    parked: Vec<Arc<DeviceKey>>,
}

#[derive(Default)]
struct Origin {
    /// The number of this origin's devices that have a notification.
    devices: usize,
    ready: BTreeMap<(Priority, u64), Arc<DeviceKey>>,
    health: OriginHealth,
}

/// The queue. A device is in `devices` only while it has a notification, and its account and its origin stay in their
/// maps for as long as they have such a device.
#[derive(Default)]
pub(crate) struct Queue {
    count_max: usize,
    bytes_max: usize,
    metrics: Metrics,
    waiting: BTreeMap<EntryId, Entry>,
    bytes: usize,
    in_flight: usize,
    /// The source of entry ids and of the devices' turns.
    sequence: u64,
    devices: HashMap<Arc<DeviceKey>, Device>,
    accounts: HashMap<BareJid, Account>,
    origins: HashMap<Arc<str>, Origin>,
    /// The origins that may be able to start a request, in the order of their turns.
    ready_origins: LinkedHashSet<Arc<str>>,
    delayed_origins: BTreeSet<(Instant, Arc<str>)>,
    delayed_devices: BTreeMap<(Instant, u64), Arc<DeviceKey>>,
}

impl Queue {
    pub fn new(count_max: usize, bytes_max: usize, metrics: Metrics) -> Self {
        Self { count_max, bytes_max, metrics, ..Self::default() }
    }

    /// The number of notifications that wait or are in flight.
    pub fn len(&self) -> usize {
        self.waiting.len() + self.in_flight
    }

    /// Whether every remaining notification waits for a timer.
    pub fn is_idle(&self) -> bool {
        self.in_flight == 0 && self.ready_origins.is_empty()
    }

    /// When [`Queue::start_next`] should be called again, if nothing else happens.
    pub fn next_timer(&self) -> Option<Instant> {
        let device = self.delayed_devices.first_key_value().map(|((at, _), _)| *at);
        device.into_iter().chain(self.delayed_origins.first().map(|(at, _)| *at)).min()
    }

    /// Queues a notification, in place of a waiting one with the same collapse id. A call ends its device's back-off.
    pub fn add(&mut self, push: Push, origin: Arc<str>, now: Instant) {
        let account = push.notification.account.clone();
        let token = push.notification.device.token.clone();
        let key = Arc::new(DeviceKey { account, origin, token });
        if !self.devices.contains_key(&key) {
            self.devices.insert(key.clone(), Device::default());
            self.accounts.entry(key.account.clone()).or_default().devices.push(key.clone());
            self.origins.entry(key.origin.clone()).or_default().devices += 1;
        }
        if let Some(earlier) = self.find_collapsible(&key, &push) {
            self.remove_entry(earlier);
            self.metrics.collapsed.inc();
        }
        let is_call = push.kind() == Kind::Call;
        self.sequence += 1;
        self.insert_entry(Entry { push: Arc::new(push), id: self.sequence, device: key.clone() });
        let device = self.device(&key);
        if is_call {
            device.failures = 0;
            device.backoff_until = None;
        }
        if is_call || device.position == Position::Unlisted {
            self.schedule(&key, now);
        }
        self.enforce_limits(&key.account, now);
    }

    /// Takes the next notification that may be sent now. The caller must pass it to [`Queue::finish`].
    pub fn start_next(&mut self, now: Instant) -> Option<Entry> {
        self.fire_timers(now);
        while self.in_flight < IN_FLIGHT_MAX {
            let key = self.next_ready_device(now)?;
            if self.account(&key).in_flight == ACCOUNT_IN_FLIGHT_MAX {
                self.account(&key).parked.push(key.clone());
                self.device(&key).position = Position::Parked;
            } else if let Some(entry) = self.take_unexpired(&key, now) {
                self.device(&key).position = Position::InFlight;
                self.device(&key).in_flight = Some(entry.push.clone());
                self.account(&key).in_flight += 1;
                self.origin(&key).health.record_start(now);
                self.in_flight += 1;
                return Some(entry);
            } else {
                self.schedule(&key, now);
            }
        }
        None
    }

    /// Records the outcome of a request that `start_next` has started, and schedules its device again.
    pub fn finish(&mut self, entry: Entry, outcome: Result<(), Action>, now: Instant) {
        let key = entry.device.clone();
        self.in_flight -= 1;
        self.account(&key).in_flight -= 1;
        self.device(&key).position = Position::Unlisted;
        let counter = match outcome {
            Ok(()) => &self.metrics.sent,
            Err(Action::Discard) => &self.metrics.rejected,
            Err(Action::RemoveToken(_)) => &self.metrics.dead_token,
            Err(Action::Retry(retry)) => self.metrics.retries(retry.cause),
        };
        counter.inc();
        if let Err(Action::Retry(retry)) = outcome {
            self.retry(entry, retry, now);
        } else {
            self.device(&key).failures = 0;
            self.origin(&key).health.record_response();
        }
        if let Err(Action::RemoveToken(_)) = outcome {
            // The token is dead, so the device's other notifications are dropped too.
            while self.take_unexpired(&key, now).is_some() {
                self.metrics.dead_token.inc();
            }
        }
        self.device(&key).in_flight = None;
        // The origin and the account each have room for another request now.
        self.ready_origins.replace(key.origin.clone());
        for parked in std::mem::take(&mut self.account(&key).parked) {
            self.schedule(&parked, now);
        }
        self.schedule(&key, now);
        self.enforce_limits(&key.account, now);
    }

    /// Ends every device's back-off, for a last attempt at shutdown or a first one with new credentials.
    pub fn cancel_backoff(&mut self, now: Instant) {
        for key in std::mem::take(&mut self.delayed_devices).into_values() {
            self.device(&key).backoff_until = None;
            self.schedule(&key, now);
        }
    }

    /// Drops the account's obsolete notifications. One that is in flight is not retried. One that may stand for earlier
    /// messages too is kept without its text, unless it is obsolete even then.
    pub fn cancel(&mut self, account: &BareJid, is_obsolete: &dyn Fn(&Notification) -> bool, now: Instant) {
        let Some(Account { devices, waiting, .. }) = self.accounts.get(account) else { return };
        let obsolete = waiting.iter().copied().filter(|id| is_obsolete(&self.waiting[id].push.notification));
        let obsolete = Vec::from_iter(obsolete);
        let devices = devices.clone();
        let substitute = |push: &Push| push.redacted().filter(|it| !is_obsolete(&it.notification)).map(Arc::new);
        for key in &devices {
            let in_flight = &mut self.device(key).in_flight;
            if let Some(push) = in_flight.take_if(|push| is_obsolete(&push.notification)) {
                *in_flight = substitute(&push);
            }
        }
        for id in obsolete {
            if let Some(push) = substitute(&self.waiting[&id].push) {
                let entry = self.remove_entry(id);
                self.insert_entry(Entry { push, ..entry });
            } else {
                self.drop_entry(id, now);
                self.metrics.cancelled.inc();
            }
        }
    }

    /// Removes a waiting entry, and its device if that has no other.
    fn drop_entry(&mut self, id: EntryId, now: Instant) {
        let key = self.remove_entry(id).device;
        if self.device(&key).next_entry().is_none() {
            self.schedule(&key, now);
        }
    }

    fn retry(&mut self, entry: Entry, retry: Retry, now: Instant) {
        let key = entry.device.clone();
        self.origin(&key).health.record_failure(&key.account, retry, now);
        let device = self.device(&key);
        device.failures += 1;
        // While a call waits, the back-off stays at its shortest.
        let failures = if device.calls.is_empty() { device.failures } else { 1 };
        device.backoff_until = Some(now + backoff(failures, retry.backoff_min));
        device.held_until = Some(now + retry.after);
        // `cancel` has cleared the notification if it became obsolete during the request.
        let Some(push) = device.in_flight.take() else {
            self.metrics.cancelled.inc();
            return;
        };
        // A newer notification with the same collapse id has arrived meanwhile, and replaces the failed one.
        if self.find_collapsible(&key, &push).is_some() {
            self.metrics.collapsed.inc();
        } else {
            self.insert_entry(Entry { push, ..entry });
        }
    }

    fn fire_timers(&mut self, now: Instant) {
        while let Some(due) = self.delayed_devices.first_entry().filter(|first| first.key().0 <= now) {
            let key = due.remove();
            self.schedule(&key, now);
        }
        while self.delayed_origins.first().is_some_and(|(at, _)| *at <= now) {
            self.ready_origins.extend(self.delayed_origins.pop_first().map(|(_, name)| name));
        }
    }

    /// Takes the first ready device of the origin whose turn it is. An origin without capacity leaves the rotation
    /// until one of its requests finishes.
    fn next_ready_device(&mut self, now: Instant) -> Option<Arc<DeviceKey>> {
        loop {
            let name = self.ready_origins.pop_front()?;
            let Some(origin) = self.origins.get_mut(&name).filter(|it| it.health.has_capacity()) else { continue };
            if let Some(until) = origin.health.blocked_until(now) {
                self.delayed_origins.insert((until, name));
            } else if let Some((_, key)) = origin.ready.pop_first() {
                self.ready_origins.insert(name);
                return Some(key);
            }
        }
    }

    /// Moves a device to the end of the list that fits its state, or removes it if it has no notification left.
    fn schedule(&mut self, key: &Arc<DeviceKey>, now: Instant) {
        match self.device(key).position {
            Position::InFlight => return,
            Position::Unlisted => {}
            Position::Ready(slot) => drop(self.origin(key).ready.remove(&slot)),
            Position::Delayed(slot) => drop(self.delayed_devices.remove(&slot)),
            Position::Parked => self.account(key).parked.retain(|parked| parked != key),
        }
        self.sequence += 1;
        let turn = self.sequence;
        let device = self.device(key);
        if device.next_entry().is_none() {
            self.remove_device(key);
        } else if let Some(until) = device.backoff_until.max(device.held_until).filter(|until| *until > now) {
            device.position = Position::Delayed((until, turn));
            self.delayed_devices.insert((until, turn), key.clone());
        } else {
            let priority = match device.failures {
                0 if device.calls.is_empty() => Priority::FirstAttempt,
                0 => Priority::Call,
                _ => Priority::Retry,
            };
            device.position = Position::Ready((priority, turn));
            self.origin(key).ready.insert((priority, turn), key.clone());
            self.ready_origins.replace(key.origin.clone());
        }
    }

    fn remove_device(&mut self, key: &DeviceKey) {
        self.devices.remove(key);
        self.account(key).devices.retain(|it| **it != *key);
        if self.account(key).devices.is_empty() {
            self.accounts.remove(&key.account);
        }
        self.origin(key).devices -= 1;
        if self.origin(key).devices == 0 {
            self.origins.remove(&key.origin);
            self.ready_origins.remove(&key.origin);
        }
    }

    fn enforce_limits(&mut self, account: &BareJid, now: Instant) {
        while let Some(id) = self.oldest_over_limit(account) {
            self.drop_entry(id, now);
            self.metrics.dropped.inc();
        }
    }

    /// The account's oldest notification if the account exceeds its share, or the oldest of all if the queue is too
    /// large.
    fn oldest_over_limit(&self, account: &BareJid) -> Option<EntryId> {
        let share = ACCOUNT_NOTIFICATIONS_MAX.min(self.count_max.div_ceil(2));
        match self.accounts.get(account) {
            Some(own) if own.waiting.len() > share || own.bytes > self.bytes_max / 2 => own.waiting.first().copied(),
            _ if self.waiting.len() > self.count_max || self.bytes > self.bytes_max => {
                self.waiting.keys().next().copied()
            }
            _ => None,
        }
    }

    /// The device's waiting notification with the same collapse id as `push`. Of two such notifications, only the newer
    /// one is sent.
    fn find_collapsible(&self, key: &DeviceKey, push: &Push) -> Option<EntryId> {
        push.collapse_id.as_ref()?;
        self.devices.get(key)?.others.iter().copied().find(|id| self.waiting[id].push.collapse_id == push.collapse_id)
    }

    /// Removes and returns the device's next notification, and drops the expired ones before it.
    fn take_unexpired(&mut self, key: &DeviceKey, now: Instant) -> Option<Entry> {
        loop {
            let id = self.device(key).next_entry()?;
            let entry = self.remove_entry(id);
            if entry.push.expires_at > now {
                return Some(entry);
            }
            self.metrics.expired.inc();
        }
    }

    fn insert_entry(&mut self, entry: Entry) {
        let bytes = entry.push.memory_bytes();
        self.device_list(&entry).insert(entry.id);
        let account = self.account(&entry.device);
        account.waiting.insert(entry.id);
        account.bytes += bytes;
        self.bytes += bytes;
        self.waiting.insert(entry.id, entry);
        self.update_gauges();
    }

    fn remove_entry(&mut self, id: EntryId) -> Entry {
        let entry = self.waiting.remove(&id).expect("devices and accounts list only waiting entries");
        let bytes = entry.push.memory_bytes();
        self.device_list(&entry).remove(&id);
        let account = self.account(&entry.device);
        account.waiting.remove(&id);
        account.bytes -= bytes;
        self.bytes -= bytes;
        self.update_gauges();
        entry
    }

    fn update_gauges(&self) {
        let by_count = self.waiting.len() as f64 / self.count_max as f64;
        self.metrics.queued.set(self.waiting.len().min(self.count_max) as i64);
        self.metrics.queued_bytes.set(self.bytes.min(self.bytes_max) as i64);
        self.metrics.utilization.set(by_count.max(self.bytes as f64 / self.bytes_max as f64).min(1.0));
    }

    fn device_list(&mut self, entry: &Entry) -> &mut BTreeSet<EntryId> {
        let device = self.device(&entry.device);
        if entry.push.kind() == Kind::Call { &mut device.calls } else { &mut device.others }
    }

    fn device(&mut self, key: &DeviceKey) -> &mut Device {
        self.devices.get_mut(key).expect("a device outlives its entries")
    }

    fn account(&mut self, key: &DeviceKey) -> &mut Account {
        self.accounts.get_mut(&key.account).expect("an account outlives its devices")
    }

    fn origin(&mut self, key: &DeviceKey) -> &mut Origin {
        self.origins.get_mut(&key.origin).expect("an origin outlives its devices")
    }
}

/// The delay before a device's next attempt, after `failures` consecutive failures. It doubles from 1 s, and stays at 8
/// s for about three minutes, so that delivery resumes promptly after a short outage. It is at least the provider's
/// `minimum`, which doubles with the second and the third failure. Jitter adds up to a quarter.
fn backoff(failures: u32, minimum: Duration) -> Duration {
    let seconds = match failures {
        ..=3 => 1 << failures.saturating_sub(1),
        4..=24 => 8,
        25..=60 => 60,
        _ => 240,
    };
    Duration::from_secs(seconds)
        .max(minimum * (1 << failures.saturating_sub(1).min(2)))
        .mul_f64(1.0 + fastrand::f64() / 4.0)
}
