//! Lists and deletes a user's own copies of one-to-one conversations.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::Store;
use vesta_engine::message_store::{StoredQuery, View};
use vesta_management::command::BackEndScope;
use vesta_modules::destruction::{Act, Guard};
use vesta_modules::xep0430_inbox::forget_conversation;
use vesta_xmpp::{Envelope, Jid};

use crate::command_registry::Role::Administrator;
use crate::command_registry::{Call, Effect, Registry};
use crate::error::Result;
use crate::types::{Account, Address, Page, Paging, Saved, Time};

const BATCH_SIZE: u32 = 250;

pub(crate) fn register(registry: &mut Registry) {
    let text = "Conversations. Lists everybody with whom the user has stored messages, in no particular order.";
    registry
        .define("user.conversations", "GET /users/{account}/conversations", Administrator, text, list)
        .allow_scope(BackEndScope::Read)
        .effect = Effect::AuditedRead;
    let text = "Delete conversation. Deletes it from the user's archive, offline messages and inbox. The other party keeps their copy.";
    registry
        .define("user.delete-conversation", "DELETE /users/{account}/conversations/{jid}", Administrator, text, delete)
        .allow_scope(BackEndScope::Delete);
}

#[derive(Deserialize, JsonSchema)]
struct ListConversations {
    /// The account, as user@domain.
    account: Account,
    #[serde(flatten)]
    paging: Paging,
}

#[derive(Serialize, JsonSchema)]
struct Conversation {
    /// The other user, or the room of private messages and invitations.
    jid: String,
    /// When the last message arrived.
    time: Time,
    #[serde(skip)]
    hash: i64,
}

async fn list(call: Call, ListConversations { account, paging }: ListConversations) -> Result<Page<Conversation>> {
    call.to_module_call().require_account(&account).await?;
    // The store lists conversations by a hash of the peer, in descending order. The cursor is such a hash.
    let cursor = paging.cursor.as_deref().map_or(Ok(i64::MAX), str::parse);
    let mut hash_max = cursor.map_err(|_| invalid!("cursor-invalid", "invalid cursor").at("cursor"))?;
    let mut items = Vec::new();
    while (items.len() as u64) < paging.fetch_limit()
        && let Some((hash, peer, id)) = call.store.next_conversation(&account, hash_max).await?
    {
        items.push(Conversation {
            jid: peer.split('/').next().unwrap_or_default().into(),
            time: Time(id.arrival_time().0),
            hash,
        });
        hash_max = hash - 1;
    }
    Ok(paging.build_page(items, |it| it.hash.to_string()))
}

#[derive(Deserialize, JsonSchema)]
struct OneConversation {
    /// The account, as user@domain.
    account: Account,
    /// The other user, or the room of private messages and invitations.
    jid: Address,
}

#[derive(Serialize, JsonSchema)]
struct Deleted {
    /// The number of stored messages, including edits and read markers.
    deleted: u64,
}

/// The sender and the recipient of a stored message, as far as they are addresses in `room`.
fn occupants_in(stanza: &[u8], room: &Jid) -> Vec<Jid> {
    let Ok(message) = Envelope::read_standalone(stanza) else { return Vec::new() };
    let addresses = [message.from, message.to].into_iter().flatten();
    addresses.filter(|address| address.bare_str() == room.bare_str()).collect()
}

/// Deletes the conversation's offline and archived messages in batches, each after its inbox entries.
async fn delete(call: Call, OneConversation { account, jid }: OneConversation) -> Result<Saved<Deleted>> {
    let modules = call.to_module_call();
    modules.require_account(&account).await?;
    let permit = Guard::for_caller(&modules, &account).may_destroy(Act::Delete)?;
    // The inbox has an entry for each occupant of a room, so the messages are read to find these occupants.
    let is_room = !call.router.engine().routes().is_host(jid.domain());
    let peer = if is_room { jid.0.clone() } else { Jid::from(jid.to_bare()) };
    let mut deleted = 0;
    let mut forgotten = BTreeSet::new();
    for view in [View::Waiting, View::Archived] {
        let mut query = StoredQuery {
            view,
            peer: Some(peer.clone()),
            after: None,
            before: None,
            ids: None,
            limit: BATCH_SIZE,
            backwards: true,
        };
        loop {
            let batch = call.store.log_page(&account, &query).await?;
            let Some(oldest) = batch.first() else { break };
            let mut inbox_entries = Vec::new();
            if is_room {
                for stored in &batch {
                    inbox_entries.extend(occupants_in(&stored.stanza, &peer));
                }
            }
            inbox_entries.push(peer.clone());
            for entry in inbox_entries {
                let is_new_entry = forgotten.insert(entry.clone());
                if is_new_entry {
                    forget_conversation(&modules, &account, entry).await?;
                }
            }
            let ids = Vec::from_iter(batch.iter().map(|it| it.id));
            deleted += permit.delete_messages(modules.database(), &account, &ids).await?;
            query.before = Some(oldest.id);
        }
    }
    // The shard's leader caches the number of offline messages and the unread total, which are now out of date.
    call.store.invalidate_caches(&[account.0]).await?;
    Ok(Saved::new(
        notice!("conversation-deleted", "Deleted the user's copy of the one-to-one messages with {jid}.", jid),
        Deleted { deleted },
    ))
}
