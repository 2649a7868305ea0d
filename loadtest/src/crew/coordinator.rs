//! The coordinator process. It starts the workers, takes a reading when all of them reach a barrier, and sums their tallies.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::mpsc;
use std::thread;

use super::gate::Reading;
use super::line::Line;
use super::{Gate, Run};
use crate::error::Error;
use crate::process::Processes;
use crate::progress::{self, Snapshot};
use crate::tally::Tally;

/// Maximum unprocessed lines from all workers. Further lines wait in the pipes.
const LINES_MAX: usize = 64;

/// Runs this process's command in `count` worker processes, and measures `processes`.
pub(super) fn run(count: usize, processes: &Processes) -> Result<Run, Error> {
    let mut crew = Crew::start(count)?;
    let mut state = State::new(count);
    let mut line = progress::Line::default();
    loop {
        // A worker's exit always shows as the end of its output, so this cannot block forever.
        let (worker, said) = crew.lines.recv().map_err(|_| Error::WorkerFailed)?;
        match state.take(worker, said.ok_or(Error::WorkerFailed)?)? {
            Step::Wait => line.show(Snapshot::sum(&state.snapshots)),
            Step::Open(gate) => {
                state.run.readings.push((gate, Reading::take(gate, processes)?));
                crew.open_gate()?;
            }
            Step::Finish => return Ok(state.finish()),
        }
    }
}

/// The progress of all workers.
struct State {
    snapshots: Vec<Snapshot>,
    /// The barrier that each worker waits at, if any.
    waiting: Vec<Option<Gate>>,
    tallies: Vec<Option<Tally>>,
    run: Run,
}

/// The coordinator's action after a line from a worker.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    /// Keep waiting.
    Wait,
    /// All workers are at this barrier.
    Open(Gate),
    /// All workers are done.
    Finish,
}

impl State {
    fn new(count: usize) -> Self {
        Self {
            snapshots: vec![Snapshot::default(); count],
            waiting: vec![None; count],
            tallies: vec![None; count],
            run: Run::default(),
        }
    }

    fn take(&mut self, worker: usize, line: Line) -> Result<Step, Error> {
        match line {
            Line::Progress(snapshot) => self.snapshots[worker] = snapshot,
            Line::Tally(tally) => self.tallies[worker] = Some(tally),
            Line::Gate(gate) => {
                self.waiting[worker] = Some(gate);
                if self.waiting.iter().all(|it| *it == Some(gate)) {
                    self.waiting.fill(None);
                    return Ok(Step::Open(gate));
                }
                if self.waiting.iter().all(Option::is_some) {
                    return Err(Error::Usage("the workers wait at different gates".into()));
                }
            }
        }
        let is_done = self.tallies.iter().all(Option::is_some);
        Ok(if is_done { Step::Finish } else { Step::Wait })
    }

    /// Sums the tallies in the order of the workers' shares.
    fn finish(mut self) -> Run {
        for tally in self.tallies.into_iter().flatten() {
            self.run.tally.merge(tally);
        }
        self.run
    }
}

/// The worker processes. They are killed when this is dropped.
struct Crew {
    workers: Vec<(Child, ChildStdin)>,
    /// Output lines with their worker's index. `None` marks the end of a worker's output.
    lines: mpsc::Receiver<(usize, Option<Line>)>,
}

impl Crew {
    fn start(count: usize) -> Result<Self, Error> {
        let (sender, lines) = mpsc::sync_channel(LINES_MAX);
        let mut crew = Self { workers: Vec::new(), lines };
        for index in 0..count {
            let mut child = start(index, count)?;
            let (input, output) = (child.stdin.take(), child.stdout.take());
            let (input, output) = (input.expect("it is a pipe"), output.expect("it is a pipe"));
            let sender = sender.clone();
            // The thread ends with the worker's output, or when the receiver is dropped.
            thread::spawn(move || read(index, output, &sender));
            crew.workers.push((child, input));
        }
        Ok(crew)
    }

    fn open_gate(&mut self) -> Result<(), Error> {
        for (_, input) in &mut self.workers {
            input.write_all(b"\n").map_err(Error::system("a worker's input"))?;
        }
        Ok(())
    }
}

impl Drop for Crew {
    fn drop(&mut self) {
        for (child, _) in &mut self.workers {
            // Errors are ignored, because the child may have exited already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Spawns this program with the same arguments, as worker `index` of `count`.
fn start(index: usize, count: usize) -> Result<Child, Error> {
    let program = std::env::current_exe().map_err(Error::system("this program's own file"))?;
    let mut command = Command::new(program);
    command.args(std::env::args_os().skip(1)).arg("--worker").arg(format!("{index}/{count}"));
    command.stdin(Stdio::piped()).stdout(Stdio::piped());
    command.spawn().map_err(Error::system("a worker process"))
}

fn read(worker: usize, output: ChildStdout, sender: &mpsc::SyncSender<(usize, Option<Line>)>) {
    let lines = BufReader::new(output).lines().map_while(Result::ok);
    for line in lines.map_while(|line| Line::parse(&line)) {
        let is_last = matches!(line, Line::Tally(_));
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

    fn tally(lost: u64) -> Line {
        let mut tally = Tally::default();
        tally.add("lost", lost);
        Line::Tally(tally)
    }

    #[test]
    fn barrier_and_end_of_run_wait_for_all_workers() {
        let mut state = State::new(2);
        let begin = || Line::Gate(Gate::Begin);
        let script = [
            (0, begin(), Step::Wait),
            (1, begin(), Step::Open(Gate::Begin)),
            (1, Line::Gate(Gate::End), Step::Wait),
            (0, Line::Gate(Gate::End), Step::Open(Gate::End)),
            (0, tally(3), Step::Wait),
            (1, tally(4), Step::Finish),
        ];
        for (worker, line, step) in script {
            assert_eq!(state.take(worker, line).expect("the message is valid"), step);
        }
        assert_eq!(state.finish().tally.count("lost"), 7);
    }

    #[test]
    fn workers_at_different_barriers_are_an_error() {
        let mut state = State::new(2);
        assert!(state.take(0, Line::Gate(Gate::Begin)).is_ok());
        assert!(state.take(1, Line::Gate(Gate::End)).is_err());
    }
}
