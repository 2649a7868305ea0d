//! Tests URLs with several hosts, and the move from one host to another.

use std::time::Duration;

use sqlx::{Executor, Row};
use tokio::net::TcpListener;
use vesta_engine::Store;
use vesta_storage::backup::PostgresDatabase;
use vesta_storage::{OpenError, PoolMode, PostgresConnector, PostgresOptions, SqlStore};

use crate::own_server::{OwnServer, status_text, wait_until};
use crate::support::{TestDatabase, create_account};

#[test]
fn invalid_host_lists_are_refused_without_the_password() {
    for (rest, cause) in [
        ("a,b/db?port=1,2,3", "3 ports for 2 hosts"),
        ("a,b/db?hostaddr=127.0.0.1", "1 values of hostaddr"),
        ("a:1,b:x/db", "invalid port"),
        ("a,[::1/db", "IPv6"),
        ("a,b/db?target_session_attrs=writable", "must be any"),
        ("a,b/db?target_session_attrs=standby", "storage.replica_url"),
        ("a,b/db?load_balance_hosts=yes", "disable or random"),
        ("a,b/db?connect_timeout=soon", "seconds"),
        ("hush,hush/hush@a/db", "%2F"),
    ] {
        let error =
            SqlStore::validate_postgres_url(&format!("postgres://ann:hush@{rest}")).expect_err(rest).to_string();
        assert!(error.contains(cause) && !error.contains("hush"), "{rest}: {error}");
    }
}

/// Whether `url` leads to a standby.
async fn reaches_standby(url: &str) -> Result<bool, OpenError> {
    let connector = PostgresConnector::new(url, None)?;
    Ok(connector.connect().await?.fetch_one("SELECT pg_is_in_recovery()").await.expect("a row").get(0))
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn hosts_are_chosen_as_by_libpq_and_the_store_follows_the_primary() {
    let primary = OwnServer::start();
    let standby = primary.start_standby();
    check_url_forms(&primary, &standby).await;
    check_session_attributes(&primary, &standby).await;

    let url = format!("postgres://vesta:hush@{},{}/postgres", standby.address(), primary.address());
    let store = SqlStore::open_postgres(&url, PostgresOptions::default()).await.expect("opens");
    wait_until(async || store.check_durability().await.is_ok()).await;
    let romeo = create_account(&store, "romeo@montague.example").await;
    let mut backup = PostgresDatabase::connect(&url, &PostgresOptions::default()).await.expect("connects");
    backup.record_backup(crate::support::NOW).await.expect("a backup prefers the primary");
    drop(backup);
    check_restore_connection(&url).await;

    // This demotion leaves the connections open.
    primary.set("default_transaction_read_only", "on").await;
    let error =
        reaches_standby(&format!("{url}?target_session_attrs=read-write")).await.expect_err("no host").to_string();
    assert!(error.contains(&format!("{}: the server is a read-only standby", standby.address())), "{error}");
    assert!(
        error.contains(&format!("{}: the server is read-only", primary.address())) && !error.contains("hush"),
        "{error}"
    );
    standby.run_script(&["promote"]);
    let juliet = create_account(&store, "juliet@capulet.example").await;
    assert_eq!((store.account_exists(&romeo).await, store.account_exists(&juliet).await), (Ok(true), Ok(true)));
    assert_eq!(status_text(&store, "primary").await, standby.address());
    wait_until(async || {
        primary.holds("SELECT count(*) = 0 FROM pg_stat_activity WHERE application_name = 'vesta'").await
    })
    .await;
    store.close().await;
}

/// `url` lists a standby first.
async fn check_restore_connection(url: &str) {
    let url = format!("{url}?target_session_attrs=prefer-standby");
    let options = PostgresOptions { pool_mode: PoolMode::Transaction, ..PostgresOptions::default() };
    let mut target = PostgresDatabase::connect_writable(&url, &options).await.expect("connects");
    target.is_in_use().await.expect("the pool leads to the primary");
    target.record_backup(crate::support::NOW).await.expect("the connection is writable");
}

async fn check_url_forms(primary: &OwnServer, standby: &OwnServer) {
    let port = primary.port;
    let other = standby.port;
    let socket = primary.directory().display().to_string();
    for form in [
        format!("[::1]:{other},127.0.0.1:{port}/postgres?"),
        format!("/postgres?host=127.0.0.1,{socket}&port={other},{port}&"),
        format!("/postgres?host=/missing,127.0.0.1&port={port}&"),
        format!("127.0.0.1:{other},{}:{port}/postgres?", socket.replace('/', "%2F")),
        format!("a.invalid:{other},b.invalid:{port}/postgres?hostaddr=127.0.0.1,127.0.0.1&"),
    ] {
        let url = format!("postgres://vesta:a,b@{form}target_session_attrs=primary");
        assert_eq!(reaches_standby(&url).await, Ok(false), "{url}");
    }
}

async fn check_session_attributes(primary: &OwnServer, standby: &OwnServer) {
    let primary_first = format!("{},{}", primary.address(), standby.address());
    let standby_first = format!("{},{}", standby.address(), primary.address());
    for (hosts, value, is_standby) in [
        (&standby_first, "any", true),
        (&standby_first, "read-write", false),
        (&primary_first, "read-only", true),
        (&primary_first, "standby", true),
        (&primary_first, "prefer-standby", true),
        (&primary.address(), "prefer-standby", false),
    ] {
        let url = format!("postgres://vesta@{hosts}/postgres?target_session_attrs={value}");
        assert_eq!(reaches_standby(&url).await, Ok(is_standby), "{url}");
    }
    let balanced = format!("postgres://vesta@{primary_first}/postgres?load_balance_hosts=random");
    wait_until(async || reaches_standby(&balanced).await == Ok(true)).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn silent_first_host_delays_only_the_first_connection() {
    let database = TestDatabase::postgres().await;
    let silent = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = database.url().replace('@', &format!("@{},", silent.local_addr().expect("an address")));
    let connector = PostgresConnector::new(&format!("{url}&connect_timeout=2"), None).expect("a valid URL");
    wait_until(async || connector.connect().await.is_ok()).await;

    // Nobody dials the silent host, unless the machine is so busy that the attempts overlap.
    let was_dialed = async || tokio::time::timeout(Duration::from_millis(20), silent.accept()).await.is_ok();
    wait_until(async || {
        while was_dialed().await {}
        connector.connect().await.is_ok() && !was_dialed().await
    })
    .await;
    database.remove().await;
}
