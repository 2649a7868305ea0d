//! [`PoolMode::Transaction`]. These tests also run without a pooler.

use std::time::Duration;

use sqlx::{Connection, Executor, PgConnection, Row};
use vesta_engine::{Store, StoreError};
use vesta_storage::{PoolMode, PostgresConnector, PostgresOptions, SqlStore};

use crate::support::TestDatabase;

/// Checks that the pooler's next client inherits nothing. The pooler itself sets the parameters that are excluded.
pub async fn assert_backends_have_no_state(url: &str) {
    let sql = "SELECT statement FROM pg_prepared_statements \
               UNION ALL SELECT locktype FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid() \
               UNION ALL SELECT name FROM pg_settings WHERE source = 'session' \
               AND name NOT IN ('application_name', 'client_encoding', 'DateStyle', 'TimeZone') AND name NOT LIKE 'transaction%'";
    let connector = PostgresConnector::new(url, None).expect("a URL");
    let mut connection = connector.connect().await.expect("the pooler answers");
    for _backend in 0..2 {
        let rows = connection.fetch_all(sql).await.expect("the statement succeeds");
        let state: Vec<String> = rows.iter().map(|row| row.get(0)).collect();
        assert!(state.is_empty(), "a backend has kept {state:?}");
    }
}

async fn open_with_one_reader(database: &TestDatabase) -> SqlStore {
    let options = PostgresOptions { pool_mode: PoolMode::Transaction, pool_size: 1, ..PostgresOptions::default() };
    SqlStore::migrate_postgres(&database.store_url(), &options).await.expect("the migrations succeed");
    SqlStore::open_postgres(&database.store_url(), options).await.expect("the store opens")
}

pub async fn wait_for_row(connection: &mut PgConnection, sql: &'static str) {
    while connection.fetch_optional(sql).await.expect("the statement succeeds").is_none() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL: tests/run"]
async fn cancelled_statement_is_not_committed_by_the_next_one() {
    let database = TestDatabase::postgres().await;
    let store = open_with_one_reader(&database).await;
    let mut blocker = PgConnection::connect(&database.url()).await.unwrap();
    blocker.execute("BEGIN; INSERT INTO deployment_secrets (name, value) VALUES ('cancelled', '')").await.unwrap();
    let select_blocked =
        "SELECT pid FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid))";
    tokio::select! {
        outcome = store.replace_deployment_secret("cancelled", None, b"1") => panic!("not blocked: {outcome:?}"),
        () = wait_for_row(&mut blocker, select_blocked) => {}
    }
    blocker.execute("ROLLBACK").await.unwrap();
    assert_eq!(store.replace_deployment_secret("cancelled", None, b"2").await, Ok(true));
    store.close().await;
    database.remove().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL: tests/run"]
async fn refused_statement_leaves_its_connection_usable() {
    let database = TestDatabase::postgres().await;
    let store = open_with_one_reader(&database).await;
    assert!(matches!(store.replace_deployment_secret("\0", None, b"").await, Err(StoreError::Broken(_))));
    assert_eq!(store.ping().await, Ok(()));
    store.close().await;
    database.remove().await;
}
