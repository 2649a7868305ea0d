//! The part of the login history that a large site on PostgreSQL appends to the table `login_attempts`.
//!
//! After a checkpoint, PostgreSQL logs the whole page at its first change. An update of `login_history` changes pages
//! that belong to one account, and so logs about 20 kB. Appended rows share their pages, and expire with their
//! partition.
//!
//! `login_history` bounds each account's rows, and this table does not. So an account's attempts go there once they are
//! frequent, when its pages are dirty anyway. So do attempts whose time has no partition.

use std::ops::Range;
use std::sync::LazyLock;
use std::sync::atomic::Ordering;

use tracing::{debug, warn};
use vesta_engine::StoreError;
use vesta_xmpp::BareJid;

use super::logins::{HOUR_MS, StoredLogin, input_columns, input_values};
use crate::database::{BulkStatement, Database, Profile, Row};
use crate::fault::DatabaseFault;
use crate::store::SqlStore;

/// GIN supports only bitmap scans.
const BY_OWNER: Profile = Profile { settings: &[("enable_bitmapscan", "on")], ..Profile::DEFAULT };

static APPEND_ROWS: LazyLock<BulkStatement> = LazyLock::new(|| {
    let sql = "INSERT INTO login_attempts (owner, address, method, outcome, attempts, last_at, was_delayed, generation) \
               SELECT number, address, method, outcome, attempts, last_at, was_delayed, generation FROM rows, \
               LATERAL (SELECT number FROM logs WHERE account = name LIMIT 1) l \
               WHERE (SELECT created_at FROM accounts WHERE account = name) <= last_at";
    BulkStatement::new(&input_columns(), sql)
});

impl SqlStore {
    /// Divides attempts into those to append, and those for `login_history`.
    pub(super) async fn choose_appended<'a>(
        &self,
        logins: &'a [StoredLogin],
    ) -> Result<(Vec<&'a StoredLogin>, Vec<&'a StoredLogin>), StoreError> {
        if !self.has_many_accounts().await? {
            return Ok((Vec::new(), Vec::from_iter(logins)));
        }
        let mut partitions = self.login_partitions().await?;
        let end = partitions.last().map_or(0, |times| times.end);
        if logins.iter().any(|login| login.last_at >= end) {
            self.add_login_partition().await?;
            partitions = self.login_partitions().await?;
        }
        let has_partition = |login: &StoredLogin| partitions.iter().any(|times| times.contains(&login.last_at));
        let mut counts = self.login_appender.counts.lock();
        Ok(logins
            .iter()
            .partition(|login| has_partition(login) && counts.admit(&login.account, login.last_at / HOUR_MS)))
    }

    pub(super) async fn append_logins(&self, logins: &[&StoredLogin]) -> Result<(), StoreError> {
        if !logins.is_empty() {
            self.reader.ready_database()?.fetch_bulk_rows(&APPEND_ROWS, &input_values(logins)).await?;
        }
        Ok(())
    }

    /// An account's appended rows, with the columns of `login_history`.
    pub(super) async fn appended_logins(&self, account: &BareJid) -> Result<Vec<Row>, StoreError> {
        let database @ Database::Postgres(_) = self.reader.ready_database()? else { return Ok(Vec::new()) };
        let sql = "SELECT address, method, outcome, attempts, last_at, was_delayed, generation FROM login_attempts \
                   WHERE ARRAY[owner] && ARRAY(SELECT number FROM logs WHERE account = $1)";
        Ok(database.fetch_rows_with(&BY_OWNER, sql, &[account.as_str().into()]).await?)
    }

    /// Drops the partitions that end by `time`. If they are in use, as during a backup, a later call drops them.
    pub(super) async fn drop_login_partitions(&self, time: u64) -> Result<(), StoreError> {
        let database @ Database::Postgres(_) = self.reader.ready_database()? else { return Ok(()) };
        if self.login_partitions().await?.iter().all(|times| times.end > time) {
            return Ok(());
        }
        match database.fetch_rows("SELECT drop_login_partitions($1)", &[time.into()]).await {
            Ok(_) => {}
            Err(DatabaseFault::Contended(reason)) => debug!(reason, "cannot drop expired login attempts yet"),
            Err(fault) => return Err(fault.into()),
        }
        Ok(())
    }

    /// The times that the partitions cover, in order.
    async fn login_partitions(&self) -> Result<Vec<Range<u64>>, StoreError> {
        let rows = self.query("SELECT lower_id, upper_id FROM archive_partitions('login_attempts')", &[]).await?;
        rows.iter().map(|row| Ok(row.number("lower_id")?..row.number("upper_id")?)).collect()
    }

    /// Only logs a failure, because the attempts can go to `login_history` instead.
    async fn add_login_partition(&self) -> Result<(), StoreError> {
        let outcome = self.reader.ready_database()?.fetch_rows("SELECT add_login_partition()", &[]).await;
        let has_failed_before = self.login_appender.lacks_partition.swap(outcome.is_err(), Ordering::Relaxed);
        if let Err(reason) = outcome
            && !has_failed_before
        {
            warn!(%reason, "cannot add a partition to the login history; logins cost the database more meanwhile");
        }
        Ok(())
    }
}
