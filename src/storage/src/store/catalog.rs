//! Reads and fills the [catalogs](vesta_engine::catalog) of rooms and nodes.
//!
//! A catalog lists the owners of one `key` in one `domain`, sorted and searchable. An entry whose `change_id` is not 0
//! is *stale*: it is new, or its value has changed. `stale_values` reads those values, the caller computes their
//! entries, and `fill` stores them.

use std::array;
use std::cmp::Reverse;
use std::sync::LazyLock;

use vesta_engine::catalog::{CatalogEntry, CatalogQuery, CatalogRow, GroupDetails, ORDERS_MAX, StaleValue};
use vesta_engine::{StoreError, Timestamp};
use vesta_xmpp::BareJid;

use super::SqlStore;
use super::query::{SUBSTRING_SEARCH, escape_like, suffix_lookup};
use crate::database::ColumnType::{Integer, OptionalText, Text};
use crate::database::{BulkStatement, Row, Value, bind_by_name, read_account_jid};

/// The number of search words that the database compares.
const WORDS_MAX: usize = 3;
/// The characters of a search word that the database compares.
const WORD_CHARS_MAX: usize = 64;

/// Above every position, because a name has fewer than 1,024 bytes.
static END: LazyLock<String> = LazyLock::new(|| char::MAX.to_string().repeat(256));

/// A search first examines this many pages' worth of entries in order, which fills its page if matches are common.
const WINDOW_PAGES: usize = 4;

/// The statements that read a catalog in one order and direction.
struct Selects {
    /// Selects the position at which a search's window ends.
    window_end: String,
    /// Selects the matches up to the position `$window_end`.
    window: String,
    /// Selects the matches that PostgreSQL's trigram index has for the words in `$words`.
    indexed_on_postgres: String,
    /// Selects the matches that SQLite's table of suffixes has for the words in `$words`.
    indexed_on_sqlite: String,
}

/// The SQL operators and the keyword that depend on the direction of a page.
struct Direction {
    /// Compares a position with the start of the page.
    from: &'static str,
    /// Compares a position with the end of the window.
    to: &'static str,
    keyword: &'static str,
}

const ASCENDING: Direction = Direction { from: ">=", to: "<=", keyword: "ASC" };
const DESCENDING: Direction = Direction { from: "<", to: ">=", keyword: "DESC" };

/// For each order, the ascending and the descending statements.
static SELECTS: LazyLock<[[Selects; 2]; ORDERS_MAX]> =
    LazyLock::new(|| array::from_fn(|order| [Selects::new(order, ASCENDING), Selects::new(order, DESCENDING)]));

impl Selects {
    /// Builds the statements. An entry's position is its sort key for `order`, followed by its name.
    fn new(order: usize, direction: Direction) -> Self {
        let Direction { from, to, keyword } = direction;
        let place = format!("sort_{order} || name");
        let select = format!("SELECT {place} AS place, name, summary FROM catalog_entries");
        let range = format!("domain = $domain AND key = $key AND sort_{order} IS NOT NULL AND {place} {from} $bound");
        let sorted = format!("ORDER BY {place} {keyword}");
        let has_words = ["$pattern_1", "$pattern_2", "$pattern_3"]
            .map(|pattern| format!("({pattern} = '%' OR search_text || $suffix LIKE {pattern} ESCAPE '!')"))
            .join(" AND ");

        // The `|| ''` keeps the planner from using another index than the one that finds the candidates.
        let select_among = |candidates: &str| {
            format!(
                "{select} WHERE {candidates} AND key || '' = $key AND {place} || '' {from} $bound \
                 AND {has_words} {sorted} LIMIT $limit + 0"
            )
        };
        let by_trigrams =
            "search_text <> '' AND user_trigrams(domain, search_text || '@') @@ user_trigram_query($domain, $words)";
        let by_suffixes = suffix_lookup("catalog_suffixes WHERE domain = $domain", "$words");
        Self {
            window_end: format!("{select} WHERE {range} {sorted} LIMIT 1 OFFSET $limit + 0"),
            window: format!(
                "{select} WHERE {range} AND {place} {to} $window_end AND {has_words} {sorted} LIMIT $limit + 0"
            ),
            indexed_on_postgres: select_among(by_trigrams),
            indexed_on_sqlite: select_among(&by_suffixes),
        }
    }
}

/// Stores computed entries and marks them as current, unless their `change_id` has changed since it was read.
static FILL: LazyLock<BulkStatement> = LazyLock::new(|| {
    let mut fields = Vec::from(["name", "search_text", "summary"].map(String::from));
    fields.extend((0..ORDERS_MAX).map(|order| format!("sort_{order}")));
    let mut columns = vec![("account", Text), ("key", Text), ("change_id", Integer)];
    columns.extend(fields.iter().map(|it| (it.as_str(), OptionalText)));
    let assign_from = |source: &str| Vec::from_iter(fields.iter().map(|it| format!("{it} = {source}.{it}"))).join(", ");
    let is_unchanged = "c.account = rows.account AND c.key = rows.key AND c.change_id = rows.change_id";
    // Skipping locked rows rules out a deadlock with a shard's writer. Unlike `UPDATE … FROM`, the upsert has no join
    // to plan.
    let postgres = format!(
        "INSERT INTO catalog_entries (account, key, domain, {names}) SELECT account, key, domain, {names} \
         FROM rows, LATERAL (SELECT domain FROM catalog_entries c WHERE {is_unchanged} FOR UPDATE SKIP LOCKED) entry \
         ON CONFLICT (account, key) DO UPDATE SET change_id = 0, {}",
        assign_from("excluded"),
        names = fields.join(", "),
    );
    let sqlite = format!(
        "UPDATE catalog_entries AS c SET change_id = 0, {} FROM rows WHERE {is_unchanged}",
        assign_from("rows")
    );
    BulkStatement::per_dialect(&columns, &postgres, &sqlite)
});

/// The number of entries in a catalog, including new entries that are not filled yet.
pub(super) async fn size(store: &SqlStore, domain: &str, key: &str) -> Result<u64, StoreError> {
    // `catalog_sizes` counts the filled entries. A new entry is stale and has no name yet.
    let sql = "SELECT COUNT(*) - COUNT(name) + \
               (SELECT CAST(COALESCE(SUM(entries), 0) AS BIGINT) FROM catalog_sizes WHERE domain = $1 AND key = $2) AS size \
               FROM catalog_entries WHERE domain = $1 AND key = $2 AND change_id <> 0";
    let row = store.reader.fetch_optional_row(sql, &[domain.into(), key.into()]).await?;
    row.map_or(Ok(0), |row| row.number("size"))
}

/// The `LIKE` patterns of the three longest words.
fn patterns(words: &[String]) -> [String; WORDS_MAX] {
    let mut words = Vec::from_iter(words);
    words.sort_by_key(|word| Reverse(word.len()));
    array::from_fn(|index| {
        let Some(word) = words.get(index) else { return "%".into() };
        let word = String::from_iter(word.chars().take(WORD_CHARS_MAX).take_while(|it| *it != '\0'));
        format!("%{}%", escape_like(&word))
    })
}

/// The parts of the words that must be in a match's search text, and not in the `suffix` that follows it.
fn indexed_words(words: &[String], suffix: &str) -> Vec<String> {
    let mut parts = Vec::new();
    for word in words {
        let head = word.split(['@', ' ', '\0']).next().unwrap_or_default();
        if !suffix.contains(head) {
            parts.push(String::from_iter(head.chars().take(WORD_CHARS_MAX)));
        }
    }
    parts.truncate(WORDS_MAX);
    parts
}

/// Reads one page of a catalog. A search first examines a window of entries in order. If the window does not fill the
/// page, and more entries follow it, the search uses the substring index instead.
pub(super) async fn rows(
    store: &SqlStore,
    domain: &str,
    key: &str,
    query: &CatalogQuery,
) -> Result<Vec<CatalogRow>, StoreError> {
    let statements = SELECTS.get(query.order).ok_or_else(|| StoreError::Broken("no such catalog order".into()))?;
    let selects = &statements[usize::from(query.descending)];
    let catalog_start = if query.descending { END.as_str() } else { "" };
    let catalog_end = if query.descending { "" } else { END.as_str() };
    let bound = query.bound.as_deref().unwrap_or(catalog_start);
    let range = [("domain", domain.into()), ("key", key.into()), ("bound", bound.into())];

    let suffix =
        if query.searches_domain { vesta_management::list::fold(&format!("@{domain}")) } else { String::new() };
    let [pattern_1, pattern_2, pattern_3] = patterns(&query.words);
    let mut values = range.to_vec();
    values.extend([
        ("limit", Value::from_u64(query.limit as u64)),
        ("suffix", Value::Text(&suffix)),
        ("pattern_1", Value::Text(&pattern_1)),
        ("pattern_2", Value::Text(&pattern_2)),
        ("pattern_3", Value::Text(&pattern_3)),
    ]);

    let words = indexed_words(&query.words, &suffix);
    let window_end = if words.is_empty() { None } else { find_window_end(store, selects, &range, query.limit).await? };
    let mut rows = read_window(store, selects, &values, window_end.as_deref().unwrap_or(catalog_end)).await?;
    let needs_substring_index = window_end.is_some() && rows.len() < query.limit;
    if needs_substring_index {
        rows = search_substring_index(store, selects, &values, &words).await?;
    }
    rows.iter().map(read_catalog_row).collect()
}

/// A statement's parameter with its name.
type NamedValue<'a> = (&'static str, Value<'a>);

/// The position at which a search's window ends, or `None` if the rest of the catalog fits into the window.
async fn find_window_end(
    store: &SqlStore,
    selects: &'static Selects,
    range: &[NamedValue<'_>],
    page_size: usize,
) -> Result<Option<String>, StoreError> {
    let window_size = page_size.saturating_mul(WINDOW_PAGES);
    let mut values = range.to_vec();
    values.push(("limit", Value::from_u64(window_size as u64)));
    let statement = bind_by_name(&selects.window_end, &values)?;
    let row = store.reader.fetch_optional_row(statement.sql, &statement.values).await?;
    row.map(|it| it.text("place")).transpose()
}

/// Finds matches by examining the entries in order, up to the position `window_end`.
async fn read_window(
    store: &SqlStore,
    selects: &'static Selects,
    values: &[NamedValue<'_>],
    window_end: &str,
) -> Result<Vec<Row>, StoreError> {
    let mut values = values.to_vec();
    values.push(("window_end", Value::Text(window_end)));
    let statement = bind_by_name(&selects.window, &values)?;
    store.reader.fetch_rows(statement.sql, &statement.values).await
}

/// Finds matches by looking up `words` in the substring index.
async fn search_substring_index(
    store: &SqlStore,
    selects: &'static Selects,
    values: &[NamedValue<'_>],
    words: &[String],
) -> Result<Vec<Row>, StoreError> {
    let words_json = serde_json::json!(words).to_string();
    let mut values = values.to_vec();
    values.push(("words", Value::Text(&words_json)));
    let sql = store.for_dialect(&selects.indexed_on_postgres, &selects.indexed_on_sqlite);
    let statement = bind_by_name(sql, &values)?;
    let database = store.reader.ready_database()?;
    Ok(database.fetch_rows_with(&SUBSTRING_SEARCH, statement.sql, &statement.values).await?)
}

fn read_catalog_row(row: &Row) -> Result<CatalogRow, StoreError> {
    Ok(CatalogRow { position: row.text("place")?, name: row.text("name")?, summary: row.text("summary")? })
}

/// The next values whose catalog entries are out of date, in the order of their owners.
pub(super) async fn stale_values(
    store: &SqlStore,
    domain: &str,
    key: &str,
    after: Option<&BareJid>,
    limit: u32,
) -> Result<Vec<StaleValue>, StoreError> {
    let sql = "SELECT account, change_id, (SELECT created_at FROM accounts a WHERE a.account = c.account) AS created_at, \
               (SELECT value FROM account_data d WHERE d.account = c.account AND d.key = c.key) AS value, \
               (SELECT properties FROM account_properties p WHERE p.account = c.account AND c.key = 'group') AS properties, \
               (SELECT CAST(COALESCE(SUM(members), 0) AS BIGINT) FROM group_sizes s WHERE s.account = c.account AND c.key = 'group') AS size \
               FROM catalog_entries c WHERE domain = $1 AND key = $2 AND change_id <> 0 AND account || '' > $3 \
               ORDER BY account || '' LIMIT $4 + 0";
    let values = [domain.into(), key.into(), after.map_or("", |it| it.as_str()).into(), Value::Integer(limit.into())];
    let read = |row: &Row| {
        Ok(StaleValue {
            owner: read_account_jid(row)?,
            created_at: Timestamp(row.number("created_at")?),
            value: row.bytes("value")?.into(),
            change_id: row.number("change_id")?,
            group: GroupDetails { size: row.number("size")?, properties: row.optional_text("properties")? },
        })
    };
    store.reader.fetch_rows(sql, &values).await?.iter().map(read).collect()
}

/// Stores the entries that were computed from stale values. Skips an entry whose value has changed again since.
pub(super) async fn fill(
    store: &SqlStore,
    key: &str,
    entries: &[(StaleValue, CatalogEntry)],
) -> Result<(), StoreError> {
    let mut values = Vec::new();
    for (stale, entry) in entries {
        values.extend([Value::Text(stale.owner.as_str()), Value::Text(key), Value::from_u64(stale.change_id)]);
        for text in [&entry.name, &entry.search_text, &entry.summary] {
            values.push(Value::OptionalText(Some(text.as_str())));
        }
        for order in 0..ORDERS_MAX {
            let sort_key = entry.sort_keys.get(order).and_then(Option::as_deref);
            values.push(Value::OptionalText(sort_key));
        }
    }
    store.reader.ready_database()?.fetch_bulk_rows(&FILL, &values).await?;
    Ok(())
}
