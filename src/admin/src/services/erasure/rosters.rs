//! Removes an erased account from rosters.

use std::collections::BTreeSet;

use vesta_xmpp::payload::roster::{Item, Subscription};
use vesta_xmpp::{BareJid, Jid};

use crate::error::{Result, none_if_not_found};
use crate::state::Admin;

/// Removes the account from other accounts' rosters, and returns the number of entries. The search repeats, because a
/// roster's owner may be renamed meanwhile.
pub(super) async fn erase(admin: &Admin, account: &BareJid) -> Result<usize> {
    let mut seen = BTreeSet::new();
    // The result is the number of entries that the first search finds.
    let mut first_count = None;
    loop {
        let mut entries = admin.store.roster_entries_for(account).await?;
        // Skip the entries that an earlier search has returned, so that the loop ends.
        entries.retain(|entry| seen.insert(entry.clone()));
        let count = *first_count.get_or_insert(entries.len());
        if entries.is_empty() {
            return Ok(count);
        }
        for (owner, contact) in &entries {
            let (Ok(owner), Ok(contact)) = (BareJid::parse(owner), Jid::parse(contact)) else { continue };
            let item = Item { subscription: Subscription::Remove, ..Item::new(contact) };
            none_if_not_found(admin.set_roster_item(&owner, item).await)?;
        }
    }
}
