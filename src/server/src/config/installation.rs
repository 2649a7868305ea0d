//! Tells an import the settings that are in effect, so that it only ever tightens them.

use serde_json::json;
use vesta_import_export::openfire::{CurrentSetting, Installation, SettingSource};

use super::Settings;
use super::authentication::Authentication;
use super::load::host_modules_config;
use super::runtime::{contains_path, is_per_host, is_runtime_key};

impl Installation for Settings {
    fn setting(&self, domain: &str, key: &str) -> Option<CurrentSetting> {
        let mut values = serde_json::to_value(self).ok()?;
        if let Some(host) = self.hosts.iter().find(|host| host.domain == domain) {
            values["authentication"] = json!(Authentication::for_host(self, host).ok()?);
            values["modules"] = json!(host_modules_config(&self.modules, host).ok()?);
        }
        let value_at_key = key.split('.').fold(&values, |value, name| &value[name]);
        let value = serde_json::from_value(value_at_key.clone()).ok()?;
        let host_sets_key = super::runtime::host_table(self, domain).is_some_and(|table| contains_path(table, key));
        let source = if self.explicit.sets(key) || host_sets_key {
            SettingSource::File
        } else if !is_runtime_key(key) {
            SettingSource::FileDefault
        } else if is_per_host(key) {
            SettingSource::Domain
        } else {
            SettingSource::Global
        };
        Some(CurrentSetting { value, source })
    }

    fn has_rule(&self, name: &str) -> bool {
        self.plugins.rules.iter().any(|rule| rule.name == name)
    }
}
