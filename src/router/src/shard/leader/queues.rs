//! Per-account event queues. One account's events run in order, and accounts run concurrently.
//!
//! An event for an idle account runs inline on the submitter's thread, so a message between online users needs no task
//! or wake-up. The queue moves to a task only when a handler waits for the database or Raft.
//!
//! Without a quorum the queues are *suspended*, and their events wait. If that lasts too long, inbound stanzas go back
//! to the routers' forwarding queues. When the leadership has *ended*, all events are forwarded to the next leader. The
//! task that runs an account's events also forwards them, to keep the order (P3).

use std::collections::VecDeque;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use futures_util::FutureExt;
use parking_lot::Mutex;
use vesta_engine::Account;
use vesta_engine::host::matches_quota_key;
use vesta_telemetry::QueueLevel;
use vesta_xmpp::hash::HashMap;
use vesta_xmpp::{BareJid, Jid};

use super::AccountEvent;
use super::offline_cache::OfflineAccountCache;
use crate::metrics::cache::CACHE_METRICS;

/// The most events that [may be refused](AccountEvent::may_be_refused) which one sender can have in an account's queue
/// (P7). All senders together can have twice as many.
pub const QUEUED_EVENTS_PER_SENDER_MAX: usize = 4_096;

/// The maximum nesting depth when one account's event handler runs another account's directly, on the same stack.
const INLINE_RUN_DEPTH_MAX: u32 = 4;

thread_local! {
    static NESTING_DEPTH: std::cell::Cell<u32> = const { std::cell::Cell::new(0) };
}

#[derive(Debug, Default)]
pub struct AccountQueues {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    phase: LeadershipPhase,
    /// The queues of the accounts that have sessions or pending work.
    queues_by_account: HashMap<BareJid, AccountQueue>,
    offline_cache: OfflineAccountCache,
}

/// Whether queued events run, wait or are forwarded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LeadershipPhase {
    /// The leader has a quorum, and processes the accounts' queued events.
    #[default]
    Active,
    /// The leader cannot act at present, so the accounts' queued events wait.
    Suspended,
    /// The suspension has timed out. Inbound stanzas are forwarded, and other queued events still wait.
    SuspendedTooLong,
    /// The leadership is over, and all queued events are forwarded to the next leader.
    Ended,
}

#[derive(Debug, Default)]
struct AccountQueue {
    /// The account's caches. `None` while an event runs.
    account: Option<Box<Account>>,
    is_running: bool,
    queued_events: VecDeque<AccountEvent>,
    /// Whether the account began without caches, and has had no session since. Used only for the metric of cache
    /// misses.
    is_cache_miss: bool,
    /// Whether the caches may be out of date, so that they must not be kept while the account is offline.
    is_stale: bool,
}

/// The result of [`AccountQueues::push`].
pub enum PushOutcome {
    /// The account was idle. The caller runs the event, then those from [`AccountQueues::next_step`].
    Run(Box<Account>, AccountEvent),
    /// The event is queued.
    Queued,
    /// The queue is full.
    Full(Box<AccountEvent>),
    /// The event must be forwarded to the shard's next leader.
    Forward(Box<AccountEvent>),
}

/// The action to take on an account's next event.
#[derive(Debug)]
pub enum NextStep {
    Process(AccountEvent),
    Forward(AccountEvent),
}

impl AccountQueues {
    /// [`AccountQueues::push_from_sender`], with a separate queue quota for each sending account.
    #[cfg(test)]
    pub fn push(&self, jid: &Jid, work: AccountEvent) -> PushOutcome {
        self.push_from_sender(jid, work, |sender| sender.bare_str().to_owned())
    }

    /// Adds an event to an account's queue. `jid` may be a full JID. `party` maps a stanza's sender to the key of the
    /// queue quota that the stanza counts against.
    pub fn push_from_sender(&self, jid: &Jid, work: AccountEvent, party: impl FnOnce(&Jid) -> String) -> PushOutcome {
        let mut inner = self.inner.lock();
        let Inner { phase, queues_by_account, offline_cache } = &mut *inner;
        // If the account's task is running, the event is queued instead, and that task forwards it in order.
        if phase.should_forward(&work) && queues_by_account.get(jid.bare_str()).is_none_or(|slot| !slot.is_running) {
            return PushOutcome::Forward(Box::new(work));
        }
        let slot = match queues_by_account.get_mut(jid.bare_str()) {
            Some(slot) => slot,
            None => {
                let slot = AccountQueue::take_from_cache(offline_cache, jid);
                queues_by_account.entry(jid.to_bare()).or_insert(slot)
            }
        };
        if !slot.is_running && !phase.is_suspended() {
            // No earlier event is waiting here: the task that runs a queue drains it, and `set_phase` restarts
            // suspended queues.
            return PushOutcome::Run(slot.start_processing(jid), work);
        }
        if slot.queued_events.len() >= QUEUED_EVENTS_PER_SENDER_MAX
            && work.may_be_refused()
            && !slot.has_capacity_for(work.sender().map(party))
        {
            return PushOutcome::Full(Box::new(work));
        }
        slot.insert_by_priority(work);
        PushOutcome::Queued
    }

    /// The next event for the task that runs the account's events. `None` means that the task is done, and this call
    /// has taken the caches out of `account`. They move to the offline cache, unless they are in use or `keep` returns
    /// `true`.
    pub fn next_step(
        &self,
        jid: &BareJid,
        account: &mut Option<Box<Account>>,
        keep: impl FnOnce() -> bool,
    ) -> Option<NextStep> {
        let mut inner = self.inner.lock();
        let phase = inner.phase;
        let slot = inner.queues_by_account.get_mut(jid)?;
        let next = match phase {
            LeadershipPhase::Active => slot.queued_events.pop_front().map(NextStep::Process),
            LeadershipPhase::Suspended | LeadershipPhase::SuspendedTooLong | LeadershipPhase::Ended => {
                slot.take_event_to_forward(phase).map(NextStep::Forward)
            }
        };
        if next.is_some() {
            return next;
        }
        slot.is_running = false;
        slot.account = account.take();
        if slot.queued_events.is_empty() {
            // Frees the deque, because most accounts never queue again.
            slot.queued_events = VecDeque::new();
            if phase == LeadershipPhase::Ended {
                inner.queues_by_account.remove(jid);
            } else if !slot.is_in_use() {
                // An account that is in use is checked again after its last pending event.
                if keep() { slot.is_cache_miss = false } else { inner.move_to_offline_cache(jid) }
            }
        }
        None
    }

    /// Puts back the event from the last [`AccountQueues::next_step`], behind those with priority.
    pub fn put_back(&self, jid: &BareJid, work: AccountEvent) {
        self.inner.lock().queues_by_account.entry(jid.clone()).or_default().insert_behind_priority_events(work);
    }

    /// Changes the phase. Returns the accounts whose events the caller must run.
    #[expect(clippy::vec_box, reason = "the caches move between slots and runners in their boxes")]
    pub fn set_phase(&self, phase: LeadershipPhase) -> Vec<Box<Account>> {
        let mut inner = self.inner.lock();
        if inner.phase == LeadershipPhase::Ended {
            return Vec::new();
        }
        // The suspension's timer has fired, but the quorum came back in time.
        if phase == LeadershipPhase::SuspendedTooLong && inner.phase != LeadershipPhase::Suspended {
            return Vec::new();
        }
        inner.phase = phase;
        if phase == LeadershipPhase::Suspended {
            return Vec::new();
        }
        let idle =
            inner.queues_by_account.iter_mut().filter(|(_, slot)| !slot.is_running && !slot.queued_events.is_empty());
        idle.map(|(jid, slot)| slot.start_processing(jid)).collect()
    }

    /// Whether a stanza may skip an account's queue: the account is idle, and `admits` agrees.
    pub fn may_bypass_queue(&self, account: &str, admits: impl FnOnce(Option<&Account>) -> bool) -> bool {
        let inner = self.inner.lock();
        let slot = inner.queues_by_account.get(account);
        slot.is_none_or(AccountQueue::is_idle) && admits(slot.and_then(|slot| slot.account.as_deref()))
    }

    /// Selects accounts, online or not, by their caches. An account that is not cached or is running an event has none.
    pub fn select_by_cache<'a>(
        &self,
        accounts: &'a [Jid],
        is_selected: impl Fn(&Jid, Option<&Account>) -> bool,
    ) -> Vec<&'a Jid> {
        let inner = self.inner.lock();
        let cache_of =
            |jid: &str| inner.offline_cache.peek(jid).or_else(|| inner.queues_by_account.get(jid)?.account.as_deref());
        accounts.iter().filter(|jid| is_selected(jid, cache_of(jid.bare_str()))).collect()
    }

    /// Whether no account has an event or a write in progress.
    pub fn are_idle(&self) -> bool {
        self.inner.lock().queues_by_account.values().all(AccountQueue::is_idle)
    }

    /// Sets the limit of the offline cache, and returns the bytes in use.
    pub fn resize_cache(&self, bytes_max: usize) -> usize {
        self.inner.lock().offline_cache.resize(bytes_max)
    }

    /// Drops the caches of offline accounts now, and those of the other accounts when they go offline.
    pub fn clear_cache(&self) {
        let mut inner = self.inner.lock();
        for slot in inner.queues_by_account.values_mut() {
            slot.is_stale = true;
        }
        let cached = inner.offline_cache.take_all();
        // Freeing thousands of accounts must not block the shard's events.
        drop(inner);
        drop(cached);
    }

    /// Like [`AccountQueues::clear_cache`], for the selected accounts.
    pub fn clear_cache_where(&self, is_selected: impl Fn(&BareJid) -> bool) {
        let mut inner = self.inner.lock();
        for (account, queue) in &mut inner.queues_by_account {
            queue.is_stale |= is_selected(account);
        }
        let cached = inner.offline_cache.take_where(is_selected);
        drop(inner);
        drop(cached);
    }

    /// Like [`AccountQueues::clear_cache`], for one account.
    pub fn clear_cache_of(&self, account: &BareJid) {
        let mut inner = self.inner.lock();
        inner.offline_cache.take(account.as_str());
        if let Some(queue) = inner.queues_by_account.get_mut(account) {
            queue.is_stale = true;
        }
    }

    pub fn queue_level(&self) -> QueueLevel {
        self.inner
            .lock()
            .queues_by_account
            .values()
            .map(|slot| QueueLevel::new(slot.queued_events.len(), QUEUED_EVENTS_PER_SENDER_MAX))
            .collect()
    }

    pub fn phase(&self) -> LeadershipPhase {
        self.inner.lock().phase
    }
}

impl Inner {
    /// Removes the queue of an idle account without sessions, and moves its caches to the offline cache. Stale caches
    /// are dropped instead.
    fn move_to_offline_cache(&mut self, jid: &BareJid) {
        if let Some(AccountQueue { account: Some(account), is_stale: false, is_cache_miss, .. }) =
            self.queues_by_account.remove(jid)
        {
            CACHE_METRICS.misses.inc_by((is_cache_miss && account.has_loaded_from_store()).into());
            self.offline_cache.insert(account);
        }
    }
}

impl LeadershipPhase {
    /// Whether the leadership is uncertain, so that events wait.
    pub fn is_suspended(self) -> bool {
        matches!(self, LeadershipPhase::Suspended | LeadershipPhase::SuspendedTooLong)
    }

    fn should_forward(self, work: &AccountEvent) -> bool {
        match self {
            LeadershipPhase::Active | LeadershipPhase::Suspended => false,
            LeadershipPhase::SuspendedTooLong => matches!(work, AccountEvent::Inbound(_)),
            LeadershipPhase::Ended => true,
        }
    }
}

impl AccountQueue {
    /// An empty queue for an account. It takes the account's caches out of the offline cache, if they are there.
    fn take_from_cache(offline_cache: &mut OfflineAccountCache, jid: &Jid) -> Self {
        let account = offline_cache.take(jid.bare_str());
        CACHE_METRICS.hits.inc_by(account.is_some().into());
        Self { is_cache_miss: account.is_none(), account, ..Self::default() }
    }

    /// Queues an event: first if it has top priority, behind the other priority events if it has high priority, and
    /// otherwise last.
    fn insert_by_priority(&mut self, work: AccountEvent) {
        if work.has_top_priority() {
            self.queued_events.push_front(work);
        } else if work.has_high_priority() {
            self.insert_behind_priority_events(work);
        } else {
            self.queued_events.push_back(work);
        }
    }

    fn insert_behind_priority_events(&mut self, work: AccountEvent) {
        let ahead = self.queued_events.iter().take_while(|it| it.has_top_priority() || it.has_high_priority()).count();
        self.queued_events.insert(ahead, work);
    }

    fn is_idle(&self) -> bool {
        !self.is_running
            && self.queued_events.is_empty()
            && !self.account.as_ref().is_some_and(|it| it.has_pending_writes())
    }

    /// Whether the sender with the quota key `party` may queue another event. It may use half of the capacity that
    /// other senders leave free. The account's own events (`None`) count as one sender.
    fn has_capacity_for(&self, party: Option<String>) -> bool {
        let is_own = |work: &&AccountEvent| match (work.sender(), &party) {
            (Some(sender), Some(party)) => matches_quota_key(sender, party),
            (sender, party) => sender.is_none() && party.is_none(),
        };
        let own_count = self.queued_events.iter().filter(is_own).count();
        // The queue's length includes `own_count`, so this is `2 * own < capacity - others`.
        own_count + self.queued_events.len() < 2 * QUEUED_EVENTS_PER_SENDER_MAX
    }

    fn is_in_use(&self) -> bool {
        self.account.as_ref().is_some_and(|account| account.is_in_use())
    }

    fn take_event_to_forward(&mut self, phase: LeadershipPhase) -> Option<AccountEvent> {
        let at = self.queued_events.iter().position(|work| phase.should_forward(work))?;
        self.queued_events.remove(at)
    }

    /// Marks the queue as running, and lends its caches to the task that runs it.
    fn start_processing(&mut self, jid: &Jid) -> Box<Account> {
        self.is_running = true;
        self.account.take().unwrap_or_else(|| Box::new(Account::new(jid.to_bare())))
    }
}

/// Polls `future` once. If it is not finished, it is returned for the caller to spawn.
pub fn run_inline<F: Future<Output = ()> + Unpin>(mut future: F) -> Option<F> {
    let Some(_nested) = NestingGuard::enter() else { return Some(future) };
    // No waker is needed, because the spawned task polls it again.
    let outcome = pin!(&mut future).poll(&mut Context::from_waker(Waker::noop()));
    match outcome {
        Poll::Ready(()) => None,
        Poll::Pending => Some(future),
    }
}

/// Counts one level of nested `run_inline` calls, and restores the depth on drop, also after a panic.
struct NestingGuard {
    outer_depth: u32,
}

impl NestingGuard {
    /// Enters one more level. Returns `None` if the calls are already nested too deeply.
    fn enter() -> Option<Self> {
        let depth = NESTING_DEPTH.get();
        NESTING_DEPTH.set((depth + 1).min(INLINE_RUN_DEPTH_MAX));
        (depth < INLINE_RUN_DEPTH_MAX).then_some(Self { outer_depth: depth })
    }
}

impl Drop for NestingGuard {
    fn drop(&mut self) {
        NESTING_DEPTH.set(self.outer_depth);
    }
}

/// Catches a panic in one event's handler, so that it does not end a link's task. Not an `async fn`, which would hold
/// the future twice.
pub fn catch_panic<T>(what: &'static str, event: impl Future<Output = T>) -> impl Future<Output = Option<T>> {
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
    use crate::routing::{AckGuard, RoutedStanza};
    use crate::shard::leader::writes::CompletedWrite;

    fn juliet() -> BareJid {
        BareJid::parse("juliet@example.com").expect("a JID")
    }

    fn stream_ended_event(session_number: u64) -> AccountEvent {
        AccountEvent::StreamEnded { session_number, epoch: Epoch(1), reason: EndReason::Lost, reported_by: None }
    }

    fn close_event(session_number: u64) -> AccountEvent {
        AccountEvent::Close { session_number, epoch: Epoch(1), error: StreamError::new(StreamCondition::Conflict) }
    }

    fn message() -> AccountEvent {
        let stanza = vesta_xmpp::Envelope::new(vesta_xmpp::StanzaType::Message(vesta_xmpp::MessageType::Chat));
        AccountEvent::Inbound(RoutedStanza::untracked(std::sync::Arc::new(stanza)))
    }

    fn completed_write(number: u64) -> AccountEvent {
        let session = vesta_wire::SessionId { shard: vesta_wire::ShardId(0), number };
        let ingress = vesta_wire::forward::IngressId {
            session,
            epoch: Epoch(1),
            sequence: vesta_wire::Sequence(1),
            stanza_index: 0,
        };
        AccountEvent::WriteCompleted(Box::new(CompletedWrite {
            continuation: vesta_engine::WriteContinuation::noop(),
            outcome: Ok(()),
            ingress: Some(ingress),
            guard: AckGuard::none(),
        }))
    }

    fn session_number_of(work: &AccountEvent) -> u64 {
        match work {
            AccountEvent::WriteCompleted(write) => write.ingress.map_or(0, |ingress| ingress.session.number),
            AccountEvent::StreamEnded { session_number, .. } | AccountEvent::Close { session_number, .. } => {
                *session_number
            }
            other => panic!("{other:?}"),
        }
    }

    /// Drains the account's queue. Returns each event's number and whether the event was forwarded.
    fn drain_queue(queues: &AccountQueues, account: Box<Account>) -> Vec<(u64, bool)> {
        let mut account = Some(account);
        let mut all = Vec::new();
        while let Some(step) = queues.next_step(&juliet(), &mut account, || false) {
            all.push(match step {
                NextStep::Process(work) => (session_number_of(&work), false),
                NextStep::Forward(work) => (session_number_of(&work), true),
            });
        }
        all
    }

    /// Pushes an event to the idle account, which starts processing it.
    fn start_processing(queues: &AccountQueues, work: AccountEvent) -> Box<Account> {
        let PushOutcome::Run(account, _) = queues.push(&juliet(), work) else { panic!("the account is not idle") };
        account
    }

    #[test]
    fn account_events_run_in_order_with_follow_up_events_first() {
        let queues = AccountQueues::default();
        let account = start_processing(&queues, stream_ended_event(1));
        assert!(matches!(queues.push(&juliet(), stream_ended_event(2)), PushOutcome::Queued));
        assert!(matches!(queues.push(&juliet(), close_event(3)), PushOutcome::Queued));
        assert!(matches!(queues.push(&juliet(), stream_ended_event(4)), PushOutcome::Queued));
        assert_eq!(drain_queue(&queues, account), [(3, false), (2, false), (4, false)]);
        assert!(queues.inner.lock().queues_by_account.is_empty(), "an account without sessions leaves nothing");
    }

    #[test]
    fn clearing_the_cache_also_covers_an_account_whose_event_is_running() {
        let queues = AccountQueues::default();
        queues.resize_cache(usize::MAX);
        let mut account = start_processing(&queues, message());
        account.cache_sized(7_u8, 1);
        drain_queue(&queues, account);
        let account = start_processing(&queues, message());
        assert_eq!(account.cached(), Some(&7_u8));
        queues.clear_cache();
        drain_queue(&queues, account);
        assert_eq!(start_processing(&queues, message()).cached::<u8>(), None);
    }

    /// P3: completed writes are older than the queued events, and keep their order.
    #[test]
    fn completed_writes_run_in_order_before_queued_events() {
        let queues = AccountQueues::default();
        let account = start_processing(&queues, stream_ended_event(1));
        queues.push(&juliet(), message());
        queues.push(&juliet(), completed_write(2));
        queues.push(&juliet(), completed_write(3));
        queues.push(&juliet(), close_event(4));
        queues.push(&juliet(), completed_write(5));
        let mut account = Some(account);
        let mut numbers = Vec::new();
        while let Some(NextStep::Process(work)) = queues.next_step(&juliet(), &mut account, || false) {
            numbers.push(if matches!(work, AccountEvent::Inbound(_)) { 0 } else { session_number_of(&work) });
        }
        assert_eq!(numbers, [4, 2, 3, 5, 0]);
    }

    #[test]
    fn suspended_events_run_in_order_when_leadership_is_confirmed() {
        let queues = AccountQueues::default();
        let account = start_processing(&queues, stream_ended_event(1));
        assert_eq!(queues.set_phase(LeadershipPhase::Suspended).len(), 0);
        assert!(matches!(queues.push(&juliet(), stream_ended_event(2)), PushOutcome::Queued));
        assert_eq!(drain_queue(&queues, account), []);
        assert!(matches!(queues.push(&juliet(), stream_ended_event(3)), PushOutcome::Queued));
        let account = queues.set_phase(LeadershipPhase::Active).pop().expect("an account has queued events");
        assert_eq!(drain_queue(&queues, account), [(2, false), (3, false)]);
    }

    #[test]
    fn queued_events_are_forwarded_before_later_ones_when_leadership_ends() {
        let queues = AccountQueues::default();
        let account = start_processing(&queues, stream_ended_event(1));
        queues.push(&juliet(), stream_ended_event(2));
        assert!(queues.set_phase(LeadershipPhase::Ended).is_empty(), "the account already has a runner");
        assert!(
            matches!(queues.push(&juliet(), stream_ended_event(3)), PushOutcome::Queued),
            "queued behind earlier events"
        );
        assert_eq!(drain_queue(&queues, account), [(2, true), (3, true)]);
        assert!(matches!(queues.push(&juliet(), stream_ended_event(4)), PushOutcome::Forward(_)));
        assert!(queues.set_phase(LeadershipPhase::Active).is_empty());
        assert_eq!(queues.phase(), LeadershipPhase::Ended, "an ended leadership never restarts");
    }

    #[test]
    fn suspended_leader_holds_inbound_stanzas_only_briefly() {
        let queues = AccountQueues::default();
        let account = start_processing(&queues, stream_ended_event(1));
        queues.push(&juliet(), stream_ended_event(2));
        queues.push(&juliet(), message());
        queues.set_phase(LeadershipPhase::Suspended);
        assert!(matches!(queues.push(&juliet(), message()), PushOutcome::Queued));
        assert_eq!(drain_queue(&queues, account), []);
        let account = queues.set_phase(LeadershipPhase::SuspendedTooLong).pop().expect("an account has queued events");
        let mut account = Some(account);
        for _ in 0..2 {
            let step = queues.next_step(&juliet(), &mut account, || true);
            assert!(matches!(step, Some(NextStep::Forward(AccountEvent::Inbound(_)))), "{step:?}");
        }
        assert!(queues.next_step(&juliet(), &mut account, || true).is_none());
        assert!(matches!(queues.push(&juliet(), message()), PushOutcome::Forward(_)));
        assert_eq!(queues.set_phase(LeadershipPhase::Active).len(), 1, "the other events stayed queued");
        assert!(queues.set_phase(LeadershipPhase::SuspendedTooLong).is_empty());
        assert_eq!(queues.phase(), LeadershipPhase::Active, "the quorum returned before the timeout");
    }

    #[test]
    fn suspended_events_are_forwarded_when_leadership_ends() {
        let queues = AccountQueues::default();
        queues.set_phase(LeadershipPhase::Suspended);
        queues.push(&juliet(), stream_ended_event(1));
        let account = queues.set_phase(LeadershipPhase::Ended).pop().expect("an account has queued events");
        assert_eq!(drain_queue(&queues, account), [(1, true)]);
    }

    #[test]
    fn full_queue_refuses_only_refusable_events() {
        let queues = AccountQueues::default();
        let _running = start_processing(&queues, stream_ended_event(1));
        for _ in 0..QUEUED_EVENTS_PER_SENDER_MAX {
            assert!(matches!(queues.push(&juliet(), message()), PushOutcome::Queued));
        }
        assert!(matches!(queues.push(&juliet(), message()), PushOutcome::Full(_)));
        let AccountEvent::Inbound(mut other) = message() else { panic!("a message is inbound") };
        std::sync::Arc::make_mut(&mut other.stanza).from = Jid::parse("nurse@example.org/hall").ok();
        assert!(
            matches!(queues.push(&juliet(), AccountEvent::Inbound(other)), PushOutcome::Queued),
            "another sender has a share"
        );
        assert!(matches!(queues.push(&juliet(), close_event(1)), PushOutcome::Queued));
    }

    #[tokio::test]
    async fn panic_is_contained_to_its_event() {
        assert_eq!(catch_panic("a test", async { panic!("on purpose") }).await, None::<()>);
        assert_eq!(catch_panic("a test", async { 7 }).await, Some(7));
    }

    #[test]
    fn inline_run_nesting_depth_is_limited() {
        fn nest(depth: u32) -> u32 {
            let mut deepest = depth;
            let inner = Box::pin(async { deepest = nest(depth + 1) });
            if run_inline(inner).is_some() { depth } else { deepest }
        }
        assert_eq!(nest(0), INLINE_RUN_DEPTH_MAX);
        assert_eq!(nest(0), INLINE_RUN_DEPTH_MAX, "the depth is reset afterwards");
    }
}
