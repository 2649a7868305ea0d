//! Applies a room's effects: stores and replicates its changes, and sends its stanzas.
//!
//! Durable data is written first. Then new occupants are committed through Raft, the occupants are notified, and
//! departures are committed. So nobody hears of an occupant that the shard has not committed. If a leader dies between
//! two steps, the next leader repeats them.
//!
//! Clients wait for the whole response to a join: the occupants, their own presence, the history and the subject. So it
//! is never skipped as a duplicate. During a leader change it may arrive twice, and messages sent at that moment may be
//! only in the archive.

use std::sync::Arc;

use vesta_engine::ClusterFeature;
use vesta_engine::account_id::AccountId;
use vesta_engine::audit;
use vesta_engine::hooks::Context;
use vesta_engine::message_store::{StoredId, StoredQuery};
use vesta_engine::service::Outgoing;
use vesta_engine::store::Change;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Envelope, StanzaError, StanzaType, ns};

use super::inbox;
use super::module::MucService;
use crate::destruction::{Act, Guard};
use crate::xep0045_muc::messages::ARCHIVE_QUERY;
use crate::xep0045_muc::mucsub::{self, delivery, ended};
use crate::xep0045_muc::room::{AcceptedMessage, Effects, Retraction, Room};
use crate::xep0045_muc::subscription::{CONFIG_CHANGED_KEY, Node};
use crate::xep0313_archive::TemporaryRooms;

/// The result of handling a stanza. An error is returned to the sender.
pub(super) type Outcome = Result<(), StanzaError>;

/// Sends a message to the occupants and subscribers, and caches the room. An archived message is stored first. Returns
/// the message as sent, or `None` if `stanza` is a duplicate or the shard has a new leader.
pub(super) async fn broadcast_message(
    service: &MucService,
    context: &mut Context<'_>,
    mut room: Room,
    stanza: &Arc<Envelope>,
    accepted: AcceptedMessage,
    effects: Effects,
) -> Result<Option<Arc<Envelope>>, StanzaError> {
    let now = context.now();
    // A retraction is applied before anything is sent, so that a failure reaches the sender and a retransmission
    // repeats the retraction.
    if let Some(mut retraction) = room.parse_retraction(&accepted.message) {
        // An earlier release used the account's name as the author's id, and all successive accounts with that name
        // share such an id. The retraction may then only reach messages from the time of the current account.
        let is_author_id_a_name = accepted.author.as_ref().is_some_and(|it| it.as_str().contains('@'));
        if is_author_id_a_name
            && let Some(sender) = stanza.sender_bare_jid()
            && let Some(created_at) = context.store().creation_time(&sender).await?
        {
            retraction.since = created_at;
        }
        Box::pin(retract(context, &mut room, &retraction)).await?;
    }
    let is_still_leader = commit_and_send(service, context, stanza, effects).await?;
    if !is_still_leader {
        return Ok(None);
    }
    let AcceptedMessage { message, mut archive_copy, author, recipients, is_stored } = accepted;
    let subscribers = room.message_notification(&message);
    let message = if is_stored && room.config.is_archived {
        set_archived_author(context, &mut archive_copy, author.as_ref())?;
        match delivery::store_and_notify(context, stanza, message, &archive_copy, recipients, subscribers).await {
            Ok(message) => message,
            Err(error) => {
                cache_room(context, room);
                return Err(error);
            }
        }
    } else {
        let message = Arc::new(message);
        context.emit_unstored_room_message(stanza, &message);
        context.send_in_order(stanza, vec![Outgoing { stanza: message.clone(), to: recipients }]);
        delivery::notify(context, stanza, Vec::from_iter(subscribers));
        Some(message)
    };
    if let Some(message) = message.as_ref()
        && is_stored
    {
        room.add_to_history(message.clone(), now, author);
    }

    cache_room(context, room);
    Ok(message)
}

/// Records the author in the copy of a message that is archived. While a router of an earlier release runs, the copy
/// gets no author, because that router would show the author to clients.
fn set_archived_author(context: &Context<'_>, archive_copy: &mut Envelope, author: Option<&AccountId>) -> Outcome {
    if let Some(author) = author
        && context.all_routers_support(ClusterFeature::AccountIds)
    {
        audit::add_author(archive_copy, author);
        return Ok(());
    }
    archive_copy.remove_children(|namespace, _| namespace == audit::NAMESPACE).map_err(|_| Condition::BadRequest)?;
    Ok(())
}

/// Removes a message from the archive, the history and the subject. Returns `false` if there is none that this
/// retraction may retract.
pub(super) async fn retract(
    context: &Context<'_>,
    room: &mut Room,
    retraction: &Retraction,
) -> Result<bool, StanzaError> {
    let mut stored = None;
    if let Some(id) = retraction.archive_id(room) {
        context.wait_for_writes().await?;
        stored =
            context.store().log_page(&room.jid, &StoredQuery { ids: Some(vec![id]), ..ARCHIVE_QUERY }).await?.pop();
    }
    let Some(original) = retraction.original(stored.as_ref()) else { return Ok(false) };
    let tombstones = match &stored {
        Some(stored) => {
            let permit = Guard::for_user(context).may_destroy(Act::Retract).ok();
            retraction.tombstone(permit, context.now()).store(context, stored, ARCHIVE_QUERY).await?
        }
        None => Vec::new(),
    };
    let changes = room.apply_retraction(&original, &tombstones);
    if !changes.is_empty() {
        context.write(changes).await?;
    }
    Ok(true)
}

/// Writes the store changes in `effects`, replicates its new occupant records and sends its stanzas. Returns `false` if
/// the shard has a new leader, which takes over the rest.
async fn commit_and_send(
    service: &MucService,
    context: &mut Context<'_>,
    request: &Arc<Envelope>,
    mut effects: Effects,
) -> Result<bool, StanzaError> {
    if !effects.ended_subscriptions.is_empty() {
        Box::pin(ended::record(context, &mut effects)).await?;
    }
    let announces_new_config = effects
        .notifications
        .iter()
        .any(|it| it.node == Node::Config && matches!(it.stanza.kind, StanzaType::Message(_)));
    if announces_new_config {
        // The time of the change is stored as a message id. A subscriber's login compares it with the newest message
        // that the subscriber has, to tell whether the change was missed.
        let StoredId(position) = StoredId::first_at_or_after(context.now());
        let value = position.to_string().into();
        effects.store_changes.push(Change::DataPut { key: CONFIG_CHANGED_KEY.into(), value });
    }
    if !effects.store_changes.is_empty() {
        if let Some(positions) = service.read_positions {
            Box::pin(inbox::follow_subscriptions(positions, context, &mut effects.store_changes)).await?;
        }
        let subscriptions = mucsub::requests::changed_subscriptions(&effects.store_changes);
        context.write(effects.store_changes).await?;
        mucsub::requests::signal_changes(context, subscriptions);
    }
    for (kind, account, state) in effects.membership_events {
        // The field with the new state is named like the event, without the prefix.
        let field = kind.name().trim_start_matches("room.");
        context.emit_chat_event(kind, || {
            vec![("room", context.account.jid.to_string()), ("account", account.to_string()), (field, state.into())]
        });
    }
    if !effects.records_to_put.is_empty() {
        let is_committed = context.change_records(effects.records_to_put).await.is_ok();
        if !is_committed {
            return Ok(false);
        }
    }
    context.send_in_order(request, effects.outgoing_stanzas);
    delivery::notify(context, request, effects.notifications);
    Ok(true)
}

/// Applies `effects` and caches the room. After a failure the room is not cached, so the next stanza reloads it.
pub(super) async fn apply_effects(
    service: &MucService,
    context: &mut Context<'_>,
    room: Room,
    request: &Arc<Envelope>,
    mut effects: Effects,
) -> Outcome {
    let removals = std::mem::take(&mut effects.records_to_remove);
    let destroys_room = effects.destroys_room;
    let is_still_leader = commit_and_send(service, context, request, effects).await?;
    if !is_still_leader {
        return Ok(());
    }
    if !removals.is_empty() {
        // A failure means that the shard has a new leader, which repeats the request.
        let is_committed = context.change_records(removals).await.is_ok();
        if !is_committed {
            return Ok(());
        }
    }
    if destroys_room {
        // The setting for temporary rooms does not apply to a room that an administrator closes.
        let archive = if is_closing_command(request, &room) { TemporaryRooms::Delete } else { service.temporary_rooms };
        Box::pin(ended::remove_room(context, room.subscribers.settings.offline_messages_max, archive)).await?
    } else {
        cache_room(context, room)
    }
    Ok(())
}

/// Whether a command destroys the room explicitly. One that only makes an empty room temporary does not.
fn is_closing_command(request: &Envelope, room: &Room) -> bool {
    let is_from_service = request.from.as_ref().is_none_or(|it| it.as_str() == room.jid.domain());
    let payload = request.payload_element().ok().flatten();
    is_from_service && payload.is_some_and(|it| it.child(ns::MUC_OWNER, "destroy").is_some())
}

/// Caches the room. A room with subscribers can be in use without any occupant, so such a room is cached with its
/// size, which counts towards `storage.cache_size`.
pub(super) fn cache_room(context: &mut Context<'_>, room: Room) {
    if room.subscribers.is_empty() {
        return context.account.cache(room);
    }
    let bytes = room.size_bytes();
    context.account.cache_sized(room, bytes);
}

/// Sends the answer, if any, to its `to` address.
pub(super) fn send_answer(context: &mut Context<'_>, request: &Arc<Envelope>, answer: Option<Envelope>) {
    if let Some(mut answer) = answer
        && let Some(to) = answer.to.take()
    {
        context.send_in_order(request, vec![Outgoing::to(to, answer)]);
    }
}
