//! Deduplicates messages that are not stored, because there is no archive or the archive does not keep them.
//!
//! A message that is not stored is acked to its sender once the recipient's connection manager has it (P1). If a leader
//! dies before it learns that, the sender retransmits the message, and only the manager can tell the next leader
//! whether the message has arrived (P2). A sender has at most [`WINDOW_SIZE`] unacked stanzas, so one bit for each of
//! its latest stanzas is enough. A message that is not known to have arrived is sent, because a duplicate is better
//! than a loss.
//!
//! A client that has lost its session resends the message from a new session. The message is then recognized by its
//! origin id, if it has one.
//!
//! P1, P2 and P7 name guarantees in `docs/guarantees.md`.

use std::collections::VecDeque;

use vesta_xmpp::DedupKey;

/// The size of each sender's deduplication window, in stanzas, ending at its newest message.
pub const WINDOW_SIZE: u64 = 256;
/// How many senders are remembered per session (P7), at 48 bytes each. The most recently active ones are kept.
const TRACKED_SENDERS_MAX: usize = 64;
/// How many of the latest origin ids are remembered, at 8 bytes each.
const TRACKED_ORIGIN_IDS_MAX: usize = 128;

/// The deduplication keys of the messages that a session has received and that are not stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DedupKeys {
    /// One window per sender. The most recently active sender comes last.
    pub(crate) senders: Vec<SenderWindow>,
    /// Hashes of origin ids. The most recent comes last.
    pub(crate) origin_id_hashes: VecDeque<u64>,
}

/// The deduplication window for one sending session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SenderWindow {
    /// The sending session, as in [`DedupKey::sender`].
    pub(crate) sender: u64,
    /// The highest sequence number received from the sender. The window ends here.
    pub(crate) newest_sequence: u64,
    /// A ring buffer with one bit per received sequence number. See [`bit_position`].
    pub(crate) received_bitmap: [u64; WINDOW_SIZE as usize / 64],
}

impl DedupKeys {
    /// The empty set.
    pub const NONE: Self = Self { senders: Vec::new(), origin_id_hashes: VecDeque::new() };

    /// Records a message as received.
    pub fn record(&mut self, DedupKey { sender, sequence, origin }: DedupKey) {
        // Take the sender's window out, so that it is added again as the most recently active one.
        let mut window = match self.senders.iter().rposition(|it| it.sender == sender) {
            Some(index) => self.senders.remove(index),
            None => SenderWindow { sender, newest_sequence: sequence, ..SenderWindow::default() },
        };
        window.record(sequence);
        if self.senders.len() >= TRACKED_SENDERS_MAX {
            self.senders.remove(0);
        }
        self.senders.push(window);
        self.record_origin(origin);
    }

    /// Records a message as received by its [origin id](DedupKey::origin) alone. 0 stands for no origin id.
    pub fn record_origin(&mut self, origin: u64) {
        if origin == 0 || self.origin_id_hashes.contains(&origin) {
            return;
        }
        if self.origin_id_hashes.len() >= TRACKED_ORIGIN_IDS_MAX {
            self.origin_id_hashes.pop_front();
        }
        self.origin_id_hashes.push_back(origin);
    }

    /// Whether a message is recorded as received.
    pub fn contains(&self, DedupKey { sender, sequence, origin }: DedupKey) -> bool {
        let window = self.senders.iter().rfind(|it| it.sender == sender);
        if window.is_some_and(|it| it.contains(sequence)) {
            return true;
        }
        origin != 0 && self.origin_id_hashes.contains(&origin)
    }

    /// Removes the record of a message that did not arrive after all.
    pub fn forget(&mut self, DedupKey { sender, sequence, origin }: DedupKey) {
        if let Some(window) = self.senders.iter_mut().find(|it| it.sender == sender && it.is_in_window(sequence)) {
            window.clear(sequence);
        }
        self.origin_id_hashes.retain(|known| *known != origin);
    }

    /// Merges in the messages of `later`, which arrived after those in this set.
    pub fn merge(&mut self, later: Self) {
        for window in later.senders {
            let oldest_sequence = window.newest_sequence.saturating_sub(WINDOW_SIZE);
            for sequence in oldest_sequence..=window.newest_sequence {
                if window.contains(sequence) {
                    self.record(DedupKey { sender: window.sender, sequence, origin: 0 });
                }
            }
        }
        for origin in later.origin_id_hashes {
            self.record_origin(origin);
        }
    }
}

impl FromIterator<DedupKey> for DedupKeys {
    fn from_iter<I: IntoIterator<Item = DedupKey>>(received: I) -> Self {
        let mut keys = Self::NONE;
        for key in received {
            keys.record(key);
        }
        keys
    }
}

impl SenderWindow {
    /// Marks a sequence number as received. A number above the newest one moves the window forward.
    fn record(&mut self, sequence: u64) {
        // Clear the bits of the skipped sequence numbers, which went to other recipients. Those bits still describe
        // older stanzas.
        for previous in (self.newest_sequence..sequence).take(WINDOW_SIZE as usize) {
            self.clear(previous + 1);
        }
        self.newest_sequence = self.newest_sequence.max(sequence);
        if self.is_in_window(sequence) {
            let (word, bit) = bit_position(sequence);
            self.received_bitmap[word] |= bit;
        }
    }

    fn clear(&mut self, sequence: u64) {
        let (word, bit) = bit_position(sequence);
        self.received_bitmap[word] &= !bit;
    }

    fn contains(&self, sequence: u64) -> bool {
        let (word, bit) = bit_position(sequence);
        self.is_in_window(sequence) && self.received_bitmap[word] & bit != 0
    }

    fn is_in_window(&self, sequence: u64) -> bool {
        self.newest_sequence.checked_sub(sequence).is_some_and(|age| age < WINDOW_SIZE)
    }
}

/// Returns the word index and the bit mask of a sequence number in the ring.
fn bit_position(sequence: u64) -> (usize, u64) {
    const WORD_BITS: u64 = 64;
    let position = sequence % WINDOW_SIZE;
    let word_index = (position / WORD_BITS) as usize;
    let bit_mask = 1 << (position % WORD_BITS);
    (word_index, bit_mask)
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn key_from(sender: u64, sequence: u64) -> DedupKey {
        DedupKey { sender, sequence, origin: 0 }
    }

    proptest! {
        /// The match must be exact, because a false positive would drop a message as a duplicate.
        #[test]
        fn deduplication_matches_exactly_the_keys_seen_within_the_window(received in vec(1..4 * WINDOW_SIZE, 1..60)) {
            let keys_for_sequences = |sequences: &[u64]| sequences.iter().map(|sequence| key_from(7, *sequence)).collect::<DedupKeys>();
            let (first, second) = received.split_at(received.len() / 2);
            let mut keys = keys_for_sequences(first);
            keys.merge(keys_for_sequences(second));
            keys.forget(key_from(7, received[0]));
            let newest = received.iter().copied().max().unwrap_or_default();
            for sequence in 0..5 * WINDOW_SIZE {
                let is_known = received.contains(&sequence) && sequence + WINDOW_SIZE > newest && sequence != received[0];
                prop_assert_eq!(keys.contains(key_from(7, sequence)), is_known);
                prop_assert!(!keys.contains(key_from(8, sequence)));
            }
        }
    }

    #[test]
    fn least_recently_active_sender_is_evicted() {
        let keys: DedupKeys =
            (0..TRACKED_SENDERS_MAX as u64).chain([0, 1_000]).map(|sender| key_from(sender, 1)).collect();
        assert!(keys.contains(key_from(0, 1)) && !keys.contains(key_from(1, 1)) && keys.contains(key_from(2, 1)));
    }

    #[test]
    fn recent_origin_ids_are_deduplicated_across_sessions() {
        let with_origin = |sender, origin| DedupKey { origin, ..key_from(sender, origin) };
        let mut keys: DedupKeys =
            (1..=TRACKED_ORIGIN_IDS_MAX as u64 + 1).map(|origin| with_origin(7, origin)).collect();
        keys.forget(with_origin(7, 3));
        assert_eq!([1, 2, 3].map(|origin| keys.contains(with_origin(8, origin))), [false, true, false]);
    }
}
