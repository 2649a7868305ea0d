//! Lists, searches and sorts a domain's accounts.
//!
//! Each order has an index, and a cursor is a position in it. A filtered list first examines a window of the next
//! accounts, which fills the page if matches are common. Otherwise it finds all matches through the filter's own index,
//! and sorts them.

use std::cmp::Reverse;

use serde_json::json;
use vesta_engine::StoreError;
use vesta_management::list::{EXACT_TOTAL_MAX, fold, search_words};
use vesta_xmpp::BareJid;

use super::user_statements::{Order, Source, Statement};
use super::users::{StoredUser, read_user};
use crate::database::{Database, Profile, Row, Value, bind_by_name, read_account_jid};
use crate::store::SqlStore;
use crate::store::query::{SUBSTRING_SEARCH, escape_like};

/// The number of accounts in the first window.
pub(super) const WINDOW_ACCOUNTS: u64 = 800;
/// With this many matches in the first window, a second one is sized to fill the page twice.
pub(super) const COMMON_MATCHES: u64 = 16;
/// The number of words that have a pattern of their own, and that are looked up in the substring index.
const WORDS_MAX: usize = 3;
/// The substring index is asked only for this much of a word.
const WORD_CHARS_MAX: usize = 32;
const TRIGRAM_CHARS: usize = 3;
/// The window size for a source other than `Source::Window`, whose statement does not use it.
const NO_WINDOW: u64 = 0;

/// The filter for a list of accounts.
#[derive(Clone, Copy, Debug)]
pub struct UserQuery<'a> {
    /// The accounts' domain.
    pub domain: &'a str,
    /// Words that must each be part of the user name or the indexed profile. A word with `@` is also matched against
    /// the whole JID.
    pub search: &'a str,
    /// Whether to list only locked accounts.
    pub only_locked: bool,
    /// Lists only the accounts that are among `online_accounts`, or only the others.
    pub online: Option<bool>,
    /// The accounts that have a session. Needed only to filter or sort by that.
    pub online_accounts: &'a [String],
}

/// The order of a list of accounts. The default is ascending by address.
#[derive(Clone, Copy, Debug, Default)]
pub struct UserOrder<'a> {
    /// `account`, `name`, `email`, `online`, `status`, `created`, `last_seen` or `client`.
    pub field: &'a str,
    /// Whether to reverse the order.
    pub is_descending: bool,
}

/// An account with its position in a list.
#[derive(Clone, Debug)]
pub struct FoundUser {
    /// The account.
    pub user: StoredUser,
    /// The cursor of a page that starts with this account: its address, and then its sort key after a space.
    pub cursor: String,
}

impl UserQuery<'_> {
    /// The `LIKE` patterns for the first word, the second word, and the remaining words in their order.
    pub(super) fn patterns(&self) -> [String; WORDS_MAX] {
        let text = escape_like(&fold(self.search));
        let text = Vec::from_iter(search_words(&text)).join(" ");
        let mut parts = text.splitn(WORDS_MAX, ' ');
        std::array::from_fn(|_| like_pattern(parts.next().unwrap_or_default()))
    }

    /// The words to look up in the substring index, which lacks the domain of an account's own address.
    pub(super) fn indexed_words(&self) -> Vec<String> {
        let domain = fold(self.domain);
        let mut words = longest_words(self.search);
        for word in &mut words {
            if let Some(at) = word.rfind('@')
                && domain.starts_with(&word[at + 1..])
            {
                word.truncate(at + 1);
            }
        }
        // A word that is shorter than a trigram is expensive to look up.
        let is_long = |word: &String| word.chars().count() >= TRIGRAM_CHARS;
        if words.iter().any(is_long) {
            words.retain(is_long);
        }
        words
    }

    /// The index that has all matches. `None` if no filter needs one: a window in this order then has only matches,
    /// apart from any online accounts.
    fn source(&self, order: Order) -> Option<Source> {
        if self.online == Some(true) {
            Some(Source::Online)
        } else if !longest_words(self.search).is_empty() {
            Some(Source::Words)
        } else if self.only_locked && order != Order::LockedAccount {
            Some(Source::Locked)
        } else {
            None
        }
    }
}

/// The `LIKE` pattern that finds escaped words in their order.
fn like_pattern(words: &str) -> String {
    let pattern = words.replace(' ', "%");
    if pattern.is_empty() {
        "%".into()
    } else if pattern.contains('@') {
        format!("%{pattern}%")
    } else {
        // The search text ends with the account's address, so the `@` keeps the word from matching its domain.
        format!("%{pattern}%@%")
    }
}

/// The longest words of a search, folded and cut to the length that the substring index is asked for.
fn longest_words(search: &str) -> Vec<String> {
    let text = fold(search);
    let mut words = Vec::from_iter(search_words(&text));
    words.sort_by_key(|word| Reverse(word.len()));
    words.iter().take(WORDS_MAX).map(|word| word.chars().take(WORD_CHARS_MAX).collect()).collect()
}

impl UserOrder<'_> {
    /// Whether `cursor` is well-formed for this order and belongs to `domain`.
    pub fn accepts(self, domain: &str, cursor: &str) -> bool {
        if cursor.is_empty() {
            return true;
        }
        let (account, key) = split_cursor(cursor);
        let only_locked = false;
        let is_key_valid = !self.index(only_locked).is_numeric() || key.parse::<i64>().is_ok();
        account.ends_with(domain) && is_key_valid
    }

    fn index(self, only_locked: bool) -> Order {
        match self.field {
            "name" => Order::Name,
            "email" => Order::Email,
            "status" => Order::Status,
            "created" => Order::Created,
            "last_seen" => Order::LastSeen,
            "client" => Order::Client,
            _ if only_locked => Order::LockedAccount,
            _ => Order::Account,
        }
    }
}

/// A cursor's account and sort key.
pub(super) fn split_cursor(cursor: &str) -> (&str, &str) {
    cursor.split_once(' ').unwrap_or((cursor, ""))
}

/// A sort key that precedes all others in this direction, at which the first page starts.
fn first_key(order: Order, is_descending: bool) -> String {
    if order.is_numeric() {
        let first = if is_descending { i64::MAX } else { i64::MIN };
        first.to_string()
    } else if is_descending {
        // Longer than a client's name.
        char::MAX.to_string().repeat(64)
    } else {
        String::new()
    }
}

fn read_found_user(row: &Row) -> Result<FoundUser, StoreError> {
    let user = read_user(row)?;
    let key = row.text("cursor_key")?;
    let cursor = if key.is_empty() { user.account.clone() } else { format!("{} {key}", user.account) };
    Ok(FoundUser { user, cursor })
}

/// The request for one page.
struct PageRead<'a> {
    store: &'a SqlStore,
    query: UserQuery<'a>,
    order: UserOrder<'a>,
    cursor: &'a str,
    limit: u64,
}

impl PageRead<'_> {
    /// The page's rows: from a window if that fills the page, and otherwise from the filter's index.
    async fn rows(&self) -> Result<Vec<Row>, StoreError> {
        let order = self.order.index(self.query.only_locked);
        let Some(source) = self.query.source(order) else {
            // The window is large enough even if every online account is skipped.
            let window = self.limit + self.query.online_accounts.len() as u64;
            return self.fetch(Source::Window, window).await;
        };
        let mut rows = self.fetch(Source::Window, WINDOW_ACCOUNTS).await?;
        let is_worth_larger_window = (COMMON_MATCHES..self.limit).contains(&(rows.len() as u64));
        if is_worth_larger_window {
            let window = self.limit.saturating_mul(2 * WINDOW_ACCOUNTS / COMMON_MATCHES);
            rows = self.fetch(Source::Window, window).await?;
        }
        if rows.len() as u64 == self.limit { Ok(rows) } else { self.fetch(source, NO_WINDOW).await }
    }

    /// The page of a list that is sorted by whether accounts are online. It reads two lists by address, one after the
    /// other. A cursor's sort key is the list's number.
    async fn users_by_online_state(mut self) -> Result<Vec<FoundUser>, StoreError> {
        let page_size = self.limit;
        let mut found = Vec::new();
        let (_, sort_key) = split_cursor(self.cursor);
        let first_list = u8::from(sort_key == "1");
        for list in first_list..2 {
            // In ascending order, list 0 is the offline accounts and list 1 the online ones.
            let is_online_list = (list == 1) != self.order.is_descending;
            self.query.online = Some(is_online_list);
            for row in self.rows().await? {
                let cursor = format!("{} {list}", row.text("account")?);
                found.push(FoundUser { cursor, ..read_found_user(&row)? });
            }
            self.cursor = "";
            self.limit = page_size - found.len() as u64;
        }
        Ok(found)
    }

    /// Runs the statement for one source.
    async fn fetch(&self, source: Source, window: u64) -> Result<Vec<Row>, StoreError> {
        let Self { store, query, order: UserOrder { is_descending, .. }, cursor, limit } = *self;
        let database = store.reader.ready_database()?;
        let order = self.order.index(query.only_locked);
        let first_key = first_key(order, is_descending);
        let (account, key) = if cursor.is_empty() { (&*first_key, &*first_key) } else { split_cursor(cursor) };
        let [first, second, rest] = query.patterns();
        let online = json!(query.online_accounts).to_string();
        let words = json!(query.indexed_words()).to_string();
        let state = match query.online {
            Some(true) => "online",
            Some(false) => "offline",
            None => "",
        };
        let values = [
            ("domain", Value::Text(query.domain)),
            ("pattern_1", Value::Text(&first)),
            ("pattern_2", Value::Text(&second)),
            ("pattern_3", Value::Text(&rest)),
            ("state", Value::Text(state)),
            ("online", Value::Text(&online)),
            ("only_locked", Value::Integer(query.only_locked.into())),
            ("words", Value::Text(&words)),
            ("window", Value::from_u64(window)),
            ("start_key", Value::Text(key)),
            ("start_account", Value::Text(account)),
            ("limit", Value::from_u64(limit)),
        ];
        let statement =
            Statement { source, order, is_descending, is_postgres: matches!(database, Database::Postgres(_)) };
        let profile = if source == Source::Words { &SUBSTRING_SEARCH } else { &Profile::DEFAULT };
        let bound = bind_by_name(statement.sql(), &values)?;
        Ok(database.fetch_rows_with(profile, bound.sql, &bound.values).await?)
    }
}

impl SqlStore {
    /// At most `limit` matching accounts, starting at a [`FoundUser::cursor`]. The first page's cursor is empty.
    pub async fn users(
        &self,
        query: UserQuery<'_>,
        order: UserOrder<'_>,
        cursor: &str,
        limit: u64,
    ) -> Result<Vec<FoundUser>, StoreError> {
        let read = PageRead { store: self, query, order, cursor, limit };
        if order.field == "online" && query.online.is_none() {
            return read.users_by_online_state().await;
        }
        read.rows().await?.iter().map(read_found_user).collect()
    }

    /// Counts the accounts that match `query`. With `accepts_bound`, the result may be an upper bound: for a common
    /// search term in a large domain, it is the number of all the domain's accounts.
    pub async fn count_matching_users(&self, query: UserQuery<'_>, accepts_bound: bool) -> Result<u64, StoreError> {
        let (users, locked) = self.count_users(query.domain).await?;
        let mut read = PageRead { store: self, query, order: UserOrder::default(), cursor: "", limit: COMMON_MATCHES };
        let source = match query.source(Order::Account) {
            // Without a source, the query asks for all accounts, or for all offline ones.
            None if query.online.is_none() => return Ok(users),
            None => return Ok(users.saturating_sub(query.online_accounts.len() as u64)),
            Some(Source::Locked) if query.online.is_none() => return Ok(locked),
            Some(source) => source,
        };
        let may_use_bound = accepts_bound && source == Source::Words && users > EXACT_TOTAL_MAX;
        if may_use_bound {
            let sample = read.fetch(Source::Window, WINDOW_ACCOUNTS).await?;
            let is_common_term = sample.len() as u64 == COMMON_MATCHES;
            if is_common_term {
                return Ok(users);
            }
        }
        // Each row carries the total, so one is enough.
        read.limit = 1;
        read.fetch(source, NO_WINDOW).await?.first().map_or(Ok(0), |row| row.number("total"))
    }

    /// Implements [`Store::search_accounts`](vesta_engine::Store::search_accounts). Any account with a stale entry may
    /// match.
    pub(crate) async fn search_candidates(
        &self,
        domain: &str,
        text: &str,
        after: &str,
        limit: u64,
    ) -> Result<Vec<BareJid>, StoreError> {
        // The stale entries are read first, so that the search below finds an entry that is filled in meanwhile.
        let sql = "SELECT account FROM user_index WHERE (domain, account) > ($1, $2) AND domain <= $1 AND change_id <> 0 \
                   ORDER BY domain, account, change_id LIMIT $3";
        let mut rows = self.reader.fetch_rows(sql, &[domain.into(), after.into(), limit.into()]).await?;
        let search = &longest_words(text).join(" ");
        // A cursor is inclusive. Appending U+0001 makes the page start just after `after`.
        let cursor = &format!("{after}\u{1}");
        let query = UserQuery { domain, search, only_locked: false, online: None, online_accounts: &[] };
        rows.extend(PageRead { store: self, query, order: UserOrder::default(), cursor, limit }.rows().await?);
        let mut accounts = rows.iter().map(read_account_jid).collect::<Result<Vec<_>, _>>()?;
        accounts.sort_by(|a, b| a.as_str().cmp(b.as_str()));
        accounts.dedup();
        accounts.truncate(limit as usize);
        Ok(accounts)
    }
}
