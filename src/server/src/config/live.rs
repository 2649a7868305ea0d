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
            let outcome = read(&self.get()).map_err(|error| error.to_string()).and_then(|value| {
                if value != current {
                    apply(&value).map_err(|error| error.to_string())?;
                    tracing::info!("reloaded the {description}");
                    count_reload(true);
                    current = value;
                }
                Ok(())
            });
            let error = outcome.err();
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

/// The keys that differ between two configurations and take effect only after a restart.
pub fn keys_that_need_a_restart(running: &Settings, reloaded: &Settings) -> Vec<String> {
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
    fn collect_changed_keys(old: &serde_json::Value, new: &serde_json::Value, path: &str, out: &mut Vec<String>) {
        match old.as_object() {
            _ if old == new || RELOADABLE_KEYS.contains(&path) => {}
            // The database and Redis URLs are reloadable, but switching to or from SQLite, or Redis on or off, needs a
            // restart.
            _ if ["storage.url", "redis.url"].contains(&path)
                && [old, new].iter().all(|it| it.as_str().is_some_and(|it| it != "sqlite")) => {}
            Some(fields) => {
                let added = new.as_object().into_iter().flat_map(|it| it.keys()).filter(|it| !fields.contains_key(*it));
                for name in fields.keys().chain(added) {
                    collect_changed_keys(&old[name], &new[name], format!("{path}.{name}").trim_start_matches('.'), out);
                }
            }
            None => out.push(path.to_owned()),
        }
    }
    let mut keys = Vec::new();
    let [old, new] = [running, reloaded].map(|settings| serde_json::to_value(settings).unwrap_or_default());
    collect_changed_keys(&old, &new, "", &mut keys);
    keys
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
