//! The `chat` command: measures one-to-one messages between pairs.
//!
//! In the closed loop, one user of each pair sends, with at most `--window` messages in flight. Each received message
//! lets the sender send another. In the open loop (`--rate`), messages are sent at a fixed rate, and latency is
//! measured from each message's scheduled time.
//!
//! With `--acknowledge`, both users enable XEP-0198. The sender requests an ack after every message (in the closed
//! loop, after every batch), like a client that marks each message as sent. The time until the covering ack is also
//! measured.
//!
//! With `--relay`, the same connections and bytes go through a relay that only copies bytes, instead of the server.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use clap::{Args, ValueEnum};
use tokio::sync::Notify;
use tokio::task::{JoinError, JoinSet};
use tokio::time::sleep;
use vesta_client::Stream;

use super::CommonArguments;
use crate::account::Account;
use crate::contacts::send_initial_presence;
use crate::error::Error;
use crate::for_each::for_each_concurrently;
use crate::login::log_in;
use crate::pair::{ACK_LATENCY_NAME, Pacing, Pair, SharedState};
use crate::probe::ProbeWriter;
use crate::process::MonitoredProcesses;
use crate::recorder::Recorder;
use crate::relay::{Hello, Side};
use crate::report::Report;
use crate::schedule::Schedule;
use crate::stream_management::enable;
use crate::tally::Tally;
use crate::target::Target;
use crate::ticker::Ticker;
use crate::workers::{Barrier, RunResults, Scenario, Worker};

/// The number of pairs that each process connects concurrently.
const CONCURRENT_CONNECTS: usize = 16;
/// The default duration of an open-loop measurement.
const OPEN_LOOP_SECONDS: u64 = 20;
/// The warm-up of a timed run, as a fraction of its duration.
const WARM_UP_FRACTION: f64 = 0.2;

/// Arguments of the `chat` command.
#[derive(Debug, Args)]
pub struct ChatScenario {
    #[command(flatten)]
    pub(super) common: CommonArguments,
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
    /// Seconds to measure, instead of a number of messages. A warm-up of one fifth of this time comes first. Default in
    /// the open loop: 20.
    #[arg(long, value_name = "N")]
    seconds: Option<u64>,
    /// Tick interval of the open loop, in microseconds. One tick's messages are sent in a burst, each by a different
    /// pair.
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u64).range(50..=1_000_000))]
    tick_us: u64,
    /// Size of a sent message, in bytes.
    #[arg(long, default_value_t = 300)]
    size: usize,
    /// Whether messages are addressed to the bare or the full JID.
    #[arg(long, value_enum, default_value_t = AddressKind::Full)]
    to: AddressKind,
    /// Enables stream management (XEP-0198), and measures the time from sending a message to its acknowledgement.
    #[arg(long, conflicts_with = "relay")]
    acknowledge: bool,
}

/// The kind of JID that messages are addressed to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum AddressKind {
    /// The account's bare JID.
    Bare,
    /// The session's full JID.
    Full,
}

/// The connections of a sender and its recipient, and the recipient's address.
struct PairStreams {
    sender: Stream,
    receiver: Stream,
    to: String,
}

impl Scenario for ChatScenario {
    const NAME: &'static str = "chat";

    fn monitored_processes(&self) -> &MonitoredProcesses {
        &self.common.processes
    }

    /// Warms up, measures, and then waits for the messages still in flight.
    async fn run_on_worker(&self, worker: &mut Worker) -> Result<Tally, Error> {
        self.exchange_messages(worker, None).await
    }

    fn report(&self, run: &RunResults) -> Result<Report, Error> {
        Ok(self.build_report(Self::NAME, run))
    }
}

impl ChatScenario {
    pub(super) fn build_report(&self, name: &'static str, run: &RunResults) -> Report {
        let security = if self.relay.is_some() { "clear".to_owned() } else { self.common.target.security_name() };
        let mut report = Report::new(name).with("security", security).with("pairs", self.pairs);
        report = match self.rate {
            Some(rate) => report.with("rate", rate),
            None => report.with("window", self.window),
        };
        report = report.with("message_bytes", self.size);
        if self.acknowledge {
            report = report.with("acknowledge", true);
        }
        let report = report
            .with_cost("messages", run.tally.event_count(), &run.cost())
            .with_latencies(&run.tally.latencies)
            .with_named_latencies(ACK_LATENCY_NAME, &run.tally)
            .with_timeline(&run.tally);
        report.with_counts(&["lost", "doubled", "overtaken", "refused", "unsent", "unacknowledged"], &run.tally)
    }

    /// Runs the scenario. `remote` has the receivers' server and accounts, if they are not the senders'.
    pub(super) async fn exchange_messages(
        &self,
        worker: &mut Worker,
        remote: Option<&(Target, Vec<Account>)>,
    ) -> Result<Tally, Error> {
        let streams = self.connect_all(worker, remote).await?;
        worker.wait_at_barrier(Barrier::Connected).await?;
        let shared = SharedState { recorder: Arc::new(Recorder::default()), progress: worker.progress.clone() };
        let wakers: Vec<Arc<Notify>> = streams.iter().map(|_| Arc::default()).collect();
        let schedule = self.schedule(worker, streams.len() as u64);
        let mut tasks = JoinSet::new();
        for (number, (streams, waker)) in streams.into_iter().zip(&wakers).enumerate() {
            let pacing = match schedule {
                Some(schedule) => Pacing::Schedule(schedule.for_pair(number as u64)),
                None => Pacing::Window(self.window),
            };
            tasks.spawn(self.build_pair(streams, pacing, waker, &shared).run());
        }
        tokio::select! {
            measured = self.measure(worker, &shared.recorder) => measured?,
            // A sender and receiver pair ends early only on an error, or if the server has lost all the pair's messages
            // in flight.
            Some(ended) = tasks.join_next() => {
                task_result(ended)?;
                return Err(Error::TimedOut("a message"));
            }
            pacing_error = wake_on_schedule(schedule, &shared.recorder, &wakers) => return Err(pacing_error),
        }

        // Wake the pairs, so that they see that the measurement has ended.
        wakers.iter().for_each(|waker| waker.notify_one());
        let mut tally = Tally::default();
        while let Some(ended) = tasks.join_next().await {
            tally.merge(task_result(ended)?);
        }
        tally.merge(shared.recorder.take_tally());
        Ok(tally)
    }

    fn build_pair(&self, streams: PairStreams, pacing: Pacing, waker: &Arc<Notify>, shared: &SharedState) -> Pair {
        let writer = ProbeWriter::for_chat_messages(&streams.to, self.size);
        let pair = Pair::new(streams.sender, streams.receiver, writer, pacing, waker.clone(), shared);
        if self.acknowledge { pair.with_acks() } else { pair }
    }

    /// The fixed-rate send schedule for a process with `pair_count` sender and receiver pairs.
    fn schedule(&self, worker: &Worker, pair_count: u64) -> Option<Schedule> {
        // Each process sends at least one message per second, even if the total rate is lower.
        let messages_per_second = worker.share.item_count(self.rate?).max(1);
        Some(Schedule { start_us: 0, tick_us: self.tick_us, messages_per_second, pair_count })
    }

    /// The duration of the measurement, or `None` if it ends after a number of messages.
    fn measured_seconds(&self) -> Option<f64> {
        match self.seconds {
            Some(seconds) => Some(seconds as f64),
            None if self.rate.is_some() => Some(OPEN_LOOP_SECONDS as f64),
            None => None,
        }
    }

    /// Times the warm-up and the measurement, while the pairs' tasks send.
    async fn measure(&self, worker: &mut Worker, recorder: &Recorder) -> Result<(), Error> {
        let seconds = self.measured_seconds();
        let warm_up_seconds = seconds.map(|seconds| seconds * WARM_UP_FRACTION);
        run_stage(worker, "warming up", self.warm_up, warm_up_seconds).await;
        worker.wait_at_barrier(Barrier::Begin).await?;
        recorder.start_measurement();
        run_stage(worker, "measuring", self.messages, seconds).await;
        worker.wait_at_barrier(Barrier::End).await?;
        recorder.end_measurement();
        worker.progress.begin_stage("waiting for the last messages", 0);
        Ok(())
    }

    async fn connect_all(
        &self,
        worker: &Worker,
        remote: Option<&(Target, Vec<Account>)>,
    ) -> Result<Vec<PairStreams>, Error> {
        let numbers = worker.share.item_range(self.pairs);
        worker.progress.begin_stage("connecting pairs", numbers.len() as u64);
        if let Some(relay) = self.relay {
            let target = Target::new(self.common.target.with_relay(relay))?;
            let connect = |number| connect_to_relay(&target, number);
            return for_each_concurrently(numbers, CONCURRENT_CONNECTS, &worker.progress, connect).await;
        }
        let (target, accounts) = self.common.load()?;
        let connect = |pair_accounts| self.connect_pair(&target, pair_accounts, remote);
        let (pairs, _) = accounts_of_pairs(&accounts, numbers)?.as_chunks();
        for_each_concurrently(pairs, CONCURRENT_CONNECTS, &worker.progress, connect).await
    }

    /// Logs in a sender and its receiver. With `remote`, the receiver is the account of the same name on that server.
    async fn connect_pair(
        &self,
        target: &Target,
        pair_accounts: &[Account; 2],
        remote: Option<&(Target, Vec<Account>)>,
    ) -> Result<PairStreams, Error> {
        let [sender_account, receiver_account] = pair_accounts;
        let mechanism = self.common.mechanism;
        let (mut sender, _) = log_in(target, sender_account, mechanism, "chat").await?;
        let (receiver_target, receiver_account) = match remote {
            None => (target, receiver_account),
            Some((remote_target, accounts)) => (remote_target, find_remote_account(accounts, &receiver_account.name)?),
        };
        let (mut receiver, jid) = log_in(receiver_target, receiver_account, mechanism, "chat").await?;
        send_initial_presence(&mut receiver, &jid).await?;
        if self.acknowledge {
            let is_resumable = false;
            enable(&mut sender, is_resumable).await?;
            enable(&mut receiver, is_resumable).await?;
        }
        let to = match self.to {
            AddressKind::Bare => jid.bare_str(),
            AddressKind::Full => jid.as_str(),
        };
        Ok(PairStreams { sender, receiver, to: to.to_owned() })
    }
}

fn find_remote_account<'a>(accounts: &'a [Account], name: &str) -> Result<&'a Account, Error> {
    let found = accounts.iter().find(|account| account.name == name);
    found.ok_or_else(|| Error::Usage(format!("the other server has no account {name}")))
}

/// Returns the accounts of the given pairs, two for each.
///
/// # Errors
/// There are too few accounts, or this process has no pairs.
pub fn accounts_of_pairs(accounts: &[Account], pairs: Range<usize>) -> Result<&[Account], Error> {
    if pairs.is_empty() {
        return Err(Error::Usage("there are more processes than pairs".into()));
    }
    let too_few = || Error::Usage("too few accounts: each pair needs two".into());
    accounts.get(2 * pairs.start..2 * pairs.end).ok_or_else(too_few)
}

/// Opens a pair's two connections to the relay. Each sends one line that lets the relay match them.
async fn connect_to_relay(target: &Target, number: usize) -> Result<PairStreams, Error> {
    // The process id keeps pair ids unique across the processes and successive runs that share a relay.
    let pair_id = u64::from(std::process::id()) << 32 | number as u64;
    let mut sender = target.dial().await?;
    let mut receiver = target.dial().await?;
    sender.send_raw(Hello { pair_id, side: Side::A }.to_string().as_bytes()).await?;
    receiver.send_raw(Hello { pair_id, side: Side::B }.to_string().as_bytes()).await?;
    // The relay ignores the address, which only makes the messages look like those sent to a server.
    let to = format!("load{}@{}/chat", 2 * number + 1, target.domain());
    Ok(PairStreams { sender, receiver, to })
}

/// Runs a stage for `seconds` if given, and otherwise until this process's share of `messages` is done.
async fn run_stage(worker: &Worker, name: &str, messages: u64, seconds: Option<f64>) {
    match seconds {
        Some(seconds) => {
            worker.progress.begin_stage(name, 0);
            sleep(Duration::from_secs_f64(seconds)).await;
        }
        None => {
            worker.progress.begin_stage(name, worker.share.item_count(messages));
            worker.progress.wait_until_finished().await;
        }
    }
}

/// Wakes each pair when its next message is due. Returns only on an error.
async fn wake_on_schedule(schedule: Option<Schedule>, recorder: &Recorder, wakers: &[Arc<Notify>]) -> Error {
    let Some(schedule) = schedule else { return std::future::pending().await };
    let period = Duration::from_micros(schedule.tick_us);
    let ticker = match Ticker::start(recorder.to_instant(schedule.start_us), period) {
        Ok(ticker) => ticker,
        Err(error) => return error,
    };
    let mut woken = 0;
    loop {
        ticker.tick().await;
        let due = schedule.due_count(recorder.now_us());
        // After a stall, a pair has several messages due and sends them all on one wake-up.
        for number in woken..due.min(woken + schedule.pair_count) {
            wakers[(number % schedule.pair_count) as usize].notify_one();
        }
        woken = due;
    }
}

fn task_result<T>(ended: Result<Result<T, Error>, JoinError>) -> Result<T, Error> {
    ended.map_err(Error::from_join_error)?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairs_do_not_share_accounts() {
        let account = |name: &str| Account { name: name.into(), password: String::new(), salted_password: None };
        let accounts = ["a", "b", "c", "d", "e"].map(account);
        let names = |pairs| {
            accounts_of_pairs(&accounts, pairs).map(|of| of.iter().map(|it| it.name.as_str()).collect::<String>())
        };
        assert_eq!(names(0..1).ok().as_deref(), Some("ab"));
        assert_eq!(names(1..2).ok().as_deref(), Some("cd"));
        assert!(names(1..3).is_err() && names(1..1).is_err());
    }
}
