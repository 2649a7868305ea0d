//! Checks that the section "Derived tables" of ARCHITECTURE.md has a row for each table that a trigger writes.

use std::collections::BTreeSet;
use std::path::Path;

use regex::Regex;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{Connection, SqliteConnection};

use crate::support::TestDatabase;

const ARCHITECTURE: &str = include_str!("../../../../ARCHITECTURE.md");

/// Tables that SQLite's triggers write, but that are not derived. One trigger rewrites an inbox value to fire another,
/// and a view's trigger inserts a message together with its holder. On PostgreSQL, one deletes a removed account's
/// login attempts.
const SOURCE_TABLES: [&str; 3] = ["account_data", "log_entries", "login_attempts"];

/// The tables and views that the SQL writes. Only names are in lower case, so `UPDATE OF` does not match.
fn write_targets(sql: &str) -> BTreeSet<String> {
    let pattern = Regex::new(r"\b(?:INTO|UPDATE|DELETE FROM)\s+([a-z0-9_]+)").expect("a regular expression");
    pattern.captures_iter(sql).map(|found| found[1].to_owned()).collect()
}

async fn tables_written_on_sqlite() -> BTreeSet<String> {
    let database = TestDatabase::sqlite();
    database.open().await.close().await;
    let TestDatabase::Sqlite(directory) = &database else { unreachable!("a SQLite database") };
    let options = SqliteConnectOptions::new().filename(directory.path().join("vesta.sqlite"));
    let mut connection = SqliteConnection::connect_with(&options).await.expect("the file opens");
    let sql = "SELECT name FROM sqlite_schema WHERE type = 'table'";
    let tables: Vec<String> = sqlx::query_scalar(sql).fetch_all(&mut connection).await.expect("reads the schema");
    let sql = "SELECT sql FROM sqlite_schema WHERE type = 'trigger'";
    let triggers: Vec<String> = sqlx::query_scalar(sql).fetch_all(&mut connection).await.expect("reads the schema");
    connection.close().await.expect("the connection closes");
    let targets = write_targets(&triggers.join("\n"));
    tables.into_iter().filter(|table| targets.contains(table)).collect()
}

/// Reads the trigger functions from the migrations, and so needs no server. It misses the functions that they call.
fn tables_written_on_postgres() -> BTreeSet<String> {
    let function = Regex::new(r"(?s)RETURNS trigger.*?\$\$;").expect("a regular expression");
    let table = Regex::new(r"TABLE (?:IF NOT EXISTS )?([a-z0-9_]+)").expect("a regular expression");
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("migrations").join("postgres");
    let mut sql = String::new();
    for entry in std::fs::read_dir(directory).expect("the directory exists") {
        let path = entry.expect("the directory is readable").path();
        sql.push_str(&std::fs::read_to_string(path).expect("the migration is readable"));
    }
    let mut targets = BTreeSet::new();
    for body in function.find_iter(&sql) {
        targets.extend(write_targets(body.as_str()));
    }
    // `SELECT … INTO` names variables, which are not tables.
    table.captures_iter(&sql).map(|found| found[1].to_owned()).filter(|name| targets.contains(name)).collect()
}

/// Whether the first column of the section's table names the table, or one of its columns.
fn is_documented(table: &str) -> bool {
    let (_, rest) = ARCHITECTURE.split_once("### Derived tables").expect("the section exists");
    let (section, _) = rest.split_once("\n#").expect("another section follows");
    let mut cells = section.lines().filter_map(|line| line.split('|').nth(1));
    cells.any(|cell| cell.contains(&format!("`{table}`")) || cell.contains(&format!("`{table}.")))
}

#[tokio::test]
async fn every_table_that_a_trigger_writes_is_documented() {
    let on_sqlite = tables_written_on_sqlite().await;
    let on_postgres = tables_written_on_postgres();
    assert!(on_sqlite.contains("user_index"), "SQLite's triggers were not found");
    assert!(on_postgres.contains("archive_changes"), "PostgreSQL's trigger functions were not found");
    let mut missing = Vec::new();
    for table in on_sqlite.union(&on_postgres) {
        if !SOURCE_TABLES.contains(&table.as_str()) && !is_documented(table) {
            missing.push(table);
        }
    }
    assert!(missing.is_empty(), "give these tables a row under \"Derived tables\" in ARCHITECTURE.md: {missing:?}");
}
