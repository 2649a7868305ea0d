//! What a router remembers of its database, and the rule that compares the two.
//!
//! The router raises a row in the database up to five times per second, and then stores the value on its own disk. Only
//! a lost commit can leave the row lower, so elections, outages and clocks cause no false alarm. Fences would miss
//! every backup since the last election, and PostgreSQL's timeline misses `pg_restore`.

use serde::{Deserialize, Serialize};
use vesta_storage::rollback::Position;

/// A router's last confirmed view of the database. It is stored beside the Raft logs, so the two are lost together. The
/// default matches every database.
#[derive(Default, Serialize, Deserialize)]
pub struct Witness {
    /// The last value of this router's progress row whose commit the database has acknowledged.
    pub progress: u64,
    /// The highest generation of a shard or a rollback that this router knew then.
    pub generation: u64,
    /// The generation of the last rollback. Older shards stay suspended even if the database is unavailable at the next
    /// start.
    pub rollback_generation: u64,
    /// The number of rollbacks until then.
    pub rollback_count: u64,
    /// The cluster's bootstrap marker. A single process has none.
    pub bootstrap_marker: Option<Vec<u8>>,
}

/// How a database relates to a [`Witness`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The database has lost nothing that this router has seen.
    Current,
    /// The database was rolled back, and a router has recorded that.
    RollbackRecorded,
    /// The database was rolled back or emptied, and no router has recorded that yet.
    RolledBack,
    /// The database belongs to another cluster.
    Foreign,
}

impl Witness {
    /// Tells whether the database has lost anything that this router has seen in it.
    pub fn compare(&self, database: &Position) -> Verdict {
        match (&self.bootstrap_marker, &database.bootstrap_marker) {
            (Some(own), Some(found)) if own != found => return Verdict::Foreign,
            (Some(_), None) => return Verdict::RolledBack,
            _ => {}
        }
        if self.progress == 0 {
            // This router has written no progress yet, so it has nothing to compare.
            return Verdict::Current;
        }
        let has_newer_rollback = database.rollback.is_some_and(|rollback| rollback.generation > self.generation);
        if has_newer_rollback {
            Verdict::RollbackRecorded
        } else if database.progress < self.progress {
            Verdict::RolledBack
        } else {
            Verdict::Current
        }
    }
}

#[cfg(test)]
mod tests {
    use vesta_engine::Timestamp;
    use vesta_storage::rollback::Rollback;

    use super::*;

    #[test]
    fn only_lost_writes_and_other_markers_raise_an_alarm() {
        let witness = Witness { progress: 100, generation: 5, bootstrap_marker: Some(vec![1]), ..Witness::default() };
        let cases = [
            ("unchanged", 100, Some(1), Some(5), Verdict::Current),
            ("a commit was not acknowledged", 101, Some(1), Some(5), Verdict::Current),
            ("restored", 99, Some(1), Some(5), Verdict::RolledBack),
            ("restored to before the last rollback", 50, Some(1), None, Verdict::RolledBack),
            ("restored while this router was down", 99, Some(1), Some(6), Verdict::RollbackRecorded),
            ("another router's write was lost", 100, Some(1), Some(6), Verdict::RollbackRecorded),
            ("empty", 0, None, None, Verdict::RolledBack),
            ("foreign", 200, Some(2), Some(9), Verdict::Foreign),
        ];
        for (name, progress, marker, generation, verdict) in cases {
            let rollback = generation.map(|generation| Rollback { generation, recorded_at: Timestamp(1), count: 1 });
            let database = Position { progress, bootstrap_marker: marker.map(|it| vec![it]), rollback };
            assert_eq!(witness.compare(&database), verdict, "{name}");
            assert_eq!(Witness::default().compare(&database), Verdict::Current, "{name}");
        }
    }
}
