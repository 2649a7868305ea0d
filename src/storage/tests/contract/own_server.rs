//! PostgreSQL servers that belong to one test, for replication and failover.

use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use sqlx::{AssertSqlSafe, Connection, Executor, PgConnection, Row};
use vesta_storage::SqlStore;

/// Stops when it is dropped.
pub struct OwnServer {
    parent: tempfile::TempDir,
    pub port: u16,
}

impl OwnServer {
    pub fn start() -> Self {
        Self::launch(&["start"])
    }

    /// Starts a synchronous standby of this server.
    pub fn start_standby(&self) -> Self {
        Self::launch(&["follow", &self.url()])
    }

    fn launch(arguments: &[&str]) -> Self {
        let parent = tempfile::tempdir().expect("a directory");
        std::fs::set_permissions(parent.path(), PermissionsExt::from_mode(0o755)).expect("the directory is ours");
        let mut server = Self { parent, port: 0 };
        server.run_script(arguments);
        let port = std::fs::read_to_string(server.directory().join("port")).expect("the script writes the port");
        server.port = port.trim().parse().expect("a port");
        server
    }

    /// Runs `tests/support/services/postgres`.
    pub fn run_script(&self, arguments: &[&str]) {
        let mut script = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/support/services/postgres"));
        let output =
            script.args(arguments).env("VESTA_POSTGRES_DIR", self.directory()).output().expect("the script runs");
        assert!(output.status.success(), "{output:?}");
    }

    /// Also holds the Unix socket.
    pub fn directory(&self) -> PathBuf {
        self.parent.path().join("server")
    }

    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    pub fn url(&self) -> String {
        format!("postgres://vesta@{}/postgres", self.address())
    }

    pub async fn connect(&self) -> PgConnection {
        PgConnection::connect(&self.url()).await.expect("the server answers")
    }

    pub async fn execute(&self, sql: &str) {
        self.connect().await.execute(AssertSqlSafe(sql.to_owned())).await.expect(sql);
    }

    /// Runs a statement that selects a boolean.
    pub async fn holds(&self, sql: &str) -> bool {
        self.connect().await.fetch_one(AssertSqlSafe(sql.to_owned())).await.expect(sql).get(0)
    }

    /// Changes a setting, and waits until it applies.
    pub async fn set(&self, name: &str, value: &str) {
        self.execute(&format!("ALTER SYSTEM SET {name} = '{value}'")).await;
        self.execute("SELECT pg_reload_conf()").await;
        wait_until(async || self.holds(&format!("SELECT current_setting('{name}') = '{value}'")).await).await;
    }
}

impl Drop for OwnServer {
    fn drop(&mut self) {
        self.run_script(&["stop"]);
    }
}

pub async fn wait_until(mut condition: impl AsyncFnMut() -> bool) {
    let polling = async {
        while !condition().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), polling).await.expect("the condition holds within a minute");
}

/// The lines of `vesta database status` on one subject. Asking for them also checks the replicas.
pub async fn status_text(store: &SqlStore, subject: &str) -> String {
    let lines = store.status().await.expect("the primary answers");
    Vec::from_iter(lines.into_iter().filter(|line| line.subject == subject).map(|line| line.text)).join("\n")
}
