//! Barriers at which all load generator processes wait while resource usage is read.

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::disks;
use crate::error::Error;
use crate::process::{MonitoredProcesses, ResourceUsage};
use crate::report::ResourceCost;
use crate::tally::Tally;

/// A barrier in a run. A scenario passes the barriers that it needs, in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Barrier {
    /// Before the scenario starts. The server's memory use is measured here.
    Start,
    /// All sessions are connected.
    Connected,
    /// The activity caused by the logins has subsided. The server's memory use is measured here.
    Settled,
    /// The measurement begins.
    Begin,
    /// The measurement ends.
    End,
}

/// The cumulative resource usage of the server and of all load generator processes at a barrier, and the bytes written
/// to disks.
#[derive(Clone, Copy, Debug)]
pub struct UsageReading {
    taken_at: Instant,
    server_usage: ResourceUsage,
    load_generator_usage: ResourceUsage,
    memory_bytes: u64,
    disk_written_bytes: u64,
}

impl UsageReading {
    /// Reads the current resource usage. Memory use is read only at the barriers that need it, because reading it
    /// briefly stalls a large process.
    ///
    /// # Errors
    /// A measured process has exited.
    pub fn measure(barrier: Barrier, processes: &MonitoredProcesses) -> Result<Self, Error> {
        let memory_bytes = match barrier {
            Barrier::Start | Barrier::Settled => processes.memory_bytes()?,
            Barrier::Connected | Barrier::Begin | Barrier::End => 0,
        };
        let server_usage = processes.usage()?;
        let load_generator_usage = MonitoredProcesses::current().usage()?;
        Ok(Self {
            taken_at: Instant::now(),
            server_usage,
            load_generator_usage,
            memory_bytes,
            disk_written_bytes: disks::written_bytes(),
        })
    }
}

/// The results of a whole run: the resource usage at each barrier, and the combined counters and latencies of all
/// workers.
#[derive(Debug, Default)]
pub struct RunResults {
    pub(super) readings: Vec<(Barrier, UsageReading)>,
    /// The counts and timings of all processes.
    pub tally: Tally,
}

impl RunResults {
    /// The resources used during the measurement.
    pub fn cost(&self) -> ResourceCost {
        self.cost_between(Barrier::Begin, Barrier::End)
    }

    /// The resources used between two barriers.
    pub fn cost_between(&self, from: Barrier, to: Barrier) -> ResourceCost {
        let from = self.reading_at(from);
        let to = self.reading_at(to);
        ResourceCost {
            elapsed: to.taken_at - from.taken_at,
            server_usage: to.server_usage.since(&from.server_usage),
            load_generator_usage: to.load_generator_usage.since(&from.load_generator_usage),
            disk_written_bytes: to.disk_written_bytes.saturating_sub(from.disk_written_bytes),
        }
    }

    /// The server's memory at a barrier where it is read.
    pub fn memory_bytes(&self, barrier: Barrier) -> u64 {
        self.reading_at(barrier).memory_bytes
    }

    fn reading_at(&self, barrier: Barrier) -> &UsageReading {
        let found = self.readings.iter().find(|(passed, _)| *passed == barrier);
        let (_, reading) = found.expect("a scenario reads only barriers that it has passed");
        reading
    }
}
