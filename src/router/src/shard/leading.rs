//! One leadership of one shard: from the moment when this node has applied everything of its own term until another term begins.
//!
//! Between the two it may be *held*: no majority has answered for a while. Nobody else can have led in this term, so that all
//! that is in memory still holds when a majority answers again; until then events wait.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use vesta_engine::ports::Undecided;
use vesta_engine::recent::Recent;
use vesta_engine::store::Fence;
use vesta_engine::{Account, Session, SessionKey};
use vesta_wire::attach::ToManager;
use vesta_wire::{Epoch, SessionId, ShardId, Term};
use vesta_xmpp::hash::HashMap;
use vesta_xmpp::management::Counters;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{BareJid, Envelope, Jid, StreamError};

use super::delivery::{Delivery, Remains};
use super::logging::Logs;
use super::overtaken;
use super::process::process;
use super::queue::{Phase, Pushed, Queues, Turn, contain, run_inline};
use super::resuming::LastCounts;
use super::state::{Command, Departed, Outcome, Resumption, ShardState};
use super::turns::Timekeeper;
use super::waiting;
use super::work::{Token, Work};
use crate::clock;
use crate::links::managers::ManagerHandle;
use crate::meta::shards::term_of;
use crate::raft::{Group, Machine, RestoreError};
use crate::router::Router;

/// The shard's state as a Raft group applies it.
#[derive(Debug, Default)]
pub struct ShardMachine(pub ShardState);

impl Machine for ShardMachine {
    fn apply(&mut self, _index: u64, command: &[u8]) -> Bytes {
        match Command::decode(command) {
            Ok(command) => self.0.apply(command).encode(),
            Err(error) => crate::unreadable(&error),
        }
    }

    fn snapshot(&self) -> Bytes {
        self.0.encode()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), RestoreError> {
        self.0 = ShardState::decode(snapshot).map_err(|error| RestoreError(error.to_string()))?;
        Ok(())
    }
}

/// Why an event came back.
pub enum Refused {
    /// The leadership is over.
    Over(Box<Work>),
    /// The account's queue is full.
    Full(Box<Work>),
}

/// How long to wait before something that the shard could not agree on is tried again.
pub(super) const RETRY_AFTER: Duration = Duration::from_secs(1);
/// How long a leadership that is in doubt keeps stanzas that another router may be able to take.
const HELD_AT_MOST: Duration = Duration::from_secs(2);
/// Far more than a shard binds in its time.
const SESSIONS_PER_GENERATION: u64 = 1 << 32;
/// How long the end of a leadership waits for what is under way.
const END_PATIENCE: Duration = Duration::from_secs(5);

/// See the module's documentation.
pub struct Leading {
    /// The node.
    pub router: Arc<Router>,
    /// The shard.
    pub shard: ShardId,
    /// What this leadership writes with.
    pub fence: Fence,
    /// Whether the store is known to take no writes of earlier ones any more.
    pub(super) has_fenced: AtomicBool,
    /// What tells the lives of the cluster apart: no session of one has the number of another one in the same shard.
    pub life: u64,
    /// Since when it acts without a break.
    since: Mutex<Instant>,
    /// Whether it is held because another router is to lead.
    hands_over: AtomicBool,
    /// The replicated state.
    pub group: Group<ShardMachine>,
    /// Inboxes and outboxes.
    pub delivery: Delivery,
    /// What has come lately.
    pub recent: Arc<Recent>,
    /// What time it is.
    pub time: Timekeeper,
    pub(super) queues: Queues,
    /// What clients that come too late to resume are told.
    pub last_counts: Mutex<LastCounts>,
    /// How many have wished to resume a session.
    pub wishes: AtomicU64,
    /// When detached sessions will have waited for long enough, by number. Bounded by the replicated state.
    detached: Mutex<HashMap<u64, Instant>>,
    /// Departed sessions that are seen to, and whether their contacts have been told. Bounded by the replicated state.
    departing: Mutex<HashMap<SessionKey, bool>>,
    /// Accounts whose waiting messages are handed on when the store answers. Bounded by the replicated state.
    pub(super) put_off: Mutex<BTreeSet<BareJid>>,
    /// Accounts whose waiting messages are handed on when one of their clients is there. Bounded likewise.
    pub away: Mutex<BTreeSet<BareJid>>,
    /// Detached sessions that no manager spoke for when that was last looked at, or when they were detached. Bounded likewise.
    pub abandoned: Mutex<BTreeSet<SessionKey>>,
    /// The numbers of sessions for which something may be deposited. Bounded likewise.
    pub(super) depositors: Mutex<BTreeSet<u64>>,
    /// What has become durable, on its way back from the store.
    pub(super) logs: Logs,
    /// What could not be finished at once.
    tasks: TaskTracker,
    /// The router's: ends the tasks with the process.
    cancel: CancellationToken,
    /// Nothing is worked at any more.
    pub(super) over: CancellationToken,
    /// And what waited is handed on.
    handed_on: CancellationToken,
}

/// A leadership's life.
impl Leading {
    /// Begins to lead.
    pub fn new(router: Arc<Router>, fence: Fence, group: Group<ShardMachine>) -> Self {
        let shard = ShardId(fence.shard);
        let recent = Arc::<Recent>::default();
        let time = Timekeeper::new(group.read(|machine| machine.0.turns()));
        Self {
            shard,
            fence,
            has_fenced: AtomicBool::new(router.config.is_alone()),
            life: router.meta().map_or(fence.generation, |meta| meta.read(|machine| machine.0.founded_in())),
            since: Mutex::new(clock::instant()),
            hands_over: AtomicBool::new(false),
            group,
            delivery: Delivery::new(shard, term_of(fence.generation, fence.term), recent.clone()),
            recent,
            time,
            queues: Queues::default(),
            last_counts: Mutex::default(),
            wishes: AtomicU64::new(0),
            detached: Mutex::default(),
            departing: Mutex::default(),
            put_off: Mutex::default(),
            away: Mutex::default(),
            abandoned: Mutex::default(),
            depositors: Mutex::default(),
            logs: Logs::default(),
            tasks: TaskTracker::new(),
            cancel: router.cancel.child_token(),
            over: CancellationToken::new(),
            handed_on: CancellationToken::new(),
            router,
        }
    }

    /// No majority answers: from now on events wait. If that lasts, stanzas to accounts wait elsewhere.
    pub fn hold(self: &Arc<Self>) {
        self.queues.enter(Phase::Held);
        let leading = self.clone();
        self.spawn(async move {
            if leading.over.run_until_cancelled(tokio::time::sleep(HELD_AT_MOST)).await.is_some() {
                leading.enter(Phase::Stranded);
            }
        });
    }

    /// It is about to end of its own accord.
    pub fn set_hands_over(&self) {
        self.hands_over.store(true, Ordering::Relaxed);
    }

    /// Whether another router may have led for some time, unknown to this one.
    pub fn is_in_doubt(&self) -> bool {
        self.queues.phase().is_in_doubt() && !self.hands_over.load(Ordering::Relaxed)
    }

    /// A majority answers again: events are worked at, those that waited first. Managers that were away meanwhile get their time
    /// to come back.
    pub fn resume(self: &Arc<Self>) {
        *self.since.lock() = clock::instant();
        self.enter(Phase::Open);
    }

    /// Its number among all leaderships of the shard.
    pub fn term(&self) -> Term {
        term_of(self.fence.generation, self.fence.term)
    }

    /// The version of all that every router can read (`vesta_wire::attach::VERSION`).
    pub fn level(&self) -> u32 {
        self.router.meta().map_or(0, |meta| meta.read(|machine| machine.0.level()))
    }

    /// The last number that a session of an earlier generation of the shard may have. Of those nothing is known but what came from them.
    pub fn sessions_before(&self) -> u64 {
        self.fence.generation.saturating_sub(1) * SESSIONS_PER_GENERATION
    }

    /// Whether it has acted for so long without a break, or is over.
    pub fn acts_for(&self, time: Duration, now: Instant) -> bool {
        match self.queues.phase() {
            Phase::Open => now.saturating_duration_since(self.since()) >= time,
            Phase::Held | Phase::Stranded => false,
            Phase::Over => true,
        }
    }

    /// Since when it acts without a break.
    pub fn since(&self) -> Instant {
        *self.since.lock()
    }

    /// Ends. What waits goes where it can go: stanzas for accounts to the next leader, clients' frames back to their managers. What
    /// is under way is waited for, but not for ever: it can do no harm, since it proposes nothing any more and its writes are
    /// fenced.
    pub async fn end(self: &Arc<Self>) {
        let was_in_doubt = self.is_in_doubt();
        self.over.cancel();
        for mut left in self.delivery.close() {
            if was_in_doubt {
                overtaken::put_aside(self, &mut left);
            }
            self.send_after(left.key, left.stanzas);
        }
        self.enter(Phase::Over);
        if was_in_doubt {
            self.take_back_presence();
        }
        self.tasks.close();
        let _ = tokio::time::timeout(END_PATIENCE, self.tasks.wait()).await;
        self.handed_on.cancel();
    }

    /// Waits until the leadership has ended and what waited is handed on.
    pub async fn handed_on(&self) {
        let _ = tokio::time::timeout(END_PATIENCE, self.handed_on.cancelled()).await;
    }

    fn enter(self: &Arc<Self>, phase: Phase) {
        for caches in self.queues.enter(phase) {
            self.start(caches, None);
        }
    }
}

/// Events.
impl Leading {
    /// Adds an event to an account's queue, and runs it here and now if nobody is at it. `account`: its JID, or one of its full JIDs.
    ///
    /// # Errors
    /// The event comes back: the leadership is over, or the account's queue is full.
    pub fn submit(self: &Arc<Self>, account: &Jid, work: Work) -> Result<(), Refused> {
        match self.queues.push(account, work) {
            Pushed::Waits => {}
            Pushed::Full(work) => return Err(Refused::Full(work)),
            Pushed::Over(work) => return Err(Refused::Over(work)),
            Pushed::Run(caches, work) => self.start(caches, Some(Turn::Process(work))),
        }
        Ok(())
    }

    /// As [`Leading::submit`]; what comes back is handed on, or its sender is told.
    pub fn submit_or_refuse(self: &Arc<Self>, account: &Jid, work: Work) {
        match self.submit(account, work) {
            Ok(()) => {}
            Err(Refused::Over(work)) => self.hand_on(*work),
            Err(Refused::Full(work)) => self.refuse(*work),
        }
    }

    /// The events that wait in the accounts' queues.
    pub fn queue_level(&self) -> vesta_telemetry::Level {
        self.queues.level()
    }

    fn start(self: &Arc<Self>, caches: Box<Account>, first: Option<Turn>) {
        if let Some(rest) = run_inline(Box::pin(run(self.clone(), caches, first))) {
            self.spawn(rest);
        }
    }

    /// Spawns a task that ends with the process at the latest.
    pub fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        let cancel = self.cancel.clone();
        self.tasks.spawn(async move {
            let _ = cancel.run_until_cancelled_owned(future).await;
        });
    }

    /// Has an event processed again after a while: the shard could not agree. The account's other events go on meanwhile.
    pub fn retry(self: &Arc<Self>, account: &BareJid, work: Work) {
        let (leading, account) = (self.clone(), account.clone());
        self.spawn(async move {
            // Over or not: then it is handed on.
            let _ = leading.over.run_until_cancelled(tokio::time::sleep(RETRY_AFTER)).await;
            leading.submit_or_refuse(&account, work);
        });
    }

    /// Proposes a command to the shard and waits until it is applied.
    ///
    /// # Errors
    /// [`Undecided`]: it may still be applied.
    pub async fn propose(&self, command: Command) -> Result<Outcome, Undecided> {
        // This node may lead again, in a newer term: then its newer leadership proposes.
        if self.over.is_cancelled() {
            return Err(Undecided);
        }
        let reply = self.group.propose(command.encode()).await.map_err(|error| {
            tracing::warn!(shard = %self.shard, %error, "cannot commit a shard command; if this persists, check `vesta ctl cluster status`");
            Undecided
        })?;
        Outcome::decode(&reply).map_err(|error| {
            tracing::error!(shard = %self.shard, %error, "cannot decode the shard's reply; report this bug");
            Undecided
        })
    }
}

/// Sessions.
impl Leading {
    /// A session has departed: closes its stream with `error`, or with `conflict` where another has taken its resource, and has its
    /// contacts told. Does nothing where that is under way.
    pub fn depart(self: &Arc<Self>, key: SessionKey, error: Option<StreamError>) {
        let departed = self.group.read(|machine| machine.0.departed(key).cloned());
        let Some(Departed { record, replaced }) = departed else { return };
        if self.departing.lock().insert(key, false).is_some() {
            return;
        }
        let account = record.session.jid.to_bare();
        let Remains { link, undelivered, accepted } = self.remains(&account, key);
        if let (Some(resumption), Some(accepted)) = (&record.resumption, accepted) {
            let counters = Counters::new(resumption.received_before, resumption.sent_before);
            self.last_counts.lock().insert(resumption.digest, counters.handled(accepted.0));
        }
        self.attached_again(&account, key);
        let link = link.filter(|link| !link.is_gone()).or_else(|| self.router.managers.link(&record.manager));
        let conflict =
            || StreamError::new(StreamCondition::Conflict).with_text("Another stream has bound this resource.");
        let error = if replaced { Some(conflict()) } else { error };
        if let (Some(link), Some(error)) = (link, error) {
            self.send_close(&link, key, error);
        }
        self.submit_or_refuse(&account, Work::Ended { session: record.session, undelivered });
    }

    /// What is left of a session of `account` that has departed, since this was last asked for.
    pub fn remains(&self, account: &BareJid, key: SessionKey) -> Remains {
        let others: Vec<_> = self.group.read(|machine| {
            // What others that have ended hold still is theirs to leave, also where nobody has noticed their end yet.
            let departed = machine.0.departed_from(account).map(|departed| &departed.record);
            machine.0.records(account).chain(departed).map(|other| other.session.key).collect()
        });
        self.delivery.ended(key, &others)
    }

    /// Ends a session's stream at its manager.
    pub fn send_close(&self, link: &ManagerHandle, key: SessionKey, error: StreamError) {
        let session = SessionId { shard: self.shard, number: key.number };
        link.send(ToManager::Close { session, epoch: Epoch(key.epoch), error });
    }

    /// The contacts of a departed session have been told.
    pub fn told(&self, key: SessionKey) {
        self.departing.lock().insert(key, true);
    }

    /// Sees to departed sessions that nobody sees to: an earlier leader's, or those whose end was applied late. Has those
    /// forgotten whose contacts have been told.
    pub fn settle_departed(self: &Arc<Self>) {
        let departed: Vec<_> =
            self.group.read(|machine| machine.0.all_departed().map(|departed| departed.record.session.key).collect());
        let mut told = Vec::new();
        for key in departed {
            let is_told = self.departing.lock().get(&key).copied();
            match is_told {
                Some(true) => told.push(key),
                Some(false) => {}
                None => self.depart(key, None),
            }
        }
        if told.is_empty() {
            return;
        }
        let leading = self.clone();
        self.spawn(async move {
            if leading.propose(Command::Forget { keys: told.clone() }).await.is_ok() {
                for key in told {
                    leading.delivery.forget(key);
                    leading.departing.lock().remove(&key);
                }
            }
        });
    }

    /// Hands a stanza to sessions; a session whose client is too far behind ends. `false`: the leadership is over, nobody got it.
    /// `token`: of what brought the stanza forth.
    pub fn deliver(self: &Arc<Self>, targets: &[SessionKey], stanza: &Arc<Envelope>, token: &Token) -> bool {
        let Some(overflowing) = self.delivery.deliver(targets, stanza, token) else { return false };
        for key in overflowing {
            let error = StreamError::new(StreamCondition::ResourceConstraint).with_text("The client reads too slowly.");
            self.router.metrics.overflowed();
            // One that has ended meanwhile has none.
            if let Some(account) = self.account_of(key) {
                self.submit_or_refuse(&account, Work::Close { session: key.number, epoch: Epoch(key.epoch), error });
            }
        }
        true
    }

    /// Until when a detached session waits for its client. Its time begins anew with each leadership, when that first hears of it.
    pub fn waits_until(&self, key: SessionKey, resumption: &Resumption, now: Instant) -> Instant {
        let time = Duration::from_secs(resumption.seconds.into());
        *self.detached.lock().entry(key.number).or_insert(now + time)
    }

    /// The numbers of the detached sessions that have waited for long enough.
    pub fn overdue(&self, now: Instant) -> Vec<u64> {
        let detached = self.detached.lock();
        detached.iter().filter(|(_, until)| **until <= now).map(|(number, _)| *number).collect()
    }

    /// Whether a session waits for its client.
    pub fn is_detached(&self, key: SessionKey) -> bool {
        self.group.read(|machine| machine.0.record(key).is_some_and(|record| record.detached().is_some()))
    }

    /// The same, or it is one of a manager that is taken for lost.
    pub fn is_taken_for_lost(&self, key: SessionKey) -> bool {
        self.group.read(|machine| machine.0.record(key).is_some_and(|record| record.lost().is_some()))
    }

    /// A session of an account is not detached any more: its client is back, or it has ended.
    pub fn attached_again(self: &Arc<Self>, account: &BareJid, key: SessionKey) {
        self.detached.lock().remove(&key.number);
        waiting::somebody_came(self, account);
    }

    /// The account of a session.
    pub fn account_of(&self, key: SessionKey) -> Option<BareJid> {
        self.group.read(|machine| machine.0.record(key).map(|record| record.session.jid.to_bare()))
    }

    /// The session with this key.
    pub fn session(&self, key: SessionKey) -> Option<Arc<Session>> {
        self.group.read(|machine| machine.0.record(key).map(|record| record.session.clone()))
    }
}

/// Runs the events of one account until none waits, beginning with `first`.
async fn run(leading: Arc<Leading>, account: Box<Account>, mut first: Option<Turn>) {
    let jid = account.jid.clone();
    let mut account = Some(account);
    let keeps_caches =
        || leading.group.read(|machine| machine.0.is_connected(&jid) || machine.0.entities().contains(&jid));
    while let Some(turn) = first.take().or_else(|| leading.queues.next(&jid, &mut account, keeps_caches)) {
        match turn {
            Turn::HandOn(work) => leading.hand_on(work),
            Turn::Process(work) => {
                let caches = account.get_or_insert_with(|| Box::new(Account::new(jid.clone())));
                let stanza = work.stanza();
                match contain("an account's event", process(&leading, caches, work)).await {
                    Some(()) => {
                        if let Some((_, token)) = stanza {
                            token.done();
                        }
                    }
                    None => {
                        // What a panic has left of the caches is not to be relied on.
                        account = account.take().map(|caches| Box::new(caches.after_panic()));
                        if let Some((stanza, token)) = stanza {
                            leading.router.bounce(&stanza, &Condition::InternalServerError.into());
                            token.give_up();
                        }
                    }
                }
            }
        }
    }
}
