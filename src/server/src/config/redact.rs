//! Replaces the secrets that no command needs, before a configuration is recorded. The result is still a valid
//! configuration.

use toml::{Table, Value};
use url::Url;
use vesta_admin::setting_details::is_secret_key;

const PLACEHOLDER: &str = "not-recorded";
/// Commands need the database and the bucket, and an extension might refuse the placeholder.
const KEPT_TABLES: [&str; 3] = ["storage", "files", "extensions"];

pub(super) fn redact(configuration: &mut Table) {
    for (key, value) in configuration.iter_mut().filter(|(key, _)| !KEPT_TABLES.contains(&key.as_str())) {
        redact_value(key, value);
    }
}

fn redact_value(key: &str, value: &mut Value) {
    match value {
        Value::Table(table) if key == "telemetry.headers" => table.clear(),
        Value::Table(table) => table.iter_mut().for_each(|(name, value)| redact_value(&format!("{key}.{name}"), value)),
        Value::Array(values) => values.iter_mut().for_each(|value| redact_value(key, value)),
        Value::String(text) if !text.is_empty() => {
            if let Some(replacement) = replacement(key, text) {
                *text = replacement;
            }
        }
        _ => {}
    }
}

fn replacement(key: &str, text: &str) -> Option<String> {
    let is_key_material = [".channel_key", ".private_key", ".service_account"].iter().any(|it| key.ends_with(it));
    // The keys of a `roles` table are the names of groups, which may look like the key of a secret.
    let is_group_name = key.contains(".roles.");
    if (is_secret_key(key) || is_key_material) && !is_group_name {
        return Some(PLACEHOLDER.into());
    }
    let mut url = Url::parse(text).ok()?;
    // Many services put a token into the path or the query of a webhook.
    if key == "plugins.webhooks.url" {
        return Some(format!("{}/{PLACEHOLDER}", url.origin().ascii_serialization()));
    }
    // Any other URL stays as it is, unless it has a password.
    url.password()?;
    url.set_password(Some(PLACEHOLDER)).ok()?;
    Some(url.into())
}
