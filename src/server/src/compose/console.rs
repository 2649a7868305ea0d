//! Binds and serves the web console's HTTP and HTTPS listeners.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use tokio::net::TcpListener;
use vesta_admin::Admin;
use vesta_admin::listener::{self, Limits};

use super::console_tls::{Certificates, ManagerCertificates};
use super::router::RunningRouter;
use super::{CertificateExpiry, ComposeError, Roles};
use crate::config::{LiveSettings, Settings};

const DEFAULT_PORT: u16 = 9090;

/// The console's bound sockets.
pub(super) struct Listeners {
    http: Option<TcpListener>,
    https: Option<(TcpListener, Certificates)>,
    /// The URL at which people reach the console, without a final slash.
    pub(super) url: String,
}

impl Listeners {
    pub(super) async fn bind(
        live: &LiveSettings,
        data: &Path,
        roles: Roles,
        manager_certificates: &ManagerCertificates,
        expiry: &CertificateExpiry,
    ) -> Result<Self, ComposeError> {
        let settings = live.get();
        let https = match settings.console.https {
            Some(address) if settings.console.enabled => {
                let local_manager = if roles == Roles::All { Some(manager_certificates) } else { None };
                let certificates = Certificates::load(live, data, local_manager, expiry)?;
                Some((super::node::bind("console.https", address).await?, certificates))
            }
            _ => None,
        };
        let http = listen(&settings, roles).await?;
        let url = match (&settings.console.public_url, &https) {
            (Some(url), _) => url.trim_end_matches('/').to_owned(),
            (None, Some((socket, certificates))) => https_url(address_of("console.https", socket)?, &certificates.name),
            (None, None) => {
                let port = match &http {
                    Some(socket) => address_of("console.http", socket)?.port(),
                    None => DEFAULT_PORT,
                };
                format!("http://localhost:{port}")
            }
        };
        if let Some(warning) = settings.console.plaintext_warning() {
            tracing::warn!("{warning}");
        }
        Ok(Self { http, https, url })
    }

    /// Serves until the router stops. Returns the URL, if the console listens.
    pub(super) fn serve(self, admin: &Arc<Admin>, running_router: &RunningRouter) -> Option<String> {
        let Self { http, https, url } = self;
        if http.is_none() && https.is_none() {
            return None;
        }
        if let Some(socket) = http {
            running_router.router.spawn(listener::serve(socket, admin.clone()));
        }
        if let Some((socket, certificates)) = https {
            let admin = admin.clone();
            let certificates = certificates.spawn_reloaders(running_router);
            running_router.router.spawn(async move {
                let tls = certificates.wait().await.server_config();
                listener::serve_tls(socket, admin, tls).await;
            });
        }
        tracing::info!(url, "the console is open");
        Some(url)
    }
}

/// The console's limits, taken from the configuration keys of the client listeners.
pub(super) fn listener_limits(settings: &Settings) -> Limits {
    let limits = &settings.limits;
    Limits {
        allowed_networks: settings.console.allowed_networks.iter().map(|range| range.0).collect(),
        blocked_networks: settings.console.blocked_networks.iter().map(|range| range.0).collect(),
        exempt_networks: limits.exempt.iter().map(|range| range.0).collect(),
        connections_per_address: limits.connections_per_address,
        connection_rate: super::manager::connection_rate(settings),
        failed_logins_max: limits.failed_logins,
        handshake_timeout: limits.handshake_timeout.0,
        header_timeout: limits.login_timeout.0,
        tcp_user_timeout: settings.clients.tcp_user_timeout.0,
    }
}

/// Binds the plain HTTP listener. A configured address must be available. Without one, a single process tries the
/// default port, and starts without the listener if that fails.
async fn listen(settings: &Settings, roles: Roles) -> Result<Option<TcpListener>, ComposeError> {
    if !settings.console.enabled {
        return Ok(None);
    }
    if let Some(address) = settings.console.http {
        return Ok(Some(super::node::bind("console.http", address).await?));
    }
    if roles != Roles::All {
        return Ok(None);
    }
    let default_address = SocketAddr::from((Ipv4Addr::LOCALHOST, DEFAULT_PORT));
    match super::node::bind("console.http", default_address).await {
        Ok(socket) => Ok(Some(socket)),
        Err(error) => {
            let subject = if settings.console.https.is_some() { "the console's plain listener" } else { "the console" };
            tracing::warn!(%error, "{subject} is off, because its default port 9090 is unavailable; set console.http");
            Ok(None)
        }
    }
}

fn address_of(key: &'static str, socket: &TcpListener) -> Result<SocketAddr, ComposeError> {
    socket.local_addr().map_err(|reason| ComposeError::Listen { key, address: "its address".into(), reason })
}

/// The console's URL, in the form of a browser's `Origin` header. A loopback listener is not reachable under the
/// certificate's `name`.
fn https_url(address: SocketAddr, name: &str) -> String {
    let url = match address.ip() {
        ip if ip == Ipv4Addr::LOCALHOST => format!("https://localhost:{}", address.port()),
        ip if ip.is_loopback() => format!("https://{address}"),
        _ => format!("https://{name}:{}", address.port()),
    };
    url::Url::parse(&url).map_or(url, |parsed| parsed.origin().ascii_serialization())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_https_url_names_a_host_that_reaches_the_listener() {
        for (address, name, url) in [
            ("127.0.0.1:9443", "example.com", "https://localhost:9443"),
            ("[::1]:9443", "example.com", "https://[::1]:9443"),
            ("0.0.0.0:9443", "example.com", "https://example.com:9443"),
            ("0.0.0.0:443", "b\u{fc}cher.example", "https://xn--bcher-kva.example"),
        ] {
            assert_eq!(https_url(address.parse().unwrap(), name), url);
        }
    }
}
