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

/// Looks up each id once.
#[derive(Default)]
pub struct Senders(BTreeMap<AccountId, Sender>);

impl Senders {
    /// The account with this id.
    pub async fn name(&mut self, store: &dyn Store, id: Option<AccountId>) -> Result<Sender, StoreError> {
        let Some(id) = id else { return Ok(Sender::default()) };
        if let Some(known) = self.0.get(&id) {
            return Ok(known.clone());
        }
        // An id may be the sender's address itself.
        let address = if id.as_str().contains(['@', '.']) { BareJid::parse(id.as_str()).ok() } else { None };
        let found = match (store.id_owner(&id).await?, address) {
            (Some(owner), _) => Sender { sender: Some(owner.name.to_string()), sender_removed: owner.is_removed },
            (None, Some(name)) => Sender {
                sender: Some(name.to_string()),
                sender_removed: store.name_owner(&name).await?.is_some_and(|it| it.id != id),
            },
            (None, None) => Sender { sender: None, sender_removed: true },
        };
        Ok(self.0.entry(id).or_insert(found).clone())
    }
}

/// Whether a message from this address has its author from a local room. Any other sender may have forged it.
pub fn is_local_occupant(routes: &RouteTable, from: &str) -> bool {
    Jid::parse(from).is_ok_and(|it| it.is_full() && routes.kind(it.domain()) == Some(DomainKind::Service))
}
