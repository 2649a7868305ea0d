//! Decides whether a caller may read or take over an account (threat T49).

use vesta_engine::hooks::Privilege;
use vesta_xmpp::BareJid;

use super::{Caller, Grant, Role};
use crate::error::Result;
use crate::state::Admin;

/// What a caller does with an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AccountUse {
    /// Reads its state, such as its profile or its sessions.
    Inspect,
    /// Reads its messages or files.
    ReadContent,
    /// Acts in its name or renames it. Neither opens the account, nor shows or stops the messages that it gets.
    Act,
    /// Makes any other change, such as one to its credentials or its existence.
    TakeOver,
}

/// An account whose credentials or existence the caller may change. Code that makes such a change takes this type, and
/// only [`Admin::permit_takeover`] makes one.
pub(crate) struct TakeoverPermit(BareJid);

impl std::ops::Deref for TakeoverPermit {
    type Target = BareJid;

    fn deref(&self) -> &BareJid {
        &self.0
    }
}

impl Grant {
    /// The role at `host` whose rights are equivalent to the privilege.
    pub(crate) fn of_privilege(privilege: Privilege, host: &str) -> Self {
        let role = match privilege {
            Privilege::UserManager => Role::UserManager,
            Privilege::Operator => Role::Operator,
            _ => Role::Administrator,
        };
        Self { role, domain: Some(host.to_owned()) }
    }
}

impl Admin {
    /// Fails if the account has rights that the caller lacks, and that this use would expose.
    pub(crate) async fn check_account_use(&self, caller: &Caller, account: &BareJid, usage: AccountUse) -> Result<()> {
        if caller.is_back_end {
            if self.exposed_grants(account, usage).await?.is_empty() {
                return Ok(());
            }
            let text = format!("a back-end token cannot act on {account}, who has a role");
            return Err(failure!(Forbidden, "account-has-role", "{text}", account));
        }
        // A caller gains no rights through its own account, unless it acts through a token, which may have a lesser
        // role.
        let is_own = caller.account.as_ref() == Some(account) && caller.token.is_none();
        if is_own || caller.grant == Grant::UNRESTRICTED {
            return Ok(());
        }
        let grants = match usage {
            AccountUse::Inspect => Vec::new(),
            // A role brings no messages into an account, but a privilege does: reports, or the traffic of rooms.
            AccountUse::ReadContent => self.privileges_as_grants(account, usage),
            AccountUse::Act | AccountUse::TakeOver => self.exposed_grants(account, usage).await?,
        };
        if grants.iter().all(|grant| caller.grant.covers(grant)) {
            return Ok(());
        }
        Err(failure!(Forbidden, "account-has-more-rights", "{account} has more rights than you", account))
    }

    /// Asks whether the caller may change the account's credentials or its existence.
    pub(crate) async fn permit_takeover(&self, caller: &Caller, account: &BareJid) -> Result<TakeoverPermit> {
        self.check_account_use(caller, account, AccountUse::TakeOver).await?;
        Ok(TakeoverPermit(account.clone()))
    }

    /// The account's roles and privileges that count for this use.
    pub(crate) async fn exposed_grants(&self, account: &BareJid, usage: AccountUse) -> Result<Vec<Grant>> {
        let mut grants = self.privileges_as_grants(account, usage);
        if self.config.admins.contains(account) {
            grants.push(Grant::UNRESTRICTED);
        }
        // Include roles from providers that the host has disabled, because they may be enabled again.
        for (_, role, _) in self.store.roles(Some(account), "").await? {
            grants.push(Grant::from_stored(&role)?);
        }
        Ok(grants)
    }

    /// The privileges that settings and rules give the account, each as the role with equivalent rights.
    fn privileges_as_grants(&self, account: &BareJid, usage: AccountUse) -> Vec<Grant> {
        let exposes_reports = matches!(usage, AccountUse::ReadContent | AccountUse::TakeOver);
        let mut grants = Vec::new();
        for (host, privilege) in self.router.engine().privileges(account) {
            if exposes_reports || *privilege != Privilege::Reports {
                grants.push(Grant::of_privilege(*privilege, host));
            }
        }
        grants
    }
}
