//! Decides which partitions of the archive to replace. Times and durations are in the unit of ids: milliseconds,
//! shifted by 20 bits.
//!
//! The *survivors* of an expired partition are its messages that must be kept longer. They move to a new partition.

pub(crate) const HOUR: i64 = 3_600_000 << 20;
const DAY: i64 = 24 * HOUR;

/// More partitions free expired messages sooner, but each costs an index lookup when an account's offline messages are
/// read.
const PARTITIONS_PER_RETENTION: i64 = 12;
/// The shortest interval of an archive that is kept forever. It then grows with the archive's age: 12 partitions hold
/// ten years.
const UNLIMITED_INTERVAL_MIN: i64 = 90 * DAY;
/// A larger partition is not copied just to fit a shorter retention.
const SPLIT_BYTES_MAX: u64 = 1 << 30;
/// A smaller partition of survivors is merged at each expiry.
const ALWAYS_MERGED_BYTES: u64 = 32 << 20;
/// Limits the disk space that merging survivors takes.
const MERGE_BYTES_MAX: u64 = 64 << 30;
/// Dropping a partition pays off if this share of its messages has expired.
const EXPIRED_PERCENT_MIN: u64 = 40;

/// The ids from `lower` up to but excluding `upper`. `i64::MIN` and `i64::MAX` are open ends.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Partition {
    pub(crate) lower: i64,
    pub(crate) upper: i64,
    pub(crate) bytes: u64,
}

/// The retention for which partitions are cut and dropped.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Retention {
    pub(crate) hours: i64,
    /// Smaller ids have expired.
    pub(crate) cutoff: i64,
}

/// The number of sampled messages with one retention. `None` means forever.
pub(crate) struct Share {
    pub(crate) hours: Option<i64>,
    pub(crate) messages: u64,
}

/// Replaces the partitions between the first and the last bound.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Rewrite {
    pub(crate) bounds: Vec<i64>,
    /// Whether expired messages are left out.
    pub(crate) expires: bool,
}

/// The state of the archive.
pub(crate) struct Archive {
    /// In id order, without gaps.
    pub(crate) partitions: Vec<Partition>,
    pub(crate) now: i64,
    pub(crate) retention: Option<Retention>,
    /// The partitions below this id hold only the survivors of an expiry.
    pub(crate) expired_until: i64,
}

/// The shortest of the ascending `retentions` after which enough messages have expired. Without messages, the longest.
pub(crate) fn prevailing_retention(retentions: &[Retention], sample: &[Share]) -> Option<Retention> {
    let total: u64 = sample.iter().map(|share| share.messages).sum();
    if total == 0 {
        return retentions.last().copied();
    }
    retentions
        .iter()
        .copied()
        .find(|retention| expired_messages(sample, retention.hours) * 100 >= total * EXPIRED_PERCENT_MIN)
}

/// The number of sampled messages that have expired at the age of `age_hours`.
fn expired_messages(sample: &[Share], age_hours: i64) -> u64 {
    let expired = sample.iter().filter(|share| share.hours.is_some_and(|hours| hours <= age_hours));
    expired.map(|share| share.messages).sum()
}

/// How long an expired message may wait for its partition to be dropped: two intervals.
pub(crate) fn grace(retention_hours: i64) -> i64 {
    2 * interval_for(retention_hours)
}

fn interval_for(retention_hours: i64) -> i64 {
    (retention_hours / PARTITIONS_PER_RETENTION).max(1) * HOUR
}

impl Archive {
    /// Replaces the expired partitions by one for their survivors.
    pub(crate) fn expiry(&self) -> Option<Rewrite> {
        let cutoff = self.retention?.cutoff;
        let survivor_count = self.partitions.partition_point(|it| it.upper <= self.expired_until);
        let (survivors, others) = self.partitions.split_at(survivor_count);
        let last = others.iter().rfind(|it| it.upper <= cutoff)?;
        let first = self.partitions[first_to_merge(survivors)];
        Some(Rewrite { bounds: vec![first.lower, last.upper], expires: true })
    }

    /// Plans the partitions for future messages: splits the last, open-ended partition before messages reach it. If a
    /// partition was cut for a longer retention and reaches too far into the future, the split begins there.
    pub(crate) fn extension(&self) -> Option<Rewrite> {
        let (open_ended, others) = self.partitions.split_last()?;
        let interval = self.interval();
        let prepared_until = self.now + DAY.min(2 * interval);
        // Whether a partition was cut for a longer retention, and is still small enough to be split.
        let is_too_wide = |partition: &&Partition| {
            let ends_too_late = self.retention.is_some() && partition.upper > prepared_until + 2 * interval;
            ends_too_late && partition.bytes <= SPLIT_BYTES_MAX
        };
        let mut bound = match others.iter().skip(1).find(is_too_wide) {
            Some(partition) => partition.lower,
            None if open_ended.lower < prepared_until => open_ended.lower,
            None => return None,
        };
        // After a long pause in maintenance, the first new partition reaches up to `earliest`. The ids below that have
        // expired already, or never expire, so smaller partitions would not help.
        let earliest = match self.retention {
            Some(retention) => round_down(retention.cutoff, HOUR),
            None => round_down(self.now + interval, HOUR),
        };
        let mut bounds = vec![bound];
        while bound < prepared_until {
            bound = earliest.max(bound + interval);
            bounds.push(bound);
        }
        bounds.push(i64::MAX);
        Some(Rewrite { bounds, expires: false })
    }

    /// The span of ids that each new partition covers.
    fn interval(&self) -> i64 {
        if let Some(retention) = self.retention {
            return interval_for(retention.hours);
        }
        let age = self.partitions.first().map_or(0, |first| self.now.saturating_sub(first.upper));
        UNLIMITED_INTERVAL_MIN.max(round_down(age / 2, DAY))
    }
}

/// Truncates a time or a duration to a multiple of `unit`.
fn round_down(value: i64, unit: i64) -> i64 {
    value / unit * unit
}

/// The index from which partitions of survivors are merged into the next one. Merging only similar sizes keeps both
/// their number and the copies of each row logarithmic.
fn first_to_merge(kept: &[Partition]) -> usize {
    let Some((newest, older)) = kept.split_last() else { return 0 };
    let mut bytes = newest.bytes;
    // The newest partition is merged if it is small. Otherwise it is merged only together with an older one.
    let mut first = if bytes <= ALWAYS_MERGED_BYTES { older.len() } else { kept.len() };
    for (index, partition) in older.iter().enumerate().rev() {
        let is_much_larger = partition.bytes > ALWAYS_MERGED_BYTES.max(2 * bytes);
        if is_much_larger || bytes + partition.bytes > MERGE_BYTES_MAX {
            break;
        }
        bytes += partition.bytes;
        first = index;
    }
    first
}

#[cfg(test)]
mod tests {
    use super::*;

    fn new_archive() -> Archive {
        let now = 20_000 * DAY;
        let first = Partition { lower: i64::MIN, upper: now + 2 * DAY, bytes: 0 };
        let partitions = vec![first, Partition { lower: first.upper, upper: i64::MAX, bytes: 0 }];
        Archive { partitions, now, retention: None, expired_until: 0 }
    }

    /// Each expiry adds 100 MiB of survivors.
    fn apply(archive: &mut Archive, rewrite: Option<Rewrite>) {
        let Some(Rewrite { bounds, expires }) = rewrite else { return };
        let first = archive.partitions.iter().position(|it| it.lower == bounds[0]).expect("a lower bound");
        let last = archive.partitions.iter().position(|it| Some(&it.upper) == bounds.last()).expect("an upper bound");
        let mut bytes = archive.partitions[first..=last].iter().map(|it| it.bytes).sum();
        if expires {
            bytes += 100 << 20;
            archive.expired_until = bounds[1];
        }
        let new = bounds.windows(2).map(|pair| Partition { lower: pair[0], upper: pair[1], bytes });
        archive.partitions.splice(first..=last, new);
    }

    fn maintain_after(archive: &mut Archive, elapsed: i64, days: Option<i64>) {
        archive.now += elapsed;
        archive.retention = days.map(|days| Retention { hours: days * 24, cutoff: archive.now - days * DAY });
        apply(archive, archive.extension());
        apply(archive, archive.expiry());
        assert_eq!((archive.extension(), archive.expiry()), (None, None), "one run does all");
        assert!(archive.partitions.last().is_some_and(|it| it.lower > archive.now));
    }

    #[test]
    fn partitions_stay_few_for_ten_years() {
        for (days, limit) in [(None, 13), (Some(30), 26), (Some(365), 22), (Some(3650), 16)] {
            let mut archive = new_archive();
            for _ in 0..3650 {
                maintain_after(&mut archive, DAY, days);
                assert!(archive.partitions.len() <= limit, "{days:?}: {}", archive.partitions.len());
            }
        }
    }

    #[test]
    fn long_pause_or_shorter_retention_gives_narrow_partitions() {
        for pause in [HOUR, 1000 * DAY] {
            let mut archive = new_archive();
            maintain_after(&mut archive, 5 * DAY, None);
            maintain_after(&mut archive, pause, Some(1));
            let [_, middle @ .., _] = &archive.partitions[..] else { panic!("two open ends") };
            assert!(middle.len() <= 15 && middle.iter().all(|it| it.upper - it.lower == 2 * HOUR));
        }
    }

    #[test]
    fn small_domains_do_not_decide_the_retention() {
        let retentions = [24, 720].map(|hours| Retention { hours, cutoff: 0 });
        for (counts, expected) in
            [([90, 5, 5], Some(24)), ([5, 90, 5], Some(720)), ([5, 5, 90], None), ([0, 0, 0], Some(720))]
        {
            let shares = [Some(24), Some(720), None].into_iter().zip(counts);
            let sample: Vec<_> = shares.map(|(hours, messages)| Share { hours, messages }).collect();
            assert_eq!(prevailing_retention(&retentions, &sample).map(|it| it.hours), expected);
        }
    }
}
