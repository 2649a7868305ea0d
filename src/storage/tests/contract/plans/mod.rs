//! Asks both databases for the plan of every statement, and fails if one reads a whole large table.
//!
//! `source` finds the SQL in the string literals of all crates, so a new statement is checked without being registered.
//! A statement that is assembled from parts, or has its own planner settings, must be sent by `workload`: the test
//! fails for a part that it has not seen sent. `postgres` and `sqlite` list each plan's table accesses, `rules` judges
//! them, and `exceptions` has the accepted scans.

mod exceptions;
mod postgres;
pub mod recorder;
mod rules;
mod source;
mod sqlite;
mod workload;

use std::collections::BTreeSet;

use exceptions::{ACCEPTED_SCANS, RETAINED_INDEXES, TRIGGER_LOOKUPS, UNPLANNED_FILES, UNSENT_STATEMENTS};
use recorder::{Recorder, Recording};
use rules::Access;

use crate::support::TestDatabase;

/// A statement's table accesses, or the database's reason for refusing it.
type Plan = Result<Vec<Access>, String>;

#[derive(Default)]
struct Report {
    faults: BTreeSet<String>,
    /// By database and name.
    used_indexes: BTreeSet<(&'static str, String)>,
    used_exceptions: BTreeSet<&'static str>,
}

impl Report {
    fn check(&mut self, database: &'static str, sql: &str, plan: Plan) {
        let accesses = plan.unwrap_or_else(|error| {
            self.faults.insert(format!("{database} cannot plan this statement: {error}\n    {sql}"));
            Vec::new()
        });
        self.used_indexes.extend(accesses.iter().map(|access| (database, access.index.clone())));
        for (table, fault) in rules::faults(sql, &accesses) {
            match ACCEPTED_SCANS.iter().find(|it| it.table == table && sql.contains(it.sql)) {
                Some(exception) => self.used_exceptions.insert(exception.sql),
                None => self.faults.insert(format!("{database} {fault}\n    {sql}")),
            };
        }
    }

    fn check_indexes(&mut self, database: &'static str, mut indexes: Vec<String>) {
        indexes.retain(|index| !RETAINED_INDEXES.contains(&index.as_str()));
        let unused = indexes.into_iter().filter(|index| !self.used_indexes.contains(&(database, index.clone())));
        self.faults.extend(unused.map(|index| format!("{database} uses the index {index} for no statement")));
    }

    fn check_exceptions(&mut self) {
        let unused = ACCEPTED_SCANS.iter().filter(|it| !self.used_exceptions.contains(it.sql));
        self.faults.extend(unused.map(|it| format!("an exception is obsolete: {} ({})", it.sql, it.reason)));
    }
}

struct Planners {
    postgres: postgres::Planner,
    sqlite: sqlite::Planner,
}

impl Planners {
    /// Checks a statement on each database that accepts it. Fails if neither does.
    async fn check(&mut self, sql: &str, report: &mut Report) -> Result<(), String> {
        let plans = [("PostgreSQL", self.postgres.plan(sql, "").await), ("SQLite", self.sqlite.plan(sql).await)];
        if let [(_, Err(postgres)), (_, Err(sqlite))] = &plans {
            return Err(format!("{postgres}; {sqlite}"));
        }
        for (database, plan) in plans {
            if plan.is_ok() || (database == "PostgreSQL" && !sqlite::is_own_dialect(sql)) {
                report.check(database, sql, plan);
            }
        }
        Ok(())
    }

    /// Plants scans, to show that the rules notice them.
    async fn assert_scans_are_found(&mut self) {
        for sql in [
            "SELECT id FROM log_entries WHERE peer = $1 ORDER BY owner, id LIMIT 1",
            "SELECT owner FROM log_entries WHERE id = $1",
            "SELECT id FROM log_entries WHERE owner = $1 ORDER BY peer LIMIT 1",
            "SELECT id FROM search_entries WHERE words @@ $1::tsquery ORDER BY owner, id",
            "SELECT account FROM accounts WHERE domain = $1 ORDER BY generation LIMIT 1",
        ] {
            let mut report = Report::default();
            self.check(sql, &mut report).await.expect("a valid statement");
            assert!(!report.faults.is_empty(), "{sql}");
        }
    }
}

async fn record(recorder: &Recorder, database: &TestDatabase) -> Recording {
    // Migrations may scan.
    database.open().await.close().await;
    recorder.take();
    let store = database.open().await;
    Box::pin(workload::run(&store)).await.expect("the workload succeeds");
    store.close().await;
    recorder.take()
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn no_statement_reads_a_whole_large_table() {
    let Some(recorder) = Recorder::in_own_process("plans::no_statement_reads_a_whole_large_table") else { return };
    let server = TestDatabase::postgres().await;
    let file = TestDatabase::sqlite();
    let on_postgres = record(&recorder, &server).await;
    let on_sqlite = record(&recorder, &file).await;
    let mut planners = Planners {
        postgres: postgres::Planner::new(&server, &on_postgres.session_settings).await,
        sqlite: sqlite::Planner::new(&file).await,
    };
    planners.assert_scans_are_found().await;

    let mut report = Report::default();
    let names_table = source::table_pattern(&planners.postgres.large_tables().await);
    for (sql, settings) in on_postgres.statements.iter().filter(|(sql, _)| names_table.is_match(sql)) {
        report.check("PostgreSQL", sql, planners.postgres.plan(sql, settings).await);
    }
    for (sql, _) in on_sqlite.statements.iter().filter(|(sql, _)| names_table.is_match(sql)) {
        report.check("SQLite", sql, planners.sqlite.plan(sql).await);
    }
    let mut sent =
        Vec::from_iter(on_postgres.statements.iter().chain(&on_sqlite.statements).map(|(sql, _)| sql.as_str()));
    for sql in UNSENT_STATEMENTS {
        report.check("PostgreSQL", sql, planners.postgres.plan(sql, "").await);
        sent.push(sql);
    }
    for literal in source::literals(&names_table) {
        let is_exempt = UNPLANNED_FILES.iter().any(|(path, _reason)| literal.file.contains(path));
        if is_exempt || sent.iter().any(|sql| literal.is_part_of(sql)) {
            continue;
        }
        if let Err(error) = planners.check(&literal.with_numbered_parameters(), &mut report).await {
            let source::Literal { file, text } = literal;
            report.faults.insert(format!("workload.rs must send this SQL of {file} ({error})\n    {text}"));
        }
    }
    for sql in
        planners.postgres.foreign_key_lookups().await.iter().map(String::as_str).chain(TRIGGER_LOOKUPS.iter().copied())
    {
        planners.check(sql, &mut report).await.expect("a valid statement");
    }
    report.check_indexes("PostgreSQL", planners.postgres.secondary_indexes().await);
    report.check_indexes("SQLite", planners.sqlite.secondary_indexes().await);
    report.check_exceptions();
    server.remove().await;
    assert!(report.faults.is_empty(), "{}", Vec::from_iter(report.faults).join("\n"));
}
