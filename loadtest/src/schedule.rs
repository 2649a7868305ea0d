//! The open-loop schedule: each message's intended send time, independent of earlier messages. Latency is measured from
//! that time, so a server that stalls for a second is charged for all messages of that second (no coordinated
//! omission).

/// A schedule of messages at a fixed rate, sent round-robin by `pair_count` sender and recipient pairs, in one burst
/// per clock tick. All times are microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Schedule {
    /// The intended send time of the first messages.
    pub start_us: u64,
    /// The tick interval. A message that falls between two ticks is sent at the earlier one.
    pub tick_us: u64,
    /// Messages per second, over all pairs.
    pub messages_per_second: u64,
    /// The number of sender and recipient pairs.
    pub pair_count: u64,
}

const MICROS_PER_SECOND: u64 = 1_000_000;

impl Schedule {
    /// How many messages, over all pairs, are due by `now_us`.
    pub fn due_count(&self, now_us: u64) -> u64 {
        let Some(elapsed_us) = now_us.checked_sub(self.start_us) else { return 0 };
        // All messages up to the end of the current tick are due at its start.
        let started_ticks = elapsed_us / self.tick_us + 1;
        let covered_us = started_ticks * self.tick_us;
        (covered_us * self.messages_per_second).div_ceil(MICROS_PER_SECOND)
    }

    /// The intended send time of message `number`, counted from 0 over all pairs.
    pub fn scheduled_us(&self, number: u64) -> u64 {
        let ticks = number * MICROS_PER_SECOND / (self.messages_per_second * self.tick_us);
        self.start_us + ticks * self.tick_us
    }

    /// One pair's share of the schedule.
    pub fn for_pair(self, pair_index: u64) -> PairSchedule {
        PairSchedule { schedule: self, pair_index }
    }
}

/// One pair's share of a schedule: one message in each round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PairSchedule {
    schedule: Schedule,
    pair_index: u64,
}

impl PairSchedule {
    /// How many of the pair's messages are due by `now_us`.
    pub fn due_count(&self, now_us: u64) -> u64 {
        self.schedule.due_count(now_us).saturating_sub(self.pair_index).div_ceil(self.schedule.pair_count)
    }

    /// The intended send time of the pair's message `number`, counted from 0.
    pub fn scheduled_us(&self, number: u64) -> u64 {
        self.schedule.scheduled_us(number * self.schedule.pair_count + self.pair_index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SLOW_SCHEDULE: Schedule = Schedule { start_us: 500, tick_us: 1000, messages_per_second: 300, pair_count: 7 };
    const FAST_SCHEDULE: Schedule =
        Schedule { start_us: 0, tick_us: 250, messages_per_second: 100_003, pair_count: 64 };

    #[test]
    fn message_becomes_due_at_its_scheduled_tick() {
        for schedule in [SLOW_SCHEDULE, FAST_SCHEDULE] {
            for number in 0..5_000 {
                let scheduled_us = schedule.scheduled_us(number);
                assert!(schedule.due_count(scheduled_us) > number, "message {number} of {schedule:?}");
                let before_us = scheduled_us.checked_sub(1).map_or(0, |before_us| schedule.due_count(before_us));
                assert!(before_us <= number, "message {number} of {schedule:?}");
                assert_eq!((scheduled_us - schedule.start_us) % schedule.tick_us, 0);
            }
        }
    }

    #[test]
    fn schedule_matches_the_rate_exactly() {
        for schedule in [SLOW_SCHEDULE, FAST_SCHEDULE] {
            for seconds in [1, 60, 3600] {
                let last_tick_us = schedule.start_us + seconds * MICROS_PER_SECOND - schedule.tick_us;
                assert_eq!(schedule.due_count(last_tick_us), schedule.messages_per_second * seconds);
            }
        }
    }

    #[test]
    fn nothing_is_due_before_the_start() {
        assert_eq!((SLOW_SCHEDULE.due_count(0), SLOW_SCHEDULE.due_count(499), SLOW_SCHEDULE.due_count(500)), (0, 0, 1));
    }

    #[test]
    fn per_pair_schedules_add_up_to_the_whole_schedule() {
        for schedule in [SLOW_SCHEDULE, FAST_SCHEDULE] {
            for now_us in (0..2_000_000).step_by(3_333) {
                let due_per_pair = (0..schedule.pair_count).map(|pair| schedule.for_pair(pair).due_count(now_us));
                assert_eq!(due_per_pair.sum::<u64>(), schedule.due_count(now_us));
            }
            let pair = schedule.for_pair(3);
            assert_eq!(pair.scheduled_us(10), schedule.scheduled_us(10 * schedule.pair_count + 3));
        }
    }

    #[test]
    fn one_second_stall_makes_one_second_of_messages_due() {
        let before = FAST_SCHEDULE.due_count(1_000_000);
        let after = FAST_SCHEDULE.due_count(2_000_000);
        assert_eq!(after - before, FAST_SCHEDULE.messages_per_second);
        assert_eq!(FAST_SCHEDULE.scheduled_us(before), 1_000_250);
    }
}
