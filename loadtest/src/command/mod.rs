//! The load generator's command line, with one file per scenario.

mod accounts;
mod archive;
mod audience;
mod chat;
mod day;
mod export_phones;
mod federation;
mod hall;
mod idle;
mod login;
mod mixed;
mod morning;
mod offline;
mod populate;
mod presence;
mod pubsub;
mod relay;
mod resume;
mod rooms;
mod storm;
mod subscriptions;

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};
use vesta_xmpp::sasl::Mechanism;

use crate::account::{self, Account};
use crate::compare;
use crate::error::Error;
use crate::page;
use crate::process::MonitoredProcesses;
use crate::report::Report;
use crate::run_metadata::RunMetadata;
use crate::target::{Target, TargetArguments};
use crate::workers::{Scenario, WorkerArguments};

/// Generates load on an XMPP server and reports its resource use. Writes one line of JSON to standard output, and a
/// readable summary to standard error.
#[derive(Debug, Parser)]
#[command(version, about, max_term_width = 100)]
pub struct Command {
    #[command(subcommand)]
    task: Task,
}

#[derive(Debug, Subcommand)]
enum Task {
    /// Creates accounts by in-band registration (XEP-0077), and writes the file that the other scenarios read.
    Accounts(ScenarioCommand<accounts::AccountsScenario>),
    /// Gives accounts the contacts, personal nodes and rooms that `morning` and `day` need.
    Populate(ScenarioCommand<populate::PopulateScenario>),
    /// Writes accounts with contacts and personal nodes as a file that a server can import (XEP-0227).
    ExportPhones(export_phones::ExportPhonesCommand),
    /// Logs everybody in as a phone does: roster, archive, presence, last items and rooms.
    Morning(ScenarioCommand<morning::PhoneLoginScenario>),
    /// Has phones converse: a chat state, a message, a receipt and a read marker per turn.
    Day(ScenarioCommand<day::PhoneConversationsScenario>),
    /// Has phones join one large room, and sends messages to it.
    Hall(ScenarioCommand<hall::LargeRoomScenario>),
    /// Holds idle sessions, and measures their memory and CPU use.
    Idle(ScenarioCommand<idle::IdleScenario>),
    /// Sends messages between pairs: as fast as they arrive (closed loop), or at a fixed rate (open loop).
    Chat(ScenarioCommand<chat::ChatScenario>),
    /// Sends messages between pairs whose receivers are on another server.
    Federation(ScenarioCommand<federation::FederationScenario>),
    /// Repeatedly logs in and out.
    Login(ScenarioCommand<login::LoginScenario>),
    /// Changes presence, and counts the updates that reach contacts.
    Presence(ScenarioCommand<presence::PresenceScenario>),
    /// Sends messages to rooms, and counts those that reach the occupants (XEP-0045).
    Rooms(ScenarioCommand<rooms::RoomsScenario>),
    /// Sends messages to rooms with subscribers (MUC/Sub), most of whom are offline.
    Subscriptions(ScenarioCommand<subscriptions::SubscriptionsScenario>),
    /// Publishes to nodes with many subscribers, and counts the notifications (XEP-0060).
    Pubsub(ScenarioCommand<pubsub::PubsubScenario>),
    /// Logs all users in at once, and waits until each has presence from all contacts.
    Storm(ScenarioCommand<storm::LoginStormScenario>),
    /// Drops the connections of all sessions, and then resumes their streams (XEP-0198).
    Resume(ScenarioCommand<resume::ResumeScenario>),
    /// Sends messages to offline accounts, which then log in and receive them (XEP-0160).
    Offline(ScenarioCommand<offline::OfflineScenario>),
    /// Reads pages at the start, middle and end of archives (XEP-0313).
    Archive(ScenarioCommand<archive::ArchiveScenario>),
    /// Simulates a typical day: idle users, messages, presence changes and logins.
    Mixed(ScenarioCommand<mixed::MixedScenario>),
    /// Runs a bare relay, the baseline for `chat --relay`.
    Relay(relay::RelayCommand),
    /// Renders the results of runs as a page or as Markdown tables.
    Page(page::PageCommand),
    /// Compares two files of results side by side.
    Compare(compare::CompareCommand),
}

/// A scenario's own arguments, plus the worker and label arguments that every scenario takes.
#[derive(Debug, Args)]
struct ScenarioCommand<S: Args> {
    #[command(flatten)]
    scenario: S,
    #[command(flatten)]
    worker_arguments: WorkerArguments,
    /// Name of the system under test, as shown in the results.
    #[arg(long)]
    label: Option<String>,
}

impl<S: Args + Scenario> ScenarioCommand<S> {
    fn run(self) -> Result<Option<Report>, Error> {
        let metadata = RunMetadata::starting_now(self.label);
        let report = self.worker_arguments.run(&self.scenario)?;
        Ok(report.map(|report| metadata.add_to_report(report)))
    }
}

/// Arguments shared by all scenarios except `accounts`.
#[derive(Debug, Args)]
struct CommonArguments {
    #[command(flatten)]
    target: TargetArguments,
    #[command(flatten)]
    processes: MonitoredProcesses,
    /// The accounts file, written by the `accounts` command.
    #[arg(long, value_name = "FILE")]
    accounts: Option<PathBuf>,
    /// SASL mechanism: the one whose keys are in the accounts file, or PLAIN.
    #[arg(long, default_value = "SCRAM-SHA-1", value_parser = parse_mechanism)]
    mechanism: Mechanism,
}

impl CommonArguments {
    fn load(&self) -> Result<(Target, Vec<Account>), Error> {
        let path = self.accounts.as_ref().ok_or_else(|| Error::Usage("--accounts is missing".into()))?;
        let accounts = account::read_accounts(path)?;
        if accounts.is_empty() {
            return Err(Error::Usage(format!("{} holds no account", path.display())));
        }
        Ok((Target::new(self.target.clone())?, accounts))
    }
}

impl Command {
    /// Runs the command. Returns `None` if it produces no report.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn run(self) -> Result<Option<Report>, Error> {
        match self.task {
            Task::Accounts(it) => it.run(),
            Task::Populate(it) => it.run(),
            Task::ExportPhones(it) => it.run().map(|()| None),
            Task::Morning(it) => it.run(),
            Task::Day(it) => it.run(),
            Task::Hall(it) => it.run(),
            Task::Idle(it) => it.run(),
            Task::Chat(it) => it.run(),
            Task::Federation(it) => it.run(),
            Task::Login(it) => it.run(),
            Task::Presence(it) => it.run(),
            Task::Rooms(it) => it.run(),
            Task::Subscriptions(it) => it.run(),
            Task::Pubsub(it) => it.run(),
            Task::Storm(it) => it.run(),
            Task::Resume(it) => it.run(),
            Task::Offline(it) => it.run(),
            Task::Archive(it) => it.run(),
            Task::Mixed(it) => it.run(),
            Task::Relay(it) => it.run().map(|()| None),
            Task::Page(it) => it.run().map(|()| None),
            Task::Compare(it) => it.run().map(|()| None),
        }
    }
}

/// Parses a mechanism without channel binding. The load generator omits channel binding to keep its own cost low.
fn parse_mechanism(name: &str) -> Result<Mechanism, String> {
    let known = Mechanism::from_name(name).filter(|mechanism| !mechanism.is_plus());
    known.ok_or_else(|| "one of SCRAM-SHA-1, SCRAM-SHA-256, SCRAM-SHA-512, PLAIN".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    use tokio::net::TcpListener;

    use crate::relay;

    /// Runs a scenario against a bare relay and returns its report.
    fn run_against_relay(arguments: &[&str]) -> serde_json::Value {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .expect("the runtime starts");
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).expect("a port");
        let address = listener.local_addr().expect("the listener is bound").to_string();
        runtime.spawn(relay::serve(listener));
        let command = ["vesta-loadtest", "chat", "--relay", &address, "--pairs", "4", "--label", "relay"];
        let command = Command::try_parse_from(command.iter().chain(arguments)).expect("well-formed");
        let report = command.run().expect("the relay works").expect("a scenario reports");
        serde_json::from_str(&report.to_json()).expect("JSON")
    }

    fn assert_clean_report(report: &serde_json::Value) {
        for name in ["lost", "doubled", "overtaken", "refused", "unsent"] {
            assert_eq!(report[name], 0, "{name}");
        }
        let sum = |pairs: &serde_json::Value| {
            let pairs = pairs.as_array().into_iter().flatten();
            pairs.filter_map(|pair| pair[1].as_u64()).sum::<u64>()
        };
        assert_eq!(report["messages"].as_u64(), Some(sum(&report["timeline"])));
        assert!(sum(&report["latency_histogram"]) > 0);
        assert_eq!(report["label"], "relay");
    }

    #[test]
    fn a_closed_loop_measures_as_many_messages_as_asked_for() {
        let report = run_against_relay(&["--messages", "2000", "--warm-up", "100"]);
        assert_clean_report(&report);
        assert!(report["messages"].as_u64() >= Some(2000), "{report}");
        assert_eq!(report["window"], 10);
    }

    #[test]
    fn open_loop_sends_every_scheduled_message() {
        let report = run_against_relay(&["--rate", "2000", "--seconds", "1"]);
        assert_clean_report(&report);
        assert_eq!(report["rate"], 2000);
    }

    #[test]
    fn the_command_line_is_consistent() {
        use clap::CommandFactory as _;
        Command::command().debug_assert();
    }
}
