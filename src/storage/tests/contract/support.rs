//! The per-test database, and helpers that the contract tests share.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};

use sqlx::migrate::Migrator;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{Connection, Executor, PgConnection, SqliteConnection};
use vesta_engine::store::{Credentials, Verifier};
use vesta_engine::{Fence, Timestamp};
use vesta_storage::{PostgresOptions, SqlStore};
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
        let server = std::env::var("VESTA_TEST_POSTGRES").expect("VESTA_TEST_POSTGRES is set: use tests/run");
        static NEXT_DATABASE_NUMBER: AtomicU32 = AtomicU32::new(0);
        let number = NEXT_DATABASE_NUMBER.fetch_add(1, Ordering::Relaxed);
        let schema = format!("test_{}_{number}", std::process::id());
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

    pub async fn open(&self) -> SqlStore {
        match self {
            TestDatabase::Sqlite(directory) => SqlStore::open_sqlite(&directory.path().join("vesta.sqlite")).await,
            TestDatabase::Postgres { .. } => SqlStore::open_postgres(&self.url(), PostgresOptions::default()).await,
        }
        .expect("the store opens")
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
                let migrations = up_to(sqlx::migrate!("migrations/sqlite"));
                migrations.run_direct(None, &mut connection, false).await.expect("the migrations succeed");
                connection.close().await.expect("the connection closes");
            }
            TestDatabase::Postgres { .. } => {
                let mut connection = PgConnection::connect(&self.url()).await.expect("the server answers");
                let migrations = up_to(sqlx::migrate!("migrations/postgres"));
                migrations.run_direct(None, &mut connection, false).await.expect("the migrations succeed");
                connection.close().await.expect("the connection closes");
            }
        }
    }

    pub async fn remove(self) {
        if let TestDatabase::Postgres { server, schema } = self {
            execute_on_postgres(&server, format!("DROP SCHEMA {schema} CASCADE")).await;
        }
    }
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
