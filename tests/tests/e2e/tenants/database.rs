//! Searches all tables of a deployment's database.

use std::collections::BTreeSet;
use std::path::PathBuf;

use tokio::process::Command;
use vesta_tests::postgres::execute_sql;

/// Prints the tables that have a row with the text, or a column with the name, of the third argument.
const SQLITE_SEARCH: &str = "
import sqlite3, sys
path, where, text = sys.argv[1:]
database = sqlite3.connect(path)
for (table,) in database.execute(\"SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT LIKE 'search_words%'\").fetchall():
    rows = database.execute(f'SELECT * FROM {table}')
    if text in ([it[0] for it in rows.description] if where == 'columns' else repr(rows.fetchall())):
        print(table)
";

const POSTGRES_TABLES: &str = "SELECT relname FROM pg_class t WHERE relnamespace = 'public'::regnamespace \
    AND relkind IN ('r', 'p') AND NOT relispartition";

pub enum Database {
    Sqlite(PathBuf),
    Postgres(String),
}

impl Database {
    /// The tables in which any column of any row contains `text`.
    pub async fn tables_containing(&self, text: &str) -> BTreeSet<String> {
        let output = match self {
            Self::Sqlite(path) => search_sqlite(path, "rows", text).await,
            Self::Postgres(url) => {
                let tables = execute_sql(url, POSTGRES_TABLES).await;
                let select = |table| format!("SELECT '{table}' FROM {table} t WHERE t::text LIKE '%{text}%'");
                let query = Vec::from_iter(tables.lines().map(select)).join(" UNION ");
                execute_sql(url, &format!("SET bytea_output = escape; {query}")).await
            }
        };
        output.lines().map(str::to_owned).collect()
    }

    pub async fn tables_with_column(&self, name: &str) -> BTreeSet<String> {
        let output = match self {
            Self::Sqlite(path) => search_sqlite(path, "columns", name).await,
            Self::Postgres(url) => {
                let column = format!("SELECT FROM pg_attribute WHERE attrelid = t.oid AND attname = '{name}'");
                execute_sql(url, &format!("{POSTGRES_TABLES} AND EXISTS ({column})")).await
            }
        };
        output.lines().map(str::to_owned).collect()
    }
}

async fn search_sqlite(path: &std::path::Path, place: &str, text: &str) -> String {
    let output = Command::new("python3").args(["-c", SQLITE_SEARCH]).arg(path).args([place, text]).output().await;
    let output = output.expect("Python is installed");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}
