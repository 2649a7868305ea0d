//! Tests compatibility with past releases: their stored data and their default configurations.
//!
//! `tests/data/released/COMMIT` holds files that a release's binary wrote while it performed the `write*.xmpp`
//! transcripts there. The tests start the current server on those files and perform the `read*.xmpp` transcripts.
//! Recorded files never change.

mod administration;
mod apps;
mod credentials;
mod recording;

use std::path::{Path, PathBuf};
use std::process::Command;

use vesta_tests::deployment::{Cluster, Endpoints, Options, SingleServer};
use vesta_tests::postgres;
use vesta_tests::process::{Process, run_vesta};
use vesta_tests::transcript::{PlaceholderValues, Transcript, run_with_bindings};

/// A release: its commit and its SQL schema.
#[derive(Clone, Copy)]
struct Release(&'static str, u32);

const RELEASES: [Release; 4] =
    [Release("00025e8", 3), Release("9ea2409", 8), Release("0e77ce3", 20), Release("70077d00", 32)];
/// The key of the recorded cluster's secrets. A single process has its key in its data directory.
const CLUSTER_KEY_FILE: &str = "cluster-secrets.key";

impl Release {
    /// Whether the release has the console, uploads, backups and exports.
    fn has_administration(self) -> bool {
        self.1 >= 8
    }

    /// Whether the release has the features for apps, and backups for `vesta restore`.
    fn has_apps(self) -> bool {
        self.1 >= 20
    }

    /// Whether the release has encrypted secrets and second factors.
    fn has_encryption(self) -> bool {
        self.1 >= 32
    }

    fn file_path(self, name: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("data/released").join(self.0).join(name)
    }

    fn read_file(self, name: &str) -> String {
        std::fs::read_to_string(self.file_path(name)).unwrap_or_else(|error| panic!("cannot read {name}: {error}"))
    }

    /// Loads one of the release's transcripts. They all share one virtual host.
    fn transcript(self, name: &str) -> Transcript {
        let parsed = Transcript::parse("released", &self.read_file(&format!("{name}.xmpp")));
        let mut transcript = parsed.unwrap_or_else(|error| panic!("{name}.xmpp: {error}"));
        transcript.name = name.into();
        transcript
    }

    fn host(self) -> String {
        self.transcript("write").host
    }

    fn server_options(self, data: Option<&str>) -> Options {
        let base_config = self.read_file("vesta.toml");
        let data_archive = data.map(|name| self.file_path(name));
        // The test harness sets `drain_timeout` by its original name, `drain`, which every release accepts. Use the
        // same name in the base configuration.
        let base_config = base_config.replace("\ndrain_timeout =", "\ndrain =");
        let web = if self.has_administration() { administration::WEB_SETTINGS } else { "" };
        let apps = if self.has_apps() { apps::SETTINGS } else { "" };
        let credentials = if self.has_encryption() { credentials::SETTINGS } else { "" };
        let overrides = [web, apps, credentials].join("\n");
        Options { base_config, data_archive, overrides, ..Options::with_hosts([self.host()]) }
    }

    /// Loads the ids that the release's server sent to its clients during the recording.
    fn load_recorded_ids(self, name: &str) -> PlaceholderValues {
        PlaceholderValues(serde_json::from_str(&self.read_file(name)).expect("a JSON object of strings"))
    }

    /// Reads back all durable data. `router` serves the console.
    async fn verify_stored_data(self, access: &Endpoints, router: &Process, ids: &str) {
        run_with_bindings(&self.transcript("read"), access, self.load_recorded_ids(ids)).await;
        if self.has_administration() {
            administration::verify_data(access, router, &self.host(), &self.load_recorded_ids(ids)).await;
            run_with_bindings(&self.transcript("read_features"), access, self.load_recorded_ids(ids)).await;
        }
        if self.has_apps() {
            apps::verify_data(access, &self.host()).await;
        }
        if self.has_encryption() {
            credentials::verify_data(access, &self.host(), &self.load_recorded_ids(ids)).await;
        }
    }

    /// Starts a server whose data directory `command` has filled from one of the release's files.
    async fn start_after(self, command: &[&str], file: &str) -> SingleServer {
        let mut single = SingleServer::start_with(&self.server_options(None)).await;
        assert!(single.process.terminate().await.success());
        let paths = [
            self.file_path(file),
            single.endpoints.admin_data_directory.clone(),
            single.directory().join("vesta.toml"),
        ];
        let [file, data, config] = paths.each_ref().map(|path| path.to_str().expect("a plain path"));
        run_vesta(&[command, &[file, "--data", data, "--config", config]].concat(), "").await.expect_success();
        single.restart().await;
        single
    }

    async fn verify_sqlite_data(self, mut single: SingleServer) {
        self.verify_stored_data(&single.endpoints, &single.process, "sqlite-ids.json").await;
        if self.has_administration() {
            administration::download(&mut single.process, &self.load_recorded_ids("sqlite-ids.json")).await;
        }
    }

    async fn verify_postgres_data(self) {
        let database = postgres::create_database().await;
        let mut psql = Command::new("psql");
        run_to_success(
            psql.args(["--quiet", "--no-psqlrc", "-v", "ON_ERROR_STOP=1", &database, "-f"])
                .arg(self.file_path("postgres.sql")),
        );
        let mut options = self.server_options(Some("raft.tar.gz"));
        if self.has_encryption() {
            options.overrides += &format!("\nstorage.secrets_key_file = {:?}", self.file_path(CLUSTER_KEY_FILE));
        }
        let cluster = Cluster::start_with_routers(1, &options, &database).await;
        run_with_bindings(
            &self.transcript("read_session"),
            &cluster.endpoints,
            self.load_recorded_ids("postgres-ids.json"),
        )
        .await;
        self.verify_stored_data(&cluster.endpoints, &cluster.routers[0].process, "postgres-ids.json").await;
    }
}

#[tokio::test]
#[ignore = "slow: tests/run --ci"]
async fn server_reads_sqlite_data_backups_and_default_configurations_of_past_releases() {
    for release in RELEASES {
        for data in ["sqlite.tar.gz"].into_iter().chain(release.has_administration().then_some("backup.tar.gz")) {
            release.verify_sqlite_data(SingleServer::start_with(&release.server_options(Some(data))).await).await;
        }
    }
}

#[tokio::test]
#[ignore = "slow: tests/run --ci"]
async fn backups_of_past_releases_are_restored() {
    const RESTORE: &[&str] = &["restore", "--overwrite"];
    for release in RELEASES.into_iter().filter(|it| it.has_apps()) {
        release.verify_sqlite_data(release.start_after(RESTORE, "backup.tar.gz").await).await;
        let single = release.start_after(RESTORE, "cluster-backup.tar.gz").await;
        release.verify_stored_data(&single.endpoints, &single.process, "postgres-ids.json").await;
    }
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --ci"]
async fn server_reads_postgres_and_raft_data_of_past_releases() {
    for release in RELEASES {
        release.verify_postgres_data().await;
    }
}

#[tokio::test]
async fn an_export_of_the_release_is_imported() {
    for release in RELEASES.into_iter().filter(|it| it.has_administration()) {
        let single = release.start_after(&["import", "xep0227"], "export.xml").await;
        let ids = release.load_recorded_ids("sqlite-ids.json");
        run_with_bindings(&release.transcript("read_features"), &single.endpoints, ids).await;
    }
}

fn run_to_success(command: &mut Command) -> String {
    let output = command.output().expect("the program is installed");
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}
