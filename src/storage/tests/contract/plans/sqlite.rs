//! SQLite's plans. They do not depend on the data, because the store never runs `ANALYZE`.

use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{AssertSqlSafe, Connection, Row, SqliteConnection};

use super::Plan;
use super::rules::{Access, Bound};
use crate::support::TestDatabase;

/// Whether a statement is meant only for SQLite.
pub fn is_own_dialect(sql: &str) -> bool {
    ["json_each(", "instr(", "rowid", "INSERT OR ", "AS BLOB"].iter().any(|it| sql.contains(it))
}

pub struct Planner {
    connection: SqliteConnection,
    tables: Vec<String>,
}

impl Planner {
    pub async fn new(database: &TestDatabase) -> Self {
        let TestDatabase::Sqlite(directory) = database else { unreachable!("a SQLite database") };
        let options = SqliteConnectOptions::new().filename(directory.path().join("vesta.sqlite"));
        let mut connection = SqliteConnection::connect_with(&options).await.expect("the file opens");
        let sql = "SELECT name FROM sqlite_schema WHERE type = 'table'";
        let tables = sqlx::query_scalar(sql).fetch_all(&mut connection).await.expect("reads the schema");
        Self { connection, tables }
    }

    /// The indexes that enforce no constraint, including the full-text index.
    pub async fn secondary_indexes(&mut self) -> Vec<String> {
        let sql = "SELECT name FROM sqlite_schema WHERE sql LIKE 'CREATE INDEX%' OR sql LIKE 'CREATE VIRTUAL TABLE%'";
        sqlx::query_scalar(sql).fetch_all(&mut self.connection).await.expect("reads the schema")
    }

    pub async fn plan(&mut self, sql: &str) -> Plan {
        let explain = sqlx::raw_sql(AssertSqlSafe(format!("EXPLAIN QUERY PLAN {sql}")));
        if sql.contains("::") {
            return Err("SQLite would read the cast as part of a parameter's name".into());
        }
        let rows = explain.fetch_all(&mut self.connection).await.map_err(|error| error.to_string())?;
        let steps = Vec::from_iter(rows.iter().map(|row| (row.get::<i64, _>("parent"), row.get::<&str, _>("detail"))));
        let access = |(parent, step): &(i64, &str)| {
            let is_sorted = steps.iter().any(|(other, step)| other == parent && step.starts_with("USE TEMP B-TREE"));
            // The plan shows neither limits nor filters.
            let has_limit = sql.contains(" LIMIT ") || sql.contains("MAX(");
            let starts_at_key = step.starts_with("SEARCH") || !sql.contains(" WHERE ");
            Some(Access { is_sorted, stops_early: has_limit && starts_at_key && !is_sorted, ..self.access(sql, step)? })
        };
        Ok(steps.iter().filter_map(access).collect())
    }

    /// Parses a step such as `SEARCH e USING INDEX log_entries_waiting (owner=? AND id>?)`.
    fn access(&self, sql: &str, step: &str) -> Option<Access> {
        let alias = step.strip_prefix("SEARCH ").or(step.strip_prefix("SCAN "))?.split(' ').next()?;
        let has_alias = |table: &str| {
            [" ", " AS "]
                .iter()
                .any(|it| format!("{sql} ").replace([',', ')'], " ").contains(&format!(" {table}{it}{alias} ")))
        };
        let table =
            self.tables.iter().find(|table| *table == alias || (sql.contains(*table) && has_alias(table)))?.clone();
        if step.contains("VIRTUAL TABLE INDEX 0:M") {
            return Some(Access {
                index: table.clone(),
                table,
                columns: vec![("words".into(), Bound::Equal)],
                ..Access::default()
            });
        }
        let parts = if step.contains("AUTOMATIC") { None } else { step.split_once(" (") };
        let (method, condition) = parts.unwrap_or((step, ""));
        let column = |term: &str| {
            let name = term.trim_end_matches(['=', '<', '>', '?', ')']);
            let has = |operator: &str| condition.contains(&format!("{name}{operator}?"));
            let range = if has(">") && has("<") { Bound::Between } else { Bound::Open };
            (name.to_owned(), if term.contains("=?") { Bound::Equal } else { range })
        };
        let index = method.split_once("INDEX ").map_or("", |(_, index)| index).to_owned();
        Some(Access { table, index, columns: condition.split(" AND ").map(column).collect(), ..Access::default() })
    }
}
