//! Hosts, settings and bans that change at run time. They are rows in the database, which every router polls and passes
//! on to the connection managers.

use std::sync::Arc;

use parking_lot::RwLock;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_storage::administration::settings::StoredSetting;
pub use vesta_storage::secrets::is_secret_setting;

/// The key of a settings row that adds a virtual host. The row's `scope` is the host's domain.
pub const HOST_KEY: &str = "host";
/// The key of a settings row that suspends the virtual host in its `scope`.
pub(crate) const SUSPENDED_KEY: &str = "suspended";
/// The key of a settings row that marks the virtual host in its `scope` for deletion, which also suspends it.
pub(crate) const DELETING_KEY: &str = "deleting";
/// The key of a settings row that bans an IP address. The row's `scope` is the address, and its value is the end of the
/// ban, in milliseconds since 1970.
pub const BAN_KEY: &str = "ban";
/// The key of the settings row with the uploaded logo, in Base64.
pub(crate) const LOGO_KEY: &str = "logo";
/// Precedes the key of a domain's property, which is stored for scripts and has no effect.
pub const PROPERTY_KEY_PREFIX: &str = "property:";

/// The identity providers' keys for which [`is_secret_setting`] holds. Such values are never shown, logged or sent to
/// connection managers.
pub const SECRET_KEYS: [&str; 3] = vesta_storage::secrets::SECRET_SETTINGS;
/// The names of the lists in `[plugins]`. Each is also the key of the settings rows that hold one list entry as JSON.
/// Such a row's `scope` is `KEY/NAME`.
pub const PLUGIN_LIST_KEYS: [&str; 3] = ["grpc", "webhooks", "rules"];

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

    /// Whether the row suspends the virtual host in its `scope`.
    pub fn suspends_host(&self) -> bool {
        self.key == SUSPENDED_KEY || self.key == DELETING_KEY
    }

    /// Returns the settings row as it is sent to connection managers, or `None` if it is not sent. Managers get no
    /// secrets but the keys of uploaded certificates, and of the plug-ins' settings they need only the namespaces.
    pub(crate) fn redacted_for_managers(&self) -> Option<Self> {
        match self.key.as_str() {
            "grpc" => {
                let mut plugin: vesta_management::command::Input = serde_json::from_str(&self.value).ok()?;
                plugin.remove("secret");
                Some(Self { value: serde_json::Value::from(plugin).to_string(), ..self.clone() })
            }
            key if key == LOGO_KEY || key.starts_with("smtp.") => None,
            key if is_secret_setting(key) || PLUGIN_LIST_KEYS.contains(&key) => None,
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

/// The run-time settings that this router has applied.
#[derive(Default)]
pub(crate) struct AppliedSettings {
    /// The applied rows, and a hash of them.
    pub(crate) applied: RwLock<Option<(String, Arc<Vec<Entry>>)>>,
}

impl AppliedSettings {
    pub(crate) fn get(&self) -> Option<(String, Arc<Vec<Entry>>)> {
        self.applied.read().clone()
    }
}
