//! The `vesta ctl group …` subcommands, with the arguments and output that earlier releases had.

use std::io::Read;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use vesta_wire::grpc::AdministrationClient;
use vesta_xmpp::BareJid;

use super::registry::{self, CommandInvocation};
use super::request::{call_command, list_all_pages, print_field, print_rows};
use crate::command::common::{Failure, output, parse_account};

/// The number of members sent per command, because a command's input is limited to 64 KiB.
const BATCH_SIZE: usize = 200;
const INPUT_BYTES_MAX: usize = 64 * 1024;
const FILE_BYTES_MAX: u64 = 4 * 1024 * 1024;
const BYTE_ORDER_MARK: char = '\u{feff}';

#[derive(Debug, Subcommand)]
pub enum Action {
    /// List the groups of a domain.
    List {
        /// The domain whose groups are listed.
        domain: String,
    },
    /// Create an empty group.
    Create(GroupArguments),
    /// List a group's members.
    Show(GroupArguments),
    /// Add accounts to a group. They may be on other domains.
    #[command(override_usage = usage("add", "create"))]
    Add(MemberArguments),
    /// Remove accounts from a group.
    #[command(override_usage = usage("remove", "delete"))]
    Remove(MemberArguments),
    /// Delete a group. The accounts stay.
    Delete(GroupArguments),
}

/// The usage text of `group add` and `group remove`. Clap shows it when the accounts are missing. The user has then
/// probably meant to create or delete the group, so the text also names that command, `group_verb`.
fn usage(verb: &str, group_verb: &str) -> String {
    format!(
        "vesta ctl group {verb} [OPTIONS] <DOMAIN> <NAME> [ACCOUNT]...\n\nTo {group_verb} a group, use `group {group_verb}`."
    )
}

#[derive(Debug, Args)]
pub struct GroupArguments {
    /// The group's domain.
    domain: String,
    /// Its name, as rosters show it.
    name: String,
}

#[derive(Debug, Args)]
pub struct MemberArguments {
    #[command(flatten)]
    group: GroupArguments,
    /// Accounts, as user or user@domain.
    #[arg(value_name = "ACCOUNT", required_unless_present = "file")]
    accounts: Vec<String>,
    /// File with one account per line, or - for standard input. Empty lines and lines that start with # are skipped.
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
}

pub(super) async fn run(
    server: &AdministrationClient,
    action: &Action,
    invocation: Option<CommandInvocation>,
) -> Result<(), Failure> {
    let needs_batches = matches!(action, Action::Add(members) | Action::Remove(members) if members.needs_batches());
    // An invocation sends a single command. For batches, only its choice of output format is used.
    let is_json = match invocation {
        Some(invocation) if !needs_batches => return invocation.run(server).await,
        invocation => invocation.is_some_and(|it| it.is_json),
    };
    match action {
        Action::List { domain } => {
            print_rows(&list_all_pages(server, "group.list", json!({ "domain": domain })).await?, ["name"])
        }
        Action::Show(group) => {
            print_rows(&list_all_pages(server, "group.show", group.to_command_input()).await?, ["account"])
        }
        Action::Create(group) => {
            print_field(&call_command(server, "group.create", group.to_command_input()).await?, "message")
        }
        Action::Delete(group) => {
            print_field(&call_command(server, "group.delete", group.to_command_input()).await?, "message")
        }
        Action::Add(members) => members.run_in_batches(server, "group.add", is_json).await?,
        Action::Remove(members) => members.run_in_batches(server, "group.remove", is_json).await?,
    }
    Ok(())
}

impl GroupArguments {
    fn to_command_input(&self) -> Value {
        json!({ "domain": self.domain, "name": self.name })
    }
}

impl MemberArguments {
    fn needs_batches(&self) -> bool {
        self.file.is_some() || self.accounts.join("\n").len() > INPUT_BYTES_MAX
    }

    fn accounts(&self) -> Result<Vec<BareJid>, Failure> {
        let account = |text: &str| {
            if text.contains('@') {
                parse_account(text)
            } else {
                parse_account(&format!("{text}@{}", self.group.domain))
            }
        };
        let mut accounts = self.accounts.iter().map(|text| account(text)).collect::<Result<Vec<_>, _>>()?;
        if let Some(path) = &self.file {
            let text = read_text(path).map_err(|error| Failure::Usage(format!("{}: {error}", path.display())))?;
            let text = text.trim_start_matches(BYTE_ORDER_MARK).replace("\r\n", "\n");
            let lines = text.split(['\n', '\r']).map(str::trim);
            for (line, number) in lines.zip(1..) {
                if line.is_empty() || line.starts_with('#') {
                    continue;
                }
                let parsed = account(line)
                    .map_err(|error| Failure::Usage(format!("{}, line {number}: {error}", path.display())))?;
                accounts.push(parsed);
            }
        }
        accounts.sort();
        accounts.dedup();
        Ok(accounts)
    }

    async fn run_in_batches(&self, server: &AdministrationClient, command: &str, is_json: bool) -> Result<(), Failure> {
        let accounts = self.accounts()?;
        let call = async |command: &str, input: Value| match input {
            Value::Object(input) if is_json => registry::call(server, command, input, true).await,
            input => call_command(server, command, input).await,
        };
        for (number, batch) in accounts.chunks(BATCH_SIZE).enumerate() {
            let mut input = self.group.to_command_input();
            input["accounts"] = batch.iter().map(|account| account.as_str()).collect();
            call(command, input).await.inspect_err(|_| {
                if number > 0 {
                    output::print_error_line(format_args!(
                        "vesta: {} of {} accounts are done; the command can be repeated",
                        number * BATCH_SIZE,
                        accounts.len()
                    ));
                }
            })?;
        }
        if is_json {
            // A missing group is an error even if the file is empty.
            call("group.show", self.group.to_command_input()).await?;
            let (verb, preposition) = if command == "group.add" { ("Added", "to") } else { ("Removed", "from") };
            let message = format!("{verb} {} {preposition} {:?}.", accounts.len(), self.group.name);
            output::print_json(&json!({ "message": message }));
            return Ok(());
        }
        let count = match call("group.show", self.group.to_command_input()).await?["total"].as_u64() {
            Some(total) => total,
            // Servers of earlier releases give no total.
            None => list_all_pages(server, "group.show", self.group.to_command_input()).await?.len() as u64,
        };
        output::print_line(format_args!("Members of {:?}: {count}", self.group.name));
        Ok(())
    }
}

/// Reads a file, or standard input for `-`, as UTF-8 or as UTF-16 with a byte order mark, which PowerShell writes.
fn read_text(path: &Path) -> std::io::Result<String> {
    let source: Box<dyn Read> =
        if path == Path::new("-") { Box::new(std::io::stdin()) } else { Box::new(std::fs::File::open(path)?) };
    let mut bytes = Vec::new();
    let length = source.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if length as u64 > FILE_BYTES_MAX {
        return Err(std::io::Error::other("the file is larger than 4 MiB"));
    }
    let utf16 = |rest: &[u8], unit: fn([u8; 2]) -> u16| {
        String::from_utf16(&rest.as_chunks().0.iter().copied().map(unit).collect::<Vec<_>>()).ok()
    };
    let text = match &bytes[..] {
        [0xFF, 0xFE, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xFE, 0xFF, rest @ ..] => utf16(rest, u16::from_be_bytes),
        _ => String::from_utf8(bytes).ok(),
    };
    text.ok_or_else(|| std::io::Error::other("the file is neither UTF-8 nor UTF-16 text"))
}
