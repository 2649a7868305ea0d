//! `vesta ctl user`, `session` and `trace`, with the arguments and output that earlier releases had.

use std::io::{BufRead, IsTerminal};
use std::time::Duration;

use clap::Subcommand;

use vesta_wire::grpc::AdministrationClient;
use vesta_xmpp::{Jid, Secret};

use super::change::Change;
use super::options::Options;
use super::query;
use crate::command::common::{Failure, output, parse_account};

#[derive(Debug, Subcommand)]
pub(super) enum UserAction {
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
pub(super) enum SessionAction {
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

pub(super) async fn run_user_action(options: &Options, action: &UserAction) -> Result<(), Failure> {
    match action {
        UserAction::Add { account } => {
            let account = parse_account(account)?;
            let server = options.connect().await?;
            let password = ask_password()?;
            Change::AddUser { account: account.clone(), password }.send(&server).await?;
            output::print_line(format_args!("{account} was added."));
        }
        UserAction::Passwd { account } => {
            let account = parse_account(account)?;
            let server = options.connect().await?;
            let password = ask_password()?;
            Change::SetPassword { account: account.clone(), password }.send(&server).await?;
            output::print_line(format_args!("{account} has a new password; its sessions were ended."));
        }
        UserAction::Remove { account } => {
            let account = parse_account(account)?;
            let server = options.connect().await?;
            Change::RemoveUser(account.clone()).send(&server).await?;
            output::print_line(format_args!("{account} was removed."));
        }
        UserAction::List { domain } => list_users(&options.connect().await?, domain).await?,
    }
    Ok(())
}

pub(super) async fn trace_account(options: &Options, account: &str, duration: Duration) -> Result<(), Failure> {
    if duration > Duration::from_secs(24 * 3600) {
        return Err(Failure::Usage("--for must be one day or less".into()));
    }
    let account = parse_account(account)?;
    let duration_seconds = duration.as_secs_f64().ceil() as u32;
    Change::Trace { account: account.clone(), duration_seconds }.send(&options.connect().await?).await?;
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
    let mut cursor = None;
    loop {
        let page = query::users(server, domain, cursor.as_deref()).await?;
        if cursor.is_none() {
            output::print_column_header("account");
        }
        for user in &page.items {
            output::print_line(&user.account);
        }
        cursor = page.next;
        if cursor.is_none() {
            return Ok(());
        }
    }
}

pub(super) async fn run_session_action(server: &AdministrationClient, action: &SessionAction) -> Result<(), Failure> {
    match action {
        SessionAction::List { domain } => list_sessions(server, domain.as_deref()).await,
        SessionAction::Close { jid } => close_sessions(server, jid).await,
    }
}

/// Prints a table of the sessions of one domain, or of all domains.
async fn list_sessions(server: &AdministrationClient, domain: Option<&str>) -> Result<(), Failure> {
    /// The maximum number of sessions shown. A cluster may have millions.
    const ROWS_MAX: u32 = 10_000;
    let rows = query::sessions(server, domain, ROWS_MAX).await?;
    let lines = rows.iter().map(|row| {
        let priority = row.priority.map_or_else(|| "-".to_owned(), |priority| priority.to_string());
        [
            row.session.clone(),
            format!("manager {}", row.manager),
            format!("shard {}", row.shard),
            format!("priority {priority}"),
        ]
    });
    output::print_table(&["session", "manager", "shard", "priority"], lines);
    if let Some(domain) = domain
        && rows.is_empty()
        && std::io::stderr().is_terminal()
    {
        output::print_error_line(format_args!("(the domain {domain} has no sessions; for a user's, use --account)"));
    }
    if rows.len() == ROWS_MAX as usize {
        output::print_error_line(format_args!("(only the first {ROWS_MAX} are shown)"));
    }
    Ok(())
}

/// Closes the session with a full address, or all sessions of a bare address.
async fn close_sessions(server: &AdministrationClient, address: &str) -> Result<(), Failure> {
    let jid = Jid::parse(address).map_err(|error| Failure::Usage(format!("{address:?} is not an address: {error}")))?;
    // Refuse an address without a user name.
    parse_account(jid.bare_str())?;
    Change::CloseSessions(jid.clone()).send(server).await?;
    output::print_line(format_args!("{jid} was closed."));
    Ok(())
}

/// Reads a password: twice and without echo from a terminal, or as one line from a pipe.
pub(super) fn ask_password() -> Result<Secret, Failure> {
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
