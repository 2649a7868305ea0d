//! The table `[console]`.

use std::net::SocketAddr;
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ConfigError, address};

/// The web console and the REST APIs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Console {
    /// `false` closes the listener.
    pub enabled: bool,
    /// Listen address. It is plain HTTP, so put a proxy with TLS in front of a public one. Default: `127.0.0.1:9090` for `vesta serve`,
    /// and none in a cluster.
    #[serde(deserialize_with = "address::optional")]
    pub http: Option<SocketAddr>,
    /// The URL at which people reach the console, without a path. An `http://` URL allows logins without TLS.
    pub public_url: Option<String>,
    /// File with a shared secret for Openfire's REST API, so that scripts can keep theirs. An API token works in its place too.
    pub openfire_secret_file: Option<PathBuf>,
}

impl Default for Console {
    fn default() -> Self {
        Self { enabled: true, http: None, public_url: None, openfire_secret_file: None }
    }
}

impl Console {
    pub(super) fn validate(&self) -> Result<(), ConfigError> {
        let Some(url) = &self.public_url else { return Ok(()) };
        super::web::base_url("console.public_url", url)?;
        if url.trim_end_matches('/').matches('/').count() > 2 {
            let reason = "the console needs a host name or port of its own, without a path".into();
            return Err(ConfigError::Invalid { key: "console.public_url", reason });
        }
        Ok(())
    }
}
