//! Contract tests that stored data reads back as it was written.

use std::collections::BTreeSet;

use vesta_engine::roster::{RosterItem, Subscription};
use vesta_engine::store::{AccountRecord, Change, StoredRoster};
use vesta_engine::{Store, StoreError};
use vesta_storage::SqlStore;
use vesta_xmpp::sasl::Hash;

use crate::message_store::{OFFLINE_QUERY, archived_offline_entry, query_entry_numbers};
use crate::support::{
    LEADER_FENCE, NOW, TestDatabase, comparable_verifiers, create_account, credentials, jid, leader_fence,
    stored_credentials,
};

pub async fn account_is_created_once_with_its_verifiers(store: &SqlStore) {
    let romeo = jid("romeo@montague.example");
    let first = credentials(&[Hash::Sha1, Hash::Sha256, Hash::Sha512], 1);
    assert_eq!(store.create_account(LEADER_FENCE, &romeo, &first, NOW).await, Ok(true));
    let second = credentials(&[Hash::Sha1], 2);
    assert_eq!(store.create_account(LEADER_FENCE, &romeo, &second, NOW).await, Ok(false));
    assert_eq!(store.account_exists(&romeo).await, Ok(true));
    assert_eq!(comparable_verifiers(&stored_credentials(store, &romeo).await), comparable_verifiers(&first));
}

pub async fn unknown_account_has_no_data(store: &SqlStore) {
    let nobody = jid("nobody@montague.example");
    assert_eq!(store.account_exists(&nobody).await, Ok(false));
    assert!(stored_credentials(store, &nobody).await.verifiers.is_empty());
    assert_eq!(store.roster(&nobody).await, Ok(StoredRoster::default()));
    assert_eq!(store.data(&nobody, "vcard").await, Ok(None));
    assert_eq!(store.set_credentials(LEADER_FENCE, &nobody, &credentials(&[Hash::Sha1], 1)).await, Ok(false));
    assert_eq!(store.remove_account(LEADER_FENCE, &nobody).await, Ok(false));
}

pub async fn a_removal_stays_pending_across_a_restart_until_it_is_finished(database: &TestDatabase) {
    let store = database.open().await;
    let juliet = create_account(&store, "juliet@capulet.example").await;
    let romeo = create_account(&store, "romeo@montague.example").await;
    for removed in [&romeo, &juliet] {
        assert_eq!(store.begin_removal(LEADER_FENCE, removed).await, Ok(true));
    }
    assert_eq!(store.begin_removal(LEADER_FENCE, &jid("nobody@montague.example")).await, Ok(false));
    store.close().await;

    let store = database.open().await;
    assert_eq!(store.account_exists(&romeo).await, Ok(false));
    assert_eq!(store.pending_removals(None, 1).await, Ok(vec![juliet.clone()]));
    assert_eq!(store.pending_removals(Some(&juliet), 10).await, Ok(vec![romeo.clone()]));
    assert_eq!(store.finish_removal(LEADER_FENCE, &romeo).await, Ok(()));
    assert_eq!(
        (store.is_removal_pending(&juliet).await, store.is_removal_pending(&romeo).await),
        (Ok(true), Ok(false))
    );
    store.close().await;
}

pub async fn verifiers_are_replaced_as_a_whole(store: &SqlStore) {
    let romeo = jid("romeo@montague.example");
    let old = credentials(&[Hash::Sha1, Hash::Sha256], 1);
    assert_eq!(store.create_account(LEADER_FENCE, &romeo, &old, NOW).await, Ok(true));
    let new = credentials(&[Hash::Sha256, Hash::Sha512], 2);
    assert_eq!(store.set_credentials(LEADER_FENCE, &romeo, &new).await, Ok(true));
    assert_eq!(comparable_verifiers(&stored_credentials(store, &romeo).await), comparable_verifiers(&new));
}

/// Concurrent reads are batched into one statement. For any batch size, each read must get its own result.
pub async fn concurrent_verifier_reads_each_get_their_own_result(store: &SqlStore) {
    for number in 0..40_u8 {
        let account_credentials = credentials(&[Hash::Sha1, Hash::Sha256], number);
        let created = store
            .create_account(LEADER_FENCE, &jid(&format!("account{number}@montague.example")), &account_credentials, NOW)
            .await;
        assert_eq!(created, Ok(true));
    }
    for concurrency in [1, 2, 9, 45_u8] {
        let reads = (0..concurrency).map(|number| {
            // The last accounts do not exist, and each account is read twice.
            let account = jid(&format!("account{number}@montague.example"));
            async move {
                (number, futures_util::join!(stored_credentials(store, &account), stored_credentials(store, &account)))
            }
        });
        for (number, (first_read, second_read)) in futures_util::future::join_all(reads).await {
            let hashes: &[Hash] = if number < 40 { &[Hash::Sha1, Hash::Sha256] } else { &[] };
            for found in [first_read, second_read] {
                assert_eq!(comparable_verifiers(&found), comparable_verifiers(&credentials(hashes, number)));
            }
        }
        // Read the verifiers of several mechanisms concurrently.
        let account = jid("account0@montague.example");
        let read = |hash| store.verifier(&account, hash);
        let (one, two, none) = futures_util::join!(read(Hash::Sha1), read(Hash::Sha256), read(Hash::Sha512));
        assert!(one.is_ok_and(|found| found.is_some()) && two.is_ok_and(|found| found.is_some()));
        assert!(none.is_ok_and(|found| found.is_none()));
    }
}

pub async fn corrupt_verifier_fails_only_its_own_account(database: &TestDatabase) {
    let store = database.open().await;
    let romeo = create_account(&store, "romeo@montague.example").await;
    let juliet = create_account(&store, "juliet@capulet.example").await;
    database.execute("UPDATE credentials SET iterations = -1 WHERE account = 'romeo@montague.example'").await;
    let reads = (0..12).map(|_| async {
        futures_util::join!(store.verifier(&romeo, Hash::Sha256), store.verifier(&juliet, Hash::Sha256))
    });
    for (broken, intact) in futures_util::future::join_all(reads).await {
        assert!(matches!(&broken, Err(StoreError::Broken(reason)) if reason.contains("iterations")), "{broken:?}");
        assert!(intact.is_ok_and(|found| found.is_some()));
    }
    store.close().await;
}

pub async fn a_removed_account_leaves_nothing_behind(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    let item = RosterItem::new(jid("juliet@capulet.example"));
    let changes =
        vec![Change::RosterPut { version: 7, item }, Change::DataPut { key: "vcard".into(), value: "<vCard/>".into() }];
    assert_eq!(store.write(LEADER_FENCE, &romeo, changes).await, Ok(()));
    assert_eq!(store.remove_account(LEADER_FENCE, &romeo).await, Ok(true));
    assert_eq!(store.account_exists(&romeo).await, Ok(false));

    // A new account with the same name starts empty.
    create_account(store, "romeo@montague.example").await;
    assert_eq!(store.roster(&romeo).await, Ok(StoredRoster::default()));
    assert_eq!(store.data(&romeo, "vcard").await, Ok(None));
}

pub async fn accounts_are_listed_by_host_in_the_order_of_their_jids(store: &SqlStore) {
    // In byte order, which differs from dictionary order.
    let names = ["a-b@m.example", "a.b@m.example", "ab@m.example", "z@m.example", "ä@m.example"];
    for name in ["z@m.example", "ab@m.example", "other@c.example", "ä@m.example", "a.b@m.example", "a-b@m.example"] {
        create_account(store, name).await;
    }
    let record = |name: &&str| AccountRecord { account: jid(name), created_at: NOW };
    let all: Vec<_> = names.iter().map(record).collect();
    assert_eq!(store.accounts("m.example", None, 10).await, Ok(all.clone()));
    assert_eq!(store.accounts("m.example", None, 2).await, Ok(all[..2].to_vec()));
    assert_eq!(store.accounts("m.example", Some(&jid(names[1])), 2).await, Ok(all[2..4].to_vec()));
    assert_eq!(store.accounts("nowhere.example", None, 2).await, Ok(Vec::new()));
}

pub async fn stored_roster_round_trips_unchanged(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    let full = RosterItem {
        contact: "juliet@capulet.example/Balcony 1".parse().expect("a JID"),
        name: Some("Juliet \"J\" \u{1F339}".into()),
        groups: vec!["Friends, old".into(), "Ärzte".into(), "[\"]".into()],
        subscription: Subscription::Both,
        pending_out: true,
        pending_in: Some("<presence type='subscribe'/>".into()),
        approved: true,
        listed: true,
    };
    let plain = RosterItem::new(jid("nurse@capulet.example"));
    let changes = vec![
        Change::RosterPut { version: 1, item: full.clone() },
        Change::RosterPut { version: 2, item: plain.clone() },
    ];
    assert_eq!(store.write(LEADER_FENCE, &romeo, changes).await, Ok(()));
    let mut roster = store.roster(&romeo).await.expect("reads");
    roster.items.sort_by(|one, other| one.contact.cmp(&other.contact));
    assert_eq!(roster, StoredRoster { version: 2, items: vec![full.clone(), plain.clone()] });

    let changed = RosterItem { subscription: Subscription::To, name: None, pending_in: None, ..full };
    let changes = vec![
        Change::RosterPut { version: 3, item: changed.clone() },
        Change::RosterRemove { version: 4, contact: plain.contact },
    ];
    assert_eq!(store.write(LEADER_FENCE, &romeo, changes).await, Ok(()));
    assert_eq!(store.roster(&romeo).await, Ok(StoredRoster { version: 4, items: vec![changed] }));
}

pub async fn roster_version_never_decreases(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    let contact = jid("nurse@capulet.example");
    for (put, expected) in [(5, 5), (3, 5), (6, 6)] {
        let change = Change::RosterRemove { version: put, contact: contact.clone().into() };
        assert_eq!(store.write(LEADER_FENCE, &romeo, vec![change]).await, Ok(()));
        assert_eq!(store.roster(&romeo).await.map(|roster| roster.version), Ok(expected));
    }
}

pub async fn module_data_is_stored_by_account_and_key(store: &SqlStore) {
    let romeo = create_account(store, "romeo@montague.example").await;
    let juliet = create_account(store, "juliet@capulet.example").await;
    let put = |key: &str, value: &'static [u8]| Change::DataPut { key: key.into(), value: value.into() };
    assert_eq!(store.write(LEADER_FENCE, &romeo, vec![put("vcard", b"one"), put("empty", b"")]).await, Ok(()));
    assert_eq!(store.write(LEADER_FENCE, &juliet, vec![put("vcard", b"\x00\xFF")]).await, Ok(()));
    assert_eq!(store.write(LEADER_FENCE, &romeo, vec![put("vcard", b"two")]).await, Ok(()));
    assert_eq!(store.data(&romeo, "vcard").await, Ok(Some("two".into())));
    assert_eq!(store.data(&romeo, "empty").await, Ok(Some("".into())));
    assert_eq!(store.data(&juliet, "vcard").await, Ok(Some(b"\x00\xFF".as_slice().into())));
    assert_eq!(store.write(LEADER_FENCE, &romeo, vec![Change::DataRemove { key: "vcard".into() }]).await, Ok(()));
    assert_eq!(store.data(&romeo, "vcard").await, Ok(None));
}

pub async fn module_data_is_listed_by_account_and_by_host(store: &SqlStore) {
    let put = |key: &str, value: &'static str| Change::DataPut { key: key.into(), value: value.into() };
    for (name, value) in
        [("c@rooms.example", "3"), ("a@rooms.example", "1"), ("b@rooms.example", "2"), ("a@m.example", "x")]
    {
        let owner = create_account(store, name).await;
        assert_eq!(store.write(LEADER_FENCE, &owner, vec![put("room", "r"), put("listed", value)]).await, Ok(()));
    }
    let a = jid("a@rooms.example");
    let b = jid("b@rooms.example");
    let c = jid("c@rooms.example");
    assert_eq!(store.write(LEADER_FENCE, &b, vec![Change::DataRemove { key: "listed".into() }]).await, Ok(()));
    let all = store.all_data(&a).await;
    assert_eq!(all, Ok(vec![("listed".into(), "1".into()), ("room".into(), "r".into())]));
    assert_eq!(store.all_data(&jid("nobody@rooms.example")).await, Ok(Vec::new()));
    let listed = |after, limit| store.data_by_account("rooms.example", "listed", after, limit);
    assert_eq!(listed(None, 10).await, Ok(vec![(a.clone(), "1".into()), (c.clone(), "3".into())]));
    assert_eq!(listed(None, 1).await, Ok(vec![(a.clone(), "1".into())]));
    assert_eq!(listed(Some(&a), 10).await, Ok(vec![(c, "3".into())]));
}

pub async fn generations_increase_monotonically(database: &TestDatabase) {
    let one = database.open().await;
    let other = database.open().await;
    let mut issued = BTreeSet::new();
    for _ in 0..5 {
        let (first, second) = tokio::join!(one.next_generation(), other.next_generation());
        let last = issued.last().copied().unwrap_or(0);
        for number in [first.expect("a number"), second.expect("a number")] {
            assert!(number > last && issued.insert(number), "{number} was already issued");
        }
    }
    one.close().await;
    other.close().await;
}

pub async fn deployment_secret_is_created_once(database: &TestDatabase) {
    let one = database.open().await;
    let other = database.open().await;
    let first = one.deployment_secret("salts", [1; 32]).await.expect("a secret");
    let second = other.deployment_secret("salts", [2; 32]).await.expect("a secret");
    let third = other.deployment_secret("tokens", [3; 32]).await.expect("a secret");
    assert_eq!((first.expose(), second.expose(), third.expose()), (&[1; 32][..], &[1; 32][..], &[3; 32][..]));
    one.close().await;
    other.close().await;
}

pub async fn data_and_fences_survive_a_restart(database: &TestDatabase) {
    let store = database.open().await;
    let romeo = create_account(&store, "romeo@montague.example").await;
    assert_eq!(store.write(leader_fence(2, 1), &romeo, vec![Change::Log(archived_offline_entry(1))]).await, Ok(()));
    let generation = store.next_generation().await.expect("a number");
    store.close().await;

    let store = database.open().await;
    assert_eq!(store.ping().await, Ok(()));
    assert_eq!(query_entry_numbers(&store, &romeo, &OFFLINE_QUERY).await, [1]);
    assert!(store.write(leader_fence(1, 9), &romeo, Vec::new()).await.is_err(), "the fence survives too");
    assert!(store.next_generation().await.expect("a number") > generation);
    store.close().await;
}

pub async fn stores_can_be_opened_concurrently(database: &TestDatabase) {
    if let TestDatabase::Sqlite(_) = database {
        // Skip the rest on SQLite, whose file only one process opens. Only PostgreSQL is shared between nodes.
        return;
    }
    let (a, b, c, d) = tokio::join!(database.open(), database.open(), database.open(), database.open());
    for store in [a, b, c, d] {
        assert_eq!(store.ping().await, Ok(()));
        store.close().await;
    }
}

pub async fn durability_is_reported(database: &TestDatabase) {
    let store = database.open().await;
    let durability = store.check_durability().await.expect("the database reports its settings");
    assert!(!durability.note.english().is_empty());
    if let TestDatabase::Sqlite(_) = database {
        assert!(durability.crash && !durability.failover);
    }
    store.close().await;
}
