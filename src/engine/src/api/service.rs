//! The API for *services*, which serve addresses that are not accounts, such as rooms, under their own domain.
//!
//! Each address in a service's domain, such as a room, is an *entity*. Shards treat an entity like an account: its bare
//! JID determines its shard, its events are processed sequentially, the store keeps its data and messages under its
//! JID, and the leader caches it in an [`Account`](crate::Account). An entity has no password and no sessions. Instead
//! it has *records*: named values that the shard's replicas hold, so that they survive a leader change. A room's
//! occupants are records, for example.
//!
//! The stanzas of a service entity, such as a room, are sent in the order in which it produced them, even if some must
//! become durable first. All recipients therefore see the same order.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope};

use super::hooks::{AccountError, Context, IqAnswer};
pub use crate::data::entity::{Outgoing, RecordChange};
use crate::data::message_store::StoredId;
use crate::data::ports::OutcomeUnknown;
use crate::data::replay::Replay;
use crate::data::session::SessionKey;
use crate::data::store::{Change, Credentials, StoreError};

/// The database key that marks a service entity, such as a room, for removal once it has no replicated records, such as
/// occupants. If the records are lost with the whole cluster, the shard's leader finds the entity by this key and sends
/// it a presence probe, so that the entity checks whether it is empty.
pub const REMOVE_WHEN_EMPTY_KEY: &str = "until-empty";

/// Serves an additional domain of a virtual host.
#[async_trait]
pub trait Service: Send + Sync + 'static {
    /// Handles a stanza to a service entity, such as a room, or to the service itself if the context's account is the
    /// domain. The stanza's `from` identifies the sender.
    async fn inbound(&self, context: &mut Context<'_>, stanza: Arc<Envelope>);

    /// Handles an administrator's IQ to the service or to one of its entities, such as a room. The request is made in
    /// the service's name and has full privileges.
    async fn administer(&self, context: &mut Context<'_>, request: &Arc<Envelope>) -> IqAnswer;

    /// Handles a connection manager's own request to the service or to an address in its domain. No client can send
    /// such a request. It may be repeated when the shard's leader changes.
    async fn call(&self, _context: &mut Context<'_>, _request: &Element) -> IqAnswer {
        Err(Condition::ServiceUnavailable.into())
    }

    /// For a stanza to the service's domain, returns the localpart of the address that processes it, or `None` for the
    /// service itself. This distributes objects that have no JID of their own, such as pubsub nodes, across the shards.
    /// The result must depend only on the stanza.
    fn locate(&self, _stanza: &Envelope) -> Option<String> {
        None
    }

    /// Whether the service itself handles this IQ or presence without its caches, records, timers and writes. A local
    /// client's stanza then runs on its sender's shard, and does not queue behind those of other users.
    fn is_stateless(&self, _stanza: &Envelope) -> bool {
        false
    }

    /// Whether the service is meant for the users of all virtual hosts. It is then no
    /// [outsider](crate::hooks::AddressPolicy::admits_outsider) to any of them.
    fn is_shared(&self) -> bool {
        false
    }

    /// Lets a recipient that is behind read an entity's messages from the store, so that they need not be queued.
    ///
    /// The `Replay`'s filter must remove whatever the `stored_form` of [`Context::store_and_send`] has added. Return a
    /// `Replay` only if each stored message was meant for all recipients that the entity had when it stored it.
    fn replay(&self) -> Option<Replay> {
        None
    }

    /// Delivers the stored messages that a session lacks between its newest one, `after`, and the entity's `groupchat`
    /// message `next`. Runs in the context of the session's account. It is not called for a service with a
    /// [`Service::replay`].
    ///
    /// # Errors
    /// The store failed. `next` is held back and tried again.
    async fn fill_gap(
        &self,
        _context: &Context<'_>,
        _session: SessionKey,
        _after: StoredId,
        _next: &Envelope,
    ) -> Result<(), StoreError> {
        Ok(())
    }

    /// Revokes the rights that a removed account has in the rooms or other service entities under `domain`. Runs in the
    /// account's context, and is retried until it succeeds. Until then, the account's name cannot be registered again.
    ///
    /// # Errors
    /// The revocation failed, so the account may still have some rights.
    async fn account_removed(&self, context: &Context<'_>, domain: &str) -> Result<(), AccountError>;

    /// The ways in which this service's entities can refer to an account of another virtual host. If none of them does,
    /// [`Service::account_removed`] is not called for that account, so that a removal's cost does not follow the number
    /// of hosts. With `None`, it is always called.
    fn references_to(&self, _account: &BareJid) -> Option<Vec<AccountReference>> {
        None
    }
}

/// A way in which a service entity's stored values refer to an account.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum AccountReference {
    /// A value has this key.
    Key(String),
    /// A value whose key has this prefix contains the account's address.
    InValue(&'static str),
}

/// Operations on the entity, such as a room, whose event is being handled.
impl Context<'_> {
    /// The Raft-replicated records of this service entity, such as a room's occupants, sorted by name.
    pub fn records(&self) -> Vec<(String, Bytes)> {
        self.ports.records(&self.account.jid)
    }

    /// Changes the Raft-replicated records of this service entity, such as a room's occupants, and returns once the
    /// changes are applied. A small batch is atomic; a very large one is split.
    ///
    /// # Errors
    /// The shard has a new leader, which will handle the event. All cached state is invalid.
    pub async fn change_records(&self, changes: Vec<RecordChange>) -> Result<(), OutcomeUnknown> {
        self.ports.change_records(&self.account.jid, changes).await
    }

    /// Creates this service entity, such as a room, in the store, so that it can have data and stored messages. Returns
    /// `false` if it already existed.
    ///
    /// # Errors
    /// The store failed.
    pub async fn create_entity(&mut self) -> Result<bool, StoreError> {
        let no_credentials = Credentials { verifiers: std::collections::BTreeMap::new() };
        let ports = self.ports;
        let entity = self.account.jid.clone();
        let result = ports.store().create_account(ports.fence(), &entity, &no_credentials, ports.now()).await;
        let created = ports.yield_if_fenced(result);
        // A failed write may still have been applied, so it is then unknown whether the entity exists.
        let exists = if created.is_ok() { Some(true) } else { None };
        self.account.reset(exists);
        created
    }

    /// Removes the data and stored messages of this service entity, such as a room.
    ///
    /// # Errors
    /// The store failed.
    pub async fn remove_entity(&mut self) -> Result<(), StoreError> {
        let result = self.ports.store().remove_account(self.ports.fence(), &self.account.jid).await;
        let removed = self.ports.yield_if_fenced(result);
        // A failed write may still have been applied, so it is then unknown whether the entity exists.
        let exists = if removed.is_ok() { Some(false) } else { None };
        self.account.reset(exists);
        removed?;
        Ok(())
    }

    /// Moves this entity's messages to a new one. See [`Store::move_messages`](crate::Store::move_messages).
    ///
    /// # Errors
    /// The store failed.
    pub async fn move_messages(&mut self, new: &BareJid, changes: Vec<Change>) -> Result<bool, StoreError> {
        let moved = self.store().move_messages(self.ports.fence(), &self.account.jid, new, changes).await;
        let existence_unknown = None;
        self.account.reset(existence_unknown);
        self.ports.yield_if_fenced(moved)
    }

    /// Like [`Context::remove_entity`], but leaves the entity with the values and items that `changes` add.
    ///
    /// # Errors
    /// The store failed.
    pub async fn replace_entity(&mut self, changes: Vec<Change>) -> Result<(), StoreError> {
        let replaced = self.store().replace_entity(self.ports.fence(), &self.account.jid, changes, self.now()).await;
        let existence_unknown = None;
        self.account.reset(existence_unknown);
        self.ports.yield_if_fenced(replaced)
    }
}

/// A service and the virtual host that it belongs to.
pub(crate) struct HostedService {
    pub(crate) host: String,
    pub(crate) service: Arc<dyn Service>,
}

/// Whether a bare JID is a service's own address.
pub fn is_service_itself(address: &BareJid) -> bool {
    address.local().is_none()
}

/// The former name of [`REMOVE_WHEN_EMPTY_KEY`].
#[deprecated(note = "renamed to `REMOVE_WHEN_EMPTY_KEY`")]
pub const UNTIL_EMPTY: &str = REMOVE_WHEN_EMPTY_KEY;
