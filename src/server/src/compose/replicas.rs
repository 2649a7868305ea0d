//! Applies `storage.replica_url`.

use vesta_storage::{OpenError, PostgresConnector, SqlStore};

use crate::config::secrets::{self, Credentials};
use crate::config::{ConfigError, Settings};

/// Checks the replicas' configuration without connecting.
pub(crate) fn check(settings: &Settings) -> Result<(), ConfigError> {
    let Some(replicas) = secrets::replica_credentials(settings)? else { return Ok(()) };
    PostgresConnector::new(&replicas.url, None).map(drop).map_err(invalid_url)
}

/// Replaces the store's replicas.
pub(super) fn apply(store: &SqlStore, replicas: Option<&Credentials>) -> Result<(), ConfigError> {
    let password = replicas.and_then(|it| it.password.as_deref());
    store.set_replica_url(replicas.map(|it| it.url.as_str()), password).map_err(invalid_url)
}

/// Converts the store's error to one about `storage.replica_url`, without the store's advice about `storage.url`.
fn invalid_url(error: OpenError) -> ConfigError {
    let reason = match error {
        OpenError::Url(reason) => reason,
        other => other.to_string(),
    };
    ConfigError::Invalid { key: "storage.replica_url", reason }
}
