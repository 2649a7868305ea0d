//! Commands that manage plug-ins, webhooks and rules. Each is one row of the run-time settings, which reach all nodes
//! within seconds.

mod bare_names;
pub(super) mod bridges;
mod plugins;
mod rules;
mod webhooks;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::command_registry::{Call, Input, Registry};
use crate::error::{Error, Notice, Result};
use crate::types::Done;

pub(super) fn register(registry: &mut Registry) {
    plugins::register(registry);
    webhooks::register(registry);
    rules::register(registry);
}

/// One of the lists in `[plugins]`: gRPC plug-ins, webhooks or rules.
trait ExtensionList {
    /// One of [`crate::state::settings::PLUGIN_LIST_KEYS`].
    const SETTINGS_KEY: &str;
    /// The English noun, which also selects a notice's translation.
    const KIND: &str;

    /// Whether this list in `config` has an entry called `name`.
    fn is_configured(config: &vesta_plugins::Config, name: &str) -> bool;
}

#[derive(Deserialize, JsonSchema)]
struct Named {
    /// The name that it was added under.
    name: String,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(transform = crate::types::mark_fields_unchanged_if_omitted)]
struct Switch {
    /// Whether it is in use.
    enabled: Option<bool>,
}

/// The scope of the settings row that stores the entry called `name`.
fn entry_scope<L: ExtensionList>(name: &str) -> String {
    format!("{}/{name}", L::SETTINGS_KEY)
}

fn is_in_file<L: ExtensionList>(call: &Call, name: &str) -> bool {
    call.configuration.file_plugins().is_some_and(|config| L::is_configured(config, name))
}

fn in_file_error<L: ExtensionList>(name: &str) -> Error {
    let kind = L::KIND;
    failure!(
        Conflict,
        "extension-in-file",
        "the configuration file defines the {kind} {name}, so change it there",
        name
    )
    .at("name")
}

fn missing_error<L: ExtensionList>(name: &str) -> Error {
    not_found!("extension-not-found", "there is no {kind} {name}", name, kind = L::KIND)
}

fn changed<L: ExtensionList>(name: &str) -> Notice {
    notice!("extension-changed", "Changed the {kind} {name}.", name, kind = L::KIND)
}

/// The stored settings of the plug-in, webhook or rule called `name`, if there are any. Fails if only the
/// configuration file defines it.
async fn stored_entry<L: ExtensionList>(call: &Call, name: &str) -> Result<Option<Input>> {
    call.refresh_settings().await?;
    let scope = entry_scope::<L>(name);
    match call.load_setting_entries().await?.iter().find(|it| it.scope == scope) {
        Some(entry) => serde_json::from_str(&entry.value)
            .map_err(|error| failure!(Unavailable, "configuration-invalid", "{rest}", rest = error.to_string())),
        None if L::is_configured(&call.configuration.plugins(), name) => Err(in_file_error::<L>(name)),
        None => Ok(None),
    }
}

async fn require_entry<L: ExtensionList>(call: &Call, name: &str) -> Result<Input> {
    stored_entry::<L>(call, name).await?.ok_or_else(|| missing_error::<L>(name))
}

/// Completes the bare user names in an entry, and stores it.
async fn save_entry<L: ExtensionList>(call: &Call, name: &str, mut entry: Input) -> Result<()> {
    // The file's entry overrides a stored one of the same name, which can then only be removed.
    if is_in_file::<L>(call, name) {
        return Err(in_file_error::<L>(name));
    }
    let stored = stored_entry::<L>(call, name).await?.unwrap_or_default();
    bare_names::complete(call, &mut entry, &stored).await?;
    call.put_entry(&entry_scope::<L>(name), L::SETTINGS_KEY, Some(&Value::from(entry).to_string())).await
}

/// Converts the form of a plug-in, webhook or rule to its `name` field and the JSON object to store, omitting null
/// fields.
fn form_to_entry(form: &impl Serialize) -> Result<(String, Input)> {
    let Ok(Value::Object(mut entry)) = serde_json::to_value(form) else {
        return Err(invalid!("input-invalid", "{rest}", rest = "the input is not an object"));
    };
    entry.retain(|_, value| !value.is_null());
    let name = entry.get("name").and_then(Value::as_str).unwrap_or_default().to_owned();
    Ok((name, entry))
}

async fn add<L: ExtensionList>(call: &Call, form: impl Serialize) -> Result<Notice> {
    let (name, entry) = form_to_entry(&form)?;
    if stored_entry::<L>(call, &name).await?.is_some() {
        let error = failure!(Conflict, "extension-exists", "the {kind} {name} exists already", name, kind = L::KIND);
        return Err(error.at("name"));
    }
    save_entry::<L>(call, &name, entry).await?;
    Ok(notice!("extension-added", "Added the {kind} {name}.", name, kind = L::KIND))
}

/// Updates the fields that `form` sets. An empty string removes a field, unless the field's value is already the empty
/// string.
async fn update<L: ExtensionList>(call: &Call, form: impl Serialize) -> Result<Notice> {
    let (name, fields) = form_to_entry(&form)?;
    let mut entry = require_entry::<L>(call, &name).await?;
    for (field, value) in fields {
        let is_removal = value == "" && entry.get(&field) != Some(&value);
        if is_removal {
            entry.remove(&field);
        } else {
            entry.insert(field, value);
        }
    }
    save_entry::<L>(call, &name, entry).await?;
    Ok(changed::<L>(&name))
}

/// Replaces a plug-in, webhook or rule. It keeps its secret unless a new one is given, and stays enabled or disabled.
async fn replace<L: ExtensionList>(call: Call, form: impl Serialize) -> Result<Done> {
    let (name, mut entry) = form_to_entry(&form)?;
    let stored = require_entry::<L>(&call, &name).await?;
    for (key, value) in stored.into_iter().filter(|(key, _)| key == "secret" || key == "enabled") {
        entry.entry(key).or_insert(value);
    }
    save_entry::<L>(&call, &name, entry).await?;
    Ok(changed::<L>(&name).into())
}

async fn set_enabled<L: ExtensionList, const ENABLED: bool>(call: Call, Named { name }: Named) -> Result<Done> {
    let mut entry = require_entry::<L>(&call, &name).await?;
    entry.insert("enabled".into(), ENABLED.into());
    save_entry::<L>(&call, &name, entry).await?;
    if ENABLED {
        done!("extension-enabled", "Enabled the {kind} {name}.", name, kind = L::KIND)
    } else {
        done!("extension-disabled", "Disabled the {kind} {name}.", name, kind = L::KIND)
    }
}

async fn remove<L: ExtensionList>(call: Call, Named { name }: Named) -> Result<Done> {
    require_entry::<L>(&call, &name).await?;
    call.put_entry(&entry_scope::<L>(&name), L::SETTINGS_KEY, None).await?;
    done!("extension-removed", "Removed the {kind} {name}.", name, kind = L::KIND)
}

/// Serializes a password field's real value instead of redacting it, so that the entry can be stored.
fn serialize_unredacted<S: serde::Serializer>(
    secret: &Option<crate::types::Password>,
    serializer: S,
) -> std::result::Result<S::Ok, S::Error> {
    secret.as_ref().map(|it| String::from_utf8_lossy(it.expose())).serialize(serializer)
}
