//! What a shard's leader holds of an account's log in memory, and what follows when an entry is durable.
//!
//! A message that has to be stored is delivered and acknowledged when it is durable, but its account does not wait for that. The
//! engine hands the entry to [`Ports::log`] together with what follows, a [`Logged`], and goes on; when the entry is
//! durable, that comes back as an event of its own ([`Engine::logged`](crate::Engine::logged)), and only then is it decided who gets
//! the message. Writes of an account are done in the order in which they were asked for, and so are those events. What comes from the
//! same full JID meanwhile and needs no entry joins that line as a write of nothing: it does not overtake (P3). Everything else goes on.

use std::collections::VecDeque;
use std::sync::Arc;

use vesta_xmpp::{Envelope, Jid, StanzaType};

use crate::log::{LogId, LogState};
use crate::recent::{Marks, Name};
use crate::service::Outgoing;
use crate::{Ports, StoreError, Timestamp};

/// How many entries and what waits behind them may be under way for one account (P7). What would be stored beyond is refused with
/// `resource-constraint`, to the sender's client. What would only wait behind is refused at four times as many.
pub const WRITES_MAX: usize = 1_024;

/// How many messages that have waited are handed on before the log says that they wait no longer (P2): those are what a leader that dies leaves
/// in doubt, and whoever has got them has to remember that many.
pub const FLUSH_PAGE_MAX: u32 = 32;

/// How many entries of its log are read first when an account is new to its shard's leader: what they are recognised by.
const NEWEST: u32 = 64;
/// And how many of one that has so many within the window ([`crate::recent`]).
const NEWEST_MAX: u32 = 8_192;

/// What follows when changes to an account's log are durable. Carried by the world from [`Ports::log`] to
/// [`Engine::logged`](crate::Engine::logged).
#[derive(Debug)]
pub struct Logged {
    /// Of [`AccountLog::begin`].
    pub(crate) number: u64,
    pub(crate) step: Step,
}

/// What is to be done.
#[derive(Debug)]
pub(crate) enum Step {
    /// A message for the account is in its log: deliver it. `is_returned`: somebody had it before, and did not take it.
    Received { stanza: Arc<Envelope>, entry: Entry, is_returned: bool },
    /// A message of the account is in its log. It was routed already.
    Sent { stanza: Arc<Envelope>, entry: Entry },
    /// Everything that it must not overtake is done: treat it as if it came now.
    Behind { stanza: Arc<Envelope> },
    /// Likewise, for a message of the account that was routed already.
    SentBehind { stanza: Arc<Envelope> },
    /// The message came before: the first one is durable now, or was refused.
    Again { stanza: Arc<Envelope>, marks: Marks },
    /// An entry waits from now on that did not before.
    Waits { stanza: Arc<Envelope> },
    /// An entity says something ([`crate::service`]), and everything that it must not overtake is said. `asked`: the stanza that it
    /// follows from.
    Say { outgoing: Vec<Outgoing>, asked: Arc<Envelope> },
    /// A message of an entity is in its log: to those who are to hear it. Likewise.
    Posted { outgoing: Outgoing, asked: Arc<Envelope>, entry: LogId },
}

/// An entry that was given its id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) id: LogId,
    /// Whether the archive shows it.
    pub(crate) archived: bool,
}

impl Logged {
    /// Something that nothing follows from.
    #[cfg(any(test, feature = "testing"))]
    pub fn nothing() -> Self {
        let stanza = Arc::new(Envelope::new(StanzaType::Message(vesta_xmpp::MessageType::Chat)));
        Self { number: 0, step: Step::SentBehind { stanza } }
    }

    /// Who asks for something and had to wait for what came before.
    pub(crate) fn asker(&self) -> Option<&Jid> {
        match &self.step {
            Step::Behind { stanza } if matches!(stanza.kind, StanzaType::Iq(_)) => stanza.from.as_ref(),
            _ => None,
        }
    }

    /// The stanza to the account that this is about: should the leadership end before its turn, it is for the next leader.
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

    /// The stanza whose sender is told where this goes wrong.
    pub fn stanza(&self) -> Option<&Arc<Envelope>> {
        match &self.step {
            Step::Sent { stanza, .. } => Some(stanza),
            _ => self.inbound(),
        }
    }
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct AccountLog {
    /// `None`: the store was not asked yet.
    known: Option<Known>,
    under_way: VecDeque<UnderWay>,
    /// The last number given.
    last_number: u64,
    /// Whether messages wait though somebody takes messages: they are handed on as fast as they are read.
    is_flushing: bool,
}

#[derive(Clone, Copy, Debug)]
struct Known {
    last: LogId,
    waiting: u64,
    /// Whether any have waited since the store was asked, or did then.
    has_waited: bool,
    /// A sender and a full JID between which no offline message is stored.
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
    /// Whom it comes from, and whether that is the account itself which sends it.
    from: Option<(Jid, Way)>,
    /// 0 where there is no entry.
    id: LogId,
    wait: Wait,
}

impl UnderWay {
    fn is_on_its_way_in(&self) -> bool {
        self.wait == Wait::No && self.id > LogId(0) && matches!(self.from, Some((_, Way::In)))
    }
}

/// What becomes of an entry that is to wait, while that is under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// It is not to wait.
    No,
    /// It is.
    Yes,
    /// It was found waiting already, and was handed on.
    Flushed,
}

/// Which way a message goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Way {
    /// To the account.
    In,
    /// From the account.
    Out,
}

impl AccountLog {
    /// Whether the store has been asked.
    pub(crate) fn is_known(&self) -> bool {
        self.known.is_some()
    }

    /// What the store says.
    pub(crate) fn learn(&mut self, state: &LogState) {
        self.known =
            Some(Known { last: state.last, waiting: state.waiting, has_waited: state.waiting > 0, flushed: None });
    }

    /// The account is another one from now on: what is under way was the old one's.
    pub(crate) fn forget(&mut self) {
        self.known = None;
    }

    /// How many entries wait; 0 where the store was not asked.
    pub(crate) fn waiting(&self) -> u64 {
        self.known.map_or(0, |known| known.waiting)
    }

    /// Whether entries wait, or have since the store was asked.
    pub(crate) fn has_waited(&self) -> bool {
        self.known.is_some_and(|known| known.has_waited)
    }

    /// Whether no offline message is stored for this pair of sender and full JID, as far as is known without the store.
    pub(crate) fn is_flushed(&self, pair: Name) -> bool {
        self.known.is_some_and(|known| known.flushed == Some(pair))
    }

    /// Sets the one pair that [`AccountLog::is_flushed`] knows, or forgets it.
    pub(crate) fn set_flushed(&mut self, pair: Option<Name>) {
        if let Some(known) = &mut self.known {
            known.flushed = pair;
        }
    }

    /// Whether anything is under way: until it is done nobody else knows which ids were given.
    pub(crate) fn is_busy(&self) -> bool {
        !self.under_way.is_empty()
    }

    /// Whether there is room for another entry.
    pub(crate) fn has_capacity(&self) -> bool {
        self.under_way.len() < WRITES_MAX
    }

    /// Whether there is room for something that waits behind the entries.
    pub(crate) fn has_capacity_behind(&self) -> bool {
        self.under_way.len() < 4 * WRITES_MAX
    }

    /// Whether something of this sender is under way, which what comes now must not overtake.
    pub(crate) fn is_under_way(&self, from: &Jid, way: Way) -> bool {
        self.under_way.iter().any(|it| it.from.as_ref().is_some_and(|(other, its)| *its == way && other == from))
    }

    /// Whether something to the account is under way that has no place in the log yet, and may get one later.
    pub(crate) fn is_unplaced_under_way(&self, from: &Jid) -> bool {
        let is_it = |(other, way): &(Jid, Way)| *way == Way::In && other == from;
        self.under_way.iter().any(|it| it.id == LogId(0) && it.from.as_ref().is_some_and(is_it))
    }

    /// Whether this entry is not durable yet.
    pub(crate) fn is_entry_under_way(&self, id: LogId) -> bool {
        self.under_way.iter().any(|it| it.id == id)
    }

    /// Whether an entry of this sender is under way that is to wait.
    pub(crate) fn is_waiting_under_way(&self, from: &Jid) -> bool {
        self.under_way.iter().any(|it| it.wait == Wait::Yes && it.from.as_ref().is_some_and(|(other, _)| other == from))
    }

    /// The entries to the account that are under way and are to go to whoever takes them then.
    pub(crate) fn on_their_way_in(&self) -> Vec<LogId> {
        self.under_way.iter().filter(|it| it.is_on_its_way_in()).map(|it| it.id).collect()
    }

    /// The first of those that comes from this sender.
    pub(crate) fn first_on_its_way_in(&self, from: &Jid) -> Option<LogId> {
        let is_of_sender = |it: &&UnderWay| it.from.as_ref().is_some_and(|(other, _)| other == from);
        self.under_way.iter().filter(is_of_sender).find(|it| it.is_on_its_way_in()).map(|it| it.id)
    }

    /// These entries are stored offline instead.
    pub(crate) fn let_wait(&mut self, ids: &[LogId]) {
        for entry in self.under_way.iter_mut().filter(|it| it.is_on_its_way_in() && ids.contains(&it.id)) {
            entry.wait = Wait::Yes;
            if let Some(known) = &mut self.known {
                known.wait();
                known.flushed = None;
            }
        }
    }

    /// Gives an entry its id. The store must have been asked.
    pub(crate) fn next_id(&mut self, now: Timestamp, is_opaque: bool) -> LogId {
        let known = self.known.as_mut().expect("an entry is made only when the log's state was loaded");
        let next = LogId::next(known.last, now);
        known.last = if is_opaque { next.opaque() } else { next };
        known.last
    }

    /// Something is under way from now on. Returns the number to [`AccountLog::end`] it with.
    pub(crate) fn begin(&mut self, from: Option<(Jid, Way)>, id: LogId, wait: Wait) -> u64 {
        self.last_number += 1;
        self.under_way.push_back(UnderWay { number: self.last_number, from, id, wait });
        self.last_number
    }

    /// It is done, well or not.
    pub(crate) fn end(&mut self, number: u64) -> Wait {
        // Nearly always the first.
        let at = self.under_way.iter().position(|it| it.number == number);
        at.and_then(|at| self.under_way.remove(at)).map_or(Wait::No, |it| it.wait)
    }

    /// Whether what waits is being handed on, bit by bit.
    pub(crate) fn is_flushing(&self) -> bool {
        self.is_flushing
    }

    /// It is from now on. `false`: it was already.
    pub(crate) fn begin_flush(&mut self) -> bool {
        !std::mem::replace(&mut self.is_flushing, true)
    }

    /// It is no longer, until there is no room again.
    pub(crate) fn end_flush(&mut self) {
        self.is_flushing = false;
    }

    /// One more entry waits, or one less.
    pub(crate) fn count_waiting(&mut self, one_more: bool) {
        match &mut self.known {
            Some(known) if one_more => known.wait(),
            Some(known) => known.waiting = known.waiting.saturating_sub(1),
            None => {}
        }
    }

    /// All that waited has been handed on. One that came back while it waited was counted twice.
    pub(crate) fn none_waits(&mut self) {
        if let Some(known) = &mut self.known {
            known.waiting = 0;
        }
    }

    /// These entries waited and have been handed on.
    pub(crate) fn settle(&mut self, ids: &[LogId]) {
        for entry in self.under_way.iter_mut().filter(|it| it.wait == Wait::Yes && ids.contains(&it.id)) {
            entry.wait = Wait::Flushed;
        }
        if let Some(known) = &mut self.known {
            known.waiting = known.waiting.saturating_sub(ids.len() as u64);
        }
    }
}

impl crate::Account {
    /// Makes sure that the state of the account's log is known. Asks the store the first time.
    ///
    /// # Errors
    /// The store's.
    pub(crate) async fn load_log(&mut self, ports: &dyn Ports) -> Result<(), StoreError> {
        if !self.log.is_known() {
            ports.load_archive_ids().await?;
            let mut state = ports.heed(ports.store().log_state(ports.fence(), &self.jid, NEWEST).await)?;
            let (messages, since) = (ports.recent().messages(&self.jid), ports.remembers_since());
            // Nearly always the newest few reach back further than anybody remembers.
            if state.recent.len() == NEWEST as usize && messages.remembers_all(&state.recent, since) {
                state = ports.heed(ports.store().log_state(ports.fence(), &self.jid, NEWEST_MAX).await)?;
            }
            messages.inherit(&state.recent, since);
            self.log.learn(&state);
        }
        Ok(())
    }

    /// How many messages wait for a client that takes them. Asks the store the first time.
    ///
    /// # Errors
    /// The store's.
    pub(crate) async fn waiting_messages(&mut self, ports: &dyn Ports) -> Result<u64, StoreError> {
        self.load_log(ports).await?;
        Ok(self.log.waiting())
    }

    /// Whether the store was asked about its log, which costs more the more was written lately.
    pub fn knows_log(&self) -> bool {
        self.log.is_known()
    }

    /// Whether entries of its log are under way, or on their way to sessions: the cache must not be dropped.
    pub fn has_pending_writes(&self) -> bool {
        self.log.is_busy() || self.log.is_flushing()
    }
}
