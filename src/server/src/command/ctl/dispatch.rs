//! `vesta ctl …`: administers a running server, over its Unix socket or over mutual TLS.

use std::io::{BufRead, IsTerminal};
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use vesta_wire::administration::{AccountAction, AccountCommand, Administration, AdministrationAddress};
use vesta_wire::grpc::AdministrationClient;
use vesta_wire::tls::{NodeTls, NodeTlsFiles, Security};
use vesta_xmpp::{BareJid, Jid, Secret};

use super::ban::BanArguments;
use super::smoke_test::SmokeTest;
use super::{cluster, group, invite, pubsub, recover, report, room, status};
use crate::command::common::{DEFAULT_DATA_DIRECTORY, Failure, build_runtime, output, parse_account};

const CONNECTION_HEADING: &str = "Connection options";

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

// The options that all commands have.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Print the result as JSON, as the REST API returns it.
    #[arg(long, global = true, help_heading = "General options")]
    pub(crate) json: bool,
    /// Do not ask before a destructive command.
    #[arg(long, short, global = true, help_heading = "General options")]
    yes: bool,
    /// Data directory of a server on this machine, which holds its socket.
    #[arg(long, default_value = DEFAULT_DATA_DIRECTORY, value_name = "DIR", global = true, help_heading = CONNECTION_HEADING)]
    data: PathBuf,
    /// Address of a remote router (its `cluster.listen`). Needs --ca, --certificate and --key.
    #[arg(long, value_name = "HOST:PORT", global = true, help_heading = CONNECTION_HEADING)]
    address: Option<String>,
    /// PEM file with the cluster's CA certificate.
    #[arg(long, visible_alias = "authority", value_name = "FILE", global = true, help_heading = CONNECTION_HEADING)]
    ca: Option<PathBuf>,
    /// PEM file with an administrator certificate.
    #[arg(long, value_name = "FILE", global = true, help_heading = CONNECTION_HEADING)]
    certificate: Option<PathBuf>,
    /// PEM file with the certificate's private key.
    #[arg(long, value_name = "FILE", global = true, help_heading = CONNECTION_HEADING)]
    key: Option<PathBuf>,
    /// Connect to --address without TLS, for a cluster with `cluster.insecure_plain_text`.
    #[arg(long, global = true, help_heading = CONNECTION_HEADING)]
    insecure_plain_text: bool,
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

#[derive(Debug, Subcommand)]
enum UserAction {
    /// Create an account. Prompts for the password, or reads it from standard input.
    Add {
        /// The account, as user@domain.
        account: String,
    },
    /// Set a new password and close the account's sessions.
    Passwd {
        /// The account, as user@domain.
        account: String,
    },
    /// Delete an account with all its data, and close its sessions.
    Remove {
        /// The account, as user@domain.
        account: String,
    },
    /// List the accounts of a domain.
    List {
        /// The domain whose accounts are listed.
        domain: String,
    },
}

#[derive(Debug, Subcommand)]
enum SessionAction {
    /// List sessions.
    List {
        /// List only this domain's sessions.
        domain: Option<String>,
    },
    /// Close one session, or all sessions of an account.
    Close {
        /// user@domain/resource, or user@domain.
        #[arg(value_name = "ADDRESS")]
        jid: String,
    },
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

impl Options {
    pub(crate) async fn connect(&self) -> Result<AdministrationClient, Failure> {
        let (address, security) = match (&self.address, &self.ca, &self.certificate, &self.key) {
            (Some(address), Some(ca), Some(certificate), Some(key)) => {
                let files = NodeTlsFiles { ca: ca.clone(), certificate: certificate.clone(), key: key.clone() };
                let tls = NodeTls::load(files).map_err(|error| Failure::Usage(error.to_string()))?;
                (AdministrationAddress::Network(address.clone()), Security::MutualTls(tls))
            }
            (Some(address), ..) if self.insecure_plain_text => {
                (AdministrationAddress::Network(address.clone()), Security::PlainText)
            }
            (Some(_), ..) => return Err(Failure::Usage("--address needs --ca, --certificate and --key".into())),
            _ => {
                let socket = self.data.join(crate::compose::ADMIN_SOCKET_FILE);
                let exists = socket.try_exists().map_err(|error| {
                    let directory = self.data.display();
                    Failure::Unreachable(format!(
                        "cannot read {directory}: {error}; run this as the server's user or as root"
                    ))
                })?;
                if !exists {
                    return Err(Failure::Unreachable(format!(
                        "no server runs with the data directory {} (there is no {}): start it, or name its directory with \
                         --data, or a router elsewhere with --address",
                        self.data.display(),
                        socket.display()
                    )));
                }
                (AdministrationAddress::Socket(socket), Security::PlainText)
            }
        };
        let connected = AdministrationClient::connect(&address, &security).await;
        connected.map_err(|error| Failure::Unreachable(error.to_string()))
    }
}

pub(crate) async fn run_account_action(
    server: &AdministrationClient,
    account: BareJid,
    action: AccountAction,
) -> Result<(), Failure> {
    with_wait_notice(server.run_account_command(AccountCommand { account, action })).await?;
    Ok(())
}

/// Awaits an answer, and prints a notice if it is slow. A router may be waiting for a shard's leader or for the database.
pub(crate) async fn with_wait_notice<T>(mut answer: impl Future<Output = T> + Unpin) -> T {
    /// The delay before the notice is printed.
    const NOTICE_DELAY: Duration = Duration::from_secs(1);
    static NOTICE: std::sync::Once = std::sync::Once::new();
    match tokio::time::timeout(NOTICE_DELAY, &mut answer).await {
        Ok(answer) => answer,
        Err(_) => {
            NOTICE.call_once(|| {
                output::print_error_line(
                    "vesta: no response yet; the server may be waiting for another node or its database",
                )
            });
            answer.await
        }
    }
}

async fn run_user_action(options: &Options, action: &UserAction) -> Result<(), Failure> {
    match action {
        UserAction::Add { account } => {
            let (account, server) = (parse_account(account)?, options.connect().await?);
            let password = ask_password()?;
            run_account_action(&server, account.clone(), AccountAction::Create { password }).await?;
            output::print_line(format_args!("{account} was added."));
        }
        UserAction::Passwd { account } => {
            let (account, server) = (parse_account(account)?, options.connect().await?);
            let password = ask_password()?;
            run_account_action(&server, account.clone(), AccountAction::SetPassword { password }).await?;
            output::print_line(format_args!("{account} has a new password; its sessions were ended."));
        }
        UserAction::Remove { account } => {
            let (account, server) = (parse_account(account)?, options.connect().await?);
            run_account_action(&server, account.clone(), AccountAction::Remove).await?;
            output::print_line(format_args!("{account} was removed."));
        }
        UserAction::List { domain } => list_users(&options.connect().await?, domain).await?,
    }
    Ok(())
}

async fn trace_account(options: &Options, account: &str, duration: Duration) -> Result<(), Failure> {
    if duration > Duration::from_secs(24 * 3600) {
        return Err(Failure::Usage("--for must be one day or less".into()));
    }
    let (account, duration_seconds) = (parse_account(account)?, duration.as_secs_f64().ceil() as u32);
    run_account_action(&options.connect().await?, account.clone(), AccountAction::Trace { duration_seconds }).await?;
    match duration_seconds {
        0 => output::print_line(format_args!("Stopped tracing {account}.")),
        _ => output::print_line(format_args!(
            "Tracing {account} for {}, if traces are exported. Search for spans with vesta.sampling.reason = on_demand.",
            humantime::format_duration(duration)
        )),
    }
    Ok(())
}

async fn list_users(server: &AdministrationClient, domain: &str) -> Result<(), Failure> {
    /// The number of accounts fetched per request.
    const PAGE_SIZE: u32 = 1_000;
    let mut after: Option<BareJid> = None;
    loop {
        let rows = with_wait_notice(server.users(domain, after.as_ref(), PAGE_SIZE)).await?;
        if after.is_none() {
            output::print_column_header("account");
        }
        for row in &rows {
            output::print_line(&row.account);
        }
        match rows.last() {
            Some(last) if rows.len() == PAGE_SIZE as usize => after = Some(last.account.clone()),
            _ => return Ok(()),
        }
    }
}

async fn run_session_action(server: &AdministrationClient, action: &SessionAction) -> Result<(), Failure> {
    /// The maximum number of sessions shown. A cluster may have millions.
    const ROWS_MAX: u32 = 10_000;
    match action {
        SessionAction::List { domain } => {
            let rows = with_wait_notice(server.sessions(domain.as_deref(), ROWS_MAX)).await?;
            let lines = rows.iter().map(|row| {
                let priority = row.priority.map_or_else(|| "-".to_owned(), |priority| priority.to_string());
                [
                    row.jid.to_string(),
                    format!("manager {}", row.manager),
                    format!("shard {}", row.shard),
                    format!("priority {priority}"),
                ]
            });
            output::print_table(&["session", "manager", "shard", "priority"], lines);
            if let Some(domain) = domain.as_ref().filter(|_| rows.is_empty() && std::io::stderr().is_terminal()) {
                output::print_error_line(format_args!(
                    "(the domain {domain} has no sessions; for a user's, use --account)"
                ));
            }
            if rows.len() == ROWS_MAX as usize {
                output::print_error_line(format_args!("(only the first {ROWS_MAX} are shown)"));
            }
        }
        SessionAction::Close { jid: address } => {
            let address = Jid::parse(address)
                .map_err(|error| Failure::Usage(format!("{address:?} is not an address: {error}")))?;
            let resource = address.resource().map(str::to_owned);
            run_account_action(server, parse_account(address.bare_str())?, AccountAction::CloseSessions { resource })
                .await?;
            output::print_line(format_args!("{address} was closed."));
        }
    }
    Ok(())
}

/// Reads a password: twice and without echo from a terminal, or as one line from a pipe.
pub(crate) fn ask_password() -> Result<Secret, Failure> {
    let unreadable = |reason| Failure::Io { what: "the password can't be read".into(), reason };
    if std::io::stdin().is_terminal() {
        let first = rpassword::prompt_password("Password: ").map_err(unreadable)?;
        let second = rpassword::prompt_password("Repeat the password: ").map_err(unreadable)?;
        if first != second {
            return Err(Failure::Usage("the two passwords differ; nothing was changed".into()));
        }
        return Ok(Secret::from(first.as_str()));
    }
    let mut line = String::new();
    std::io::stdin().lock().read_line(&mut line).map_err(unreadable)?;
    let password = line.trim_end_matches(['\n', '\r']);
    if password.is_empty() {
        return Err(Failure::Usage("expected a password on standard input".into()));
    }
    Ok(Secret::from(password))
}
