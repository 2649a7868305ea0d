//! Who has sent a request: the client's address behind proxies, and the origin of its page (T42).

use std::net::{IpAddr, SocketAddr};

use http::uri::Authority;
use http::{HeaderMap, header};
use url::Url;

use super::{Request, Web};
use crate::tls::certificates::server_name;

/// The last address in `X-Forwarded-For` that is not a trusted proxy's. The client itself may have written those before it.
pub(super) fn address(peer: IpAddr, headers: &HeaderMap, is_trusted: impl Fn(IpAddr) -> bool) -> IpAddr {
    let values = headers.get_all("x-forwarded-for").iter();
    let mut hops = values.flat_map(|value| value.as_bytes().split(|byte| *byte == b',')).rev();
    let parse = |hop: &[u8]| {
        let hop = std::str::from_utf8(hop).ok()?.trim();
        hop.parse().or_else(|_| hop.parse::<SocketAddr>().map(|address| address.ip())).ok()
    };
    let mut client = peer;
    while is_trusted(client)
        && let Some(hop) = hops.next().and_then(parse)
    {
        client = hop;
    }
    client
}

/// The host and port that the request is addressed to.
pub(super) fn authority(request: &Request) -> Option<Authority> {
    let from_header = || request.headers().get(header::HOST)?.to_str().ok()?.parse().ok();
    request.uri().authority().cloned().or_else(from_header)
}

/// Allows programs that are not browsers, pages on one of the server's own names, and the configured origins.
pub(super) fn is_origin_allowed(web: &Web, request: &Request) -> bool {
    let Some(origin) = request.headers().get(header::ORIGIN) else { return true };
    let origin = origin.to_str().unwrap_or_default();
    if web.config.origins.iter().any(|allowed| allowed == "*" || allowed.eq_ignore_ascii_case(origin)) {
        return true;
    }
    let Some(host) = Url::parse(origin).ok().and_then(|url| url.host_str().map(str::to_owned)) else { return false };
    authority(request).is_some_and(|authority| authority.host().eq_ignore_ascii_case(&host))
        || web.config.public_url.as_ref().and_then(Url::host_str) == Some(&host)
        || web.shared.offer().hosts.iter().any(|domain| server_name(domain) == host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_trusted_proxies_can_name_the_client() {
        let client = |peer: &str, values: &[&'static str]| {
            let name = http::HeaderName::from_static("x-forwarded-for");
            let headers = values.iter().map(|it| (name.clone(), http::HeaderValue::from_static(it))).collect();
            address(peer.parse().unwrap(), &headers, |it| it.to_string().starts_with("10.")).to_string()
        };
        assert_eq!(client("192.0.2.1", &["192.0.2.9"]), "192.0.2.1");
        assert_eq!(client("10.0.0.1", &[]), "10.0.0.1");
        assert_eq!(client("10.0.0.1", &["192.0.2.9, 192.0.2.1", "10.0.0.2"]), "192.0.2.1");
        assert_eq!(client("10.0.0.1", &["[2001:db8::1]:443"]), "2001:db8::1");
        assert_eq!(client("10.0.0.1", &["192.0.2.9, unknown"]), "10.0.0.1");
    }
}
