//! Removes an erased account from rosters.

use vesta_engine::admin_requests::SetAsOwner;
use vesta_xmpp::{BareJid, Element, ns};

use crate::error::{Result, none_if_not_found};
use crate::state::Admin;

/// Removes the account from other accounts' rosters, and returns the number of entries.
pub(super) async fn erase(admin: &Admin, account: &BareJid) -> Result<usize> {
    let entries = admin.store.roster_entries_for(account).await?;
    for (owner, contact) in entries.iter().filter_map(|(owner, jid)| Some((BareJid::parse(owner).ok()?, jid))) {
        let item = Element::new(ns::ROSTER, "item").with("jid", contact).with("subscription", "remove");
        none_if_not_found(
            admin.request(&owner, SetAsOwner { query: Element::new(ns::ROSTER, "query").with_child(item) }).await,
        )?;
    }
    Ok(entries.len())
}
