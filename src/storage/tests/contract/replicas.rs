//! Tests that a read replica serves reads only while its answers equal the primary's.

use prometheus_client::registry::Registry;
use sqlx::Executor;
use vesta_engine::Store;
use vesta_storage::{PostgresOptions, SqlStore};
use vesta_xmpp::BareJid;

use crate::message_store::{ARCHIVE_QUERY, append, entry, id};
use crate::own_server::{OwnServer, status_text, wait_until};
use crate::support::create_account;

/// The metric's line for the reads that replicas have answered.
fn replica_reads() -> String {
    let mut registry = Registry::default();
    let mut text = String::new();
    vesta_storage::metrics::register(&mut registry);
    prometheus_client::encoding::text::encode(&mut text, &registry).expect("encodes");
    text.lines().filter(|line| line.contains("replica_reads_total{server=\"replica\"}")).collect()
}

struct Replicated {
    primary: OwnServer,
    standby: OwnServer,
    store: SqlStore,
    romeo: BareJid,
}

impl Replicated {
    async fn start() -> Self {
        let primary = OwnServer::start();
        SqlStore::migrate_postgres(&primary.url(), &PostgresOptions::default()).await.expect("migrates");
        let standby = primary.start_standby();
        primary.set("synchronous_standby_names", "").await;
        let store = SqlStore::open_postgres(&primary.url(), PostgresOptions::default()).await.expect("opens");
        store.enable_search_index();
        let romeo = create_account(&store, "romeo@montague.example").await;
        append(&store, &romeo, (1..=3).map(|number| entry(number, "juliet@capulet.example"))).await;
        Self { primary, standby, store, romeo }
    }

    async fn use_replicas(&self, url: &str, expected_status: &str) {
        self.store.set_replica_url(Some(url), None).expect("a valid URL");
        self.wait_for_status(expected_status).await;
    }

    async fn wait_for_status(&self, text: &str) {
        wait_until(async || status_text(&self.store, "replica").await.contains(text)).await;
    }

    async fn assert_exports(&self, numbers: &[u64]) {
        let page = self.store.scan_messages(&self.romeo, &ARCHIVE_QUERY).await.expect("reads");
        assert_eq!(Vec::from_iter(page.iter().map(|it| it.id)), Vec::from_iter(numbers.iter().copied().map(id)));
    }

    async fn assert_finds(&self, word: &str, count: usize) {
        let found = self.store.log_search(&self.romeo, word, &ARCHIVE_QUERY).await.expect("reads");
        assert_eq!(found.map(|ids| ids.len()), Some(count), "{word}");
    }

    async fn only_expensive_reads_use_the_replica(&self) {
        let both = format!("postgres://vesta@{},{}/postgres", self.primary.address(), self.standby.address());
        self.use_replicas(&both, "up to date").await;
        wait_until(async || uses_replica(self.assert_exports(&[1, 2, 3])).await).await;
        wait_until(async || uses_replica(self.assert_finds("2", 1)).await).await;
        wait_until(async || uses_replica(self.store.daily_totals("montague.example", 0)).await).await;
        assert!(!uses_replica(self.store.log_page(&self.romeo, &ARCHIVE_QUERY)).await);
        assert!(!uses_replica(self.store.roster(&self.romeo)).await);
    }

    async fn paused_replica_neither_hides_nor_revives_messages(&self) {
        self.standby.execute("SELECT pg_wal_replay_pause()").await;
        assert_eq!(self.store.delete_messages(&self.romeo, &[id(2)]).await, Ok(1));
        append(&self.store, &self.romeo, [entry(4, "juliet@capulet.example")]).await;
        self.assert_exports(&[1, 3, 4]).await;
        self.assert_finds("2", 0).await;
        self.wait_for_status("bytes behind").await;
        self.standby.execute("SELECT pg_wal_replay_resume()").await;
        self.wait_for_status("up to date").await;
    }

    /// The read locks `log_entries` and waits for `logs`, while the replay locks them in the other order.
    async fn recovery_conflict_moves_the_read_to_the_primary(&self) {
        self.standby.set("max_standby_streaming_delay", "0").await;
        let has_lock = async |condition: &str| {
            self.standby
                .holds(&format!("SELECT count(*) > 0 FROM pg_locks WHERE relation = 'logs'::regclass AND {condition}"))
                .await
        };
        let mut locker = self.primary.connect().await;
        locker.execute("BEGIN; LOCK logs; SELECT pg_switch_wal()").await.expect("locks");
        wait_until(async || has_lock("granted").await).await;
        self.store.set_replica_url(Some(&self.standby.url()), None).expect("a valid URL");
        let conflict = async {
            wait_until(async || has_lock("NOT granted").await).await;
            locker.execute("LOCK log_entries; COMMIT").await.expect("locks");
        };
        tokio::join!(self.assert_exports(&[1, 3, 4]), conflict);
        // A backend reports its statistics at the latest when it ends.
        self.store.set_replica_url(None, None).expect("no URL");
        wait_until(async || self.standby.holds("SELECT sum(conflicts) > 0 FROM pg_stat_database").await).await;
    }

    async fn foreign_disconnected_and_stopped_replicas_are_not_used(&self) {
        let other = OwnServer::start();
        self.use_replicas(&other.url(), "not a physical standby").await;
        self.use_replicas(&format!("{}?dbname=template1", self.standby.url()), "not a physical standby").await;
        self.use_replicas(&self.standby.url(), "up to date").await;
        self.standby.set("primary_conninfo", "").await;
        wait_until(async || self.primary.holds("SELECT count(*) = 0 FROM pg_stat_replication").await).await;
        append(&self.store, &self.romeo, [entry(5, "juliet@capulet.example")]).await;
        self.assert_finds("5", 1).await;
        self.standby.run_script(&["stop"]);
        self.store.set_replica_url(Some(&self.standby.url()), None).expect("a valid URL");
        self.assert_exports(&[1, 3, 4, 5]).await;
    }
}

async fn uses_replica(read: impl Future) -> bool {
    let before = replica_reads();
    read.await;
    replica_reads() != before
}

/// One test, because the servers are slow to start and the metric belongs to the process.
#[tokio::test]
#[ignore = "starts three servers; needs PostgreSQL: tests/run --full postgres"]
async fn replica_serves_only_current_data() {
    let servers = Box::pin(Replicated::start()).await;
    Box::pin(servers.only_expensive_reads_use_the_replica()).await;
    Box::pin(servers.paused_replica_neither_hides_nor_revives_messages()).await;
    Box::pin(servers.recovery_conflict_moves_the_read_to_the_primary()).await;
    Box::pin(servers.foreign_disconnected_and_stopped_replicas_are_not_used()).await;
    servers.store.close().await;
}
