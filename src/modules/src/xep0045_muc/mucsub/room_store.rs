//! Reads a room's stored messages on behalf of a subscriber, from the subscriber's own shard.

use std::collections::BTreeMap;

use vesta_engine::StoreError;
use vesta_engine::archive_ids::ArchiveIds;
use vesta_engine::hooks::Context;
use vesta_engine::message_store::{StoredId, StoredMessage};
use vesta_engine::store::{RETENTION_DAYS_KEY, parse_retention_days, retention_cutoff};
use vesta_xmpp::{BareJid, Envelope};

use crate::xep0045_muc::messages::without_muc_user;
use crate::xep0045_muc::subscription::period::Period;
use crate::xep0045_muc::subscription::{
    Node, Nodes, Subscription, is_in_force, subscription_key, subscriptions_of, wrap,
};

/// A room whose messages the context's account subscribes to.
pub(crate) struct SubscribedRoom {
    pub(crate) jid: BareJid,
    /// The subscriber may read only the messages with a greater id.
    pub(crate) since: StoredId,
    pub(super) nodes: Nodes,
    /// The [last id](Period::last_id) of the account's ended subscriptions to the room, if those were loaded.
    pub(super) ended_id: Option<StoredId>,
}

/// A stored message as a subscriber gets it.
pub(crate) struct WrappedMessage {
    pub(crate) inner: Envelope,
    pub(crate) wrapper: Envelope,
}

impl SubscribedRoom {
    /// `None` if the subscription does not include messages, or is not in force.
    fn new(context: &Context<'_>, jid: BareJid, Subscription { since, nodes, .. }: Subscription) -> Option<Self> {
        let gets_messages = nodes.contains(Node::Messages) && is_in_force(context, &jid);
        gets_messages.then_some(Self { jid, since, nodes, ended_id: None })
    }

    /// All rooms whose messages the account subscribes to, sorted by JID.
    pub(crate) async fn load_all(context: &Context<'_>) -> Result<Vec<Self>, StoreError> {
        let all = subscriptions_of(context.store(), &context.account.jid).await?;
        Ok(all.into_iter().filter_map(|(room, subscription)| Self::new(context, room, subscription)).collect())
    }

    /// The part of a room that ended subscriptions cover, from the first of them.
    pub(super) fn from_periods(context: &Context<'_>, jid: &BareJid, periods: &[Period]) -> Option<Self> {
        if !is_in_force(context, jid) {
            return None;
        }
        let first = periods.first()?;
        let retention_days = first.retention_days.unwrap_or(0);
        let unexpired = StoredId::first_at_or_after(retention_cutoff(retention_days, context.now()));
        let ended_id = periods.last().map(Period::last_id);
        Some(Self { jid: jid.clone(), since: first.since.max(unexpired), nodes: first.nodes, ended_id })
    }

    /// Like [`SubscribedRoom::load_all`], but a room with ended subscriptions is included, and begins with the first of
    /// those.
    pub(super) async fn load_all_with_ended(context: &Context<'_>) -> Result<Vec<Self>, StoreError> {
        let current = Self::load_all(context).await?;
        let ended = Period::load_all(context).await?;
        let ended = ended.iter().filter_map(|(room, periods)| Self::from_periods(context, room, periods));
        // For a room that is in both lists, the map keeps the entry of the ended subscriptions.
        let by_jid = BTreeMap::from_iter(current.into_iter().chain(ended).map(|room| (room.jid.clone(), room)));
        Ok(by_jid.into_values().collect())
    }

    /// Like `load_all_with_ended`, for one room.
    pub(super) async fn load_with_ended(context: &Context<'_>, room: &BareJid) -> Result<Option<Self>, StoreError> {
        let current = Self::load(context, room).await?;
        let periods = Period::load(context, room, &context.account.jid).await?;
        Ok(Self::from_periods(context, room, &periods).or(current))
    }

    /// `None` if the account has no current subscription to the room's messages.
    pub(super) async fn load(context: &Context<'_>, room: &BareJid) -> Result<Option<Self>, StoreError> {
        let value = context.store().data(room, &subscription_key(&context.account.jid)).await?;
        Ok(value.and_then(|value| Self::new(context, room.clone(), Subscription::parse(&value)?)))
    }

    /// Leaves out the messages that are past the room's retention, which the store may still be deleting.
    pub(crate) async fn skip_expired(&mut self, context: &Context<'_>) -> Result<(), StoreError> {
        let days = context.store().data(&self.jid, RETENTION_DAYS_KEY).await?.and_then(|it| parse_retention_days(&it));
        let cutoff = retention_cutoff(days.unwrap_or(0), context.now());
        self.since = self.since.max(StoredId::first_at_or_after(cutoff));
        Ok(())
    }

    /// Wraps a stored message in the event that carries it to the subscriber.
    /// Returns `None` if the subscription does not cover the message, or the account blocks its sender.
    pub(crate) fn wrap(
        &self,
        context: &Context<'_>,
        ids: ArchiveIds,
        message: &StoredMessage,
    ) -> Option<WrappedMessage> {
        let Some(inner) = message.parse_with_size_limit(&self.jid, ids, context.limits()).and_then(without_muc_user)
        else {
            tracing::error!(room = %self.jid, id = %message.id, "skipping a corrupt archived message; check the database");
            return None;
        };
        let node = Node::of_message(&inner);
        let is_covered = message.id > self.since && self.nodes.contains(node) && context.may_receive(&inner);
        is_covered.then(|| WrappedMessage {
            wrapper: wrap(&self.jid, node, &ids.format(&self.jid, message.id), &inner),
            inner,
        })
    }
}
