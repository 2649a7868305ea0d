//! The in-memory store's [inbox index](crate::inbox_index), computed for each call.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bytes::Bytes;

use crate::inbox_index::{IndexedChat, KEY_PREFIX, Selection, Totals};

/// A conversation's last id, unread count and whether it is accepted.
fn parse(value: &[u8]) -> Option<(u64, u64, bool)> {
    let words = str::from_utf8(value).ok()?.split(' ');
    let numbers: Vec<_> = words.map(|word| u64::from_str_radix(word, 16).ok()).collect::<Option<_>>()?;
    let (&[accepted, _, read, _, count, _, _, retracted, ..], rest) = numbers.split_first_chunk::<10>()?;
    let retracted = rest.iter().take(retracted as usize).filter(|it| **it > read).count() as u64;
    Some((rest.last_chunk::<4>()?[0], count.saturating_sub(read + retracted), accepted != 0))
}

pub(super) fn totals(values: &[(String, Bytes)]) -> Totals {
    let mut totals = Totals { chats: values.len() as u64, ..Totals::default() };
    for (_, unread, is_accepted) in values.iter().filter_map(|(_, value)| parse(value)) {
        totals.accepted += u64::from(is_accepted);
        totals.unread_chats += unread.min(1);
        totals.unread += unread;
    }
    totals
}

/// The selected conversations, oldest first.
pub(super) fn select(values: Vec<(String, Bytes)>, selection: &Selection) -> Vec<IndexedChat> {
    let mut chats = Vec::from_iter(values.into_iter().filter_map(|(key, value)| {
        let (last_id, unread, _) = parse(&value).unwrap_or_default();
        let is_selected = selection.last_ids.contains(&last_id) && (unread > 0 || !selection.is_unread_only);
        is_selected.then_some(IndexedChat { last_id, key, value })
    }));
    chats.sort_by_key(|chat| chat.last_id);
    chats
}

pub(super) fn displaced(values: Vec<(String, Bytes)>, stranger_domain: Option<&str>) -> Option<IndexedChat> {
    let chats = select(values, &Selection { last_ids: 0..=u64::MAX, is_unread_only: false });
    let mut by_domain = BTreeMap::<_, Vec<_>>::new();
    for chat in &chats {
        let (.., is_accepted) = parse(&chat.value).unwrap_or_default();
        let domain = chat.key.strip_prefix(KEY_PREFIX)?.split('/').next()?.rsplit('@').next();
        by_domain.entry(domain.filter(|_| !is_accepted)).or_default().push(chat);
    }
    by_domain
        .into_iter()
        .filter(|(domain, _)| domain.is_some() == stranger_domain.is_some())
        .max_by_key(|(domain, chats)| {
            (chats.len() + usize::from(*domain == stranger_domain), Reverse(chats[0].last_id))
        })
        .map(|(_, chats)| chats[0].clone())
}
