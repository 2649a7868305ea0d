//! Contract tests for the statements with which jobs and pollers find their work in all domains.

use std::collections::{BTreeMap, BTreeSet};

use vesta_engine::catalog::CatalogEntry;
use vesta_engine::store::Change;
use vesta_engine::{Store, StoreError};
use vesta_management::Database;
use vesta_management::database::KeyedRequest;
use vesta_storage::SqlStore;

use crate::message_store::{append, entry};
use crate::support::{LEADER_FENCE, NOW, TestDatabase, create_account};

#[track_caller]
fn assert_found(found: Result<BTreeSet<String>, StoreError>, expected: &[&str]) {
    assert_eq!(Vec::from_iter(found.expect("reads")), expected);
}

async fn create_with_value(store: &SqlStore, owner: &str, key: &str) {
    let owner = create_account(store, owner).await;
    let change = Change::DataPut { key: key.into(), value: "1".into() };
    store.write(LEADER_FENCE, &owner, vec![change]).await.expect("writes");
}

pub async fn domains_are_found_by_their_values(store: &SqlStore) {
    for (owner, key) in [
        ("a@a.example", "due"),
        ("b@a.example", "due"),
        ("a@a.example.org", "due"),
        ("service.example", "due"),
        ("a@b.example", "due-later"),
        ("a@c.example", "due:1"),
        ("a@d.example", "vcard"),
    ] {
        create_with_value(store, owner, key).await;
    }
    assert_found(store.domains_with_value("due").await, &["a.example", "a.example.org", "service.example"]);
    assert_found(store.domains_with_value("due:1").await, &["c.example"]);
    assert_found(store.domains_with_value("du").await, &[]);
    assert!(store.domains_with_stale_users().await.expect("reads").contains("d.example"));
}

pub async fn domains_are_found_by_their_catalogs(store: &SqlStore) {
    const KEY: &str = "ended-subscriptions";
    create_with_value(store, "a@a.example", KEY).await;
    create_with_value(store, "a@b.example", "room").await;
    create_with_value(store, "a@c.example", KEY).await;
    assert_found(store.domains_with_stale_entries(KEY).await, &["a.example", "c.example"]);

    for (domain, expiry) in [("a.example", "1"), ("c.example", "3")] {
        let stale = store.stale_catalog_values(domain, KEY, None, 1).await.expect("reads").remove(0);
        let entry = CatalogEntry { name: "a".into(), sort_keys: vec![Some(expiry.into())], ..Default::default() };
        store.fill_catalog(KEY, &[(stale, entry)]).await.expect("writes");
    }
    assert_found(store.domains_with_stale_entries(KEY).await, &[]);
    assert_found(store.domains_with_expired_entries(KEY, "2").await, &["a.example"]);
    assert_found(store.domains_with_expired_entries("invitation", "2").await, &[]);
}

pub async fn domains_are_found_by_their_accounts(store: &SqlStore) {
    create_account(store, "a@a.example").await;
    create_account(store, "a@hash.registrations.invalid").await;
    let domains = ["a.example".into(), "b.example".into()];
    assert_found(store.domains_with_accounts(&domains).await, &["a.example"]);
    assert_found(store.domains_with_registrations_before(NOW.0).await, &[]);
    assert_found(store.domains_with_registrations_before(NOW.0 + 1).await, &["hash.registrations.invalid"]);

    assert_found(store.domains_with_idempotency_keys().await, &[]);
    for (key_digest, domain) in [("1", "a.example"), ("2", "a.example"), ("3", "b.example")] {
        let request = KeyedRequest {
            domain: domain.into(),
            key_digest: key_digest.into(),
            fingerprint: String::new(),
            message_id: String::new(),
            created_at: NOW.0,
            is_complete: false,
        };
        store.begin_keyed_attempt(&request, 0).await.expect("writes");
    }
    assert_found(store.domains_with_idempotency_keys().await, &["a.example", "b.example"]);
}

pub async fn each_domain_has_one_first_marker(store: &SqlStore) {
    let marker = |domain: &str, time: u64| format!("due:{domain}:{time:020}:0a1");
    let mut expected = BTreeSet::new();
    for (number, domain) in ["a.example", "a.example.org", "[::1]"].into_iter().enumerate() {
        for time in [7, 5, u64::MAX] {
            create_with_value(store, &format!("{number}-{time}@a.example"), &marker(domain, time)).await;
        }
        expected.insert(marker(domain, 5));
    }
    create_with_value(store, "other@a.example", "due-later:a.example").await;
    assert_eq!(store.first_markers("due").await, Ok(expected));
}

pub async fn fingerprint_follows_each_change_of_a_setting(store: &SqlStore) {
    let mut seen = BTreeSet::from([store.settings_fingerprint().await.expect("reads")]);
    for value in [Some("1"), Some("2"), None] {
        store.put_setting("a.example", "key", value, NOW.0).await.expect("writes");
        assert!(seen.insert(store.settings_fingerprint().await.expect("reads")), "{value:?}");
    }
    store.delete_bans_before(NOW.0).await.expect("deletes nothing");
    assert!(seen.contains(&store.settings_fingerprint().await.expect("reads")));
}

pub async fn cached_settings_follow_another_writer(database: &TestDatabase) {
    let reader = database.open().await;
    let writer = database.open().await;
    let mut expected = BTreeMap::new();
    let mut step = 0;
    // One round has more changes than the log keeps. Many rows share a time, and times go back.
    for change_count in [0, 1, 1, 7, 0, 20, 130, 3] {
        for _ in 0..change_count {
            step += 1;
            let scope = format!("{}.example", step * 7 % 11);
            let value = step.to_string();
            if step % 4 == 0 {
                writer.put_setting(&scope, "key", None, 0).await.expect("deletes");
                expected.remove(&scope);
            } else {
                writer.put_setting(&scope, "key", Some(&value), step % 5).await.expect("writes");
                expected.insert(scope, value);
            }
        }
        let rows = reader.settings().await.expect("reads").into_iter().map(|it| (it.scope, it.value));
        assert_eq!(Vec::from_iter(rows), Vec::from_iter(expected.clone()), "after {step} changes");
    }
}

pub async fn one_roll_up_keeps_the_hosts_apart(store: &SqlStore) {
    const DAY_MS: u64 = 86_400_000;
    let hosts = ["a.example".to_owned(), "b.example".to_owned()];
    let accounts = ["a@a.example", "b@a.example", "a@b.example"];
    for account in accounts {
        create_account(store, account).await;
    }
    let mut rooms = Vec::new();
    for host in &hosts {
        rooms.extend((1..=101).map(|number| (host.clone(), "room", format!("room{number}"), number)));
    }
    store.add_daily_counts(99, &rooms).await.expect("writes");
    for (day, client) in [(99, "old"), (100, "new")] {
        let clients = accounts.map(|account| (account.to_owned(), client.to_owned()));
        store.mark_active(&clients, day * DAY_MS).await.expect("writes");
        store.roll_up_hosts(&hosts, 100).await.expect("writes");
    }
    for (host, users) in hosts.iter().zip([2, 1]) {
        assert_eq!(store.client_counts(host).await, Ok(vec![("new".into(), users)]));
        let totals = store.daily_totals(host, 100).await.expect("reads");
        assert_eq!(totals[&(100, "daily_active".to_owned())], users);
    }
    // Only a room that was trimmed starts again at 0.
    let more = ["room1", "room2"].map(|room| (hosts[1].clone(), "room", room.to_owned(), 500));
    store.add_daily_counts(99, &more).await.expect("writes");
    let busiest = store.busiest_rooms(&hosts[1], 99, 100).await.expect("reads");
    assert_eq!(busiest[..2], [("room2".into(), 502), ("room1".into(), 500)]);
}

pub async fn one_pass_measures_all_domains(store: &SqlStore) {
    const PEER: &str = "peer@c.example";
    create_with_value(store, "z@a.example", "value").await;
    append(store, &create_account(store, "a@b.example").await, [entry(1, PEER)]).await;
    let sizes = store.account_sizes_after(("", ""), None).await.expect("reads");
    let sizes = Vec::from_iter(sizes.iter().map(|it| (it.domain.as_str(), it.bytes)));
    assert_eq!(sizes, [("a.example", 1), ("b.example", entry(1, PEER).stanza.len() as u64)]);
}
