//! Compatibility with release 00025e8: its stored data and its default configuration.
//!
//! `tests/released/00025e8` holds files that the release's binary wrote while it performed the `write*.xmpp` transcripts there. The
//! tests start the current server on those files and perform the `read*.xmpp` transcripts. Recorded files never change.

use std::path::{Path, PathBuf};
use std::process::Command;

use vesta_tests::deployment::{Access, Cluster, Options, Single};
use vesta_tests::player::Player;
use vesta_tests::process::vesta;
use vesta_tests::transcript::{Bindings, Transcript, continue_with, perform};
use vesta_tests::{http, postgres, run, until};

const RELEASE: &str = "00025e8";
/// More presence changes than a shard's Raft log holds before it takes a snapshot.
const ENTRIES_FOR_A_SNAPSHOT: usize = 1_100;

fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("released").join(RELEASE).join(name)
}

fn read(name: &str) -> String {
    std::fs::read_to_string(file(name)).unwrap_or_else(|error| panic!("cannot read {name}: {error}"))
}

/// All of these transcripts share one virtual host.
fn transcript(name: &str) -> Transcript {
    let parsed = Transcript::parse("released", &read(&format!("{name}.xmpp")));
    let mut transcript = parsed.unwrap_or_else(|error| panic!("{name}.xmpp: {error}"));
    transcript.name = name.into();
    transcript
}

fn options(data: Option<&str>) -> Options {
    Options { base: read("vesta.toml"), data: data.map(file), ..Options::with_hosts([transcript("write").host]) }
}

/// The ids that the release gave to its clients.
fn client_ids(name: &str) -> Bindings {
    Bindings(serde_json::from_str(&read(name)).expect("a JSON object of strings"))
}

#[test]
fn sqlite_data_and_default_configuration_of_the_release_open() {
    run(async {
        let single = Single::start_with(&options(Some("sqlite.tar.gz"))).await;
        continue_with(&transcript("read"), &single.access, client_ids("sqlite-ids.json")).await;
    });
}

#[test]
fn postgres_and_raft_data_of_the_release_open() {
    run(async {
        let database = postgres::database().await;
        let mut psql = Command::new("psql");
        succeed(
            psql.args(["--quiet", "--no-psqlrc", "-v", "ON_ERROR_STOP=1", &database, "-f"]).arg(file("postgres.sql")),
        );
        let cluster = Cluster::start_of(1, &options(Some("raft.tar.gz")), &database).await;
        continue_with(&transcript("read_session"), &cluster.access, client_ids("postgres-ids.json")).await;
        continue_with(&transcript("read"), &cluster.access, client_ids("postgres-ids.json")).await;
    });
}

#[test]
#[ignore = "records a new release's files: set RELEASE, and name its binary in VESTA_TEST_BINARY"]
fn record_a_release() {
    assert!(!file("raft.tar.gz").exists(), "release {RELEASE} is already recorded");
    let write = |name, text: String| std::fs::write(file(name), text).expect("a writable directory");
    let write_ids = |name, ids: &Bindings| write(name, format!("{:#}\n", serde_json::json!(ids.0)));
    run(async {
        write("vesta.toml", vesta(&["config", "print-default"], "").await.success());

        let mut single = Single::start_with(&options(None)).await;
        write_ids("sqlite-ids.json", &perform(&transcript("write"), &single.access).await);
        assert!(single.process.terminate().await.success());
        pack(&single.access.administered, "sqlite.tar.gz");

        let database = postgres::database().await;
        let mut cluster = Cluster::start_of(1, &options(None), &database).await;
        let ids = perform(&transcript("write"), &cluster.access).await;
        write_ids("postgres-ids.json", &continue_with(&transcript("write_session"), &cluster.access, ids).await);
        force_snapshot(&cluster.access).await;
        for manager in &mut cluster.managers {
            manager.process.kill().await;
        }
        let router = &mut cluster.routers[0];
        let unlinked = async || (http::metric(router.http, "vesta_router_managers").await == Some(0)).then_some(());
        until("the router to lose its connection managers", unlinked).await;
        assert!(router.process.terminate().await.success());
        pack(&router.data(), "raft.tar.gz");
        let dump = succeed(Command::new("pg_dump").args(["--no-owner", "--no-privileges", &database]));
        // Older versions of psql do not know these two commands.
        let is_portable = |line: &&str| !line.starts_with("\\restrict") && !line.starts_with("\\unrestrict");
        write("postgres.sql", dump.lines().filter(is_portable).map(|line| format!("{line}\n")).collect());
    });
}

/// Makes the shard of `write_session.xmpp`'s account take a snapshot.
async fn force_snapshot(access: &Access) {
    let address = format!("nurse@{}/busy", transcript("write").host);
    let mut player = Player::online("nurse", access.client(&address, 0)).await;
    for number in 0..ENTRIES_FOR_A_SNAPSHOT {
        player.send(&format!("<presence><status>{number}</status></presence>")).await;
        player.wait_for("its own presence", |it| it.name() == "presence").await;
    }
    player.leave().await;
}

fn pack(directory: &Path, archive: &str) {
    let mut tar = Command::new("tar");
    tar.args(["--sparse", "--exclude=*.sock", "--owner=0", "--group=0", "--numeric-owner", "-czf"]);
    succeed(tar.arg(file(archive)).arg("-C").arg(directory).arg("."));
}

fn succeed(command: &mut Command) -> String {
    let output = command.output().expect("the program is installed");
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}
