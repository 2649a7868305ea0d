//! Contract tests for the statements that a transaction's accounts share.

use futures_util::future::{try_join, try_join_all};
use vesta_engine::account_id::AccountId;
use vesta_engine::roster::RosterItem;
use vesta_engine::store::Change;
use vesta_engine::{Fence, Store, StoreError};
use vesta_storage::SqlStore;
use vesta_xmpp::sasl::Hash;

use crate::message_store::{archived_offline_entry, entry, id, offline_only_entry};
use crate::plans::recorder::Recorder;
use crate::support::{LEADER_FENCE, NOW, TestDatabase, create_account, credentials, jid};

const PEER: &str = "juliet@capulet.example";

fn put_item(key: &str, position: u64) -> Change {
    Change::ItemPut { collection: "node".into(), key: key.into(), position, value: "item".into() }
}

fn remove_item(position: u64) -> Change {
    Change::ItemsRemove { collection: "node".into(), positions: position..=position }
}

fn every_kind_of_change() -> Vec<Change> {
    vec![
        Change::Log(archived_offline_entry(1)),
        Change::Log(entry(2, PEER)),
        Change::Log(offline_only_entry(3)),
        Change::LogReplace { id: id(1), stanza: "<message/>".into() },
        Change::LogSettle { from: id(1), up_to: id(3) },
        Change::LogWait(id(2)),
        Change::DataPut { key: "kept".into(), value: "value".into() },
        Change::DataRemove { key: "removed".into() },
        Change::RosterPut { version: 1, item: RosterItem::new(jid(PEER)) },
        Change::RosterRemove { version: 2, contact: jid("nurse@capulet.example").into() },
        put_item("kept", 1),
        put_item("removed", 2),
        remove_item(2),
    ]
}

/// Creates, changes and removes accounts, each in its own shard of one writer. On a single thread, each of the steps is
/// one batch.
pub async fn serve_accounts(store: &SqlStore, count: u32) -> Result<(), StoreError> {
    let credentials = &credentials(&[Hash::Sha256], 1);
    let accounts =
        Vec::from_iter((count..2 * count).map(|number| {
            (Fence { shard: 2 * number, ..LEADER_FENCE }, jid(&format!("served{number}@montague.example")))
        }));
    let successor = |fence: &Fence| Fence { term: 2, ..*fence };
    together(accounts.iter().map(|(fence, account)| {
        store.create_account_with_id(*fence, account, AccountId::from_number(fence.shard.into()), credentials, NOW)
    }))
    .await?;
    together(accounts.iter().map(|(fence, account)| store.set_credentials(*fence, account, credentials))).await?;
    let outcomes = together(accounts.iter().map(|(fence, account)| {
        try_join(store.write(*fence, account, every_kind_of_change()), store.log_state(successor(fence), account, 9))
    }))
    .await?;
    for ((), state) in outcomes {
        assert_eq!((state.last, state.waiting, state.recent.len()), (id(3), 1, 2));
    }
    // The database refuses the duplicates, so the writer retries.
    together(accounts.iter().map(|(fence, account)| store.write(successor(fence), account, every_kind_of_change())))
        .await?;
    let removed =
        together(accounts.iter().map(|(fence, account)| store.begin_removal(successor(fence), account))).await?;
    assert!(!removed.contains(&false));
    together(accounts.iter().map(|(fence, account)| store.finish_removal(successor(fence), account))).await.map(drop)
}

/// Queues all writes before the writer runs.
async fn together<T>(
    writes: impl Iterator<Item = impl Future<Output = Result<T, StoreError>>>,
) -> Result<Vec<T>, StoreError> {
    tokio::task::unconstrained(try_join_all(writes)).await
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn statements_do_not_grow_with_accounts_and_shards() {
    let Some(recorder) = Recorder::in_own_process("round_trips::statements_do_not_grow_with_accounts_and_shards")
    else {
        return;
    };
    let database = TestDatabase::postgres().await;
    let store = database.open().await;
    let mut statements = Vec::new();
    for count in [10, 100] {
        recorder.take();
        serve_accounts(&store, count).await.expect("the writes succeed");
        statements.push(recorder.take().statement_count);
    }
    // The store's periodic checks send a few statements too.
    assert!(statements[0] > 0 && statements[1] < statements[0] + 20, "{statements:?}");
    store.close().await;
    database.remove().await;
}

pub async fn accounts_of_one_batch_keep_their_own_order(store: &SqlStore) {
    assert_eq!(serve_accounts(store, 3).await, Ok(()));
}

pub async fn item_that_moves_into_a_removed_range_is_removed(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    for changes in [vec![put_item("a", 1)], vec![put_item("a", 2), remove_item(2), put_item("b", 2)]] {
        assert_eq!(store.write(LEADER_FENCE, &romeo, changes).await, Ok(()));
    }
    let items = store.item_index(&romeo, "node").await.expect("reads");
    assert_eq!(Vec::from_iter(items.into_iter().map(|item| item.key)), ["b"]);
}
