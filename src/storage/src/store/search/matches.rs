//! Finds the index entries that contain all words of a search, in the order of their ids.
//!
//! The first step reads a few entries in order. That finishes a search of a small archive or for common words, and
//! shows how close together the entries are. Each further step asks the full-text index for one of the
//! [windows](super::windows). The planner is given no choice between the two, because its statistics know neither the
//! newest entries nor the rare words.

use std::ops::{Range, RangeInclusive};
use std::time::Duration;

use tokio::time::Instant;
use vesta_engine::StoreError;

use super::windows::{Windows, capacity, periods};
use super::{Backend, Key, Searcher};
use crate::database::{Profile, Row, Value, bind_by_name};
use crate::fault::DatabaseFault;

/// The number of entries that the first step reads.
const FIRST_STEP_ENTRIES: usize = 128;
/// No step begins after this time.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(30);

/// GIN supports only bitmap scans. A cached plan might date from when the newest partition was empty.
const FULL_TEXT: Profile = Profile {
    settings: &[
        ("enable_bitmapscan", "on"),
        ("enable_indexscan", "off"),
        ("plan_cache_mode", "force_custom_plan"),
        ("max_parallel_workers_per_gather", "0"),
        ("gin_fuzzy_search_limit", "0"),
    ],
    ..Profile::DEFAULT
};

/// The first step of a search of whole domains.
const NEWEST_ENTRIES: &str = "SELECT owner, id, domain_key, CAST(words AS TEXT) AS words FROM search_entries \
    WHERE domain_key <= 0 AND id >= $start AND id < $end ORDER BY id DESC LIMIT $limit + 0";

/// The first step of a search of one archive.
macro_rules! entries_of_archive {
    ($direction:literal) => {
        concat!(
            "SELECT owner, id, CAST(words AS TEXT) AS words FROM search_entries \
             WHERE owner = CAST($owner AS INTEGER) AND id >= $start AND id < $end ORDER BY id ",
            $direction,
            " LIMIT $limit + 0"
        )
    };
}

/// The first step of a search of one conversation.
macro_rules! entries_of_conversation {
    ($direction:literal) => {
        concat!(
            "SELECT owner, id, COALESCE((SELECT CAST(words AS TEXT) FROM search_entries s \
             WHERE s.owner = CAST($owner AS INTEGER) AND s.id = e.id), '') AS words FROM log_entries e \
             WHERE owner = CAST($owner AS INTEGER) AND peer_hash = $peer_hash AND id >= $start AND id < $end ORDER BY id ",
            $direction,
            " LIMIT $limit + 0"
        )
    };
}

/// Finds the matches in one window of ids. A condition with `ALL` selects partitions and Citus shards, but no B-tree
/// can use it, so only the GIN index remains. Each plan is made for its values, so the conditions for a missing
/// `$periods` or `$owner` disappear.
const WINDOW_ON_POSTGRES: &str = "SELECT owner, id FROM search_entries \
    WHERE id >= ALL (ARRAY[$start::bigint]) AND id < ALL (ARRAY[$end::bigint]) \
    AND words @@ $words::tsquery AND ARRAY[owner, domain_key] && string_to_array($keys, ',')::integer[] \
    AND ($periods::text IS NULL OR ARRAY[id >> 31, id >> 37, id >> 43, id >> 49] && string_to_array($periods, ',')::bigint[]) \
    AND ($owner = 0 OR owner = ALL (ARRAY[$owner::integer])) LIMIT $limit";
const WINDOW_ON_SQLITE: &str = "SELECT s.owner, s.id FROM search_words CROSS JOIN search_entries s \
    WHERE search_words MATCH $words AND s.number = search_words.rowid AND s.id >= $start AND s.id < $end LIMIT $limit + 0";

/// The entries that a search covers. Matches may include other peers and domains, which the caller discards.
pub(super) enum Scope {
    Archive {
        owner: i64,
        peer_hash: Option<i64>,
    },
    /// The entries whose owner number or [domain key](crate::writes::search_index::domain_key) is one of these.
    Keys(Vec<i64>),
}

impl Scope {
    fn keys(&self) -> &[i64] {
        match self {
            Scope::Archive { owner, .. } => std::slice::from_ref(owner),
            Scope::Keys(keys) => keys,
        }
    }

    fn contains(&self, entry: &Row) -> Result<bool, DatabaseFault> {
        let Scope::Keys(keys) = self else { return Ok(true) };
        let owner = i64::from(entry.get::<i32>("owner")?);
        if keys.contains(&owner) {
            return Ok(true);
        }
        let domain_key = i64::from(entry.get::<i32>("domain_key")?);
        Ok(keys.contains(&domain_key))
    }
}

/// A search in progress.
pub(super) struct Matches<'a> {
    searcher: &'a Searcher,
    words: Vec<String>,
    scope: Scope,
    windows: Windows,
    has_started: bool,
    deadline: Instant,
}

impl<'a> Matches<'a> {
    /// A search of [`Scope::Keys`] must be newest first.
    pub(super) fn new(searcher: &'a Searcher, words: Vec<String>, scope: Scope, windows: Windows) -> Self {
        Self { searcher, words, scope, windows, has_started: false, deadline: Instant::now() + SEARCH_TIMEOUT }
    }

    /// The next matches in order, or `None` at the end. Matches with the same id are in the same batch.
    pub(super) async fn next_batch(&mut self) -> Result<Option<Vec<Key>>, StoreError> {
        if self.words.is_empty() || self.scope.keys().is_empty() {
            return Ok(None);
        }
        while !self.windows.remaining.is_empty() {
            if Instant::now() > self.deadline {
                return Err(StoreError::Unavailable("the search takes too long; add a word or limit its dates".into()));
            }
            let found =
                if self.has_started { self.search_window().await? } else { self.search_first_entries().await? };
            self.has_started = true;
            if !found.is_empty() {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// The first step: reads entries in order, returns the matches among them, and sizes the first window.
    async fn search_first_entries(&mut self) -> Result<Vec<Key>, StoreError> {
        let entries = self.fetch_first_entries().await?;
        let mut found = Vec::new();
        for entry in &entries {
            if self.scope.contains(entry)? && self.has_all_words(&entry.get::<String>("words")?) {
                found.push(Key::read(entry)?);
            }
        }
        let Some(last) = entries.get(FIRST_STEP_ENTRIES - 1) else {
            // The step has read all entries of the range, so the search is complete.
            self.windows.skip(u64::MAX);
            return Ok(found);
        };
        // Further archives may have an entry with the last id, so that id is left to the next step.
        let last_id = last.get_u64("id")?;
        found.retain(|key| key.id != last_id);
        // The ids before the first entry are empty, so they do not count towards the density of matches.
        let first_id = entries[0].get_u64("id")?;
        self.windows.skip(self.windows.distance(first_id));
        self.windows.advance(self.windows.distance(last_id), found.len());
        Ok(found)
    }

    /// Whether an entry contains all words of the search. The entry is split at quotes too, because PostgreSQL quotes
    /// each word.
    fn has_all_words(&self, entry: &str) -> bool {
        self.words.iter().all(|word| entry.split([' ', '\'']).any(|it| it == word))
    }

    async fn fetch_first_entries(&self) -> Result<Vec<Row>, StoreError> {
        let sql = match (&self.scope, self.windows.is_newest_first) {
            (Scope::Keys(_), _) => NEWEST_ENTRIES,
            (Scope::Archive { peer_hash: None, .. }, true) => entries_of_archive!("DESC"),
            (Scope::Archive { peer_hash: None, .. }, false) => entries_of_archive!("ASC"),
            (Scope::Archive { .. }, true) => entries_of_conversation!("DESC"),
            (Scope::Archive { .. }, false) => entries_of_conversation!("ASC"),
        };
        let Range { start, end } = self.windows.remaining;
        let limit = Value::from_u64(FIRST_STEP_ENTRIES as u64);
        let mut values = vec![("start", start.into()), ("end", end.into()), ("limit", limit)];
        if let Scope::Archive { owner, peer_hash } = self.scope {
            values.push(("owner", Value::Integer(owner)));
            values.extend(peer_hash.map(|hash| ("peer_hash", Value::Integer(hash))));
        }
        let statement = bind_by_name(sql, &values)?;
        self.searcher.reader.fetch_archive_rows(statement.sql, &statement.values).await
    }

    /// Returns the matches of the next window in order. A *crowded* window has more matches than one statement reads.
    /// It is narrowed, and nothing is returned.
    async fn search_window(&mut self) -> Result<Vec<Key>, StoreError> {
        let window = self.windows.current();
        let mut found = self.fetch_window(&window).await?.iter().map(Key::read).collect::<Result<Vec<_>, _>>()?;
        let is_crowded = found.len() as u64 == capacity(&window);
        if is_crowded {
            self.windows.narrow(found.iter().map(|key| key.id));
            return Ok(Vec::new());
        }
        found.sort_unstable_by_key(|key| self.windows.distance(key.id));
        self.windows.advance(window.end - window.start, found.len());
        Ok(found)
    }

    async fn fetch_window(&self, window: &Range<u64>) -> Result<Vec<Row>, StoreError> {
        let Searcher { reader, backend } = self.searcher;
        let mut values =
            vec![("start", window.start.into()), ("end", window.end.into()), ("limit", capacity(window).into())];
        if *backend == Backend::Sqlite {
            let query = self.fts5_query(periods(window));
            values.push(("words", Value::Text(&query)));
            let statement = bind_by_name(WINDOW_ON_SQLITE, &values)?;
            return reader.fetch_rows(statement.sql, &statement.values).await;
        }
        let words = format!("'{}'", self.words.join("' & '"));
        let keys = super::comma_separated(self.scope.keys());
        let periods = periods(window).map(super::comma_separated);
        // 0 tells the statement that the search is not limited to one owner.
        let owner = if let Scope::Archive { owner, .. } = self.scope { owner } else { 0 };
        values.extend([
            ("words", Value::Text(&words)),
            ("keys", Value::Text(&keys)),
            ("periods", Value::OptionalText(periods.as_deref())),
            ("owner", Value::Integer(owner)),
        ]);
        let statement = bind_by_name(WINDOW_ON_POSTGRES, &values)?;
        reader.fetch_archive_rows_with(&FULL_TEXT, statement.sql, &statement.values).await
    }

    /// SQLite's query for the entries with all words, one of the scope's keys, and one of the periods. The index lists
    /// a key as the word `#key`, and a period as `@period`.
    fn fts5_query(&self, periods: Option<RangeInclusive<u64>>) -> String {
        let any_of = |terms: Vec<String>| format!("(\"{}\")", terms.join("\" OR \""));
        let mut conditions = Vec::from_iter(self.words.iter().map(|word| format!("\"{word}\"")));
        let key_terms = self.scope.keys().iter().map(|key| format!("#{key}")).collect();
        conditions.push(any_of(key_terms));
        if let Some(periods) = periods {
            let period_terms = periods.map(|period| format!("@{period}")).collect();
            conditions.push(any_of(period_terms));
        }
        conditions.join(" AND ")
    }
}
