//! Decides who may change a group that rooms, settings or filter rules refer to. Such a change grants or revokes
//! rights, so it needs the role that could do so directly, unless an administrator has delegated the group.

use vesta_management::coded::{ErrorKind, Result};
use vesta_management::{CommandContext, Role};
use vesta_xmpp::BareJid;

use crate::groups::publish::reference_key;
use crate::groups::requests::Request;
use crate::groups::stored::DELEGATED_KEY;

/// Whether an administrator lets user managers change the group's members.
pub(super) async fn is_delegated(call: &CommandContext, group: &BareJid) -> Result<bool> {
    Ok(call.database().data(group, DELEGATED_KEY).await?.is_some())
}

/// Fails unless the caller may send `request` to the group `name` of `host`, which has the address `group`.
pub(super) async fn check(
    call: &CommandContext,
    host: &str,
    name: &str,
    group: &BareJid,
    request: &Request,
) -> Result<()> {
    let is_exempt = match request {
        Request::Add(_) | Request::Remove(_) | Request::Replace { .. } => is_delegated(call, group).await?,
        Request::Create { .. } | Request::Delete | Request::Delegate(_) | Request::IncludeAll(_) => false,
        Request::Show
        | Request::Configure { .. }
        | Request::SetName { .. }
        | Request::Publish
        | Request::Settle
        | Request::PrepareSharing(_)
        | Request::EndRule(_)
        | Request::CheckSize(_)
        | Request::RenameFrom(_) => true,
    };
    if is_exempt || (call.controls_settings_of_group(host, name)? && controls_rooms(call, host, name).await?) {
        return Ok(());
    }
    let notice =
        notice!("group-protected", "the group {name:?} carries rights that only a higher role can change", name);
    Err(ErrorKind::Forbidden.because(notice))
}

/// Whether the caller could change the group's affiliations. Rooms of a disabled service count, because it may be
/// enabled again.
async fn controls_rooms(call: &CommandContext, host: &str, name: &str) -> Result<bool> {
    if call.caller_has_role(Role::Operator) {
        return Ok(true);
    }
    let key = reference_key(name);
    let domains = call.engine().owning_hosts_by_domain();
    for (domain, owner) in domains {
        let is_service_of_host = owner == host && domain != host;
        if !is_service_of_host {
            continue;
        }
        // One room that refers to the group is enough to need the operator's role.
        let limit = 1;
        let referring_rooms = call.database().data_by_account(&domain, &key, None, limit).await?;
        if !referring_rooms.is_empty() {
            return Ok(false);
        }
    }
    Ok(true)
}
