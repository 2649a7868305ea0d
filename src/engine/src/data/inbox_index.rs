//! The store's index of each account's one-to-one conversations, which lets the inbox read only those that it needs.
//!
//! The store derives the index from the values under [`KEY_PREFIX`]. Each is a list of hexadecimal numbers with spaces
//! between them:
//!
//! | place, from 0 | meaning |
//! |---|---|
//! | 0 | 1 if the conversation is accepted, 0 if the peer is a stranger |
//! | 2 | the message counter at the last read message |
//! | 4 | the message counter |
//! | 7 | how many numbers from place 10 on are counters of retracted messages, which are not unread |
//! | fourth from the end | the id of the last message |

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use bytes::Bytes;

/// The start of a conversation's key.
pub const KEY_PREFIX: &str = "inbox:chat:";
/// The start of all of an inbox's keys. An account can have thousands, so they are not in its cached list of keys.
pub const UNLISTED_KEY_PREFIX: &str = "inbox:";
/// The key of a room's message counter.
pub const TIMELINE_KEY: &str = "inbox-timeline";
/// The start of the key of a reader's position in a room.
pub const READER_KEY_PREFIX: &str = "inbox-reader:";

/// Sums over conversations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// The number of conversations.
    pub chats: u64,
    /// The number of accepted conversations.
    pub accepted: u64,
    /// The number of conversations with unread messages.
    pub unread_chats: u64,
    /// The number of unread messages.
    pub unread: u64,
}

/// A filter that selects among an account's conversations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selection {
    /// The range of their last messages' ids.
    pub last_ids: RangeInclusive<u64>,
    /// Whether they must have unread messages.
    pub is_unread_only: bool,
}

/// The end of the list of conversations from which a read with a limit takes its results.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// Those whose last messages are the oldest.
    Oldest,
    /// Those whose last messages are the newest.
    Newest,
}

/// A conversation in the index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexedChat {
    /// The id of its last message, or 0 if its value is corrupt.
    pub last_id: u64,
    /// Its key, which begins with [`KEY_PREFIX`].
    pub key: String,
    /// Its stored value.
    pub value: Bytes,
}

/// How many numbers of a conversation's value come before the counters of retracted messages.
const LEADING_NUMBERS: usize = 10;
/// The place of the last message's id, counted from the end of a conversation's value.
const LAST_ID_PLACE_FROM_END: usize = 4;

/// The facts that the index derives from a conversation's value. The default stands for a corrupt value.
#[derive(Default)]
struct ChatSummary {
    last_id: u64,
    unread: u64,
    is_accepted: bool,
}

/// Parses a conversation's value, in the format that the module's documentation describes. `None` if it is corrupt.
fn parse(value: &[u8]) -> Option<ChatSummary> {
    let words = str::from_utf8(value).ok()?.split(' ');
    let numbers: Vec<_> = words.map(|word| u64::from_str_radix(word, 16).ok()).collect::<Option<_>>()?;
    let (leading, rest) = numbers.split_first_chunk::<LEADING_NUMBERS>()?;
    let &[accepted, _, read_counter, _, message_counter, _, _, retracted_count, ..] = leading;
    let &[last_id, ..] = rest.last_chunk::<LAST_ID_PLACE_FROM_END>()?;

    let retracted_counters = rest.iter().take(retracted_count as usize);
    let retracted_since_read = retracted_counters.filter(|counter| **counter > read_counter).count() as u64;
    let unread = message_counter.saturating_sub(read_counter + retracted_since_read);
    Some(ChatSummary { last_id, unread, is_accepted: accepted != 0 })
}

/// Computes the totals from all values under [`KEY_PREFIX`], for a store without an index.
pub fn totals(values: &[(String, Bytes)]) -> Totals {
    let mut totals = Totals { chats: values.len() as u64, ..Totals::default() };
    for summary in values.iter().filter_map(|(_, value)| parse(value)) {
        totals.accepted += u64::from(summary.is_accepted);
        totals.unread_chats += u64::from(summary.unread > 0);
        totals.unread += summary.unread;
    }
    totals
}

/// Computes [`Store::inbox_chats`](crate::Store::inbox_chats) from all values, for a store without an index.
pub fn select(values: Vec<(String, Bytes)>, selection: &Selection, end: End, limit: u64) -> Vec<IndexedChat> {
    let mut chats = Vec::new();
    for (key, value) in values {
        let ChatSummary { last_id, unread, .. } = parse(&value).unwrap_or_default();
        let matches_unread_filter = unread > 0 || !selection.is_unread_only;
        if selection.last_ids.contains(&last_id) && matches_unread_filter {
            chats.push(IndexedChat { last_id, key, value });
        }
    }
    chats.sort_by_key(|chat| chat.last_id);
    if end == End::Newest {
        chats.reverse();
    }
    chats.truncate(limit as usize);
    chats
}

/// Computes [`Store::inbox_displaced_chat`](crate::Store::inbox_displaced_chat) from all values, for a store without
/// an index: the conversation that a full inbox drops to make room for a new one. `stranger_domain` is the domain of
/// the new conversation's peer if that is a stranger, and `None` if the new conversation is accepted.
pub fn displaced(values: Vec<(String, Bytes)>, stranger_domain: Option<&str>) -> Option<IndexedChat> {
    let everything = Selection { last_ids: 0..=u64::MAX, is_unread_only: false };
    let no_limit = u64::MAX;
    let chats = select(values, &everything, End::Oldest, no_limit);

    // Strangers are grouped by their domain, and all accepted conversations under `None`. Each group is oldest first.
    let mut groups = BTreeMap::<Option<&str>, Vec<&IndexedChat>>::new();
    for chat in &chats {
        let summary = parse(&chat.value).unwrap_or_default();
        let domain = peer_domain(&chat.key)?;
        let group_key = if summary.is_accepted { None } else { Some(domain) };
        groups.entry(group_key).or_default().push(chat);
    }

    // A stranger displaces only a stranger, and an accepted conversation only an accepted one.
    let candidates = groups.into_iter().filter(|(domain, _)| domain.is_some() == stranger_domain.is_some());
    // The largest group loses its oldest conversation. The new conversation counts towards its own group. Of two groups
    // of equal size, the one with the older conversation loses.
    let (_, largest_group) = candidates.max_by_key(|(domain, group)| {
        let gets_new_chat = *domain == stranger_domain;
        let size = group.len() + usize::from(gets_new_chat);
        let oldest = group[0];
        (size, Reverse(oldest.last_id))
    })?;
    Some(largest_group[0].clone())
}

/// The domain of the peer's JID in a conversation's key. `None` if the key is not a conversation's.
fn peer_domain(key: &str) -> Option<&str> {
    let peer = key.strip_prefix(KEY_PREFIX)?;
    let bare_jid = peer.split('/').next()?;
    bare_jid.rsplit('@').next()
}
