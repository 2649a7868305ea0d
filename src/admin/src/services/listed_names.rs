//! Keeps what settings and filter rules grant to an account from passing to the next owner of its name.
//!
//! Run-time settings follow a rename and drop a removed account. The server cannot edit the configuration file, so a
//! name that the file lists is *retired* when its account goes: only an administrator can give it to a new one.
//! `account_lists` knows the keys and their formats.

use std::sync::{Arc, OnceLock, Weak};

use async_trait::async_trait;
use vesta_engine::hooks::{AccountError, Hooks, NameGuard};
use vesta_engine::module::{Module, Spec};
use vesta_engine::{Store, StoreError};
use vesta_xmpp::BareJid;

use crate::command_registry::{Caller, Role};
use crate::error::{Error, Result};
use crate::state::{Admin, account_lists};
use crate::support::crypto::digest;
use crate::types::now;

/// The key of a settings row that retires a name. The row's scope is the name's digest.
const RETIRED_KEY: &str = "retired-name";

/// Keeps this router's concurrent removals from overwriting each other's changes to one list.
static REWRITE_LOCK: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

/// The module through which the engine reports released names. One instance serves all hosts, and is kept when the
/// engine is replaced.
#[derive(Default)]
pub struct ListedNames(OnceLock<Weak<Admin>>);

impl ListedNames {
    /// Connects the module to the administration layer. Until then, removals stay pending.
    pub fn connect(&self, admin: &Arc<Admin>) {
        self.0.get_or_init(|| Arc::downgrade(admin));
    }

    fn admin(&self) -> std::result::Result<Arc<Admin>, AccountError> {
        let admin = self.0.get().and_then(Weak::upgrade);
        admin.ok_or_else(|| StoreError::Unavailable("the router is starting or stopping".into()).into())
    }
}

impl Module for ListedNames {
    fn name(&self) -> &'static str {
        "listed_names"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.add_name_guard(self);
    }
}

fn to_account_error(error: Error) -> AccountError {
    StoreError::Unavailable(error.to_string()).into()
}

#[async_trait]
impl NameGuard for ListedNames {
    async fn release(&self, name: &BareJid) -> std::result::Result<(), AccountError> {
        let admin = self.admin()?;
        if admin.is_listed_in_file(name) && !self.is_retired(name).await? {
            admin.store.put_setting(&digest(name.as_str()), RETIRED_KEY, Some(""), now()).await?;
            tracing::warn!(account = %name, "the configuration file names a removed or renamed account; correct it");
        }
        admin.replace_in_settings(name, None).await.map_err(to_account_error)
    }

    async fn is_retired(&self, name: &BareJid) -> std::result::Result<bool, AccountError> {
        self.admin()?.is_retired(name).await.map_err(to_account_error)
    }
}

impl Admin {
    /// Whether the configuration file grants or sends something to this name.
    pub(crate) fn is_listed_in_file(&self, name: &BareJid) -> bool {
        let mut rules = self.configuration.file_plugins().into_iter().flat_map(|plugins| &plugins.rules);
        rules.any(|rule| !account_lists::granting_fields(rule, name).is_empty())
            || account_lists::GRANTING_KEYS
                .iter()
                .any(|key| account_lists::contains(&self.configuration.file_items(key), name))
    }

    /// Whether a run-time setting or rule grants or sends something to this name.
    pub(crate) async fn is_listed_at_run_time(&self, name: &BareJid) -> Result<bool> {
        for entry in self.load_setting_entries().await? {
            let value_without_name = account_lists::rewrite(&entry, name, None)?;
            if value_without_name.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the name is marked as retired. The mark counts only while the configuration file lists the name.
    async fn is_retired(&self, name: &BareJid) -> Result<bool> {
        let scope = digest(name.as_str());
        Ok(self.is_listed_in_file(name)
            && self.load_setting_entries().await?.iter().any(|entry| entry.key == RETIRED_KEY && entry.scope == scope))
    }

    /// Puts `new`, or nobody, in the place of `old` in the run-time settings and rules.
    pub(crate) async fn replace_in_settings(&self, old: &BareJid, new: Option<&BareJid>) -> Result<()> {
        let is_removal = new.is_none();
        if is_removal && !self.is_listed_at_run_time(old).await? {
            return Ok(());
        }
        let _lock = REWRITE_LOCK.lock().await;
        for entry in self.load_setting_entries().await? {
            if let Some(value) = account_lists::rewrite(&entry, old, new)? {
                // Other routers notice a change by the row's time, so that time must rise.
                let time = now().max(entry.changed_at + 1);
                self.store.put_setting(&entry.scope, &entry.key, Some(value.as_str()), time).await?;
                tracing::info!(account = %old, scope = %entry.scope, key = %entry.key, "updated a setting that named a removed or renamed account");
            }
        }
        self.refresh_settings().await.map_err(Into::into)
    }

    /// Fails if a new account of this name would get rights that the caller cannot grant.
    pub(crate) async fn check_may_assign_name(&self, caller: &Caller, name: &BareJid) -> Result<()> {
        // If the account exists, the caller cannot get its name, so there is nothing to protect.
        if caller.rank() == Role::Administrator || self.store.account_exists(name).await? {
            return Ok(());
        }
        // For a privileged name that is not retired, `check_may_manage` decides who may create the account.
        let is_privileged = self.router.engine().is_privileged(name);
        let is_listed = !is_privileged && (self.is_listed_in_file(name) || self.is_listed_at_run_time(name).await?);
        if is_listed || self.is_retired(name).await? {
            let text = format!("a setting or rule names {name}, so only an administrator can assign that name");
            return Err(failure!(Forbidden, "account-name-listed", "{text}", account = name));
        }
        Ok(())
    }

    /// Removes a name's mark as retired, so that an identity provider can create an account with that name.
    pub(crate) async fn end_retirement(&self, name: &BareJid) -> Result<()> {
        if self.is_listed_in_file(name) {
            // Finish a pending removal first, because it would retire the name again.
            super::rename::finish_removal(self, name).await?;
            self.store.put_setting(&digest(name.as_str()), RETIRED_KEY, None, now()).await?;
        }
        Ok(())
    }
}
