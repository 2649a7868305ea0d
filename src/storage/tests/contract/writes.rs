//! Contract tests for writes: fencing of leaders, ordering, and isolation between writes.

use std::sync::Arc;

use tokio::sync::mpsc::unbounded_channel;
use tokio::task::JoinSet;
use vesta_engine::store::Change;
use vesta_engine::{Fence, Store, StoreError};
use vesta_storage::SqlStore;

use crate::message_store::{
    ARCHIVE_QUERY, NO_ENTRIES, OFFLINE_QUERY, entry, id, offline_only_entry, query_entry_numbers,
};
use crate::support::{LEADER_FENCE, TestDatabase, create_account, jid, leader_fence};

fn put_changes(key: &str, value: &str) -> Vec<Change> {
    vec![Change::DataPut { key: key.into(), value: value.to_owned().into() }]
}

fn store_message_change(number: u64) -> Change {
    Change::Log(entry(number, "juliet@capulet.example/balcony"))
}

pub async fn changes_in_one_write_are_atomic(store: &SqlStore) {
    let nobody = jid("nobody@montague.example");
    let changes = vec![Change::LogSettle { from: id(1), up_to: id(1) }, store_message_change(2)];
    let outcome = store.write(LEADER_FENCE, &nobody, changes).await;
    assert!(matches!(outcome, Err(StoreError::Broken(_))), "data needs an account: {outcome:?}");
    assert_eq!(query_entry_numbers(store, &nobody, &ARCHIVE_QUERY).await, NO_ENTRIES);
}

pub async fn repeating_a_write_is_idempotent(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    let push = |number| Change::Log(offline_only_entry(number));
    let changes = || vec![push(1), push(2), Change::LogSettle { from: id(1), up_to: id(1) }];
    assert_eq!(store.write(LEADER_FENCE, &romeo, changes()).await, Ok(()));
    assert_eq!(store.write(LEADER_FENCE, &romeo, changes()).await, Ok(()));
    assert_eq!(query_entry_numbers(store, &romeo, &OFFLINE_QUERY).await, [2]);
}

pub async fn an_older_leader_is_fenced_off(database: &TestDatabase) {
    let old = database.open().await;
    let new = database.open().await;
    let romeo = create_account(&old, "romeo@montague.example").await;
    assert_eq!(new.write(leader_fence(1, 2), &romeo, put_changes("by", "new")).await, Ok(()));
    assert_eq!(old.write(leader_fence(1, 1), &romeo, put_changes("by", "old")).await, Err(StoreError::Fenced));
    assert_eq!(old.remove_account(leader_fence(1, 1), &romeo).await, Err(StoreError::Fenced));
    assert_eq!(new.data(&romeo, "by").await, Ok(Some("new".into())));
    assert_eq!(new.write(leader_fence(1, 2), &romeo, put_changes("by", "new still")).await, Ok(()));
    old.close().await;
    new.close().await;
}

pub async fn newer_generation_outranks_any_term_of_an_older_one(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    assert_eq!(store.write(leader_fence(1, 9), &romeo, put_changes("a", "1")).await, Ok(()));
    assert_eq!(store.write(leader_fence(2, 1), &romeo, put_changes("a", "2")).await, Ok(()));
    assert_eq!(store.write(leader_fence(1, 10), &romeo, put_changes("a", "3")).await, Err(StoreError::Fenced));
    assert_eq!(store.data(&romeo, "a").await, Ok(Some("2".into())));
}

pub async fn fence_applies_only_to_its_shard(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    assert_eq!(store.write(leader_fence(5, 5), &romeo, put_changes("a", "1")).await, Ok(()));
    let other_shard = Fence { shard: 2, generation: 1, term: 1 };
    assert_eq!(store.write(other_shard, &romeo, put_changes("a", "2")).await, Ok(()));
}

pub async fn concurrent_writes_all_apply_in_order(database: &TestDatabase) {
    let store = Arc::new(database.open().await);
    let mut writers = JoinSet::new();
    for number in 0..20 {
        let romeo = create_account(&store, &format!("romeo{number}@montague.example")).await;
        let store = store.clone();
        writers.spawn(async move {
            let fence = Fence { shard: number, generation: 1, term: 1 };
            let writes = (1..=50).map(|number| store.write(fence, &romeo, vec![store_message_change(number)]));
            for outcome in join_in_order(writes).await {
                assert_eq!(outcome, Ok(()));
            }
            for value in 1..=20 {
                assert_eq!(store.write(fence, &romeo, put_changes("last", &value.to_string())).await, Ok(()));
            }
            assert_eq!(query_entry_numbers(&store, &romeo, &ARCHIVE_QUERY).await, (1..=50).collect::<Vec<_>>());
            assert_eq!(store.data(&romeo, "last").await, Ok(Some("20".into())));
        });
    }
    writers.join_all().await;
    store.close().await;
}

pub async fn refused_write_does_not_fail_the_rest_of_its_batch(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    let nobody = jid("nobody@montague.example");
    let other_shard = Fence { shard: 2, generation: 1, term: 1 };
    let (first, refused, second, third) = tokio::join!(
        store.write(LEADER_FENCE, &romeo, put_changes("a", "1")),
        store.write(LEADER_FENCE, &nobody, put_changes("b", "1")),
        store.write(LEADER_FENCE, &romeo, put_changes("c", "1")),
        store.write(other_shard, &romeo, put_changes("d", "1")),
    );
    assert_eq!((first, second, third), (Ok(()), Ok(()), Ok(())));
    assert!(matches!(refused, Err(StoreError::Broken(_))), "{refused:?}");
    assert_eq!(store.data(&romeo, "c").await, Ok(Some("1".into())));
}

/// The error shows that the write was left out of the batch, rather than refused by the database in a transaction of
/// its own.
pub async fn writes_for_a_removed_account_are_refused_within_their_batch(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    let tybalt = create_account(store, "tybalt@capulet.example").await;
    assert_eq!(store.begin_removal(LEADER_FENCE, &tybalt).await, Ok(true));
    let (sender, mut outcomes) = unbounded_channel();
    for number in 1..=600 {
        let sender = sender.clone();
        let is_removed = number % 100 != 0;
        let done = Box::new(move |outcome| sender.send((is_removed, outcome)).expect("receiver is open"));
        store.submit(LEADER_FENCE, if is_removed { &tybalt } else { &romeo }, vec![store_message_change(number)], done);
    }
    drop(sender);
    let refusal = Err(StoreError::Broken(format!("the account {tybalt} does not exist")));
    while let Some((is_removed, outcome)) = outcomes.recv().await {
        assert_eq!(outcome, if is_removed { refusal.clone() } else { Ok(()) });
    }
    assert_eq!(query_entry_numbers(store, &romeo, &ARCHIVE_QUERY).await, [100, 200, 300, 400, 500, 600]);
}

pub async fn a_refused_row_is_isolated_from_the_other_writes_of_its_shard(database: &TestDatabase) {
    let store = database.open().await;
    let romeo = create_account(&store, "romeo@montague.example").await;
    database.execute("CREATE UNIQUE INDEX refuses_equal_values ON account_data (value)").await;
    let (first, second, refused, third) = tokio::join!(
        store.write(LEADER_FENCE, &romeo, put_changes("a", "1")),
        store.write(LEADER_FENCE, &romeo, put_changes("b", "2")),
        store.write(LEADER_FENCE, &romeo, put_changes("c", "1")),
        store.write(LEADER_FENCE, &romeo, put_changes("d", "3")),
    );
    assert_eq!((first, second, third), (Ok(()), Ok(()), Ok(())));
    assert!(matches!(refused, Err(StoreError::Broken(_))), "{refused:?}");
    assert_eq!(store.all_data(&romeo).await.map(|data| data.len()), Ok(3));
    store.close().await;
}

pub async fn values_written_with_messages_apply_in_order(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    let tybalt = create_account(store, "tybalt@montague.example").await;
    let with_message = |number, key, value| [vec![store_message_change(number)], put_changes(key, value)].concat();
    let outcomes: [_; 7] = tokio::join!(
        store.write(LEADER_FENCE, &romeo, with_message(1, "a", "old")),
        store.write(LEADER_FENCE, &romeo, with_message(2, "a", "new")),
        store.write(LEADER_FENCE, &romeo, with_message(3, "b", "old")),
        store.write(LEADER_FENCE, &romeo, with_message(4, "c", "old")),
        store.write(LEADER_FENCE, &tybalt, with_message(1, "peer:romeo@montague.example", "new")),
        store.write(LEADER_FENCE, &romeo, put_changes("b", "new")),
        store.write(LEADER_FENCE, &romeo, vec![Change::DataRemove { key: "c".into() }]),
    )
    .into();
    assert!(outcomes.iter().all(Result::is_ok), "{outcomes:?}");
    assert_eq!(store.all_data(&romeo).await, Ok(vec![("a".into(), "new".into()), ("b".into(), "new".into())]));
    assert_eq!(store.values_granted_to(&romeo, "peer:", 9).await, Ok(vec![(tybalt, "new".into())]));
}

/// Duplicates occur when a write is retried after the acknowledgement of its commit was lost.
pub async fn duplicate_message_does_not_fail_the_rest_of_its_batch(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    assert_eq!(store.write(LEADER_FENCE, &romeo, vec![store_message_change(1)]).await, Ok(()));
    let outcomes = tokio::join!(
        store.write(LEADER_FENCE, &romeo, vec![store_message_change(1)]),
        store.write(LEADER_FENCE, &romeo, vec![store_message_change(2)]),
        store.write(LEADER_FENCE, &romeo, vec![store_message_change(3)]),
    );
    assert_eq!(outcomes, (Ok(()), Ok(()), Ok(())));
    assert_eq!(query_entry_numbers(store, &romeo, &ARCHIVE_QUERY).await, [1, 2, 3]);
}

pub async fn fenced_write_does_not_fail_the_rest_of_its_batch(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    assert_eq!(store.write(leader_fence(1, 5), &romeo, Vec::new()).await, Ok(()));
    let (first, fenced, second) = tokio::join!(
        store.write(leader_fence(1, 5), &romeo, put_changes("a", "1")),
        store.write(leader_fence(1, 4), &romeo, put_changes("a", "2")),
        store.write(leader_fence(1, 6), &romeo, put_changes("b", "1")),
    );
    assert_eq!((first, fenced, second), (Ok(()), Err(StoreError::Fenced), Ok(())));
    assert_eq!(store.data(&romeo, "a").await, Ok(Some("1".into())));
}

pub async fn closed_store_rejects_writes(database: &TestDatabase) {
    let store = database.open().await;
    let romeo = create_account(&store, "romeo@montague.example").await;
    store.close().await;
    let outcome = store.write(LEADER_FENCE, &romeo, put_changes("a", "1")).await;
    assert!(matches!(outcome, Err(StoreError::Unavailable(_))), "{outcome:?}");
}

pub async fn submitted_writes_apply_and_complete_in_order(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    let nobody = jid("nobody@montague.example");
    let (sender, mut outcomes) = unbounded_channel();
    let submit = |fence, account, number, changes| {
        let sender = sender.clone();
        let done = move |outcome| sender.send((number, outcome)).expect("receiver is open");
        store.submit(fence, account, changes, Box::new(done));
    };
    for number in 1..=100 {
        submit(
            LEADER_FENCE,
            &romeo,
            number,
            [vec![store_message_change(number)], put_changes("last", &number.to_string())].concat(),
        );
        // Interleaved failing writes, and writes of another shard, do not affect this account.
        submit(LEADER_FENCE, &nobody, 1000 + number, vec![store_message_change(number)]);
        submit(Fence { shard: 2, ..LEADER_FENCE }, &romeo, 2000 + number, Vec::new());
    }
    let mut succeeded = Vec::new();
    let mut failed = 0;
    for _ in 0..300 {
        match outcomes.recv().await.expect("each write has an outcome") {
            (number @ 1..=100, Ok(())) => succeeded.push(number),
            (1001..=1100, Err(StoreError::Broken(_))) => failed += 1,
            (2001..=2100, Ok(())) => {}
            other => panic!("{other:?}"),
        }
    }
    assert_eq!((succeeded, failed), ((1..=100).collect(), 100));
    assert_eq!(store.data(&romeo, "last").await, Ok(Some("100".into())));
    assert_eq!(query_entry_numbers(store, &romeo, &ARCHIVE_QUERY).await, (1..=100).collect::<Vec<_>>());
}

pub async fn closing_the_store_calls_back_every_pending_write(database: &TestDatabase) {
    let store = database.open().await;
    let romeo = create_account(&store, "romeo@montague.example").await;
    let (sender, mut outcomes) = unbounded_channel();
    for number in 1..=100 {
        let sender = sender.clone();
        let done = move |outcome: Result<(), StoreError>| sender.send(outcome).expect("receiver is open");
        store.submit(LEADER_FENCE, &romeo, vec![store_message_change(number)], Box::new(done));
    }
    store.close().await;
    drop(sender);
    let mut written = 0;
    while let Some(outcome) = outcomes.recv().await {
        assert_eq!(outcome, Ok(()), "writes submitted before closing are committed");
        written += 1;
    }
    assert_eq!(written, 100);
}

/// Runs the futures concurrently. The first poll is in iteration order, which fixes the order in which the writes are
/// queued.
async fn join_in_order<T>(futures: impl Iterator<Item = impl Future<Output = T>>) -> Vec<T> {
    let mut pending: Vec<_> = futures.map(|future| (Box::pin(future), None)).collect();
    std::future::poll_fn(|context| {
        for (future, outcome) in &mut pending {
            if outcome.is_none()
                && let std::task::Poll::Ready(value) = future.as_mut().poll(context)
            {
                *outcome = Some(value);
            }
        }
        if pending.iter().all(|(_, outcome)| outcome.is_some()) {
            std::task::Poll::Ready(())
        } else {
            std::task::Poll::Pending
        }
    })
    .await;
    pending.into_iter().filter_map(|(_, outcome)| outcome).collect()
}
