//! The admin commands that read the history that a room sends to joining users, and delete a room's messages.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::account_id::AccountId;
use vesta_engine::message_store::{StoredId, StoredQuery};
use vesta_management::Role::Operator;
use vesta_management::coded::{Result, none_if_not_found};
use vesta_management::command::Effect;
use vesta_management::types::{Done, Room, Time};
use vesta_management::{CommandContext, Declarations};

use super::senders::{Sender, Senders};
use super::{OneRoom, send_to_room};
use crate::destruction::{Act, Guard, Permit};
use crate::retraction::{message_removed, no_message};
use crate::xep0045_muc::kept_archives::kept_archives_of;
use crate::xep0045_muc::messages::ARCHIVE_QUERY;
use crate::xep0045_muc::requests::{ClearHistory, GetHistory, HistoryItem, RemoveArchive, RemoveMessage};

const DELETION_BATCH_SIZE: u32 = 250;

pub(super) fn declare(it: &mut Declarations) {
    let text = "Join history. Shows the messages that the room keeps for joining users, even without an archive.";
    it.define("room.join-history", "GET /rooms/{room}/join-history", Operator, text, show).effect = Effect::AuditedRead;
    let text = "Clear history. Deletes the room's messages from the archive, the search index and the join history.";
    it.define("room.clear-history", "DELETE /rooms/{room}/history", Operator, text, clear);
    let text =
        "Remove message. Removes one message from the archive and the join history, and tells the occupants' clients.";
    it.define("room.remove-message", "DELETE /rooms/{room}/history/{id}", Operator, text, remove);
}

#[derive(Serialize, JsonSchema)]
struct JoinHistory {
    /// The messages, newest first.
    messages: Vec<Message>,
}

#[derive(Serialize, JsonSchema)]
struct Message {
    time: Option<Time>,
    from: Option<String>,
    body: String,
    #[serde(flatten)]
    sender: Sender,
    /// Names the message for `room.remove-message`.
    id: Option<String>,
}

async fn show(call: CommandContext, OneRoom { room }: OneRoom) -> Result<JoinHistory> {
    let mut messages = Vec::new();
    let mut senders = Senders::default();
    for HistoryItem { id, time, author, from, body } in send_to_room(&call, &room, GetHistory {}).await?.items {
        let sender = senders.name(call.database(), author.as_deref().map(AccountId::new)).await?;
        messages.push(Message { time: time.map(Time), from, body, sender, id });
    }
    Ok(JoinHistory { messages })
}

#[derive(Deserialize, JsonSchema)]
struct OneMessage {
    /// The room, as name@rooms.domain.
    room: Room,
    /// The message's `id` in the history or in the result of a search.
    id: String,
    /// A reason, which the occupants see.
    reason: Option<String>,
}

async fn remove(call: CommandContext, OneMessage { room, id, reason }: OneMessage) -> Result<Done> {
    // The message may be in the kept archive of a destroyed room that had this address.
    for archive in kept_archives_of(call.database(), &room).await? {
        // Only an archived message has a numeric id. Any other id names a message in the room's memory.
        let Ok(number) = id.trim().parse() else { break };
        let ids = [StoredId(number)];
        let query = StoredQuery { ids: Some(ids.to_vec()), ..ARCHIVE_QUERY };
        if call.database().log_page(&archive, &query).await?.is_empty() {
            continue;
        }
        let permit = Guard::for_caller(&call, &room).may_destroy(Act::Delete)?;
        permit.delete_messages(call.database(), &archive, &ids).await?;
        return Ok(message_removed().into());
    }
    let request = RemoveMessage { id: id.trim().into(), reason };
    none_if_not_found(send_to_room(&call, &room, request).await)?.ok_or_else(no_message)?;
    Ok(message_removed().into())
}

async fn clear(call: CommandContext, OneRoom { room }: OneRoom) -> Result<Done> {
    let permit = Guard::for_caller(&call, &room).may_destroy(Act::Delete)?;
    let kept = kept_archives_of(call.database(), &room).await?;
    for archive in &kept {
        call.request(archive, RemoveArchive {}).await?;
    }
    let outcome = clear_room(&call, &room, &permit).await;
    // A destroyed room may have left kept archives, so a missing room is an error only if there were none.
    let room_exists = none_if_not_found(outcome)?.is_some();
    if !room_exists && kept.is_empty() {
        return Err(super::no_room(&room));
    }
    done!("room-history-cleared", "Cleared the history of {room}.", room)
}

/// Deletes a room's archive and its join history. Messages that are archived during the deletion stay.
async fn clear_room(call: &CommandContext, room: &vesta_xmpp::BareJid, permit: &Permit) -> Result<()> {
    let last_page = call.database().log_page(room, &StoredQuery { backwards: true, ..ARCHIVE_QUERY }).await?;
    let newest = last_page.first().map_or(0, |message| message.id.0);
    send_to_room(call, room, ClearHistory { newest }).await?;
    let mut query = StoredQuery { limit: DELETION_BATCH_SIZE, ..ARCHIVE_QUERY };
    loop {
        let page = call.database().log_page(room, &query).await?;
        let ids = Vec::from_iter(page.iter().map(|message| message.id).filter(|id| id.0 <= newest));
        let Some(last) = ids.last() else { break };
        query.after = Some(*last);
        permit.delete_messages(call.database(), room, &ids).await?;
    }
    // The room may have reloaded its history from the archive in the meantime.
    send_to_room(call, room, ClearHistory { newest }).await
}
