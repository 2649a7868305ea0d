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
        // The caller is refused. The rest of this function only chooses the error that explains why.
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
        // A caller whose role is high enough was refused because the role is limited to one domain.
        let scope = if caller.grant.role >= self.role { " for all domains" } else { "" };
        Err(failure!(Forbidden, "role-too-low", "{command} needs the role {role}{scope}", command, role))
    }
}

impl Admin {
    /// Checks the caller's role and domain, and fills in an omitted domain. Returns the virtual host that the call acts
    /// on, or an empty string if the input names none.
    pub(crate) async fn authorize(&self, caller: &Caller, command: &Command, input: &mut Input) -> Result<String> {
        command.check_permitted_for(caller)?;
        self.fill_in_omitted_domain(caller, command, input);

        let mut target_host = String::new();
        for (name, value) in input.iter() {
            // A scope field holds a local address or domain. Its name decides that, unless its schema has `x-scope`.
            let declared_scope = command.input(name).and_then(|field| field.schema["x-scope"].as_bool());
            let is_scope_field = declared_scope.unwrap_or_else(|| SCOPE_FIELDS.contains(&name.as_str()));
            if !is_scope_field {
                continue;
            }
            let address = value.as_str().and_then(|text| Jid::parse(text.trim()).ok());
            let host = address.as_ref().and_then(|address| self.host_of(address.domain()));
            if let Some(domain) = caller.grant.domain.as_ref()
                && host.as_ref() != Some(domain)
            {
                return Err(failure!(Forbidden, "role-limited-to-domain", "your role is limited to {domain}", domain));
            }
            let names_account = declared_scope.is_some() || ["account", "session"].contains(&name.as_str());
            if names_account && let Some(address) = address {
                self.check_may_act_on(caller, command, &address).await?;
            }
            target_host = host.unwrap_or(target_host);
        }
        Ok(target_host)
    }

    /// Sets an omitted `domain` to the domain that the caller is limited to. For a caller without that limit, sets it
    /// to the default domain if the command requires one.
    fn fill_in_omitted_domain(&self, caller: &Caller, command: &Command, input: &mut Input) {
        let Some(field) = command.input("domain") else { return };
        let domain = match &caller.grant.domain {
            Some(own_domain) => own_domain,
            None if field.is_required => &self.config.default_domain,
            None => return,
        };
        input.entry("domain").or_insert_with(|| domain.as_str().into());
    }

    /// Fails if the caller must not run the command on the account at `address`. Only a back end is restricted in which
    /// accounts it reads.
    async fn check_may_act_on(&self, caller: &Caller, command: &Command, address: &Jid) -> Result<()> {
        if command.is_read() && !caller.is_back_end {
            return Ok(());
        }
        let account = address.to_bare();
        self.check_may_manage(caller, &account).await?;
        let is_change_for_user_managers = command.role == Role::UserManager && !command.is_read();
        if is_change_for_user_managers && !command.allows_notified_account {
            self.check_may_take_over(caller, &account)?;
        }
        Ok(())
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

    /// Fails if a rule sends other users' messages to the account, because a caller who took the account over could
    /// read them. An administrator and the account itself pass. So does a back end, which cannot obtain a login.
    pub(crate) fn check_may_take_over(&self, caller: &Caller, account: &BareJid) -> Result<()> {
        let is_notified =
            || self.configuration.plugins().rules.iter().any(|it| account_lists::contains(&it.notify, account));
        let is_exempt = caller.grant.role >= Role::Administrator || caller.account.as_ref() == Some(account);
        if !is_exempt && is_notified() { Err(has_more_rights(account)) } else { Ok(()) }
    }
}

fn has_more_rights(account: &BareJid) -> Error {
    failure!(Forbidden, "account-has-more-rights", "{account} has more rights than you", account)
}
