//! The coordinator process. It starts the workers, reads the resource usage when all of them reach a barrier, and sums
//! their counters and latencies.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::mpsc;
use std::thread;

use super::barrier::UsageReading;
use super::protocol::WorkerMessage;
use super::{Barrier, RunResults};
use crate::error::Error;
use crate::process::MonitoredProcesses;
use crate::progress::{self, Snapshot};
use crate::tally::Tally;

/// Maximum unprocessed lines from all workers. Further lines wait in the pipes.
const QUEUED_LINES_MAX: usize = 64;

/// Runs this process's command in `count` worker processes, and measures `processes`.
pub(super) fn run(count: usize, processes: &MonitoredProcesses) -> Result<RunResults, Error> {
    let mut pool = WorkerPool::start(count)?;
    let mut state = CoordinatorState::new(count);
    let mut status_line = progress::StatusLine::default();
    loop {
        // A worker's exit always shows as the end of its output, so this cannot block forever.
        let (worker, output_line) = pool.lines.recv().map_err(|_| Error::WorkerFailed)?;
        let message = output_line.ok_or(Error::WorkerFailed)?;
        match state.handle_line(worker, message)? {
            Action::Wait => status_line.show(Snapshot::sum(&state.snapshots)),
            Action::Release(barrier) => {
                state.results.readings.push((barrier, UsageReading::measure(barrier, processes)?));
                pool.release_barrier()?;
            }
            Action::Finish => return Ok(state.finish()),
        }
    }
}

/// The progress of all workers.
struct CoordinatorState {
    snapshots: Vec<Snapshot>,
    /// The barrier that each worker waits at, if any.
    waiting_at: Vec<Option<Barrier>>,
    tallies: Vec<Option<Tally>>,
    results: RunResults,
}

/// The coordinator's action after a line from a worker.
#[derive(Debug, PartialEq, Eq)]
enum Action {
    /// Keep waiting.
    Wait,
    /// All workers are at this barrier.
    Release(Barrier),
    /// All workers are done.
    Finish,
}

impl CoordinatorState {
    fn new(count: usize) -> Self {
        Self {
            snapshots: vec![Snapshot::default(); count],
            waiting_at: vec![None; count],
            tallies: vec![None; count],
            results: RunResults::default(),
        }
    }

    fn handle_line(&mut self, worker: usize, line: WorkerMessage) -> Result<Action, Error> {
        match line {
            WorkerMessage::Progress(snapshot) => self.snapshots[worker] = snapshot,
            WorkerMessage::Tally(tally) => self.tallies[worker] = Some(tally),
            WorkerMessage::Gate(barrier) => {
                self.waiting_at[worker] = Some(barrier);
                if self.waiting_at.iter().all(|it| *it == Some(barrier)) {
                    self.waiting_at.fill(None);
                    return Ok(Action::Release(barrier));
                }
                if self.waiting_at.iter().all(Option::is_some) {
                    return Err(Error::Usage("the workers wait at different barriers".into()));
                }
            }
        }
        let is_done = self.tallies.iter().all(Option::is_some);
        Ok(if is_done { Action::Finish } else { Action::Wait })
    }

    /// Sums the workers' counters and latencies, in worker order.
    fn finish(mut self) -> RunResults {
        for tally in self.tallies.into_iter().flatten() {
            self.results.tally.merge(tally);
        }
        self.results
    }
}

/// The worker processes. They are killed when this is dropped.
struct WorkerPool {
    workers: Vec<(Child, ChildStdin)>,
    /// Output lines with their worker's index. `None` marks the end of a worker's output.
    lines: mpsc::Receiver<(usize, Option<WorkerMessage>)>,
}

impl WorkerPool {
    fn start(count: usize) -> Result<Self, Error> {
        let (sender, lines) = mpsc::sync_channel(QUEUED_LINES_MAX);
        let mut pool = Self { workers: Vec::new(), lines };
        for index in 0..count {
            let mut child = spawn_worker(index, count)?;
            let input = child.stdin.take().expect("stdio is piped");
            let output = child.stdout.take().expect("stdio is piped");
            let sender = sender.clone();
            // The thread ends with the worker's output, or when the receiver is dropped.
            thread::spawn(move || forward_lines(index, output, &sender));
            pool.workers.push((child, input));
        }
        Ok(pool)
    }

    fn release_barrier(&mut self) -> Result<(), Error> {
        for (_, input) in &mut self.workers {
            input.write_all(b"\n").map_err(Error::system("a worker's input"))?;
        }
        Ok(())
    }
}

impl Drop for WorkerPool {
    fn drop(&mut self) {
        for (child, _) in &mut self.workers {
            // Errors are ignored, because the child may have exited already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Spawns this program with the same arguments, as worker `index` of `count`.
fn spawn_worker(index: usize, count: usize) -> Result<Child, Error> {
    let program = std::env::current_exe().map_err(Error::system("this program's own file"))?;
    let mut command = Command::new(program);
    command.args(std::env::args_os().skip(1)).arg("--worker").arg(format!("{index}/{count}"));
    command.stdin(Stdio::piped()).stdout(Stdio::piped());
    command.spawn().map_err(Error::system("a worker process"))
}

/// Forwards a worker's messages up to its tally. Sends `None` if the output ends or is invalid before the tally.
fn forward_lines(worker: usize, output: ChildStdout, sender: &mpsc::SyncSender<(usize, Option<WorkerMessage>)>) {
    let lines = BufReader::new(output).lines().map_while(Result::ok);
    for line in lines.map_while(|line| WorkerMessage::parse(&line)) {
        let is_last = matches!(line, WorkerMessage::Tally(_));
        if sender.send((worker, Some(line))).is_err() || is_last {
            return;
        }
    }
    // A dropped receiver means that the run is over.
    let _ = sender.send((worker, None));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tally_message(lost: u64) -> WorkerMessage {
        let mut tally = Tally::default();
        tally.add("lost", lost);
        WorkerMessage::Tally(tally)
    }

    #[test]
    fn barrier_and_end_of_run_wait_for_all_workers() {
        let mut state = CoordinatorState::new(2);
        let begin = || WorkerMessage::Gate(Barrier::Begin);
        let script = [
            (0, begin(), Action::Wait),
            (1, begin(), Action::Release(Barrier::Begin)),
            (1, WorkerMessage::Gate(Barrier::End), Action::Wait),
            (0, WorkerMessage::Gate(Barrier::End), Action::Release(Barrier::End)),
            (0, tally_message(3), Action::Wait),
            (1, tally_message(4), Action::Finish),
        ];
        for (worker, line, step) in script {
            assert_eq!(state.handle_line(worker, line).expect("the message is valid"), step);
        }
        assert_eq!(state.finish().tally.count("lost"), 7);
    }

    #[test]
    fn workers_at_different_barriers_are_an_error() {
        let mut state = CoordinatorState::new(2);
        assert!(state.handle_line(0, WorkerMessage::Gate(Barrier::Begin)).is_ok());
        assert!(state.handle_line(1, WorkerMessage::Gate(Barrier::End)).is_err());
    }
}
