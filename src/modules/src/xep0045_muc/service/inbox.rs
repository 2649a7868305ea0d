//! Tells the [inbox](crate::xep0430_inbox) when a user begins and ceases to read a room.
//!
//! The room stores a read *position* for each of its readers. Messages after that position count as unread. A *visitor*
//! here is not the role of XEP-0045, but a past reader who is no member, subscriber or occupant. The room keeps only a
//! limited number of their positions.

use async_trait::async_trait;
use vesta_engine::StoreError;
use vesta_engine::hooks::Context;
pub(crate) use vesta_engine::inbox_index::READER_KEY_PREFIX;
use vesta_engine::store::Change;
use vesta_xmpp::payload::muc::Affiliation;
use vesta_xmpp::{BareJid, Envelope, Jid, ns};

use crate::xep0045_muc::requests::InInbox;
use crate::xep0045_muc::room::{Effects, Room};
use crate::xep0045_muc::subscription::{KEY_PREFIX, Subscription};

/// The key of an account's read position.
pub(crate) fn reader_key(account: &str) -> String {
    [READER_KEY_PREFIX, account].concat()
}

/// The inbox's part in a room's writes.
#[async_trait]
pub(crate) trait ReadPositions: Sync {
    /// The change after which only the room's later messages are unread for an account.
    async fn start_reading(&self, context: &mut Context<'_>, account: &str) -> Result<Change, StoreError>;
    /// The changes that delete the oldest positions of past visitors beyond the limit. Call it at each user's first
    /// join.
    async fn evict_visitors(
        &self,
        context: &mut Context<'_>,
        is_visitor: &(dyn for<'a> Fn(&'a Jid) -> bool + Sync),
    ) -> Result<Vec<Change>, StoreError>;
    /// The change that resets all readers' counts, because the room's archive is being deleted.
    fn clear(&self, context: &mut Context<'_>) -> Change;
}

/// Adds a position for each subscription that `changes` begin, and removes that of each one that they end.
pub(super) async fn follow_subscriptions(
    positions: &dyn ReadPositions,
    context: &mut Context<'_>,
    changes: &mut Vec<Change>,
) -> Result<(), StoreError> {
    let routes = context.routes;
    let local_subscriber =
        |key: &str| BareJid::from_prepared(key.strip_prefix(KEY_PREFIX)?).ok().filter(|it| routes.is_host(it.domain()));
    let since = |value: &[u8]| Subscription::parse(value).map(|it| it.since);
    let mut begun = Vec::new();
    let mut ended = Vec::new();
    for change in changes.iter() {
        match change {
            Change::DataPut { key, value } => {
                let Some(account) = local_subscriber(key) else { continue };
                // A change to an existing subscription, such as a new nick, keeps the subscription's start.
                let stored_since = context.read_value(key).await?.as_deref().and_then(since);
                if stored_since != since(value) {
                    begun.push(positions.start_reading(context, account.as_str()).await?);
                }
            }
            Change::DataRemove { key } => {
                let Some(account) = local_subscriber(key) else { continue };
                ended.push(Change::DataRemove { key: reader_key(account.as_str()) });
            }
            _ => {}
        }
    }
    // A write that both begins and ends a subscription moves a renamed account's subscription, and the engine then
    // moves its position.
    let is_rename = !begun.is_empty() && !ended.is_empty();
    if !is_rename {
        changes.extend(begun.into_iter().chain(ended));
    }
    Ok(())
}

/// Stores a position at a user's first join. The join succeeds even if that fails, because it otherwise needs no
/// database.
pub(super) async fn record_join(
    positions: &dyn ReadPositions,
    context: &mut Context<'_>,
    room: &Room,
    from: &Jid,
    presence: &Envelope,
) {
    let is_reader = room.config.is_archived
        && context.routes.is_host(from.domain())
        && room.occupant(from).is_some()
        && room.subscribers.get(&from.to_bare()).is_none();
    let is_join = || presence.to_element().is_ok_and(|it| it.child(ns::MUC, "x").is_some());
    if !is_reader || context.store().is_away() || !is_join() {
        return;
    }
    let record = async {
        let has_position = context.read_value(&reader_key(from.bare_str())).await?.is_some();
        if has_position {
            return Ok(());
        }
        let is_visitor = |user: &Jid| {
            room.subscribers.get(user).is_none()
                && room.affiliation(user) < Affiliation::Member
                && room.occupant_by_account(user.bare_str()).is_none()
        };
        let mut changes = positions.evict_visitors(context, &is_visitor).await?;
        changes.push(positions.start_reading(context, from.bare_str()).await?);
        context.write(changes).await
    };
    if let Err(error) = record.await {
        context.count_event("inbox", "failed", 1);
        tracing::debug!(room = %room.jid, %error, "cannot add a room to a joining user's inbox");
    }
}

/// Answers whether the room belongs in an account's inbox: `Some` for occupants, for members, and for users with a
/// bookmark who may read its archive. The effects remove the position of anyone else, except a subscriber.
pub(super) fn answer_access(room: &Room, account: &Jid, is_bookmarked: bool) -> (Effects, Option<InInbox>) {
    let is_listed = room.occupant_by_account(account.bare_str()).is_some()
        || room.affiliation(account) >= Affiliation::Member
        || (is_bookmarked && room.may_read_archive(account));
    let mut effects = Effects::default();
    if !is_listed && room.subscribers.get(&account.to_bare()).is_none() {
        effects.store_changes.push(Change::DataRemove { key: reader_key(account.bare_str()) });
    }
    (effects, is_listed.then_some(InInbox {}))
}
