//! The numbers of message stores, which have 31 bits and are reused.

use sqlx::{Connection, PgConnection};
use vesta_engine::Store;

use crate::message_store::{ARCHIVE_QUERY, archived_offline_entry};
use crate::support::{LEADER_FENCE, TestDatabase, create_account};

pub async fn accounts_are_created_after_the_last_store_number(database: &TestDatabase) {
    let store = database.open().await;
    let mut accounts = Vec::new();
    for number in 0..12 {
        if number == 4 {
            let sql = match database {
                TestDatabase::Sqlite(_) => "UPDATE sqlite_sequence SET seq = 2147483645 WHERE name = 'logs'",
                TestDatabase::Postgres { .. } => "SELECT setval(pg_get_serial_sequence('logs', 'number'), 2147483645)",
            };
            database.execute(sql).await;
        }
        let account = create_account(&store, &format!("user{number}@montague.example")).await;
        let message = vesta_engine::store::Change::Log(archived_offline_entry(number + 1));
        assert_eq!(store.write(LEADER_FENCE, &account, vec![message]).await, Ok(()));
        accounts.push(account);
    }
    // A number beyond 31 bits would not fit into PostgreSQL, so lose it here.
    database.execute("DELETE FROM logs WHERE number > 2147483647").await;
    for account in &accounts {
        assert_eq!(store.log_count(account, &ARCHIVE_QUERY).await, Ok(1), "{account}");
    }
    store.close().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn exhausted_database_of_an_earlier_release_takes_accounts_and_rewrites_partitions() {
    let database = TestDatabase::postgres().await;
    database.migrate_to(8).await;
    let sql = "INSERT INTO accounts (account, domain, created_at) SELECT n || '@a.example', 'a.example', 0 FROM generate_series(1, 9) n; \
               INSERT INTO logs (account) VALUES ('1@a.example'), ('2@a.example'); \
               SELECT setval(pg_get_serial_sequence('logs', 'number'), 2147483646); \
               INSERT INTO logs (account) VALUES ('3@a.example'); \
               INSERT INTO log_entries SELECT 1, number, 0, TRUE, FALSE, '', NULL, NULL, '' FROM logs";
    database.execute(sql).await;
    database.open().await.close().await;

    // The statement with which earlier releases create stores.
    database.execute("INSERT INTO logs (account) SELECT account FROM accounts ON CONFLICT DO NOTHING").await;
    let sql =
        "SELECT archive_begin_rewrite(ARRAY[lower_id, upper_id], FALSE) FROM archive_partitions('log_entries') LIMIT 1";
    database.execute(sql).await;
    database.execute("DO $$ BEGIN WHILE archive_copy_step() LOOP END LOOP; END $$").await;
    database.execute("SELECT archive_finish_rewrite()").await;

    let mut connection = PgConnection::connect(&database.url()).await.expect("the server answers");
    let sql = "SELECT (SELECT COUNT(*) FROM logs), (SELECT COUNT(*) FROM log_entries)";
    let counts: (i64, i64) = sqlx::query_as(sql).fetch_one(&mut connection).await.expect("reads");
    assert_eq!(counts, (9, 3));
    database.remove().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn no_sequence_can_be_used_up() {
    let database = TestDatabase::postgres().await;
    database.open().await.close().await;
    let mut connection = PgConnection::connect(&database.url()).await.expect("the server answers");
    let sql = "SELECT sequencename::text FROM pg_sequences \
               WHERE schemaname = current_schema() AND max_value < 9223372036854775807 AND NOT cycle";
    let narrow: Vec<String> = sqlx::query_scalar(sql).fetch_all(&mut connection).await.expect("reads");
    assert_eq!(narrow, [""; 0]);
    database.remove().await;
}
