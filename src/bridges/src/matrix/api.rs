//! The homeserver's client API, as an application service uses it.

use std::time::Duration;

use axum::body::{Body, to_bytes};
use reqwest::{Method, RequestBuilder, StatusCode};
use serde::Serialize;
use serde_json::Value;
use url::Url;
use vesta_common::http::{self, AllowList};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
const RESPONSE_BYTES_MAX: usize = 8 << 20;
/// The bounds of the wait after HTTP 429.
const RATE_LIMIT_WAIT_MIN: Duration = Duration::from_secs(1);
const RATE_LIMIT_WAIT_MAX: Duration = Duration::from_secs(300);

/// The answers to a ping whose call from the homeserver to the bridge has failed.
pub(super) const CALLBACK_ERRCODES: [&str; 4] =
    ["M_URL_NOT_SET", "M_CONNECTION_FAILED", "M_CONNECTION_TIMEOUT", "M_BAD_STATUS"];

#[derive(Debug)]
pub(super) enum ApiError {
    /// The same request may succeed later.
    Temporary(String),
    /// The request may be repeated after this time.
    RateLimited(Duration),
    /// The homeserver's `errcode`, and its text.
    Refused(String, String),
    /// The room has banned the occupant's user, which says nothing about the link.
    Banned,
}

impl From<ApiError> for String {
    fn from(failure: ApiError) -> String {
        match failure {
            ApiError::Temporary(reason) => reason,
            ApiError::RateLimited(_) => {
                "the homeserver limits the rate; keep rate_limited: false in the registration".into()
            }
            ApiError::Refused(code, text) => format!("{code}: {text}"),
            ApiError::Banned => "the sender is banned from the Matrix room".into(),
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

/// Separates a refusal, as the inner error, from the errors that call for a retry.
pub(super) fn split_refusal<T>(outcome: Result<T, ApiError>) -> Result<Result<T, String>, ApiError> {
    match outcome {
        Err(refusal @ ApiError::Refused(..)) => Ok(Err(refusal.into())),
        outcome => outcome.map(Ok),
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

    /// A request to `/_matrix/PATH`. The parameter `user_id` selects another user than the bridge itself. Each segment
    /// is escaped.
    pub(super) fn request(
        &self,
        method: Method,
        path: &[&str],
        query: &[(&str, &str)],
    ) -> Result<RequestBuilder, ApiError> {
        let mut url = self.base_url.clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().push("_matrix").extend(path);
        }
        for (name, value) in query {
            url.query_pairs_mut().append_pair(name, value);
        }
        Ok(self.client.request(method, url.as_str()).map_err(ApiError::Temporary)?.bearer_auth(&self.token))
    }

    /// Sends a request, and returns the JSON of a successful response.
    pub(super) async fn send(request: RequestBuilder) -> Result<Value, ApiError> {
        let failed = |error: reqwest::Error| ApiError::Temporary(http::format_error_chain(&error.without_url()));
        let response = request.send().await.map_err(failed)?;
        let retry_after = http::retry_after(response.headers(), RATE_LIMIT_WAIT_MAX);
        let status = response.status();
        let body = to_bytes(Body::new(reqwest::Body::from(response)), RESPONSE_BYTES_MAX).await;
        let body = body.map_err(|error| ApiError::Temporary(http::format_error_chain(&error)))?;
        // A reverse proxy answers without JSON.
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        Self::interpret_response(status, retry_after, body)
    }

    /// Decides whether a response is a success, a refusal, or a reason to retry. `body` is null if it was not JSON.
    fn interpret_response(status: StatusCode, retry_after: Option<Duration>, body: Value) -> Result<Value, ApiError> {
        if status == StatusCode::TOO_MANY_REQUESTS {
            let wait = retry_after.or(body["retry_after_ms"].as_u64().map(Duration::from_millis));
            return Err(ApiError::RateLimited(
                wait.unwrap_or_default().clamp(RATE_LIMIT_WAIT_MIN, RATE_LIMIT_WAIT_MAX),
            ));
        }
        if status == StatusCode::PAYLOAD_TOO_LARGE {
            return Err(ApiError::Refused("M_TOO_LARGE".into(), "the request is too large".into()));
        }
        if body.is_null() {
            return Err(ApiError::Temporary(format!("HTTP {status} without JSON")));
        }
        if status.is_success() {
            return Ok(body);
        }
        if status == StatusCode::UNAUTHORIZED {
            return Err(ApiError::Temporary(
                "the homeserver does not know this bridge; install its registration".into(),
            ));
        }
        let text = |name: &str| body[name].as_str().unwrap_or_default().to_owned();
        if status.is_client_error() || CALLBACK_ERRCODES.contains(&text("errcode").as_str()) {
            return Err(ApiError::Refused(text("errcode"), text("error")));
        }
        Err(ApiError::Temporary(format!("HTTP {status}: {}", text("error"))))
    }

    pub(super) async fn get(&self, path: &[&str]) -> Result<Value, ApiError> {
        self.get_with_query(path, &[]).await
    }

    pub(super) async fn get_with_query(&self, path: &[&str], query: &[(&str, &str)]) -> Result<Value, ApiError> {
        Self::send(self.request(Method::GET, &[&["client", "v3"], path].concat(), query)?).await
    }

    /// Sends JSON to the client API, as `user` or else as the bridge's own user.
    pub(super) async fn call(
        &self,
        method: Method,
        path: &[&str],
        user: Option<&str>,
        body: &(impl Serialize + Sync),
    ) -> Result<Value, ApiError> {
        let user = user.map(|it| ("user_id", it));
        Self::send(self.request(method, &[&["client", "v3"], path].concat(), user.as_slice())?.json(body)).await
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
