//! Tests slow disks, and disk failures under a router's Raft log: untrustworthy data is never used, and the other
//! routers keep working. `src/router/src/raft/tests/damage.rs` tests the log's own corruption detection.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use tokio::process::Command;
use vesta_tests::deployment::{Cluster, Options};
use vesta_tests::ledger::wait_for_required_event;
use vesta_tests::player::TestClient;
use vesta_tests::process::ProcessOptions;
use vesta_tests::{postgres, sandbox};

use crate::fixtures::{
    MANAGER_A, MANAGER_B, account_jid, add_test_accounts, assert_stops_cleanly, online_client, retry_login,
    romeo_and_juliet, send_until_delivered,
};

/// The router whose disk fails.
pub const FAULTY_ROUTER: usize = 1;

/// Starts a cluster with its own database in the test's namespace, and logs in two users.
pub async fn start_cluster_with_users() -> (postgres::Server, Cluster, TestClient, TestClient) {
    let (database, url) = postgres::Server::start().await;
    let cluster = Cluster::start_on_database(&Options::default(), &url).await;
    let (romeo, juliet) = romeo_and_juliet(&cluster).await;
    (database, cluster, romeo, juliet)
}

pub async fn run_shell(line: &str, arguments: &[&Path]) {
    let status = Command::new("sh").args(["-ec", line, "sh"]).args(arguments).status().await.expect("sh runs");
    assert!(status.success(), "{line} {arguments:?}");
}

/// Makes fsync slow or failing in processes started with [`FsyncFaultInjector::environment`]. See `failing_disk.c`.
struct FsyncFaultInjector(TempDir);

impl FsyncFaultInjector {
    async fn new() -> Self {
        let syncs = Self(tempfile::Builder::new().prefix("vesta-disk").tempdir().expect("a directory"));
        // PostgreSQL may run as another user.
        fs::set_permissions(syncs.0.path(), Permissions::from_mode(0o777)).expect("the directory is ours");
        let source = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/support/preload/failing_disk.c"));
        run_shell("cc -shared -fPIC -o \"$1\" \"$2\"", &[&syncs.file_path("disk.so"), source]).await;
        syncs
    }

    fn file_path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn environment(&self) -> Vec<(String, String)> {
        let files = [("LD_PRELOAD", "disk.so"), ("FAILING_DISK", "syncs")];
        let value = |name| self.file_path(name).to_str().expect("a plain path").to_owned();
        files.map(|(variable, name)| (variable.to_owned(), value(name))).into()
    }

    /// Sets the behaviour of further syncs: `fail`, an extra delay in milliseconds, or an empty string for normal
    /// operation.
    fn set_mode(&self, mode: &str) {
        fs::write(self.file_path("syncs"), mode).expect("a writable directory");
    }

    /// Waits until a sync has been delayed.
    async fn wait_for_delayed_sync(&self) {
        wait_for_required_event("something is written to a slow disk", async || {
            self.file_path("syncs.felt").exists().then_some(())
        })
        .await;
    }
}

/// Fault F13 and guarantee P7: only operations that must be stored wait for the database's disk. A router with a slow
/// disk delays no client.
#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn f13_slow_disks_delay_only_operations_that_write_to_them() {
    let database_disk = FsyncFaultInjector::new().await;
    let raft_disk = FsyncFaultInjector::new().await;
    let (_database, url) = postgres::Server::start_durable(database_disk.environment()).await;
    let process_options = |name: &str| {
        let is_slow = name == format!("router-{FAULTY_ROUTER}");
        ProcessOptions {
            environment: if is_slow { raft_disk.environment() } else { Vec::new() },
            ..ProcessOptions::default()
        }
    };
    let mut cluster = Cluster::start_with_process_options(3, &Options::default(), &url, process_options).await;
    let (mut romeo, mut juliet) = romeo_and_juliet(&cluster).await;
    let mut tybalt = online_client(&cluster, "tybalt", "street", MANAGER_A).await;

    database_disk.set_mode("3000");
    let message = |id: &str, hint: &str| {
        format!("<message to='{}' type='chat' id='{id}'><body>Hark</body>{hint}</message>", juliet.address())
    };
    let stored_message = message("lasting", "");
    let unstored_message = message("fleeting", "<no-store xmlns='urn:xmpp:hints'/>");
    romeo.send(&stored_message).await;
    database_disk.wait_for_delayed_sync().await;
    let mut arrived_earlier = 0;
    loop {
        tybalt.send(&unstored_message).await;
        tybalt.ping().await;
        let received = juliet.wait_for("a message", |it| it.name() == "message").await;
        if received.attribute("id") == Some("lasting") {
            break;
        }
        arrived_earlier += 1;
    }
    database_disk.set_mode("");
    println!("{arrived_earlier} unstored messages arrived before the stored one");
    assert!(arrived_earlier > 1, "the run is invalid, or everything waits for the database's disk");

    // Each login writes an entry to a shard's Raft log.
    raft_disk.set_mode("300");
    for name in ["romeo", "juliet", "tybalt"] {
        let mut elsewhere = retry_login(&cluster, name, "elsewhere", MANAGER_B).await;
        send_until_delivered(&mut elsewhere, &mut juliet).await;
    }
    raft_disk.wait_for_delayed_sync().await;
    send_until_delivered(&mut juliet, &mut romeo).await;
    raft_disk.set_mode("");
    cluster.wait_until_ready().await;
}

/// Stops a router, moves its Raft log to a small dedicated disk, and restarts it. Returns the log's path.
async fn move_to_small_disk(cluster: &mut Cluster) -> PathBuf {
    let router = &mut cluster.routers[FAULTY_ROUTER];
    assert_stops_cleanly(&mut router.process).await;
    let log = router.data_directory().join("raft");
    let line = "mv \"$1\" \"$1.old\"; mkdir \"$1\"; mount -t tmpfs -o size=16m none \"$1\"; cp -a --sparse=always \"$1.old/.\" \"$1\"";
    run_shell(line, &[&log]).await;
    router.restart();
    cluster.wait_until_ready().await;
    log
}

/// Logs in repeatedly until the router exits on a failed write. Each login writes an entry to a shard's Raft log.
/// Returns the router's diagnostic output.
pub async fn log_in_until_router_exits(cluster: &mut Cluster) -> String {
    let mut logins = 0;
    while cluster.routers[FAULTY_ROUTER].process.is_running() {
        retry_login(cluster, "tybalt", &format!("street-{logins}"), MANAGER_A).await.close_stream().await;
        logins += 1;
    }
    cluster.routers[FAULTY_ROUTER].process.read_log()
}

/// Covers a full disk (fault F14), and the disk errors (fault F15) that a read-only mount can simulate.
#[test]
#[ignore = "slow; needs PostgreSQL, root: tests/run --full extended"]
fn f14_router_exits_on_a_full_disk_and_recovers_once_space_is_freed() {
    sandbox::run(async {
        let (_database, mut cluster, mut romeo, mut juliet) = start_cluster_with_users().await;
        let log = move_to_small_disk(&mut cluster).await;

        run_shell("cat /dev/zero >\"$1/filler\" 2>/dev/null || true", &[&log]).await;
        let output = log_in_until_router_exits(&mut cluster).await;
        assert!(output.contains("the Raft log can't be written") && output.contains("No space left"), "{output}");
        send_until_delivered(&mut romeo, &mut juliet).await;

        fs::remove_file(log.join("filler")).expect("the item exists");
        run_shell("mount -o remount,ro \"$1\"", &[&log]).await;
        cluster.routers[FAULTY_ROUTER].restart();
        assert_ne!(cluster.routers[FAULTY_ROUTER].process.wait_for_exit().await.code(), Some(0));
        let output = cluster.routers[FAULTY_ROUTER].process.read_log();
        assert!(output.contains("Read-only file system"), "{output}");

        run_shell("mount -o remount,rw \"$1\"", &[&log]).await;
        cluster.routers[FAULTY_ROUTER].restart();
        cluster.wait_until_ready().await;
        // The quorum now depends on the recovered router.
        cluster.routers[0].process.kill().await;
        send_until_delivered(&mut romeo, &mut juliet).await;
        send_until_delivered(&mut juliet, &mut romeo).await;
    });
}

/// Fault F15: after a failed fsync, the disk's contents are unknown.
#[test]
#[ignore = "slow; needs PostgreSQL, root: tests/run --full extended"]
fn f15_router_exits_immediately_when_fsync_fails() {
    sandbox::run(async {
        let (_database, mut cluster, mut romeo, mut juliet) = start_cluster_with_users().await;
        let syncs = FsyncFaultInjector::new().await;
        let router = &mut cluster.routers[FAULTY_ROUTER];
        router.process_options.environment = syncs.environment();
        router.process.terminate().await;
        router.restart();
        cluster.wait_until_ready().await;

        syncs.set_mode("fail");
        let output = log_in_until_router_exits(&mut cluster).await;
        assert!(output.contains("the Raft log can't be written"), "{output}");
        send_until_delivered(&mut romeo, &mut juliet).await;

        syncs.set_mode("");
        cluster.routers[FAULTY_ROUTER].restart();
        cluster.wait_until_ready().await;
        send_until_delivered(&mut juliet, &mut romeo).await;
    });
}

/// Fault F17: a router with a corrupt Raft log no longer votes or leads, and its error names the remedy.
#[test]
#[ignore = "slow; needs PostgreSQL, root: tests/run --full extended"]
fn f17_router_with_a_corrupt_raft_log_refuses_to_start_and_others_continue() {
    sandbox::run(async {
        let (_database, mut cluster, mut romeo, mut juliet) = start_cluster_with_users().await;
        cluster.routers[FAULTY_ROUTER].process.kill().await;
        let log = cluster.routers[FAULTY_ROUTER].data_directory().join("raft");
        let journal = fs::read_dir(log.join("log")).expect("a directory").map(|file| file.expect("a file").path());
        let journal = journal.filter(|path| path.extension().is_some_and(|it| it == "jnl")).max().expect("a journal");
        let mut bytes = fs::read(&journal).expect("the file is readable");
        let middle = bytes.iter().rposition(|byte| *byte != 0).expect("the journal is not empty") / 2;
        bytes[middle] ^= 1;
        fs::write(&journal, bytes).expect("the file is writable");

        for _ in 0..2 {
            cluster.routers[FAULTY_ROUTER].restart();
            assert_ne!(cluster.routers[FAULTY_ROUTER].process.wait_for_exit().await.code(), Some(0));
        }
        let output = cluster.routers[FAULTY_ROUTER].process.read_log();
        assert!(output.contains("move the directory away"), "{output}");
        send_until_delivered(&mut romeo, &mut juliet).await;
        send_until_delivered(&mut juliet, &mut romeo).await;
    });
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn router_restored_from_a_volume_snapshot_joins_as_a_new_member() {
    let mut cluster = Cluster::start().await;
    add_test_accounts(&cluster).await;
    let log = cluster.routers[FAULTY_ROUTER].data_directory().join("raft");
    let snapshot = cluster.directory().join("snapshot");
    cluster.routers[FAULTY_ROUTER].process.signal("STOP").await;
    assert!(Command::new("cp").arg("-a").args([&log, &snapshot]).status().await.expect("cp runs").success());
    cluster.routers[FAULTY_ROUTER].process.signal("CONT").await;
    let names = Vec::from_iter((0..12).map(|number| format!("user{number}")));
    let mut clients = Vec::new();
    for name in &names {
        cluster.endpoints.add_user(&account_jid(name)).await;
        clients.push(retry_login(&cluster, name, "before", MANAGER_A).await);
    }

    let router = &mut cluster.routers[FAULTY_ROUTER];
    router.process.kill().await;
    fs::remove_dir_all(&log).and_then(|()| fs::rename(&snapshot, &log)).expect("the copy is put back");
    router.restart();
    router.process.wait_for_log("deleting it and joining as a new member").await;
    router.wait_until_ready().await;
    cluster.wait_for_stable_placement().await;
    for (name, before) in names.iter().zip(&mut clients) {
        send_until_delivered(&mut retry_login(&cluster, name, "after", MANAGER_B).await, before).await;
    }
}
