//! A round-robin TCP load balancer in front of connection managers.

use std::net::SocketAddr;

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Dropping it closes the listener and all connections.
pub struct Balancer {
    /// The listening address.
    pub address: SocketAddr,
    targets: watch::Sender<Vec<SocketAddr>>,
    _listener_task: JoinSet<()>,
}

impl Balancer {
    /// Starts a balancer with at least one target.
    ///
    /// # Panics
    /// No port is free.
    pub async fn start(targets: &[SocketAddr]) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("the listener is bound");
        let targets = watch::Sender::new(targets.to_vec());
        Self { address, _listener_task: JoinSet::from_iter([listen(listener, targets.subscribe())]), targets }
    }

    /// Sets the targets of new connections. Existing ones stay open.
    pub fn set_targets(&self, targets: &[SocketAddr]) {
        self.targets.send_replace(targets.to_vec());
    }
}

async fn listen(listener: TcpListener, targets: watch::Receiver<Vec<SocketAddr>>) {
    let mut connections = JoinSet::new();
    while let Ok((mut client, _)) = listener.accept().await {
        let targets = targets.borrow().clone();
        let target = targets[connections.len() % targets.len()];
        connections.spawn(async move { copy_bidirectional(&mut client, &mut TcpStream::connect(target).await?).await });
    }
}
