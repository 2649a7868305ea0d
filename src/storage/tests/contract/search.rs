//! Contract tests for the full-text search. The results are compared with a filter over all messages.

use std::time::Duration;

use sqlx::{Connection, PgConnection};
use vesta_engine::Store;
use vesta_engine::message_store::{MessageEntry, StoredId, StoredQuery};
use vesta_engine::store::Change;
use vesta_storage::SqlStore;

use crate::message_store::{ARCHIVE_QUERY, append, entry, id};
use crate::support::{LEADER_FENCE, TestDatabase, create_account, jid};

const OWNERS: [&str; 3] = ["hall@rooms.a.example", "romeo@a.example", "romeo@b.example"];
const PEERS: [&str; 2] = ["juliet@c.example/balcony", "nurse@c.example/kitchen"];
const NEWEST: (StoredId, &str) = (StoredId(u64::MAX), "");

struct Message {
    owner: &'static str,
    peer: &'static str,
    millisecond: u64,
    body: String,
}

impl Message {
    fn has(&self, text: &str) -> bool {
        text.split(' ').all(|word| self.body.split(' ').any(|it| it == word))
    }

    fn entry(&self) -> MessageEntry {
        let stanza = format!("<message xmlns='jabber:client'><body>{}</body></message>", self.body).into();
        MessageEntry { stanza, ..entry(self.millisecond, self.peer) }
    }
}

/// A burst that crowds a window, and then years with ever fewer messages. All archives have the same ids.
fn messages() -> Vec<Message> {
    let message = |number: u64, owner| Message {
        owner,
        peer: PEERS[usize::from(number.is_multiple_of(7))],
        millisecond: number + number.saturating_sub(1_400).pow(4) * 20,
        body: format!("all a{} b{} c{number} {}", number % 3, number % 200, if number < 1_400 { "früh" } else { "遅" }),
    };
    (0..1_700).flat_map(|number| OWNERS.map(|owner| message(number, owner))).collect()
}

async fn store_with(database: &TestDatabase, messages: &[Message]) -> SqlStore {
    let store = database.open().await;
    store.enable_search_index();
    for owner in OWNERS {
        let entries = Vec::from_iter(messages.iter().filter(|it| it.owner == owner).map(Message::entry));
        append(&store, &create_account(&store, owner).await, entries).await;
    }
    // Gives a.example too many accounts to be searched by its owners.
    let sql = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 60) \
               INSERT INTO accounts (account, domain, created_at) SELECT i || '@a.example', 'a.example', 0 FROM n";
    database.execute(sql).await;
    store
}

pub async fn concurrent_purges_share_a_rewrite(database: &TestDatabase) {
    let TestDatabase::Sqlite(_) = database else { return };
    let store = store_with(database, &messages()).await;
    let sql = "CREATE TRIGGER rewritten_once BEFORE UPDATE OF purged ON search_words_deletions WHEN old.purged > 0 \
               BEGIN SELECT RAISE(FAIL, 'a second rewrite'); END";
    database.execute(sql).await;
    assert_eq!(store.delete_messages(&jid(OWNERS[0]), &[id(1)]).await, Ok(1));
    assert_eq!(tokio::join!(store.purge_deleted(), store.purge_deleted()), (Ok(true), Ok(true)));
}

async fn search_domains(
    store: &SqlStore,
    domains: &[&str],
    text: &str,
    before: (StoredId, &str),
) -> Vec<(StoredId, String)> {
    let hits = store.search_domains(domains, text, StoredId(0), before, 65).await.expect("searches");
    hits.into_iter().map(|hit| (hit.id, hit.owner)).collect()
}

async fn check_archive_search(store: &SqlStore, messages: &[Message], text: &str, query: StoredQuery) {
    let is_match = |it: &&Message| {
        it.owner == OWNERS[0]
            && it.has(text)
            && query.peer.as_ref().is_none_or(|peer| it.peer.starts_with(peer.as_str()))
    };
    let mut expected = Vec::from_iter(messages.iter().filter(is_match).map(|it| id(it.millisecond)));
    expected.retain(|id| Some(*id) > query.after && query.before.is_none_or(|before| *id < before));
    if query.backwards {
        expected.reverse();
    }
    expected.truncate(query.limit as usize);
    assert_eq!(store.log_search(&jid(OWNERS[0]), text, &query).await, Ok(Some(expected)), "{text} {query:?}");
}

async fn check_domain_search(store: &SqlStore, messages: &[Message], text: &str, domains: &[&str]) {
    let is_match = |it: &&Message| it.has(text) && domains.contains(&jid(it.owner).domain());
    let expected = messages.iter().rev().filter(is_match).map(|it| (id(it.millisecond), it.owner.to_owned()));
    let mut found = search_domains(store, domains, text, NEWEST).await;
    if let Some((id, owner)) = found.last().cloned() {
        found.extend(search_domains(store, domains, text, (id, &owner)).await);
    }
    assert_eq!(found, Vec::from_iter(expected.take(130)), "{text} {domains:?}");
}

pub async fn search_finds_rare_and_common_words_in_order(database: &TestDatabase) {
    let messages = messages();
    let store = store_with(database, &messages).await;
    for text in ["all", "b5", "all c0", "früh", "遅 a1", "a1 a2", "absent"] {
        for backwards in [false, true] {
            let page = StoredQuery { backwards, limit: 150, ..ARCHIVE_QUERY };
            let with_peer = StoredQuery { peer: Some("nurse@c.example".parse().expect("a JID")), ..page.clone() };
            let between = StoredQuery { after: Some(id(5)), before: Some(id(1_205)), ..page.clone() };
            for query in [page, with_peer, between] {
                check_archive_search(&store, &messages, text, query).await;
            }
        }
        for domains in [&["a.example"][..], &["b.example"], &["a.example", "rooms.a.example", "b.example"]] {
            check_domain_search(&store, &messages, text, domains).await;
        }
    }
}

pub async fn search_finds_entries_of_earlier_releases_only_in_their_domain(database: &TestDatabase) {
    let messages = &messages()[..300];
    let store = store_with(database, messages).await;
    database.execute("UPDATE search_entries SET domain_key = 0").await;
    check_domain_search(&store, messages, "all", &["a.example"]).await;
    let account = jid(OWNERS[1]);
    let stored = store.log_page(&account, &ARCHIVE_QUERY).await.expect("reads");
    store.index_messages(&account, &stored).await.expect("indexes");
    database.execute("DELETE FROM search_entries WHERE domain_key = 0").await;
    check_domain_search(&store, messages, "all", &["a.example"]).await;
}

pub async fn search_skips_retracted_messages_and_removed_accounts(database: &TestDatabase) {
    let store = store_with(database, &messages()[..300]).await;
    let retraction = Change::LogReplace { id: id(1), stanza: "<message xmlns='jabber:client'/>".into() };
    store.write(LEADER_FENCE, &jid(OWNERS[0]), vec![retraction]).await.expect("writes");
    store.remove_account(LEADER_FENCE, &jid(OWNERS[1])).await.expect("removes");
    let found = search_domains(&store, &["a.example", "rooms.a.example", "b.example"], "'C1' & \"", NEWEST).await;
    assert_eq!(found, [(id(1), OWNERS[2].to_owned())]);
}

pub async fn newest_messages_are_read_once_across_batches(database: &TestDatabase) {
    let store = store_with(database, &messages()[..10]).await;
    let mut found = Vec::new();
    let mut next = Some((id(3), 0));
    while let Some(start) = next {
        let hits;
        (hits, next) = store.newest_messages(&["a.example", "rooms.a.example"], id(0), start, 2).await.expect("reads");
        found.extend(hits.iter().map(|hit| hit.id));
    }
    assert_eq!(found, [2, 2, 1, 1].map(id));
}

pub async fn recent_archives_are_listed_newest_first(database: &TestDatabase) {
    let store = store_with(database, &messages()[..10]).await;
    let recent = store.recent_archives(&["a.example", "rooms.a.example"], id(0), id(9), 5).await;
    assert_eq!(recent, Ok(vec![(OWNERS[0].to_owned(), id(3)), (OWNERS[1].to_owned(), id(2))]));
    assert_eq!(store.recent_archives(&["a.example"], id(2), id(9), 5).await, Ok(Vec::new()));
}

/// 30,000 messages in the format of earlier releases, of which the statistics know ten.
const LARGE_ARCHIVE: &str = "ANALYZE search_entries; \
    INSERT INTO log_entries (owner, id, peer_hash, peer, archived, waiting, stanza) \
    SELECT 1 + n % 3, (1767225600000 + n * 1000) << 20, 0, '', TRUE, FALSE, '' FROM generate_series(1, 30000) n; \
    INSERT INTO search_entries (owner, id, words) SELECT 1 + n % 3, (1767225600000 + n * 1000) << 20, \
    array_to_tsvector(ARRAY['all', 'a' || n % 50, 'c' || n]) FROM generate_series(1, 30000) n";

/// The rows read from `search_entries`. Waits until a backend has reported an index scan, which it does when it exits
/// at the latest.
async fn rows_read(connection: &mut PgConnection) -> i64 {
    let sql = "SELECT SUM(seq_tup_read + idx_tup_fetch)::bigint FROM pg_stat_user_tables \
               WHERE schemaname = current_schema() AND relname LIKE 'search_entries%' HAVING SUM(idx_tup_fetch) > 1000";
    loop {
        if let Some(rows) = sqlx::query_scalar(sql).fetch_optional(&mut *connection).await.expect("reads") {
            return rows;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn search_reads_few_rows_of_a_large_archive_with_stale_statistics() {
    if std::env::var_os("VESTA_TEST_DISTRIBUTE").is_some() {
        // A coordinator does not count the rows that its workers read.
        return;
    }
    let database = TestDatabase::postgres().await;
    let store = store_with(&database, &messages()[..10]).await;
    database.execute(LARGE_ARCHIVE).await;
    for text in ["all", "a7", "all c3", "absent", "a7 a8"] {
        let query = StoredQuery { backwards: true, limit: 20, ..ARCHIVE_QUERY };
        store.log_search(&jid(OWNERS[0]), text, &query).await.expect("searches");
        search_domains(&store, &["a.example", "rooms.a.example"], text, NEWEST).await;
    }
    store.close().await;
    if crate::support::pooler_address().is_some() {
        // The pooler keeps its backends, and on PostgreSQL 14 an idle one does not report. The database is this test's
        // own.
        let sql = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity \
                   WHERE datname = current_database() AND pid <> pg_backend_pid()";
        database.execute(sql).await;
    }
    let mut connection = PgConnection::connect(&database.url()).await.expect("connects");
    let rows = tokio::time::timeout(Duration::from_secs(60), rows_read(&mut connection)).await.expect("statistics");
    assert!(rows < 5_000, "ten searches have read {rows} rows");
    database.remove().await;
}
