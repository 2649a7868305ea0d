//! Revokes what other accounts and service entities (such as rooms) have granted to a removed account, so that the next
//! account of its name inherits nothing (T37).
//!
//! **A value whose key ends in `:` and a bare JID is a grant to that account**, and so is a roster item. The account or
//! entity that stores a grant is its *holder* (`grantor` in the store's types). The store finds the holders by an
//! index. In each holder's event, modules get [`GranteeRemoved`], and the engine then deletes the grants that are left.
//! So a module needs no code for this, and the rule also holds while the module is disabled. Only
//! [bans](crate::hooks::Hooks::add_ban_predicate) stay.

use std::collections::BTreeSet;

use vesta_xmpp::{BareJid, Jid};

use super::admin_requests::Forget;
use crate::api::hooks::{AccountError, Context, Flow, GranteeRemoved, Hooks};
use crate::data::ports::OutcomeUnknown;
use crate::data::roster::RosterItem;
use crate::data::store::{Change, Grant};
use crate::rfc6121::roster::saving;

/// The page size of the query for the accounts and service entities that have granted something to the removed account.
const PAGE_SIZE: u32 = 256;

/// Whether a key names this account as its grantee.
pub fn is_granted_to(key: &str, account: &BareJid) -> bool {
    key.strip_suffix(account.as_str()).is_some_and(|prefix| prefix.ends_with(':'))
}

/// Whether one of the modules in `hooks` regards this stored value as a ban.
fn is_ban(hooks: Option<&Hooks>, key: &str, value: &[u8]) -> bool {
    hooks.is_some_and(|hooks| {
        hooks.ban_predicates.iter().any(|(prefix, is_ban)| key.starts_with(prefix) && is_ban(value))
    })
}

/// Revokes all grants to a removed account, in that account's event. It waits only for the accounts and service
/// entities (such as rooms) that store grants. A removed account stores none, so two removals cannot deadlock.
pub(crate) async fn revoke_all(context: &Context<'_>) -> Result<(), AccountError> {
    // A holder that is renamed during one search is found under its new name by the next.
    let mut asked = BTreeSet::new();
    loop {
        let count_before = asked.len();
        revoke_listed(context, &mut asked).await?;
        let has_found_new_holders = asked.len() > count_before;
        if !has_found_new_holders {
            return Ok(());
        }
    }
}

/// Searches for the holders once, and asks those that are not in `asked`.
async fn revoke_listed(context: &Context<'_>, asked: &mut BTreeSet<BareJid>) -> Result<(), AccountError> {
    let store = context.store();
    let account = &context.account.jid;
    let mut after = None;
    loop {
        let grants = store.grants_to(account, after.as_ref(), PAGE_SIZE).await?;
        let Some(last) = grants.last() else { return Ok(()) };
        after = Some(last.grantor.clone());
        let mut served_holders = BTreeSet::new();
        for Grant { grantor, value } in &grants {
            // A ban outlives the account that it names.
            if let Some((key, value)) = value
                && is_ban(context.deployment.owning_host_hooks(grantor.domain()), key, value)
            {
                continue;
            }
            if context.routes.is_local(grantor.domain()) {
                served_holders.insert(grantor);
            } else {
                let key = value.as_ref().map(|(key, _)| key);
                revoke_in_store(context, grantor, key).await?;
            }
        }
        for grantor in served_holders {
            let is_new = asked.insert(grantor.clone());
            if is_new {
                context.ask_shard(grantor, Forget { grantee: account.clone() }).await?;
            }
        }
    }
}

/// Revokes a grant directly in the store. The account or room that stores it (`holder`) has no leader if its service is
/// disabled or its host was removed, but may be served again later. `key` is `None` if the grant is a roster item.
async fn revoke_in_store(context: &Context<'_>, holder: &BareJid, key: Option<&String>) -> Result<(), AccountError> {
    let ports = context.ports;
    let contact = Jid::from(context.account.jid.clone());
    let change = match key {
        Some(key) => Change::DataRemove { key: key.clone() },
        None => {
            let version = saving::next_version(ports, ports.store().roster(holder).await?.version);
            Change::RosterRemove { version, contact }
        }
    };
    Ok(ports.yield_if_fenced(ports.store().write(ports.fence(), holder, vec![change]).await)?)
}

/// Revokes everything that the current account or service entity (such as a room) has granted to the removed account
/// `grantee`.
pub(crate) async fn revoke_grants_to(context: &mut Context<'_>, grantee: &BareJid) -> Result<(), AccountError> {
    // A delayed request may arrive after the name has been registered again.
    if !context.store().is_removal_pending(grantee).await? {
        return Ok(());
    }
    let hooks = context.hooks;
    let flow = hooks.grantee_removed.run(context, &mut GranteeRemoved { account: grantee.clone() }).await;
    // A module could not revoke its grants. The error keeps the removal pending, so it is retried.
    if matches!(flow, Flow::Reject(_)) {
        return Err(OutcomeUnknown.into());
    }
    let store = context.store();
    let holder = context.account.jid.clone();
    let mut removals = Vec::new();
    for (key, value) in store.data_granted_to(&holder, grantee).await? {
        if !is_ban(Some(hooks), &key, &value) {
            removals.push(Change::DataRemove { key });
        }
    }
    if !removals.is_empty() {
        // The modules' caches and the filter rules may contain the deleted values.
        context.account.clear_module_caches();
        context.account.filter_rules = None;
        context.write(removals).await?;
    }
    if context.routes.is_host(holder.domain()) {
        reset_contact(context, grantee.clone().into()).await?;
    }
    Ok(())
}

/// Resets a roster item to its name only. Its groups are removed too, because a roster group can give access to PEP
/// nodes.
async fn reset_contact(context: &mut Context<'_>, contact: Jid) -> Result<(), AccountError> {
    let Some(RosterItem { name, listed, .. }) = context.roster().await?.get(&contact).cloned() else { return Ok(()) };
    saving::save_item(context, RosterItem { name, listed, ..RosterItem::new(contact) }).await?.send(context);
    Ok(())
}

#[cfg(test)]
mod tests {
    use vesta_xmpp::Secret;

    use super::*;
    use crate::engine::AdminCommand;
    use crate::testing::World;
    use crate::{Fence, Store};

    fn expect_ready<T>(future: impl Future<Output = Result<T, crate::StoreError>>) -> T {
        match std::pin::pin!(future).poll(&mut std::task::Context::from_waker(std::task::Waker::noop())) {
            std::task::Poll::Ready(outcome) => outcome.expect("the store call succeeds"),
            std::task::Poll::Pending => panic!("the store call is not ready immediately"),
        }
    }

    /// The test loads no modules, so the engine alone must recognize and revoke the grant.
    #[test]
    fn unknown_modules_grant_is_revoked_before_account_name_is_reused() {
        let world = World::new(Vec::new());
        let juliet = world.ensure_account("juliet@example.com");
        let _ = world.ensure_account("romeo@example.com");
        let keys = ["future:reader:ex-romeo@example.com", "future:reader:romeo@example.com"];
        let grants = keys.map(|key| Change::DataPut { key: key.into(), value: "yes".into() });
        expect_ready(world.store().write(Fence { shard: u32::MAX, generation: 1, term: 1 }, &juliet, grants.into()));
        for command in [AdminCommand::Remove, AdminCommand::Create { password: Secret::from("heir") }] {
            assert_eq!(world.administer("romeo@example.com", command), Ok(()));
        }
        assert_eq!(expect_ready(world.store().data_keys(&juliet)), keys[..1]);
    }
}
