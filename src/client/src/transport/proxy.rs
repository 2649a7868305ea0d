//! Connects to the server through a SOCKS5 or HTTP proxy.

use std::sync::Arc;

use percent_encoding::percent_decode_str;
use tokio::net::TcpStream;
use tokio_socks::tcp::Socks5Stream;
use url::Url;

use crate::{Config, Error};

const SOCKS_PORT: u16 = 1080;

/// A SOCKS5 or HTTP proxy.
pub(super) struct Proxy {
    is_socks: bool,
    host: String,
    port: u16,
    /// The user name and the password.
    credentials: Option<(String, String)>,
}

impl std::fmt::Debug for Proxy {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "Proxy({}:{})", self.host, self.port)
    }
}

impl Config {
    /// Makes all connections through a proxy: `socks5://[USER:PASSWORD@]HOST[:PORT]` or `http://…`. The proxy resolves
    /// names, so there is no SRV lookup: without [`Config::with_server`], the server is the account's domain at
    /// port 5222.
    ///
    /// # Errors
    /// The URL is invalid.
    pub fn with_proxy(mut self, url: &str) -> Result<Self, Error> {
        let invalid = || Error::Connect {
            address: "the proxy".into(),
            reason: "its URL must be socks5://HOST:PORT or http://HOST:PORT".into(),
        };
        let url = Url::parse(url)
            .ok()
            .filter(|it| ["socks5", "socks5h", "http"].contains(&it.scheme()))
            .ok_or_else(invalid)?;
        let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
        self.known.transport.proxy = Some(Arc::new(Proxy {
            is_socks: url.scheme() != "http",
            host: url.host_str().ok_or_else(invalid)?.trim_matches(['[', ']']).into(),
            port: url.port_or_known_default().unwrap_or(SOCKS_PORT),
            credentials: url.password().map(|password| (decode(url.username()), decode(password))),
        }));
        Ok(self)
    }
}

impl Proxy {
    pub(super) async fn connect(&self, host: &str, port: u16) -> Result<TcpStream, String> {
        // Validate the host, because a peer can choose it and it becomes part of the HTTP CONNECT line.
        if !host.bytes().all(|it| it.is_ascii_alphanumeric() || b".-_:".contains(&it)) {
            return Err("the host name is invalid".into());
        }
        let failed = |error: &dyn std::fmt::Display| format!("the proxy {}:{}: {error}", self.host, self.port);
        let mut socket = TcpStream::connect((self.host.as_str(), self.port)).await.map_err(|error| failed(&error))?;
        if self.is_socks {
            let stream = match &self.credentials {
                Some((user, password)) => {
                    Socks5Stream::connect_with_password_and_socket(socket, (host, port), user, password).await
                }
                None => Socks5Stream::connect_with_socket(socket, (host, port)).await,
            };
            return stream.map(Socks5Stream::into_inner).map_err(|error| failed(&error));
        }
        let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
        let connected = match &self.credentials {
            Some((user, password)) => {
                async_http_proxy::http_connect_tokio_with_basic_auth(&mut socket, &host, port, user, password).await
            }
            None => async_http_proxy::http_connect_tokio(&mut socket, &host, port).await,
        };
        connected.map(|()| socket).map_err(|error| failed(&error))
    }
}
