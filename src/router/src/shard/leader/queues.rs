//! Per-account event queues. One account's events run in order, and accounts run concurrently.
//!
//! An event for an idle account runs inline on the submitter's thread, so a message between online users needs no task
//! or wake-up. The queue moves to a task only when a handler waits for the database or Raft.
//!
//! Without a quorum the queues are *suspended*, and events wait. If that lasts too long, inbound stanzas go back to their lanes. When the
//! leadership has *ended*, all events are forwarded. The account's runner also does the forwarding, to keep the order (P3).

use std::collections::VecDeque;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use futures_util::FutureExt;
use parking_lot::Mutex;
use vesta_engine::Account;
use vesta_engine::host::is_of_party;
use vesta_telemetry::QueueLevel;
use vesta_xmpp::hash::HashMap;
use vesta_xmpp::{BareJid, Jid};

use super::Work;

/// One sender's share of an account's queue (P7), for events that [may be refused](Work::may_be_refused). The queue takes twice as many.
pub const WAITING_MAX: usize = 4_096;

/// How many accounts without sessions keep their caches, so that not every offline message needs a query.
const LINGERING_MAX: usize = 64;

/// How deep inline runs may nest, when one account's event causes another's.
const NESTED_MAX: u32 = 4;

thread_local! {
    static NESTED: std::cell::Cell<u32> = const { std::cell::Cell::new(0) };
}

#[derive(Debug, Default)]
pub struct Queues {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    phase: Phase,
    /// The accounts that are connected, have events, or are kept only for their caches.
    slots: HashMap<BareJid, Slot>,
    /// The accounts kept only for their caches, oldest first. May list accounts that have connected or been evicted since.
    lingering: VecDeque<BareJid>,
}

/// Whether queued events run, wait or are forwarded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// Events run.
    #[default]
    Open,
    /// Events wait.
    Suspended,
    /// Events wait, but inbound stanzas are forwarded.
    Stranded,
    /// All events are forwarded.
    Over,
}

#[derive(Debug, Default)]
struct Slot {
    /// The account's caches. `None` while an event runs.
    account: Option<Box<Account>>,
    running: bool,
    waiting: VecDeque<Work>,
    /// Whether the account has no sessions and is kept only for its caches.
    lingers: bool,
}

/// The result of [`Queues::push`].
pub enum Pushed {
    /// The account was idle. The caller runs the event, then those from [`Queues::next`].
    Run(Box<Account>, Work),
    /// The event is queued.
    Waits,
    /// The queue is full.
    Full(Box<Work>),
    /// The event must be forwarded.
    Over(Box<Work>),
}

/// The action to take on an account's next event.
#[derive(Debug)]
pub enum Turn {
    Process(Work),
    Forward(Work),
}

impl Queues {
    /// [`Queues::push_from`], with each sending account as its own party.
    #[cfg(test)]
    pub fn push(&self, jid: &Jid, work: Work) -> Pushed {
        self.push_from(jid, work, |sender| sender.bare_str().to_owned())
    }

    /// Adds an event to an account's queue. `jid` may be a full JID. `party` maps a stanza's sender to the party whose share it uses.
    pub fn push_from(&self, jid: &Jid, work: Work, party: impl FnOnce(&Jid) -> String) -> Pushed {
        let mut inner = self.inner.lock();
        let Inner { phase, slots, .. } = &mut *inner;
        if phase.forwards(&work) && slots.get(jid.bare_str()).is_none_or(|slot| !slot.running) {
            return Pushed::Over(Box::new(work));
        }
        let slot = match slots.get_mut(jid.bare_str()) {
            Some(slot) => slot,
            None => slots.entry(jid.to_bare()).or_default(),
        };
        if !slot.running && !phase.is_in_doubt() {
            // The queue is empty: a runner drains it, and `set_phase` restarts suspended ones.
            return Pushed::Run(slot.start(jid), work);
        }
        if slot.waiting.len() >= WAITING_MAX && work.may_be_refused() && !slot.has_room_for(work.sender().map(party)) {
            return Pushed::Full(Box::new(work));
        }
        if work.goes_first() {
            slot.waiting.push_front(work)
        } else if work.goes_next() {
            let ahead = slot.waiting.iter().take_while(|it| it.goes_first() || it.goes_next()).count();
            slot.waiting.insert(ahead, work);
        } else {
            slot.waiting.push_back(work)
        }
        Pushed::Waits
    }

    /// The next event for the account's runner. With `None` the runner is done, and the caches stay if they are in use
    /// or `keep` says so.
    pub fn next(&self, jid: &BareJid, account: &mut Option<Box<Account>>, keep: impl FnOnce() -> bool) -> Option<Turn> {
        let mut inner = self.inner.lock();
        let phase = inner.phase;
        let slot = inner.slots.get_mut(jid)?;
        let next = match phase {
            Phase::Open => slot.waiting.pop_front().map(Turn::Process),
            Phase::Suspended | Phase::Stranded | Phase::Over => slot.take_forwarded(phase).map(Turn::Forward),
        };
        if next.is_some() {
            return next;
        }
        slot.running = false;
        slot.account = account.take();
        if slot.waiting.is_empty() {
            // Frees the deque, because most accounts never queue again.
            slot.waiting = VecDeque::new();
            if phase == Phase::Over {
                inner.slots.remove(jid);
            } else if !slot.is_in_use() {
                // An account that is in use is checked again after its last pending event.
                match keep() {
                    true => slot.lingers = false,
                    false => inner.let_linger(jid),
                }
            }
        }
        None
    }

    /// Changes the phase. Returns the accounts whose events the caller must run.
    #[expect(clippy::vec_box, reason = "the caches move between slots and runners in their boxes")]
    pub fn enter(&self, phase: Phase) -> Vec<Box<Account>> {
        let mut inner = self.inner.lock();
        if inner.phase == Phase::Over {
            return Vec::new();
        }
        // The quorum came back in time.
        if phase == Phase::Stranded && inner.phase != Phase::Suspended {
            return Vec::new();
        }
        inner.phase = phase;
        if phase == Phase::Suspended {
            return Vec::new();
        }
        let idle = inner.slots.iter_mut().filter(|(_, slot)| !slot.running && !slot.waiting.is_empty());
        idle.map(|(jid, slot)| slot.start(jid)).collect()
    }

    /// Whether a stanza may skip an account's queue: the account is idle, and `admits` agrees.
    pub fn may_bypass(&self, account: &str, admits: impl FnOnce(Option<&Account>) -> bool) -> bool {
        let inner = self.inner.lock();
        let slot = inner.slots.get(account);
        slot.is_none_or(Slot::is_idle) && admits(slot.and_then(|slot| slot.account.as_deref()))
    }

    pub fn level(&self) -> QueueLevel {
        self.inner.lock().slots.values().map(|slot| QueueLevel::of(slot.waiting.len(), WAITING_MAX)).collect()
    }

    pub fn phase(&self) -> Phase {
        self.inner.lock().phase
    }
}

impl Inner {
    /// Removes an idle account without sessions, or keeps its caches and evicts the oldest such account if there are too many.
    fn let_linger(&mut self, jid: &BareJid) {
        let Some(slot) = self.slots.get_mut(jid) else { return };
        if !slot.account.as_ref().is_some_and(|account| account.is_worth_keeping()) {
            self.slots.remove(jid);
            return;
        }
        if std::mem::replace(&mut slot.lingers, true) {
            return;
        }
        self.lingering.push_back(jid.clone());
        if self.lingering.len() > LINGERING_MAX
            && let Some(first) = self.lingering.pop_front()
            && let Some(slot) = self.slots.get_mut(&first)
            && std::mem::take(&mut slot.lingers)
            && slot.is_idle()
            && !slot.is_in_use()
        {
            self.slots.remove(&first);
        }
    }
}

impl Phase {
    /// Whether the leadership is uncertain, so that events wait.
    pub fn is_in_doubt(self) -> bool {
        matches!(self, Phase::Suspended | Phase::Stranded)
    }

    fn forwards(self, work: &Work) -> bool {
        match self {
            Phase::Open | Phase::Suspended => false,
            Phase::Stranded => matches!(work, Work::Inbound(_)),
            Phase::Over => true,
        }
    }
}

impl Slot {
    fn is_idle(&self) -> bool {
        !self.running && self.waiting.is_empty() && !self.account.as_ref().is_some_and(|it| it.has_pending_writes())
    }

    /// Whether a party may queue another event. It may use half of the capacity that other parties leave free. The account's own events
    /// count as one party.
    fn has_room_for(&self, party: Option<String>) -> bool {
        let is_own = |work: &&Work| match (work.sender(), &party) {
            (Some(sender), Some(party)) => is_of_party(sender, party),
            (sender, party) => sender.is_none() && party.is_none(),
        };
        self.waiting.iter().filter(is_own).count() + self.waiting.len() < 2 * WAITING_MAX
    }

    fn is_in_use(&self) -> bool {
        self.account.as_ref().is_some_and(|account| account.is_in_use())
    }

    fn take_forwarded(&mut self, phase: Phase) -> Option<Work> {
        let at = self.waiting.iter().position(|work| phase.forwards(work))?;
        self.waiting.remove(at)
    }

    fn start(&mut self, jid: &Jid) -> Box<Account> {
        self.running = true;
        self.account.take().unwrap_or_else(|| Box::new(Account::new(jid.to_bare())))
    }
}

/// Polls `future` once. If it is not finished, it is returned for the caller to spawn.
pub fn run_inline<F: Future<Output = ()> + Unpin>(mut future: F) -> Option<F> {
    let Some(_nested) = Nested::enter() else { return Some(future) };
    // No waker is needed, because the spawned task polls it again.
    let outcome = pin!(&mut future).poll(&mut Context::from_waker(Waker::noop()));
    match outcome {
        Poll::Ready(()) => None,
        Poll::Pending => Some(future),
    }
}

/// Counts one level of inline nesting, and restores the depth on drop, also after a panic.
struct Nested(u32);

impl Nested {
    fn enter() -> Option<Self> {
        let depth = NESTED.get();
        NESTED.set((depth + 1).min(NESTED_MAX));
        (depth < NESTED_MAX).then_some(Self(depth))
    }
}

impl Drop for Nested {
    fn drop(&mut self) {
        NESTED.set(self.0);
    }
}

/// Contains a panic within one event, so that it does not end a link's task. Not an `async fn`, which would hold the
/// future twice.
pub fn contain<T>(what: &'static str, event: impl Future<Output = T>) -> impl Future<Output = Option<T>> {
    AssertUnwindSafe(event).catch_unwind().map(move |outcome| match outcome {
        Ok(value) => Some(value),
        Err(panic) => {
            let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
            tracing::error!(
                what,
                panic = text.unwrap_or("no text"),
                "a handler panicked and its event was dropped; report this bug"
            );
            None
        }
    })
}

#[cfg(test)]
mod tests {
    use vesta_wire::Epoch;
    use vesta_wire::attach::EndReason;
    use vesta_xmpp::StreamError;
    use vesta_xmpp::stream_error::StreamCondition;

    use super::*;
    use crate::routing::{AckGuard, Arrived};
    use crate::shard::leader::writes::Durable;

    fn juliet() -> BareJid {
        BareJid::parse("juliet@example.com").expect("a JID")
    }

    fn ended(session: u64) -> Work {
        Work::StreamEnded { session, epoch: Epoch(1), reason: EndReason::Lost, said_by: None }
    }

    fn close(session: u64) -> Work {
        Work::Close { session, epoch: Epoch(1), error: StreamError::new(StreamCondition::Conflict) }
    }

    fn message() -> Work {
        let stanza = vesta_xmpp::Envelope::new(vesta_xmpp::StanzaType::Message(vesta_xmpp::MessageType::Chat));
        Work::Inbound(Arrived { stanza: std::sync::Arc::new(stanza), ingress: None, guard: AckGuard::none() })
    }

    fn durable(number: u64) -> Work {
        let session = vesta_wire::SessionId { shard: vesta_wire::ShardId(0), number };
        let ingress =
            vesta_wire::forward::IngressId { session, epoch: Epoch(1), sequence: vesta_wire::Sequence(1), part: 0 };
        Work::Logged(Box::new(Durable {
            logged: vesta_engine::WriteContinuation::noop(),
            outcome: Ok(()),
            ingress: Some(ingress),
            guard: AckGuard::none(),
        }))
    }

    fn number(work: &Work) -> u64 {
        match work {
            Work::Logged(durable) => durable.ingress.map_or(0, |ingress| ingress.session.number),
            Work::StreamEnded { session, .. } | Work::Close { session, .. } => *session,
            other => panic!("{other:?}"),
        }
    }

    /// Drains the account's queue. Returns each event's number and whether the event was forwarded.
    fn run(queues: &Queues, account: Box<Account>) -> Vec<(u64, bool)> {
        let mut account = Some(account);
        let mut all = Vec::new();
        while let Some(turn) = queues.next(&juliet(), &mut account, || false) {
            all.push(match turn {
                Turn::Process(work) => (number(&work), false),
                Turn::Forward(work) => (number(&work), true),
            });
        }
        all
    }

    /// Pushes an event to the idle account, which starts processing it.
    fn start(queues: &Queues, work: Work) -> Box<Account> {
        let Pushed::Run(account, _) = queues.push(&juliet(), work) else { panic!("the account is not idle") };
        account
    }

    #[test]
    fn account_events_run_in_order_with_follow_up_events_first() {
        let queues = Queues::default();
        let account = start(&queues, ended(1));
        assert!(matches!(queues.push(&juliet(), ended(2)), Pushed::Waits));
        assert!(matches!(queues.push(&juliet(), close(3)), Pushed::Waits));
        assert!(matches!(queues.push(&juliet(), ended(4)), Pushed::Waits));
        assert_eq!(run(&queues, account), [(3, false), (2, false), (4, false)]);
        assert!(queues.inner.lock().slots.is_empty(), "an account without sessions leaves nothing");
    }

    /// P3: completed writes are older than the queued events, and keep their order.
    #[test]
    fn completed_writes_run_in_order_before_queued_events() {
        let queues = Queues::default();
        let account = start(&queues, ended(1));
        queues.push(&juliet(), message());
        queues.push(&juliet(), durable(2));
        queues.push(&juliet(), durable(3));
        queues.push(&juliet(), close(4));
        queues.push(&juliet(), durable(5));
        let mut account = Some(account);
        let mut numbers = Vec::new();
        while let Some(Turn::Process(work)) = queues.next(&juliet(), &mut account, || false) {
            numbers.push(if matches!(work, Work::Inbound(_)) { 0 } else { number(&work) });
        }
        assert_eq!(numbers, [4, 2, 3, 5, 0]);
    }

    #[test]
    fn suspended_events_run_in_order_when_leadership_is_confirmed() {
        let queues = Queues::default();
        let account = start(&queues, ended(1));
        assert_eq!(queues.enter(Phase::Suspended).len(), 0);
        assert!(matches!(queues.push(&juliet(), ended(2)), Pushed::Waits));
        assert_eq!(run(&queues, account), []);
        assert!(matches!(queues.push(&juliet(), ended(3)), Pushed::Waits));
        let account = queues.enter(Phase::Open).pop().expect("an account has queued events");
        assert_eq!(run(&queues, account), [(2, false), (3, false)]);
    }

    #[test]
    fn queued_events_are_forwarded_before_later_ones_when_leadership_ends() {
        let queues = Queues::default();
        let account = start(&queues, ended(1));
        queues.push(&juliet(), ended(2));
        assert!(queues.enter(Phase::Over).is_empty(), "the account already has a runner");
        assert!(matches!(queues.push(&juliet(), ended(3)), Pushed::Waits), "queued behind earlier events");
        assert_eq!(run(&queues, account), [(2, true), (3, true)]);
        assert!(matches!(queues.push(&juliet(), ended(4)), Pushed::Over(_)));
        assert!(queues.enter(Phase::Open).is_empty());
        assert_eq!(queues.phase(), Phase::Over, "an ended leadership never restarts");
    }

    #[test]
    fn suspended_leader_holds_inbound_stanzas_only_briefly() {
        let queues = Queues::default();
        let account = start(&queues, ended(1));
        queues.push(&juliet(), ended(2));
        queues.push(&juliet(), message());
        queues.enter(Phase::Suspended);
        assert!(matches!(queues.push(&juliet(), message()), Pushed::Waits));
        assert_eq!(run(&queues, account), []);
        let account = queues.enter(Phase::Stranded).pop().expect("an account has queued events");
        let mut account = Some(account);
        for _ in 0..2 {
            let turn = queues.next(&juliet(), &mut account, || true);
            assert!(matches!(turn, Some(Turn::Forward(Work::Inbound(_)))), "{turn:?}");
        }
        assert!(queues.next(&juliet(), &mut account, || true).is_none());
        assert!(matches!(queues.push(&juliet(), message()), Pushed::Over(_)));
        assert_eq!(queues.enter(Phase::Open).len(), 1, "the rest was held");
        assert!(queues.enter(Phase::Stranded).is_empty());
        assert_eq!(queues.phase(), Phase::Open, "the quorum returned before the timeout");
    }

    #[test]
    fn suspended_events_are_forwarded_when_leadership_ends() {
        let queues = Queues::default();
        queues.enter(Phase::Suspended);
        queues.push(&juliet(), ended(1));
        let account = queues.enter(Phase::Over).pop().expect("an account has queued events");
        assert_eq!(run(&queues, account), [(1, true)]);
    }

    #[test]
    fn full_queue_refuses_only_refusable_events() {
        let queues = Queues::default();
        let _running = start(&queues, ended(1));
        for _ in 0..WAITING_MAX {
            assert!(matches!(queues.push(&juliet(), message()), Pushed::Waits));
        }
        assert!(matches!(queues.push(&juliet(), message()), Pushed::Full(_)));
        let Work::Inbound(mut other) = message() else { panic!("a message is inbound") };
        std::sync::Arc::make_mut(&mut other.stanza).from = Jid::parse("nurse@example.org/hall").ok();
        assert!(matches!(queues.push(&juliet(), Work::Inbound(other)), Pushed::Waits), "another sender has a share");
        assert!(matches!(queues.push(&juliet(), close(1)), Pushed::Waits));
    }

    #[tokio::test]
    async fn a_panic_stays_within_its_event() {
        assert_eq!(contain("a test", async { panic!("on purpose") }).await, None::<()>);
        assert_eq!(contain("a test", async { 7 }).await, Some(7));
    }

    #[test]
    fn inline_run_nesting_depth_is_limited() {
        fn nest(depth: u32) -> u32 {
            let mut deepest = depth;
            let inner = Box::pin(async { deepest = nest(depth + 1) });
            if run_inline(inner).is_some() { depth } else { deepest }
        }
        assert_eq!(nest(0), NESTED_MAX);
        assert_eq!(nest(0), NESTED_MAX, "the depth is reset afterwards");
    }
}
