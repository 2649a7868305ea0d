//! The login history. Times are milliseconds since 1970.
//!
//! The table `login_history` has one row for each entry. A large site appends most attempts to `login_attempts`
//! instead, and a read merges both.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use vesta_engine::StoreError;
use vesta_xmpp::BareJid;

use crate::database::ColumnType::{Boolean, Integer, Text};
use crate::database::{BulkStatement, ColumnType, Row, Value};
use crate::store::SqlStore;

/// An account keeps this many rows of successes and as many of failures, so that a flood of failures cannot hide a
/// success.
const ROWS_PER_KIND_MAX: usize = 25;
const SUCCESS: &str = "success";
pub(super) const HOUR_MS: u64 = 3_600_000;

/// Login attempts with the same account, address, method and outcome.
#[derive(Clone, Debug)]
pub struct StoredLogin {
    /// The account's bare JID.
    pub account: String,
    /// The client's IP address.
    pub address: String,
    /// The SASL mechanism or the web front end.
    pub method: String,
    /// `success`, or the cause of the failure.
    pub outcome: String,
    /// The number of attempts.
    pub attempts: u64,
    /// The time of the last attempt.
    pub last_at: u64,
    /// Whether earlier failures delayed the last attempt.
    pub was_delayed: bool,
    /// The account's credential generation at the last attempt, if that failed.
    pub generation: u64,
}

/// The input of a bulk statement that adds attempts.
pub(super) fn input_columns() -> Vec<(&'static str, ColumnType)> {
    let texts = ["name", "address", "method", "outcome"].map(|it| (it, Text));
    let numbers = ["attempts", "last_at", "was_delayed", "generation"].map(|it| (it, Integer));
    [texts, numbers].concat()
}

/// The values for [`input_columns`].
pub(super) fn input_values<'a>(logins: &[&'a StoredLogin]) -> Vec<Value<'a>> {
    let mut values = Vec::new();
    for login in logins {
        let texts = [&login.account, &login.address, &login.method, &login.outcome];
        let numbers = [login.attempts, login.last_at, login.was_delayed.into(), login.generation];
        values.extend(texts.map(|text| Value::Text(text)));
        values.extend(numbers.map(Value::from_u64));
    }
    values
}

/// Merges one account's rows into entries, and keeps the newest of each kind. They are returned newest first.
fn to_entries(mut rows: Vec<StoredLogin>) -> Vec<StoredLogin> {
    rows.sort_by_key(|it| std::cmp::Reverse(it.last_at));
    let mut entries = Vec::<StoredLogin>::new();
    let mut positions = BTreeMap::<_, usize>::new();
    let mut successes = 0;
    let mut failures = 0;
    for row in rows {
        let key = (row.last_at / HOUR_MS, row.address.clone(), row.method.clone(), row.outcome.clone());
        let count = if row.outcome == SUCCESS { &mut successes } else { &mut failures };
        if let Some(&position) = positions.get(&key) {
            entries[position].attempts += row.attempts;
        } else if *count < ROWS_PER_KIND_MAX {
            *count += 1;
            positions.insert(key, entries.len());
            entries.push(row);
        }
    }
    entries
}

/// Skips accounts that are being removed or renamed, which rules out deadlocks and violations of the foreign key.
const LOCK_ACCOUNT: &str =
    "LATERAL (SELECT account, created_at FROM accounts WHERE account = rows.name FOR KEY SHARE SKIP LOCKED) a";

/// Adds attempts to the row of their hour. The row's time, delay and generation are those of the latest attempt.
static ADD_ROWS: LazyLock<BulkStatement> = LazyLock::new(|| {
    let keep_later = ["last_at", "was_delayed", "generation"]
        .map(|it| format!("{it} = CASE WHEN excluded.last_at < h.last_at THEN h.{it} ELSE excluded.{it} END"))
        .join(", ");
    let statement = |accounts: &str| {
        format!(
            "INSERT INTO login_history AS h (account, hour, address, method, outcome, attempts, last_at, was_delayed, generation) \
             SELECT name, last_at / {HOUR_MS}, address, method, outcome, SUM(attempts), MAX(last_at), MAX(was_delayed), MAX(rows.generation) \
             FROM rows CROSS JOIN {accounts} WHERE a.account = name AND a.created_at <= last_at \
             GROUP BY 1, 2, 3, 4, 5 ORDER BY 1, 2, 3, 4, 5 \
             ON CONFLICT (account, hour, address, method, outcome) DO UPDATE SET attempts = h.attempts + excluded.attempts, {keep_later}"
        )
    };
    BulkStatement::per_dialect(&input_columns(), &statement(LOCK_ACCOUNT), &statement("accounts a"))
});

/// Deletes an account's successes or failures beyond the newest [`ROWS_PER_KIND_MAX`].
static DELETE_SURPLUS_ROWS: LazyLock<BulkStatement> = LazyLock::new(|| {
    let newest_first = format!(
        "FROM login_history WHERE account = name AND (outcome = '{SUCCESS}') = is_success ORDER BY hour DESC, last_at DESC"
    );
    let postgres = format!(
        "DELETE FROM login_history WHERE ctid = ANY (ARRAY(SELECT ctid FROM login_history WHERE ctid = ANY (ARRAY(\
         SELECT id FROM rows, LATERAL (SELECT ctid AS id {newest_first} OFFSET {ROWS_PER_KIND_MAX}) surplus)) FOR UPDATE SKIP LOCKED))"
    );
    let sqlite = format!(
        "DELETE FROM login_history WHERE rowid IN (SELECT h.rowid FROM rows CROSS JOIN login_history h \
         WHERE h.rowid IN (SELECT rowid {newest_first} LIMIT -1 OFFSET {ROWS_PER_KIND_MAX}))"
    );
    BulkStatement::per_dialect(&[("name", Text), ("is_success", Boolean)], &postgres, &sqlite)
});

impl SqlStore {
    /// Adds attempts. An attempt is ignored unless its account existed at the time.
    pub async fn add_logins(&self, logins: &[StoredLogin]) -> Result<(), StoreError> {
        if logins.is_empty() {
            return Ok(());
        }
        let (appended, others) = self.choose_appended(logins).await?;
        self.append_logins(&appended).await?;
        self.update_history(&others).await
    }

    /// Adds attempts to `login_history`, and deletes their accounts' surplus rows.
    async fn update_history(&self, logins: &[&StoredLogin]) -> Result<(), StoreError> {
        if logins.is_empty() {
            return Ok(());
        }
        let database = self.reader.ready_database()?;
        database.fetch_bulk_rows(&ADD_ROWS, &input_values(logins)).await?;

        let grown_lists = BTreeSet::from_iter(logins.iter().map(|login| (&login.account, login.outcome == SUCCESS)));
        let mut values = Vec::new();
        for (account, is_success) in grown_lists {
            values.extend([Value::Text(account), Value::Boolean(is_success)]);
        }
        database.fetch_bulk_rows(&DELETE_SURPLUS_ROWS, &values).await?;
        Ok(())
    }

    /// An account's login history, newest first.
    pub async fn logins(&self, account: &BareJid) -> Result<Vec<StoredLogin>, StoreError> {
        let sql = "SELECT address, method, outcome, attempts, last_at, was_delayed, generation FROM login_history \
                   WHERE account = $1";
        let read = |row: &Row| {
            Ok(StoredLogin {
                account: account.to_string(),
                address: row.text("address")?,
                method: row.text("method")?,
                outcome: row.text("outcome")?,
                attempts: row.number("attempts")?,
                last_at: row.number("last_at")?,
                was_delayed: row.number("was_delayed")? != 0,
                generation: row.number("generation")?,
            })
        };
        let mut rows = self.query(sql, &[account.as_str().into()]).await?;
        rows.extend(self.appended_logins(account).await?);
        Ok(to_entries(rows.iter().map(read).collect::<Result<_, StoreError>>()?))
    }

    /// The time of an account's last login with a client. SASL mechanisms are in upper case.
    pub(super) async fn last_xmpp_login(&self, account: &BareJid) -> Result<Option<u64>, StoreError> {
        let is_xmpp_login = |it: &StoredLogin| it.outcome == SUCCESS && !it.method.starts_with(char::is_lowercase);
        Ok(self.logins(account).await?.into_iter().find(is_xmpp_login).map(|login| login.last_at))
    }

    /// Deletes one batch of the rows that are older than `time`. Returns whether there were any. Appended rows are
    /// dropped once their whole partition is older.
    pub async fn delete_logins_before(&self, time: u64) -> Result<bool, StoreError> {
        let sql = self.for_dialect(
            "DELETE FROM login_history WHERE ctid = ANY (ARRAY(SELECT ctid FROM login_history WHERE hour <= $1 AND last_at < $2 \
             ORDER BY hour LIMIT 500 FOR UPDATE SKIP LOCKED)) RETURNING hour",
            "DELETE FROM login_history WHERE rowid IN (SELECT rowid FROM login_history WHERE hour <= $1 AND last_at < $2 \
             ORDER BY hour LIMIT 500) RETURNING hour",
        );
        let has_found_rows = !self.query(sql, &[(time / HOUR_MS).into(), time.into()]).await?.is_empty();
        if !has_found_rows {
            self.drop_login_partitions(time).await?;
        }
        Ok(has_found_rows)
    }
}
