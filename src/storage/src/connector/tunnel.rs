//! Accepts sqlx's plaintext connections on a Unix socket, and forwards each to the server over TLS. Only this process
//! may connect.

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rustls::pki_types::ServerName;
use sqlx::postgres::{PgConnectOptions, PgSslMode};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UnixListener, UnixStream};
use tokio::task::JoinSet;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::channel_binding;
use super::message::{self, ERROR_RESPONSE, Failure};
use super::target::Target;
use crate::fault::{TLS_HANDSHAKE_FAILED, TLS_SETTINGS_UNUSABLE};

/// sqlx derives the socket's name from a directory and a port.
const PORT: u16 = 5432;
/// PostgreSQL's `SSLRequest` message.
const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(500);

/// The tunnel to one server. Dropping it closes its connections.
pub(super) struct Tunnel {
    /// The directory of the Unix socket. On Linux it begins with NUL, which makes the socket abstract.
    directory: PathBuf,
    /// The settings for new connections. A reload of the URL replaces them.
    target: Arc<Mutex<Arc<Target>>>,
    /// Deletes the directory when it is dropped.
    _temporary: Option<TempDir>,
    /// Aborts the task that accepts connections when it is dropped.
    _task: JoinSet<()>,
}

impl Tunnel {
    pub fn start(target: Arc<Target>) -> io::Result<Self> {
        let target = Arc::new(Mutex::new(target));
        // Linux has abstract sockets, which also work on a read-only file system.
        let temporary = if cfg!(target_os = "linux") { None } else { Some(tempfile::tempdir()?) };
        let directory: PathBuf = match &temporary {
            Some(temporary) => temporary.path().into(),
            None => format!("\0vesta-{:x}", RandomState::new().hash_one(std::process::id())).into(),
        };
        let listener = UnixListener::bind(directory.join(format!(".s.PGSQL.{PORT}")))?;
        let mut task = JoinSet::new();
        task.spawn(accept(listener, target.clone()));
        Ok(Self { directory, target, _temporary: temporary, _task: task })
    }

    /// Uses the settings of `target` for new connections, and returns options that connect through this tunnel.
    pub fn lead_to(&self, target: &Arc<Target>) -> PgConnectOptions {
        *self.target.lock() = target.clone();
        target.options.clone().socket(&self.directory).port(PORT).ssl_mode(PgSslMode::Disable)
    }
}

/// Forwards each of this process's connections in a task of its own.
async fn accept(listener: UnixListener, target: Arc<Mutex<Arc<Target>>>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((client, _)) if is_own_process(&client) => {
                    let current_target = target.lock().clone();
                    connections.spawn(forward(client, current_target));
                }
                Ok(_) => tracing::debug!("refused another process at the database's TLS tunnel"),
                Err(error) => {
                    tracing::warn!(%error, "cannot open a database connection; check the limit on open files");
                    tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                }
            },
            Some(outcome) = connections.join_next() => if let Ok(Err(error)) = outcome {
                tracing::debug!(%error, "a TLS connection to the database has ended");
            },
        }
    }
}

/// Whether this process has opened the connection. Another process must not log in with Vesta's client certificate.
fn is_own_process(client: &UnixStream) -> bool {
    client.peer_cred().is_ok_and(|peer| peer.pid() == Some(std::process::id().cast_signed()))
}

/// Connects to the server for one of sqlx's connections, and then copies bytes in both directions.
async fn forward(mut client: UnixStream, target: Arc<Target>) -> io::Result<()> {
    let startup = read_startup_message(&mut client).await?;
    let password = if target.requires_channel_binding {
        Some(channel_binding::request_password(&mut client).await?)
    } else {
        None
    };
    let connecting = async {
        let mut server = connect(target, &startup).await?;
        if let Some(password) = password {
            channel_binding::authenticate(&mut server, password).await?;
        }
        Ok(server)
    };
    let server = tokio::select! {
        server = Box::pin(connecting) => server,
        // sqlx sends nothing before the server's answer. So this read ends only if sqlx has closed the connection,
        // because its caller has timed out.
        closed = client.read_u8() => return closed.map(drop),
    };
    match server {
        Ok(server) => relay(&mut client, server).await,
        Err(Failure(body)) => message::write(&mut client, ERROR_RESPONSE, &body).await,
    }
}

/// Reads the whole start-up message, including its length field.
async fn read_startup_message(client: &mut UnixStream) -> io::Result<Vec<u8>> {
    let length = client.read_u32().await?;
    let mut startup = length.to_be_bytes().to_vec();
    // The length includes the four bytes of the length field itself.
    let body_length = length.saturating_sub(4);
    client.take(body_length.into()).read_to_end(&mut startup).await?;
    Ok(startup)
}

/// Copies bytes in both directions.
async fn relay(client: &mut UnixStream, server: TlsStream<TcpStream>) -> io::Result<()> {
    let (mut from_server, mut to_server) = tokio::io::split(server);
    let (mut from_client, mut to_client) = client.split();
    // The first direction to end closes both, because a partitioned server never closes its side.
    tokio::select! {
        outcome = tokio::io::copy(&mut from_server, &mut to_client) => outcome.map(drop),
        outcome = tokio::io::copy(&mut from_client, &mut to_server) => outcome.map(drop),
    }
}

/// Negotiates TLS, sends the start-up message, and waits until the server answers.
async fn connect(target: Arc<Target>, startup: &[u8]) -> Result<TlsStream<TcpStream>, Failure> {
    let mut socket = TcpStream::connect((target.options.get_host(), target.options.get_port())).await?;
    socket.set_nodelay(true)?;
    socket.write_all(&SSL_REQUEST).await?;
    match socket.read_u8().await? {
        b'S' => {}
        b'N' => return Err(Failure::new(TLS_HANDSHAKE_FAILED, "the server does not support TLS. Turn it on there")),
        _ => return Err(io::Error::other("unexpected answer to the request for TLS").into()),
    }
    let unusable = |reason: String| Failure::new(TLS_SETTINGS_UNUSABLE, &reason);
    let name = match ServerName::try_from(target.tls.server_name.clone()) {
        Ok(name) => name,
        Err(error) if target.tls.checks_name => return Err(unusable(format!("cannot verify the host: {error}"))),
        // rustls needs a valid server name. The name is not verified here, so the IP address can stand in.
        Err(_) => socket.peer_addr()?.ip().into(),
    };
    let config = tokio::task::spawn_blocking(move || target.tls.load()).await.map_err(io::Error::other)?;
    let mut server = TlsConnector::from(Arc::new(config.map_err(unusable)?)).connect(name, socket).await?;
    let sending = async {
        server.write_all(startup).await?;
        server.flush().await
    };
    let sent = sending.await;
    // In TLS 1.3, the refusal of a client certificate arrives after the handshake. It also explains a failed write.
    server.fill_buf().await?;
    sent?;
    Ok(server)
}
