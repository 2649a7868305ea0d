//! Reads secrets from the configuration or from the files that it names. No error message contains a secret.

use std::path::{Path, PathBuf};

use vesta_connection_manager::ExternalAccount;
use vesta_notice::notice;
use vesta_storage::secrets::KEY_FILE_NAME;

use super::headers::Headers;
use super::{ConfigError, Settings};

/// A server's URL and the password that replaces the one in it. Not `Debug`, so that it cannot be logged.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    /// The URL.
    pub url: String,
    /// The content of the password file.
    pub password: Option<String>,
}

/// The database's URL and password.
///
/// # Errors
/// A file cannot be read or is empty.
pub fn storage_credentials(settings: &Settings) -> Result<Credentials, ConfigError> {
    let storage = &settings.storage;
    let url = read_secret_file("storage.url_file", storage.url_file.as_deref())?;
    Ok(Credentials {
        url: url.as_deref().unwrap_or(&storage.url).trim().to_owned(),
        password: read_secret_file("storage.password_file", storage.password_file.as_deref())?,
    })
}

/// The file with the key of the stored secrets. Routers get it with their certificates, because they share no data
/// directory.
pub(crate) fn key_file(Settings { storage, cluster, .. }: &Settings, data: &Path) -> PathBuf {
    match (&storage.secrets_key_file, &cluster.key) {
        (Some(path), _) => path.clone(),
        (None, Some(node_key)) if !cluster.join.is_empty() => node_key.with_file_name(KEY_FILE_NAME),
        (None, _) => data.join(KEY_FILE_NAME),
    }
}

/// The URL and password of the database's read replicas, if any are configured.
///
/// # Errors
/// A file cannot be read or is empty, both keys are set, or the database is SQLite.
pub fn replica_credentials(settings: &Settings) -> Result<Option<Credentials>, ConfigError> {
    let invalid = |reason: String| ConfigError::Invalid { key: "storage.replica_url", reason };
    let from_file = read_secret_file("storage.replica_url_file", settings.storage.replica_url_file.as_deref())?;
    let from_key = settings.storage.replica_url.clone().filter(|url| !url.trim().is_empty());
    let url = match (from_file, from_key) {
        (None, None) => return Ok(None),
        (Some(url), None) | (None, Some(url)) => url.trim().to_owned(),
        _ => return Err(invalid("set either storage.replica_url or storage.replica_url_file".into())),
    };
    let primary = storage_credentials(settings)?;
    if primary.url == "sqlite" {
        return Err(invalid("replicas need a PostgreSQL URL in storage.url".into()));
    }
    Ok(Some(Credentials { url, password: primary.password }))
}

/// The URL and password of Redis, if one is configured.
///
/// # Errors
/// A file cannot be read or is empty.
pub fn redis_credentials(settings: &Settings) -> Result<Option<Credentials>, ConfigError> {
    let redis = &settings.redis;
    let Some(url) = read_secret_file("redis.url_file", redis.url_file.as_deref())?.or_else(|| redis.url.clone()) else {
        return Ok(None);
    };
    let password = read_secret_file("redis.password_file", redis.password_file.as_deref())?;
    Ok(Some(Credentials { url: url.trim().to_owned(), password }))
}

/// The id and secret of the S3 access key, if one is configured.
///
/// # Errors
/// The file cannot be read or is empty.
pub fn s3_credentials(settings: &Settings) -> Result<Option<(String, vesta_xmpp::Secret)>, ConfigError> {
    let secret = read_secret_file("files.s3_secret_file", settings.files.s3_secret_file.as_deref())?;
    let (Some(id), Some(secret)) = (&settings.files.s3_access_key_id, secret) else { return Ok(None) };
    Ok(Some((id.clone(), secret.trim().into())))
}

/// The credentials for ACME's external account binding, if they are configured.
///
/// # Errors
/// The file cannot be read, or holds no key.
pub fn acme_external_account(settings: &Settings) -> Result<Option<ExternalAccount>, ConfigError> {
    const KEY: &str = "acme.eab_key_file";
    let key = read_secret_file(KEY, settings.acme.eab_key_file.as_deref())?;
    let (Some(id), Some(key)) = (&settings.acme.eab_key_id, key) else { return Ok(None) };
    let reason = "the file must hold only the CA's HMAC key, in base64url".into();
    ExternalAccount::new(id, &key).map(Some).ok_or(ConfigError::Invalid { key: KEY, reason })
}

/// The shared secret of Openfire's REST API.
///
/// # Errors
/// The file cannot be read or is empty.
pub fn openfire_secret(settings: &Settings) -> Result<Option<vesta_xmpp::Secret>, ConfigError> {
    Ok(read_secret_file("console.openfire_secret_file", settings.console.openfire_secret_file.as_deref())?
        .map(|secret| secret.trim().into()))
}

/// Each component's domain with its secret.
///
/// # Errors
/// A component has no secret or two, or its file cannot be read.
pub fn component_secrets(
    settings: &Settings,
) -> Result<std::collections::BTreeMap<String, vesta_xmpp::Secret>, ConfigError> {
    let mut secrets = std::collections::BTreeMap::new();
    for component in &settings.components.external {
        secrets.insert(component.domain.clone(), component_secret(component)?);
    }
    Ok(secrets)
}

/// The secret from exactly one of a component's keys `secret` and `secret_file`.
fn component_secret(component: &super::peers::External) -> Result<vesta_xmpp::Secret, ConfigError> {
    let from_file = read_secret_file("components.external.secret_file", component.secret_file.as_deref())?;
    match (from_file, component.secret.clone()) {
        (Some(secret), None) | (None, Some(secret)) if !secret.is_empty() => Ok(secret.as_str().into()),
        _ => Err(ConfigError::Invalid {
            key: "components.external.secret",
            reason: format!("{} needs either `secret` or `secret_file`", component.domain),
        }),
    }
}

/// The headers of OTLP requests.
///
/// # Errors
/// The file cannot be read or has an invalid line.
pub fn otlp_headers(settings: &Settings) -> Result<Headers, ConfigError> {
    const KEY: &str = "telemetry.headers_file";
    let lines = read_secret_file(KEY, settings.telemetry.headers_file.as_deref())?.unwrap_or_default();
    settings.telemetry.headers.with_lines(&lines).map_err(|reason| ConfigError::Invalid { key: KEY, reason })
}

/// Reads the TURN server's secret file, if one is needed, into the modules' configuration.
///
/// # Errors
/// A file cannot be read or is empty, or a TURN server has no secret.
pub fn load_module_secrets(modules: &mut vesta_modules::Config) -> Result<(), ConfigError> {
    const KEY: &str = "modules.external_services.secret_file";
    let turn = &mut modules.external_services;
    let uses_file = turn.needs_secret() && !turn.secret_file.is_empty();
    let file = uses_file.then(|| Path::new(&turn.secret_file));
    if let Some(secret) = read_secret_file(KEY, file)? {
        turn.secret = secret;
    }
    if turn.needs_secret() && turn.secret.is_empty() {
        let reason = notice!("turn-secret-missing", "a TURN server needs its shared secret: set this key, or `secret`");
        return Err(ConfigError::Coded { key: KEY, reason });
    }
    Ok(())
}

/// A file's text without a byte order mark and without line breaks at its end.
fn read_secret_file(key: &'static str, path: Option<&Path>) -> Result<Option<String>, ConfigError> {
    path.map(vesta_common::secret::read).transpose().map_err(|reason| ConfigError::Invalid { key, reason })
}

/// The former name of [`storage_credentials`].
#[deprecated(note = "renamed to `storage_credentials`")]
pub use storage_credentials as storage;

/// The former name of [`redis_credentials`].
#[deprecated(note = "renamed to `redis_credentials`")]
pub use redis_credentials as redis;

/// The former name of [`s3_credentials`].
#[deprecated(note = "renamed to `s3_credentials`")]
pub use s3_credentials as s3;

/// The former name of [`openfire_secret`].
#[deprecated(note = "renamed to `openfire_secret`")]
pub use openfire_secret as openfire;

/// The former name of [`component_secrets`].
#[deprecated(note = "renamed to `component_secrets`")]
pub use component_secrets as components;

/// The former name of [`load_module_secrets`].
#[deprecated(note = "renamed to `load_module_secrets`")]
pub use load_module_secrets as complete_modules;

#[cfg(test)]
mod tests {
    use super::*;

    fn read_bytes(content: &[u8]) -> Result<Option<String>, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), content).unwrap();
        read_secret_file("storage.password_file", Some(file.path())).map_err(|error| error.to_string())
    }

    #[test]
    fn editors_line_endings_and_byte_order_marks_are_not_part_of_a_secret() {
        for content in [" s3 ", " s3 \n", " s3 \r\n", "\u{feff} s3 \r\n\r\n"] {
            assert_eq!(read_bytes(content.as_bytes()), Ok(Some(" s3 ".into())));
        }
    }

    #[test]
    fn unusable_file_is_refused_with_key_and_cause() {
        for (content, cause) in [(&b"\n"[..], "empty"), (b"\xff\xfes\x003\x00", "UTF-8"), (&[b'a'; 70_000], "64 KiB")] {
            let error = read_bytes(content).unwrap_err();
            assert!(error.contains("storage.password_file") && error.contains(cause), "{error}");
        }
    }
}
