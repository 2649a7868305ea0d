//! Tests a database that is unavailable: at start-up, during operation, and as a read-only standby. The tests reach
//! PostgreSQL through a relay that can be cut, so no server has to be killed.

use std::time::Duration;

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use vesta_engine::store::Change;
use vesta_engine::{Store, StoreError};
use vesta_storage::{OpenError, PostgresOptions, SqlStore};
use vesta_xmpp::BareJid;

use crate::support::{LEADER_FENCE, TestDatabase, create_account};

/// A TCP relay to the database server. While it is stopped, its port refuses connections.
struct TcpProxy {
    /// Keeps the kernel from giving the port to another socket while the relay is stopped.
    reserved_port: TcpSocket,
    target: String,
    running_tasks: Option<(CancellationToken, JoinSet<()>)>,
}

impl TcpProxy {
    /// Creates a relay to the database server, initially stopped. Also returns the database URL through the relay.
    async fn for_database(database: &TestDatabase) -> (Self, String) {
        let url = database.url();
        let address = url.split(['@', '/']).nth(3).expect("user@host:port").to_owned();
        let reserved_port = TcpSocket::new_v4().expect("a socket");
        reserved_port.set_reuseaddr(true).expect("a supported option");
        reserved_port.bind(([127, 0, 0, 1], 0).into()).expect("a port");
        let relay_url = url.replace(&address, &reserved_port.local_addr().expect("the socket is bound").to_string());
        (Self { reserved_port, target: address, running_tasks: None }, relay_url)
    }

    async fn start(&mut self) {
        let address = self.reserved_port.local_addr().expect("the socket is bound");
        let listener = TcpListener::bind(address).await.expect("the port is free");
        let stop = CancellationToken::new();
        let mut tasks = JoinSet::new();
        let target = self.target.clone();
        let stopped = stop.clone();
        tasks.spawn(async move {
            let mut relayed = JoinSet::new();
            while let Some(Ok((mut client, _))) = stopped.run_until_cancelled(listener.accept()).await {
                let target = target.clone();
                relayed.spawn(async move {
                    if let Ok(mut server) = TcpStream::connect(target).await {
                        let _ = copy_bidirectional(&mut client, &mut server).await;
                    }
                });
            }
        });
        self.running_tasks = Some((stop, tasks));
    }

    async fn stop(&mut self) {
        if let Some((stop, tasks)) = self.running_tasks.take() {
            stop.cancel();
            tasks.join_all().await;
        }
    }
}

/// Options that detect an unavailable database quickly, and wait for it to return.
fn long_timeout_options() -> PostgresOptions {
    PostgresOptions { connect_timeout: Duration::from_millis(300), ..PostgresOptions::default() }
}

/// Options that detect an unavailable database quickly, and give up.
fn short_timeout_options() -> PostgresOptions {
    PostgresOptions { patience: Duration::from_millis(300), ..long_timeout_options() }
}

/// Opens a store through a running relay, and creates an account.
async fn open_through_relay(options: PostgresOptions) -> (TestDatabase, TcpProxy, SqlStore, BareJid) {
    let database = TestDatabase::postgres().await;
    let (mut relay, url) = TcpProxy::for_database(&database).await;
    relay.start().await;
    let store = SqlStore::open_postgres(&url, options).await.expect("opens");
    let romeo = create_account(&store, "romeo@montague.example").await;
    (database, relay, store, romeo)
}

/// Pings until the database answers. Only the test runner's timeout bounds the wait.
async fn wait_until_available(store: &SqlStore) {
    while store.ping().await.is_err() {
        tokio::task::yield_now().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL: tests/run"]
async fn store_opens_without_its_database_and_connects_later() {
    let database = TestDatabase::postgres().await;
    let (mut relay, url) = TcpProxy::for_database(&database).await;
    let store = SqlStore::open_postgres(&url, short_timeout_options()).await.expect("opens despite the outage");
    assert!(matches!(store.ping().await, Err(StoreError::Unavailable(_))));
    assert!(matches!(
        store.write(LEADER_FENCE, &crate::support::jid("a@b"), Vec::new()).await,
        Err(StoreError::Unavailable(_))
    ));
    relay.start().await;
    wait_until_available(&store).await;
    create_account(&store, "romeo@montague.example").await;
    store.close().await;
    relay.stop().await;
    database.remove().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL: tests/run"]
async fn operations_fail_as_unavailable_during_an_outage_and_then_recover() {
    let (database, mut relay, store, romeo) = open_through_relay(short_timeout_options()).await;
    let put = |value: &'static str| vec![Change::DataPut { key: "k".into(), value: value.into() }];
    assert_eq!(store.write(LEADER_FENCE, &romeo, put("before")).await, Ok(()));

    relay.stop().await;
    assert!(matches!(store.write(LEADER_FENCE, &romeo, put("lost")).await, Err(StoreError::Unavailable(_))));
    assert!(matches!(store.data(&romeo, "k").await, Err(StoreError::Unavailable(_))));
    assert!(matches!(store.ping().await, Err(StoreError::Unavailable(_))));
    assert!(store.is_away());

    relay.start().await;
    wait_until_available(&store).await;
    assert!(!store.is_away());
    assert_eq!(store.data(&romeo, "k").await, Ok(Some("before".into())));
    assert_eq!(store.write(LEADER_FENCE, &romeo, put("after")).await, Ok(()));
    assert_eq!(store.data(&romeo, "k").await, Ok(Some("after".into())));
    store.close().await;
    relay.stop().await;
    database.remove().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL: tests/run"]
async fn writes_succeed_across_a_short_outage() {
    let (database, mut relay, store, romeo) = open_through_relay(short_timeout_options()).await;
    // Cut the writer's connection. The next write notices and reconnects.
    relay.stop().await;
    relay.start().await;
    let change = Change::DataPut { key: "k".into(), value: "v".into() };
    assert_eq!(store.write(LEADER_FENCE, &romeo, vec![change]).await, Ok(()));
    store.close().await;
    relay.stop().await;
    database.remove().await;
}

/// Requests survive a database failover of a few seconds (F11).
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL: tests/run"]
async fn requests_made_during_an_outage_complete_after_recovery() {
    let (database, mut relay, store, romeo) = open_through_relay(long_timeout_options()).await;
    relay.stop().await;
    let change = Change::DataPut { key: "k".into(), value: "v".into() };
    let outage = async {
        // Each ping waits the full connect timeout.
        for _ in 0..10 {
            assert!(matches!(store.ping().await, Err(StoreError::Unavailable(_))), "a ping does not wait");
        }
        relay.start().await;
    };
    let (written, read, ()) =
        tokio::join!(store.write(LEADER_FENCE, &romeo, vec![change]), store.roster(&romeo), outage);
    assert_eq!(written, Ok(()));
    assert!(read.is_ok(), "{read:?}");
    assert_eq!(store.data(&romeo, "k").await, Ok(Some("v".into())));
    store.close().await;
    relay.stop().await;
    database.remove().await;
}

/// After a failover, the database's address may lead to a standby that is not yet the primary and has not applied
/// everything that it received (F12).
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL: tests/run"]
async fn read_only_standby_is_treated_as_unavailable() {
    let database = TestDatabase::postgres().await;
    let role = "DO $$ BEGIN CREATE ROLE follower SUPERUSER LOGIN; \
                EXCEPTION WHEN duplicate_object THEN ALTER ROLE follower RESET ALL; END $$";
    database.execute(role).await;
    let (mut relay, url) = TcpProxy::for_database(&database).await;
    relay.start().await;
    let store =
        SqlStore::open_postgres(&url.replace("vesta@", "follower@"), short_timeout_options()).await.expect("opens");
    let romeo = create_account(&store, "romeo@montague.example").await;

    database.execute("ALTER ROLE follower SET default_transaction_read_only = on").await;
    relay.stop().await;
    relay.start().await;
    assert!(matches!(store.roster(&romeo).await, Err(StoreError::Unavailable(_))), "a standby's data may be stale");
    assert!(matches!(store.write(LEADER_FENCE, &romeo, Vec::new()).await, Err(StoreError::Unavailable(_))));

    database.execute("ALTER ROLE follower RESET default_transaction_read_only").await;
    wait_until_available(&store).await;
    assert!(store.roster(&romeo).await.is_ok());
    assert_eq!(store.write(LEADER_FENCE, &romeo, Vec::new()).await, Ok(()));
    store.close().await;
    relay.stop().await;
    database.remove().await;
}

#[tokio::test]
async fn invalid_url_gives_a_readable_error() {
    for url in ["", "mysql://host/db", "postgres://[::1/db", "postgres://u@127.0.0.1:99999/db"] {
        let error = SqlStore::open_postgres(url, short_timeout_options()).await.err().expect("an error");
        assert!(matches!(error, OpenError::Url(_)), "{url}: {error}");
        assert!(error.to_string().contains("postgres://user:password@host:5432/database"));
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn missing_database_gives_a_readable_error() {
    let database = TestDatabase::postgres().await;
    let url = database.url();
    let wrong =
        format!("{}/no_such_database", url.split('?').next().and_then(|it| it.rsplit_once('/')).expect("a path").0);
    let error = SqlStore::open_postgres(&wrong, short_timeout_options()).await.err().expect("an error");
    assert!(matches!(&error, OpenError::Refused(reason) if reason.contains("no_such_database")), "{error}");
    database.remove().await;
}

#[tokio::test]
async fn sqlite_file_creation_error_names_the_path() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let path = directory.path().join("missing").join("vesta.sqlite");
    let error = SqlStore::open_sqlite(&path).await.err().expect("an error");
    assert!(matches!(&error, OpenError::File { path: named, .. } if *named == path), "{error}");
}
