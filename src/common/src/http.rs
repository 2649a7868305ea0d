//! The HTTP client for outbound requests (T47). It follows no redirect, uses no proxy, limits time and size, and
//! connects to a private address only where that is allowed. The check is part of name resolution, so the checked
//! address is the one in use.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use ipnet::IpNet;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::header::{DATE, HeaderMap, RETRY_AFTER};
use reqwest::{Method, RequestBuilder, StatusCode};
use url::{Host, Url};

use crate::address::is_public;

/// The allow list of private addresses that outbound requests may connect to.
#[derive(Clone, Debug, Default)]
pub struct AllowList {
    /// The private address ranges that are allowed.
    pub ranges: Vec<IpNet>,
    /// A host whose addresses are all allowed, spelled as in a URL.
    pub host: Option<String>,
}

impl AllowList {
    /// Checks that `address`, to which `host` resolves, is public or on the allow list.
    ///
    /// # Errors
    /// The address is private and not allowed.
    pub fn check_address(&self, host: &str, address: IpAddr) -> Result<(), String> {
        let is_allowed = self.host.as_deref() == Some(host)
            || self.ranges.iter().any(|range| range.contains(&address.to_canonical()));
        if is_allowed || is_public(address) {
            Ok(())
        } else {
            Err(format!("{address} is a private address, which is not allowed"))
        }
    }

    /// Checks a URL whose host is an IP address. A name is checked when it is resolved.
    ///
    /// # Errors
    /// See [`AllowList::check_address`].
    pub fn check_url(&self, url: &Url) -> Result<(), String> {
        match url.host() {
            Some(Host::Ipv4(address)) => self.check_address(url.host_str().unwrap_or_default(), address.into()),
            Some(Host::Ipv6(address)) => self.check_address(url.host_str().unwrap_or_default(), address.into()),
            _ => Ok(()),
        }
    }
}

impl Resolve for AllowList {
    fn resolve(&self, name: Name) -> Resolving {
        let allowed = self.clone();
        Box::pin(async move {
            let addresses: Vec<SocketAddr> = tokio::net::lookup_host((name.as_str(), 0)).await?.collect();
            for address in &addresses {
                allowed.check_address(name.as_str(), address.ip())?;
            }
            Ok(Box::new(addresses.into_iter()) as Addrs)
        })
    }
}

/// An HTTP client that refuses private addresses unless they are allowed. Clones share one connection pool.
#[derive(Clone, Debug)]
pub struct Client {
    inner: reqwest::Client,
    allow_list: Arc<AllowList>,
}

impl Client {
    /// Creates a client whose requests time out after `timeout`. The certificates in the file `ca` replace the system's
    /// CAs.
    ///
    /// # Errors
    /// The file `ca` is unreadable, or has no usable certificate.
    pub fn new(allowed: AllowList, ca: Option<&Path>, timeout: Duration) -> Result<Self, String> {
        let builder = reqwest::Client::builder().tls_backend_preconfigured(crate::tls::client_config(ca)?);
        Self::from_builder(builder, allowed, timeout)
    }

    /// Like [`Client::new`], with the caller's settings for TLS and the connection pool.
    ///
    /// # Errors
    /// The builder's settings are invalid.
    pub fn from_builder(
        builder: reqwest::ClientBuilder,
        allowed: AllowList,
        timeout: Duration,
    ) -> Result<Self, String> {
        let inner = builder
            .dns_resolver(allowed.clone())
            .redirect(reqwest::redirect::Policy::none())
            .no_proxy()
            .timeout(timeout)
            .user_agent("Vesta");
        Ok(Self { inner: inner.build().map_err(|error| format_error_chain(&error))?, allow_list: Arc::new(allowed) })
    }

    /// Starts building a request, after checking the URL's address.
    ///
    /// # Errors
    /// The URL is invalid, or names a private address.
    pub fn request(&self, method: Method, url: &str) -> Result<RequestBuilder, String> {
        let url = Url::parse(url).map_err(|error| format!("{url:?} is not a URL: {error}"))?;
        self.allow_list.check_url(&url)?;
        Ok(self.inner.request(method, url))
    }
}

/// Sends a request, and returns the status and the body.
///
/// # Errors
/// The request fails, or the body is larger than `bytes_max`.
pub async fn send(request: RequestBuilder, bytes_max: usize) -> Result<(StatusCode, Vec<u8>), String> {
    let failed = |error: reqwest::Error| format_error_chain(&error.without_url());
    let mut response = request.send().await.map_err(failed)?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(failed)? {
        if body.len() + chunk.len() > bytes_max {
            return Err(format!("the response is larger than {bytes_max} bytes"));
        }
        body.extend_from_slice(&chunk);
    }
    Ok((response.status(), body))
}

/// Returns the message of an error's root cause, with the remedy for an unusable certificate.
pub fn format_error_chain(error: &(dyn std::error::Error + 'static)) -> String {
    let mut root_cause = error;
    while let Some(source) = root_cause.source() {
        root_cause = source;
    }
    crate::tls::with_remedy(root_cause)
}

/// Reads `Retry-After`, up to `max` (RFC 9110 §10.2.3). A date is compared with the response's own, so clock skew does
/// not matter.
#[allow(clippy::disallowed_methods, reason = "a response need not have a date")]
pub fn retry_after(headers: &HeaderMap, max: Duration) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    let is_seconds = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let delay = if is_seconds {
        // Parsing fails only if the number overflows.
        text.parse().map_or(max, Duration::from_secs)
    } else {
        let retry_at = httpdate::parse_http_date(text).ok()?;
        let sent_at = headers.get(DATE).and_then(|date| httpdate::parse_http_date(date.to_str().ok()?).ok());
        retry_at.duration_since(sent_at.unwrap_or_else(SystemTime::now)).unwrap_or_default()
    };
    Some(delay.min(max))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        let now = "Sun, 06 Nov 1994 08:49:00 GMT";
        let max = Duration::from_secs(86_400);
        for (text, seconds) in [
            ("120", Some(120)),
            ("99999999999999999999999", Some(86_400)),
            ("Sun, 06 Nov 1994 08:49:37 GMT", Some(37)),
            ("Sun, 06 Nov 1994 08:00:00 GMT", Some(0)),
            ("-1", None),
            ("", None),
        ] {
            let headers = HeaderMap::from_iter([(RETRY_AFTER, text.parse().unwrap()), (DATE, now.parse().unwrap())]);
            assert_eq!(retry_after(&headers, max), seconds.map(Duration::from_secs), "{text}");
        }
    }
}
