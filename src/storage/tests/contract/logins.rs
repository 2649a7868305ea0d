//! The login history and the activity of a large site on PostgreSQL, which are appended.

use std::time::SystemTime;

use sqlx::{AssertSqlSafe, Connection, Executor, PgConnection, Row};
use vesta_engine::rename::Rename;
use vesta_engine::{Store, Timestamp};
use vesta_storage::SqlStore;
use vesta_storage::administration::logins::StoredLogin;
use vesta_storage::backup::PostgresDatabase;

use crate::own_server::OwnServer;
use crate::support::{LEADER_FENCE, TestDatabase, jid};

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;
const DOMAIN: &str = "a.example";

/// A store with the accounts `1@a.example`, `2@a.example` and so on.
struct Site {
    store: SqlStore,
    operator: PgConnection,
    /// Partitions follow the database's clock, so this is the real day's first hour.
    morning: u64,
}

impl Site {
    async fn open(url: &str, accounts: u32) -> Self {
        let store = SqlStore::open_postgres(url, Default::default()).await.expect("the store opens");
        let mut operator = PgConnection::connect(url).await.expect("the server answers");
        let sql = format!(
            "INSERT INTO accounts (account, domain, created_at) \
             SELECT n || '@{DOMAIN}', '{DOMAIN}', 0 FROM generate_series(1, {accounts}) n; \
             INSERT INTO logs (account) SELECT account FROM accounts; \
             INSERT INTO account_activity SELECT account, domain, 1, 'old' FROM accounts"
        );
        operator.execute(AssertSqlSafe(sql)).await.expect("the accounts are created");
        let now = SystemTime::UNIX_EPOCH.elapsed().expect("a time after 1970").as_millis() as u64;
        Self { store, operator, morning: now - now % DAY_MS + 1_000 }
    }

    async fn number(&mut self, sql: &str) -> i64 {
        self.operator.fetch_one(AssertSqlSafe(format!("SELECT ({sql})::bigint"))).await.expect(sql).get(0)
    }

    /// The outcome and the number of attempts of each entry.
    async fn history(&self, account: &str) -> Vec<(String, u64)> {
        let entries = self.store.logins(&jid(account)).await.expect("reads");
        Vec::from_iter(entries.into_iter().map(|it| (it.outcome, it.attempts)))
    }

    async fn record_activity(&self, account: u32, at: u64) {
        self.store.record_activity(&[(format!("{account}@{DOMAIN}"), "new".into())], at).await.expect("writes");
    }
}

fn login(account: u32, outcome: &str, last_at: u64) -> StoredLogin {
    StoredLogin {
        account: format!("{account}@{DOMAIN}"),
        address: "192.0.2.1".into(),
        method: "PLAIN".into(),
        outcome: outcome.into(),
        attempts: 1,
        last_at,
        was_delayed: false,
        generation: 0,
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn login_after_a_checkpoint_writes_at_most_5_kb_of_wal() {
    let server = OwnServer::start();
    server.set("full_page_writes", "on").await;
    server.set("autovacuum", "off").await;
    let mut site = Site::open(&server.url(), 20_000).await;
    let earlier = Vec::from_iter((1..=20_000).map(|account| login(account, "success", site.morning)));
    site.store.add_logins(&earlier).await.expect("writes");
    // With checksums, the default since PostgreSQL 18, the first read of a new row logs its whole page. A real site's
    // rows are not new.
    site.operator.execute("VACUUM").await.expect("the site is vacuumed");
    server.execute("CHECKPOINT").await;

    let position = "pg_current_wal_insert_lsn() - '0/0'";
    let before = site.number(position).await;
    for account in (1..=100).map(|number| number * 199) {
        let logins = ["wrong-password", "success"].map(|outcome| login(account, outcome, site.morning + 1));
        site.store.add_logins(&logins).await.expect("writes");
        site.record_activity(account, site.morning + 1).await;
    }
    site.store.apply_activity(site.morning + 60_000, site.morning, 1_000).await.expect("writes");
    let bytes = (site.number(position).await - before) / 100;
    assert!(bytes <= 5_000, "a login writes {bytes} bytes");
    site.store.close().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn appended_history_is_merged_bounded_and_expired() {
    let database = TestDatabase::postgres().await;
    let mut site = Site::open(&database.url(), 3_000).await;
    let morning = site.morning;
    // Yesterday has no partition.
    site.store
        .add_logins(&[login(1, "locked", morning - HOUR_MS), login(1, "success", morning)])
        .await
        .expect("writes");
    for number in 1..=99 {
        site.store.add_logins(&[login(1, "wrong-password", morning + number)]).await.expect("writes");
    }
    let expected = [("wrong-password".into(), 99), ("success".into(), 1), ("locked".into(), 1)];
    assert_eq!(site.history("1@a.example").await, expected);
    assert_eq!(site.number("SELECT COUNT(*) FROM login_attempts").await, 30);

    let from_address = |host| StoredLogin { address: format!("192.0.2.{host}"), ..login(2, "locked", morning + host) };
    site.store.add_logins(&[login(2, "success", morning)]).await.expect("writes");
    site.store.add_logins(&Vec::from_iter((1..=40).map(from_address))).await.expect("writes");
    let entries = site.store.logins(&jid("2@a.example")).await.expect("reads");
    assert_eq!(entries.len(), 26);
    assert_eq!((entries[0].address.as_str(), entries[25].outcome.as_str()), ("192.0.2.40", "success"));

    while site.store.delete_logins_before(morning).await.expect("deletes") {}
    assert_eq!(site.history("1@a.example").await, expected[..2]);
    while site.store.delete_logins_before(u64::MAX).await.expect("deletes") {}
    assert_eq!(site.history("1@a.example").await, []);
    assert_eq!(site.number("SELECT COUNT(*) FROM archive_partitions('login_attempts')").await, 0);
    site.store.close().await;
    database.remove().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn appended_history_follows_renames_removals_and_backups() {
    let database = TestDatabase::postgres().await;
    let mut site = Site::open(&database.url(), 3_000).await;
    for time in [site.morning, site.morning + 1] {
        site.store.add_logins(&[1, 2].map(|account| login(account, "success", time))).await.expect("writes");
    }
    let rename = Rename { old: jid("1@a.example"), new: jid("ann@a.example") };
    let renamed = site.store.begin_rename(LEADER_FENCE, &rename, Vec::new(), Timestamp(site.morning)).await;
    assert_eq!(renamed, Ok(true));
    assert_eq!(site.history("ann@a.example").await, [("success".into(), 2)]);
    database.execute("DELETE FROM accounts WHERE account = '2@a.example'").await;
    assert_eq!(site.number("SELECT COUNT(*) FROM login_attempts").await, 2);

    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("backup.sqlite");
    let mut source = PostgresDatabase::connect(&database.url(), &Default::default()).await.expect("connects");
    assert_eq!(source.snapshot(&file).await.expect("copies"), [""; 0]);
    site.store.add_logins(&[login(3, "success", site.morning)]).await.expect("writes");
    source.restore(&file).await.expect("restores");
    assert_eq!(site.history("ann@a.example").await, [("success".into(), 2)]);
    assert_eq!(site.history("3@a.example").await, []);
    site.store.close().await;
    database.remove().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn activity_is_applied_once_a_day_and_counts_for_its_own_day() {
    let database = TestDatabase::postgres().await;
    let mut site = Site::open(&database.url(), 3_000).await;
    let morning = site.morning;
    let today = morning / DAY_MS;
    let active = "SELECT COUNT(*) FROM account_states WHERE client = 'new'";
    for account in (1..=16).chain(1..=16) {
        site.record_activity(account, morning).await;
    }
    database.execute("DELETE FROM accounts WHERE account = '16@a.example'").await;
    site.store.apply_activity(morning + HOUR_MS / 2, morning, 1_000).await.expect("writes");
    assert!((1..15).contains(&site.number(active).await));
    site.store.apply_activity(morning + HOUR_MS, morning, 1_000).await.expect("writes");
    assert_eq!(site.number(active).await, 15);

    // A later login changes no row of its account, and is shown nevertheless.
    site.record_activity(1, morning + HOUR_MS).await;
    assert_eq!(site.number("SELECT COUNT(*) FROM pending_activity").await, 0);
    site.store.add_logins(&[login(1, "success", morning + HOUR_MS)]).await.expect("writes");
    let user = site.store.user(&jid("1@a.example")).await.expect("reads").expect("an account");
    assert_eq!(user.last_seen_at, Some(morning + HOUR_MS));

    site.record_activity(20, morning + DAY_MS - 60_000).await;
    site.store.roll_up_statistics(DOMAIN, today).await.expect("writes");
    let tomorrow = morning + DAY_MS + HOUR_MS;
    site.store.apply_activity(tomorrow, tomorrow, 1_000).await.expect("writes");
    let totals = site.store.daily_totals(DOMAIN, today).await.expect("reads");
    assert_eq!(totals[&(today, "daily_active".to_owned())], 16);
    site.store.close().await;
    database.remove().await;
}

/// A restore puts appended attempts into `login_history`.
#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn last_seen_follows_a_login_that_is_not_appended() {
    let database = TestDatabase::postgres().await;
    let site = Site::open(&database.url(), 10).await;
    let at_console = StoredLogin { method: "console".into(), ..login(1, "success", site.morning + 2) };
    let logins = [login(1, "success", site.morning), login(1, "locked", site.morning + 1), at_console];
    site.store.add_logins(&logins).await.expect("writes");
    let user = site.store.user(&jid("1@a.example")).await.expect("reads").expect("exists");
    assert_eq!(user.last_seen_at, Some(site.morning));
    site.store.close().await;
    database.remove().await;
}
