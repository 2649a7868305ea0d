//! Caches the keys under which modules have stored values for an account. Most keys have no value, so one query for the
//! key list serves all modules.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::data::inbox_index::UNLISTED_KEY_PREFIX;

/// The cached set of keys is reloaded each time it has grown by this many keys, because writes that delete values do
/// not update it.
const NEW_KEYS_PER_RELOAD: usize = 256;

/// The sorted hashes of the keys, or `None` until they are loaded. The lock is never contended: it lets a write record
/// its keys through a shared reference.
#[derive(Debug, Default)]
pub(super) struct StoredKeys(Mutex<Option<Vec<u64>>>);

impl StoredKeys {
    pub(super) fn new(keys: &[String]) -> Self {
        let mut hashes: Vec<_> = keys.iter().map(|key| hash(key)).collect();
        hashes.sort_unstable();
        Self(Mutex::new(Some(hashes)))
    }

    /// Whether the key may have a value. `None` if the keys are not loaded. The list leaves out the keys with
    /// `UNLISTED_KEY_PREFIX`, of which an inbox can have thousands, so any such key may have a value.
    pub(super) fn contains(&self, key: &str) -> Option<bool> {
        let loaded = self.hashes();
        let hashes = loaded.as_ref()?;
        Some(key.starts_with(UNLISTED_KEY_PREFIX) || hashes.binary_search(&hash(key)).is_ok())
    }

    pub(super) fn is_loaded(&self) -> bool {
        self.hashes().is_some()
    }

    /// Records that the key may have a value. Does nothing if the keys are not loaded, or if the list leaves it out.
    pub(super) fn insert(&self, key: &str) {
        let mut loaded = self.hashes();
        if key.starts_with(UNLISTED_KEY_PREFIX) {
            return;
        }
        let Some(hashes) = loaded.as_mut() else { return };
        if let Err(at) = hashes.binary_search(&hash(key)) {
            hashes.insert(at, hash(key));
            let is_reload_due = hashes.len().is_multiple_of(NEW_KEYS_PER_RELOAD);
            if is_reload_due {
                // The next read loads the keys again, without those whose values have been removed.
                *loaded = None;
            }
        }
    }

    /// Records that the key has no value.
    pub(super) fn remove(&self, key: &str) {
        let removed = hash(key);
        if let Some(hashes) = self.hashes().as_mut() {
            hashes.retain(|it| *it != removed);
        }
    }

    pub(super) fn size_bytes(&self) -> usize {
        self.hashes().as_deref().map_or(0, size_of_val)
    }

    fn hashes(&self) -> MutexGuard<'_, Option<Vec<u64>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn hash(key: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(key)
}
