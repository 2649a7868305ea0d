//! Upgrades of a PostgreSQL database that is in use, and of a large SQLite file.

use std::process::{Command, Stdio};
use std::time::Duration;

use sqlx::{AssertSqlSafe, Connection, Executor, PgConnection, Row};
use tokio::time::{sleep, timeout};
use tokio_util::task::{AbortOnDropHandle, TaskTracker};
use vesta_engine::Store;
use vesta_storage::{OpenError, SqlStore};

use crate::support::{TestDatabase, create_database, read_migrations, shared_server};

/// Ends a test that hangs.
const DEADLINE: Duration = Duration::from_secs(90);
const RELEASED_SCHEMAS: [i64; 2] = [3, 8];

/// More accounts than one batch of a backfill, with names that need quoting.
const FILL: &str = r"
    INSERT INTO accounts (account, domain, created_at) SELECT i || '\''@example.org', 'example.org', i FROM generate_series(1, 2100) i;
    INSERT INTO logs (account) SELECT account FROM accounts;
    INSERT INTO credentials SELECT account, 'SHA-1', '', 4096, '', '' FROM accounts;
    INSERT INTO account_data SELECT account, 'vcard', '' FROM accounts;
    INSERT INTO roster_items SELECT account, account, NULL, '[]', 'both', FALSE, NULL, FALSE, TRUE FROM accounts;
    INSERT INTO log_entries SELECT 1, number, 0, TRUE, FALSE, account, NULL, NULL, '' FROM logs";

/// The tables that a router of an earlier release uses for a login, a registration and a message.
const LOG_IN_AND_WRITE: &str = "
    SELECT FROM credentials JOIN accounts USING (account) JOIN roster_items USING (account) LIMIT 1;
    INSERT INTO accounts (account, domain, created_at) VALUES (gen_random_uuid() || '@example.org', 'example.org', 0);
    UPDATE account_data SET value = 'x' WHERE account = (SELECT min(account) FROM account_data);
    INSERT INTO log_entries SELECT max(id) + 1, 1, 0, TRUE, FALSE, '', NULL, NULL, '' FROM log_entries WHERE owner = 1";

const WAITING_BUILD: &str = "pg_stat_activity WHERE datname = current_database() AND wait_event = 'virtualxid'";

/// A filled database of an earlier release. It is no mere schema, because an index build waits for the whole database's
/// transactions.
struct OldDatabase {
    name: String,
    database: TestDatabase,
    router: PgConnection,
}

impl OldDatabase {
    async fn create(test: &str, version: i64) -> Self {
        let name = format!("upgrade_{test}_{}_{version}", std::process::id());
        let database =
            TestDatabase::Postgres { server: create_database(&shared_server(), &name).await, schema: name.clone() };
        let router = PgConnection::connect(&database.url()).await.expect("connects");
        let mut old = Self { name, database, router };
        old.count(&format!("CREATE SCHEMA {}", old.name)).await;
        old.database.migrate_to(version).await;
        old.count(FILL).await;
        if version >= 6 {
            old.count("INSERT INTO search_entries SELECT id, owner, 'word' FROM log_entries").await;
        }
        old
    }

    /// Runs statements and counts the rows that they return.
    async fn count(&mut self, sql: &str) -> usize {
        timeout(DEADLINE, self.router.fetch_all(AssertSqlSafe(sql))).await.expect("it is not blocked").expect(sql).len()
    }

    async fn wait_for_row_in(&mut self, source: &str) {
        let polling = async {
            while self.count(&format!("SELECT FROM {source}")).await == 0 {
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(DEADLINE, polling).await.expect(source);
    }

    /// A connection whose snapshot keeps index builds from finishing.
    async fn hold_snapshot(&self) -> PgConnection {
        let mut connection = PgConnection::connect(&self.database.url()).await.expect("connects");
        connection.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1").await.expect("begins");
        connection
    }

    fn start_migrator(&self) -> AbortOnDropHandle<Result<(), OpenError>> {
        let url = self.database.url();
        let options = self.database.options();
        start(async move { SqlStore::migrate_postgres(&url, &options).await })
    }

    async fn assert_migrated_and_remove(mut self) {
        assert_eq!(self.count("SELECT FROM _sqlx_migrations").await, read_migrations("postgres").await.iter().len());
        assert_eq!(self.count("SELECT FROM pg_index WHERE NOT indisvalid").await, 0);
        assert_eq!(self.count("SELECT account FROM accounts EXCEPT SELECT account FROM user_index").await, 0);
        let miscount =
            "SELECT COUNT(*) FROM accounts EXCEPT SELECT SUM(value) FROM account_counts WHERE metric = 'accounts'";
        assert_eq!(self.count(miscount).await, 0);
        self.count("SELECT 'accounts_by_creation'::regclass, 'account_data_by_grantee'::regclass").await;
        // sqlx's migrator, which the releases use, accepts the recorded checksums.
        self.database.migrate_to(i64::MAX).await;
        self.router = PgConnection::connect(&shared_server()).await.expect("connects");
        self.count(&format!("DROP DATABASE {} WITH (FORCE)", self.name)).await;
    }
}

fn start<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> AbortOnDropHandle<T> {
    AbortOnDropHandle::new(TaskTracker::new().spawn(task))
}

async fn outcome<T>(task: AbortOnDropHandle<T>) -> T {
    timeout(DEADLINE, task).await.expect("the task ends").expect("the task does not panic")
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn logins_and_writes_continue_while_an_upgrade_waits_for_pg_dump() {
    for version in RELEASED_SCHEMAS {
        let mut old = OldDatabase::create("dump", version).await;
        let program = old.router.fetch_one("SELECT setting || '/pg_dump' FROM pg_config WHERE name = 'BINDIR'").await;
        let program: String = program.expect("reads").get(0);
        // The dump stalls on its full pipe, and keeps its locks.
        let dump = Command::new(program).arg(old.database.url()).stdout(Stdio::piped()).spawn().expect("starts");
        old.wait_for_row_in("pg_stat_activity WHERE datname = current_database() AND query LIKE 'COPY %'").await;
        let migrator = old.start_migrator();
        old.wait_for_row_in(
            "pg_stat_activity WHERE datname = current_database() \
             AND (wait_event_type = 'Lock' OR query LIKE 'SELECT FROM pg_locks%')",
        )
        .await;
        old.count(LOG_IN_AND_WRITE).await;
        assert!(!migrator.is_finished());

        assert!(dump.wait_with_output().expect("ends").status.success());
        while !migrator.is_finished() {
            old.count(LOG_IN_AND_WRITE).await;
            sleep(Duration::from_millis(20)).await;
        }
        assert_eq!(outcome(migrator).await, Ok(()));
        old.assert_migrated_and_remove().await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn index_of_a_killed_build_is_rebuilt() {
    let mut old = OldDatabase::create("killed", 8).await;
    let snapshot = old.hold_snapshot().await;
    let migrator = old.start_migrator();
    old.wait_for_row_in(WAITING_BUILD).await;
    old.count(LOG_IN_AND_WRITE).await;
    old.count(&format!("SELECT pg_terminate_backend(pid) FROM {WAITING_BUILD}")).await;
    assert!(matches!(outcome(migrator).await, Err(OpenError::Unavailable(_))));
    assert_eq!(old.count("SELECT FROM pg_index WHERE NOT indisvalid").await, 1);

    drop(snapshot);
    assert_eq!(outcome(old.start_migrator()).await, Ok(()));
    old.assert_migrated_and_remove().await;
}

/// An index build may wait for the transaction that holds the migration lock, so that transaction must keep ending.
#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn migration_lock_moves_to_new_transactions_without_a_gap() {
    const LOCK: &str =
        "pg_locks JOIN pg_stat_activity USING (pid) WHERE locktype = 'advisory' AND datname = current_database()";
    let mut old = OldDatabase::create("renewed", 8).await;
    let mut snapshot = old.hold_snapshot().await;
    let migrator = old.start_migrator();
    old.wait_for_row_in(WAITING_BUILD).await;
    // A session in the lock's queue would get it during any gap.
    let enqueue = format!("SELECT pg_advisory_lock(classid::int, objid::int) FROM {LOCK}");
    let rival = start(async move { snapshot.execute(AssertSqlSafe(enqueue)).await });
    old.wait_for_row_in(&format!("{LOCK} AND granted AND xact_start > (SELECT waitstart FROM {LOCK} AND NOT granted)"))
        .await;

    old.count(&format!("SELECT pg_terminate_backend(pid) FROM {LOCK} AND NOT granted")).await;
    assert!(outcome(rival).await.is_err());
    assert_eq!(outcome(migrator).await, Ok(()));
    old.assert_migrated_and_remove().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn concurrent_migrators_take_over_from_a_killed_one() {
    let mut old = OldDatabase::create("concurrent", 3).await;
    let snapshot = old.hold_snapshot().await;
    let first = old.start_migrator();
    // A router of an earlier release starts at the same time, and again during the index build.
    let release = read_migrations("postgres").await;
    release.run_direct(Some(8), &mut old.router, false).await.expect("the release starts");
    old.wait_for_row_in(WAITING_BUILD).await;
    release.run_direct(Some(8), &mut old.router, false).await.expect("the release starts");

    let others = [old.start_migrator(), old.start_migrator(), old.start_migrator()];
    first.abort();
    old.wait_for_row_in("pg_stat_activity WHERE datname = current_database() AND query LIKE 'SELECT FROM pg_locks%'")
        .await;
    drop(snapshot);
    for migrator in others {
        assert_eq!(outcome(migrator).await, Ok(()));
    }
    old.assert_migrated_and_remove().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn every_migration_resumes_after_a_kill_in_its_last_step() {
    let mut old = OldDatabase::create("resumed", 3).await;
    old.count(
        "CREATE SEQUENCE attempts;
         CREATE FUNCTION kill() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
             PERFORM pg_terminate_backend(pg_backend_pid()), pg_sleep(1) WHERE nextval('attempts') % 2 = 1;
             RETURN NULL;
         END $$;
         CREATE TRIGGER kill AFTER INSERT ON _sqlx_migrations EXECUTE FUNCTION kill()",
    )
    .await;
    let mut kills = 0;
    while let Err(error) = outcome(old.start_migrator()).await {
        assert!(matches!(error, OpenError::Unavailable(_)), "{error}");
        kills += 1;
    }
    assert_eq!(kills, old.count("SELECT FROM _sqlx_migrations WHERE version > 3").await);
    old.assert_migrated_and_remove().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn no_step_scans_a_table_while_it_blocks_writes() {
    for version in RELEASED_SCHEMAS {
        let mut old = OldDatabase::create("scans", version).await;
        old.count(include_str!("migrations_watchdog.sql")).await;
        for blocking in ["CREATE INDEX ON logs (last_id)", "ALTER TABLE logs ADD a INT; UPDATE logs SET a = 1"] {
            let error = old.router.execute(blocking).await.expect_err("the watchdog objects");
            assert!(error.to_string().contains("blocks writes"), "{error}");
        }
        assert_eq!(outcome(old.start_migrator()).await, Ok(()));
        old.assert_migrated_and_remove().await;
    }
}

#[tokio::test]
#[ignore = "waits longer than a store waits for its first connection; needs PostgreSQL: tests/run --full stores"]
async fn store_opens_only_after_a_long_migration_despite_the_time_limits_of_its_role() {
    let mut old = OldDatabase::create("long", 8).await;
    let snapshot = old.hold_snapshot().await;
    for limit in ["statement_timeout", "lock_timeout", "idle_in_transaction_session_timeout"] {
        old.count(&format!("ALTER DATABASE {} SET {limit} = '3s'", old.name)).await;
    }
    let url = old.database.url();
    let opening = start(async move { SqlStore::open_postgres(&url, Default::default()).await });
    old.wait_for_row_in(&format!("{WAITING_BUILD} AND query_start < now() - interval '6 s'")).await;
    assert!(!opening.is_finished());

    drop(snapshot);
    let store = outcome(opening).await.expect("opens");
    assert_eq!(store.ping().await, Ok(()));
    store.close().await;
    old.assert_migrated_and_remove().await;
}

/// On Citus, this changes distributed tables, as a later release will.
#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn index_is_built_on_every_partition() {
    let database = TestDatabase::postgres().await;
    database.open().await.close().await;
    let mut connection = PgConnection::connect(&database.url()).await.expect("connects");
    for sql in ["DROP INDEX search_entries_by_time", "DELETE FROM _sqlx_migrations WHERE version = 17"] {
        connection.execute(sql).await.expect(sql);
    }
    assert_eq!(SqlStore::migrate_postgres(&database.url(), &database.options()).await, Ok(()));
    let valid = "SELECT FROM pg_index WHERE indexrelid = 'search_entries_by_time'::regclass AND indisvalid";
    connection.fetch_one(valid).await.expect("the index is valid");
    database.remove().await;
}

#[tokio::test]
async fn sqlite_migration_has_no_time_limit() {
    for version in RELEASED_SCHEMAS {
        let database = TestDatabase::sqlite();
        database.migrate_to(version).await;
        // A paused clock jumps to the next timeout whenever the runtime waits for SQLite's thread.
        tokio::time::pause();
        let store = database.open().await;
        tokio::time::resume();
        assert_eq!(store.ping().await, Ok(()));
        store.close().await;
    }
}
