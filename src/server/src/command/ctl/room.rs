//! The `vesta ctl room …` subcommands, with the arguments and output that earlier releases had.

use std::io::IsTerminal;

use clap::Subcommand;
use serde_json::{Value, json};
use vesta_admin::registry::text_of;
use vesta_notice::Notice;
use vesta_wire::grpc::AdministrationClient;

use super::request::{call_command, call_with_notices, format_setting, list_all_pages, parse_address, print_rows};
use crate::command::common::{Failure, output, parse_account};

/// The number of fields in a room's form in release 0.1.1. Later ones follow them.
const FIELDS_OF_RELEASE_0_1_1: usize = 21;

/// The `NAME=VALUE` lines of the settings added after release 0.1.1, with their default values. Piped output omits
/// these lines, so that it stays the same for scripts.
fn newer_default_lines() -> Vec<String> {
    let newer = vesta_modules::xep0045_muc::default_form_values().into_iter().skip(FIELDS_OF_RELEASE_0_1_1);
    newer.map(|(name, values)| format!("{}={}", name.trim_start_matches("muc#roomconfig_"), values.join(","))).collect()
}

/// The subcommands of `vesta ctl room`.
#[derive(Debug, Subcommand)]
pub enum Action {
    /// List the rooms of a service, including hidden ones.
    List {
        /// The room service's domain, such as rooms.example.com, or its virtual host.
        domain: String,
    },
    /// Show a room's configuration, occupants and affiliations.
    Show {
        /// The room, as name@rooms.domain.
        room: String,
    },
    /// Create a persistent room.
    Create {
        /// The room, as name@rooms.domain.
        room: String,
        /// An owner, as user@domain. Can be repeated.
        #[arg(long, required = true, value_name = "ACCOUNT")]
        owner: Vec<String>,
        /// Settings, named as in `show`, such as membersonly=1.
        #[arg(value_name = "NAME=VALUE")]
        settings: Vec<String>,
    },
    /// Change a room's configuration.
    Configure {
        /// The room, as name@rooms.domain.
        room: String,
        /// Settings, named as in `show`, such as membersonly=1.
        #[arg(required = true, value_name = "NAME=VALUE")]
        settings: Vec<String>,
    },
    /// Set a user's affiliation in a room.
    Affiliation {
        /// The room, as name@rooms.domain.
        room: String,
        /// The account, as user@domain.
        account: String,
        /// owner, admin, member, none or outcast (banned).
        affiliation: String,
        /// Reason shown to the affected users.
        #[arg(long)]
        reason: Option<String>,
    },
    /// Kick an occupant, who can join again.
    Kick {
        /// The room, as name@rooms.domain.
        room: String,
        /// The occupant's nickname.
        nick: String,
        /// Reason shown to the affected users.
        #[arg(long)]
        reason: Option<String>,
    },
    /// Destroy a room and its archive.
    Close {
        /// The room, as name@rooms.domain.
        room: String,
        /// Reason shown to the affected users.
        #[arg(long)]
        reason: Option<String>,
        /// Replacement room to point the occupants to, as room@domain.
        #[arg(long, value_name = "ROOM")]
        alternate: Option<String>,
    },
}

/// Runs a `vesta ctl room` subcommand.
pub async fn run(server: &AdministrationClient, action: &Action) -> Result<(), Failure> {
    match action {
        Action::List { domain } => list_rooms(server, domain).await?,
        Action::Show { room } => show_room(server, room).await?,
        Action::Create { room, owner, settings } => create_room(server, room, owner, settings).await?,
        Action::Configure { room, settings } => {
            let answer =
                call_with_notices(server, "room.configure", json!({ "room": room, "settings": settings })).await?;
            output::print_line(format_args!("{} was configured.", parse_address(room)?));
            print_note(&answer);
        }
        Action::Affiliation { room, account, affiliation, reason } => {
            let member = parse_address(account)?.to_string();
            let to = affiliation.to_ascii_lowercase();
            let input = json!({ "room": room, "member": member, "affiliation": to, "reason": reason });
            let answer = call_with_notices(server, "room.affiliation", input).await?;
            output::print_line(format_args!("{account} is {affiliation} of {room} from now on."));
            print_note(&answer);
        }
        Action::Kick { room, nick, reason } => {
            call_command(server, "room.kick", json!({ "room": room, "nick": nick, "reason": reason })).await?;
            output::print_line("Done.");
        }
        Action::Close { room, reason, alternate } => {
            call_command(server, "room.close", json!({ "room": room, "reason": reason, "alternate": alternate }))
                .await?;
            output::print_line(format_args!("{room} was closed."));
        }
    }
    Ok(())
}

async fn list_rooms(server: &AdministrationClient, domain: &str) -> Result<(), Failure> {
    let input = json!({ "domain": domain });
    let domain = parse_address(domain)?;
    let mut rooms = list_all_pages(server, "room.list", input).await?;
    // If the domain is a room service's rather than a host's, list only that service's rooms.
    rooms.retain(|room| {
        let address = text_of(&room["room"]);
        address.ends_with(&format!("@{domain}")) || address.ends_with(&format!(".{domain}"))
    });
    print_rows(&rooms, ["room", "title"]);
    Ok(())
}

async fn create_room(
    server: &AdministrationClient,
    room: &str,
    owners: &[String],
    settings: &[String],
) -> Result<(), Failure> {
    for owner in owners {
        parse_account(owner)?;
    }
    let input = json!({ "room": room, "owner": owners, "settings": settings });
    let outcome = call_command(server, "room.create", input).await;
    if let Err(Failure::Refused(error)) = &outcome
        && is_existing_room(server, room, error.code()).await
    {
        return Err(Failure::Usage(format!("{} already exists", parse_address(room)?)));
    }
    outcome?;
    output::print_line(format_args!("{} was made.", parse_address(room)?));
    Ok(())
}

/// Whether `room.create` has failed because the room exists. An earlier release names only the kind of an error.
async fn is_existing_room(server: &AdministrationClient, room: &str, code: &str) -> bool {
    code == "room-exists"
        || (code == "conflict" && call_command(server, "room.show", json!({ "room": room })).await.is_ok())
}

/// Prints the notice that follows the server's confirmation to standard error.
fn print_note(answer: &Value) {
    let message: Notice = serde_json::from_value(answer["message"].clone()).unwrap_or_default();
    // Release 0.1.2 sends only text, in which the note follows the first sentence.
    let sentences = answer["message"].as_str().and_then(|text| text.split_once(". "));
    let note_in_text = sentences.map(|(_confirmation, note)| note);
    if let Some(note) = message.argument("next").or(note_in_text) {
        output::print_error_line(note);
    }
}

/// A table of `room show` whose rows are sorted by role or affiliation.
struct RankedList {
    heading: &'static str,
    command: &'static str,
    /// The fields to print. The first one holds the rank.
    columns: [&'static str; 3],
    /// The ranks, in the order in which they are printed.
    ranks: &'static [&'static str],
}

const OCCUPANTS: RankedList = RankedList {
    heading: "occupants",
    command: "room.occupants",
    columns: ["role", "nick", "address"],
    ranks: &["moderator", "participant", "visitor"],
};

const AFFILIATIONS: RankedList = RankedList {
    heading: "affiliations",
    command: "room.affiliations",
    columns: ["affiliation", "member", "nick"],
    ranks: &["owner", "admin", "member", "outcast"],
};

async fn show_room(server: &AdministrationClient, room: &str) -> Result<(), Failure> {
    let settings = match list_all_pages(server, "room.show", json!({ "room": room, "with_password": true })).await {
        // A server of release 0.1.1 rejects `with_password`, so retry without it.
        Err(Failure::Refused(error)) if error.code() == "invalid" => {
            list_all_pages(server, "room.show", json!({ "room": room })).await?
        }
        settings => settings?,
    };
    let newer_defaults = newer_default_lines();
    for line in settings.iter().map(format_setting) {
        if std::io::stdout().is_terminal() || !newer_defaults.contains(&line) {
            output::print_line(line);
        }
    }
    print_ranked_list(server, room, &OCCUPANTS).await?;
    print_ranked_list(server, room, &AFFILIATIONS).await
}

/// Fetches one of a room's lists, and prints it as an indented table.
async fn print_ranked_list(server: &AdministrationClient, room: &str, list: &RankedList) -> Result<(), Failure> {
    output::print_heading(list.heading);
    let entries = list_all_pages(server, list.command, json!({ "room": room })).await?;
    let [rank_column, second_column, third_column] = list.columns;
    let mut rows = Vec::new();
    for &rank in list.ranks {
        for entry in entries.iter().filter(|entry| entry[rank_column] == rank) {
            rows.push([format!("  {rank}"), text_of(&entry[second_column]), text_of(&entry[third_column])]);
        }
    }
    output::print_table(&[&format!("  {rank_column}"), second_column, third_column], rows);
    Ok(())
}
