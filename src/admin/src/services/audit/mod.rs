//! Writes the audit log. An entry is written before its command runs, and completed with the outcome.
//!
//! | file | subject |
//! |---|---|
//! | `subjects` | which accounts an entry names, and where |
//! | `pseudonyms` | replaces an erased account in those places |
//! | `annotations` | stores those places, and a failure's notice for the console |
//! | `repeats` | omits a back end's repeated calls for one conversation |
//! | `retention` | deletes old entries |

pub(crate) mod annotations;
pub(crate) mod pseudonyms;
mod repeats;
pub(crate) mod retention;
pub(crate) mod subjects;
mod uris;

use std::sync::Arc;
use std::time::Duration;

use self::annotations::Annotations;
use futures_util::future::BoxFuture;
use serde_json::{Value, json};
use tokio::sync::oneshot;
use tokio::time::timeout;
use vesta_common::jobs::Schedule;
use vesta_storage::audit::Entry;

use crate::command_registry::{AuthorizedInput, Call, Caller, Command, Input, text_of};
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

/// How long an action that works without the database waits for each of its two writes to the audit log.
const OPTIONAL_WRITE_TIMEOUT: Duration = Duration::from_secs(1);

/// What the audit log records about an action.
pub(crate) struct AuditedAction {
    pub(crate) caller: Caller,
    pub(crate) name: &'static str,
    pub(crate) domain: String,
    /// A JSON object without secrets.
    pub(crate) input: String,
    /// Whether the action runs even if its entry cannot be written.
    pub(crate) works_without_database: bool,
}

impl AuditedAction {
    /// Writes the entry, runs `work`, and adds the outcome to the entry.
    pub(crate) async fn run<T>(self, admin: &Arc<Admin>, work: impl Future<Output = Result<T>>) -> Result<T> {
        if self.works_without_database {
            return self.run_without_waiting(admin, work).await;
        }
        let entry = begin_entry(admin, &self.caller, self.name, &self.domain, &self.input).await?;
        let outcome = work.await;
        finish_entry(admin, entry, failure_of(&outcome)).await;
        outcome
    }

    /// Runs `work` even if the database is unavailable. A task writes the entry and its outcome, and this function
    /// waits at most `OPTIONAL_WRITE_TIMEOUT` for each write. The task signals a finished write by dropping a sender.
    async fn run_without_waiting<T>(self, admin: &Arc<Admin>, work: impl Future<Output = Result<T>>) -> Result<T> {
        let (report_begun, begun) = oneshot::channel::<()>();
        let (report_failure, failure) = oneshot::channel();
        let (report_finished, finished) = oneshot::channel::<()>();
        let writer = admin.clone();
        admin.router.spawn(async move {
            let entry = begin_entry(&writer, &self.caller, self.name, &self.domain, &self.input).await;
            drop(report_begun);
            match (entry, failure.await) {
                (Ok(entry), Ok(failure)) => finish_entry(&writer, entry, failure).await,
                _ => tracing::warn!(
                    command = self.name,
                    input = self.input,
                    "cannot write to the audit log; check the database"
                ),
            }
            drop(report_finished);
        });
        let _ = timeout(OPTIONAL_WRITE_TIMEOUT, begun).await;
        let outcome = work.await;
        let _ = report_failure.send(failure_of(&outcome));
        let _ = timeout(OPTIONAL_WRITE_TIMEOUT, finished).await;
        outcome
    }
}

fn failure_of<T>(outcome: &Result<T>) -> Option<Notice> {
    outcome.as_ref().err().map(|error| error.notice.clone())
}

/// Runs a command if its audit entry can be written. An app's back end runs some commands as often as its users chat,
/// so a call that repeats an audited one within the same hour needs no entry (see `repeats`).
pub(crate) fn run_command(
    command: &Command,
    call: Call,
    domain: String,
    input: AuthorizedInput,
) -> BoxFuture<'_, Result<Value>> {
    Box::pin(async move {
        let admin = call.admin.clone();
        let repeat_key = repeats::key(&call.caller, command, &input, now());
        if repeat_key.is_some_and(|key| admin.audited_calls.contains(key)) {
            return command.execute(call, input).await;
        }
        let action = AuditedAction {
            caller: call.caller.clone(),
            name: command.audit_name,
            domain,
            input: redacted_input(command, &input),
            works_without_database: command.works_without_database && call.caller.is_ctl(),
        };
        let outcome = action.run(&admin, command.execute(call, input)).await;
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
    let fields = input.iter().map(|(name, value)| (name.clone(), redacted_value(command, input, name, value)));
    Value::Object(fields.collect()).to_string()
}

/// The value of one input field, without the secrets that it may contain.
fn redacted_value(command: &Command, input: &Input, name: &str, value: &Value) -> Value {
    if let ("setting.update", "set", Value::Array(items)) = (command.name, name, value) {
        return Value::from_iter(items.iter().map(|item| redacted_assignment(&text_of(item))));
    }
    if command.name.starts_with("webhook.") && name == "url" {
        return without_path(&text_of(value)).into();
    }
    if holds_server_urls(command, input, name) {
        let redact = |urls: &Value| Value::from(redact_url_lines(&text_of(urls)));
        return match value {
            Value::Array(items) => items.iter().map(redact).collect(),
            single => redact(single),
        };
    }
    let is_hidden = command.input(name).is_some_and(|field| field.is_private())
        || (name == "value" && sets_secret(command, input))
        || (name == "settings" && names_room_password(value));
    if is_hidden { "(hidden)".into() } else { value.clone() }
}

/// Whether the input's `value` is that of a secret: a room's password, a secret setting, or a property.
fn sets_secret(command: &Command, input: &Input) -> bool {
    let sets_room_password = input.get("name").is_some_and(names_room_password);
    let sets_secret_setting =
        input.get("key").is_some_and(|key| crate::state::settings::is_secret_setting(&text_of(key)));
    // Any property may hold a secret that its key does not suggest.
    let sets_property = command.name == "property.set";
    sets_room_password || sets_secret_setting || sets_property
}

/// Whether the value mentions `muc#roomconfig_roomsecret`, the form field for a room's password.
fn names_room_password(value: &Value) -> bool {
    text_of(value).to_lowercase().contains("roomsecret")
}

/// Whether an input field holds the URLs of servers, which may include credentials.
fn holds_server_urls(command: &Command, input: &Input, field: &str) -> bool {
    match command.name.split('.').next() {
        Some("setting") => field == "value" && input.get("key").is_some_and(|key| is_url_key(&text_of(key))),
        Some("ldap" | "oidc" | "jwt" | "plugin") => is_url_key(field),
        _ => false,
    }
}

/// Hides the credentials and the path of a URL, because many services put a token into the path of a webhook's URL.
pub(crate) fn without_path(url: &str) -> String {
    let url = redact_url(url);
    let slashes_before_path = if url.contains("://") { 2 } else { 0 };
    match url.match_indices('/').nth(slashes_before_path) {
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
    // A URL ends at a double quote or at a space.
    let parts = error.split('"').map(|part| Vec::from_iter(part.split(' ').map(redact)).join(" "));
    Vec::from_iter(parts).join("\"")
}

/// A setting's `KEY=VALUE` without secrets.
fn redacted_assignment(assignment: &str) -> String {
    match assignment.split_once('=') {
        // `true` and `false` are not hidden, even if the key suggests a secret.
        Some((key, value)) if is_secret_key(key) && value.parse::<bool>().is_err() => format!("{key}={HIDDEN}"),
        Some((key, urls)) if is_url_key(key) => {
            format!("{key}={}", redact_url_lines(urls))
        }
        Some(_) => assignment.into(),
        None => HIDDEN.into(),
    }
}

/// Writes an entry with the outcome `started`.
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

/// Replaces an entry's outcome with `done`, or with the failure.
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
        schedule.wait(pause).await;
        pause = MAINTENANCE_INTERVAL;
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
        let caller = Caller::unrestricted("the server", "server");
        let no_domain = "";
        record_entry(&admin, &caller, "cluster.reshard", no_domain, &input, None).await;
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
