//! The types of an account's message store. Archived messages (XEP-0313) and offline messages (XEP-0160) are entries of
//! the same store, so no message is stored twice.
//!
//! An entry's id is its arrival time, made unique and increasing. Paging by time is therefore the same as paging by id,
//! and a clock that goes backwards cannot place a new entry before one that was already read. After a clock was ahead,
//! the ids stay ahead until the time has caught up, so those entries
//! [name their arrival time](super::audit::arrival_time).

use std::fmt;

use bytes::Bytes;
use vesta_xmpp::hash::digest128;
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::payload::delay::Delay;
use vesta_xmpp::payload::stanza_id::{OriginId, StanzaId};
use vesta_xmpp::{BareJid, Element, Envelope, Flags, Jid, ns};

use super::archive_ids::ArchiveIds;
use super::settings::Limits;
use super::time::Timestamp;

/// The number of low bits of an id that hold the counter. The higher bits hold the milliseconds.
const COUNTER_BITS: u32 = 20;
/// Marks a message id that clients see only in encrypted (opaque) form. It is the highest bit of the id's counter,
/// which never counts that high.
const OPAQUE_ID_BIT: u64 = 1 << (COUNTER_BITS - 1);

/// The id of a stored message. Strictly increasing within an account.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct StoredId(pub u64);

impl StoredId {
    /// The id of a message that arrives `now`. Always greater than `last`.
    pub fn next(last: StoredId, now: Timestamp) -> Self {
        Self::first_at_or_after(now).max(Self(last.0 + 1))
    }

    /// An id of the same millisecond, not less than this one, that clients see in opaque form ([`crate::archive_ids`]).
    #[must_use]
    pub fn opaque(self) -> Self {
        Self(self.0 | OPAQUE_ID_BIT)
    }

    /// Whether clients see this id in opaque form.
    pub fn is_opaque(self) -> bool {
        self.0 & OPAQUE_ID_BIT != 0
    }

    /// The smallest possible id of an entry that arrived at `time` or later.
    pub fn first_at_or_after(time: Timestamp) -> Self {
        Self(time.0.saturating_mul(1 << COUNTER_BITS))
    }

    /// The entry's arrival time.
    pub fn arrival_time(self) -> Timestamp {
        Timestamp(self.0 >> COUNTER_BITS)
    }

    /// Adds the entry's arrival time (XEP-0203) to a message that is delivered late to `owner`, unless it already has a
    /// delay stamp from the owner's domain.
    pub fn add_delay_stamp(self, stanza: &mut Envelope, owner: &BareJid, reason: Option<&str>) {
        add_delay_stamp(self.arrival_time(), stanza, owner, reason);
    }
}

/// Adds a delay stamp (XEP-0203) from the owner's domain, unless the stanza already has one from that domain.
pub(crate) fn add_delay_stamp(time: Timestamp, stanza: &mut Envelope, owner: &BareJid, reason: Option<&str>) {
    let domain: Jid = owner.to_domain().into();
    if has_delay_stamp_from(stanza, &domain) {
        return;
    }
    let delay = Delay { from: Some(domain), stamp: DateTime::from_unix_ms(time.0), reason: reason.map(Into::into) };
    stanza.append(&delay.to_element());
    stanza.flags.set(Flags::DELAY);
}

fn has_delay_stamp_from(stanza: &Envelope, domain: &Jid) -> bool {
    if !stanza.flags.has(Flags::DELAY) {
        return false;
    }
    let Ok(element) = stanza.to_element() else { return false };
    let mut delays = element.children().filter_map(|child| Delay::parse(child).ok());
    delays.any(|delay| delay.from.as_ref() == Some(domain))
}

impl fmt::Display for StoredId {
    /// Writes the plain (non-opaque) form of the id, in hexadecimal.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:x}", self.0)
    }
}

/// A deduplication key: a 128-bit hash that identifies a retransmitted message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct DedupHash(pub u128);

impl DedupHash {
    /// The deduplication key of the `part`th stanza that resulted from frame `sequence` of a client's session. The
    /// cluster's `incarnation` is included, because each incarnation numbers its sessions from the start.
    pub fn ingress(incarnation: u64, shard: u32, session: u64, sequence: u64, part: u32) -> Self {
        let numbers = [incarnation, u64::from(shard), session, sequence, u64::from(part)].map(u64::to_be_bytes);
        Self(digest128(&[b"ingress", numbers.as_flattened()]))
    }

    /// The deduplication key of a message with an origin id (XEP-0359); `None` without one. Clients reuse origin ids,
    /// so the key also covers sender, recipient, type and content. It leaves out the elements that a retransmission or
    /// the server adds.
    pub fn origin(sender: &str, recipient: &str, message: &Envelope) -> Option<Self> {
        if !message.flags.has(Flags::ORIGIN_ID) {
            return None;
        }
        let mut element = message.to_element().ok()?;
        // A malformed origin id counts as none.
        let origin_id = element.child(ns::STANZA_ID, "origin-id")?;
        OriginId::parse(origin_id).ok()?;

        let is_added = |child: &Element| child.is(ns::STANZA_ID, "stanza-id") || child.is(ns::DELAY, "delay");
        element.retain_children(|child| !is_added(child));
        let content = serialize_children(message, &element);
        let kind = message.kind.attribute().unwrap_or_default();
        Some(Self(digest128(&[b"origin", sender.as_bytes(), recipient.as_bytes(), kind.as_bytes(), &content])))
    }
}

/// Serializes the children of `element`, which was parsed from `message`, as the input of a hash.
fn serialize_children(message: &Envelope, element: &Element) -> Vec<u8> {
    let mut content = Vec::with_capacity(message.content.len());
    if message.attributes.is_empty() {
        for child in element.children() {
            child.write(&mut content, ns::CLIENT);
        }
    } else {
        // The stanza's extra attributes may declare namespace prefixes. Each child would repeat those declarations if
        // it were written alone, so the children are written inside one parent.
        let parent = Element::new(ns::CLIENT, "message").with_children(element.children().cloned());
        parent.write(&mut content, ns::CLIENT);
    }
    content
}

/// A message in an account's message store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageEntry {
    /// The entry's id.
    pub id: StoredId,
    /// The other party of the conversation, as given in the stanza: a bare or a full JID.
    pub peer: Jid,
    /// The deduplication key derived from the message's ingress id, which identifies the client frame that brought it
    /// in.
    pub ingress: Option<DedupHash>,
    /// The deduplication key derived from the message's origin id ([`DedupHash::origin`]).
    pub origin: Option<DedupHash>,
    /// Whether the message is in the archive. An unarchived message is deleted once it stops being an offline message.
    pub archived: bool,
    /// Whether the entry is an offline message that awaits delivery.
    pub waiting: bool,
    /// The stanza as standalone XML ([`vesta_xmpp::Envelope::write_standalone`]).
    pub stanza: Bytes,
}

/// The state of an account's message store that a new shard leader needs before it appends.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MessageStoreState {
    /// The last id ever assigned.
    pub last: StoredId,
    /// The number of offline messages.
    pub waiting: u64,
    /// The newest entries, newest first: each one's id, and its deduplication keys from the ingress id and from the
    /// origin id.
    pub recent: Vec<(StoredId, Option<DedupHash>, Option<DedupHash>)>,
}

/// A subset of a message store's entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum View {
    /// Archived messages.
    Archived,
    /// Offline messages.
    Waiting,
}

/// A query of a message store. An entry must match all conditions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredQuery {
    /// The subset to search.
    pub view: View,
    /// Only entries with this peer. A bare JID matches all its resources.
    pub peer: Option<Jid>,
    /// Only entries with a greater id.
    pub after: Option<StoredId>,
    /// Only entries with a smaller id.
    pub before: Option<StoredId>,
    /// Only entries with these ids.
    pub ids: Option<Vec<StoredId>>,
    /// The maximum number of entries: the first matches, or the last with [`StoredQuery::backwards`]. Results are
    /// always in id order.
    pub limit: u32,
    /// Whether to return the last matches instead of the first.
    pub backwards: bool,
}

impl StoredQuery {
    /// A query for the oldest `limit` messages of a view, without filters.
    pub(crate) fn oldest(view: View, limit: u32) -> Self {
        Self { view, peer: None, after: None, before: None, ids: None, limit, backwards: false }
    }
}

/// An entry as a query returns it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredMessage {
    /// The entry's id.
    pub id: StoredId,
    /// Whether the entry is in the archive.
    pub archived: bool,
    /// The stanza as standalone XML.
    pub stanza: Bytes,
}

impl StoredMessage {
    /// When the message arrived. Unlike [`StoredId::arrival_time`], this is also right after a clock was ahead.
    pub fn arrival_time(&self) -> Timestamp {
        super::audit::stored_arrival_time(&self.stanza).unwrap_or(self.id.arrival_time())
    }

    /// Like [`StoredId::add_delay_stamp`], with [`StoredMessage::arrival_time`].
    pub fn add_delay_stamp(&self, stanza: &mut Envelope, owner: &BareJid, reason: Option<&str>) {
        add_delay_stamp(self.arrival_time(), stanza, owner, reason);
    }

    /// The stanza as its owner may see it, with its archive id if it is archived (XEP-0313 §3.2). `None` if the stored
    /// bytes are not a stanza.
    pub fn read(&self, owner: &BareJid, ids: ArchiveIds) -> Option<Envelope> {
        let stored = Envelope::read_standalone(&self.stanza).ok()?;
        let mut stanza = super::audit::remove(stored)?;
        attach_stanza_id(&mut stanza, owner, ids, self.id, self.archived);
        Some(stanza)
    }

    /// Like [`StoredMessage::read`], but replaces a message that is too large to deliver with a notice, because it
    /// would end every session that gets it. Earlier releases have stored such messages.
    pub fn parse_with_size_limit(&self, owner: &BareJid, ids: ArchiveIds, limits: Limits) -> Option<Envelope> {
        const ID_ATTRIBUTE_BYTES_MAX: usize = 256;
        /// The allowance for the addresses, and for the elements that the server added after its size check.
        const ADDED_BYTES_MAX: usize = 32 * 1024;
        let stanza = self.read(owner, ids)?;
        if self.stanza.len() <= limits.message_bytes_max() + ADDED_BYTES_MAX {
            return Some(stanza);
        }
        let Envelope { kind, from, to, id, .. } = stanza;
        let id = id.filter(|id| id.len() <= ID_ATTRIBUTE_BYTES_MAX);
        let mut notice = Envelope { from, to, id, flags: Flags::BODY, ..Envelope::new(kind) };
        let text = format!("[This message has {} bytes, which is too large to deliver.]", self.stanza.len());
        notice.append(&Element::new(ns::CLIENT, "body").with_text(text));
        attach_stanza_id(&mut notice, owner, ids, self.id, self.archived);
        Some(notice)
    }
}

/// Tags the owner's copy of a message with its id in the message store. An archived message also gets a stanza id for
/// clients (XEP-0313 §3.2, XEP-0359). Only the owner sees the id.
pub(crate) fn attach_stanza_id(stanza: &mut Envelope, owner: &BareJid, ids: ArchiveIds, id: StoredId, archived: bool) {
    if archived {
        stanza.append(&StanzaId { id: ids.format(owner, id), by: owner.clone().into() }.to_element());
    }
    stanza.set_stored_id(id.0);
}

/// The former name of [`StoredId`].
#[deprecated(note = "renamed to `StoredId`")]
pub use StoredId as LogId;

/// The former name of [`DedupHash`].
#[deprecated(note = "renamed to `DedupHash`")]
pub use DedupHash as Mark;

/// The former name of [`MessageEntry`].
#[deprecated(note = "renamed to `MessageEntry`")]
pub type LogEntry = MessageEntry;

/// The former name of [`MessageStoreState`].
#[deprecated(note = "renamed to `MessageStoreState`")]
pub type LogState = MessageStoreState;

/// The former name of [`StoredQuery`].
#[deprecated(note = "renamed to `StoredQuery`")]
pub type LogQuery = StoredQuery;

/// The former name of [`StoredMessage`].
#[deprecated(note = "renamed to `StoredMessage`")]
pub type LoggedMessage = StoredMessage;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_grow_also_when_the_clock_goes_back() {
        let first = StoredId::next(StoredId::default(), Timestamp(1_000));
        assert_eq!(first.arrival_time(), Timestamp(1_000));
        let second = StoredId::next(first, Timestamp(400));
        assert!(second > first);
        assert_eq!(second.arrival_time(), Timestamp(1_000), "stamps don't go back either");
        assert_eq!(StoredId::next(second, Timestamp(1_001)), StoredId::first_at_or_after(Timestamp(1_001)));
    }
}
