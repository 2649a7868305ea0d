//! Contract tests for the administrative statements that span many accounts' messages.

use std::collections::BTreeSet;
use std::time::Duration;

use sqlx::{Connection, Executor, PgConnection};
use vesta_engine::account_id::AccountId;
use vesta_engine::message_store::{MessageEntry, StoredId};
use vesta_engine::rename::Rename;
use vesta_engine::store::Change;
use vesta_engine::{Fence, Store};
use vesta_management::Database;
use vesta_storage::relayed::Mentions;
use vesta_storage::{MarkedHolders, SqlStore, import};
use vesta_xmpp::BareJid;

use crate::message_store::{append, archived_offline_entry, entry, id};
use crate::pooler::wait_for_row;
use crate::support::{LEADER_FENCE, NOW, TestDatabase, create_account, credentials, jid};

const HOST: &str = "verona.example";
const TYBALT: &str = "tybalt@verona.example";
const NURSE: &str = "nurse@verona.example";

fn message_from(number: u64, peer: &str) -> MessageEntry {
    MessageEntry { stanza: format!("<message xmlns='jabber:client' from='{peer}'/>").into(), ..entry(number, peer) }
}

/// Creates two accounts with more owner numbers between them than one statement names.
async fn distant_accounts(database: &TestDatabase, store: &SqlStore) -> [BareJid; 2] {
    let first = create_account(store, "romeo@verona.example").await;
    let sql = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 600) \
               INSERT INTO logs (last_id) SELECT 0 FROM n";
    database.execute(sql).await;
    [first, create_account(store, "juliet@verona.example").await]
}

async fn count_containing(store: &SqlStore, owner: &BareJid, text: &str) -> usize {
    store.messages_containing(owner, text, StoredId(0)).await.expect("reads").0.len()
}

async fn mentions_of(store: &SqlStore, account: &str) -> BTreeSet<(String, StoredId)> {
    let hosts = [HOST.to_owned()];
    let account = jid(account);
    let mut found = BTreeSet::new();
    let mut mentions = Mentions::new(store, &hosts, &account, Some(&[])).await.expect("reads");
    while let Some(messages) = mentions.next_batch().await.expect("reads") {
        assert!(messages.into_iter().all(|message| found.insert((message.owner, message.id))));
    }
    found
}

pub async fn backfill(store: &SqlStore) {
    let name = SqlStore::MESSAGE_HOLDERS_BACKFILL;
    store.restart_outdated_message_holders().await.expect("writes");
    while let Some(position) = store.backfill_position(name).await.expect("reads") {
        let next = store.backfill_message_holders(&position).await.expect("indexes");
        store.advance_backfill(name, &position, next.as_deref()).await.expect("writes");
    }
}

async fn count_holders(store: &SqlStore, account: &str) -> Option<usize> {
    store.message_holders(&jid(account), &[]).await.expect("reads").map(|it| it.len())
}

async fn mark(store: &SqlStore) -> MarkedHolders {
    store.mark_mentions(&jid(TYBALT), &[]).await.expect("marks")
}

fn notice_about(number: u64, account: &str) -> MessageEntry {
    let stanza = format!("<message xmlns='jabber:client' from='{HOST}'><body>Beware of {account}.</body></message>");
    MessageEntry { stanza: stanza.into(), ..entry(number, HOST) }
}

pub async fn index_follows_new_messages_and_renames(database: &TestDatabase) {
    let store = database.open().await;
    backfill(&store).await;
    let [romeo, juliet] = distant_accounts(database, &store).await;
    append(&store, &romeo, [message_from(1, TYBALT), message_from(2, NURSE)]).await;
    // Single messages need no transaction. The second notice is a day later.
    for message in [message_from(1, TYBALT), notice_about(2, TYBALT), notice_about(86_400_000, TYBALT)] {
        append(&store, &juliet, [message]).await;
    }
    assert_eq!(mentions_of(&store, TYBALT).await.len(), 2);
    for (erased_from, remaining) in [(&romeo, 1), (&juliet, 0)] {
        store.forget_holders(mark(&store).await, |it| it == erased_from).await.expect("deletes");
        assert_eq!(count_holders(&store, TYBALT).await, Some(remaining));
    }

    let rename = Rename { old: jid(TYBALT), new: create_account(&store, "cat@verona.example").await };
    database.execute("INSERT INTO pending_renames VALUES ('cat@verona.example', 'tybalt@verona.example', TRUE)").await;
    assert_eq!(store.readdress_conversations(&rename, &[HOST.into()]).await, Ok(()));
    assert_eq!(store.erase_conversations(&rename.new).await, Ok((2, vec![romeo, juliet])));
}

pub async fn index_forgets_expired_messages(database: &TestDatabase) {
    const MONTH_MS: u64 = 30 * 86_400_000;
    let store = database.open().await;
    backfill(&store).await;
    let [romeo, juliet] = distant_accounts(database, &store).await;
    for owner in [&romeo, &juliet] {
        append(&store, owner, [message_from(1, TYBALT), notice_about(2, TYBALT), message_from(MONTH_MS, NURSE)]).await;
    }
    store.log_delete(&juliet, &[id(1), id(2)]).await.expect("deletes");
    let mut next_store = Some(0);
    while let Some(first_store) = next_store {
        next_store = store.expire_message_holders(first_store, id(2 * MONTH_MS)).await.expect("deletes");
    }
    let holders_of = async |peer| store.correspondents(&jid(peer), 0).await.expect("reads").map(|(users, _)| users);
    assert_eq!(holders_of(TYBALT).await, Some(vec![romeo.clone()]));
    assert_eq!(holders_of(NURSE).await, Some(vec![romeo.clone(), juliet.clone()]));
    assert_eq!(count_holders(&store, TYBALT).await, Some(1));

    append(&store, &juliet, [message_from(2 * MONTH_MS, TYBALT)]).await;
    assert_eq!(holders_of(TYBALT).await, Some(vec![romeo, juliet]));
}

/// Writers cache the rows that they have stored.
pub async fn next_message_restores_a_lost_row_of_the_index(database: &TestDatabase) {
    let store = database.open().await;
    let other = database.open().await;
    backfill(&store).await;
    let nurse = create_account(&store, NURSE).await;
    let mut numbers = 1..;
    let mut assert_indexed = async |fence: Fence, count: usize| {
        // The second write fills the cache if the first has cleared it.
        for _ in 0..2 {
            let before = mentions_of(&store, TYBALT).await.len();
            let changes = numbers.by_ref().take(count).map(|it| Change::Log(notice_about(it, TYBALT))).collect();
            assert_eq!(store.write(fence, &nurse, changes).await, Ok(()));
            assert_eq!(mentions_of(&store, TYBALT).await.len(), before + count);
        }
    };
    assert_indexed(LEADER_FENCE, 1).await;

    assert_eq!(store.remove_account(LEADER_FENCE, &nurse).await, Ok(true));
    create_account(&store, NURSE).await;
    assert_indexed(LEADER_FENCE, 1).await;

    // Two messages need a transaction.
    for count in [1, 2] {
        other.forget_holders(mark(&other).await, |_| true).await.expect("deletes");
        assert_indexed(LEADER_FENCE, count).await;
    }

    let mut importer = other.import_writer("source".into(), NOW).await.expect("connects");
    importer.write(&[(nurse.clone(), import::Row::Account { created: NOW, replaces: true })]).await.expect("imports");
    importer.finish().await.expect("imports");
    assert_indexed(LEADER_FENCE, 1).await;

    assert_eq!(other.remove_account(LEADER_FENCE, &nurse).await, Ok(true));
    create_account(&other, NURSE).await;
    assert_indexed(Fence { term: LEADER_FENCE.term + 1, ..LEADER_FENCE }, 1).await;
}

pub async fn message_that_arrives_during_an_erasure_stays_in_the_index(store: &SqlStore) {
    backfill(store).await;
    let nurse = create_account(store, NURSE).await;
    let mut numbers = 1..;
    let mut notify =
        async |count| append(store, &nurse, numbers.by_ref().take(count).map(|it| notice_about(it, TYBALT))).await;
    notify(1).await;
    // Two messages need a transaction.
    for (count, has_second_erasure_begun) in [(1, false), (2, false), (1, true)] {
        let marked = mark(store).await;
        let before = mentions_of(store, TYBALT).await.len();
        notify(count).await;
        if has_second_erasure_begun {
            mark(store).await;
        }
        store.forget_holders(marked, |_| true).await.expect("deletes");
        assert_eq!(mentions_of(store, TYBALT).await.len(), before + count);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL: tests/run"]
async fn message_that_commits_during_an_erasure_is_found_by_it_or_the_next() {
    let database = TestDatabase::postgres().await;
    let store = database.open().await;
    let tybalt = jid(TYBALT);
    backfill(&store).await;
    let nurse = create_account(&store, NURSE).await;
    append(&store, &nurse, [message_from(1, TYBALT)]).await;
    // Stops the next insert after it has taken its snapshot.
    let mut blocker = PgConnection::connect(&database.url()).await.expect("connects");
    blocker.execute("BEGIN; SELECT FROM fences FOR UPDATE").await.expect("locks");
    let erase = async {
        wait_for_row(&mut blocker, "SELECT FROM pg_locks WHERE pg_backend_pid() = ANY (pg_blocking_pids(pid))").await;
        let release = async {
            tokio::time::sleep(Duration::from_millis(500)).await;
            blocker.execute("ROLLBACK").await.expect("unlocks");
        };
        tokio::join!(store.erase_conversations(&tybalt), release).0.expect("erases");
    };
    tokio::join!(append(&store, &nurse, [message_from(2, TYBALT)]), erase);
    store.erase_conversations(&tybalt).await.expect("erases");
    assert_eq!(count_containing(&store, &nurse, TYBALT).await, 0);
    store.close().await;
    database.remove().await;
}

pub fn anonymous_message(number: u64, room: &str) -> MessageEntry {
    let stanza = "<message xmlns='jabber:client'><occupant-id xmlns='urn:xmpp:occupant-id:0' id='o'/></message>";
    MessageEntry { stanza: stanza.into(), ..entry(number, room) }
}

pub async fn rooms_with_occupant_ids_are_read_only_for_older_accounts(database: &TestDatabase) {
    const DAY: u64 = 86_400_000;
    let store = database.open().await;
    backfill(&store).await;
    let nurse = create_account(&store, NURSE).await;
    let tybalt = jid(TYBALT);
    for (name, number) in [("old", 1), ("new", 2 * DAY)] {
        let room = create_account(&store, &format!("{name}@rooms.{HOST}")).await;
        let record = Change::DataPut { key: "room".into(), value: name.into() };
        store.write(LEADER_FENCE, &room, vec![record]).await.expect("writes");
        append(&store, &nurse, [anonymous_message(number, room.as_str())]).await;
    }
    let account = AccountId::from_number(1);
    let created = id(DAY).arrival_time();
    store
        .create_account_with_id(LEADER_FENCE, &tybalt, account.clone(), &credentials(&[], 1), created)
        .await
        .expect("creates");
    let rooms = async |id: &str| {
        let read = |value: &[u8]| String::from_utf8(value.to_vec()).ok();
        store.rooms_with_occupant_ids(&[AccountId::new(id)], "room", read).await.expect("reads").expect("an index")
    };
    assert_eq!(rooms(account.as_str()).await, ["new"]);
    assert_eq!(rooms(TYBALT).await, ["old", "new"]);

    database.execute("DELETE FROM message_holders; DELETE FROM backfills").await;
    backfill(&store).await;
    store.mark_ids_for_erasure(&tybalt).await.expect("marks");
    assert_eq!(store.remove_account(LEADER_FENCE, &tybalt).await, Ok(true));
    assert_eq!(rooms(TYBALT).await, ["new"]);

    // Without a current owner, an erasure covers all earlier ones.
    database.execute("UPDATE account_ids SET is_being_erased = FALSE").await;
    store.mark_ids_for_erasure(&tybalt).await.expect("marks");
    assert_eq!(rooms(TYBALT).await, ["old", "new"]);
}

pub async fn index_is_rebuilt_after_an_earlier_release_has_run(database: &TestDatabase) {
    let store = database.open().await;
    backfill(&store).await;
    store.next_generation().await.expect("a number");
    let [romeo, juliet] = distant_accounts(database, &store).await;
    // A batch has 2,000 messages.
    append(&store, &romeo, (1..=2_001).map(|it| message_from(it, if it > 2_000 { TYBALT } else { NURSE }))).await;
    append(&store, &juliet, [notice_about(1, TYBALT)]).await;
    assert_eq!(count_holders(&store, TYBALT).await, Some(1));

    // A rolling upgrade begins no generation.
    for is_rolling_upgrade in [false, true] {
        database.execute("DELETE FROM message_holders").await;
        database.execute("UPDATE deployment_counters SET value = value + 1 WHERE name = 'generation'").await;
        if !is_rolling_upgrade {
            store.next_generation().await.expect("a number");
        }
        assert_eq!(count_holders(&store, TYBALT).await, None);
        backfill(&store).await;
        assert_eq!(count_holders(&store, TYBALT).await, Some(1));
    }
    assert_eq!(store.erase_conversations(&jid(TYBALT)).await, Ok((1, vec![romeo])));
}

pub async fn scan_finds_each_mention_once_across_batches(database: &TestDatabase) {
    let store = database.open().await;
    let [romeo, juliet] = distant_accounts(database, &store).await;
    let room = create_account(&store, "square@rooms.verona.example").await;
    // A batch has 5,000 messages.
    let mentions = [1, 5_000, 5_001];
    let entries =
        (1..=5_002).map(|number| message_from(number, if mentions.contains(&number) { TYBALT } else { NURSE }));
    append(&store, &romeo, entries).await;
    for owner in [&juliet, &room] {
        append(&store, owner, [message_from(1, TYBALT)]).await;
    }
    let mut expected = BTreeSet::from(mentions.map(|number| (romeo.to_string(), id(number))));
    expected.insert((juliet.to_string(), id(1)));
    assert_eq!(mentions_of(&store, TYBALT).await, expected);
}

pub async fn erasure_deletes_only_the_conversations_with_the_account(database: &TestDatabase) {
    let store = database.open().await;
    let [romeo, juliet] = distant_accounts(database, &store).await;
    append(&store, &romeo, [message_from(1, TYBALT), message_from(2, NURSE)]).await;
    append(&store, &juliet, [message_from(1, NURSE), message_from(2, "tybalt@verona.example/street")]).await;
    assert_eq!(store.erase_conversations(&jid(TYBALT)).await, Ok((2, vec![romeo.clone(), juliet.clone()])));
    for owner in [&romeo, &juliet] {
        assert_eq!(count_containing(&store, owner, TYBALT).await, 0);
        assert_eq!(count_containing(&store, owner, NURSE).await, 1);
    }
}

pub async fn rename_readdresses_every_peer_only_while_it_is_pending(database: &TestDatabase) {
    let store = database.open().await;
    let [romeo, juliet] = distant_accounts(database, &store).await;
    let owners = [romeo, juliet, create_account(&store, NURSE).await];
    for owner in &owners {
        append(&store, owner, (1..=300).map(|number| message_from(number, TYBALT))).await;
    }
    let rename = Rename { old: jid(TYBALT), new: create_account(&store, "cat@verona.example").await };
    assert!(store.readdress_conversations(&rename, &[HOST.into()]).await.is_err());
    assert_eq!(count_containing(&store, &owners[0], TYBALT).await, 300);

    database.execute("INSERT INTO pending_renames VALUES ('cat@verona.example', 'tybalt@verona.example', TRUE)").await;
    assert_eq!(store.readdress_conversations(&rename, &[HOST.into()]).await, Ok(()));
    for owner in &owners {
        assert_eq!(count_containing(&store, owner, "cat@").await, 300);
    }
}

pub async fn statistics_count_only_their_accounts(store: &SqlStore) {
    for name in [NURSE, TYBALT, "apothecary@mantua.example"] {
        append(store, &create_account(store, name).await, [entry(1, NURSE), archived_offline_entry(2)]).await;
    }
    let bytes = 4 * entry(1, NURSE).stanza.len() as u64;
    assert_eq!(store.stored_bytes_after(HOST, "").await, Ok(Some((TYBALT.into(), bytes))));
    assert_eq!(store.stored_bytes_after(HOST, TYBALT).await, Ok(None));
    assert_eq!(store.count_offline_messages(&jid(NURSE)).await, Ok(1));
}

pub async fn statistics_count_each_message_once_across_batches(database: &TestDatabase) {
    let store = database.open().await;
    // A batch has 2,000 messages.
    for (name, count) in [(NURSE, 2_000), (TYBALT, 2_001)] {
        let messages = (1..=count).map(|number| message_from(number, NURSE));
        append(&store, &create_account(&store, name).await, messages).await;
    }
    let bytes = 4_001 * message_from(1, NURSE).stanza.len() as u64;
    assert_eq!(store.stored_bytes_after(HOST, "").await, Ok(Some((TYBALT.into(), bytes))));

    assert!(store.sample_archive(64 << 20).await.expect("reads").is_none());
    let sample = store.sample_archive(128 << 10).await.expect("reads");
    assert_eq!(sample.is_some(), matches!(database, TestDatabase::Postgres { .. }));
    let (_, estimate) = store.estimated_bytes_after(HOST, "", sample.as_ref()).await.expect("reads").expect("accounts");
    assert!((bytes / 2..bytes * 2).contains(&estimate), "{estimate} of {bytes}");
}
