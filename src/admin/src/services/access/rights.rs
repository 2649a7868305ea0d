//! An account's rights, from all their sources: the role table, the configuration and identity providers' groups
//! (threat T49).

use std::collections::BTreeSet;
use std::sync::Arc;

use vesta_engine::hooks::{Hooks, Privilege};
use vesta_engine::login::RevocationCause;
use vesta_engine::module::{Module, Spec};
use vesta_identity::oidc;
use vesta_xmpp::BareJid;

use crate::command_registry::{Caller, Grant, Role};
use crate::error::Result;
use crate::state::Admin;

/// Registers `administration.admins` with the engine, so that nobody can register those names or take them over through
/// a login.
pub struct ConfiguredAdministrators(pub Vec<BareJid>);

impl Module for ConfiguredAdministrators {
    fn name(&self) -> &'static str {
        "administrators"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        let host = hooks.host().domain.clone();
        for account in self.0.iter().filter(|account| account.domain() == host) {
            hooks.grant_privilege(account.clone(), Privilege::Administrator);
        }
    }
}

/// Registers the accounts that filter rules notify. A rule can quote the messages of any host, so these accounts have
/// their privilege at each. A disabled rule counts too, because its reports stay in the accounts' archives.
pub struct ReportRecipients(Vec<BareJid>);

impl ReportRecipients {
    /// Collects the accounts in the rules' `notify` lists.
    pub fn new(plugins: &vesta_plugins::Config) -> Self {
        let listed = plugins.rules.iter().flat_map(|rule| &rule.notify);
        // The configuration's validation has refused any other item.
        let accounts = BTreeSet::from_iter(listed.filter_map(|item| BareJid::parse(item.trim()).ok()));
        Self(Vec::from_iter(accounts))
    }
}

impl Module for ReportRecipients {
    fn name(&self) -> &'static str {
        "report_recipients"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        for account in &self.0 {
            hooks.grant_privilege(account.clone(), Privilege::Reports);
        }
    }
}

/// A role that is stored for an account.
pub(crate) struct RoleAssignment {
    pub(crate) account: BareJid,
    pub(crate) grant: Grant,
    /// The identity provider whose groups grant the role. Empty if an administrator granted it.
    pub(crate) provider: String,
}

impl Admin {
    /// The role with which an account runs commands.
    pub(crate) async fn grant_of(&self, account: &BareJid) -> Result<Option<Grant>> {
        if self.config.admins.contains(account) {
            return Ok(Some(Grant::UNRESTRICTED));
        }
        // A role from single sign-on applies only to the console session of that login.
        let any_domain = "";
        let assignments = self.roles(Some(account), any_domain).await?;
        let granted = assignments.into_iter().find(|assignment| assignment.provider != oidc::PROVIDER_NAME);
        Ok(granted.map(|assignment| assignment.grant))
    }

    /// Whether the account has a role that covers `grant`. A role from single sign-on counts, because this decides
    /// whether the links that the account has issued in the console still work.
    pub(crate) async fn has_grant(&self, account: &BareJid, grant: &Grant) -> Result<bool> {
        if self.config.admins.contains(account) {
            return Ok(true);
        }
        let any_domain = "";
        let assignments = self.roles(Some(account), any_domain).await?;
        Ok(assignments.iter().any(|assignment| assignment.grant.covers(grant)))
    }

    /// Whether the account's virtual host has enabled the authentication provider `provider`.
    pub(super) fn has_provider(&self, account: &BareJid, provider: &str) -> bool {
        self.router.engine().login_policy(account.domain()).is_some_and(|policy| policy.has(provider))
    }

    /// The stored roles of one account (or of all, for `None`) in one domain (or in all, for an empty string). Omits
    /// roles from providers that the host no longer enables.
    pub(crate) async fn roles(&self, account: Option<&BareJid>, domain: &str) -> Result<Vec<RoleAssignment>> {
        let stored = self.store.roles(account, domain).await?;
        let mut roles = Vec::new();
        for (account, role, provider) in stored {
            if provider.is_empty() || self.has_provider(&account, &provider) {
                roles.push(RoleAssignment { account, grant: Grant::from_stored(&role)?, provider });
            }
        }
        Ok(roles)
    }

    /// Whether the caller could change each setting and filter rule that names a group.
    pub(crate) fn controls_settings_of_group(&self, caller: &Caller, host: &str, group: &str) -> Result<bool> {
        let is_administrator = caller.rank() == Role::Administrator;
        let mut plugins = self.configuration.plugins();
        // A disabled rule may be enabled again, so this copy of the rules counts all of them.
        for rule in &mut plugins.rules {
            rule.enabled = true;
        }
        let is_named_in_plugins = plugins.referenced_groups().contains(&format!("{group}@{host}"));
        if is_named_in_plugins {
            return Ok(is_administrator && caller.grant.domain.is_none());
        }
        if is_administrator {
            return Ok(true);
        }
        // `creators` lists the groups whose members may create rooms, which only an administrator may change. It is
        // searched as text, because a group's name may contain the separator.
        let creators = self.applied_value(host, "modules.muc.creator_groups")?;
        let is_creator_group = !group.is_empty() && format!(", {creators}, ").contains(&format!(", {group}, "));
        Ok(!is_creator_group)
    }

    /// Replaces or revokes an account's role, and ends its earlier logins. `source` is the provider that manages the
    /// role, or empty.
    pub(crate) async fn change_role(&self, account: &BareJid, grant: Option<&Grant>, source: &str) -> Result<()> {
        let role = grant.map(Grant::to_stored);
        // If the role stays the same, only its source can change, and no login has to end.
        if self.store.role(account).await? == role {
            return Ok(self.store.set_role(account, role.as_ref(), source).await?);
        }
        // Revoke logins before granting, so that no earlier login gains the role even if a later step fails.
        if role.is_some() {
            self.revoke_logins(account, RevocationCause::Role).await?;
            return Ok(self.store.set_role(account, role.as_ref(), source).await?);
        }
        // A role is taken away in the opposite order, so that it is gone even if the logins cannot be revoked.
        self.store.set_role(account, None, source).await?;
        self.revoke_logins(account, RevocationCause::Role).await
    }
}
