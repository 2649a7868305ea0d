//! Lets a service, such as a room, ask about the accounts that it acts for.

use vesta_xmpp::{BareJid, Envelope, StanzaType};

use super::context::Context;
use crate::api::features::ClusterFeature;
use crate::data::account_id::{AccountId, SenderStamp};
use crate::data::store::StoreError;
use crate::data::tenure::Tenure;

impl Context<'_> {
    /// The permanent id of a local or remote account.
    pub async fn account_id(&self, account: &BareJid) -> Result<AccountId, StoreError> {
        let is_local = self.routes.is_host(account.domain());
        if is_local && let Some(owner) = self.store().name_owner(account).await? {
            return Ok(owner.id);
        }
        Ok(AccountId::from_name(account))
    }

    /// The tenure of the local account that has this name. It is unlimited for any other address.
    pub async fn tenure_of(&self, name: &BareJid) -> Result<Tenure, StoreError> {
        let is_local = self.routes.is_host(name.domain());
        if is_local && let Some(owner) = self.store().name_owner(name).await? {
            return Ok(owner.tenure());
        }
        Ok(Tenure::UNLIMITED)
    }

    /// The permanent id of a stanza's sender. A client's presence to a service usually needs no query.
    pub async fn sender_id(&self, sender: &BareJid, stanza: &Envelope) -> Result<AccountId, StoreError> {
        // The sender's router attaches the id to a presence for a service, as a `SenderStamp`. No other stanza has one.
        let stamped_id = SenderStamp::read(stanza, sender);
        let is_presence = matches!(stanza.kind, StanzaType::Presence(_));
        if is_presence && let Some(id) = stamped_id {
            return Ok(id);
        }
        // Until all routers know permanent ids, every account has the id that is derived from its name.
        if !self.all_routers_support(ClusterFeature::AccountIds) {
            return Ok(AccountId::from_name(sender));
        }
        self.account_id(sender).await
    }

    /// Whether a module is enabled at the virtual host that a host's or a service's domain belongs to.
    pub fn has_module_at(&self, domain: &str, module: &str) -> bool {
        self.deployment.hooks_for(domain).is_some_and(|hooks| hooks.has_module(module))
    }

    /// The domains that a module serves at the virtual host that a host's or a service's domain belongs to.
    pub fn module_domains_at(&self, domain: &str, module: &str) -> Vec<String> {
        let Some(hooks) = self.deployment.hooks_for(domain) else { return Vec::new() };
        hooks.claimed_domains(module).filter(|it| self.routes.is_local(it)).map(str::to_owned).collect()
    }
}
