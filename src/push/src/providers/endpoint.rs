//! Checks the URL of a Web Push subscription, which comes from the user (T47).

use std::net::{SocketAddr, ToSocketAddrs};
use std::time::Duration;

use tokio::sync::Semaphore;
use url::Url;
use vesta_common::http::AllowList;
use vesta_engine::is_within;

const URL_BYTES_MAX: usize = 2048;
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);
const BROWSER_SERVICES: [&str; 4] =
    ["fcm.googleapis.com", "push.services.mozilla.com", "push.apple.com", "notify.windows.com"];

/// Bounds the threads that registrations occupy, because a lookup continues after its timeout.
static LOOKUPS: Semaphore = Semaphore::const_new(32);

/// Parses an endpoint into its canonical form, without a fragment.
pub(super) fn parse(text: &str) -> Result<Url, String> {
    let url = Url::parse(text).ok().filter(|url| url.scheme() == "https");
    let mut url = url.ok_or("A Web Push endpoint must be an https:// URL.")?;
    if url.as_str().len() > URL_BYTES_MAX {
        return Err(format!("A Web Push endpoint may have at most {URL_BYTES_MAX} bytes."));
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err("A Web Push endpoint must not contain a user name or password.".into());
    }
    url.set_fragment(None);
    Ok(url)
}

/// Whether the URL belongs to the push service of Chrome, Firefox, Safari or Edge.
pub(super) fn is_browser_service(url: &Url) -> bool {
    url.port().is_none() && url.domain().is_some_and(|host| BROWSER_SERVICES.iter().any(|it| is_within(host, it)))
}

/// Refuses a private address at registration, without revealing it. A name that does not resolve now passes, because
/// the HTTP client checks the addresses of every connection.
pub(super) async fn check_address(url: &Url, allowed: &AllowList) -> Result<(), String> {
    let outcome = match url.domain() {
        Some(_) if is_browser_service(url) => Ok(()),
        Some(name) => {
            let addresses = resolve(name).await.unwrap_or_default();
            addresses.iter().try_for_each(|address| allowed.check_address(name, address.ip()))
        }
        None => allowed.check_url(url),
    };
    outcome.map_err(|_| "The Web Push endpoint has a private address, which is not allowed.".into())
}

/// The addresses of a name. `None` if the lookup fails or times out, or if too many lookups are running.
async fn resolve(name: &str) -> Option<Vec<SocketAddr>> {
    // Names under `localhost` are loopback addresses (RFC 6761 §6.3), but not every resolver knows that.
    if is_within(name.trim_end_matches('.'), "localhost") {
        return Some(vec![([127, 0, 0, 1], 0).into()]);
    }
    let permit = LOOKUPS.try_acquire().ok()?;
    let name = name.to_owned();
    let lookup = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        (name, 0).to_socket_addrs().ok().map(Vec::from_iter)
    });
    let finished = tokio::time::timeout(LOOKUP_TIMEOUT, lookup).await.ok()?;
    finished.ok()?
}
