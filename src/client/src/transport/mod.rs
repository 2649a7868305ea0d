//! Transports to the server: TCP, optionally through a proxy, and WebSocket or BOSH on top of it.

#[cfg(feature = "bosh")]
mod bosh;
#[cfg(any(feature = "websocket", feature = "bosh", feature = "files"))]
pub(crate) mod http;
#[cfg(feature = "proxy")]
mod proxy;
#[cfg(any(feature = "websocket", feature = "bosh"))]
pub(crate) mod web;
#[cfg(feature = "websocket")]
pub(crate) mod websocket;

use std::time::Duration;

use tokio::net::TcpStream;

use crate::{Config, Error};

/// The largest WebSocket message or BOSH response. A larger one ends the connection, so the limit is far above that for
/// a stanza, which is only skipped.
#[cfg(any(feature = "websocket", feature = "bosh"))]
fn container_bytes_max(stanza_bytes_max: usize) -> usize {
    stanza_bytes_max.saturating_mul(8).max(32 * 1024 * 1024)
}

/// The transport settings that optional Cargo features add to the configuration.
#[derive(Clone, Debug, Default)]
pub(crate) struct Settings {
    #[cfg(feature = "proxy")]
    proxy: Option<std::sync::Arc<proxy::Proxy>>,
    #[cfg(any(feature = "websocket", feature = "bosh"))]
    pub(crate) url_source: Option<web::UrlSource>,
}

impl Settings {
    pub(crate) fn has_proxy(&self) -> bool {
        cfg_select! { feature = "proxy" => self.proxy.is_some(), _ => false }
    }

    pub(crate) fn uses_web_transport(&self) -> bool {
        cfg_select! { any(feature = "websocket", feature = "bosh") => self.url_source.is_some(), _ => false }
    }
}

/// Opens connections with the configured timeout, proxy and TLS settings.
#[derive(Clone)]
pub(crate) struct Connector {
    timeout: Duration,
    #[cfg(feature = "proxy")]
    proxy: Option<std::sync::Arc<proxy::Proxy>>,
    /// The cache of TLS configurations, the certificates to trust, and whether TLS is required.
    #[cfg(any(feature = "websocket", feature = "bosh", feature = "files"))]
    tls_settings: (crate::LoginCache, crate::Trust, bool),
}

impl Connector {
    pub(crate) fn from_config(config: &Config) -> Self {
        Self {
            timeout: config.timeouts.connect,
            #[cfg(feature = "proxy")]
            proxy: config.known.transport.proxy.clone(),
            #[cfg(any(feature = "websocket", feature = "bosh", feature = "files"))]
            tls_settings: (config.known.clone(), config.trust.clone(), config.require_tls),
        }
    }

    #[cfg(feature = "omemo")]
    pub(crate) fn requires_tls(&self) -> bool {
        let (_cache, _trust, requires_tls) = &self.tls_settings;
        *requires_tls
    }

    pub(crate) async fn connect(&self, host: &str, port: u16) -> Result<TcpStream, Error> {
        let connecting = async {
            #[cfg(feature = "proxy")]
            if let Some(proxy) = &self.proxy {
                return Box::pin(proxy.connect(host, port)).await;
            }
            TcpStream::connect((host, port)).await.map_err(|error| error.to_string())
        };
        let connected = tokio::time::timeout(self.timeout, connecting)
            .await
            .unwrap_or_else(|_| Err("the connection attempt timed out".into()));
        let connection = connected.map_err(|reason| Error::Connect { address: format!("{host}:{port}"), reason })?;
        // Stanzas are written whole, so Nagle's algorithm would only delay them.
        connection.set_nodelay(true)?;
        Ok(connection)
    }
}
