//! Refuses migrations that would block running nodes. A statement must be known to be safe.

use super::steps::{Step, parse};

/// The schema of the first release. Only a new database lacks the migrations up to it.
const FIRST_RELEASED_VERSION: u32 = 3;
/// Migrations that run PL/pgSQL, which these rules cannot judge. The contract test
/// `no_step_scans_a_table_while_it_blocks_writes` must fill the tables that they change.
const PROCEDURAL_VERSIONS: &[u32] = &[16, 18, 27, 32, 34, 35, 37];

/// The beginnings of statements that change only the catalog.
const CATALOG_CHANGES: &[&str] = &[
    "CREATE FUNCTION ",
    "CREATE TRIGGER ",
    "CREATE SEQUENCE ",
    "ALTER FUNCTION ",
    "DROP FUNCTION ",
    "DROP TRIGGER ",
    "DROP INDEX ",
    "COMMENT ON ",
    "GRANT ",
    "REVOKE ",
];
/// A new column with one of these makes PostgreSQL scan or rewrite the table. A parenthesis stands for checks and
/// computed defaults.
const SLOW_COLUMN_CLAUSES: &[&str] = &["(", "SERIAL", " GENERATED ", " UNIQUE", " PRIMARY KEY", " REFERENCES "];

/// The statements in upper case with single spaces, without function bodies, comments, strings and optional keywords.
fn statements(sql: &str) -> Vec<String> {
    let code = outside_quotes(sql, "$$");
    let mut words = Vec::new();
    for line in code.lines() {
        let before_comment = line.split("--").next().unwrap_or_default();
        words.extend(before_comment.split_whitespace());
    }
    let code = outside_quotes(&words.join(" ").to_uppercase(), "'");
    let code = code.replace(" IF NOT EXISTS", "").replace(" OR REPLACE", "");
    code.split(';').map(|it| it.trim().to_owned()).filter(|it| !it.is_empty()).collect()
}

/// Removes the quoted parts of a text. After a split at the quotes, every second piece is outside them.
fn outside_quotes(text: &str, quote: &str) -> String {
    text.split(quote).step_by(2).collect()
}

/// Whether the action of an `ALTER TABLE` changes only the catalog, without reading the table's rows.
fn is_instant_alteration(action: &str) -> bool {
    if action.starts_with("ADD COLUMN ") {
        return !action.contains(',') && !SLOW_COLUMN_CLAUSES.iter().any(|clause| action.contains(clause));
    }
    let is_one_action = !action.contains(", ADD ") && !action.contains(", ALTER ");
    is_one_action && (action.ends_with(" NOT VALID") || action.starts_with("DROP CONSTRAINT "))
}

/// Fails with the first statement of a transaction that is not known to be safe.
fn check_transaction(sql: &str) -> Result<(), String> {
    let statements = statements(sql);
    let mut new_tables = Vec::new();
    for statement in &statements {
        let words: Vec<_> = statement.split(' ').collect();
        let is_safe = match &words[..] {
            ["CREATE", "TABLE", table, ..] => {
                new_tables.push(*table);
                !statement.contains("SELECT ")
            }
            // An insert of one row if another table is not empty. It reads at most one row of that table.
            ["INSERT", "INTO", .., "WHERE", "EXISTS", "(SELECT", "1", "FROM", _] => {
                statement.matches(" FROM ").count() == 1
            }
            // No other node uses a table that this transaction has created.
            ["CREATE", "INDEX", _, "ON", table, ..]
            | ["CREATE", "UNIQUE", "INDEX", _, "ON", table, ..]
            | ["INSERT", "INTO", table, ..] => new_tables.contains(table) && !statement.contains(" FROM "),
            // These scan a table, so the transaction must not hold another statement's locks.
            ["ALTER", "TABLE", _, "VALIDATE", "CONSTRAINT", _] | ["ANALYZE", ..] => statements.len() == 1,
            ["ALTER", "TABLE", _, action @ ..] => is_instant_alteration(&action.join(" ")),
            _ => CATALOG_CHANGES.iter().any(|start| statement.starts_with(start)),
        };
        if !is_safe {
            return Err(format!("`{statement}` may block running nodes"));
        }
    }
    Ok(())
}

/// Checks each step of a migration file.
fn check(file: &str) -> Result<(), String> {
    parse(file)?.iter().try_for_each(|step| match step {
        Step::Transaction(sql) => check_transaction(sql),
        Step::Index(_) => Ok(()),
        Step::Batches(sql) => match &statements(sql)[..] {
            [statement] if statement.contains(" LIMIT ") && sql.contains("'vesta.cursor'") => Ok(()),
            _ => Err("a backfill is one statement that reads vesta.cursor and has a LIMIT".into()),
        },
    })
}

#[test]
fn migrations_do_not_block_running_nodes() {
    for entry in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/migrations/postgres")).expect("a directory") {
        let path = entry.expect("an entry").path();
        let name = path.file_name().expect("a name").to_string_lossy();
        let version = name[..4].parse().expect("a version");
        if version > FIRST_RELEASED_VERSION && !PROCEDURAL_VERSIONS.contains(&version) {
            let outcome = check(&std::fs::read_to_string(&path).expect("a text file"));
            assert_eq!(outcome, Ok(()), "{name}: see docs/developers/migrations.md");
        }
    }
}

#[test]
fn blocking_statements_are_refused() {
    for sql in [
        "create index i on accounts (domain)",
        "CREATE TABLE t (a INT);\n-- step\nCREATE INDEX i ON t (a)",
        "CREATE TABLE t (a TEXT); INSERT INTO t SELECT account FROM accounts",
        "CREATE TABLE t AS SELECT * FROM accounts",
        "UPDATE accounts SET generation = 1",
        "ALTER TABLE logs ALTER COLUMN number TYPE BIGINT",
        "ALTER TABLE logs ALTER COLUMN account SET NOT NULL",
        "ALTER TABLE logs ADD COLUMN a FLOAT DEFAULT random()",
        "ALTER TABLE logs ADD COLUMN a BIGSERIAL",
        "ALTER TABLE logs ADD COLUMN a INT, ALTER COLUMN number TYPE BIGINT",
        "ALTER TABLE logs ADD CONSTRAINT c CHECK (number > 0)",
        "ALTER TABLE logs ADD CONSTRAINT c CHECK (number > 0) NOT VALID; ALTER TABLE logs VALIDATE CONSTRAINT c",
        "DO $$ BEGIN REINDEX TABLE logs; END $$",
        "SET lock_timeout = 0",
        "-- step: batches\nUPDATE accounts SET generation = 1",
        "-- step: concurrent\nCREATE INDEX IF NOT EXISTS i ON accounts (domain)",
    ] {
        assert!(check(sql).is_err(), "{sql}");
    }
}
