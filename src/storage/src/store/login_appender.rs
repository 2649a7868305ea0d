//! What a router remembers between its batches of appended login attempts.

use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;
use vesta_xmpp::hash::digest128;

/// How many rows a router appends for one account before [`RowCounts`] restart.
const ROWS_PER_ACCOUNT_MAX: u8 = 30;
const COUNTERS: usize = 1 << 16;

#[derive(Default)]
pub(super) struct LoginAppender {
    pub(super) counts: Mutex<RowCounts>,
    /// Whether the last attempt to add a partition has failed.
    pub(super) lacks_partition: AtomicBool,
}

/// Counts the rows of each account in constant memory. Accounts with the same hash share a counter. The counts restart
/// each hour, and after as many rows as there are counters.
#[derive(Default)]
pub(super) struct RowCounts {
    by_hash: Vec<u8>,
    total: usize,
    hour: u64,
}

impl RowCounts {
    /// Counts a row, and returns whether it may be appended.
    pub(super) fn admit(&mut self, account: &str, hour: u64) -> bool {
        if self.by_hash.is_empty() || self.total >= COUNTERS || hour > self.hour {
            *self = Self { by_hash: vec![0; COUNTERS], total: 0, hour };
        }
        let hash = digest128(&[account.as_bytes()]) as usize;
        let count = &mut self.by_hash[hash % COUNTERS];
        if *count >= ROWS_PER_ACCOUNT_MAX {
            return false;
        }
        *count += 1;
        self.total += 1;
        true
    }
}
