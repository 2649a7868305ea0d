//! Creates a Vesta group for each LDAP group in the plan, and sets its members.
//!
//! A synchronization calls `claim`, `update` and `remove_unplanned`, in this order. To *claim* a group is to record
//! that the directory decides its members. A *shared* group appears in its members' rosters, and a *hidden* one does
//! not. A *reference* gives a group's members an affiliation with a room. A synchronization keeps the labels, audiences
//! and references that administrators have set.

use std::collections::BTreeSet;

use vesta_management::CommandContext;
use vesta_modules::groups::Sharing;
use vesta_modules::groups::commands::Group;
use vesta_xmpp::Jid;

use super::plan::{Plan, PlannedGroup, Selection};
use super::state::{GroupSource, Report, SyncState};
use crate::error::{ErrorKind, Result, none_if_not_found};
use crate::types::Domain;

pub(super) struct GroupWriter<'a> {
    pub(super) call: &'a CommandContext,
    pub(super) domain: Domain,
    pub(super) plan: &'a Plan<'a>,
    /// Whether rooms can refer to groups, which needs the groups module and all routers upgraded. Otherwise only
    /// `shared_groups` become groups.
    pub(super) supports_references: bool,
}

fn addresses(group: &PlannedGroup<'_>) -> BTreeSet<Jid> {
    group.members.iter().map(|it| (*it).clone().into()).collect()
}

impl GroupWriter<'_> {
    fn group(&self, name: &str) -> Group {
        Group { domain: self.domain.clone(), name: name.into() }
    }

    /// Records the planned groups that the directory may write in `state`, and returns their names.
    pub(super) async fn claim(&self, state: &mut SyncState, report: &mut Report) -> BTreeSet<String> {
        let mut claimed = BTreeSet::new();
        for (name, planned) in &self.plan.groups {
            let is_possible = self.supports_references || planned.selection.is_shared() || state.groups.contains(name);
            let outcome = if is_possible {
                self.claim_group(name, planned, state).await
            } else if planned.selection == Selection::Room {
                // The room gets personal affiliations instead of a reference to this group.
                continue;
            } else {
                Err(invalid!(
                    "directory-group-unsupported",
                    "unshared_groups needs modules.groups, and all routers upgraded"
                ))
            };
            if report.record_failure(format!("the group {name:?}"), outcome).is_some() {
                claimed.insert(name.clone());
            }
        }
        claimed
    }

    /// Records in `state` that the directory owns the group. Fails if a local group of that name must be left alone.
    async fn claim_group(&self, name: &str, planned: &PlannedGroup<'_>, state: &mut SyncState) -> Result<()> {
        let group = self.group(name);
        // `was_shared` is `None` if no synchronization has set this group's sharing yet.
        let was_shared = match none_if_not_found(group.sharing(self.call).await)? {
            None => None,
            // A group without a recorded source comes from an earlier release, which synchronized only shared groups.
            Some(_) if state.groups.contains(name) => state.sources.get(name).map_or(Some(true), |it| it.was_shared),
            Some((_, sharing)) => {
                check_takeover(planned, &group.members(self.call).await?, &sharing)?;
                tracing::info!(host = %self.domain, group = name, "the directory has taken over an existing group");
                None
            }
        };
        state.groups.insert(name.into());
        state.sources.insert(name.into(), GroupSource { dn: planned.dn.into(), was_shared });
        Ok(())
    }

    /// Updates the claimed groups, and returns those that now match the directory. All groups gain members before any
    /// loses one, so a user who moves between two groups of a room stays in it.
    pub(super) async fn update(
        &self,
        claimed: &BTreeSet<String>,
        state: &mut SyncState,
        report: &mut Report,
    ) -> BTreeSet<String> {
        let mut current = BTreeSet::new();
        let mut unfinished = Vec::new();
        for (name, source) in &mut state.sources {
            if !claimed.contains(name) {
                continue;
            }
            let Some(planned) = self.plan.groups.get(name) else { continue };
            let outcome = self.apply_sharing(name, planned.selection.is_shared(), source).await;
            let has_failed = report.record_failure(format!("the group {name:?}"), outcome).is_none();
            // A group that should be hidden gets no members until it is.
            let is_known_to_be_hidden = source.was_shared == Some(false);
            if has_failed && !is_known_to_be_hidden {
                continue;
            }
            let has_no_other_members = self.add_members(name, planned).await;
            match has_no_other_members {
                Ok(true) => {
                    current.insert(name.clone());
                }
                // The second pass retries, and reports the error. Its removals may make room for the new members.
                Ok(false) | Err(_) => unfinished.push((name, planned)),
            }
        }
        for (name, planned) in unfinished {
            let outcome = self.group(name).set_members(self.call, &addresses(planned)).await;
            let subject = format!("the group {name:?}, with {} members in the directory", planned.members.len());
            if report.record_failure(subject, outcome).is_some() {
                current.insert(name.clone());
            }
        }
        report.groups = current.len();
        current
    }

    /// Creates the group if necessary. Changes its sharing only when it enters or leaves `shared_groups`.
    async fn apply_sharing(&self, name: &str, is_shared: bool, source: &mut GroupSource) -> Result<()> {
        if source.was_shared == Some(is_shared) {
            return Ok(());
        }
        let group = self.group(name);
        let wanted = if is_shared { Sharing::Members } else { Sharing::Nobody };
        if source.was_shared.is_none() {
            match group.create(self.call, None, wanted.clone()).await {
                // The group exists already, as when the directory has taken over a local one.
                Err(error) if error.kind == ErrorKind::Conflict => {}
                outcome => outcome?,
            }
        }
        let (label, sharing) = group.sharing(self.call).await?;
        // A hidden group becomes shared only if the directory has hidden it. A shared group is hidden if it is not in
        // `shared_groups`, and otherwise keeps the audience that it has.
        let is_outdated = match sharing {
            Sharing::Nobody => source.was_shared == Some(false),
            _ => !is_shared,
        };
        if is_outdated {
            group.set_sharing(self.call, label, wanted).await?;
        }
        source.was_shared = Some(is_shared);
        Ok(())
    }

    /// Adds the new members, and returns whether the group has no others.
    async fn add_members(&self, name: &str, planned: &PlannedGroup<'_>) -> Result<bool> {
        let group = self.group(name);
        let wanted = addresses(planned);
        let existing = group.members(self.call).await?;
        if !wanted.is_subset(&existing) {
            group.set_members(self.call, &(&existing | &wanted)).await?;
        }
        Ok(existing.is_subset(&wanted))
    }

    /// Deletes the groups that are no longer configured. One that may only be missing from the directory is emptied
    /// instead, because deleting it would drop all references to it.
    pub(super) async fn remove_unplanned(&self, state: &mut SyncState, report: &mut Report) {
        let unplanned =
            Vec::from_iter(state.groups.iter().filter(|name| !self.plan.groups.contains_key(*name)).cloned());
        for name in unplanned {
            let outcome = self.empty_or_delete(&name).await;
            let still_exists = report.record_failure(format!("the group {name:?}"), outcome);
            match still_exists {
                Some(true) => report.missing_groups.push(name),
                Some(false) => {
                    state.groups.remove(&name);
                    state.sources.remove(&name);
                }
                None => {}
            }
        }
    }

    /// Empties the group if it may only be missing from the directory, and otherwise deletes it. Returns whether the
    /// group still exists.
    async fn empty_or_delete(&self, name: &str) -> Result<bool> {
        let group = self.group(name);
        let exists = none_if_not_found(group.sharing(self.call).await)?.is_some();
        if !exists {
            return Ok(false);
        }
        if self.plan.may_miss_groups {
            group.set_members(self.call, &BTreeSet::new()).await?;
            return Ok(true);
        }
        group.delete(self.call).await?;
        Ok(false)
    }
}

/// Refuses to take over a local group if it would lose members, or if its rights or its audience could go to users
/// unintentionally.
fn check_takeover(planned: &PlannedGroup<'_>, members: &BTreeSet<Jid>, sharing: &Sharing) -> Result<()> {
    let wanted = addresses(planned);
    let is_harmless = match planned.selection {
        // The configuration names the group explicitly, so it may gain members.
        Selection::Shared | Selection::Unshared => members.is_subset(&wanted),
        // Only `*` selects the group, so a takeover must not change its members.
        Selection::Wildcard => !members.is_empty() && *members == wanted,
        Selection::Room => *sharing == Sharing::Nobody && (members.is_empty() || *members == wanted),
    };
    let remedy =
        "Delete it, or give it to the directory: remove its members, and name it in shared_groups or unshared_groups";
    let refusal =
        || failure!(Conflict, "directory-group-taken", "a local group has this name, and is left alone. {remedy}");
    if !is_harmless {
        return Err(refusal());
    }
    Ok(())
}
