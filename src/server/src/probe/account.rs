//! The probe's own account. Routers create it, so that the probe needs no privilege.
//!
//! The account's name is derived from its password. So no existing account's password is ever changed, and a new
//! password also works with a restored database.

use std::error::Error;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use vesta_engine::store::Store;
use vesta_modules::probe_name::{self, PREFIX, SUFFIX_BYTES};
use vesta_router::Router;
use vesta_wire::administration::{AccountAction, AccountCommand, Administration, AdministrationError};
use vesta_xmpp::BareJid;

use super::session::random_hex;

/// The account's name shows a part of the password's hash, so the password must be too long to guess.
const PASSWORD_LENGTH_MIN: usize = 20;
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The time for a new password to reach the probe and all routers. The previous account stays for that long.
const ROTATION_GRACE: Duration = Duration::from_secs(600);
/// The number of accounts that one check reads to find previous ones.
const LISTED_ACCOUNTS_MAX: u32 = 20;

type ProvisionResult = Result<(), Box<dyn Error + Send + Sync>>;

/// The account that belongs to a password.
pub(crate) fn for_password(password: &str, domain: &str) -> Result<BareJid, String> {
    if password.chars().count() < PASSWORD_LENGTH_MIN {
        return Err(format!(
            "the password of the probe's own account needs at least {PASSWORD_LENGTH_MIN} random characters"
        ));
    }
    let hash = digest(&SHA256, password.as_bytes());
    let suffix = hex::encode(&hash.as_ref()[..SUFFIX_BYTES]);
    BareJid::parse(&format!("{PREFIX}{suffix}@{domain}"))
        .map_err(|error| format!("{domain:?} is not a domain: {error}"))
}

/// Writes a random password that only this user can read, unless the file exists. Readers never see a partial file.
pub(crate) fn create_password_file(path: &Path) -> std::io::Result<()> {
    if path.try_exists()? {
        return Ok(());
    }
    let mut file = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(path))?;
    writeln!(file, "{}", random_hex().map_err(std::io::Error::other)?)?;
    file.as_file().sync_all()?;
    file.persist_noclobber(path)?;
    Ok(())
}

/// A router's task that creates the account whenever it is missing, and removes those of previous passwords.
pub(crate) struct Provisioner {
    pub password_file: PathBuf,
    pub domain: String,
    pub router: Arc<Router>,
    pub store: Arc<dyn Store>,
    pub administration: Arc<dyn Administration>,
}

impl Provisioner {
    /// Never returns. Logs each new error once.
    pub(crate) async fn run(self) {
        let mut last_error = None;
        loop {
            let error = self.provision().await.err().map(|error| error.to_string());
            if error != last_error
                && let Some(error) = &error
            {
                tracing::warn!(%error, "cannot set up the account for administration.probe_password_file; retrying");
            }
            last_error = error;
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    async fn provision(&self) -> ProvisionResult {
        let password = vesta_common::secret::read(&self.password_file)?;
        let account = for_password(&password, &self.domain)?;
        self.router.inspection.set_probe_account(account.clone());
        if self.store.account_exists(&account).await? {
            self.remove_previous_accounts(&account).await
        } else {
            self.create(&account, &password).await
        }
    }

    async fn remove_previous_accounts(&self, current: &BareJid) -> ProvisionResult {
        // A hyphen sorts before every hexadecimal digit, so the list starts just before the probe's accounts.
        let start = BareJid::parse(&format!("{PREFIX}-@{}", current.domain()))?;
        let mut records = self.store.accounts(current.domain(), Some(&start), LISTED_ACCOUNTS_MAX).await?;
        records.retain(|record| probe_name::matches(&record.account));
        let grace_start = crate::clock::now().0.saturating_sub(ROTATION_GRACE.as_millis() as u64);
        let is_rotation_recent = records.iter().any(|record| record.created_at.0 > grace_start);
        if is_rotation_recent {
            return Ok(());
        }
        for account in records.into_iter().map(|record| record.account).filter(|account| account != current) {
            let command = AccountCommand { account: account.clone(), action: AccountAction::Remove };
            match self.administration.run_account_command(command).await {
                Ok(_) => tracing::info!(%account, "removed the probe's previous account"),
                // Another router was first.
                Err(_) if !self.store.account_exists(&account).await? => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    async fn create(&self, account: &BareJid, password: &str) -> ProvisionResult {
        let action = AccountAction::Create { password: password.into() };
        match self.administration.run_account_command(AccountCommand { account: account.clone(), action }).await {
            Ok(_) => tracing::info!(%account, "created the probe's account"),
            // Another router was first.
            Err(AdministrationError::Exists) => {}
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }
}
