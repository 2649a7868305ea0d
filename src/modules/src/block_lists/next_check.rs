//! Remembers when each host's lists may be due, so that the job reads no status in between.
//!
//! The job cannot reach a host's instance of the module, so each instance announces its time to the process. The time
//! ends with the instance, so a changed configuration is checked at once.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

static TIMES_BY_HOST: Mutex<BTreeMap<String, Weak<AtomicU64>>> = Mutex::new(BTreeMap::new());

fn times_by_host() -> MutexGuard<'static, BTreeMap<String, Weak<AtomicU64>>> {
    TIMES_BY_HOST.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The time of a host's next check, in milliseconds since 1970.
#[derive(Default)]
pub(super) struct NextCheck(Arc<AtomicU64>);

impl NextCheck {
    pub(super) fn set(&self, host: &str, time: u64) {
        self.0.store(time, Ordering::Relaxed);
        times_by_host().insert(host.to_owned(), Arc::downgrade(&self.0));
    }
}

/// Removes the hosts whose next check is after `now`. A time more than `wait_max_ms` ahead does not count, because the
/// clock has been set back.
pub(super) fn retain_due(hosts: &mut Vec<String>, now: u64, wait_max_ms: u64) {
    let mut times = times_by_host();
    times.retain(|_, time| time.strong_count() > 0);
    hosts.retain(|host| {
        let time = times.get(host).and_then(Weak::upgrade).map_or(0, |it| it.load(Ordering::Relaxed));
        time <= now || time - now > wait_max_ms
    });
}
