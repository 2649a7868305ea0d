//! Searches the whole database and the routers' state for a user name, and says in which places it is. `replicated`
//! extends the search to a cluster's Raft snapshots, which `snapshots` reads.

mod replicated;
mod snapshots;

use std::collections::BTreeSet;
use std::path::PathBuf;

use tokio::process::Command;
use vesta_tests::postgres;

use super::scene::{NAME, ROOMS, Scene, TENANT, UNARCHIVED_ROOM, join};
use crate::fixtures::run_ctl;

/// The tables whose matches are told apart by a column: the table, the word for its places, that column, and the
/// columns that are searched. A match in another column is one in the table.
const KEYED_TABLES: [(&str, &str, &str, &[&str]); 3] = [
    ("account_data", "value", "key", &["key", "value"]),
    ("collection_items", "items", "collection", &["key", "value"]),
    ("runtime_settings", "setting", "key", &["value"]),
];

pub enum Database {
    Sqlite(PathBuf),
    Postgres(String),
}

impl Database {
    /// The only column of a query's rows.
    pub async fn query(&self, sql: &str) -> Vec<String> {
        const SCRIPT: &str = "import sqlite3, sys\n\
            for row in sqlite3.connect(sys.argv[1], isolation_level=None).execute(sys.argv[2]): print(row[0])";
        let output = match self {
            Self::Postgres(url) => postgres::execute_sql(url, &format!("SET bytea_output = escape; {sql}")).await,
            Self::Sqlite(path) => {
                let output = Command::new("python3").args(["-c", SCRIPT]).arg(path).arg(sql).output().await;
                let output = output.expect("Python is installed");
                assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
                String::from_utf8(output.stdout).expect("text")
            }
        };
        output.lines().map(str::to_owned).collect()
    }

    /// All columns, each as `table column`.
    async fn columns(&self) -> Vec<String> {
        self.query(match self {
            Self::Sqlite(_) => {
                "SELECT t.name || ' ' || c.name FROM sqlite_master t, pragma_table_info(t.name) c \
                 WHERE t.type = 'table' AND t.sql NOT LIKE 'CREATE VIRTUAL%'"
            }
            Self::Postgres(_) => {
                "SELECT relname || ' ' || attname FROM pg_class t JOIN pg_attribute ON attrelid = t.oid \
                 WHERE relnamespace = 'public'::regnamespace AND relkind IN ('r', 'p') AND NOT relispartition \
                 AND attnum > 0 AND NOT attisdropped"
            }
        })
        .await
    }

    /// The query for the places at which a column has the name.
    fn select_places(&self, table: &str, column: &str) -> String {
        let keyed = KEYED_TABLES.iter().find(|(name, .., searched)| *name == table && searched.contains(&column));
        let place = match keyed {
            Some((_, word, key, _)) => format!("'{word} ' || \"{key}\""),
            None => format!("'table {table}'"),
        };
        let condition = match self {
            Self::Sqlite(_) => format!("instr(CAST(\"{column}\" AS BLOB), CAST('{NAME}' AS BLOB)) > 0"),
            Self::Postgres(_) => format!("\"{column}\"::text LIKE '%{NAME}%'"),
        };
        format!("SELECT {place} FROM {table} WHERE {condition}")
    }

    async fn search(&self) -> Vec<String> {
        let columns = self.columns().await;
        let columns = columns.iter().map(|it| it.split_once(' ').expect("a table and a column"));
        let queries = Vec::from_iter(columns.map(|(table, column)| self.select_places(table, column)));
        self.query(&queries.join(" UNION ")).await
    }
}

impl Scene {
    /// The places that have the name, such as `table accounts` or `value person:zelda@tenant.vesta.example`.
    pub async fn search(&mut self) -> BTreeSet<String> {
        let mut places = BTreeSet::from_iter(self.database.search().await);
        for (place, text) in self.read_routers().await {
            if text.contains(NAME) {
                places.insert(place.into());
            }
        }
        places
    }

    /// The routers' state, as administrators and clients see it.
    async fn read_routers(&mut self) -> Vec<(&'static str, String)> {
        let mut state = vec![("memory sessions", run_ctl(&self.endpoints, "session list").await)];
        for room in ROOMS {
            // The command fails if the room's domain has been deleted.
            let occupants = self.endpoints.run_ctl(&["room", "occupants", room], "").await;
            state.push(("record occupant", occupants.stdout));
        }
        state.push(("memory room history", join(&mut self.outsider, UNARCHIVED_ROOM, "out").await));
        let roster = self.endpoints.run_ctl(&["user", "roster", &format!("ben@{TENANT}")], "").await;
        state.push(("memory roster", roster.stdout));
        state
    }
}
