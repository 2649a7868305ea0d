//! Asks the person at a terminal before `vesta ctl` destroys something.

use std::io::{IsTerminal, stdin, stdout};

use clap::ArgMatches;
use vesta_admin::registry::{Command, Effect, command};

use super::registry::{field_for_argument, values_of};
use crate::command::common::{Failure, output};

/// Commands that are declared as changes, but may remove routers, credentials, rights or members.
const REMOVING_COMMANDS: [&str; 4] = ["cluster.size", "user.set-provider", "role.revoke", "group.remove"];

/// Fails if the command is destructive and the user declines. A script is never asked.
pub(super) fn confirm(ctl: &ArgMatches) -> Result<(), Failure> {
    if ctl.get_flag("yes") || !stdin().is_terminal() || !stdout().is_terminal() {
        return Ok(());
    }
    let Some((command, arguments)) = destructive_command(ctl) else { return Ok(()) };
    output::print_line(format!("{}. {}", command.title, command.details).trim_end());
    print_arguments(command, arguments);
    let unreadable = |reason| Failure::Io { what: "the answer can't be read".into(), reason };
    let mut answer = String::new();
    output::print_prompt("Continue? [y/N] ").and_then(|()| stdin().read_line(&mut answer)).map_err(unreadable)?;
    match answer.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::Usage("nothing was changed; --yes skips this question".into())),
    }
}

/// Prints the arguments that say what the command affects.
fn print_arguments(command: &'static Command, arguments: &ArgMatches) {
    for id in arguments.ids().map(|id| id.as_str()) {
        let name = match field_for_argument(command, id) {
            Some(field) => field.name.as_str(),
            // `--file` is not a field of the registry's command, but it names the affected accounts.
            None if id == "file" => id,
            None => continue,
        };
        output::print_line(format_args!("  {name}: {}", values_of(arguments, id).join(", ")));
    }
}

/// The selected command and its arguments, if the command is destructive.
fn destructive_command(ctl: &ArgMatches) -> Option<(&'static Command, &ArgMatches)> {
    let (subject, verbs) = ctl.subcommand()?;
    let (verb, arguments) = verbs.subcommand()?;
    let command = command(&format!("{subject}.{verb}")).ok()?;
    let is_destructive = command.effect == Effect::Destructive || REMOVING_COMMANDS.contains(&command.name);
    if is_destructive { Some((command, arguments)) } else { None }
}
