//! Finds the messages in a session's queue that have been retracted, removed, erased or expired since they were queued.
//!
//! A queue can wait for days, and has copies at managers and in Raft. So deleting a message does not remove it from the
//! queues. Instead, a queue's messages are compared with their stored entries before they are sent again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use vesta_xmpp::{BareJid, Envelope, MessageType, StanzaType};

use super::decide::is_stored;
use crate::api::hooks::Context;
use crate::data::archive_ids::ArchiveIds;
use crate::data::host::DomainKind;
use crate::data::message_store::{StoredId, StoredQuery, View};
use crate::data::retraction::{self, author, corrected_id, inner_message, is_tombstone, sender_assigned_ids};
use crate::data::store::StoreError;

/// The most entries that one query reads.
const PAGE_MESSAGES: usize = 250;

/// The indexes of the withdrawn stanzas. While the store cannot be read, its messages count as unchanged.
pub(crate) async fn find(context: &mut Context<'_>, stanzas: &[Arc<Envelope>]) -> BTreeSet<usize> {
    let mut withdrawn = retracted_by_later(stanzas);
    if stanzas.iter().any(|it| is_stored(it)) && !context.store().is_away() {
        match deleted_from_store(context, stanzas).await {
            Ok(deleted) => withdrawn.extend(deleted),
            Err(error) => {
                tracing::warn!(%error, "cannot check a session's queue for deleted messages; check the database")
            }
        }
    }
    withdrawn
}

/// An archived message in the queue.
struct QueuedEntry {
    /// The message's position in the queue.
    index: usize,
    id: StoredId,
}

/// The indexes of the archived stanzas whose entries have been deleted or replaced by tombstones.
async fn deleted_from_store(context: &mut Context<'_>, stanzas: &[Arc<Envelope>]) -> Result<Vec<usize>, StoreError> {
    context.load_former_names().await?;
    let archive_ids = context.load_archive_ids().await?;
    let store = context.store();
    let mut deleted = Vec::new();
    for (owner, entries) in group_archived_by_owner(context, archive_ids, stanzas) {
        let mut missing = Vec::new();
        for chunk in entries.chunks(PAGE_MESSAGES) {
            let ids = Some(chunk.iter().map(|entry| entry.id).collect());
            let limit = chunk.len() as u32;
            let query = StoredQuery { ids, ..StoredQuery::oldest(View::Archived, limit) };
            let page = store.log_page(&owner, &query).await?;
            for entry in chunk {
                match page.binary_search_by_key(&entry.id, |stored| stored.id) {
                    Ok(position) if is_tombstone(&page[position].stanza) => deleted.push(entry.index),
                    Ok(_) => {}
                    Err(_) => missing.push(entry),
                }
            }
        }
        // The occupants of a destroyed room still get its last messages, although its archive is gone. So a room's
        // missing message counts as deleted only if the room that now has the name is older than the message.
        if !missing.is_empty() && context.routes.kind(owner.domain()) != Some(DomainKind::Host) {
            let room = store.name_owner(&owner).await?;
            missing.retain(|entry| room.as_ref().is_some_and(|room| room.since < entry.id.arrival_time()));
        }
        deleted.extend(missing.into_iter().map(|entry| entry.index));
    }
    Ok(deleted)
}

/// Groups the archived stanzas by the owner of their archive: the room for a groupchat message, or else the account.
fn group_archived_by_owner(
    context: &Context<'_>,
    ids: ArchiveIds,
    stanzas: &[Arc<Envelope>],
) -> BTreeMap<BareJid, Vec<QueuedEntry>> {
    let mut by_owner = BTreeMap::<BareJid, Vec<QueuedEntry>>::new();
    for (index, stanza) in stanzas.iter().enumerate() {
        if !is_stored(stanza) {
            continue;
        }
        let id = StoredId(stanza.stored_id());
        let (stanza_id, owner) = match stanza.sender_bare_jid() {
            Some(room) if stanza.kind == StanzaType::Message(MessageType::Groupchat) => (ids.format(&room, id), room),
            _ => (context.format_archive_id(ids, id), context.account.jid.clone()),
        };
        // Only an archived message has its stanza id. The entry of an unarchived message is deleted on delivery, so its
        // absence does not mean that the message was withdrawn.
        let mentions = |text: &str| memchr::memmem::find(&stanza.content, text.as_bytes()).is_some();
        if mentions("<stanza-id") && mentions(&stanza_id) {
            by_owner.entry(owner).or_default().push(QueuedEntry { index, id });
        }
    }
    by_owner
}

/// The indexes of the stanzas whose retraction follows them in the queue. This also finds messages that have no stored
/// entry.
fn retracted_by_later(stanzas: &[Arc<Envelope>]) -> BTreeSet<usize> {
    let Some(last_retraction) = stanzas.iter().rposition(|it| retraction::is_mentioned(&it.content)) else {
        return BTreeSet::new();
    };
    // The queue is read backwards from its last retraction. `targets` has the messages that the retractions read so far
    // refer to. Each consists of the sender's bare JID, the occupant id and the message id.
    let mut targets = BTreeSet::<[String; 3]>::new();
    let mut withdrawn = BTreeSet::new();
    for (index, stanza) in stanzas[..=last_retraction].iter().enumerate().rev() {
        let Some(message) = inner_message(stanza) else { continue };
        let (from, occupant) = author(&message);
        // A room itself, which has no occupant id, may retract anybody's message.
        let room_itself = "";
        let keys = |id: &str| [occupant, room_itself].map(|retractor| [from, retractor, id].map(str::to_owned));
        if let Some(target) = retraction::target(&message) {
            targets.insert([from, occupant, target].map(str::to_owned));
            continue;
        }
        let corrects_target = corrected_id(&message).is_some_and(|id| keys(id).iter().any(|key| targets.contains(key)));
        let mut is_withdrawn = corrects_target;
        if !corrects_target {
            // A retraction withdraws only the nearest message with its id, so a match uses up the target.
            let matching_target = sender_assigned_ids(&message).flat_map(keys).find(|key| targets.contains(key));
            if let Some(target) = matching_target {
                targets.remove(&target);
                is_withdrawn = true;
            }
        }
        if is_withdrawn {
            withdrawn.insert(index);
            // A withdrawn correction also withdraws the message that it corrects.
            if let Some(id) = corrected_id(&message) {
                targets.insert([from, occupant, id].map(str::to_owned));
            }
        }
    }
    withdrawn
}
