//! The rows of the run-time settings that a store keeps in memory. `administration/settings_changes` updates them.

use std::sync::Arc;

use parking_lot::Mutex;

/// A row of the run-time settings table.
#[derive(Clone, Debug)]
pub struct StoredSetting {
    /// The domain that the setting applies to, or empty for all domains.
    pub scope: String,
    /// The setting's key.
    pub key: String,
    /// The setting's value, as text.
    pub value: String,
    /// The time of the last change, in milliseconds since the Unix epoch.
    pub changed_at: u64,
}

/// The number of an entry in the log of changes, and the random number that tells it from that entry in another history
/// of the database.
pub(super) type Fingerprint = (u64, u64);

pub(super) type SettingsCache = Mutex<Option<Arc<CachedSettings>>>;

pub(super) struct CachedSettings {
    /// The rows are at least as new as this entry.
    pub(super) fingerprint: Fingerprint,
    /// Sorted by scope and key.
    pub(super) rows: Vec<StoredSetting>,
}
