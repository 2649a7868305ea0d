//! The console's listener.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use tokio::net::TcpListener;
use vesta_admin::Admin;
use vesta_router::Router;

use super::{ComposeError, Roles};
use crate::config::Settings;

const DEFAULT_PORT: u16 = 9090;

/// The console's bound socket, if it is enabled.
pub(super) struct Listeners {
    http: Option<TcpListener>,
    /// The URL at which people reach the console, without a final slash.
    pub(super) url: String,
}

impl Listeners {
    pub(super) async fn bind(settings: &Settings, roles: Roles) -> Result<Self, ComposeError> {
        let http = listen(settings, roles).await?;
        let port = http.as_ref().and_then(|it| it.local_addr().ok()).map_or(DEFAULT_PORT, |address| address.port());
        let public_url = settings.console.public_url.as_ref().map(|url| url.trim_end_matches('/').to_owned());
        Ok(Self { http, url: public_url.unwrap_or_else(|| format!("http://localhost:{port}")) })
    }

    /// Serves until the router stops. Returns the URL, if the console listens.
    pub(super) fn serve(self, admin: &Arc<Admin>, router: &Router) -> Option<String> {
        router.spawn(vesta_admin::listener::serve(self.http?, admin.clone()));
        tracing::info!(url = self.url, "the console is open");
        Some(self.url)
    }
}

async fn listen(settings: &Settings, roles: Roles) -> Result<Option<TcpListener>, ComposeError> {
    match settings.console.http {
        _ if !settings.console.enabled => Ok(None),
        Some(address) => super::node::bind("console.http", address).await.map(Some),
        None if roles == Roles::All => {
            let taken = |error: &_| tracing::warn!(%error, "the console is off, because its default port 9090 is unavailable; set console.http");
            Ok(TcpListener::bind(SocketAddr::from((Ipv4Addr::LOCALHOST, DEFAULT_PORT))).await.inspect_err(taken).ok())
        }
        None => Ok(None),
    }
}
