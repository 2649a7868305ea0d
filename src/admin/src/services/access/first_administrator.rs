//! Creates the administrator that the configuration names, once per database.
//!
//! A marker in the database records the progress. `STARTED` lets a router finish an interrupted attempt. After `DONE`,
//! the configuration has no effect, so a changed password, a revoked role and a deletion all last.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tokio_util::sync::CancellationToken;
use vesta_engine::Store;
use vesta_engine::login::{INTERNAL_PROVIDER, Outcome, Policy};
use vesta_xmpp::jid::JidError;
use vesta_xmpp::{BareJid, Secret};

use super::parse_login_name;
use crate::command_registry::Caller;
use crate::error::{ErrorKind, Result};
use crate::services::audit;
use crate::state::Admin;

/// The name of the marker among the deployment's secrets, and of the counter that serves as a lock.
const MARKER: &str = "first_administrator";
const STARTED: &[u8] = b"started";
const DONE: &[u8] = b"done";
/// The lock of a router that has crashed expires after this time.
const LOCK_SECONDS: u64 = 60;
const RETRY_WHILE_UNAVAILABLE: Duration = Duration::from_millis(500);
const RETRY_AFTER_REFUSAL: Duration = Duration::from_secs(10);
const PASSWORD_CHARS_MIN: usize = 8;

/// The administrator that the configuration names.
#[derive(Clone, Debug)]
pub struct FirstAdministrator {
    /// The account.
    pub account: BareJid,
    password_file: PathBuf,
}

impl FirstAdministrator {
    /// `name` is an address, or a user name in `default_domain`.
    ///
    /// # Errors
    /// `name` is neither.
    pub fn new(name: &str, default_domain: &str, password_file: PathBuf) -> std::result::Result<Self, JidError> {
        Ok(Self { account: parse_login_name(name, default_domain)?, password_file })
    }

    /// Reads the password. `policy` is that of the account's domain, if the domain is served.
    ///
    /// # Errors
    /// The file is unusable, the password is weak, or the account could not log in with it.
    pub fn read_password(&self, policy: Option<&Policy>) -> std::result::Result<Secret, String> {
        let domain = self.account.domain();
        let policy = policy.ok_or_else(|| format!("{domain} is not among the hosts; choose an account of a host"))?;
        if !policy.has(INTERNAL_PROVIDER) {
            return Err(format!(
                "{domain} stores no passwords; add \"internal\" to authentication.providers, or name one of the provider's users in \
                 administration.admins instead"
            ));
        }
        let refusal = |reason: String| format!("correct the password in first_admin_password_file: {reason}");
        let text = vesta_common::secret::read(&self.password_file).map_err(refusal)?;
        if text.chars().count() < PASSWORD_CHARS_MIN {
            return Err(refusal(format!("it needs at least {PASSWORD_CHARS_MIN} characters")));
        }
        let password = Secret::from(text.as_str());
        policy.passwords.check_usable(&password).map_err(refusal)?;
        Ok(password)
    }

    /// Tries until a router has created the administrator, so a corrected password file needs no restart. Cancels
    /// `decided` on success and at the first refusal. An unavailable database or shard is not a refusal.
    pub async fn run(self, admin: Arc<Admin>, decided: CancellationToken) {
        while let Err(error) = self.attempt(&admin).await {
            if error.kind == ErrorKind::Unavailable {
                tracing::debug!(%error, "cannot create the first administrator yet");
                tokio::time::sleep(RETRY_WHILE_UNAVAILABLE).await;
                continue;
            }
            tracing::error!(%error, "cannot create the account in administration.first_admin");
            decided.cancel();
            tokio::time::sleep(RETRY_AFTER_REFUSAL).await;
        }
        decided.cancel();
    }

    /// Makes one attempt under a lock. The lock is a counter, and the router that raises it to 1 holds the lock. Each
    /// step is idempotent, so the lock only avoids duplicate audit entries.
    async fn attempt(&self, admin: &Arc<Admin>) -> Result<()> {
        if admin.store.find_deployment_secret(MARKER).await?.as_deref() == Some(DONE) {
            return Ok(());
        }
        let contenders = admin.increment_counter(MARKER, LOCK_SECONDS).await?;
        let outcome = if contenders == 1 {
            self.complete(admin).await
        } else {
            Err(failure!(Unavailable, "first-administrator-pending", "another router holds the lock"))
        };
        admin.store.decrement_counter(MARKER).await?;
        outcome
    }

    /// Creates the account and grants its role, as far as that is not done yet, and sets the marker to `DONE`.
    async fn complete(&self, admin: &Arc<Admin>) -> Result<()> {
        let account = &self.account;
        let marker = admin.store.find_deployment_secret(MARKER).await?;
        if marker.as_deref() == Some(DONE) {
            return Ok(());
        }
        if admin.store.access(account).await?.is_none() {
            self.create_account(admin).await?;
            self.grant_role(admin).await?;
        } else if admin.grant_of(account).await?.is_some() {
            tracing::info!(%account, "the first administrator exists already, and keeps its password and role");
        } else if marker.as_deref() == Some(STARTED) && self.has_configured_password(admin).await? {
            // An interrupted attempt has created the account. The password shows that it is not somebody else's.
            self.grant_role(admin).await?;
        } else {
            let remedy =
                format!("choose another name, or if it is yours, run `vesta ctl role grant {account} administrator`");
            return Err(failure!(Conflict, "account-exists", "{account} exists already; {remedy}"));
        }
        Ok(admin.store.set_deployment_secret(MARKER, DONE).await?)
    }

    fn password(&self, admin: &Admin) -> Result<Secret> {
        let engine = admin.router.engine().clone();
        self.read_password(engine.settings().logins.get(self.account.domain()))
            .map_err(|cause| ErrorKind::Invalid.because(cause))
    }

    async fn has_configured_password(&self, admin: &Admin) -> Result<bool> {
        let (outcome, _) = admin.verify_stored_password(&self.account, self.password(admin)?).await?;
        Ok(matches!(outcome, Outcome::Accepted(_)))
    }

    /// Bypasses the command `user.add`, which would audit each attempt while the account's shard has no leader yet.
    async fn create_account(&self, admin: &Arc<Admin>) -> Result<()> {
        let password = self.password(admin)?;
        admin.store.set_deployment_secret(MARKER, STARTED).await?;
        let name = admin.unrestricted_module_call().permit_name(&self.account).await?;
        admin.create_account(&name, password).await?;
        let input = json!({ "account": self.account.as_str() });
        audit::record_entry(admin, &caller(), "user.add", self.account.domain(), &input, None).await;
        Ok(())
    }

    async fn grant_role(&self, admin: &Arc<Admin>) -> Result<()> {
        // An account in `administration.admins` has the role already, and `role.grant` would refuse it.
        if !admin.config.admins.contains(&self.account) {
            let input = json!({ "account": self.account.as_str(), "role": "administrator" });
            admin.call_with_json(&caller(), "role.grant", input).await?;
        }
        tracing::info!(account = %self.account, "created the first administrator");
        Ok(())
    }
}

fn caller() -> Caller {
    Caller::unrestricted("the server", "server")
}
