//! Removes an erased account from rosters.

use vesta_xmpp::payload::roster::{Item, Subscription};
use vesta_xmpp::{BareJid, Jid};

use crate::error::{Result, none_if_not_found};
use crate::state::Admin;

/// Removes the account from other accounts' rosters, and returns the number of entries.
pub(super) async fn erase(admin: &Admin, account: &BareJid) -> Result<usize> {
    let entries = admin.store.roster_entries_for(account).await?;
    for (owner, contact) in
        entries.iter().filter_map(|(owner, jid)| BareJid::parse(owner).ok().zip(Jid::parse(jid).ok()))
    {
        let item = Item { subscription: Subscription::Remove, ..Item::new(contact) };
        none_if_not_found(admin.set_roster_item(&owner, item).await)?;
    }
    Ok(entries.len())
}
