//! Contract tests for ordered collections, and for queries by key on accounts' key-value data.

use futures_util::future::join_all;
use vesta_engine::Store;
use vesta_engine::catalog::{CatalogEntry, CatalogQuery, StaleValue};
use vesta_engine::message_store::{MessageEntry, StoredId};
use vesta_engine::roster::RosterItem;
use vesta_engine::store::{ALL_POSITIONS, Change};
use vesta_storage::SqlStore;

use crate::support::{LEADER_FENCE, NOW, create_account};

pub async fn items_are_ordered_replaced_by_key_and_removed_by_position(store: &SqlStore) {
    let romeo = create_account(store, "romeo@m.example").await;
    let juliet = create_account(store, "juliet@m.example").await;
    let put = |collection: &str, key: &str, position, value: &'static str| Change::ItemPut {
        collection: collection.into(),
        key: key.into(),
        position,
        value: value.into(),
    };
    let long = "k".repeat(1_023);
    let changes = vec![
        put("n", "a", 1, "1"),
        put("n", "b", 2, "22"),
        put("n", "c", 3, "333"),
        put("n", "a", 4, "4444"),
        put(&long, &long, 1, "x"),
    ];
    for owner in [&romeo, &juliet] {
        assert_eq!(store.write(LEADER_FENCE, owner, changes.clone()).await, Ok(()));
    }
    let index = async |owner| {
        let entries = store.item_index(owner, "n").await.expect("the store works");
        Vec::from_iter(entries.iter().map(|it| format!("{}{}:{}", it.key, it.position, it.bytes)))
    };
    assert_eq!(index(&romeo).await, ["b2:2", "c3:3", "a4:4"]);
    let newest = store.items(&romeo, "n", ALL_POSITIONS, 2).await.expect("the store works");
    assert_eq!(Vec::from_iter(newest.into_iter().map(|(_, value)| value)), ["333", "4444"]);
    assert_eq!(store.item_bytes(&romeo).await, Ok(16 + 2 * long.len() as u64));
    assert_eq!(
        store.write(LEADER_FENCE, &romeo, vec![Change::ItemsRemove { collection: "n".into(), positions: 0..=3 }]).await,
        Ok(())
    );
    assert_eq!((index(&romeo).await.len(), index(&juliet).await.len()), (1, 3));
    assert_eq!(store.remove_account(LEADER_FENCE, &juliet).await, Ok(true));
    assert_eq!(store.item_bytes(&create_account(store, "juliet@m.example").await).await, Ok(0));
}

pub async fn values_are_found_by_prefix_and_counted_by_host(store: &SqlStore) {
    for name in ["a@m.example", "b@m.example", "a@other.example"] {
        let changes = ["m", "m:é", "m:Z", "m;", "M:a"].map(|key| Change::DataPut { key: key.into(), value: "".into() });
        let owner = create_account(store, name).await;
        assert_eq!(store.write(LEADER_FENCE, &owner, changes.into()).await, Ok(()));
        let found = store.data_with_prefix(&owner, "m:").await.expect("the store works");
        assert_eq!(Vec::from_iter(found.into_iter().map(|(key, _)| key)), ["m:Z", "m:é"]);
        assert_eq!(store.data_keys(&owner).await.map(|keys| keys.len()), Ok(5));
    }
    assert_eq!(store.data_count("m.example", "m:Z").await, Ok(2));
}

pub async fn catalog_follows_its_values(store: &SqlStore) {
    const DOMAIN: &str = "rooms.m.example";
    let save = |title: &'static str| vec![Change::DataPut { key: "room".into(), value: title.into() }];
    let mut rooms = Vec::new();
    for (name, title) in [("a", "oak"), ("b", "ash_"), ("c", "elm")] {
        let room = create_account(store, &format!("{name}@{DOMAIN}")).await;
        assert_eq!(store.write(LEADER_FENCE, &room, save(title)).await, Ok(()));
        rooms.push(room);
    }
    let with_entry = |it: StaleValue| {
        let name = it.owner.as_str()[..1].to_owned();
        let title = String::from_utf8_lossy(&it.value).into_owned();
        (it, CatalogEntry { name, sort_keys: vec![Some(title.clone())], search_text: title, ..Default::default() })
    };
    let stale = async || store.stale_catalog_values(DOMAIN, "room", None, 9).await.expect("the store works");
    let names = async |query: CatalogQuery| {
        let rows = store.catalog_rows(DOMAIN, "room", &CatalogQuery { limit: 9, ..query }).await;
        String::from_iter(rows.expect("the store works").into_iter().map(|row| row.name))
    };
    let entries = Vec::from_iter(stale().await.into_iter().map(with_entry));
    assert_eq!(store.write(LEADER_FENCE, &rooms[2], save("fir")).await, Ok(()));
    assert_eq!(store.fill_catalog("room", &entries).await, Ok(()));
    assert_eq!(Vec::from_iter(stale().await.into_iter().map(|it| it.value)), ["fir"]);
    assert_eq!(names(CatalogQuery::default()).await, "ba");
    assert_eq!(names(CatalogQuery { descending: true, ..Default::default() }).await, "ab");
    assert_eq!(names(CatalogQuery { words: vec!["_".into()], ..Default::default() }).await, "b");
    assert_eq!(store.write(LEADER_FENCE, &rooms[0], save("yew")).await, Ok(()));
    for (room, size) in rooms.iter().zip([2, 1, 0]) {
        assert_eq!(store.remove_account(LEADER_FENCE, room).await, Ok(true));
        assert_eq!(store.catalog_size(DOMAIN, "room").await, Ok(size));
    }
    assert_eq!(names(CatalogQuery::default()).await, "");
}

pub async fn concurrent_reads_each_get_their_own_rows(store: &SqlStore) {
    let mut owners = Vec::new();
    for number in 0..45 {
        let owner = create_account(store, &format!("u{number}@m.example")).await;
        let put = |key: &str, position| Change::ItemPut {
            collection: "n".into(),
            key: key.into(),
            position,
            value: owner.to_string().into(),
        };
        let value = Change::DataPut { key: format!("k{number}"), value: owner.to_string().into() };
        let contact = Change::RosterPut { version: number, item: RosterItem::new(owner.clone()) };
        assert_eq!(store.write(LEADER_FENCE, &owner, vec![put("new", 2), put("old", 1), value, contact]).await, Ok(()));
        owners.push((number, owner));
    }
    join_all(owners.iter().map(async |(number, owner)| {
        let key = format!("k{number}");
        let (value, invalid) = tokio::join!(store.data(owner, &key), store.data(owner, "\0"));
        assert_eq!((value, invalid), (Ok(Some(owner.to_string().into())), Ok(None)));
        assert_eq!(store.data_keys(owner).await, Ok(vec![key]));
        let roster = store.roster(owner).await.expect("the store works");
        assert_eq!((roster.version, roster.items), (*number, vec![RosterItem::new(owner.clone())]));
        let last = store.items(owner, "n", ALL_POSITIONS, 1).await.expect("the store works");
        assert_eq!(
            Vec::from_iter(last.iter().map(|(entry, value)| (&*entry.key, &value[..]))),
            [("new", owner.as_str().as_bytes())]
        );
        assert_eq!(store.items(owner, "n", 3..=*ALL_POSITIONS.end(), 1).await, Ok(Vec::new()));
        assert_eq!(store.items(owner, "other", ALL_POSITIONS, 1).await, Ok(Vec::new()));
    }))
    .await;
}

pub async fn replaced_entity_has_only_its_new_data(store: &SqlStore) {
    let room = create_account(store, "coven@rooms.m.example").await;
    let put = |key: &str| Change::DataPut { key: key.into(), value: "x".into() };
    let message = |id| {
        Change::Log(MessageEntry {
            id: StoredId(id),
            peer: room.clone().into(),
            ingress: None,
            origin: None,
            archived: true,
            waiting: false,
            stanza: "<message/>".into(),
        })
    };
    let first_id = StoredId::first_at_or_after(NOW).0;
    assert_eq!(store.write(LEADER_FENCE, &room, vec![message(first_id), put("old")]).await, Ok(()));
    assert_eq!(store.replace_entity(LEADER_FENCE, &room, vec![put("new")], NOW).await, Ok(()));
    assert_eq!(store.write(LEADER_FENCE, &room, vec![message(first_id + 1)]).await, Ok(()));
    assert_eq!(store.data_keys(&room).await, Ok(vec!["new".into()]));
    assert_eq!(store.delete_messages(&room, &[StoredId(first_id + 1)]).await, Ok(1));
    assert_eq!(store.messages_containing(&room, "message", StoredId(0)).await, Ok((Vec::new(), None)));
}
