//! Decides whether a caller may run a command with an input (threat T49).

use vesta_engine::hooks::Privilege;
use vesta_xmpp::{BareJid, Jid};

use super::{Caller, Command, Grant, Input, Role, SCOPE_FIELDS};
use crate::error::{Error, ErrorKind, Result};
use crate::state::{Admin, account_lists};

impl Command {
    /// Fails unless the caller may run the command with at least one input.
    pub(crate) fn check_permitted_for(&self, caller: &Caller) -> Result<()> {
        if self.is_permitted_for(caller) {
            return Ok(());
        }
        let command = self.name;
        let role = self.role.name();
        if let Some(scope) = self.back_end_scope.map(|it| it.name())
            && caller.is_back_end
        {
            return Err(failure!(
                Forbidden,
                "token-scope-missing",
                "{command} needs a token that was created with the scope {scope}",
                command,
                scope
            ));
        }
        if caller.is_back_end {
            return Err(failure!(Forbidden, "back-end-not-allowed", "a back-end token may not run {command}", command));
        }
        let scope = if caller.grant.role >= self.role { " for all domains" } else { "" };
        Err(failure!(Forbidden, "role-too-low", "{command} needs the role {role}{scope}", command, role))
    }
}

impl Admin {
    /// Checks the caller's role and domain, and fills in an omitted domain. Returns the virtual host that the call acts
    /// on.
    pub(crate) async fn authorize(&self, caller: &Caller, command: &Command, input: &mut Input) -> Result<String> {
        let own_domain = caller.grant.domain.as_ref();
        command.check_permitted_for(caller)?;
        // An omitted domain is the one that the caller is limited to. Otherwise a required domain is the default one.
        if let Some(field) = command.input("domain")
            && let Some(domain) = own_domain.or(field.is_required.then_some(&self.config.default_domain))
        {
            input.entry("domain").or_insert_with(|| domain.as_str().into());
        }
        let mut target_host = String::new();
        for (name, value) in input.iter() {
            // A scope field holds a local address or domain. Its name decides that, unless its schema has `x-scope`.
            let declared_scope = command.input(name).and_then(|field| field.schema["x-scope"].as_bool());
            let is_scope_field = declared_scope.unwrap_or_else(|| SCOPE_FIELDS.contains(&name.as_str()));
            if !is_scope_field {
                continue;
            }
            let is_account = declared_scope.is_some() || ["account", "session"].contains(&name.as_str());
            let address = value.as_str().and_then(|text| Jid::parse(text.trim()).ok());
            let host = address.as_ref().and_then(|address| self.host_of(address.domain()));
            if let Some(domain) = own_domain
                && host.as_ref() != Some(domain)
            {
                return Err(failure!(Forbidden, "role-limited-to-domain", "your role is limited to {domain}", domain));
            }
            if let Some(address) = address
                && is_account
                && (caller.is_back_end || !command.is_read())
            {
                self.check_may_manage(caller, &address.to_bare()).await?;
                if command.role == Role::UserManager && !command.allows_notified_account && !command.is_read() {
                    self.check_may_take_over(caller, &address.to_bare())?;
                }
            }
            target_host = host.unwrap_or(target_host);
        }
        Ok(target_host)
    }

    /// All privileges of the account, each expressed as the role with equivalent rights.
    pub(crate) async fn effective_grants(&self, account: &BareJid) -> Result<Vec<Grant>> {
        let as_grant = |(host, privilege): &(String, Privilege)| {
            let role = match privilege {
                Privilege::UserManager => Role::UserManager,
                Privilege::Operator => Role::Operator,
                _ => Role::Administrator,
            };
            Grant { role, domain: Some(host.clone()) }
        };
        let mut rights: Vec<_> = self.router.engine().privileges(account).iter().map(as_grant).collect();
        if self.config.admins.contains(account) {
            rights.push(Grant::UNRESTRICTED);
        }
        // Include roles from providers that the host has disabled, because they may be enabled again.
        for (_, role, _) in self.store.roles(Some(account), "").await? {
            rights.push(Grant::from_stored(&role)?);
        }
        Ok(rights)
    }

    /// Fails if `account` has more rights than the caller. A caller must not change or create such an account.
    pub(crate) async fn check_may_manage(&self, caller: &Caller, account: &BareJid) -> Result<()> {
        if caller.is_back_end {
            let refusal =
                notice!("account-has-role", "a back-end token cannot act on {account}, who has a role", account);
            let has_role = !self.effective_grants(account).await?.is_empty();
            return if has_role { Err(ErrorKind::Forbidden.because(refusal)) } else { Ok(()) };
        }
        if caller.grant == Grant::UNRESTRICTED {
            return Ok(());
        }
        // A caller gains no rights by changing its own account, unless it acts through a token, which may have a lesser
        // role.
        let is_own = caller.account.as_ref() == Some(account) && caller.token.is_none();
        if is_own || self.effective_grants(account).await?.iter().all(|grant| caller.grant.covers(grant)) {
            Ok(())
        } else {
            Err(has_more_rights(account))
        }
    }

    /// Fails if a rule sends other users' messages to the account, unless the caller is an administrator. A back end
    /// cannot obtain a login.
    pub(crate) fn check_may_take_over(&self, caller: &Caller, account: &BareJid) -> Result<()> {
        let is_notified =
            || self.configuration.plugins().rules.iter().any(|it| account_lists::contains(&it.notify, account));
        if caller.grant.role < Role::Administrator && caller.account.as_ref() != Some(account) && is_notified() {
            Err(has_more_rights(account))
        } else {
            Ok(())
        }
    }
}

fn has_more_rights(account: &BareJid) -> Error {
    failure!(Forbidden, "account-has-more-rights", "{account} has more rights than you", account)
}
