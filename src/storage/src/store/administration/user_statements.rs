//! Assembles the statements that list accounts. All take the same parameters:
//!
//! - `$domain`
//! - `$pattern_1` to `$pattern_3`: `LIKE` patterns for the search text
//! - `$state`: `online`, `offline` or nothing
//! - `$online`: the online accounts, as JSON
//! - `$only_locked`: 1 to list only locked accounts
//! - `$words`: the words for [`Source::Words`], as JSON
//! - `$window`: the size of [`Source::Window`]
//! - `$start_key`, `$start_account`: the sort key and the account at which the page starts
//! - `$limit`: the page's size

use std::sync::{LazyLock, OnceLock};

use crate::store::query::suffix_lookup;

const PROFILES: &str = "user_index";
const STATES: &str = "account_states";

static SUFFIX_LOOKUP: LazyLock<String> =
    LazyLock::new(|| suffix_lookup("user_index_suffixes WHERE domain = $domain", "$words"));

/// An order that has an index.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    Account,
    /// Only the locked accounts, by address.
    LockedAccount,
    Name,
    Email,
    Status,
    Created,
    LastSeen,
    Client,
}

/// The accounts that a statement examines.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    /// The next accounts in the order. The other sources are read whole, sorted and counted.
    Window,
    /// Those that the substring index finds.
    Words,
    Online,
    Locked,
}

impl Order {
    pub(super) fn is_numeric(self) -> bool {
        matches!(self, Self::Status | Self::Created | Self::LastSeen)
    }

    /// The table with the index, and the indexed expression that precedes the account.
    pub(super) fn key(self, is_postgres: bool) -> (&'static str, Option<&'static str>) {
        let (table, postgres, sqlite) = match self {
            Self::Account => return (PROFILES, None),
            Self::LockedAccount => return (STATES, None),
            Self::Name => {
                (PROFILES, "CASE folded_name WHEN '' THEN '1' ELSE '0' || substr(folded_name, 1, 64) END", "name_key")
            }
            Self::Email => (
                PROFILES,
                "CASE folded_email WHEN '' THEN '1' ELSE '0' || substr(folded_email, 1, 64) END",
                "email_key",
            ),
            Self::Status => (STATES, "is_locked", "is_locked"),
            Self::Created => (STATES, "created_at", "created_at"),
            Self::LastSeen => (STATES, "seen_at", "seen_at"),
            Self::Client => (STATES, "lower(client)", "client_key"),
        };
        (table, Some(if is_postgres { postgres } else { sqlite }))
    }
}

/// The options that determine the text of a statement.
#[derive(Clone, Copy)]
pub(super) struct Statement {
    pub(super) source: Source,
    pub(super) order: Order,
    pub(super) is_descending: bool,
    pub(super) is_postgres: bool,
}

/// Evaluates an expression on the row that another table has for the account of `outer`. Unlike a join, this leaves the
/// planner no choice.
fn look_up(table: &str, expression: &str, outer: &str) -> String {
    format!("(SELECT {expression} FROM {table} WHERE account = {outer}.account)")
}

/// The further columns of a listed account, which are looked up for each row of the page `p`.
fn listed_fields() -> String {
    let created_at = look_up(STATES, "created_at", "p");
    let seen_at = look_up(STATES, "seen_at", "p");
    let client = look_up("account_activity", "client", "p");
    let locked = look_up("account_locks", "account", "p");
    format!("{created_at} AS created_at, {seen_at} AS seen_at, {client} AS client, {locked} AS locked")
}

impl Statement {
    /// The statement's text, which is assembled at its first use.
    pub(super) fn sql(self) -> &'static str {
        const SOURCES: usize = Source::Locked as usize + 1;
        const FLAG_COMBINATIONS: usize = 4;
        const VARIANTS: usize = (Order::Client as usize + 1) * SOURCES * FLAG_COMBINATIONS;
        static TEXTS: [OnceLock<String>; VARIANTS] = [const { OnceLock::new() }; VARIANTS];
        let flags = 2 * usize::from(self.is_descending) + usize::from(self.is_postgres);
        let index = (self.order as usize * SOURCES + self.source as usize) * FLAG_COMBINATIONS + flags;
        TEXTS[index].get_or_init(|| self.assemble())
    }

    /// Builds the statement: it selects the page's accounts, and then looks up their other columns.
    fn assemble(self) -> String {
        let (key_table, key) = self.order.key(self.is_postgres);
        let sort_key = match key {
            Some(key) => self.column(key_table, key),
            None => "CAST('' AS TEXT)".into(),
        };
        let sort_column = if key.is_some() { Some("sort_key") } else { None };
        let (from_start, order) = self.range(sort_column);
        let page = if self.source == Source::Window {
            self.select_window(key, &sort_key)
        } else {
            format!("SELECT * FROM ({}) m WHERE {from_start} ORDER BY {order}", self.select_all_matches(&sort_key))
        };
        let fields = listed_fields();
        format!(
            "SELECT account, CAST(sort_key AS TEXT) AS cursor_key, total, {fields} FROM ({page} LIMIT $limit + 0) p ORDER BY {order}"
        )
    }

    /// Selects the matches among the next `$window` accounts in the index of `key`.
    fn select_window(self, key: Option<&str>, sort_key: &str) -> String {
        let (table, scope) = self.scope();
        let is_match = self.is_match();
        let (from_start, order) = match (self.order, self.is_descending) {
            // With `domain = $domain`, PostgreSQL would walk the index of all accounts for the largest domain, past
            // every room.
            (Order::Account, false) => {
                ("(domain, account) >= ($domain, $start_account)".into(), "domain, account".into())
            }
            (Order::Account, true) => {
                ("(domain, account) <= ($domain, $start_account)".into(), "domain DESC, account DESC".into())
            }
            _ => self.range(key),
        };
        // Both databases keep the window's order. With a second ORDER BY, SQLite would read all of it.
        format!(
            "SELECT account, sort_key, 0 AS total FROM (SELECT account, {sort_key} AS sort_key, {is_match} AS is_match \
             FROM {table} d WHERE {scope} AND {from_start} ORDER BY {order} LIMIT $window + 0) w WHERE is_match"
        )
    }

    /// Selects all matches of the source, each with their total number.
    fn select_all_matches(self, sort_key: &str) -> String {
        let (table, scope) = self.scope();
        let is_match = self.is_match();
        format!(
            "SELECT account, {sort_key} AS sort_key, COUNT(*) OVER () AS total FROM {table} d WHERE {scope} AND {is_match}"
        )
    }

    /// The table that the statement scans, and the condition that selects its index.
    fn scope(self) -> (&'static str, &'static str) {
        match (self.source, self.order) {
            (Source::Locked, _) | (Source::Window, Order::LockedAccount) => {
                (STATES, "domain = $domain AND domain <> '' AND is_locked = 1")
            }
            (Source::Window, Order::Account) => {
                (PROFILES, if self.is_descending { "domain >= $domain" } else { "domain <= $domain" })
            }
            (Source::Window, order) => {
                let (table, _key) = order.key(self.is_postgres);
                (table, "domain = $domain AND domain <> ''")
            }
            (Source::Online, _) if self.is_postgres => {
                (STATES, "account = ANY (ARRAY(SELECT json_array_elements_text($online::json)))")
            }
            (Source::Online, _) => (STATES, "account IN (SELECT value FROM json_each($online))"),
            (Source::Words, _) if self.is_postgres => (
                PROFILES,
                "search_text <> '' AND user_trigrams(domain, search_text) @@ user_trigram_query($domain, $words)",
            ),
            (Source::Words, _) => (PROFILES, SUFFIX_LOOKUP.as_str()),
        }
    }

    /// An expression on `table`: as it is if the statement scans that table, and otherwise as a lookup.
    fn column(self, table: &str, expression: &str) -> String {
        let (scanned_table, _) = self.scope();
        if table == scanned_table { format!("({expression})") } else { look_up(table, expression, "d") }
    }

    /// The condition that an account passes the filters on words, locks and online state.
    fn is_match(self) -> String {
        let has_words = ["$pattern_1", "$pattern_2", "$pattern_3"]
            .map(|it| format!("search_text LIKE {it} ESCAPE '!'"))
            .join(" AND ");
        let has_words = self.column(PROFILES, &has_words);
        let is_locked = self.column(STATES, "is_locked = 1");
        let online = if self.is_postgres { "json_array_elements_text($online::json)" } else { "json_each($online)" };
        format!(
            "CASE WHEN ($pattern_1 = '%' OR {has_words}) AND ($only_locked = 0 OR {is_locked}) \
             AND ($state = '' OR ($state = 'online') = (account IN (SELECT value FROM {online}))) THEN TRUE ELSE FALSE END"
        )
    }

    /// The condition that a row is not before the page's start, and the terms of `ORDER BY`.
    fn range(self, key: Option<&str>) -> (String, String) {
        let (operator, direction) = if self.is_descending { ("<=", "DESC") } else { (">=", "ASC") };
        let Some(key) = key else {
            return (format!("account {operator} $start_account"), format!("account {direction}"));
        };
        let start = if self.order.is_numeric() { "CAST($start_key AS BIGINT)" } else { "$start_key" };
        (
            format!("({key}, account) {operator} ({start}, $start_account)"),
            format!("{key} {direction}, account {direction}"),
        )
    }
}
