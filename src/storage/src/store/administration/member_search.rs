//! Searches and sorts a group's members through the index of users.
//!
//! A page first examines a window of the next candidates in its order. If that does not fill it, it reads the substring index's matches or
//! the group, whichever has fewer. The members' stored names have no index, because one on `account_data.value` would keep PostgreSQL from
//! updating any module's value within its page.

use serde_json::json;
use vesta_engine::StoreError;
use vesta_management::database::{FoundMember, MemberQuery};
use vesta_management::list::matches_words;

use super::member_statements::{Source, Statements};
use super::user_search::{COMMON_MATCHES, UserQuery, WINDOW_ACCOUNTS};
use crate::database::{Database, Profile, Row, Value};
use crate::store::SqlStore;
use crate::store::query::SUBSTRING_SEARCH;

/// A short page gets a smaller first window, of this many times its length.
const WINDOW_PAGES: u64 = 16;
const UNLIMITED: u64 = u32::MAX as u64;

/// The request for one page.
struct PageRead<'a> {
    store: &'a SqlStore,
    query: MemberQuery<'a>,
    users: UserQuery<'a>,
}

impl PageRead<'_> {
    fn has_search(&self) -> bool {
        !self.users.indexed_words().is_empty()
    }

    async fn indexed_members(&self) -> Result<Vec<FoundMember>, StoreError> {
        let MemberQuery { group_size, limit, .. } = self.query;
        let mut window = if self.has_search() { WINDOW_ACCOUNTS.min(limit * WINDOW_PAGES) } else { group_size };
        let mut found = self.members(Source::Window, window, limit).await?;
        if self.has_search() && (COMMON_MATCHES..limit).contains(&(found.len() as u64)) {
            window = group_size.min(limit * 2 * WINDOW_ACCOUNTS / COMMON_MATCHES);
            found = self.members(Source::Window, window, limit).await?;
        }
        if found.len() as u64 == limit || !self.exceeds(Source::Window, window).await? {
            return Ok(found);
        }
        let is_rare = self.has_search() && !self.exceeds(Source::Words, group_size).await?;
        self.members(if is_rare { Source::Words } else { Source::Group }, UNLIMITED, limit).await
    }

    async fn members_on_other_domains(&self) -> Result<Vec<FoundMember>, StoreError> {
        let limit = if self.has_search() { UNLIMITED } else { self.query.limit };
        let mut found = self.members(Source::OtherDomains, limit, limit).await?;
        found.retain(|it| matches_words(Some(self.query.search), &format!("{} {}", it.account, it.name)));
        Ok(found)
    }

    async fn members(&self, source: Source, window: u64, limit: u64) -> Result<Vec<FoundMember>, StoreError> {
        let read = |row: &Row| {
            let name = String::from_utf8_lossy(&row.bytes("roster_name")?).into_owned();
            Ok(FoundMember { sort_key: row.text("sort_key")?, account: row.text("member")?, name })
        };
        self.fetch(source, &self.statements(source).page, window, limit).await?.iter().map(read).collect()
    }

    /// Whether a source has more than `count` candidates from the page's start on.
    async fn exceeds(&self, source: Source, count: u64) -> Result<bool, StoreError> {
        Ok(!self.fetch(source, &self.statements(source).surplus, count, 1).await?.is_empty())
    }

    fn statements(&self, source: Source) -> &'static Statements {
        let is_postgres = matches!(*self.store.database, Database::Postgres(_));
        Statements::get(source, self.query.is_by_name, self.query.is_descending, is_postgres)
    }

    async fn fetch(&self, source: Source, sql: &'static str, window: u64, limit: u64) -> Result<Vec<Row>, StoreError> {
        let MemberQuery { group, host, is_descending, start, .. } = self.query;
        let (key, account) = start.unwrap_or(if is_descending { ("\u{10ffff}", "\u{10ffff}") } else { ("", "") });
        let ([first, second, rest], words) = (self.users.patterns(), json!(self.users.indexed_words()).to_string());
        let mut values =
            Vec::from([host, &first, &second, &rest, &words, group.as_str(), key, account].map(Value::Text));
        values.extend([window, limit].map(Value::from_u64));
        let profile = if source == Source::Words { &SUBSTRING_SEARCH } else { &Profile::DEFAULT };
        Ok(self.store.reader.ready_database()?.fetch_rows_with(profile, sql, &values).await?)
    }
}

pub(super) async fn find(store: &SqlStore, query: MemberQuery<'_>) -> Result<Vec<FoundMember>, StoreError> {
    let users =
        UserQuery { domain: query.host, search: query.search, only_locked: false, online: None, online_accounts: &[] };
    let read = PageRead { store, query: MemberQuery { limit: query.limit.min(UNLIMITED), ..query }, users };
    let mut found = read.indexed_members().await?;
    found.extend(read.members_on_other_domains().await?);
    found.sort();
    found.dedup_by(|one, other| one.account == other.account);
    if query.is_descending {
        found.reverse();
    }
    found.truncate(query.limit as usize);
    Ok(found)
}
