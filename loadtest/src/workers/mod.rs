//! Runs a scenario in this process, or in several that a coordinator starts. One process is limited in open files and
//! in how much of a machine it can use.
//!
//! Each process is a [`Worker`] and runs its [`WorkShare`] of the scenario. At each [`Barrier`] all workers wait while
//! the coordinator reads the server's resource usage once. At the end their [tallies](Tally) are summed. A single
//! process takes the readings itself.
//!
//! | file | subject |
//! |---|---|
//! | `share` | a process's part of the load |
//! | `barrier` | barriers, and the readings taken at them |
//! | `worker` | the interface that a scenario uses |
//! | `coordinator` | starts the workers, waits for them and sums their tallies |
//! | `protocol` | the protocol between coordinator and workers |

mod barrier;
mod coordinator;
mod protocol;
mod share;
mod worker;

use std::num::NonZeroUsize;

use clap::Args;

pub use barrier::{Barrier, RunResults};
pub use share::WorkShare;
pub use worker::Worker;

use crate::error::Error;
use crate::process::MonitoredProcesses;
use crate::report::Report;
use crate::tally::Tally;

/// A workload to run against a server.
pub trait Scenario {
    /// The scenario's name in reports.
    const NAME: &'static str;

    /// The processes whose resource usage is measured.
    fn monitored_processes(&self) -> &MonitoredProcesses;

    /// Runs one process's share. Every worker passes the same barriers in the same order.
    ///
    /// # Errors
    /// The run failed and produces no results.
    async fn run_on_worker(&self, worker: &mut Worker) -> Result<Tally, Error>;

    /// Builds the report from the combined results of all workers.
    ///
    /// # Errors
    /// A result can't be written.
    fn report(&self, run: &RunResults) -> Result<Report, Error>;
}

/// The number of processes that run a scenario.
#[derive(Clone, Debug, Args)]
pub struct WorkerArguments {
    /// The number of processes that share the load.
    #[arg(long, value_name = "N", default_value = "1")]
    processes: NonZeroUsize,
    /// Runs this process as worker I of N.
    #[arg(long, hide = true, value_name = "I/N")]
    worker: Option<WorkShare>,
}

impl WorkerArguments {
    /// Runs a scenario. Returns `None` in a worker process, because the coordinator reports.
    ///
    /// # Errors
    /// A worker failed, or the scenario returned an [`Error`].
    pub fn run<S: Scenario>(&self, scenario: &S) -> Result<Option<Report>, Error> {
        let run = match (self.worker, self.processes.get()) {
            (Some(share), _) => return worker::run_coordinated(scenario, share).map(|()| None),
            (None, 1) => worker::run_standalone(scenario)?,
            (None, count) => coordinator::run(count, scenario.monitored_processes())?,
        };
        scenario.report(&run).map(Some)
    }
}
