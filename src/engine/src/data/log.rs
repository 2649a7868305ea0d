//! The message log of an account: what its archive shows (XEP-0313) and what waits for a client that takes it (XEP-0160) are entries
//! of one log, so that no message is kept twice.
//!
//! An entry's id is the time at which it came, made unique and growing: pages by time and pages by id are the same thing, and no
//! clock that goes back makes an entry appear before one that was read already.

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

/// Bits of an id below its milliseconds.
const COUNTER_BITS: u32 = 20;
/// The counter's highest bit, which no count reaches, marks an entry whose archive id is opaque.
const OPAQUE: u64 = 1 << (COUNTER_BITS - 1);

/// The id of an entry: only grows within an account.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct LogId(pub u64);

impl LogId {
    /// The id of an entry that comes `now`, behind `last`.
    pub fn next(last: LogId, now: Timestamp) -> Self {
        Self::first_of(now).max(Self(last.0 + 1))
    }

    /// An id of the same millisecond, not less than this one, that clients see in opaque form ([`crate::archive_ids`]).
    #[must_use]
    pub fn opaque(self) -> Self {
        Self(self.0 | OPAQUE)
    }

    /// Whether clients see this id in opaque form.
    pub fn is_opaque(self) -> bool {
        self.0 & OPAQUE != 0
    }

    /// The least id of an entry that came at `time` or later.
    pub fn first_of(time: Timestamp) -> Self {
        Self(time.0.saturating_mul(1 << COUNTER_BITS))
    }

    /// When the entry came.
    pub fn at(self) -> Timestamp {
        Timestamp(self.0 >> COUNTER_BITS)
    }

    /// Says in the entry's message, which comes late to `owner`, when it came (XEP-0203). One that has come late before says so already.
    pub fn stamp(self, stanza: &mut Envelope, owner: &BareJid, reason: Option<&str>) {
        let domain: Jid = owner.to_domain().into();
        let delays = |element: Element| {
            element.children().filter_map(|child| Delay::parse(child).ok()).any(|it| it.from.as_ref() == Some(&domain))
        };
        if !(stanza.flags.has(Flags::DELAY) && stanza.to_element().is_ok_and(delays)) {
            let stamp = DateTime::from_unix_ms(self.at().0);
            let delay = Delay { from: Some(domain), stamp, reason: reason.map(Into::into) };
            stanza.append(&delay.to_element());
            stanza.flags.set(Flags::DELAY);
        }
    }
}

impl fmt::Display for LogId {
    /// The plain form.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:x}", self.0)
    }
}

/// What an entry is recognised by when its message comes again: a hash of 128 bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Mark(pub u128);

impl Mark {
    /// The mark of a stanza that a client's frame brought forth: the `part`th one of the frame with this number, of that session.
    /// `life` tells the lives of a cluster apart, since in each of them sessions are numbered anew.
    pub fn ingress(life: u64, shard: u32, session: u64, sequence: u64, part: u32) -> Self {
        let numbers = [life, u64::from(shard), session, sequence, u64::from(part)].map(u64::to_be_bytes);
        Self(digest128(&[b"ingress", numbers.as_flattened()]))
    }

    /// The deduplication key of a message with an origin id (XEP-0359); `None` without one. Clients reuse origin ids, so the key also
    /// covers sender, recipient, type and content. It leaves out the elements that a retransmission or the server adds.
    pub fn origin(sender: &str, recipient: &str, message: &Envelope) -> Option<Self> {
        if !message.flags.has(Flags::ORIGIN_ID) {
            return None;
        }
        let mut element = message.to_element().ok()?;
        OriginId::parse(element.child(ns::STANZA_ID, "origin-id")?).ok()?;
        let is_added = |child: &Element| child.is(ns::STANZA_ID, "stanza-id") || child.is(ns::DELAY, "delay");
        let mut content = Vec::with_capacity(message.content.len());
        element.retain_children(|child| !is_added(child));
        // Written one by one, each child would repeat the prefixes that the stanza declares.
        match message.attributes.is_empty() {
            true => element.children().for_each(|child| child.write(&mut content, ns::CLIENT)),
            false => Element::new(ns::CLIENT, "message")
                .with_children(element.children().cloned())
                .write(&mut content, ns::CLIENT),
        }
        let kind = message.kind.attribute().unwrap_or_default();
        Some(Self(digest128(&[b"origin", sender.as_bytes(), recipient.as_bytes(), kind.as_bytes(), &content])))
    }
}

/// A message in an account's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntry {
    /// Its id.
    pub id: LogId,
    /// The other side of the conversation, as the stanza has it: a bare or a full JID.
    pub peer: Jid,
    /// What the message is recognised by when it comes again: where it came into the cluster.
    pub ingress: Option<Mark>,
    /// Likewise: see [`Mark::origin`].
    pub origin: Option<Mark>,
    /// Whether the archive shows it. An entry that is not shown is forgotten when it waits no longer.
    pub archived: bool,
    /// Whether it waits for a client that takes it.
    pub waiting: bool,
    /// The stanza as XML that stands alone ([`vesta_xmpp::Envelope::write_alone`]).
    pub stanza: Bytes,
}

/// What a shard's new leader has to know of an account's log before it appends.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogState {
    /// The last id ever given.
    pub last: LogId,
    /// How many entries wait.
    pub waiting: u64,
    /// The marks of the newest entries, newest first.
    pub recent: Vec<(LogId, Option<Mark>, Option<Mark>)>,
}

/// Which entries of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum View {
    /// Those that the archive shows.
    Archived,
    /// Those that wait for a client.
    Waiting,
}

/// A question about a log. All conditions hold together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogQuery {
    /// Which entries.
    pub view: View,
    /// Only those with this other side: a bare JID means all of its resources.
    pub peer: Option<Jid>,
    /// Only those with a greater id.
    pub after: Option<LogId>,
    /// Only those with a lesser id.
    pub before: Option<LogId>,
    /// Only these.
    pub ids: Option<Vec<LogId>>,
    /// At most so many: the first ones, or with [`LogQuery::backwards`] the last ones. Always in the order of their ids.
    pub limit: u32,
    /// Whether the last ones are meant.
    pub backwards: bool,
}

/// An entry as it is read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedMessage {
    /// Its id.
    pub id: LogId,
    /// Whether the archive shows it.
    pub archived: bool,
    /// The stanza as XML that stands alone.
    pub stanza: Bytes,
}

impl LoggedMessage {
    /// The stanza as its owner may see it: one that the archive shows bears its id there (XEP-0313 §3.2). `None`: the store holds
    /// something that is no stanza.
    pub fn read(&self, owner: &BareJid, ids: ArchiveIds) -> Option<Envelope> {
        let mut stanza = Envelope::read_alone(&self.stanza).ok()?;
        bear_id(&mut stanza, owner, ids, self.id, self.archived);
        Some(stanza)
    }

    /// [`LoggedMessage::read`] for a client. A message that is too large to deliver becomes a notice, because it would end every
    /// session that gets it. Earlier releases have stored such messages.
    pub fn read_within(&self, owner: &BareJid, ids: ArchiveIds, limits: Limits) -> Option<Envelope> {
        const ID_BYTES_MAX: usize = 256;
        let stanza = self.read(owner, ids)?;
        // The stored form has the addresses too, and what the server has added since it checked the size.
        if self.stanza.len() <= limits.message_bytes() + (32 << 10) {
            return Some(stanza);
        }
        let Envelope { kind, from, to, id, .. } = stanza;
        let id = id.filter(|id| id.len() <= ID_BYTES_MAX);
        let mut notice = Envelope { from, to, id, flags: Flags::BODY, ..Envelope::new(kind) };
        let text = format!("[This message has {} bytes, which is too large to deliver.]", self.stanza.len());
        notice.append(&Element::new(ns::CLIENT, "body").with_text(text));
        bear_id(&mut notice, owner, ids, self.id, self.archived);
        Some(notice)
    }
}

/// The owner's copy of a message names its entry, to clients where the archive shows it (XEP-0313 §3.2, XEP-0359). Others never see that.
pub(crate) fn bear_id(stanza: &mut Envelope, owner: &BareJid, ids: ArchiveIds, id: LogId, archived: bool) {
    if archived {
        stanza.append(&StanzaId { id: ids.format(owner, id), by: owner.clone().into() }.to_element());
    }
    stanza.logged = id.0;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_grow_also_when_the_clock_goes_back() {
        let first = LogId::next(LogId::default(), Timestamp(1_000));
        assert_eq!(first.at(), Timestamp(1_000));
        let second = LogId::next(first, Timestamp(400));
        assert!(second > first);
        assert_eq!(second.at(), Timestamp(1_000), "stamps don't go back either");
        assert_eq!(LogId::next(second, Timestamp(1_001)), LogId::first_of(Timestamp(1_001)));
    }
}
