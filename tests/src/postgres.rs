//! Databases for clusters. One PostgreSQL server serves a whole run: `VESTA_TEST_POSTGRES` is its URL; without it, the script
//! `tests/postgres` starts one, which stays for the next run until `tests/postgres stop`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};

use tempfile::TempDir;
use tokio::process::{Child, Command};
use tokio::sync::OnceCell;

use crate::network::Host;

/// The run's server.
static SERVER: OnceCell<String> = OnceCell::const_new();

/// Makes an empty database of its own and gives its URL.
///
/// # Panics
/// There is no PostgreSQL.
pub async fn database() -> String {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let server = SERVER.get_or_init(async || match std::env::var("VESTA_TEST_POSTGRES") {
        Ok(url) if !url.is_empty() => url,
        _ => script(&["start"], None).await,
    });
    let name = format!("e2e_{}_{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
    create(server.await, &name).await
}

async fn create(server: &str, name: &str) -> String {
    let (base, _) = server.rsplit_once('/').expect("a URL with a database");
    let made = Command::new("psql")
        // A server that outlives a run can have one from an earlier process with the same id.
        .args(["--quiet", "--no-psqlrc", "-c", &format!("DROP DATABASE IF EXISTS {name}")])
        .args(["-c", &format!("CREATE DATABASE {name}"), server])
        .output()
        .await
        .expect("psql is installed (Debian: postgresql-client)");
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    format!("{base}/{name}")
}

/// Calls the script `tests/postgres`.
async fn script(arguments: &[&str], server: Option<&Server>) -> String {
    let mut command = script_command(server);
    let output = command.args(arguments).output().await.expect("tests/postgres runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

fn script_command(server: Option<&Server>) -> Command {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/postgres");
    let Some(server) = server else { return Command::new(script) };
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

/// A PostgreSQL server of a test's own, that can be stopped and started again.
pub struct Server {
    /// The place of its directory; readable by the user that PostgreSQL runs as.
    place: TempDir,
    /// Where it runs, if not beside the test.
    pub host: Option<Host>,
    /// Whether it writes commits to the disk.
    durable: bool,
    /// Variables of its environment.
    environment: Vec<(String, String)>,
}

impl Server {
    /// Starts one, and gives the URL of an empty database on it.
    ///
    /// # Panics
    /// There is no PostgreSQL.
    pub async fn start() -> (Self, String) {
        Self::prepare(None, false).begin().await
    }

    /// As [`Server::start`], on a host of a network.
    ///
    /// # Panics
    /// There is no PostgreSQL.
    pub async fn start_on(host: Host) -> (Self, String) {
        Self::prepare(Some(host), false).begin().await
    }

    /// As [`Server::start`], with variables of its environment, and writing each commit to the disk.
    ///
    /// # Panics
    /// There is no PostgreSQL.
    pub async fn start_durable(environment: Vec<(String, String)>) -> (Self, String) {
        let mut server = Self::prepare(None, true);
        server.environment = environment;
        server.begin().await
    }

    /// Starts one that is as durable as in production, and a standby that has each commit before it is acknowledged. Gives the URL of
    /// an empty database on the first one.
    ///
    /// # Panics
    /// There is no PostgreSQL.
    pub async fn start_pair() -> (Self, Self, String) {
        let (primary, url) = Self::prepare(None, true).begin().await;
        let standby = Self::prepare(None, true);
        script(&["follow", &script(&["url"], Some(&primary)).await], Some(&standby)).await;
        (primary, standby, url)
    }

    fn prepare(host: Option<Host>, durable: bool) -> Self {
        use std::os::unix::fs::PermissionsExt;
        let place = tempfile::Builder::new().prefix("vesta-pg").tempdir().expect("a directory");
        let open = std::fs::Permissions::from_mode(0o755);
        std::fs::set_permissions(place.path(), open).expect("the directory is ours");
        Self { place, host, durable, environment: Vec::new() }
    }

    async fn begin(self) -> (Self, String) {
        let url = create(&script(&["start"], Some(&self)).await, "vesta_e2e").await;
        (self, url)
    }

    fn directory(&self) -> PathBuf {
        self.place.path().join("server")
    }

    /// Where it listens.
    ///
    /// # Panics
    /// It was never started.
    pub async fn address(&self) -> SocketAddr {
        let url = script(&["url"], Some(self)).await;
        url.split(['@', '/']).nth(3).and_then(|address| address.parse().ok()).expect("user@address:port")
    }

    /// The process that began all others of it.
    fn process(&self) -> String {
        let file = std::fs::read_to_string(self.process_file()).expect("it runs");
        file.lines().next().expect("its first line is the process id").to_owned()
    }

    fn process_file(&self) -> PathBuf {
        self.directory().join("data/postmaster.pid")
    }

    /// Kills all of its processes at once (SIGKILL). Its data stay as they are.
    ///
    /// # Panics
    /// It does not run.
    pub async fn kill(&self) {
        let first = self.process();
        let line = format!("kill -KILL {first} $(cat /proc/{first}/task/{first}/children)");
        let status = Command::new("sh").args(["-c", &line]).status().await.expect("sh runs");
        assert!(status.success(), "PostgreSQL can't be killed");
        let process = PathBuf::from(format!("/proc/{first}"));
        crate::until("the end of PostgreSQL", async || (!process.exists()).then_some(())).await;
    }

    /// Makes a primary of a standby.
    ///
    /// # Panics
    /// It is none.
    pub async fn promote(&self) {
        script(&["promote"], Some(self)).await;
    }

    /// Stops it at once, as a crash would, and waits until it is gone. Its data stay.
    ///
    /// # Panics
    /// It does not end.
    pub async fn crash(&self) {
        let (file, line) = (self.process_file(), format!("kill -QUIT {}", self.process()));
        let status = Command::new("sh").args(["-c", &line]).status().await.expect("sh runs");
        assert!(status.success(), "PostgreSQL can't be stopped");
        crate::until("the end of PostgreSQL", async || (!file.exists()).then_some(())).await;
    }

    /// Tries to write to this server, as whoever still takes it for the primary would, and waits until the commit waits for a standby
    /// that is not there.
    ///
    /// # Panics
    /// The write is acknowledged.
    pub async fn acknowledges_nothing(&self) {
        let url = script(&["url"], Some(self)).await;
        let mut write = psql(&url, "CREATE TABLE lost ()");
        crate::until("a commit to wait for a standby", async || {
            assert!(matches!(write.try_wait(), Ok(None)), "a server without its standby has acknowledged a commit");
            let waiting = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
            let output = Command::new("psql").args(["--no-psqlrc", "-Atc", waiting, &url]).output().await;
            (output.expect("psql has run before").stdout == b"1\n").then_some(())
        })
        .await;
    }

    /// Lets the database at `url` acknowledge what no standby has yet, in connections that are made from now on.
    ///
    /// # Panics
    /// It refuses.
    pub async fn wait_for_no_standby(url: &str) {
        let (_, name) = url.rsplit_once('/').expect("a URL with a database");
        let sql = format!("ALTER DATABASE {name} SET synchronous_commit = local");
        let status = psql(url, &sql).wait().await.expect("it can be waited for");
        assert!(status.success(), "{sql} is refused");
    }

    /// Has every write to the logs of the database at `url` wait until the result is dropped, for some seconds at most.
    ///
    /// # Panics
    /// It can't be asked for.
    pub fn slow_down(url: &str) -> Child {
        psql(url, "BEGIN; LOCK TABLE log_entries IN EXCLUSIVE MODE; SELECT pg_sleep(4)")
    }

    /// Stops a process through which a router writes to the database at `url`, until the result is dropped. For two seconds all others
    /// wait, too.
    ///
    /// # Panics
    /// No router writes.
    pub async fn stop_writer(url: &str) -> Stopped {
        // One that waits for a table holds nothing that every process needs for a moment: else all of PostgreSQL might stop.
        let _lock = psql(url, "BEGIN; LOCK TABLE fences IN EXCLUSIVE MODE; SELECT pg_sleep(2)");
        let waits =
            "SELECT pid FROM pg_stat_activity WHERE application_name = 'vesta' AND wait_event_type = 'Lock' LIMIT 1";
        let process = crate::until("a router to write to the database", async || {
            let output = Command::new("psql").args(["--no-psqlrc", "-Atc", waits, url]).output().await;
            let process = String::from_utf8(output.expect("psql has run before").stdout).expect("a number");
            (!process.is_empty()).then(|| process.trim().to_owned())
        });
        let stopped = Stopped(process.await);
        assert!(stopped.signal("STOP"), "a process of PostgreSQL can't be stopped");
        stopped
    }

    /// Starts it again, with the same data at the same port.
    ///
    /// # Panics
    /// It does not start.
    pub async fn restart(&self) {
        script(&["start"], Some(self)).await;
    }
}

/// A process of PostgreSQL that is stopped. Dropped, it goes on.
pub struct Stopped(String);

impl Stopped {
    fn signal(&self, signal: &str) -> bool {
        let line = format!("kill -{signal} {}", self.0);
        std::process::Command::new("sh").args(["-c", &line]).status().is_ok_and(|status| status.success())
    }
}

impl Drop for Stopped {
    fn drop(&mut self) {
        // It may have ended.
        self.signal("CONT");
    }
}

/// Makes accounts `NAME-1` to `NAME-COUNT` that are as `NAME-0` is, password included: thousands would take an administrator minutes.
///
/// # Panics
/// The database refuses.
pub async fn copy_account(url: &str, name: &str, domain: &str, count: usize) {
    let (model, copies) = (format!("{name}-0@{domain}"), format!("generate_series(1, {count}) n"));
    let copy = format!("'{name}-' || n || '@{domain}'");
    let sql = format!(
        "INSERT INTO accounts (account, domain, created_at) \
         SELECT {copy}, domain, created_at FROM accounts, {copies} WHERE account = '{model}'; \
         INSERT INTO credentials (account, hash, salt, iterations, stored_key, server_key) \
         SELECT {copy}, hash, salt, iterations, stored_key, server_key FROM credentials, {copies} WHERE account = '{model}'"
    );
    execute(url, &sql).await;
}

/// Runs statements and returns what the last one selects.
///
/// # Panics
/// The database refuses.
pub async fn execute(url: &str, sql: &str) -> String {
    let output = Command::new("psql").args(["--quiet", "--no-psqlrc", "-At", "-c", sql, url]).output().await;
    let output = output.expect("psql is installed (Debian: postgresql-client)");
    assert!(output.status.success(), "{sql}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// Runs statements until the result is dropped.
fn psql(url: &str, sql: &str) -> Child {
    let psql = Command::new("psql").args(["--quiet", "--no-psqlrc", "-c", sql, url]).kill_on_drop(true).spawn();
    psql.expect("psql is installed (Debian: postgresql-client)")
}

impl Drop for Server {
    fn drop(&mut self) {
        // The script removes the directory even if the server is down; nothing more can be done if it fails.
        let _ = script_command(Some(self)).as_std_mut().arg("stop").status();
    }
}
