//! Deduplicates messages that are not stored, because there is no archive or the archive does not keep them.
//!
//! Such a message is acked to its sender once the recipient's connection manager has it (P1). If a leader dies before it learns that, the
//! sender retransmits the message, and only the manager can tell the next leader whether it has arrived (P2). A sender has at most
//! [`WINDOW_SIZE`] unacked stanzas, so one bit for each of its latest stanzas is enough. A message that is not known to have arrived is
//! sent, because a duplicate is better than a loss.
//!
//! A client that has lost its session resends the message from a new session. The message is then recognized by its origin id, if it has
//! one.

use std::collections::VecDeque;

use vesta_xmpp::DedupKey;

/// The size of each sender's deduplication window, in stanzas, ending at its newest message.
pub const SPAN: u64 = 256;
/// How many senders are remembered per session (P7), at 48 bytes each. The most recently active ones are kept.
const SENDERS_MAX: usize = 64;
/// How many of the latest origin ids are remembered, at 8 bytes each.
const ORIGINS_MAX: usize = 128;

/// The deduplication keys of the messages that a session has received and that are not stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Postmarks {
    /// One window per sender. The most recently active sender comes last.
    pub(crate) senders: Vec<OfSender>,
    /// Hashes of origin ids. The most recent comes last.
    pub(crate) origins: VecDeque<u64>,
}

/// The deduplication window for one sending session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct OfSender {
    pub(crate) sender: u64,
    pub(crate) newest: u64,
    /// A ring buffer with one bit per received sequence number. See [`bit_position`].
    pub(crate) come: [u64; SPAN as usize / 64],
}

impl Postmarks {
    /// The empty set.
    pub const NONE: Self = Self { senders: Vec::new(), origins: VecDeque::new() };

    /// Records a message as received.
    pub fn note(&mut self, DedupKey { sender, sequence, origin }: DedupKey) {
        let known = self.senders.iter().rposition(|it| it.sender == sender).map(|at| self.senders.remove(at));
        let mut of_sender = known.unwrap_or(OfSender { sender, newest: sequence, ..OfSender::default() });
        of_sender.note(sequence);
        if self.senders.len() >= SENDERS_MAX {
            self.senders.remove(0);
        }
        self.senders.push(of_sender);
        self.note_origin(origin);
    }

    /// Records a message of which only the [origin](DedupKey::origin) is known.
    pub fn note_origin(&mut self, origin: u64) {
        if origin == 0 || self.origins.contains(&origin) {
            return;
        }
        if self.origins.len() >= ORIGINS_MAX {
            self.origins.pop_front();
        }
        self.origins.push_back(origin);
    }

    /// Whether a message is recorded as received.
    pub fn has(&self, DedupKey { sender, sequence, origin }: DedupKey) -> bool {
        let of_sender = self.senders.iter().rfind(|it| it.sender == sender);
        of_sender.is_some_and(|it| it.has(sequence)) || (origin != 0 && self.origins.contains(&origin))
    }

    /// Removes the record of a message that did not arrive after all.
    pub fn forget(&mut self, DedupKey { sender, sequence, origin }: DedupKey) {
        if let Some(of_sender) = self.senders.iter_mut().find(|it| it.sender == sender && it.spans(sequence)) {
            of_sender.clear(sequence);
        }
        self.origins.retain(|known| *known != origin);
    }

    /// Merges in the messages of `later`, which arrived after those in this set.
    pub fn join(&mut self, later: Self) {
        for it in later.senders {
            let come = (it.newest.saturating_sub(SPAN)..=it.newest).filter(|sequence| it.has(*sequence));
            come.for_each(|sequence| self.note(DedupKey { sender: it.sender, sequence, origin: 0 }));
        }
        later.origins.into_iter().for_each(|origin| self.note_origin(origin));
    }
}

impl FromIterator<DedupKey> for Postmarks {
    fn from_iter<I: IntoIterator<Item = DedupKey>>(come: I) -> Self {
        let mut postmarks = Self::NONE;
        come.into_iter().for_each(|postmark| postmarks.note(postmark));
        postmarks
    }
}

impl OfSender {
    fn note(&mut self, sequence: u64) {
        // The skipped sequence numbers went to other recipients. Their bits still describe older stanzas.
        (self.newest..sequence).take(SPAN as usize).for_each(|before| self.clear(before + 1));
        self.newest = self.newest.max(sequence);
        if self.spans(sequence) {
            let (word, bit) = bit(sequence);
            self.come[word] |= bit;
        }
    }

    fn clear(&mut self, sequence: u64) {
        let (word, bit) = bit(sequence);
        self.come[word] &= !bit;
    }

    fn has(&self, sequence: u64) -> bool {
        let (word, bit) = bit(sequence);
        self.spans(sequence) && self.come[word] & bit != 0
    }

    fn spans(&self, sequence: u64) -> bool {
        self.newest.checked_sub(sequence).is_some_and(|age| age < SPAN)
    }
}

/// Returns the word index and the bit mask of a sequence number in the ring.
fn bit(sequence: u64) -> (usize, u64) {
    ((sequence % SPAN / 64) as usize, 1 << (sequence % 64))
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn from(sender: u64, sequence: u64) -> DedupKey {
        DedupKey { sender, sequence, origin: 0 }
    }

    proptest! {
        /// A false positive would lose a message.
        #[test]
        fn deduplication_matches_exactly_the_keys_seen_within_the_window(come in vec(1..4 * SPAN, 1..60)) {
            let of = |some: &[u64]| some.iter().map(|sequence| from(7, *sequence)).collect::<Postmarks>();
            let (first, second) = come.split_at(come.len() / 2);
            let mut postmarks = of(first);
            postmarks.join(of(second));
            postmarks.forget(from(7, come[0]));
            let newest = come.iter().copied().max().unwrap_or_default();
            for sequence in 0..5 * SPAN {
                let is_known = come.contains(&sequence) && sequence + SPAN > newest && sequence != come[0];
                prop_assert_eq!(postmarks.has(from(7, sequence)), is_known);
                prop_assert!(!postmarks.has(from(8, sequence)));
            }
        }
    }

    #[test]
    fn least_recently_active_sender_is_evicted() {
        let postmarks: Postmarks = (0..SENDERS_MAX as u64).chain([0, 1_000]).map(|sender| from(sender, 1)).collect();
        assert!(postmarks.has(from(0, 1)) && !postmarks.has(from(1, 1)) && postmarks.has(from(2, 1)));
    }

    #[test]
    fn recent_origin_ids_are_deduplicated_across_sessions() {
        let called = |sender, origin| DedupKey { origin, ..from(sender, origin) };
        let mut postmarks: Postmarks = (1..=ORIGINS_MAX as u64 + 1).map(|origin| called(7, origin)).collect();
        postmarks.forget(called(7, 3));
        assert_eq!([1, 2, 3].map(|origin| postmarks.has(called(8, origin))), [false, true, false]);
    }
}
