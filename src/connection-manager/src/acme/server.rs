//! Sends HTTP requests to the ACME server. `instant_acme` signs them, but does not pass on `Retry-After` or the cause
//! of a failed connection.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{Request, Response};
use http_body_util::BodyExt;
use instant_acme::{BodyWrapper, BytesResponse, CertificateIdentifier, HttpClient, Problem};
use parking_lot::Mutex;
use serde_json::Value;
use vesta_common::http::{AllowList, Client, format_error_chain, retry_after};
use vesta_xmpp::payload::date_time::DateTime;

use super::error::Error;
use crate::config::acme::AcmeConfig;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
const MS_PER_SECOND: i64 = 1000;
const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// The longest period of Let's Encrypt's rate limits.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(7 * 24 * 3600);

/// The HTTP client for one sequence of requests.
#[derive(Clone)]
pub(super) struct Server {
    client: Client,
    pub(super) directory_url: String,
    retry_after: Arc<Mutex<Option<Duration>>>,
}

impl Server {
    pub(super) fn new(config: &AcmeConfig) -> Result<Self, Error> {
        // Every address is allowed, because the operator has chosen this server, and a private CA has private
        // addresses. The default networks are 0.0.0.0/0 and ::/0.
        let all_ipv4 = ipnet::Ipv4Net::default();
        let all_ipv6 = ipnet::Ipv6Net::default();
        let ranges = vec![all_ipv4.into(), all_ipv6.into()];
        let client = Client::new(AllowList { ranges, host: None }, config.ca_file.as_deref(), REQUEST_TIMEOUT)
            .map_err(|error| Error::Other(format!("cannot use acme.ca: {error}")))?;
        Ok(Self { client, directory_url: config.directory_url.trim().into(), retry_after: Arc::default() })
    }

    /// The `Retry-After` of the last response.
    pub(super) fn retry_after(&self) -> Option<Duration> {
        *self.retry_after.lock()
    }

    /// Fetches the directory, which lists the server's URLs (RFC 8555 §7.1.1).
    pub(super) async fn directory(&self) -> Result<Value, Error> {
        let directory = self.get(&self.directory_url).await?;
        if !directory["newOrder"].is_string() {
            return Err(Error::Other("acme.directory is not the URL of an ACME directory".into()));
        }
        Ok(directory)
    }

    /// The period in which the CA wants a certificate renewed (RFC 9773 §4.2), in seconds since the Unix epoch. `None`
    /// if the CA offers no renewal information.
    pub(super) async fn renewal_window(&self, id: &CertificateIdentifier<'_>) -> Result<Option<Range<i64>>, Error> {
        let directory = self.directory().await?;
        let Some(url) = directory["renewalInfo"].as_str() else { return Ok(None) };
        let information = self.get(&format!("{}/{id}", url.trim_end_matches('/'))).await?;
        if let Some(explanation) = information["explanationURL"].as_str() {
            tracing::info!(explanation, "the CA explains its renewal window");
        }
        let time = |name: &str| DateTime::parse(information["suggestedWindow"][name].as_str()?);
        match (time("start"), time("end")) {
            (Some(DateTime(start_ms)), Some(DateTime(end_ms))) if start_ms < end_ms => {
                Ok(Some(start_ms / MS_PER_SECOND..end_ms / MS_PER_SECOND))
            }
            _ => Err(Error::Other("the renewal window is invalid".into())),
        }
    }

    /// Gets a JSON document. Any other body reads as `null`.
    async fn get(&self, url: &str) -> Result<Value, Error> {
        let request = Request::get(url).body(Bytes::new()).map_err(|error| Error::Other(format!("{url}: {error}")))?;
        Ok(serde_json::from_slice(self.send(request).await?.body()).unwrap_or_default())
    }

    /// Fails unless the response's status is a success or its problem is `badNonce`, after which `instant_acme` resends
    /// the request.
    async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, Error> {
        *self.retry_after.lock() = None;
        let (head, body) = request.into_parts();
        let url = head.uri.to_string();
        if head.uri.scheme_str() != Some("https") {
            return Err(Error::Other(format!("ACME requires HTTPS, but the URL is {url}")));
        }
        let request = self.client.request(head.method, &url).map_err(Error::Other)?.headers(head.headers).body(body);
        let mut response = request.send().await.map_err(|error| connection_error(&error))?;
        let status = response.status();
        let mut headers = response.headers().clone();
        let mut body = Vec::new();
        *self.retry_after.lock() = retry_after(&headers, RETRY_AFTER_MAX);
        // Vesta paces its retries by the capped value above, so `instant_acme` does not need the header. It would add
        // the uncapped value to the current time, which panics on an overflow.
        headers.remove(http::header::RETRY_AFTER);
        while let Some(chunk) = response.chunk().await.map_err(|error| connection_error(&error))? {
            if body.len() + chunk.len() > RESPONSE_BYTES_MAX {
                return Err(Error::Other(format!("the response from {url} is too large")));
            }
            body.extend_from_slice(&chunk);
        }
        if !status.is_success() {
            let error = response_error(&url, status, &body);
            if !error.is("badNonce") {
                return Err(error);
            }
        }
        let mut response = Response::new(Bytes::from(body));
        *response.status_mut() = status;
        *response.headers_mut() = headers;
        Ok(response)
    }
}

impl HttpClient for Server {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> BoxFuture<'static, Result<BytesResponse, instant_acme::Error>> {
        let server = self.clone();
        let (head, body) = request.into_parts();
        Box::pin(async move {
            let Ok(body) = body.collect().await;
            let response = server.send(Request::from_parts(head, body.to_bytes())).await;
            let (parts, body) = response.map_err(|error| instant_acme::Error::Other(Box::new(error)))?.into_parts();
            Ok(BytesResponse { parts, body: Box::new(body) })
        })
    }
}

/// The error for an unsuccessful response: its ACME problem document, or else its status.
fn response_error(url: &str, status: http::StatusCode, body: &[u8]) -> Error {
    match serde_json::from_slice::<Problem>(body) {
        Ok(problem) if problem.r#type.is_some() => Error::Problem(problem),
        _ => Error::Unreachable(format!("{url} answers with {status}")),
    }
}

/// Describes a failed connection, with a remedy if the server's certificate is not trusted.
fn connection_error(error: &(dyn std::error::Error + 'static)) -> Error {
    let cause = format_error_chain(error);
    Error::Unreachable(if cause.contains("UnknownIssuer") { cause + "; set acme.ca to its CA" } else { cause })
}
