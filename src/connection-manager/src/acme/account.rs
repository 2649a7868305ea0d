//! Loads, registers and updates the one ACME account that all connection managers use.
//!
//! The account is stored in the *shared state*, which is the key-value data that the managers share through the
//! database. A *binding* ties a new ACME account to an existing account at the CA (RFC 8555 §7.3.4).

use std::time::Duration;

use instant_acme::{Account, ExternalAccountKey, NewAccount};
use vesta_common::backoff::Backoff;

use super::error::Error;
use super::server::Server;
use crate::config::acme::AcmeConfig;
use crate::state::shared_state::SharedState;

const LEASE_POLL_INTERVAL: Duration = Duration::from_millis(250);
const CONTACT_RETRY_MIN: Duration = Duration::from_secs(2);
const CONTACT_RETRY_MAX: Duration = Duration::from_secs(3600);

/// Tells the CA if `acme.email` has changed. Orders do not wait for this, so a refused address blocks no renewal.
pub(super) async fn synchronize_contact(config: &AcmeConfig, state: SharedState<'_>) {
    let attempt = || async {
        AccountSource { config, state, server: &Server::new(config)?, rejected_key: None }.update_contact().await
    };
    let mut backoff = Backoff::new(CONTACT_RETRY_MIN, CONTACT_RETRY_MAX);
    while let Err(error) = Box::pin(attempt()).await {
        tracing::warn!(%error, "cannot update the ACME account's contact address");
        let is_transient = error.is_outage() || error.is("badNonce");
        if error.is("rateLimited") {
            // From now on, every retry waits for the longest delay.
            backoff = Backoff::new(CONTACT_RETRY_MAX, CONTACT_RETRY_MAX);
        } else if !is_transient {
            return;
        }
        tokio::time::sleep(backoff.next_delay()).await;
    }
}

/// Provides the ACME account from the shared state, and registers one if there is none.
pub(super) struct AccountSource<'a> {
    pub(super) config: &'a AcmeConfig,
    pub(super) state: SharedState<'a>,
    pub(super) server: &'a Server,
    /// The key thumbprint of an account that the CA no longer accepts.
    pub(super) rejected_key: Option<String>,
}

impl AccountSource<'_> {
    /// Returns the stored account. Without one, registers it, or waits for the manager that is doing so.
    pub(super) async fn get(&self) -> Result<Account, Error> {
        let requires_binding = self.server.directory().await?["meta"]["externalAccountRequired"] == true;
        let lease = self.config.shared_state_key("account lease", "");
        loop {
            if let Some(account) = self.load().await? {
                return Ok(account);
            }
            if requires_binding && self.config.external_account.is_none() {
                return Err(Error::BindingRequired);
            }
            // Only the holder of the lease registers, because CAs limit registrations, and some accept a binding key
            // only once.
            let outcome_if_leased = self.state.with_lease(&lease, Box::pin(self.load_or_register())).await?;
            if let Some(outcome) = outcome_if_leased {
                return outcome;
            }
            tokio::time::sleep(LEASE_POLL_INTERVAL).await;
        }
    }

    /// The shared-state key for `kind`. It includes the external account's key id, because an ACME account cannot be
    /// bound to a second external account.
    fn storage_key(&self, kind: &str) -> String {
        self.config.shared_state_key(kind, self.config.external_account.as_ref().map_or("", |it| &it.key_id))
    }

    fn contact(&self) -> Option<String> {
        self.config.email.as_ref().map(|email| format!("mailto:{email}"))
    }

    /// Sends the configured contact address to the CA, unless the shared state shows that the CA already has it.
    async fn update_contact(&self) -> Result<(), Error> {
        let key = self.storage_key("contact");
        let contact = self.contact();
        let value = serde_json::to_string(&contact)?;
        if self.state.get(&key).await?.as_ref() == Some(&value) {
            return Ok(());
        }
        // Without an account there is nothing to update, because the registration will carry the address.
        let Some(account) = self.load().await? else { return Ok(()) };
        account.update_contacts(contact.as_deref().as_slice()).await?;
        self.state.put(&key, &value).await?;
        tracing::info!(contact, "updated the ACME account's contact address");
        Ok(())
    }

    /// Returns the stored account, or `None` if there is none or the CA has rejected its key.
    async fn load(&self) -> Result<Option<Account>, Error> {
        let Some(credentials) = self.state.get(&self.storage_key("account")).await? else { return Ok(None) };
        let builder = Account::builder_with_http(Box::new(self.server.clone()));
        let account = builder.from_credentials(serde_json::from_str(&credentials)?).await?;
        let is_rejected = self.rejected_key.as_deref() == Some(account.key_thumbprint());
        Ok(if is_rejected { None } else { Some(account) })
    }

    /// Registers and stores an account, unless another manager has done so before this one got the lease.
    async fn load_or_register(&self) -> Result<Account, Error> {
        if let Some(account) = self.load().await? {
            return Ok(account);
        }
        let contact = self.contact();
        let contact = contact.as_deref();
        let new =
            NewAccount { contact: contact.as_slice(), terms_of_service_agreed: true, only_return_existing: false };
        let binding =
            self.config.external_account.as_ref().map(|it| ExternalAccountKey::new(it.key_id.clone(), it.key.expose()));
        let builder = Account::builder_with_http(Box::new(self.server.clone()));
        let created = builder.create(&new, self.server.directory_url.clone(), binding.as_ref()).await;
        let (account, credentials) = created.map_err(|error| match Error::from(error) {
            error if binding.is_some() && (error.is("unauthorized") || error.is("malformed")) => {
                Error::Other(format!("{error}; check acme.eab_key_id and acme.eab_key_file"))
            }
            error => error,
        })?;
        self.state.put(&self.storage_key("account"), &serde_json::to_string(&credentials)?).await?;
        self.state.put(&self.storage_key("contact"), &serde_json::to_string(&contact)?).await?;
        Ok(account)
    }
}
