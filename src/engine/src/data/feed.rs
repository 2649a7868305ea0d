//! Feeds: the messages that a service entity, such as a room, sends to subscribed accounts.
//!
//! A feed message ([`Flags::FEED`]) is stored only by its source. It names the id of the source's previous message, so
//! a subscriber's shard detects a gap from the session's high-water mark, and has it filled from the source's message
//! store.
//!
//! The *source* is the entity that sends the feed. A session's *high-water mark* is the id of its newest message from a
//! source. A `Postmark` is the field of an envelope that carries the previous id. *Watchers* are the modules that
//! observe an account's messages, such as push notifications.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use vesta_xmpp::hash::digest128;
use vesta_xmpp::postmark::Postmark;
use vesta_xmpp::{BareJid, DedupKey, Element, Envelope, Flags, Jid, MessageType, StanzaType, ns};

use super::message_store::StoredId;

/// The author's hash in a feed message that names no author.
const NO_AUTHOR: u64 = 0;

/// The bare JIDs that get a feed. Clones share the list and its grouping by shard, so a source keeps the value until
/// the list changes.
#[derive(Clone, Debug, Default)]
pub struct Subscribers(Arc<SubscriberList>);

#[derive(Debug, Default)]
struct SubscriberList {
    accounts: Box<[Jid]>,
    groups: OnceLock<Box<[SubscriberGroup]>>,
}

/// The subscribers in one shard.
#[derive(Debug)]
#[non_exhaustive]
pub struct SubscriberGroup {
    /// The shard's number. `None` for addresses that are not local accounts.
    pub shard: Option<u32>,
    /// The subscribers' bare JIDs.
    pub accounts: Arc<[Jid]>,
}

impl Subscribers {
    /// The subscribers' bare JIDs.
    pub fn as_slice(&self) -> &[Jid] {
        &self.0.accounts
    }

    /// The number of subscribers.
    pub fn len(&self) -> usize {
        self.0.accounts.len()
    }

    /// Whether there is no subscriber.
    pub fn is_empty(&self) -> bool {
        self.0.accounts.is_empty()
    }

    /// Groups the subscribers by shard, once. The result stays valid because resharding ends the leadership that caches
    /// the source.
    pub fn by_shard(&self, shard_of: impl Fn(&Jid) -> Option<u32>) -> &[SubscriberGroup] {
        self.0.groups.get_or_init(|| {
            let mut groups = BTreeMap::<_, Vec<Jid>>::new();
            for account in self.as_slice() {
                groups.entry(shard_of(account)).or_default().push(account.clone());
            }
            groups.into_iter().map(|(shard, accounts)| SubscriberGroup { shard, accounts: accounts.into() }).collect()
        })
    }
}

impl FromIterator<Jid> for Subscribers {
    fn from_iter<T: IntoIterator<Item = Jid>>(accounts: T) -> Self {
        Self(Arc::new(SubscriberList { accounts: accounts.into_iter().collect(), groups: OnceLock::new() }))
    }
}

/// How a stanza goes to a feed's subscribers.
pub struct Publication<'a> {
    /// The recipients.
    pub subscribers: Subscribers,
    /// The full JIDs of the subscribers' sessions that get the stanza itself, such as a room's occupants.
    pub except: Vec<Jid>,
    /// The account that wrote the message. Its watchers are not notified.
    pub author: Option<BareJid>,
    /// Wraps the stanza in a message. Only that message's id, payload name and content are used.
    pub wrap: &'a (dyn Fn(&Envelope) -> Envelope + Sync),
}

impl Publication<'_> {
    /// Wraps `inner` for the subscribers. `None` if there are none. `previous` is the id of the source's previous
    /// stored message, if it is known.
    pub(crate) fn into_broadcast(
        self,
        source: &BareJid,
        inner: &Envelope,
        previous: Option<StoredId>,
    ) -> Option<Box<FeedBroadcast>> {
        if self.subscribers.is_empty() {
            return None;
        }
        let mut stanza = feed_message(source, inner, (self.wrap)(inner));
        let postmark = Postmark::ForSubscribers {
            mark_key: feed_key(source),
            previous_id: previous.unwrap_or(previous_id(&stanza)).0,
            author_hash: self.author.as_ref().map_or(NO_AUTHOR, address_hash),
        };
        postmark.attach_to(&mut stanza);
        Some(Box::new(FeedBroadcast { stanza: Arc::new(stanza), subscribers: self.subscribers, except: self.except }))
    }
}

/// A feed message with its recipients.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct FeedBroadcast {
    /// The message, without `to`.
    pub stanza: Arc<Envelope>,
    /// The recipients.
    pub subscribers: Subscribers,
    /// The full JIDs of the sessions to leave out.
    pub except: Vec<Jid>,
}

impl FeedBroadcast {
    /// Ordinary messages for subscribers whose server or router knows no feeds.
    pub fn plain_copies(&self, kind: MessageType, to: &[Jid]) -> impl Iterator<Item = Arc<Envelope>> {
        let mut plain = to_plain_message(&self.stanza, kind);
        // The wrapper has no body, so another server may not keep it for an offline user without this hint (XEP-0334).
        if kind == MessageType::Normal && is_stored(&self.stanza) {
            plain.append(&Element::new(ns::HINTS, "store"));
            plain.flags.set(Flags::STORE);
        }
        let is_recipient = |account: &&Jid| {
            let gets_stanza_itself = self.except.iter().any(|session| session.bare_str() == account.as_str());
            !gets_stanza_itself && !is_announcement(&self.stanza)
        };
        to.iter().filter(is_recipient).map(move |to| Arc::new(plain.clone().with_to(to.clone())))
    }
}

/// A session's high-water marks: the id of its newest message from each source, by the source's key.
#[derive(Clone, Debug, Default)]
pub struct FeedMarks {
    /// The marks for the messages that have entered the session's outbox.
    pub queued: BTreeMap<u64, u64>,
    /// The marks for the messages that the client is known to have.
    pub confirmed: BTreeMap<u64, u64>,
}

impl FeedMarks {
    /// The key of the mark for a source's own `groupchat` messages. The key of the mark for its feed is the bitwise
    /// complement.
    pub fn direct_key(source: &BareJid) -> u64 {
        address_hash(source)
    }

    /// The source's newest message that has entered the outbox, wrapped or not.
    pub fn newest_queued(&self, source: &BareJid) -> Option<StoredId> {
        newest_id(&self.queued, source)
    }

    /// The source's newest message that the client has, wrapped or not.
    pub fn newest_confirmed(&self, source: &BareJid) -> Option<StoredId> {
        newest_id(&self.confirmed, source)
    }
}

/// The higher of a source's two marks: the one for its own `groupchat` messages, and the one for its feed.
fn newest_id(marks: &BTreeMap<u64, u64>, source: &BareJid) -> Option<StoredId> {
    let newest_direct = marks.get(&FeedMarks::direct_key(source));
    let newest_in_feed = marks.get(&feed_key(source));
    newest_direct.max(newest_in_feed).copied().map(StoredId)
}

/// The key of the high-water mark for a source's feed: the complement of the key for its own `groupchat` messages.
fn feed_key(source: &BareJid) -> u64 {
    !address_hash(source)
}

/// Whether the source has stored the message. Any other stanza has the stored id 0.
fn is_stored(stanza: &Envelope) -> bool {
    stanza.stored_id() > 0
}

fn address_hash(address: &BareJid) -> u64 {
    digest128(&[address.as_str().as_bytes()]) as u64
}

/// Makes a feed message of `wrapper`. Filters, CSI and watchers see the sender and the content flags of `inner`.
pub(crate) fn feed_message(source: &BareJid, inner: &Envelope, wrapper: Envelope) -> Envelope {
    let content_flags = Flags::BODY
        | Flags::SUBJECT
        | Flags::VISIBLE_CONTENT
        | Flags::CHAT_STATE
        | Flags::RECEIPT
        | Flags::MARKER
        | Flags::STORE
        | Flags::OTHER;
    // In a feed message, `MUC_USER` marks a wrapped presence (see `wraps_presence`).
    let presence_flag = if matches!(inner.kind, StanzaType::Presence(_)) { Flags::MUC_USER } else { Flags(0) };
    let from = inner.from.clone().filter(|from| from.bare_str() == source.as_str());
    let mut message = Envelope {
        kind: StanzaType::Message(MessageType::Groupchat),
        from: from.or_else(|| Some(source.clone().into())),
        to: None,
        flags: Flags(inner.flags.0 & content_flags.0) | presence_flag | Flags::FEED | Flags::TO_BARE,
        logged: inner.stored_id(),
        ..wrapper
    };
    // The source's previous message is unknown here. The next lower id is always valid, because no id lies in between.
    let previous_id = inner.stored_id().saturating_sub(1);
    let postmark = Postmark::ForSubscribers { mark_key: feed_key(source), previous_id, author_hash: NO_AUTHOR };
    postmark.attach_to(&mut message);
    message
}

/// An id such that the source has stored no message between it and this feed message.
pub fn previous_id(stanza: &Envelope) -> StoredId {
    match Postmark::of(stanza) {
        Postmark::ForSubscribers { previous_id, .. } => StoredId(previous_id),
        _ => StoredId(0),
    }
}

/// Names the [previous id](previous_id) in a stored `groupchat` message for occupants.
pub fn set_direct_previous_id(stanza: &mut Envelope, previous: StoredId) {
    // A postmark cannot carry the previous id 0, so 1 stands for a room that has no previous message.
    Postmark::ForOccupants { previous_id: previous.0.max(1) }.attach_to(stanza);
}

/// The id from [`set_direct_previous_id`], if the stanza has one.
pub fn direct_previous_id(stanza: &Envelope) -> Option<StoredId> {
    match Postmark::of(stanza) {
        Postmark::ForOccupants { previous_id } => Some(StoredId(previous_id)),
        _ => None,
    }
}

/// Whether a feed message only announces the id of its source's newest message. No client gets an announcement.
pub fn is_announcement(stanza: &Envelope) -> bool {
    stanza.content.is_empty()
}

/// Whether a stanza is a feed message with an occupant's presence, which need not wake an inactive client.
pub fn wraps_presence(stanza: &Envelope) -> bool {
    stanza.flags.has(Flags::FEED | Flags::MUC_USER) && !is_stored(stanza)
}

/// Whether a stanza is a feed message that `account` wrote.
pub fn is_authored_by(stanza: &Envelope, account: &BareJid) -> bool {
    matches!(Postmark::of(stanza), Postmark::ForSubscribers { author_hash, .. } if author_hash == address_hash(account))
}

/// Whether a feed message has content for the user, so that watchers see it.
pub fn has_visible_content(stanza: &Envelope) -> bool {
    stanza.flags.has(Flags::BODY) || stanza.flags.has(Flags::VISIBLE_CONTENT)
}

/// Converts a feed message to an ordinary message with the same content.
pub fn to_plain_message(stanza: &Envelope, kind: MessageType) -> Envelope {
    Envelope {
        kind: StanzaType::Message(kind),
        from: stanza.sender_bare_jid().map(Jid::from),
        flags: if stanza.is_ephemeral() { Flags::CHAT_STATE } else { Flags::OTHER },
        logged: 0,
        postmark: DedupKey::default(),
        ..stanza.clone()
    }
}
