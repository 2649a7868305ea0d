//! Removes the users of a host that is being deleted. Each removal is an ordinary one, so contacts, rooms and webhooks
//! learn of it.

use std::sync::Arc;

use futures_util::future::try_join_all;
use vesta_engine::Store;
use vesta_modules::destruction::Act;
use vesta_xmpp::payload::roster::{Item, Subscription};
use vesta_xmpp::{BareJid, Jid};

use super::BATCH_SIZE;
use crate::command_registry::{Call, Caller};
use crate::error::{Result, none_if_not_found};
use crate::state::Admin;

/// Removes the next accounts. Returns whether there were any.
pub(super) async fn remove_batch(admin: &Arc<Admin>, host: &str) -> Result<bool> {
    let mut records = admin.store.accounts(host, None, BATCH_SIZE).await?;
    // The host's own record is removed like a service's entity.
    records.retain(|record| record.account.local().is_some());
    try_join_all(Vec::from_iter(records.iter().map(|record| remove(admin, &record.account)))).await?;
    Ok(!records.is_empty())
}

async fn remove(admin: &Arc<Admin>, account: &BareJid) -> Result<()> {
    // The rosters come first, because a later run would not find the removed account again.
    for (owner, contact) in admin.store.roster_entries_for(account).await? {
        let (Ok(owner), Ok(contact)) = (BareJid::parse(&owner), Jid::parse(&contact)) else { continue };
        let is_in_other_host = owner.domain() != account.domain() && admin.require_host(owner.domain()).is_ok();
        if is_in_other_host {
            let item = Item { subscription: Subscription::Remove, ..Item::new(contact) };
            none_if_not_found(admin.set_roster_item(&owner, item).await)?;
        }
    }
    let call = Call { admin: admin.clone(), caller: Caller::unrestricted("the server", "server") };
    none_if_not_found(call.remove_account_as(account, Act::Erase).await)?;
    Ok(())
}

/// Revokes what others have granted to the next removed accounts. Only a served host can do that. Returns whether there
/// were any.
pub(super) async fn finish_batch(admin: &Admin, host: &str) -> Result<bool> {
    let mut after = None;
    loop {
        let mut pending = admin.store.pending_removals(after.as_ref(), BATCH_SIZE).await?;
        let Some(last) = pending.last().cloned() else { return Ok(false) };
        pending.retain(|account| account.domain() == host);
        if !pending.is_empty() {
            try_join_all(Vec::from_iter(pending.iter().map(|account| admin.finish_account_removal(account)))).await?;
            return Ok(true);
        }
        after = Some(last);
    }
}
