//! Reads the inbox's *groups* for an account: the rooms to which it subscribes, and those that it has joined.
//!
//! The rooms' values come from the store in batched reads, so a subscribed room is neither loaded nor interrupted.
//!
//! The account has two read positions in a room, and the later one applies. The room stores the *reader* position when
//! the user subscribes, first joins or writes. The account stores the *marker* position when a client sends a read
//! marker.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures_util::future::{join_all, try_join, try_join_all, try_join3};
use vesta_engine::hooks::Context;
use vesta_engine::message_store::StoredId;
use vesta_engine::store::{Change, RETENTION_DAYS_KEY, parse_retention_days, retention_cutoff};
use vesta_engine::{DomainKind, StoreError};
use vesta_xmpp::{BareJid, Envelope, MessageType, StanzaType};

use super::NAME;
use super::room::TIMELINE_KEY;
use super::timeline::{Position, Timeline, decode, encode};
use crate::xep0045_muc::inbox::{READER_KEY_PREFIX, reader_key};
use crate::xep0045_muc::mucsub::{Node, Subscription, is_in_force, subscription_key, subscriptions_of};
use crate::xep0045_muc::requests::{CheckInbox, InInbox};
use crate::xep0060_pubsub::item_collection;
use crate::xep0402_bookmarks::{NATIVE_NODE, room_of_item};

const MARKER_KEY_PREFIX: &str = "inbox:group:";
/// The maximum number of rooms whose positions are read for one account.
const POSITIONS_MAX: u32 = 20_000;
/// The maximum number of rooms without a subscription in an inbox. Each costs a request to the room.
pub(super) const JOINED_ROOMS_MAX: usize = 100;
/// How many rooms are read at once.
const BATCH_SIZE: usize = 32;

/// A room as one account sees it.
pub(super) struct Group {
    pub(super) room: BareJid,
    pub(super) timeline: Timeline,
    pub(super) read: Position,
    /// Messages before this id have expired.
    pub(super) cutoff: StoredId,
    pub(super) subscription: Option<Subscription>,
    /// Whether the account stores a marker's position for the room.
    has_marker: bool,
}

impl Group {
    /// A group without its timeline. `reader` is the position that the room stores for the account, and `marker` is the
    /// one that the account stores.
    fn new(room: BareJid, subscription: Option<Subscription>, reader: Option<&Bytes>, marker: Option<&Bytes>) -> Self {
        let read = decode(reader, Position::from_numbers).max(decode(marker, Position::from_numbers));
        Self {
            room,
            timeline: Timeline::default(),
            read,
            cutoff: StoredId(0),
            subscription,
            has_marker: marker.is_some(),
        }
    }

    /// Reads the room's timeline, and the cutoff from the shorter of the room's and the service's retention.
    async fn load_timeline(&mut self, context: &Context<'_>) -> Result<(), StoreError> {
        let store = context.store();
        let room = &self.room;
        let (timeline, days) =
            try_join(store.data_without_waiting(room, TIMELINE_KEY), store.data(room, RETENTION_DAYS_KEY)).await?;
        let own_cutoff = retention_cutoff(days.as_deref().and_then(parse_retention_days).unwrap_or(0), context.now());
        self.cutoff = StoredId::first_at_or_after(own_cutoff).max(context.archive_cutoff(room.domain()));
        self.timeline = decode(timeline.as_ref(), Timeline::from_numbers);
        Ok(())
    }

    /// Adds the timeline to a room from [`load_positions`]. `None` if only the room's part of the store is unavailable.
    async fn complete(mut self, context: &Context<'_>) -> Result<Option<Self>, StoreError> {
        let store = context.store();
        let loading = async {
            // A distributed store may have given `load_positions` an outdated position, so it is read again.
            if store.is_distributed() {
                let reader = store.data_without_waiting(&self.room, &reader_key(context.account.jid.as_str())).await?;
                self.read = self.read.max(decode(reader.as_ref(), Position::from_numbers));
            }
            self.load_timeline(context).await
        };
        match loading.await {
            Err(StoreError::Unavailable(_)) if store.is_distributed() && !store.is_away() => {
                context.count_event(NAME, "failed", 1);
                Ok(None)
            }
            outcome => outcome.map(|()| Some(self)),
        }
    }

    /// Reads one room. `None` if the account has neither subscribed to it nor joined it.
    pub(super) async fn load(context: &Context<'_>, room: BareJid) -> Result<Option<Self>, StoreError> {
        let store = context.store();
        let account = &context.account.jid;
        let key_of_subscription = subscription_key(account);
        let key_of_reader = reader_key(account.as_str());
        let key_of_marker = marker_key(&room);
        let (subscription, reader, marker) = try_join3(
            store.data(&room, &key_of_subscription),
            store.data_without_waiting(&room, &key_of_reader),
            store.data(account, &key_of_marker),
        )
        .await?;
        if subscription.is_none() && reader.is_none() {
            return Ok(None);
        }
        let subscription =
            if is_in_force(context, &room) { subscription.as_deref().and_then(Subscription::parse) } else { None };
        let mut group = Self::new(room, subscription, reader.as_ref(), marker.as_ref());
        group.load_timeline(context).await?;
        Ok(Some(group))
    }

    pub(super) fn unread(&self) -> u64 {
        self.timeline.unread(self.read, self.cutoff)
    }

    /// Stores a marker's position. The first one for a room also deletes those for the rooms that the account has left.
    pub(super) async fn save_marker(&mut self, context: &Context<'_>, read: Position) -> Result<(), StoreError> {
        let mut changes = if self.has_marker {
            Vec::new()
        } else {
            let (_, outdated_markers) = load_positions(context).await?;
            outdated_markers
        };
        changes.push(Change::DataPut { key: marker_key(&self.room), value: encode(read.numbers()) });
        self.read = read;
        context.write(changes).await
    }

    fn receives_messages(&self) -> bool {
        self.subscription.as_ref().is_some_and(|it| it.nodes.contains(Node::Messages))
    }
}

fn marker_key(room: &BareJid) -> String {
    [MARKER_KEY_PREFIX, room.as_str()].concat()
}

/// Which of an account's rooms to read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Selection {
    Subscribed,
    SubscribedOrJoined,
}

/// Reads the account's local rooms with their timelines. Rooms that the account blocks are left out.
pub(super) async fn load_all(context: &Context<'_>, selection: Selection) -> Result<Vec<Group>, StoreError> {
    let (mut groups, _) = load_positions(context).await?;
    groups.retain(|group| context.domain_kind(group.room.domain()) == Some(DomainKind::Service));
    let message = || Envelope::new(StanzaType::Message(MessageType::Groupchat));
    groups.retain(|group| context.may_receive(&message().with_from(group.room.clone())));
    let (mut groups, joined): (Vec<_>, Vec<_>) = groups.into_iter().partition(Group::receives_messages);
    if selection == Selection::SubscribedOrJoined && !joined.is_empty() {
        groups.extend(accessible(context, joined).await?);
    }
    complete_in_batches(context, groups).await
}

/// Reads the groups' timelines, `BATCH_SIZE` at once. A room whose part of the store is unavailable is left out.
async fn complete_in_batches(context: &Context<'_>, incomplete: Vec<Group>) -> Result<Vec<Group>, StoreError> {
    let mut remaining = incomplete.into_iter();
    let mut groups = Vec::new();
    while remaining.len() > 0 {
        let batch = Vec::from_iter(remaining.by_ref().take(BATCH_SIZE).map(|group| group.complete(context)));
        groups.extend(try_join_all(batch).await?.into_iter().flatten());
    }
    Ok(groups)
}

/// The account's rooms without their timelines, and the changes that delete its markers for all other rooms.
async fn load_positions(context: &Context<'_>) -> Result<(Vec<Group>, Vec<Change>), StoreError> {
    let store = context.store();
    let account = &context.account.jid;
    let mut subscriptions = if context.hooks.has_module("mucsub") {
        BTreeMap::from_iter(subscriptions_of(store, account).await?)
    } else {
        BTreeMap::new()
    };
    subscriptions.retain(|room, _| is_in_force(context, room));
    let readers = BTreeMap::from_iter(store.values_granted_to(account, READER_KEY_PREFIX, POSITIONS_MAX).await?);
    let rooms = BTreeSet::from_iter(subscriptions.keys().chain(readers.keys()).cloned());
    if rooms.is_empty() {
        return Ok(Default::default());
    }
    let mut markers = BTreeMap::from_iter(store.data_with_prefix(account, MARKER_KEY_PREFIX).await?);
    let groups = Vec::from_iter(rooms.iter().map(|room| {
        let marker = markers.remove(&marker_key(room));
        Group::new(room.clone(), subscriptions.remove(room), readers.get(room), marker.as_ref())
    }));
    Ok((groups, markers.into_keys().map(|key| Change::DataRemove { key }).collect()))
}

/// The most recently read of the joined rooms that confirm the account's access. A room that does not answer is left
/// out.
async fn accessible(context: &Context<'_>, mut joined: Vec<Group>) -> Result<Vec<Group>, StoreError> {
    joined.sort_by_key(|group| std::cmp::Reverse(group.read));
    joined.truncate(JOINED_ROOMS_MAX);
    let bookmarks = context.store().item_index(&context.account.jid, &item_collection(NATIVE_NODE)).await?;
    let bookmarks = Vec::from_iter(bookmarks.iter().map(|it| room_of_item(&it.key)));
    let requests = Vec::from_iter(joined.iter().map(|group| {
        let is_bookmarked = bookmarks.iter().any(|room| room == group.room.as_str());
        context.ask_shard(&group.room, CheckInbox { account: context.account.jid.clone(), is_bookmarked })
    }));
    let answers = join_all(requests).await;
    context.count_event(NAME, "failed", answers.iter().filter(|answer| answer.is_err()).count());
    let mut confirmed = Vec::new();
    for (group, answer) in joined.into_iter().zip(answers) {
        // Only an answer with `InInbox` confirms the access. An empty answer or a failure leaves the room out.
        if matches!(answer, Ok(Some(Some(InInbox {})))) {
            confirmed.push(group);
        }
    }
    Ok(confirmed)
}
