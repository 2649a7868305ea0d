//! Addresses that belong to no account: rooms, and whatever else a *service* keeps under a domain of its own.
//!
//! What lives there is an *entity*. To the shards it is what an account is: its bare JID says where it lives, its events come one after the
//! other, the store keeps its data and its log under its name, and the leader caches it in an [`Account`](crate::Account). It has no
//! password and no sessions. In their place it has *records*: values by name that the shard's replicas hold, so that they outlive the
//! leader. The occupants of a room are such.
//!
//! What an entity says goes out in the order in which it was decided, whatever of it has to become durable first: everybody hears the same
//! in the same order.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope};

use super::hooks::{AccountError, Context, IqAnswer};
pub use crate::data::entity::{Outgoing, RecordChange};
use crate::data::ports::Undecided;
use crate::data::store::{Credentials, StoreError};

/// The name of the value by which an entity says that it is to end when it has no records left. Where these are lost with the whole
/// cluster, the shard's leader finds the entity by it and asks for its presence, so that it looks at itself.
pub const UNTIL_EMPTY: &str = "until-empty";

/// What serves a domain beside that of its virtual host.
#[async_trait]
pub trait Service: Send + Sync + 'static {
    /// A stanza for an entity, or for the service where the context's account is the domain itself. Whoever sent it is in `from`.
    async fn inbound(&self, context: &mut Context<'_>, stanza: Arc<Envelope>);

    /// An IQ to an entity or to the service, in the service's own name: an administrator asks, who may do everything.
    async fn administer(&self, context: &mut Context<'_>, request: &Arc<Envelope>) -> IqAnswer;

    /// A connection manager's own request to an entity or to the service. No client can send one. It may be repeated when the
    /// shard's leader changes.
    async fn call(&self, _context: &mut Context<'_>, _request: &Element) -> IqAnswer {
        Err(Condition::ServiceUnavailable.into())
    }

    /// The localpart of the entity that processes a stanza to the service's domain, if it is not the service itself. This spreads
    /// things without an address of their own over the shards. The result must depend on nothing but the stanza.
    fn locate(&self, _stanza: &Envelope) -> Option<String> {
        None
    }

    /// Revokes the rights that a removed account has in the entities under `domain`. Runs in the account's event, and is repeated
    /// until it succeeds; the name can't be registered again before.
    ///
    /// # Errors
    /// Some rights may remain.
    async fn account_removed(&self, context: &Context<'_>, domain: &str) -> Result<(), AccountError>;
}

/// Entities.
impl Context<'_> {
    /// The entity's records, in the order of their names.
    pub fn records(&self) -> Vec<(String, Bytes)> {
        self.ports.records(&self.account.jid)
    }

    /// Changes records of the entity: a few all at once, very many piece by piece. Done when it returns.
    ///
    /// # Errors
    /// The shard has another leader by now: the event is for that one, and nothing that was cached holds any more.
    pub async fn change_records(&self, changes: Vec<RecordChange>) -> Result<(), Undecided> {
        self.ports.change_records(&self.account.jid, changes).await
    }

    /// Makes the entity durable: from now on it can have data and a log. `false`: it was already.
    ///
    /// # Errors
    /// The store's.
    pub async fn create_entity(&mut self) -> Result<bool, StoreError> {
        let nobody = Credentials { verifiers: std::collections::BTreeMap::new() };
        let (ports, entity) = (self.ports, self.account.jid.clone());
        let made = ports.heed(ports.store().create_account(ports.fence(), &entity, &nobody, ports.now()).await);
        self.account.reset(made.is_ok().then_some(true));
        made
    }

    /// Removes the entity's data and its log.
    ///
    /// # Errors
    /// The store's.
    pub async fn remove_entity(&mut self) -> Result<(), StoreError> {
        let removed = self.ports.heed(self.ports.store().remove_account(self.ports.fence(), &self.account.jid).await);
        self.account.reset(removed.is_ok().then_some(false));
        removed.map(drop)
    }
}

/// A domain that a service owns, and the virtual host that it belongs to.
pub(crate) struct Served {
    pub(crate) host: String,
    pub(crate) service: Arc<dyn Service>,
}

/// Whether a bare JID is a service's own address.
pub fn is_service_itself(address: &BareJid) -> bool {
    address.local().is_none()
}
