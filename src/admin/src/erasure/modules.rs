//! Removes an erased account from rosters, and from the modules' data in other accounts and entities.

use vesta_engine::DomainKind;
use vesta_modules::erasure::{self, Request};
use vesta_storage::traces::Item;
use vesta_xmpp::{BareJid, Element, ns};

use crate::error::{Result, optional};
use crate::{Admin, ErrorKind};

/// Returns how many entries there were.
pub(super) async fn erase_from_rosters(admin: &Admin, account: &BareJid) -> Result<usize> {
    let entries = admin.store.roster_entries_for(account).await?;
    for (holder, contact) in entries.iter().filter_map(|(holder, jid)| Some((BareJid::parse(holder).ok()?, jid))) {
        let item = Element::new(ns::ROSTER, "item").with("jid", contact).with("subscription", "remove");
        optional(admin.ask_as_owner(&holder, true, Element::new(ns::ROSTER, "query").with_child(item)).await)?;
    }
    Ok(entries.len())
}

/// Returns how many requests were refused.
pub(super) async fn erase_values(admin: &Admin, account: &BareJid) -> Result<u64> {
    let (store, mut refused) = (&*admin.store, 0);
    for (service, key) in erasure::invitations_for(store, account).await? {
        store.delete_uncached_value(&service, &key).await?;
    }
    for host in admin.hosts() {
        refused += send(admin, erasure::at_host(store, &host, account).await?).await?;
    }
    let services = Vec::from_iter(admin.router.engine().routes().domains(DomainKind::Service).map(str::to_owned));
    for service in services {
        refused += send(admin, erasure::at_service(store, &service, account).await?).await?;
    }
    Ok(refused)
}

/// Retracts the account's items from all nodes, and others' read markers for it. Returns how many requests were refused.
pub(super) async fn erase_items(admin: &Admin, account: &BareJid) -> Result<u64> {
    let (head, mut after, mut refused) = (erasure::item_head(account), Item::default(), 0);
    let retraction = |item: &Item| {
        let owner = BareJid::parse(&item.owner).ok()?;
        let is_personal = admin.check_host(owner.domain()).is_ok();
        erasure::retraction(owner, is_personal, &item.collection, &item.key)
    };
    loop {
        let mut items = admin.store.items_after(&after, head.len()).await?;
        let own =
            items.iter().filter(|it| it.head == head || erasure::is_read_marker(&it.collection, &it.key, account));
        let requests = Vec::from_iter(own.filter_map(retraction));
        refused += send(admin, requests).await?;
        let Some(last) = items.pop() else { return Ok(refused) };
        after = last;
    }
}

/// A refusal does not stop the erasure, because it may last: a disabled module refuses every request.
async fn send(admin: &Admin, requests: Vec<Request>) -> Result<u64> {
    let mut refused = 0;
    for Request { to, payload } in requests {
        match optional(admin.ask(&to, true, payload).await) {
            Ok(_) => {}
            Err(error) if error.kind == ErrorKind::Unavailable => return Err(error),
            Err(error) => {
                tracing::warn!(%to, %error, "cannot delete an erased account's data; enable the module or finish the upgrade");
                refused += 1;
            }
        }
    }
    Ok(refused)
}
