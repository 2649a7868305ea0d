//! Reads a PostgreSQL or MySQL database in one read-only snapshot. Queries use the database's text protocol, which
//! returns all values as text, whatever their types.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::{Stream, TryStreamExt};
use sqlx::mysql::{MySqlConnectOptions, MySqlSslMode};
use sqlx::{AssertSqlSafe, Column, ConnectOptions, Executor, MySqlConnection, PgConnection};
use tokio::runtime::Handle;
use url::Url;
use vesta_storage::{OpenError, PostgresConnector};

use super::tables::{Row, RowCallback, Tables};
use crate::{Error, Result};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(20);

enum Connection {
    Postgres { connection: PgConnection, _connector: PostgresConnector },
    MySql(MySqlConnection),
}

pub(super) struct LiveDatabase {
    runtime: Handle,
    /// `None` only while `drop` runs.
    connection: Option<Connection>,
    /// The quoted name of each table, by its name in lower case.
    quoted_table_names: BTreeMap<String, String>,
}

fn read_error(error: impl std::fmt::Display) -> Error {
    Error::Input(format!("cannot read Openfire's database: {error}"))
}

/// Omits the advice about `storage.url`, which names another database.
fn postgres_error(error: OpenError) -> Error {
    match error {
        OpenError::Url(reason) => read_error(format!("invalid URL: {reason}")),
        OpenError::Refused(reason) | OpenError::Unavailable(reason) => read_error(reason),
        other => read_error(other),
    }
}

fn mysql_error(error: sqlx::Error) -> Error {
    let cause = match error.to_string() {
        text if text.contains("UnsupportedCertVersion") => {
            "an X.509 version 1 certificate. Reissue it with a subjectAltName"
        }
        text if text.contains("HandshakeFailure") => "no TLS cipher in common with Vesta. Enable TLS 1.2 with ECDHE",
        text => return read_error(text),
    };
    read_error(format!("the server has {cause}, or add ssl-mode=disabled to the URL on a trusted network"))
}

/// Parses a MySQL URL. Also applies the login and TLS parameters of the JDBC drivers, which sqlx ignores.
fn mysql_options(url: &str) -> Result<MySqlConnectOptions> {
    let url = Url::parse(url)
        .map_err(|error| read_error(format!("invalid URL: {error}; name one host, and percent-encode the password")))?;
    let mut options = MySqlConnectOptions::from_url(&url).map_err(read_error)?;
    let parameters = BTreeMap::<_, _>::from_iter(url.query_pairs());
    if let Some(user) = parameters.get("user") {
        options = options.username(user);
    }
    if let Some(password) = parameters.get("password") {
        options = options.password(password);
    }
    let is = |name: &str, value| parameters.get(name).is_some_and(|it| it.eq_ignore_ascii_case(value));
    let mode = match parameters.get("sslMode").map(|mode| mode.to_lowercase()).as_deref() {
        Some("disable") => MySqlSslMode::Disabled,
        Some("trust") => MySqlSslMode::Required,
        Some("verify-ca") => MySqlSslMode::VerifyCa,
        Some("verify-full") => MySqlSslMode::VerifyIdentity,
        Some(mode) => mode.parse().map_err(read_error)?,
        None if parameters.contains_key("ssl-mode") || parameters.contains_key("sslmode") => options.get_ssl_mode(),
        None if is("useSSL", "false") => MySqlSslMode::Disabled,
        None if is("verifyServerCertificate", "true") => MySqlSslMode::VerifyCa,
        None if is("useSSL", "true") || is("requireSSL", "true") => MySqlSslMode::Required,
        None => options.get_ssl_mode(),
    };
    Ok(options.ssl_mode(mode))
}

/// Connects, and begins the read-only transaction. Also returns the query that lists the tables, with the columns
/// `name` and `quoted`.
async fn begin_snapshot(url: &str) -> Result<(Connection, &'static str)> {
    let plain_url = url.trim_start_matches("jdbc:");
    match plain_url.split("://").next() {
        Some("postgres" | "postgresql") => begin_postgres_snapshot(url).await,
        Some("mysql" | "mariadb") => begin_mysql_snapshot(plain_url).await,
        _ => Err(read_error("the URL must begin with postgres:// or mysql://")),
    }
}

async fn begin_postgres_snapshot(url: &str) -> Result<(Connection, &'static str)> {
    let connector = PostgresConnector::new(url, None).map_err(postgres_error)?;
    let mut connection = connector.connect().await.map_err(postgres_error)?;
    // Local settings do not reach the other clients of a connection pooler.
    let begin = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; \
        SET LOCAL idle_in_transaction_session_timeout = 0; SET LOCAL statement_timeout = 0";
    connection.execute(begin).await.map_err(read_error)?;
    connection.execute("SAVEPOINT reading").await.map_err(read_error)?;
    let sql = "SELECT relname AS name, oid::regclass::text AS quoted FROM pg_class \
        WHERE relkind IN ('r', 'p', 'v') AND pg_table_is_visible(oid) \
        AND relname !~ '^pg_'";
    Ok((Connection::Postgres { connection, _connector: connector }, sql))
}

async fn begin_mysql_snapshot(url: &str) -> Result<(Connection, &'static str)> {
    let mut connection = mysql_options(url)?.connect().await.map_err(mysql_error)?;
    for sql in [
        "SET SESSION net_write_timeout = 3600",
        "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ",
        "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY",
    ] {
        connection.execute(sql).await.map_err(read_error)?;
    }
    let sql = "SELECT table_name AS name, CONCAT('`', table_name, '`') AS quoted FROM information_schema.tables WHERE table_schema = DATABASE()";
    Ok((Connection::MySql(connection), sql))
}

impl LiveDatabase {
    /// Connects to the database, and lists its tables.
    pub(super) fn connect(runtime: Handle, url: &str) -> Result<Self> {
        let connected = runtime.block_on(async { tokio::time::timeout(CONNECT_TIMEOUT, begin_snapshot(url)).await });
        let (connection, tables_query) = connected.map_err(|_| read_error("no answer within 20 seconds"))??;
        let mut live = Self { runtime, connection: Some(connection), quoted_table_names: BTreeMap::new() };
        let mut tables = BTreeMap::new();
        live.query(tables_query.into(), &mut |row| {
            let row = row.map_err(read_error)?;
            tables.insert(row.text("name").to_lowercase(), row.text("quoted").to_owned());
            Ok(())
        })?;
        live.quoted_table_names = tables;
        Ok(live)
    }

    fn query(&mut self, sql: String, each: &mut RowCallback<'_>) -> Result<()> {
        let sql = sqlx::raw_sql(AssertSqlSafe(sql));
        match &mut self.connection {
            Some(Connection::Postgres { connection, .. }) => read_rows(&self.runtime, sql.fetch(connection), each),
            Some(Connection::MySql(connection)) => read_rows(&self.runtime, sql.fetch(connection), each),
            None => Ok(()),
        }
    }
}

impl Drop for LiveDatabase {
    fn drop(&mut self) {
        // The connection is dropped here, inside the runtime's context.
        let _context = self.runtime.enter();
        self.connection = None;
    }
}

fn read_rows<R>(
    runtime: &Handle,
    mut rows: impl Stream<Item = sqlx::Result<R>> + Unpin,
    each: &mut RowCallback<'_>,
) -> Result<()>
where
    R: sqlx::Row,
    usize: sqlx::ColumnIndex<R>,
    for<'r> &'r str: sqlx::Decode<'r, R::Database>,
{
    let mut columns = Vec::new();
    let mut number = 0;
    while let Some(row) = runtime.block_on(rows.try_next()).map_err(read_error)? {
        if columns.is_empty() {
            columns.extend(row.columns().iter().map(|column| column.name().to_lowercase()));
        }
        number += 1;
        let values =
            (0..columns.len()).map(|index| Ok(row.try_get_unchecked::<Option<&str>, _>(index)?.map(Cow::from)));
        match values.collect::<sqlx::Result<Vec<_>>>() {
            Ok(values) => each(Ok(&Row { columns: &columns, values: &values }))?,
            Err(error) => each(Err(format!("row {number}: {error}")))?,
        }
    }
    Ok(())
}

impl Tables for LiveDatabase {
    fn table_names(&self) -> Vec<String> {
        self.quoted_table_names.keys().cloned().collect()
    }

    fn count(&mut self, table: &str) -> Result<u64> {
        let Some(quoted) = self.quoted_table_names.get(table) else { return Ok(0) };
        let mut count = 0;
        let result = self.query(format!("SELECT COUNT(*) AS count FROM {quoted}"), &mut |row| {
            count = row.map_err(read_error)?.number("count").unwrap_or(0).unsigned_abs();
            Ok(())
        });
        // A table that the user may not read aborts the transaction. The rollback keeps its snapshot.
        if let (Err(_), Some(Connection::Postgres { connection, .. })) = (&result, &mut self.connection) {
            self.runtime.block_on(connection.execute("ROLLBACK TO reading")).map_err(read_error)?;
        }
        result.map(|()| count)
    }

    fn scan(&mut self, table: &str, order: &[&str], each: &mut RowCallback<'_>) -> Result<()> {
        let Some(quoted) = self.quoted_table_names.get(table) else { return Ok(()) };
        // MySQL's usual collations treat different names as equal, so sort by bytes.
        let is_mysql = matches!(self.connection, Some(Connection::MySql(_)));
        let key = |column: &&str| if is_mysql { format!("CAST({column} AS BINARY)") } else { column.to_string() };
        let order = if order.is_empty() {
            String::new()
        } else {
            format!(" ORDER BY {}", Vec::from_iter(order.iter().map(key)).join(", "))
        };
        self.query(format!("SELECT * FROM {quoted}{order}"), each)
    }
}
