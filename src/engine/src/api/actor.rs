//! The account behind a stanza, for a service that acts on its behalf.

use vesta_xmpp::{BareJid, Envelope, StanzaType};

use super::context::Context;
use crate::data::account_id::{AccountId, SenderStamp};
use crate::data::store::StoreError;

impl Context<'_> {
    /// Whether all routers know [account ids](crate::account_id). Until then, services know accounts by their names.
    pub fn supports_account_ids(&self) -> bool {
        self.ports.supports_account_ids()
    }

    /// The permanent id of a local or remote account.
    pub async fn account_id(&self, account: &BareJid) -> Result<AccountId, StoreError> {
        let is_local = self.routes.is_host(account.domain());
        let owner = if is_local { self.store().name_owner(account).await? } else { None };
        Ok(owner.map_or_else(|| AccountId::from_name(account), |it| it.id))
    }

    /// The permanent id of a stanza's sender. A client's presence to a service usually needs no query.
    pub async fn sender_id(&self, sender: &BareJid, stanza: &Envelope) -> Result<AccountId, StoreError> {
        match SenderStamp::read(stanza, sender) {
            Some(id) if matches!(stanza.kind, StanzaType::Presence(_)) => Ok(id),
            _ if !self.supports_account_ids() => Ok(AccountId::from_name(sender)),
            _ => self.account_id(sender).await,
        }
    }
}
