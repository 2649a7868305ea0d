//! Writes the audit log. An entry is written before its command runs, and completed with the outcome.

use serde_json::Value;

use crate::Admin;
use crate::access::Caller;
use crate::error::Result;
use crate::registry::{Command, Input, text_of};
use crate::types::now;

/// The input as JSON, without passwords. JSON escapes line breaks, so no input can forge an entry (T46).
pub(crate) fn redacted(command: &Command, input: &Input) -> String {
    let is_secret = |text: &str| text.contains("roomsecret");
    let sets_secret = input.get("name").is_some_and(|name| is_secret(&text_of(name)))
        || input.get("key").is_some_and(|key| crate::settings::SECRETS.contains(&text_of(key).as_str()));
    let entries = input.iter().map(|(name, value)| {
        let is_hidden = command.input(name).is_some_and(|field| field.format == "password" || field.is_file())
            || (name == "value" && sets_secret)
            || (name == "settings" && is_secret(&text_of(value)));
        (name.clone(), if is_hidden { "(hidden)".into() } else { value.clone() })
    });
    Value::Object(entries.collect()).to_string()
}

pub(crate) async fn begin(admin: &Admin, caller: &Caller, command: &str, domain: &str, input: &str) -> Result<u64> {
    let sql = "INSERT INTO audit_log (at, actor, via, command, domain, input, outcome) \
               VALUES ($1, $2, $3, $4, $5, $6, 'started') RETURNING id";
    let params =
        [now().into(), caller.name.as_str().into(), caller.via.into(), command.into(), domain.into(), input.into()];
    Ok(admin.store.query(sql, &params).await?.first().map_or(Ok(0), |row| row.number("id"))?)
}

pub(crate) async fn finish(admin: &Admin, entry: u64, error: Option<String>) {
    let outcome = error.map_or_else(|| "done".into(), |error| format!("failed: {}", error.escape_debug()));
    let sql = "UPDATE audit_log SET outcome = $2 WHERE id = $1";
    if let Err(error) = admin.store.query(sql, &[entry.into(), outcome.as_str().into()]).await {
        tracing::warn!(entry, %error, "cannot record a command's outcome; its audit entry stays \"started\"");
    }
}

/// Records something that has happened already. If the database is unavailable, the entry goes to the log instead.
pub(crate) async fn record(
    admin: &Admin,
    caller: &Caller,
    command: &str,
    domain: &str,
    input: &Value,
    error: Option<String>,
) {
    match begin(admin, caller, command, domain, &input.to_string()).await {
        Ok(entry) => finish(admin, entry, error).await,
        Err(error) => tracing::warn!(actor = caller.name, command, %input, %error, "cannot write to the audit log"),
    }
}
