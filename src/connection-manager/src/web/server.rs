//! HTTP connections: admission, TLS, the protocol version, timeouts and graceful shutdown.

use std::convert::Infallible;
use std::net::IpAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use super::routes;
use super::state::{Connection, WebServer};
use crate::config::protocol::Scheme;
use crate::connection::Transport;
use crate::metrics::{LimitLabel, ResultLabel, TransportLabel};
use crate::tls;

/// A connection without a new request for this long is closed. Proxies commonly close theirs after 60 s.
const IDLE_TIMEOUT: Duration = Duration::from_secs(75);
/// How long requests in progress may continue after a connection's graceful shutdown begins.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(6 * 3600);
/// The largest request head, and the buffer size for bodies.
const BUFFER_BYTES: usize = 64 * 1024;
/// Concurrent requests on one HTTP/2 connection.
const HTTP2_STREAMS_MAX: u32 = 32;

/// Runs the streams of HTTP/2 connections as tasks of the web listener.
#[derive(Clone)]
struct Executor(Arc<WebServer>);

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Executor {
    fn execute(&self, future: F) {
        self.0.spawn(future);
    }
}

impl WebServer {
    /// Serves a new connection, unless a limit refuses it.
    pub(crate) fn accept(self: &Arc<Self>, stream: TcpStream, peer: IpAddr, scheme: Scheme) {
        let admission = &self.shared.admission;
        // A trusted proxy carries the requests of many clients, so it takes a connection slot without the limits per
        // address.
        let (admitted, reservation) = if self.is_trusted_proxy(peer) {
            (None, admission.reserve_connection_slot())
        } else {
            (admission.admit(peer, TransportLabel::Http, Instant::now()), None)
        };
        if admitted.is_none() && reservation.is_none() {
            return;
        }
        let connection =
            Arc::new(Connection { peer, scheme, admission_guard: admitted.into(), request_count: AtomicU64::new(0) });
        let web = self.clone();
        self.connection_tasks.spawn(self.stop.clone().run_until_cancelled_owned(async move {
            web.serve(stream, connection).await;
            drop(reservation);
        }));
    }

    async fn serve(self: Arc<Self>, stream: TcpStream, connection: Arc<Connection>) {
        let (transport, is_http2) = match connection.scheme {
            Scheme::Https => {
                let Some(stream) = Box::pin(self.handshake(stream, connection.peer)).await else { return };
                let is_http2 = stream.get_ref().1.alpn_protocol() == Some(b"h2");
                (Transport::Tls(stream), is_http2)
            }
            Scheme::Http | Scheme::AcmeOnly => (Transport::Tcp(stream), false),
        };
        let web = self.clone();
        let request_connection = connection.clone();
        let service = service_fn(move |request| {
            request_connection.request_count.fetch_add(1, Ordering::Relaxed);
            let response = routes::start_request(web.clone(), request_connection.clone(), request);
            Box::pin(async move { Ok::<_, Infallible>(response.await) })
        });
        let io = TokioIo::new(transport);
        let outcome = if is_http2 {
            let mut builder = http2::Builder::new(Executor(self.clone()));
            builder.max_concurrent_streams(HTTP2_STREAMS_MAX).max_send_buf_size(BUFFER_BYTES / 2);
            // Each HTTP/2 stream has its own part of the connection's flow-control window, or uploads that wait would
            // block the running ones.
            let window = self.shared.admission.budgets.http2_stream_window_bytes;
            builder.initial_connection_window_size(HTTP2_STREAMS_MAX * window).initial_stream_window_size(window);
            let server = builder.serve_connection(io, service);
            self.run_connection(&connection, Box::pin(server).as_mut(), |server| server.graceful_shutdown()).await
        } else {
            let server = http1::Builder::new().max_buf_size(BUFFER_BYTES).serve_connection(io, service).with_upgrades();
            self.run_connection(&connection, Box::pin(server).as_mut(), |server| server.graceful_shutdown()).await
        };
        if let Some(Err(error)) = outcome {
            tracing::debug!(%error, "HTTP connection failed");
        }
    }

    /// Runs a connection to its end. Returns `None` if it timed out, or was closed before its first request.
    async fn run_connection<F: Future>(
        &self,
        connection: &Connection,
        mut server: Pin<&mut F>,
        shut_down: impl FnOnce(Pin<&mut F>),
    ) -> Option<F::Output> {
        let requests = || connection.request_count.load(Ordering::Relaxed);
        // Completes after a pause without a new request. The first request must come within the authentication timeout.
        let idle = pin!(async {
            let mut seen = 0;
            let mut pause = self.shared.limits.authentication_timeout;
            loop {
                sleep(pause).await;
                let count = requests();
                if count == seen {
                    return;
                }
                seen = count;
                pause = IDLE_TIMEOUT;
            }
        });
        tokio::select! {
            outcome = &mut server => return Some(outcome),
            () = idle => {}
            () = self.stop_accepting.cancelled() => {}
        }
        if requests() == 0 {
            return None;
        }
        shut_down(server.as_mut());
        timeout(TRANSFER_TIMEOUT, server).await.ok()
    }

    /// Performs the TLS handshake. It waits in the same admission queue as the handshakes of XMPP clients.
    async fn handshake(
        &self,
        stream: TcpStream,
        peer: IpAddr,
    ) -> Option<Box<tokio_rustls::server::TlsStream<TcpStream>>> {
        let shared = &self.shared;
        let limit = shared.limits.handshake_timeout;
        let outcome = match timeout(limit, tls::read_client_hello(stream)).await {
            Ok(Ok(hello)) => {
                let accept = async { timeout(limit, tls::accept_web(&shared.certificates, hello)).await };
                let quota_key = if self.is_trusted_proxy(peer) { None } else { shared.admission.quota_key(peer) };
                shared.run_handshake_when_admitted(quota_key, accept).await.ok()?
            }
            Ok(Err(error)) => Ok(Err(error)),
            Err(elapsed) => Err(elapsed),
        };
        let outcome = outcome.inspect_err(|_| shared.metrics.record_limit(LimitLabel::Handshake)).ok()?;
        shared.metrics.record_handshake(if outcome.is_ok() { ResultLabel::Success } else { ResultLabel::Failure });
        outcome.inspect_err(|error| tracing::debug!(%error, "TLS handshake failed")).ok()
    }
}
