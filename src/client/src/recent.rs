//! Remembers the newest messages, in order to recognize one that arrives again.

use std::collections::VecDeque;
use std::hash::{BuildHasher, Hash, RandomState};

const KEYS_MAX: usize = 512;

/// The hashes of the newest keys.
#[derive(Default)]
pub(crate) struct RecentKeys {
    /// Its random seed keeps a sender from causing a collision.
    hasher: RandomState,
    hashes: VecDeque<u64>,
}

impl RecentKeys {
    /// Adds a key. Returns whether it is new.
    pub(crate) fn insert(&mut self, key: impl Hash) -> bool {
        let hash = self.hasher.hash_one(key);
        if self.hashes.contains(&hash) {
            return false;
        }
        if self.hashes.len() == KEYS_MAX {
            self.hashes.pop_front();
        }
        self.hashes.push_back(hash);
        true
    }
}
