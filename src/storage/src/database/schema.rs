//! The migrations, embedded in the binary. `sqlx::migrate!` is not used, because it compiles sqlx, SQLite and the TLS
//! library a second time.

use std::sync::LazyLock;

use include_dir::{Dir, File, include_dir};
use sqlx::migrate::{Migrate, MigrateError, Migration, MigrationType, Migrator};
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions, SqlSafeStr};
use tracing::info;

use crate::fault::DatabaseFault;

static FILES: Dir<'static> = include_dir!("$CARGO_MANIFEST_DIR/migrations");

pub(crate) static SQLITE_MIGRATIONS: LazyLock<Migrator> = LazyLock::new(|| load("sqlite"));
pub(super) static POSTGRES_MIGRATIONS: LazyLock<Migrator> = LazyLock::new(|| load("postgres"));

/// Whether the schema is known to be migrated to this version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Readiness {
    /// The database has not responded yet.
    Starting,
    /// This node or another one is applying migrations.
    Migrating,
    /// The last attempt failed with this error.
    Failed(DatabaseFault),
    /// The schema is migrated. This state is final.
    Ready,
}

/// Loads the embedded migrations of `sqlite` or `postgres`.
fn load(database: &str) -> Migrator {
    let directory = FILES.get_dir(database).expect("each database has a directory of migrations");
    let files = directory.files().filter(|file| file.path().extension().is_some_and(|it| it == "sql"));
    Migrator::with_migrations(
        files.map(|file| parse(file).expect("a migration is VERSION_NAME.sql in UTF-8")).collect(),
    )
}

/// Reads a file named `VERSION_NAME.sql`.
fn parse(file: &'static File<'static>) -> Option<Migration> {
    let (version, name) = file.path().file_stem()?.to_str()?.split_once('_')?;
    let sql = file.contents_utf8()?.into_sql_str();
    let description = name.replace('_', " ");
    let runs_without_transaction = false;
    Some(Migration::new(
        version.parse().ok()?,
        description.into(),
        MigrationType::Simple,
        sql,
        runs_without_transaction,
    ))
}

/// Applies the missing migrations. For an existing file it logs each one, because a migration can take minutes.
pub(super) async fn migrate_sqlite(options: &SqliteConnectOptions) -> Result<(), DatabaseFault> {
    // A migration may sort a large archive, so keep temporary data in files. sqlx would warn of it as a slow statement.
    let mut connection = options.clone().pragma("temp_store", "FILE").disable_statement_logging().connect().await?;
    let mut migrator = Migrator { migrations: SQLITE_MIGRATIONS.migrations.clone(), ..Migrator::DEFAULT };
    migrator.set_ignore_missing(true);
    connection.ensure_migrations_table(&migrator.table_name).await?;
    // sqlx can record a migration as applied without running it.
    let skips_sql = false;
    if let Some(last) = connection.list_applied_migrations(&migrator.table_name).await?.pop() {
        for migration in migrator.iter().filter(|it| it.version > last.version) {
            info!(version = migration.version, name = %migration.description, "applying a migration");
            migrator.run_direct(Some(migration.version), &mut connection, skips_sql).await?;
        }
    }
    Ok(migrator.run_direct(None, &mut connection, skips_sql).await?)
}

impl From<MigrateError> for DatabaseFault {
    fn from(error: MigrateError) -> Self {
        match error {
            MigrateError::Execute(error) | MigrateError::ExecuteMigration(error, _) => error.into(),
            other => DatabaseFault::Broken(other.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    /// Released databases hold the checksums that sqlx's own reader computed.
    #[tokio::test]
    async fn embedded_migrations_equal_those_that_sqlx_reads() {
        let describe = |all: &Migrator| {
            Vec::from_iter(all.iter().map(|it| (it.version, it.description.clone(), it.checksum.clone(), it.no_tx)))
        };
        for (database, embedded) in [("sqlite", &SQLITE_MIGRATIONS), ("postgres", &POSTGRES_MIGRATIONS)] {
            let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("migrations").join(database);
            assert_eq!(describe(embedded), describe(&Migrator::new(directory).await.unwrap()));
        }
    }
}
