//! A Redis server for one test, which can be killed, suspended, and restarted at the same address.

use std::net::SocketAddr;
use std::path::Path;

use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::deployment::free_address;
use crate::network::Host;
use crate::poll_until;
use crate::process::{Process, ProcessOptions};

/// A test's Redis server. It persists nothing, so a restart loses all data.
pub struct Redis {
    /// The process.
    pub process: Process,
    /// The network host that the server runs on. `None` for the test's own host.
    pub host: Option<Host>,
    address: SocketAddr,
    directory: TempDir,
}

impl Redis {
    /// Starts a Redis server and waits until it answers.
    ///
    /// # Panics
    /// Redis is not installed (Debian: redis-server).
    pub async fn start() -> Self {
        Self::start_on_optional_host(None).await
    }

    /// As [`Redis::start`], on a host of a network.
    ///
    /// # Panics
    /// Redis is not installed (Debian: redis-server).
    pub async fn start_on(host: Host) -> Self {
        Self::start_on_optional_host(Some(host)).await
    }

    async fn start_on_optional_host(host: Option<Host>) -> Self {
        let directory = tempfile::Builder::new().prefix("vesta-redis").tempdir().expect("a directory");
        let address = free_address(host.as_ref());
        let process = launch(address, host.clone(), directory.path());
        let mut redis = Self { process, host, address, directory };
        redis.wait_until_ready().await;
        redis
    }

    /// Restarts the server after it has exited. It comes back empty.
    pub async fn restart(&mut self) {
        self.process = launch(self.address, self.host.clone(), self.directory.path());
        self.wait_until_ready().await;
    }

    /// The server's URL, for `redis.url`.
    pub fn url(&self) -> String {
        format!("redis://{}", self.address)
    }

    /// Sends a command and returns the first line of the reply.
    async fn send_command(&self, command: &str) -> Option<String> {
        let mut connection = TcpStream::connect(self.address).await.ok()?;
        connection.write_all(format!("{command}\r\n").as_bytes()).await.ok()?;
        let mut answer = vec![0; 4096];
        let count = connection.read(&mut answer).await.ok()?;
        Some(String::from_utf8_lossy(&answer[..count]).lines().next()?.to_owned())
    }

    async fn wait_until_ready(&mut self) {
        poll_until("Redis to answer", async || {
            assert!(self.process.is_running(), "Redis has ended:\n{}", self.process.read_log());
            self.send_command("PING").await.filter(|answer| answer == "+PONG")
        })
        .await;
    }
}

fn launch(address: SocketAddr, host: Option<Host>, directory: &Path) -> Process {
    let ip = address.ip().to_string();
    let port = address.port().to_string();
    let path = directory.to_str().expect("a plain path");
    let storage_arguments = ["--dir", path, "--save", "", "--appendonly", "no"];
    // Turn off protected mode, so that clients on other hosts of the test network can connect without a password.
    let network_arguments = ["--bind", &ip, "--port", &port, "--protected-mode", "no"];
    Process::start_program(
        "Redis (Debian: redis-server)",
        Path::new("redis-server"),
        &[network_arguments, storage_arguments].concat(),
        &directory.join("log"),
        &ProcessOptions { host, ..ProcessOptions::default() },
    )
}
