//! Says which values are secrets, and converts them on their way to and from the database.
//!
//! A secret is *lost* if this process cannot decrypt it, for example because the key file is missing. A *stand-in* is
//! an unguessable value that takes its place.

use std::sync::LazyLock;

use aws_lc_rs::hmac::{HMAC_SHA256, Key, sign};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use bytes::Bytes;
use serde_json::Value;
use vesta_engine::StoreError;
use vesta_engine::store::Change;
use vesta_xmpp::BareJid;

use super::cipher::{is_encrypted, random_key};
use super::data_key::DataKey;
use crate::store::SqlStore;
use crate::store::administration::settings::StoredSetting;

/// The deployment secrets that sign credentials. Only these are encrypted: stored data depends on the other deployment
/// secrets, so they must survive the loss of the key file.
pub(super) const SIGNING_KEYS: [&str; 4] = ["fast-tokens", "dialback", "delegation", "second-factor"];
/// The identity providers' run-time settings that hold a password or a shared key. The length is part of the released
/// type.
pub const SECRET_SETTINGS: [&str; 3] =
    ["authentication.ldap.bind_password", "authentication.oidc.client_secret", "authentication.jwt.secret"];
/// The first bytes of a value of the module `shared_state`. The module's leases begin with other bytes and are not
/// encrypted, so they keep working without the key.
pub(super) const SHARED_VALUE_START: &[u8] = b"<value";
/// A stand-in is a URL that never resolves, so that it is valid for a webhook's URL as well as for a key.
const STAND_IN_PREFIX: &str = "https://lost-secret.invalid/";

/// Returns the value that replaces a lost secret in this process. Omitting the secret could turn a check off, or
/// invalidate all run-time settings. A stand-in may be sent to another server as a password, so it is an HMAC of
/// `name`, and reveals nothing about the stand-ins of other secrets.
fn stand_in(name: &str) -> Result<String, StoreError> {
    static SEED: LazyLock<Result<String, StoreError>> = LazyLock::new(random_key);
    let key = Key::new(HMAC_SHA256, SEED.as_ref().map_err(StoreError::clone)?.as_bytes());
    Ok(format!("{STAND_IN_PREFIX}{}", BASE64_URL_SAFE_NO_PAD.encode(sign(&key, name.as_bytes()))))
}

/// Whether a run-time setting holds a password or a shared key.
pub fn is_secret_setting(key: &str) -> bool {
    SECRET_SETTINGS.contains(&key) || key == "smtp.password"
}

/// The secret fields of a setting that is a JSON object, no fields if all of it is secret, or `None` if it has no
/// secret.
fn secret_fields(key: &str) -> Option<&'static [&'static str]> {
    match key {
        "grpc" => Some(&["secret"]),
        // Many services put a token into a webhook's URL.
        "webhooks" => Some(&["secret", "url"]),
        _ if key == "certificate" || is_secret_setting(key) => Some(&[]),
        _ => None,
    }
}

/// Replaces each secret in a setting with the result of `convert`, which gets the secret's name and value.
pub(super) fn map_secrets(
    scope: &str,
    key: &str,
    value: &str,
    mut convert: impl FnMut(&str, &[u8]) -> Result<Vec<u8>, StoreError>,
) -> Result<String, StoreError> {
    if value.is_empty() {
        return Ok(value.into());
    }
    let Some(fields) = secret_fields(key) else { return Ok(value.into()) };
    let mut convert_text = |field: &str, text: &str| -> Result<String, StoreError> {
        // The name is part of the stored format.
        let name = if scope.is_empty() { field.to_owned() } else { format!("{field} of {scope}") };
        String::from_utf8(convert(&name, text.as_bytes())?)
            .map_err(|_| StoreError::Broken(format!("{name} is not text")))
    };
    if fields.is_empty() {
        return convert_text(key, value);
    }
    // The validation of the settings reports invalid JSON.
    let Ok(mut object) = serde_json::from_str::<Value>(value) else { return Ok(value.into()) };
    for &field in fields {
        if let Some(Value::String(text)) = object.get_mut(field)
            && !text.is_empty()
        {
            *text = convert_text(field, text.as_str())?;
        }
    }
    Ok(object.to_string())
}

fn is_shared_state(entity: &BareJid, key: &str) -> bool {
    key == "value" && entity.domain().starts_with("shared-state.")
}

impl SqlStore {
    pub(crate) async fn encrypt_setting(&self, scope: &str, key: &str, value: &str) -> Result<String, StoreError> {
        if secret_fields(key).is_none() {
            return Ok(value.into());
        }
        let data_key = self.data_key().await?;
        map_secrets(scope, key, value, |name, secret| {
            let stored = data_key.encrypt(name, secret)?;
            // A command that changes one field writes back the others, so a stand-in can arrive here. It must not be
            // stored.
            if secret.starts_with(STAND_IN_PREFIX.as_bytes()) {
                return Err(StoreError::Broken(format!("the {name} is lost; enter it again")));
            }
            Ok(stored)
        })
    }

    /// Decrypts the settings' secrets in place. Returns the names of the secrets that are lost, and have got a
    /// stand-in.
    pub(crate) async fn decrypt_settings(&self, settings: &mut [StoredSetting]) -> Result<Vec<String>, StoreError> {
        let mut lost = Vec::new();
        if settings.iter().all(|it| secret_fields(&it.key).is_none()) {
            return Ok(lost);
        }
        let data_key = self.data_key().await?;
        for setting in settings {
            setting.value = map_secrets(&setting.scope, &setting.key, &setting.value, |name, stored| {
                if let Some(secret) = data_key.decrypt(name, stored) {
                    return Ok(secret);
                }
                lost.push(name.to_owned());
                stand_in(name).map(String::into_bytes)
            })?;
        }
        Ok(lost)
    }

    /// Reads a deployment secret, after storing `fresh` if there is none. A lost one gets a stand-in, so that a
    /// password login that asks for a FAST token still succeeds.
    pub(crate) async fn load_or_create_secret(&self, name: &str, fresh: &[u8]) -> Result<Vec<u8>, StoreError> {
        use crate::database::Value::{Bytes, Text};

        let mut data_key = if SIGNING_KEYS.contains(&name) { self.data_key().await? } else { DataKey::Off };
        if matches!(data_key, DataKey::Lost(_)) {
            return stand_in(name).map(String::into_bytes);
        }
        let fresh = data_key.encrypt(name, fresh)?;
        let sql = "INSERT INTO deployment_secrets (name, value) VALUES ($1, $2) ON CONFLICT (name) DO NOTHING";
        self.reader.fetch_rows(sql, &[Text(name), Bytes(&fresh)]).await?;
        let stored = self.find_deployment_secret(name).await?;
        let stored = stored.ok_or_else(|| StoreError::Broken("the deployment secret was not stored".into()))?;
        // Another router may have turned encryption on meanwhile.
        if matches!(data_key, DataKey::Off) && is_encrypted(&stored) {
            data_key = self.data_key().await?;
        }
        data_key.decrypt(name, &stored).ok_or_else(|| undecryptable(name))
    }

    pub(crate) async fn encrypt_shared_state(
        &self,
        entity: &BareJid,
        changes: &mut [Change],
    ) -> Result<(), StoreError> {
        for change in changes {
            if let Change::DataPut { key, value } = change
                && is_shared_state(entity, key)
                && value.starts_with(SHARED_VALUE_START)
            {
                // Boxed, so that the futures of all other writes stay small.
                *value = Box::pin(self.data_key()).await?.encrypt(entity.as_str(), &value[..])?.into();
            }
        }
        Ok(())
    }

    /// Decrypts a value of the module `shared_state`, and passes other values through. A lost value is an error,
    /// because its owner would overwrite a value that seemed to be missing.
    pub(crate) async fn decrypt_shared_state(
        &self,
        entity: &BareJid,
        key: &str,
        stored: Option<Bytes>,
    ) -> Result<Option<Bytes>, StoreError> {
        match stored {
            Some(stored) if is_shared_state(entity, key) && is_encrypted(&stored) => {
                let value = Box::pin(self.data_key()).await?.decrypt(entity.as_str(), &stored);
                Ok(Some(value.ok_or_else(|| undecryptable(entity.as_str()))?.into()))
            }
            other => Ok(other),
        }
    }
}

fn undecryptable(name: &str) -> StoreError {
    StoreError::Broken(format!("cannot decrypt {name}; restore the key file, or run `vesta ctl secrets reset`"))
}
