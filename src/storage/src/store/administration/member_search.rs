//! Searches and sorts a group's members through the table `group_members`.
//!
//! A search first examines a window of the next members in its order. If that does not fill the page, it reads the
//! substring indexes' matches or goes on through the group, whichever has fewer. Texts are compared in their *folded*
//! form, the normal form that `fold` gives them.

use std::sync::LazyLock;

use serde_json::json;
use vesta_engine::StoreError;
use vesta_management::database::{FoundMember, MemberQuery};
use vesta_management::list::fold;

use super::member_statements::{Source, Statements};
use super::user_search::{COMMON_MATCHES, FoundUser, UserOrder, UserQuery, WINDOW_ACCOUNTS, split_cursor};
use crate::database::ColumnType::Text;
use crate::database::{BulkStatement, Database, Profile, Row, Value, bind_by_name};
use crate::store::SqlStore;
use crate::store::query::SUBSTRING_SEARCH;

/// A short page gets a smaller first window, of this many times its length.
const WINDOW_PAGES: u64 = 16;
const UNLIMITED: u64 = u32::MAX as u64;

/// Stores folded search texts, unless they have changed since they were read.
/// Skipping locked rows rules out a deadlock with the group's writer.
static STORE_FOLDED_TEXTS: LazyLock<BulkStatement> = LazyLock::new(|| {
    let is_unchanged = "m.entity = rows.entity AND m.account = rows.account AND m.search_text = rows.original";
    let postgres = format!(
        "INSERT INTO group_members SELECT entity, account, name_key, folded, TRUE \
         FROM rows, LATERAL (SELECT name_key FROM group_members m WHERE {is_unchanged} FOR UPDATE SKIP LOCKED) entry \
         ON CONFLICT (entity, account) DO UPDATE SET search_text = excluded.search_text, is_folded = TRUE"
    );
    let sqlite =
        format!("UPDATE group_members AS m SET search_text = folded, is_folded = TRUE FROM rows WHERE {is_unchanged}");
    BulkStatement::per_dialect(&["entity", "account", "original", "folded"].map(|it| (it, Text)), &postgres, &sqlite)
});

/// Applies [`fold`] to those search texts of a group that the database trigger could not fold in SQL.
async fn fold_search_texts(store: &SqlStore, group: &str) -> Result<(), StoreError> {
    let sql = "SELECT account, search_text FROM group_members WHERE entity = $1 AND is_folded = FALSE AND account > $2 \
               ORDER BY account LIMIT 200";
    let mut after = String::new();
    loop {
        let rows = store.query(sql, &[group.into(), after.as_str().into()]).await?;
        let Some(last) = rows.last() else { return Ok(()) };
        after = last.text("account")?;
        let mut texts = Vec::new();
        for row in &rows {
            let original = row.text("search_text")?;
            let folded = fold(&original);
            texts.extend([group.to_owned(), row.text("account")?, original, folded]);
        }
        let values = Vec::from_iter(texts.iter().map(|it| Value::Text(it)));
        store.reader.ready_database()?.fetch_bulk_rows(&STORE_FOLDED_TEXTS, &values).await?;
    }
}

/// The request for one page.
struct PageRead<'a> {
    store: &'a SqlStore,
    query: MemberQuery<'a>,
    /// The same search as a filter of accounts, which supplies the patterns and the indexed words.
    users: UserQuery<'a>,
}

impl PageRead<'_> {
    /// Finds the page with the cheapest source that has all its members.
    async fn page(&self) -> Result<Vec<FoundMember>, StoreError> {
        let MemberQuery { group, group_size, limit, .. } = self.query;
        if self.users.indexed_words().is_empty() {
            return self.members(Source::Window, limit, limit).await;
        }
        fold_search_texts(self.store, group.as_str()).await?;
        let mut window = WINDOW_ACCOUNTS.min(limit * WINDOW_PAGES);
        let mut found = self.members(Source::Window, window, limit).await?;
        // If matches are common but have not filled the page, a larger window probably will.
        if (COMMON_MATCHES..limit).contains(&(found.len() as u64)) {
            // At `COMMON_MATCHES` per `WINDOW_ACCOUNTS` members, this window has enough matches for two pages.
            window = group_size.min(limit * 2 * WINDOW_ACCOUNTS / COMMON_MATCHES);
            found = self.members(Source::Window, window, limit).await?;
        }
        // The page is complete if it is full, or if the window has reached the end of the group.
        if found.len() as u64 == limit || !self.exceeds(Source::Window, window).await? {
            return Ok(found);
        }
        // If the substring index has more matches than the group has members, reading the group is cheaper.
        if self.exceeds(Source::Words, group_size).await? {
            return self.members(Source::Window, UNLIMITED, limit).await;
        }
        self.page_from_indexes().await
    }

    /// Merges the matches of both substring indexes into one page.
    async fn page_from_indexes(&self) -> Result<Vec<FoundMember>, StoreError> {
        let limit = self.query.limit;
        let mut found = self.members(Source::Words, UNLIMITED, limit).await?;
        found.extend(self.members(Source::OtherDomains, UNLIMITED, limit).await?);
        found.sort();
        if self.query.is_descending {
            found.reverse();
        }
        found.truncate(limit as usize);
        Ok(found)
    }

    /// At most `limit` matching members among the first `window` candidates of a source.
    async fn members(&self, source: Source, window: u64, limit: u64) -> Result<Vec<FoundMember>, StoreError> {
        let read = |row: &Row| {
            let name = String::from_utf8_lossy(&row.bytes("roster_name")?).into_owned();
            Ok(FoundMember { sort_key: row.text("sort_key")?, account: row.text("member")?, name })
        };
        self.fetch(source, &self.statements(source).page, window, limit).await?.iter().map(read).collect()
    }

    /// Whether a source has more than `count` candidates from the page's start on.
    async fn exceeds(&self, source: Source, count: u64) -> Result<bool, StoreError> {
        let limit = 1;
        let surplus = self.fetch(source, &self.statements(source).surplus, count, limit).await?;
        Ok(!surplus.is_empty())
    }

    fn statements(&self, source: Source) -> &'static Statements {
        let is_postgres = matches!(*self.store.database, Database::Postgres(_));
        Statements::get(source, self.query.is_by_name, self.query.is_descending, is_postgres)
    }

    async fn fetch(&self, source: Source, sql: &'static str, window: u64, limit: u64) -> Result<Vec<Row>, StoreError> {
        let MemberQuery { group, host, is_descending, start, .. } = self.query;
        // The first page starts at the last Unicode character if it descends, and at the empty text if it ascends.
        let list_start = if is_descending { "\u{10ffff}" } else { "" };
        let (key, account) = start.unwrap_or((list_start, list_start));
        let [first, second, rest] = self.users.patterns();
        let words = json!(self.users.indexed_words()).to_string();
        let values = [
            ("host", Value::Text(host)),
            ("pattern_1", Value::Text(&first)),
            ("pattern_2", Value::Text(&second)),
            ("pattern_3", Value::Text(&rest)),
            ("words", Value::Text(&words)),
            ("group", Value::Text(group.as_str())),
            ("start_key", Value::Text(key)),
            ("start_member", Value::Text(account)),
            ("window", Value::from_u64(window)),
            ("limit", Value::from_u64(limit)),
        ];
        let statement = bind_by_name(sql, &values)?;
        let profile = if source == Source::Window { &Profile::DEFAULT } else { &SUBSTRING_SEARCH };
        Ok(self.store.reader.ready_database()?.fetch_rows_with(profile, statement.sql, &statement.values).await?)
    }
}

/// The query's search as a filter of the host's accounts.
fn user_query(query: MemberQuery<'_>) -> UserQuery<'_> {
    UserQuery { domain: query.host, search: query.search, only_locked: false, online: None, online_accounts: &[] }
}

/// One page of the host's matching accounts, in the form of a group's members.
pub(super) async fn find_accounts(store: &SqlStore, query: MemberQuery<'_>) -> Result<Vec<FoundMember>, StoreError> {
    let field = if query.is_by_name { "name" } else { "account" };
    let order = UserOrder { field, is_descending: query.is_descending };
    let cursor = match query.start {
        Some((sort_key, account)) => format!("{account} {sort_key}"),
        None => String::new(),
    };
    let found = store.users(user_query(query), order, &cursor, query.limit.min(UNLIMITED)).await?;
    let to_member = |FoundUser { user, cursor }| {
        let (_, sort_key) = split_cursor(&cursor);
        FoundMember { sort_key: sort_key.to_owned(), account: user.account, name: String::new() }
    };
    Ok(found.into_iter().map(to_member).collect())
}

/// One page of a group's matching members.
pub(super) async fn find(store: &SqlStore, query: MemberQuery<'_>) -> Result<Vec<FoundMember>, StoreError> {
    let users = user_query(query);
    let query = MemberQuery { limit: query.limit.min(UNLIMITED), ..query };
    PageRead { store, query, users }.page().await
}
