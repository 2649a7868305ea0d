//! The partitions of the archive on PostgreSQL.

mod conversion;
mod expiry;

use std::time::SystemTime;

use sqlx::{AssertSqlSafe, Connection, Executor, PgConnection, Row};
use vesta_engine::Timestamp;
use vesta_engine::message_store::StoredId;

use crate::support::TestDatabase;

/// Maintenance uses the database's clock, so these ids follow the real time.
fn days_ago(days: i64) -> StoredId {
    let now = SystemTime::UNIX_EPOCH.elapsed().expect("a time after 1970").as_millis() as u64;
    StoredId::first_at_or_after(Timestamp(now.saturating_add_signed(-days * 86_400_000)))
}

/// A connection that bypasses the store.
struct Operator(PgConnection);

impl Operator {
    async fn connect(database: &TestDatabase) -> Self {
        Self(PgConnection::connect(&database.url()).await.expect("the server answers"))
    }

    async fn run(&mut self, sql: &str) {
        self.0.execute(AssertSqlSafe(sql)).await.expect(sql);
    }

    async fn error_of(&mut self, sql: &str) -> String {
        self.0.execute(AssertSqlSafe(sql)).await.expect_err(sql).to_string()
    }

    async fn number(&mut self, sql: &str) -> i64 {
        self.0.fetch_one(AssertSqlSafe(sql)).await.expect(sql).get(0)
    }
}
