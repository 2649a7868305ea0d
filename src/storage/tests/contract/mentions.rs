//! Contract tests for the indexes that an erasure reads, the audit log's pages, and the log of stale caches.

use vesta_engine::Store;
use vesta_engine::catalog::CatalogQuery;
use vesta_engine::store::Change;
use vesta_management::database::{Database, Item};
use vesta_storage::{SqlStore, audit};

use crate::support::{LEADER_FENCE, TestDatabase, create_account, jid};

pub async fn index_of_mentions_follows_the_values(store: &SqlStore) {
    let owner = create_account(store, "owner@a.example").await;
    let names = ["ann", "zoë", r"corp\nick", "a=b", &"é".repeat(99)].map(|it| jid(&format!("{it}@a.example")));
    for name in &names {
        let list = format!("spam.example\n{name}/phone\n");
        store.put_value_unfenced(&owner, "blocklist", Some(list.as_bytes())).await.expect("writes");
        for other in &names {
            let expected = Vec::from_iter((other == name).then(|| owner.clone()));
            assert_eq!(store.owners_mentioning("blocklist", other).await, Ok(expected));
        }
    }
    for (text, count) in
        [("boss=Ann@A.example", 1), ("(ａnn@a.example)", 1), (r"\nann@a.example", 1), ("joann@a.example", 0)]
    {
        store.put_properties(&owner, &format!("[\"{text}\"]")).await.expect("writes");
        assert_eq!(store.owners_of_properties_about(&names[0]).await.expect("reads").len(), count, "{text}");
    }
}

pub async fn items_are_found_by_publisher_and_contact(store: &SqlStore) {
    for (owner, node, key, publisher) in [
        ("a", "news", "1", "ann"),
        ("b", "news", "2", "anna"),
        ("c", "urn:xmpp:mds:displayed:0", "ann@a.example", "c"),
        ("d", "urn:xmpp:notification-settings:1", "ａnn@a.example", "d"),
        ("e", "urn:xmpp:notification-settings:1", "bob@a.example", "e"),
    ] {
        let owner = create_account(store, &format!("{owner}@a.example")).await;
        let value = format!("<item publisher='{publisher}@a.example'/>").into();
        let item = Change::ItemPut { collection: format!("pubsub:{node}"), key: key.into(), position: 1, value };
        store.write(LEADER_FENCE, &owner, vec![item]).await.expect("writes");
    }
    let mut after = Item::default();
    let mut keys = Vec::new();
    while let Some(item) = store.items_about(&jid("ann@a.example"), &after, 1).await.expect("reads").pop() {
        keys.push(item.key.clone());
        after = item;
    }
    assert_eq!(keys, ["1", "ann@a.example", "ａnn@a.example"]);
}

pub async fn filtered_audit_pages_follow_the_time(store: &SqlStore) {
    let [actor, command, domain, input, outcome] = ["ann", "user.add", "", "{}", "done"].map(String::from);
    let entry = audit::Entry { actor, command, domain, input, outcome, mentioned_accounts: None };
    let mut ids = Vec::new();
    for time in [3, 2, 2, 1] {
        ids.push(store.append_audit_entry(time, "rest", &entry).await.expect("appends"));
    }
    let filter = audit::Filter { domain: "", terms: Default::default(), command: "user", outcome: "", time: 0..9 };
    for (start, is_oldest_first, expected) in
        [(0, true, [3, 1]), (ids[2], true, [2, 0]), (u64::MAX, false, [0, 2]), (ids[1], false, [1, 3])]
    {
        let (page, _) = store.audit_page(&filter, start, is_oldest_first, 2).await.expect("reads");
        assert_eq!(Vec::from_iter(page.iter().map(|it| it.id)), expected.map(|index: usize| ids[index]));
    }
}

pub async fn audit_search_continues_after_its_window(database: &TestDatabase) {
    let store = database.open().await;
    let sql = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 10001) \
               INSERT INTO audit_log (at, actor, via, command, domain, input, outcome, subjects) \
               SELECT i, CASE WHEN i < 4 THEN 'ann' ELSE '' END, '', 'user.add', 'a.example', '', 'done', '[]' FROM n";
    database.execute(sql).await;
    for (domain, command) in [("", ""), ("a.example", ""), ("", "user")] {
        let mut filter = audit::Filter { domain, terms: Default::default(), command, outcome: "", time: 0..u64::MAX };
        filter.terms[0] = Some(audit::SearchTerm { texts: vec!["ann".into()], commands: Vec::new() });
        let (first, next) = store.audit_page(&filter, u64::MAX, false, 9).await.expect("reads");
        let (rest, end) = store.audit_page(&filter, next.expect("a start"), false, 9).await.expect("reads");
        assert_eq!((Vec::from_iter(first.iter().chain(&rest).map(|it| it.recorded_at)), end), (vec![3, 2, 1], None));
    }
}

pub async fn catalog_of_invitations_follows_the_values(store: &SqlStore) {
    let service = create_account(store, "invitations.a.example").await;
    let put = |(id, year)| Change::DataPut {
        key: format!("invitation:{id}"),
        value: format!("<invitation id='{id}' expires='{year}-01-01T00:00:00Z'/>").into(),
    };
    let removal = Change::DataRemove { key: "invitation:c".into() };
    for change in [("a", 2032), ("b", 2031), ("c", 2030), ("a", 2032)].map(put).into_iter().chain([removal]) {
        store.write(LEADER_FENCE, &service, vec![change]).await.expect("writes");
    }
    let query = CatalogQuery { limit: 9, ..CatalogQuery::default() };
    let rows = store.catalog_rows(service.as_str(), "invitation", &query).await.expect("reads");
    assert_eq!(Vec::from_iter(rows.into_iter().map(|it| it.name)), ["invitation:b", "invitation:a"]);
    assert_eq!(store.catalog_size(service.as_str(), "invitation").await, Ok(2));
}

pub async fn caches_are_invalidated_by_key_unless_a_step_is_not_logged(store: &SqlStore) {
    let accounts = [jid("ann@a.example"), jid("joann@a.example")];
    store.increment_cache_epoch().await.expect("writes");
    store.invalidate_caches(&accounts).await.expect("writes");
    assert_eq!(store.cache_epoch().await, Ok(2));
    assert_eq!(store.invalidated_accounts(1, 2).await, Ok(Some(accounts.to_vec())));
    assert_eq!(store.invalidated_accounts(0, 2).await, Ok(None));
    assert_eq!(store.invalidated_accounts(3, 2).await, Ok(None), "the database was rolled back");
    store.forget_invalidations_of(&accounts[0]).await.expect("writes");
    assert_eq!(store.invalidated_accounts(1, 2).await, Ok(Some(accounts[1..].to_vec())));
}
