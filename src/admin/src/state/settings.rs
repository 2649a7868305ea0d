//! Hosts, settings and bans that change at run time. They are rows in the database, which every router polls and passes on to the
//! connection managers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_storage::administration::settings::StoredSetting;

use super::Admin;
use super::setting_details::SettingDetail;
use crate::error::{ErrorKind, Result, invalid_input};
use crate::services::access::tokens::digest;
use crate::types::now;

/// The key of a settings row that adds a virtual host. The row's `scope` is the host's domain.
pub const HOST_KEY: &str = "host";
/// The key of a settings row that bans an IP address. The row's `scope` is the address, and its value is the end of the ban, in
/// milliseconds since 1970.
pub const BAN_KEY: &str = "ban";
/// Precedes the key of a domain's property, which is stored for scripts and has no effect.
pub const PROPERTY_KEY_PREFIX: &str = "property:";

/// The keys whose values are never shown, logged or sent to connection managers.
pub const SECRET_KEYS: [&str; 3] = vesta_storage::secrets::SECRET_SETTINGS;
/// The names of the lists in `[plugins]`. Each is also the key of the settings rows that hold one list entry as JSON. Such a row's `scope`
/// is `KEY/NAME`.
pub const PLUGIN_LIST_KEYS: [&str; 3] = ["grpc", "webhooks", "rules"];

pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(1);
const SETTING_ROWS_MAX: usize = 10_000;

/// One row of the run-time settings table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The domain that a setting applies to, or empty for all.
    pub scope: String,
    /// A configuration key, [`HOST_KEY`] or [`BAN_KEY`].
    pub key: String,
    /// The value, as text.
    pub value: String,
    /// When the row was written, in milliseconds since 1970.
    pub changed_at: u64,
}

impl Entry {
    /// Reads all rows from the database.
    ///
    /// # Errors
    /// The database query fails.
    pub async fn read_all(store: &vesta_storage::SqlStore) -> std::result::Result<Vec<Self>, vesta_engine::StoreError> {
        let entry = |StoredSetting { scope, key, value, changed_at }| Self { scope, key, value, changed_at };
        Ok(store.settings().await?.into_iter().map(entry).collect())
    }

    /// Returns the settings row as it is sent to connection managers, or `None` if it is not sent. Managers get no secrets but the
    /// keys of uploaded certificates, and of the plug-ins' settings they need only the namespaces.
    pub(crate) fn redacted_for_managers(&self) -> Option<Self> {
        match self.key.as_str() {
            "grpc" => {
                let mut plugin: crate::command_registry::Input = serde_json::from_str(&self.value).ok()?;
                plugin.remove("secret");
                Some(Self { value: serde_json::Value::from(plugin).to_string(), ..self.clone() })
            }
            key if SECRET_KEYS.contains(&key) || PLUGIN_LIST_KEYS.contains(&key) => None,
            key if key.starts_with(PROPERTY_KEY_PREFIX) => None,
            _ => Some(self.clone()),
        }
    }
}

/// Where a value comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Source {
    /// The built-in default.
    Default,
    /// It was set at run time for all domains, and not for this one.
    Inherited,
    /// It was set at run time.
    Database,
    /// The configuration file or the environment sets it, and it cannot be changed at run time.
    File,
}

/// A setting that can change at run time.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct Setting {
    /// The configuration key.
    pub key: String,
    /// The current value. A list is separated by commas.
    pub value: String,
    /// Where the value comes from.
    pub source: Source,
    /// The setting's documentation.
    pub description: String,
}

/// A virtual host's settings for external providers, whether or not they are enabled.
#[derive(Clone, Debug)]
pub struct IdentitySettings {
    /// The LDAP settings.
    pub ldap: vesta_identity::ldap::Config,
    /// The OpenID Connect settings.
    pub oidc: vesta_identity::oidc::Config,
}

/// The server's configuration. The file and the environment take precedence over the run-time settings in the database.
pub trait Configuration: Send + Sync {
    /// The settings of one virtual host, or of all. Fails with the reason if `entries` give an invalid configuration.
    fn describe(&self, entries: &[Entry], domain: Option<&str>) -> std::result::Result<Vec<Setting>, String>;

    /// Every key, including those that only the file can set, in the order of their topics. `entries` may be invalid.
    fn details(&self, _entries: &[Entry], _domain: Option<&str>) -> std::result::Result<Vec<SettingDetail>, String> {
        Ok(Vec::new())
    }

    /// Converts a value from its form in [`SettingDetail`] to the stored text. Fails with the reason if it has the wrong type.
    fn stored_form(&self, _key: &str, text: &str) -> std::result::Result<String, String> {
        Ok(text.into())
    }

    /// Fails with the reason if a new value would not work as written, such as a number outside its range.
    fn check_value(&self, _key: &str, _stored: &str) -> std::result::Result<(), String> {
        Ok(())
    }

    /// Fails with the reason if two hosts, services or components claim one domain under the settings `after`, and did not under `before`
    /// (threat T63). Settings from an earlier release may already have such a collision, and must still load.
    fn check_addresses(&self, _before: &[Entry], _after: &[Entry]) -> std::result::Result<(), String> {
        Ok(())
    }

    /// Maps each domain to the virtual host that would own its data under these run-time settings.
    fn data_owners_by_domain(&self, _entries: &[Entry]) -> std::result::Result<BTreeMap<String, String>, String> {
        Ok(BTreeMap::new())
    }

    /// The LDAP and OpenID Connect settings that this router has applied to a virtual host.
    fn identity(&self, host: &str) -> Option<IdentitySettings>;

    /// The settings for an app's tokens that this router has applied to a virtual host.
    fn jwt(&self, _host: &str) -> Option<vesta_identity::jwt::Config> {
        None
    }

    /// The plug-ins, webhooks and rules that this router has applied.
    fn plugins(&self) -> vesta_plugins::Config;

    /// The plug-ins, webhooks and rules that the configuration file defines.
    fn file_plugins(&self) -> Option<&vesta_plugins::Config> {
        None
    }

    /// The items that the configuration file gives a list, globally or at any host.
    fn file_items(&self, _key: &str) -> Vec<String> {
        Vec::new()
    }

    /// How a virtual host is deployed. `None` if there is no such host.
    fn deployment(&self, _host: &str) -> Option<super::deployment::Deployment> {
        None
    }

    /// How long audit entries are kept. `None` means forever.
    fn audit_retention(&self) -> Option<Duration> {
        None
    }

    /// How long login attempts are kept. Zero turns the login history off.
    fn login_history_retention(&self) -> Duration {
        Duration::ZERO
    }

    /// The settings of the account pages.
    fn account_pages(&self) -> crate::front_ends::account::Config {
        Default::default()
    }

    /// What a virtual host's users can do on the account pages.
    fn account_policy(&self, _host: &str) -> crate::front_ends::account::HostPolicy {
        Default::default()
    }

    /// The URL of a virtual host's chat page, if it has one.
    fn chat_page_url(&self, _host: &str) -> Option<String> {
        None
    }

    /// The console listener's limits per client IP address, and its timeouts.
    fn listener_limits(&self) -> crate::front_ends::listener::Limits {
        Default::default()
    }

    /// Applies the run-time settings to this router's running configuration.
    fn apply(&self, entries: &[Entry]) -> std::result::Result<(), String>;
}

/// The run-time settings that this router has applied, and a hash of them.
#[derive(Default)]
pub(crate) struct AppliedSettings(RwLock<Option<(String, Arc<Vec<Entry>>)>>);

impl AppliedSettings {
    pub(crate) fn get(&self) -> Option<(String, Arc<Vec<Entry>>)> {
        self.0.read().clone()
    }
}

pub(crate) async fn poll_settings(admin: Arc<Admin>) {
    let mut last_summary = None;
    loop {
        let poll = async {
            let summary = Some(admin.store.settings_fingerprint().await?);
            if summary != last_summary {
                admin.refresh_settings().await?;
            }
            Result::Ok(summary)
        };
        match poll.await {
            Ok(summary) => last_summary = summary,
            // The store logs a database outage itself, so debug level is enough here.
            Err(error) => tracing::debug!(%error, "cannot read the run-time settings; retrying"),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

impl Admin {
    /// Whether the run-time settings have been read from the database at least once.
    pub fn has_settings(&self) -> bool {
        self.settings.get().is_some()
    }

    /// The [value](Setting::value) of a setting that this router has applied to a virtual host.
    pub(crate) fn applied_value(&self, host: &str, key: &str) -> Result<String> {
        let entries = self.settings.get().map(|(_, entries)| entries).unwrap_or_default();
        let settings = self.configuration.describe(&entries, Some(host)).map_err(invalid_input)?;
        let value = settings.into_iter().find(|setting| setting.key == key).map(|setting| setting.value);
        value.ok_or_else(|| invalid_input(format!("{key} is not a run-time setting")))
    }

    pub(crate) async fn load_setting_entries(&self) -> Result<Vec<Entry>> {
        Ok(Entry::read_all(&self.store).await?)
    }

    /// Reads the run-time settings from the database and applies them.
    ///
    /// # Errors
    /// The database is unavailable.
    pub async fn refresh_settings(&self) -> Result<()> {
        let entries = self.load_setting_entries().await?;
        let mut current = self.settings.0.write();
        if let Err(error) = self.configuration.apply(&entries) {
            tracing::error!(%error, "the run-time settings conflict with this node's configuration; correct them in the console");
        }
        *current = Some((digest(format!("{entries:?}")), Arc::new(entries)));
        Ok(())
    }

    /// Writes or deletes a row of the run-time settings, if the result is a valid configuration, and applies the change at this router.
    pub(crate) async fn put_entry(&self, scope: &str, key: &str, value: Option<&str>) -> Result<()> {
        self.put_entries(scope, &[(key, value)]).await
    }

    /// Like [`Admin::put_entry`], for several keys in one transaction.
    pub(crate) async fn put_entries(&self, scope: &str, changes: &[(&str, Option<&str>)]) -> Result<()> {
        self.check_entries(&self.load_setting_entries().await?, scope, changes)?;
        self.store.put_settings(scope, changes, now()).await?;
        self.refresh_settings().await
    }

    /// Fails unless these changes to the rows `before` give a valid configuration.
    pub(crate) fn check_entries(&self, before: &[Entry], scope: &str, changes: &[(&str, Option<&str>)]) -> Result<()> {
        let was_valid = self.configuration.describe(before, None).is_ok();
        let entries = with_changes(before, scope, changes);
        let adds_rows = changes.iter().any(|(_, value)| value.is_some());
        if adds_rows && entries.len() > SETTING_ROWS_MAX {
            return Err(ErrorKind::Conflict
                .with_detail(format!("there can be at most {SETTING_ROWS_MAX} domains, settings and bans")));
        }
        // If the stored settings are already invalid, allow any deletion, so that they can be repaired.
        if adds_rows || was_valid {
            self.configuration.describe(&entries, None).map_err(invalid_input)?;
            self.configuration
                .check_addresses(before, &entries)
                .map_err(|cause| ErrorKind::Conflict.with_detail(cause))?;
        }
        Ok(())
    }
}

/// The rows that result from writing these keys. A value of `None` deletes its row.
pub(crate) fn with_changes(before: &[Entry], scope: &str, changes: &[(&str, Option<&str>)]) -> Vec<Entry> {
    let kept = before.iter().filter(|entry| entry.scope != scope || changes.iter().all(|(key, _)| *key != entry.key));
    let written = changes.iter().filter_map(|&(key, value)| {
        Some(Entry { scope: scope.into(), key: key.into(), value: value?.into(), changed_at: 0 })
    });
    kept.cloned().chain(written).collect()
}

/// The former name of [`HOST_KEY`].
#[deprecated(note = "renamed to `HOST_KEY`")]
pub const HOST: &str = HOST_KEY;

/// The former name of [`BAN_KEY`].
#[deprecated(note = "renamed to `BAN_KEY`")]
pub const BAN: &str = BAN_KEY;

/// The LDAP and OpenID Connect keys of [`SECRET_KEYS`]. The length is part of the released type.
#[deprecated(note = "use `SECRET_KEYS`, which is complete")]
pub const SECRETS: [&str; 2] = [SECRET_KEYS[0], SECRET_KEYS[1]];

/// The former name of [`PLUGIN_LIST_KEYS`].
#[deprecated(note = "renamed to `PLUGIN_LIST_KEYS`")]
pub const PLUGIN_LISTS: [&str; 3] = PLUGIN_LIST_KEYS;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[allow(deprecated)]
    fn released_items_keep_their_types() {
        let _ = IdentitySettings { ldap: Default::default(), oidc: Default::default() };
        assert_eq!(SECRETS, ["authentication.ldap.bind_password", "authentication.oidc.client_secret"]);
    }
}
