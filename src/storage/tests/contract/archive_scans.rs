//! Contract tests for the administrative statements that span many accounts' messages.

use std::collections::BTreeSet;

use vesta_engine::message_store::{MessageEntry, StoredId};
use vesta_engine::rename::Rename;
use vesta_storage::SqlStore;
use vesta_storage::traces::MessageCursor;
use vesta_xmpp::BareJid;

use crate::message_store::{append, archived_offline_entry, entry, id};
use crate::support::{TestDatabase, create_account, jid};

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
    let (mut found, mut next) = (BTreeSet::new(), Some(MessageCursor::default()));
    while let Some(after) = next {
        let messages;
        (messages, next) = store.scan_messages_for_mentions(&[HOST.into()], &jid(TYBALT), after).await.expect("scans");
        assert!(messages.into_iter().all(|message| found.insert((message.owner, message.id))));
    }
    let mut expected = BTreeSet::from(mentions.map(|number| (romeo.to_string(), id(number))));
    expected.insert((juliet.to_string(), id(1)));
    assert_eq!(found, expected);
}

pub async fn erasure_deletes_only_the_conversations_with_the_account(database: &TestDatabase) {
    let store = database.open().await;
    let [romeo, juliet] = distant_accounts(database, &store).await;
    append(&store, &romeo, [message_from(1, TYBALT), message_from(2, NURSE)]).await;
    append(&store, &juliet, [message_from(1, NURSE), message_from(2, "tybalt@verona.example/street")]).await;
    assert_eq!(store.erase_conversations(&jid(TYBALT)).await, Ok(2));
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
