//! The `presence` command: users change their presence in rounds, and the updates that reach their contacts are
//! counted.
//!
//! A user starts the next round after receiving the previous round's presence from all contacts, so each user has one
//! change in flight.

use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::CommonArguments;
use crate::contacts::{ContactArguments, ContactGroups, User};
use crate::error::Error;
use crate::order::SequenceTracker;
use crate::probe::{Probe, ProbeReader, ProbeWriter};
use crate::process::MonitoredProcesses;
use crate::progress::Progress;
use crate::recorder::Recorder;
use crate::report::Report;
use crate::tally::Tally;
use crate::workers::{Barrier, RunResults, Scenario, Worker};

/// Presence in flight counts as lost after this long without incoming data.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of low bits of a presence update's sequence number that hold the round. The higher bits identify the
/// sender.
const ROUND_BITS: u32 = 24;

/// Arguments of the `presence` command.
#[derive(Debug, Args)]
pub struct PresenceScenario {
    #[command(flatten)]
    common: CommonArguments,
    #[command(flatten)]
    contacts: ContactArguments,
    /// Presence changes per user during the measurement.
    #[arg(long, default_value_t = 20)]
    rounds: u32,
    /// Warm-up presence changes per user before the measurement.
    #[arg(long, default_value_t = 3)]
    warm_up: u32,
}

impl Scenario for PresenceScenario {
    const NAME: &'static str = "presence";

    fn monitored_processes(&self) -> &MonitoredProcesses {
        &self.common.processes
    }

    async fn run_on_worker(&self, worker: &mut Worker) -> Result<Tally, Error> {
        let (target, accounts) = self.common.load()?;
        let groups = ContactGroups::new(target, accounts, self.common.mechanism, &self.contacts)?;
        let users = groups.prepare_users(groups.users_in_share(worker.share), "presence", &worker.progress).await?;
        worker.wait_at_barrier(Barrier::Connected).await?;

        let recorder = Arc::new(Recorder::default());
        let member =
            |user: User| Member::new(groups.position_in_group(user.index), groups.contacts_per_user(), user, &recorder);
        let members: Vec<_> = users.into_iter().map(member).collect();
        let members = run_rounds(members, self.warm_up, "warming up", &worker.progress).await?;
        worker.wait_at_barrier(Barrier::Begin).await?;
        recorder.start_measurement();
        let members = run_rounds(members, self.rounds, "changing presence", &worker.progress).await?;
        worker.wait_at_barrier(Barrier::End).await?;
        recorder.end_measurement();
        let mut tally = recorder.take_tally();
        tally.add("users", members.len() as u64);
        for member in &members {
            member.add_to_tally(&mut tally);
        }
        Ok(tally)
    }

    fn report(&self, run: &RunResults) -> Result<Report, Error> {
        let report = Report::new(Self::NAME)
            .with("security", self.common.target.security_name())
            .with("users", run.tally.count("users"))
            .with("contacts", self.contacts.contacts)
            .with_cost("deliveries", run.tally.event_count(), &run.cost())
            .with_latencies(&run.tally.latencies)
            .with_timeline(&run.tally);
        Ok(report.with_counts(&["lost", "doubled", "overtaken"], &run.tally))
    }
}

/// Runs `count` more rounds of presence changes.
async fn run_rounds(
    members: Vec<Member>,
    count: u32,
    stage: &str,
    progress: &Arc<Progress>,
) -> Result<Vec<Member>, Error> {
    progress.begin_stage(stage, members.iter().map(|member| member.contact_count * u64::from(count)).sum());
    let mut tasks = JoinSet::new();
    for member in members {
        tasks.spawn(member.run(count, progress.clone()));
    }
    let mut members = Vec::with_capacity(tasks.len());
    while let Some(ended) = tasks.join_next().await {
        members.push(ended.map_err(Error::from_join_error)??);
    }
    Ok(members)
}

/// A user that changes presence and counts the presence updates from its contacts.
struct Member {
    user: User,
    /// The user's position in the contact group.
    position_in_group: u64,
    contact_count: u64,
    /// The number of this user's own presence changes.
    sent_count: u64,
    /// The number of presences received or no longer expected.
    received_count: u64,
    /// Tracks the presence order of each sender, by position in the contact group.
    sequence_trackers: Vec<SequenceTracker>,
    writer: ProbeWriter,
    reader: ProbeReader,
    recorder: Arc<Recorder>,
}

impl Member {
    fn new(position: usize, contacts: usize, user: User, recorder: &Arc<Recorder>) -> Self {
        Self {
            user,
            position_in_group: position as u64,
            contact_count: contacts as u64,
            sent_count: 0,
            received_count: 0,
            sequence_trackers: vec![SequenceTracker::default(); contacts + 1],
            writer: ProbeWriter::for_presence(),
            reader: ProbeReader::for_presence(),
            recorder: recorder.clone(),
        }
    }

    /// Changes presence once per round, and then waits for each contact's change or for a read timeout.
    async fn run(mut self, rounds: u32, progress: Arc<Progress>) -> Result<Self, Error> {
        for _ in 0..rounds {
            let sequence_number = (self.position_in_group << ROUND_BITS) | self.sent_count;
            let mut out = Vec::new();
            self.writer.write(&mut out, Probe { sequence_number, sent_us: self.recorder.now_us() });
            self.user.stream.send_raw(&out).await?;
            self.sent_count += 1;
            while self.received_count < self.contact_count * self.sent_count {
                let Ok(bytes) = timeout(READ_TIMEOUT, self.user.stream.read_raw()).await else {
                    self.received_count = self.contact_count * self.sent_count;
                    break;
                };
                let new_count = self.handle_input(&bytes?)?;
                progress.add_completed(new_count);
            }
        }
        Ok(self)
    }

    /// Counts the presences in the received bytes and returns their number. Echoes of the user's own presence are
    /// ignored.
    fn handle_input(&mut self, bytes: &[u8]) -> Result<u64, Error> {
        if bytes.is_empty() {
            return Err(vesta_client::Error::Closed.into());
        }
        let mut sent_us = Vec::new();
        let position = self.position_in_group;
        let sequence_trackers = &mut self.sequence_trackers;
        self.reader.scan(bytes, |probe| {
            let sender = probe.sequence_number >> ROUND_BITS;
            let round = probe.sequence_number & ((1 << ROUND_BITS) - 1);
            if sender != position
                && let Some(tracker) = sequence_trackers.get_mut(sender as usize)
                && tracker.record(round)
            {
                sent_us.push(probe.sent_us);
            }
        });
        let count = sent_us.len() as u64;
        self.received_count += count;
        self.recorder.record(self.recorder.now_us(), sent_us);
        Ok(count)
    }

    fn add_to_tally(&self, tally: &mut Tally) {
        for (sender, order) in self.sequence_trackers.iter().enumerate() {
            if sender as u64 == self.position_in_group {
                continue;
            }
            tally.add("lost", order.lost_count(self.sent_count));
            tally.add("doubled", order.duplicate_count);
            tally.add("overtaken", order.reordered_count);
        }
    }
}
