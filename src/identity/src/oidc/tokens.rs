//! Validates tokens, as JWTs or by introspection (RFC 7662).

use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{AlgorithmFamily, DecodingKey, Validation};
use reqwest::{Method, StatusCode};
use serde_json::Value;
use url::form_urlencoded::{Serializer, byte_serialize};

use super::{Failure, Oidc, claim_strings, refusal_error};

/// The tolerated difference between clocks.
const LEEWAY_SECONDS: u64 = 10;

impl Oidc {
    /// The claims of a valid access token.
    pub(super) async fn validate(&self, token: &str) -> Result<Value, Failure> {
        if !token.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(refusal_error("the token contains invalid characters"));
        }
        let audiences = if self.config.audiences.is_empty() {
            std::slice::from_ref(&self.config.client_id)
        } else {
            &self.config.audiences
        };
        let claims = match token.matches('.').count() == 2 && !self.config.introspect {
            true => self.validate_jwt(token, audiences).await?,
            false => self.introspect(token, audiences).await?,
        };
        let has_scope = |wanted: &str| {
            ["scope", "scp"]
                .iter()
                .flat_map(|name| claim_strings(&claims[name]))
                .any(|list| list.split(' ').any(|it| it == wanted))
        };
        if let Some(scope) = self.config.required_scope.as_ref().filter(|scope| !has_scope(scope)) {
            return Err(refusal_error(format!("the token lacks the scope {scope:?}")));
        }
        // A token with a `cnf` claim is valid only with proof of possession of its key (RFC 9449).
        if !claims["cnf"].is_null() {
            return Err(refusal_error("the token is bound to a key, so it is not a bearer token"));
        }
        Ok(claims)
    }

    /// Validates a JWT. Accepts only the provider's published keys and public-key algorithms. The library does not support `alg=none`.
    pub(super) async fn validate_jwt(&self, token: &str, audiences: &[String]) -> Result<Value, Failure> {
        let header =
            jsonwebtoken::decode_header(token).map_err(|_| refusal_error("the token is malformed or unsigned"))?;
        let matches_kid = |key: &Jwk| header.kid.is_none() || key.common.key_id == header.kid;
        let discovered = self.discover(|it| it.keys.iter().any(matches_kid)).await?;
        let mut validation = Validation::new(header.alg);
        validation.set_issuer(&[&self.config.issuer]);
        validation.set_audience(audiences);
        validation.set_required_spec_claims(&["exp", "iss", "aud", "sub"]);
        (validation.leeway, validation.validate_nbf) = (LEEWAY_SECONDS, true);
        let keys =
            discovered.keys.iter().filter(|key| matches_kid(key)).filter_map(|key| DecodingKey::from_jwk(key).ok());
        for key in
            keys.filter(|key| key.family() != AlgorithmFamily::Hmac && key.family().algorithms().contains(&header.alg))
        {
            let error = match jsonwebtoken::decode::<Value>(token, &key, &validation) {
                Ok(decoded) => return Ok(decoded.claims),
                Err(error) => error,
            };
            return Err(match error.kind() {
                ErrorKind::ExpiredSignature => refusal_error("the token has expired"),
                ErrorKind::ImmatureSignature => refusal_error("the token is not valid yet"),
                ErrorKind::InvalidAudience => {
                    refusal_error(format!("the token's audience is not one of {audiences:?}"))
                }
                ErrorKind::InvalidIssuer => refusal_error("the token is from another issuer"),
                ErrorKind::MissingRequiredClaim(name) => refusal_error(format!("the token lacks the claim {name:?}")),
                _ => continue,
            });
        }
        Err(refusal_error("no key of the provider has signed the token"))
    }

    pub(super) fn client_secret(&self) -> Result<Option<String>, Failure> {
        vesta_common::secret::resolve(self.config.client_secret.as_ref(), self.config.client_secret_file.as_deref())
            .map_err(Failure::Unavailable)
    }

    /// Posts a form to the provider, authenticated with Vesta's client credentials (RFC 6749 §2.3.1).
    pub(super) async fn post_form(
        &self,
        operation: &'static str,
        url: &str,
        fields: &[(&str, &str)],
    ) -> Result<(StatusCode, Value), Failure> {
        let (encoded, secret) =
            (|text: &str| byte_serialize(text.as_bytes()).collect::<String>(), self.client_secret()?);
        let id = secret.is_none().then_some(("client_id", &self.config.client_id));
        let body = Serializer::new(String::new()).extend_pairs(fields).extend_pairs(id).finish();
        let mut request =
            self.request(Method::POST, url)?.header("content-type", "application/x-www-form-urlencoded").body(body);
        if let Some(secret) = secret {
            request = request.basic_auth(encoded(&self.config.client_id), Some(encoded(&secret)));
        }
        self.send(operation, request).await
    }

    /// Calls the provider's introspection endpoint, and returns its response without validating it.
    pub(super) async fn request_introspection(&self, token: &str) -> Result<Value, Failure> {
        let discovered = self.discover(|_| true).await?;
        let endpoint = discovered
            .metadata
            .introspection_endpoint
            .as_ref()
            .filter(|_| self.client_secret().is_ok_and(|it| it.is_some()));
        let endpoint = endpoint
            .ok_or_else(|| refusal_error("introspection needs a client secret, and a provider that offers it"))?;
        match self
            .post_form("introspection", endpoint, &[("token", token), ("token_type_hint", "access_token")])
            .await?
        {
            (StatusCode::OK, claims) => Ok(claims),
            (StatusCode::BAD_REQUEST, error) if error["error"] != "invalid_client" => Ok(Value::Null),
            (status, _) => Err(Failure::Unavailable(format!(
                "introspection has answered {status}; check client_id and client_secret"
            ))),
        }
    }

    async fn introspect(&self, token: &str, audiences: &[String]) -> Result<Value, Failure> {
        let claims = self.request_introspection(token).await?;
        // For a token without an audience, the client that it was issued to counts as the audience.
        let token_audience = if claims["aud"].is_null() { &claims["client_id"] } else { &claims["aud"] };
        let rules = [
            (claims["active"] == true, "the token has expired, was revoked or is unknown"),
            (claims["iss"].is_null() || claims["iss"] == *self.config.issuer, "the token is from another issuer"),
            (
                claim_strings(token_audience).any(|it| audiences.iter().any(|audience| audience == it)),
                "the token is for another audience",
            ),
            (
                claims["token_type"].as_str().is_none_or(|it| !it.to_lowercase().contains("refresh")),
                "the token is a refresh token",
            ),
        ];
        rules
            .into_iter()
            .find(|(is_satisfied, _)| !is_satisfied)
            .map_or(Ok(claims), |(_, reason)| Err(refusal_error(reason)))
    }
}
