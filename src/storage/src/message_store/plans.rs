//! Tests that every message store query and batched read uses its intended index, so that its cost does not grow with the table. The
//! tests ask the databases' own planners.

use sqlx::{AssertSqlSafe, Connection as _, PgConnection, Row as _, SqliteConnection, raw_sql};

use super::offline;
use super::page::{PlannedIndex, planned_statements};
use crate::account_reads::{SELECT_DATA_KEYS, SELECT_DATA_VALUE, SELECT_LAST_ITEM, SELECT_ROSTER};
use crate::database::BulkStatement;
use crate::verifiers::SELECT_VERIFIER;
use crate::{PostgresOptions, SqlStore};

/// Asserts that a plan uses the expected index, under its SQLite or PostgreSQL name, and has no forbidden step.
fn assert_uses_index(plan: &str, index: PlannedIndex, sql: &str) {
    let expected: &[&str] = match index {
        PlannedIndex::Key => &["sqlite_autoindex_log_entries_1 (owner=? AND id>? AND id<?)", "log_entries_pkey"],
        PlannedIndex::KeyById => &["(owner=? AND id=?)", "Index Cond: ((owner = $0) AND (id = "],
        PlannedIndex::Peer => {
            &["log_entries_by_peer (owner=? AND peer_hash=? AND id>? AND id<?)", "log_entries_by_peer on"]
        }
        PlannedIndex::Offline => &["log_entries_waiting (owner=? AND id>? AND id<?)", "log_entries_waiting on"],
        PlannedIndex::OfflineBulkLookup => &["log_entries_waiting (owner=?)", "log_entries_waiting on"],
    };
    assert!(expected.iter().any(|expected| plan.contains(expected)), "{sql}\n{plan}");
    for forbidden_step in ["SCAN log_entries", "TEMP B-TREE", "Seq Scan", "Sort", "Bitmap"] {
        assert!(!plan.contains(forbidden_step), "{sql}\n{plan}");
    }
}

fn statements_with_indexes() -> impl Iterator<Item = (PlannedIndex, &'static str)> {
    planned_statements().chain(offline::statements().map(|sql| (PlannedIndex::OfflineBulkLookup, sql)))
}

fn batched_reads() -> [&'static BulkStatement; 5] {
    [&SELECT_ROSTER, &SELECT_DATA_KEYS, &SELECT_DATA_VALUE, &SELECT_LAST_ITEM, &SELECT_VERIFIER]
}

#[tokio::test]
async fn queries_use_their_index_on_sqlite() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let path = directory.path().join("vesta.sqlite");
    SqlStore::open_sqlite(&path).await.expect("opens").close().await;
    let url = format!("sqlite://{}", path.display());
    let mut connection = SqliteConnection::connect(&url).await.expect("the file opens");
    for (index, sql) in statements_with_indexes() {
        let explain = AssertSqlSafe(format!("EXPLAIN QUERY PLAN {sql}"));
        let rows = sqlx::query(explain).fetch_all(&mut connection).await.expect("a plan");
        let plan: Vec<_> = rows.iter().map(|row| row.get::<String, _>("detail")).collect();
        assert_uses_index(&plan.join("\n"), index, sql);
    }
    for sql in batched_reads().into_iter().flat_map(|it| it.sql_texts().1) {
        let explain = AssertSqlSafe(format!("EXPLAIN QUERY PLAN {sql}"));
        for row in sqlx::query(explain).fetch_all(&mut connection).await.expect("a plan") {
            let step: String = row.get("detail");
            let reads_table =
                step.starts_with("SEARCH") || (step.starts_with("SCAN") && !step.to_uppercase().contains("ROW"));
            assert!((!reads_table || step.contains("account=?")) && !step.contains("TEMP B-TREE"), "{sql}\n{step}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queries_use_their_index_on_postgres() {
    let server = std::env::var("VESTA_TEST_POSTGRES").expect("VESTA_TEST_POSTGRES is set: use tests/run");
    let schema = format!("test_plans_{}", std::process::id());
    let mut connection = PgConnection::connect(&server).await.expect("the server answers");
    let run = async |connection: &mut PgConnection, sql: String| {
        raw_sql(AssertSqlSafe(sql)).fetch_all(connection).await.expect("the statement succeeds")
    };
    run(&mut connection, format!("CREATE SCHEMA {schema}")).await;
    let url = format!("{server}?options=-csearch_path%3D{schema}");
    SqlStore::open_postgres(&url, PostgresOptions::default()).await.expect("opens").close().await;

    // One large archive with few contacts among many small ones. This skew misleads a planner that relies on averages.
    let fill = "INSERT INTO accounts (account, domain, created_at) SELECT 'a' || n || '@b', 'b', 0 FROM generate_series(1, 500) n; \
                INSERT INTO logs (account) SELECT account FROM accounts; \
                INSERT INTO log_entries (owner, id, peer_hash, peer, archived, waiting, stanza) \
                SELECT CASE WHEN n % 2 = 0 THEN 1 ELSE n % 500 END, n, n % 7, 'p', TRUE, FALSE, '' FROM generate_series(1, 10000) n; \
                INSERT INTO credentials SELECT account, 'SHA-1', '', 1, '', '' FROM accounts; \
                INSERT INTO account_data SELECT account, 'k' || n, '' FROM accounts, generate_series(1, 3) n; \
                INSERT INTO collection_items SELECT account, key, 'current', 1, '' FROM account_data; \
                INSERT INTO roster_items SELECT account, key, NULL, '[]', 'both', FALSE, NULL, FALSE, TRUE FROM account_data; \
                ANALYZE";
    let session: String = crate::database::postgres::PLANNER_SETTINGS
        .iter()
        .map(|(name, value)| format!("SET {name} = '{value}'; "))
        .collect();
    run(&mut connection, format!("SET search_path = {schema}; {session} {fill}")).await;
    for (index, sql) in statements_with_indexes() {
        let parameters = sql.matches('$').map(|_| "NULL").collect::<Vec<_>>();
        let highest = (1..=parameters.len()).rev().find(|number| sql.contains(&format!("${number}"))).unwrap_or(0);
        run(&mut connection, format!("PREPARE question AS {sql}")).await;
        let rows =
            run(&mut connection, format!("EXPLAIN EXECUTE question ({})", parameters[..highest].join(", "))).await;
        let plan: Vec<_> = rows.iter().map(|row| row.get::<String, _>(0)).collect();
        assert_uses_index(&plan.join("\n"), index, sql);
        run(&mut connection, "DEALLOCATE question".to_owned()).await;
    }
    for sql in batched_reads().map(|it| it.sql_texts().0) {
        let explain = format!("PREPARE batch AS {sql}; EXPLAIN EXECUTE batch (NULL, NULL, NULL); DEALLOCATE batch");
        let plan: Vec<String> = run(&mut connection, explain).await.iter().map(|row| row.get(0)).collect();
        for (step, next) in plan.iter().zip(plan[1..].iter().map(String::as_str).chain([""])) {
            let is_by_account = next.contains("Index Cond") && next.contains("account = ");
            assert!(
                (!step.contains(" using ") || is_by_account) && !step.contains("Seq Scan") && !step.contains("Sort"),
                "{sql}\n{plan:#?}"
            );
        }
    }
    run(&mut connection, format!("DROP SCHEMA {schema} CASCADE")).await;
}
