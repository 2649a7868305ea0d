//! Records a new release's data files, for the compatibility tests.

use std::path::Path;
use std::process::Command;

use vesta_tests::deployment::{Access, Cluster, Single};
use vesta_tests::player::Player;
use vesta_tests::process::vesta;
use vesta_tests::transcript::{Bindings, run_transcript, run_with_bindings};
use vesta_tests::{http, postgres, run, until};

use super::{Release, SECOND_RELEASE, administration, run_to_success};

const RELEASE: Release = SECOND_RELEASE;
/// More presence changes than a shard's Raft log holds before it takes a snapshot.
const ENTRIES_FOR_A_SNAPSHOT: usize = 1_100;

fn write_release_file(name: &str, text: String) {
    std::fs::write(RELEASE.file(name), text).expect("a writable directory");
}

fn write_ids(name: &str, ids: &Bindings) {
    write_release_file(name, format!("{:#}\n", serde_json::json!(ids.0)));
}

async fn store_everything(access: &Access) -> Bindings {
    let mut ids = run_transcript(&RELEASE.transcript("write"), access).await;
    administration::write_data(access, &RELEASE.host(), &mut ids).await;
    run_with_bindings(&RELEASE.transcript("write_features"), access, ids).await
}

#[test]
#[ignore = "records a new release's files: set RELEASE, and name its binary in VESTA_TEST_BINARY"]
fn record_a_release() {
    assert!(!RELEASE.file("raft.tar.gz").exists(), "release {} is already recorded", RELEASE.0);
    run(async {
        write_release_file("vesta.toml", vesta(&["config", "print-default"], "").await.expect_success());
        record_single().await;
        record_cluster().await;
    });
}

async fn record_single() {
    let mut single = Single::start_with(&RELEASE.options(None)).await;
    let mut ids = store_everything(&single.access).await;
    administration::upload(&single.access, &mut single.process, &RELEASE.host(), &mut ids).await;
    write_ids("sqlite-ids.json", &ids);
    let directory = single.directory();
    let paths = [
        directory.join("backup"),
        RELEASE.file("export.xml"),
        single.access.admin_data_directory.clone(),
        directory.join("vesta.toml"),
    ];
    let [backup, export, data, config] = paths.each_ref().map(|path| path.to_str().expect("a plain path"));
    for (command, target) in [("backup", backup), ("export", export)] {
        vesta(&[command, target, "--data", data, "--config", config], "").await.expect_success();
    }
    create_tar_archive(&paths[0], "backup.tar.gz");
    assert!(single.process.terminate().await.success());
    create_tar_archive(&single.access.admin_data_directory, "sqlite.tar.gz");
}

async fn record_cluster() {
    let database = postgres::create_database().await;
    let mut cluster = Cluster::start_with_routers(1, &RELEASE.options(None), &database).await;
    let ids = store_everything(&cluster.access).await;
    write_ids(
        "postgres-ids.json",
        &run_with_bindings(&RELEASE.transcript("write_session"), &cluster.access, ids).await,
    );
    force_snapshot(&cluster.access).await;
    for manager in &mut cluster.managers {
        manager.process.kill().await;
    }
    let router = &mut cluster.routers[0];
    let unlinked = async || (http::metric(router.http, "vesta_router_managers").await == Some(0)).then_some(());
    until("the router to lose its connection managers", unlinked).await;
    assert!(router.process.terminate().await.success());
    create_tar_archive(&router.data_directory(), "raft.tar.gz");
    let dump = run_to_success(Command::new("pg_dump").args(["--no-owner", "--no-privileges", &database]));
    // Older versions of psql do not know these two commands.
    let is_portable = |line: &&str| !line.starts_with("\\restrict") && !line.starts_with("\\unrestrict");
    write_release_file("postgres.sql", dump.lines().filter(is_portable).map(|line| format!("{line}\n")).collect());
}

/// Makes the shard of `write_session.xmpp`'s account take a snapshot.
async fn force_snapshot(access: &Access) {
    let address = format!("nurse@{}/busy", RELEASE.host());
    let mut player = Player::online("nurse", access.client(&address, 0)).await;
    for number in 0..ENTRIES_FOR_A_SNAPSHOT {
        player.send(&format!("<presence><status>{number}</status></presence>")).await;
        player.wait_for("its own presence", |it| it.name() == "presence").await;
    }
    player.close_stream().await;
}

fn create_tar_archive(directory: &Path, archive: &str) {
    let mut tar = Command::new("tar");
    tar.args(["--sparse", "--exclude=*.sock", "--owner=0", "--group=0", "--numeric-owner", "-czf"]);
    run_to_success(tar.arg(RELEASE.file(archive)).arg("-C").arg(directory).arg("."));
}
