//! The `offline` command: sends messages to offline accounts (XEP-0160), which then log in and receive them. It
//! measures the rate and cost of storing and delivering them, and checks that each arrives once and in order.
//!
//! Senders use XEP-0198 with a window of unacknowledged messages, so the measured time is the time until the server has
//! stored a message.

use std::ops::Deref;
use std::time::Duration;

use clap::Args;
use tokio::time::timeout;
use vesta_client::Stream;

use super::CommonArguments;
use super::chat::accounts_of_pairs;
use crate::account::Account;
use crate::error::Error;
use crate::for_each::for_each_concurrently;
use crate::login::log_in;
use crate::order::SequenceTracker;
use crate::pair::ACK_LATENCY_NAME;
use crate::probe::{Probe, ProbeReader, ProbeWriter};
use crate::process::MonitoredProcesses;
use crate::progress::Progress;
use crate::recorder::Recorder;
use crate::report::{Report, ResourceCost};
use crate::stream_management::{self, AckCounter, enable};
use crate::tally::Tally;
use crate::target::Target;
use crate::workers::{Barrier, RunResults, Scenario, Worker};

/// The timeout for each read from the server.
const READ_TIMEOUT: Duration = Duration::from_secs(20);

/// Arguments of the `offline` command.
#[derive(Debug, Args)]
pub struct OfflineScenario {
    #[command(flatten)]
    common: CommonArguments,
    /// Number of pairs. Each needs two accounts: a sender and an offline recipient.
    #[arg(long, default_value_t = 100)]
    pairs: usize,
    /// Messages per recipient. Servers limit how many offline messages they store.
    #[arg(long, default_value_t = 100, value_name = "N")]
    messages_each: u64,
    /// Maximum number of unacknowledged messages per pair.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    window: u64,
    /// Size of a sent message, in bytes.
    #[arg(long, default_value_t = 300)]
    size: usize,
    /// Concurrent logins per process.
    #[arg(long, default_value_t = 32)]
    at_once: usize,
}

/// A sender's stream and its offline recipient.
struct Sender<'a> {
    stream: Stream,
    to: &'a Account,
}

/// An account with offline messages.
struct Recipient<'a> {
    account: &'a Account,
    /// The number of messages that bounced with an error.
    bounced_count: u64,
}

/// State shared by a process's tasks.
struct TaskContext<'a> {
    target: Target,
    recorder: Recorder,
    progress: &'a Progress,
}

impl Scenario for OfflineScenario {
    const NAME: &'static str = "offline";

    fn monitored_processes(&self) -> &MonitoredProcesses {
        &self.common.processes
    }

    async fn run_on_worker(&self, worker: &mut Worker) -> Result<Tally, Error> {
        let (target, accounts) = self.common.load()?;
        let pair_accounts = accounts_of_pairs(&accounts, worker.share.item_range(self.pairs))?;
        let progress = worker.progress.clone();
        let context = TaskContext { target, recorder: Recorder::default(), progress: &progress };
        progress.begin_stage("logging in", pair_accounts.len() as u64);
        let connect = |pair| self.connect(&context.target, pair);
        let (pairs, _) = pair_accounts.as_chunks();
        let senders = for_each_concurrently(pairs, self.at_once, &progress, connect).await?;
        worker.wait_at_barrier(Barrier::Connected).await?;
        context.recorder.start_measurement();
        // The progress display counts messages, so `for_each_concurrently` gets a separate, hidden counter for sender
        // and recipient pairs.
        let concurrency = senders.len();
        let messages = senders.len() as u64 * self.messages_each;
        let hidden_progress = Progress::default();
        progress.begin_stage("writing", messages);
        let send = |sender| self.send_messages(&context, sender);
        let recipients = for_each_concurrently(senders, concurrency, &hidden_progress, send).await?;

        worker.wait_at_barrier(Barrier::Begin).await?;
        progress.begin_stage("fetching", messages);
        let fetch = |recipient| self.receive_offline_messages(&context, recipient);
        let fetched = for_each_concurrently(recipients, self.at_once, &hidden_progress, fetch).await?;
        worker.wait_at_barrier(Barrier::End).await?;
        let mut tally = context.recorder.take_tally();
        for recipient_tally in fetched {
            tally.merge(recipient_tally);
        }
        Ok(tally)
    }

    fn report(&self, run: &RunResults) -> Result<Report, Error> {
        let messages = run.tally.event_count();
        let report = Report::new(Self::NAME)
            .with("security", self.common.target.security_name())
            .with("pairs", self.pairs)
            .with("messages_each", self.messages_each)
            .with("message_bytes", self.size)
            .with_cost("messages", messages, &run.cost_between(Barrier::Connected, Barrier::End));
        let report =
            with_phase_figures(report, "stored", messages, &run.cost_between(Barrier::Connected, Barrier::Begin));
        let report = with_phase_figures(report, "fetched", messages, &run.cost())
            .with_latencies(&run.tally.latencies)
            .with_named_latencies(ACK_LATENCY_NAME, &run.tally)
            .with_timeline(&run.tally);
        Ok(report.with_counts(&["lost", "doubled", "overtaken", "refused"], &run.tally))
    }
}

/// Adds the rate and CPU cost of one phase of a run to the report.
pub(super) fn with_phase_figures(report: Report, name: &str, events: u64, cost: &ResourceCost) -> Report {
    let events = events as f64;
    let per_second = events / cost.elapsed.as_secs_f64();
    let cpu_seconds_per_100_000 = cost.server_usage.cpu_seconds() * 100_000.0 / events.max(1.0);
    report
        .with_number(&format!("{name}_per_second"), per_second)
        .with_number(&format!("{name}_cpu_seconds_per_100_000"), cpu_seconds_per_100_000)
}

impl OfflineScenario {
    async fn connect<'a>(&self, target: &Target, pair_accounts: &'a [Account; 2]) -> Result<Sender<'a>, Error> {
        let [sender, recipient] = pair_accounts;
        let (mut stream, _) = log_in(target, sender, self.common.mechanism, "offline").await?;
        let is_resumable = false;
        enable(&mut stream, is_resumable).await?;
        Ok(Sender { stream, to: recipient })
    }

    /// Sends all of one sender's messages to its offline recipient, and returns when the server has acknowledged them.
    async fn send_messages<'a>(&self, context: &TaskContext<'_>, sender: Sender<'a>) -> Result<Recipient<'a>, Error> {
        let TaskContext { target, recorder, progress } = context;
        let Sender { mut stream, to } = sender;
        let writer = ProbeWriter::for_chat_messages(&format!("{}@{}", to.name, target.domain()), self.size);
        let mut counter = AckCounter::default();
        let mut bounces = ProbeReader::for_messages();
        let mut bounced_count = 0;
        let mut sent_us = Vec::new();
        let mut acknowledged = 0;
        while acknowledged < self.messages_each {
            let due = self.messages_each.min(acknowledged + self.window);
            let mut out = write_batch(&writer, recorder, &mut sent_us, due);
            out.extend(counter.take_pending_ack().unwrap_or_default());
            stream.send_raw(&out).await?;

            let bytes = read_with_timeout(&mut stream, "an acknowledgement").await?;
            bounces.scan(&bytes, |_| bounced_count += 1);
            let newly_acked = u64::from(counter.scan(&bytes));
            let until = acknowledged + newly_acked;
            let Some(covered) = sent_us.get(acknowledged as usize..until as usize) else {
                let got = format!("{until}, of {}", sent_us.len());
                return Err(Error::Unexpected { expected: "an ack that covers only sent messages", got });
            };
            recorder.record_named(ACK_LATENCY_NAME, recorder.now_us(), covered.iter().copied());
            progress.add_completed(newly_acked);
            acknowledged = until;
        }
        Ok(Recipient { account: to, bounced_count })
    }

    /// Logs in, receives the offline messages and logs out. It reads to the end of the stream, so it also sees
    /// duplicates.
    async fn receive_offline_messages(
        &self,
        context: &TaskContext<'_>,
        recipient: Recipient<'_>,
    ) -> Result<Tally, Error> {
        let Recipient { account, bounced_count } = recipient;
        let (mut stream, _) = log_in(&context.target, account, self.common.mechanism, "offline").await?;
        let mut inbox = Inbox::new(context.recorder.now_us());
        stream.send_raw(b"<presence/>").await?;
        let expected = self.messages_each - bounced_count;
        while inbox.received_count < expected {
            match read_with_timeout(&mut stream, "a message").await {
                Ok(bytes) => inbox.count_messages(&bytes, context),
                // The remaining messages are lost.
                Err(Error::TimedOut(_)) => break,
                Err(error) => return Err(error),
            }
        }
        stream.send_closing_tag().await?;
        while let Ok(bytes) = read_with_timeout(&mut stream, "the end").await {
            inbox.count_messages(&bytes, context);
        }

        let order = inbox.order;
        let mut tally = Tally::default();
        tally.add("lost", order.lost_count(self.messages_each).saturating_sub(bounced_count));
        tally.add("doubled", order.duplicate_count);
        tally.add("overtaken", order.reordered_count);
        tally.add("refused", bounced_count);
        Ok(tally)
    }
}

/// Serializes the unsent messages whose numbers are below `due`, followed by an ack request if there are any. `sent_us`
/// has the send time of each earlier message, and gains those of the new ones.
fn write_batch(writer: &ProbeWriter, recorder: &Recorder, sent_us: &mut Vec<u64>, due: u64) -> Vec<u8> {
    let mut out = Vec::new();
    for sequence_number in sent_us.len() as u64..due {
        let now_us = recorder.now_us();
        writer.write(&mut out, Probe { sequence_number, sent_us: now_us });
        sent_us.push(now_us);
    }
    if !out.is_empty() {
        out.extend_from_slice(stream_management::ACK_REQUEST);
    }
    out
}

/// Tracks the offline messages that one recipient receives.
struct Inbox {
    reader: ProbeReader,
    order: SequenceTracker,
    /// The number of distinct messages received.
    received_count: u64,
    /// When the recipient sent the presence that triggers delivery. Latency is measured from this time.
    requested_us: u64,
}

impl Inbox {
    fn new(requested_us: u64) -> Self {
        Self { reader: ProbeReader::for_messages(), order: SequenceTracker::default(), received_count: 0, requested_us }
    }

    /// Counts the new messages in `bytes`, and records their latency.
    fn count_messages(&mut self, bytes: &[u8], context: &TaskContext<'_>) {
        let mut new_count: u64 = 0;
        self.reader.scan(bytes, |probe| {
            if self.order.record(probe.sequence_number) {
                new_count += 1;
            }
        });
        let start_times_us = std::iter::repeat_n(self.requested_us, new_count as usize);
        context.recorder.record(context.recorder.now_us(), start_times_us);
        context.progress.add_completed(new_count);
        self.received_count += new_count;
    }
}

/// Reads the next bytes. The result is never empty: a closed connection is an error.
async fn read_with_timeout(stream: &mut Stream, expected: &'static str) -> Result<impl Deref<Target = [u8]>, Error> {
    let bytes = timeout(READ_TIMEOUT, stream.read_raw()).await.map_err(|_| Error::TimedOut(expected))??;
    if bytes.is_empty() { Err(vesta_client::Error::Closed.into()) } else { Ok(bytes) }
}
