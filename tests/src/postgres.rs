//! Provides PostgreSQL databases for test clusters. One server, at the URL in `VESTA_TEST_POSTGRES`, serves a whole
//! run.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};

use tempfile::TempDir;
use tokio::process::{Child, Command};

use crate::network::Host;

/// Creates a new, empty database and returns its URL.
///
/// # Panics
/// PostgreSQL is not available.
pub async fn create_database() -> String {
    static NEXT_DATABASE_NUMBER: AtomicU32 = AtomicU32::new(0);
    let server = std::env::var("VESTA_TEST_POSTGRES").expect("VESTA_TEST_POSTGRES is set: use tests/run");
    let name = format!("e2e_{}_{}", std::process::id(), NEXT_DATABASE_NUMBER.fetch_add(1, Ordering::Relaxed));
    create_database_on(&server, &name).await
}

async fn create_database_on(server: &str, name: &str) -> String {
    let (base, _) = server.rsplit_once('/').expect("a URL with a database");
    // A server that outlives a run may still have this database from an earlier process with the same id.
    execute_sql(server, &format!("DROP DATABASE IF EXISTS {name}")).await;
    execute_sql(server, &format!("CREATE DATABASE {name}")).await;
    format!("{base}/{name}")
}

/// Calls the script `tests/support/services/postgres`.
async fn run_script(arguments: &[&str], server: &Server) -> String {
    let mut command = script_command(server);
    let output = command.args(arguments).output().await.expect("tests/support/services/postgres runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

fn script_command(server: &Server) -> Command {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/support/services/postgres");
    let mut command = match &server.host {
        Some(host) => {
            let mut command = Command::from(host.command(script));
            command.env("VESTA_POSTGRES_ADDRESS", host.address.to_string());
            command
        }
        None => Command::new(script),
    };
    command.env("VESTA_POSTGRES_DIR", server.directory()).envs(server.environment.iter().cloned());
    if server.durable {
        command.env("VESTA_POSTGRES_FSYNC", "on");
    }
    command
}

/// A dedicated PostgreSQL server for one test, which can be stopped and restarted.
pub struct Server {
    /// The parent of the server's directory. The user that PostgreSQL runs as can read it.
    temp_dir: TempDir,
    /// The network host that the server runs on, or `None` for the test's own.
    pub host: Option<Host>,
    /// Whether the server syncs commits to disk.
    durable: bool,
    /// The server's environment variables.
    environment: Vec<(String, String)>,
}

impl Server {
    /// Starts a server, and returns it with the URL of an empty database.
    ///
    /// # Panics
    /// PostgreSQL is not available.
    pub async fn start() -> (Self, String) {
        Self::prepare(None, false).launch().await
    }

    /// Like [`Server::start`], on a host of a virtual network.
    ///
    /// # Panics
    /// PostgreSQL is not available.
    pub async fn start_on(host: Host) -> (Self, String) {
        Self::prepare(Some(host), false).launch().await
    }

    /// Like [`Server::start`], but sets environment variables and syncs each commit to disk.
    ///
    /// # Panics
    /// PostgreSQL is not available.
    pub async fn start_durable(environment: Vec<(String, String)>) -> (Self, String) {
        let mut server = Self::prepare(None, true);
        server.environment = environment;
        server.launch().await
    }

    /// Starts a primary with production durability and a synchronous standby. Also returns the URL of an empty database
    /// on the primary.
    ///
    /// # Panics
    /// PostgreSQL is not available.
    pub async fn start_with_standby() -> (Self, Self, String) {
        let (primary, url) = Self::prepare(None, true).launch().await;
        let standby = Self::prepare(None, true);
        run_script(&["follow", &run_script(&["url"], &primary).await], &standby).await;
        (primary, standby, url)
    }

    fn prepare(host: Option<Host>, durable: bool) -> Self {
        use std::os::unix::fs::PermissionsExt;
        let temp_dir = tempfile::Builder::new().prefix("vesta-pg").tempdir().expect("a directory");
        let open = std::fs::Permissions::from_mode(0o755);
        std::fs::set_permissions(temp_dir.path(), open).expect("the directory is ours");
        Self { temp_dir, host, durable, environment: Vec::new() }
    }

    async fn launch(self) -> (Self, String) {
        let url = create_database_on(&run_script(&["start"], &self).await, "vesta_e2e").await;
        (self, url)
    }

    fn directory(&self) -> PathBuf {
        self.temp_dir.path().join("server")
    }

    /// The server's listening address.
    ///
    /// # Panics
    /// The server was never started.
    pub async fn address(&self) -> SocketAddr {
        let url = run_script(&["url"], self).await;
        url.split(['@', '/']).nth(3).and_then(|address| address.parse().ok()).expect("user@address:port")
    }

    /// The postmaster's process id.
    fn postmaster_pid(&self) -> String {
        let file = std::fs::read_to_string(self.pid_file()).expect("the process runs");
        file.lines().next().expect("its first line is the process id").to_owned()
    }

    fn pid_file(&self) -> PathBuf {
        self.directory().join("data/postmaster.pid")
    }

    /// Kills all of the server's processes at once (SIGKILL), leaving its data unchanged.
    ///
    /// # Panics
    /// The server is not running.
    pub async fn kill(&self) {
        let pid = self.postmaster_pid();
        let line = format!("kill -KILL {pid} $(cat /proc/{pid}/task/{pid}/children)");
        let status = Command::new("sh").args(["-c", &line]).status().await.expect("sh runs");
        assert!(status.success(), "PostgreSQL can't be killed");
        let process = PathBuf::from(format!("/proc/{pid}"));
        crate::poll_until("the end of PostgreSQL", async || (!process.exists()).then_some(())).await;
    }

    /// Promotes a standby to primary.
    ///
    /// # Panics
    /// The server is not a standby.
    pub async fn promote(&self) {
        run_script(&["promote"], self).await;
    }

    /// Stops the server immediately, as a crash would, and waits until it has exited. Its data is kept.
    ///
    /// # Panics
    /// The server does not exit.
    pub async fn crash(&self) {
        let file = self.pid_file();
        let line = format!("kill -QUIT {}", self.postmaster_pid());
        let status = Command::new("sh").args(["-c", &line]).status().await.expect("sh runs");
        assert!(status.success(), "PostgreSQL can't be stopped");
        crate::poll_until("the end of PostgreSQL", async || (!file.exists()).then_some(())).await;
    }

    /// Writes to this server, like a client that still considers it the primary, and waits until the commit blocks on
    /// the missing standby.
    ///
    /// # Panics
    /// The write is acknowledged.
    pub async fn assert_commit_blocks(&self) {
        let url = run_script(&["url"], self).await;
        let mut write = spawn_psql(&url, "CREATE TABLE lost ()");
        crate::poll_until("a commit to wait for a standby", async || {
            assert!(matches!(write.try_wait(), Ok(None)), "a server without its standby has acknowledged a commit");
            let waiting = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
            let output = Command::new("psql").args(["--no-psqlrc", "-Atc", waiting, &url]).output().await;
            (output.expect("psql has run before").stdout == b"1\n").then_some(())
        })
        .await;
    }

    /// Makes the database at `url` acknowledge commits without waiting for a standby, on new connections.
    ///
    /// # Panics
    /// The database rejects the statement.
    pub async fn disable_synchronous_standby(url: &str) {
        let (_, name) = url.rsplit_once('/').expect("a URL with a database");
        let sql = format!("ALTER DATABASE {name} SET synchronous_commit = local");
        let status = spawn_psql(url, &sql).wait().await.expect("the child process can be awaited");
        assert!(status.success(), "{sql} is refused");
    }

    /// Blocks all message store writes in the database at `url` until the result is dropped, for a few seconds at most.
    ///
    /// # Panics
    /// `psql` cannot be started.
    pub fn block_writes(url: &str) -> Child {
        spawn_psql(url, "BEGIN; LOCK TABLE log_entries IN EXCLUSIVE MODE; SELECT pg_sleep(4)")
    }

    /// Suspends a PostgreSQL backend through which a router writes to the database at `url`, until the result is
    /// dropped. The routers' other writes are also blocked for two seconds.
    ///
    /// # Panics
    /// No router writes.
    pub async fn suspend_writer(url: &str) -> SuspendedProcess {
        // Lock a table, and suspend a backend that waits for that lock: it holds none of the short-lived locks that
        // every backend needs. Suspending any other backend might stall all of PostgreSQL.
        let _lock = spawn_psql(url, "BEGIN; LOCK TABLE fences IN EXCLUSIVE MODE; SELECT pg_sleep(2)");
        let blocked_backend_query =
            "SELECT pid FROM pg_stat_activity WHERE application_name = 'vesta' AND wait_event_type = 'Lock' LIMIT 1";
        let process = crate::poll_until("a router to write to the database", async || {
            let output = Command::new("psql").args(["--no-psqlrc", "-Atc", blocked_backend_query, url]).output().await;
            let process = String::from_utf8(output.expect("psql has run before").stdout).expect("a number");
            (!process.is_empty()).then(|| process.trim().to_owned())
        });
        let stopped = SuspendedProcess(process.await);
        assert!(stopped.signal("STOP"), "a process of PostgreSQL can't be stopped");
        stopped
    }

    /// Restarts the server with the same data and port.
    ///
    /// # Panics
    /// The server does not start.
    pub async fn restart(&self) {
        run_script(&["start"], self).await;
    }
}

/// A suspended PostgreSQL process. Dropping this value resumes it.
pub struct SuspendedProcess(String);

impl SuspendedProcess {
    fn signal(&self, signal: &str) -> bool {
        let line = format!("kill -{signal} {}", self.0);
        std::process::Command::new("sh").args(["-c", &line]).status().is_ok_and(|status| status.success())
    }
}

impl Drop for SuspendedProcess {
    fn drop(&mut self) {
        // The process may have exited.
        self.signal("CONT");
    }
}

/// Creates accounts `NAME-1` to `NAME-COUNT` as copies of `NAME-0`, including the password. Creating thousands through
/// the administration interface would take minutes.
///
/// # Panics
/// The database rejects the statements.
pub async fn create_account_copies(url: &str, name: &str, domain: &str, count: usize) {
    let template = format!("{name}-0@{domain}");
    let copies = format!("generate_series(1, {count}) n");
    let copy = format!("'{name}-' || n || '@{domain}'");
    let sql = format!(
        "INSERT INTO accounts (account, domain, created_at) \
         SELECT {copy}, domain, created_at FROM accounts, {copies} WHERE account = '{template}'; \
         INSERT INTO credentials (account, hash, salt, iterations, stored_key, server_key) \
         SELECT {copy}, hash, salt, iterations, stored_key, server_key FROM credentials, {copies} WHERE account = '{template}'"
    );
    execute_sql(url, &sql).await;
}

/// Runs SQL statements and returns the rows that the last one selects.
///
/// # Panics
/// The database refuses.
pub async fn execute_sql(url: &str, sql: &str) -> String {
    let output = Command::new("psql").args(["--quiet", "--no-psqlrc", "-At", "-c", sql, url]).output().await;
    let output = output.expect("psql is installed (Debian: postgresql-client)");
    assert!(output.status.success(), "{sql}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// Runs SQL statements in a background `psql` process, which is killed on drop.
fn spawn_psql(url: &str, sql: &str) -> Child {
    let psql = Command::new("psql").args(["--quiet", "--no-psqlrc", "-c", sql, url]).kill_on_drop(true).spawn();
    psql.expect("psql is installed (Debian: postgresql-client)")
}

impl Drop for Server {
    fn drop(&mut self) {
        // The script removes the directory even if the server is down; nothing more can be done if it fails.
        let _ = script_command(self).as_std_mut().arg("stop").status();
    }
}
