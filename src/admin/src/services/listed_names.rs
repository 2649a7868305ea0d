//! Decides who may give out a name to which settings and filter rules grant something, and keeps those grants from
//! passing to the name's next owner.
//!
//! Run-time settings follow a rename and drop a removed account. The server cannot edit the configuration file, so a
//! name that the file lists is *retired* when its account goes: only an administrator can give it to a new one.
//! `account_lists` knows the keys and their formats.

use std::sync::{Arc, OnceLock, Weak};

use async_trait::async_trait;
use vesta_engine::hooks::{AccountError, Hooks, NameGuard, Privilege, RightsLookup};
use vesta_engine::module::{Module, Spec};
use vesta_engine::{DomainKind, Store, StoreError};
use vesta_management::permit::NamePermit;
use vesta_xmpp::BareJid;

use crate::command_registry::{AccountUse, Caller, Grant, Role};
use crate::error::{Error, Result};
use crate::state::settings::Entry;
use crate::state::{Admin, account_lists};
use crate::support::crypto::digest;
use crate::types::now;

/// The key of a settings row that retires a name. The row's scope is the name's digest.
const RETIRED_KEY: &str = "retired-name";

/// Keeps this router's concurrent removals from overwriting each other's changes to one list.
static REWRITE_LOCK: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

/// The module through which the engine reports released names and looks up rights. One instance serves all hosts, and
/// is kept when the engine is replaced.
#[derive(Default)]
pub struct ListedNames(OnceLock<Weak<Admin>>);

impl ListedNames {
    /// Connects the module to the administration layer. Until then, removals stay pending.
    pub fn connect(&self, admin: &Arc<Admin>) {
        self.0.get_or_init(|| Arc::downgrade(admin));
    }

    fn admin(&self) -> std::result::Result<Arc<Admin>, StoreError> {
        let admin = self.0.get().and_then(Weak::upgrade);
        admin.ok_or_else(|| StoreError::Unavailable("the router is starting or stopping".into()))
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
        hooks.set_rights_lookup(self.clone());
        hooks.add_name_guard(self);
    }
}

fn to_store_error(error: Error) -> StoreError {
    StoreError::Unavailable(error.to_string())
}

fn to_account_error(error: Error) -> AccountError {
    to_store_error(error).into()
}

#[async_trait]
impl RightsLookup for ListedNames {
    async fn has_role(
        &self,
        account: &BareJid,
        host: &str,
        privilege: Privilege,
    ) -> std::result::Result<bool, StoreError> {
        let grant = Grant::of_privilege(privilege, host);
        self.admin()?.has_grant(account, &grant).await.map_err(to_store_error)
    }

    async fn is_restricted_by_group(&self, account: &BareJid) -> std::result::Result<bool, StoreError> {
        super::plugins::is_restricted_by_group(&self.admin()?, account).await.map_err(to_store_error)
    }
}

#[async_trait]
impl NameGuard for ListedNames {
    async fn release(&self, name: &BareJid) -> std::result::Result<(), AccountError> {
        let admin = self.admin()?;
        admin.router.inspection.usage.release_name(name);
        if admin.is_listed_in_file(name) && !self.is_retired(name).await? {
            admin.store.put_setting(&digest(name.as_str()), RETIRED_KEY, Some(""), now()).await?;
            tracing::warn!(account = %name, "the configuration file names a removed or renamed account; correct it");
        }
        admin.replace_in_settings(name, None).await.map_err(to_account_error)
    }

    async fn is_retired(&self, name: &BareJid) -> std::result::Result<bool, AccountError> {
        self.admin()?.is_retired(name).await.map_err(to_account_error)
    }

    async fn is_listed(&self, name: &BareJid) -> std::result::Result<bool, AccountError> {
        let admin = self.admin()?;
        // Anybody can try to register, so this reads the applied settings and not the database.
        let unread = || StoreError::Unavailable("the run-time settings have not been read yet".into());
        let (_, entries) = admin.settings.get().ok_or_else(unread)?;
        Ok(admin.is_listed_in_file(name) || lists_name(entries.iter(), name).map_err(to_account_error)?)
    }
}

/// Whether one of these run-time settings or rules grants or sends something to the name.
fn lists_name<'a>(entries: impl IntoIterator<Item = &'a Entry>, name: &BareJid) -> Result<bool> {
    for entry in entries {
        let value_without_name = account_lists::rewrite(entry, name, None)?;
        if value_without_name.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

impl Admin {
    /// Whether the configuration file grants or sends something to this name.
    pub(crate) fn is_listed_in_file(&self, name: &BareJid) -> bool {
        let is_listed_by = |key: &String| account_lists::contains(&self.configuration.file_items(key), name);
        self.is_listed_in_file_rule(name) || account_lists::GRANTING_KEYS.iter().any(is_listed_by)
    }

    fn is_listed_in_file_rule(&self, name: &BareJid) -> bool {
        let mut rules = self.configuration.file_plugins().into_iter().flat_map(|plugins| &plugins.rules);
        rules.any(|rule| !account_lists::granting_fields(rule, name).is_empty())
    }

    /// Whether a run-time setting or rule grants or sends something to this name.
    pub(crate) async fn is_listed_at_run_time(&self, name: &BareJid) -> Result<bool> {
        lists_name(&self.load_setting_entries().await?, name)
    }

    /// Whether a rule, or a setting that applies to a host other than `host`, grants or sends something to this name.
    async fn is_listed_outside(&self, host: &str, name: &BareJid) -> Result<bool> {
        let has_other_hosts = self.router.engine().routes().domains(DomainKind::Host).any(|other| other != host);
        if !has_other_hosts {
            return Ok(false);
        }
        let is_listed_by =
            |key: &String| account_lists::contains(&self.configuration.file_items_outside(key, host), name);
        if self.is_listed_in_file_rule(name) || account_lists::GRANTING_KEYS.iter().any(is_listed_by) {
            return Ok(true);
        }
        let entries = self.load_setting_entries().await?;
        lists_name(entries.iter().filter(|entry| entry.scope != host), name)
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

    /// Fails if an account of this name would get rights that the caller cannot grant. Commands ask through
    /// `CommandContext::permit_name`.
    pub(super) async fn check_may_assign_name(&self, caller: &Caller, name: &BareJid) -> Result<()> {
        if !caller.is_back_end && caller.grant == Grant::UNRESTRICTED {
            return Ok(());
        }
        // The caller cannot get the name of an existing account. At most, it completes that account's rename.
        if self.store.account_exists(name).await? {
            return self.check_account_use(caller, name, AccountUse::Act).await;
        }
        self.check_account_use(caller, name, AccountUse::TakeOver).await?;
        // That check has decided about a name with privileges, unless the name is retired.
        let is_privileged = self.router.engine().is_privileged(name);
        let is_refused = match &caller.grant.domain {
            Some(host) if caller.rank() == Role::Administrator => {
                !is_privileged && self.is_listed_outside(host, name).await?
            }
            _ if is_privileged => self.is_retired(name).await?,
            _ => self.is_listed_in_file(name) || self.is_listed_at_run_time(name).await?,
        };
        if is_refused {
            let text = format!(
                "a setting or rule names {name}, so only an administrator who controls it can assign that name"
            );
            return Err(failure!(Forbidden, "account-name-listed", "{text}", account = name));
        }
        Ok(())
    }

    /// Removes a name's mark as retired, so that an identity provider can create an account with that name.
    pub(crate) async fn end_retirement(&self, name: &NamePermit) -> Result<()> {
        if self.is_listed_in_file(name) {
            // Finish a pending removal first, because it would retire the name again.
            super::rename::finish_removal(self, name).await?;
            self.store.put_setting(&digest(name.as_str()), RETIRED_KEY, None, now()).await?;
        }
        Ok(())
    }
}
