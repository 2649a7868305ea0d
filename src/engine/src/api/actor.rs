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
            // The presence carries the id in its sender stamp. The stamp is used for no other kind of stanza.
            Some(id) if matches!(stanza.kind, StanzaType::Presence(_)) => Ok(id),
            // Until all routers know permanent ids, every account has the id that is derived from its name.
            _ if !self.all_routers_support(ClusterFeature::AccountIds) => Ok(AccountId::from_name(sender)),
            _ => self.account_id(sender).await,
        }
    }

    /// Whether a module is enabled at the virtual host that a host's or a service's domain belongs to.
    pub fn has_module_at(&self, domain: &str, module: &str) -> bool {
        self.deployment.hooks_for(domain).is_some_and(|hooks| hooks.has_module(module))
    }

    /// Whether the recipient's filters would let a stanza pass if it came directly. A service asks before it relays the
    /// stanza from an address of its own, because that address hides the sender from the filters.
    ///
    /// While the database is known to be unavailable, the recipient's rules are not loaded and so stop no stanza, as
    /// with direct stanzas.
    ///
    /// # Errors
    /// A query fails although the database was not known to be unavailable.
    pub async fn would_receive(&self, recipient: &BareJid, stanza: &Envelope) -> Result<bool, StoreError> {
        // Only the accounts of a virtual host have filters here.
        let Some(hooks) = self.deployment.hooks_by_host.get(recipient.domain()) else { return Ok(true) };
        let is_sender_admitted = stanza.from.as_ref().is_none_or(|from| hooks.admits(from));
        if !is_sender_admitted {
            return Ok(false);
        }
        // A filter loads its rules through the context of the account that they belong to. This context belongs to the
        // service, so the recipient gets a temporary `Account` and a context of its own.
        let mut account = Account::new(recipient.clone());
        let mut rules = Vec::new();
        let can_load_rules = !hooks.filters.is_empty() && !self.store().is_away();
        if can_load_rules && let Some(mut recipient_context) = self.deployment.context(&mut account, None, self.ports) {
            // The temporary account is not cached, so its reads need not wait for the fence.
            recipient_context.account.load_keys(self.ports).await?;
            for filter in &hooks.filters {
                if let Some(loaded) = filter.load(&mut recipient_context).await? {
                    rules.push(loaded);
                }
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
