//! Access tokens by the client credentials grant (RFC 6749 §4.4), for a domain that has only single sign-on.

use std::path::PathBuf;
use std::time::Duration;

use reqwest::header::CONTENT_TYPE;
use reqwest::{Method, RequestBuilder};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;
use url::{Url, form_urlencoded};
use vesta_common::http::{self, AllowList, Client};
use vesta_xmpp::Secret;

const RESPONSE_BYTES_MAX: usize = 256 << 10;
const ERROR_CHARACTERS_MAX: usize = 300;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The probe's client at an OpenID provider.
pub(crate) struct OidcClient {
    pub issuer: Url,
    pub id: String,
    pub scope: Option<String>,
    pub ca_file: Option<PathBuf>,
}

pub(crate) struct AccessToken {
    pub(super) secret: Secret,
    /// The middle of the token's lifetime.
    pub(super) renew_at: Instant,
}

#[derive(Deserialize)]
struct Discovery {
    token_endpoint: String,
}

#[derive(Deserialize)]
struct TokenResponse {
    access_token: String,
    #[serde(default)]
    expires_in: u32,
}

impl OidcClient {
    pub(super) async fn fetch_token(&self, client_secret: &str) -> Result<AccessToken, String> {
        let allowed = AllowList { host: self.issuer.host_str().map(str::to_owned), ..AllowList::default() };
        let client = Client::new(allowed, self.ca_file.as_deref(), REQUEST_TIMEOUT)?;
        let discovery_url = format!("{}/.well-known/openid-configuration", self.issuer.as_str().trim_end_matches('/'));
        let discovery: Discovery = fetch_json(client.request(Method::GET, &discovery_url)?).await?;

        let mut form = "grant_type=client_credentials".to_owned();
        if let Some(scope) = &self.scope {
            form += &format!("&scope={}", encode(scope));
        }
        let request = client
            .request(Method::POST, &discovery.token_endpoint)?
            .basic_auth(encode(&self.id), Some(encode(client_secret)))
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(form);
        let response: TokenResponse = fetch_json(request).await?;
        let lifetime = Duration::from_secs(response.expires_in.into());
        Ok(AccessToken { secret: Secret::new(response.access_token), renew_at: Instant::now() + lifetime / 2 })
    }
}

fn encode(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

async fn fetch_json<T: DeserializeOwned>(request: RequestBuilder) -> Result<T, String> {
    let response = http::send(request, RESPONSE_BYTES_MAX).await;
    let (status, body) = response.map_err(|error| format!("cannot reach the OpenID provider: {error}"))?;
    if !status.is_success() {
        let detail: String = String::from_utf8_lossy(&body).chars().take(ERROR_CHARACTERS_MAX).collect();
        return Err(format!("the OpenID provider answered {status}: {detail}"));
    }
    serde_json::from_slice(&body).map_err(|error| format!("the OpenID provider's response is malformed: {error}"))
}
