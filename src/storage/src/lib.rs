//! Implements the engine's [`Store`] trait on SQL: SQLite for one process, PostgreSQL for a cluster.
//!
//! | module | subject |
//! |---|---|
//! | `store` | the implementation of [`Store`], with most reads |
//! | `batched`, `verifiers`, `account_reads` | reads that share a statement: credentials, and the data that leaders cache |
//! | `cache_epoch` | tells running routers that their caches are out of date |
//! | [`rollback`], `random_step` | the rows that reveal a restored database; counters that do not repeat after a restore |
//! | `reader` | reads that retry while the database is unavailable |
//! | `operation` | the SQL of all writes except those to the message store |
//! | `message_store` | the SQL of the message store: append, page, find accounts with offline messages, prune |
//! | `partitions` | creates and drops the archive's partitions on PostgreSQL |
//! | `collections` | the SQL of ordered collections |
//! | `access`, `grants` | credential generations, locks and links to providers; the grants to an account |
//! | [`roles`], [`tokens`] | administrators' roles; API tokens and console sessions |
//! | [`search`] | the optional full-text index of the archives |
//! | [`administration`], `sql` | the statements of administration, imports and exports; how they are run |
//! | [`import`], `copy`, `erasure` | bulk writes of imports; snapshots and the copy into PostgreSQL; deleting an account's traces |
//! | [`backup`] | snapshots of either database as an SQLite file, their check, and their restore |
//! | [`citus`], [`status`] | distributes the archive over Citus workers; describes the database to operators |
//! | `rename` | moves an account to a new name, and rewrites its address in stored messages |
//! | [`secrets`] | encrypts the stored secrets |
//! | [`audit`] | the audit log |
//! | [`traces`], `purge` | scans for an erased account's name; removes deleted text from SQLite's files |
//! | `fence` | only the newest leader of a shard writes |
//! | `queue` | the queue of pending writes |
//! | `batches`, `writer` | group commit: many writes, one transaction, one fsync |
//! | `distributed` | the message path on Citus: one queue and one transaction per worker |
//! | `checkpoint` | background checkpoints of SQLite's write-ahead log |
//! | `replicas` | optional read replicas |
//! | `retry` | the timeout for database outages |
//! | `write_failures` | notices a database that answers but cannot write |
//! | `database` | a common interface to SQLite and PostgreSQL |
//! | `connector` | PostgreSQL's URLs and TLS |
//! | `fault` | errors, classified by how to handle them |
//! | [`metrics`] | durations, errors, the connection pool and the queues |
//! | `durability` | how durable commits are with the database's settings |
//!
//! The tables are defined in `migrations/`, once for each dialect. Every other statement is written once and runs on both.
//!
//! **Fences.** The table `fences` holds the (generation, term) of each shard's newest leader. A transaction advances the row of each shard
//! that it writes to, and a write from an older leader fails with `StoreError::Fenced`. The row stays locked until the commit, so that two
//! leaders of one shard never interleave.
//!
//! **While the database is unavailable,** reads and writes wait for it, so that a restart or failover causes no errors. After
//! [`PostgresOptions::patience`] they fail with `Unavailable`, and further ones fail immediately. Connections are re-established
//! automatically.

mod compat;
mod connector;
mod database;
mod fault;
pub mod metrics;
mod statements;
mod store;
mod tools;
mod writes;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{Instrument, info, info_span, warn};
use vesta_engine::StoreError;

pub use connector::PostgresConnector;
use database::Database;
use database::archive_layout as layout;
pub use database::durability::Durability;
use database::reads::coalescing::BatchedRead;
use database::reads::reader::Reader;
use database::retry::RetryPolicy;
pub use database::session::PoolMode;
use fault::DatabaseFault;
pub use fault::OpenError;
use statements::account_reads::AccountReads;
use statements::message_store::prune::Pruner;
use statements::verifiers::VerifierReader;
pub use store::accounts::roles;
pub use store::accounts::tokens;
pub use store::administration;
pub use store::audit;
pub use store::erasure::mentions as traces;
pub use store::partitions::MaintenanceReport;
pub use store::partitions::sample::ArchiveSample;
pub use store::rollback;
pub use store::search;
pub use store::secrets;
pub use tools::backup;
pub use tools::citus_setup as citus;
pub use tools::copy::{CopyError, SqliteCopy, snapshot};
pub use tools::import;
pub use tools::status;
use writes::citus_lanes::dispatcher;
use writes::citus_lanes::dispatcher::LaneContext;
use writes::queue::{ByteBudget, WriteQueue};
use writes::writer::Writer;

#[cfg(doc)]
use vesta_engine::Store;

/// Options of a store on PostgreSQL. Not `Debug`, because of the password.
#[derive(Clone, PartialEq, Eq)]
pub struct PostgresOptions {
    /// Takes precedence over a password in the URL.
    pub password: Option<String>,
    /// Connections for reads, at least one. Two more are kept for writes. Default: 12.
    pub pool_size: u32,
    /// The mode of the connection pooler, if there is one. Default: [`PoolMode::Session`].
    pub pool_mode: PoolMode,
    /// The timeout for acquiring a connection in one read attempt, and for opening a connection. Default: 3 s.
    pub connect_timeout: Duration,
    /// How long the database may be unavailable before reads and writes fail. Default: 30 s.
    pub patience: Duration,
    /// Waits for a restore if the database is empty or half restored. Creating the tables would make that restore fail. Default: `false`.
    pub expects_schema: bool,
}

impl Default for PostgresOptions {
    fn default() -> Self {
        Self {
            password: None,
            pool_size: 12,
            pool_mode: PoolMode::Session,
            connect_timeout: Duration::from_secs(3),
            patience: Duration::from_secs(30),
            expects_schema: false,
        }
    }
}

/// The number of writers on PostgreSQL. Two writers overlap their round trips. Four gave no more throughput under load, and used 50% more
/// CPU at 2,000 messages per second, in smaller transactions. SQLite allows only one writer.
const POSTGRES_WRITER_COUNT: usize = 2;
/// The size of the read connection pool on SQLite.
const SQLITE_READER_COUNT: u32 = 4;
/// How long SQLite operations are retried. It is short, because a full or failing disk seldom recovers by itself.
const SQLITE_RETRY_TIMEOUT: Duration = Duration::from_secs(2);
/// How long [`SqlStore::open_postgres`] waits for the first connection before it returns a store that is not ready yet.
const FIRST_CONNECTION_TIMEOUT: Duration = Duration::from_secs(5);
/// The initial and maximum backoff between attempts to reach the database at startup. The delay doubles each time.
const STARTUP_BACKOFF: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(5));

/// The SQL-backed store. Close it with [`SqlStore::close`]. Dropping it also stops it, but without a graceful shutdown.
pub struct SqlStore {
    database: Arc<Database>,
    reader: Reader,
    verifiers: VerifierReader,
    account_reads: AccountReads,
    pruner: Pruner,
    /// The file with the key of the stored [`secrets`].
    key_file: PathBuf,
    cutoffs: store::partitions::Cutoffs,
    /// Whether new archive entries are added to the full-text search index. The writer tasks share this flag.
    has_search_index: Arc<AtomicBool>,
    writers: Vec<WriteQueue>,
    /// Notified after a writer's commit, and after an audited command.
    changed: Arc<Notify>,
    readiness: watch::Receiver<Readiness>,
    opened_at: tokio::time::Instant,
    tasks: TaskTracker,
    stop: CancellationToken,
}

/// Whether the schema is known to be migrated to this version.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Readiness {
    /// The database has not responded yet.
    Starting,
    /// This node or another one is applying migrations.
    Migrating,
    /// The last attempt failed with this error.
    Failed(DatabaseFault),
    /// The schema is migrated. This state is final.
    Ready,
}

impl SqlStore {
    /// Opens a SQLite file, creating it if it is missing. The directory must exist. Only one process at a time may open the file.
    ///
    /// # Errors
    /// The file cannot be opened or written, or the schema migration fails.
    pub async fn open_sqlite(path: &Path) -> Result<Self, OpenError> {
        let store = Self::start(Database::sqlite(path), 1, SQLITE_RETRY_TIMEOUT);
        match store.wait_for_first_migration().await {
            Readiness::Ready => Ok(store),
            Readiness::Failed(DatabaseFault::Broken(reason)) => {
                Err(store.close_with_error(OpenError::Migration(reason)).await)
            }
            Readiness::Failed(fault) => {
                Err(store.close_with_error(OpenError::File { path: path.into(), reason: fault.to_string() }).await)
            }
            Readiness::Starting | Readiness::Migrating => {
                let reason = "another process holds it, or the disk does not answer".into();
                Err(store.close_with_error(OpenError::File { path: path.into(), reason }).await)
            }
        }
    }

    /// Opens a PostgreSQL database by its URL (`postgres://user:password@host:5432/database?sslmode=verify-full`). If the database is
    /// unavailable, the store returns [`StoreError::Unavailable`] until it becomes available. Waits for migrations, however long they
    /// take, so that a router does not lead shards that it cannot serve.
    ///
    /// # Errors
    /// Failures that waiting cannot fix: a bad URL, wrong credentials or a failed migration.
    pub async fn open_postgres(url: &str, options: PostgresOptions) -> Result<Self, OpenError> {
        let store = Self::start(Database::postgres(url, &options)?, POSTGRES_WRITER_COUNT, options.patience);
        store.watch_servers();
        match store.wait_for_first_migration().await {
            Readiness::Ready => Ok(store),
            Readiness::Failed(DatabaseFault::Unavailable(reason) | DatabaseFault::Contended(reason)) => {
                warn!(reason, "the database is unavailable; waiting for it");
                Ok(store)
            }
            Readiness::Failed(fault) => Err(store.close_with_error(fault.into()).await),
            Readiness::Starting | Readiness::Migrating => {
                warn!("the database has not responded yet; waiting for it");
                Ok(store)
            }
        }
    }

    /// Applies the missing migrations to a PostgreSQL database, however long they take.
    ///
    /// # Errors
    /// As [`SqlStore::open_postgres`], and [`OpenError::Unavailable`].
    pub async fn migrate_postgres(url: &str, options: &PostgresOptions) -> Result<(), OpenError> {
        Ok(Database::postgres(url, options)?.migrate().await?)
    }

    /// Parses a PostgreSQL URL without connecting.
    ///
    /// # Errors
    /// The URL is invalid.
    pub fn validate_postgres_url(url: &str) -> Result<(), OpenError> {
        connector::HostList::parse(url, None)?.check_allows_writes()
    }

    /// Uses another URL and password for new connections to PostgreSQL. Open connections stay while their host is listed.
    /// Does nothing on SQLite.
    ///
    /// # Errors
    /// The URL is invalid. The old credentials stay in use.
    pub fn set_postgres_url(&self, url: &str, password: Option<&str>) -> Result<(), OpenError> {
        match &*self.database {
            Database::Postgres(server) => server.set_credentials(url, password),
            Database::Sqlite { .. } => Ok(()),
        }
    }

    fn start(database: Database, writers: usize, retry_timeout: Duration) -> Self {
        let database = Arc::new(database);
        let (tasks, stop) = (TaskTracker::new(), CancellationToken::new());
        let retry = RetryPolicy::new(retry_timeout, stop.clone());
        let (readiness_sender, readiness) = watch::channel(Readiness::Starting);
        tasks.spawn(migrate_until_ready(database.clone(), readiness_sender, stop.clone()));
        let checkpoint_due = Arc::new(Notify::new());
        if let Database::Sqlite { .. } = *database {
            tasks.spawn(writes::checkpoint::run(database.clone(), checkpoint_due.clone(), stop.clone()));
        } else {
            tasks.spawn(stop.clone().run_until_cancelled_owned(layout::watch(database.clone(), readiness.clone())));
        }
        let (budget, has_search_index) = (ByteBudget::new(), Arc::<AtomicBool>::default());
        let changed = Arc::new(Notify::new());
        let lane_context = LaneContext {
            database: database.clone(),
            retry_policy: retry.clone(),
            has_search_index: has_search_index.clone(),
            changed: changed.clone(),
        };
        let dispatcher = dispatcher::start(lane_context, &tasks);
        let writers = (0..writers)
            .map(|_| {
                let (queue, writer) =
                    Writer::new(database.clone(), retry.clone(), stop.clone(), budget.clone(), checkpoint_due.clone());
                tasks.spawn(
                    writer.with_indexing_flag(has_search_index.clone()).run(changed.clone(), dispatcher.clone()),
                );
                queue
            })
            .collect();
        let reader = Reader::new(database.clone(), retry, readiness.clone());
        let start = |statement| BatchedRead::start(statement, reader.clone(), &tasks, stop.clone());
        let (verifiers, account_reads) =
            (VerifierReader(start(&statements::verifiers::SELECT_VERIFIER)), AccountReads::new(start));
        let opened_at = tokio::time::Instant::now();
        Self {
            database,
            reader,
            verifiers,
            account_reads,
            pruner: Pruner::default(),
            key_file: PathBuf::new(),
            cutoffs: store::partitions::Cutoffs::default(),
            has_search_index,
            writers,
            changed,
            readiness,
            opened_at,
            tasks,
            stop,
        }
    }

    /// The result of the first migration attempt, or `Starting` if the database does not respond in time.
    async fn wait_for_first_migration(&self) -> Readiness {
        let mut readiness = self.readiness.clone();
        let limit = match &*self.database {
            Database::Postgres(server) => FIRST_CONNECTION_TIMEOUT + server.pool.connector.search_delay_max(),
            Database::Sqlite { .. } => FIRST_CONNECTION_TIMEOUT,
        };
        if timeout(limit, readiness.wait_for(|it| *it != Readiness::Starting)).await.is_err() {
            return Readiness::Starting;
        }
        readiness.wait_for(|it| *it != Readiness::Migrating).await.map_or(Readiness::Starting, |it| it.clone())
    }

    async fn close_with_error(self, error: OpenError) -> OpenError {
        self.close().await;
        error
    }

    /// The queue of a shard's writer. A shard always uses the same writer, which preserves write order.
    fn write_queue_for(&self, shard: u32) -> &WriteQueue {
        &self.writers[shard as usize % self.writers.len()]
    }

    /// The number of writes awaiting commit, for the metric. The limit is 65,536 per writer. SQLite has one writer and PostgreSQL two.
    pub fn queued_writes(&self) -> usize {
        self.writers.iter().map(WriteQueue::queued_writes).sum()
    }

    /// Samples the queues and the connection pool for the metrics.
    pub fn report_load(&self) {
        let writes: vesta_telemetry::QueueLevel = self.writers.iter().map(WriteQueue::queue_level).collect();
        vesta_telemetry::capacity::record("database_writes", writes.utilization, 1.0);
        metrics::WRITE_QUEUE.report_level(writes);
        metrics::LOGIN_READ_QUEUE.report_level(self.verifiers.0.queue_level());
        metrics::ACCOUNT_READ_QUEUE.report_level(self.account_reads.queue_level());
        match &*self.database {
            Database::Postgres(server) => server.pool.report_load(),
            Database::Sqlite { pool, .. } => metrics::METRICS.record_pool(pool),
        }
    }

    /// Samples how many of PostgreSQL's connections are in use, by all of its clients.
    ///
    /// # Errors
    /// The database is unavailable.
    pub async fn report_server_load(&self) -> Result<(), StoreError> {
        let sql = "SELECT COUNT(datid) AS used, CAST(current_setting('max_connections') AS BIGINT) AS allowed FROM pg_stat_activity";
        if self.is_shared() {
            for row in self.query(sql, &[]).await? {
                vesta_telemetry::capacity::record(
                    "database_connections",
                    row.number("used")? as f64,
                    row.number("allowed")? as f64,
                );
            }
        }
        Ok(())
    }

    /// Reports which failures acknowledged data survives with the database's current settings.
    ///
    /// # Errors
    /// The database is unavailable.
    pub async fn check_durability(&self) -> Result<Durability, StoreError> {
        database::durability::query_durability(self.reader.ready_database()?).await
    }

    /// Stops accepting writes, finishes the queued ones, and closes all connections.
    pub async fn close(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
        self.reader.replicas.close().await;
        self.database.close().await;
    }
}

impl Drop for SqlStore {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

async fn migrate_once(database: &Database, readiness_sender: &watch::Sender<Readiness>) -> Result<(), DatabaseFault> {
    let announce = || drop(readiness_sender.send_replace(Readiness::Migrating));
    match database {
        Database::Postgres(server) => server.migrate_announced(announce).await,
        Database::Sqlite { .. } => {
            announce();
            database.migrate().await
        }
    }
}

/// Migrates the schema, retrying until it succeeds.
async fn migrate_until_ready(
    database: Arc<Database>,
    readiness_sender: watch::Sender<Readiness>,
    stop: CancellationToken,
) {
    let (mut backoff, max_backoff) = STARTUP_BACKOFF;
    loop {
        let outcome = tokio::select! {
            outcome = migrate_once(&database, &readiness_sender).instrument(info_span!("migrate the database")) => outcome,
            () = stop.cancelled() => return,
        };
        match outcome {
            Ok(()) => {
                info!("the database is ready");
                readiness_sender.send_replace(Readiness::Ready);
                return;
            }
            Err(fault) => {
                warn!(reason = %fault, "the database is not ready; retrying");
                let resumes_migration = *readiness_sender.borrow() == Readiness::Migrating
                    && matches!((&*database, &fault), (Database::Postgres(_), DatabaseFault::Unavailable(_)));
                if !resumes_migration {
                    readiness_sender.send_replace(Readiness::Failed(fault));
                }
            }
        }
        tokio::select! {
            () = sleep(backoff) => backoff = (backoff * 2).min(max_backoff),
            () = stop.cancelled() => return,
        }
    }
}
