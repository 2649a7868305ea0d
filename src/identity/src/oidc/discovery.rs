//! The provider's metadata and signing keys, cached. A signature by an unknown key reloads them, so a rotation takes
//! effect at once.

use std::sync::Arc;

use reqwest::{Method, RequestBuilder, StatusCode};
use serde::Deserialize;
use serde_json::Value;
use tokio::time::Instant;

use super::{Failure, Oidc};
use crate::metrics;
use crate::token::DOCUMENT_BYTES_MAX;
use crate::token::keys::KeySet;
use crate::token::parse_secure_url;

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
    pub(super) keys: KeySet,
}

/// Whether a status is about the provider's condition, and not about the request.
pub(super) fn is_outage(status: StatusCode) -> bool {
    status.is_server_error() || matches!(status, StatusCode::TOO_MANY_REQUESTS | StatusCode::REQUEST_TIMEOUT)
}

impl Oidc {
    /// Starts a request to an endpoint of the provider. Refuses a URL that is not secure.
    pub(super) fn request(&self, method: Method, url: &str) -> Result<RequestBuilder, Failure> {
        parse_secure_url(url).ok_or_else(|| {
            Failure::Unavailable(format!(
                "the provider names an endpoint without HTTPS: {url:?}; correct its public URL"
            ))
        })?;
        Ok(self.http.request(method, url).map_err(Failure::Unavailable)?.header("accept", "application/json"))
    }

    /// Sends a request, and counts it in the metrics as `operation`. A response that is not JSON counts as `null`.
    pub(super) async fn send(
        &self,
        operation: &'static str,
        request: RequestBuilder,
    ) -> Result<(StatusCode, Value), Failure> {
        let response = vesta_common::http::send(request, DOCUMENT_BYTES_MAX).await;
        let is_provider_working = response.as_ref().is_ok_and(|(status, _)| !is_outage(*status));
        metrics::count_request("oidc", operation, is_provider_working);
        let (status, body) = response.map_err(|cause| {
            Failure::Unavailable(format!(
                "the {operation} request has failed: {cause}; check issuer, ca_file and the network"
            ))
        })?;
        Ok((status, serde_json::from_slice(&body).unwrap_or_default()))
    }

    /// Downloads a JSON object.
    async fn get(&self, operation: &'static str, url: &str) -> Result<Value, Failure> {
        match self.send(operation, self.request(Method::GET, url)?).await? {
            (StatusCode::OK, document) if document.is_object() => Ok(document),
            (status, _) => Err(Failure::Unavailable(format!(
                "{url} has answered {status} without the expected JSON; check issuer, and any proxy in front of the provider"
            ))),
        }
    }

    /// Downloads the provider's metadata, checks its issuer, and downloads the keys that it names.
    async fn fetch_provider_info(&self) -> Result<ProviderInfo, Failure> {
        let url = self.config.discovery_url();
        let metadata = serde_json::from_value::<Metadata>(self.get("discovery", &url).await?);
        let metadata = metadata.map_err(|error| {
            Failure::Unavailable(format!("{url} is not a provider's metadata: {error}; check issuer"))
        })?;
        if metadata.issuer.contains("{tenantid}") {
            return Err(Failure::Unavailable(
                "this URL serves all tenants of Entra ID; put your tenant's ID into issuer".into(),
            ));
        }
        if metadata.issuer != self.config.issuer {
            return Err(Failure::Unavailable(format!(
                "the provider calls itself {:?}; set issuer to exactly that",
                metadata.issuer
            )));
        }
        let keys = KeySet::parse(&self.get("keys", &metadata.jwks_uri).await?);
        Ok(ProviderInfo { metadata, keys })
    }

    /// Returns the cached metadata and keys. Reloads them if they have expired, or are older than `loaded_since`.
    pub(super) async fn discover(&self, loaded_since: Option<Instant>) -> Result<Arc<ProviderInfo>, Failure> {
        let load = async { Box::pin(self.fetch_provider_info()).await.map_err(|failure| failure.to_string()) };
        self.cache.get(loaded_since, load).await.map_err(Failure::Unavailable)
    }
}
