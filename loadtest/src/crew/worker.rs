//! A scenario's interface to the process that runs it.

use std::io::BufRead as _;
use std::sync::Arc;

use tokio::sync::mpsc;

use super::gate::Reading;
use super::line::Line;
use super::{Gate, Run, Scenario, Share};
use crate::error::Error;
use crate::process::Processes;
use crate::progress::{self, Progress};
use crate::tally::Tally;

/// A process that runs one share of the load.
#[derive(Debug)]
pub struct Worker {
    /// This worker's part of the load.
    pub share: Share,
    /// The counters through which the scenario reports progress.
    pub progress: Arc<Progress>,
    tie: Tie,
    /// The readings that this process took itself.
    readings: Vec<(Gate, Reading)>,
}

/// Which process takes the readings at a barrier.
#[derive(Debug)]
enum Tie {
    /// This process, which measures the given processes.
    Alone(Processes),
    /// The coordinator, which signals on this channel when all workers have reached the barrier.
    Coordinated(mpsc::Receiver<()>),
}

impl Worker {
    fn new(share: Share, tie: Tie) -> Self {
        Self { share, progress: Arc::default(), tie, readings: Vec::new() }
    }

    /// Waits at a barrier until all processes have reached it and the reading is taken.
    ///
    /// # Errors
    /// A server process or the coordinator has exited.
    pub async fn meet(&mut self, gate: Gate) -> Result<(), Error> {
        match &mut self.tie {
            Tie::Alone(processes) => {
                let processes = processes.clone();
                // Read on another thread, so that traffic can continue.
                let reading = tokio::task::spawn_blocking(move || Reading::take(gate, &processes));
                self.readings.push((gate, reading.await.map_err(Error::task)??));
                Ok(())
            }
            Tie::Coordinated(opened) => {
                println!("{}", Line::Gate(gate).to_json());
                opened.recv().await.ok_or(Error::CoordinatorGone)
            }
        }
    }
}

/// Runs the whole scenario in this process.
pub(super) fn run_alone(scenario: &impl Scenario) -> Result<Run, Error> {
    let mut worker = Worker::new(Share::WHOLE, Tie::Alone(scenario.processes().clone()));
    let mut line = progress::Line::default();
    let tally = work(scenario, &mut worker, |snapshot| line.show(snapshot))?;
    Ok(Run { readings: worker.readings, tally })
}

/// Runs one share, and sends the result to the coordinator.
pub(super) fn run_coordinated(scenario: &impl Scenario, share: Share) -> Result<(), Error> {
    let mut worker = Worker::new(share, Tie::Coordinated(listen()));
    let tell = |snapshot| println!("{}", Line::Progress(snapshot).to_json());
    let tally = work(scenario, &mut worker, tell)?;
    println!("{}", Line::Tally(tally).to_json());
    Ok(())
}

fn work(scenario: &impl Scenario, worker: &mut Worker, tell: impl FnMut(progress::Snapshot)) -> Result<Tally, Error> {
    // A single thread costs less than several, and leaves the other cores to the server.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let progress = worker.progress.clone();
    runtime.map_err(Error::system("a runtime"))?.block_on(async {
        tokio::select! {
            tally = Box::pin(scenario.work(worker)) => tally,
            never = progress.tell(tell) => match never {},
        }
    })
}

/// Receives the coordinator's replies. Exits this process when the coordinator exits, because its results are no longer needed.
fn listen() -> mpsc::Receiver<()> {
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
