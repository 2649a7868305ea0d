//! Exchanges a Google service account's key for OAuth access tokens (RFC 7523), and caches them.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::OnceCell;
use tokio::time::Instant;
use vesta_common::http::Client;

use super::http::{self, Response};
use super::keys::{Credentials, SigningKey};
use crate::config::is_identifier;
use crate::push::{Failure, RetryCause, unix_time};

const SCOPE: &str = "https://www.googleapis.com/auth/firebase.messaging";
const GRANT_TYPE: &str = "urn:ietf:params:oauth:grant-type:jwt-bearer";
/// The longest lifetime of an assertion, and the usual one of an access token.
const LIFETIME_SECONDS: u64 = 3600;
/// How long requests share a failed exchange before the next one starts.
const FAILURE_CACHE_TIME: Duration = Duration::from_secs(1);

/// The result of one exchange, which all concurrent requests share.
struct Exchange {
    token: Result<String, Failure>,
    renew_at: Instant,
}

pub(super) struct ServiceAccount {
    pub project_id: String,
    email: String,
    key: SigningKey,
    key_id: Option<String>,
    token_uri: String,
    client: Client,
    /// The current exchange. The first request that finds the cell empty fills it, while the others wait.
    exchange: Mutex<Arc<OnceCell<Exchange>>>,
}

impl ServiceAccount {
    pub fn new(Credentials { secret, source, .. }: &Credentials, ca: Option<&Path>) -> Result<Self, String> {
        let invalid =
            |problem: &str| format!("{source}: {problem}; use a service account's key from the Firebase console");
        let file: Value = serde_json::from_str(&secret.0).map_err(|error| invalid(&format!("not JSON ({error})")))?;
        let field =
            |name: &str| file[name].as_str().map(String::from).ok_or_else(|| invalid(&format!("{name:?} is missing")));
        let project_id = field("project_id")?;
        let token_uri = field("token_uri")?;
        if !project_id.split(':').all(is_identifier) {
            return Err(invalid("\"project_id\" is malformed"));
        }
        let allowed = http::allow_operator_url(&format!("{source}: token_uri"), &token_uri)?;
        Ok(Self {
            project_id,
            email: field("client_email")?,
            key: SigningKey::rs256(&field("private_key")?)
                .ok_or_else(|| invalid("\"private_key\" is not an RSA key"))?,
            key_id: field("private_key_id").ok(),
            token_uri,
            client: http::client(allowed, ca, |builder| builder.pool_max_idle_per_host(0))?,
            exchange: Mutex::default(),
        })
    }

    pub async fn access_token(&self) -> Result<String, Failure> {
        let exchange = self.reset_if(|exchange| exchange.renew_at <= Instant::now());
        exchange.get_or_init(|| self.exchange()).await.token.clone()
    }

    /// Forgets a token that FCM has refused, unless it has been replaced already.
    pub fn discard(&self, token: &str) {
        self.reset_if(|exchange| exchange.token.as_deref() == Ok(token));
    }

    /// Returns the shared exchange, after replacing a completed one that is stale with an empty one.
    fn reset_if(&self, is_stale: impl FnOnce(&Exchange) -> bool) -> Arc<OnceCell<Exchange>> {
        let mut exchange = self.exchange.lock();
        if exchange.get().is_some_and(is_stale) {
            *exchange = Arc::default();
        }
        exchange.clone()
    }

    async fn exchange(&self) -> Exchange {
        match self.request_token().await {
            // A token is renewed after 90 % of its lifetime.
            Ok((token, lifetime)) => Exchange { token: Ok(token), renew_at: Instant::now() + lifetime * 9 / 10 },
            Err(Failure { action, reason }) => Exchange {
                token: Err(action.because(format!("cannot get an access token: {reason}"))),
                renew_at: Instant::now() + FAILURE_CACHE_TIME,
            },
        }
    }

    /// Signs an assertion, and exchanges it for an access token. Returns the token and its lifetime.
    async fn request_token(&self) -> Result<(String, Duration), Failure> {
        let now = unix_time().as_secs();
        let claims = json!({ "iss": self.email, "scope": SCOPE, "aud": self.token_uri, "iat": now, "exp": now + LIFETIME_SECONDS });
        let assertion = self.key.sign_jwt(self.key_id.as_deref(), &claims)?;
        let form = url::form_urlencoded::Serializer::new(String::new())
            .append_pair("grant_type", GRANT_TYPE)
            .append_pair("assertion", &assertion)
            .finish();
        let request =
            http::post(&self.client, &self.token_uri)?.header("content-type", "application/x-www-form-urlencoded");
        let response = Response::fetch(request.body(form)).await?;
        let action = match (response.status, response.body["access_token"].as_str()) {
            (200, Some(token)) => {
                let seconds = response.body["expires_in"].as_u64().unwrap_or(LIFETIME_SECONDS);
                return Ok((token.into(), Duration::from_secs(seconds.min(LIFETIME_SECONDS))));
            }
            (400..=404, _) => response.retry(RetryCause::Credentials),
            _ => response.pause(),
        };
        let detail = ["error", "error_description"].map(|name| response.body[name].as_str().unwrap_or_default());
        Err(response.failure(action, &detail.join(" ")))
    }
}
