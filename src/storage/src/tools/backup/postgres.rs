//! Takes a snapshot of a PostgreSQL database, and replaces its content with one.

use std::path::Path;
use std::time::Duration;

use sqlx::{AssertSqlSafe, Connection, Executor, PgConnection, Row};
use vesta_engine::Timestamp;

use super::{
    LAST_BACKUP_KEY, Result, SELECT_HAS_DATA, SELECT_SCHEMA_VERSION, SnapshotError, dump, refuse_newer_schema,
};
use crate::connector::Role;
use crate::database::session::{LIFT_TIMEOUTS, PoolMode};
use crate::database::{Database, PostgresOptions};
use crate::fault::OpenError;
use crate::tools::citus_setup::layout;
use crate::tools::copy::{CLUSTER_SECRET_NAME, CopyError, SqliteCopy};

/// PostgreSQL lists the connections of a stopped process for a moment longer.
const DISCONNECT_DELAY: Duration = Duration::from_secs(1);

/// One connection to PostgreSQL. Unlike a store, it does not migrate the schema when it opens.
pub struct PostgresDatabase {
    database: Database,
    connection: PgConnection,
}

impl PostgresDatabase {
    /// Connects for a backup, to a standby if the URL asks for one or no primary answers.
    pub async fn connect(url: &str, options: &PostgresOptions) -> Result<Self> {
        let database = Database::postgres(url, options)?;
        let Database::Postgres(server) = &database else { return Err(CopyError::NotPostgres.into()) };
        let connection = server.pool.connector.connect_with_default(Role::PreferPrimary).await?;
        Self::new(database, connection, options).await
    }

    /// Connects for a restore, to the writable host. Only that host can tell whether routers are running.
    pub async fn connect_writable(url: &str, options: &PostgresOptions) -> Result<Self> {
        let database = Database::postgres(url, options)?;
        let Database::Postgres(server) = &database else { return Err(CopyError::NotPostgres.into()) };
        let connection = server.connect_unconfigured().await.map_err(OpenError::from)?;
        Self::new(database, connection, options).await
    }

    /// Lifts the role's timeouts unless a pooler shares the session. The long transactions lift them in any case.
    async fn new(database: Database, mut connection: PgConnection, options: &PostgresOptions) -> Result<Self> {
        let sql = "SELECT set_config(name, '0', false) FROM pg_settings WHERE setting <> '0' AND name IN \
                   ('statement_timeout', 'transaction_timeout', 'idle_in_transaction_session_timeout', 'idle_session_timeout')";
        if options.pool_mode == PoolMode::Session {
            connection.execute(sql).await?;
        }
        Ok(Self { database, connection })
    }

    async fn has_table(&mut self, table: &'static str) -> Result<bool> {
        let sql = AssertSqlSafe(format!("SELECT to_regclass('{table}') IS NOT NULL"));
        Ok(self.connection.fetch_one(sql).await?.try_get(0)?)
    }

    /// The last migration, or `None` without Vesta's tables. Fails if this release does not know the schema.
    pub async fn schema_version(&mut self) -> Result<Option<i64>> {
        if !self.has_table("_sqlx_migrations").await? {
            return Ok(None);
        }
        let version = self.connection.fetch_one(SELECT_SCHEMA_VERSION).await?.try_get(0)?;
        refuse_newer_schema(version)?;
        Ok(Some(version))
    }

    /// Copies the state of one instant to a new SQLite file with the same schema version. Returns the tables that are
    /// not Vesta's, and are therefore left out.
    pub async fn snapshot(&mut self, to: &Path) -> Result<Vec<String>> {
        let has_archive = self.has_table("log_entries").await?;
        // Without row security, a policy that would hide rows causes an error instead.
        self.connection
            .execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET LOCAL row_security = off")
            .await?;
        // A partition that is replaced after the snapshot's start would look empty. LOCK prevents that, and starts no
        // snapshot itself.
        if has_archive {
            self.connection.execute("LOCK TABLE ONLY log_entries IN ACCESS SHARE MODE").await?;
        }
        self.connection.execute(LIFT_TIMEOUTS).await?;
        let version = self.schema_version().await?.ok_or(SnapshotError::NoSchema)?;
        let placements = layout::placements(&mut self.connection).await?;
        let foreign_tables = dump::copy_tables(&mut self.connection, version, to).await?;
        self.connection.execute("COMMIT").await?;
        // A Citus shard that has moved to a worker after that worker's snapshot began looks empty, so the copy would
        // lack its messages.
        if layout::placements(&mut self.connection).await? != placements {
            return Err(SnapshotError::ShardsMoved);
        }
        Ok(foreign_tables)
    }

    /// Whether an account has data with this key.
    pub async fn has_data(&mut self, account: &str, key: &str) -> Result<bool> {
        let query = sqlx::query_scalar(SELECT_HAS_DATA).persistent(false).bind(account).bind(key);
        let mut transaction = self.connection.begin().await?;
        let has_data = query.fetch_one(&mut *transaction).await?;
        transaction.commit().await?;
        Ok(has_data)
    }

    /// Stores the time of a complete backup, for the console.
    pub async fn record_backup(&mut self, at: Timestamp) -> Result<()> {
        let sql =
            "INSERT INTO deployment_secrets (name, value) VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET value = $2";
        let query = sqlx::query(sql).persistent(false).bind(LAST_BACKUP_KEY).bind(at.0.to_be_bytes().to_vec());
        let mut transaction = self.connection.begin().await?;
        query.execute(&mut *transaction).await?;
        Ok(transaction.commit().await?)
    }

    /// Whether the database holds nothing that users or administrators have made.
    pub async fn is_empty(&mut self) -> Result<bool> {
        for table in ["accounts", "runtime_settings", "audit_log"] {
            let sql = AssertSqlSafe(format!("SELECT 1 FROM {table} LIMIT 1"));
            if self.has_table(table).await? && self.connection.fetch_optional(sql).await?.is_some() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether another Vesta process is connected.
    pub async fn is_in_use(&mut self) -> Result<bool> {
        // Behind a pooler, the list of connections says nothing about the processes that use them.
        if self.database.shares_backends() {
            return Ok(self.has_table("deployment_secrets").await?
                && self.database.has_running_router().await.map_err(OpenError::from)?);
        }
        let sql = "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid() \
                   AND application_name IN ('vesta', NULLIF(current_setting('application_name'), '')) LIMIT 1";
        if self.connection.fetch_optional(sql).await?.is_none() {
            return Ok(false);
        }
        // Check again, because the connection may belong to a process that has just stopped.
        tokio::time::sleep(DISCONNECT_DELAY).await;
        Ok(self.connection.fetch_optional(sql).await?.is_some())
    }

    /// Replaces all data in one transaction. The snapshot is migrated in place, so it must be a scratch copy.
    /// Afterwards the database belongs to no cluster, and routers bootstrap a new one.
    pub async fn restore(&mut self, snapshot: &Path) -> Result<()> {
        let mut copy = SqliteCopy::open(snapshot).await?;
        self.database.migrate().await.map_err(OpenError::from)?;
        self.connection.execute("BEGIN").await?;
        self.connection.execute(LIFT_TIMEOUTS).await?;
        let sql = "DELETE FROM deployment_secrets WHERE name = $1";
        sqlx::query(sql).persistent(false).bind(CLUSTER_SECRET_NAME).execute(&mut self.connection).await?;
        copy.replace_tables(&mut self.connection, &|_| {}).await?;
        self.connection.execute("COMMIT").await?;
        Ok(())
    }
}
