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
const HEAD_BYTES: usize = 300;
/// A relay may shorten a longer name.
const NAME_BYTES_MAX: usize = 30;
/// One text may pass this often in each direction without a pause.
const REPETITIONS_MAX: u32 = 8;
const PAUSE_MS: u64 = 5_000;

/// Whether the first line has its sender's name twice, each time in the form in which relays name an author.
fn names_its_sender_twice(sender: &str, text: &str) -> bool {
    let name = truncated(sender, NAME_BYTES_MAX);
    if name.is_empty() {
        return false;
    }
    // Relays put a zero-width space into a name, so that its owner is not notified.
    let head = truncated(text, HEAD_BYTES).lines().next().unwrap_or_default().replace('\u{200b}', "");
    let is_label = |&(at, _): &(usize, &str)| {
        let before = &head[..at];
        let after = &head[at + name.len()..];
        let is_whole = name.len() < sender.len() || !after.starts_with(char::is_alphanumeric);
        let begins_word = !before.ends_with(char::is_alphanumeric);
        (before.ends_with(['<', '[']) && is_whole) || (begins_word && after.starts_with(['>', ']', ':']))
    };
    head.match_indices(name).filter(is_label).count() >= 2
}

/// How often a text has passed since its last pause.
#[derive(Clone, Copy, Default)]
struct Repetitions {
    to_xmpp: u32,
    to_remote: u32,
    last_at_ms: u64,
}

#[derive(Default)]
pub(super) struct LoopDetector {
    by_text: BoundedMap<u64, Repetitions>,
    hasher: RandomState,
}

impl LoopDetector {
    /// Records a message, and returns whether it is part of a loop. `sender` is a nickname in the room.
    pub(super) fn is_looping(&mut self, direction: Direction, sender: &str, text: &str, now_ms: u64) -> bool {
        if names_its_sender_twice(sender, text) {
            return true;
        }
        let key = self.hasher.hash_one(text);
        let earlier = self.by_text.get(&key).filter(|it| now_ms.abs_diff(it.last_at_ms) < PAUSE_MS);
        let mut repetitions = Repetitions { last_at_ms: now_ms, ..earlier.copied().unwrap_or_default() };
        match direction {
            Direction::ToXmpp => repetitions.to_xmpp = repetitions.to_xmpp.saturating_add(1),
            Direction::ToRemote => repetitions.to_remote = repetitions.to_remote.saturating_add(1),
        }
        self.by_text.insert(key, repetitions);
        repetitions.to_xmpp.min(repetitions.to_remote) > REPETITIONS_MAX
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
            ("", "<> <>", false),
        ] {
            assert_eq!(LoopDetector::default().is_looping(Direction::ToRemote, sender, text, 0), is_loop, "{text}");
        }
    }

    #[test]
    fn one_text_is_a_loop_only_while_it_keeps_passing_in_both_directions() {
        let mut detector = LoopDetector::default();
        assert!((0..1_000).all(|ms| !detector.is_looping(Direction::ToXmpp, "door", "open", ms)));
        let passed = (1_000..1_020).filter(|ms| !detector.is_looping(Direction::ToRemote, "Ann", "open", *ms)).count();
        assert_eq!(passed, REPETITIONS_MAX as usize);
        assert!(detector.is_looping(Direction::ToXmpp, "door", "open", 1_020));
        assert!(!detector.is_looping(Direction::ToXmpp, "door", "open", 1_020 + PAUSE_MS));
    }
}
