//! Tests slow disks, and disk failures under a router's Raft log: untrustworthy data is never used, and the other routers keep working.
//! `src/router/src/raft/tests/damage.rs` tests the log's own corruption detection.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use tokio::process::Command;
use vesta_tests::deployment::{Cluster, Options};
use vesta_tests::ledger::prove;
use vesta_tests::player::Player;
use vesta_tests::process::Place;
use vesta_tests::{postgres, run, sandbox};

use crate::verona::{A, B, login_works, message_arrives, online, verona};

/// The router whose disk fails.
pub const ROUTER: usize = 1;

/// Starts a cluster with its own database in the test's namespace, and logs in two users.
pub async fn stage() -> (postgres::Server, Cluster, Player, Player) {
    let (database, url) = postgres::Server::start().await;
    let cluster = Cluster::start_on(&Options::default(), &url).await;
    verona(&cluster).await;
    let romeo = online(&cluster, "romeo", "orchard", A).await;
    let juliet = online(&cluster, "juliet", "balcony", B).await;
    (database, cluster, romeo, juliet)
}

pub async fn shell(line: &str, arguments: &[&Path]) {
    let status = Command::new("sh").args(["-ec", line, "sh"]).args(arguments).status().await.expect("sh runs");
    assert!(status.success(), "{line} {arguments:?}");
}

/// Makes fsync slow or failing in processes started with [`SyncFaults::environment`]. See `failing_disk.c`.
struct Syncs(TempDir);

impl Syncs {
    async fn make() -> Self {
        let syncs = Self(tempfile::Builder::new().prefix("vesta-disk").tempdir().expect("a directory"));
        // PostgreSQL may run as another user.
        fs::set_permissions(syncs.0.path(), Permissions::from_mode(0o777)).expect("the directory is ours");
        let source = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/failing_disk.c"));
        shell("cc -shared -fPIC -o \"$1\" \"$2\"", &[&syncs.file("disk.so"), source]).await;
        syncs
    }

    fn file(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn environment(&self) -> Vec<(String, String)> {
        let files = [("LD_PRELOAD", "disk.so"), ("FAILING_DISK", "syncs")];
        let value = |name| self.file(name).to_str().expect("a plain path").to_owned();
        files.map(|(variable, name)| (variable.to_owned(), value(name))).into()
    }

    /// Sets the behaviour of further syncs: `fail`, an extra delay in milliseconds, or an empty string for normal operation.
    fn tell(&self, how: &str) {
        fs::write(self.file("syncs"), how).expect("a writable directory");
    }

    /// Waits until a sync has been delayed.
    async fn are_slow(&self) {
        prove("something is written to a slow disk", async || self.file("syncs.felt").exists().then_some(())).await;
    }
}

/// F13, P7: only operations that must be stored wait for the database's disk. A router with a slow disk delays no client.
#[test]
fn f13_slow_disks_delay_only_operations_that_write_to_them() {
    run(async {
        let (stored, logged) = (Syncs::make().await, Syncs::make().await);
        let (_database, url) = postgres::Server::start_durable(stored.environment()).await;
        let place = |name: &str| {
            let is_slow = name == format!("router-{ROUTER}");
            Place { environment: if is_slow { logged.environment() } else { Vec::new() }, ..Place::default() }
        };
        let mut cluster = Cluster::start_at(3, &Options::default(), &url, place).await;
        verona(&cluster).await;
        let mut romeo = online(&cluster, "romeo", "orchard", A).await;
        let mut juliet = online(&cluster, "juliet", "balcony", B).await;
        let mut tybalt = online(&cluster, "tybalt", "street", A).await;

        stored.tell("3000");
        let message = |id: &str, hint: &str| {
            format!("<message to='{}' type='chat' id='{id}'><body>Hark</body>{hint}</message>", juliet.address())
        };
        let (lasting, fleeting) = (message("lasting", ""), message("fleeting", "<no-store xmlns='urn:xmpp:hints'/>"));
        romeo.send(&lasting).await;
        stored.are_slow().await;
        let mut overtaken = 0;
        loop {
            tybalt.send(&fleeting).await;
            tybalt.ping().await;
            let came = juliet.wait_for("a message", |it| it.name() == "message").await;
            if came.attribute("id") == Some("lasting") {
                break;
            }
            overtaken += 1;
        }
        stored.tell("");
        println!("{overtaken} messages that nobody stores came before one that had to be stored");
        assert!(overtaken > 1, "the run is invalid, or everything waits for the database's disk");

        // Each login writes an entry to a shard's Raft log.
        logged.tell("300");
        for name in ["romeo", "juliet", "tybalt"] {
            let mut elsewhere = login_works(&cluster, name, "elsewhere", B).await;
            message_arrives(&mut elsewhere, &mut juliet).await;
        }
        logged.are_slow().await;
        message_arrives(&mut juliet, &mut romeo).await;
        logged.tell("");
        cluster.ready().await;
    });
}

/// Stops a router, moves its Raft log to a small dedicated disk, and restarts it. Returns the log's path.
async fn move_to_small_disk(cluster: &mut Cluster) -> PathBuf {
    let router = &mut cluster.routers[ROUTER];
    assert_eq!(router.process.terminate().await.code(), Some(0), "{}", router.process.log());
    let log = router.data().join("raft");
    let line = "mv \"$1\" \"$1.old\"; mkdir \"$1\"; mount -t tmpfs -o size=16m none \"$1\"; cp -a --sparse=always \"$1.old/.\" \"$1\"";
    shell(line, &[&log]).await;
    router.restart();
    cluster.ready().await;
    log
}

/// Logs in repeatedly until the router exits on a failed write. Each login writes an entry to a shard's Raft log. Returns the router's
/// diagnostic output.
pub async fn ends_writing(cluster: &mut Cluster) -> String {
    let mut logins = 0;
    while cluster.routers[ROUTER].process.runs() {
        login_works(cluster, "tybalt", &format!("street-{logins}"), A).await.leave().await;
        logins += 1;
    }
    cluster.routers[ROUTER].process.log()
}

/// F14, and the part of F15 that a read-only mount can simulate.
#[test]
fn f14_router_exits_on_a_full_disk_and_recovers_once_space_is_freed() {
    sandbox::run(async {
        let (_database, mut cluster, mut romeo, mut juliet) = stage().await;
        let log = move_to_small_disk(&mut cluster).await;

        shell("cat /dev/zero >\"$1/filler\" 2>/dev/null || true", &[&log]).await;
        let said = ends_writing(&mut cluster).await;
        assert!(said.contains("the Raft log can't be written") && said.contains("No space left"), "{said}");
        message_arrives(&mut romeo, &mut juliet).await;

        fs::remove_file(log.join("filler")).expect("it is there");
        shell("mount -o remount,ro \"$1\"", &[&log]).await;
        cluster.routers[ROUTER].restart();
        assert_ne!(cluster.routers[ROUTER].process.ended().await.code(), Some(0));
        let said = cluster.routers[ROUTER].process.log();
        assert!(said.contains("Read-only file system"), "{said}");

        shell("mount -o remount,rw \"$1\"", &[&log]).await;
        cluster.routers[ROUTER].restart();
        cluster.ready().await;
        // The quorum now depends on the recovered router.
        cluster.routers[0].process.kill().await;
        message_arrives(&mut romeo, &mut juliet).await;
        message_arrives(&mut juliet, &mut romeo).await;
    });
}

/// F15: after a failed fsync, the disk's contents are unknown.
#[test]
fn f15_router_exits_immediately_when_fsync_fails() {
    sandbox::run(async {
        let (_database, mut cluster, mut romeo, mut juliet) = stage().await;
        let syncs = Syncs::make().await;
        let router = &mut cluster.routers[ROUTER];
        router.place.environment = syncs.environment();
        router.process.terminate().await;
        router.restart();
        cluster.ready().await;

        syncs.tell("fail");
        let said = ends_writing(&mut cluster).await;
        assert!(said.contains("the Raft log can't be written"), "{said}");
        message_arrives(&mut romeo, &mut juliet).await;

        syncs.tell("");
        cluster.routers[ROUTER].restart();
        cluster.ready().await;
        message_arrives(&mut juliet, &mut romeo).await;
    });
}

/// F17: the router no longer votes or leads, and its error names the remedy.
#[test]
fn f17_router_with_a_corrupt_raft_log_refuses_to_start_and_others_continue() {
    sandbox::run(async {
        let (_database, mut cluster, mut romeo, mut juliet) = stage().await;
        cluster.routers[ROUTER].process.kill().await;
        let log = cluster.routers[ROUTER].data().join("raft");
        let journal = fs::read_dir(log.join("log")).expect("a directory").map(|file| file.expect("a file").path());
        let journal = journal.filter(|path| path.extension().is_some_and(|it| it == "jnl")).max().expect("a journal");
        let mut bytes = fs::read(&journal).expect("it can be read");
        let middle = bytes.iter().rposition(|byte| *byte != 0).expect("it is not empty") / 2;
        bytes[middle] ^= 1;
        fs::write(&journal, bytes).expect("it can be written");

        for _ in 0..2 {
            cluster.routers[ROUTER].restart();
            assert_ne!(cluster.routers[ROUTER].process.ended().await.code(), Some(0));
        }
        let said = cluster.routers[ROUTER].process.log();
        assert!(said.contains("move the directory away"), "{said}");
        message_arrives(&mut romeo, &mut juliet).await;
        message_arrives(&mut juliet, &mut romeo).await;
    });
}
