//! The homeserver's client API, as an application service uses it.

use std::time::Duration;

use reqwest::{Method, RequestBuilder, StatusCode};
use serde::Serialize;
use serde_json::Value;
use url::Url;
use vesta_common::http::{self, AllowList};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
const RESPONSE_BYTES_MAX: usize = 1 << 20;

#[derive(Debug)]
pub(super) enum ApiError {
    /// The same request may succeed later.
    Temporary(String),
    /// The homeserver's `errcode`, and its text.
    Refused(String, String),
}

impl From<ApiError> for String {
    fn from(failure: ApiError) -> String {
        match failure {
            ApiError::Temporary(reason) => reason,
            ApiError::Refused(code, text) => format!("{code}: {text}"),
        }
    }
}

/// Converts a refusal with the Matrix `errcode` `code` into `Ok(None)`.
pub(super) fn ignore_errcode<T>(code: &str, outcome: Result<T, ApiError>) -> Result<Option<T>, ApiError> {
    match outcome {
        Err(ApiError::Refused(refusal, _)) if refusal == code => Ok(None),
        outcome => outcome.map(Some),
    }
}

pub(super) struct Api {
    client: http::Client,
    base_url: Url,
    token: String,
}

impl Api {
    pub(super) fn new(url: &str, ca: Option<&std::path::Path>, token: String) -> Result<Self, String> {
        let base_url =
            Url::parse(url).ok().filter(|it| ["http", "https"].contains(&it.scheme()) && it.password().is_none());
        let base_url = base_url.ok_or("the URL must begin with https:// or http://")?;
        let allowed = AllowList { host: base_url.host_str().map(str::to_owned), ..AllowList::default() };
        Ok(Self { client: http::Client::new(allowed, ca, REQUEST_TIMEOUT)?, base_url, token })
    }

    /// A request to `/_matrix/PATH`, as `user` or as the bridge itself. Each segment is escaped.
    pub(super) fn request(
        &self,
        method: Method,
        path: &[&str],
        user: Option<&str>,
    ) -> Result<RequestBuilder, ApiError> {
        let mut url = self.base_url.clone();
        url.path_segments_mut()
            .iter_mut()
            .for_each(|segments| _ = segments.pop_if_empty().push("_matrix").extend(path));
        user.iter().for_each(|user| _ = url.query_pairs_mut().append_pair("user_id", user));
        Ok(self.client.request(method, url.as_str()).map_err(ApiError::Temporary)?.bearer_auth(&self.token))
    }

    pub(super) async fn send(request: RequestBuilder) -> Result<Value, ApiError> {
        let (status, body) = http::send(request, RESPONSE_BYTES_MAX).await.map_err(ApiError::Temporary)?;
        let body: Value =
            serde_json::from_slice(&body).map_err(|_| ApiError::Temporary(format!("HTTP {status} without JSON")))?;
        let text = |name: &str| body[name].as_str().unwrap_or_default().to_owned();
        match status {
            _ if status.is_success() => Ok(body),
            StatusCode::UNAUTHORIZED => {
                Err(ApiError::Temporary("the homeserver does not know this bridge; install its registration".into()))
            }
            _ if status.is_client_error() && status != StatusCode::TOO_MANY_REQUESTS => {
                Err(ApiError::Refused(text("errcode"), text("error")))
            }
            _ => Err(ApiError::Temporary(format!("HTTP {status}: {}", text("error")))),
        }
    }

    pub(super) async fn get(&self, path: &[&str]) -> Result<Value, ApiError> {
        Self::send(self.request(Method::GET, &[&["client", "v3"], path].concat(), None)?).await
    }

    pub(super) async fn call(
        &self,
        method: Method,
        path: &[&str],
        user: Option<&str>,
        body: &(impl Serialize + Sync),
    ) -> Result<Value, ApiError> {
        Self::send(self.request(method, &[&["client", "v3"], path].concat(), user)?.json(body)).await
    }

    /// Sends an event, and returns its id. The homeserver ignores a repeated `transaction`.
    pub(super) async fn send_event<C>(
        &self,
        room: &str,
        user: Option<&str>,
        transaction: &str,
        content: &C,
    ) -> Result<String, ApiError>
    where
        C: ruma_events::MessageLikeEventContent + Sync,
    {
        let sent = self
            .call(Method::PUT, &["rooms", room, "send", &content.event_type().to_string(), transaction], user, content)
            .await?;
        Ok(sent["event_id"].as_str().unwrap_or_default().to_owned())
    }
}
