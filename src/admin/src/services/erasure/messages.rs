//! Deletes an erased account's messages from other accounts' archives and offline messages.

use vesta_management::CommandContext;
use vesta_management::personal_data::Erasure;
use vesta_modules::xep0430_inbox::forget_conversation;
use vesta_storage::traces::MessageCursor;
use vesta_xmpp::{BareJid, Element, Jid, ns};

use crate::command_registry::Catalog;
use crate::error::Result;
use crate::state::Admin;
use crate::support::mentions;

/// Deletes the account's messages from other accounts.
pub(super) async fn erase(admin: &Admin, call: &CommandContext, erasure: &mut Erasure) -> Result<()> {
    let account = &erasure.account.clone();
    let predecessors = admin.store.end_of_predecessors(account, account).await?;
    let mut count = admin.store.erase_conversations(account).await?;
    // Messages that a module relayed or the server sent are not indexed by this account, so scan for them.
    let (hosts, mut next) = (admin.hosts(), Some(MessageCursor::default()));
    while let Some(after) = next {
        let messages;
        (messages, next) = admin.store.scan_messages_for_mentions(&hosts, account, after).await?;
        for message in messages.into_iter().filter(|it| it.id > predecessors) {
            if let (Ok(owner), Ok(stanza)) = (BareJid::parse(&message.owner), Element::parse(&message.stanza))
                && involves_account(admin, call, &stanza, account).await?
            {
                if let Some(from) = stanza.attribute("from").and_then(|from| Jid::parse(from).ok()).filter(Jid::is_full)
                {
                    erasure
                        .record_outcome(&owner, forget_conversation(call, &owner, from).await.map_err(Into::into))?;
                }
                count += admin.store.delete_messages(&owner, &[message.id]).await?;
            }
        }
    }
    if count > 0 {
        // Shard leaders cache the number of each account's offline messages, so invalidate their caches.
        admin.store.increment_cache_epoch().await?;
    }
    erasure.deleted_message_count += count;
    Ok(())
}

/// Whether the account sent the message, directly or through a module, or the message is a server notice that names the account.
async fn involves_account(admin: &Admin, call: &CommandContext, message: &Element, account: &BareJid) -> Result<bool> {
    let Some(from) = message.attribute("from").and_then(|from| Jid::parse(from).ok()) else { return Ok(false) };
    let body = || message.child(ns::CLIENT, "body").map(Element::text).unwrap_or_default();
    let is_notice = from.is_domain() && admin.host_of(from.domain()).is_some();
    if from.bare_str() == account.as_str() || (is_notice && mentions::contains(&body(), account)) {
        return Ok(true);
    }
    for module in &Catalog::get().modules.personal_data {
        if module.has_relayed_message(call, message, account).await? {
            return Ok(true);
        }
    }
    Ok(false)
}
