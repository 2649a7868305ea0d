//! Writes the audit log. An entry is written before its command runs, and completed with the outcome.
//!
//! | file | subject |
//! |---|---|
//! | `subjects` | which accounts an entry names, and where |
//! | `pseudonyms` | replaces an erased account in those places |
//! | `annotations` | stores those, and a failure's notice for the console |
//! | `repeats` | omits a back end's repeated calls for one conversation |
//! | `retention` | deletes old entries |

pub(crate) mod annotations;
pub(crate) mod pseudonyms;
mod repeats;
pub(crate) mod retention;
mod subjects;

use std::sync::Arc;
use std::time::Duration;

use self::annotations::Annotations;
use futures_util::future::BoxFuture;
use serde_json::{Value, json};
use vesta_common::jobs::Schedule;
use vesta_storage::audit::Entry;

use crate::command_registry::{Call, Caller, Command, Input, text_of};
use crate::error::{Notice, Result};
use crate::state::Admin;
use crate::state::setting_details::{HIDDEN, is_secret_key, is_url_key, redact_url};
use crate::types::now;

const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(60);

/// An audit entry whose command is still running.
pub(crate) struct PendingEntry {
    id: u64,
    annotations: Annotations,
}

/// Runs a command if its audit entry can be written.
pub(crate) fn run_command(command: &Command, call: Call, domain: String, input: Input) -> BoxFuture<'_, Result<Value>> {
    Box::pin(async move {
        let admin = call.admin.clone();
        let repeat_key = repeats::key(&call.caller, command, &input, now());
        if repeat_key.is_some_and(|key| admin.audited_calls.contains(key)) {
            return command.execute(call, input).await;
        }
        let recorded = redacted_input(command, &input);
        let entry = begin_entry(&admin, &call.caller, command.name, &domain, &recorded).await?;
        let outcome = command.execute(call, input).await;
        finish_entry(&admin, entry, outcome.as_ref().err().map(|error| error.notice.clone())).await;
        if let Some(key) = repeat_key
            && outcome.is_ok()
        {
            admin.audited_calls.insert(key);
        }
        outcome
    })
}

/// The input as JSON, without passwords. JSON escapes line breaks, so no input can forge an entry (threat T46).
fn redacted_input(command: &Command, input: &Input) -> String {
    let is_secret = |text: &str| text.to_lowercase().contains("roomsecret");
    let sets_secret = input.get("name").is_some_and(|name| is_secret(&text_of(name)))
        || input.get("key").is_some_and(|key| crate::state::settings::is_secret_setting(&text_of(key)));
    // Any property may hold a secret that its key does not suggest.
    let sets_secret = sets_secret || command.name == "property.set";
    let entries = input.iter().map(|(name, value)| {
        if let ("setting.update", "set", Value::Array(items)) = (command.name, name.as_str(), value) {
            return (name.clone(), Value::from_iter(items.iter().map(|item| redacted_assignment(&text_of(item)))));
        }
        if command.name.starts_with("webhook.") && name == "url" {
            return (name.clone(), without_path(&text_of(value)).into());
        }
        if holds_server_urls(command, input, name) {
            let redact = |urls: &Value| Value::from(redact_url_lines(&text_of(urls)));
            return (
                name.clone(),
                value.as_array().map_or_else(|| redact(value), |it| it.iter().map(redact).collect()),
            );
        }
        let is_hidden = command.input(name).is_some_and(|field| field.is_private())
            || (name == "value" && sets_secret)
            || (name == "settings" && is_secret(&text_of(value)));
        (name.clone(), if is_hidden { "(hidden)".into() } else { value.clone() })
    });
    Value::Object(entries.collect()).to_string()
}

/// Whether an input field holds the URLs of servers, which may include credentials.
fn holds_server_urls(command: &Command, input: &Input, field: &str) -> bool {
    match command.name.split('.').next() {
        Some("setting") => field == "value" && input.get("key").is_some_and(|key| is_url_key(&text_of(key))),
        Some("ldap" | "oidc" | "jwt" | "plugin") => is_url_key(field),
        _ => false,
    }
}

/// Many services put a token into the path of a webhook's URL.
pub(crate) fn without_path(url: &str) -> String {
    let url = redact_url(url);
    match url.match_indices('/').nth(if url.contains("://") { 2 } else { 0 }) {
        Some((at, _)) if at + 1 < url.len() => format!("{}/{HIDDEN}", &url[..at]),
        _ => url,
    }
}

fn redact_url_lines(urls: &str) -> String {
    Vec::from_iter(urls.lines().map(redact_url)).join("\n")
}

/// An error without the credentials of the URLs that it quotes.
fn redacted_error(error: &str) -> String {
    let redact = |word: &str| if word.contains("://") { without_path(word) } else { word.to_owned() };
    let parts = error.split('"').map(|part| Vec::from_iter(part.split(' ').map(redact)).join(" "));
    Vec::from_iter(parts).join("\"")
}

/// A setting's `KEY=VALUE` without secrets.
fn redacted_assignment(assignment: &str) -> String {
    match assignment.split_once('=') {
        Some((key, value)) if is_secret_key(key) && value.parse::<bool>().is_err() => format!("{key}={HIDDEN}"),
        Some((key, urls)) if is_url_key(key) => {
            format!("{key}={}", redact_url_lines(urls))
        }
        Some(_) => assignment.into(),
        None => HIDDEN.into(),
    }
}

pub(crate) async fn begin_entry(
    admin: &Admin,
    caller: &Caller,
    command: &str,
    domain: &str,
    input: &str,
) -> Result<PendingEntry> {
    let mut entry = Entry {
        actor: caller.name.clone(),
        command: command.into(),
        domain: domain.into(),
        input: input.into(),
        outcome: "started".into(),
        mentioned_accounts: None,
    };
    let annotations = Annotations::new(subjects::find_subjects(&entry, &admin.config.default_domain));
    entry.mentioned_accounts = Some(annotations.to_stored());
    let id = admin.store.append_audit_entry(now(), caller.front_end, &entry).await?;
    Ok(PendingEntry { id, annotations })
}

pub(crate) async fn finish_entry(admin: &Admin, entry: PendingEntry, error: Option<Notice>) {
    let PendingEntry { id, annotations } = entry;
    let subjects = annotations.to_stored();
    let new_subjects = match &error {
        Some(error) => annotations.with_failure(error).to_stored(),
        None => subjects.clone(),
    };
    // The error text may name an account that was erased while the command ran. In that case, `if_erased` is stored
    // instead.
    let (outcome, if_erased) = match error {
        Some(error) => (format!("failed: {}", redacted_error(error.english()).escape_debug()), "failed: (erased)"),
        None => ("done".into(), "done"),
    };
    if let Err(error) = admin.store.set_audit_outcome(id, &subjects, &new_subjects, &outcome, if_erased).await {
        tracing::warn!(entry = id, %error, "cannot record a command's outcome; its audit entry stays \"started\"");
    }
}

/// Deletes expired entries, and records missing subjects. Runs until shutdown.
pub(crate) async fn maintain(admin: Arc<Admin>) {
    let schedule = Schedule::new("audit-log");
    let mut pause = Duration::ZERO;
    loop {
        schedule.wait(std::mem::replace(&mut pause, MAINTENANCE_INTERVAL)).await;
        if let Err(error) = retention::delete_expired_entries(&admin).await {
            tracing::warn!(%error, "cannot delete expired audit entries; retrying in a minute");
        }
        if let Err(error) = subjects::record_missing(&admin).await {
            tracing::debug!(%error, "cannot record the subjects of audit entries; retrying in a minute");
        }
    }
}

/// Records the changes of the number of shards that the configuration causes. Runs until shutdown.
pub(crate) async fn record_automatic_resharding(admin: Arc<Admin>) {
    let mut shards = admin.router.watch_automatic_resharding();
    while shards.changed().await.is_ok() {
        let input = json!({ "shards": *shards.borrow_and_update() });
        record_entry(&admin, &Caller::unrestricted("the server", "server"), "cluster.reshard", "", &input, None).await;
    }
}

/// Records an action that has already finished. If the database is unavailable, logs a warning with the entry instead.
pub(crate) async fn record_entry(
    admin: &Admin,
    caller: &Caller,
    command: &str,
    domain: &str,
    input: &Value,
    error: Option<Notice>,
) {
    match begin_entry(admin, caller, command, domain, &input.to_string()).await {
        Ok(entry) => finish_entry(admin, entry, error).await,
        Err(error) => tracing::warn!(actor = caller.name, command, %input, %error, "cannot write to the audit log"),
    }
}
