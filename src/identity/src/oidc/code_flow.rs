//! The login to the console and the account pages: the authorization code flow with PKCE (RFC 7636).
//!
//! The state, the nonce and the code verifier are all derived from one secret in the browser's cookie, so any router
//! can finish a login that another has begun.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;
use vesta_xmpp::Secret;
use vesta_xmpp::sasl::Hash;

use super::claims::{add_missing, is_same_user, shared_id};
use super::{Config, Failure, Oidc, User, refusal_error, rules};
use crate::token::jwt::Jwt;
use crate::token::parse_secure_url;

fn sha256_base64url(text: &str) -> String {
    URL_SAFE_NO_PAD.encode(Hash::Sha256.compute_digest(text.as_bytes()))
}

/// Derives one of a login's values from the secret in the browser's cookie. `purpose` keeps the values distinct.
fn derive_from_secret(purpose: &str, secret: &str) -> String {
    sha256_base64url(&format!("{purpose} {secret}"))
}

/// Whether the `state` in the provider's redirect belongs to the login of the browser that holds `secret`.
fn is_state_of_login(state: &str, secret: &str) -> bool {
    !secret.is_empty() && Secret::from(state).matches(derive_from_secret("state", secret).as_bytes())
}

/// Adds the claims that only the access token has, such as Keycloak's roles and Okta's `uid`, to those of the ID token.
/// The access token came straight from the provider, so its signature needs no check.
fn add_access_token_claims(config: &Config, claims: &mut Value, access_token: &str) {
    let Some(Jwt { claims: access, .. }) = Jwt::parse(access_token) else { return };
    if access["iss"] != claims["iss"] || !is_same_user(config, claims, &access) {
        return;
    }
    add_missing(claims, &access);
    // The account may be linked to either of the user's two ids. If `sub` only repeats the shared id, it is replaced
    // with the access token's `sub`, so that the claims have both.
    if access["sub"].is_string() && shared_id(config, claims).as_deref() == claims["sub"].as_str() {
        claims["sub"] = access["sub"].clone();
    }
}

impl Oidc {
    /// The provider's login URL, to which the browser is redirected.
    ///
    /// # Errors
    /// The provider is unavailable.
    pub async fn authorization_url(&self, redirect_uri: &str, secret: &str) -> Result<String, Failure> {
        let endpoint = self.discover(None).await?.metadata.authorization_endpoint.as_deref().and_then(parse_secure_url);
        let mut url = endpoint
            .ok_or_else(|| Failure::Unavailable("the provider has no authorization endpoint with HTTPS".into()))?;
        url.query_pairs_mut().extend_pairs([
            ("response_type", "code"),
            ("client_id", &self.config.client_id),
            ("redirect_uri", redirect_uri),
            ("scope", &self.config.scopes.join(" ")),
            ("state", &derive_from_secret("state", secret)),
            ("nonce", &derive_from_secret("nonce", secret)),
            ("code_challenge", &sha256_base64url(&derive_from_secret("verifier", secret))),
            ("code_challenge_method", "S256"),
        ]);
        Ok(url.into())
    }

    /// Exchanges the authorization code from the browser's redirect for an authenticated user.
    ///
    /// # Errors
    /// The login belongs to another browser, or the provider refuses it or is unavailable.
    pub async fn finish_login(
        &self,
        redirect_uri: &str,
        secret: &str,
        state: &str,
        code: &str,
    ) -> Result<User, Failure> {
        if !is_state_of_login(state, secret) {
            return Err(refusal_error("the login has expired, or was begun in another browser"));
        }
        let config = &self.config;
        let verifier = derive_from_secret("verifier", secret);
        let tokens = self.redeem_code(code, redirect_uri, &verifier).await?;
        let id_token = tokens["id_token"].as_str().and_then(Jwt::parse).ok_or_else(|| {
            refusal_error(
                "the provider has returned no ID token; add \"openid\" to scopes, and turn off token encryption",
            )
        })?;
        rules::check_issuer(config, &id_token.claims)?;
        rules::check_audience(std::slice::from_ref(&config.client_id), &id_token.claims)?;
        self.verify_signature(&id_token).await?;
        let mut claims = id_token.claims;
        let access_token = tokens["access_token"].as_str().unwrap_or_default();
        if claims["nonce"] != *derive_from_secret("nonce", secret) {
            return Err(refusal_error("the ID token belongs to another login"));
        }
        add_access_token_claims(config, &mut claims, access_token);
        let needs_role = true;
        self.user_from_claims(claims, access_token, needs_role).await
    }
}
