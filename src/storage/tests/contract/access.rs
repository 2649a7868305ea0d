//! Contract tests for account access: credential generations, which identity provider owns an account, and finding the
//! rights granted to an account.

use vesta_engine::Store;
use vesta_engine::login::identity_key;
use vesta_engine::roster::{RosterItem, Subscription};
use vesta_engine::store::{AccessChange, Change};
use vesta_storage::SqlStore;
use vesta_xmpp::sasl::Hash;

use crate::support::{LEADER_FENCE, create_account};

fn put_change(key: impl Into<String>) -> Change {
    Change::DataPut { key: key.into(), value: "<identity/>".into() }
}

pub async fn verifier_is_read_with_its_generation_unless_another_provider_owns_the_account(store: &SqlStore) {
    let romeo = create_account(store, "romeo@m.example").await;
    let mut generation = store.access(&romeo).await.expect("read").expect("an account").generation;
    for (provider, owner) in
        [("certificate", None), ("oidc", Some("oidc")), ("ldap", Some("ldap")), ("internal", Some("internal"))]
    {
        let change =
            AccessChange { value_changes: vec![put_change(identity_key(provider))], ..AccessChange::default() };
        assert_eq!(store.increment_credential_generation(LEADER_FENCE, &romeo, change).await, Ok(true));
        let access = store.access(&romeo).await.expect("read").expect("an account");
        assert!(access.check_credential(Some(generation)).is_err() && access.has_password);
        assert_eq!(access.owning_provider(), owner);
        generation = access.generation;
        let found = store.login_verifier(&romeo, Hash::Sha256).await.expect("read").map(|(_, generation)| generation);
        assert_eq!(found, (!access.is_external()).then_some(generation), "{provider}");
    }
}

pub async fn grants_are_found_by_their_grantee_page_by_page(store: &SqlStore) {
    let romeo = create_account(store, "romeo@m.example").await;
    let contact = |subscription| Change::RosterPut {
        version: 1,
        item: RosterItem { subscription, listed: true, ..RosterItem::new(romeo.clone()) },
    };
    for (name, changes) in [
        ("a", vec![put_change("x:romeo@m.example"), put_change("y:z:romeo@m.example"), contact(Subscription::Both)]),
        (
            "b",
            vec![put_change("x:ex-romeo@m.example"), put_change("x:romeo@m.example.net"), contact(Subscription::None)],
        ),
        ("c", vec![contact(Subscription::From)]),
        ("d", vec![contact(Subscription::To)]),
        ("e", vec![put_change("x:romeo@m.example")]),
    ] {
        store
            .write(LEADER_FENCE, &create_account(store, &format!("{name}@m.example")).await, changes)
            .await
            .expect("written");
    }
    for limit in [1, 2, 100] {
        let mut holders = String::new();
        let mut after = None;
        loop {
            let page = store.grants_to(&romeo, after.as_ref(), limit).await.expect("read");
            let Some(last) = page.last() else { break };
            after = Some(last.grantor.clone());
            holders.extend(page.iter().filter_map(|grant| grant.grantor.local()));
        }
        assert_eq!(holders, "aaacde", "{limit}");
    }
}
