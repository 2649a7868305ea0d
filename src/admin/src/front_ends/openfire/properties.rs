//! The routes for system properties. One with a counterpart reads and changes that run-time setting. The others are
//! only stored.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::call::{Call, required};
use super::failure::{Failure, Outcome};
use crate::command_registry::text_of;
use crate::commands::configuration::properties::HIDDEN;
use crate::error::{ErrorKind, Result};

const DOMAIN_PROPERTY: &str = "xmpp.domain";
/// Turns on sign-up, for which its module must be enabled too.
const SIGN_UP_PROPERTY: &str = "register.inband";
const SIGN_UP_MODULE_SETTING: &str = "modules.registration.enabled";
const FILE_SIZE_PROPERTY: &str = "plugin.httpfileupload.maxFileSize";
/// Stands for no limit. Clients are told the size, and this is the largest integer that JavaScript reads exactly.
const UNLIMITED_FILE_SIZE: &str = "9007199254740991";

/// The properties that are settings of the caller's domain.
const DOMAIN_SETTINGS: [(&str, &str); 18] = [
    (SIGN_UP_PROPERTY, "modules.registration.new_accounts"),
    ("register.password", "modules.registration.password_change"),
    ("conversation.messageArchiving", "modules.archive.enabled"),
    ("conversation.maxAge", "modules.archive.retention_days"),
    ("xmpp.privateStorageEnabled", "modules.private.enabled"),
    ("xmpp.pep.enabled", "modules.pep.enabled"),
    ("xmpp.pubsub.enabled", "modules.pubsub.enabled"),
    ("plugin.search.serviceEnabled", "modules.search.enabled"),
    (FILE_SIZE_PROPERTY, "modules.upload.file_bytes_max"),
    ("ldap.baseDN", "authentication.ldap.base_dn"),
    ("ldap.adminDN", "authentication.ldap.bind_dn"),
    ("ldap.adminPassword", "authentication.ldap.bind_password"),
    ("ldap.startTlsEnabled", "authentication.ldap.starttls"),
    ("ldap.usernameField", "authentication.ldap.username_attribute"),
    ("ldap.usernameSuffix", "authentication.ldap.username_suffix"),
    ("ldap.nameField", "authentication.ldap.vcard.name"),
    ("ldap.emailField", "authentication.ldap.vcard.email"),
    ("ldap.pagedResultsSize", "authentication.ldap.page_size"),
];
/// The properties that are settings of the whole deployment.
const GLOBAL_SETTINGS: [(&str, &str); 2] = [
    ("xmpp.server.dialback.enabled", "federation.dialback"),
    ("sasl.scram-sha-1.iteration-count", "authentication.scram_iterations"),
];

/// The values of `setting.list` or `property.list`, by key.
pub(super) async fn load(call: &Call, command: &str, domain: Option<&str>) -> Result<BTreeMap<String, String>> {
    let rows = call.list(command, json!({ "domain": domain })).await?;
    Ok(rows.iter().map(|row| (text_of(&row["key"]), text_of(&row["value"]))).collect())
}

/// All properties: the stored ones, and those that stand for settings.
async fn load_all(call: &Call) -> Result<BTreeMap<String, String>> {
    let mut all = load(call, "property.list", Some(&call.domain)).await?;
    let mut settings = load(call, "setting.list", None).await?;
    settings.extend(load(call, "setting.list", Some(&call.domain)).await?);
    for (property, setting) in DOMAIN_SETTINGS.into_iter().chain(GLOBAL_SETTINGS) {
        if let Some(value) = settings.remove(setting)
            && !value.is_empty()
        {
            all.insert(property.to_owned(), value);
        }
    }
    // Sign-up is off while its module is disabled, whatever its own setting says.
    if settings.get(SIGN_UP_MODULE_SETTING).is_some_and(|value| value == "false") {
        all.insert(SIGN_UP_PROPERTY.into(), "false".into());
    }
    if all.get(FILE_SIZE_PROPERTY).is_some_and(|size| size == UNLIMITED_FILE_SIZE) {
        all.insert(FILE_SIZE_PROPERTY.into(), "-1".into());
    }
    all.insert(DOMAIN_PROPERTY.into(), call.domain.clone());
    Ok(all)
}

pub(super) async fn list(call: &Call) -> Outcome<Value> {
    let all = load_all(call).await?.into_iter().map(|(key, value)| json!({ "key": key, "value": value }));
    Ok(json!({ "property": Value::from_iter(all) }))
}

pub(super) async fn show(call: &Call) -> Outcome<Value> {
    let key = call.path("propertyKey");
    let all = load_all(call).await?;
    let value = all.get(key).ok_or_else(|| not_found!("property-not-found", "there is no property {key:?}", key))?;
    Ok(json!({ "key": key, "value": value }))
}

pub(super) async fn set(call: &Call) -> Outcome<()> {
    let key = required(&call.body, "key")?;
    let value = call.body["value"].as_str();
    // A script may write back what it has read: a hidden secret, or a value from the configuration file.
    if load_all(call).await?.get(key).map(String::as_str) == value {
        return Ok(());
    }
    if value == Some(HIDDEN) {
        return Err(invalid!("value-is-placeholder", "{HIDDEN} stands for a secret, and is not a value").into());
    }
    // In Openfire, -1 turns a limit off. Vesta always reads a directory in pages, so it uses its default size.
    let value = match (key, value.map(str::trim)) {
        (FILE_SIZE_PROPERTY, Some("-1")) => Some(UNLIMITED_FILE_SIZE),
        ("conversation.maxAge", Some("-1")) => Some("0"),
        ("ldap.pagedResultsSize", Some("-1" | "0")) => None,
        _ => value,
    };
    write(call, key, value).await.map_err(|failure| name_property_in(failure, key))
}

/// Rewords the refusal of an invalid value, so that it names the property that the caller has used.
fn name_property_in(mut failure: Failure, key: &str) -> Failure {
    if failure.error.kind == ErrorKind::Invalid {
        let cause = match failure.error.code() {
            "setting-not-integer" => "it must be a whole number within the setting's range".into(),
            _ => failure.error.to_string(),
        };
        failure.error.notice = failure.error.notice.reworded(|_| format!("{key} is invalid: {cause}"));
    }
    failure
}

pub(super) async fn update(call: &Call) -> Outcome<()> {
    if show(call).await?["key"] != call.body["key"] {
        return Err(invalid!("path-differs", "the key in the body differs from that in the path", name = "key").into());
    }
    set(call).await
}

pub(super) async fn delete(call: &Call) -> Outcome<()> {
    // This read only checks that the property exists.
    show(call).await?;
    write(call, call.path("propertyKey"), None).await
}

/// Sets a property. Without a value, removes it or resets its setting.
async fn write(call: &Call, key: &str, value: Option<&str>) -> Outcome<()> {
    if key == DOMAIN_PROPERTY {
        return Err(Failure::conflict(notice!("name-immutable", "a domain cannot be renamed")));
    }
    if let Some(setting) = setting_for(&DOMAIN_SETTINGS, key) {
        // Turning sign-up on, or resetting it, does the same to its module.
        let changes_module_too = key == SIGN_UP_PROPERTY && value.is_none_or(|it| it.eq_ignore_ascii_case("true"));
        if changes_module_too {
            // Two settings change, so check the second before writing the first.
            setting_change(call, Some(&call.domain), setting, value).await?;
            write_setting(call, Some(&call.domain), SIGN_UP_MODULE_SETTING, value).await?;
        }
        return write_setting(call, Some(&call.domain), setting, value).await;
    }
    if let Some(setting) = setting_for(&GLOBAL_SETTINGS, key) {
        return write_setting(call, None, setting, value).await;
    }
    let command = if value.is_some() { "property.set" } else { "property.remove" };
    call.run(command, json!({ "domain": call.domain, "key": key, "value": value })).await?;
    Ok(())
}

/// The setting that a table gives for the property `key`.
fn setting_for(table: &[(&str, &'static str)], key: &str) -> Option<&'static str> {
    table.iter().find(|(property, _)| *property == key).map(|(_, setting)| *setting)
}

/// Sets a setting, or resets it if there is no value. Without a domain, the setting is that of the whole deployment.
async fn write_setting(call: &Call, domain: Option<&str>, key: &str, value: Option<&str>) -> Outcome<()> {
    if let Some(input) = setting_change(call, domain, key, value).await? {
        call.run(if value.is_some() { "setting.set" } else { "setting.reset" }, input).await?;
    }
    Ok(())
}

/// Checks that a setting can change, and returns the command's input. `None` if the configuration file has this value
/// already.
async fn setting_change(call: &Call, domain: Option<&str>, key: &str, value: Option<&str>) -> Outcome<Option<Value>> {
    let rows = call.list("setting.list", json!({ "domain": domain, "search": key })).await?;
    let Some(current) = rows.into_iter().find(|row| row["key"] == key) else {
        return Err(failure!(Forbidden, "role-too-low", "{key} needs a role for all domains", key).into());
    };
    let is_flag = current["value"] == "true" || current["value"] == "false";
    let value = value.map(|value| if is_flag { value.to_lowercase() } else { value.to_owned() });
    let is_in_file = current["source"] == "file";
    if is_in_file && current["value"].as_str() != value.as_deref() {
        let notice = notice!("setting-in-file", "{key} is set in the configuration file, which takes precedence", key);
        return Err(Failure::conflict(notice));
    }
    Ok((!is_in_file).then(|| json!({ "domain": domain, "key": key, "value": value })))
}
