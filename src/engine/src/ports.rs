//! What the engine asks of the world while it handles one event. The router implements it on the cluster, tests on maps.

use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use bytes::Bytes;
use smallvec::SmallVec;
use vesta_xmpp::{BareJid, Element, Envelope, Jid, Postmark, StreamError};

use crate::archive_ids::ArchiveIds;
use crate::log::{LogId, Mark};
use crate::recent::{Recent, before_a_turn};
use crate::service::RecordChange;
use crate::store::{Change, Fence, Store};
use crate::{DeliveryClass, DomainKind, Logged, Session, SessionChange, SessionKey, StoreError, Timestamp};

/// Sessions of an account: one or two, mostly.
pub type Sessions = SmallVec<[Arc<Session>; 2]>;

/// The world of one event. Made anew for each, so that an implementation can tell what an event brought forth and when all of
/// that is done.
#[async_trait]
pub trait Ports: Send + Sync {
    /// The time now.
    fn now(&self) -> Timestamp;

    /// A new random identifier of 128 bit, as text that may stand in an attribute.
    fn random_id(&self) -> String;

    /// The account's bound sessions as of now, in the order of binding. The account must be the event's own.
    fn sessions(&self, account: &BareJid) -> Sessions;

    /// How many [`Ports::sessions`] there are, for who need not know them.
    fn session_count(&self, account: &BareJid) -> usize {
        self.sessions(account).len()
    }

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

    /// Messages to the account's bare JID that were handed to nobody but sessions whose clients have lost their connections and may resume
    /// them, in order, each once. From now on they count as handed to another one too. Here nobody is ever away.
    fn share(&self, _account: &BareJid) -> Vec<Arc<Envelope>> {
        Vec::new()
    }

    /// Whether there is room for more of what has waited for clients of these sessions: one is there and keeps up. Here they always do.
    fn has_capacity(&self, _takers: &[SessionKey]) -> bool {
        true
    }

    /// Whether each of some messages would come to one at least of those sessions that were `handed` it, should this process be lost. Where
    /// these may be away for long, it is enough that one of all `takers` is there. Here everything has come.
    async fn have_taken(&self, _takers: &[SessionKey], _handed: &[Vec<SessionKey>]) -> bool {
        true
    }

    /// Has [`Engine::flush_offline`](crate::Engine::hand_on) called when the event's own account [has taken](Ports::have_taken) what it was `handed`
    /// and has room for more, or when others take its messages by then, or nobody.
    fn flush_offline_later(&self, _account: &BareJid, _handed: Vec<Vec<SessionKey>>) {}

    /// Hands the event's own session the answer to what it asked for, when all that the event brought forth is done: whoever is
    /// told of the change knows of it by then. Here that is at once.
    fn answer(&self, account: &BareJid, session: SessionKey, answer: Arc<Envelope>) {
        self.deliver(account, &[session], answer);
    }

    /// The domain's owner in the route table. Without one, a stanza's sender gets `remote-server-not-found`.
    fn domain_kind(&self, domain: &str) -> Option<DomainKind>;

    /// Routes a stanza to its `to`. Stanzas to one address arrive in the order of the calls. One that cannot be routed is bounced.
    fn route(&self, class: DeliveryClass, stanza: Arc<Envelope>);

    /// Routes a stanza without `to` to each of these addresses.
    fn send(&self, class: DeliveryClass, stanza: &Arc<Envelope>, to: &[Jid]);

    /// The records of the event's own entity ([`crate::service`]), in the order of their names.
    fn records(&self, entity: &BareJid) -> Vec<(String, Bytes)>;

    /// Changes records of the event's own entity, a few all at once and very many piece by piece, and returns when the shard has agreed.
    ///
    /// # Errors
    /// The shard has another leader by now, to whom the event goes: nothing more is to be done about it here.
    async fn change_records(&self, entity: &BareJid, changes: Vec<RecordChange>) -> Result<(), Undecided>;

    /// What the event's stanza is recognised by when it comes again, because nobody knows whether it was done: where it came into the
    /// cluster. `None` for what a server made.
    fn ingress(&self) -> Option<Mark> {
        None
    }

    /// The event's stanza has come before, and was dealt with: whoever waits for the event also waits until sessions of its account have got
    /// that entry of the log. Here they get everything at once.
    fn await_entry(&self, _account: &BareJid, _entry: LogId) {}

    /// The same of a message that is in no log.
    fn await_unlogged(&self, _account: &BareJid, _postmark: Postmark) {}

    /// What was stored within the window ([`crate::recent`]) has no id from before this moment.
    fn remembers_since(&self) -> Timestamp {
        before_a_turn(self.now())
    }

    /// What has come lately to the accounts of the event's shard.
    fn recent(&self) -> &Recent;

    /// Hands changes of the event's own account to the store and returns at once. When they are durable, or can't be, `logged` comes
    /// back as an event of the account ([`Engine::logged`](crate::Engine::logged)): in the order of these calls, before events that
    /// came later, and what waits for this event waits for that one too. No changes: when those before them are.
    fn log(&self, account: &BareJid, changes: Vec<Change>, logged: Logged);

    /// Has an entity process an administrator's IQ set with this payload, on whichever router leads its shard, and waits for it. An
    /// entity that does not exist is no error. Only accounts' events may call this, so that no two events wait for each other.
    ///
    /// # Errors
    /// The entity refused or could not be reached. It may have processed the request.
    async fn administer(&self, entity: &BareJid, payload: Element) -> Result<(), Undecided>;

    /// The process's cache of the deployment's archive id codec.
    fn archive_ids_cache(&self) -> &OnceLock<ArchiveIds>;

    /// Whether new entries get opaque archive ids: every router of the cluster can read them.
    fn issues_opaque_ids(&self) -> bool;

    /// Ends a session of the event's own account with a stream error. Its end comes back as an event.
    async fn close(&self, account: &BareJid, key: SessionKey, error: StreamError);

    /// Runs work that computes for milliseconds (a key's derivation) away from the threads that serve events, and returns when
    /// it is done. Here it runs in place.
    async fn run_blocking(&self, work: Box<dyn FnOnce() + Send>) {
        work();
    }

    /// Durable data.
    fn store(&self) -> &dyn Store;

    /// What proves to the store that no newer leader owns the account.
    fn fence(&self) -> Fence;

    /// Waits until no write of an earlier leader can come any more: what is read from then on may be cached.
    ///
    /// # Errors
    /// The store's.
    async fn fence_off(&self, _account: &BareJid) -> Result<(), StoreError> {
        Ok(())
    }

    /// The store knows of a newer leader: the event is that one's, and nothing that follows from it here is said to anybody.
    fn yield_to_next(&self) {}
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
