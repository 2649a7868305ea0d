//! The probe's own account. Routers create it, so that the probe needs no privilege.
//!
//! The account's name is derived from its password. So no existing account's password is ever changed, and a new password also works
//! with a restored database.

use std::error::Error;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use vesta_engine::store::Store;
use vesta_wire::administration::{AccountAction, AccountCommand, Administration, AdministrationError};
use vesta_xmpp::BareJid;

use super::session::random_hex;

/// The account's name shows a part of the password's hash, so the password must be too long to guess.
const PASSWORD_LENGTH_MIN: usize = 20;
const NAME_HASH_BYTES: usize = 5;
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The account that belongs to a password.
pub(crate) fn for_password(password: &str, domain: &str) -> Result<BareJid, String> {
    if password.chars().count() < PASSWORD_LENGTH_MIN {
        return Err(format!(
            "the password of the probe's own account needs at least {PASSWORD_LENGTH_MIN} random characters"
        ));
    }
    let hash = digest(&SHA256, password.as_bytes());
    let suffix: String = hash.as_ref()[..NAME_HASH_BYTES].iter().map(|byte| format!("{byte:02x}")).collect();
    BareJid::parse(&format!("vesta-probe-{suffix}@{domain}"))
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

/// A router's task that creates the account whenever it is missing.
pub(crate) struct Provisioner {
    pub password_file: PathBuf,
    pub domain: String,
    pub store: Arc<dyn Store>,
    pub administration: Arc<dyn Administration>,
}

impl Provisioner {
    /// Never returns. Logs each new error once.
    pub(crate) async fn run(self) {
        let mut last_error = None;
        loop {
            let error = self.create_if_missing().await.err().map(|error| error.to_string());
            if error != last_error
                && let Some(error) = &error
            {
                tracing::warn!(%error, "cannot set up the account for administration.probe_password_file; retrying");
            }
            last_error = error;
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    async fn create_if_missing(&self) -> Result<(), Box<dyn Error + Send + Sync>> {
        let password = vesta_common::secret::read(&self.password_file)?;
        let account = for_password(&password, &self.domain)?;
        if self.store.account_exists(&account).await? {
            return Ok(());
        }
        let action = AccountAction::Create { password: password.as_str().into() };
        match self.administration.run_account_command(AccountCommand { account: account.clone(), action }).await {
            Ok(_) => tracing::info!(%account, "created the probe's account"),
            // Another router was first.
            Err(AdministrationError::Exists) => {}
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }
}
