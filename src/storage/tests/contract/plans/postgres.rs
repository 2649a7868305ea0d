//! PostgreSQL's plans, on filled tables and under the store's own settings.

use std::collections::HashMap;

use serde_json::Value;
use sqlx::postgres::PgRow;
use sqlx::{AssertSqlSafe, Connection, Executor, PgConnection, Row};

use super::Plan;
use super::exceptions::{PARAMETER_TYPES, SMALL_TABLES};
use super::rules::{Access, Bound};
use crate::support::TestDatabase;

/// Each table and index, with its partitioned parent and an index's columns.
const RELATIONS: &str = "SELECT relname::text, COALESCE(pg_partition_root(oid), oid)::regclass::text, \
    ARRAY(SELECT pg_get_indexdef(oid, n, true) FROM generate_series(1, relnatts) n WHERE relkind = 'i') \
    FROM pg_class WHERE relnamespace = current_schema()::regnamespace";

struct Relation {
    root: String,
    columns: Vec<String>,
}

/// What the steps above a step do with its rows.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Consumer {
    ReadsAll,
    Sorts,
    Limits,
}

pub struct Planner {
    connection: PgConnection,
    relations: HashMap<String, Relation>,
}

impl Planner {
    pub async fn new(database: &TestDatabase, session_settings: &str) -> Self {
        database.execute(include_str!("fill.sql")).await;
        let connection = PgConnection::connect(&database.url()).await.expect("connects");
        let mut planner = Self { connection, relations: HashMap::new() };
        for row in planner.run(RELATIONS).await.expect("reads the catalog") {
            planner.relations.insert(row.get(0), Relation { root: row.get(1), columns: row.get(2) });
        }
        for table in planner.large_tables().await {
            let rows = planner.run(&format!("ANALYZE {table}; SELECT 1 FROM {table} OFFSET 999 LIMIT 1")).await;
            assert!(!rows.expect("reads").is_empty(), "add {table} to fill.sql or to SMALL_TABLES");
        }
        assert!(session_settings.contains("enable_seqscan"), "the recorder has missed the session's settings");
        planner.run(session_settings).await.expect("applies the settings");
        // The parameters are NULL, which would prune all partitions.
        planner.run("SET enable_partition_pruning = off").await.expect("applies the setting");
        planner
    }

    async fn run(&mut self, sql: &str) -> Result<Vec<PgRow>, String> {
        self.connection.fetch_all(AssertSqlSafe(sql.to_owned())).await.map_err(|error| error.to_string())
    }

    async fn texts(&mut self, sql: &str) -> Vec<String> {
        self.run(sql).await.expect("reads the catalog").iter().map(|row| row.get(0)).collect()
    }

    pub async fn large_tables(&mut self) -> Vec<String> {
        let sql = "SELECT relname::text FROM pg_class WHERE relnamespace = current_schema()::regnamespace \
                   AND relkind IN ('r', 'p') AND NOT relispartition AND relname <> '_sqlx_migrations'";
        let mut tables = self.texts(sql).await;
        tables.retain(|table| SMALL_TABLES.iter().all(|(small, _)| small != table));
        tables
    }

    /// The indexes that enforce no constraint.
    pub async fn secondary_indexes(&mut self) -> Vec<String> {
        let sql = "SELECT relname::text FROM pg_class JOIN pg_index ON indexrelid = oid \
                   WHERE relnamespace = current_schema()::regnamespace AND NOT relispartition AND NOT indisunique";
        self.texts(sql).await
    }

    /// The lookups that the database itself runs when a referenced row is deleted.
    pub async fn foreign_key_lookups(&mut self) -> Vec<String> {
        let sql = "SELECT format('SELECT 1 FROM %s WHERE %s = $1', conrelid::regclass, attname) FROM pg_constraint \
                   JOIN pg_attribute ON attrelid = conrelid AND attnum = conkey[1] \
                   WHERE connamespace = current_schema()::regnamespace AND contype = 'f'";
        self.texts(sql).await
    }

    /// The plan that is independent of the parameters' values.
    pub async fn plan(&mut self, sql: &str, local_settings: &str) -> Plan {
        let types = PARAMETER_TYPES.iter().find(|(part, _)| sql.contains(part)).map_or("", |(_, types)| types);
        let count =
            sql.split('$').skip(1).filter_map(|it| it.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()).max();
        let values = count.map(|count: usize| format!("({})", vec!["NULL"; count].join(", "))).unwrap_or_default();
        let explain = format!(
            "DEALLOCATE ALL; {local_settings} SET LOCAL plan_cache_mode = force_generic_plan; \
             PREPARE statement {types} AS {sql}; EXPLAIN (FORMAT JSON, COSTS OFF) EXECUTE statement {values}"
        );
        let rows = self.run(&explain).await?;
        let plan: Value = serde_json::from_str(rows.last().expect("a plan").get_unchecked(0)).expect("JSON");
        let mut accesses = Vec::new();
        self.collect(&plan[0]["Plan"], "", Consumer::ReadsAll, &mut accesses);
        Ok(accesses)
    }

    fn collect(&self, step: &Value, parent_table: &str, consumer: Consumer, accesses: &mut Vec<Access>) {
        let text = |key: &str| step[key].as_str().unwrap_or_default();
        let table = step["Relation Name"].as_str().unwrap_or(parent_table);
        let consumer = match (text("Node Type"), text("Parent Relationship")) {
            ("Limit", _) => Consumer::Limits,
            ("Sort", _) => Consumer::Sorts,
            ("Aggregate" | "Hash" | "Bitmap Heap Scan", _) | (_, "Inner" | "SubPlan" | "InitPlan") => {
                Consumer::ReadsAll
            }
            _ => consumer,
        };
        let is_scan = text("Node Type") == "Seq Scan" || !text("Index Name").is_empty();
        if let Some(table) = self.relations.get(table)
            && is_scan
        {
            let index = self.relations.get(text("Index Name"));
            let condition = text("Index Cond");
            let names = index.into_iter().flat_map(|index| &index.columns);
            let columns = Vec::from_iter(names.map(|name| (name.clone(), bound(name, condition))));
            // A condition on a later column is no better than a filter.
            let mut later_columns = columns.iter().skip_while(|(_, bound)| *bound == Bound::Equal).skip(1);
            let skips_rows =
                !text("Filter").is_empty() || later_columns.any(|(name, _)| condition.contains(&format!("({name} ")));
            accesses.push(Access {
                table: table.root.clone(),
                index: index.map(|index| index.root.clone()).unwrap_or_default(),
                columns,
                stops_early: consumer == Consumer::Limits && !skips_rows,
                is_sorted: consumer == Consumer::Sorts,
            });
        }
        for child in step["Plans"].as_array().into_iter().flatten() {
            self.collect(child, table, consumer, accesses);
        }
    }
}

fn bound(column: &str, condition: &str) -> Bound {
    // The catalog and the plan parenthesize an expression differently.
    let normalize = |text: &str| format!(" {}", text.replace(['(', ')', '"'], ""));
    let column = normalize(column);
    let condition = normalize(condition);
    let has = |operator: &str| condition.contains(&format!("{column} {operator}"));
    if has("=") || has("@@") || has("&&") || has("IS NULL") {
        Bound::Equal
    } else if has(">") && has("<") {
        Bound::Between
    } else {
        Bound::Open
    }
}
