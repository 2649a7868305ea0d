//! What the engine asks of the world while it handles one event. The router implements it on the cluster, tests on maps.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use smallvec::SmallVec;
use vesta_xmpp::{BareJid, Element, Envelope, Jid, Postmark, StreamError};

use crate::archive_ids::ArchiveIds;
use crate::log::{LogId, Mark};
use crate::recent::Recent;
use crate::service::RecordChange;
use crate::store::{Change, Fence, Store};
use crate::{DeliveryClass, DomainKind, Logged, Session, SessionChange, SessionKey, StoreError, Timestamp};

/// Sessions of an account: one or two, mostly.
pub type Sessions = SmallVec<[Arc<Session>; 2]>;

/// Everything that the engine can do during one event. Each event gets its own, so that the router can tell when the work that it
/// caused is done. Modules use [`Context`](crate::hooks::Context) instead.
pub trait Ports: ClockPorts + SessionPorts + RoutingPorts + OfflinePorts + StorePorts + Send + Sync {}

impl<T: ClockPorts + SessionPorts + RoutingPorts + OfflinePorts + StorePorts + Send + Sync> Ports for T {}

/// Time, randomness and blocking work.
#[async_trait]
pub trait ClockPorts {
    /// The time now.
    fn now(&self) -> Timestamp;

    /// A new random identifier of 128 bit, as text that may stand in an attribute.
    fn random_id(&self) -> String;

    /// Calls [`Engine::timer`](crate::Engine::timer) with `id` after `delay`, unless the leadership ends first.
    fn set_timer(&self, account: &BareJid, delay: Duration, id: u64);

    /// Runs work that computes for milliseconds (a key's derivation) away from the threads that serve events, and returns when
    /// it is done.
    async fn run_blocking(&self, work: Box<dyn FnOnce() + Send>);
}

/// The sessions and replicated records of the event's own account.
#[async_trait]
pub trait SessionPorts {
    /// The account's bound sessions as of now, in the order of binding. The account must be the event's own.
    fn sessions(&self, account: &BareJid) -> Sessions;

    /// How many [`Ports::sessions`] there are, for who need not know them.
    fn session_count(&self, account: &BareJid) -> usize;

    /// Changes a session's replicated record and returns it as it is then; `None` when it has ended meanwhile.
    ///
    /// # Errors
    /// The shard's leadership has ended before it agreed. It may still happen; the event is the next leader's.
    async fn change(
        &self,
        account: &BareJid,
        key: SessionKey,
        change: SessionChange,
    ) -> Result<Option<Arc<Session>>, Undecided>;

    /// Hands a stanza to sessions of the event's own account: once each, in order. A stanza without `to` is written with each
    /// session's full JID.
    fn deliver(&self, account: &BareJid, targets: &[SessionKey], stanza: Arc<Envelope>);

    /// Hands the event's own session the answer to what it asked for, when all that the event brought forth is done: whoever is
    /// told of the change knows of it by then.
    fn answer(&self, account: &BareJid, session: SessionKey, answer: Arc<Envelope>);

    /// Ends a session of the event's own account with a stream error. Its end comes back as an event.
    async fn close(&self, account: &BareJid, key: SessionKey, error: StreamError);

    /// The records of the event's own entity ([`crate::service`]), in the order of their names.
    fn records(&self, entity: &BareJid) -> Vec<(String, Bytes)>;

    /// Changes records of the event's own entity, a few all at once and very many piece by piece, and returns when the shard has agreed.
    ///
    /// # Errors
    /// The shard has another leader by now, to whom the event goes: nothing more is to be done about it here.
    async fn change_records(&self, entity: &BareJid, changes: Vec<RecordChange>) -> Result<(), Undecided>;
}

/// The way to other accounts, and the deduplication of what comes from them.
#[async_trait]
pub trait RoutingPorts {
    /// The domain's owner in the route table. Without one, a stanza's sender gets `remote-server-not-found`.
    fn domain_kind(&self, domain: &str) -> Option<DomainKind>;

    /// Routes a stanza to its `to`. Stanzas to one address arrive in the order of the calls. One that cannot be routed is bounced.
    fn route(&self, class: DeliveryClass, stanza: Arc<Envelope>);

    /// Routes a stanza without `to` to each of these addresses.
    fn send(&self, class: DeliveryClass, stanza: &Arc<Envelope>, to: &[Jid]);

    /// Has an entity process an administrator's IQ set with this payload, on whichever router leads its shard, and waits for it. An
    /// entity that does not exist is no error. Only accounts' events may call this, so that no two events wait for each other.
    ///
    /// # Errors
    /// The entity refused or could not be reached. It may have processed the request.
    async fn administer(&self, entity: &BareJid, payload: Element) -> Result<(), Undecided>;

    /// What the event's stanza is recognised by when it comes again, because nobody knows whether it was done: where it came into the
    /// cluster. `None` for what a server made.
    fn ingress(&self) -> Option<Mark>;

    /// The event's stanza has come before, and was dealt with: whoever waits for the event also waits until sessions of its account have got
    /// that entry of the log.
    fn await_entry(&self, account: &BareJid, entry: LogId);

    /// The same of a message that is in no log.
    fn await_unlogged(&self, account: &BareJid, postmark: Postmark);

    /// What was stored within the window ([`crate::recent`]) has no id from before this moment.
    fn remembers_since(&self) -> Timestamp;

    /// What has come lately to the accounts of the event's shard.
    fn recent(&self) -> &Recent;
}

/// Flow control for offline messages.
#[async_trait]
pub trait OfflinePorts {
    /// Messages to the account's bare JID that were handed to nobody but sessions whose clients have lost their connections and may resume
    /// them, in order, each once. From now on they count as handed to another one too.
    fn share(&self, account: &BareJid) -> Vec<Arc<Envelope>>;

    /// Whether there is room for more of what has waited for clients of these sessions: one is there and keeps up.
    fn has_capacity(&self, takers: &[SessionKey]) -> bool;

    /// Whether each of some messages would come to one at least of those sessions that were `handed` it, should this process be lost. Where
    /// these may be away for long, it is enough that one of all `takers` is there.
    async fn have_taken(&self, takers: &[SessionKey], handed: &[Vec<SessionKey>]) -> bool;

    /// Has [`Engine::flush_offline`](crate::Engine::hand_on) called when the event's own account [has taken](Ports::have_taken) what it was `handed`
    /// and has room for more, or when others take its messages by then, or nobody.
    fn flush_offline_later(&self, account: &BareJid, handed: Vec<Vec<SessionKey>>);
}

/// Durable data.
#[async_trait]
pub trait StorePorts {
    /// Durable data.
    fn store(&self) -> &dyn Store;

    /// Hands changes of the event's own account to the store and returns at once. When they are durable, or can't be, `logged` comes
    /// back as an event of the account ([`Engine::logged`](crate::Engine::logged)): in the order of these calls, before events that
    /// came later, and what waits for this event waits for that one too. No changes: when those before them are.
    fn log(&self, account: &BareJid, changes: Vec<Change>, logged: Logged);

    /// What proves to the store that no newer leader owns the account.
    fn fence(&self) -> Fence;

    /// Waits until no write of an earlier leader can come any more: what is read from then on may be cached.
    ///
    /// # Errors
    /// The store's.
    async fn fence_off(&self, account: &BareJid) -> Result<(), StoreError>;

    /// The store knows of a newer leader: the event is that one's, and nothing that follows from it here is said to anybody.
    fn yield_to_next(&self);

    /// The process's cache of the deployment's archive id codec.
    fn archive_ids_cache(&self) -> &OnceLock<ArchiveIds>;

    /// Whether new entries get opaque archive ids: every router of the cluster can read them.
    fn issues_opaque_ids(&self) -> bool;
}

impl dyn Ports + '_ {
    /// Routes a client's stanza, or the answer to one, in the class that its kind implies.
    pub(crate) fn relay(&self, stanza: Arc<Envelope>) {
        self.route(DeliveryClass::of(&stanza), stanza);
    }

    /// Heeds what the store says to an operation that carries [`Ports::fence`].
    pub(crate) fn heed<T>(&self, outcome: Result<T, StoreError>) -> Result<T, StoreError> {
        if matches!(outcome, Err(StoreError::Fenced)) {
            self.yield_to_next();
        }
        outcome
    }
}

/// The cluster could not agree in time. The change may still happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the shard has no leader or can't reach its majority just now")]
pub struct Undecided;
