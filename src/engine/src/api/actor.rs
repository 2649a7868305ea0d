//! The account behind a stanza, for a service that acts on its behalf.

use vesta_xmpp::{BareJid, Envelope, StanzaType};

use super::account::Account;
use super::context::Context;
use super::filter::{Direction, FilterDecision, FilterScope, RuleSet};
use super::groups;
use crate::api::features::ClusterFeature;
use crate::data::account_id::{AccountId, SenderStamp};
use crate::data::store::StoreError;

impl Context<'_> {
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
            _ if !self.all_routers_support(ClusterFeature::AccountIds) => Ok(AccountId::from_name(sender)),
            _ => self.account_id(sender).await,
        }
    }

    /// Whether a module is enabled at the virtual host that a host's or a service's domain belongs to.
    pub fn has_module_at(&self, domain: &str, module: &str) -> bool {
        self.deployment.hooks_for(domain).is_some_and(|hooks| hooks.has_module(module))
    }

    /// Whether the recipient's filters would let a stanza pass if it came directly. A service asks before it relays the
    /// stanza from an address of its own, which hides the sender from them. As with direct stanzas, an outage of the
    /// database stops nothing.
    pub async fn would_receive(&self, recipient: &BareJid, stanza: &Envelope) -> Result<bool, StoreError> {
        let Some(hooks) = self.deployment.hooks_by_host.get(recipient.domain()) else { return Ok(true) };
        if !stanza.from.iter().all(|from| hooks.admits(from)) {
            return Ok(false);
        }
        let mut account = Account::new(recipient.clone());
        let mut rules = Vec::new();
        if let Some(mut context) = self.deployment.context(&mut account, None, self.ports)
            && !hooks.filters.is_empty()
            && !self.store().is_away()
        {
            // This copy is not cached, so it needs no fence.
            context.account.load_keys(self.ports).await?;
            for filter in &hooks.filters {
                rules.extend(filter.load(&mut context).await?);
            }
        }
        let mut rules = RuleSet::new(rules);
        let mut roster = None;
        if rules.uses_roster() {
            roster = Some(self.store().roster(recipient).await?.into());
            rules.groups = groups::load_for_account(self, recipient).await?;
        }
        let scope = FilterScope { roster: roster.as_ref(), ..rules.scope(&account, None) };
        Ok(matches!(rules.evaluate_in(scope, Direction::Inbound, stanza), FilterDecision::Pass))
    }
}
