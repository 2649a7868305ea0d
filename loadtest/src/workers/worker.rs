//! A scenario's interface to the process that runs it.

use std::io::BufRead as _;
use std::sync::Arc;

use tokio::sync::mpsc;

use super::barrier::UsageReading;
use super::protocol::WorkerMessage;
use super::{Barrier, RunResults, Scenario, WorkShare};
use crate::error::Error;
use crate::process::MonitoredProcesses;
use crate::progress::{self, Progress};
use crate::tally::Tally;

/// A process that runs one share of the load.
#[derive(Debug)]
pub struct Worker {
    /// This worker's part of the load.
    pub share: WorkShare,
    /// The counters through which the scenario reports progress.
    pub progress: Arc<Progress>,
    mode: Mode,
    /// The resource usage that this process has itself measured at each barrier.
    readings: Vec<(Barrier, UsageReading)>,
}

/// Which process measures the resource usage at a barrier.
#[derive(Debug)]
enum Mode {
    /// This process, which measures the given processes.
    Standalone(MonitoredProcesses),
    /// The coordinator, which signals on this channel when all workers have reached the barrier.
    Coordinated(mpsc::Receiver<()>),
}

impl Worker {
    fn new(share: WorkShare, mode: Mode) -> Self {
        Self { share, progress: Arc::default(), mode, readings: Vec::new() }
    }

    /// Waits at a barrier until all processes have reached it and the resource usage has been measured.
    ///
    /// # Errors
    /// A server process or the coordinator has exited.
    pub async fn wait_at_barrier(&mut self, barrier: Barrier) -> Result<(), Error> {
        match &mut self.mode {
            Mode::Standalone(processes) => {
                let processes = processes.clone();
                // Read the resource usage on another thread, so that traffic can continue.
                let reading = tokio::task::spawn_blocking(move || UsageReading::measure(barrier, &processes));
                self.readings.push((barrier, reading.await.map_err(Error::from_join_error)??));
                Ok(())
            }
            Mode::Coordinated(released) => {
                println!("{}", WorkerMessage::Gate(barrier).to_json());
                released.recv().await.ok_or(Error::CoordinatorExited)
            }
        }
    }
}

/// Runs the whole scenario in this process.
pub(super) fn run_standalone(scenario: &impl Scenario) -> Result<RunResults, Error> {
    let mut worker = Worker::new(WorkShare::WHOLE, Mode::Standalone(scenario.monitored_processes().clone()));
    let mut status_line = progress::StatusLine::default();
    let tally = run_worker(scenario, &mut worker, |snapshot| status_line.show(snapshot))?;
    Ok(RunResults { readings: worker.readings, tally })
}

/// Runs this worker's share of the load, and sends the result to the coordinator.
pub(super) fn run_coordinated(scenario: &impl Scenario, share: WorkShare) -> Result<(), Error> {
    let mut worker = Worker::new(share, Mode::Coordinated(listen_to_coordinator()));
    let on_progress = |snapshot| println!("{}", WorkerMessage::Progress(snapshot).to_json());
    let tally = run_worker(scenario, &mut worker, on_progress)?;
    println!("{}", WorkerMessage::Tally(tally).to_json());
    Ok(())
}

/// Runs the scenario on a new runtime, and calls `on_progress` every second until it ends.
fn run_worker(
    scenario: &impl Scenario,
    worker: &mut Worker,
    on_progress: impl FnMut(progress::Snapshot),
) -> Result<Tally, Error> {
    // A single thread costs less than several, and leaves the other cores to the server.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let progress = worker.progress.clone();
    runtime.map_err(Error::system("a runtime"))?.block_on(async {
        tokio::select! {
            tally = Box::pin(scenario.run_on_worker(worker)) => tally,
            never = progress.report_periodically(on_progress) => match never {},
        }
    })
}

/// Receives the coordinator's replies. Exits this process when the coordinator exits, because its results are no longer
/// needed.
fn listen_to_coordinator() -> mpsc::Receiver<()> {
    // A worker waits at one barrier at a time.
    let (sender, receiver) = mpsc::channel(1);
    std::thread::spawn(move || {
        for _ in std::io::stdin().lock().lines().map_while(Result::ok) {
            if sender.blocking_send(()).is_err() {
                return;
            }
        }
        std::process::exit(1);
    });
    receiver
}
