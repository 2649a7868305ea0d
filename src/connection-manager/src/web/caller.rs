//! Identifies a request's sender: the client's address behind proxies, and the origin of its page (T42).

use std::net::IpAddr;

use http::uri::Authority;
use http::{HeaderMap, HeaderValue, header};
use url::Url;
use vesta_common::client_address::from_forwarded_for;

use super::state::{Request, WebServer};

/// The last address in `X-Forwarded-For` that is not a trusted proxy's. The client can forge the addresses before it.
pub(super) fn client_ip(peer: IpAddr, headers: &HeaderMap, is_trusted: impl Fn(IpAddr) -> bool) -> IpAddr {
    from_forwarded_for(peer, headers.get_all("x-forwarded-for").iter().map(HeaderValue::as_bytes), is_trusted)
}

/// The host and port that the request is addressed to.
pub(super) fn authority(request: &Request) -> Option<Authority> {
    let from_header = || request.headers().get(header::HOST)?.to_str().ok()?.parse().ok();
    request.uri().authority().cloned().or_else(from_header)
}

/// Allows programs that are not browsers, pages on one of the server's own names, and the configured origins.
pub(super) fn is_origin_allowed(web: &WebServer, request: &Request) -> bool {
    let Some(origin) = request.headers().get(header::ORIGIN) else { return true };
    let origin = origin.to_str().unwrap_or_default();
    if web.config.allowed_origins.iter().any(|allowed| allowed == "*" || allowed.eq_ignore_ascii_case(origin)) {
        return true;
    }
    let Some(host) = Url::parse(origin).ok().and_then(|url| url.host_str().map(str::to_owned)) else { return false };
    authority(request).is_some_and(|authority| authority.host().eq_ignore_ascii_case(&host))
        || web.shared.public_url.load().iter().any(|url| url.host_str() == Some(&host))
        || web.shared.host_names.load().contains_server_name(&host)
}
