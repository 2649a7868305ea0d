//! Finds the value of every key and where it comes from, for one domain or for all.

use std::collections::BTreeMap;

use serde_json::json;
use vesta_admin::setting_details::{HIDDEN, SettingDetail, ValueKind, is_secret_key};
use vesta_admin::settings::{Entry, Source};

use super::keys::{KEYS, Key};
use super::topics::Place;
use crate::config::authentication::Authentication;
use crate::config::load::host_modules_config;
use crate::config::runtime::{contains_path, effective_settings, host_table, is_per_host};
use crate::config::{ConfigError, Settings};

/// Describes every key. Each value is read from its own source, so that invalid `entries` can be seen and repaired.
pub(crate) fn details(
    file: &Settings,
    entries: &[Entry],
    domain: Option<&str>,
) -> Result<Vec<SettingDetail>, ConfigError> {
    let defaults = json!(Settings::default());
    let mut file_values = file_values(file, domain)?;
    if let Some(ldap) = effective_ldap(file, entries, domain) {
        file_values["authentication"]["ldap"] = json!(ldap);
    }
    // The run-time values by key, and then by scope. A scope is a domain, or empty for all domains.
    let mut stored: BTreeMap<&str, BTreeMap<&str, &str>> = BTreeMap::new();
    for entry in entries {
        stored.entry(&entry.key).or_default().insert(&entry.scope, &entry.value);
    }
    let host_tables = BTreeMap::from_iter(
        file.hosts.iter().filter_map(|host| Some((host.domain.as_str(), host_table(file, &host.domain)?))),
    );
    let detail = |key: &Key| {
        let per_domain = is_per_host(&key.name);
        let by_scope = if key.is_runtime { stored.get(key.name.as_str()) } else { None };
        let stored_for = |scope: &str| Some(key.show_stored(by_scope?.get(scope)?));
        let is_in_scope = per_domain || domain.is_none();
        let own = if is_in_scope { stored_for(domain.unwrap_or_default()) } else { None };
        let inherited = domain.and_then(|_| stored_for(""));
        // The domains that have a value of their own. They are listed only in the view of all domains.
        let in_file = host_tables.iter().filter(|(_, table)| per_domain && contains_path(table, &key.name));
        let mut overriding = Vec::from_iter(in_file.map(|(host, _)| *host));
        let is_set_by_file = file.explicit.sets(&key.name) || domain.is_some_and(|it| overriding.contains(&it));
        if per_domain && !is_set_by_file {
            overriding.extend(by_scope.into_iter().flat_map(|it| it.keys().copied()));
        }
        overriding.retain(|scope| domain.is_none() && !scope.is_empty());
        overriding.sort_unstable();
        overriding.dedup();
        let (source, value) = match (&own, &inherited) {
            _ if is_set_by_file => (Source::File, key.show(&file_values)),
            (Some(value), _) => (Source::Database, value.clone()),
            (_, Some(value)) => (Source::Inherited, value.clone()),
            _ => (Source::Default, key.show(&file_values)),
        };
        SettingDetail {
            choices: key.schema.items().unwrap_or(key.schema).variants().into_iter().map(str::to_owned).collect(),
            default: key.show(&defaults),
            source,
            file_only: !key.is_runtime,
            per_domain,
            editable: key.is_runtime && is_in_scope && !is_set_by_file,
            resettable: own.is_some(),
            inherited,
            overriding_domains: overriding.into_iter().map(str::to_owned).collect(),
            description: key.schema.description().unwrap_or_default().replace('\n', " "),
            ..file_detail(key.name.clone(), key.place, key.kind, value)
        }
    };
    let mut all = Vec::from_iter(KEYS.iter().map(detail));
    add_extension_keys("extensions", &file.extensions, &mut all);
    all.sort_by_cached_key(|it| Place::of(&it.key));
    Ok(all)
}

/// The configuration file with its defaults, and with the overrides that it has for `domain`.
fn file_values(file: &Settings, domain: Option<&str>) -> Result<serde_json::Value, ConfigError> {
    let mut values = json!(file);
    if let Some(host) = file.hosts.iter().find(|host| Some(host.domain.as_str()) == domain) {
        values["authentication"] = json!(Authentication::for_host(file, host)?);
        values["modules"] = json!(host_modules_config(&file.modules, host)?);
    }
    Ok(values)
}

/// The LDAP settings with their preset's values. `None` if `entries` are invalid.
fn effective_ldap(file: &Settings, entries: &[Entry], domain: Option<&str>) -> Option<vesta_identity::ldap::Config> {
    let mut settings = effective_settings(file, entries).ok()?;
    if let Some(host) = settings.hosts.iter().find(|host| Some(host.domain.as_str()) == domain) {
        return Some(Authentication::for_host(&settings, host).ok()?.ldap);
    }
    settings.authentication.ldap.apply_preset(|key| file.explicit.sets(&format!("authentication.ldap.{key}")));
    Some(settings.authentication.ldap)
}

/// An extension declares no schema, so any of its texts may be a secret.
fn add_extension_keys(path: &str, table: &toml::Table, all: &mut Vec<SettingDetail>) {
    for (name, value) in table {
        let key = format!("{path}.{name}");
        let (kind, text) = match value {
            toml::Value::Table(table) => {
                add_extension_keys(&key, table, all);
                continue;
            }
            toml::Value::Boolean(_) => (ValueKind::Switch, value.to_string()),
            toml::Value::Integer(_) | toml::Value::Float(_) if !is_secret_key(name) => {
                (ValueKind::Number, value.to_string())
            }
            _ => (ValueKind::Secret, HIDDEN.into()),
        };
        all.push(file_detail(key, Place::of(path), kind, text));
    }
}

/// An undocumented key that only the file sets.
fn file_detail(key: String, place: Place, kind: ValueKind, value: String) -> SettingDetail {
    SettingDetail {
        key,
        topic: place.topic,
        section: place.section,
        kind,
        choices: Vec::new(),
        value,
        default: String::new(),
        source: Source::File,
        file_only: true,
        per_domain: false,
        editable: false,
        resettable: false,
        inherited: None,
        overriding_domains: Vec::new(),
        description: String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_stored_value_is_shown_and_can_be_reset() {
        let key = "limits.roster_items";
        let entry = Entry { scope: String::new(), key: key.into(), value: "many".into(), changed_at: 0 };
        let found =
            details(&Settings::default(), &[entry], None).unwrap().into_iter().find(|it| it.key == key).unwrap();
        assert_eq!((found.value.as_str(), found.source, found.resettable), ("many", Source::Database, true));
    }

    #[test]
    fn secrets_of_the_file_are_hidden() {
        let file = "storage.url = 'postgres://ann:hush@db/vesta'
            redis.url = 'redis://:hush@a:6379,b:6379'
            telemetry = { otlp = 'https://otel/?key=hush', headers = { x-key = 'hush' } }
            components.external = [{ domain = 'bot.localhost', secret = 'hush' }]
            extensions.mine = { licence = 'hush', nested = { list = ['hush'] } }";
        let shown = format!("{:?}", details(&toml::from_str(file).unwrap(), &[], None).unwrap());
        assert!(!shown.contains("hush") && shown.contains("bot.localhost") && shown.contains("mine.nested.list"));
    }
}
