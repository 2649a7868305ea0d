//! The messages that a destroyed room keeps for its former subscribers.
//!
//! They are items of a collection, so that no archive query, search or later room of the same name sees them. The
//! secret of the room's occupant ids stays with them, so that an erasure finds an author's messages.
//!
//! A *period* is the range of messages that an ended subscription covered. A *mark* is a value in the room's data which
//! names an author, so that the erasure of that account finds the room.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use vesta_engine::account_id::AccountId;
use vesta_engine::hooks::Context;
use vesta_engine::message_store::{StoredId, StoredMessage, StoredQuery};
use vesta_engine::store::{ALL_POSITIONS, Change};
use vesta_engine::{Store, StoreError, audit, retraction};
use vesta_xmpp::{BareJid, Element, ns};

use crate::xep0045_muc::messages::ARCHIVE_QUERY;
use crate::xep0045_muc::room::ROOM_KEY;
use crate::xep0045_muc::room::authors::Mark;
use crate::xep0045_muc::room::stored::{is_from_any, secret_of};
use crate::xep0045_muc::subscription::period::Period;

const COLLECTION: &str = "undelivered";
/// The value has the secrets of the destroyed rooms of this name, one per line.
const SECRETS_KEY: &str = "undelivered-secrets";

/// No further page of the archive is copied once the retained messages have this size.
const BYTES_MAX: usize = 8 << 20;
const PAGE_MESSAGES: u32 = 64;

/// The ids of the retained messages that a period may read.
///
/// A period normally starts after its `since`. But the first subscriber of an empty room has a `since` of at most 1,
/// which would also cover the retained messages of an earlier room of the same name. Such a period therefore starts at
/// the time of the subscription.
fn readable_ids(period: &Period) -> RangeInclusive<u64> {
    let began_in_empty_room = period.since.0 <= 1;
    let first =
        if began_in_empty_room { StoredId::first_at_or_after(period.subscribed_at).0 } else { period.since.0 + 1 };
    first..=period.until.0
}

/// The newest `limit` retained messages with these ids.
async fn read_range(
    context: &Context<'_>,
    room: &BareJid,
    ids: RangeInclusive<u64>,
    limit: u32,
) -> Result<Vec<StoredMessage>, StoreError> {
    let items = context.store().items(room, COLLECTION, ids, limit).await?.into_iter();
    Ok(items.map(|(entry, stanza)| StoredMessage { id: StoredId(entry.position), archived: true, stanza }).collect())
}

/// The newest `limit` messages of a period between two ids, both of which are exclusive.
pub(crate) async fn read(
    context: &Context<'_>,
    room: &BareJid,
    period: &Period,
    after: StoredId,
    before: StoredId,
    limit: u32,
) -> Result<Vec<StoredMessage>, StoreError> {
    let first = (after.0 + 1).max(*readable_ids(period).start());
    let last = before.0 - 1;
    let ids = first..=last;
    if ids.is_empty() { Ok(Vec::new()) } else { read_range(context, room, ids, limit).await }
}

/// The newest `count` messages of these periods. They come from the room's archive and, if that has too few, from the
/// retained messages of earlier rooms of its name.
async fn newest_messages(
    context: &Context<'_>,
    periods: &[Period],
    count: u32,
) -> Result<Vec<StoredMessage>, StoreError> {
    let store = context.store();
    let room = &context.account.jid;
    let until = periods.iter().map(|it| it.until.0).max().unwrap_or(0);
    let after = periods.iter().map(|it| it.since).min();
    let before = Some(StoredId(until + 1));
    let mut query = StoredQuery { after, before, backwards: true, ..ARCHIVE_QUERY };
    let mut messages = Vec::new();
    let mut bytes = 0;
    while messages.len() < count as usize && bytes < BYTES_MAX {
        let missing = count - messages.len() as u32;
        query.limit = PAGE_MESSAGES.min(missing);
        let page = store.log_page(room, &query).await?;
        let Some(oldest) = page.first() else {
            messages.extend(read_range(context, room, 0..=until, missing).await?);
            break;
        };
        query.before = Some(oldest.id);
        bytes += page.iter().map(|it| it.stanza.len()).sum::<usize>();
        messages.extend(page);
    }
    Ok(messages)
}

/// The changes that retain the newest `count` messages of these periods, together with the secrets and the marks by
/// which an erasure finds their authors.
pub(super) async fn copy(context: &Context<'_>, periods: &[Period], count: u32) -> Result<Vec<Change>, StoreError> {
    let messages = newest_messages(context, periods, count).await?;
    if messages.is_empty() {
        return Ok(Vec::new());
    }
    let secrets = load_secrets(context.store(), &context.account.jid).await?;
    let put_secrets = Change::DataPut { key: SECRETS_KEY.into(), value: secrets.join("\n").into() };
    let authors = BTreeMap::from_iter(messages.iter().filter_map(author));
    let marks = authors.iter().map(|(id, occupant_id)| Mark::Retained.put(id, occupant_id));
    Ok(messages.into_iter().map(put).chain([put_secrets]).chain(marks).collect())
}

/// Stands for the authors and moderators of whom only the occupant id is known. Every erasure asks the rooms that have
/// its mark.
pub(crate) fn unknown_author() -> AccountId {
    AccountId::new("")
}

/// The account id and the occupant id for a message's mark. `None` for a message from the room itself.
fn author(stored: &StoredMessage) -> Option<(AccountId, String)> {
    let contains = |text: &str| memchr::memmem::find(&stored.stanza, text.as_bytes()).is_some();
    if !contains(ns::OCCUPANT_ID) {
        return None;
    }
    let message = Element::parse(&stored.stanza).ok()?;
    // A moderated message also involves its moderator, whose account is not known.
    if let Some(id) = audit::author(&message)
        && !contains(ns::MODERATION)
    {
        let (_room, occupant_id) = retraction::author(&message);
        return Some((id, occupant_id.to_owned()));
    }
    Some((unknown_author(), String::new()))
}

/// The secrets of the occupant ids in a room, and in the destroyed rooms of its name that have left messages.
pub(crate) async fn load_secrets(store: &dyn Store, room: &BareJid) -> Result<Vec<String>, StoreError> {
    let earlier = store.data(room, SECRETS_KEY).await?.unwrap_or_default();
    let current = store.data(room, ROOM_KEY).await?.and_then(|it| secret_of(&it));
    Ok(String::from_utf8_lossy(&earlier).lines().map(str::to_owned).chain(current).collect())
}

fn put(StoredMessage { id, stanza: value, .. }: StoredMessage) -> Change {
    Change::ItemPut { collection: COLLECTION.into(), key: id.0.to_string(), position: id.0, value }
}

fn remove(positions: RangeInclusive<u64>) -> Change {
    Change::ItemsRemove { collection: COLLECTION.into(), positions }
}

/// The changes that delete the messages before all of these periods.
pub(super) fn drop_unneeded(periods: &[Period]) -> Vec<Change> {
    match periods.iter().map(|it| *readable_ids(it).start()).min() {
        Some(first) => vec![remove(0..=first.saturating_sub(1))],
        None => vec![remove(ALL_POSITIONS), Change::DataRemove { key: SECRETS_KEY.into() }],
    }
}

/// Deletes the retained messages of these authors from the context's room, and removes their marks.
pub(super) async fn erase(context: &Context<'_>, authors: &[AccountId]) -> Result<(), StoreError> {
    let room = &context.account.jid;
    let secrets = load_secrets(context.store(), room).await?;
    let messages = read_range(context, room, ALL_POSITIONS, u32::MAX).await?;
    let erased = messages
        .iter()
        .filter(|stored| Element::parse(&stored.stanza).is_ok_and(|message| is_from_any(&message, &secrets, authors)));
    let mut changes = Vec::from_iter(erased.map(|it| remove(it.id.0..=it.id.0)));
    changes.extend(authors.iter().map(|it| Mark::Retained.remove(it)));
    // Any retained message may be from an unknown author, so that mark stays as long as there are messages.
    if messages.is_empty() {
        changes.push(Mark::Retained.remove(&unknown_author()));
    }
    context.write(changes).await
}
