//! Turns directory groups into roles.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use vesta_identity::ldap::PROVIDER_NAME;
use vesta_storage::roles::StoredRole;
use vesta_xmpp::BareJid;

use super::plan::Plan;
use crate::command_registry::Grant;
use crate::error::Result;
use crate::state::Admin;

/// Grants and revokes the roles that come from directory groups. A role that an administrator has granted is not
/// changed.
pub(super) async fn apply_roles(
    admin: &Admin,
    host: &str,
    plan: &Plan<'_>,
    may_change: impl Fn(&BareJid) -> bool,
) -> Result<()> {
    let mut changes = role_changes(admin, host, plan).await?;
    changes.retain(|account, _| may_change(account));
    // A failure does not stop the other changes. The last error is returned.
    let mut outcome = Ok(());
    for (account, role) in changes {
        let grant = role.as_ref().map(Grant::from_stored).transpose()?;
        match admin.change_role(&account, grant.as_ref(), PROVIDER_NAME).await {
            Ok(()) => tracing::info!(%account, role = role.map(|it| it.role), "the directory has changed a role"),
            Err(error) => outcome = Err(error),
        }
    }
    outcome
}

/// Compares the planned roles with the stored ones. Returns the new role of each account whose role has to change,
/// where `None` revokes the role.
async fn role_changes(admin: &Admin, host: &str, plan: &Plan<'_>) -> Result<BTreeMap<BareJid, Option<StoredRole>>> {
    let domain = admin.role_scope(host).unwrap_or_default();
    let mut changes = BTreeMap::new();
    for (account, role) in &plan.roles {
        changes.insert((*account).clone(), Some(StoredRole { role: (*role).into(), domain: domain.into() }));
    }
    for (account, role, source) in admin.store.roles_of_host(host).await? {
        let is_from_directory = source == PROVIDER_NAME;
        match changes.entry(account) {
            Entry::Occupied(planned) => {
                let has_planned_role = *planned.get() == Some(role);
                if has_planned_role || !is_from_directory {
                    planned.remove();
                }
            }
            // The directory has granted a role that is no longer planned.
            Entry::Vacant(unplanned) if is_from_directory => {
                unplanned.insert(None);
            }
            Entry::Vacant(_) => {}
        }
    }
    Ok(changes)
}
