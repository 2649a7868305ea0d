//! Requests to the provider's token, introspection (RFC 7662) and UserInfo endpoints.

use reqwest::{Method, RequestBuilder, StatusCode};
use serde_json::Value;
use url::form_urlencoded::{Serializer, byte_serialize};

use super::discovery::is_outage;
use super::{Failure, Oidc, refusal_error};

const GOOGLE_ACCESS_TOKEN_PREFIX: &str = "ya29.";

/// Describes an error response (RFC 6749 §5.2).
fn describe_error(status: StatusCode, body: &Value) -> String {
    let mut text = status.to_string();
    for name in ["error", "error_description"] {
        if let Some(detail) = body[name].as_str() {
            text = format!("{text}, {:?}", crate::sanitize_vcard_field(detail));
        }
    }
    text
}

/// Whether an error response is about Vesta's client credentials.
fn refuses_client(status: StatusCode, body: &Value) -> bool {
    match body["error"].as_str() {
        Some("invalid_client" | "unauthorized_client") => true,
        Some("invalid_token" | "invalid_grant") => false,
        // A response with `"active": false` is about the token, whatever its status.
        _ => matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) && body["active"] != false,
    }
}

/// The token's claims in an introspection response, or `None` if the token is not active.
fn read_introspection_response(status: StatusCode, body: Value) -> Result<Option<Value>, Failure> {
    let unavailable = |remedy: &str| {
        Failure::Unavailable(format!("introspection has answered {}; {remedy}", describe_error(status, &body)))
    };
    if refuses_client(status, &body) {
        return Err(unavailable("check client_id and client_secret"));
    }
    match status.as_u16() {
        200 if body.is_object() => {
            let is_active = body["active"] == true;
            Ok(is_active.then_some(body))
        }
        // The provider refuses the token itself, which counts as an inactive token.
        400 | 401 | 403 | 413 | 422 => Ok(None),
        _ => Err(unavailable("check the provider and any proxy in front of it")),
    }
}

impl Oidc {
    fn client_secret(&self) -> Result<Option<String>, Failure> {
        vesta_common::secret::resolve(self.config.client_secret.as_ref(), self.config.client_secret_file.as_deref())
            .map_err(|cause| Failure::Unavailable(format!("{cause}; check client_secret_file")))
    }

    fn form_request(&self, url: &str, fields: &[(&str, &str)]) -> Result<RequestBuilder, Failure> {
        let body = Serializer::new(String::new()).extend_pairs(fields).finish();
        Ok(self.request(Method::POST, url)?.header("content-type", "application/x-www-form-urlencoded").body(body))
    }

    /// Posts a form with Vesta's client credentials (RFC 6749 §2.3.1). Some providers allow each client only one way to
    /// send them, and do not publish which. So if they are refused in the header, they are sent again in the body.
    async fn post_form(
        &self,
        operation: &'static str,
        url: &str,
        fields: &[(&str, &str)],
    ) -> Result<(StatusCode, Value), Failure> {
        let id = self.config.client_id.as_str();
        let secret = self.client_secret()?;
        let mut fields = fields.to_vec();
        if let Some(secret) = &secret {
            let encoded = |text: &str| byte_serialize(text.as_bytes()).collect::<String>();
            let request = self.form_request(url, &fields)?.basic_auth(encoded(id), Some(encoded(secret)));
            let (status, body) = self.send(operation, request).await?;
            if !refuses_client(status, &body) {
                return Ok((status, body));
            }
            fields.push(("client_secret", secret.as_str()));
        }
        fields.push(("client_id", id));
        self.send(operation, self.form_request(url, &fields)?).await
    }

    async fn token_endpoint(&self) -> Result<String, Failure> {
        let endpoint = self.discover(None).await?.metadata.token_endpoint.clone();
        endpoint.ok_or_else(|| refusal_error("the provider has no token endpoint"))
    }

    /// Exchanges an authorization code for tokens. Only a refused code is `Refused`, not refused client credentials.
    pub(super) async fn redeem_code(&self, code: &str, redirect_uri: &str, verifier: &str) -> Result<Value, Failure> {
        let fields = [
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", redirect_uri),
            ("code_verifier", verifier),
        ];
        let (status, body) = self.post_form("token", &self.token_endpoint().await?, &fields).await?;
        let cause = format!("the token endpoint has answered {}", describe_error(status, &body));
        if status == StatusCode::OK {
            Ok(body)
        } else if refuses_client(status, &body) {
            Err(Failure::Unavailable(format!("{cause}; check client_id and client_secret")))
        } else if is_outage(status) {
            Err(Failure::Unavailable(format!("{cause}; try again later")))
        } else {
            Err(Failure::Refused(cause))
        }
    }

    /// Asks the provider about a token. Returns its claims, or `None` if it is not active.
    pub(super) async fn request_introspection(&self, token: &str) -> Result<Option<Value>, Failure> {
        let endpoint = self.discover(None).await?.metadata.introspection_endpoint.clone();
        let Some(endpoint) = endpoint else {
            if token.starts_with(GOOGLE_ACCESS_TOKEN_PREFIX) {
                return self.request_tokeninfo(token).await;
            }
            return Err(refusal_error(
                "the provider offers no introspection; use JWT access tokens, and leave introspect off",
            ));
        };
        if self.client_secret()?.is_none() {
            return Err(refusal_error("introspection needs a client secret; set client_secret"));
        }
        let fields = [("token", token), ("token_type_hint", "access_token")];
        let (status, body) = self.post_form("introspection", &endpoint, &fields).await?;
        read_introspection_response(status, body)
    }

    /// Google has `/tokeninfo` next to `/token` instead of introspection. Its metadata does not name that endpoint.
    async fn request_tokeninfo(&self, token: &str) -> Result<Option<Value>, Failure> {
        let url = format!("{}info", self.token_endpoint().await?);
        match self.send("introspection", self.form_request(&url, &[("access_token", token)])?).await? {
            (StatusCode::OK, Value::Object(mut claims)) => {
                claims.insert("token_use".into(), "access".into());
                Ok(Some(claims.into()))
            }
            (status, _) if is_outage(status) => {
                Err(Failure::Unavailable(format!("{url} has answered {status}; try again later")))
            }
            _ => Ok(None),
        }
    }

    /// The UserInfo endpoint's response, or `None` if the provider has no such endpoint.
    pub(super) async fn request_userinfo(&self, token: &str) -> Result<Option<(StatusCode, Value)>, Failure> {
        let Some(endpoint) = self.discover(None).await?.metadata.userinfo_endpoint.clone() else { return Ok(None) };
        match self.send("userinfo", self.request(Method::GET, &endpoint)?.bearer_auth(token)).await? {
            (status, _) if is_outage(status) => Err(Failure::Unavailable(format!(
                "the UserInfo endpoint has answered {status}; try again later, or put the claims into the token"
            ))),
            response => Ok(Some(response)),
        }
    }
}
