//! Implements the ad-hoc commands of XEP-0133 §4 (Service Administration). Each one runs commands of Vesta's own
//! registry, such as `user.add`, as the caller.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::{Value, json};
use vesta_xmpp::payload::data_form::FieldKind::{
    self, JidMulti, JidSingle, ListSingle, TextMulti, TextPrivate, TextSingle,
};
use vesta_xmpp::payload::data_form::{Field, FieldOption, Form};
use vesta_xmpp::{Element, ns};

use crate::command_registry::{Caller, text_of};
use crate::error::Result;
use crate::state::Admin;

/// A form field's name, type and label.
type FieldDefinition = (&'static str, FieldKind, &'static str);

pub(super) struct CommandDefinition {
    pub(super) name: &'static str,
    pub(super) title: &'static str,
    /// The registry command that a caller must be allowed to run in order to use this ad-hoc command.
    pub(super) required_command: &'static str,
    pub(super) fields: &'static [FieldDefinition],
}

const fn define_command(
    name: &'static str,
    title: &'static str,
    required_command: &'static str,
    fields: &'static [FieldDefinition],
) -> CommandDefinition {
    CommandDefinition { name, title, required_command, fields }
}

/// The maximum number of items in a list that a command returns.
const LIST_ITEMS_MAX: usize = 2_000;
const ACCOUNT_FIELD: FieldDefinition = ("accountjid", JidSingle, "Account");
const ACCOUNTS_FIELD: FieldDefinition = ("accountjids", JidMulti, "Accounts");
const PASSWORD_FIELD: FieldDefinition = ("password", TextPrivate, "Password");
const MAX_ITEMS_FIELD: FieldDefinition = ("max_items", ListSingle, "Maximum number of items");
const ANNOUNCEMENT_FIELD: FieldDefinition = ("announcement", TextMulti, "Announcement");
const MOTD_FIELD: FieldDefinition = ("motd", TextMulti, "Message of the day");
const DELAY_FIELD: FieldDefinition = ("delay", ListSingle, "Delay in seconds");
const NEW_USER_FIELDS: [FieldDefinition; 6] = [
    ACCOUNT_FIELD,
    PASSWORD_FIELD,
    ("password-verify", TextPrivate, "Password again"),
    ("email", TextSingle, "Email address"),
    ("given_name", TextSingle, "Given name"),
    ("surname", TextSingle, "Family name"),
];

#[rustfmt::skip]
pub(super) const COMMANDS: [CommandDefinition; 30] = [
    define_command("add-user", "Add user", "user.add", &NEW_USER_FIELDS),
    define_command("delete-user", "Delete users", "user.remove", &[ACCOUNTS_FIELD]),
    define_command("disable-user", "Disable users", "user.lock", &[ACCOUNTS_FIELD]),
    define_command("reenable-user", "Re-enable users", "user.unlock", &[ACCOUNTS_FIELD]),
    define_command("end-user-session", "End sessions", "session.close", &[ACCOUNTS_FIELD]),
    define_command("change-user-password", "Change password", "user.passwd", &[ACCOUNT_FIELD, PASSWORD_FIELD]),
    define_command("get-user-roster", "Get roster", "user.roster", &[ACCOUNTS_FIELD]),
    define_command("get-user-lastlogin", "Get last login", "user.show", &[ACCOUNTS_FIELD]),
    define_command("user-stats", "Get user statistics", "user.roster", &[ACCOUNT_FIELD]),
    define_command("edit-blacklist", "Edit blocked addresses", "setting.set", &[("blacklistjids", JidMulti, "Blocked addresses")]),
    define_command("edit-whitelist", "Edit allowed addresses", "setting.set", &[("whitelistjids", JidMulti, "Allowed addresses")]),
    define_command("get-registered-users-num", "Count registered users", "user.count", &[]),
    define_command("get-disabled-users-num", "Count disabled users", "user.count", &[]),
    define_command("get-online-users-num", "Count online users", "session.count", &[]),
    define_command("get-active-users-num", "Count active users", "session.count", &[]),
    define_command("get-idle-users-num", "Count idle users", "session.count", &[]),
    define_command("get-registered-users-list", "List registered users", "user.list", &[MAX_ITEMS_FIELD]),
    define_command("get-disabled-users-list", "List disabled users", "user.list", &[MAX_ITEMS_FIELD]),
    define_command("get-online-users-list", "List online users", "session.list", &[MAX_ITEMS_FIELD]),
    define_command("get-active-users", "List active users", "session.list", &[MAX_ITEMS_FIELD]),
    define_command("get-idle-users", "List idle users", "session.list", &[MAX_ITEMS_FIELD]),
    define_command("announce", "Send announcement", "message.broadcast", &[ANNOUNCEMENT_FIELD]),
    define_command("set-motd", "Set message of the day", "message.motd", &[MOTD_FIELD]),
    define_command("edit-motd", "Edit message of the day", "message.motd", &[MOTD_FIELD]),
    define_command("delete-motd", "Delete message of the day", "message.motd", &[]),
    define_command("set-welcome", "Set welcome message", "message.welcome", &[("welcome", TextMulti, "Welcome message")]),
    define_command("delete-welcome", "Delete welcome message", "message.welcome", &[]),
    define_command("edit-admin", "Edit administrators", "role.grant", &[("adminjids", JidMulti, "Administrators")]),
    define_command("restart", "Restart service", "cluster.restart", &[DELAY_FIELD, ANNOUNCEMENT_FIELD]),
    define_command("shutdown", "Shut down service", "cluster.shutdown", &[DELAY_FIELD, ANNOUNCEMENT_FIELD]),
];

/// One execution of an ad-hoc command, for the domain that the request was sent to.
pub(super) struct Execution<'a> {
    pub(super) admin: &'a Arc<Admin>,
    pub(super) caller: &'a Caller,
    pub(super) domain: &'a str,
    pub(super) form: Option<&'a Form>,
}

fn form_field(name: &str, label: &str, kind: FieldKind, values: impl IntoIterator<Item = String>) -> Field {
    Field { kind: Some(kind), label: Some(label.into()), ..Field::new(name, values) }
}

/// Converts a row of `user.roster` to a roster item.
fn roster_item(row: &Value) -> Element {
    let group_names = text_of(&row["groups"]);
    let groups = group_names.lines().map(|group| Element::new(ns::ROSTER, "group").with_text(group));
    Element::new(ns::ROSTER, "item")
        .with("jid", text_of(&row["contact"]))
        .with_optional("name", row["name"].as_str())
        .with("subscription", text_of(&row["subscription"]))
        .with_children(groups)
}

/// The resource of a row of `session.list`.
fn resource_of(row: &Value) -> Option<String> {
    let (_, resource) = row["session"].as_str()?.split_once('/')?;
    Some(resource.to_owned())
}

/// The address in a row's column, without any resource.
fn bare_address(row: &Value, column: &str) -> Option<String> {
    row[column].as_str()?.split('/').next().map(str::to_owned)
}

impl Execution<'_> {
    async fn run_command(&self, command: &str, input: Value) -> Result<Value> {
        self.admin.call_with_json(self.caller, command, input).await
    }

    async fn run_list_command(&self, command: &str, input: Value) -> Result<Vec<Value>> {
        let limit = self.field_text("max_items").and_then(|text| text.parse().ok()).unwrap_or(LIST_ITEMS_MAX);
        self.admin.call_list_command(self.caller, command, input, limit.min(LIST_ITEMS_MAX)).await
    }

    fn field_values(&self, name: &str) -> &[String] {
        self.form.and_then(|form| form.field(name)).map_or(&[], |field| &field.values)
    }

    fn field_text(&self, name: &str) -> Option<String> {
        Some(self.field_values(name).join("\n")).filter(|text| !text.is_empty())
    }

    /// The accounts that the form names. There is at least one.
    fn accounts(&self) -> Result<&[String]> {
        for name in ["accountjids", "accountjid"] {
            let values = self.field_values(name);
            if !values.is_empty() {
                return Ok(values);
            }
        }
        Err(invalid!("account-required", "specify an account"))
    }

    async fn setting(&self, key: &str) -> Result<String> {
        let settings = self.run_list_command("setting.list", json!({ "domain": self.domain, "search": key })).await?;
        Ok(settings.iter().find(|it| it["key"] == key).map(|it| text_of(&it["value"])).unwrap_or_default())
    }

    /// Returns the administrators whose role is limited to this domain. Roles for all domains are changed in the
    /// console.
    async fn administrators(&self) -> Result<Vec<String>> {
        let roles = self.run_list_command("role.list", json!({ "domain": self.domain })).await?;
        Ok(roles.iter().filter(|it| it["role"] == "administrator").map(|it| text_of(&it["account"])).collect())
    }

    /// The form's fields, with the current values.
    pub(super) async fn form_fields(&self, definition: &CommandDefinition) -> Result<Vec<Field>> {
        let split = |text: String, separator: char| {
            text.split(separator).map(str::trim).filter(|it| !it.is_empty()).map(str::to_owned).collect()
        };
        let mut fields = Vec::new();
        for &(name, kind, label) in definition.fields {
            let (values, options): (Vec<String>, &[&str]) = match name {
                "blacklistjids" => (split(self.setting("modules.access_lists.blocked").await?, ','), &[]),
                "whitelistjids" => (split(self.setting("modules.access_lists.allowed").await?, ','), &[]),
                "motd" | "welcome" => (split(self.setting(&format!("modules.announcements.{name}")).await?, '\n'), &[]),
                "adminjids" => (self.administrators().await?, &[]),
                "max_items" => (vec!["100".into()], &["25", "100", "500", "2000"]),
                "delay" => (vec!["30".into()], &["0", "30", "60", "120", "300"]),
                _ => (Vec::new(), &[]),
            };
            let options = options.iter().map(|value| FieldOption { label: None, value: value.to_string() }).collect();
            let required = name.starts_with("account") || name == "password";
            fields.push(Field { options, required, ..form_field(name, label, kind, values) });
        }
        Ok(fields)
    }

    /// Executes the command. Returns the result's fields, and the roster for `get-user-roster`.
    pub(super) async fn execute(&self, name: &str) -> Result<(Vec<Field>, Option<Element>)> {
        let fields = match name {
            "get-user-roster" => return self.roster().await,
            "get-user-lastlogin" | "user-stats" => self.user_details(name).await?,
            _ if name.starts_with("get-") => vec![self.count_or_list_users(name).await?],
            _ => self.apply_change(name).await.map(|()| Vec::new())?,
        };
        Ok((fields, None))
    }

    async fn roster(&self) -> Result<(Vec<Field>, Option<Element>)> {
        let account = &self.accounts()?[0];
        let rows = self.run_list_command("user.roster", json!({ "account": account })).await?;
        let fields = vec![form_field("accountjids", "Account", JidMulti, [account.clone()])];
        let query = Element::new(ns::ROSTER, "query").with_children(rows.iter().map(roster_item));
        Ok((fields, Some(query)))
    }

    /// Executes `get-user-lastlogin` or `user-stats`.
    async fn user_details(&self, name: &str) -> Result<Vec<Field>> {
        let account = &self.accounts()?[0];
        let input = json!({ "account": account });
        if name == "get-user-lastlogin" {
            let time = text_of(&self.run_command("user.show", input).await?["last_seen"]);
            return Ok(vec![
                form_field("accountjids", "Account", JidMulti, [account.clone()]),
                form_field("lastlogin", "Last login", TextSingle, [time]),
            ]);
        }
        let contacts = self.admin.call_list_command(self.caller, "user.roster", input.clone(), usize::MAX).await?;
        let sessions = self.run_list_command("session.list", input).await?;
        let resources = sessions.iter().filter_map(resource_of);
        Ok(vec![
            form_field("accountjid", "Account", JidSingle, [account.clone()]),
            form_field("rostersize", "Number of contacts", TextSingle, [contacts.len().to_string()]),
            form_field("onlineresources", "Online resources", TextMulti, resources),
        ])
    }

    /// Executes the commands that count or list users. A session is idle if its presence is `away` or `xa`.
    async fn count_or_list_users(&self, name: &str) -> Result<Field> {
        // In `get-KIND-users…`, the kind is `registered`, `disabled`, `online`, `active` or `idle`.
        let kind = name.split('-').nth(1).unwrap_or_default();
        let is_about_accounts = matches!(kind, "registered" | "disabled");
        let away = if kind == "online" { None } else { Some(kind == "idle") };
        let sessions = json!({ "domain": self.domain, "away": away });
        if name.ends_with("-num") {
            let counts = if is_about_accounts {
                self.run_command("user.count", json!({ "domain": self.domain })).await?
            } else {
                self.run_command("session.count", sessions).await?
            };
            let count = text_of(&counts[if kind == "disabled" { "locked" } else { "users" }]);
            return Ok(form_field(&format!("{kind}usersnum"), &format!("Number of {kind} users"), TextSingle, [count]));
        }
        let (command, input, column) = if is_about_accounts {
            ("user.list", json!({ "domain": self.domain, "locked": kind == "disabled" }), "account")
        } else {
            ("session.list", sessions, "session")
        };
        let rows = self.run_list_command(command, input).await?;
        let accounts: BTreeSet<_> = rows.iter().filter_map(|row| bare_address(row, column)).collect();
        Ok(form_field(&format!("{kind}userjids"), &format!("List of {kind} users"), JidMulti, accounts))
    }

    /// The input of `user.add`. Fails if the password was repeated incorrectly.
    fn new_user_input(&self) -> Result<Value> {
        let password = self.field_text("password");
        let repeated = self.field_text("password-verify");
        if repeated.is_some() && repeated != password {
            return Err(invalid!("passwords-differ", "the two passwords differ"));
        }
        let name_parts = [self.field_text("given_name"), self.field_text("surname")];
        let name = name_parts.into_iter().flatten().reduce(|a, b| format!("{a} {b}"));
        Ok(json!({
            "account": self.field_text("accountjid"),
            "password": password,
            "name": name,
            "email": self.field_text("email"),
        }))
    }

    /// Executes an ad-hoc command that changes something, as a sequence of the registry's commands.
    async fn apply_change(&self, name: &str) -> Result<()> {
        let domain = self.domain;
        // One call of `command` per account in the form, with the account in the input field `field`.
        let for_each_account = |command, field: &str| {
            Result::Ok(self.accounts()?.iter().map(|it| (command, json!({ field: it }))).collect())
        };
        let access_list = |key, field| {
            vec![("setting.set", json!({ "domain": domain, "key": key, "value": self.field_values(field).join(",") }))]
        };
        let calls: Vec<(&str, Value)> = match name {
            "add-user" => vec![("user.add", self.new_user_input()?)],
            "delete-user" => for_each_account("user.remove", "account")?,
            "disable-user" => for_each_account("user.lock", "account")?,
            "reenable-user" => for_each_account("user.unlock", "account")?,
            "end-user-session" => for_each_account("session.close", "session")?,
            "change-user-password" => {
                vec![(
                    "user.passwd",
                    json!({ "account": self.field_text("accountjid"), "password": self.field_text("password") }),
                )]
            }
            "edit-blacklist" => access_list("modules.access_lists.blocked", "blacklistjids"),
            "edit-whitelist" => access_list("modules.access_lists.allowed", "whitelistjids"),
            "announce" => {
                vec![("message.broadcast", json!({ "domain": domain, "body": self.field_text("announcement") }))]
            }
            "set-motd" | "edit-motd" | "delete-motd" => {
                vec![("message.motd", json!({ "domain": domain, "body": self.field_text("motd") }))]
            }
            "set-welcome" | "delete-welcome" => {
                vec![("message.welcome", json!({ "domain": domain, "body": self.field_text("welcome") }))]
            }
            "edit-admin" => self.administrator_changes().await?,
            // Only `restart` and `shutdown` remain.
            _ => {
                let command = if name == "restart" { "cluster.restart" } else { "cluster.shutdown" };
                return self.schedule_stop(command).await;
            }
        };
        for (command, input) in calls {
            self.run_command(command, input).await?;
        }
        Ok(())
    }

    /// The names and inputs of the commands that make the form's accounts the domain's only administrators.
    async fn administrator_changes(&self) -> Result<Vec<(&'static str, Value)>> {
        let old = self.administrators().await?;
        let new = self.field_values("adminjids");
        let mut calls = Vec::new();
        for account in new.iter().filter(|it| !old.contains(it)) {
            calls.push(("role.grant", json!({ "account": account, "role": "administrator", "domain": self.domain })));
        }
        for account in old.iter().filter(|it| !new.contains(it)) {
            calls.push(("role.revoke", json!({ "account": account })));
        }
        Ok(calls)
    }

    /// Sends the form's announcement now, and runs `command` in a task after the form's delay.
    async fn schedule_stop(&self, command: &'static str) -> Result<()> {
        let delay = self
            .field_text("delay")
            .map_or(Ok(0), |text| text.parse::<u16>())
            .map_err(|_| invalid!("field-not-integer", "the delay must be a number of seconds"))?;
        if let Some(body) = self.field_text("announcement") {
            self.run_command("message.broadcast", json!({ "body": body })).await?;
        }
        let admin = self.admin.clone();
        let caller = self.caller.clone();
        self.admin.router.spawn(async move {
            tokio::time::sleep(std::time::Duration::from_secs(delay.into())).await;
            if let Err(error) = admin.call_with_json(&caller, command, Value::Null).await {
                tracing::warn!(command, %error, "a delayed administrative command has failed");
            }
        });
        Ok(())
    }
}
