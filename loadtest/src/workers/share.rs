//! Divides the load among processes.

use std::ops::Range;
use std::str::FromStr;

/// One of several equal parts of the load. Written `INDEX/COUNT`, with the index counted from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WorkShare {
    index: usize,
    share_count: usize,
}

impl WorkShare {
    /// The whole load.
    pub const WHOLE: WorkShare = WorkShare { index: 0, share_count: 1 };

    /// This share's range of `total` items numbered from 0. The ranges of all shares are adjacent, and their sizes
    /// differ by at most one.
    pub fn item_range(self, total: usize) -> Range<usize> {
        let boundary = |index: usize| (total as u128 * index as u128 / self.share_count as u128) as usize;
        boundary(self.index)..boundary(self.index + 1)
    }

    /// The number of items in this share, out of `total`.
    pub fn item_count(self, total: u64) -> u64 {
        self.item_range(total as usize).len() as u64
    }
}

impl FromStr for WorkShare {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const EXPECTED: &str = "expected INDEX/COUNT, with INDEX less than COUNT";
        let (index, share_count) = text.split_once('/').ok_or(EXPECTED)?;
        let index: usize = index.parse().map_err(|_| EXPECTED)?;
        let share_count: usize = share_count.parse().map_err(|_| EXPECTED)?;
        if index >= share_count {
            return Err(EXPECTED);
        }
        Ok(Self { index, share_count })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_partition_the_range_evenly() {
        for share_count in 1..9 {
            let parts: Vec<WorkShare> =
                (0..share_count).map(|index| format!("{index}/{share_count}").parse().expect("a part")).collect();
            for total in [0, 1, 7, 8, 100_000] {
                let mut next = 0;
                for part in &parts {
                    let range = part.item_range(total);
                    assert_eq!(range.start, next);
                    assert!((total / share_count..=total / share_count + 1).contains(&range.len()));
                    next = range.end;
                }
                assert_eq!(next, total);
            }
        }
    }

    #[test]
    fn invalid_share_is_rejected() {
        assert_eq!("0/1".parse(), Ok(WorkShare::WHOLE));
        for text in ["", "1", "1/1", "2/1", "0/0", "-1/2", "a/b"] {
            assert!(text.parse::<WorkShare>().is_err(), "{text}");
        }
    }
}
