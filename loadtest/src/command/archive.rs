//! The `archive` command: measures page reads at the start, middle and end of archives (XEP-0313) of a given size, to
//! show whether a page's position matters.
//!
//! It first fills each archive to that size over several connections, because a single one would mostly wait for the
//! server's disk. It then reads the whole archive once to find the three positions. Finally it reads pages at each
//! position in turn, so that a temporary slowdown affects all equally. It requests one page at a time.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use futures_util::future::try_join_all;
use tokio::sync::Notify;
use tokio::time::timeout;
use vesta_client::Stream;
use vesta_xmpp::payload::archive::{Fin, Query};
use vesta_xmpp::payload::rsm::{self, Position};
use vesta_xmpp::scan::Item;
use vesta_xmpp::{Envelope, IqType, StanzaType};

use super::CommonArguments;
use super::chat::accounts_of_pairs;
use crate::account::Account;
use crate::contacts::send_initial_presence;
use crate::error::Error;
use crate::for_each::for_each_concurrently;
use crate::login::log_in;
use crate::pair::{Pacing, Pair, SharedState};
use crate::probe::ProbeWriter;
use crate::process::MonitoredProcesses;
use crate::progress::Progress;
use crate::recorder::Recorder;
use crate::report::Report;
use crate::tally::Tally;
use crate::target::Target;
use crate::workers::{Barrier, RunResults, Scenario, Worker};

/// How long the server may take for one page.
const PAGE_TIMEOUT: Duration = Duration::from_secs(60);
/// The number of sender and receiver pairs that fill an archive.
const CONCURRENT_WRITERS: usize = 8;
/// The number of messages that each sender has in flight.
const IN_FLIGHT_MESSAGES_MAX: u64 = 100;
/// The page size for reading a whole archive. A server may return fewer messages.
const SCAN_PAGE_SIZE: u32 = 250;
/// The names that reports give to the three measured positions in an archive.
const POSITION_NAMES: [&str; 3] = ["start", "middle", "end"];

/// Arguments of the `archive` command.
#[derive(Debug, Args)]
pub struct ArchiveScenario {
    #[command(flatten)]
    common: CommonArguments,
    /// Number of archives. Each is read on one connection and needs two accounts.
    #[arg(long, default_value_t = 1)]
    pairs: usize,
    /// Minimum number of messages per archive.
    #[arg(long, default_value_t = 10_000, value_name = "N")]
    archived_messages: u64,
    /// Messages per page.
    #[arg(long, default_value_t = 50, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    page_messages: u32,
    /// Consecutive pages to read at each position.
    #[arg(long, default_value_t = 10)]
    pages: usize,
    /// Number of times that each position is read.
    #[arg(long, default_value_t = 10)]
    rounds: usize,
    /// Size of a sent message, in bytes.
    #[arg(long, default_value_t = 300)]
    size: usize,
}

/// An archive's size and page boundaries.
struct ArchiveIndex {
    message_count: u64,
    /// For each page read: the number of messages before the page, and the paging position that requests it. Never
    /// empty.
    page_starts: Vec<(u64, Position)>,
}

/// An archive under test: its connection and the starting position for each of the [`POSITION_NAMES`].
struct OpenArchive {
    stream: Stream,
    start_positions: [Position; 3],
}

impl Scenario for ArchiveScenario {
    const NAME: &'static str = "archive";

    fn monitored_processes(&self) -> &MonitoredProcesses {
        &self.common.processes
    }

    async fn run_on_worker(&self, worker: &mut Worker) -> Result<Tally, Error> {
        if self.archived_messages < POSITION_NAMES.len() as u64 * self.messages_per_position() {
            return Err(Error::Usage(
                "the archive has too few messages to read that many pages at each position".into(),
            ));
        }
        let (target, accounts) = self.common.load()?;
        let pair_accounts = accounts_of_pairs(&accounts, worker.share.item_range(self.pairs))?;
        let progress = worker.progress.clone();
        let mut archives = Vec::new();
        let (pairs, _) = pair_accounts.as_chunks();
        for pair in pairs {
            archives.push(self.open_archive(&target, pair, &progress).await?);
        }
        worker.wait_at_barrier(Barrier::Connected).await?;

        let concurrency = archives.len();
        // The display counts pages, so finished archives go to a counter that is not shown.
        let hidden_progress = Progress::default();
        let recorder = Recorder::default();
        worker.wait_at_barrier(Barrier::Begin).await?;
        recorder.start_measurement();
        let page_count = archives.len() * POSITION_NAMES.len() * self.pages * self.rounds;
        progress.begin_stage("reading pages", page_count as u64);
        let measure = |archive| self.measure_reads(archive, &recorder, &progress);
        for_each_concurrently(archives, concurrency, &hidden_progress, measure).await?;
        worker.wait_at_barrier(Barrier::End).await?;
        Ok(recorder.take_tally())
    }

    fn report(&self, run: &RunResults) -> Result<Report, Error> {
        let mut report = Report::new(Self::NAME)
            .with("security", self.common.target.security_name())
            .with("pairs", self.pairs)
            .with("archived_messages", self.archived_messages)
            .with("page_messages", self.page_messages)
            .with_cost("pages", run.tally.event_count(), &run.cost())
            .with_latencies(&run.tally.latencies);
        for name in POSITION_NAMES {
            report = report.with_named_latencies(name, &run.tally);
        }
        Ok(report.with_timeline(&run.tally))
    }
}

impl ArchiveScenario {
    /// The number of messages that one round reads at one position.
    fn messages_per_position(&self) -> u64 {
        self.pages as u64 * u64::from(self.page_messages)
    }

    /// Opens the archive of the second account in `pair_accounts`, and fills it to the required size.
    async fn open_archive(
        &self,
        target: &Target,
        pair_accounts: &[Account; 2],
        progress: &Arc<Progress>,
    ) -> Result<OpenArchive, Error> {
        // This session sends no presence, so it receives only responses to its own requests.
        let (mut stream, _) = log_in(target, &pair_accounts[1], self.common.mechanism, "reading").await?;
        let mut contents = scan_archive(&mut stream, progress).await?;
        let missing = self.archived_messages.saturating_sub(contents.message_count);
        if missing > 0 {
            progress.begin_stage("filling archives", missing);
            self.fill_archive(target, pair_accounts, progress).await?;
            contents = scan_archive(&mut stream, progress).await?;
        }
        if contents.message_count < self.archived_messages {
            let got = format!("{} of {} messages", contents.message_count, self.archived_messages);
            return Err(Error::Unexpected { expected: "an archive that contains all sent messages", got });
        }
        let start_positions = contents.start_positions(self.messages_per_position());
        Ok(OpenArchive { stream, start_positions })
    }

    /// Sends messages from the first account to the second until `progress` is complete.
    async fn fill_archive(
        &self,
        target: &Target,
        pair_accounts: &[Account; 2],
        progress: &Arc<Progress>,
    ) -> Result<(), Error> {
        let shared = SharedState { recorder: Arc::default(), progress: progress.clone() };
        let wakers: [Arc<Notify>; CONCURRENT_WRITERS] = Default::default();
        let mut pairs = Vec::new();
        for (number, waker) in wakers.iter().enumerate() {
            let pair = self.connect_pair(target, pair_accounts, number, waker, &shared).await?;
            pairs.push(pair.run());
        }
        let mut writing = pin!(try_join_all(pairs));
        let tallies = tokio::select! {
            // A sender and receiver pair ends early only on an error, or if the server has lost the pair's messages in
            // flight.
            tallies = &mut writing => tallies?,
            () = progress.wait_until_finished() => {
                shared.recorder.end_measurement();
                wakers.iter().for_each(|waker| waker.notify_one());
                writing.await?
            }
        };
        let lost: u64 = tallies.iter().map(|tally| tally.count("lost")).sum();
        if lost > 0 {
            return Err(Error::Unexpected { expected: "all messages", got: format!("{lost} fewer") });
        }
        Ok(())
    }

    /// Logs in a sender on the first account, and its receiver on the second. `number` makes their resources unique.
    async fn connect_pair(
        &self,
        target: &Target,
        pair_accounts: &[Account],
        number: usize,
        waker: &Arc<Notify>,
        shared: &SharedState,
    ) -> Result<Pair, Error> {
        let resource = format!("archive{number}");
        let (sender, _) = log_in(target, &pair_accounts[0], self.common.mechanism, &resource).await?;
        let (mut receiver, jid) = log_in(target, &pair_accounts[1], self.common.mechanism, &resource).await?;
        send_initial_presence(&mut receiver, &jid).await?;
        let writer = ProbeWriter::for_chat_messages(jid.as_str(), self.size);
        Ok(Pair::new(sender, receiver, writer, Pacing::Window(IN_FLIGHT_MESSAGES_MAX), waker.clone(), shared))
    }

    /// Reads consecutive pages at each position in turn, and records each page's latency.
    async fn measure_reads(&self, archive: OpenArchive, recorder: &Recorder, progress: &Progress) -> Result<(), Error> {
        let OpenArchive { mut stream, start_positions } = archive;
        for _ in 0..self.rounds {
            for (name, start) in POSITION_NAMES.into_iter().zip(&start_positions) {
                let mut position = start.clone();
                for _ in 0..self.pages {
                    let requested_us = recorder.now_us();
                    let page = fetch_page(&mut stream, self.page_messages, position).await?;
                    let now_us = recorder.now_us();
                    recorder.record(now_us, [requested_us]);
                    recorder.record_named(name, now_us, [requested_us]);
                    progress.add_completed(1);
                    position = self.position_after(page)?;
                }
            }
        }
        Ok(())
    }

    /// The position of the next page. Fails if `page` is not full, because its latency would not be comparable.
    fn position_after(&self, page: Page) -> Result<Position, Error> {
        match page.fin.page.last {
            Some(last) if page.message_count == self.page_messages => Ok(Position::After(last)),
            _ => {
                let got = format!("a page of {}", page.message_count);
                Err(Error::Unexpected { expected: "a page with the requested number of messages", got })
            }
        }
    }
}

impl ArchiveIndex {
    /// The starting position for each of the [`POSITION_NAMES`], with at least `read_count` messages after it.
    fn start_positions(&self, read_count: u64) -> [Position; 3] {
        let end = self.message_count.saturating_sub(read_count);
        [0, end / 2, end].map(|offset| self.page_containing(offset))
    }

    /// The position of the last page that has at most `offset` messages before it.
    fn page_containing(&self, offset: u64) -> Position {
        match self.page_starts.iter().rfind(|(messages_before, _)| *messages_before <= offset) {
            Some((_, position)) => position.clone(),
            None => Position::First,
        }
    }
}

/// Reads a whole archive to count its messages, because not all servers report the count.
async fn scan_archive(stream: &mut Stream, progress: &Progress) -> Result<ArchiveIndex, Error> {
    progress.begin_stage("reading whole archives", 0);
    let mut contents = ArchiveIndex { message_count: 0, page_starts: Vec::new() };
    let mut position = Position::First;
    loop {
        let page = fetch_page(stream, SCAN_PAGE_SIZE, position.clone()).await?;
        progress.add_completed(page.message_count.into());
        contents.page_starts.push((contents.message_count, position));
        contents.message_count += u64::from(page.message_count);
        match page.fin.page.last {
            Some(last) if !page.fin.complete => position = Position::After(last),
            _ => return Ok(contents),
        }
    }
}

/// A page that was read.
struct Page {
    message_count: u32,
    fin: Fin,
}

/// Parses the IQ result that ends a page. Returns `None` for any other answer.
fn parse_fin(answer: &Envelope) -> Option<Fin> {
    if answer.kind != StanzaType::Iq(IqType::Result) {
        return None;
    }
    let payload = answer.payload_element().ok().flatten()?;
    Fin::parse(&payload).ok()
}

/// Requests a page of the account's own archive (XEP-0313 §4) and waits until it is complete.
async fn fetch_page(stream: &mut Stream, messages_max: u32, position: Position) -> Result<Page, Error> {
    const QUERY_ID: &str = "page";
    let query = Query { page: Some(rsm::Request { max: Some(messages_max), position }), ..Query::default() };
    stream.send(&Envelope::iq(IqType::Set, QUERY_ID, Some(&query.to_element()))).await?;
    let mut message_count = 0;
    loop {
        let item = timeout(PAGE_TIMEOUT, stream.next()).await.map_err(|_| Error::TimedOut("a page"))??;
        match &item {
            Item::Stanza(Envelope { kind: StanzaType::Message(_), .. }) => message_count += 1,
            Item::Stanza(stanza) if stanza.id.as_deref() == Some(QUERY_ID) => {
                let fin = parse_fin(stanza).ok_or_else(|| Error::unexpected("the end of a page", &item))?;
                return Ok(Page { message_count, fin });
            }
            Item::Close => return Err(vesta_client::Error::Closed.into()),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_are_read_at_the_start_in_the_middle_and_at_the_end() {
        let start_positions = |message_count: u64, read| {
            let position = |before: u64| match before {
                0 => Position::First,
                _ => Position::After(before.to_string()),
            };
            let page_starts = (0..=message_count).step_by(250).map(|before| (before, position(before))).collect();
            ArchiveIndex { message_count, page_starts }.start_positions(read)
        };
        let after = |id: &str| Position::After(id.into());
        assert_eq!(start_positions(100_000, 500), [Position::First, after("49750"), after("99500")]);
        assert_eq!(start_positions(1_600, 500), [Position::First, after("500"), after("1000")]);
        assert_eq!(start_positions(500, 500), [Position::First, Position::First, Position::First]);
    }
}
