//! What a session has got of the messages that are in no log: there is no archive, or it does not keep them.
//!
//! Such a message is counted when the recipient's connection manager has it (P1). Where a leader dies before it has heard so, the message comes
//! again from its sender, and only the manager can tell the next leader whether it has come (P2). A sender has no more than [`SPAN`] stanzas that
//! are not counted, so that one bit for each of its last ones is enough. What is not known to have come is sent: better twice than not at all.
//!
//! A client that has lost its session sends the message again from another one. Then it is known by its origin id, if it has one.

use std::collections::VecDeque;

use vesta_xmpp::Postmark;

/// How many stanzas of a sender are remembered, up to its newest message.
pub const SPAN: u64 = 256;
/// How many senders are remembered of a session (P7), those that were heard last: 48 bytes each.
const SENDERS_MAX: usize = 64;
/// How many origin ids, the last ones: 8 bytes each.
const ORIGINS_MAX: usize = 128;

/// See the module's documentation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Postmarks {
    /// The one that was heard last is the last.
    pub(crate) senders: Vec<OfSender>,
    /// Likewise.
    pub(crate) origins: VecDeque<u64>,
}

/// What has come from one session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct OfSender {
    pub(crate) sender: u64,
    pub(crate) newest: u64,
    /// A ring of bits: see [`bit`].
    pub(crate) come: [u64; SPAN as usize / 64],
}

impl Postmarks {
    /// Nothing has come.
    pub const NONE: Self = Self { senders: Vec::new(), origins: VecDeque::new() };

    /// A message has come.
    pub fn note(&mut self, Postmark { sender, sequence, origin }: Postmark) {
        let known = self.senders.iter().rposition(|it| it.sender == sender).map(|at| self.senders.remove(at));
        let mut of_sender = known.unwrap_or(OfSender { sender, newest: sequence, ..OfSender::default() });
        of_sender.note(sequence);
        if self.senders.len() >= SENDERS_MAX {
            self.senders.remove(0);
        }
        self.senders.push(of_sender);
        self.note_origin(origin);
    }

    /// One has come of which nothing is known but its [origin](Postmark::origin).
    pub fn note_origin(&mut self, origin: u64) {
        if origin == 0 || self.origins.contains(&origin) {
            return;
        }
        if self.origins.len() >= ORIGINS_MAX {
            self.origins.pop_front();
        }
        self.origins.push_back(origin);
    }

    /// Whether a message is known to have come.
    pub fn has(&self, Postmark { sender, sequence, origin }: Postmark) -> bool {
        let of_sender = self.senders.iter().rfind(|it| it.sender == sender);
        of_sender.is_some_and(|it| it.has(sequence)) || (origin != 0 && self.origins.contains(&origin))
    }

    /// A message has not come after all.
    pub fn forget(&mut self, Postmark { sender, sequence, origin }: Postmark) {
        if let Some(of_sender) = self.senders.iter_mut().find(|it| it.sender == sender && it.spans(sequence)) {
            of_sender.clear(sequence);
        }
        self.origins.retain(|known| *known != origin);
    }

    /// These have come as well, and later.
    pub fn join(&mut self, later: Self) {
        for it in later.senders {
            let come = (it.newest.saturating_sub(SPAN)..=it.newest).filter(|sequence| it.has(*sequence));
            come.for_each(|sequence| self.note(Postmark { sender: it.sender, sequence, origin: 0 }));
        }
        later.origins.into_iter().for_each(|origin| self.note_origin(origin));
    }
}

impl FromIterator<Postmark> for Postmarks {
    fn from_iter<I: IntoIterator<Item = Postmark>>(come: I) -> Self {
        let mut postmarks = Self::NONE;
        come.into_iter().for_each(|postmark| postmarks.note(postmark));
        postmarks
    }
}

impl OfSender {
    fn note(&mut self, sequence: u64) {
        // What lies between went to others; its bits told of older ones.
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

/// The word of the ring, and the bit in it, that stand for a sequence number.
fn bit(sequence: u64) -> (usize, u64) {
    ((sequence % SPAN / 64) as usize, 1 << (sequence % 64))
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn from(sender: u64, sequence: u64) -> Postmark {
        Postmark { sender, sequence, origin: 0 }
    }

    proptest! {
        /// One that is taken for come and has not would be lost.
        #[test]
        fn exactly_those_are_known_that_came_within_the_span(come in vec(1..4 * SPAN, 1..60)) {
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
    fn who_was_silent_for_longest_is_forgotten() {
        let postmarks: Postmarks = (0..SENDERS_MAX as u64).chain([0, 1_000]).map(|sender| from(sender, 1)).collect();
        assert!(postmarks.has(from(0, 1)) && !postmarks.has(from(1, 1)) && postmarks.has(from(2, 1)));
    }

    #[test]
    fn the_last_messages_are_known_when_they_come_from_another_session() {
        let called = |sender, origin| Postmark { origin, ..from(sender, origin) };
        let mut postmarks: Postmarks = (1..=ORIGINS_MAX as u64 + 1).map(|origin| called(7, origin)).collect();
        postmarks.forget(called(7, 3));
        assert_eq!([1, 2, 3].map(|origin| postmarks.has(called(8, origin))), [false, true, false]);
    }
}
