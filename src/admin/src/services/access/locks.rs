//! Records which role has locked an account, so that a lesser role cannot undo the lock, and ends the locks that
//! expire.

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use vesta_common::jobs::Schedule;
use vesta_engine::Store;
use vesta_storage::administration::access::{LOCK_END_KEY, lock_end_value};
use vesta_xmpp::BareJid;

use crate::command_registry::{Caller, Role, TakeoverPermit};
use crate::error::Result;
use crate::services::audit;
use crate::state::Admin;
use crate::types::{Time, now};

/// The key in the account's data under which a lock records the role that set it. The account's shard leader neither
/// reads nor caches this value, so it can be written directly, with `put_value_unfenced`.
const LOCK_ROLE_KEY: &str = "lock-role";

const EXPIRY_INTERVAL: Duration = Duration::from_secs(2);

/// Unlocks the accounts whose locks have expired, and writes their audit entries. Runs until shutdown.
pub(crate) async fn end_expired_locks(admin: Arc<Admin>) {
    let schedule = Schedule::new("account-locks");
    let host = BareJid::parse(&admin.config.default_domain);
    loop {
        schedule.wait(EXPIRY_INTERVAL).await;
        // One router does this for the cluster: the leader of the default domain's shard.
        let is_responsible = host.as_ref().is_ok_and(|host| admin.router.leads_shard_of(host));
        // `is_away` means that the database did not answer its last request.
        if !is_responsible || admin.store.is_away() {
            continue;
        }
        let unlocked = match admin.store.delete_expired_locks(now()).await {
            Ok(accounts) => accounts,
            Err(error) => {
                tracing::warn!(%error, "cannot end the expired locks; retrying");
                continue;
            }
        };
        for account in unlocked {
            let caller = Caller::unrestricted("the server", "server");
            let domain = account.rsplit('@').next().unwrap_or_default();
            audit::record_entry(&admin, &caller, "user.unlock", domain, &json!({ "account": account }), None).await;
        }
    }
}

impl Admin {
    /// When the account's lock expires.
    pub(crate) async fn lock_end(&self, account: &BareJid) -> Result<Option<Time>> {
        let Some(stored) = self.store.data(account, LOCK_END_KEY).await? else { return Ok(None) };
        let end_ms = str::from_utf8(&stored).ok().and_then(|text| text.parse::<u64>().ok());
        Ok(end_ms.map(Time))
    }

    /// Whether a role above the caller's has locked the account. A lock from an import or an earlier release has no
    /// role.
    async fn has_higher_lock(&self, caller: &Caller, account: &BareJid) -> Result<bool> {
        let Some(name) = self.store.data(account, LOCK_ROLE_KEY).await? else { return Ok(false) };
        let is_higher =
            [Role::Operator, Role::Administrator].into_iter().any(|role| role > caller.rank() && name == role.name());
        Ok(is_higher && self.store.is_locked(account).await?)
    }

    /// Fails if a higher role has locked the account. Removals and renames check this too, because they free the locked
    /// name.
    pub(crate) async fn check_may_unlock(&self, caller: &Caller, account: &BareJid) -> Result<()> {
        if self.has_higher_lock(caller, account).await? {
            Err(failure!(Forbidden, "account-locked-by-higher-role", "a higher role has locked {account}", account))
        } else {
            Ok(())
        }
    }

    /// Locks the account, until `end` if that is given. Records the caller's role with the lock, unless a higher role
    /// has locked the account already.
    pub(crate) async fn store_lock(&self, caller: &Caller, account: &TakeoverPermit, end: Option<u64>) -> Result<()> {
        // A lock with an end would let a higher role's lock expire, so it counts as unlocking.
        if end.is_some() {
            self.check_may_unlock(caller, account).await?;
        }
        self.store.put_value_unfenced(account, LOCK_END_KEY, end.map(lock_end_value).as_deref()).await?;
        if !self.has_higher_lock(caller, account).await? {
            self.store.put_value_unfenced(account, LOCK_ROLE_KEY, Some(caller.rank().name().as_bytes())).await?;
        }
        Ok(self.store.set_locked(account, true).await?)
    }

    pub(crate) async fn delete_lock(&self, account: &TakeoverPermit) -> Result<()> {
        self.store.set_locked(account, false).await?;
        self.store.put_value_unfenced(account, LOCK_END_KEY, None).await?;
        Ok(self.store.put_value_unfenced(account, LOCK_ROLE_KEY, None).await?)
    }
}
