//! Authentication with JWTs that an app's own back end signs.
//!
//! | file | subject |
//! |---|---|
//! | `config` | the settings |
//! | `local_keys`, `remote_keys` | the keys in the settings and in files, and those at a URL |
//! | `rules` | what a token's claims must be, and whose account they name |

mod config;
mod local_keys;
mod remote_keys;
mod rules;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use async_trait::async_trait;
use jsonwebtoken::{Algorithm, AlgorithmFamily};
use tokio::time::Instant;
use vesta_engine::Timestamp;
use vesta_engine::login::{Authenticator, Identity, Outcome};
use vesta_xmpp::Secret;

pub use self::config::Config;
use self::remote_keys::RemoteKeys;
use self::rules::Refusal;
use crate::token::cache::{Cache, RELOAD_INTERVAL_MIN};
use crate::token::jwt::Jwt;
use crate::token::keys::KeySet;
use crate::token::{describe_large_token, parse_secure_url};
use crate::{DiagnosticSteps, metrics};

/// The provider's name.
pub const PROVIDER_NAME: &str = "jwt";
/// The SASL error challenge for a client with a missing or invalid token (RFC 7628 §3.2.2).
pub const ERROR_CHALLENGE: &str = r#"{"status":"invalid_token"}"#;

/// The issue time of a token without a valid `iat` claim. Such a token counts as older than any revocation.
const UNKNOWN_ISSUE_TIME: Timestamp = Timestamp(0);

/// One virtual host's provider.
#[derive(Debug)]
pub struct AppTokens {
    config: Config,
    host: String,
    local_keys: Cache<KeySet>,
    remote_keys: Option<RemoteKeys>,
}

fn parse(token: &Secret) -> Option<Jwt<'_>> {
    Jwt::parse(std::str::from_utf8(token.expose()).ok()?.trim())
}

impl AppTokens {
    /// Creates the provider. Reads its files, but sends no request.
    ///
    /// # Errors
    /// The configuration is invalid, has no key, or has an unusable one.
    pub fn new(config: &Config, host: &str) -> Result<Self, String> {
        config.validate()?;
        let keys = local_keys::read(config)?;
        let remote_keys = parse_secure_url(&config.jwks_url).map(|url| RemoteKeys::new(url, config)).transpose()?;
        if keys.usable.is_empty() && remote_keys.is_none() {
            return Err(format!("{host} has no key; set secret, secret_file, key_file or jwks_url"));
        }
        let local_keys =
            Cache::new(RELOAD_INTERVAL_MIN, "a file of authentication.jwt is unusable, so its earlier keys stay valid");
        local_keys.set(keys);
        Ok(Self { config: config.clone(), host: host.into(), local_keys, remote_keys })
    }

    /// The keys from the settings and their files. The files are read again when the cached keys have expired.
    async fn local_keys(&self) -> Result<Arc<KeySet>, String> {
        let load = async {
            let config = self.config.clone();
            tokio::task::spawn_blocking(move || local_keys::read(&config)).await.map_err(|error| error.to_string())?
        };
        let loaded_since = None;
        self.local_keys.get(loaded_since, load).await
    }

    /// Whether one of the local or remote keys has signed the token. An error means that keys cannot be loaded.
    async fn has_signed(&self, jwt: &Jwt<'_>, algorithm: Algorithm) -> Result<bool, String> {
        if jwt.is_signed_by(algorithm, &*self.local_keys().await?) {
            return Ok(true);
        }
        // A published key set has no shared keys, so it cannot verify an HMAC.
        let is_hmac = AlgorithmFamily::Hmac.algorithms().contains(&algorithm);
        if is_hmac {
            return Ok(false);
        }
        let Some(remote) = self.remote_keys.as_ref() else { return Ok(false) };
        let started_at = Instant::now();
        if jwt.is_signed_by(algorithm, &*remote.get(None).await?) {
            return Ok(true);
        }
        // No cached key fits, but the app may have published a new one.
        let fresh_keys = remote.get(Some(started_at)).await?;
        Ok(jwt.is_signed_by(algorithm, &fresh_keys))
    }

    /// Checks a token's signature and claims, and returns its user.
    async fn authenticate(&self, token: &Secret) -> Result<Identity, Refusal> {
        let jwt = parse(token).ok_or_else(|| {
            Refusal::Unrecognized(
                "the token is not a signed JWT; send its three parts, without \"Bearer\" or quotes".into(),
            )
        })?;
        let algorithm = rules::algorithm(&jwt.header).map_err(Refusal::Unrecognized)?;
        // Unverified claims are enough to refuse a token, which then costs no request.
        rules::check_issuer_and_audience(&self.config, &self.host, &jwt.claims).map_err(Refusal::Unrecognized)?;
        if !self.has_signed(&jwt, algorithm).await.map_err(Refusal::Unavailable)? {
            return Err(Refusal::Unrecognized(format!(
                "no configured key fits the token's {algorithm:?} signature; check the back end's key and its \"kid\""
            )));
        }
        rules::check_lifetime(&jwt.claims, jsonwebtoken::get_current_timestamp())?;
        rules::check_purpose(&self.config, &jwt).map_err(Refusal::Invalid)?;
        rules::identity(&self.config, &self.host, &jwt.claims).map_err(Refusal::Invalid)
    }

    /// The number of usable keys. Fails if `jwks_url` is set but provides none.
    async fn count_keys(&self) -> Result<usize, String> {
        let local = self.local_keys().await?.usable.len();
        let Some(remote) = &self.remote_keys else { return Ok(local) };
        match remote.get(None).await?.usable.len() {
            0 => Err(format!("jwks_url has no usable key; {}", crate::token::pem::SUPPORTED_KEYS)),
            count => Ok(local + count),
        }
    }

    /// Loads the keys, and optionally checks a token. Also returns the user of a valid token.
    pub async fn run_diagnostics(&self, token: Option<&Secret>) -> (DiagnosticSteps, Option<Identity>) {
        let mut steps = DiagnosticSteps::default();
        steps.record(self.count_keys().await, |count| format!("usable keys: {count}"));
        let Some(token) = token else { return (steps, None) };
        if let Some(advice) = describe_large_token(token.expose().len(), "claims") {
            steps.add_info(advice);
        }
        let checked = self.authenticate(token).await.map_err(|refusal| refusal.to_string());
        let identity = steps.record(checked, |identity| format!("the token is valid for {}", identity.account));
        if identity.is_some() && self.token_issued_at(token) == Some(UNKNOWN_ISSUE_TIME) {
            steps.add_info("the token lacks the claim \"iat\", so `jwt revoke` also refuses newer ones".into());
        }
        (steps, identity)
    }
}

#[async_trait]
impl Authenticator for AppTokens {
    fn name(&self) -> &'static str {
        PROVIDER_NAME
    }

    async fn check_token(&self, token: &Secret) -> Outcome {
        let checked = self.authenticate(token).await;
        if let Err(cause) = &checked {
            tracing::debug!(host = self.host, %cause, "an app's token was not accepted");
        }
        let (metric_label, outcome) = match checked {
            Ok(identity) => ("valid", Outcome::Accepted(Some(identity))),
            Err(Refusal::Unrecognized(_)) => ("refused", Outcome::Unknown),
            Err(Refusal::Invalid(_)) => ("refused", Outcome::Rejected),
            Err(Refusal::Expired { .. }) => ("expired", Outcome::Rejected),
            Err(Refusal::Unavailable(_)) => ("unavailable", Outcome::Unavailable),
        };
        metrics::count_jwt_check(metric_label);
        outcome
    }

    fn token_issued_at(&self, token: &Secret) -> Option<Timestamp> {
        let jwt = parse(token)?;
        Some(rules::issued_at(&jwt.claims).unwrap_or(UNKNOWN_ISSUE_TIME))
    }
}
