//! Kills and restarts a PostgreSQL server: acknowledged writes survive, and writes during the outage fail as
//! unavailable.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use vesta_engine::store::Change;
use vesta_engine::{Store, StoreError};
use vesta_storage::{PostgresOptions, SqlStore};

use crate::support::{LEADER_FENCE, create_account};

/// A PostgreSQL server for this test alone, run by the script `tests/support/services/postgres`.
struct PostgresServer {
    directory: PathBuf,
}

impl PostgresServer {
    /// Starts or restarts the server, and returns its URL.
    fn start(&self) -> String {
        self.run_script("start")
    }

    /// Sends SIGKILL to the postmaster. Its child processes then exit by themselves.
    fn kill(&self) {
        let file = std::fs::read_to_string(self.directory.join("data/postmaster.pid")).expect("the server runs");
        let process = file.lines().next().expect("its process id");
        let status = Command::new("sh").args(["-c", "kill -9 $0", process]).status().expect("kill runs");
        assert!(status.success());
    }

    fn run_script(&self, action: &str) -> String {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/support/services/postgres");
        let output = Command::new(script).arg(action).env("VESTA_POSTGRES_DIR", &self.directory).output();
        let output = output.expect("tests/support/services/postgres runs");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("text").trim().to_owned()
    }
}

impl Drop for PostgresServer {
    fn drop(&mut self) {
        self.run_script("stop");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL: tests/run"]
async fn killed_postgres_loses_no_acked_writes_and_the_store_reconnects() {
    let directory = std::env::temp_dir().join(format!("vesta-postgres-killed-{}", std::process::id()));
    let server = PostgresServer { directory };
    let short_timeout = Duration::from_millis(300);
    let options =
        PostgresOptions { connect_timeout: short_timeout, patience: short_timeout, ..PostgresOptions::default() };
    let store = SqlStore::open_postgres(&server.start(), options).await.expect("opens");
    let romeo = create_account(&store, "romeo@montague.example").await;
    let put = |number: u32| vec![Change::DataPut { key: format!("k{number}"), value: "v".into() }];
    for number in 0..100 {
        assert_eq!(store.write(LEADER_FENCE, &romeo, put(number)).await, Ok(()));
    }

    server.kill();
    // The backend process of the writer's connection may take a moment to notice that the postmaster has died.
    let mut outcome = Ok(());
    while outcome.is_ok() {
        outcome = store.write(LEADER_FENCE, &romeo, put(100)).await;
    }
    assert!(matches!(outcome, Err(StoreError::Unavailable(_))), "{outcome:?}");

    server.start();
    while store.write(LEADER_FENCE, &romeo, put(101)).await.is_err() {
        tokio::task::yield_now().await;
    }
    for number in (0..100).chain([101]) {
        assert_eq!(store.data(&romeo, &format!("k{number}")).await, Ok(Some("v".into())), "write {number}");
    }
    store.close().await;
}
