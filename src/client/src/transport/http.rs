//! An HTTP/1.1 client that uses the configured proxy and trusted certificates. Only `Connector::get` follows redirects.

use bytes::Bytes;
use http_body_util::BodyExt;
use http_body_util::combinators::UnsyncBoxBody;
use hyper::body::Incoming;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use tokio::task::JoinSet;
use tokio_rustls::TlsConnector;
use url::{Position, Url};

use super::Connector;
use crate::{Error, TlsInfo, Transport};

const REDIRECTS_MAX: usize = 5;

pub(crate) type Body = UnsyncBoxBody<Bytes, std::io::Error>;

pub(crate) fn body_from_bytes(bytes: impl Into<Bytes>) -> Body {
    http_body_util::Full::new(bytes.into()).map_err(|never| match never {}).boxed_unsync()
}

/// Builds a connection error. It names only the URL's origin, because the path may be secret.
pub(crate) fn connect_error(url: &Url, reason: impl std::fmt::Display) -> Error {
    Error::Connect { address: url.origin().ascii_serialization(), reason: reason.to_string() }
}

pub(crate) fn parse_url(text: &str) -> Result<Url, Error> {
    let url = Url::parse(text).ok().filter(|it| ["http", "https", "ws", "wss"].contains(&it.scheme()));
    url.ok_or_else(|| Error::Malformed(format!("{text:?} is not an HTTP or WebSocket URL")))
}

/// An HTTP connection that sends requests sequentially.
pub(crate) struct Connection {
    sender: SendRequest<Body>,
    /// The task that does the connection's I/O. Dropping this stops it.
    _driver: JoinSet<hyper::Result<()>>,
}

impl Connector {
    /// Connects to a URL's host, with TLS for `https` and `wss`.
    pub(crate) async fn connect_url(&self, url: &Url) -> Result<(Box<dyn Transport>, Option<TlsInfo>), Error> {
        let (cache, trust, requires_tls) = &self.tls_settings;
        let is_secure = ["https", "wss"].contains(&url.scheme());
        if *requires_tls && !is_secure {
            return Err(Error::Tls(format!(
                "{} has no TLS, which the configuration requires",
                url.origin().ascii_serialization()
            )));
        }
        let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        let connection = self.connect(host, url.port_or_known_default().unwrap_or(443)).await?;
        if !is_secure {
            return Ok((Box::new(connection), None));
        }
        let name = ServerName::try_from(host.to_owned()).map_err(|error| connect_error(url, error))?;
        // The ALPN protocol of direct TLS is for XMPP, and not for HTTP.
        let is_direct_tls = false;
        let connector = TlsConnector::from(cache.tls_config(trust, is_direct_tls)?);
        let handshake = tokio::time::timeout(self.timeout, connector.connect(name, connection));
        let secured = handshake
            .await
            .map_err(|_| Error::TimedOut("the TLS handshake"))?
            .map_err(|error| connect_error(url, error))?;
        let (_, tls_connection) = secured.get_ref();
        let tls = TlsInfo::from_connection(tls_connection);
        Ok((Box::new(secured), tls))
    }

    pub(crate) async fn connect_http(&self, url: &Url) -> Result<(Connection, Option<TlsInfo>), Error> {
        let (transport, tls) = self.connect_url(url).await?;
        let (sender, connection) =
            handshake(TokioIo::new(transport)).await.map_err(|error| connect_error(url, error))?;
        let mut driver = JoinSet::new();
        driver.spawn(connection);
        Ok((Connection { sender, _driver: driver }, tls))
    }

    /// Sends a GET request and follows up to five redirects. Keep the returned connection alive while reading the body.
    pub(crate) async fn get(&self, mut url: Url) -> Result<(Connection, Response<Incoming>), Error> {
        for _ in 0..=REDIRECTS_MAX {
            let (mut connection, _) = self.connect_http(&url).await?;
            let response =
                tokio::time::timeout(3 * self.timeout, connection.send(Method::GET, &url, &[], body_from_bytes("")))
                    .await;
            let response = response.map_err(|_| Error::TimedOut("the HTTP response"))??;
            let status = response.status();
            if status.is_success() {
                return Ok((connection, response));
            }
            let location = response.headers().get("location").and_then(|it| url.join(it.to_str().ok()?).ok());
            match location {
                Some(next) if status.is_redirection() => url = parse_url(next.as_str())?,
                _ => return Err(connect_error(&url, format!("HTTP {status}"))),
            }
        }
        Err(connect_error(&url, "too many redirects"))
    }
}

impl Connection {
    pub(crate) async fn send(
        &mut self,
        method: Method,
        url: &Url,
        headers: &[(&str, &str)],
        body: Body,
    ) -> Result<Response<Incoming>, Error> {
        let path_and_query = &url[Position::BeforePath..Position::AfterQuery];
        let host_and_port = &url[Position::BeforeHost..Position::AfterPort];
        let mut builder = Request::builder().method(method).uri(path_and_query).header("host", host_and_port);
        for (name, value) in headers {
            builder = builder.header(*name, *value);
        }
        let request = builder.body(body).map_err(|error| connect_error(url, error))?;
        self.sender.ready().await.map_err(|error| connect_error(url, error))?;
        self.sender.send_request(request).await.map_err(|error| connect_error(url, error))
    }
}
