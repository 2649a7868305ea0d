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

    /// The accounts from the command line and from `--file`, sorted and deduplicated.
    fn accounts(&self) -> Result<Vec<BareJid>, Failure> {
        let mut accounts = Vec::new();
        for text in &self.accounts {
            accounts.push(self.parse_member(text)?);
        }
        if let Some(path) = &self.file {
            accounts.extend(self.read_members(path)?);
        }
        accounts.sort();
        accounts.dedup();
        Ok(accounts)
    }

    /// Parses `user@domain`, or a user name in the group's domain.
    fn parse_member(&self, text: &str) -> Result<BareJid, Failure> {
        if text.contains('@') { parse_account(text) } else { parse_account(&format!("{text}@{}", self.group.domain)) }
    }

    /// Reads a file with one account per line.
    fn read_members(&self, path: &Path) -> Result<Vec<BareJid>, Failure> {
        let text = read_text(path).map_err(|error| Failure::Usage(format!("{}: {error}", path.display())))?;
        let text = text.trim_start_matches(BYTE_ORDER_MARK).replace("\r\n", "\n");
        let mut members = Vec::new();
        for (index, line) in text.split(['\n', '\r']).map(str::trim).enumerate() {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let member = self
                .parse_member(line)
                .map_err(|error| Failure::Usage(format!("{}, line {}: {error}", path.display(), index + 1)))?;
            members.push(member);
        }
        Ok(members)
    }

    /// Runs `command` for each batch of accounts, and prints one result for all of them.
    async fn run_in_batches(&self, server: &AdministrationClient, command: &str, is_json: bool) -> Result<(), Failure> {
        let accounts = self.accounts()?;
        let mut done_count = 0;
        for batch in accounts.chunks(BATCH_SIZE) {
            let mut input = self.group.to_command_input();
            input["accounts"] = batch.iter().map(|account| account.as_str()).collect();
            if let Err(failure) = call(server, command, input, is_json).await {
                if done_count > 0 {
                    output::print_error_line(format_args!(
                        "vesta: {done_count} of {} accounts are done; the command can be repeated",
                        accounts.len()
                    ));
                }
                return Err(failure);
            }
            done_count += batch.len();
        }
        // This call fails for a missing group even if there was no batch, as with an empty file.
        let first_page = call(server, "group.show", self.group.to_command_input(), is_json).await?;
        if is_json {
            self.print_json_result(command, accounts.len());
            return Ok(());
        }
        let count = match first_page["total"].as_u64() {
            Some(total) => total,
            // Servers of earlier releases give no total.
            None => list_all_pages(server, "group.show", self.group.to_command_input()).await?.len() as u64,
        };
        output::print_line(format_args!("Members of {:?}: {count}", self.group.name));
        Ok(())
    }

    /// Prints how many accounts `command` has added or removed, as JSON.
    fn print_json_result(&self, command: &str, count: usize) {
        let name = &self.group.name;
        let message = if command == "group.add" {
            format!("Added {count} to {name:?}.")
        } else {
            format!("Removed {count} from {name:?}.")
        };
        output::print_json(&json!({ "message": message }));
    }
}

/// Calls a command. With `is_json`, an error is also printed as JSON.
async fn call(server: &AdministrationClient, command: &str, input: Value, is_json: bool) -> Result<Value, Failure> {
    match input {
        Value::Object(input) if is_json => registry::call(server, command, input, is_json).await,
        input => call_command(server, command, input).await,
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
    let text = match &bytes[..] {
        [0xFF, 0xFE, rest @ ..] => decode_utf16(rest, u16::from_le_bytes),
        [0xFE, 0xFF, rest @ ..] => decode_utf16(rest, u16::from_be_bytes),
        _ => String::from_utf8(bytes).ok(),
    };
    text.ok_or_else(|| std::io::Error::other("the file is neither UTF-8 nor UTF-16 text"))
}

/// Decodes UTF-16 in the byte order of `to_unit`. An odd last byte is ignored.
fn decode_utf16(bytes: &[u8], to_unit: fn([u8; 2]) -> u16) -> Option<String> {
    let (pairs, _odd_byte) = bytes.as_chunks::<2>();
    let units = Vec::from_iter(pairs.iter().copied().map(to_unit));
    String::from_utf16(&units).ok()
}
