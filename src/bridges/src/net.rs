//! TCP connections, with or without TLS.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

const IO_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) trait Connection: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Connection for T {}

pub(crate) struct Endpoint {
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) tls: Option<Arc<rustls::ClientConfig>>,
}

impl Endpoint {
    /// Parses `SCHEME://host[:port]`. `schemes` are those without and with TLS, each with its default port.
    pub(crate) fn parse(url: &str, schemes: [(&str, u16); 2], ca: Option<&Path>) -> Result<Self, String> {
        let [(plain_scheme, _), (tls_scheme, _)] = schemes;
        let invalid_url = || {
            format!(
                "the URL must be {}://HOST[:PORT] or {}://HOST[:PORT], without credentials",
                tls_scheme, plain_scheme
            )
        };
        let url = url::Url::parse(url.trim())
            .ok()
            .filter(|it| it.username().is_empty() && it.password().is_none())
            .ok_or_else(invalid_url)?;
        let (scheme, default_port) =
            schemes.into_iter().find(|(scheme, _)| *scheme == url.scheme()).ok_or_else(invalid_url)?;
        let tls = if scheme == plain_scheme { None } else { Some(Arc::new(vesta_common::tls::client_config(ca)?)) };
        Ok(Self {
            host: url.host_str().ok_or_else(invalid_url)?.trim_matches(['[', ']']).into(),
            port: url.port().unwrap_or(default_port),
            tls,
        })
    }

    pub(crate) async fn connect(&self) -> Result<Box<dyn Connection>, String> {
        within_timeout("connect", async {
            let stream = TcpStream::connect((self.host.as_str(), self.port)).await?;
            stream.set_nodelay(true)?;
            let Some(config) = self.tls.clone() else { return Ok(Box::new(stream) as Box<dyn Connection>) };
            let name = ServerName::try_from(self.host.clone()).map_err(std::io::Error::other)?;
            Ok(Box::new(TlsConnector::from(config).connect(name, stream).await?))
        })
        .await
    }
}

async fn within_timeout<T>(verb: &str, work: impl Future<Output = std::io::Result<T>>) -> Result<T, String> {
    let outcome = tokio::time::timeout(IO_TIMEOUT, work).await.unwrap_or_else(|elapsed| Err(elapsed.into()));
    outcome.map_err(|error| format!("cannot {verb}: {}", vesta_common::tls::with_remedy(error)))
}

/// Writes and empties a buffer.
pub(crate) async fn send(connection: &mut dyn Connection, bytes: &mut Vec<u8>) -> Result<(), String> {
    if !bytes.is_empty() {
        within_timeout("send", async { connection.write_all(bytes).await.and(connection.flush().await) }).await?;
        bytes.clear();
    }
    Ok(())
}

/// Turns the end of the input into an error.
pub(crate) fn fail_on_eof(outcome: std::io::Result<usize>) -> Result<(), String> {
    match outcome {
        Ok(0) => Err("the server has closed the connection".into()),
        Ok(_) => Ok(()),
        Err(error) => Err(format!("the connection is lost: {error}")),
    }
}
