//! Detects lost, duplicated and reordered messages of one sender by their numbers.

use std::collections::BTreeSet;

/// Counts reordered and duplicate messages, and tracks the missing ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SequenceTracker {
    /// One more than the highest number received.
    next_expected: u64,
    /// Lower numbers that have not been received.
    missing: BTreeSet<u64>,
    /// The number of messages that arrived after a later one.
    pub reordered_count: u64,
    /// The number of duplicates.
    pub duplicate_count: u64,
}

impl SequenceTracker {
    /// Records the number of a received message. Returns whether it is new.
    pub fn record(&mut self, number: u64) -> bool {
        if number >= self.next_expected {
            self.missing.extend(self.next_expected..number);
            self.next_expected = number + 1;
            return true;
        }
        let is_new = self.missing.remove(&number);
        if is_new {
            self.reordered_count += 1
        } else {
            self.duplicate_count += 1
        }
        is_new
    }

    /// How many of the first `sent` messages have not arrived.
    pub fn lost_count(&self, sent: u64) -> u64 {
        self.missing.len() as u64 + sent.saturating_sub(self.next_expected)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tracker_with(numbers: &[u64]) -> SequenceTracker {
        let mut order = SequenceTracker::default();
        for number in numbers {
            order.record(*number);
        }
        order
    }

    #[test]
    fn in_order_delivery_counts_no_errors() {
        assert_eq!(tracker_with(&[0, 1, 2]), SequenceTracker { next_expected: 3, ..SequenceTracker::default() });
        assert_eq!(tracker_with(&[0, 1, 2]).lost_count(3), 0);
    }

    #[test]
    fn losses_duplicates_and_reordering_are_counted_separately() {
        let order = tracker_with(&[0, 2, 1, 1, 5]);
        assert_eq!((order.reordered_count, order.duplicate_count, order.lost_count(7)), (1, 1, 3));
    }
}
