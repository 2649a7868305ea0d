//! Loads the data key. It is not cached: secrets are seldom read, and every router must notice at once when encryption
//! is turned on.

use std::path::{Path, PathBuf};

use vesta_engine::StoreError;

use super::cipher::{Cipher, is_encrypted};
use super::key_file;
use crate::store::SqlStore;

/// The row of `deployment_secrets` with the encrypted data key.
pub(crate) const DATA_KEY_ROW: &str = "data-key";

pub(super) enum DataKey {
    /// Encryption has not been turned on.
    Off,
    Ready(Box<Cipher>),
    /// The key file is missing or wrong. Holds the cause and the remedy.
    Lost(String),
}

impl DataKey {
    /// The form in which a secret is stored.
    pub(super) fn encrypt(&self, name: &str, value: &[u8]) -> Result<Vec<u8>, StoreError> {
        match self {
            Self::Off => Ok(value.to_vec()),
            Self::Ready(cipher) => cipher.encrypt(name, value).map(String::into_bytes),
            Self::Lost(problem) => Err(StoreError::Broken(problem.clone())),
        }
    }

    /// `None` if the secret is lost.
    pub(super) fn decrypt(&self, name: &str, stored: &[u8]) -> Option<Vec<u8>> {
        match self {
            _ if !is_encrypted(stored) => Some(stored.to_vec()),
            Self::Ready(cipher) => cipher.decrypt(name, stored),
            Self::Off | Self::Lost(_) => None,
        }
    }
}

impl SqlStore {
    /// Names the key file, which need not exist yet.
    pub fn with_key_file(mut self, path: PathBuf) -> Self {
        self.key_file = path;
        self
    }

    pub(super) async fn data_key(&self) -> Result<DataKey, StoreError> {
        let Some(stored) = self.find_deployment_secret(DATA_KEY_ROW).await? else { return Ok(DataKey::Off) };
        Ok(match decrypt_data_key(&self.key_file, &stored) {
            Ok(key) => DataKey::Ready(Box::new(Cipher::new(&key)?)),
            Err(cause) => DataKey::Lost(format!(
                "cannot decrypt the stored secrets: {cause}. Restore that file (storage.secrets_key_file) and restart. If no copy \
                 exists, run `vesta ctl secrets reset`"
            )),
        })
    }
}

pub(crate) fn decrypt_data_key(path: &Path, stored: &[u8]) -> Result<Vec<u8>, String> {
    let key = key_file::read(path)?.decrypt(DATA_KEY_ROW, stored);
    key.ok_or_else(|| format!("{} is not this database's key", path.display()))
}
