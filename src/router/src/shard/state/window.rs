//! The replicated start of the deduplication window.

use vesta_engine::Timestamp;

/// The last two times at which the deduplication window advanced; 0 before the first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DedupWindowStart {
    pub previous_advance_at: Timestamp,
    pub latest_advance_at: Timestamp,
}

impl DedupWindowStart {
    /// Advances the deduplication window to `at`. A time before `latest_advance_at` means that the clock jumped back,
    /// and replaces `latest_advance_at`.
    pub fn advance(&mut self, at: Timestamp) {
        match self.latest_advance_at {
            Timestamp(0) => *self = Self { previous_advance_at: at, latest_advance_at: at },
            newest if at < newest => {
                *self = Self { previous_advance_at: self.previous_advance_at.min(at), latest_advance_at: at }
            }
            newest if at > newest => *self = Self { previous_advance_at: newest, latest_advance_at: at },
            _ => {}
        }
    }

    /// The start of the window: no recently stored message has an id with an earlier timestamp. `None` if it is
    /// unknown.
    pub fn earliest_timestamp(&self) -> Option<Timestamp> {
        (self.latest_advance_at > Timestamp(0)).then_some(self.previous_advance_at.min(self.latest_advance_at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deduplication_window_covers_the_last_interval_despite_clock_skew() {
        let mut window_start = DedupWindowStart::default();
        let mut since = |at| {
            window_start.advance(Timestamp(at));
            window_start.earliest_timestamp()
        };
        assert_eq!(since(100), Some(Timestamp(100)));
        assert_eq!(since(200), Some(Timestamp(100)));
        assert_eq!(since(200), Some(Timestamp(100)), "a command may come twice");
        assert_eq!(since(300), Some(Timestamp(200)));
        assert_eq!(since(50), Some(Timestamp(50)), "the clock has jumped back");
        assert_eq!(since(400), Some(Timestamp(50)));
        assert_eq!(since(500), Some(Timestamp(400)));
        assert_eq!(DedupWindowStart::default().earliest_timestamp(), None);
    }
}
