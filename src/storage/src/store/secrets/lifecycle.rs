//! Turns encryption on, reports and repairs a lost key, and changes the key file. Each write is conditional on the
//! value that was read, so these functions can be repeated, and can run on several routers at once.
//!
//! The secrets are encrypted with a *data key*, which is stored in the database, itself encrypted with the *key file*.
//! A key or a secret is *lost* if this process cannot decrypt it.

use std::path::Path;

use vesta_engine::StoreError;

use super::cipher::{is_encrypted, random_key};
use super::data_key::{DATA_KEY_ROW, DataKey, decrypt_data_key};
use super::key_file::{self, create_key_file};
use super::values::{SHARED_VALUE_START, SIGNING_KEYS, map_secrets};
use crate::store::SqlStore;
use crate::store::administration::settings::StoredSetting;

/// Why the encryption of secrets cannot be changed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SecretsError {
    /// A key file is missing, unusable or wrong.
    #[error("{0}")]
    Key(String),
    /// A statement has failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl SqlStore {
    /// Whether no router has created a shard on this database yet.
    pub async fn is_new_installation(&self) -> Result<bool, StoreError> {
        Ok(self.query("SELECT name FROM deployment_counters WHERE name = 'generation'", &[]).await?.is_empty())
    }

    /// Whether encryption has been turned on.
    pub async fn encrypts_secrets(&self) -> Result<bool, StoreError> {
        Ok(self.find_deployment_secret(DATA_KEY_ROW).await?.is_some())
    }

    /// The cause and the remedy, if this process cannot decrypt some secrets.
    pub async fn secrets_problem(&self) -> Result<Option<String>, StoreError> {
        // This read comes first, because it does not wait for an unavailable database.
        let mut settings = self.stored_settings().await?;
        if let DataKey::Lost(problem) = self.data_key().await? {
            return Ok(Some(problem));
        }
        let lost = self.decrypt_settings(&mut settings).await?;
        if lost.is_empty() {
            return Ok(None);
        }
        Ok(Some(format!("cannot decrypt the stored secrets; enter these again: {}", lost.join(", "))))
    }

    /// Turns encryption on, and encrypts the secrets that are still plaintext. Returns the number of changed rows.
    /// Only a single process may create a missing key file, because a cluster's routers need the same one.
    pub async fn encrypt_secrets(&self, may_create_key: bool) -> Result<usize, SecretsError> {
        if !self.encrypts_secrets().await? {
            self.replace_data_key(None, random_key()?.as_bytes(), may_create_key).await?;
        }
        let data_key = self.usable_data_key().await?;
        let mut count = self.encrypt_stored_settings(&data_key).await?;
        count += self.encrypt_stored_signing_keys(&data_key).await?;
        count += self.encrypt_stored_shared_state(&data_key).await?;
        Ok(count)
    }

    /// Encrypts the signing keys that are still plaintext, and returns their number.
    async fn encrypt_stored_signing_keys(&self, data_key: &DataKey) -> Result<usize, StoreError> {
        let mut count = 0;
        for name in SIGNING_KEYS {
            if let Some(old) = self.find_deployment_secret(name).await?
                && !is_encrypted(&old)
            {
                let new = data_key.encrypt(name, &old)?;
                count += usize::from(self.replace_deployment_secret(name, Some(&old), &new).await?);
            }
        }
        Ok(count)
    }

    /// Encrypts the values of the module `shared_state` that are still plaintext, and returns their number.
    async fn encrypt_stored_shared_state(&self, data_key: &DataKey) -> Result<usize, StoreError> {
        let mut count = 0;
        for (entity, old) in self.shared_state_rows().await? {
            if old.starts_with(SHARED_VALUE_START) {
                let sql = "UPDATE account_data SET value = $3 WHERE account = $1 AND key = 'value' AND value = $2 RETURNING key";
                let new = data_key.encrypt(&entity, &old)?;
                let params = [entity.as_str().into(), old.as_slice().into(), new.as_slice().into()];
                count += self.query(sql, &params).await?.len();
            }
        }
        Ok(count)
    }

    /// Replaces a lost data key, and deletes the lost secrets that Vesta can generate again. Lost settings stay until
    /// they are replaced.
    pub async fn reset_secrets(&self, may_create_key: bool) -> Result<(), SecretsError> {
        let Some(stored) = self.find_deployment_secret(DATA_KEY_ROW).await? else { return Ok(()) };
        let is_data_key_lost = decrypt_data_key(&self.key_file, &stored).is_err();
        if is_data_key_lost {
            self.replace_data_key(Some(&stored), random_key()?.as_bytes(), may_create_key).await?;
        }
        let data_key = self.usable_data_key().await?;
        for name in SIGNING_KEYS {
            let Some(old) = self.find_deployment_secret(name).await? else { continue };
            let is_lost = data_key.decrypt(name, &old).is_none();
            if is_lost {
                self.delete_deployment_secret_if_equal(name, &old).await?;
            }
        }
        for (entity, old) in self.shared_state_rows().await? {
            if data_key.decrypt(&entity, &old).is_none() {
                let sql = "DELETE FROM account_data WHERE account = $1 AND key = 'value' AND value = $2";
                self.query(sql, &[entity.as_str().into(), old.as_slice().into()]).await?;
            }
        }
        Ok(())
    }

    /// Makes the secrets of a copied database readable with this store's key file, instead of the original's.
    pub async fn adopt_secrets(&self, original_key_file: &Path) -> Result<(), SecretsError> {
        let Some(stored) = self.find_deployment_secret(DATA_KEY_ROW).await? else { return Ok(()) };
        if decrypt_data_key(&self.key_file, &stored).is_ok() {
            return Ok(());
        }
        let key = decrypt_data_key(original_key_file, &stored).map_err(SecretsError::Key)?;
        let may_create_key = false;
        self.replace_data_key(Some(&stored), &key, may_create_key).await
    }

    async fn usable_data_key(&self) -> Result<DataKey, SecretsError> {
        match self.data_key().await? {
            DataKey::Lost(problem) => Err(SecretsError::Key(problem)),
            usable => Ok(usable),
        }
    }

    /// Encrypts `key` with the key file, and stores it in place of `old`. If another router has changed the row first,
    /// that router's key stays.
    async fn replace_data_key(&self, old: Option<&[u8]>, key: &[u8], may_create_key: bool) -> Result<(), SecretsError> {
        let path = &self.key_file;
        if may_create_key {
            create_key_file(path)
                .map_err(|error| SecretsError::Key(format!("cannot create {}: {error}", path.display())))?;
        }
        let cipher = key_file::read(path).map_err(|cause| {
            SecretsError::Key(format!("{cause}; every router needs the same key file (storage.secrets_key_file)"))
        })?;
        self.replace_deployment_secret(DATA_KEY_ROW, old, cipher.encrypt(DATA_KEY_ROW, key)?.as_bytes()).await?;
        Ok(())
    }

    /// Encrypts the settings' secrets that are still plaintext, and returns the number of changed settings.
    async fn encrypt_stored_settings(&self, data_key: &DataKey) -> Result<usize, StoreError> {
        let mut count = 0;
        for StoredSetting { scope, key, value, .. } in self.stored_settings().await? {
            let new = map_secrets(&scope, &key, &value, |name, stored| {
                if is_encrypted(stored) { Ok(stored.to_vec()) } else { data_key.encrypt(name, stored) }
            })?;
            if new != value {
                let sql =
                    "UPDATE runtime_settings SET value = $4 WHERE scope = $1 AND key = $2 AND value = $3 RETURNING key";
                let params = [scope.as_str().into(), key.as_str().into(), value.as_str().into(), new.as_str().into()];
                count += self.query(sql, &params).await?.len();
            }
        }
        Ok(count)
    }

    /// All values of the module `shared_state`, each with its entity.
    async fn shared_state_rows(&self) -> Result<Vec<(String, Vec<u8>)>, StoreError> {
        let sql = "SELECT account, value FROM account_data WHERE key = 'value' AND account LIKE '%@shared-state.%'";
        self.query(sql, &[]).await?.iter().map(|row| Ok((row.text("account")?, row.bytes("value")?))).collect()
    }
}
