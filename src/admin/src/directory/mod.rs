//! Synchronizes each virtual host with its LDAP directory. In each interval only one router synchronizes, and every step is idempotent.
//!
//! | file | subject |
//! |---|---|
//! | `accounts` | creates, updates and disables accounts |
//! | `memberships` | shared groups, roles and room members |

mod accounts;
mod memberships;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_identity::ldap::{self, Ldap};

use crate::Admin;
use crate::error::{ErrorKind, Result, invalid_input};
use crate::types::{Time, now};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const REPORTED_PROBLEMS_MAX: usize = 20;

/// The outcome of a synchronization.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Report {
    /// When the last attempt ended.
    finished: Option<Time>,
    /// Enabled users in the directory.
    users: usize,
    /// Accounts that were created or updated.
    updated: usize,
    /// Accounts that have lost their access.
    disabled: usize,
    /// Shared groups.
    groups: usize,
    /// The errors of the last attempt.
    problems: Vec<String>,
}

impl Report {
    /// Adds an error to `problems` and returns `None`, so that the synchronization can continue.
    fn record_failure<T>(&mut self, subject: impl std::fmt::Display, outcome: Result<T>) -> Option<T> {
        if let Some(error) = outcome.as_ref().err().filter(|_| self.problems.len() < REPORTED_PROBLEMS_MAX) {
            self.problems.push(format!("{subject}: {error}"));
        }
        outcome.ok()
    }
}

/// The state stored between synchronizations. It lists the groups and room members that synchronization has added, so
/// that only those are ever removed.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct SyncState {
    pub(crate) report: Report,
    groups: BTreeSet<String>,
    rooms: BTreeMap<String, BTreeSet<String>>,
}

pub(crate) async fn run(admin: Arc<Admin>) {
    // When this router last tried to take each host's synchronization lease.
    let mut last_lease_attempt = BTreeMap::<String, u64>::new();
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let mut due = Vec::new();
        for host in
            admin.hosts_with_provider(ldap::PROVIDER_NAME).into_iter().filter(|_| admin.router.feature_level() > 0)
        {
            let Ok(settings) = admin.identity_settings(&host) else { continue };
            let interval = settings.ldap.sync_interval.0;
            if last_lease_attempt.get(&host).is_none_or(|at| at + interval.as_millis() as u64 / 20 < now()) {
                last_lease_attempt.insert(host.clone(), now());
                due.push(synchronize_if_due(&admin, host, interval));
            }
        }
        join_all(due).await;
    }
}

async fn synchronize_if_due(admin: &Arc<Admin>, host: String, interval: Duration) {
    // The lease is 10% shorter than the synchronization interval, because routers poll for the lease and so take it a little late.
    let seconds = (interval.as_secs() * 9 / 10).max(1);
    if admin.increment_counter(&format!("directory {host} {seconds}"), seconds).await == Ok(1)
        && let Err(error) = synchronize(admin, &host).await
    {
        tracing::debug!(host, %error, "cannot synchronize with the directory; retrying");
    }
}

pub(crate) async fn load_state(admin: &Admin, host: &str) -> Result<SyncState> {
    let text = admin.store.directory_sync_state(host).await?.unwrap_or_else(|| "{}".into());
    serde_json::from_str(&text)
        .map_err(|error| invalid_input(format!("the stored state of the directory is corrupt: {error}")))
}

/// Synchronizes one host with its directory. If the directory cannot be read in full, nothing changes.
pub(crate) async fn synchronize(admin: &Arc<Admin>, host: &str) -> Result<Report> {
    let config = admin.identity_settings(host)?.ldap;
    // Read the accounts before the directory, so that a user created after the listing is not mistaken for a removed one.
    let existing = accounts::read_accounts(admin, host).await?;
    let listing = async { Ldap::new(&config, host)?.list().await }
        .await
        .map_err(|cause| ErrorKind::Unavailable.with_detail(cause));
    let mut state = load_state(admin, host).await?;
    let previous_report = std::mem::take(&mut state.report);
    if let Some(listing) = state.report.record_failure("the directory", listing) {
        let mut desired = memberships::DesiredMemberships::new(&config, &listing, &mut state.report);
        let to_create = if config.create_accounts { listing.users.keys().collect() } else { desired.accounts() };
        state.report.users = listing.users.len();
        desired.exclude_accounts(
            &accounts::synchronize_accounts(admin, &listing, &existing, &to_create, &mut state.report).await,
        );
        desired.apply(admin, host, &mut state).await;
    }
    if !state.report.problems.is_empty() && state.report.problems != previous_report.problems {
        tracing::warn!(host, problems = ?state.report.problems, "the directory synchronization is incomplete; run `vesta ctl ldap test`");
    }
    state.report.finished = Some(Time(now()));
    admin.store.put_directory_sync_state(host, &serde_json::json!(state).to_string()).await?;
    Ok(state.report)
}
