//! Contract tests for the lists and counts of accounts.

use vesta_engine::Store;
use vesta_storage::SqlStore;
use vesta_storage::administration::user_index::IndexedProfile;
use vesta_storage::administration::user_search::{UserOrder, UserQuery};

use crate::support::{TestDatabase, create_account, jid};

const DOMAIN: &str = "a.example";
const DAY_MS: u64 = 86_400_000;
const ALL: UserQuery = UserQuery { domain: DOMAIN, search: "", only_locked: false, online: None, online_accounts: &[] };
pub const SORT_FIELDS: [&str; 8] = ["account", "name", "email", "online", "status", "created", "last_seen", "client"];

/// The accounts `u1000` to `u2199`, which are more than a window. Every 400th is locked and has a name.
async fn filled_store(database: &TestDatabase) -> SqlStore {
    let store = database.open().await;
    let sql = "WITH RECURSIVE n (i) AS (SELECT 1000 UNION ALL SELECT i + 1 FROM n WHERE i < 2199) \
               INSERT INTO accounts (account, domain, created_at) SELECT 'u' || i || '@a.example', 'a.example', i % 400 FROM n";
    database.execute(sql).await;
    database.execute("INSERT INTO account_locks SELECT account FROM accounts WHERE created_at = 0").await;
    while let stale = store.stale_user_entries(DOMAIN, "").await.expect("reads")
        && !stale.is_empty()
    {
        let entries = Vec::from_iter(stale.into_iter().map(|entry| {
            let has_name = ["u1200", "u1600", "u2000"].contains(&&entry.account[..5]);
            let [name, email] = if has_name { ["Zoë O'Hara 李", "z@corp.test"] } else { ["", ""] }.map(String::from);
            (entry, IndexedProfile { name, email, aliases: String::new() })
        }));
        store.update_user_entries(&entries).await.expect("writes");
    }
    store
}

async fn all_pages(store: &SqlStore, query: UserQuery<'_>, order: UserOrder<'_>, size: usize) -> Vec<String> {
    let mut accounts = Vec::new();
    let mut next = Some(String::new());
    while let Some(cursor) = next {
        let found = store.users(query, order, &cursor, size as u64 + 1).await.expect("reads");
        next = found.get(size).map(|it| it.cursor.clone());
        accounts.extend(found.into_iter().take(size).map(|it| it.user.account));
    }
    accounts
}

pub async fn filtered_accounts_keep_each_order_across_pages(database: &TestDatabase) {
    let store = filled_store(database).await;
    let rare = [1200, 1600, 2000].map(|number| format!("u{number}@{DOMAIN}"));
    let all = UserQuery { online_accounts: &rare, ..ALL };
    let searches = ["hara zoe", "o'h", "李", "@corp", "zo 00@a.ex"].map(|search| UserQuery { search, ..all });
    let filters =
        [&searches[..], &[UserQuery { only_locked: true, ..all }, UserQuery { online: Some(true), ..all }]].concat();
    for field in SORT_FIELDS {
        let mut expected = all_pages(&store, all, UserOrder { field, is_descending: false }, 500).await;
        assert_eq!(expected.len(), 1_200, "{field}");
        expected.reverse();
        let order = UserOrder { field, is_descending: true };
        assert_eq!(all_pages(&store, all, order, 500).await, expected, "{field}");
        expected.retain(|it| rare.contains(it));
        for query in &filters {
            assert_eq!(all_pages(&store, *query, order, 2).await, expected, "{field} {query:?}");
        }
    }
    for query in filters {
        assert_eq!(store.count_matching_users(query, true).await, Ok(3), "{query:?}");
    }
    for (search, accepts_bound, total) in
        [("", true, 1_200), ("example", true, 0), ("u1", true, 1_200), ("u1", false, 1_000)]
    {
        assert_eq!(store.count_matching_users(UserQuery { search, ..ALL }, accepts_bound).await, Ok(total), "{search}");
    }
    let unindexed = create_account(&store, "v@a.example").await;
    let candidates = store.search_accounts(DOMAIN, "ZOË", Some(&jid(&rare[1])), 5).await;
    assert_eq!(candidates, Ok(vec![jid(&rare[2]), unindexed]));
    for (account, expected) in [(rare[0].as_str(), ("z@corp.test", false)), ("v@a.example", ("", true))] {
        let (_, profile, is_stale) = store.user_profiles(&[account]).await.expect("reads").remove(0);
        assert_eq!((profile.email.as_str(), is_stale), expected);
        assert_eq!(store.user_vcards(&[account.into()]).await.expect("reads")[0].account, account);
    }
}

pub async fn counts_follow_locks_activity_and_removals(database: &TestDatabase) {
    let store = filled_store(database).await;
    for (user, client, day) in
        [("u1000", "old", 99), ("u1000", "new", 100), ("u1001", "new", 80), ("u1002", "old", 9), ("u1200", "own", 100)]
    {
        store.mark_active(&[(format!("{user}@{DOMAIN}"), client.into())], day * DAY_MS).await.expect("writes");
    }
    database.execute("DELETE FROM accounts WHERE account = 'u1200@a.example'").await;
    database.execute("DELETE FROM account_locks WHERE account = 'u1600@a.example'").await;
    database.execute("UPDATE accounts SET created_at = 8640000000 WHERE created_at = 1").await;
    assert_eq!(store.count_users(DOMAIN).await, Ok((1_199, 1)));
    store.roll_up_statistics(DOMAIN, 100).await.expect("writes");
    let totals = store.daily_totals(DOMAIN, 100).await.expect("reads");
    let metrics = ["accounts", "new_accounts", "daily_active", "monthly_active"];
    assert_eq!(metrics.map(|metric| totals[&(100, metric.to_owned())]), [1_199, 3, 1, 2]);
    assert_eq!(store.client_counts(DOMAIN).await, Ok(vec![("new".into(), 2)]));
}
