//! Names the accounts that wrote a room's messages, for administrators.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;
use vesta_engine::account_id::AccountId;
use vesta_engine::host::{DomainKind, RouteTable};
use vesta_engine::{Store, StoreError};
use vesta_xmpp::{BareJid, Jid};

/// The author of a message.
#[derive(Clone, Debug, Default, Serialize, JsonSchema)]
pub struct Sender {
    /// The account that wrote the message, under its current or last name. Missing if that is not known.
    #[schemars(extend("x-column" = false))]
    pub sender: Option<String>,
    /// Whether that account has been removed. Its name may have a new owner.
    #[schemars(extend("x-column" = false))]
    pub sender_removed: bool,
}

/// Resolves account ids to senders, and caches the results so that each id is looked up once.
#[derive(Default)]
pub struct Senders(BTreeMap<AccountId, Sender>);

impl Senders {
    /// The account with this id. Without an id, the sender is unknown.
    pub async fn name(&mut self, store: &dyn Store, id: Option<AccountId>) -> Result<Sender, StoreError> {
        let Some(id) = id else { return Ok(Sender::default()) };
        if let Some(known) = self.0.get(&id) {
            return Ok(known.clone());
        }
        let found = look_up(store, &id).await?;
        Ok(self.0.entry(id).or_insert(found).clone())
    }
}

/// Reads from the store which account has or had this id.
async fn look_up(store: &dyn Store, id: &AccountId) -> Result<Sender, StoreError> {
    if let Some(owner) = store.id_owner(id).await? {
        return Ok(Sender { sender: Some(owner.name.to_string()), sender_removed: owner.is_removed });
    }
    // The store does not know the id, but an id may be the sender's address itself.
    let looks_like_address = id.as_str().contains(['@', '.']);
    let address = if looks_like_address { BareJid::parse(id.as_str()).ok() } else { None };
    let Some(address) = address else { return Ok(Sender { sender: None, sender_removed: true }) };
    let has_new_owner = store.name_owner(&address).await?.is_some_and(|owner| owner.id != *id);
    Ok(Sender { sender: Some(address.to_string()), sender_removed: has_new_owner })
}

/// Whether `from` is an occupant of a local room. Only then can the author that a message names be trusted, because any
/// other sender may have forged it.
pub fn is_local_occupant(routes: &RouteTable, from: &str) -> bool {
    Jid::parse(from).is_ok_and(|it| it.is_full() && routes.kind(it.domain()) == Some(DomainKind::Service))
}
