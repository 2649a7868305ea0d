//! The code that the providers `oidc` and `jwt` share.
//!
//! | file | subject |
//! |---|---|
//! | `claims`, `jwt`, `keys`, `pem` | reading claims, JWTs and signing keys |
//! | `kind` | tells access tokens from other tokens |
//! | `cache` | keeps keys current, and available during an outage |

pub(crate) mod cache;
pub(crate) mod claims;
pub(crate) mod jwt;
pub(crate) mod keys;
pub(crate) mod kind;
pub(crate) mod pem;

use url::{Host, Url};

/// The largest key set, and the largest response of a provider.
pub(crate) const DOCUMENT_BYTES_MAX: usize = 1024 * 1024;
/// In base64, a longer token may exceed the default of `limits.stanza_before_login`, which is 32 KiB with these
/// providers.
const LARGE_TOKEN_BYTES: usize = 23_000;

/// Why authentication failed.
#[derive(Clone, Debug)]
pub enum Failure {
    /// The token or the user is not acceptable.
    Refused(String),
    /// The provider is unreachable or returned an unusable response.
    Unavailable(String),
}

impl std::fmt::Display for Failure {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (Failure::Refused(cause) | Failure::Unavailable(cause)) = self;
        formatter.write_str(cause)
    }
}

pub(crate) fn refusal_error(reason: impl Into<String>) -> Failure {
    Failure::Refused(reason.into())
}

/// Advice for a token that may be too large to log in with. `contents` names the usual cause.
pub(crate) fn describe_large_token(size: usize, contents: &str) -> Option<String> {
    let base64_bytes = size * 4 / 3;
    // In KiB, with one to spare for the XML around the token.
    let limit = base64_bytes.div_ceil(1024) + 1;
    (size > LARGE_TOKEN_BYTES).then(|| format!("the token has {size} bytes; send fewer {contents}, or set limits.stanza_before_login to at least {limit} KiB"))
}

/// Parses a URL that uses HTTPS, or HTTP on loopback.
pub(crate) fn parse_secure_url(text: &str) -> Option<Url> {
    Url::parse(text).ok().filter(|url| match (url.scheme(), url.host()) {
        ("https", Some(_)) | ("http", Some(Host::Domain("localhost"))) => true,
        ("http", Some(Host::Ipv4(address))) => address.is_loopback(),
        ("http", Some(Host::Ipv6(address))) => address.is_loopback(),
        _ => false,
    })
}
