//! Gets the access token for an SMTP login with XOAUTH2 (RFC 6749 §4.4 and §6). Emails are rare, so each gets a new
//! one.

use std::path::PathBuf;
use std::time::Duration;

use axum::http::{Method, header};
use futures_util::future::BoxFuture;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use url::Url;
use vesta_common::http::{self, AllowList, Client};

use crate::error::{self, ErrorKind};

const TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 64 * 1024;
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
        let rules = [
            ("smtp.oauth.token_url", is_secure, "must be an https:// URL"),
            ("smtp.oauth.client_id", self.client_id.is_some(), "set the id of the OAuth client"),
            ("smtp.username", has_login, "set the mailbox's address, and the client secret as smtp.password"),
        ];
        match rules.into_iter().find(|(_, holds, _)| !holds) {
            Some((key, _, reason)) => Err((key, reason.into())),
            None => Ok(()),
        }
    }

    /// Reads the files for a request, and returns it unsent. `None` if XOAUTH2 is off.
    pub(super) fn prepare(&self, client_secret: Option<&str>) -> Result<Option<TokenRequest>, (&'static str, String)> {
        let Some(url) = &self.token_url else { return Ok(None) };
        let refresh_token = self.refresh_token_file.as_deref().map(vesta_common::secret::read).transpose();
        let refresh_token = refresh_token.map_err(|reason| ("smtp.oauth.refresh_token_file", reason))?;
        let fields = [
            ("grant_type", Some(if refresh_token.is_some() { "refresh_token" } else { "client_credentials" })),
            ("client_id", self.client_id.as_deref()),
            ("client_secret", client_secret),
            ("refresh_token", refresh_token.as_deref()),
            ("scope", self.scope.as_deref().or(refresh_token.is_none().then_some(MICROSOFT_SCOPE))),
        ];
        let fields = fields.into_iter().filter_map(|(name, value)| Some((name, value?)));
        let form = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
        // The operator has chosen the URL, so its host may have a private address.
        let host = Url::parse(url).ok().and_then(|it| it.host_str().map(str::to_owned));
        let client = Client::new(AllowList { host, ..AllowList::default() }, None, TIMEOUT);
        let request =
            client.and_then(|it| it.request(Method::POST, url)).map_err(|reason| ("smtp.oauth.token_url", reason))?;
        let request = request.header(header::CONTENT_TYPE, "application/x-www-form-urlencoded").body(form);
        Ok(Some(Box::pin(async move {
            let refused = |kind: ErrorKind, cause: String| {
                kind.because(notice!(
                    "mail-token-refused",
                    "cannot get an access token for the mail server: {cause}",
                    cause
                ))
            };
            let (status, body) =
                http::send(request, RESPONSE_BYTES_MAX).await.map_err(|it| refused(ErrorKind::Unavailable, it))?;
            let answer: Value = serde_json::from_slice(&body).unwrap_or_default();
            let token = if status.is_success() { answer["access_token"].as_str() } else { None };
            token.map(str::to_owned).ok_or_else(|| {
                let is_temporary = status.is_server_error() || status == 429;
                let kind = if is_temporary { ErrorKind::Unavailable } else { ErrorKind::Conflict };
                let reason = answer["error_description"].as_str().or(answer["error"].as_str()).unwrap_or_default();
                refused(kind, format!("{status} {:?}", vesta_common::text::truncated(reason, 300)))
            })
        })))
    }
}
