//! The commands that list the messages of a room or a conversation.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use vesta_engine::extension::{file_url_of, payload_of};
use vesta_engine::message_store::{StoredId, StoredQuery};
use vesta_engine::retraction::{is_parsed_tombstone, is_retraction_namespace, sender_assigned_ids};
use vesta_management::Role::Administrator;
use vesta_management::coded::Result;
use vesta_management::command::{BackEndScope, Effect};
use vesta_management::list::{Page, Paging};
use vesta_management::types::Time;
use vesta_management::{CommandContext, Declarations};
use vesta_xmpp::{Element, ns};

use super::archive::{Archive, InConversation, InRoom, Place};
use super::draft::is_custom_data;
use super::versions::{Item, PageBuilder};
use crate::retraction::Scan;

pub(super) fn declare(it: &mut Declarations) {
    let text = "Messages. Lists a room's messages, newest first, with their real senders, data and edits.";
    it.define("room.messages", "GET /rooms/{room}/messages", Administrator, text, list::<InRoom>)
        .allow_scope(BackEndScope::Read)
        .effect = Effect::AuditedRead;
    let text = "Messages. Lists a conversation's messages, newest first, with their data and edits.";
    it.define(
        "message.list",
        "GET /users/{account}/conversations/{jid}/messages",
        Administrator,
        text,
        list::<InConversation>,
    )
    .allow_scope(BackEndScope::Read)
    .effect = Effect::AuditedRead;
}

#[derive(Deserialize, JsonSchema)]
struct Query<P> {
    #[serde(flatten)]
    place: P,
    #[serde(flatten)]
    paging: Paging,
}

#[derive(Serialize, JsonSchema)]
struct Message {
    /// The stanza id in this archive.
    id: String,
    time: Time,
    /// The real sender under its current name, or the room itself. Missing if it is not known.
    from: Option<String>,
    /// Whether the sender has been removed. Its name may have a new owner.
    #[schemars(extend("x-column" = false))]
    from_removed: bool,
    /// The sender's nickname in a room.
    nick: Option<String>,
    /// The id that the sender has chosen, or that sending has returned.
    #[schemars(extend("x-column" = false))]
    origin_id: Option<String>,
    #[serde(flatten)]
    content: Content,
    /// The time of the last edit.
    edited: Option<Time>,
    /// The earlier versions, oldest first.
    #[schemars(extend("x-column" = false))]
    edits: Vec<Version>,
    deleted: bool,
    /// The retraction that has deleted the message, if it has content of its own, such as a fallback text.
    #[schemars(extend("x-column" = false))]
    retraction: Option<Version>,
}

#[derive(Serialize, JsonSchema)]
struct Version {
    time: Time,
    #[serde(flatten)]
    content: Content,
}

impl Version {
    fn of(id: StoredId, message: Element) -> Self {
        let arrived_at = vesta_engine::audit::arrival_time(id, &message);
        Self { time: Time(arrived_at.0), content: Content::of(message) }
    }
}

#[derive(Serialize, JsonSchema)]
struct Content {
    body: Option<String>,
    /// The app's own JSON (XEP-0335).
    #[schemars(extend("x-column" = false))]
    custom: Option<Value>,
    #[schemars(extend("x-column" = false))]
    file_url: Option<String>,
    /// The XML of all other elements.
    #[schemars(extend("x-column" = false))]
    payload: Option<String>,
}

impl Content {
    fn of(mut message: Element) -> Self {
        let custom =
            message.child(ns::JSON, "json").and_then(|it| serde_json::from_str(&it.text()).ok()).filter(is_custom_data);
        let file_url = file_url_of(&message);
        // An element that has become a field of its own is not repeated in the payload.
        if custom.is_some() {
            message.take_child(ns::JSON, "json");
        }
        if file_url.is_some() {
            message.take_child(ns::OUT_OF_BAND, "x");
        }
        let is_metadata =
            |namespace: &str| [ns::CORRECTION, ns::MUC_USER].contains(&namespace) || is_retraction_namespace(namespace);
        message.retain_children(|it| !is_metadata(it.namespace()));
        Self {
            body: message.child(ns::CLIENT, "body").map(Element::text),
            custom,
            file_url,
            payload: payload_of(&message),
        }
    }
}

async fn list<P: Place>(call: CommandContext, Query { place, paging }: Query<P>) -> Result<Page<Message>> {
    read_page(&call, Archive::open(&call, place.addresses()).await?, &paging).await
}

/// Reads the archive backwards from the cursor, until the page is full or the scan has reached its limit.
async fn read_page(call: &CommandContext, mut archive: Archive<'_>, paging: &Paging) -> Result<Page<Message>> {
    // The fetch limit includes one row beyond the page.
    let page_size = paging.fetch_limit() as usize - 1;
    let earlier_owners = archive.earlier_owners.clone();
    let Some((mut builder, carried)) = PageBuilder::new(paging.start_key(), page_size, earlier_owners) else {
        return Err(invalid!("cursor-invalid", "invalid cursor").at("cursor"));
    };
    builder.add(&archive.load(carried).await?);
    let batch_size = paging.fetch_limit().clamp(64, 250) as u32;
    let query = StoredQuery { before: Some(builder.before), ..archive.query(batch_size) };
    // A scan stops at a limit on messages and bytes, and a correction can be up to one such limit away from its
    // original. The limit is doubled, so that a correction at the end of the page still finds its original.
    let mut scan = Scan::new(query).doubled();
    while !builder.is_complete()
        && let Some(batch) = scan.next(call.database(), &archive.owner).await?
    {
        builder.add(&batch);
    }
    let unread_before = scan.rest.and_then(|rest| rest.before);
    let (messages, next) = builder.finish(unread_before);
    let ids = archive.stanza_ids(messages.iter().map(|item| item.first.id.0).collect()).await?;
    // The ids end at the first expired message, and then so does the list.
    let has_reached_expired = ids.len() != messages.len();
    let mut page = Page { items: Vec::new(), next: if has_reached_expired { None } else { next }, total: None };
    for (id, item) in ids.into_iter().zip(messages) {
        if let Some(message) = describe_message(&mut archive, id, item).await? {
            page.items.push(message);
        }
    }
    Ok(page)
}

/// Builds the row for an item. `id` is the message's stanza id. `None` if there is no version.
async fn describe_message(archive: &mut Archive<'_>, id: String, item: Item) -> Result<Option<Message>> {
    let Item { first: first_entry, versions, retraction } = item;
    let first = &versions[&first_entry.id];
    let sender = archive.sender(&first_entry, first).await?;
    let nick = archive.nick(first).map(str::to_owned);
    let origin_id = sender_assigned_ids(first).next().map(str::to_owned);
    let deleted = is_parsed_tombstone(first);
    let sent_at = vesta_engine::audit::arrival_time(first_entry.id, first);
    let mut edits = Vec::from_iter(versions.into_iter().map(|(id, version)| Version::of(id, version)));
    let retraction = retraction.and_then(|mut item| item.versions.pop_first());
    // The newest version is the message's content, and the others remain as its edits.
    let Some(newest) = edits.pop() else { return Ok(None) };
    let edited = if edits.is_empty() { None } else { Some(newest.time) };
    Ok(Some(Message {
        id,
        time: Time(sent_at.0),
        from: sender.sender,
        from_removed: sender.sender_removed,
        nick,
        origin_id,
        content: newest.content,
        edited,
        edits,
        deleted,
        retraction: retraction.map(|(id, message)| Version::of(id, message)),
    }))
}
