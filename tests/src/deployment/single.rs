//! A single-process test deployment: `vesta serve` on SQLite.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use super::ports::free_address;
use super::{Certificate, Endpoints, Options, settings};
use crate::process::{Process, ProcessOptions};
use crate::{http, poll_until};

/// A running `vesta serve` process, which is both connection manager and session router.
pub struct SingleServer {
    /// The server's process.
    pub process: Process,
    /// The addresses and certificate for clients and administrators.
    pub endpoints: Endpoints,
    /// The address of the health and metrics endpoints.
    pub http_address: SocketAddr,
    directory: TempDir,
}

impl SingleServer {
    /// Starts the server with default options and waits until it is ready.
    pub async fn start() -> Self {
        Self::start_with(&Options::default()).await
    }

    /// Starts the server and waits until it is ready.
    ///
    /// # Panics
    /// The server does not become ready.
    pub async fn start_with(options: &Options) -> Self {
        let directory = tempfile::Builder::new().prefix("vesta-e2e").tempdir().expect("a directory");
        let certificate = Certificate::generate(directory.path());
        let starttls = free_address(None);
        let direct_tls = free_address(None);
        let http_address = free_address(None);
        let mut file = options.common_settings("single", &certificate, http_address);
        file.insert("clients".into(), settings::client_listener_table(starttls, direct_tls));
        options.write_config(file, &config_path(directory.path()));
        options.restore_data(&data_directory(directory.path()));
        let process = launch(directory.path());
        let admin_data_directory = data_directory(directory.path());
        let endpoints = Endpoints {
            starttls_addresses: vec![starttls],
            direct_tls_addresses: vec![direct_tls],
            certificate,
            admin_data_directory,
        };
        let mut single = Self { process, endpoints, http_address, directory };
        single.wait_until_ready().await;
        single
    }

    /// Restarts the stopped server with the same data.
    pub async fn restart(&mut self) {
        self.process = launch(self.directory.path());
        self.wait_until_ready().await;
    }

    /// The directory with all of the server's files.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    async fn wait_until_ready(&mut self) {
        poll_until("the server to be ready", async || {
            assert!(self.process.is_running(), "the server has ended:\n{}", self.process.read_log());
            http::get(self.http_address, "/readyz").await.filter(|(status, _)| *status == 200)
        })
        .await;
    }
}

fn launch(directory: &Path) -> Process {
    let data = data_directory(directory);
    let config = config_path(directory);
    let arguments = ["serve", "--data", data.to_str().expect("plain"), "--config", config.to_str().expect("plain")];
    Process::start("vesta serve", &arguments, &directory.join("log"), &ProcessOptions::default())
}

fn data_directory(directory: &Path) -> PathBuf {
    directory.join("data")
}

fn config_path(directory: &Path) -> PathBuf {
    directory.join("vesta.toml")
}
