//! The per-test database, and helpers that the contract tests share.
//!
//! If `VESTA_TEST_POOLER` holds the address of a PgBouncer in transaction mode, stores connect through it.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};

use sqlx::migrate::Migrator;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{Connection, Executor, PgConnection, SqliteConnection};
use vesta_engine::store::{Credentials, Verifier};
use vesta_engine::{Fence, Timestamp};
use vesta_storage::citus::{DistributeOptions, distribute};
use vesta_storage::{PoolMode, PostgresOptions, SqlStore};
use vesta_xmpp::sasl::Hash;
use vesta_xmpp::sasl::scram::Keys;
use vesta_xmpp::{BareJid, Secret};

/// An empty database for one test.
pub enum TestDatabase {
    Sqlite(tempfile::TempDir),
    Postgres { server: String, schema: String },
}

impl TestDatabase {
    pub fn sqlite() -> Self {
        TestDatabase::Sqlite(tempfile::tempdir().expect("a temporary directory"))
    }

    pub async fn postgres() -> Self {
        let server = shared_server();
        static NEXT_DATABASE_NUMBER: AtomicU32 = AtomicU32::new(0);
        let number = NEXT_DATABASE_NUMBER.fetch_add(1, Ordering::Relaxed);
        let schema = format!("test_{}_{number}", std::process::id());
        let server = if pooler_address().is_some() { create_database(&server, &schema).await } else { server };
        execute_on_postgres(&server, format!("DROP SCHEMA IF EXISTS {schema} CASCADE; CREATE SCHEMA {schema}")).await;
        TestDatabase::Postgres { server, schema }
    }

    /// The URL of the test's own schema on the PostgreSQL server.
    pub fn url(&self) -> String {
        match self {
            TestDatabase::Sqlite(_) => unreachable!("only a PostgreSQL database has a URL"),
            TestDatabase::Postgres { server, schema } => format!("{server}?options=-csearch_path%3D{schema}"),
        }
    }

    /// The URL for a store with [`TestDatabase::options`]. It leads through the pooler, if there is one.
    pub fn store_url(&self) -> String {
        match (self, pooler_address()) {
            (TestDatabase::Postgres { schema, .. }, Some(pooler)) => format!("postgres://vesta@{pooler}/{schema}"),
            _ => self.url(),
        }
    }

    pub fn options(&self) -> PostgresOptions {
        let pool_mode = if pooler_address().is_some() { PoolMode::Transaction } else { PoolMode::Session };
        PostgresOptions { pool_mode, ..PostgresOptions::default() }
    }

    /// Distributes the archive if `VESTA_TEST_DISTRIBUTE` is set. The server must then be a Citus coordinator.
    pub async fn distribute_if_requested(&self) {
        if matches!(self, TestDatabase::Postgres { .. }) && std::env::var_os("VESTA_TEST_DISTRIBUTE").is_some() {
            let options = DistributeOptions { shards: Some(4), blocks_writes: true };
            let outcome = Box::pin(distribute(&self.url(), &PostgresOptions::default(), options, &|_| {})).await;
            outcome.expect("the archive is distributed");
        }
    }

    pub async fn open(&self) -> SqlStore {
        self.distribute_if_requested().await;
        let store = match self {
            TestDatabase::Sqlite(directory) => SqlStore::open_sqlite(&directory.path().join("vesta.sqlite")).await,
            TestDatabase::Postgres { .. } => SqlStore::open_postgres(&self.store_url(), self.options()).await,
        }
        .expect("the store opens");
        if vesta_engine::Store::is_distributed(&store) {
            store.set_worker_pool_size(2);
            store.allow_claims().await.expect("the coordinator answers");
        }
        store
    }

    /// Runs a statement directly on the database, bypassing the store.
    pub async fn execute(&self, sql: &'static str) {
        match self {
            TestDatabase::Sqlite(directory) => {
                let options = SqliteConnectOptions::new().filename(directory.path().join("vesta.sqlite"));
                let mut connection = SqliteConnection::connect_with(&options).await.expect("the file opens");
                connection.execute(sqlx::raw_sql(sql)).await.expect("the statement succeeds");
                connection.close().await.expect("the connection closes");
            }
            TestDatabase::Postgres { server, schema } => {
                execute_on_postgres(server, format!("SET search_path = {schema}; {sql}")).await
            }
        }
    }

    /// Runs the migrations up to and including `version`.
    pub async fn migrate_to(&self, version: i64) {
        let up_to = |all: Migrator| Migrator {
            migrations: all.iter().filter(|it| it.version <= version).cloned().collect(),
            ..Migrator::DEFAULT
        };
        match self {
            TestDatabase::Sqlite(directory) => {
                let options =
                    SqliteConnectOptions::new().filename(directory.path().join("vesta.sqlite")).create_if_missing(true);
                let mut connection = SqliteConnection::connect_with(&options).await.expect("the file opens");
                let migrations = up_to(read_migrations("sqlite").await);
                migrations.run_direct(None, &mut connection, false).await.expect("the migrations succeed");
                connection.close().await.expect("the connection closes");
            }
            TestDatabase::Postgres { .. } => {
                let mut connection = PgConnection::connect(&self.url()).await.expect("the server answers");
                let migrations = up_to(read_migrations("postgres").await);
                migrations.run_direct(None, &mut connection, false).await.expect("the migrations succeed");
                connection.close().await.expect("the connection closes");
            }
        }
    }

    pub async fn remove(self) {
        if matches!(self, TestDatabase::Postgres { .. }) && pooler_address().is_some() {
            crate::pooler::assert_backends_have_no_state(&self.store_url()).await;
        }
        if let TestDatabase::Postgres { server, schema } = self {
            execute_on_postgres(&server, format!("DROP SCHEMA {schema} CASCADE")).await;
            if pooler_address().is_some() {
                execute_on_postgres(&shared_server(), format!("DROP DATABASE {schema} WITH (FORCE)")).await;
            }
        }
    }
}

pub fn shared_server() -> String {
    std::env::var("VESTA_TEST_POSTGRES").expect("VESTA_TEST_POSTGRES is set: use tests/run")
}

pub fn pooler_address() -> Option<String> {
    std::env::var("VESTA_TEST_POOLER").ok()
}

/// Creates a database whose `search_path` is its name, and returns its URL. PgBouncer refuses a URL that sets
/// `search_path`.
pub async fn create_database(server: &str, name: &str) -> String {
    execute_on_postgres(server, format!("DROP DATABASE IF EXISTS {name}")).await;
    execute_on_postgres(server, format!("CREATE DATABASE {name}")).await;
    execute_on_postgres(server, format!("ALTER DATABASE {name} SET search_path = {name}")).await;
    let (base, _) = server.rsplit_once('/').expect("a URL with a database");
    format!("{base}/{name}")
}

async fn execute_on_postgres(server: &str, sql: String) {
    let mut connection = PgConnection::connect(server).await.expect("VESTA_TEST_POSTGRES names a server that answers");
    connection.execute(sqlx::raw_sql(sqlx::AssertSqlSafe(sql))).await.expect("the statement succeeds");
    connection.close().await.expect("the connection closes");
}

pub fn jid(text: &str) -> BareJid {
    BareJid::parse(text).expect("a bare JID")
}

/// The fencing token of a leader of shard 1.
pub fn leader_fence(generation: u64, term: u64) -> Fence {
    Fence { shard: 1, generation, term }
}

/// The fencing token for tests that do not involve leader changes.
pub const LEADER_FENCE: Fence = Fence { shard: 1, generation: 1, term: 1 };

pub const NOW: Timestamp = Timestamp(1_767_225_600_000);

pub fn credentials(hashes: &[Hash], seed: u8) -> Credentials {
    let verifier = |hash: Hash| {
        let key = |byte: u8| Secret::new(vec![byte; hash.output_len()]);
        Verifier {
            salt: vec![seed; 16],
            iterations: 10_000 + u32::from(seed),
            stored_key: key(seed),
            server_key: key(!seed),
            alternatives: (0..seed % 3).map(|byte| Keys { stored_key: key(byte), server_key: key(!byte) }).collect(),
        }
    };
    Credentials { verifiers: hashes.iter().map(|hash| (*hash, verifier(*hash))).collect() }
}

/// A verifier in comparable form: hash, salt, iterations, and all keys.
type ComparableVerifier = (Hash, Vec<u8>, u32, Vec<Vec<u8>>);

/// Converts credentials to a comparable form.
pub fn comparable_verifiers(credentials: &Credentials) -> Vec<ComparableVerifier> {
    let parts = |(hash, verifier): (&Hash, &Verifier)| {
        let alternatives = verifier.alternatives.iter().flat_map(|keys| [&keys.stored_key, &keys.server_key]);
        let keys = [&verifier.stored_key, &verifier.server_key].into_iter().chain(alternatives);
        (*hash, verifier.salt.clone(), verifier.iterations, keys.map(|key| key.expose().to_vec()).collect())
    };
    credentials.verifiers.iter().map(parts).collect()
}

/// Reads all stored verifiers of an account.
pub async fn stored_credentials(store: &SqlStore, account: &BareJid) -> Credentials {
    use vesta_engine::Store;
    let mut verifiers = BTreeMap::new();
    for hash in [Hash::Sha1, Hash::Sha256, Hash::Sha512] {
        verifiers.extend(store.verifier(account, hash).await.expect("reads").map(|verifier| (hash, verifier)));
    }
    Credentials { verifiers }
}

/// Creates an account with verifiers.
pub async fn create_account(store: &SqlStore, text: &str) -> BareJid {
    use vesta_engine::Store;
    let account = jid(text);
    let created = store.create_account(LEADER_FENCE, &account, &credentials(&[Hash::Sha256], 1), NOW).await;
    assert_eq!(created, Ok(true));
    account
}

/// The migrations of `sqlite` or `postgres`, read by sqlx as in earlier releases.
pub async fn read_migrations(database: &str) -> Migrator {
    let directory = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("migrations").join(database);
    Migrator::new(directory).await.expect("the migrations are readable")
}
