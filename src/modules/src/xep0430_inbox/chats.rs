//! An account's one-to-one conversations: their stored entries, cache and limits.
//!
//! An entry's key ends in the peer's JID, so the engine moves it when the peer is renamed, and deletes it when the peer is removed.
//! A guest is removed on leaving, and its address is never reused, so that entry has a key which the engine leaves alone.

use std::collections::BTreeMap;

use vesta_engine::hooks::{ArchivedMessage, Context, Direction};
use vesta_engine::store::Change;
use vesta_engine::{DomainKind, StoreError};
use vesta_xmpp::{Envelope, Flags, Jid, MessageType, StanzaType};

use super::message::{Kind, Summary};
use super::timeline::{Position, Timeline, decode, encode};
use super::{Config, Inbox, NAME};

const KEY_PREFIX: &str = "inbox:chat:";
/// Stands before a guest's JID in a key. No JID begins with it.
const GUEST_MARK: &str = "@";
/// The approximate memory use of a cached conversation.
const CHAT_BYTES: usize = 448;

/// A one-to-one conversation.
#[derive(Clone, Debug, Default)]
pub(super) struct Chat {
    pub(super) timeline: Timeline,
    pub(super) read: Position,
    /// Whether the user has written to the peer, or the peer was a contact when the conversation began.
    is_accepted: bool,
    is_with_guest: bool,
}

impl Chat {
    fn from_numbers(numbers: &[u64]) -> Option<Self> {
        let ([is_accepted, read @ ..], timeline) = numbers.split_first_chunk::<3>()?;
        let (read, timeline) = (Position::from_numbers(read)?, Timeline::from_numbers(timeline)?);
        Some(Self { timeline, read, is_accepted: *is_accepted != 0, is_with_guest: false })
    }
}

/// All one-to-one conversations of an account, by peer. The cache includes the messages whose writes are pending.
#[derive(Debug)]
pub(super) struct Chats(pub(super) BTreeMap<Jid, Chat>);

impl Chats {
    /// Takes the conversations from the cache, or loads them. If the caller fails before [`Chats::cache`], they are loaded again.
    pub(super) async fn take(context: &mut Context<'_>) -> Result<Self, StoreError> {
        if let Some(chats) = context.account.take_cached() {
            return Ok(chats);
        }
        context.wait_for_writes().await?;
        let values = context.store().data_with_prefix(&context.account.jid, KEY_PREFIX).await?;
        let chats = values.iter().filter_map(|(key, value)| {
            let peer = key.strip_prefix(KEY_PREFIX)?;
            let chat = Chat { is_with_guest: peer.starts_with(GUEST_MARK), ..decode(Some(value), Chat::from_numbers) };
            Some((Jid::from_prepared(peer.trim_start_matches(GUEST_MARK)).ok()?, chat))
        });
        Ok(Self(chats.collect()))
    }

    pub(super) fn cache(self, context: &mut Context<'_>) {
        let bytes = size_of::<Self>() + self.0.len() * CHAT_BYTES;
        context.account.cache_sized(self, bytes);
    }

    /// The conversations with peers whom the account does not block.
    pub(super) fn visible(&self, context: &Context<'_>) -> impl Iterator<Item = (&Jid, &Chat)> {
        let message = || Envelope::new(StanzaType::Message(MessageType::Chat));
        self.0.iter().filter(move |(peer, _)| context.may_receive(&message().with_from(Jid::clone(peer))))
    }

    /// The conversation of an address: that of a room's occupant if there is one, and otherwise that of the bare JID.
    pub(super) fn peer_for(&self, address: &Jid) -> Jid {
        if self.0.contains_key(address) { address.clone() } else { address.to_bare().into() }
    }

    /// Adds or replaces a conversation, and returns the change that stores it.
    pub(super) fn put(&mut self, peer: Jid, mut chat: Chat) -> Change {
        chat.timeline.keep_recent(chat.timeline.count.saturating_sub(chat.read.count));
        let head = [u64::from(chat.is_accepted)].into_iter().chain(chat.read.numbers());
        let change =
            Change::DataPut { key: key(&peer, chat.is_with_guest), value: encode(head.chain(chat.timeline.numbers())) };
        self.0.insert(peer, chat);
        change
    }

    fn remove(&mut self, peer: &Jid) -> Change {
        Change::DataRemove { key: key(peer, self.0.remove(peer).is_some_and(|it| it.is_with_guest)) }
    }

    /// Deletes these conversations from the store.
    pub(super) async fn delete(context: &mut Context<'_>, peers: &[Jid]) -> Result<(), StoreError> {
        if !peers.is_empty() {
            let mut chats = Self::take(context).await?;
            context.write(peers.iter().map(|peer| chats.remove(peer)).collect()).await?;
            chats.cache(context);
        }
        Ok(())
    }

    /// Removes the oldest conversations beyond the limits. Strangers have their own limit, so they displace only each other.
    async fn evict(&mut self, context: &mut Context<'_>, config: &Config) -> Result<Vec<Change>, StoreError> {
        if self.0.len() <= config.conversations_max.min(config.strangers_max) {
            return Ok(Vec::new());
        }
        let roster = context.roster().await?;
        let (mut accepted, mut strangers): (Vec<_>, Vec<_>) =
            self.0.iter().partition(|(peer, chat)| chat.is_accepted || roster.get(peer).is_some_and(|it| it.listed));
        accepted.sort_by_key(|(_, chat)| chat.timeline.last());
        accepted.truncate(accepted.len().saturating_sub(config.conversations_max));
        // The domain with the most strangers loses first, so that one server cannot displace the users of all others.
        let mut per_domain = BTreeMap::<&str, usize>::new();
        strangers.iter().for_each(|(peer, _)| *per_domain.entry(peer.domain()).or_default() += 1);
        strangers.sort_by_key(|(peer, chat)| (std::cmp::Reverse(per_domain[peer.domain()]), chat.timeline.last()));
        strangers.truncate(strangers.len().saturating_sub(config.strangers_max));
        let evicted = Vec::from_iter(accepted.into_iter().chain(strangers).map(|(peer, _)| peer.clone()));
        context.count_event(NAME, "evicted", evicted.len());
        Ok(evicted.iter().map(|peer| self.remove(peer)).collect())
    }
}

pub(super) fn key(peer: &Jid, is_guest: bool) -> String {
    [KEY_PREFIX, if is_guest { GUEST_MARK } else { "" }, peer.as_str()].concat()
}

/// Whether the account has sent a message of its archive.
pub(super) fn is_own(context: &Context<'_>, stanza: &Envelope) -> bool {
    stanza.from.as_ref().is_some_and(|from| from.bare_str() == context.account.jid.as_str())
}

/// Updates the conversation of a message in the account's archive, and returns the changes to write with it.
pub(super) async fn record(
    context: &mut Context<'_>,
    Inbox { config, total_observer, .. }: &Inbox,
    message: &ArchivedMessage<'_>,
    summary: &Summary,
) -> Result<Vec<Change>, StoreError> {
    let mut chats = Chats::take(context).await?;
    let mut changes = Vec::new();
    if let Some(peer) = peer_of(context, &chats, message) {
        let (is_own, cutoff) = (is_own(context, message.stanza), context.archive_cutoff(&context.host.domain));
        let mut chat = chats.0.get(&peer).filter(|it| !it.timeline.is_expired(cutoff)).cloned().unwrap_or_default();
        chat.is_with_guest = chats.0.get(&peer).map_or_else(|| context.is_guest(&peer), |it| it.is_with_guest);
        let (is_new, was_accepted) = (chat.timeline.count == 0, chat.is_accepted);
        let had_unread = chat.read.count < chat.timeline.count;
        let lowers_count = match summary.kind {
            Kind::Retraction(target) if had_unread => chat.timeline.retract(Some(is_own.into()), target, |_| None),
            _ => false,
        };
        if chat.timeline.record(message.id, is_own.into(), summary) {
            if is_own && summary.kind == Kind::Instant {
                (chat.read, chat.is_accepted) = (chat.timeline.end(), true);
                if had_unread {
                    total_observer(context).await;
                }
            } else if is_new {
                chat.is_accepted = context.presence_is_visible_to(&peer).await?;
            } else if lowers_count {
                total_observer(context).await;
            }
            let may_exceed_limit = is_new || chat.is_accepted != was_accepted;
            changes.push(chats.put(peer, chat));
            if may_exceed_limit {
                changes.extend(chats.evict(context, config).await?);
            }
        }
    }
    chats.cache(context);
    Ok(changes)
}

/// A message's conversation. Private messages in a room belong to the occupant, and a local service's own notices to none.
fn peer_of(context: &Context<'_>, chats: &Chats, message: &ArchivedMessage<'_>) -> Option<Jid> {
    let stanza = message.stanza;
    let address = if message.direction == Direction::Inbound { &stanza.from } else { &stanza.to }.as_ref()?;
    match context.domain_kind(address.domain()) {
        Some(DomainKind::Service) => address.is_full().then(|| address.clone()),
        Some(DomainKind::Remote | DomainKind::Component) if stanza.flags.has(Flags::MUC_USER) => Some(address.clone()),
        _ => Some(chats.peer_for(address)),
    }
}
