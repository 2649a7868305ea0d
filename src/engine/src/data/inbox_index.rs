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

/// Some of an account's conversations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selection {
    /// The range of their last messages' ids.
    pub last_ids: RangeInclusive<u64>,
    /// Whether they must have unread messages.
    pub is_unread_only: bool,
}

/// The conversations that a limited read returns.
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

/// A conversation's last id, unread count and whether it is accepted.
fn parse(value: &[u8]) -> Option<(u64, u64, bool)> {
    let words = str::from_utf8(value).ok()?.split(' ');
    let numbers: Vec<_> = words.map(|word| u64::from_str_radix(word, 16).ok()).collect::<Option<_>>()?;
    let (&[accepted, _, read, _, count, _, _, retracted, ..], rest) = numbers.split_first_chunk::<10>()?;
    let retracted_counters = rest.iter().take(retracted as usize);
    let retracted_since_read = retracted_counters.filter(|counter| **counter > read).count() as u64;
    let &[last_id, ..] = rest.last_chunk::<4>()?;
    let unread = count.saturating_sub(read + retracted_since_read);
    Some((last_id, unread, accepted != 0))
}

/// Computes the totals from all values under [`KEY_PREFIX`], for a store without an index.
pub fn totals(values: &[(String, Bytes)]) -> Totals {
    let mut totals = Totals { chats: values.len() as u64, ..Totals::default() };
    for (_, unread, is_accepted) in values.iter().filter_map(|(_, value)| parse(value)) {
        totals.accepted += u64::from(is_accepted);
        totals.unread_chats += unread.min(1);
        totals.unread += unread;
    }
    totals
}

/// Computes [`Store::inbox_chats`](crate::Store::inbox_chats) from all values, for a store without an index.
pub fn select(values: Vec<(String, Bytes)>, selection: &Selection, end: End, limit: u64) -> Vec<IndexedChat> {
    let mut chats = Vec::from_iter(values.into_iter().filter_map(|(key, value)| {
        let (last_id, unread, _) = parse(&value).unwrap_or_default();
        let is_selected = selection.last_ids.contains(&last_id) && (unread > 0 || !selection.is_unread_only);
        is_selected.then_some(IndexedChat { last_id, key, value })
    }));
    chats.sort_by_key(|chat| chat.last_id);
    if end == End::Newest {
        chats.reverse();
    }
    chats.truncate(limit as usize);
    chats
}

/// Computes [`Store::inbox_displaced_chat`](crate::Store::inbox_displaced_chat) from all values, for a store without
/// an index.
pub fn displaced(values: Vec<(String, Bytes)>, stranger_domain: Option<&str>) -> Option<IndexedChat> {
    let chats = select(values, &Selection { last_ids: 0..=u64::MAX, is_unread_only: false }, End::Oldest, u64::MAX);
    // Strangers are grouped by their domain, and all accepted conversations under `None`. Each group is oldest first.
    let mut by_domain = BTreeMap::<_, Vec<_>>::new();
    for chat in &chats {
        let (.., is_accepted) = parse(&chat.value).unwrap_or_default();
        let domain = chat.key.strip_prefix(KEY_PREFIX)?.split('/').next()?.rsplit('@').next();
        let domain = if is_accepted { None } else { domain };
        by_domain.entry(domain).or_default().push(chat);
    }
    // A stranger displaces only a stranger, and an accepted conversation only an accepted one. The largest group loses
    // its oldest conversation. The new one counts towards its own group, and the older conversation breaks a tie.
    by_domain
        .into_iter()
        .filter(|(domain, _)| domain.is_some() == stranger_domain.is_some())
        .max_by_key(|(domain, chats)| {
            (chats.len() + usize::from(*domain == stranger_domain), Reverse(chats[0].last_id))
        })
        .map(|(_, chats)| chats[0].clone())
}
