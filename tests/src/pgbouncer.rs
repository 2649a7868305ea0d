//! Runs PgBouncer in front of a test's database.

use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use tempfile::TempDir;
use tokio::net::TcpStream;

use crate::deployment::free_address;
use crate::poll_until;
use crate::postgres::execute_sql;
use crate::process::{Process, ProcessOptions, system_program};

/// A running PgBouncer. Dropping it kills the process.
pub struct PgBouncer {
    process: Process,
    address: SocketAddr,
    directory: TempDir,
    /// The database's URL through the pooler.
    pub url: String,
}

impl PgBouncer {
    /// Starts a pooler that opens up to `pool_size` connections to the database at `url`, and uses them in turn.
    ///
    /// # Panics
    /// PgBouncer does not start.
    pub async fn start(url: &str, pool_mode: &str, pool_size: usize) -> Self {
        let server = url.split(['@', '/']).nth(3).expect("user@host:port");
        let (host, port) = server.rsplit_once(':').expect("a port");
        let address = free_address(None);
        let directory = tempfile::tempdir().expect("a directory");
        // PgBouncer refuses to run as root.
        let is_root = directory.path().metadata().expect("the directory exists").uid() == 0;
        let config = format!(
            "[databases]\n* = host={host} port={port} user=vesta\n[pgbouncer]\nlisten_addr = {}\nlisten_port = {}\nunix_socket_dir =\n\
             auth_type = any\nadmin_users = vesta\npool_mode = {pool_mode}\ndefault_pool_size = {pool_size}\nserver_round_robin = 1\n{}\n",
            address.ip(),
            address.port(),
            if is_root { "user = nobody" } else { "" }
        );
        std::fs::write(directory.path().join("pgbouncer.ini"), config).expect("a writable directory");
        let process = launch(directory.path(), address).await;
        Self { process, address, directory, url: url.replace(server, &address.to_string()) }
    }

    /// Runs a command of the administration console, such as `PAUSE`, and returns its rows.
    pub async fn command(&self, command: &str) -> String {
        execute_sql(&format!("postgres://vesta@{}/pgbouncer", self.address), command).await
    }

    /// Kills the process, and starts another at the same address.
    pub async fn kill_and_restart(&mut self) {
        self.process.kill().await;
        self.process = launch(self.directory.path(), self.address).await;
    }
}

async fn launch(directory: &Path, address: SocketAddr) -> Process {
    let config = directory.join("pgbouncer.ini");
    let log = directory.join("log");
    let arguments = [config.to_str().expect("a plain path")];
    let process =
        Process::start_program("PgBouncer", &system_program("pgbouncer"), &arguments, &log, &ProcessOptions::default());
    poll_until("PgBouncer to listen", async || TcpStream::connect(address).await.ok()).await;
    process
}
