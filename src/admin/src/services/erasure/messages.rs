//! Deletes an erased account's messages from other accounts' archives and offline messages.
//!
//! The store has an index of *holders*: for an address or an author, the accounts and rooms whose stored messages may
//! name it. The erasure reads only those holders. Afterwards it deletes the account's rows of the index, which are
//! personal data too.

use std::collections::BTreeSet;

use vesta_engine::audit;
use vesta_engine::tenure::Tenure;
use vesta_management::CommandContext;
use vesta_management::personal_data::Erasure;
use vesta_modules::destruction::permit_erasure;
use vesta_modules::xep0045_muc::administration::authors::indexed_authors;
use vesta_modules::xep0430_inbox::forget_conversation;
use vesta_storage::MarkedHolders;
use vesta_storage::relayed::Mentions;
use vesta_xmpp::{BareJid, Element, Jid, ns};

use crate::command_registry::CommandSet;
use crate::error::Result;
use crate::state::Admin;
use crate::support::mentions;

/// Marks the account's rows in the index of holders, before any module reads its messages. `erase` later deletes only
/// the marked rows that no new message has needed since.
pub(super) async fn mark_holders(admin: &Admin, account: &BareJid) -> Result<MarkedHolders> {
    let only_being_erased = true;
    let ids = admin.store.ids_of_name(account, only_being_erased).await?;
    let authors = indexed_authors(&*admin.store, &ids).await?;
    // While the index is incomplete, the account's occupant ids are unknown, so only its account ids are marked.
    let authors = authors.unwrap_or_else(|| ids.iter().map(|it| it.as_str().to_owned()).collect());
    Ok(admin.store.mark_mentions(account, &authors).await?)
}

/// Deletes the account's messages from other accounts: first those in the memory of rooms, then direct conversations,
/// and then the stored messages that only mention the account. At last it drops the `marked` rows of the index that no
/// later erasure needs.
pub(super) async fn erase(
    admin: &Admin,
    call: &CommandContext,
    erasure: &mut Erasure,
    marked: MarkedHolders,
) -> Result<()> {
    let account = &erasure.account.clone();
    let tenure = erasure.tenure;
    let only_being_erased = true;
    let ids = admin.store.ids_of_name(account, only_being_erased).await?;
    super::unarchived::erase(admin, call, account, &ids).await?;
    let may_erase = |owner: &BareJid| permit_erasure(call, erasure, owner).is_some();
    let (mut count, mut changed_owners) = admin.store.erase_conversations_of(account, may_erase).await?;
    let authors = indexed_authors(call.database(), &ids).await?;
    let hosts = admin.hosts();
    let mut undecided_owners = BTreeSet::new();
    let is_served = |domain: &str| call.engine().host_of(domain).is_some();
    let mut mentions = Mentions::new(&admin.store, &hosts, account, authors.as_deref()).await?;
    while let Some(messages) = mentions.next_batch().await? {
        for message in messages {
            let (Ok(owner), Ok(stanza)) = (BareJid::parse(&message.owner), Element::parse(&message.stanza)) else {
                continue;
            };
            // The messages of the name's earlier owners stay.
            let has_own_id = audit::author(&stanza).is_some_and(|author| ids.contains(&author));
            if !has_own_id && !tenure.covers_message(message.id, &message.stanza) {
                continue;
            }
            let Some(from) = stanza.attribute("from").and_then(|from| Jid::parse(from).ok()) else { continue };
            if involves_account(admin, call, &stanza, &from, account).await? {
                let Some(permit) = permit_erasure(call, erasure, &owner) else { continue };
                // A room occupant's private message also has an entry in the owner's inbox (XEP-0430).
                if from.is_full() {
                    erasure.record(&owner, forget_conversation(call, &owner, from).await)?;
                }
                count += permit.delete_messages(call.database(), &owner, &[message.id]).await?;
                changed_owners.push(owner);
            } else if !is_served(from.domain()) {
                // No module runs for the sender's domain, so it is unknown whether the account wrote this message.
                undecided_owners.insert(owner);
            }
        }
    }
    changed_owners.dedup();
    // Shard leaders cache the number of each account's offline messages.
    admin.store.invalidate_caches(&changed_owners).await?;
    // A later erasure needs the index for the name's earlier owners, for the messages that a host keeps, and for those
    // in or from domains that are not served now.
    let had_earlier_owners = tenure != Tenure::UNLIMITED;
    if !had_earlier_owners {
        let engine = call.engine();
        let is_erased_from = |holder: &BareJid| {
            let host = engine.host_of(holder.domain());
            host.is_some_and(|host| !erasure.keeping_hosts.contains(host)) && !undecided_owners.contains(holder)
        };
        admin.store.forget_holders(marked, is_erased_from).await?;
    }
    erasure.deleted_message_count += count;
    Ok(())
}

/// Whether the account sent the message, directly or through a module, or the message is a server notice that names the
/// account.
async fn involves_account(
    admin: &Admin,
    call: &CommandContext,
    message: &Element,
    from: &Jid,
    account: &BareJid,
) -> Result<bool> {
    let body = || message.child(ns::CLIENT, "body").map(Element::text).unwrap_or_default();
    let is_notice = from.is_domain() && admin.host_of(from.domain()).is_some();
    if from.bare_str() == account.as_str() || (is_notice && mentions::contains(&body(), account)) {
        return Ok(true);
    }
    for module in CommandSet::get().modules.account_data() {
        if module.has_relayed_message(call, message, account).await? {
            return Ok(true);
        }
    }
    Ok(false)
}
