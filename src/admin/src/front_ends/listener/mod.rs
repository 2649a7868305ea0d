//! The HTTP and HTTPS listeners of the console and the two REST APIs.
//!
//! | file | subject |
//! |---|---|
//! | `connection` | one connection: the PROXY header, admission, TLS and timeouts |
//! | `dispatch` | one request: its sender, the limits on that sender, and the headers of every response |
//! | `admission` | the limits on one address |
//! | `bans` | which addresses are banned |

mod admission;
mod bans;
mod connection;
mod dispatch;

use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;

use self::dispatch::Dispatcher;
use crate::state::Admin;
pub use crate::state::limits::Limits;

/// The maximum number of open connections per listener. Further connections wait in the kernel's backlog (guarantee
/// P7).
const CONNECTIONS_MAX: usize = 256;

/// Serves plain HTTP until the future is dropped.
pub async fn serve(listener: TcpListener, admin: Arc<Admin>) {
    accept(listener, admin, None).await;
}

/// Serves HTTPS until the future is dropped.
pub async fn serve_tls(listener: TcpListener, admin: Arc<Admin>, mut tls: ServerConfig) {
    tls.alpn_protocols = vec![b"http/1.1".to_vec()];
    accept(listener, admin, Some(Arc::new(tls).into())).await;
}

async fn accept(listener: TcpListener, admin: Arc<Admin>, tls: Option<TlsAcceptor>) {
    let dispatcher = Arc::new(Dispatcher::new(admin, tls.is_some()));
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => accepted,
            Some(_) = connections.join_next() => continue,
        };
        match accepted {
            Ok((socket, peer)) => {
                let dispatcher = dispatcher.clone();
                let tls = tls.clone();
                connections.spawn(async move {
                    if let Err(error) = Box::pin(connection::serve(socket, peer.ip(), dispatcher, tls)).await {
                        tracing::debug!(%peer, %error, "closed a console connection");
                    }
                });
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a console connection; retrying");
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        }
    }
}
