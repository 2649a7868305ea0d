//! The commands that edit and delete a message.

use schemars::JsonSchema;
use serde::Deserialize;
use vesta_engine::message_store::{StoredMessage, StoredQuery};
use vesta_engine::retraction::{self, corrected_id, is_tombstone, sender_assigned_ids};
use vesta_management::Role::Administrator;
use vesta_management::coded::{ErrorKind, Result};
use vesta_management::command::BackEndScope;
use vesta_management::types::Done;
use vesta_management::{CommandContext, Declarations};
use vesta_xmpp::{BareJid, Element, MessageType, ns};

use super::archive::{Archive, InConversation, InRoom, Place};
use super::commands::{Content, Sent, enabled_host, send};
use super::draft::Draft;
use super::idempotency::send_once;
use crate::entity::parse_stored_xml;
use crate::retraction::{Scan, message_removed, remove_from_both_archives};
use crate::senders::Sender;
use crate::xep0045_muc::requests::RemoveMessage;

const SCAN_BATCH_SIZE: u32 = 250;

pub(super) fn declare(it: &mut Declarations) {
    let text = "Edit message. Sends a correction in the author's name, which replaces the whole content.";
    it.define("room.edit-message", "PUT /rooms/{room}/messages/{id}", Administrator, text, edit::<InRoom>)
        .allow_back_end_chat();
    it.define(
        "message.edit",
        "PUT /users/{account}/conversations/{jid}/messages/{id}",
        Administrator,
        text,
        edit::<InConversation>,
    )
    .allow_back_end_chat();
    let text = "Delete message. Removes all its versions for everybody, and tells the clients.";
    it.define("room.delete-message", "DELETE /rooms/{room}/messages/{id}", Administrator, text, delete_in_room)
        .allow_scope(BackEndScope::Delete);
    it.define(
        "message.delete",
        "DELETE /users/{account}/conversations/{jid}/messages/{id}",
        Administrator,
        text,
        delete_direct,
    )
    .allow_scope(BackEndScope::Delete);
}

#[derive(Deserialize, JsonSchema)]
struct OneMessage<P> {
    #[serde(flatten)]
    place: P,
    /// The message's `id` in the list of messages, or the `id` that sending has returned.
    id: String,
}

#[derive(Deserialize, JsonSchema)]
struct Edit<P> {
    #[serde(flatten)]
    message: OneMessage<P>,
    #[serde(flatten)]
    content: Content,
}

/// Whether the author has used the id again for another message. A correction or a retraction would reach that one.
fn reuses_id(later: &StoredMessage, message: &Element, id: &str) -> bool {
    Element::parse(&later.stanza).is_ok_and(|later| {
        retraction::author(&later) == retraction::author(message)
            && corrected_id(&later).is_none()
            && sender_assigned_ids(&later).any(|it| it == id)
    })
}

/// The author of a message. Fails unless the author is a local user whom the caller may manage.
async fn managed_author(call: &CommandContext, sender: Sender) -> Result<BareJid> {
    // The name of a removed sender may belong to another user by now.
    let author = if sender.sender_removed { None } else { sender.sender.and_then(|it| BareJid::parse(&it).ok()) };
    let is_managed = |user: &BareJid| {
        enabled_host(call, user).is_ok_and(|host| call.caller_domain().is_none_or(|own_domain| own_domain == host))
    };
    let author = author.filter(is_managed).ok_or_else(|| {
        failure!(Forbidden, "message-author-foreign", "the message's author is not one of your users")
    })?;
    call.require_may_manage(&author).await?;
    Ok(author)
}

/// Drafts a correction or a retraction of `stored` in the name of its author. `reference` is the `<replace/>` or
/// `<retract/>` element, which gets the id by which clients know the message.
async fn draft_as_author(
    call: &CommandContext,
    archive: &mut Archive<'_>,
    stored: &StoredMessage,
    reference: Element,
) -> Result<Draft> {
    let message = parse_stored_xml(&stored.stanza)?;
    let sender = archive.sender(stored, &message).await?;
    let author = managed_author(call, sender).await?;
    // If the message is itself a correction, clients know it by the id of its original.
    let id = corrected_id(&message).or(sender_assigned_ids(&message).next());
    let id = id.ok_or_else(|| {
        failure!(Conflict, "message-without-id", "the message was sent without an id, so clients cannot find it")
    })?;
    let mut scan = Scan::new(StoredQuery { after: Some(stored.id), ..archive.query(SCAN_BATCH_SIZE) });
    while let Some(batch) = scan.next(call.database(), &archive.owner).await? {
        if batch.iter().any(|later| reuses_id(later, &message, id)) {
            return Err(failure!(
                Conflict,
                "message-id-reused",
                "the author's client has given a later message the same id, so clients cannot find this one"
            ));
        }
    }
    // A scan stops at a limit on messages and bytes, and `scan.rest` is set if it has not reached the newest message. A
    // later deletion scans with the same limit and must find the correction, so such a message cannot be edited.
    let is_beyond_reach = scan.rest.is_some();
    let is_edit = reference.namespace() == ns::CORRECTION;
    if is_beyond_reach && is_edit {
        return Err(
            failure!(Conflict, "message-too-old", "only the newest 10,000 messages or 16 MiB can be edited").at("id")
        );
    }
    let (kind, to) = match &archive.peer {
        None => (MessageType::Groupchat, &archive.owner),
        // The draft goes to the party that did not write the message.
        Some(peer) if author == *peer => (MessageType::Chat, &archive.owner),
        Some(peer) => (MessageType::Chat, peer),
    };
    Ok(Draft {
        nick: archive.nick(&message).map(str::to_owned),
        elements: vec![reference.with("id", id)],
        ..Draft::new(kind, author, to.clone())
    })
}

async fn edit<P: Place>(call: CommandContext, Edit { message, content }: Edit<P>) -> Result<Sent> {
    let mut archive = Archive::open(&call, message.place.addresses()).await?;
    let stored = archive.find(&message.id).await?;
    if is_tombstone(&stored.stanza) {
        return Err(failure!(Conflict, "message-deleted", "the message has been deleted").at("id"));
    }
    let draft = draft_as_author(&call, &mut archive, &stored, Element::new(ns::CORRECTION, "replace")).await?;
    send(&call, &archive.host, draft, content).await
}

async fn delete_in_room(call: CommandContext, OneMessage { place, id }: OneMessage<InRoom>) -> Result<Done> {
    let archive = Archive::open(&call, place.addresses()).await?;
    let stored_id = archive.find(&id).await?.id;
    call.request(&archive.owner, RemoveMessage { id: stored_id.0.to_string(), reason: None }).await?;
    Ok(message_removed().into())
}

/// Removes the message from both archives, and then tells the clients with a retraction in the author's name. The
/// retraction alone would not be enough, because a block or a locked author stops it.
async fn delete_direct(call: CommandContext, OneMessage { place, id }: OneMessage<InConversation>) -> Result<Done> {
    let mut archive = Archive::open(&call, place.addresses()).await?;
    let stored = archive.find(&id).await?;
    if let Some(peer) = &archive.peer {
        call.require_may_manage(peer).await?;
    }
    let removed = remove_from_both_archives(&call, &archive.owner, stored.id.0).await?;
    let retract = async {
        let draft = draft_as_author(&call, &mut archive, &stored, Element::new(ns::RETRACTION, "retract")).await?;
        let idempotency_key = None;
        send_once(&call, &archive.host, &draft, idempotency_key).await
    };
    Ok(match retract.await {
        Ok(_) => removed.into(),
        // A temporary failure is returned, so that the caller retries. After any other, the removal still counts as
        // done.
        Err(error) if error.kind == ErrorKind::Unavailable => return Err(error),
        Err(error) => {
            notice!("message-removed-silently", "Removed the message, but told no client: {rest}", rest = error.notice)
                .into()
        }
    })
}
