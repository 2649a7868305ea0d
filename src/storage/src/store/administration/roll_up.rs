//! Derives the hosts' daily statistics from the counts that triggers maintain. Each statement serves many hosts, and
//! writes only the figures that have changed.

use std::sync::LazyLock;

use serde_json::json;
use vesta_engine::StoreError;

use crate::store::SqlStore;

/// Bounds the duration of a statement.
const HOSTS_PER_STATEMENT: usize = 1_000;

/// Stores those rows of the table `totals` that differ from the stored ones.
const STORE_TOTALS: &str = "INSERT INTO statistics (domain, metric, day, subject, value) \
    SELECT host, name, of_day, about, amount FROM totals WHERE amount <> COALESCE((SELECT value FROM statistics \
    WHERE domain = host AND metric = name AND day = of_day AND subject = about), -1) \
    ON CONFLICT (domain, metric, day, subject) DO UPDATE SET value = excluded.value";

/// A statement on the hosts in the JSON array `$1` and the day `$2`.
struct Statement {
    postgres: String,
    sqlite: String,
}

impl Statement {
    /// `rest` makes the text that follows the table `hosts`. It gets the condition that `domain` is one of them.
    fn new(rest: impl Fn(&str) -> String) -> Self {
        let postgres = rest("domain = ANY (ARRAY(SELECT host FROM hosts))");
        let sqlite = rest("domain IN (SELECT host FROM hosts)");
        Self {
            postgres: format!("WITH hosts (host) AS (SELECT json_array_elements_text($1::json)) {postgres}"),
            sqlite: format!("WITH hosts (host) AS (SELECT value FROM json_each($1)) {sqlite}"),
        }
    }
}

/// Stores the numbers of all, new and active accounts. Each row of `figures` names a statistic and its day, and then
/// the counter and the range of days that it sums. Yesterday's new accounts are recounted, because some may have been
/// created after yesterday's last roll-up.
static STORE_ACCOUNTS: LazyLock<Statement> = LazyLock::new(|| {
    let totals = ", figures (name, of_day, counted, first_day, last_day) AS (VALUES ('accounts', $2, 'accounts', 0, 0), \
        ('new_accounts', $2, 'created', $2, $2), ('new_accounts', $2 - 1, 'created', $2 - 1, $2 - 1), \
        ('daily_active', $2, 'seen', $2, $2 + 1), ('monthly_active', $2, 'seen', $2 - 29, $2 + 1)), \
        totals AS MATERIALIZED (SELECT host, name, of_day, '' AS about, (SELECT COALESCE(SUM(value), 0) FROM account_counts \
        WHERE domain = host AND metric = counted AND day BETWEEN first_day AND last_day) AS amount FROM hosts, figures)";
    Statement::new(|_| format!("{totals} {STORE_TOTALS}"))
});

static STORE_CLIENTS: LazyLock<Statement> =
    LazyLock::new(|| Statement::new(|is_host| format!("{} {STORE_TOTALS}", client_totals(is_host))));

static DELETE_UNUSED_CLIENTS: LazyLock<Statement> = LazyLock::new(|| {
    Statement::new(|is_host| {
        let totals = client_totals(is_host);
        format!(
            "{totals} DELETE FROM statistics WHERE (domain, metric, day, subject) IN (SELECT * FROM ( \
             SELECT domain, metric, day, subject FROM statistics WHERE {is_host} AND metric = 'client' AND day = $2 \
             EXCEPT SELECT host, name, of_day, about FROM totals) unused)"
        )
    })
});

/// Keeps only each host's 100 busiest rooms.
static TRIM_ROOMS: LazyLock<Statement> = LazyLock::new(|| {
    Statement::new(|is_host| {
        format!(
            "DELETE FROM statistics WHERE (domain, metric, day, subject) IN (SELECT domain, metric, day, subject FROM ( \
             SELECT domain, metric, day, subject, row_number() OVER (PARTITION BY domain ORDER BY value DESC) AS place \
             FROM statistics WHERE {is_host} AND metric = 'room' AND day = $2) ranked WHERE place > 100)"
        )
    })
});

/// The table `totals` with the numbers of users of each host's 100 most used clients, over the last 30 days.
fn client_totals(is_host: &str) -> String {
    format!(
        ", used AS MATERIALIZED (SELECT domain, client, SUM(value) AS amount FROM account_counts \
         WHERE {is_host} AND metric = 'seen' AND day BETWEEN $2 - 29 AND $2 + 1 GROUP BY domain, client HAVING SUM(value) > 0), \
         totals AS (SELECT domain AS host, 'client' AS name, $2 AS of_day, client AS about, amount FROM (SELECT *, \
         row_number() OVER (PARTITION BY domain ORDER BY amount DESC, client) AS place FROM used) ranked WHERE place <= 100)"
    )
}

impl SqlStore {
    /// Stores a host's account and client statistics for the day `today`.
    pub async fn roll_up_statistics(&self, host: &str, today: u64) -> Result<(), StoreError> {
        self.roll_up_hosts(&[host.to_owned()], today).await
    }

    /// Like [`SqlStore::roll_up_statistics`], for many hosts.
    pub async fn roll_up_hosts(&self, hosts: &[String], today: u64) -> Result<(), StoreError> {
        for batch in hosts.chunks(HOSTS_PER_STATEMENT) {
            let hosts = json!(batch).to_string();
            run(self, &STORE_ACCOUNTS, &hosts, today).await?;
            run(self, &STORE_CLIENTS, &hosts, today).await?;
            run(self, &DELETE_UNUSED_CLIENTS, &hosts, today).await?;
            run(self, &TRIM_ROOMS, &hosts, today - 1).await?;
        }
        Ok(())
    }
}

async fn run(store: &SqlStore, statement: &'static Statement, hosts: &str, day: u64) -> Result<(), StoreError> {
    let sql = store.for_dialect(&statement.postgres, &statement.sqlite);
    store.query(sql, &[hosts.into(), day.into()]).await.map(drop)
}
