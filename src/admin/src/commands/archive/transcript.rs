//! Reads one conversation around a message.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::message_store::StoredId;

use super::{Message, Selection, read_messages};
use crate::command_registry::Role::Administrator;
use crate::command_registry::{Call, Effect, Registry};
use crate::error::Result;
use crate::types::Page;

/// The number of messages on each side of the position.
const CONTEXT_LENGTH: usize = 100;

pub(super) fn register(registry: &mut Registry) {
    let text = "Transcript. Lists a conversation's 100 messages before a position and 100 from there on, newest first.";
    registry.define("archive.transcript", "GET /archive/transcript", Administrator, text, read).effect =
        Effect::AuditedRead;
}

#[derive(Deserialize, JsonSchema)]
struct TranscriptQuery {
    #[serde(flatten)]
    selection: Selection,
    /// A message's position. Default: the end of the conversation.
    position: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct Line {
    #[serde(flatten)]
    message: Message,
    position: String,
}

#[derive(Serialize, JsonSchema)]
struct Transcript {
    #[serde(flatten)]
    page: Page<Line>,
    has_older: bool,
    has_newer: bool,
}

async fn read(call: Call, TranscriptQuery { selection, position }: TranscriptQuery) -> Result<Transcript> {
    let (owner, mut query) = selection.validate(&call)?;
    let archives = selection.archives(&call, owner.ok_or_else(super::account_or_room_error)?).await?;
    let position = position.map_or(Ok(u64::MAX), |it| it.parse());
    let position = position.map_err(|_| invalid!("archive-position-invalid", "invalid position").at("position"))?;
    let end = query.before;
    let no_text_search = None;
    // Read backwards from just below the position.
    query.before = end.min(Some(StoredId(position)));
    query.limit = CONTEXT_LENGTH as u32 + 1;
    let older = read_messages(&call, archives.clone(), query.clone(), no_text_search).await?;
    // Read forwards from the position. `after` is exclusive, so it lies one below the position.
    query.after = query.after.max(position.checked_sub(1).map(StoredId));
    query.before = end;
    query.backwards = false;
    let newer = read_messages(&call, archives, query, no_text_search).await?;
    let has_older = older.len() > CONTEXT_LENGTH;
    let has_newer = newer.len() > CONTEXT_LENGTH;
    // Each side was read with one extra message, to learn whether more exist. Both lists are newest first, so the extra
    // message is the first of `newer` and the last of `older`.
    let messages = newer.into_iter().skip(has_newer.into()).chain(older.into_iter().take(CONTEXT_LENGTH)).collect();
    let messages = super::name_senders(&call, messages).await?.into_iter();
    let items = messages.map(|message| Line { position: message.id.0.to_string(), message }).collect();
    let page = Page { items, next: None, total: None };
    Ok(Transcript { page, has_older, has_newer })
}
