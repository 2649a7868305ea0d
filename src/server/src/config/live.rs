//! Holds the current configuration, which SIGHUP reloads, and applies changed values while the server runs.

use std::fmt::Display;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use tokio::sync::watch;
use vesta_telemetry::{Family, label_set};

use super::{ConfigError, Settings};

/// How often files with secrets are checked for changes.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The keys for which any new value takes effect without a restart.
const RELOADABLE_KEYS: [&str; 9] = [
    "storage.replica_url",
    "storage.replica_url_file",
    "storage.url_file",
    "storage.password_file",
    "redis.url_file",
    "redis.password_file",
    "telemetry.log",
    "telemetry.headers",
    "telemetry.headers_file",
];

label_set! {
    /// The label of [`RELOAD_COUNTER`].
    pub struct ReloadLabel { result: &'static str = ["success", "failure"] }
}

/// Counts reloads of the configuration and of secrets, by result.
pub static RELOAD_COUNTER: LazyLock<Family<ReloadLabel, Counter>> = LazyLock::new(Family::default);

/// Counts one reload.
pub fn count_reload(is_ok: bool) {
    RELOAD_COUNTER.get_or_create(&ReloadLabel { result: if is_ok { "success" } else { "failure" } }).inc();
}

/// The latest configuration. Clones see the same updates.
#[derive(Clone)]
pub struct LiveSettings {
    latest: watch::Sender<Arc<Settings>>,
    /// The log level that was chosen at run time.
    chosen_log_level: Arc<Mutex<Option<String>>>,
}

impl LiveSettings {
    /// Starts with `settings`.
    pub fn new(settings: Settings) -> Self {
        Self { latest: watch::Sender::new(Arc::new(settings)), chosen_log_level: Arc::default() }
    }

    /// The latest configuration.
    pub fn get(&self) -> Arc<Settings> {
        self.latest.borrow().clone()
    }

    /// Sets the log level that was chosen at run time.
    pub fn set_log_level(&self, directives: &str) {
        *self.chosen_log_level.lock() = Some(directives.to_owned());
    }

    /// The log level from the configuration file, if it sets one, and otherwise the level chosen at run time.
    pub fn log_level(&self) -> String {
        let settings = self.get();
        let chosen = if settings.explicit.sets("telemetry.log") { None } else { self.chosen_log_level.lock().clone() };
        chosen.unwrap_or_else(|| settings.telemetry.log.clone())
    }

    /// Publishes a reloaded configuration.
    pub fn replace(&self, settings: Settings) {
        self.latest.send_replace(Arc::new(settings));
    }

    /// Calls `action` after each reload. Never returns.
    pub async fn on_reload(self, action: impl Fn()) {
        let mut reloads = self.latest.subscribe();
        while reloads.changed().await.is_ok() {
            action();
        }
    }

    /// Calls `apply` whenever `read` returns a value that differs from `current`, checking after each reload and every
    /// few seconds. If `read` or `apply` fails, the old value stays in use. Never returns.
    pub async fn watch_changes<T: PartialEq, E: Display>(
        self,
        description: &'static str,
        mut current: T,
        read: impl Fn(&Settings) -> Result<T, ConfigError>,
        apply: impl Fn(&T) -> Result<(), E>,
    ) {
        let mut reloads = self.latest.subscribe();
        let mut last_error = None;
        loop {
            // Wake on a reload or after the poll interval, whichever comes first.
            let _ = tokio::time::timeout(POLL_INTERVAL, reloads.changed()).await;
            let error = reload_value(&self.get(), description, &mut current, &read, &apply).err();
            // An error that persists is reported only once.
            if error != last_error
                && let Some(error) = &error
            {
                tracing::error!(%error, "cannot reload the {description}; keeping the old value");
                count_reload(false);
            }
            last_error = error;
        }
    }
}

/// Reads a value from `settings`. If it differs from `current`, applies it and stores it in `current`. On a failure,
/// returns the error's text and leaves `current` unchanged.
fn reload_value<T: PartialEq, E: Display>(
    settings: &Settings,
    description: &'static str,
    current: &mut T,
    read: &impl Fn(&Settings) -> Result<T, ConfigError>,
    apply: &impl Fn(&T) -> Result<(), E>,
) -> Result<(), String> {
    let value = read(settings).map_err(|error| error.to_string())?;
    if value != *current {
        apply(&value).map_err(|error| error.to_string())?;
        tracing::info!("reloaded the {description}");
        count_reload(true);
        *current = value;
    }
    Ok(())
}

/// The keys that differ between two configurations and take effect only after a restart.
pub fn keys_that_need_a_restart(running: &Settings, reloaded: &Settings) -> Vec<String> {
    let old = serde_json::to_value(running).unwrap_or_default();
    let new = serde_json::to_value(reloaded).unwrap_or_default();
    let root_path = "";
    let mut keys = Vec::new();
    collect_restart_keys(&old, &new, root_path, &mut keys);
    keys
}

/// Compares the two values of the key `path`, descending into tables. Adds each changed key that is not reloadable to
/// `keys`.
fn collect_restart_keys(old: &serde_json::Value, new: &serde_json::Value, path: &str, keys: &mut Vec<String>) {
    if old == new || is_reloadable_change(old, new, path) {
        return;
    }
    let Some(old_fields) = old.as_object() else {
        keys.push(path.to_owned());
        return;
    };
    let mut names = Vec::from_iter(old_fields.keys());
    if let Some(new_fields) = new.as_object() {
        let added_names = new_fields.keys().filter(|name| !old_fields.contains_key(*name));
        names.extend(added_names);
    }
    for name in names {
        let field_path = format!("{path}.{name}");
        collect_restart_keys(&old[name], &new[name], field_path.trim_start_matches('.'), keys);
    }
}

/// Whether the key `path` can change from `old` to `new` while the server runs.
fn is_reloadable_change(old: &serde_json::Value, new: &serde_json::Value, path: &str) -> bool {
    // The database and Redis URLs are reloadable, but switching to or from SQLite, or Redis on or off, needs a restart.
    if ["storage.url", "redis.url"].contains(&path) {
        return is_server_url(old) && is_server_url(new);
    }
    RELOADABLE_KEYS.contains(&path)
}

/// Whether a URL is set and names a server rather than SQLite.
fn is_server_url(value: &serde_json::Value) -> bool {
    value.as_str().is_some_and(|url| url != "sqlite")
}

/// The former name of [`RELOAD_COUNTER`].
#[deprecated(note = "renamed to `RELOAD_COUNTER`")]
pub use RELOAD_COUNTER as RELOADS;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn added_and_removed_table_entries_need_a_restart() {
        let without = Settings::default();
        let mut with = Settings::default();
        with.federation.routes.insert("example".into(), "10.0.0.7:5269".into());
        assert_eq!(keys_that_need_a_restart(&without, &with), ["federation.routes.example"]);
        assert_eq!(keys_that_need_a_restart(&with, &without), ["federation.routes.example"]);
    }
}
