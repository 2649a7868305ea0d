//! Checks at start-up that Vesta can work with a PostgreSQL server: its pooler, its version and its encoding.

use sqlx::{Executor, PgConnection, Row};

use super::postgres::Server;
use super::session::PoolMode;
use super::{OPERATION_TIMEOUT, with_timeout};
use crate::fault::{DatabaseFault, TRANSACTION_POOLER};

/// The oldest supported major version.
const MAJOR_VERSION_MIN: i32 = 14;

impl Server {
    /// A connection without the timeouts and planner settings, if the server meets the requirements.
    pub(crate) async fn connect_checked(&self) -> Result<PgConnection, DatabaseFault> {
        let mut connection = self.connect_unconfigured().await?;
        let properties = with_timeout(OPERATION_TIMEOUT, "a query", Properties::read(&mut connection)).await?;
        properties.check().map_err(DatabaseFault::Unsuitable)?;
        if self.session.pool_mode == PoolMode::Session {
            let mut second = self.connect_unconfigured().await?;
            if with_timeout(OPERATION_TIMEOUT, "a query", pooler_shares_backends(&mut connection, &mut second)).await? {
                return Err(DatabaseFault::Unsuitable(TRANSACTION_POOLER.into()));
            }
        }
        Ok(connection)
    }
}

struct Properties {
    major_version: i32,
    encoding: String,
}

impl Properties {
    /// Uses a transaction of two round trips, which a pooler in statement mode refuses.
    async fn read(connection: &mut PgConnection) -> sqlx::Result<Self> {
        let sql =
            "BEGIN; SELECT current_setting('server_version_num')::integer / 10000, current_setting('server_encoding')";
        let row = connection.fetch_one(sql).await?;
        connection.execute("COMMIT").await?;
        Ok(Self { major_version: row.try_get(0)?, encoding: row.try_get(1)? })
    }

    fn check(&self) -> Result<(), String> {
        let Self { major_version, encoding } = self;
        if *major_version < MAJOR_VERSION_MIN {
            return Err(format!(
                "it runs PostgreSQL {major_version}, and Vesta needs {MAJOR_VERSION_MIN} or later. Upgrade PostgreSQL, for example \
                 with pg_upgrade"
            ));
        }
        // SQL_ASCII stores bytes without conversion.
        if !["UTF8", "SQL_ASCII"].contains(&encoding.as_str()) {
            return Err(format!(
                "its encoding is {encoding}, which cannot store all addresses and names. Create the database with ENCODING 'UTF8'"
            ));
        }
        Ok(())
    }
}

/// Whether a connection pooler moves connections between PostgreSQL backend processes. In session mode, each keeps its
/// own backend.
async fn pooler_shares_backends(first: &mut PgConnection, second: &mut PgConnection) -> Result<bool, sqlx::Error> {
    async fn backend_pid(connection: &mut PgConnection) -> Result<i32, sqlx::Error> {
        connection.fetch_one("SELECT pg_backend_pid()").await?.try_get(0)
    }
    let first_pid = backend_pid(first).await?;
    let first_pid_again = backend_pid(first).await?;
    let second_pid = backend_pid(second).await?;
    if first_pid != first_pid_again || first_pid == second_pid {
        return Ok(true);
    }
    // A pooler may move a connection only after the other one has been used, so ask both again.
    Ok(backend_pid(first).await? != first_pid || backend_pid(second).await? != second_pid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_older_major_versions_are_refused() {
        let check = |major_version| Properties { major_version, encoding: "UTF8".into() }.check();
        assert!(check(13).unwrap_err().contains("PostgreSQL 13, and Vesta needs 14"));
        assert_eq!([check(14), check(19)], [Ok(()), Ok(())]);
    }
}
