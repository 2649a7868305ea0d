//! Tracks an account's pending writes to the message store, and the step that follows each write.
//!
//! A stored message is delivered and acknowledged once it is durable, but the account's other events do not wait for that. The engine
//! submits the entry with a [`WriteContinuation`], which comes back as a separate event. Only then are the recipients chosen. Writes and
//! their events keep their order. A stanza from the same full JID that needs no entry is queued as an empty write, so that it is not
//! reordered (P3).

use std::collections::VecDeque;
use std::sync::Arc;

use vesta_xmpp::{BareJid, Envelope, Jid, StanzaType};

use super::entity::Outgoing;
use super::host::is_of_party;
use super::log::{LogId, LogState};
use super::recent::{Marks, Name};
use super::time::Timestamp;

/// The maximum number of one sender's pending writes to an account (P7). The limit for all senders together is twice that. Further messages
/// are refused with `resource-constraint`. For stanzas that are only queued behind the writes, both limits are four times higher.
pub const WRITES_MAX: usize = 1_024;

/// The maximum number of offline messages that are sent before the store marks them as delivered. A leader change may repeat this many, so
/// managers must remember them (P2).
pub const FLUSH_PAGE_MAX: u32 = 32;

/// The number of newest entries whose deduplication keys a leader loads first.
pub(crate) const NEWEST: u32 = 64;
/// The number of entries that a leader loads if the first ones do not cover the [deduplication window](crate::recent).
pub(crate) const NEWEST_MAX: u32 = 8_192;

/// The continuation of a write, which comes back through [`Engine::write_completed`](crate::Engine::write_completed).
#[derive(Debug)]
pub struct Logged {
    /// The write's number from [`MessageStoreCache::begin_write`].
    pub(crate) number: u64,
    pub(crate) step: Step,
}

#[derive(Debug)]
pub(crate) enum Step {
    /// An inbound message is stored and can be delivered. `is_returned`: it was first sent to a session that ended without acking it.
    Received { stanza: Arc<Envelope>, entry: Entry, is_returned: bool },
    /// An outbound message is stored. It was routed already.
    Sent { stanza: Arc<Envelope>, entry: Entry },
    /// An inbound stanza was queued behind earlier writes, which have now completed.
    Behind { stanza: Arc<Envelope> },
    /// An outbound message was routed already, and its copies were queued behind earlier writes.
    SentBehind { stanza: Arc<Envelope> },
    /// A duplicate was queued behind the write of the first copy.
    Again { stanza: Arc<Envelope>, marks: Marks },
    /// An entry was marked as offline.
    Waits { stanza: Arc<Envelope> },
    /// An entity's stanzas were queued behind earlier writes. `cause` is the stanza that triggered them.
    Say { outgoing: Vec<Outgoing>, asked: Arc<Envelope> },
    /// An entity's message is stored and can be sent.
    Posted { outgoing: Outgoing, asked: Arc<Envelope>, entry: LogId },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) id: LogId,
    /// Whether the entry is in the archive.
    pub(crate) archived: bool,
}

impl Logged {
    /// A continuation that does nothing.
    #[cfg(any(test, feature = "testing"))]
    pub fn nothing() -> Self {
        let stanza = Arc::new(Envelope::new(StanzaType::Message(vesta_xmpp::MessageType::Chat)));
        Self { number: 0, step: Step::SentBehind { stanza } }
    }

    /// The sender, if the queued stanza is an IQ.
    pub(crate) fn asker(&self) -> Option<&Jid> {
        match &self.step {
            Step::Behind { stanza } if matches!(stanza.kind, StanzaType::Iq(_)) => stanza.from.as_ref(),
            _ => None,
        }
    }

    /// The inbound stanza, which goes to the next leader if this leadership ends first.
    pub fn inbound(&self) -> Option<&Arc<Envelope>> {
        match &self.step {
            Step::Received { stanza, .. }
            | Step::Behind { stanza }
            | Step::Again { stanza, .. }
            | Step::Waits { stanza } => Some(stanza),
            Step::Say { asked, .. } | Step::Posted { asked, .. } => Some(asked),
            Step::Sent { .. } | Step::SentBehind { .. } => None,
        }
    }

    /// The stanza to bounce if the continuation fails.
    pub fn stanza(&self) -> Option<&Arc<Envelope>> {
        match &self.step {
            Step::Sent { stanza, .. } => Some(stanza),
            _ => self.inbound(),
        }
    }
}

/// The cached state of an account's message store.
#[derive(Debug, Default)]
pub(crate) struct AccountLog {
    /// `None` until the state is loaded from the store.
    known: Option<Known>,
    under_way: VecDeque<UnderWay>,
    last_number: u64,
    /// Whether a flush of offline messages is in progress.
    is_flushing: bool,
}

#[derive(Clone, Copy, Debug)]
struct Known {
    last: LogId,
    waiting: u64,
    /// Whether there have been offline messages since the state was loaded.
    has_waited: bool,
    /// The hash of one pair of sender and recipient full JID that is known to have no offline messages.
    flushed: Option<Name>,
}

impl Known {
    fn wait(&mut self) {
        self.waiting += 1;
        self.has_waited = true;
    }
}

#[derive(Debug)]
struct UnderWay {
    number: u64,
    /// The sender and the direction.
    from: Option<(Jid, Way)>,
    /// The id of the stored entry, or 0 if there is none.
    id: LogId,
    wait: Wait,
}

impl UnderWay {
    fn is_on_its_way_in(&self) -> bool {
        self.wait == Wait::No && self.id > LogId(0) && matches!(self.from, Some((_, Way::In)))
    }
}

/// Whether a pending entry is an offline message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    No,
    Yes,
    /// The entry was stored as an offline message, and a flush has already sent it.
    Flushed,
}

/// The direction of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Way {
    /// To the account.
    In,
    /// From the account.
    Out,
}

impl AccountLog {
    pub(crate) fn is_known(&self) -> bool {
        self.known.is_some()
    }

    pub(crate) fn learn(&mut self, state: &LogState) {
        self.known =
            Some(Known { last: state.last, waiting: state.waiting, has_waited: state.waiting > 0, flushed: None });
    }

    /// Drops the cached state, because the account was created or removed.
    pub(crate) fn forget(&mut self) {
        self.known = None;
    }

    /// The number of offline messages, or 0 if the state is not loaded.
    pub(crate) fn waiting(&self) -> u64 {
        self.known.map_or(0, |known| known.waiting)
    }

    pub(crate) fn has_waited(&self) -> bool {
        self.known.is_some_and(|known| known.has_waited)
    }

    /// Whether the cache knows that this pair of sender and recipient full JID has no offline messages.
    pub(crate) fn is_flushed(&self, pair: Name) -> bool {
        self.known.is_some_and(|known| known.flushed == Some(pair))
    }

    /// Sets or clears the one pair that [`MessageStoreCache::is_flushed`] remembers.
    pub(crate) fn set_flushed(&mut self, pair: Option<Name>) {
        if let Some(known) = &mut self.known {
            known.flushed = pair;
        }
    }

    /// Whether writes are pending. Until they complete, only this cache knows the ids in use.
    pub(crate) fn is_busy(&self) -> bool {
        !self.under_way.is_empty()
    }

    /// Whether a sender's [party](crate::RouteTable::party), which is its account or its remote domain, may add a write.
    pub(crate) fn has_capacity(&self, party: impl FnOnce() -> Option<String>) -> bool {
        self.is_within_share(WRITES_MAX, party)
    }

    /// Whether a sender's party may queue another stanza behind the pending writes.
    pub(crate) fn has_capacity_behind(&self, party: impl FnOnce() -> Option<String>) -> bool {
        self.is_within_share(4 * WRITES_MAX, party)
    }

    /// Whether a party is within its fair share. The total capacity is twice `share`, and a party may use half of the capacity that the
    /// other parties leave free.
    fn is_within_share(&self, share: usize, party: impl FnOnce() -> Option<String>) -> bool {
        let all = self.under_way.len();
        all < share
            || party().is_some_and(|party| {
                let senders = self.under_way.iter().filter_map(|it| it.from.as_ref());
                senders.filter(|(from, _)| is_of_party(from, &party)).count() + all < 2 * share
            })
    }

    /// How many of the pending writes store an offline message from this account.
    pub(crate) fn offline_writes_from(&self, sender: &BareJid) -> usize {
        let senders = self.under_way.iter().filter(|it| it.wait == Wait::Yes).filter_map(|it| it.from.as_ref());
        senders.filter(|(from, _)| from.bare_str() == sender.as_str()).count()
    }

    /// Whether this sender has a pending write in this direction, which its later stanzas must follow.
    pub(crate) fn is_under_way(&self, from: &Jid, way: Way) -> bool {
        self.under_way.iter().any(|it| it.from.as_ref().is_some_and(|(other, its)| *its == way && other == from))
    }

    /// Whether this sender has a queued inbound stanza without an id, which may still get one.
    pub(crate) fn is_unplaced_under_way(&self, from: &Jid) -> bool {
        let is_it = |(other, way): &(Jid, Way)| *way == Way::In && other == from;
        self.under_way.iter().any(|it| it.id == LogId(0) && it.from.as_ref().is_some_and(is_it))
    }

    /// Whether this entry's write is pending.
    pub(crate) fn is_entry_under_way(&self, id: LogId) -> bool {
        self.under_way.iter().any(|it| it.id == id)
    }

    /// Whether this sender has a pending offline message.
    pub(crate) fn is_waiting_under_way(&self, from: &Jid) -> bool {
        self.under_way.iter().any(|it| it.wait == Wait::Yes && it.from.as_ref().is_some_and(|(other, _)| other == from))
    }

    /// The ids of the pending inbound entries that will be delivered live instead of stored offline.
    pub(crate) fn on_their_way_in(&self) -> Vec<LogId> {
        self.under_way.iter().filter(|it| it.is_on_its_way_in()).map(|it| it.id).collect()
    }

    /// The id of this sender's first pending inbound entry that will be delivered live.
    pub(crate) fn first_on_its_way_in(&self, from: &Jid) -> Option<LogId> {
        let is_of_sender = |it: &&UnderWay| it.from.as_ref().is_some_and(|(other, _)| other == from);
        self.under_way.iter().filter(is_of_sender).find(|it| it.is_on_its_way_in()).map(|it| it.id)
    }

    /// Marks these pending entries as offline messages, so that they are not delivered live.
    pub(crate) fn let_wait(&mut self, ids: &[LogId]) {
        for entry in self.under_way.iter_mut().filter(|it| it.is_on_its_way_in() && ids.contains(&it.id)) {
            entry.wait = Wait::Yes;
            if let Some(known) = &mut self.known {
                known.wait();
                known.flushed = None;
            }
        }
    }

    /// Assigns the next entry's id. The state must be loaded.
    pub(crate) fn next_id(&mut self, now: Timestamp, is_opaque: bool) -> LogId {
        let known = self.known.as_mut().expect("the message store's state is loaded before an id is assigned");
        let next = LogId::next(known.last, now);
        known.last = if is_opaque { next.opaque() } else { next };
        known.last
    }

    /// Registers a pending write. Returns the number for [`MessageStoreCache::end_write`].
    pub(crate) fn begin(&mut self, from: Option<(Jid, Way)>, id: LogId, wait: Wait) -> u64 {
        self.last_number += 1;
        self.under_way.push_back(UnderWay { number: self.last_number, from, id, wait });
        self.last_number
    }

    /// Removes a write that has completed or failed, and returns its offline state.
    pub(crate) fn end(&mut self, number: u64) -> Wait {
        // The write that ends is almost always the first in the queue.
        let at = self.under_way.iter().position(|it| it.number == number);
        at.and_then(|at| self.under_way.remove(at)).map_or(Wait::No, |it| it.wait)
    }

    pub(crate) fn is_flushing(&self) -> bool {
        self.is_flushing
    }

    /// Marks a flush as started. Returns `false` if one was already in progress.
    pub(crate) fn begin_flush(&mut self) -> bool {
        !std::mem::replace(&mut self.is_flushing, true)
    }

    pub(crate) fn end_flush(&mut self) {
        self.is_flushing = false;
    }

    /// Increments or decrements the number of offline messages.
    pub(crate) fn count_waiting(&mut self, one_more: bool) {
        match &mut self.known {
            Some(known) if one_more => known.wait(),
            Some(known) => known.waiting = known.waiting.saturating_sub(1),
            None => {}
        }
    }

    /// Zeroes the number of offline messages after a complete flush. This also corrects it for undelivered messages that were counted
    /// twice.
    pub(crate) fn none_waits(&mut self) {
        if let Some(known) = &mut self.known {
            known.waiting = 0;
        }
    }

    /// Records that a flush has delivered these offline messages.
    pub(crate) fn settle(&mut self, ids: &[LogId]) {
        for entry in self.under_way.iter_mut().filter(|it| it.wait == Wait::Yes && ids.contains(&it.id)) {
            entry.wait = Wait::Flushed;
        }
        if let Some(known) = &mut self.known {
            known.waiting = known.waiting.saturating_sub(ids.len() as u64);
        }
    }
}
