//! Contract tests for the log of changed groups.

use vesta_engine::Store;
use vesta_engine::store::{Change, GroupChanges};
use vesta_storage::SqlStore;
use vesta_xmpp::BareJid;

use crate::support::{LEADER_FENCE, create_account};

const SERVICE: &str = "roster-groups.m.example";

async fn create_group(store: &SqlStore, name: &str) -> BareJid {
    let group = create_account(store, &format!("{name}@{SERVICE}")).await;
    let values = ["group", "group:member:a@m.example"].map(|key| Change::DataPut { key: key.into(), value: "".into() });
    store.write(LEADER_FENCE, &group, values.into()).await.expect("the store works");
    group
}

async fn changes_after(store: &SqlStore, previous: &GroupChanges) -> GroupChanges {
    store.group_changes(SERVICE, Some(&previous.position)).await.expect("the store works")
}

pub async fn log_lists_only_changed_groups(store: &SqlStore) {
    let (edited, deleted) = (create_group(store, "edited").await, create_group(store, "deleted").await);
    create_group(store, "unchanged").await;
    let all = store.group_changes(SERVICE, None).await.expect("the store works");
    assert_eq!((all.is_full_list, all.entities.len()), (true, 3));
    let new = create_group(store, "new").await;
    store.put_properties(&edited, "{}").await.expect("the store works");
    assert_eq!(store.remove_account(LEADER_FENCE, &deleted).await, Ok(true));
    let mut changes = changes_after(store, &all).await;
    assert_eq!(changes.entities, [(new, None), (edited, Some("{}".into())), (deleted, None)].into());
    assert!(changes_after(store, &changes).await.entities.is_empty());
    changes.position.next = u64::MAX;
    assert!(changes_after(store, &changes).await.is_full_list);
}

pub async fn values_of_several_groups_are_read_by_range(store: &SqlStore) {
    let groups = [create_group(store, "a").await, create_group(store, "b").await, create_group(store, "c").await];
    let found = store.data_in_range(&groups[1..], "group".."group:").await.expect("the store works");
    assert!(found.keys().eq(&groups[1..]));
    assert!(found.values().all(|values| values.keys().eq(["group"])));
}
