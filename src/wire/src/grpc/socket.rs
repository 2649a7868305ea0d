//! Serves administration over a Unix socket. Any user who can open the socket file has administrator access.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::os::unix::net::UnixStream as BlockingStream;
use std::path::Path;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use socket2::{Domain, SockAddr, Socket, Type};
use tokio::net::{UnixListener, UnixStream};
use tokio_util::sync::CancellationToken;

use super::accept::{ACCEPT_RETRY_DELAY, Connection};
use super::access::Peer;
use super::server::{ListenerState, ServeError, Services};
use crate::administration::Administration;

/// Maximum number of connections waiting to be accepted.
const LISTEN_BACKLOG: i32 = 16;

/// Listens on a Unix socket that only the process's own user may open. A stale socket file is replaced.
///
/// # Errors
/// `AddrInUse` if another process listens there, `AlreadyExists` if the file is not a socket, and file system errors.
pub fn bind_socket(path: &Path) -> io::Result<UnixListener> {
    remove_stale_socket(path)?;
    let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
    socket.bind(&SockAddr::unix(path)?)?;
    // No client can connect before `listen`, so the socket is never open to other users.
    fs::set_permissions(path, Permissions::from_mode(0o600))?;
    socket.listen(LISTEN_BACKLOG)?;
    socket.set_nonblocking(true)?;
    UnixListener::from_std(std::os::unix::net::UnixListener::from(socket))
}

/// Removes the socket file at `path`, if there is one and no process listens on it.
fn remove_stale_socket(path: &Path) -> io::Result<()> {
    let Ok(metadata) = fs::symlink_metadata(path) else { return Ok(()) };
    if !metadata.file_type().is_socket() {
        return Err(io::Error::new(io::ErrorKind::AlreadyExists, "the path exists and is not a socket"));
    }
    if BlockingStream::connect(path).is_ok() {
        return Err(io::ErrorKind::AddrInUse.into());
    }
    fs::remove_file(path)
}

/// Serves administration on a socket made by [`bind_socket`], until `shutdown`.
///
/// # Errors
/// As [`serve`](super::serve).
pub fn serve_socket(
    listener: UnixListener,
    administration: Arc<dyn Administration>,
    shutdown: CancellationToken,
) -> BoxFuture<'static, Result<(), ServeError>> {
    let state = ListenerState::new(shutdown.child_token());
    // An endless stream of connections. Each step hands the listener and its state on to the next.
    let connections = futures_util::stream::unfold((listener, state.clone()), |(listener, state)| async {
        let permit = state.acquire_permit().await;
        let stream = next_connection(&listener).await;
        Some((Connection::new(stream, Peer::LocalUser, permit), (listener, state)))
    });
    let services = Services { administration: Some(administration), ..Services::default() };
    Box::pin(state.serve(services, connections))
}

/// Accepts one connection, and retries after each failure.
async fn next_connection(listener: &UnixListener) -> UnixStream {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => return stream,
            Err(error) => {
                tracing::warn!(%error, "cannot accept connections on the administration socket; check the limit on open files");
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}
