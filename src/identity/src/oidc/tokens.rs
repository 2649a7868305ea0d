//! Validates a client's token, as a JWT or by introspection, and finds its user.

use reqwest::StatusCode;
use serde_json::Value;
use tokio::time::Instant;
use vesta_xmpp::Secret;

use super::claims::{add_missing, is_okta_access_token, is_same_user};
use super::user::UserClaims;
use super::{Failure, Oidc, User, refusal_error, rules};
use crate::token::jwt::Jwt;
use crate::token::kind::TokenKind;

impl Oidc {
    /// Validates a token and returns its user. With `needs_role`, missing groups are fetched too.
    pub(super) async fn authenticate_token(&self, token: &Secret, needs_role: bool) -> Result<User, Failure> {
        let config = &self.config;
        let token = String::from_utf8_lossy(token.expose());
        if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(refusal_error(
                "the token contains invalid characters; send it without \"Bearer\" and line breaks",
            ));
        }
        let (claims, kind) = match Jwt::parse(&token) {
            Some(jwt) => self.validate_jwt(jwt, &token).await?,
            None => self.validate_opaque(&token).await?,
        };
        rules::check_bearer(config, &claims, kind)?;
        self.user_from_claims(claims, &token, needs_role).await
    }

    /// Validates a JWT by its signature, or by introspection if that is configured. Returns its claims and its kind.
    async fn validate_jwt(&self, jwt: Jwt<'_>, token: &str) -> Result<(Value, TokenKind), Failure> {
        // Unverified claims are enough to refuse a token, which then costs no request.
        rules::check_issuer(&self.config, &jwt.claims)?;
        let kind = TokenKind::of_jwt(&jwt, &self.config.client_id);
        rules::check_kind(&self.config, kind)?;
        if !self.config.introspect {
            self.verify_signature(&jwt).await?;
            return Ok((jwt.claims, kind));
        }
        let mut claims = self.introspect(token).await?;
        if let Some(declared_kind) = TokenKind::declared_in(&claims) {
            rules::check_kind(&self.config, declared_kind)?;
        }
        // The introspection response need not repeat all of the JWT's claims. The missing ones are taken from the JWT,
        // but only if Vesta can verify its signature.
        let provider = self.discover(None).await?;
        let is_verified = jwt.algorithm().and_then(|algorithm| jwt.verify(algorithm, &provider.keys)).unwrap_or(false);
        if is_verified {
            add_missing(&mut claims, &jwt.claims);
        }
        Ok((claims, kind))
    }

    /// Validates a token that is not a JWT, by introspection. Returns its claims and its kind.
    async fn validate_opaque(&self, token: &str) -> Result<(Value, TokenKind), Failure> {
        let claims = self.introspect(token).await?;
        let kind = match TokenKind::of_opaque(&claims) {
            Some(kind) => kind,
            // The claims do not show the kind. A UserInfo request does, because only an access token authenticates it.
            None => match self.request_userinfo(token).await? {
                Some((StatusCode::BAD_REQUEST | StatusCode::UNAUTHORIZED, _)) => TokenKind::Refresh,
                _ => TokenKind::Access,
            },
        };
        rules::check_kind(&self.config, kind)?;
        Ok((claims, kind))
    }

    /// The claims that the provider reports for a token. Refuses a token that is not active.
    async fn introspect(&self, token: &str) -> Result<Value, Failure> {
        let claims = self.request_introspection(token).await?.ok_or_else(|| {
            refusal_error(
                "the token has expired, was revoked or is unknown; get a new access token for Vesta's audience",
            )
        })?;
        rules::check_issuer(&self.config, &claims)?;
        Ok(claims)
    }

    /// Verifies a JWT's signature and lifetime. If no cached key fits, the keys are reloaded, because a new key need
    /// not have a new id.
    pub(super) async fn verify_signature(&self, jwt: &Jwt<'_>) -> Result<(), Failure> {
        let algorithm = jwt.algorithm()?;
        let started_at = Instant::now();
        if jwt.verify(algorithm, &self.discover(None).await?.keys)?
            || jwt.verify(algorithm, &self.discover(Some(started_at)).await?.keys)?
        {
            return Ok(());
        }
        let remedy = if is_okta_access_token(&jwt.claims) && jwt.claims["aud"] == jwt.claims["iss"] {
            "it is from Okta's org authorization server, so use a custom one, such as /oauth2/default"
        } else {
            "get a new token, and check that the provider publishes its key"
        };
        Err(refusal_error(format!("no key of the provider has signed the token; {remedy}")))
    }

    /// Maps verified claims to a user. Asks the UserInfo endpoint for the claims that are missing.
    pub(super) async fn user_from_claims(&self, claims: Value, token: &str, needs_role: bool) -> Result<User, Failure> {
        let mut user = UserClaims { config: &self.config, claims, userinfo_problem: None };
        if user.is_incomplete(needs_role)
            && let Some((status, userinfo)) = self.request_userinfo(token).await?
        {
            if status != StatusCode::OK {
                user.userinfo_problem = Some(format!("the UserInfo endpoint has answered {status}"));
            } else if is_same_user(&self.config, &user.claims, &userinfo) {
                add_missing(&mut user.claims, &userinfo);
            } else {
                user.userinfo_problem =
                    Some("the UserInfo response is not JSON for the same subject (see subject_claim)".into());
            }
        }
        user.to_user(&self.host)
    }
}
