//! Finds the value of every key and where it comes from, for one domain or for all.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use vesta_admin::setting_details::{HIDDEN, SettingDetail, ValueKind, is_secret_key};
use vesta_admin::settings::{Entry, Source};

use super::keys::{KEYS, Key};
use super::topics::Place;
use crate::config::authentication::Authentication;
use crate::config::load::host_modules_config;
use crate::config::runtime::{contains_path, effective_settings, host_table_at, is_per_host};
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
    let mut stored: BTreeMap<&str, BTreeMap<&str, &str>> = BTreeMap::new();
    for entry in entries {
        stored.entry(&entry.key).or_default().insert(&entry.scope, &entry.value);
    }
    let mut host_tables = BTreeMap::new();
    for (index, host) in file.hosts.iter().enumerate() {
        if let Some(table) = host_table_at(file, index) {
            host_tables.insert(host.domain.as_str(), table);
        }
    }
    let view = SettingsView { domain, file, defaults, file_values, host_tables, stored };
    let mut all = Vec::from_iter(KEYS.iter().map(|key| view.describe(key)));
    add_extension_keys("extensions", &file.extensions, &mut all);
    all.sort_by_cached_key(|detail| Place::of(&detail.key));
    Ok(all)
}

/// The scope of a stored value that applies to all domains. Any other scope is a domain.
const GLOBAL_SCOPE: &str = "";

/// All sources of values, as one domain or all domains see them.
struct SettingsView<'a> {
    /// `None` selects the view of all domains.
    domain: Option<&'a str>,
    file: &'a Settings,
    defaults: serde_json::Value,
    /// The file's values for `domain`, including defaults.
    file_values: serde_json::Value,
    /// The file's `[[hosts]]` tables by domain.
    host_tables: BTreeMap<&'a str, &'a toml::Table>,
    /// The run-time values by key, and then by scope.
    stored: BTreeMap<&'a str, BTreeMap<&'a str, &'a str>>,
}

impl SettingsView<'_> {
    fn describe(&self, key: &Key) -> SettingDetail {
        let per_domain = is_per_host(&key.name);
        let is_in_scope = per_domain || self.domain.is_none();
        let is_set_by_file = self.is_set_by_file(key);
        let own = if is_in_scope { self.stored_value(key, self.domain.unwrap_or(GLOBAL_SCOPE)) } else { None };
        let inherited = if self.domain.is_some() { self.stored_value(key, GLOBAL_SCOPE) } else { None };
        let (source, value) = if is_set_by_file {
            (Source::File, key.show(&self.file_values))
        } else if let Some(value) = &own {
            (Source::Database, value.clone())
        } else if let Some(value) = &inherited {
            (Source::Inherited, value.clone())
        } else {
            (Source::Default, key.show(&self.file_values))
        };
        let item_schema = key.schema.items().unwrap_or(key.schema);
        SettingDetail {
            choices: item_schema.variants().into_iter().map(str::to_owned).collect(),
            default: key.show(&self.defaults),
            source,
            file_only: !key.is_runtime,
            per_domain,
            editable: key.is_runtime && is_in_scope && !is_set_by_file,
            resettable: own.is_some(),
            inherited,
            overriding_domains: self.overriding_domains(key),
            description: key.schema.description().unwrap_or_default().replace('\n', " "),
            ..file_detail(key.name.clone(), key.place, key.kind, value)
        }
    }

    /// Whether the file sets the key, globally or for this view's domain.
    fn is_set_by_file(&self, key: &Key) -> bool {
        let host_table = self.domain.and_then(|domain| self.host_tables.get(domain));
        let is_set_by_host = host_table.is_some_and(|table| contains_path(table, &key.name));
        self.file.explicit.sets(&key.name) || (is_per_host(&key.name) && is_set_by_host)
    }

    /// The key's run-time value in `scope`, as administrators see it.
    fn stored_value(&self, key: &Key, scope: &str) -> Option<String> {
        if !key.is_runtime {
            return None;
        }
        let text = self.stored.get(key.name.as_str())?.get(scope)?;
        Some(key.show_stored(text))
    }

    /// The domains that have a value of their own. They are listed only in the view of all domains.
    fn overriding_domains(&self, key: &Key) -> Vec<String> {
        if self.domain.is_some() || !is_per_host(&key.name) {
            return Vec::new();
        }
        let mut domains = BTreeSet::new();
        for (domain, table) in &self.host_tables {
            if contains_path(table, &key.name) {
                domains.insert(*domain);
            }
        }
        let uses_stored_values = key.is_runtime && !self.is_set_by_file(key);
        if uses_stored_values && let Some(by_scope) = self.stored.get(key.name.as_str()) {
            domains.extend(by_scope.keys().copied());
        }
        domains.remove(GLOBAL_SCOPE);
        domains.into_iter().map(str::to_owned).collect()
    }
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
    let is_relevant = |entry: &&Entry| entry.scope == GLOBAL_SCOPE || Some(entry.scope.as_str()) == domain;
    let entries = Vec::from_iter(entries.iter().filter(is_relevant).cloned());
    let mut settings = effective_settings(file, &entries).ok()?;
    if let Some(host) = settings.hosts.iter().find(|host| Some(host.domain.as_str()) == domain) {
        return Some(Authentication::for_host(&settings, host).ok()?.ldap);
    }
    settings.authentication.ldap.apply_preset(|key| file.explicit.sets(&format!("authentication.ldap.{key}")));
    Some(settings.authentication.ldap)
}

/// Describes the keys of an extension's table. An extension declares no schema, so any of its texts may be a secret.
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
