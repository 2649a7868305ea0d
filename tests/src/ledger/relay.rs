//! A TCP relay in front of a connection manager or a database. Tests can cut, slow down and redirect its connections.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Copies bytes in both directions. Dropping it closes the listener and all connections.
pub struct Relay {
    /// The listening address.
    pub address: SocketAddr,
    /// The target address. Each change closes the existing connections.
    target: watch::Sender<SocketAddr>,
    delay: watch::Sender<Duration>,
    connection_count: Arc<AtomicUsize>,
    _listener_task: JoinSet<()>,
}

impl Relay {
    /// Starts a relay in front of `target`.
    ///
    /// # Panics
    /// No port is free.
    pub async fn start(target: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("the listener is bound");
        let (target_sender, target_receiver) = watch::channel(target);
        let delay = watch::Sender::new(Duration::ZERO);
        let connection_count = Arc::new(AtomicUsize::new(0));
        let mut listening = JoinSet::new();
        listening.spawn(listen(listener, target_receiver, delay.subscribe(), connection_count.clone()));
        Self { address, target: target_sender, delay, connection_count, _listener_task: listening }
    }

    /// Cuts all connections.
    pub fn cut_connections(&self) {
        self.target.send_modify(|_| {});
    }

    /// Cuts all connections, and sends new ones to another target.
    pub fn redirect_to(&self, target: SocketAddr) {
        self.target.send_replace(target);
    }

    /// Waits this long before it passes on each chunk of up to 8 KiB.
    pub fn set_delay(&self, delay: Duration) {
        self.delay.send_replace(delay);
    }

    /// The number of open connections.
    pub fn connection_count(&self) -> usize {
        self.connection_count.load(Ordering::Relaxed)
    }
}

async fn listen(
    listener: TcpListener,
    target: watch::Receiver<SocketAddr>,
    delay: watch::Receiver<Duration>,
    connections: Arc<AtomicUsize>,
) {
    let mut relayed = JoinSet::new();
    loop {
        tokio::select! {
            Ok((client, _)) = listener.accept() => {
                relayed.spawn(forward(client, target.clone(), delay.clone(), connections.clone()));
            }
            Some(_) = relayed.join_next() => {}
        }
    }
}

async fn forward(
    mut client: TcpStream,
    mut target: watch::Receiver<SocketAddr>,
    delay: watch::Receiver<Duration>,
    connections: Arc<AtomicUsize>,
) {
    let address = *target.borrow_and_update();
    // If the target is not listening, the client's connection is closed.
    let Ok(mut server) = TcpStream::connect(address).await else { return };
    connections.fetch_add(1, Ordering::Relaxed);
    let (from_client, to_client) = client.split();
    let (from_server, to_server) = server.split();
    tokio::select! {
        // Both connections are closed when copying ends, with or without an error.
        _ = futures_util::future::try_join(copy(from_client, to_server, &delay), copy(from_server, to_client, &delay)) => {}
        _ = target.changed() => {}
    }
    connections.fetch_sub(1, Ordering::Relaxed);
}

async fn copy(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, delay: &watch::Receiver<Duration>) -> std::io::Result<()> {
    let mut chunk = vec![0; 8192];
    loop {
        let length = from.read(&mut chunk).await?;
        if length == 0 {
            return to.shutdown().await;
        }
        let pause = *delay.borrow();
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
        to.write_all(&chunk[..length]).await?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn relay_forwards_bytes_until_cut_or_redirected() {
        let [target, other] =
            [0; 2].map(|_| std::net::TcpListener::bind("127.0.0.1:0").expect("a free port")).map(|listener| {
                listener.set_nonblocking(true).expect("the test owns the resource");
                TcpListener::from_std(listener).expect("there is a runtime")
            });
        let relay = Relay::start(target.local_addr().expect("the listener is bound")).await;
        let mut client = TcpStream::connect(relay.address).await.expect("the relay listens");
        let (mut server, _) = target.accept().await.expect("a connection");
        client.write_all(b"Hist").await.expect("the write succeeds");
        let mut read = [0; 4];
        server.read_exact(&mut read).await.expect("four bytes");
        assert_eq!((&read, relay.connection_count()), (b"Hist", 1));
        relay.cut_connections();
        assert!(matches!(server.read(&mut read).await, Ok(0) | Err(_)));
        assert!(matches!(client.read(&mut read).await, Ok(0) | Err(_)));

        let _client = TcpStream::connect(relay.address).await.expect("the relay listens");
        let (mut server, _) = target.accept().await.expect("a connection");
        relay.redirect_to(other.local_addr().expect("the listener is bound"));
        assert!(matches!(server.read(&mut read).await, Ok(0) | Err(_)));
        let _client = TcpStream::connect(relay.address).await.expect("the relay listens");
        other.accept().await.expect("a connection");
    }
}
