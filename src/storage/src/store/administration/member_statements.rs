//! Assembles the statements that list a group's members. All take the same parameters:
//!
//! | parameter | meaning |
//! |---|---|
//! | `$1` | the group's host |
//! | `$2` to `$4` | `LIKE` patterns for the search text |
//! | `$5` | the words for [`Source::Words`], as JSON |
//! | `$6` | the group's address |
//! | `$7`, `$8` | the sort key and the member at which the page starts |
//! | `$9` | the number of candidates to examine |
//! | `$10` | the page's size |

use std::sync::OnceLock;

use super::user_statements::Order;
use crate::store::query::suffix_lookup;

/// The candidates that a statement examines.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    /// The next members by address, or the host's next accounts by name.
    Window,
    /// The accounts that the substring index finds. They are read whole and sorted.
    Words,
    /// The members on the group's host. They are read whole and sorted.
    Group,
    /// The next members on other domains, whether or not they match.
    OtherDomains,
}

/// The statements for one source, order and dialect.
pub(super) struct Statements {
    /// The matching members among the first `$9` candidates.
    pub(super) page: String,
    /// Has a row if there are more than `$9` candidates.
    pub(super) surplus: String,
}

impl Statements {
    pub(super) fn get(source: Source, is_by_name: bool, is_descending: bool, is_postgres: bool) -> &'static Self {
        const VARIANTS: usize = (Source::OtherDomains as usize + 1) * 8;
        static ALL: [OnceLock<Statements>; VARIANTS] = [const { OnceLock::new() }; VARIANTS];
        let flags = 4 * usize::from(is_by_name) + 2 * usize::from(is_descending) + usize::from(is_postgres);
        ALL[source as usize * 8 + flags].get_or_init(|| Self::assemble(source, is_by_name, is_descending, is_postgres))
    }

    fn assemble(source: Source, is_by_name: bool, is_descending: bool, is_postgres: bool) -> Self {
        let (from, direction, end) = match is_descending {
            true => ("<=", "DESC", "key > 'group:member:'"),
            false => (">=", "ASC", "key < 'group:member;'"),
        };
        let key = Order::Name.key(is_postgres).1.filter(|_| is_by_name).unwrap_or("''");
        let has_words = ["$2", "$3", "$4"].map(|it| format!("search_text LIKE {it} ESCAPE '!'")).join(" AND ");
        let profile = format!("account AS member, {key} AS sort_key, {has_words} AS is_match");
        let (columns, candidates, order) = match source {
            Source::Window if is_by_name => (
                profile,
                format!("user_index WHERE domain = $1 AND domain <> '' AND ({key}, account) {from} ($7, $8)"),
                format!("ORDER BY {key} {direction}, account {direction}"),
            ),
            Source::Window => (
                format!(
                    "substr(key, 14) AS member, '' AS sort_key, \
                     $2 = '%' OR (SELECT domain = $1 AND {has_words} FROM user_index WHERE account = substr(d.key, 14)) AS is_match"
                ),
                format!("account_data d WHERE account = $6 AND key {from} 'group:member:' || $8 AND {end}"),
                format!("ORDER BY key {direction}"),
            ),
            // The concatenations keep the planner from walking an index in the order.
            Source::Words | Source::Group => (
                profile,
                format!(
                    "user_index WHERE {} AND ({key} || '', account || '') {from} ($7, $8)",
                    scope(source, is_postgres)
                ),
                format!("ORDER BY {key} || '' {direction}, account || '' {direction}"),
            ),
            // These members have the sort key of an account without a name.
            Source::OtherDomains => {
                let key = if is_by_name { "'1'" } else { "''" };
                (
                    format!("substr(key, 14) AS member, {key} AS sort_key, TRUE AS is_match"),
                    format!(
                        "account_data WHERE account = $6 AND key LIKE 'group:member:%' AND key NOT LIKE '%@' || substr(account, 48) \
                         AND substr(key, 14) {from} CASE WHEN $7 < {key} THEN '' ELSE $8 END"
                    ),
                    format!("ORDER BY substr(key, 14) {direction}"),
                )
            }
        };
        let name = "(SELECT value FROM account_data WHERE account = $6 AND key = 'group:member:' || member)";
        // Both databases keep the candidates' order, and look up no membership once the page is full.
        let page = format!(
            "SELECT member, sort_key, {name} AS roster_name FROM (SELECT {columns} FROM {candidates} {order} LIMIT $9 + 0) c \
             WHERE is_match AND {name} IS NOT NULL LIMIT $10 + 0"
        );
        let order = if source == Source::Window { order.as_str() } else { "" };
        Self { page, surplus: format!("SELECT 1 AS member FROM {candidates} {order} LIMIT $10 + 0 OFFSET $9 + 0") }
    }
}

/// The condition that selects a sorted source's entries of the user index.
fn scope(source: Source, is_postgres: bool) -> String {
    let members = "SELECT substr(key, 14) FROM account_data WHERE account = $6 AND key > 'group:member:' AND key < 'group:member;'";
    match (source, is_postgres) {
        (Source::Words, true) => {
            "search_text <> '' AND user_trigrams(domain, search_text) @@ user_trigram_query($1, $5)".into()
        }
        (Source::Words, false) => suffix_lookup("user_index_suffixes", "$5"),
        (_, true) => format!("account = ANY (ARRAY({members})) AND domain || '' = $1"),
        (_, false) => format!("account IN ({members}) AND domain || '' = $1"),
    }
}
