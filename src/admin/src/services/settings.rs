//! Polls, validates and writes the run-time settings.

use std::sync::Arc;
use std::time::Duration;

use crate::error::{ErrorKind, Result};
use crate::services::routers::requests::Request;
use crate::state::Admin;
use crate::state::settings::{Entry, Setting, is_secret_setting};
use crate::support::crypto::digest;
use crate::types::now;

pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A connection manager that starts gets all rows in one frame.
const SETTING_ROWS_MAX: usize = 50_000;

/// Applies the run-time settings again whenever their fingerprint in the database or the configuration file changes.
pub(crate) async fn poll_settings(admin: Arc<Admin>) {
    let mut last_fingerprint = None;
    loop {
        if admin.configuration.take_reloaded_file() {
            admin.apply_reloaded_file();
        }
        let poll = async {
            let fingerprint = Some(admin.store.settings_fingerprint().await?);
            if fingerprint != last_fingerprint {
                admin.refresh_settings().await?;
            }
            Result::Ok(fingerprint)
        };
        match poll.await {
            Ok(fingerprint) => last_fingerprint = fingerprint,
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
        let settings = self.settings_with(&entries, Some(host))?;
        let value = settings.into_iter().find(|setting| setting.key == key).map(|setting| setting.value);
        value.ok_or_else(|| invalid!("setting-not-found", "{key} is not a run-time setting", key))
    }

    /// The settings of one virtual host, or of all. Fails if `entries` give an invalid configuration.
    pub(crate) fn settings_with(&self, entries: &[Entry], domain: Option<&str>) -> Result<Vec<Setting>> {
        self.configuration.list_settings(entries, domain).map_err(|cause| ErrorKind::Invalid.because(cause))
    }

    /// The current rows of the run-time settings.
    pub(crate) async fn load_setting_entries(&self) -> Result<Vec<Entry>> {
        Ok(Entry::read_all(&self.store).await?)
    }

    /// Asks all routers to apply the run-time settings now, and waits for at most the time that their polls take.
    async fn refresh_settings_everywhere(&self) {
        let refresh = self.query_all_routers::<()>(Request::RefreshSettings);
        // A router that fails, or whose release lacks the request, applies the settings in its next poll.
        if let Ok(Err(error)) = tokio::time::timeout(POLL_INTERVAL, refresh).await {
            tracing::debug!(%error, "not all routers have confirmed the run-time settings");
        }
    }

    /// Reads the run-time settings from the database and applies them.
    ///
    /// # Errors
    /// The database is unavailable.
    pub async fn refresh_settings(&self) -> vesta_management::Result<()> {
        let entries = self.load_setting_entries().await?;
        let mut current = self.settings.applied.write();
        self.apply_entries(&entries);
        *current = Some((digest(format!("{entries:?}")), Arc::new(entries)));
        Ok(())
    }

    /// Applies the configuration file with the last run-time settings, so that a reload needs no database.
    fn apply_reloaded_file(&self) {
        let current = self.settings.applied.write();
        match &*current {
            Some((_, entries)) => self.apply_entries(entries),
            None => self.apply_entries(&[]),
        }
    }

    fn apply_entries(&self, entries: &[Entry]) {
        if let Err(error) = self.configuration.apply(entries) {
            tracing::error!(%error, "the run-time settings conflict with this node's configuration; correct them in the console");
        }
    }

    /// Writes or deletes a row of the run-time settings, if the result is a valid configuration, and applies the change
    /// at all routers.
    pub(crate) async fn put_entry(&self, scope: &str, key: &str, value: Option<&str>) -> Result<()> {
        self.put_entries(scope, &[(key, value)]).await
    }

    /// Like [`Admin::put_entry`], for several keys in one transaction.
    pub(crate) async fn put_entries(&self, scope: &str, changes: &[(&str, Option<&str>)]) -> Result<()> {
        self.check_entries(&self.load_setting_entries().await?, scope, changes)?;
        self.store.put_settings(scope, changes, now()).await?;
        self.refresh_settings().await?;
        if !self.router.config.is_single_node() {
            self.refresh_settings_everywhere().await;
        }
        Ok(())
    }

    /// Fails unless these changes to the rows `before` give a valid configuration.
    pub(crate) fn check_entries(&self, before: &[Entry], scope: &str, changes: &[(&str, Option<&str>)]) -> Result<()> {
        let was_valid = self.settings_with(before, None).is_ok();
        let entries = with_changes(before, scope, changes);
        let adds_rows = changes.iter().any(|(_, value)| value.is_some());
        if adds_rows && entries.len() > SETTING_ROWS_MAX {
            let count = SETTING_ROWS_MAX;
            let limit = notice!("setting-limit", "there can be at most {count} domains, settings and bans", count);
            return Err(ErrorKind::Conflict.because(limit));
        }
        // If the stored settings are already invalid, allow any deletion, so that they can be repaired.
        if adds_rows || was_valid {
            self.settings_with(&entries, None)?;
            self.configuration.check_collisions(before, &entries).map_err(|it| ErrorKind::Conflict.because(it))?;
            self.check_secret_destinations(before, &entries, changes)?;
        }
        Ok(())
    }

    /// Fails if the changes, which lead from `before` to `after`, would send a secret that they lack to another server.
    fn check_secret_destinations(
        &self,
        before: &[Entry],
        after: &[Entry],
        changes: &[(&str, Option<&str>)],
    ) -> Result<()> {
        let is_in_section_with_secrets = |key: &str| key.starts_with("smtp.") || key.starts_with("authentication.");
        if !changes.iter().any(|(key, _)| is_in_section_with_secrets(key)) {
            return Ok(());
        }
        let entered = changes.iter().filter(|(key, _)| is_secret_setting(key)).filter_map(|(_, value)| *value);
        let outcome = self.configuration.check_secret_destinations(before, after, &Vec::from_iter(entered));
        outcome.map_err(|cause| ErrorKind::Conflict.because(cause))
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
