//! The cache of an account's one-to-one conversations. It holds the conversations that were needed so far. For the
//! unloaded ones it holds only totals, which come from the store's index of the inbox.
//!
//! A conversation is loaded before it changes. So no unloaded conversation has a pending write, and loading one need
//! not wait for writes.
//!
//! An entry's key ends in the peer's JID, so the engine moves it when the peer is renamed, and deletes it when the peer
//! is removed. A guest is removed on leaving, and its address is never reused, so that entry has a key which the engine
//! leaves alone.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures_util::future::try_join;
use vesta_engine::StoreError;
use vesta_engine::dedup::KeyHash;
use vesta_engine::hooks::Context;
use vesta_engine::inbox_index::{End, KEY_PREFIX, Selection, Totals};
use vesta_engine::message_store::StoredId;
use vesta_engine::store::Change;
use vesta_xmpp::{Envelope, Jid, MessageType, StanzaType};

use super::timeline::{Position, Timeline, decode, encode};

/// Stands before a guest's JID in a key. No JID begins with it.
const GUEST_MARK: &str = "@";
/// The approximate memory use of a cached conversation, and of an address without one.
const CHAT_BYTES: usize = 448;
const ABSENT_BYTES: usize = 96;
/// The most addresses in `Chats::absent`. Beyond that, the cache is dropped.
const ABSENT_MAX: usize = 1_024;
/// Each eviction adds an address to `Chats::absent`, and waits for the pending writes before it asks the store's index.
/// With more absent addresses than this, an eviction loads all conversations instead, so that a flood of new
/// conversations stops waiting for writes.
const SINGLE_EVICTIONS_MAX: usize = 32;
/// Reading this many conversations at once costs about as much as looking one up.
const CHATS_PER_LOOKUP: u64 = 8;

/// A one-to-one conversation. The store's [index](vesta_engine::inbox_index) depends on its encoding.
#[derive(Clone, Debug, Default)]
pub(super) struct Chat {
    pub(super) timeline: Timeline,
    pub(super) read: Position,
    /// Whether the user has written to the peer, or the peer was a contact when the conversation began or the inbox was
    /// full.
    pub(super) is_accepted: bool,
    pub(super) is_with_guest: bool,
}

impl Chat {
    /// Reads the stored form: the flag `is_accepted`, the two numbers of the read position, and then the timeline.
    fn from_numbers(numbers: &[u64]) -> Option<Self> {
        let ([is_accepted, read @ ..], timeline) = numbers.split_first_chunk::<3>()?;
        let read = Position::from_numbers(read)?;
        let timeline = Timeline::from_numbers(timeline)?;
        Some(Self { timeline, read, is_accepted: *is_accepted != 0, is_with_guest: false })
    }

    /// The id of the last instant message, by which the store's index sorts. It is 0 for an empty timeline.
    pub(super) fn last_id(&self) -> u64 {
        self.timeline.last().unwrap_or_default().0
    }

    /// The unread count in the index, which includes expired messages.
    fn indexed_unread(&self) -> u64 {
        let no_cutoff = StoredId(0);
        self.timeline.unread(self.read, no_cutoff)
    }

    /// Whether the index selects the conversation.
    pub(super) fn is_in(&self, selection: &Selection) -> bool {
        selection.last_ids.contains(&self.last_id()) && (!selection.is_unread_only || self.indexed_unread() > 0)
    }
}

#[derive(Debug, Default)]
pub(super) struct Chats {
    /// By peer. They include the messages whose writes are pending.
    pub(super) loaded: BTreeMap<Jid, Chat>,
    /// The totals of the stored conversations that are not in `loaded`.
    pub(super) unloaded: Totals,
    /// All conversations whose last message has a lower id are loaded.
    loaded_before: u64,
    /// Addresses that have no conversation unless it is loaded. The store may still have one whose removal is pending.
    absent: BTreeSet<Jid>,
    /// The digest of the blocked addresses whose conversations are loaded.
    blocked: Option<KeyHash>,
}

impl Chats {
    /// Takes the cache from the account, or starts one. If the caller fails before [`Chats::cache`], it is dropped.
    pub(super) async fn take(context: &mut Context<'_>) -> Result<Self, StoreError> {
        if let Some(chats) = context.account.take_cached::<Self>().filter(|it| it.absent.len() <= ABSENT_MAX) {
            return Ok(chats);
        }
        context.wait_for_writes().await?;
        let mut chats = Self::default();
        match context.store().inbox_totals(&context.account.jid).await? {
            Some(totals) => chats.unloaded = totals,
            // Without totals from the store's index, all conversations are loaded.
            None => chats.load_prefix(context, KEY_PREFIX).await?,
        }
        Ok(chats)
    }

    pub(super) fn cache(self, context: &mut Context<'_>) {
        let bytes = size_of::<Self>() + self.loaded.len() * CHAT_BYTES + self.absent.len() * ABSENT_BYTES;
        context.account.cache_sized(self, bytes);
    }

    /// Whether all of the account's conversations are loaded.
    pub(super) fn is_complete(&self) -> bool {
        self.unloaded.chats == 0
    }

    /// Whether the cache can say, without a read, if there is a conversation with this peer.
    fn knows(&self, peer: &Jid) -> bool {
        self.loaded.contains_key(peer) || self.absent.contains(peer)
    }

    /// Moves a stored conversation from the totals of the unloaded ones to `loaded`, unless its peer is already known.
    fn add_stored(&mut self, key: &str, value: &Bytes) {
        let Some((peer, is_with_guest)) = parse_key(key).filter(|(peer, _)| !self.knows(peer)) else { return };
        let chat = Chat { is_with_guest, ..decode(Some(value), Chat::from_numbers) };
        let rest = self.unloaded;
        let unread = chat.indexed_unread();
        self.unloaded = Totals {
            chats: rest.chats.saturating_sub(1),
            accepted: rest.accepted.saturating_sub(chat.is_accepted.into()),
            unread_chats: rest.unread_chats.saturating_sub(unread.min(1)),
            unread: rest.unread.saturating_sub(unread),
        };
        self.loaded.insert(peer, chat);
    }

    /// Loads the conversation with a peer, if there is one.
    pub(super) async fn load(&mut self, context: &Context<'_>, peer: &Jid) -> Result<(), StoreError> {
        if self.is_complete() || self.knows(peer) {
            return Ok(());
        }
        let store = context.store();
        let account = &context.account.jid;
        let user_key = user_key(peer);
        let guest_key = guest_key(peer);
        match try_join(store.data(account, &user_key), store.data(account, &guest_key)).await? {
            (Some(value), _) => self.add_stored(&user_key, &value),
            (_, Some(value)) => self.add_stored(&guest_key, &value),
            (None, None) => {
                self.absent.insert(peer.clone());
            }
        }
        Ok(())
    }

    /// Loads the conversation of an address, and returns its peer: a room's occupant if it has one, and otherwise the
    /// bare JID.
    pub(super) async fn load_for(&mut self, context: &Context<'_>, address: &Jid) -> Result<Jid, StoreError> {
        // Only an address outside the virtual hosts can be a room's occupant, whose peer is the full JID.
        if !context.routes.is_host(address.domain()) {
            self.load(context, address).await?;
        }
        let peer = if self.loaded.contains_key(address) { address.clone() } else { address.to_bare().into() };
        self.load(context, &peer).await?;
        Ok(peer)
    }

    async fn load_prefix(&mut self, context: &Context<'_>, prefix: &str) -> Result<(), StoreError> {
        for (key, value) in context.store().data_with_prefix(&context.account.jid, prefix).await? {
            self.add_stored(&key, &value);
        }
        Ok(())
    }

    pub(super) async fn load_all(&mut self, context: &Context<'_>) -> Result<(), StoreError> {
        if !self.is_complete() {
            self.load_prefix(context, KEY_PREFIX).await?;
            self.unloaded = Totals::default();
        }
        Ok(())
    }

    /// Loads `limit` conversations from one end of a selection. Returns the farthest one's last id, or `None` if there
    /// are fewer.
    pub(super) async fn load_range(
        &mut self,
        context: &Context<'_>,
        selection: &Selection,
        end: End,
        limit: u64,
    ) -> Result<Option<u64>, StoreError> {
        let found = context.store().inbox_chats(&context.account.jid, selection, end, limit).await?;
        for chat in &found {
            self.add_stored(&chat.key, &chat.value);
        }
        let is_full_page = found.len() as u64 == limit;
        Ok(if is_full_page { found.last().map(|chat| chat.last_id) } else { None })
    }

    /// Loads the conversation that a new one [displaces](vesta_engine::Store::inbox_displaced_chat), and returns its
    /// peer. With `None`, the caller must choose among all conversations.
    pub(super) async fn load_displaced(
        &mut self,
        context: &Context<'_>,
        stranger_domain: Option<&str>,
    ) -> Result<Option<Jid>, StoreError> {
        if self.is_complete() || self.absent.len() > SINGLE_EVICTIONS_MAX {
            return Ok(None);
        }
        context.wait_for_writes().await?;
        let found = context.store().inbox_displaced_chat(&context.account.jid, stranger_domain).await?;
        let Some(found) = found else { return Ok(None) };
        self.add_stored(&found.key, &found.value);
        // The store has not seen the current event's changes. So its choice holds only if the cached conversation
        // still has the same last message.
        let is_unchanged = |peer: &Jid| self.loaded.get(peer).is_some_and(|it| it.last_id() == found.last_id);
        Ok(parse_key(&found.key).map(|(peer, _)| peer).filter(is_unchanged))
    }

    /// Loads the conversations whose last message is before `cutoff`, in growing batches.
    async fn load_expired(&mut self, context: &Context<'_>, cutoff: StoredId) -> Result<(), StoreError> {
        let mut limit = 2;
        while !self.is_complete() && self.loaded_before < cutoff.0 {
            let selection = Selection { last_ids: self.loaded_before..=u64::MAX, is_unread_only: false };
            let reached = self.load_range(context, &selection, End::Oldest, limit).await?;
            // Corrupt values share the id 0, so the next batch begins at the same id.
            self.loaded_before = reached.unwrap_or(u64::MAX);
            limit *= 4;
        }
        Ok(())
    }

    /// Loads the conversations that may be expired or blocked, so that all unloaded ones are visible.
    pub(super) async fn load_hidden(&mut self, context: &Context<'_>, cutoff: StoredId) -> Result<(), StoreError> {
        self.load_expired(context, cutoff).await?;
        if self.is_complete() {
            return Ok(());
        }
        // Without a list of the blocked addresses, any conversation may be blocked.
        let Some(addresses) = context.filtered_addresses() else { return self.load_all(context).await };
        let digest = context.digest(&addresses);
        let previous_digest = self.blocked.replace(digest);
        if previous_digest == Some(digest) {
            return Ok(());
        }
        let peers = Vec::from_iter(addresses.iter().filter_map(|it| Jid::from_prepared(it).ok()));
        let is_full_read_cheaper = peers.len() as u64 * CHATS_PER_LOOKUP > self.unloaded.chats;
        // A blocked domain needs all conversations too, because the index does not find a domain's users.
        if is_full_read_cheaper || peers.iter().any(|it| it.local().is_none()) {
            return self.load_all(context).await;
        }
        for peer in &peers {
            self.load(context, peer).await?;
            let may_be_room = !peer.is_full() && !context.routes.is_host(peer.domain());
            if may_be_room {
                let occupants_prefix = user_key(peer) + "/";
                self.load_prefix(context, &occupants_prefix).await?;
            }
        }
        Ok(())
    }

    /// The loaded conversations with peers whom the account does not block.
    pub(super) fn visible(&self, context: &Context<'_>) -> impl Iterator<Item = (&Jid, &Chat)> {
        let message = || Envelope::new(StanzaType::Message(MessageType::Chat));
        self.loaded.iter().filter(move |(peer, _)| context.own_filters_allow(&message().with_from(Jid::clone(peer))))
    }

    /// Adds a conversation or replaces a loaded one, and returns the change that stores it.
    pub(super) fn put(&mut self, peer: Jid, mut chat: Chat) -> Change {
        // A marker can only advance to an unread message, so the ids of the read ones are not stored.
        let unread = chat.timeline.count.saturating_sub(chat.read.count);
        chat.timeline.keep_recent(unread);
        let head = [u64::from(chat.is_accepted)].into_iter().chain(chat.read.numbers());
        let change =
            Change::DataPut { key: key(&peer, chat.is_with_guest), value: encode(head.chain(chat.timeline.numbers())) };
        self.absent.remove(&peer);
        self.loaded.insert(peer, chat);
        change
    }

    /// Removes a loaded conversation, and returns the change that deletes it.
    pub(super) fn remove(&mut self, peer: &Jid) -> Change {
        if !self.is_complete() {
            self.absent.insert(peer.clone());
        }
        let is_with_guest = self.loaded.remove(peer).is_some_and(|it| it.is_with_guest);
        Change::DataRemove { key: key(peer, is_with_guest) }
    }

    /// Deletes these conversations from the store.
    pub(super) async fn delete(context: &mut Context<'_>, peers: &[Jid]) -> Result<(), StoreError> {
        if !peers.is_empty() {
            let mut chats = Self::take(context).await?;
            for peer in peers {
                chats.load(context, peer).await?;
            }
            context.write(peers.iter().map(|peer| chats.remove(peer)).collect()).await?;
            chats.cache(context);
        }
        Ok(())
    }
}

fn user_key(peer: &Jid) -> String {
    let is_guest = false;
    key(peer, is_guest)
}

fn guest_key(peer: &Jid) -> String {
    let is_guest = true;
    key(peer, is_guest)
}

/// The key under which the conversation with a peer is stored.
pub(super) fn key(peer: &Jid, is_guest: bool) -> String {
    [KEY_PREFIX, if is_guest { GUEST_MARK } else { "" }, peer.as_str()].concat()
}

/// The inverse of [`key`].
fn parse_key(key: &str) -> Option<(Jid, bool)> {
    let name = key.strip_prefix(KEY_PREFIX)?;
    Some((Jid::from_prepared(name.trim_start_matches(GUEST_MARK)).ok()?, name.starts_with(GUEST_MARK)))
}
