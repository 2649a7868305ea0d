//! Remembers a back end's recent calls, whose repeats need no audit entry.

use std::collections::HashSet;

use parking_lot::Mutex;

/// At this many keys all are forgotten, which only causes further entries.
const KEYS_MAX: usize = 100_000;

/// The keys of the successful calls that this router has recorded.
#[derive(Default)]
pub(crate) struct AuditedCalls(Mutex<HashSet<u128>>);

impl AuditedCalls {
    pub(crate) fn contains(&self, key: u128) -> bool {
        self.0.lock().contains(&key)
    }

    pub(crate) fn insert(&self, key: u128) {
        let mut keys = self.0.lock();
        if keys.len() >= KEYS_MAX {
            keys.clear();
        }
        keys.insert(key);
    }
}
