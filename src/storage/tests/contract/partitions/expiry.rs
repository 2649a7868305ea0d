//! Creates and drops partitions.

use vesta_engine::message_store::{MessageEntry, StoredId, StoredQuery, View};
use vesta_engine::store::{Change, DomainRetention, Expiry, PruningTask};
use vesta_engine::{Store, Timestamp};
use vesta_storage::SqlStore;
use vesta_xmpp::BareJid;

use super::{Operator, days_ago};
use crate::message_store::{ARCHIVE_QUERY, append, entry};
use crate::support::{LEADER_FENCE, TestDatabase, create_account};

const HOST: &str = "montague.example";

/// An archive whose first partition has expired for [`HOST`], which keeps messages for 120 days.
struct Fixture {
    database: TestDatabase,
    store: SqlStore,
    operator: Operator,
    romeo: BareJid,
}

impl Fixture {
    async fn new() -> Self {
        let database = TestDatabase::postgres().await;
        let store = database.open().await;
        store.enable_search_index();
        store.split_archive(&[days_ago(125), days_ago(115)]).await.expect("splits");
        let romeo = create_account(&store, "romeo@montague.example").await;
        Self { operator: Operator::connect(&database).await, database, store, romeo }
    }

    /// Returns the number of messages deleted by row.
    async fn prune(&self) -> u64 {
        self.store.log_prune(HOST, days_ago(120), 100).await.expect("prunes")
    }

    /// Returns the number of dropped partitions.
    async fn maintain(&self) -> u64 {
        self.store.maintain_archive().await.expect("maintains").dropped
    }

    /// Leaves the state of a router that was killed just before the swap.
    async fn copy_survivors(&mut self) {
        let sql = "SELECT archive_begin_rewrite(ARRAY[min(lower_id), min(upper_id)], TRUE) FROM archive_partitions('log_entries')";
        self.operator.run(sql).await;
        while self.operator.number("SELECT archive_copy_step()::integer::bigint").await == 1 {}
    }

    async fn ids(&self, query: StoredQuery) -> Vec<StoredId> {
        self.store.log_page(&self.romeo, &query).await.expect("reads").iter().map(|it| it.id).collect()
    }

    async fn rows(&mut self, table: &str) -> i64 {
        self.operator.number(&format!("SELECT count(*) FROM {table}")).await
    }

    async fn finish(mut self) {
        assert_eq!(self.rows("archive_work_tables()").await, 0);
        self.store.close().await;
        self.database.remove().await;
    }
}

fn archived(id: StoredId) -> MessageEntry {
    MessageEntry { id, ..entry(1, "nurse@capulet.example") }
}

fn offline(id: StoredId) -> MessageEntry {
    MessageEntry { waiting: true, ..archived(id) }
}

fn series(StoredId(first): StoredId, count: u64) -> impl Iterator<Item = MessageEntry> {
    (first..first + count).map(StoredId).map(archived)
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn drop_keeps_offline_messages_and_longer_retentions() {
    let mut fixture = Fixture::new().await;
    let waiting = days_ago(131);
    let old = days_ago(130);
    append(&fixture.store, &fixture.romeo, series(old, 1500).chain([offline(waiting)])).await;
    for (name, count) in [("a@forever.example", 1100), ("a@longer.example", 2), ("a@shorter.example", 3)] {
        append(&fixture.store, &create_account(&fixture.store, name).await, series(old, count)).await;
    }
    assert_eq!(fixture.store.log_prune("longer.example", days_ago(365), 100).await, Ok(0));
    assert_eq!(fixture.store.log_prune("shorter.example", days_ago(7), 100).await, Ok(3));
    assert_eq!(fixture.prune().await, 0);

    let (first, second) = tokio::join!(fixture.maintain(), fixture.maintain());
    assert_eq!(first + second, 1);
    assert_eq!([fixture.rows("log_entries").await, fixture.rows("search_entries").await], [1103; 2]);
    let state = fixture.store.log_state(LEADER_FENCE, &fixture.romeo, 1).await.expect("reads");
    assert_eq!((state.last, state.waiting), (waiting, 1));

    let delivered = vec![Change::LogSettle { from: StoredId(0), up_to: old }];
    assert_eq!(fixture.store.write(LEADER_FENCE, &fixture.romeo, delivered).await, Ok(()));
    assert_eq!(fixture.prune().await, 1);
    fixture.finish().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn drop_finds_survivors_between_expired_owners() {
    let mut fixture = Fixture::new().await;
    let old = days_ago(130);
    for (number, kind) in "eeoekke-eooe-keeoee".chars().enumerate() {
        let (domain, entry) = match kind {
            'e' => (HOST, archived(old)),
            'o' => (HOST, offline(old)),
            'k' => ("kept.example", archived(old)),
            _ => ("recent.example", archived(days_ago(1))),
        };
        let owner = create_account(&fixture.store, &format!("user{number}@{domain}")).await;
        append(&fixture.store, &owner, [entry]).await;
    }
    fixture.prune().await;
    assert_eq!(fixture.maintain().await, 1);
    assert_eq!([fixture.rows("log_entries WHERE waiting").await, fixture.rows("log_entries").await], [4, 9]);
    fixture.finish().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn pruning_after_a_drop_examines_only_survivors() {
    let mut fixture = Fixture::new().await;
    let old = days_ago(130);
    append(&fixture.store, &fixture.romeo, series(old, 10)).await;
    let absent = create_account(&fixture.store, "absent@montague.example").await;
    append(&fixture.store, &absent, [offline(old)]).await;
    append(&fixture.store, &create_account(&fixture.store, "a@longer.example").await, [archived(old)]).await;
    assert_eq!(fixture.store.log_prune("longer.example", days_ago(365), 100).await, Ok(0));
    fixture.prune().await;
    assert_eq!(fixture.maintain().await, 1);
    assert_eq!(fixture.prune().await, 0);
    assert_eq!(fixture.rows(&format!("logs WHERE oldest_id = {}", old.0)).await, 1);

    let delivered = vec![Change::LogSettle { from: old, up_to: old }];
    assert_eq!(fixture.store.write(LEADER_FENCE, &absent, delivered).await, Ok(()));
    assert_eq!(fixture.prune().await, 1);

    for (days, deleted) in [(365, 0), (120, 0), (120, 1)] {
        assert_eq!(fixture.store.log_prune("longer.example", days_ago(days), 100).await, Ok(deleted));
        fixture.maintain().await;
    }
    fixture.finish().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn expired_messages_are_hidden_unless_undelivered_and_deleted_when_overdue() {
    let fixture = Fixture::new().await;
    let [overdue, unarchived, waiting, expired, recent] = [150, 124, 123, 122, 118].map(days_ago);
    let offline_entries = [MessageEntry { archived: false, ..offline(unarchived) }, offline(waiting)];
    append(&fixture.store, &fixture.romeo, offline_entries).await;
    append(&fixture.store, &fixture.romeo, [overdue, expired, recent].map(archived)).await;
    assert_eq!(fixture.prune().await, 1);

    for (backwards, first) in [(false, waiting), (true, recent)] {
        assert_eq!(fixture.ids(StoredQuery { backwards, ..ARCHIVE_QUERY }).await, [waiting, recent]);
        assert_eq!(fixture.ids(StoredQuery { backwards, limit: 1, ..ARCHIVE_QUERY }).await, [first]);
    }
    assert_eq!(fixture.store.log_count(&fixture.romeo, &ARCHIVE_QUERY).await, Ok(2));
    assert_eq!(fixture.store.log_search(&fixture.romeo, "1", &ARCHIVE_QUERY).await, Ok(Some(vec![recent])));
    fixture.store.enable_exact_retention();
    assert_eq!(fixture.prune().await, 1);
    fixture.finish().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn changes_after_the_copy_survive_a_swap_that_waits_for_a_backup() {
    let mut fixture = Fixture::new().await;
    let [delivered, returned, retracted, imported, expired] = [135, 134, 133, 132, 131].map(days_ago);
    let unarchived = MessageEntry { archived: false, ..offline(delivered) };
    append(&fixture.store, &fixture.romeo, [unarchived, archived(returned), offline(retracted), archived(expired)])
        .await;
    fixture.prune().await;
    let mut backup = Operator::connect(&fixture.database).await;
    backup.run("BEGIN; LOCK TABLE log_entries IN ACCESS SHARE MODE").await;
    fixture.copy_survivors().await;
    assert!(fixture.operator.error_of("SELECT archive_finish_rewrite()").await.contains("a long transaction"));
    backup.run("COMMIT").await;

    let changes = vec![
        Change::LogSettle { from: delivered, up_to: delivered },
        Change::LogWait(returned),
        Change::LogReplace { id: retracted, stanza: "<gone/>".into() },
        Change::Log(offline(imported)),
    ];
    assert_eq!(fixture.store.write(LEADER_FENCE, &fixture.romeo, changes).await, Ok(()));
    assert_eq!(fixture.maintain().await, 1);
    assert_eq!(
        fixture.ids(StoredQuery { view: View::Waiting, ..ARCHIVE_QUERY }).await,
        [returned, retracted, imported]
    );
    assert_eq!(fixture.rows("log_entries WHERE stanza = '<gone/>'").await, 1);
    assert_eq!([fixture.rows("log_entries").await, fixture.rows("search_entries").await], [3, 2]);
    fixture.finish().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn raised_retention_or_restore_abandons_the_copy() {
    let mut fixture = Fixture::new().await;
    append(&fixture.store, &fixture.romeo, [archived(days_ago(131)), offline(days_ago(130))]).await;
    fixture.prune().await;
    fixture.copy_survivors().await;
    assert_eq!(fixture.store.log_prune(HOST, StoredId(0), 100).await, Ok(0));
    assert_eq!(fixture.maintain().await, 0);
    assert_eq!(fixture.ids(ARCHIVE_QUERY).await.len(), 2);

    fixture.prune().await;
    fixture.copy_survivors().await;
    fixture.operator.run("TRUNCATE log_entries, search_entries").await;
    fixture.maintain().await;
    assert_eq!(fixture.rows("log_entries").await, 0);
    fixture.finish().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn open_ended_partition_takes_all_writes_and_is_split_later() {
    let mut fixture = Fixture::new().await;
    // Without its last two partitions, the archive ends 115 days ago.
    fixture.operator.run("DROP TABLE log_entries_p1, search_entries_p1, log_entries_p4, search_entries_p4").await;
    let ids = [20, 0, -4000].map(days_ago);
    tokio::select! {
        biased;
        () = append(&fixture.store, &fixture.romeo, ids.map(archived)) => {}
        () = fixture.store.run_archive_maintenance() => unreachable!(),
    }
    assert_eq!(fixture.store.maintain_archive().await.map(|it| it.created), Ok(1));
    assert_eq!(fixture.ids(ARCHIVE_QUERY).await, ids);
    fixture.finish().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn router_that_sees_a_new_retention_before_the_leader_waits_for_the_drop() {
    let fixture = Fixture::new().await;
    append(&fixture.store, &fixture.romeo, series(days_ago(130), 10)).await;
    for published_days in [None, Some(365)] {
        let cutoff = days_ago(120);
        let retention = DomainRetention { domain: HOST, cutoff, is_service: false, is_led: false };
        if let Some(days) = published_days {
            let published = DomainRetention { cutoff: days_ago(days), is_led: true, ..retention };
            fixture.store.due_pruning(&[published], Timestamp(0)).await.expect("publishes");
        }
        let tasks = fixture.store.due_pruning(&[retention], Timestamp(0)).await.expect("plans");
        let deletes_by_row = |task| matches!(task, &PruningTask::Expired(_, Expiry::Before(id)) if id > days_ago(130));
        assert!(!tasks.iter().any(deletes_by_row), "{tasks:?}");
    }
    fixture.finish().await;
}
