//! The message path on Citus. `VESTA_TEST_POSTGRES` must name a coordinator with at least two workers. Run one test at
//! a time.

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use sqlx::postgres::PgConnectOptions;
use sqlx::{AssertSqlSafe, Connection, Executor, PgConnection, Row};
use tokio::sync::oneshot;
use vesta_engine::message_store::MessageEntry;
use vesta_engine::store::Change;
use vesta_engine::{Fence, Store, StoreError, Timestamp};
use vesta_storage::citus::{DistributeOptions, distribute};
use vesta_storage::{PostgresOptions, SqlStore};
use vesta_xmpp::BareJid;

use crate::message_store::{ARCHIVE_QUERY, append, archived_offline_entry, id};
use crate::own_server::status_text;
use crate::support::{LEADER_FENCE, TestDatabase, create_account, leader_fence};

/// A store with 16 accounts.
struct Cluster {
    database: TestDatabase,
    store: SqlStore,
    accounts: Vec<BareJid>,
}

impl Cluster {
    async fn undistributed() -> Self {
        let database = TestDatabase::postgres().await;
        let store = SqlStore::open_postgres(&database.store_url(), database.options()).await.expect("the store opens");
        store.enable_search_index();
        store.set_worker_pool_size(2);
        let mut accounts = Vec::new();
        for number in 0..16 {
            accounts.push(create_account(&store, &format!("user{number}@montague.example")).await);
        }
        Self { database, store, accounts }
    }

    async fn distributed() -> Self {
        let cluster = Self::being_upgraded().await;
        cluster.allow_claims().await;
        cluster
    }

    async fn allow_claims(&self) {
        self.store.allow_claims().await.expect("the coordinator answers");
        for account in &self.accounts {
            self.store.log_state(LEADER_FENCE, account, 0).await.expect("the account is claimed");
        }
    }

    /// A cluster in which a router of release 0.1.2 may still run.
    async fn being_upgraded() -> Self {
        let cluster = Self::undistributed().await;
        cluster.distribute().await;
        cluster.append_to_all(1).await;
        cluster
    }

    async fn distribute(&self) {
        let options = DistributeOptions { shards: Some(4), blocks_writes: true };
        let outcome = Box::pin(distribute(&self.database.url(), &Default::default(), options, &|_| {})).await;
        outcome.expect("the archive is distributed");
    }

    /// Runs statements on a new connection. Their transaction stays open if they begin one.
    async fn run(&self, sql: &str) -> PgConnection {
        let mut connection = PgConnection::connect(&self.database.url()).await.expect("the coordinator answers");
        connection.execute(AssertSqlSafe(sql.to_owned())).await.expect(sql);
        connection
    }

    async fn number(&self, sql: &str) -> i64 {
        let query = AssertSqlSafe(format!("SELECT ({sql})::bigint"));
        self.run("").await.fetch_one(query).await.expect(sql).get(0)
    }

    async fn shard_of(&self, account: &BareJid) -> i64 {
        self.number(&format!(
            "SELECT get_shard_id_for_distribution_column('log_entries', number) FROM logs WHERE account = '{account}'"
        ))
        .await
    }

    async fn node_of(&self, account: &BareJid) -> i64 {
        let shard = self.shard_of(account).await;
        self.number(&format!(
            "SELECT nodeid FROM pg_dist_placement JOIN pg_dist_node USING (groupid) WHERE shardid = {shard}"
        ))
        .await
    }

    /// Two accounts on different workers. The first has the owner number 1.
    async fn accounts_apart(&self) -> (&BareJid, &BareJid) {
        let first = &self.accounts[0];
        for other in &self.accounts {
            if self.node_of(other).await != self.node_of(first).await {
                return (first, other);
            }
        }
        panic!("the cluster needs two workers");
    }

    /// Blocks writes to an account's Citus shard as a move does, until the connection is dropped.
    async fn block_shard_of(&self, account: &BareJid) -> PgConnection {
        let lock = format!("lock_shard_metadata(7, ARRAY[{}])", self.shard_of(account).await);
        let owner = self.number(&format!("SELECT number FROM logs WHERE account = '{account}'")).await;
        self.run(&format!("BEGIN; SELECT {lock}; SELECT COUNT(*), {lock} FROM log_entries WHERE owner = {owner}")).await
    }

    /// Connects to another database on an account's worker. Also returns the name of the test's database.
    async fn connect_to_worker_of(&self, account: &BareJid) -> (PgConnection, String) {
        let sql = format!("SELECT nodename, nodeport FROM pg_dist_node WHERE nodeid = {}", self.node_of(account).await);
        let node = self.run("").await.fetch_one(AssertSqlSafe(sql)).await.expect("the node is listed");
        let options: PgConnectOptions = self.database.url().parse().expect("a URL");
        let name = options.get_database().expect("a database").to_owned();
        let options = options.host(node.get(0)).port(node.get::<i32, _>(1) as u16).database("template1");
        (PgConnection::connect_with(&options).await.expect("the worker answers"), name)
    }

    /// Makes an account's worker refuse all connections to the database, or accept them again.
    async fn set_worker_state(&self, account: &BareJid, is_up: bool) {
        let (mut worker, name) = self.connect_to_worker_of(account).await;
        for sql in [
            format!("ALTER DATABASE {name} ALLOW_CONNECTIONS {is_up}"),
            format!(
                "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '{name}' AND backend_type = 'client backend'"
            ),
        ] {
            worker.execute(AssertSqlSafe(sql)).await.expect("a superuser");
        }
    }

    /// Suspends the processes of an account's worker during `event`.
    async fn with_hung_worker<T>(&self, account: &BareJid, event: impl Future<Output = T>) -> T {
        let (mut worker, name) = self.connect_to_worker_of(account).await;
        let backends = format!("SELECT pid FROM pg_stat_activity WHERE datname = '{name}'");
        // `kill` fails if one of the backends has ended meanwhile, but still signals the others.
        let [stop, resume] = ["STOP", "CONT"].map(|signal| {
            format!("COPY ({backends}) TO PROGRAM 'kill -{signal} $(head -n 1 postmaster.pid; cat); true'")
        });
        worker.execute(AssertSqlSafe(stop)).await.expect("a superuser");
        let outcome = std::panic::AssertUnwindSafe(event).catch_unwind().await;
        worker.execute(AssertSqlSafe(resume)).await.expect("a superuser");
        outcome.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    /// Makes commits of messages hang on the first account's worker, until the connection is dropped.
    async fn block_commits_on_first_worker(&self) -> PgConnection {
        let function = "CREATE FUNCTION hang() RETURNS trigger SET lock_timeout = 0 LANGUAGE plpgsql \
                        AS 'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN NULL; END'";
        let triggers = "SELECT run_command_on_shards('log_entries', 'CREATE CONSTRAINT TRIGGER hang AFTER INSERT ON %s \
                        INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION ' || current_schema() || '.hang()')";
        self.run(function).await;
        self.run(triggers).await;
        self.run("BEGIN; SELECT COUNT(*), pg_advisory_xact_lock(1) FROM log_entries WHERE owner = 1").await
    }

    async fn wait_for_blocked_statements(&self, count: i64) {
        let sql = "SELECT SUM(result::bigint) FROM run_command_on_all_nodes('SELECT COUNT(*) FROM pg_locks WHERE NOT granted')";
        while self.number(sql).await < count {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    fn submit(&self, fence: Fence, account: &BareJid, change: Change) -> oneshot::Receiver<Result<(), StoreError>> {
        let (sender, outcome) = oneshot::channel();
        self.store.submit(fence, account, vec![change], Box::new(|it| drop(sender.send(it))));
        outcome
    }

    async fn append_to_all(&self, number: u64) {
        for outcome in join_all(self.accounts.iter().map(|it| self.submit(LEADER_FENCE, it, message(number)))).await {
            assert_eq!(outcome, Ok(Ok(())));
        }
    }

    /// Writes messages throughout `event` and after it. Each must be readable as soon as it is acknowledged.
    async fn write_during(&self, event: impl Future<Output = ()>) {
        let has_ended = std::cell::Cell::new(false);
        let writing = async {
            for number in 1.. {
                let is_last = has_ended.get();
                self.append_to_all(number).await;
                for count in join_all(self.accounts.iter().map(|it| self.store.log_count(it, &ARCHIVE_QUERY))).await {
                    assert_eq!(count, Ok(number));
                }
                if is_last {
                    break;
                }
            }
        };
        tokio::join!(writing, async {
            event.await;
            has_ended.set(true);
        });
    }

    /// The coordinator's transaction id of the last two-phase commit that it still records, or 0.
    async fn last_two_phase_commit(&self) -> i64 {
        self.number("SELECT COALESCE(MAX(xmin::text::bigint), 0) FROM pg_dist_transaction").await
    }

    async fn move_shard(&self, account: &BareJid, to: &BareJid) {
        let shard = self.shard_of(account).await;
        let from = self.node_of(account).await;
        let to = self.node_of(to).await;
        self.run(&format!("SELECT citus_move_shard_placement({shard}, {from}, {to}, 'block_writes')")).await;
    }

    async fn remove(self) {
        self.store.close().await;
        self.database.remove().await;
    }
}

fn message(number: u64) -> Change {
    Change::Log(archived_offline_entry(number))
}

fn value() -> Change {
    Change::DataPut { key: "key".into(), value: "value".into() }
}

const CHAT_KEY: &str = "inbox:chat:o'neil\\$1@a.example";

fn put(key: &str, value: &'static str) -> Change {
    Change::DataPut { key: key.into(), value: value.into() }
}

#[tokio::test]
#[ignore = "uses Citus; needs PostgreSQL: tests/run --full citus"]
async fn claimed_account_needs_no_coordinator() {
    let cluster = Cluster::distributed().await;
    let store = &cluster.store;
    let account = &cluster.accounts[0];
    let reader = "inbox-reader:ann@a.example";
    assert_eq!(store.write(LEADER_FENCE, account, vec![message(2), put(reader, "1")]).await, Ok(()));
    let ann = BareJid::parse("ann@a.example").expect("a JID");
    assert_eq!(store.values_granted_to(&ann, "inbox-reader:", 9).await.map(|it| it.len()), Ok(1));
    let lock = "BEGIN; SET LOCAL citus.enable_ddl_propagation = off; LOCK fences, logs, account_data, log_entries, message_claims";
    let lock = cluster.run(lock).await;
    let from_new_peer = Change::Log(MessageEntry { peer: ann.into(), ..archived_offline_entry(3) });
    for changes in [
        vec![from_new_peer, put(CHAT_KEY, "2"), put("inbox-timeline", "2"), put(reader, "2")],
        vec![Change::LogSettle { from: id(1), up_to: id(3) }],
        Vec::new(),
    ] {
        assert_eq!(store.write(LEADER_FENCE, account, changes).await, Ok(()));
    }
    assert_eq!(store.log_page(account, &ARCHIVE_QUERY).await.map(|it| it.len()), Ok(3));
    assert_eq!(store.data_with_prefix(account, "inbox:chat:").await, Ok(vec![(CHAT_KEY.into(), "2".into())]));
    drop(lock);
    assert_eq!(store.data(account, reader).await, Ok(Some("2".into())));
    cluster.remove().await;
}

#[tokio::test]
#[ignore = "uses Citus; needs PostgreSQL: tests/run --full citus"]
async fn inbox_moves_to_the_worker_after_the_upgrade_and_is_always_found() {
    let cluster = Cluster::being_upgraded().await;
    let store = &cluster.store;
    let account = &cluster.accounts[0];
    let peer = &cluster.accounts[1];
    let key = format!("inbox:chat:{peer}");
    assert_eq!(store.write(LEADER_FENCE, account, vec![message(2), put(&key, "1")]).await, Ok(()));
    for rows_on_coordinator in [1, 0] {
        assert_eq!(cluster.number("SELECT COUNT(*) FROM account_data").await, rows_on_coordinator);
        assert_eq!(store.all_data(account).await, Ok(vec![(key.clone(), "1".into())]));
        assert_eq!(store.data_granted_to(account, peer).await, store.all_data(account).await);
        assert_eq!(store.grants_to(peer, None, 9).await.map(|it| it.len()), Ok(1));
        assert_eq!(store.grants_to(peer, Some(account), 9).await.map(|it| it.len()), Ok(0));
        cluster.allow_claims().await;
    }
    cluster.remove().await;
}

#[tokio::test]
#[ignore = "uses Citus; needs PostgreSQL: tests/run --full citus"]
async fn claims_also_work_through_the_coordinator() {
    let cluster = Cluster::being_upgraded().await;
    cluster.store.set_worker_pool_size(0);
    cluster.allow_claims().await;
    let (moved, other) = cluster.accounts_apart().await;
    cluster.write_during(cluster.move_shard(moved, other)).await;
    let before = cluster.last_two_phase_commit().await;
    cluster.append_to_all(9_000).await;
    assert!(cluster.last_two_phase_commit().await <= before);
    cluster.remove().await;
}

#[tokio::test]
#[ignore = "uses Citus; needs PostgreSQL: tests/run --full citus"]
async fn worker_is_used_directly_only_while_its_metadata_is_synced() {
    let cluster = Cluster::distributed().await;
    let (moved, other) = cluster.accounts_apart().await;
    let node = format!("FROM pg_dist_node WHERE nodeid = {}", cluster.node_of(moved).await);
    cluster
        .run(&format!("SELECT stop_metadata_sync_to_node(nodename, nodeport, clear_metadata => false) {node}"))
        .await;
    cluster.move_shard(moved, other).await;
    cluster.append_to_all(2).await;
    let stored = cluster.number("SELECT COUNT(*) FROM log_entries").await;
    let route = status_text(&cluster.store, "route").await;

    // The other tests share this cluster, so restore it before any assertion can fail.
    cluster.run(&format!("SELECT start_metadata_sync_to_node(nodename, nodeport) {node}")).await;
    assert_eq!(stored, 32);
    assert!(route.contains("metadata is not synced"), "{route}");
    assert_eq!(status_text(&cluster.store, "route").await, "directly to all workers");
    cluster.remove().await;
}

#[tokio::test]
#[ignore = "uses Citus; needs PostgreSQL: tests/run --full citus"]
async fn leader_changes_while_a_worker_is_down() {
    let cluster = Cluster::distributed().await;
    let successor = cluster.database.open().await;
    let fence = leader_fence(1, 2);
    let (down, other) = cluster.accounts_apart().await;
    cluster.set_worker_state(down, false).await;
    let in_flight = cluster.submit(LEADER_FENCE, down, message(2));
    let (delayed, ()) = tokio::join!(successor.write(fence, down, vec![message(3)]), async {
        assert_eq!(successor.advance_fence(fence).await, Ok(()));
        assert_eq!(successor.write(fence, other, vec![message(3)]).await, Ok(()));
        assert!(successor.data_without_waiting(down, "inbox-timeline").await.is_err());
        for _ in 0..8 {
            assert_eq!(successor.replace_entity(fence, other, Vec::new(), Timestamp(1)).await, Ok(()));
        }
        assert!(!successor.is_away());
        successor.allow_claims().await.expect("the workers are checked");
        assert_eq!(successor.unreachable_workers().len(), 1);
        cluster.set_worker_state(down, true).await;
    });
    assert_eq!((delayed, in_flight.await), (Ok(()), Ok(Err(StoreError::Fenced))));
    assert_eq!(successor.log_count(down, &ARCHIVE_QUERY).await, Ok(2));
    successor.close().await;
    cluster.remove().await;
}

/// Citus uses a two-phase commit for every transaction that changes two workers.
#[tokio::test]
#[ignore = "uses Citus; needs PostgreSQL: tests/run --full citus"]
async fn each_transaction_changes_one_worker_also_after_a_shard_move() {
    let cluster = Cluster::distributed().await;
    let (moved, other) = cluster.accounts_apart().await;
    cluster.move_shard(moved, other).await;
    let before = cluster.last_two_phase_commit().await;
    join_all((2..=50).map(|number| cluster.append_to_all(number))).await;
    assert!(cluster.last_two_phase_commit().await <= before);
    assert_eq!(cluster.number("SELECT COUNT(*) FROM log_entries JOIN search_entries USING (owner, id)").await, 800);
    let transactions = cluster.number("SELECT COUNT(DISTINCT xmin::text) FROM log_entries").await;
    assert!(transactions < 80, "800 messages took {transactions} transactions");
    cluster.remove().await;
}

#[tokio::test]
#[ignore = "uses Citus; needs PostgreSQL: tests/run --full citus"]
async fn running_store_follows_distribution_and_a_shard_move() {
    let cluster = Cluster::undistributed().await;
    let changes = async {
        cluster.distribute().await;
        cluster.allow_claims().await;
        let (moved, other) = cluster.accounts_apart().await;
        cluster.move_shard(moved, other).await;
    };
    cluster.write_during(changes).await;
    cluster.remove().await;
}

#[tokio::test]
#[ignore = "uses Citus; needs PostgreSQL: tests/run --full citus"]
async fn blocked_worker_delays_only_its_own_accounts_and_keeps_their_order() {
    let cluster = Cluster::distributed().await;
    let (blocked, other) = cluster.accounts_apart().await;
    let lock = cluster.block_shard_of(blocked).await;
    assert_eq!(cluster.submit(LEADER_FENCE, blocked, value()).await, Ok(Ok(())), "a value needs no worker");
    let mut delayed = [message(2), value()].map(|change| cluster.submit(LEADER_FENCE, blocked, change));
    cluster.wait_for_blocked_statements(1).await;
    for change in [message(2), value()] {
        assert_eq!(cluster.submit(LEADER_FENCE, other, change).await, Ok(Ok(())));
    }
    assert!(delayed.iter_mut().all(|it| it.try_recv().is_err()));
    drop(lock);
    assert_eq!(join_all(delayed).await, [Ok(Ok(())), Ok(Ok(()))]);
    cluster.remove().await;
}

#[tokio::test]
#[ignore = "uses Citus; needs PostgreSQL: tests/run --full citus"]
async fn new_leader_waits_for_the_old_one_and_fences_it_on_every_worker() {
    let cluster = Cluster::distributed().await;
    let successor = cluster.database.open().await;
    let (blocked, other) = cluster.accounts_apart().await;
    let lock = cluster.block_shard_of(blocked).await;
    let in_flight = cluster.submit(LEADER_FENCE, blocked, message(2));
    cluster.wait_for_blocked_statements(1).await;
    let (state, ()) = tokio::join!(successor.log_state(leader_fence(1, 2), blocked, 0), async {
        cluster.wait_for_blocked_statements(2).await;
        drop(lock);
    });
    let stored = if in_flight.await == Ok(Ok(())) { 2 } else { 1 };
    assert_eq!(
        (state.map(|it| it.last), successor.log_count(blocked, &ARCHIVE_QUERY).await),
        (Ok(id(stored)), Ok(stored))
    );
    successor.log_state(leader_fence(1, 2), other, 0).await.expect("the new leader is accepted");
    cluster.move_shard(other, blocked).await;
    for account in [blocked, other] {
        assert_eq!(cluster.submit(LEADER_FENCE, account, message(3)).await, Ok(Err(StoreError::Fenced)));
    }
    successor.close().await;
    cluster.remove().await;
}

#[tokio::test]
#[ignore = "uses Citus; needs PostgreSQL: tests/run --full citus"]
async fn new_leader_waits_for_a_worker_transaction_of_the_previous_release() {
    let cluster = Cluster::being_upgraded().await;
    let sql = format!(
        "BEGIN; INSERT INTO log_entries (owner, id, peer_hash, peer, archived, waiting, stanza) \
         VALUES (1, {}, 0, '', TRUE, TRUE, ''); \
         SELECT COUNT(*), pg_advisory_xact_lock(x'76657374'::integer, 1) FROM log_entries WHERE owner = 1",
        id(2).0
    );
    let mut late = cluster.run(&sql).await;
    let (state, ()) = tokio::join!(cluster.store.log_state(leader_fence(1, 2), &cluster.accounts[0], 0), async {
        cluster.wait_for_blocked_statements(1).await;
        late.execute("COMMIT").await.expect("commits");
    });
    assert_eq!(state.map(|it| (it.last, it.waiting)), Ok((id(2), 2)));
    cluster.remove().await;
}

#[tokio::test]
#[ignore = "uses Citus; needs PostgreSQL: tests/run --full citus"]
async fn hung_commit_delays_a_new_leader_only_on_its_worker() {
    let cluster = Cluster::distributed().await;
    let successor = cluster.database.open().await;
    let (blocked, other) = cluster.accounts_apart().await;
    let lock = cluster.block_commits_on_first_worker().await;
    let in_flight = cluster.submit(LEADER_FENCE, blocked, message(2));
    cluster.wait_for_blocked_statements(1).await;
    assert_eq!(successor.write(leader_fence(1, 2), other, vec![message(2)]).await, Ok(()));
    let (state, ()) = tokio::join!(successor.log_state(leader_fence(1, 2), blocked, 0), async {
        cluster.wait_for_blocked_statements(2).await;
        drop(lock);
    });
    assert_eq!(state.map(|it| it.last), Ok(id(2)));
    assert!(in_flight.await.is_ok());
    successor.close().await;
    cluster.remove().await;
}

#[tokio::test]
#[ignore = "uses Citus; needs PostgreSQL: tests/run --full citus"]
async fn leader_of_the_previous_release_fences_a_running_transaction() {
    let cluster = Cluster::being_upgraded().await;
    let account = &cluster.accounts[0];
    let lock = cluster.block_shard_of(account).await;
    let in_flight = cluster.submit(LEADER_FENCE, account, message(2));
    cluster.wait_for_blocked_statements(1).await;
    cluster.run("UPDATE fences SET term = term + 1").await;
    drop(lock);
    assert_eq!(in_flight.await, Ok(Err(StoreError::Fenced)));
    assert_eq!(cluster.store.log_count(account, &ARCHIVE_QUERY).await, Ok(1));
    cluster.remove().await;
}

#[tokio::test]
#[ignore = "uses Citus; needs PostgreSQL: tests/run --full citus"]
async fn killed_worker_processes_fail_no_write_or_read() {
    let cluster = Cluster::distributed().await;
    let kill = "SELECT run_command_on_workers($$SELECT COUNT(pg_terminate_backend(pid)) FROM pg_stat_activity \
                WHERE datname = current_database() AND application_name ~ '^(citus_internal|vesta)' AND pid <> pg_backend_pid()$$)";
    let kills = async {
        for _ in 0..20 {
            cluster.run(kill).await;
            tokio::time::sleep(Duration::from_millis(150)).await;
            assert!(!cluster.store.is_away(), "the coordinator is still available");
        }
    };
    cluster.write_during(kills).await;
    cluster.remove().await;
}

#[tokio::test]
#[ignore = "uses Citus; needs PostgreSQL: tests/run --full citus"]
async fn account_recreated_by_another_router_has_none_of_the_old_messages() {
    let cluster = Cluster::distributed().await;
    let other_router = cluster.database.open().await;
    let account = &cluster.accounts[0];
    assert_eq!(other_router.remove_account(LEADER_FENCE, account).await, Ok(true));
    assert!(matches!(cluster.submit(LEADER_FENCE, account, message(2)).await, Ok(Err(StoreError::Broken(_)))));
    create_account(&other_router, account.as_str()).await;
    assert_eq!(cluster.store.log_count(account, &ARCHIVE_QUERY).await, Ok(0));
    append(&cluster.store, account, [archived_offline_entry(3)]).await;
    assert_eq!(other_router.log_count(account, &ARCHIVE_QUERY).await, Ok(1));
    other_router.close().await;
    cluster.remove().await;
}

#[tokio::test]
#[ignore = "uses Citus; needs PostgreSQL: tests/run --full citus"]
async fn coordinator_that_lost_accounts_does_not_give_their_messages_to_new_ones() {
    let cluster = Cluster::distributed().await;
    cluster.run("DELETE FROM logs; DELETE FROM accounts; ALTER TABLE logs ALTER number RESTART").await;
    let account = create_account(&cluster.store, "newcomer@montague.example").await;
    append(&cluster.store, &account, [archived_offline_entry(2)]).await;
    assert_eq!(cluster.store.log_count(&account, &ARCHIVE_QUERY).await, Ok(1));
    cluster.remove().await;
}

#[tokio::test]
#[ignore = "uses Citus; needs PostgreSQL: tests/run --full citus"]
async fn accounts_are_created_and_used_while_a_worker_hangs() {
    for has_links in [true, false] {
        let mut cluster = Cluster::being_upgraded().await;
        cluster.store.close().await;
        // Without retries, a creation that waits for the worker fails.
        let options = PostgresOptions { patience: Duration::ZERO, ..cluster.database.options() };
        cluster.store = SqlStore::open_postgres(&cluster.database.store_url(), options).await.expect("the store opens");
        cluster.store.set_worker_pool_size(has_links.into());
        cluster.allow_claims().await;
        let create_accounts = async |prefix: &str| {
            for number in 0..8 {
                let account = create_account(&cluster.store, &format!("{prefix}{number}@montague.example")).await;
                append(&cluster.store, &account, [archived_offline_entry(1)]).await;
            }
        };
        // Only a connection that is already open waits for the worker indefinitely.
        create_accounts("early").await;
        cluster.with_hung_worker(&cluster.accounts[0], create_accounts("late")).await;
        cluster.remove().await;
    }
}
