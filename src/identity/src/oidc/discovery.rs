//! The provider's metadata and signing keys, cached. An unknown key id reloads them, so a rotation takes effect at once.

use std::sync::Arc;
use std::time::Duration;

use jsonwebtoken::jwk::{Jwk, PublicKeyUse};
use reqwest::{Method, RequestBuilder, StatusCode};
use serde::Deserialize;
use serde_json::Value;
use tokio::time::Instant;

use super::config::parse_secure_url;
use super::{Failure, Oidc};
use crate::metrics;

/// After this time, a key that the provider has withdrawn is no longer accepted.
const CACHE_TTL: Duration = Duration::from_secs(600);
/// How long the cache stays in use while the provider is unavailable.
const STALE_AGE_MAX: Duration = Duration::from_secs(24 * 3600);
/// The minimum time between two loads, however many tokens name unknown keys.
const RELOAD_INTERVAL_MIN: Duration = Duration::from_secs(1);
const RESPONSE_BYTES_MAX: usize = 1024 * 1024;

/// The provider's metadata (OpenID Connect Discovery §3).
#[derive(Debug, Deserialize)]
pub(super) struct Metadata {
    issuer: String,
    jwks_uri: String,
    pub(super) authorization_endpoint: Option<String>,
    pub(super) token_endpoint: Option<String>,
    pub(super) userinfo_endpoint: Option<String>,
    pub(super) introspection_endpoint: Option<String>,
}

#[derive(Debug)]
pub(super) struct ProviderInfo {
    pub(super) metadata: Metadata,
    pub(super) keys: Vec<Jwk>,
    loaded_at: Instant,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Cache {
    current: Option<Arc<ProviderInfo>>,
    /// When the last load finished, and its error if it failed.
    last_attempt: Option<(Instant, Option<String>)>,
}

impl Oidc {
    pub(super) fn request(&self, method: Method, url: &str) -> Result<RequestBuilder, Failure> {
        parse_secure_url(url)
            .ok_or_else(|| Failure::Unavailable(format!("the provider names an endpoint without HTTPS: {url:?}")))?;
        Ok(self.http.request(method, url).map_err(Failure::Unavailable)?.header("accept", "application/json"))
    }

    /// Sends a request. A response that is not JSON counts as `null`.
    pub(super) async fn send(
        &self,
        operation: &'static str,
        request: RequestBuilder,
    ) -> Result<(StatusCode, Value), Failure> {
        let response = vesta_common::http::send(request, RESPONSE_BYTES_MAX).await;
        metrics::count_request("oidc", operation, response.as_ref().is_ok_and(|(status, _)| !status.is_server_error()));
        let (status, body) =
            response.map_err(|cause| Failure::Unavailable(format!("the {operation} request has failed: {cause}")))?;
        Ok((status, serde_json::from_slice(&body).unwrap_or_default()))
    }

    async fn get(&self, operation: &'static str, url: &str) -> Result<Value, Failure> {
        match self.send(operation, self.request(Method::GET, url)?).await? {
            (StatusCode::OK, document) => Ok(document),
            (status, _) => Err(Failure::Unavailable(format!("{url} has answered {status}"))),
        }
    }

    async fn fetch_provider_info(&self) -> Result<ProviderInfo, Failure> {
        let url = self.config.discovery_url();
        let metadata = serde_json::from_value::<Metadata>(self.get("discovery", &url).await?);
        let metadata =
            metadata.map_err(|error| Failure::Unavailable(format!("{url} is not a provider's metadata: {error}")))?;
        if metadata.issuer != self.config.issuer {
            return Err(Failure::Unavailable(format!(
                "the provider calls itself {:?}; set issuer to exactly that",
                metadata.issuer
            )));
        }
        let keys = self.get("keys", &metadata.jwks_uri).await?;
        let keys = keys["keys"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|key| serde_json::from_value::<Jwk>(key.clone()).ok());
        let keys = keys.filter(|key| key.common.public_key_use != Some(PublicKeyUse::Encryption)).collect();
        Ok(ProviderInfo { metadata, keys, loaded_at: Instant::now() })
    }

    /// Returns the cached metadata and keys. Reloads them if they have expired or `is_sufficient` returns false.
    pub(super) async fn discover(
        &self,
        is_sufficient: impl Fn(&ProviderInfo) -> bool,
    ) -> Result<Arc<ProviderInfo>, Failure> {
        let (requested_at, cached) = (Instant::now(), self.cache.lock().current.clone());
        if let Some(cached) = cached.filter(|it| it.loaded_at.elapsed() < CACHE_TTL && is_sufficient(it)) {
            return Ok(cached);
        }
        let _loading = self.load_permit.acquire().await;
        let mut cache = self.cache.lock().clone();
        // If another task finished a load while this one waited for the permit, reuse its result.
        if cache.last_attempt.as_ref().is_none_or(|(at, _)| *at < requested_at) {
            tokio::time::sleep_until(
                cache.last_attempt.as_ref().map_or(requested_at, |(at, _)| *at + RELOAD_INTERVAL_MIN),
            )
            .await;
            let error = self
                .fetch_provider_info()
                .await
                .map(|loaded| cache.current = Some(Arc::new(loaded)))
                .err()
                .map(|it| it.to_string());
            if let Some(cause) =
                error.as_ref().filter(|_| cache.last_attempt.as_ref().is_none_or(|(_, before)| *before != error))
            {
                tracing::warn!(cause, "the OpenID provider is unavailable; run `vesta ctl oidc test`");
            }
            cache.last_attempt = Some((Instant::now(), error));
            *self.cache.lock() = cache.clone();
        }
        let error = cache.last_attempt.and_then(|(_, error)| error);
        let usable =
            cache.current.filter(|it| error.is_none() || (it.loaded_at.elapsed() < STALE_AGE_MAX && is_sufficient(it)));
        usable.ok_or_else(|| Failure::Unavailable(error.unwrap_or_default()))
    }
}
