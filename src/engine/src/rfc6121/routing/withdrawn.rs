//! Finds the messages in a session's queue that have been retracted, removed, erased or expired since they were queued.
//!
//! A queue can wait for days, and has copies at managers and in Raft. So no deletion visits it. Instead, its messages
//! are compared with their stored entries before they are sent again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use vesta_xmpp::{BareJid, Envelope, MessageType, StanzaType};

use crate::api::hooks::Context;
use crate::data::host::DomainKind;
use crate::data::message_store::{StoredId, StoredQuery, View};
use crate::data::retraction::{self, author, corrected_id, inner_message, is_tombstone, sender_assigned_ids};
use crate::data::store::StoreError;

const PAGE_MESSAGES: usize = 250;

/// The indexes of the withdrawn stanzas. While the store cannot be read, its messages count as unchanged.
pub(crate) async fn find(context: &mut Context<'_>, stanzas: &[Arc<Envelope>]) -> BTreeSet<usize> {
    let mut withdrawn = retracted_by_later(stanzas);
    if stanzas.iter().any(|it| it.stored_id() > 0) && !context.store().is_away() {
        match deleted_from_store(context, stanzas).await {
            Ok(deleted) => withdrawn.extend(deleted),
            Err(error) => {
                tracing::warn!(%error, "cannot check a session's queue for deleted messages; check the database")
            }
        }
    }
    withdrawn
}

async fn deleted_from_store(context: &mut Context<'_>, stanzas: &[Arc<Envelope>]) -> Result<Vec<usize>, StoreError> {
    context.load_former_names().await?;
    let ids = context.load_archive_ids().await?;
    let store = context.store();
    let mut by_owner = BTreeMap::<BareJid, Vec<(usize, StoredId)>>::new();
    for (index, stanza) in stanzas.iter().enumerate().filter(|(_, it)| it.stored_id() > 0) {
        let id = StoredId(stanza.stored_id());
        let (stanza_id, owner) = match stanza.sender_bare_jid() {
            Some(room) if stanza.kind == StanzaType::Message(MessageType::Groupchat) => (ids.format(&room, id), room),
            _ => (context.format_archive_id(ids, id), context.account.jid.clone()),
        };
        // Only an archived message has its stanza id. Any other entry is deleted when it is queued.
        let mentions = |text: &str| memchr::memmem::find(&stanza.content, text.as_bytes()).is_some();
        if mentions("<stanza-id") && mentions(&stanza_id) {
            by_owner.entry(owner).or_default().push((index, id));
        }
    }
    let mut deleted = Vec::new();
    for (owner, entries) in by_owner {
        let mut missing = Vec::new();
        for entries in entries.chunks(PAGE_MESSAGES) {
            let ids = Some(entries.iter().map(|(_, id)| *id).collect());
            let limit = entries.len() as u32;
            let query = StoredQuery { ids, ..StoredQuery::oldest(View::Archived, limit) };
            let page = store.log_page(&owner, &query).await?;
            for (index, id) in entries {
                match page.binary_search_by_key(id, |it| it.id) {
                    Ok(at) if is_tombstone(&page[at].stanza) => deleted.push(*index),
                    Ok(_) => {}
                    Err(_) => missing.push((*index, *id)),
                }
            }
        }
        // Those who were in a room still get its last messages after its destruction.
        if !missing.is_empty() && context.routes.kind(owner.domain()) != Some(DomainKind::Host) {
            let room = store.name_owner(&owner).await?;
            missing.retain(|(_, id)| room.as_ref().is_some_and(|it| it.since < id.arrival_time()));
        }
        deleted.extend(missing.into_iter().map(|(index, _)| index));
    }
    Ok(deleted)
}

/// A message that has no stored entry is withdrawn if its retraction follows it in the queue.
fn retracted_by_later(stanzas: &[Arc<Envelope>]) -> BTreeSet<usize> {
    let end = stanzas.iter().rposition(|it| retraction::is_mentioned(&it.content)).map_or(0, |last| last + 1);
    // The queue is read backwards from its last retraction. A target is a sender's bare JID, an occupant and a message
    // id.
    let mut targets = BTreeSet::<[String; 3]>::new();
    let mut withdrawn = BTreeSet::new();
    for (index, stanza) in stanzas[..end].iter().enumerate().rev() {
        let Some(message) = inner_message(stanza) else { continue };
        let (from, occupant) = author(&message);
        // A room itself, which has no occupant id, may retract anybody's message.
        let keys = |id: &str| [occupant, ""].map(|by| [from, by, id].map(str::to_owned));
        if let Some(target) = retraction::target(&message) {
            targets.insert([from, occupant, target].map(str::to_owned));
            continue;
        }
        let corrects_target = corrected_id(&message).is_some_and(|id| keys(id).iter().any(|key| targets.contains(key)));
        // A target withdraws only the nearest message with its id, so a match removes it.
        let is_withdrawn =
            corrects_target || sender_assigned_ids(&message).flat_map(keys).any(|key| targets.remove(&key));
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
