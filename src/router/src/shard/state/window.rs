//! The replicated start of the deduplication window.

use vesta_engine::Timestamp;

/// The last two times at which the window advanced; 0 before the first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WindowStart {
    pub older: Timestamp,
    pub newest: Timestamp,
}

impl WindowStart {
    /// Advances the window to `at`. An earlier time than `newest` means that the clock jumped back, and replaces `newest`.
    pub fn advance(&mut self, at: Timestamp) {
        match self.newest {
            Timestamp(0) => *self = Self { older: at, newest: at },
            newest if at < newest => *self = Self { older: self.older.min(at), newest: at },
            newest if at > newest => *self = Self { older: newest, newest: at },
            _ => {}
        }
    }

    /// The start of the window: no recently stored message has an id with an earlier timestamp. `None` if it is unknown.
    pub fn since(&self) -> Option<Timestamp> {
        (self.newest > Timestamp(0)).then_some(self.older.min(self.newest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deduplication_window_covers_the_last_interval_despite_clock_skew() {
        let mut window_start = WindowStart::default();
        let mut since = |at| {
            window_start.advance(Timestamp(at));
            window_start.since()
        };
        assert_eq!(since(100), Some(Timestamp(100)));
        assert_eq!(since(200), Some(Timestamp(100)));
        assert_eq!(since(200), Some(Timestamp(100)), "a command may come twice");
        assert_eq!(since(300), Some(Timestamp(200)));
        assert_eq!(since(50), Some(Timestamp(50)), "the clock has jumped back");
        assert_eq!(since(400), Some(Timestamp(50)));
        assert_eq!(since(500), Some(Timestamp(400)));
        assert_eq!(WindowStart::default().since(), None);
    }
}
