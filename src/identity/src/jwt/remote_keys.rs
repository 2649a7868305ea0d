//! Fetches and caches the key set at `jwks_url`.

use std::sync::Arc;

use reqwest::{Method, StatusCode};
use tokio::time::Instant;
use url::Url;
use vesta_common::http::{AllowList, Client};

use super::{Config, PROVIDER_NAME};
use crate::metrics;
use crate::token::DOCUMENT_BYTES_MAX;
use crate::token::cache::{Cache, REMOTE_TTL};
use crate::token::keys::KeySet;

#[derive(Debug)]
pub(super) struct RemoteKeys {
    url: Url,
    http: Client,
    cache: Cache<KeySet>,
}

impl RemoteKeys {
    /// Sends no request yet. The operator has chosen the URL, so its host may have a private address.
    pub(super) fn new(url: Url, config: &Config) -> Result<Self, String> {
        let allowed = AllowList { host: url.host_str().map(str::to_owned), ..AllowList::default() };
        let http = Client::new(allowed, config.ca_file.as_deref(), config.timeout.0)
            .map_err(|cause| format!("ca_file: {cause}"))?;
        Ok(Self {
            url,
            http,
            cache: Cache::new(REMOTE_TTL, "the app's key set is unavailable; run `vesta ctl jwt test`"),
        })
    }

    /// Returns the cached keys. Fetches them first if they have expired, or were loaded before `loaded_since`.
    pub(super) async fn get(&self, loaded_since: Option<Instant>) -> Result<Arc<KeySet>, String> {
        let load = async {
            let keys = Box::pin(self.fetch()).await;
            metrics::count_request(PROVIDER_NAME, "keys", keys.is_ok());
            keys.map_err(|cause| format!("cannot fetch the key set: {cause}"))
        };
        self.cache.get(loaded_since, load).await
    }

    /// Downloads the document at the URL, which is either a key set or a JSON object of certificates.
    async fn fetch(&self) -> Result<KeySet, String> {
        let request = self.http.request(Method::GET, self.url.as_str())?;
        let (status, body) = vesta_common::http::send(request, DOCUMENT_BYTES_MAX)
            .await
            .map_err(|cause| format!("{cause}; check jwks_url, ca_file and the network"))?;
        let without_bom = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&body);
        let document: serde_json::Value = serde_json::from_slice(without_bom).unwrap_or_default();
        let keys = if status != StatusCode::OK {
            None
        } else if document["keys"].is_array() {
            Some(KeySet::parse(&document))
        } else {
            KeySet::from_certificates(&document)
        };
        keys.ok_or_else(|| match document["jwks_uri"].as_str() {
            Some(url) => format!("this is the issuer's discovery document; set jwks_url to {url:?}"),
            None => format!("the server has answered {status} without a key set; check jwks_url"),
        })
    }
}
