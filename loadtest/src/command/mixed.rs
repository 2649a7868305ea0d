//! The `mixed` command: simulates a typical day in a short time. Some users are idle. The others message their
//! contacts, change their presence, and log out and in again, at seeded random times. Latency is measured from an
//! action's scheduled time until a contact receives it.

use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::CommonArguments;
use super::login::log_out;
use crate::contacts::{ContactArguments, ContactGroups, ROSTER_GET, User};
use crate::error::Error;
use crate::probe::{Probe, ProbeReader, ProbeWriter};
use crate::process::MonitoredProcesses;
use crate::random::Random;
use crate::recorder::Recorder;
use crate::report::Report;
use crate::tally::Tally;
use crate::workers::{Barrier, RunResults, Scenario, Worker};

/// The size of a sent message, in bytes.
const MESSAGE_BYTES: usize = 300;

/// Arguments of the `mixed` command.
#[derive(Debug, Args)]
pub struct MixedScenario {
    #[command(flatten)]
    common: CommonArguments,
    #[command(flatten)]
    contacts: ContactArguments,
    #[command(flatten)]
    behavior: UserBehavior,
    /// Duration of the measurement, in seconds.
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// Random seed. Runs with the same seed perform the same actions at the same times.
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

/// The rates at which simulated users act.
#[derive(Clone, Copy, Debug, Args)]
struct UserBehavior {
    /// Percentage of users that stay idle.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u8).range(..=100))]
    idle_percent: u8,
    /// Messages per minute from each active user.
    #[arg(long, default_value_t = 2.0, value_name = "N")]
    messages_per_minute: f64,
    /// Presence changes per minute by each active user.
    #[arg(long, default_value_t = 0.5, value_name = "N")]
    presences_per_minute: f64,
    /// Logouts per minute by each active user.
    #[arg(long, default_value_t = 0.1, value_name = "N")]
    logouts_per_minute: f64,
    /// Seconds from a logout to the next login.
    #[arg(long, default_value_t = 10, value_name = "N")]
    away_s: u64,
}

/// A user's next action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    SendMessage,
    ChangePresence,
    LogOutAndIn,
}

impl Scenario for MixedScenario {
    const NAME: &'static str = "mixed";

    fn monitored_processes(&self) -> &MonitoredProcesses {
        &self.common.processes
    }

    async fn run_on_worker(&self, worker: &mut Worker) -> Result<Tally, Error> {
        let (target, accounts) = self.common.load()?;
        let groups = Arc::new(ContactGroups::new(target, accounts, self.common.mechanism, &self.contacts)?);
        let users = groups.prepare_users(groups.users_in_share(worker.share), "mixed", &worker.progress).await?;
        let recorder = Arc::new(Recorder::default());
        let mut tally = Tally::default();
        tally.add("users", users.len() as u64);
        worker.progress.begin_stage("simulating users", 0);
        worker.wait_at_barrier(Barrier::Begin).await?;
        recorder.start_measurement();
        let mut tasks = JoinSet::new();
        let end = Instant::now() + Duration::from_secs(self.seconds);
        for user in users {
            let random = Random::new(self.seed, user.index as u64);
            tasks.spawn(SimulatedUser::new(user, groups.clone(), self.behavior, random, recorder.clone()).run(end));
        }
        while let Some(ended) = tasks.join_next().await {
            tally.merge(ended.map_err(Error::from_join_error)??);
        }
        worker.wait_at_barrier(Barrier::End).await?;
        tally.merge(recorder.take_tally());
        Ok(tally)
    }

    fn report(&self, run: &RunResults) -> Result<Report, Error> {
        let cost = run.cost();
        let report = Report::new(Self::NAME)
            .with("security", self.common.target.security_name())
            .with("users", run.tally.count("users"))
            .with("contacts", self.contacts.contacts)
            .with_cost("deliveries", run.tally.event_count(), &cost)
            .with_number("server_cpu_percent", cost.server_usage.cpu_seconds() / cost.elapsed.as_secs_f64() * 100.0)
            .with_latencies(&run.tally.latencies)
            .with_timeline(&run.tally);
        Ok(report.with_counts(
            &["messages_sent", "messages_received", "presences_sent", "presences_received", "logins"],
            &run.tally,
        ))
    }
}

impl UserBehavior {
    /// Returns the delay until a user's next action, and that action. Returns `None` if all rates are zero.
    fn next_action(&self, random: &mut Random) -> Option<(Duration, Action)> {
        let UserBehavior { messages_per_minute, presences_per_minute, logouts_per_minute, .. } = *self;
        let per_minute = messages_per_minute + presences_per_minute + logouts_per_minute;
        if per_minute <= 0.0 {
            return None;
        }
        let wait = Duration::from_secs_f64(60.0 / per_minute * random.next_exponential());
        // Each action is chosen with a probability that is proportional to its rate.
        let chosen = random.next_fraction() * per_minute;
        let action = if chosen < messages_per_minute {
            Action::SendMessage
        } else if chosen < messages_per_minute + presences_per_minute {
            Action::ChangePresence
        } else {
            Action::LogOutAndIn
        };
        Some((wait, action))
    }
}

/// The state of one simulated user.
struct SimulatedUser {
    user: User,
    groups: Arc<ContactGroups>,
    behavior: UserBehavior,
    random: Random,
    recorder: Arc<Recorder>,
    /// The time of the last login. The latency of stanzas sent before that time is not measured, because they were
    /// delayed while the user was offline.
    logged_in_at_us: u64,
    message_reader: ProbeReader,
    presence_reader: ProbeReader,
    tally: Tally,
}

impl SimulatedUser {
    fn new(
        user: User,
        groups: Arc<ContactGroups>,
        behavior: UserBehavior,
        mut random: Random,
        recorder: Arc<Recorder>,
    ) -> Self {
        let is_idle = random.next_fraction() * 100.0 < f64::from(behavior.idle_percent);
        let idle_behavior =
            UserBehavior { messages_per_minute: 0.0, presences_per_minute: 0.0, logouts_per_minute: 0.0, ..behavior };
        Self {
            user,
            groups,
            behavior: if is_idle { idle_behavior } else { behavior },
            random,
            logged_in_at_us: recorder.now_us(),
            recorder,
            message_reader: ProbeReader::for_messages(),
            presence_reader: ProbeReader::for_presence(),
            tally: Tally::default(),
        }
    }

    /// Performs random actions, and receives between them, until `end`.
    async fn run(mut self, end: Instant) -> Result<Tally, Error> {
        let mut due = Instant::now();
        while let Some((wait, action)) = self.behavior.next_action(&mut self.random) {
            // Schedule from the previous action's planned time, so that a slow server does not reduce the load.
            due += wait;
            self.receive_until(due.min(end)).await?;
            if due >= end {
                return Ok(self.tally);
            }
            match action {
                Action::SendMessage => self.send_message(due).await?,
                Action::ChangePresence => self.change_presence(due).await?,
                Action::LogOutAndIn => {
                    due += Duration::from_secs(self.behavior.away_s);
                    self = self.log_out_and_in(due.min(end)).await?;
                }
            }
        }
        self.receive_until(end).await?;
        Ok(self.tally)
    }

    /// Processes incoming data until `until`.
    async fn receive_until(&mut self, until: Instant) -> Result<(), Error> {
        loop {
            let bytes = tokio::select! {
                bytes = self.user.stream.read_raw() => bytes?,
                () = sleep_until(until) => return Ok(()),
            };
            if bytes.is_empty() {
                return Err(vesta_client::Error::Closed.into());
            }
            self.handle_input(&bytes);
        }
    }

    /// Counts the contacts' messages and presence updates in `bytes`, and records their latencies.
    fn handle_input(&mut self, bytes: &[u8]) {
        let Self { message_reader, presence_reader, recorder, tally, logged_in_at_us, .. } = self;
        let now_us = recorder.now_us();
        let own_number = self.user.index as u64;
        let mut count = |name, probe: Probe| {
            let is_from_contact = probe.sequence_number != own_number;
            let was_sent_while_online = probe.sent_us >= *logged_in_at_us;
            if is_from_contact && was_sent_while_online {
                tally.add(name, 1);
                recorder.record(now_us, [probe.sent_us]);
            }
        };
        message_reader.scan(bytes, |probe| count("messages_received", probe));
        presence_reader.scan(bytes, |probe| count("presences_received", probe));
    }

    async fn send_message(&mut self, due: Instant) -> Result<(), Error> {
        let group = self.groups.group_of(self.user.index);
        let others: Vec<usize> = group.filter(|other| *other != self.user.index).collect();
        let contact = self.groups.jid(others[self.random.next_below(others.len())])?;
        self.tally.add("messages_sent", 1);
        self.send(&ProbeWriter::for_chat_messages(contact.as_str(), MESSAGE_BYTES), due).await
    }

    async fn change_presence(&mut self, due: Instant) -> Result<(), Error> {
        self.tally.add("presences_sent", 1);
        self.send(&ProbeWriter::for_presence(), due).await
    }

    /// Sends a latency probe: a stanza that carries the time at which it was `due`, and its sender's index, which lets
    /// users ignore their own probes.
    async fn send(&mut self, writer: &ProbeWriter, due: Instant) -> Result<(), Error> {
        let mut out = Vec::new();
        let sent_us = self.recorder.now_us().saturating_sub(due.elapsed().as_micros() as u64);
        writer.write(&mut out, Probe { sequence_number: self.user.index as u64, sent_us });
        Ok(self.user.stream.send_raw(&out).await?)
    }

    async fn log_out_and_in(mut self, at: Instant) -> Result<Self, Error> {
        log_out(self.user.stream).await?;
        sleep_until(at).await;
        self.user = self.groups.log_in(self.user.index, "mixed").await?;
        self.user.stream.send_raw([ROSTER_GET, "<presence/>"].concat().as_bytes()).await?;
        self.logged_in_at_us = self.recorder.now_us();
        self.tally.add("logins", 1);
        self.message_reader = ProbeReader::for_messages();
        self.presence_reader = ProbeReader::for_presence();
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_actions_follow_the_configured_rates() {
        let behavior = UserBehavior {
            idle_percent: 0,
            messages_per_minute: 6.0,
            presences_per_minute: 3.0,
            logouts_per_minute: 1.0,
            away_s: 0,
        };
        let mut random = Random::new(1, 1);
        let actions: Vec<_> = (0..10_000).filter_map(|_| behavior.next_action(&mut random)).collect();
        let minutes = actions.iter().map(|(wait, _)| wait.as_secs_f64()).sum::<f64>() / 60.0;
        assert!((950.0..1050.0).contains(&minutes), "{minutes} minutes");
        let count = |expected| actions.iter().filter(|(_, action)| *action == expected).count();
        assert!((5_800..6_200).contains(&count(Action::SendMessage)));
        assert!((2_800..3_200).contains(&count(Action::ChangePresence)));
        assert!((800..1_200).contains(&count(Action::LogOutAndIn)));
    }

    #[test]
    fn user_with_zero_rates_takes_no_action() {
        let behavior = UserBehavior {
            idle_percent: 0,
            messages_per_minute: 0.0,
            presences_per_minute: 0.0,
            logouts_per_minute: 0.0,
            away_s: 0,
        };
        assert_eq!(behavior.next_action(&mut Random::new(1, 1)), None);
    }
}
