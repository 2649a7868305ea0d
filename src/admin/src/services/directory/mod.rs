//! Synchronizes each virtual host with its LDAP directory. In each interval only one router synchronizes, and every
//! step is idempotent.
//!
//! | file | subject |
//! |---|---|
//! | `state` | the report, and the state between synchronizations |
//! | `plan` | the groups, room members and roles that should exist |
//! | `preview`, `removal` | what the plan would remove, and whether that waits for confirmation |
//! | `pending_count` | the metric of the removals that wait |
//! | `accounts` | creates, updates and disables accounts |
//! | `roles`, `groups`, `rooms` | apply the plan |
//!
//! A synchronization reads a *listing* of the directory's users and groups, derives a *plan* from it, and applies the
//! plan. A faulty directory can look as if many users or groups were gone. Such a *mass removal* therefore waits until
//! an administrator confirms its id.

mod accounts;
mod groups;
mod pending_count;
mod plan;
mod preview;
mod removal;
mod roles;
mod rooms;
mod state;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use vesta_common::jobs::{Schedule, Trigger};
use vesta_identity::ldap::{self, DirectoryListing, Ldap};
use vesta_wire::levels;
use vesta_xmpp::BareJid;

use self::accounts::IdentityRecordsByAccount;
use self::groups::GroupWriter;
use self::plan::Plan;
use self::preview::{Preview, directory_size};
use self::removal::PendingRemoval;
use self::rooms::{RoomWriter, has_groups_module};
pub(crate) use self::state::{Report, cached_state, load_state};
use self::state::{SyncState, save_state};
use crate::error::{Result, no_domain};
use crate::state::Admin;
use crate::state::per_engine::PerEngine;
use crate::types::{Domain, Time, now};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How often a router tries to take a host's lease within one synchronization interval.
const LEASE_ATTEMPTS_PER_INTERVAL: u64 = 20;

/// Starts the synchronization of each host when it is due. Runs until shutdown.
pub(crate) async fn run(admin: Arc<Admin>) {
    // When this router last tried to take each host's synchronization lease.
    let mut last_lease_attempt = BTreeMap::<String, u64>::new();
    let mut hosts_with_directory = PerEngine::<Vec<String>>::default();
    let schedule = Schedule::new("directory");
    loop {
        let trigger = schedule.wait(POLL_INTERVAL).await;
        let hosts = hosts_with_directory.get(&admin.router.engine(), |_| {
            let hosts = admin.hosts_with_provider(ldap::PROVIDER_NAME);
            pending_count::retain(&hosts);
            hosts
        });
        let has_joined_cluster = admin.router.feature_level() > 0;
        if !has_joined_cluster {
            continue;
        }
        let mut due = Vec::new();
        for host in hosts.iter().filter(|host| !admin.is_suspended(host)) {
            let Ok(settings) = admin.identity_settings(host) else { continue };
            let interval = settings.ldap.sync_interval.0;
            let attempt_interval_ms = interval.as_millis() as u64 / LEASE_ATTEMPTS_PER_INTERVAL;
            let is_attempt_due = last_lease_attempt.get(host).is_none_or(|at| at + attempt_interval_ms < now());
            if trigger == Trigger::Request || is_attempt_due {
                last_lease_attempt.insert(host.clone(), now());
                due.push(synchronize_if_due(&admin, host.clone(), interval, trigger));
            }
        }
        join_all(due).await;
    }
}

/// Synchronizes the host if that is this router's turn. On the timer, the first router to raise a counter holds the
/// lease for one interval. On an administrator's request, the leader of the host's shard does the work.
async fn synchronize_if_due(admin: &Arc<Admin>, host: String, interval: Duration, trigger: Trigger) {
    // The lease is 10% shorter than the synchronization interval, because routers poll for the lease and so take it a
    // little late.
    let seconds = (interval.as_secs() * 9 / 10).max(1);
    let is_due = match trigger {
        Trigger::Timer => admin.increment_counter(&format!("directory {host} {seconds}"), seconds).await == Ok(1),
        Trigger::Request => BareJid::parse(&host).is_ok_and(|it| admin.router.leads_shard_of(&it)),
    };
    if is_due && let Err(error) = synchronize(admin, &host, None).await {
        tracing::warn!(host, %error, "cannot synchronize with the directory; retrying");
    }
    // Another router may have synchronized.
    match cached_state(admin, &host).await {
        Ok(state) => pending_count::record(&host, &state.report),
        Err(error) => tracing::debug!(host, %error, "cannot read the directory's pending removals"),
    }
}

/// Synchronizes one host with its directory. A mass removal is applied only if its id is `confirmed`.
pub(crate) async fn synchronize(admin: &Arc<Admin>, host: &str, confirmed: Option<&str>) -> Result<Report> {
    let config = &admin.identity_settings(host)?.ldap;
    let domain = &Domain(BareJid::parse(host).map_err(|_| no_domain(host))?);
    // Read the accounts before the directory, so that a user created after the listing is not mistaken for a removed
    // one.
    let existing = accounts::read_accounts(admin, host).await?;
    let names = Vec::from_iter(existing.keys().cloned());
    let listing = async { Ldap::new(config, host)?.list_including(&names).await }.await;
    let mut state = load_state(admin, host).await?;
    let mut report = Report::default();
    let mut pending = state.report.pending_removal.take();
    let listing = report.record_failure("the directory", listing);
    if let Some(listing) = &listing {
        let synchronization = Synchronization { admin, host, domain, config, listing, existing: &existing, confirmed };
        pending = synchronization.apply(pending.as_ref(), &mut state, &mut report).await?;
    }
    if let Some(pending) = &pending {
        report.problems.insert(0, pending.describe(host));
    }
    if !report.problems.is_empty() && report.problems != state.report.problems {
        tracing::warn!(host, problems = ?report.problems, "the directory synchronization is incomplete; run `vesta ctl ldap test`");
    }
    state.report = Report { finished: Some(Time(now())), pending_removal: pending, ..report };
    save_state(admin, host, &state).await?;
    pending_count::record(host, &state.report);
    Ok(state.report)
}

/// One synchronization of a host whose directory has been read.
struct Synchronization<'a> {
    admin: &'a Arc<Admin>,
    host: &'a str,
    domain: &'a Domain,
    config: &'a ldap::Config,
    listing: &'a DirectoryListing,
    /// The host's accounts, as they were before the directory was read.
    existing: &'a IdentityRecordsByAccount,
    /// The id of the mass removal that an administrator has confirmed.
    confirmed: Option<&'a str>,
}

/// Which parts of a plan may be applied.
struct Assessment {
    /// The mass removal that has to wait for confirmation.
    pending: Option<PendingRemoval>,
    /// Whether all groups could be read, both from the directory and from this server.
    are_groups_known: bool,
    /// Whether the roles of the users who stay in the directory may change while a removal waits.
    allows_role_changes: bool,
}

impl Synchronization<'_> {
    /// Updates the accounts, roles and groups. Returns the mass removal that waits for confirmation, if any. `previous`
    /// is the one that waited after the last synchronization.
    async fn apply(
        &self,
        previous: Option<&PendingRemoval>,
        state: &mut SyncState,
        report: &mut Report,
    ) -> Result<Option<PendingRemoval>> {
        let Self { admin, host, domain, config, listing, existing, .. } = *self;
        for problem in &listing.problems {
            report.record_problem(problem.clone());
        }
        // No membership may be derived from an incomplete list of groups. `assess` then reports the groups as unknown,
        // so the empty plan removes nothing.
        let mut plan =
            if listing.has_partial_groups { Plan::default() } else { Plan::new(config, listing, state, report) };
        let Assessment { pending, are_groups_known, allows_role_changes } =
            self.assess(&plan, previous, state, report).await;

        // Update the accounts.
        let keeps_missing = pending.as_ref().is_some_and(|it| it.users > 0);
        let to_create = if config.create_accounts { listing.users.keys().collect() } else { plan.accounts() };
        report.users = listing.users.len();
        let unowned = accounts::synchronize_accounts(admin, listing, existing, &to_create, keeps_missing, report).await;
        plan.exclude_accounts(&unowned);

        // Updating the accounts can take minutes, in which another synchronization may have created groups.
        *state = load_state(admin, host).await?;
        // While a removal of users waits, the listing's size is not accepted, so the earlier size stays.
        let listed_size = if keeps_missing { None } else { directory_size(listing) };
        state.directory_size = listed_size.or(state.directory_size).or(Some(state.report.users));

        // Apply the roles and groups, as far as they do not wait for confirmation.
        if (pending.is_none() || allows_role_changes) && are_groups_known {
            let may_change = |account: &BareJid| pending.is_none() || listing.users.contains_key(account);
            let outcome = roles::apply_roles(admin, host, &plan, may_change).await;
            report.record_failure("the roles", outcome);
        }
        if pending.is_none() && are_groups_known {
            state.directory_group_count = listing.group_names().len();
            apply_groups(admin, domain, &plan, state, report).await?;
        }
        Ok(pending)
    }

    /// Finds out what the plan would remove, and decides whether that has to wait for confirmation.
    async fn assess(
        &self,
        plan: &Plan<'_>,
        previous: Option<&PendingRemoval>,
        state: &SyncState,
        report: &mut Report,
    ) -> Assessment {
        let Self { admin, domain, config, listing, existing, confirmed, .. } = *self;
        let preview = Preview { admin, domain, config, listing, plan, state };
        // Users are counted even if the groups are unreadable, so that a removed user still loses access.
        let mut removal = preview.missing_users(existing);
        let are_groups_known = if listing.has_partial_groups {
            false
        } else {
            let outcome = preview.add_groups_and_roles(&mut removal).await;
            report.record_failure("the groups", outcome).is_some()
        };
        let allows_role_changes = removal.allows_role_changes();
        let is_confirmed = |pending: &PendingRemoval| confirmed == Some(pending.id.as_str());
        let pending = removal.into_pending(config.removal_percent_max, previous).filter(|it| !is_confirmed(it));
        Assessment { pending, are_groups_known, allows_role_changes }
    }
}

/// Creates, fills and removes the planned groups, and updates the members of the planned rooms.
async fn apply_groups(
    admin: &Arc<Admin>,
    domain: &Domain,
    plan: &Plan<'_>,
    state: &mut SyncState,
    report: &mut Report,
) -> Result<()> {
    let call = &admin.unrestricted_module_call();
    let host = domain.as_str();
    let supports_references = admin.router.feature_level() >= levels::GROUP_REFERENCES && has_groups_module(call, host);
    let groups = GroupWriter { call, domain: domain.clone(), plan, supports_references };
    let claimed = groups.claim(state, report).await;
    // After an interruption, the new groups must not be mistaken for local ones.
    save_state(admin, host, state).await?;
    let current = groups.update(&claimed, state, report).await;
    let usable_groups = if supports_references { current } else { BTreeSet::new() };
    RoomWriter { call, host, plan, usable_groups }.update(state, report).await;
    groups.remove_unplanned(state, report).await;
    Ok(())
}

/// Refuses a change that the next synchronization would undo: to a group's members, or the group's removal from `room`.
pub(crate) async fn check_not_synchronized(
    admin: &Admin,
    host: &str,
    group: &str,
    room: Option<&BareJid>,
) -> Result<()> {
    let state = active_state(admin, host).await?;
    match room {
        None if state.groups.contains(group) => {
            let error =
                invalid!("group-synchronized", "the directory decides the members of {group:?}; change them there");
            Err(error.at("name"))
        }
        Some(room) if state.references.get(room.as_str()).is_some_and(|groups| groups.contains(group)) => {
            Err(invalid!(
                "room-group-synchronized",
                "authentication.ldap.room_members puts {group:?} into {room}; remove it there",
                group
            ))
        }
        _ => Ok(()),
    }
}

/// A host's state, which is empty unless the host uses a directory.
pub(crate) async fn active_state(admin: &Admin, host: &str) -> Result<Arc<SyncState>> {
    let has_directory = admin.hosts_with_provider(ldap::PROVIDER_NAME).iter().any(|it| it == host);
    if has_directory { cached_state(admin, host).await } else { Ok(Arc::default()) }
}
