//! The rows of the registry: what each command does with the accounts that its input names.

use serde_json::{Map, Value};

use super::Site;
use super::names::NAMING_COMMANDS;

/// The roles, from the lowest to the highest.
pub const ROLES: [&str; 4] = ["viewer", "user-manager", "operator", "administrator"];

/// A role's position in [`ROLES`].
pub fn rank(role: &str) -> usize {
    ROLES.iter().position(|known| *known == role).unwrap_or_else(|| panic!("the table has no role {role}"))
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Usage {
    /// Shows the account's state, but none of its messages or files.
    Inspect,
    /// Shows its messages or files.
    ReadContent,
    /// Acts in its name or renames it, and neither opens it nor shows or stops its messages.
    Act,
    TakeOver,
}

const USAGES: [(Usage, &str); 4] = [
    (
        Usage::Inspect,
        "push.devices role.get session.count session.list session.show stanzas.list totp.prepare totp.show user.clients
        user.devices user.diagnose user.groups user.logins user.nodes user.profile user.properties user.recovery-email
        user.rooms user.roster user.show user.subscriptions user.vcard",
    ),
    (
        Usage::ReadContent,
        "archive.conversations archive.search archive.transcript inbox.list message.list user.conversations user.export
        user.files",
    ),
    (Usage::Act, "cluster.trace inbox.mark-read message.edit message.send-as room.send stanzas.trace user.rename user.upload"),
    (
        Usage::TakeOver,
        "archive.remove-message jwt.add-user jwt.revoke message.delete push.remove-device push.test registration.approve
        registration.reject role.grant role.revoke role.update session.close totp.disable totp.enable totp.renew
        totp.reset user.add user.delete-conversation user.delete-file user.erase user.lock user.passwd user.remove
        user.remove-contact user.remove-node user.reset-link user.revoke user.set-contact user.set-properties
        user.set-profile user.set-provider user.set-recovery-email user.set-vcard user.unlock user.update",
    ),
];

/// The commands that name accounts in other fields, and why the accounts' rights do not matter.
const EXCLUDED: [(&str, &str); 2] = [
    ("shows only who is online, as the list of sessions does", "user.presence"),
    (
        "changes a bookmark or a room, and reads nothing of its users",
        "bookmark.create bookmark.set bookmark.update room.add-member room.invite room.put-group room.remove-member",
    ),
];

/// A command of the registry.
pub struct Command {
    pub name: String,
    pub method: String,
    pub path: String,
    /// The rank of the lowest role that may run it.
    pub rank: usize,
    pub allows_back_end: bool,
    pub scope: Option<String>,
    /// The schemas of its input's fields.
    pub fields: Map<String, Value>,
}

impl Command {
    fn read(document: &Value, method: &str, path: &str, operation: &Value) -> Self {
        let body = operation["requestBody"]["content"]["application/json"]["schema"]["$ref"].as_str();
        let body = body.and_then(|reference| document.pointer(&reference[1..])?["properties"].as_object());
        let mut fields = body.cloned().unwrap_or_default();
        for parameter in operation["parameters"].as_array().expect("parameters") {
            fields.insert(parameter["name"].as_str().expect("a name").into(), parameter["schema"].clone());
        }
        Self {
            name: operation["operationId"].as_str().expect("a name").into(),
            method: method.to_uppercase(),
            path: path.into(),
            rank: rank(operation["x-role"].as_str().expect("a role")),
            allows_back_end: operation["x-back-end"] == true,
            scope: operation["x-back-end-scope"].as_str().map(Into::into),
            fields,
        }
    }

    /// `None` if the command is no row of the table of accounts.
    pub fn usage(&self) -> Option<Usage> {
        USAGES.iter().find(|(_, names)| self.is_among(names)).map(|(usage, _)| *usage)
    }

    fn is_among(&self, names: &str) -> bool {
        names.split_whitespace().any(|name| name == self.name)
    }

    /// The field that names the account on which the command acts.
    pub fn subject_field(&self) -> Option<&'static str> {
        ["account", "session", "from"].into_iter().find(|name| self.fields.contains_key(*name))
    }

    fn names_account(&self) -> bool {
        let is_account = |schema: &Value| schema["format"] == "account" || schema["items"]["format"] == "account";
        self.subject_field().is_some() || self.fields.values().any(is_account)
    }
}

impl Site {
    pub fn commands(&self) -> Vec<Command> {
        let mut commands = Vec::new();
        for (path, operations) in self.document["paths"].as_object().expect("paths") {
            for (method, operation) in operations.as_object().expect("operations") {
                commands.push(Command::read(&self.document, method, path, operation));
            }
        }
        commands
    }

    pub fn command(&self, name: &str) -> Command {
        self.commands().into_iter().find(|it| it.name == name).unwrap_or_else(|| panic!("there is no command {name}"))
    }
}

#[tokio::test]
async fn the_table_knows_every_command_that_names_an_account() {
    let site = Site::start("").await;
    let mut unknown = Vec::new();
    for command in site.commands().into_iter().filter(Command::names_account) {
        let is_excluded = EXCLUDED.iter().any(|(_, names)| command.is_among(names));
        if command.usage().is_none() && !NAMING_COMMANDS.contains(&command.name.as_str()) && !is_excluded {
            unknown.push(command.name);
        }
    }
    assert!(unknown.is_empty(), "add these commands to USAGES or EXCLUDED: {unknown:?}");
    for name in USAGES.iter().flat_map(|(_, names)| names.split_whitespace()) {
        assert!(site.command(name).subject_field().is_some(), "{name}");
    }
}
