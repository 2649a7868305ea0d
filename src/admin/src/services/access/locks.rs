//! Records which role has locked an account, so that a lesser role cannot undo the lock.

use vesta_engine::Store;
use vesta_xmpp::BareJid;

use crate::command_registry::{Caller, Role};
use crate::error::Result;
use crate::state::Admin;

/// The key of the role's name in the account's data. The account's leader neither reads nor caches it.
const LOCK_ROLE_KEY: &str = "lock-role";

impl Admin {
    /// Whether a role above the caller's has locked the account. A lock from an import or an earlier release has no role.
    async fn has_higher_lock(&self, caller: &Caller, account: &BareJid) -> Result<bool> {
        let Some(name) = self.store.data(account, LOCK_ROLE_KEY).await? else { return Ok(false) };
        let is_higher =
            [Role::Operator, Role::Administrator].into_iter().any(|role| role > caller.rank() && name == role.name());
        Ok(is_higher && self.store.is_locked(account).await?)
    }

    /// Fails if a higher role has locked the account. Removals and renames check this too, because they free the locked name.
    pub(crate) async fn check_may_unlock(&self, caller: &Caller, account: &BareJid) -> Result<()> {
        match self.has_higher_lock(caller, account).await? {
            true => {
                Err(failure!(Forbidden, "account-locked-by-higher-role", "a higher role has locked {account}", account))
            }
            false => Ok(()),
        }
    }

    /// Stores a lock with the caller's role, unless the account has a higher role's lock.
    pub(crate) async fn store_lock(&self, caller: &Caller, account: &BareJid) -> Result<()> {
        if !self.has_higher_lock(caller, account).await? {
            self.store.put_value_unfenced(account, LOCK_ROLE_KEY, Some(caller.rank().name().as_bytes())).await?;
        }
        Ok(self.store.set_locked(account, true).await?)
    }

    pub(crate) async fn delete_lock(&self, account: &BareJid) -> Result<()> {
        self.store.set_locked(account, false).await?;
        Ok(self.store.put_value_unfenced(account, LOCK_ROLE_KEY, None).await?)
    }
}
