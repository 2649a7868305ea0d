//! Gets the access token for an SMTP login with XOAUTH2 (RFC 6749 §4.4 and §6). Emails are rare, so each gets a new
//! one.

use std::path::PathBuf;
use std::time::Duration;

use axum::http::{Method, StatusCode, header};
use futures_util::future::BoxFuture;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use url::Url;
use vesta_common::http::{self, AllowList, Client};

use crate::error::{self, ErrorKind};

const TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 64 * 1024;
const REASON_BYTES_MAX: usize = 300;
const MICROSOFT_SCOPE: &str = "https://outlook.office365.com/.default";

type TokenRequest = BoxFuture<'static, error::Result<String>>;

/// The OAuth client for a mail server that takes no passwords. `smtp.password` is then the client secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct OAuth {
    /// The token endpoint, such as `https://login.microsoftonline.com/TENANT/oauth2/v2.0/token`. It turns XOAUTH2 on.
    pub token_url: Option<String>,
    /// The client's id.
    pub client_id: Option<String>,
    /// The scope. Default: that of Microsoft 365, or none with a refresh token.
    pub scope: Option<String>,
    /// File with a refresh token of the mailbox's user, as Gmail needs. Without one, the client logs in as itself.
    pub refresh_token_file: Option<PathBuf>,
}

impl OAuth {
    pub(super) fn validate(&self, has_login: bool) -> Result<(), (&'static str, String)> {
        let Some(url) = &self.token_url else { return Ok(()) };
        let is_loopback = |url: &Url| matches!(url.host_str(), Some("localhost" | "127.0.0.1" | "[::1]"));
        let is_secure =
            Url::parse(url).is_ok_and(|it| it.scheme() == "https" || (it.scheme() == "http" && is_loopback(&it)));
        if !is_secure {
            return Err(("smtp.oauth.token_url", "must be an https:// URL".into()));
        }
        if self.client_id.is_none() {
            return Err(("smtp.oauth.client_id", "set the id of the OAuth client".into()));
        }
        if !has_login {
            return Err(("smtp.username", "set the mailbox's address, and the client secret as smtp.password".into()));
        }
        Ok(())
    }

    /// Reads the files for a request, and returns it unsent. `None` if XOAUTH2 is off.
    pub(super) fn prepare(&self, client_secret: Option<&str>) -> Result<Option<TokenRequest>, (&'static str, String)> {
        let Some(url) = &self.token_url else { return Ok(None) };
        let refresh_token = self.refresh_token_file.as_deref().map(vesta_common::secret::read).transpose();
        let refresh_token = refresh_token.map_err(|reason| ("smtp.oauth.refresh_token_file", reason))?;
        let form = self.encode_form(client_secret, refresh_token.as_deref());
        // The operator has chosen the URL, so its host may have a private address.
        let host = Url::parse(url).ok().and_then(|it| it.host_str().map(str::to_owned));
        let client = Client::new(AllowList { host, ..AllowList::default() }, None, TIMEOUT);
        let request =
            client.and_then(|it| it.request(Method::POST, url)).map_err(|reason| ("smtp.oauth.token_url", reason))?;
        let request = request.header(header::CONTENT_TYPE, "application/x-www-form-urlencoded").body(form);
        Ok(Some(Box::pin(async move {
            let response = http::send(request, RESPONSE_BYTES_MAX).await;
            let (status, body) = response.map_err(|cause| token_refused(ErrorKind::Unavailable, cause))?;
            access_token_of(status, &body)
        })))
    }

    /// The body of a token request. Without a refresh token, the client logs in as itself.
    fn encode_form(&self, client_secret: Option<&str>, refresh_token: Option<&str>) -> String {
        let (grant_type, default_scope) = match refresh_token {
            Some(_) => ("refresh_token", None),
            None => ("client_credentials", Some(MICROSOFT_SCOPE)),
        };
        let fields = [
            ("grant_type", Some(grant_type)),
            ("client_id", self.client_id.as_deref()),
            ("client_secret", client_secret),
            ("refresh_token", refresh_token),
            ("scope", self.scope.as_deref().or(default_scope)),
        ];
        let fields = fields.into_iter().filter_map(|(name, value)| Some((name, value?)));
        url::form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish()
    }
}

/// Reads the token endpoint's response. The error is `Unavailable` if another attempt may succeed.
fn access_token_of(status: StatusCode, body: &[u8]) -> error::Result<String> {
    let answer: Value = serde_json::from_slice(body).unwrap_or_default();
    if status.is_success()
        && let Some(token) = answer["access_token"].as_str()
    {
        return Ok(token.to_owned());
    }
    let is_temporary = status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
    let kind = if is_temporary { ErrorKind::Unavailable } else { ErrorKind::Conflict };
    let reason = answer["error_description"].as_str().or(answer["error"].as_str()).unwrap_or_default();
    Err(token_refused(kind, format!("{status} {:?}", vesta_common::text::truncated(reason, REASON_BYTES_MAX))))
}

fn token_refused(kind: ErrorKind, cause: String) -> error::Error {
    kind.because(notice!("mail-token-refused", "cannot get an access token for the mail server: {cause}", cause))
}
