//! Tracks edits to a text, so that the character positions that other elements refer to can be adjusted.

use std::ops::Range;

/// A changed text, with its changes in ascending order.
#[derive(Debug, Default)]
pub(crate) struct EditedText {
    pub(crate) text: String,
    changes: Vec<Change>,
}

/// The range that a change covers in the old and in the new text, in characters.
#[derive(Debug)]
struct Change {
    before: Range<usize>,
    after: Range<usize>,
}

/// The number of characters at the start, and then at the end of the rest, that two lines have in common.
fn common_prefix_and_suffix(old: &[char], new: &[char]) -> (usize, usize) {
    let prefix = old.iter().zip(new).take_while(|(one, other)| one == other).count();
    let pairs_from_end = old[prefix..].iter().rev().zip(new[prefix..].iter().rev());
    let suffix = pairs_from_end.take_while(|(one, other)| one == other).count();
    (prefix, suffix)
}

impl EditedText {
    /// Replaces ascending, disjoint byte ranges. Returns `None` if the result would exceed `bytes_max`.
    pub(crate) fn from_replacements(
        original: &str,
        ranges: &[Range<usize>],
        replacement: &str,
        bytes_max: usize,
    ) -> Option<Self> {
        let mut edited = Self::default();
        let length = replacement.chars().count();
        // `copied` counts the bytes of the original. `before` and `after` count characters in the old and the new text.
        let mut copied = 0;
        let mut before = 0;
        let mut after = 0;
        for range in ranges {
            let kept = &original[copied..range.start];
            let kept_length = kept.chars().count();
            let removed = original[range.clone()].chars().count();
            edited.text.extend([kept, replacement]);
            if edited.text.len() > bytes_max {
                return None;
            }
            let old_start = before + kept_length;
            let new_start = after + kept_length;
            copied = range.end;
            before = old_start + removed;
            after = new_start + length;
            edited.changes.push(Change { before: old_start..before, after: new_start..after });
        }
        edited.text.push_str(&original[copied..]);
        (edited.text.len() <= bytes_max).then_some(edited)
    }

    /// Infers the changes by comparing the old and new text. It compares line by line, because quotations end at a line
    /// break.
    pub(crate) fn from_diff(original: &str, text: String) -> Self {
        let lines =
            |text: &str| text.split_inclusive('\n').map(|line| line.chars().collect()).collect::<Vec<Vec<char>>>();
        let mut old = lines(original);
        let mut new = lines(&text);
        // If the lines cannot be paired, each text is compared as a whole.
        if old.len() != new.len() {
            old = vec![old.concat()];
            new = vec![new.concat()];
        }
        let mut changes = Vec::new();
        let mut before = 0;
        let mut after = 0;
        for (old, new) in old.iter().zip(&new) {
            let (prefix, suffix) = common_prefix_and_suffix(old, new);
            let old_start = before + prefix;
            let new_start = after + prefix;
            before += old.len();
            after += new.len();
            if old != new {
                changes.push(Change { before: old_start..before - suffix, after: new_start..after - suffix });
            }
        }
        Self { text, changes }
    }

    /// Maps a position in the original to the new text. A position inside a change maps to the change's start, or to
    /// its end if `is_end`.
    pub(crate) fn map_position(&self, position: usize, is_end: bool) -> usize {
        let changes_before = self.changes.partition_point(|change| change.before.start < position);
        let Some(Change { before, after }) = self.changes[..changes_before].last() else { return position };
        if position >= before.end {
            after.end.saturating_add(position - before.end)
        } else if is_end {
            after.end
        } else {
            after.start
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replacements_and_diffs_map_positions_identically() {
        let original = "> é secret\nno secret";
        let known = EditedText::from_replacements(original, &[5..11, 15..21], "*", 100).unwrap();
        assert_eq!(known.text, "> é *\nno *");
        for edited in [EditedText::from_diff(original, known.text.clone()), known] {
            assert_eq!([0, 4, 6, 11, 20].map(|position| edited.map_position(position, true)), [0, 4, 5, 6, 10]);
            assert_eq!(edited.map_position(6, false), 4);
        }
    }
}
