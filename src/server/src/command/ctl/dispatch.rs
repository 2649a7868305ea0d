//! Defines the subcommands of `vesta ctl`, and dispatches them.

use std::time::Duration;

use clap::{Args, Subcommand};

use super::account::{SessionAction, UserAction, run_session_action, run_user_action, trace_account};
use super::ban::BanArguments;
use super::options::Options;
use super::smoke_test::SmokeTest;
use super::{cluster, group, invite, pubsub, recover, report, room, status};
use crate::command::common::{Failure, build_runtime};

/// `vesta ctl`.
#[derive(Debug, Args)]
#[command(
    after_help = "If the server has only one domain, you can omit it: `user list`, `user add juliet`, `room show garden`. \
                  Verbs have their usual synonyms, such as `create` for `add` and `delete` for `remove`.\n\n\
                  Exit codes: 0 success, 1 the server refused or did not answer, 2 wrong command line, 64 invalid value, \
                  78 invalid configuration."
)]
pub struct Ctl {
    #[command(flatten)]
    options: Options,
    #[command(subcommand)]
    subject: CtlCommand,
}

#[derive(Debug, Subcommand)]
enum CtlCommand {
    /// Show the server's health, domains, sessions and problems. Fails if it is degraded or a problem is critical.
    Status,
    /// Manage accounts.
    #[command(subcommand)]
    User(UserAction),
    /// List and close client sessions.
    #[command(subcommand)]
    Session(SessionAction),
    /// Manage rooms.
    #[command(subcommand)]
    Room(room::Action),
    /// Manage groups, whose members are in each other's rosters.
    #[command(subcommand)]
    Group(group::Action),
    /// Manage the nodes of a publish-subscribe service.
    #[command(subcommand)]
    Pubsub(pubsub::Action),
    /// Manage invitations to register.
    #[command(subcommand)]
    Invite(invite::Action),
    /// Read users' reports of spam and abuse.
    #[command(subcommand)]
    Report(report::Action),
    /// Inspect and resize the cluster.
    #[command(subcommand)]
    Cluster(cluster::Action),
    /// Export a trace of every login and message of an account or room, for a limited time.
    Trace {
        /// user@domain, or a room's address.
        account: String,
        /// How long to trace, at most one day. 0s stops the tracing.
        #[arg(long = "for", value_name = "DURATION", default_value = "10m", value_parser = humantime::parse_duration)]
        duration: Duration,
    },
    /// Manage banned addresses.
    Ban(BanArguments),
    /// Check the service as a client: log in with two temporary accounts, chat, and resume a session.
    SmokeTest(SmokeTest),
}

impl Ctl {
    /// Runs the selected subcommand.
    pub fn run(self) -> Result<(), Failure> {
        let Self { options, subject } = &self;
        build_runtime(1)?.block_on(async {
            match subject {
                CtlCommand::Status => status::run(&options.connect().await?, options.json).await,
                CtlCommand::User(action) => run_user_action(options, action).await,
                CtlCommand::Session(action) => run_session_action(&options.connect().await?, action).await,
                CtlCommand::Room(action) => room::run(&options.connect().await?, action).await,
                CtlCommand::Group(action) => group::run(&options.connect().await?, action).await,
                CtlCommand::Pubsub(action) => pubsub::run(&options.connect().await?, action).await,
                CtlCommand::Invite(action) => invite::run(&options.connect().await?, action).await,
                CtlCommand::Report(action) => report::run(&options.connect().await?, action).await,
                CtlCommand::Cluster(cluster::Action::Recover { config }) => {
                    recover::run(config.as_deref(), &options.data, options.yes).await
                }
                CtlCommand::Cluster(action) => cluster::run(&options.connect().await?, action).await,
                CtlCommand::SmokeTest(test) => Box::pin(test.run(&options.connect().await?)).await,
                CtlCommand::Trace { account, duration } => trace_account(options, account, *duration).await,
                CtlCommand::Ban(ban) => ban.run(options).await,
            }
        })
    }
}
