//! Computes an account's total of unread messages, which push notifications show as the app's badge.
//!
//! The total covers one-to-one conversations and *groups*, the rooms to which the account subscribes. Each group's
//! unread count is read from the store once, cached, and then updated from the messages that reach the account.

use std::collections::BTreeMap;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use vesta_engine::hooks::{Context, Flow, Hook, OutboundMessage, Signal, Watcher};
use vesta_engine::message_store::StoredId;
use vesta_engine::{StoreError, Timestamp};
use vesta_xmpp::{BareJid, Envelope, Flags, MessageType, StanzaType};

use super::NAME;
use super::cache::Chats;
use super::groups::{self, Group, Selection};
use super::message::{Kind, Summary, hash};
use crate::xep0045_muc::mucsub;

/// How long the groups' counts are cached. No event tells the account that a room's messages have expired or were
/// deleted.
const LIFETIME_MS: u64 = 10 * 60 * 1_000;
/// The approximate memory use of one cached count.
const COUNT_BYTES: usize = 128;

/// Called when the user's unread total has fallen.
pub(crate) type TotalObserver = for<'a> fn(&'a mut Context<'_>) -> BoxFuture<'a, ()>;

/// The cached unread counts of an account's subscribed rooms.
struct GroupCounts {
    read_at: Timestamp,
    by_room: BTreeMap<BareJid, Count>,
}

struct Count {
    unread: u64,
    /// The newest message that `unread` covers.
    newest: StoredId,
    /// The hash of the account's occupant id.
    own_occupant: Option<u64>,
}

impl Count {
    fn of(group: &Group) -> Self {
        let own_occupant = group.subscription.as_ref().map(|it| hash(&it.occupant_id));
        Self { unread: group.unread(), newest: group.timeline.newest, own_occupant }
    }
}

impl GroupCounts {
    /// Takes the counts out of the account's cache. If they are missing or too old, reads them from the store.
    async fn take_or_read(context: &mut Context<'_>) -> Result<Self, StoreError> {
        let now = context.now();
        let cached = context.account.take_cached::<Self>();
        if let Some(counts) = cached
            && counts.read_at.0.abs_diff(now.0) < LIFETIME_MS
        {
            return Ok(counts);
        }
        let groups = Box::pin(groups::load_all(context, Selection::Subscribed)).await?;
        Ok(Self { read_at: now, by_room: groups.iter().map(|it| (it.room.clone(), Count::of(it))).collect() })
    }

    fn cache(self, context: &mut Context<'_>) {
        let bytes = size_of::<Self>() + self.by_room.len() * COUNT_BYTES;
        context.account.cache_sized(self, bytes);
    }

    /// Changes a room's count, if it is cached.
    fn update(context: &mut Context<'_>, room: &str, change: impl FnOnce(&mut Count)) {
        let Some(mut counts) = context.account.take_cached::<Self>() else { return };
        if let Some(count) = counts.by_room.get_mut(room) {
            change(count);
        }
        counts.cache(context);
    }
}

/// The number of unread messages in the account's one-to-one conversations and subscribed rooms. `None` if the inbox is
/// disabled.
pub(crate) async fn unread_total(context: &mut Context<'_>) -> Result<Option<u64>, StoreError> {
    if !context.hooks.has_module(NAME) {
        return Ok(None);
    }
    let mut chats = Chats::take(context).await?;
    let cutoff = context.archive_cutoff(&context.host.domain);
    chats.load_hidden(context, cutoff).await?;
    let mut total: u64 = chats.visible(context).map(|(_, chat)| chat.timeline.unread(chat.read, cutoff)).sum();
    total += chats.unloaded.unread;
    chats.cache(context);
    if context.hooks.has_module("mucsub") {
        let counts = GroupCounts::take_or_read(context).await?;
        total += counts.by_room.values().map(|count| count.unread).sum::<u64>();
        counts.cache(context);
    }
    Ok(Some(total))
}

/// Replaces a room's cached count with one that was just read.
pub(super) fn refresh(context: &mut Context<'_>, group: &Group) {
    GroupCounts::update(context, group.room.as_str(), |count| *count = Count::of(group));
}

/// Classifies a room's message to a subscriber or to an occupant. `None` for any other stanza.
fn summarize_room_message(stanza: &Envelope) -> Option<Summary> {
    if stanza.flags.has(Flags::FEED) {
        mucsub::unwrap(stanza).map(|(_, message)| Summary::of(&message))
    } else if stanza.kind == StanzaType::Message(MessageType::Groupchat) {
        stanza.to_element().ok().as_ref().map(Summary::of)
    } else {
        None
    }
}

/// Keeps the cached counts current.
pub(super) struct Badge(pub(super) TotalObserver);

#[async_trait]
impl Watcher for Badge {
    /// Never asks to watch an account. Only the accounts that the push module watches need a badge, and once one
    /// watcher watches an account, all watchers see its messages.
    async fn watches(&self, context: &mut Context<'_>) -> Result<bool, StoreError> {
        // If the account was not watched until now, the cached counts have missed its messages.
        context.account.forget_cached::<GroupCounts>();
        Ok(false)
    }

    async fn message(&self, context: &mut Context<'_>, stanza: &Envelope) {
        let Some(from) = &stanza.from else { return };
        let id = StoredId(stanza.stored_id());
        let mut is_outdated = false;
        GroupCounts::update(context, from.bare_str(), |count| {
            let is_already_counted = id <= count.newest;
            if is_already_counted {
                return;
            }
            match summarize_room_message(stanza) {
                Some(Summary { kind: Kind::Instant, occupant, .. }) => {
                    count.newest = id;
                    // The user's own message marks the room as read.
                    count.unread = if count.own_occupant == Some(occupant) { 0 } else { count.unread + 1 };
                }
                // Only the room's timeline says whether the retracted message was unread, so the count is read again.
                Some(Summary { kind: Kind::Retraction(_), .. }) => is_outdated = count.unread > 0,
                _ => {}
            }
        });
        if is_outdated {
            match Box::pin(Group::load(context, from.to_bare())).await {
                Ok(Some(group)) => refresh(context, &group),
                // The next total reads all counts again, and reports a failure.
                _ => context.account.forget_cached::<GroupCounts>(),
            }
            let Self(total_observer) = self;
            total_observer(context).await;
        }
    }
}

/// A reply marks the room as read. Watchers do not see a subscriber's own messages.
#[async_trait]
impl Hook<OutboundMessage> for Badge {
    fn applies(&self, event: &OutboundMessage) -> bool {
        event.stanza.kind == StanzaType::Message(MessageType::Groupchat)
    }

    async fn on(&self, context: &mut Context<'_>, OutboundMessage { stanza, .. }: &mut OutboundMessage) -> Flow {
        let Some(room) = &stanza.to else { return Flow::Continue };
        let mut has_changed = false;
        GroupCounts::update(context, room.as_str(), |count| {
            if count.unread > 0 && stanza.to_element().is_ok_and(|it| Summary::of(&it).kind == Kind::Instant) {
                count.unread = 0;
                has_changed = true;
            }
        });
        if has_changed {
            let Self(total_observer) = self;
            total_observer(context).await;
        }
        Flow::Continue
    }
}

/// A subscription of the account has begun, changed or ended.
#[async_trait]
impl Hook<Signal> for Badge {
    async fn on(&self, context: &mut Context<'_>, _: &mut Signal) -> Flow {
        context.account.forget_cached::<GroupCounts>();
        Flow::Continue
    }
}
