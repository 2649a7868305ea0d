//! The inbox's values that a room stores: one timeline, which counts the room's messages, and each reader's position in
//! it. A position is set when the user subscribes, first joins, or writes a message.
//!
//! A message writes the timeline and its sender's position, however many readers the room has.

use async_trait::async_trait;
use vesta_engine::StoreError;
use vesta_engine::hooks::{ArchivedMessage, Context};
pub(super) use vesta_engine::inbox_index::TIMELINE_KEY;
use vesta_engine::store::Change;
use vesta_xmpp::Jid;

use super::message::{Kind, Summary, hash};
use super::timeline::{Position, Timeline, decode, encode};
use crate::xep0045_muc::inbox::{READER_KEY_PREFIX, ReadPositions, reader_key};

/// The approximate memory use of a cached timeline.
const TIMELINE_BYTES: usize = 448;
/// The most positions that a room keeps for *visitors*: users who are neither occupants, members nor subscribers.
pub(super) const VISITORS_MAX: usize = 10_000;
/// How many first joins share one check of that limit, which reads all positions.
const JOINS_PER_CHECK: u32 = 256;

/// The number of first joins since the last check.
struct UncheckedJoins(u32);

/// Takes the room's timeline out of the cache, or reads it from the store.
async fn take_timeline(context: &mut Context<'_>) -> Result<Timeline, StoreError> {
    if let Some(timeline) = context.account.take_cached() {
        return Ok(timeline);
    }
    context.wait_for_writes().await?;
    Ok(decode(context.store().data(&context.account.jid, TIMELINE_KEY).await?.as_ref(), Timeline::from_numbers))
}

/// Counts a message of the room's archive, and returns the changes to write with it.
pub(super) async fn record(
    context: &mut Context<'_>,
    message: &ArchivedMessage<'_>,
    summary: &Summary,
) -> Result<Vec<Change>, StoreError> {
    let mut timeline = take_timeline(context).await?;
    let mut changes = Vec::new();
    if timeline.is_expired(context.archive_cutoff(&context.host.domain)) {
        timeline = Timeline::default();
    }
    if let Kind::Retraction(target) = summary.kind {
        let ids = context.load_archive_ids().await?;
        // The room itself announces a moderator's retraction.
        let author = message.stanza.from.as_ref().is_some_and(Jid::is_full).then_some(summary.occupant);
        timeline.retract(author, target, |id| Some(hash(&ids.format(&context.account.jid, id))));
    }
    let has_changed = timeline.record(message.id, summary.occupant, summary);
    if has_changed {
        changes.push(timeline_change(&timeline));
    }
    context.account.cache_sized(timeline, TIMELINE_BYTES);
    // A local user who writes to the room has read it up to that message.
    let sender = message.sender.filter(|it| it.local().is_some() && context.routes.is_host(it.domain()));
    if let (Some(sender), Kind::Instant) = (sender, summary.kind) {
        changes.push(RoomTimelines.start_reading(context, sender.bare_str()).await?);
    }
    Ok(changes)
}

/// Stops counting a deleted message.
pub(super) async fn remove(
    context: &mut Context<'_>,
    message: &ArchivedMessage<'_>,
) -> Result<Option<Change>, StoreError> {
    let mut timeline = take_timeline(context).await?;
    let was_counted = timeline.remove(message.id);
    Ok(was_counted.then(|| timeline_change(&timeline)))
}

/// The change that stores the room's timeline.
fn timeline_change(timeline: &Timeline) -> Change {
    Change::DataPut { key: TIMELINE_KEY.into(), value: encode(timeline.numbers()) }
}

/// Keeps the readers' positions on behalf of the room service.
pub(crate) struct RoomTimelines;

#[async_trait]
impl ReadPositions for RoomTimelines {
    async fn start_reading(&self, context: &mut Context<'_>, account: &str) -> Result<Change, StoreError> {
        let timeline = take_timeline(context).await?;
        let value = encode(timeline.end().numbers());
        context.account.cache_sized(timeline, TIMELINE_BYTES);
        Ok(Change::DataPut { key: reader_key(account), value })
    }

    async fn evict_visitors(
        &self,
        context: &mut Context<'_>,
        is_visitor: &(dyn for<'a> Fn(&'a Jid) -> bool + Sync),
    ) -> Result<Vec<Change>, StoreError> {
        // The limit is checked whenever the counter wraps to 0, and when it is not cached.
        let joins = context.account.cached::<UncheckedJoins>().map_or(0, |it| (it.0 + 1) % JOINS_PER_CHECK);
        context.account.cache_sized(UncheckedJoins(joins), size_of::<UncheckedJoins>());
        if joins > 0 {
            return Ok(Vec::new());
        }
        let mut values = context.store().data_with_prefix(&context.account.jid, READER_KEY_PREFIX).await?;
        if values.len() <= VISITORS_MAX {
            return Ok(Vec::new());
        }
        values.retain(|(key, _)| {
            Jid::from_prepared(key.trim_start_matches(READER_KEY_PREFIX)).is_ok_and(|it| is_visitor(&it))
        });
        values.sort_by_cached_key(|(_, value)| decode(Some(value), Position::from_numbers));
        // The visitors with the oldest positions are evicted.
        let excess = values.len().saturating_sub(VISITORS_MAX);
        values.truncate(excess);
        context.count_event(super::NAME, "evicted", values.len());
        Ok(values.into_iter().map(|(key, _)| Change::DataRemove { key }).collect())
    }

    fn clear(&self, context: &mut Context<'_>) -> Change {
        context.account.forget_cached::<Timeline>();
        Change::DataRemove { key: TIMELINE_KEY.into() }
    }
}
