//! The report of a host's synchronization with its LDAP directory, and the state that the next synchronization needs.
//! Both are stored in the database as one JSON document per host.
//!
//! Synchronization gives a room its members either one by one, as *personal affiliations*, or as a *reference* to a
//! whole group.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::removal::PendingRemoval;
use crate::error::Error;
use crate::state::Admin;
use crate::types::Time;

const REPORTED_PROBLEMS_MAX: usize = 20;

/// The outcome of a synchronization.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Report {
    /// When the last attempt ended.
    pub(super) finished: Option<Time>,
    /// Enabled users in the directory.
    pub(super) users: usize,
    /// Accounts that were created or updated.
    pub(super) updated: usize,
    /// Accounts that have lost their access.
    pub(super) disabled: usize,
    /// Groups that match the directory.
    pub(super) groups: usize,
    /// The errors of the last attempt.
    pub(super) problems: Vec<String>,
    /// Groups that are kept without members, in case they return to the directory.
    #[serde(default)]
    pub(super) missing_groups: Vec<String>,
    /// A mass removal that waits for confirmation.
    #[schemars(extend("x-column" = false))]
    pub(crate) pending_removal: Option<PendingRemoval>,
}

impl Report {
    /// Adds an error to `problems` and returns `None`, so that the synchronization can continue.
    pub(super) fn record_failure<T>(&mut self, subject: impl Display, outcome: Result<T, impl Display>) -> Option<T> {
        match outcome {
            Ok(value) => Some(value),
            Err(error) => {
                self.record_problem(format!("{subject}: {error}"));
                None
            }
        }
    }

    /// Adds a problem that is not listed yet. When the list is full, one last line says that there are more.
    pub(super) fn record_problem(&mut self, problem: String) {
        if self.problems.contains(&problem) {
            return;
        }
        match self.problems.len() {
            ..REPORTED_PROBLEMS_MAX => self.problems.push(problem),
            REPORTED_PROBLEMS_MAX => self.problems.push("more problems are listed once these are solved".into()),
            _ => {}
        }
    }
}

/// Lists the groups and affiliations that synchronization has added, so that only those are ever removed.
///
/// A router before protocol version 7 drops `sources` and `references`, and deletes those of `groups` that are not in
/// `shared_groups`.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct SyncState {
    pub(crate) report: Report,
    /// The number of users in the last complete listing whose removals were applied.
    pub(super) directory_size: Option<usize>,
    /// The number of groups in the last listing whose roles were applied, including those that the configuration does
    /// not name.
    pub(super) directory_group_count: usize,
    /// The groups whose members the directory decides.
    pub(crate) groups: BTreeSet<String>,
    /// The origin of each of `groups`.
    pub(super) sources: BTreeMap<String, GroupSource>,
    /// The personal affiliations in each room.
    pub(super) rooms: BTreeMap<String, BTreeSet<String>>,
    /// The groups that each room refers to.
    pub(super) references: BTreeMap<String, BTreeSet<String>>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct GroupSource {
    /// The directory group's normalized DN.
    pub(super) dn: String,
    /// Whether the configuration shared the group when it was last applied. `None` before the first time.
    pub(super) was_shared: Option<bool>,
}

pub(crate) async fn load_state(admin: &Admin, host: &str) -> Result<SyncState, Error> {
    let text = admin.store.directory_sync_state(host).await?.unwrap_or_else(|| "{}".into());
    serde_json::from_str(&text).map_err(|cause| {
        invalid!("directory-state-corrupt", "the stored state of the directory is corrupt: {cause}", cause)
    })
}

/// Like [`load_state`], but reads the state, which lists all groups, only if it has changed.
pub(crate) async fn cached_state(admin: &Admin, host: &str) -> Result<Arc<SyncState>, Error> {
    let version = admin.store.directory_sync_version(host).await?;
    if let Some(state) = version.and_then(|it| admin.directory_states.get(host, it)) {
        return Ok(state);
    }
    let state = Arc::new(load_state(admin, host).await?);
    if let Some(version) = version {
        admin.directory_states.insert(host, version, state.clone());
    }
    Ok(state)
}

pub(super) async fn save_state(admin: &Admin, host: &str, state: &SyncState) -> Result<(), Error> {
    Ok(admin.store.put_directory_sync_state(host, &serde_json::json!(state).to_string()).await?)
}
