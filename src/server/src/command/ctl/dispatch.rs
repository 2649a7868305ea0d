//! Defines the subcommands of `vesta ctl`, and dispatches them.

use std::time::Duration;

use clap::{ArgMatches, Args, Command, FromArgMatches, Subcommand};

use super::account::{SessionAction, UserAction, run_session_action, run_user_action, trace_account};
use super::ban::BanArguments;
use super::options::Options;
use super::smoke_test::SmokeTest;
use super::{
    cluster, confirmation, group, invite, pubsub, recover, registry, report, room, short_names, status, verbs,
};
use crate::command::common::{Failure, build_runtime};

const AFTER_HELP: &str = "If the server has only one domain, you can omit it: `user list`, `user add juliet`, `room show garden`. \
    Verbs have their usual synonyms, such as `create` for `add` and `delete` for `remove`.\n\n\
    Exit codes: 0 success, 1 the server refused or did not answer, 2 wrong command line, 64 invalid value, \
    78 invalid configuration.";

// The hand-written subcommands. `registry` generates the others.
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

/// Adds the options and all subcommands to `ctl`.
pub(crate) fn define(ctl: Command) -> Command {
    let ctl = CtlCommand::augment_subcommands(Options::augment_args(ctl));
    let ctl = ctl.subcommand_required(true).arg_required_else_help(true).after_help(AFTER_HELP);
    short_names::add_help(verbs::arrange(registry::add_commands(ctl)))
}

/// Runs the selected subcommand.
pub(crate) fn run(matches: &ArgMatches) -> Result<(), Failure> {
    use CtlCommand::*;
    let options = &Options::from_arg_matches(matches).unwrap_or_else(|error| error.exit());
    let invocation = registry::parse_invocation(matches, options.json)?;
    confirmation::confirm(matches)?;
    build_runtime(1)?.block_on(async {
        // A generated subcommand has only an invocation. A hand-written one has an invocation if it prints the
        // registry's result.
        match (&CtlCommand::from_arg_matches(matches), invocation) {
            (Ok(Cluster(cluster::Action::Recover { config })), _) => {
                recover::run(config.as_deref(), &options.data, options.yes).await
            }
            (Ok(Cluster(action)), invocation) => cluster::run(&options.connect().await?, action, invocation).await,
            (Ok(Group(action)), invocation) => group::run(&options.connect().await?, action, invocation).await,
            (_, Some(invocation)) => invocation.run(&options.connect().await?).await,
            (Ok(Status), None) => status::run(&options.connect().await?, options.json).await,
            (Ok(User(action)), None) => run_user_action(options, action).await,
            (Ok(Session(action)), None) => run_session_action(&options.connect().await?, action).await,
            (Ok(Room(action)), None) => room::run(&options.connect().await?, action).await,
            (Ok(Pubsub(action)), None) => pubsub::run(&options.connect().await?, action).await,
            (Ok(Invite(action)), None) => invite::run(&options.connect().await?, action).await,
            (Ok(Report(action)), None) => report::run(&options.connect().await?, action).await,
            (Ok(SmokeTest(test)), None) => Box::pin(test.run(&options.connect().await?)).await,
            (Ok(Trace { account, duration }), None) => trace_account(options, account, *duration).await,
            (Ok(Ban(ban)), None) => ban.run(options).await,
            (Err(error), None) => error.exit(),
        }
    })
}
