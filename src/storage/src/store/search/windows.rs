//! Cuts a search's range of ids into windows that each hold about two pages of matches.
//!
//! The full-text index returns matches unordered, so a search must read all matches of a window. Each window's width
//! follows from the number of matches in the one before. A search ends, because each step either consumes its window or
//! narrows it, and a window of one id is always consumed.

use std::ops::{Range, RangeInclusive};

/// A *period* is a span of ids that share their upper bits. An entry is indexed under one period of each length, which
/// is its id shifted right by one of these. An id is a time in milliseconds shifted left by 20 bits, so the periods
/// last about 2 seconds, 2 minutes, 2 hours and 6 days. They are part of the schema.
const PERIOD_SHIFTS: [u32; 4] = [31, 37, 43, 49];
/// The most periods in one statement. This many make one period of the next length.
const PERIODS_MAX: u64 = 64;
/// How much wider the window after an empty one is.
const GROWTH: u64 = 64;
/// The fewest matches for which a window is sized.
const TARGET_MIN: u64 = 16;
/// The most matches for which a window is sized.
const TARGET_MAX: u64 = 1_000;
/// A window with this many matches is narrowed instead of read.
const MATCHES_MAX: u64 = 4_000;

/// The periods that cover a window, or `None` if it spans more than about a year.
pub(super) fn periods(window: &Range<u64>) -> Option<RangeInclusive<u64>> {
    let candidates = PERIOD_SHIFTS.map(|shift| window.start >> shift..=(window.end - 1) >> shift);
    candidates.into_iter().find(|periods| periods.end() - periods.start() <= PERIODS_MAX)
}

/// Widens a window by up to four times if the next length of periods then covers it. Each period costs a lookup in each
/// partition, which is most of the cost of a window without matches.
fn round_to_longer_period(width: u64) -> u64 {
    // From each of these widths on, a window needs more than `PERIODS_MAX` periods of that length, however it is
    // aligned.
    let thresholds = PERIOD_SHIFTS.map(|shift| (PERIODS_MAX + 2) << shift);
    thresholds.into_iter().find(|threshold| (threshold / 4..*threshold).contains(&width)).unwrap_or(width)
}

/// The number of matches at which a window counts as *crowded*, and must be narrowed. A window of one id cannot be
/// narrowed, so it has no limit.
pub(super) fn capacity(window: &Range<u64>) -> u64 {
    if window.end - window.start == 1 { u64::MAX } else { MATCHES_MAX }
}

/// The position of a search.
pub(super) struct Windows {
    /// The ids that are not searched yet.
    pub(super) remaining: Range<u64>,
    pub(super) is_newest_first: bool,
    /// The number of matches for which the next window is sized. It doubles while the caller discards matches and asks
    /// for more.
    target: u64,
    /// The number of ids in the next window, unless `crowded_at` is set.
    width: u64,
    /// An id up to which the remaining range has too many matches for one window.
    crowded_at: Option<u64>,
}

impl Windows {
    pub(super) fn new(ids: Range<u64>, is_newest_first: bool, page_size: u32) -> Self {
        let remaining = ids.start..ids.end.min(i64::MAX.cast_unsigned());
        let target = (2 * u64::from(page_size)).clamp(TARGET_MIN, TARGET_MAX);
        Self { remaining, is_newest_first, target, width: 1, crowded_at: None }
    }

    /// The next window. `remaining` must not be empty.
    pub(super) fn current(&self) -> Range<u64> {
        let width = match self.crowded_at {
            // After a crowded window, try a quarter of the way to its farthest match.
            Some(id) => self.distance(id) / 4,
            None => self.width,
        };
        let window = self.leading(width.max(1));
        // For a window too wide for periods, the index reads the matches of all times anyway, so take all that remains.
        if self.crowded_at.is_none() && periods(&window).is_none() { self.remaining.clone() } else { window }
    }

    /// The number of remaining ids that the search passes before it reaches `id`.
    pub(super) fn distance(&self, id: u64) -> u64 {
        if self.is_newest_first { self.remaining.end - 1 - id } else { id - self.remaining.start }
    }

    /// The next `width` remaining ids, in the direction of the search.
    fn leading(&self, width: u64) -> Range<u64> {
        let Range { start, end } = self.remaining;
        let width = width.min(end - start);
        if self.is_newest_first { end - width..end } else { start..start + width }
    }

    /// Marks the next `width` ids as searched.
    pub(super) fn skip(&mut self, width: u64) {
        let searched = self.leading(width);
        if self.is_newest_first {
            self.remaining.end = searched.start;
        } else {
            self.remaining.start = searched.end;
        }
    }

    /// Marks the next `width` ids as searched, and sizes the next window by the number of their matches.
    pub(super) fn advance(&mut self, width: u64, matches: usize) {
        self.skip(width);
        if matches == 0 {
            let shortest_period = 1 << PERIOD_SHIFTS[0];
            let grown_width = width.saturating_mul(GROWTH).max(shortest_period);
            self.width = round_to_longer_period(grown_width);
            self.crowded_at = self.crowded_at.filter(|id| self.remaining.contains(id));
        } else {
            self.width = width.saturating_mul(self.target) / matches as u64;
            self.target = (2 * self.target).min(TARGET_MAX);
            self.crowded_at = None;
        }
    }

    /// Narrows the current window, which was crowded by these matches.
    pub(super) fn narrow(&mut self, ids: impl Iterator<Item = u64>) {
        self.crowded_at = ids.max_by_key(|id| self.distance(*id));
    }
}
