//! The changes to an account's existence, credentials and sessions. Each of the first two kinds takes a permit, so no
//! command can make one without asking for the caller's rights.

use vesta_engine::admin_requests::SetProvider;
use vesta_management::permit::NamePermit;
use vesta_modules::destruction::{Act, Guard, Permit, has_archived_messages};
use vesta_wire::administration::{AccountAction, AccountCommand};
use vesta_xmpp::{BareJid, Secret};

use crate::command_registry::{Call, TakeoverPermit};
use crate::error::Result;
use crate::state::Admin;

impl Admin {
    pub(crate) async fn create_account(&self, name: &NamePermit, password: Secret) -> Result<()> {
        self.run_account_action(name, AccountAction::Create { password }).await
    }

    pub(crate) async fn set_password(&self, account: &TakeoverPermit, password: Secret) -> Result<()> {
        self.run_account_action(account, AccountAction::SetPassword { password }).await
    }

    /// Hands the account to an authentication provider. `password` is empty unless that is the internal one.
    pub(crate) async fn set_provider(&self, account: &TakeoverPermit, provider: &str, password: Secret) -> Result<()> {
        self.request(account, SetProvider { provider: provider.into(), password }).await
    }

    pub(crate) async fn remove_account(&self, account: &TakeoverPermit, _: Permit) -> Result<()> {
        self.run_account_action(account, AccountAction::Remove).await
    }

    /// Ends the session with this resource, or all of the account's sessions.
    pub(crate) async fn close_sessions(&self, account: &BareJid, resource: Option<&str>) -> Result<()> {
        self.run_account_action(account, AccountAction::CloseSessions { resource: resource.map(str::to_owned) }).await
    }

    async fn run_account_action(&self, account: &BareJid, action: AccountAction) -> Result<()> {
        self.backend.run_account_command(AccountCommand { account: account.clone(), action }).await?;
        Ok(())
    }
}

impl Call {
    /// Removes an account, unless it has messages that its host must keep.
    pub(crate) async fn remove_account_unless_kept(&self, account: &BareJid) -> Result<()> {
        let has_messages = has_archived_messages(&*self.store, account).await?;
        self.remove_account_as(account, Act::RemoveAccount { has_messages }).await
    }

    /// Removes an account if the caller may take it over, and may destroy its messages in this way.
    pub(crate) async fn remove_account_as(&self, account: &BareJid, act: Act) -> Result<()> {
        let takeover = self.permit_takeover(&self.caller, account).await?;
        let destruction = Guard::for_caller(&self.to_module_call(), account).may_destroy(act)?;
        self.remove_account(&takeover, destruction).await
    }
}
