//! Groups the archived messages that a search finds by conversation.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::message_store::StoredId;

use super::scan::Scan;
use super::{Message, Selection, rooms};
use crate::command_registry::Role::Administrator;
use crate::command_registry::{Call, Effect, Registry};
use crate::error::Result;
use crate::types::{Listing, Page, Time};

const EXCERPT_CHARS_MAX: usize = 200;

pub(super) fn register(registry: &mut Registry) {
    let text = "Conversations. Finds chats and rooms by participant, time and words, also without a search index.";
    registry
        .define("archive.conversations", "GET /archive/conversations", Administrator, text, list)
        .describe_group("Search the message archives")
        .effect = Effect::AuditedRead;
}

#[derive(Deserialize, JsonSchema)]
struct ConversationSearch {
    #[serde(flatten)]
    selection: Selection,
    /// Words that a message must all contain.
    text: Option<String>,
    #[serde(flatten)]
    listing: Listing,
}

#[derive(Serialize, JsonSchema)]
struct Conversation {
    /// The account or room whose archive has the conversation.
    archive: String,
    /// The other participant. A room has none.
    with: Option<String>,
    /// The number of matching messages.
    messages: u64,
    /// The time of the last match.
    time: Time,
    /// The start of the last match that has text.
    excerpt: String,
    /// That message's position in the transcript.
    position: String,
}

#[derive(Serialize, JsonSchema)]
struct Conversations {
    #[serde(flatten)]
    page: Page<Conversation>,
    /// Set if the search stopped at its limit. Pass it as `until` to search the older messages.
    searched_since: Option<Time>,
    /// Whether the server has a full-text index.
    indexed: bool,
}

/// The matching messages of one conversation: their number, the newest id, and the message that is quoted.
#[derive(Default)]
struct Tally {
    messages: u64,
    last: StoredId,
    /// Whether the quoted message has text, and its id.
    quoted: (bool, StoredId),
    excerpt: String,
}

impl Tally {
    fn add(&mut self, message: &Message) {
        self.messages += 1;
        self.last = self.last.max(message.id);
        // Quote the newest message with text, or the newest message if none has text.
        let rank = (!message.body.is_empty(), message.id);
        if rank > self.quoted {
            self.quoted = rank;
            self.excerpt = message.body.chars().take(EXCERPT_CHARS_MAX).collect();
            let is_truncated = self.excerpt.len() < message.body.len();
            self.excerpt += if is_truncated { "…" } else { "" };
        }
    }
}

/// The bare JID of the participant who does not own the archive. An empty `from` means the owner.
fn other_participant(message: &Message) -> String {
    let from = message.from.split('/').next().unwrap_or_default();
    let to = message.to.split('/').next().unwrap_or_default();
    let is_from_owner = from == message.archive || from.is_empty();
    if is_from_owner { to.into() } else { from.into() }
}

/// Lists the conversations, newest first. Two local users each have a copy of their chat, and only the longer copy is
/// listed. A key of `tallies` is an archive and the other participant.
fn without_copies(tallies: BTreeMap<(String, Option<String>), Tally>) -> Vec<Conversation> {
    let mut copies = Vec::new();
    for ((archive, with), tally) in tallies {
        let time = Time(tally.last.arrival_time().0);
        let (_, StoredId(quoted_id)) = tally.quoted;
        let position = quoted_id.to_string();
        copies.push(Conversation { archive, with, messages: tally.messages, time, excerpt: tally.excerpt, position });
    }
    copies.sort_by_key(|it| Reverse(it.messages));
    let mut seen = BTreeSet::new();
    let mut rows = Vec::new();
    for copy in copies {
        let mut participants = [Some(copy.archive.clone()), copy.with.clone()];
        participants.sort();
        let is_first_copy = seen.insert(participants);
        if is_first_copy {
            rows.push(copy);
        }
    }
    rows.sort_by_key(|it| Reverse(it.time.0));
    rows
}

async fn list(
    call: Call,
    ConversationSearch { selection, text, listing }: ConversationSearch,
) -> Result<Conversations> {
    let (owner, query) = selection.validate(&call)?;
    if selection.range.milliseconds().is_empty() {
        return Err(invalid!("period-reversed", "the period ends before it begins").at("end"));
    }
    let services = rooms::services(&call.to_module_call(), selection.domain.as_str())?;
    let mut tallies = BTreeMap::<_, Tally>::new();
    let found = |message: Message| {
        let domain = message.archive.rsplit('@').next().unwrap_or_default();
        let is_room = selection.room.is_some() || services.iter().any(|it| it.as_str() == domain);
        let with = (!is_room).then(|| other_participant(&message));
        tallies.entry((message.archive.clone(), with)).or_default().add(&message);
        // Every match counts, so the scan gets no id at which it may stop.
        None
    };
    let stopped_at = Scan::new(&call, query, text.as_deref().unwrap_or_default(), found).run(&selection, owner).await?;
    let mut rows = without_copies(tallies);
    rows.retain(|it| it.with.iter().chain([&it.archive]).any(|name| listing.matches_address(name)));
    Ok(Conversations {
        // The search was applied to both participants above, so the listing must not apply it again.
        page: Listing { search: None, ..listing }.searched_short_list(rows, |it| &it.archive)?,
        // The scan may have stopped within a millisecond, so only the following one is known to be complete.
        searched_since: stopped_at.map(|id| Time(id.arrival_time().0 + 1)),
        indexed: call.store.has_search_index(),
    })
}
