//! Records a new release's data files, for the compatibility tests.

use std::path::Path;
use std::process::Command;

use vesta_tests::deployment::{Cluster, Endpoints, SingleServer};
use vesta_tests::player::TestClient;
use vesta_tests::process::run_vesta;
use vesta_tests::transcript::{PlaceholderValues, run_transcript, run_with_bindings};
use vesta_tests::{http, poll_until, postgres};

use super::{CLUSTER_KEY_FILE, RELEASES, Release, administration, apps, credentials, run_to_success};

const RELEASE_TO_RECORD: Release = RELEASES[RELEASES.len() - 1];
/// More presence changes than a shard's Raft log holds before it takes a snapshot.
const ENTRIES_TO_TRIGGER_SNAPSHOT: usize = 1_100;

fn write_release_file(name: &str, text: String) {
    std::fs::write(RELEASE_TO_RECORD.file_path(name), text).expect("a writable directory");
}

fn write_ids(name: &str, ids: &PlaceholderValues) {
    write_release_file(name, format!("{:#}\n", serde_json::json!(ids.0)));
}

async fn write_fixture_data(access: &Endpoints) -> PlaceholderValues {
    let mut ids = run_transcript(&RELEASE_TO_RECORD.transcript("write"), access).await;
    administration::write_data(access, &RELEASE_TO_RECORD.host(), &mut ids).await;
    apps::write_data(access, &RELEASE_TO_RECORD.host()).await;
    credentials::write_data(access, &RELEASE_TO_RECORD.host(), &mut ids).await;
    run_with_bindings(&RELEASE_TO_RECORD.transcript("write_features"), access, ids).await
}

#[tokio::test]
#[ignore = "records the files of the release in VESTA_TEST_BINARY; needs PostgreSQL: by hand"]
async fn record_release_fixtures() {
    assert!(
        !RELEASE_TO_RECORD.file_path("raft.tar.gz").exists(),
        "release {} is already recorded",
        RELEASE_TO_RECORD.0
    );
    write_release_file("vesta.toml", run_vesta(&["config", "print-default"], "").await.expect_success());
    record_single_server_fixtures().await;
    record_cluster_fixtures().await;
}

async fn record_single_server_fixtures() {
    let mut single = SingleServer::start_with(&RELEASE_TO_RECORD.server_options(None)).await;
    let mut ids = write_fixture_data(&single.endpoints).await;
    administration::upload(&single.endpoints, &mut single.process, &RELEASE_TO_RECORD.host(), &mut ids).await;
    write_ids("sqlite-ids.json", &ids);
    let directory = single.directory();
    let paths = [
        directory.join("backup"),
        RELEASE_TO_RECORD.file_path("export.xml"),
        single.endpoints.admin_data_directory.clone(),
        directory.join("vesta.toml"),
    ];
    let [backup, export, data, config] = paths.each_ref().map(|path| path.to_str().expect("a plain path"));
    for (command, target) in [("backup", backup), ("export", export)] {
        run_vesta(&[command, target, "--data", data, "--config", config], "").await.expect_success();
    }
    create_tar_archive(&paths[0], "backup.tar.gz");
    assert!(single.process.terminate().await.success());
    create_tar_archive(&single.endpoints.admin_data_directory, "sqlite.tar.gz");
}

async fn record_cluster_fixtures() {
    let database = postgres::create_database().await;
    let mut cluster = Cluster::start_with_routers(1, &RELEASE_TO_RECORD.server_options(None), &database).await;
    let ids = write_fixture_data(&cluster.endpoints).await;
    let key = std::fs::read_to_string(cluster.certificates.key_path("secrets")).expect("the routers' key");
    write_release_file(CLUSTER_KEY_FILE, key);
    let paths = [cluster.routers[0].data_directory().with_file_name("backup"), cluster.routers[0].data_directory()];
    let [backup, data] = paths.each_ref().map(|path| path.to_str().expect("a plain path"));
    run_vesta(&["backup", backup, "--data", data], "").await.expect_success();
    create_tar_archive(&paths[0], "cluster-backup.tar.gz");
    write_ids(
        "postgres-ids.json",
        &run_with_bindings(&RELEASE_TO_RECORD.transcript("write_session"), &cluster.endpoints, ids).await,
    );
    force_snapshot(&cluster.endpoints).await;
    for manager in &mut cluster.managers {
        manager.process.kill().await;
    }
    let router = &mut cluster.routers[0];
    let unlinked =
        async || (http::fetch_metric(router.http_address, "vesta_router_managers").await == Some(0)).then_some(());
    poll_until("the router to lose its connection managers", unlinked).await;
    assert!(router.process.terminate().await.success());
    create_tar_archive(&router.data_directory(), "raft.tar.gz");
    let dump = run_to_success(Command::new("pg_dump").args(["--no-owner", "--no-privileges", &database]));
    // Older versions of psql do not know these two commands.
    let is_portable = |line: &&str| !line.starts_with("\\restrict") && !line.starts_with("\\unrestrict");
    write_release_file("postgres.sql", dump.lines().filter(is_portable).map(|line| format!("{line}\n")).collect());
}

/// Makes the shard of `write_session.xmpp`'s account take a snapshot.
async fn force_snapshot(access: &Endpoints) {
    let address = format!("nurse@{}/busy", RELEASE_TO_RECORD.host());
    let mut player = TestClient::new_online("nurse", access.client_config(&address, 0)).await;
    for number in 0..ENTRIES_TO_TRIGGER_SNAPSHOT {
        player.send(&format!("<presence><status>{number}</status></presence>")).await;
        player.wait_for("its own presence", |it| it.name() == "presence").await;
    }
    player.close_stream().await;
}

fn create_tar_archive(directory: &Path, archive: &str) {
    let mut tar = Command::new("tar");
    tar.args(["--sparse", "--exclude=*.sock", "--owner=0", "--group=0", "--numeric-owner", "-czf"]);
    run_to_success(tar.arg(RELEASE_TO_RECORD.file_path(archive)).arg("-C").arg(directory).arg("."));
}
