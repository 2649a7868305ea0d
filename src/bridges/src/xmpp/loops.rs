//! Recognizes the messages that a second relay between the same room and the same remote end sends back. Time is passed
//! in.
//!
//! A relay either puts the author's name before the text, or gives the author an account and leaves the text as it is.
//! With the first kind, a looping message soon names its own sender twice. With the second, one text keeps passing in
//! both directions.

use std::hash::{BuildHasher, RandomState};

use vesta_common::text::truncated;

use crate::link::Direction;
use crate::recent::BoundedMap;

/// Relays put their names at the start of a message.
const HEAD_BYTES: usize = 400;
/// A relay may shorten a longer name.
const NAME_BYTES_MAX: usize = 30;

/// How often one text may pass in each direction without a pause.
struct Limit {
    repetitions: u32,
    pause_ms: u64,
}

/// The first stops a relay that is faster than any person, and the second a slow one.
const LIMITS: [Limit; 2] = [Limit { repetitions: 8, pause_ms: 300 }, Limit { repetitions: 100, pause_ms: 5_000 }];

/// A relay that works in one direction only causes a loop that the bridge sees only in the other. One copy is then on
/// its way, so one of this many equal texts from the room is dropped.
const ONE_WAY_REPETITIONS_MAX: u32 = 1_000;

/// A loop has a copy on its way in each direction, and both must be dropped.
const BLOCK_MS: u64 = 5_000;

/// Splits `<name>`, `[name]` or `name:` off the start of a text.
fn split_label(text: &str) -> Option<(&str, &str)> {
    let text = text.trim_start_matches(' ');
    if let Some(rest) = text.strip_prefix('<') {
        rest.split_once("> ")
    } else if let Some(rest) = text.strip_prefix('[') {
        rest.split_once("] ")
    } else {
        text.split_once(": ").filter(|(name, _)| !name.contains(' '))
    }
}

/// Whether the labels at the start of a text name its sender twice.
fn names_its_sender_twice(sender: &str, text: &str) -> bool {
    let name = truncated(sender, NAME_BYTES_MAX);
    // Relays put a zero-width space into a name, so that its owner is not notified.
    let head = truncated(text, HEAD_BYTES).lines().next().unwrap_or_default().replace('\u{200b}', "");
    let labels = std::iter::successors(split_label(&head), |(_, rest)| split_label(rest));
    !name.is_empty() && labels.filter(|(label, _)| truncated(label, NAME_BYTES_MAX) == name).count() >= 2
}

/// How often a text has passed since its last pause.
#[derive(Clone, Copy, Default)]
struct Repetitions {
    to_xmpp: u32,
    to_remote: u32,
    last_at_ms: u64,
}

impl Repetitions {
    fn with_one_more(self, direction: Direction, limit: &Limit, now_ms: u64) -> Self {
        let has_paused = now_ms.abs_diff(self.last_at_ms) >= limit.pause_ms;
        let mut next = Self { last_at_ms: now_ms, ..if has_paused { Self::default() } else { self } };
        match direction {
            Direction::ToXmpp => next.to_xmpp = next.to_xmpp.saturating_add(1),
            Direction::ToRemote => next.to_remote = next.to_remote.saturating_add(1),
        }
        next
    }
}

#[derive(Default)]
pub(super) struct LoopDetector {
    /// One count for each of `LIMITS`.
    by_text: BoundedMap<u64, [Repetitions; 2]>,
    /// When each text was found to loop.
    blocked_at_ms: BoundedMap<u64, u64>,
    hasher: RandomState,
}

impl LoopDetector {
    /// Records a message, and returns whether it is part of a loop. `sender` is a nickname in the room.
    pub(super) fn is_looping(&mut self, direction: Direction, sender: &str, text: &str, now_ms: u64) -> bool {
        if names_its_sender_twice(sender, text) {
            return true;
        }
        let key = self.hasher.hash_one(text);
        if self.blocked_at_ms.get(&key).is_some_and(|at| now_ms.abs_diff(*at) < BLOCK_MS) {
            return true;
        }
        let mut counts = self.by_text.get(&key).copied().unwrap_or_default();
        for (count, limit) in counts.iter_mut().zip(&LIMITS) {
            *count = count.with_one_more(direction, limit, now_ms);
            if count.to_xmpp.min(count.to_remote) > limit.repetitions {
                self.blocked_at_ms.insert(key, now_ms);
                return true;
            }
        }
        let [_, slow_count] = counts;
        let is_looping = slow_count.to_remote > ONE_WAY_REPETITIONS_MAX;
        self.by_text.insert(key, if is_looping { Default::default() } else { counts });
        is_looping
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_labels_are_a_loop_and_ordinary_mentions_are_not() {
        for (sender, text, is_loop) in [
            ("relay|irc", "<relay|irc> <relay|irc> <romeo> hi", true),
            ("bot", "[irc] <xmpp> <b\u{200b}ot> [irc] <xmpp> <bot> hi", true),
            ("bot", "xmpp: bot: xmpp: bot: hi", true),
            ("bot", "<bot> hi", false),
            ("Ann", "Ann here. Ann is back", false),
            ("Ann", "<Ann> a pasted\n<Ann> log", false),
            ("Ann", "<Anna> <Anne> <JoAnn> hi", false),
            ("Ann", "log: <Ann> hi <Bob> yo <Ann> bye", false),
            ("Ann", "Ann: you said \"Ann: hi\"", false),
            ("", "<> <> hi", false),
        ] {
            assert_eq!(LoopDetector::default().is_looping(Direction::ToRemote, sender, text, 0), is_loop, "{text}");
        }
    }

    /// How many rounds pass, in which one text goes to the other network and comes back at once.
    fn passed_rounds(round_ms: u64) -> usize {
        let mut detector = LoopDetector::default();
        let mut passes = |direction, round| !detector.is_looping(direction, "lamp", "ON", round * round_ms);
        (0..200).take_while(|round| passes(Direction::ToRemote, *round) && passes(Direction::ToXmpp, *round)).count()
    }

    #[test]
    fn both_copies_of_a_loop_are_dropped_and_the_text_passes_again_later() {
        let mut detector = LoopDetector::default();
        for direction in [Direction::ToRemote, Direction::ToXmpp].repeat(9) {
            detector.is_looping(direction, "lamp", "ON", 0);
        }
        assert!(detector.is_looping(Direction::ToRemote, "lamp", "ON", 1_000));
        assert!(!detector.is_looping(Direction::ToRemote, "lamp", "ON", BLOCK_MS));
    }

    #[test]
    fn loop_in_one_direction_is_stopped_by_dropping_one_copy() {
        let mut detector = LoopDetector::default();
        let dropped = (1..1_500).filter(|ms| detector.is_looping(Direction::ToRemote, "lamp", "ON", *ms));
        assert_eq!(Vec::from_iter(dropped), [1_001]);
    }

    #[test]
    fn one_text_is_a_loop_only_while_it_keeps_passing_in_both_directions() {
        assert_eq!([20, 800, 6_000].map(passed_rounds), [8, 100, 200]);
        let mut detector = LoopDetector::default();
        assert!((0..1_000).all(|ms| !detector.is_looping(Direction::ToXmpp, "door", "open", ms)));
    }
}
