//! A Patroni cluster with synchronous replication and one etcd, on loopback.

use std::net::SocketAddr;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::deployment::free_address;
use crate::process::{Process, ProcessOptions, run_program};
use crate::{http, poll_until};

const MEMBER_COUNT: usize = 3;

/// One Patroni with its PostgreSQL. Dropping it kills both.
struct Member {
    name: String,
    address: SocketAddr,
    api_address: SocketAddr,
    data: PathBuf,
    patroni: Option<Process>,
}

impl Member {
    fn configuration(&self, etcd: SocketAddr, programs: &str) -> Value {
        json!({
            "scope": "vesta",
            "name": self.name,
            "etcd3": {"hosts": [etcd]},
            "restapi": {"listen": self.api_address, "connect_address": self.api_address},
            "watchdog": {"mode": "off"},
            "bootstrap": {
                "dcs": {"ttl": 20, "loop_wait": 2, "retry_timeout": 8, "synchronous_mode": true, "synchronous_mode_strict": true},
                "initdb": [{"encoding": "UTF8"}, {"locale": "C"}, "data-checksums", "no-sync"],
            },
            "postgresql": {
                "listen": self.address,
                "connect_address": self.address,
                "data_dir": self.data,
                "bin_dir": programs,
                "pgpass": self.data.with_extension("pgpass"),
                "use_pg_rewind": true,
                "basebackup": [{"checkpoint": "fast"}],
                "authentication": {"superuser": {"username": "vesta"}, "replication": {"username": "replicator"}},
                "pg_hba": ["host all,replication all 127.0.0.0/8 trust"],
                "parameters": {"unix_socket_directories": "", "fsync": "off"},
            },
        })
    }

    fn configuration_file(&self) -> String {
        self.data.with_extension("yaml").display().to_string()
    }

    fn start(&mut self) {
        let file = self.configuration_file();
        let mut arguments = vec!["env", "--chdir=/", "patroni", &file];
        // PostgreSQL refuses to run as root.
        if std::fs::metadata(&file).is_ok_and(|it| it.uid() == 0) {
            arguments.splice(..0, ["--reuid=postgres", "--regid=postgres", "--clear-groups", "--reset-env"]);
        }
        let log = self.data.with_extension("log");
        self.patroni = Some(Process::start_program(
            &self.name,
            Path::new("setpriv"),
            &arguments,
            &log,
            &ProcessOptions::default(),
        ));
    }

    /// Kills Patroni, and stops PostgreSQL as a crash would.
    fn kill(&mut self) {
        self.patroni = None;
        let pid_file = std::fs::read_to_string(self.data.join("postmaster.pid")).unwrap_or_default();
        if let Some(pid) = pid_file.lines().next() {
            std::process::Command::new("sh").args(["-c", &format!("kill -QUIT {pid}")]).status().expect("sh runs");
        }
    }

    async fn has_role(&self, role: &str) -> bool {
        http::get(self.api_address, &format!("/{role}")).await.is_some_and(|(status, _)| status == 200)
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.kill();
    }
}

/// The cluster. Its methods panic if Patroni fails or takes too long.
pub struct Patroni {
    members: Vec<Member>,
    _etcd: Process,
    _directory: TempDir,
}

impl Patroni {
    /// Starts three members, and waits for a synchronous standby.
    ///
    /// # Panics
    /// Patroni or etcd is not installed.
    pub async fn start() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        std::fs::set_permissions(directory.path(), PermissionsExt::from_mode(0o1777)).expect("the directory is ours");
        let etcd_address = free_address(None);
        let etcd = start_etcd(directory.path(), etcd_address);
        let programs = run_program("pg_config", &["--bindir"]).await;
        let mut members = Vec::new();
        for number in 0..MEMBER_COUNT {
            let name = format!("db{number}");
            let data = directory.path().join(&name);
            let mut member =
                Member { name, address: free_address(None), api_address: free_address(None), data, patroni: None };
            let configuration = member.configuration(etcd_address, programs.trim());
            std::fs::write(member.configuration_file(), configuration.to_string()).expect("the directory is ours");
            member.start();
            poll_until("PostgreSQL to run", async || member.has_role("read-only").await.then_some(())).await;
            members.push(member);
        }
        let cluster = Self { members, _etcd: etcd, _directory: directory };
        cluster.wait_for_role("sync").await;
        cluster
    }

    /// A URL with all members. The first primary comes last.
    pub fn url(&self) -> String {
        let hosts = Vec::from_iter(self.members.iter().rev().map(|member| member.address.to_string()));
        format!("postgres://vesta@{}/postgres?target_session_attrs=read-write", hosts.join(","))
    }

    async fn wait_for_role(&self, role: &str) -> usize {
        poll_until(&format!("a Patroni member with the role {role}"), async || {
            for (index, member) in self.members.iter().enumerate() {
                if member.has_role(role).await {
                    return Some(index);
                }
            }
            None
        })
        .await
    }

    /// Makes the synchronous standby the primary, and waits until the old primary follows it.
    pub async fn switch_over(&self) {
        let old = &self.members[self.wait_for_role("primary").await];
        let new = &self.members[self.wait_for_role("sync").await];
        run_program(
            "patronictl",
            &["-c", &old.configuration_file(), "switchover", "--candidate", &new.name, "--force"],
        )
        .await;
        poll_until("the switchover", async || {
            (new.has_role("primary").await && old.has_role("replica").await).then_some(())
        })
        .await;
    }

    /// Kills the primary, waits for the next one, and starts the old one again.
    pub async fn fail_over(&mut self) {
        self.wait_for_role("sync").await;
        let old = self.wait_for_role("primary").await;
        self.members[old].kill();
        poll_until("the failover", async || (self.wait_for_role("primary").await != old).then_some(())).await;
        self.members[old].start();
        poll_until("the old primary to follow", async || self.members[old].has_role("replica").await.then_some(()))
            .await;
    }
}

fn start_etcd(directory: &Path, address: SocketAddr) -> Process {
    let peer = free_address(None);
    let arguments = [
        format!("--data-dir={}", directory.join("etcd").display()),
        format!("--listen-client-urls=http://{address}"),
        format!("--advertise-client-urls=http://{address}"),
        format!("--listen-peer-urls=http://{peer}"),
        format!("--initial-advertise-peer-urls=http://{peer}"),
        format!("--initial-cluster=default=http://{peer}"),
    ];
    let arguments = arguments.each_ref().map(String::as_str);
    Process::start_program(
        "etcd",
        Path::new("etcd"),
        &arguments,
        &directory.join("etcd.log"),
        &ProcessOptions::default(),
    )
}
