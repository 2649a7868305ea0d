//! Opens and closes the store, and starts its tasks.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{Instrument, info, info_span, warn};
use vesta_common::backoff::Backoff;
use vesta_engine::StoreError;

use crate::connector::HostList;
use crate::database::durability::{Durability, query_durability};
use crate::database::reads::{BatchedRead, Reader};
use crate::database::retry::RetryPolicy;
use crate::database::{Database, PostgresOptions, Readiness, citus_layout};
use crate::fault::{DatabaseFault, OpenError};
use crate::statements::account_reads::AccountReads;
use crate::statements::message_store::cutoffs::Cutoffs;
use crate::statements::message_store::prune::Pruner;
use crate::statements::verifiers::SELECT_VERIFIER;
use crate::store::login_appender::LoginAppender;
use crate::store::settings_cache::SettingsCache;
use crate::writes::checkpoint;
use crate::writes::citus_lanes::dispatcher::{self, LaneContext};
use crate::writes::queue::{ByteBudget, WriteQueue};
use crate::writes::writer::Writer;

/// The number of writers on PostgreSQL. Two writers overlap their round trips. Four gave no more throughput under load,
/// and used 50% more CPU at 2,000 messages per second, in smaller transactions.
const POSTGRES_WRITER_COUNT: usize = 2;
/// SQLite allows only one writer.
const SQLITE_WRITER_COUNT: usize = 1;
/// On a large router, two writers would be a bottleneck, so a router has one writer for this many threads. The extra
/// writers take their connections from the read pool, up to a third of it, so that the total number of connections does
/// not depend on the machine.
const THREADS_PER_WRITER: usize = 4;
/// How long SQLite operations are retried. It is short, because a full or failing disk seldom recovers by itself.
const SQLITE_RETRY_TIMEOUT: Duration = Duration::from_secs(2);
/// How long [`SqlStore::open_postgres`] waits for the first connection before it returns a store that is not ready yet.
const FIRST_CONNECTION_TIMEOUT: Duration = Duration::from_secs(5);
/// The initial and maximum backoff between attempts to reach the database at startup. The delay doubles each time.
const STARTUP_BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));

/// The SQL-backed store. Close it with [`SqlStore::close`]. Dropping it also stops it, but without a graceful shutdown.
pub struct SqlStore {
    pub(crate) database: Arc<Database>,
    pub(crate) reader: Reader,
    pub(crate) verifiers: BatchedRead,
    pub(super) account_reads: AccountReads,
    pub(super) pruner: Pruner,
    pub(super) login_appender: LoginAppender,
    pub(super) settings_cache: SettingsCache,
    /// Admits one rewrite of SQLite's full-text index at a time.
    pub(super) index_rewrites: Semaphore,
    /// The file with the key of the stored secrets.
    pub(super) key_file: PathBuf,
    pub(super) cutoffs: Cutoffs,
    /// Whether new archive entries are added to the full-text search index. The writer tasks share this flag.
    pub(super) has_search_index: Arc<AtomicBool>,
    pub(super) writers: Vec<WriteQueue>,
    /// Notified after a writer's commit, and after an audited command.
    pub(super) changed: Arc<Notify>,
    readiness: watch::Receiver<Readiness>,
    pub(crate) opened_at: tokio::time::Instant,
    tasks: TaskTracker,
    stop: CancellationToken,
}

impl SqlStore {
    /// Opens a SQLite file, creating it if it is missing. The directory must exist. Only one process at a time may open
    /// the file.
    ///
    /// # Errors
    /// The file cannot be opened or written, or the schema migration fails.
    pub async fn open_sqlite(path: &Path) -> Result<Self, OpenError> {
        let store = Self::start(Database::sqlite(path), SQLITE_WRITER_COUNT, SQLITE_RETRY_TIMEOUT);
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

    /// Opens a PostgreSQL database by its URL (`postgres://user:password@host:5432/database?sslmode=verify-full`). If
    /// the database is unavailable, the store returns [`StoreError::Unavailable`] until it becomes available. Waits for
    /// migrations, however long they take, so that a router does not lead shards that it cannot serve.
    ///
    /// # Errors
    /// Failures that waiting cannot fix: a bad URL, wrong credentials or a failed migration.
    pub async fn open_postgres(url: &str, options: PostgresOptions) -> Result<Self, OpenError> {
        let wanted_writers = tokio::runtime::Handle::current().metrics().num_workers() / THREADS_PER_WRITER;
        let extra_writers_max = options.pool_size as usize / 3;
        let extra_writers = wanted_writers.saturating_sub(POSTGRES_WRITER_COUNT).min(extra_writers_max);
        let options = PostgresOptions { pool_size: options.pool_size - extra_writers as u32, ..options };
        let store =
            Self::start(Database::postgres(url, &options)?, POSTGRES_WRITER_COUNT + extra_writers, options.patience);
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
        HostList::parse(url, None)?.check_allows_writes()
    }

    /// Uses another URL and password for new connections to PostgreSQL. Open connections stay while their host is
    /// listed. Does nothing on SQLite.
    ///
    /// # Errors
    /// The URL is invalid. The old credentials stay in use.
    pub fn set_postgres_url(&self, url: &str, password: Option<&str>) -> Result<(), OpenError> {
        match &*self.database {
            Database::Postgres(server) => server.set_credentials(url, password),
            Database::Sqlite { .. } => Ok(()),
        }
    }

    /// Starts the store's tasks, without waiting for the database.
    fn start(database: Database, writer_count: usize, retry_timeout: Duration) -> Self {
        let database = Arc::new(database);
        let tasks = TaskTracker::new();
        let stop = CancellationToken::new();
        let retry_policy = RetryPolicy::new(retry_timeout, stop.clone());
        let (readiness_sender, readiness) = watch::channel(Readiness::Starting);
        tasks.spawn(migrate_until_ready(database.clone(), readiness_sender, stop.clone()));

        let checkpoint_due = Arc::new(Notify::new());
        if let Database::Sqlite { .. } = *database {
            tasks.spawn(checkpoint::run(database.clone(), checkpoint_due.clone(), stop.clone()));
        } else {
            let watch_layout = citus_layout::watch(database.clone(), readiness.clone());
            tasks.spawn(stop.clone().run_until_cancelled_owned(watch_layout));
        }

        let has_search_index = Arc::<AtomicBool>::default();
        let changed = Arc::new(Notify::new());
        let reader = Reader::new(database.clone(), retry_policy.clone(), readiness.clone());
        let context = LaneContext {
            database: database.clone(),
            reader: reader.clone(),
            retry_policy,
            has_search_index: has_search_index.clone(),
            changed: changed.clone(),
        };
        let writers = start_writers(writer_count, context, &checkpoint_due, &tasks, &stop);

        let start_read = |statement| BatchedRead::start(statement, reader.clone(), &tasks, stop.clone());
        let verifiers = start_read(&SELECT_VERIFIER);
        let account_reads = AccountReads::new(start_read);
        let opened_at = tokio::time::Instant::now();
        Self {
            database,
            reader,
            verifiers,
            account_reads,
            pruner: Pruner::default(),
            login_appender: LoginAppender::default(),
            settings_cache: SettingsCache::default(),
            index_rewrites: Semaphore::new(1),
            key_file: PathBuf::new(),
            cutoffs: Cutoffs::default(),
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

    /// Reports which failures acknowledged data survives with the database's current settings.
    ///
    /// # Errors
    /// The database is unavailable.
    pub async fn check_durability(&self) -> Result<Durability, StoreError> {
        query_durability(self.reader.ready_database()?).await
    }

    /// Stops accepting writes, finishes the queued ones, and closes all connections.
    pub async fn close(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
        self.reader.replicas.close().await;
        if let Some(layout) = self.database.distributed_layout() {
            let links = layout.workers.links();
            for link in links {
                link.database.close().await;
            }
        }
        self.database.close().await;
    }

    /// Sets the number of connections for reads to each Citus worker. With 0, the default, all statements go through
    /// the coordinator.
    pub fn set_worker_pool_size(&self, size: u32) {
        if let Database::Postgres(server) = &*self.database {
            server.archive.workers.pool_size.store(size, Ordering::Relaxed);
        }
    }

    /// Replaces the read replicas with the hosts of `url`, without connecting. `password` takes precedence over a
    /// password in the URL. Does nothing on SQLite.
    ///
    /// # Errors
    /// The URL is invalid. The old replicas stay in use.
    pub fn set_replica_url(&self, url: Option<&str>, password: Option<&str>) -> Result<(), OpenError> {
        let Database::Postgres(primary) = &*self.database else { return Ok(()) };
        self.reader.replicas.set_url(primary, url, password)
    }

    /// Starts the task that follows the primary and checks the replicas, once the schema is migrated.
    fn watch_servers(&self) {
        let Database::Postgres(server) = &*self.database else { return };
        let primary = server.pool.clone();
        let replicas = self.reader.replicas.clone();
        let mut readiness = self.readiness.clone();
        self.tasks.spawn(self.stop.clone().run_until_cancelled_owned(async move {
            if readiness.wait_for(|it| *it == Readiness::Ready).await.is_ok() {
                tokio::join!(primary.follow_primary(), replicas.watch(&primary));
            }
        }));
    }
}

impl Drop for SqlStore {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

/// Starts the writers and the dispatcher of their Citus lanes. Returns the writers' queues, which share one byte
/// budget.
fn start_writers(
    count: usize,
    context: LaneContext,
    checkpoint_due: &Arc<Notify>,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) -> Vec<WriteQueue> {
    let database = context.database.clone();
    let retry_policy = context.retry_policy.clone();
    let has_search_index = context.has_search_index.clone();
    let changed = context.changed.clone();
    let budget = ByteBudget::new();
    let dispatcher = dispatcher::start(context, tasks);
    let mut queues = Vec::new();
    for _ in 0..count {
        let (queue, writer) =
            Writer::new(database.clone(), retry_policy.clone(), stop.clone(), budget.clone(), checkpoint_due.clone());
        let writer = writer.with_indexing_flag(has_search_index.clone());
        tasks.spawn(writer.run(changed.clone(), dispatcher.clone()));
        queues.push(queue);
    }
    queues
}

/// Migrates the schema, retrying until it succeeds.
async fn migrate_until_ready(
    database: Arc<Database>,
    readiness_sender: watch::Sender<Readiness>,
    stop: CancellationToken,
) {
    let mut backoff = STARTUP_BACKOFF;
    let announce = || drop(readiness_sender.send_replace(Readiness::Migrating));
    loop {
        let outcome = tokio::select! {
            outcome = database.migrate_announced(announce).instrument(info_span!("migrate the database")) => outcome,
            () = stop.cancelled() => return,
        };
        // The first read must know where the inboxes are.
        let outcome = if outcome.is_ok() { database.check_distribution().await.map(drop) } else { outcome };
        match outcome {
            Ok(()) => {
                info!("the database is ready");
                readiness_sender.send_replace(Readiness::Ready);
                return;
            }
            Err(fault) => {
                warn!(reason = %fault, "the database is not ready; retrying");
                // If PostgreSQL becomes unavailable during a migration, the state stays `Migrating`, so that
                // `open_postgres` keeps waiting.
                let resumes_migration = *readiness_sender.borrow() == Readiness::Migrating
                    && matches!((&*database, &fault), (Database::Postgres(_), DatabaseFault::Unavailable(_)));
                if !resumes_migration {
                    readiness_sender.send_replace(Readiness::Failed(fault));
                }
            }
        }
        tokio::select! {
            () = sleep(backoff.next_delay()) => {}
            () = stop.cancelled() => return,
        }
    }
}
