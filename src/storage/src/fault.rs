//! Database errors, classified by how to handle them.

use std::path::PathBuf;

use sqlx::postgres::PgDatabaseError;
use vesta_engine::StoreError;

/// The tunnel's own SQLSTATE code for a server with which TLS fails.
pub(crate) const TLS_HANDSHAKE_FAILED: &str = "VT001";
/// The tunnel's own SQLSTATE code for an unusable certificate file, key file or host name, or for failed channel
/// binding.
pub(crate) const TLS_SETTINGS_UNUSABLE: &str = "VT002";
/// Parts of the messages for logins that cannot succeed. PgBouncer gives them the same code as an outage, and sqlx
/// gives them none.
const LOGIN_REFUSALS: &[&str] = &[
    "authentication failed",
    "login rejected",
    "no such database",
    "no such user",
    "SSL required",
    "unsupported authentication method",
    "unknown authentication method",
    "unsupported startup parameter",
    "wrong password type",
];

/// Why a pooler in transaction mode needs an option, and the remedy.
pub(crate) const TRANSACTION_POOLER: &str = "the connection pooler is in transaction mode, which loses session settings and prepared \
    statements. Set storage.pool_mode = \"transaction\" (Helm: postgresql.poolMode), or pool_mode = session in PgBouncer";
const STATEMENT_POOLER: &str = "the connection pooler is in statement mode, which forbids transactions. Set pool_mode to session or \
    transaction in PgBouncer, and storage.pool_mode to the same";

/// Why a store cannot be opened. The operator must fix the cause. A temporary database outage alone does not prevent
/// opening.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// The URL cannot be parsed.
    #[error(
        "the database URL can't be used: {0}. `storage.url` should look like postgres://user:password@host:5432/database"
    )]
    Url(String),
    /// The connection was refused: a wrong user, password or database name, a missing permission, or a TLS error.
    #[error("cannot use the database: {0}. Check the user, password, database name and TLS settings in its URL")]
    Refused(String),
    /// The database is set up in a way that Vesta cannot work with.
    #[error("cannot use the database: {0}")]
    Unsuitable(String),
    /// The database did not respond. Only [`SqlStore::migrate_postgres`](crate::SqlStore::migrate_postgres) returns
    /// this error, because it does not wait for the database.
    #[error("the database is unavailable: {0}")]
    Unavailable(String),
    /// The SQLite file can't be opened.
    #[error("the database file {path} can't be opened: {reason}. Check that its directory exists and may be written")]
    File {
        /// The file's path.
        path: PathBuf,
        /// SQLite's error message.
        reason: String,
    },
    /// The schema migration failed.
    #[error("the database schema cannot be migrated: {0}")]
    Migration(String),
}

/// A database error, classified by how to handle it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DatabaseFault {
    /// The connection failed or was lost. Retry on a new connection.
    #[error("{0}")]
    Unavailable(String),
    /// The database is reachable but denies access. This may clear once the operator fixes the cause.
    #[error("{0}")]
    Refused(String),
    /// The database's version, encoding, schema or connection pooler is unusable.
    #[error("{0}")]
    Unsuitable(String),
    /// This transaction lost a conflict with another, timed out on a lock, or needs a failed Citus worker. Other
    /// transactions may succeed.
    #[error("{0}")]
    Contended(String),
    /// The statement does not match the schema or the stored data.
    #[error("{0}")]
    Broken(String),
}

impl DatabaseFault {
    /// Classifies an error that occurred before the first statement.
    pub(crate) fn from_connect_error(error: sqlx::Error) -> Self {
        match Self::from(error) {
            Self::Unavailable(reason) if LOGIN_REFUSALS.iter().any(|it| reason.contains(it)) => Self::Refused(reason),
            Self::Broken(reason) => Self::Refused(reason),
            fault => fault,
        }
    }

    /// The error for an operation that timed out.
    pub(crate) fn timed_out(operation: &str) -> Self {
        DatabaseFault::Unavailable(format!("{operation} took too long"))
    }
}

impl From<DatabaseFault> for OpenError {
    fn from(fault: DatabaseFault) -> Self {
        match fault {
            DatabaseFault::Unavailable(reason) | DatabaseFault::Contended(reason) => OpenError::Unavailable(reason),
            DatabaseFault::Refused(reason) => OpenError::Refused(reason),
            DatabaseFault::Unsuitable(reason) => OpenError::Unsuitable(reason),
            DatabaseFault::Broken(reason) => OpenError::Migration(reason),
        }
    }
}

impl From<DatabaseFault> for StoreError {
    fn from(fault: DatabaseFault) -> Self {
        match fault {
            DatabaseFault::Unavailable(reason)
            | DatabaseFault::Refused(reason)
            | DatabaseFault::Unsuitable(reason)
            | DatabaseFault::Contended(reason) => StoreError::Unavailable(reason),
            DatabaseFault::Broken(reason) => StoreError::Broken(reason),
        }
    }
}

impl From<sqlx::Error> for DatabaseFault {
    fn from(error: sqlx::Error) -> Self {
        let reason = match &error {
            // sqlx's own text ends with a line number in PostgreSQL's source code. Operators would mistake it for a
            // line of their configuration, so it is left out.
            sqlx::Error::Database(database) => format!("error returned from database: {}", database.message()),
            other => other.to_string(),
        };
        match &error {
            // rustls reports a rejected certificate as an I/O error.
            sqlx::Error::Io(io) if io.get_ref().is_some_and(|inner| inner.is::<rustls::Error>()) => {
                DatabaseFault::Refused(format!("TLS error: {io}"))
            }
            sqlx::Error::Io(_)
            | sqlx::Error::Protocol(_)
            | sqlx::Error::PoolTimedOut
            | sqlx::Error::PoolClosed
            | sqlx::Error::WorkerCrashed
            | sqlx::Error::BeginFailed => DatabaseFault::Unavailable(reason),
            sqlx::Error::Tls(tls) => DatabaseFault::Refused(format!("TLS error: {tls}")),
            sqlx::Error::Configuration(_) => DatabaseFault::Refused(reason),
            sqlx::Error::Database(database) => fault_from_server_error(database.as_ref(), reason),
            _ => DatabaseFault::Broken(reason),
        }
    }
}

/// Classifies an error that the database server or the TLS tunnel has reported.
fn fault_from_server_error(error: &(dyn sqlx::error::DatabaseError + 'static), reason: String) -> DatabaseFault {
    let Some(code) = error.code() else { return DatabaseFault::Broken(reason) };
    if code == TLS_HANDSHAKE_FAILED || code == TLS_SETTINGS_UNUSABLE {
        return DatabaseFault::Refused(format!("TLS error: {}", error.message()));
    }
    if error.try_downcast_ref().is_some_and(is_worker_failure) {
        // The further lines are libpq's general advice.
        let cause = error.message().lines().next().unwrap_or_default();
        return DatabaseFault::Contended(format!("a Citus worker has failed: {cause}"));
    }
    fault_from_code(&code, reason)
}

/// PostgreSQL's error codes (appendix A of its manual). The first two characters of a code are its class.
mod sqlstate {
    pub(super) const CLASS_CONNECTION_EXCEPTION: &str = "08";
    pub(super) const CLASS_INVALID_AUTHORIZATION: &str = "28";
    pub(super) const CLASS_NO_SUCH_DATABASE: &str = "3D";
    pub(super) const CLASS_TRANSACTION_ROLLBACK: &str = "40";
    pub(super) const CLASS_INSUFFICIENT_RESOURCES: &str = "53";
    pub(super) const CLASS_OPERATOR_INTERVENTION: &str = "57";
    pub(super) const CLASS_SYSTEM_ERROR: &str = "58";

    pub(super) const PROTOCOL_VIOLATION: &str = "08P01";
    pub(super) const CHECK_VIOLATION: &str = "23514";
    pub(super) const READ_ONLY_TRANSACTION: &str = "25006";
    pub(super) const IDLE_IN_TRANSACTION_TIMEOUT: &str = "25P03";
    pub(super) const NO_SUCH_PREPARED_STATEMENT: &str = "26000";
    pub(super) const DEADLOCK_DETECTED: &str = "40P01";
    pub(super) const INSUFFICIENT_PRIVILEGE: &str = "42501";
    pub(super) const UNDEFINED_TABLE: &str = "42P01";
    pub(super) const DUPLICATE_PREPARED_STATEMENT: &str = "42P05";
    pub(super) const LOCK_NOT_AVAILABLE: &str = "55P03";
    pub(super) const QUERY_CANCELED: &str = "57014";
    pub(super) const INTERNAL_ERROR: &str = "XX000";
}

/// The source files in which Citus reports its workers' errors. Their codes are the same as for the coordinator's own.
const CITUS_WORKER_ERROR_FILES: &[&str] = &[
    "adaptive_executor.c",
    "connection_management.c",
    "placement_connection.c",
    "remote_commands.c",
    "remote_transaction.c",
];

/// Whether a Citus worker is unavailable or has lost a shard to a move. The coordinator and the other workers still
/// work.
fn is_worker_failure(error: &PgDatabaseError) -> bool {
    // A failed commit is an internal error, and a moved shard is an undefined table.
    let is_temporary = matches!(error.code(), sqlstate::INTERNAL_ERROR | sqlstate::UNDEFINED_TABLE)
        || matches!(fault_from_code(error.code(), String::new()), DatabaseFault::Unavailable(_));
    is_temporary && error.file().is_some_and(|file| CITUS_WORKER_ERROR_FILES.contains(&file))
}

/// Classifies an error code. PostgreSQL's codes have five characters, and SQLite's are shorter numbers.
fn fault_from_code(code: &str, reason: String) -> DatabaseFault {
    if code.len() != 5 {
        return fault_from_sqlite_code(code.parse().unwrap_or(0), reason);
    }
    let class = code.get(..2).unwrap_or_default();
    match (class, code) {
        (_, sqlstate::PROTOCOL_VIOLATION) if reason.contains("statement pooling mode") => {
            DatabaseFault::Unsuitable(STATEMENT_POOLER.into())
        }
        // A prepared statement is missing or exists already: the pooler's mode has changed since start-up.
        (_, sqlstate::NO_SUCH_PREPARED_STATEMENT | sqlstate::DUPLICATE_PREPARED_STATEMENT) => {
            DatabaseFault::Unsuitable(format!("{reason}: {TRANSACTION_POOLER}"))
        }
        // An operator has dropped a partition, which the routers replace within seconds.
        (_, sqlstate::CHECK_VIOLATION) if reason.contains("no partition of relation") => {
            DatabaseFault::Unavailable(reason)
        }
        // The victim of a deadlock, as with a schema change, is rolled back. A retry waits for the other transaction.
        (_, sqlstate::DEADLOCK_DETECTED) => DatabaseFault::Unavailable(reason),
        // A serialization failure.
        (sqlstate::CLASS_TRANSACTION_ROLLBACK, _) => DatabaseFault::Contended(reason),
        // The lock timeout or the statement timeout has passed.
        (_, sqlstate::LOCK_NOT_AVAILABLE | sqlstate::QUERY_CANCELED) => DatabaseFault::Contended(reason),
        (
            sqlstate::CLASS_CONNECTION_EXCEPTION
            | sqlstate::CLASS_INSUFFICIENT_RESOURCES
            | sqlstate::CLASS_SYSTEM_ERROR,
            _,
        ) => DatabaseFault::Unavailable(reason),
        // The server is shutting down or starting.
        (sqlstate::CLASS_OPERATOR_INTERVENTION, _) => DatabaseFault::Unavailable(reason),
        (_, sqlstate::IDLE_IN_TRANSACTION_TIMEOUT) => DatabaseFault::Unavailable(reason),
        // The server is a read-only standby, as after a failover.
        (_, sqlstate::READ_ONLY_TRANSACTION) => DatabaseFault::Unavailable(reason),
        (sqlstate::CLASS_INVALID_AUTHORIZATION | sqlstate::CLASS_NO_SUCH_DATABASE, _)
        | (_, sqlstate::INSUFFICIENT_PRIVILEGE) => DatabaseFault::Refused(reason),
        _ => DatabaseFault::Broken(reason),
    }
}

fn fault_from_sqlite_code(code: u32, reason: String) -> DatabaseFault {
    const BUSY: u32 = 5;
    const LOCKED: u32 = 6;
    const IOERR: u32 = 10;
    const FULL: u32 = 13;
    const CANTOPEN: u32 = 14;

    let primary_result_code = code & 0xFF;
    match primary_result_code {
        BUSY | LOCKED => DatabaseFault::Contended(reason),
        IOERR | FULL | CANTOPEN => DatabaseFault::Unavailable(reason),
        _ => DatabaseFault::Broken(reason),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sqlstate_codes_map_to_fault_kinds() {
        let kind = |code: &str| match fault_from_code(code, String::new()) {
            DatabaseFault::Unavailable(_) => "unavailable",
            DatabaseFault::Refused(_) | DatabaseFault::Unsuitable(_) => "refused",
            DatabaseFault::Contended(_) => "contended",
            DatabaseFault::Broken(_) => "broken",
        };
        for (code, expected) in [
            ("40001", "contended"),
            ("40P01", "unavailable"),
            ("55P03", "contended"),
            ("57014", "contended"),
            ("08006", "unavailable"),
            ("53100", "unavailable"),
            ("53300", "unavailable"),
            ("57P01", "unavailable"),
            ("57P03", "unavailable"),
            ("25006", "unavailable"),
            ("28P01", "refused"),
            ("3D000", "refused"),
            ("42501", "refused"),
            ("23503", "broken"),
            ("42P01", "broken"),
            // SQLite: BUSY_SNAPSHOT, FULL, IOERR_FSYNC, CONSTRAINT_FOREIGNKEY.
            ("517", "contended"),
            ("13", "unavailable"),
            ("1034", "unavailable"),
            ("787", "broken"),
        ] {
            assert_eq!(kind(code), expected, "code {code}");
        }
    }
}
