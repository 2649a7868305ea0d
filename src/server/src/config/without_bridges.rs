//! Replaces `bridges.rs` in a build without the feature `bridges`.

use futures_util::future::BoxFuture;
use tokio_util::sync::CancellationToken;

use super::{ConfigError, Settings};

pub(crate) fn has_local(_: &Settings) -> bool {
    false
}

pub(crate) fn build(
    _: &Settings,
    _: &CancellationToken,
) -> Result<Vec<BoxFuture<'static, Result<(), String>>>, String> {
    Ok(Vec::new())
}

/// Removes the table `bridges` if it declares no bridge, as in the default file of a complete build.
pub(super) fn remove_empty_table(file: &mut toml::Table) -> Result<(), ConfigError> {
    let is_empty_list = |value: &toml::Value| value.as_array().is_some_and(Vec::is_empty);
    match file.remove("bridges") {
        None => Ok(()),
        Some(toml::Value::Table(protocols)) if protocols.values().all(is_empty_list) => Ok(()),
        Some(_) => Err(ConfigError::Invalid {
            key: "bridges",
            reason: "this binary was built without the Cargo feature `bridges`; build it with that feature, or remove the table"
                .into(),
        }),
    }
}
