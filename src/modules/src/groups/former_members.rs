//! Remembers when a group lost each member of another server or of a component.
//!
//! The retraction of a broadcast finds local former members by their copies. Vesta cannot read the others' archives, so
//! it goes to all of them who have left since the broadcast.

use vesta_engine::hooks::Context;
use vesta_engine::store::Change;
use vesta_engine::{Store, StoreError, Timestamp};
use vesta_xmpp::{BareJid, Jid};

use super::change::PendingChange;

/// Followed by the address. The value is the time at which the member left, in milliseconds.
const FORMER_MEMBER_KEY_PREFIX: &str = "former-member:";

fn key_of(member: &Jid) -> String {
    [FORMER_MEMBER_KEY_PREFIX, member.as_str()].concat()
}

/// The writes that record a change of the group's members.
pub(super) fn writes_for(context: &Context<'_>, change: &PendingChange) -> Vec<Change> {
    let is_remote = |member: &&Jid| !context.routes.is_host(member.domain());
    let mut writes = Vec::new();
    for member in change.added.iter().filter(is_remote) {
        writes.push(Change::DataRemove { key: key_of(member) });
    }
    for member in change.removed.iter().filter(is_remote) {
        writes.push(Change::DataPut { key: key_of(member), value: context.now().0.to_string().into() });
    }
    writes
}

/// The remote members who have left the group at or after `since`.
pub(super) async fn left_since(store: &dyn Store, group: &BareJid, since: Timestamp) -> Result<Vec<Jid>, StoreError> {
    let mut members = Vec::new();
    for (key, value) in store.data_with_prefix(group, FORMER_MEMBER_KEY_PREFIX).await? {
        let broken = || StoreError::Broken(format!("the value {key} of the group {group}"));
        let member = Jid::from_prepared(&key[FORMER_MEMBER_KEY_PREFIX.len()..]).map_err(|_| broken())?;
        let left_at = String::from_utf8_lossy(&value).parse().map_err(|_| broken())?;
        if Timestamp(left_at) >= since {
            members.push(member);
        }
    }
    Ok(members)
}
