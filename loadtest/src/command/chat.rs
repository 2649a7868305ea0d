//! The `chat` command: measures one-to-one messages between pairs.
//!
//! In the closed loop, one user of each pair sends, with at most one window of messages in flight. Each received message frees a slot. In
//! the open loop (`--rate`), messages are sent at a fixed rate, and latency is measured from each message's scheduled time.
//!
//! With `--acknowledge`, both users enable XEP-0198. The sender requests an ack after every message (in the closed loop, after every
//! batch), like a client that marks each message as sent. The time until the covering ack is also measured.
//!
//! With `--relay`, the same connections and bytes go through a bare relay.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use clap::{Args, ValueEnum};
use tokio::sync::Notify;
use tokio::task::{JoinError, JoinSet};
use tokio::time::sleep;
use vesta_client::Stream;

use super::Common;
use crate::account::Account;
use crate::contacts::appear;
use crate::crew::{Gate, Run, Scenario, Worker};
use crate::error::Error;
use crate::for_each::for_each;
use crate::login::log_in;
use crate::management::enable;
use crate::pair::{ACKNOWLEDGED, Pace, Pair, Shared};
use crate::probe::Writer;
use crate::process::Processes;
use crate::recorder::Recorder;
use crate::relay::{Hello, Side};
use crate::report::Report;
use crate::schedule::Schedule;
use crate::tally::Tally;
use crate::target::Target;
use crate::ticker::Ticker;

/// The number of pairs that each process connects concurrently.
const AT_ONCE: usize = 16;
/// The default duration of an open-loop measurement.
const OPEN_LOOP_SECONDS: u64 = 20;
/// The warm-up of a timed run, as a fraction of its duration.
const WARM_UP_PART: f64 = 0.2;

/// Arguments of the `chat` command.
#[derive(Debug, Args)]
pub struct Chat {
    #[command(flatten)]
    pub(super) common: Common,
    /// A bare relay to use in place of the server (`vesta-loadtest relay`): no accounts are needed.
    #[arg(long, value_name = "ADDRESS")]
    relay: Option<SocketAddr>,
    /// How many pairs; each takes two accounts.
    #[arg(long, default_value_t = 100)]
    pairs: usize,
    /// Messages in flight per pair (closed loop).
    #[arg(long, default_value_t = 10)]
    window: u64,
    /// Total number of messages to measure, across all pairs (closed loop).
    #[arg(long, default_value_t = 200_000)]
    messages: u64,
    /// Warm-up messages sent before the measurement (closed loop).
    #[arg(long, default_value_t = 50_000)]
    warm_up: u64,
    /// Messages per second, across all pairs. Selects the open loop.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    rate: Option<u64>,
    /// Seconds to measure, instead of a number of messages. A warm-up of one fifth of this time comes first. Default in the open loop: 20.
    #[arg(long, value_name = "N")]
    seconds: Option<u64>,
    /// Tick interval of the open loop, in microseconds. One tick's messages are sent in a burst, each by a different pair.
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u64).range(50..=1_000_000))]
    tick_us: u64,
    /// Size of a sent message, in bytes.
    #[arg(long, default_value_t = 300)]
    size: usize,
    /// Whether messages are addressed to the bare or the full JID.
    #[arg(long, value_enum, default_value_t = To::Full)]
    to: To,
    /// Enables stream management (XEP-0198), and measures the time from sending a message to its acknowledgement.
    #[arg(long, conflicts_with = "relay")]
    acknowledge: bool,
}

/// The kind of JID that messages are addressed to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum To {
    /// The account's bare JID.
    Bare,
    /// The session's full JID.
    Full,
}

/// A pair's connections and the recipient's address.
struct Ends {
    sender: Stream,
    receiver: Stream,
    to: String,
}

impl Scenario for Chat {
    const NAME: &'static str = "chat";

    fn processes(&self) -> &Processes {
        &self.common.processes
    }

    /// Warms up, measures, lets the last messages arrive.
    async fn work(&self, worker: &mut Worker) -> Result<Tally, Error> {
        self.exchange(worker, None).await
    }

    fn report(&self, run: &Run) -> Result<Report, Error> {
        Ok(self.report_as(Self::NAME, run))
    }
}

impl Chat {
    pub(super) fn report_as(&self, name: &'static str, run: &Run) -> Report {
        let security = self.relay.map_or_else(|| self.common.target.security_name(), |_| "clear".to_owned());
        let report = Report::new(name).with("security", security).with("pairs", self.pairs);
        let report = match self.rate {
            Some(rate) => report.with("rate", rate),
            None => report.with("window", self.window),
        };
        let report = report.with("message_bytes", self.size);
        let report = if self.acknowledge { report.with("acknowledge", true) } else { report };
        let report = report
            .with_cost("messages", run.tally.events(), &run.cost())
            .with_latencies(&run.tally.latencies)
            .with_named_latencies(ACKNOWLEDGED, &run.tally)
            .with_timeline(&run.tally);
        let counts = ["lost", "doubled", "overtaken", "refused", "unsent", "unacknowledged"];
        counts.into_iter().fold(report, |report, name| report.with(name, run.tally.count(name)))
    }

    /// Runs the scenario. `remote` has the receivers' server and accounts, if they are not the senders'.
    pub(super) async fn exchange(
        &self,
        worker: &mut Worker,
        remote: Option<&(Target, Vec<Account>)>,
    ) -> Result<Tally, Error> {
        let ends = self.connect_all(worker, remote).await?;
        worker.meet(Gate::Connected).await?;
        let shared = Shared { recorder: Arc::new(Recorder::default()), progress: worker.progress.clone() };
        let wakes: Vec<Arc<Notify>> = ends.iter().map(|_| Arc::default()).collect();
        let schedule = self.schedule(worker, ends.len() as u64);
        let mut tasks = JoinSet::new();
        for (number, (ends, wake)) in ends.into_iter().zip(&wakes).enumerate() {
            let writer = Writer::messages(&ends.to, self.size);
            let pace = schedule.map_or(Pace::Window(self.window), |it| Pace::Schedule(it.of_pair(number as u64)));
            let pair = Pair::new(ends.sender, ends.receiver, writer, pace, wake.clone(), &shared);
            tasks.spawn(if self.acknowledge { pair.acknowledging() } else { pair }.run());
        }
        tokio::select! {
            measured = self.measure(worker, &shared.recorder) => measured?,
            // A pair ends early only on an error, or if the server has lost all its messages in flight.
            Some(ended) = tasks.join_next() => {
                join(ended)?;
                return Err(Error::TimedOut("a message"));
            }
            paced = pace(schedule, &shared.recorder, &wakes) => return Err(paced),
        }
        wakes.iter().for_each(|wake| wake.notify_one());
        let mut tally = Tally::default();
        while let Some(ended) = tasks.join_next().await {
            tally.merge(join(ended)?);
        }
        tally.merge(shared.recorder.tally());
        Ok(tally)
    }

    /// The open-loop schedule for a process with this many pairs.
    fn schedule(&self, worker: &Worker, pairs: u64) -> Option<Schedule> {
        // Each process sends at least one message per second, even if the total rate is lower.
        let rate = worker.share.count(self.rate?).max(1);
        Some(Schedule { start_us: 0, tick_us: self.tick_us, rate, pairs })
    }

    async fn measure(&self, worker: &mut Worker, recorder: &Recorder) -> Result<(), Error> {
        let seconds = self.seconds.or(self.rate.map(|_| OPEN_LOOP_SECONDS)).map(|seconds| seconds as f64);
        stage(worker, "warming up", self.warm_up, seconds.map(|seconds| seconds * WARM_UP_PART)).await;
        worker.meet(Gate::Begin).await?;
        recorder.begin();
        stage(worker, "measuring", self.messages, seconds).await;
        worker.meet(Gate::End).await?;
        recorder.end();
        worker.progress.begin("waiting for the last messages", 0);
        Ok(())
    }

    async fn connect_all(&self, worker: &Worker, remote: Option<&(Target, Vec<Account>)>) -> Result<Vec<Ends>, Error> {
        let numbers = worker.share.range(self.pairs);
        worker.progress.begin("connecting pairs", numbers.len() as u64);
        if let Some(relay) = self.relay {
            let target = Target::new(self.common.target.at_relay(relay))?;
            let connect = |number| connect_to_relay(&target, number);
            return for_each(numbers, AT_ONCE, &worker.progress, connect).await;
        }
        let (target, accounts) = self.common.open()?;
        let connect = |couple| self.connect(&target, couple, remote);
        for_each(couples(&accounts, numbers)?.chunks_exact(2), AT_ONCE, &worker.progress, connect).await
    }

    async fn connect(
        &self,
        target: &Target,
        couple: &[Account],
        remote: Option<&(Target, Vec<Account>)>,
    ) -> Result<Ends, Error> {
        let [romeo, juliet] = couple else { return Err(Error::Usage("a pair is two".into())) };
        let mechanism = self.common.mechanism;
        let (mut sender, _) = log_in(target, romeo, mechanism, "chat").await?;
        let (target, juliet) = match remote {
            None => (target, juliet),
            Some((target, accounts)) => {
                let missing = || Error::Usage(format!("the other server has no account {}", juliet.name));
                (target, accounts.iter().find(|it| it.name == juliet.name).ok_or_else(missing)?)
            }
        };
        let (mut receiver, jid) = log_in(target, juliet, mechanism, "chat").await?;
        appear(&mut receiver, &jid).await?;
        if self.acknowledge {
            enable(&mut sender, false).await?;
            enable(&mut receiver, false).await?;
        }
        let to = match self.to {
            To::Bare => jid.bare_str(),
            To::Full => jid.as_str(),
        };
        Ok(Ends { sender, receiver, to: to.to_owned() })
    }
}

/// Returns the accounts of the given pairs, two for each.
///
/// # Errors
/// There are too few accounts, or this process has no pairs.
pub fn couples(accounts: &[Account], pairs: Range<usize>) -> Result<&[Account], Error> {
    if pairs.is_empty() {
        return Err(Error::Usage("there are more processes than pairs".into()));
    }
    let too_few = || Error::Usage("pairs need twice as many accounts".into());
    accounts.get(2 * pairs.start..2 * pairs.end).ok_or_else(too_few)
}

/// Opens a pair's two connections to the relay. Each sends one line that lets the relay match them.
async fn connect_to_relay(target: &Target, number: usize) -> Result<Ends, Error> {
    // The process id keeps pair ids unique across the processes and successive runs that share a relay.
    let pair = u64::from(std::process::id()) << 32 | number as u64;
    let (mut sender, mut receiver) = (target.dial().await?, target.dial().await?);
    sender.send_raw(Hello { pair, side: Side::A }.to_string().as_bytes()).await?;
    receiver.send_raw(Hello { pair, side: Side::B }.to_string().as_bytes()).await?;
    Ok(Ends { sender, receiver, to: format!("load{}@{}/chat", 2 * number + 1, target.domain()) })
}

/// Runs a stage for `seconds` if given, and otherwise until this process's share of `messages` is done.
async fn stage(worker: &Worker, name: &str, messages: u64, seconds: Option<f64>) {
    match seconds {
        Some(seconds) => {
            worker.progress.begin(name, 0);
            sleep(Duration::from_secs_f64(seconds)).await;
        }
        None => {
            worker.progress.begin(name, worker.share.count(messages));
            worker.progress.finished().await;
        }
    }
}

/// Wakes each pair when its next message is due. Returns only on an error.
async fn pace(schedule: Option<Schedule>, recorder: &Recorder, wakes: &[Arc<Notify>]) -> Error {
    let Some(schedule) = schedule else { return std::future::pending().await };
    let period = Duration::from_micros(schedule.tick_us);
    let ticker = match Ticker::start(recorder.instant(schedule.start_us), period) {
        Ok(ticker) => ticker,
        Err(error) => return error,
    };
    let mut woken = 0;
    loop {
        ticker.tick().await;
        let due = schedule.due(recorder.now_us());
        // After a stall, a pair has several messages due and sends them all on one wake-up.
        for number in woken..due.min(woken + schedule.pairs) {
            wakes[(number % schedule.pairs) as usize].notify_one();
        }
        woken = due;
    }
}

fn join<T>(ended: Result<Result<T, Error>, JoinError>) -> Result<T, Error> {
    ended.map_err(Error::task)?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_pair_has_two_accounts_of_its_own() {
        let account = |name: &str| Account { name: name.into(), password: String::new(), salted: None };
        let accounts = ["a", "b", "c", "d", "e"].map(account);
        let names =
            |pairs| couples(&accounts, pairs).map(|of| of.iter().map(|it| it.name.as_str()).collect::<String>());
        assert_eq!(names(0..1).ok().as_deref(), Some("ab"));
        assert_eq!(names(1..2).ok().as_deref(), Some("cd"));
        assert!(names(1..3).is_err() && names(1..1).is_err());
    }
}
