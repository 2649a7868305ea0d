//! Builds a page of the inbox, for clients and for the admin command.
//!
//! The list merges the account's one-to-one conversations with its groups (rooms), newest first. A conversation is
//! *loaded* if it is in the account's cache. The *cutoff* is the archive id before which messages have expired.

use std::fmt;
use std::ops::Range;

use futures_util::future::try_join_all;
use vesta_engine::StoreError;
use vesta_engine::hooks::Context;
use vesta_engine::inbox_index::{End, Selection, Totals};
use vesta_engine::message_store::{StoredId, StoredMessage, StoredQuery};
use vesta_xmpp::Envelope;

use super::archive::{Conversation, QUERY};
use super::cache::{Chat, Chats};
use super::groups;
use super::message::hash;
use super::timeline::Timeline;
use super::{NAME, badge};

/// The limits of a page, which must fit into a session's outbox. A page ends with the message that exceeds the size.
const PAGE_ENTRIES_MAX: usize = 500;
const PAGE_BYTES_MAX: usize = 512 * 1024;
/// How many last messages of one-to-one conversations one query reads.
const BATCH_SIZE: usize = 32;

/// An entry's sort key. Paging continues at the same place if that conversation has since moved to the top.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Cursor {
    activity: StoredId,
    address_hash: u64,
}

impl Cursor {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (activity, hash) = text.split_once('-')?;
        let number = |text| u64::from_str_radix(text, 16).ok();
        Some(Self { activity: StoredId(number(activity)?), address_hash: number(hash)? })
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{:x}", self.activity, self.address_hash)
    }
}

/// The place of a page in the list, which has the newest conversation first.
#[derive(Clone, Copy)]
pub(super) enum Place {
    Index(usize),
    After(Cursor),
    Before(Cursor),
    Last,
}

pub(super) struct PageRequest {
    pub(super) is_unread_only: bool,
    pub(super) wants_messages: bool,
    pub(super) place: Place,
    pub(super) limit: usize,
}

impl PageRequest {
    /// How many of these conversations are in the requested list.
    fn count_matching(&self, totals: Totals) -> usize {
        (if self.is_unread_only { totals.unread_chats } else { totals.chats }) as usize
    }
}

pub(super) struct Entry {
    pub(super) conversation: Conversation,
    pub(super) cursor: Cursor,
    pub(super) unread: u64,
    /// The newest archived message of any kind.
    pub(super) newest: Option<StoredId>,
    pub(super) last_message: Option<(StoredId, Envelope)>,
    /// A room's title.
    pub(super) title: Option<String>,
    /// The message that the timeline names for display.
    shown: Option<StoredId>,
    cutoff: StoredId,
}

impl Entry {
    fn new(conversation: Conversation, timeline: &Timeline, unread: u64, cutoff: StoredId) -> Self {
        let cursor =
            Cursor { activity: timeline.last().unwrap_or_default(), address_hash: hash(conversation.as_str()) };
        let is_live = !timeline.is_expired(cutoff);
        let newest = is_live.then_some(timeline.newest);
        let shown = is_live.then_some(timeline.shown);
        Self { conversation, cursor, unread, newest, last_message: None, title: None, shown, cutoff }
    }
}

pub(super) struct Page {
    pub(super) entries: Vec<Entry>,
    /// The first entry's index among the `matching` conversations.
    pub(super) first_index: usize,
    pub(super) matching: usize,
    /// This and the other totals cover the whole inbox.
    pub(super) total: usize,
    pub(super) unread_conversations: usize,
    pub(super) unread_messages: u64,
}

/// Reads one page of the inbox, and its totals.
///
/// Only the one-to-one conversations that can be on the page are loaded. The others enter the totals and the page's
/// index through the counts that the store keeps.
pub(super) async fn read_page(context: &mut Context<'_>, request: PageRequest) -> Result<Page, StoreError> {
    context.count_event(NAME, "queried", 1);
    context.wait_for_writes().await?;
    context.load_former_names().await?;
    context.load_filters().await;
    let mut chats = Chats::take(context).await?;
    let cutoff = context.archive_cutoff(&context.host.domain);
    chats.load_hidden(context, cutoff).await?;
    load_page(context, &mut chats, &request, cutoff).await?;
    let unloaded = chats.unloaded;
    let unloaded_above = count_unloaded_above(context, &chats, &request).await?;
    let mut all = loaded_entries(context, chats, cutoff).await?;
    let total = all.len() + unloaded.chats as usize;
    let unread_messages = all.iter().map(|entry| entry.unread).sum::<u64>() + unloaded.unread;
    let unread_conversations = all.iter().filter(|entry| entry.unread > 0).count() + unloaded.unread_chats as usize;
    all.retain(|entry| entry.unread > 0 || !request.is_unread_only);
    let matching = all.len() + request.count_matching(unloaded);
    let range = select(&all, &request);
    let mut entries = Vec::from_iter(all.drain(range.clone()));
    let mut first_index = range.start;
    // The size limit may drop entries. When paging backwards, it must drop those at the start of the page.
    if request.wants_messages && matches!(request.place, Place::Before(_) | Place::Last) {
        entries.reverse();
        add_messages(context, &mut entries).await?;
        entries.reverse();
        first_index = range.end - entries.len();
    } else if request.wants_messages {
        add_messages(context, &mut entries).await?;
    }
    add_titles(context, &mut entries).await?;
    first_index += unloaded_above;
    Ok(Page { entries, first_index, matching, total, unread_conversations, unread_messages })
}

/// Reads the titles of the entries that are rooms.
async fn add_titles(context: &Context<'_>, entries: &mut [Entry]) -> Result<(), StoreError> {
    for batch in entries.chunks_mut(BATCH_SIZE) {
        try_join_all(Vec::from_iter(batch.iter_mut().map(|entry| add_title(context, entry)))).await?;
    }
    Ok(())
}

async fn add_title(context: &Context<'_>, entry: &mut Entry) -> Result<(), StoreError> {
    if let Conversation::Group(room) = &entry.conversation {
        entry.title = crate::xep0045_muc::load_title(context.store(), room).await?;
    }
    Ok(())
}

/// Loads the one-to-one conversations that can be on the page. No write may be pending.
async fn load_page(
    context: &Context<'_>,
    chats: &mut Chats,
    request: &PageRequest,
    cutoff: StoredId,
) -> Result<(), StoreError> {
    // `skipped` counts the conversations that are read but precede the page: those before the index, or the cursor's
    // own conversation, which the range includes.
    let (last_ids, end, skipped) = match request.place {
        Place::Index(index) => (cutoff.0..=u64::MAX, End::Newest, index),
        Place::After(cursor) => (cutoff.0..=cursor.activity.0, End::Newest, 1),
        Place::Before(cursor) => (cursor.activity.0..=u64::MAX, End::Oldest, 1),
        Place::Last => (cutoff.0..=u64::MAX, End::Oldest, 0),
    };
    let selection = Selection { last_ids, is_unread_only: request.is_unread_only };
    let is_listed = |Chat { timeline, read, .. }: &Chat| {
        !timeline.is_expired(cutoff) && (!request.is_unread_only || timeline.unread(*read, cutoff) > 0)
    };
    let mut limit = 0;
    // The store's index also returns conversations that the list hides, such as blocked ones, and each takes the place
    // of a listed one. So the read is repeated with a higher limit until it reveals no further hidden conversation.
    while !chats.is_complete() {
        let selected = chats.loaded.values().filter(|chat| chat.is_in(&selection)).count();
        let listed = chats.visible(context).filter(|(_, chat)| chat.is_in(&selection) && is_listed(chat)).count();
        let needed = skipped + request.limit.min(PAGE_ENTRIES_MAX) + selected - listed;
        if needed <= limit {
            break;
        }
        limit = needed;
        chats.load_range(context, &selection, end, limit as u64).await?;
    }
    Ok(())
}

/// How many unloaded conversations precede a loaded page in the list.
async fn count_unloaded_above(
    context: &Context<'_>,
    chats: &Chats,
    request: &PageRequest,
) -> Result<usize, StoreError> {
    match request.place {
        Place::After(cursor) | Place::Before(cursor) if !chats.is_complete() => {
            let selection =
                Selection { last_ids: cursor.activity.0..=u64::MAX, is_unread_only: request.is_unread_only };
            let stored = context.store().inbox_count(&context.account.jid, &selection).await? as usize;
            Ok(stored.saturating_sub(chats.loaded.values().filter(|chat| chat.is_in(&selection)).count()))
        }
        Place::Last => Ok(request.count_matching(chats.unloaded)),
        _ => Ok(0),
    }
}

/// The groups and the loaded one-to-one conversations, newest first. Deletes those of the latter whose messages have
/// expired.
async fn loaded_entries(context: &mut Context<'_>, chats: Chats, cutoff: StoredId) -> Result<Vec<Entry>, StoreError> {
    let mut entries = Vec::new();
    let mut expired = Vec::new();
    for (peer, chat) in chats.visible(context) {
        let unread = chat.timeline.unread(chat.read, cutoff);
        if chat.timeline.is_expired(cutoff) {
            expired.push(peer.clone())
        } else {
            entries.push(Entry::new(Conversation::Chat(peer.clone()), &chat.timeline, unread, cutoff))
        }
    }
    chats.cache(context);
    Chats::delete(context, &expired).await?;
    for group in groups::load_all(context, groups::Selection::SubscribedOrJoined).await? {
        badge::refresh(context, &group);
        let mut entry =
            Entry::new(Conversation::Group(group.room.clone()), &group.timeline, group.unread(), group.cutoff);
        // A subscribed room without messages is sorted by the time of the subscription.
        if let (None, Some(subscription)) = (group.timeline.last(), &group.subscription) {
            entry.cursor.activity = StoredId::first_at_or_after(subscription.subscribed_at);
        }
        entries.push(entry);
    }
    entries.sort_unstable_by_key(|entry| std::cmp::Reverse(entry.cursor));
    Ok(entries)
}

/// The indexes of the requested page in `all`, which is sorted newest first.
fn select(all: &[Entry], request: &PageRequest) -> Range<usize> {
    let limit = request.limit.min(PAGE_ENTRIES_MAX);
    let from = |start: usize| start..all.len().min(start + limit);
    let until = |end: usize| end.saturating_sub(limit)..end;
    match request.place {
        Place::Index(index) => from(index.min(all.len())),
        Place::After(cursor) => from(all.partition_point(|entry| entry.cursor >= cursor)),
        Place::Before(cursor) => until(all.partition_point(|entry| entry.cursor > cursor)),
        Place::Last => until(all.len()),
    }
}

/// Reads the last messages, and drops the entries beyond the page's size. Deletes the one-to-one conversations that
/// have no message left.
async fn add_messages(context: &mut Context<'_>, entries: &mut Vec<Entry>) -> Result<(), StoreError> {
    let ids = context.load_archive_ids().await?;
    let mut length = 0;
    let mut bytes = 0;
    let mut emptied = Vec::new();
    'page: for batch in entries.chunks_mut(BATCH_SIZE) {
        let chat_messages = read_chat_messages(context, batch).await?;
        for entry in batch {
            if let Some(message) = resolve_last_message(context, entry, &chat_messages).await? {
                entry.last_message = entry.conversation.parse(context, ids, &message).map(|it| (message.id, it));
                bytes += message.stanza.len();
            } else if let Conversation::Chat(peer) = &entry.conversation {
                emptied.push(peer.clone());
            }
            length += 1;
            if bytes > PAGE_BYTES_MAX {
                break 'page;
            }
        }
    }
    entries.truncate(length);
    Chats::delete(context, &emptied).await
}

/// Reads the shown messages of the one-to-one conversations among `entries`, in one query.
async fn read_chat_messages(context: &Context<'_>, entries: &[Entry]) -> Result<Vec<StoredMessage>, StoreError> {
    let ids = Vec::from_iter(
        entries.iter().filter(|it| matches!(it.conversation, Conversation::Chat(_))).filter_map(|it| it.shown),
    );
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    let query = StoredQuery { limit: BATCH_SIZE as u32, ids: Some(ids), ..QUERY };
    context.store().log_page(&context.account.jid, &query).await
}

/// The message to show for an entry. If the recorded one is missing or blocked, the archive is searched for another.
/// The replacement of a missing message also becomes the entry's `newest`.
async fn resolve_last_message(
    context: &Context<'_>,
    entry: &mut Entry,
    chat_messages: &[StoredMessage],
) -> Result<Option<StoredMessage>, StoreError> {
    let recorded = match (&entry.conversation, entry.shown) {
        (_, None) => None,
        (Conversation::Chat(_), Some(id)) => chat_messages.iter().find(|message| message.id == id).cloned(),
        (group, Some(id)) => group.read(context, StoredQuery { ids: Some(vec![id]), ..QUERY }).await?.pop(),
    };
    let Some(recorded) = recorded else {
        let found = entry.conversation.find_last(context, entry.cutoff).await?;
        if let Some(found) = &found {
            entry.newest = Some(found.id);
        }
        return Ok(found);
    };
    if entry.conversation.is_blocked(context, &recorded) {
        return entry.conversation.find_last(context, entry.cutoff).await;
    }
    Ok(Some(recorded))
}
