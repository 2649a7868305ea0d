//! Lets a service, such as a room, ask about the accounts that it acts for: a sender's permanent id, and whether a
//! recipient's filters would accept a stanza.

use vesta_xmpp::{BareJid, Envelope, StanzaType};

use super::account::Account;
use super::context::Context;
use super::filter::{Direction, FilterDecision, FilterScope, RuleSet};
use super::groups;
use super::hooks::Hooks;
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
        let mut account = Account::new(recipient.clone());
        let mut rules = self.load_rules_of(&mut account, hooks).await?;
        let mut roster = None;
        if rules.uses_roster() {
            roster = Some(self.store().roster(recipient).await?.into());
            rules.groups = groups::load_for_account(self, recipient).await?;
        }
        let unknown_resource = None;
        let scope = FilterScope { roster: roster.as_ref(), ..rules.scope(&account, unknown_resource) };
        let decision = rules.evaluate_in(scope, Direction::Inbound, stanza);
        Ok(matches!(decision, FilterDecision::Pass))
    }

    /// Loads the filter rules of `account`, a temporary `Account` of the host with these `hooks`. The result is empty
    /// while the database is known to be unavailable.
    async fn load_rules_of(&self, account: &mut Account, hooks: &Hooks) -> Result<RuleSet, StoreError> {
        if hooks.filters.is_empty() || self.store().is_away() {
            return Ok(RuleSet::default());
        }
        // A filter loads its rules through the context of the account that they belong to. `self` belongs to the
        // service, so the account gets a context of its own.
        let no_session = None;
        let Some(mut account_context) = self.deployment.context(account, no_session, self.ports) else {
            return Ok(RuleSet::default());
        };
        // The temporary account is not cached, so its reads need not wait for an earlier leader's writes to end.
        account_context.account.load_keys(self.ports).await?;
        let mut rules = Vec::new();
        for filter in &hooks.filters {
            if let Some(loaded) = filter.load(&mut account_context).await? {
                rules.push(loaded);
            }
        }
        Ok(RuleSet::new(rules))
    }
}
