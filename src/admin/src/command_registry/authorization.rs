//! Decides whether a caller may run a command with an input (threat T49).

use vesta_xmpp::Jid;

use super::{Command, Input, SCOPE_FIELDS};
use crate::error::{ErrorKind, Result};
use crate::services::access::{Caller, Role};
use crate::state::Admin;

impl Command {
    /// Fails unless the caller may run the command with at least one input.
    pub(crate) fn check_permitted_for(&self, caller: &Caller) -> Result<()> {
        if self.is_permitted_for(caller) {
            return Ok(());
        }
        if caller.is_back_end {
            return Err(ErrorKind::Forbidden.with_detail(format!("a back-end token may not run {}", self.name)));
        }
        let scope = if caller.grant.role >= self.role { " for all domains" } else { "" };
        Err(ErrorKind::Forbidden.with_detail(format!("{} needs the role {}{scope}", self.name, self.role.name())))
    }
}

impl Admin {
    /// Checks the caller's role and domain, and fills in an omitted domain. Returns the virtual host that the call acts on.
    pub(super) async fn authorize(&self, caller: &Caller, command: &Command, input: &mut Input) -> Result<String> {
        let forbidden = |text: String| Err(ErrorKind::Forbidden.with_detail(text));
        let own_domain = caller.grant.domain.as_ref();
        command.check_permitted_for(caller)?;
        if let Some(field) = command.input("domain")
            && let Some(domain) = own_domain.or(field.is_required.then_some(&self.config.default_domain))
        {
            input.entry("domain").or_insert_with(|| domain.as_str().into());
        }
        let mut target_host = String::new();
        for (name, value) in input.iter() {
            let declared_scope = command.input(name).and_then(|field| field.schema["x-scope"].as_bool());
            if !declared_scope.unwrap_or_else(|| SCOPE_FIELDS.contains(&name.as_str())) {
                continue;
            }
            let is_account = declared_scope.is_some() || ["account", "session"].contains(&name.as_str());
            let address = value.as_str().and_then(|text| Jid::parse(text.trim()).ok());
            let host = address.as_ref().and_then(|address| self.host_of(address.domain()));
            if let Some(own_domain) = own_domain.filter(|own_domain| host.as_ref() != Some(own_domain)) {
                return forbidden(format!("your role is limited to {own_domain}"));
            }
            if let Some(address) = address.filter(|_| is_account && (caller.is_back_end || !command.is_read())) {
                self.check_may_manage(caller, &address.to_bare()).await?;
                // The rules follow a rename, and it gives no login.
                if command.role == Role::UserManager && command.name != "user.rename" && !command.is_read() {
                    self.check_may_take_over(caller, &address.to_bare())?;
                }
            }
            target_host = host.unwrap_or(target_host);
        }
        Ok(target_host)
    }
}
