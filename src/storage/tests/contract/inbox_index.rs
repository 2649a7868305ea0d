//! Contract tests for the index of inboxes.

use vesta_engine::Store;
use vesta_engine::inbox_index::{End, KEY_PREFIX, Selection, Totals};
use vesta_engine::rename::Rename;
use vesta_engine::store::Change;
use vesta_storage::SqlStore;

use crate::message_store::id;
use crate::support::{LEADER_FENCE, NOW, TestDatabase, create_account, jid};

/// An accepted conversation with 20 messages, of which the second and the 18th are retracted.
fn chat(number: u64, read: u64) -> Change {
    let last = id(number).0;
    let value = format!("1 1 {read:x} 1 14 {last:x} {last:x} 2 ffffffffffffffff 0 2 12 1 0 0 0 {last:x} 0 f 0");
    Change::DataPut { key: format!("{KEY_PREFIX}peer{number}@a.example"), value: value.into() }
}

async fn backfill(store: &SqlStore) {
    while let Some(position) = store.backfill_position(SqlStore::INBOX_BACKFILL).await.expect("reads") {
        let next = store.backfill_inboxes(&position).await.expect("indexes");
        store.advance_backfill(SqlStore::INBOX_BACKFILL, &position, next.as_deref()).await.expect("writes");
    }
}

/// A distributed store has no totals, so the inbox adds up the values.
async fn totals(store: &SqlStore, account: &vesta_xmpp::BareJid) -> Result<Option<Totals>, vesta_engine::StoreError> {
    if store.is_distributed() {
        Ok(Some(vesta_engine::inbox_index::totals(&store.data_with_prefix(account, KEY_PREFIX).await?)))
    } else {
        store.inbox_totals(account).await
    }
}

pub async fn inbox_index_follows_its_values(store: &SqlStore) {
    backfill(store).await;
    let romeo = create_account(store, "romeo@a.example").await;
    let put = |key: &str| Change::DataPut { key: key.into(), value: b"\"\0\xff"[..].into() };
    for changes in
        [vec![chat(1, 3), chat(2, 0), chat(3, 19)], vec![chat(2, 20), put("inbox:chat:x"), put("a"), put("z")]]
    {
        assert_eq!(store.write(LEADER_FENCE, &romeo, changes).await, Ok(()));
    }
    assert_eq!(store.data_keys_and_id(&romeo).await, Ok((vec!["a".into(), "z".into()], None)));
    for (is_unread_only, end, expected) in [(false, End::Newest, [3, 2]), (true, End::Oldest, [1, 3])] {
        let selection = Selection { last_ids: 1..=u64::MAX, is_unread_only };
        let found = store.inbox_chats(&romeo, &selection, end, 2).await.expect("reads");
        assert_eq!(Vec::from_iter(found.iter().map(|it| it.last_id)), expected.map(|it| id(it).0));
        assert_eq!(store.inbox_count(&romeo, &selection).await, Ok(3 - u64::from(is_unread_only)));
    }
    let rename = Rename { old: romeo, new: jid("montague@a.example") };
    assert_eq!(store.begin_rename(LEADER_FENCE, &rename, Vec::new(), NOW).await, Ok(true));
    assert_eq!(
        totals(store, &rename.new).await,
        Ok(Some(Totals { chats: 4, accepted: 3, unread_chats: 2, unread: 17 }))
    );
    assert_eq!(store.remove_account(LEADER_FENCE, &rename.new).await, Ok(true));
    for name in [rename.old, rename.new] {
        assert_eq!(totals(store, &name).await, Ok(Some(Totals::default())));
    }
}

pub async fn stranger_displaces_the_oldest_of_the_largest_domain(store: &SqlStore) {
    let romeo = create_account(store, "romeo@a.example").await;
    let put = |peer: &str, accepted: u8, last: u8| Change::DataPut {
        key: format!("{KEY_PREFIX}{peer}"),
        value: format!("{accepted} 0 0 1 1 1 1 0 0 0 {last} 0 0 0").into(),
    };
    for (changes, expected) in [
        (vec![put("b", 0, 1), put("@guest@c", 0, 2), put("room@c/x@y", 0, 3)], [None, Some(1), Some(2)]),
        (vec![put("b", 0, 4)], [None, Some(2), Some(2)]),
        (vec![put("@guest@c", 1, 5)], [Some(5), Some(4), Some(3)]),
        (vec![Change::DataRemove { key: format!("{KEY_PREFIX}room@c/x@y") }], [Some(5), Some(4), Some(4)]),
    ] {
        assert_eq!(store.write(LEADER_FENCE, &romeo, changes).await, Ok(()));
        for (domain, last_id) in [None, Some("b"), Some("new")].into_iter().zip(expected) {
            let found = store.inbox_displaced_chat(&romeo, domain).await.expect("reads");
            assert_eq!(found.map(|it| it.last_id), last_id, "{domain:?}");
        }
    }
}

pub async fn inbox_index_is_used_once_it_is_backfilled(database: &TestDatabase) {
    let store = database.open().await;
    let romeo = create_account(&store, "romeo@a.example").await;
    assert_eq!(store.write(LEADER_FENCE, &romeo, (0..300).map(|number| chat(number, 19)).collect()).await, Ok(()));
    database.execute("DELETE FROM inbox_chats; DELETE FROM backfills").await;
    assert_eq!(store.write(LEADER_FENCE, &romeo, vec![chat(7, 20)]).await, Ok(()));
    assert_eq!(store.inbox_totals(&romeo).await, Ok(None));
    backfill(&store).await;
    assert_eq!(
        totals(&store, &romeo).await,
        Ok(Some(Totals { chats: 300, accepted: 300, unread_chats: 299, unread: 299 }))
    );
    store.close().await;
}
