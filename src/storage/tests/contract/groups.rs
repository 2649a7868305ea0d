//! Contract tests for the log and the indexes of groups.

use vesta_engine::Store;
use vesta_engine::store::{Change, GroupChanges};
use vesta_management::database::{Database, MemberQuery};
use vesta_storage::SqlStore;
use vesta_storage::administration::user_index::IndexedProfile;
use vesta_xmpp::BareJid;

use crate::support::{LEADER_FENCE, create_account};

const SERVICE: &str = "roster-groups.m.example";

async fn create_group(store: &SqlStore, name: &str) -> BareJid {
    let group = create_account(store, &format!("{name}@{SERVICE}")).await;
    let values = ["group", "group:member:a@m.example"].map(|key| Change::DataPut { key: key.into(), value: "".into() });
    store.write(LEADER_FENCE, &group, values.into()).await.expect("the store works");
    group
}

async fn put_header(store: &SqlStore, group: &BareJid, header: &'static str) {
    let change = Change::DataPut { key: "group".into(), value: header.into() };
    store.write(LEADER_FENCE, group, vec![change]).await.expect("the store works");
}

async fn changes_after(store: &SqlStore, previous: &GroupChanges) -> GroupChanges {
    store.group_changes(SERVICE, Some(&previous.position)).await.expect("the store works")
}

pub async fn log_lists_only_changed_groups(store: &SqlStore) {
    let edited = create_group(store, "edited").await;
    let deleted = create_group(store, "deleted").await;
    create_group(store, "unchanged").await;
    let all = store.group_changes(SERVICE, None).await.expect("the store works");
    assert_eq!(all.groups, None);
    let new = create_group(store, "new").await;
    put_header(store, &edited, "<group/>").await;
    assert_eq!(store.remove_account(LEADER_FENCE, &deleted).await, Ok(true));
    let mut changes = changes_after(store, &all).await;
    changes.groups.iter_mut().for_each(|it| it.sort());
    assert_eq!(changes.groups, Some(vec![deleted, edited, new]));
    assert_eq!(changes_after(store, &changes).await.groups, Some(Vec::new()));
    changes.position.next = u64::MAX;
    assert_eq!(changes_after(store, &changes).await.groups, None);
}

pub async fn indexes_follow_members_and_sharing(store: &SqlStore) {
    let group = create_group(store, "a").await;
    let names = ["", "Ä's &lt;"].map(String::from);
    let headers =
        ["<group everybody='true'/>", "<group><viewers group='Ä&apos;s &amp;lt;'/><viewers group='b'/></group>"];
    for (header, name) in headers.into_iter().zip(&names) {
        put_header(store, &group, header).await;
        assert_eq!(store.groups_shown_to(SERVICE, &names).await, Ok(vec![(name.clone(), group.clone())]));
    }
    let keys = ["group:member:a@m.example".to_owned()];
    assert_eq!(store.groups_with_keys(SERVICE, &keys).await, Ok(vec![(keys[0].clone(), group.clone())]));
    store.put_properties(&group, "{}").await.expect("the store works");
    let stale = store.stale_catalog_values(SERVICE, "group", None, 1).await.expect("the store works").remove(0).group;
    assert_eq!((stale.size, stale.properties.as_deref()), (1, Some("{}")));
    let removal = keys.map(|key| Change::DataRemove { key });
    store.write(LEADER_FENCE, &group, removal.into()).await.expect("the store works");
    assert_eq!(store.group_size(&group).await, Ok(0));
}

/// The even ones of 60 users are members, and so is one user of another domain. Their names have the opposite order of
/// their addresses.
async fn create_half_of_domain(store: &SqlStore) -> BareJid {
    let group = create_account(store, &format!("{:032}@{SERVICE}", 0)).await;
    let mut members = vec!["z@other.example".to_owned()];
    for number in 10..70 {
        let user = create_account(store, &format!("u{number}@m.example")).await;
        members.extend((number % 2 == 0).then(|| user.to_string()));
    }
    let changes = members.iter().map(|it| Change::DataPut { key: format!("group:member:{it}"), value: "".into() });
    store.write(LEADER_FENCE, &group, changes.collect()).await.expect("the store works");
    let new_name = Change::DataPut { key: "group:member:z@other.example".into(), value: "Zoë ÅBERG".into() };
    store.write(LEADER_FENCE, &group, vec![new_name]).await.expect("the store works");
    let profiles = (100..160).rev().map(|it| IndexedProfile { name: format!("Émile {it}"), ..Default::default() });
    let stale = store.stale_user_entries("m.example", "").await.expect("the store works");
    store.update_user_entries(&Vec::from_iter(stale.into_iter().zip(profiles))).await.expect("the store works");
    group
}

pub async fn members_are_searched_and_sorted(store: &SqlStore) {
    let group = &create_half_of_domain(store).await;
    let host = "m.example";
    for (search, is_by_name, is_descending, start, expected) in [
        ("", false, true, None, "z"),
        ("", false, true, Some(("", "u21")), "u20"),
        ("", true, false, None, "u68"),
        ("", true, false, Some(("0f", "zz")), "z"),
        ("", true, true, None, "z"),
        ("", true, true, Some(("0emile 158", "zz")), "u12"),
        ("EMILE 103", false, false, None, "u66"),
        ("u12", false, true, None, "u12"),
        ("u12", true, false, None, "u12"),
        ("u6", true, true, None, "u60"),
        ("other", true, false, None, "z"),
        ("aberg, ZOË", false, false, None, "z"),
        ("z@other.ex", true, true, None, "z"),
        ("u67", false, false, None, ""),
    ] {
        // The size decides whether the group or the substring index is read.
        for group_size in [0, 31] {
            let query = MemberQuery { group, host, group_size, search, is_by_name, is_descending, start, limit: 1 };
            let found = store.find_members(query).await.expect("the store works");
            assert_eq!(
                String::from_iter(found.iter().filter_map(|it| it.account.split('@').next())),
                expected,
                "{query:?}"
            );
        }
    }
}

pub async fn values_of_several_groups_are_read_by_range(store: &SqlStore) {
    let groups = [create_group(store, "a").await, create_group(store, "b").await, create_group(store, "c").await];
    let found = store.data_in_range(&groups[1..], "group".."group:").await.expect("the store works");
    assert!(found.keys().eq(&groups[1..]));
    assert!(found.values().all(|values| values.keys().eq(["group"])));
}

pub async fn accounts_are_searched_and_sorted_like_members(store: &SqlStore) {
    let group = &create_half_of_domain(store).await;
    let host = "m.example";
    for (search, is_by_name, is_descending, start, expected) in [
        ("", false, false, Some(("", "")), "u10"),
        ("", false, false, Some(("", "v")), ""),
        ("", false, true, Some(("", "u22")), "u21"),
        ("", true, false, None, "u69"),
        ("", true, true, Some(("0emile 158", "zz")), "u11"),
        ("EMILE 102", false, false, None, "u67"),
    ] {
        let query = MemberQuery { group, host, group_size: 60, search, is_by_name, is_descending, start, limit: 1 };
        let found = store.find_accounts(query).await.expect("the store works");
        assert_eq!(
            String::from_iter(found.iter().filter_map(|it| it.account.split('@').next())),
            expected,
            "{query:?}"
        );
    }
}
