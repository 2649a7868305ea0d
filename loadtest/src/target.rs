//! Connects to the server under test. Connections use many local addresses, to avoid both port exhaustion and the
//! server's per-address limits.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use clap::{Args, ValueEnum};
use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, SignatureScheme};
use tokio::net::TcpSocket;
use vesta_client::{Config, Keepalive, Stream, Trust};

use crate::error::Error;

/// The server under test, and how to connect to it.
#[derive(Clone, Debug, Args)]
pub struct TargetArguments {
    /// The server's `address:port`. Several addresses are used round-robin.
    #[arg(long = "server", value_name = "ADDRESS", default_value = "127.0.0.1:5222")]
    servers: Vec<SocketAddr>,
    /// The virtual host.
    #[arg(long, default_value = "localhost")]
    domain: String,
    /// The transport security of the connections. The certificate is not checked.
    #[arg(long, value_enum, default_value_t = Security::Starttls)]
    security: Security,
    /// The number of source addresses 127.1.y.z, used round-robin. With 0, or a server that is not on loopback, the
    /// system chooses.
    #[arg(long, default_value_t = 64, value_name = "N")]
    local_addresses: u32,
}

impl TargetArguments {
    /// The security mode as spelled on the command line, for reports.
    pub fn security_name(&self) -> String {
        self.security.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// One copy of the arguments per server, each with only that server.
    pub fn split_by_server(&self) -> impl Iterator<Item = Self> {
        self.servers.iter().map(|server| Self { servers: vec![*server], ..self.clone() })
    }

    /// A copy of the arguments with another server and domain.
    pub fn with_server(&self, server: SocketAddr, domain: &str) -> Self {
        Self { servers: vec![server], domain: domain.into(), ..self.clone() }
    }

    /// A copy of the arguments that connects to `relay` without TLS.
    pub fn with_relay(&self, relay: SocketAddr) -> Self {
        Self { servers: vec![relay], security: Security::Clear, ..self.clone() }
    }
}

/// The transport security of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Security {
    /// Plaintext TCP, even if the server offers TLS.
    Clear,
    /// Plaintext TCP, upgraded with STARTTLS.
    Starttls,
    /// TLS from the first byte.
    Direct,
    /// WebSocket at `/ws`, without TLS.
    Websocket,
}

/// The server under test, with the client configuration for connecting to it.
#[derive(Debug)]
pub struct Target {
    arguments: TargetArguments,
    /// The domain and trust settings for the TLS handshake.
    config: Config,
    connection_count: AtomicUsize,
}

impl Target {
    /// Prepares the client configuration for connections.
    ///
    /// # Errors
    /// The domain is invalid.
    pub fn new(arguments: TargetArguments) -> Result<Self, Error> {
        let domain = &arguments.domain;
        let mut config = Config::new(domain, "").map_err(|error| Error::Usage(format!("{domain:?}: {error}")))?;
        config.trust = Trust::Custom(tls_config()?);
        config.keepalive = Keepalive::Off;
        Ok(Self { arguments, config, connection_count: AtomicUsize::new(0) })
    }

    /// The virtual host.
    pub fn domain(&self) -> &str {
        self.config.account.domain()
    }

    /// The transport security of the connections.
    pub fn security(&self) -> Security {
        self.arguments.security
    }

    /// Opens a connection, and performs the handshake if it uses direct TLS. No XMPP stream is opened yet.
    ///
    /// # Errors
    /// The server can't be reached.
    pub async fn dial(&self) -> Result<Stream, Error> {
        let number = self.connection_count.fetch_add(1, Ordering::Relaxed);
        let server = self.arguments.servers[number % self.arguments.servers.len()];
        let socket = match server {
            SocketAddr::V4(_) => TcpSocket::new_v4(),
            SocketAddr::V6(_) => TcpSocket::new_v6(),
        };
        let socket = socket.map_err(Error::system("a socket"))?;
        if let Some(local) = self.local_address(number, server) {
            socket.bind(local).map_err(Error::system("a local address"))?;
        }
        let connection = socket.connect(server).await.map_err(Error::system("a connection to the server"))?;
        connection.set_nodelay(true).map_err(Error::system("an option of the socket"))?;
        let mut stream = Stream::from_transport(connection, &self.config);
        if self.security() == Security::Direct {
            let is_direct = true;
            stream.upgrade_to_tls(&self.config, is_direct).await?;
        }
        if self.security() == Security::Websocket {
            stream.upgrade_to_websocket(&format!("ws://{server}/ws")).await?;
        }
        Ok(stream)
    }

    /// Performs the TLS handshake after STARTTLS.
    ///
    /// # Errors
    /// The handshake fails.
    pub async fn start_tls(&self, stream: &mut Stream) -> Result<(), Error> {
        let is_direct = false;
        Ok(stream.upgrade_to_tls(&self.config, is_direct).await?)
    }

    /// The source address for connection `number`, or `None` to let the system choose.
    fn local_address(&self, number: usize, server: SocketAddr) -> Option<SocketAddr> {
        /// The first source address, 127.1.0.1, which avoids listeners on 127.0.0.x.
        const FIRST_SOURCE_ADDRESS: u32 = 0x7f01_0001;
        let count = self.arguments.local_addresses.min(0xffff);
        if count == 0 || !server.is_ipv4() || !server.ip().is_loopback() {
            return None;
        }
        let address = Ipv4Addr::from_bits(FIRST_SOURCE_ADDRESS + number as u32 % count);
        Some(SocketAddr::new(IpAddr::V4(address), 0))
    }
}

/// A TLS configuration that accepts any certificate and disables resumption, so that every handshake is a full one.
fn tls_config() -> Result<Arc<ClientConfig>, Error> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let schemes = provider.signature_verification_algorithms.supported_schemes();
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder.map_err(|error| Error::Usage(error.to_string()))?;
    let verifier = Arc::new(NoVerifier { schemes });
    let mut config = builder.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth();
    config.resumption = Resumption::disabled();
    Ok(Arc::new(config))
}

/// Verifies neither certificates nor signatures, so that the client's cryptography does not count as the server's cost.
#[derive(Debug)]
struct NoVerifier {
    schemes: Vec<SignatureScheme>,
}

impl ServerCertVerifier for NoVerifier {
    fn verify_server_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.schemes.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use clap::Parser;

    #[derive(Parser)]
    struct CommandLine {
        #[command(flatten)]
        target: TargetArguments,
    }

    #[test]
    fn target_with_several_servers_splits_into_one_per_server() {
        let line = ["", "--server", "127.0.0.1:1", "--server", "127.0.0.1:2", "--security", "clear"];
        let target = CommandLine::try_parse_from(line).expect("well-formed").target;
        let each: Vec<_> = target.split_by_server().map(|one| (one.servers, one.security)).collect();
        let servers: Vec<SocketAddr> = target.servers;
        assert_eq!(each, [(vec![servers[0]], Security::Clear), (vec![servers[1]], Security::Clear)]);
    }
}
