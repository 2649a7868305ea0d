//! Assembles the statements that list a group's members. All take the same parameters:
//!
//! - `$host`, `$group`: the group's host and address
//! - `$pattern_1` to `$pattern_3`: `LIKE` patterns for the search text
//! - `$words`: the words for the substring indexes, as JSON
//! - `$start_key`, `$start_member`: the sort key and the member at which the page starts
//! - `$window`: the number of candidates to examine
//! - `$limit`: the page's size

use std::sync::OnceLock;

use super::user_statements::Order;
use crate::store::query::suffix_lookup;

/// The candidates that a statement examines.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    /// The next members in the order. The other sources are read whole and sorted.
    Window,
    /// The host's accounts that the substring index of users finds.
    Words,
    /// The members on other domains that the group's substring index finds.
    OtherDomains,
}

/// The statements for one source, order and dialect.
pub(super) struct Statements {
    /// The matching members among the first `$window` candidates.
    pub(super) page: String,
    /// Has a row if there are more than `$window` candidates.
    pub(super) surplus: String,
}

impl Statements {
    /// The statements for these options, which are assembled at their first use.
    pub(super) fn get(source: Source, is_by_name: bool, is_descending: bool, is_postgres: bool) -> &'static Self {
        /// The combinations of the three flags.
        const VARIANTS_PER_SOURCE: usize = 8;
        const VARIANTS: usize = (Source::OtherDomains as usize + 1) * VARIANTS_PER_SOURCE;
        static ALL: [OnceLock<Statements>; VARIANTS] = [const { OnceLock::new() }; VARIANTS];
        let flags = 4 * usize::from(is_by_name) + 2 * usize::from(is_descending) + usize::from(is_postgres);
        let index = source as usize * VARIANTS_PER_SOURCE + flags;
        ALL[index].get_or_init(|| Self::assemble(source, is_by_name, is_descending, is_postgres))
    }

    fn assemble(source: Source, is_by_name: bool, is_descending: bool, is_postgres: bool) -> Self {
        let key = if is_by_name { name_key(source, is_postgres) } else { "''" };
        let columns = candidate_columns(key);
        let (range, order) = range_and_order(source, key, is_by_name, is_descending);
        let candidates = format!("{} AND {range}", scope(source, is_postgres));
        let name = "(SELECT value FROM account_data WHERE account = $group AND key = 'group:member:' || member)";
        // Both databases keep the candidates' order, and look up no membership once the page is full.
        let page = format!(
            "SELECT member, sort_key, {name} AS roster_name FROM (SELECT {columns} FROM {candidates} {order} LIMIT $window + 0) c \
             WHERE is_match AND {name} IS NOT NULL LIMIT $limit + 0"
        );
        let order = if source == Source::Window { order.as_str() } else { "" };
        Self {
            page,
            surplus: format!("SELECT 1 AS member FROM {candidates} {order} LIMIT $limit + 0 OFFSET $window + 0"),
        }
    }
}

/// The expression that sorts a source's rows by name.
fn name_key(source: Source, is_postgres: bool) -> &'static str {
    let (_table, user_name_key) = Order::Name.key(is_postgres);
    match (source, user_name_key) {
        (Source::Words, Some(key)) => key,
        _ => "name_key",
    }
}

/// A candidate's address, its sort key, and whether it matches the search. A member without a search text of its own is
/// matched by its entry in `user_index`.
fn candidate_columns(key: &str) -> String {
    let has_words =
        ["$pattern_1", "$pattern_2", "$pattern_3"].map(|it| format!("search_text LIKE {it} ESCAPE '!'")).join(" AND ");
    format!(
        "account AS member, {key} AS sort_key, $pattern_1 = '%' OR CASE search_text \
         WHEN '' THEN (SELECT {has_words} FROM user_index WHERE account = m.account) ELSE {has_words} END AS is_match"
    )
}

/// The condition that a row is not before the page's start, and the `ORDER BY` clause.
fn range_and_order(source: Source, key: &str, is_by_name: bool, is_descending: bool) -> (String, String) {
    let operator = if is_descending { "<=" } else { ">=" };
    let direction = if is_descending { "DESC" } else { "ASC" };
    match source {
        Source::Window if is_by_name => (
            format!("length(name_key) > 0 AND (name_key, account) {operator} ($start_key, $start_member)"),
            format!("ORDER BY name_key {direction}, account {direction}"),
        ),
        Source::Window => (format!("account {operator} $start_member"), format!("ORDER BY account {direction}")),
        // The concatenations keep the planner from walking an index in the order.
        Source::Words | Source::OtherDomains => (
            format!("({key} || '', account || '') {operator} ($start_key, $start_member)"),
            format!("ORDER BY {key} || '' {direction}, account || '' {direction}"),
        ),
    }
}

/// A source's table, and the condition that selects its rows.
fn scope(source: Source, is_postgres: bool) -> String {
    let trigrams = |column, value| {
        format!("search_text <> '' AND user_trigrams({column}, search_text) @@ user_trigram_query({value}, $words)")
    };
    let condition = match (source, is_postgres) {
        (Source::Window, _) => "entity = $group".into(),
        (Source::Words, true) => trigrams("domain", "$host"),
        (Source::Words, false) => suffix_lookup("user_index_suffixes WHERE domain = $host", "$words"),
        (Source::OtherDomains, true) => trigrams("entity", "$group"),
        (Source::OtherDomains, false) => {
            suffix_lookup("member_suffixes WHERE entity = $group", "$words") + " AND entity = $group"
        }
    };
    let table = if source == Source::Words { "user_index" } else { "group_members" };
    format!("{table} m WHERE {condition}")
}
