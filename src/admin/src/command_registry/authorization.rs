//! Decides whether a caller may run a command with an input (threat T49).

use vesta_management::command::BackEndAccess;
use vesta_xmpp::Jid;

use super::{AccountUse, Caller, Command, Effect, Input, SCOPE_FIELDS};
use crate::error::Result;
use crate::state::Admin;

/// An input with which the caller may run its command. A handler runs only with this type, and only
/// [`Admin::authorize`] makes one.
pub(crate) struct AuthorizedInput(Input);

impl std::ops::Deref for AuthorizedInput {
    type Target = Input;

    fn deref(&self) -> &Input {
        &self.0
    }
}

impl Command {
    /// What the command does with the account that its input names.
    pub(crate) fn account_use(&self) -> AccountUse {
        match self.effect {
            Effect::Read => AccountUse::Inspect,
            Effect::AuditedRead => AccountUse::ReadContent,
            _ if self.allows_notified_account || self.back_end == BackEndAccess::Chat => AccountUse::Act,
            _ => AccountUse::TakeOver,
        }
    }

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
    /// Checks the caller's role, its domain and its use of each named account, and fills in an omitted domain. Also
    /// returns the virtual host that the call acts on, or an empty string if the input names none.
    pub(crate) async fn authorize(
        &self,
        caller: &Caller,
        command: &Command,
        mut input: Input,
    ) -> Result<(AuthorizedInput, String)> {
        command.check_permitted_for(caller)?;
        self.fill_in_omitted_domain(caller, command, &mut input);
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
                self.check_account_use(caller, &address.to_bare(), command.account_use()).await?;
            }
            target_host = host.unwrap_or(target_host);
        }
        Ok((AuthorizedInput(input), target_host))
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
}
