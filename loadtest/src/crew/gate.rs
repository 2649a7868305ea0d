//! Barriers at which all load generator processes wait while resource usage is read.

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::disks;
use crate::error::Error;
use crate::process::{Processes, Usage};
use crate::report::Cost;
use crate::tally::Tally;

/// A barrier in a run. A scenario passes the barriers that it needs, in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Gate {
    /// Before the scenario starts. Memory is read.
    Start,
    /// All sessions are connected.
    Connected,
    /// The activity caused by the logins has subsided. Memory is read.
    Settled,
    /// The measurement begins.
    Begin,
    /// The measurement ends.
    End,
}

/// The cumulative resource usage of the server and of all load generator processes at a barrier, and the bytes written to disks.
#[derive(Clone, Copy, Debug)]
pub struct Reading {
    at: Instant,
    server: Usage,
    own: Usage,
    memory_bytes: u64,
    disk_written_bytes: u64,
}

impl Reading {
    /// Takes a reading. Memory is read only at the barriers that need it, because reading it briefly stalls a large process.
    ///
    /// # Errors
    /// A measured process has exited.
    pub fn take(gate: Gate, processes: &Processes) -> Result<Self, Error> {
        let memory_bytes = match gate {
            Gate::Start | Gate::Settled => processes.memory_bytes()?,
            Gate::Connected | Gate::Begin | Gate::End => 0,
        };
        let (server, own) = (processes.usage()?, Processes::own().usage()?);
        Ok(Self { at: Instant::now(), server, own, memory_bytes, disk_written_bytes: disks::written_bytes() })
    }
}

/// A whole run: the readings at the barriers, and the combined tally.
#[derive(Debug, Default)]
pub struct Run {
    pub(super) readings: Vec<(Gate, Reading)>,
    /// The counts and timings of all processes.
    pub tally: Tally,
}

impl Run {
    /// The resources used during the measurement.
    pub fn cost(&self) -> Cost {
        self.cost_between(Gate::Begin, Gate::End)
    }

    /// The resources used between two barriers.
    pub fn cost_between(&self, from: Gate, to: Gate) -> Cost {
        let (from, to) = (self.at(from), self.at(to));
        Cost {
            elapsed: to.at - from.at,
            server: to.server.since(&from.server),
            own: to.own.since(&from.own),
            disk_written_bytes: to.disk_written_bytes.saturating_sub(from.disk_written_bytes),
        }
    }

    /// The server's memory at a barrier where it is read.
    pub fn memory_bytes(&self, gate: Gate) -> u64 {
        self.at(gate).memory_bytes
    }

    fn at(&self, gate: Gate) -> &Reading {
        let reading = self.readings.iter().find(|(passed, _)| *passed == gate);
        &reading.expect("a scenario asks for gates that it passes").1
    }
}
