//! Contract tests for the message store: appending, querying and deleting messages.

use vesta_engine::message_store::{
    DedupHash, MessageEntry, MessageStoreState, StoredId, StoredMessage, StoredQuery, View,
};
use vesta_engine::store::{Change, DomainRetention, Expiry, PruningPart, PruningTask, RETENTION_DAYS_KEY};
use vesta_engine::{Store, StoreError, Timestamp};
use vesta_storage::SqlStore;
use vesta_xmpp::BareJid;

use crate::support::{LEADER_FENCE, NOW, TestDatabase, create_account, jid, leader_fence};

const JULIET: &str = "juliet@capulet.example/balcony";
const NURSE: &str = "nurse@capulet.example/kitchen";

/// The id of an entry stored `number` milliseconds after [`NOW`].
pub fn id(number: u64) -> StoredId {
    StoredId::first_at_or_after(Timestamp(NOW.0 + number))
}

/// An archived message.
pub fn entry(number: u64, peer: &str) -> MessageEntry {
    MessageEntry {
        id: id(number),
        peer: peer.parse().expect("a JID"),
        ingress: Some(DedupHash(u128::MAX - u128::from(number))),
        origin: number.is_multiple_of(2).then_some(DedupHash(number.into())),
        archived: true,
        waiting: false,
        stanza: format!("<message xmlns='jabber:client'><body>{number}</body></message>").into(),
    }
}

/// A message that is both archived and an offline message.
pub fn archived_offline_entry(number: u64) -> MessageEntry {
    MessageEntry { waiting: true, ..entry(number, JULIET) }
}

/// An offline message that is not archived.
pub fn offline_only_entry(number: u64) -> MessageEntry {
    MessageEntry { archived: false, ..archived_offline_entry(number) }
}

pub async fn append(store: &SqlStore, account: &BareJid, entries: impl IntoIterator<Item = MessageEntry>) {
    let changes = entries.into_iter().map(Change::Log).collect();
    assert_eq!(store.write(LEADER_FENCE, account, changes).await, Ok(()));
}

async fn mark_delivered(store: &SqlStore, account: &BareJid, up_to: StoredId) {
    assert_eq!(store.write(LEADER_FENCE, account, vec![Change::LogSettle { from: StoredId(0), up_to }]).await, Ok(()));
}

/// A query for all archived messages.
pub const ARCHIVE_QUERY: StoredQuery = StoredQuery {
    view: View::Archived,
    peer: None,
    after: None,
    before: None,
    ids: None,
    limit: 10_000,
    backwards: false,
};
pub const OFFLINE_QUERY: StoredQuery = StoredQuery { view: View::Waiting, ..ARCHIVE_QUERY };

/// An empty list of entry numbers.
pub const NO_ENTRIES: [u64; 0] = [];

/// Returns the numbers of the entries that `query` selects. Also asserts that `log_count` agrees with an unlimited
/// page.
pub async fn query_entry_numbers(store: &SqlStore, account: &BareJid, query: &StoredQuery) -> Vec<u64> {
    let found = store.log_page(account, query).await.expect("reads");
    let all = StoredQuery { limit: u32::MAX, ..query.clone() };
    let count = store.log_page(account, &all).await.expect("reads").len() as u64;
    assert_eq!(store.log_count(account, query).await, Ok(count), "{query:?}");
    found.iter().map(|message| message.id.arrival_time().0 - NOW.0).collect()
}

async fn read_store_state(store: &SqlStore, account: &BareJid) -> MessageStoreState {
    store.log_state(LEADER_FENCE, account, 0).await.expect("reads")
}

pub async fn stored_message_round_trips_unchanged(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    append(store, &romeo, [entry(1, JULIET), offline_only_entry(2)]).await;
    let to_stored =
        |entry: MessageEntry| StoredMessage { id: entry.id, archived: entry.archived, stanza: entry.stanza };
    assert_eq!(store.log_page(&romeo, &ARCHIVE_QUERY).await, Ok(vec![to_stored(entry(1, JULIET))]));
    assert_eq!(store.log_page(&romeo, &OFFLINE_QUERY).await, Ok(vec![to_stored(offline_only_entry(2))]));
}

pub async fn stored_message_is_replaced_in_place(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    append(store, &romeo, [entry(1, JULIET), entry(2, JULIET)]).await;
    let replace = |number| Change::LogReplace { id: id(number), stanza: "<message/>".into() };
    assert_eq!(store.write(LEADER_FENCE, &romeo, vec![replace(1), replace(3)]).await, Ok(()));
    let found = store.log_page(&romeo, &ARCHIVE_QUERY).await.expect("reads");
    let stanzas: Vec<_> = found.iter().map(|message| message.stanza.clone()).collect();
    assert_eq!(stanzas, ["<message/>".into(), entry(2, JULIET).stanza]);
}

pub async fn new_leader_reads_last_id_offline_state_and_newest_deduplication_keys(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    assert_eq!(store.log_state(LEADER_FENCE, &romeo, 5).await, Ok(MessageStoreState::default()));
    append(store, &romeo, [entry(1, JULIET), archived_offline_entry(2), offline_only_entry(3)]).await;
    let dedup_keys = |number| {
        let entry = entry(number, JULIET);
        (entry.id, entry.ingress, entry.origin)
    };
    let two = MessageStoreState { last: id(3), waiting: 2, recent: vec![dedup_keys(3), dedup_keys(2)] };
    assert_eq!(store.log_state(leader_fence(1, 2), &romeo, 2).await, Ok(two));
    let none = MessageStoreState { last: id(3), waiting: 2, recent: Vec::new() };
    assert_eq!(store.log_state(leader_fence(1, 2), &romeo, 0).await, Ok(none));
    let all = MessageStoreState { last: id(3), waiting: 2, recent: vec![dedup_keys(3), dedup_keys(2), dedup_keys(1)] };
    assert_eq!(store.log_state(leader_fence(1, 2), &romeo, 9).await, Ok(all));
    for (since, limit) in [(id(2), 9), (id(1), 2)] {
        let keys = store.dedup_keys_since(leader_fence(1, 2), &romeo, since, limit).await;
        assert_eq!(keys, Ok(vec![dedup_keys(3), dedup_keys(2)]));
    }
    assert_eq!(
        store.log_state(leader_fence(1, 2), &jid("nobody@montague.example"), 9).await,
        Ok(MessageStoreState::default())
    );
}

pub async fn reading_message_store_state_fences_the_older_leader(database: &TestDatabase) {
    let old = database.open().await;
    let new = database.open().await;
    let romeo = create_account(&old, "romeo@montague.example").await;
    append(&old, &romeo, [entry(1, JULIET)]).await;
    assert_eq!(new.log_state(leader_fence(1, 2), &romeo, 0).await.map(|state| state.last), Ok(id(1)));
    let late = old.write(LEADER_FENCE, &romeo, vec![Change::Log(entry(2, JULIET))]).await;
    assert_eq!(late, Err(StoreError::Fenced));
    assert_eq!(old.log_state(LEADER_FENCE, &romeo, 0).await, Err(StoreError::Fenced));
    assert_eq!(query_entry_numbers(&new, &romeo, &ARCHIVE_QUERY).await, [1]);
    old.close().await;
    new.close().await;
}

pub async fn offline_messages_stay_pending_until_marked_delivered(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    let entries = [
        offline_only_entry(1),
        archived_offline_entry(2),
        entry(3, JULIET),
        offline_only_entry(4),
        archived_offline_entry(5),
    ];
    append(store, &romeo, entries).await;
    assert_eq!(query_entry_numbers(store, &romeo, &OFFLINE_QUERY).await, [1, 2, 4, 5]);
    mark_delivered(store, &romeo, id(4)).await;
    assert_eq!(query_entry_numbers(store, &romeo, &OFFLINE_QUERY).await, [5]);
    assert_eq!(
        query_entry_numbers(store, &romeo, &ARCHIVE_QUERY).await,
        [2, 3, 5],
        "unarchived messages are deleted on delivery"
    );
    assert_eq!(read_store_state(store, &romeo).await.waiting, 1);

    assert_eq!(store.write(LEADER_FENCE, &romeo, vec![Change::LogWait(id(3)), Change::LogWait(id(99))]).await, Ok(()));
    assert_eq!(query_entry_numbers(store, &romeo, &OFFLINE_QUERY).await, [3, 5]);
    mark_delivered(store, &romeo, StoredId(u64::MAX)).await;
    assert_eq!(query_entry_numbers(store, &romeo, &OFFLINE_QUERY).await, NO_ENTRIES);
    assert_eq!(query_entry_numbers(store, &romeo, &ARCHIVE_QUERY).await, [2, 3, 5]);
}

pub async fn bulk_lookup_finds_the_accounts_with_offline_messages(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    let benvolio = create_account(store, "benvolio@montague.example").await;
    let nurse = create_account(store, "nurse@capulet.example").await;
    append(store, &romeo, [entry(1, JULIET), archived_offline_entry(2)]).await;
    append(store, &benvolio, [entry(1, JULIET)]).await;
    append(store, &nurse, [offline_only_entry(1)]).await;
    assert_eq!(store.log_waits(&[]).await, Ok(Vec::new()));
    assert_eq!(store.log_waits(std::slice::from_ref(&benvolio)).await, Ok(Vec::new()));
    // Use more accounts than fit in one SQL statement.
    let others = (0..150).map(|number| jid(&format!("servant{number}@capulet.example")));
    let queried_accounts: Vec<_> = [romeo.clone(), benvolio].into_iter().chain(others).chain([nurse.clone()]).collect();
    assert_eq!(store.log_waits(&queried_accounts).await, Ok(vec![romeo, nurse]));
}

pub async fn last_id_is_kept_after_its_message_is_deleted(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    append(store, &romeo, [entry(1, JULIET), offline_only_entry(2)]).await;
    mark_delivered(store, &romeo, id(2)).await;
    assert_eq!(read_store_state(store, &romeo).await, MessageStoreState { last: id(2), ..Default::default() });
    append(store, &romeo, [entry(3, JULIET)]).await;
    assert_eq!(store.log_prune("montague.example", id(99), 10).await, Ok(2));
    assert_eq!(read_store_state(store, &romeo).await, MessageStoreState { last: id(3), ..Default::default() });
}

pub async fn message_store_changes_apply_in_order(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    let mark_delivered = |number| Change::LogSettle { from: id(number), up_to: id(number) };
    let changes = || {
        let store_message = |entry| Change::Log(entry);
        vec![
            store_message(offline_only_entry(1)),
            mark_delivered(1),
            store_message(offline_only_entry(2)),
            store_message(archived_offline_entry(3)),
            mark_delivered(2),
            store_message(entry(4, JULIET)),
            Change::LogWait(id(4)),
        ]
    };
    // Write twice, because a commit with an unknown outcome is retried.
    for _ in 0..2 {
        assert_eq!(store.write(LEADER_FENCE, &romeo, changes()).await, Ok(()));
        assert_eq!(query_entry_numbers(store, &romeo, &OFFLINE_QUERY).await, [3, 4]);
        assert_eq!(query_entry_numbers(store, &romeo, &ARCHIVE_QUERY).await, [3, 4]);
    }
}

pub async fn appending_an_existing_id_leaves_the_message_unchanged(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    append(store, &romeo, [archived_offline_entry(1), entry(2, JULIET)]).await;
    mark_delivered(store, &romeo, id(1)).await;
    let other = MessageEntry { stanza: "<message/>".into(), ..archived_offline_entry(1) };
    append(store, &romeo, [other, entry(3, JULIET)]).await;
    assert_eq!(query_entry_numbers(store, &romeo, &ARCHIVE_QUERY).await, [1, 2, 3]);
    assert_eq!(query_entry_numbers(store, &romeo, &OFFLINE_QUERY).await, NO_ENTRIES);
    assert_eq!(store.log_page(&romeo, &ARCHIVE_QUERY).await.expect("reads")[0].stanza, entry(1, JULIET).stanza);
}

pub async fn storing_a_message_for_a_missing_account_fails(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    let nobody = jid("nobody@montague.example");
    let (refused, written) = tokio::join!(
        store.write(LEADER_FENCE, &nobody, vec![Change::Log(entry(1, JULIET))]),
        store.write(LEADER_FENCE, &romeo, vec![Change::Log(entry(1, JULIET))]),
    );
    assert!(matches!(refused, Err(StoreError::Broken(_))), "{refused:?}");
    assert_eq!(written, Ok(()), "the other write in the batch is for an existing account");
    assert_eq!(store.log_page(&nobody, &ARCHIVE_QUERY).await, Ok(Vec::new()));
    assert_eq!(store.log_count(&nobody, &ARCHIVE_QUERY).await, Ok(0));
}

pub async fn message_query_applies_all_filters_together(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    let tybalt = create_account(store, "tybalt@capulet.example").await;
    let peers =
        [JULIET, NURSE, "juliet@capulet.example", "juliet@capulet.example/balcony2", "juliet@capulet.example.net/x"];
    append(store, &romeo, (1..=20).map(|number| entry(number, peers[number as usize % 5]))).await;
    append(store, &romeo, (21..=24).map(offline_only_entry)).await;
    append(store, &tybalt, (1..=20).map(|number| entry(number, JULIET))).await;

    let peer_filter = |peer: &str| Some(peer.parse().expect("a JID"));
    let id_filter = |numbers: &[u64]| Some(numbers.iter().map(|number| id(*number)).collect());
    let juliet = StoredQuery { peer: peer_filter("juliet@capulet.example"), ..ARCHIVE_QUERY };
    let cases = [
        (ARCHIVE_QUERY, (1..=20).collect::<Vec<u64>>()),
        (StoredQuery { limit: 3, ..ARCHIVE_QUERY }, vec![1, 2, 3]),
        (StoredQuery { limit: 3, backwards: true, ..ARCHIVE_QUERY }, vec![18, 19, 20]),
        (StoredQuery { limit: 0, ..ARCHIVE_QUERY }, vec![]),
        (StoredQuery { after: Some(id(17)), ..ARCHIVE_QUERY }, vec![18, 19, 20]),
        (StoredQuery { after: Some(StoredId(id(17).0 - 1)), before: Some(id(19)), ..ARCHIVE_QUERY }, vec![17, 18]),
        (StoredQuery { after: Some(id(5)), limit: 2, ..ARCHIVE_QUERY }, vec![6, 7]),
        (StoredQuery { before: Some(id(5)), limit: 2, backwards: true, ..ARCHIVE_QUERY }, vec![3, 4]),
        (StoredQuery { after: Some(StoredId(u64::MAX)), ..ARCHIVE_QUERY }, vec![]),
        (StoredQuery { before: Some(StoredId(0)), ..ARCHIVE_QUERY }, vec![]),
        (juliet.clone(), vec![2, 3, 5, 7, 8, 10, 12, 13, 15, 17, 18, 20]),
        (StoredQuery { limit: 2, backwards: true, ..juliet.clone() }, vec![18, 20]),
        (StoredQuery { after: Some(id(5)), before: Some(id(12)), ..juliet.clone() }, vec![7, 8, 10]),
        (StoredQuery { peer: peer_filter(JULIET), ..ARCHIVE_QUERY }, vec![5, 10, 15, 20]),
        (
            StoredQuery {
                peer: peer_filter("juliet@capulet.example/balcony2"),
                after: Some(id(3)),
                limit: 2,
                ..ARCHIVE_QUERY
            },
            vec![8, 13],
        ),
        (StoredQuery { peer: peer_filter("romeo@montague.example"), ..ARCHIVE_QUERY }, vec![]),
        (StoredQuery { ids: id_filter(&[4, 2, 99, 4, 22]), ..ARCHIVE_QUERY }, vec![2, 4]),
        (StoredQuery { ids: id_filter(&[2, 4, 7]), limit: 2, backwards: true, ..ARCHIVE_QUERY }, vec![4, 7]),
        (StoredQuery { ids: id_filter(&[2, 4, 7]), after: Some(id(2)), ..juliet }, vec![7]),
        (StoredQuery { ids: id_filter(&[]), ..ARCHIVE_QUERY }, vec![]),
        (StoredQuery { ids: Some((0..400).map(id).collect()), limit: 19, ..ARCHIVE_QUERY }, (1..=19).collect()),
        (
            StoredQuery { ids: Some((0..400).map(id).collect()), limit: 2, backwards: true, ..ARCHIVE_QUERY },
            vec![19, 20],
        ),
        (OFFLINE_QUERY, vec![21, 22, 23, 24]),
        (StoredQuery { peer: peer_filter(JULIET), after: Some(id(21)), limit: 2, ..OFFLINE_QUERY }, vec![22, 23]),
        (StoredQuery { ids: id_filter(&[1, 24]), ..OFFLINE_QUERY }, vec![24]),
    ];
    for (query, expected) in cases {
        assert_eq!(query_entry_numbers(store, &romeo, &query).await, expected, "{query:?}");
    }
}

pub async fn messages_of_a_removed_account_are_unreadable_and_get_pruned(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    append(store, &romeo, (1..=5).map(offline_only_entry)).await;
    assert_eq!(store.remove_account(LEADER_FENCE, &romeo).await, Ok(true));
    assert_eq!(query_entry_numbers(store, &romeo, &OFFLINE_QUERY).await, NO_ENTRIES);

    // A new account with the same name starts empty, and pruning the old account's messages does not affect it.
    create_account(store, "romeo@montague.example").await;
    assert_eq!(read_store_state(store, &romeo).await, MessageStoreState::default());
    append(store, &romeo, [entry(1, JULIET)]).await;
    assert_eq!(store.log_prune("capulet.example", StoredId(0), 3).await, Ok(3), "pruned regardless of host and age");
    assert_eq!(store.log_prune("capulet.example", StoredId(0), 3).await, Ok(2));
    assert_eq!(store.log_prune("capulet.example", StoredId(0), 3).await, Ok(0));
    assert_eq!(query_entry_numbers(store, &romeo, &ARCHIVE_QUERY).await, [1]);
}

pub async fn expired_messages_are_pruned_in_batches_unless_undelivered(store: &SqlStore) {
    let mut accounts = Vec::new();
    let mut remaining = 0;
    // More accounts than one batch covers.
    for number in 0..300 {
        accounts.push(create_account(store, &format!("romeo{number}@montague.example")).await);
    }
    let other = create_account(store, "juliet@capulet.example").await;
    for owner in accounts.iter().step_by(50).chain([&accounts[299], &other]) {
        let entries =
            [entry(1, JULIET), archived_offline_entry(2), entry(3, JULIET), entry(4, JULIET), entry(9, JULIET)];
        append(store, owner, entries).await;
        remaining += 3;
    }
    remaining -= 3;
    while remaining > 0 {
        let expected = remaining.min(4);
        assert_eq!(store.log_prune("montague.example", id(9), 4).await, Ok(expected));
        remaining -= expected;
    }
    assert_eq!(store.log_prune("montague.example", id(9), 4).await, Ok(0));
    assert_eq!(query_entry_numbers(store, &accounts[50], &ARCHIVE_QUERY).await, [2, 9]);
    assert_eq!(query_entry_numbers(store, &other, &ARCHIVE_QUERY).await, [1, 2, 3, 4, 9], "other hosts are not pruned");

    mark_delivered(store, &accounts[50], id(2)).await;
    assert_eq!(store.log_prune("montague.example", id(10), 100).await, Ok(8));
    assert_eq!(query_entry_numbers(store, &accounts[50], &ARCHIVE_QUERY).await, NO_ENTRIES);
}

pub async fn pruning_notices_imports_and_changed_retentions(store: &SqlStore) {
    let room = create_account(store, "a@rooms.example").await;
    assert_eq!(store.log_prune("rooms.example", id(2), 9).await, Ok(0));
    let rows = [1, 2].map(|it| (room.clone(), vesta_storage::import::Row::Change(Change::Log(entry(it, JULIET)))));
    let mut writer = store.import_writer("source".into(), NOW).await.expect("connects");
    writer.write(&rows).await.expect("imports");
    writer.finish().await.expect("finishes");
    assert_eq!(store.log_prune("rooms.example", id(2), 9).await, Ok(1));

    let put = |days: &'static str| Change::DataPut { key: RETENTION_DAYS_KEY.into(), value: days.into() };
    let remove = Change::DataRemove { key: RETENTION_DAYS_KEY.into() };
    for (changes, deleted) in
        [(vec![put("1"), remove], 0), (vec![put("1x")], 0), (vec![put("3")], 0), (vec![put("1")], 1)]
    {
        assert_eq!(store.write(LEADER_FENCE, &room, changes).await, Ok(()));
        assert_eq!(store.prune_entities("rooms.example", Timestamp(NOW.0 + 2 * 86_400_000), 9).await, Ok(deleted));
    }
}

pub async fn rooms_are_pruned_by_their_own_retention(store: &SqlStore) {
    const DAY: u64 = 86_400_000;
    let all = [1, DAY, 2 * DAY];
    let cases: [(_, _, &[u64]); 6] = [
        ("a@rooms.example", Some("1"), &all[2..]),
        ("b@rooms.example", Some("2"), &all[1..]),
        ("c@rooms.example", Some("1"), &all[2..]),
        ("d@rooms.example", Some("4294967295"), &all),
        ("e@rooms.example", None, &all),
        ("a@other.example", Some("1"), &all),
    ];
    for (name, days, _) in cases {
        let room = create_account(store, name).await;
        let retention = days.map(|days| Change::DataPut { key: RETENTION_DAYS_KEY.into(), value: days.into() });
        let changes = all.into_iter().map(|age| Change::Log(entry(age, JULIET))).chain(retention).collect();
        assert_eq!(store.write(LEADER_FENCE, &room, changes).await, Ok(()));
    }
    for deleted in [2, 2, 1, 0] {
        assert_eq!(store.prune_entities("rooms.example", Timestamp(NOW.0 + 3 * DAY), 2).await, Ok(deleted));
    }
    for (name, _, kept) in cases {
        assert_eq!(query_entry_numbers(store, &jid(name), &ARCHIVE_QUERY).await, kept, "{name}");
    }
}

pub async fn backlog_of_one_room_does_not_delay_pruning_another(store: &SqlStore) {
    for (name, count) in [("large@rooms.example", 10), ("small@rooms.example", 1)] {
        let room = create_account(store, name).await;
        let retention = Change::DataPut { key: RETENTION_DAYS_KEY.into(), value: "1".into() };
        let changes = (1..=count).map(|number| Change::Log(entry(number, JULIET))).chain([retention]).collect();
        assert_eq!(store.write(LEADER_FENCE, &room, changes).await, Ok(()));
    }
    let prune = |limit| store.prune_entities("rooms.example", Timestamp(NOW.0 + 2 * 86_400_000), limit);
    assert_eq!([prune(2).await, prune(2).await], [Ok(2), Ok(2)]);
    assert!(query_entry_numbers(store, &jid("small@rooms.example"), &ARCHIVE_QUERY).await.is_empty());
    assert_eq!(prune(100).await, Ok(7));
}

pub async fn only_domains_with_due_stores_are_pruned(store: &SqlStore) {
    let own_retention = Change::DataPut { key: RETENTION_DAYS_KEY.into(), value: "1".into() };
    for name in ["a@old.example", "a@forever.example", "a@rooms.example", "a@second.example", "a@unserved.example"] {
        let owner = create_account(store, name).await;
        assert_eq!(
            store.write(LEADER_FENCE, &owner, vec![Change::Log(entry(1, JULIET)), own_retention.clone()]).await,
            Ok(())
        );
    }
    let host = |domain, cutoff| DomainRetention { domain, cutoff, is_service: false, is_led: true };
    let service = |domain| DomainRetention { domain, cutoff: StoredId(0), is_service: true, is_led: false };
    let domains = [
        host("old.example", id(2)),
        host("empty.example", id(2)),
        host("forever.example", StoredId(0)),
        service("rooms.example"),
        service("second.example"),
        service("idle.example"),
    ];
    let now = Timestamp(NOW.0 + 2 * 86_400_000);
    let tasks = store.due_pruning(&domains, now).await.expect("the store works");
    let expected = [
        PruningTask::RemovedAccounts,
        PruningTask::Expired("old.example".into(), Expiry::Before(id(2))),
        PruningTask::Expired("rooms.example".into(), Expiry::PerEntity(now)),
        PruningTask::Expired("second.example".into(), Expiry::PerEntity(now)),
    ];
    assert_eq!(tasks, expected);
    for task in &tasks {
        while store.prune_step(task, &PruningPart::whole(), 9).await.expect("the store works").has_more {}
    }
    assert_eq!(store.due_pruning(&domains, now).await, Ok(vec![PruningTask::RemovedAccounts]));
}

pub async fn each_router_prunes_its_own_part_first(store: &SqlStore) {
    for number in 0..12 {
        let owner = create_account(store, &format!("romeo{number}@montague.example")).await;
        append(store, &owner, [entry(1, JULIET), entry(9, JULIET)]).await;
    }
    let task = PruningTask::Expired("montague.example".into(), Expiry::Before(id(2)));
    let step = async |shards: &[u32]| {
        let part = PruningPart { shards: shards.into(), shard_count: 4 };
        store.prune_step(&task, &part, 100).await.expect("the store works")
    };
    let (first, second) = tokio::join!(step(&[0]), step(&[1, 2]));
    assert_eq!([first.deleted, second.deleted], [3, 6]);
    // Shard 3 has no leader, so the first router helps.
    let mut helped = 0;
    loop {
        let outcome = step(&[0]).await;
        helped += outcome.deleted;
        if !outcome.has_more {
            break;
        }
    }
    assert_eq!(helped, 3);
}

/// Tests a migration of tables that already hold data.
pub async fn migration_moves_legacy_offline_messages_into_the_message_store(database: &TestDatabase) {
    database.migrate_to(1).await;
    database
        .execute(
            "INSERT INTO accounts (account, domain, created_at, offline_last_id) VALUES \
             ('juliet@capulet.example', 'capulet.example', 1, 0), \
             ('romeo@montague.example', 'montague.example', 1, 7)",
        )
        .await;
    // The hex literals are the stanzas 'one', 'two' and 'five'.
    database
        .execute(match database {
            TestDatabase::Sqlite(_) => {
                "INSERT INTO offline_messages (account, id, at, stanza) VALUES \
                 ('romeo@montague.example', 1, 1767225600005, x'6f6e65'), \
                 ('romeo@montague.example', 2, 1767225600003, x'74776f'), \
                 ('romeo@montague.example', 5, 1767225600009, x'66697665')"
            }
            TestDatabase::Postgres { .. } => {
                "INSERT INTO offline_messages (account, id, at, stanza) VALUES \
                 ('romeo@montague.example', 1, 1767225600005, '\\x6f6e65'), \
                 ('romeo@montague.example', 2, 1767225600003, '\\x74776f'), \
                 ('romeo@montague.example', 5, 1767225600009, '\\x66697665')"
            }
        })
        .await;
    let store = database.open().await;
    let romeo = jid("romeo@montague.example");
    let found = store.log_page(&romeo, &OFFLINE_QUERY).await.expect("reads");
    let stanzas: Vec<_> = found.iter().map(|message| message.stanza.as_ref()).collect();
    assert_eq!(stanzas, [&b"one"[..], b"two", b"five"]);
    let times: Vec<_> = found.iter().map(|message| message.id.arrival_time().0 - NOW.0).collect();
    assert_eq!(times, [5, 5, 9], "ids increase even if the clock went backwards");
    assert_eq!(store.log_count(&romeo, &ARCHIVE_QUERY).await, Ok(0));
    let state = store.log_state(LEADER_FENCE, &romeo, 0).await.expect("reads");
    assert_eq!((state.waiting, state.last), (3, found[2].id));
    append(&store, &jid("juliet@capulet.example"), [entry(1, "romeo@montague.example")]).await;
    store.close().await;
}

/// Nodes of older versions create accounts without a message store.
pub async fn legacy_account_gets_a_message_store_when_its_state_is_read(database: &TestDatabase) {
    let store = database.open().await;
    database
        .execute("INSERT INTO accounts (account, domain, created_at) VALUES ('romeo@montague.example', 'montague.example', 1)")
        .await;
    let romeo = jid("romeo@montague.example");
    assert_eq!(read_store_state(&store, &romeo).await, MessageStoreState::default());
    append(&store, &romeo, [entry(1, JULIET)]).await;
    assert_eq!(query_entry_numbers(&store, &romeo, &ARCHIVE_QUERY).await, [1]);
    store.close().await;
}

/// The old leader appends messages without a pause, so the new leader's read races with those appends.
pub async fn single_messages_are_fenced_by_a_leader_on_another_connection(database: &TestDatabase) {
    let old = database.open().await;
    let new = database.open().await;
    let romeo = create_account(&old, "romeo@montague.example").await;
    let mut last = 0;
    for term in 1..=20 {
        let mut append_one = async || {
            old.write(leader_fence(1, term), &romeo, vec![Change::Log(entry(last + 1, JULIET))])
                .await
                .map(|()| last += 1)
        };
        assert_eq!(append_one().await, Ok(()));
        let append_several = async {
            for _ in 0..10 {
                assert!(matches!(append_one().await, Ok(()) | Err(StoreError::Fenced)));
            }
        };
        let ((), state) = tokio::join!(append_several, new.log_state(leader_fence(1, term + 1), &romeo, 1));
        assert_eq!(append_one().await, Err(StoreError::Fenced));
        assert_eq!(state.map(|it| it.last), Ok(id(last)), "no message is stored after the new leader's read");
    }
    old.close().await;
    new.close().await;
}
