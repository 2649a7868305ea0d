//! Reads and updates a service's [catalog](vesta_engine::catalog), and pages it for commands.
//!
//! A catalog is an index of a service's rooms, nodes or groups, with one *entry* for each. An entry is *stale* from a
//! write of its stored value until the next update. A *row* is an entry as one sort order sees it, and its *position*
//! is the sort key followed by the name. `order` is the index of the sort key, and a query's *bound* is the position at
//! which it starts.

use std::collections::BTreeSet;
use std::time::Duration;

use vesta_engine::catalog::{CatalogEntry, CatalogQuery, CatalogRow, StaleValue};
use vesta_engine::{Store, StoreError};
use vesta_management::coded;
use vesta_management::list::{EXACT_TOTAL_MAX, Listing, Page, fold, search_words};
use vesta_xmpp::BareJid;

/// The pause between two updates of a catalog. Until the next update, each reader derives the stale entries itself.
pub(crate) const UPDATE_INTERVAL: Duration = Duration::from_secs(20);
/// Separates the fields of a summary, and ends a sort key. It sorts before every character of XML.
pub(crate) const SEPARATOR: &str = "\u{1}";
const STALE_BATCH_SIZE: u32 = 128;
const ROW_BATCH_SIZE_MAX: usize = 4_096;
/// With a name, a sort key must fit into an entry of PostgreSQL's index.
const SORT_KEY_CHARS_MAX: usize = 128;
/// The store examines entries in proportion to a batch's size before it uses the substring index, so a search starts
/// small.
const FIRST_SEARCH_BATCH_SIZE: usize = 64;
/// The most matches that are counted in a large catalog. If there are more, the catalog's size is reported as the
/// total.
const COUNTED_MATCHES_MAX: usize = 150;

/// Decides whether a row belongs to a result.
pub(crate) type Filter<'a> = &'a (dyn Fn(&CatalogRow) -> bool + Sync);

/// The catalogs of one key.
pub(crate) struct Catalog {
    pub(crate) key: &'static str,
    /// Computes the entry for a stored value that has changed.
    pub(crate) describe: fn(&StaleValue) -> CatalogEntry,
}

/// The part of a result that comes from stale entries, whose values have changed since the catalog's last update.
struct StaleRows {
    /// The rows that match the query.
    rows: Vec<CatalogRow>,
    /// The names of all stale entries. Their stored rows are outdated.
    names: BTreeSet<String>,
}

/// Sorts without regard to case and accents.
pub(crate) fn text_key(text: &str) -> String {
    String::from_iter(fold(text).chars().take(SORT_KEY_CHARS_MAX)) + SEPARATOR
}

/// A sort key of fixed width, so that its text order is the order of the numbers.
pub(crate) fn number_key(number: u64) -> String {
    format!("{number:016x}")
}

/// The lowest bound above a position.
pub(crate) fn successor(position: &str) -> String {
    [position, SEPARATOR].concat()
}

/// Whether a position is at or after the query's bound, or in a descending query, before it.
pub(crate) fn is_within_bound(query: &CatalogQuery, position: &str) -> bool {
    let Some(bound) = query.bound.as_deref() else { return true };
    if query.descending { position < bound } else { position >= bound }
}

/// Sorts rows from several sources, and applies the query's limit.
pub(crate) fn merge(rows: &mut Vec<CatalogRow>, query: &CatalogQuery) {
    rows.sort_by(
        |one, other| {
            if query.descending { other.position.cmp(&one.position) } else { one.position.cmp(&other.position) }
        },
    );
    rows.truncate(query.limit);
}

pub(crate) fn has_search(listing: &Listing) -> bool {
    listing.search.as_deref().is_some_and(|search| search_words(search).next().is_some())
}

/// The query for a command's search and direction, without a bound or limit.
pub(crate) fn listing_query(listing: &Listing, order: usize) -> CatalogQuery {
    let search = fold(listing.search.as_deref().unwrap_or_default());
    let words = search_words(&search).map(str::to_owned).collect();
    let searches_domain = search.contains('@');
    CatalogQuery { order, descending: listing.descending, bound: None, words, searches_domain, limit: usize::MAX }
}

/// The query whose rows are counted for a total. If they reach its limit, the total is the catalog's `size`. Unlike an
/// estimate, that upper bound makes no caller stop paging early.
pub(crate) fn counting_query(query: &CatalogQuery, size: u64) -> CatalogQuery {
    let limit = if size <= EXACT_TOTAL_MAX { usize::MAX } else { COUNTED_MATCHES_MAX + 1 };
    CatalogQuery { bound: None, descending: false, limit, ..query.clone() }
}

impl Catalog {
    /// The next stale values with their new entries. Advances `after`, and clears it at the end.
    async fn next_stale(
        &self,
        store: &dyn Store,
        domain: &str,
        after: &mut Option<BareJid>,
    ) -> Result<Vec<(StaleValue, CatalogEntry)>, StoreError> {
        let values = store.stale_catalog_values(domain, self.key, after.as_ref(), STALE_BATCH_SIZE).await?;
        // Only a full batch can be followed by another.
        *after = values.get(STALE_BATCH_SIZE as usize - 1).map(|last| last.owner.clone());
        let entries = Vec::from_iter(values.iter().map(self.describe));
        Ok(values.into_iter().zip(entries).collect())
    }

    /// Fills in a service's stale entries.
    pub(crate) async fn update(&self, store: &dyn Store, service: &BareJid) -> Result<(), StoreError> {
        let mut after = None;
        loop {
            let entries = self.next_stale(store, service.domain(), &mut after).await?;
            if !entries.is_empty() {
                store.fill_catalog(self.key, &entries).await?;
            }
            if after.is_none() {
                return Ok(());
            }
        }
    }

    /// A service's current rows. The query's words only save work, so `filter` must check them too.
    pub(crate) async fn read(
        &self,
        store: &dyn Store,
        service: &BareJid,
        query: &CatalogQuery,
        filter: Filter<'_>,
    ) -> Result<Vec<CatalogRow>, StoreError> {
        // The stale entries come first, so that a concurrent update cannot hide one from both reads.
        let StaleRows { mut rows, names: stale_names } = self.read_stale(store, service, query, filter).await?;
        // The stored rows follow, without the stale ones. Up to `query.limit` of them may sort before the rows so far.
        let wanted = query.limit.saturating_add(rows.len());
        let mut next = query.clone();
        let batch_size = if query.words.is_empty() { ROW_BATCH_SIZE_MAX } else { FIRST_SEARCH_BATCH_SIZE };
        next.limit = query.limit.saturating_add(stale_names.len()).min(batch_size);
        while rows.len() < wanted {
            let batch = store.catalog_rows(service.domain(), self.key, &next).await?;
            // Only a full batch can be followed by another.
            let last = batch.get(next.limit - 1).map(|row| row.position.clone());
            rows.extend(batch.into_iter().filter(|row| !stale_names.contains(&row.name) && filter(row)));
            let Some(last) = last else { break };
            next.bound = Some(if query.descending { last } else { successor(&last) });
            next.limit = (next.limit * 2).min(ROW_BATCH_SIZE_MAX);
        }
        merge(&mut rows, query);
        Ok(rows)
    }

    /// Computes the current rows of a service's stale entries, without storing them.
    async fn read_stale(
        &self,
        store: &dyn Store,
        service: &BareJid,
        query: &CatalogQuery,
        filter: Filter<'_>,
    ) -> Result<StaleRows, StoreError> {
        let mut rows = Vec::new();
        let mut names = BTreeSet::new();
        let mut after = None;
        loop {
            for (_, entry) in self.next_stale(store, service.domain(), &mut after).await? {
                names.insert(entry.name.clone());
                if let Some(row) = entry.into_row(query.order)
                    && is_within_bound(query, &row.position)
                    && filter(&row)
                {
                    rows.push(row);
                }
            }
            if rows.len() > query.limit {
                merge(&mut rows, query);
            }
            if after.is_none() {
                return Ok(StaleRows { rows, names });
            }
        }
    }

    /// Like [`Catalog::read`], across services.
    pub(crate) async fn read_merged(
        &self,
        store: &dyn Store,
        services: &[BareJid],
        query: &CatalogQuery,
        filter: Filter<'_>,
    ) -> Result<Vec<CatalogRow>, StoreError> {
        let mut rows = Vec::new();
        for service in services {
            rows.extend(self.read(store, service, query, filter).await?);
        }
        merge(&mut rows, query);
        Ok(rows)
    }

    /// The number of entries in the catalogs of these services.
    pub(crate) async fn size(&self, store: &dyn Store, services: &[BareJid]) -> Result<u64, StoreError> {
        let mut size = 0;
        for service in services {
            size += store.catalog_size(service.domain(), self.key).await?;
        }
        Ok(size)
    }

    /// The page that a command requests. A cursor is the position of the page's first row, in hexadecimal if the list
    /// is sorted by a field.
    pub(crate) async fn page(
        &self,
        store: &dyn Store,
        services: &[BareJid],
        listing: &Listing,
        order: usize,
        filter: Option<Filter<'_>>,
    ) -> coded::Result<Page<CatalogRow>> {
        let limit = listing.paging.fetch_limit() as usize;
        let query = CatalogQuery { bound: cursor_bound(listing)?, limit, ..listing_query(listing, order) };
        let rows = self.read_merged(store, services, &query, filter.unwrap_or(&|_| true)).await?;
        let size = self.size(store, services).await?;
        let is_last = rows.len() < limit;
        let is_only_page = is_last && query.bound.is_none();
        let total = match filter {
            None => size,
            Some(_) if is_only_page => rows.len() as u64,
            Some(filter) => {
                let mut counting = counting_query(&query, size);
                // The last page always has the exact total.
                if is_last {
                    counting.limit = usize::MAX;
                }
                let found = self.read_merged(store, services, &counting, filter).await?.len();
                let has_counted_all = found < counting.limit;
                if has_counted_all { found as u64 } else { size }
            }
        };
        let cursor =
            |row: &CatalogRow| if listing.sort.is_some() { hex::encode(&row.position) } else { row.position.clone() };
        Ok(Page { total: Some(total), ..listing.paging.build_page(rows, cursor) })
    }
}

/// The query's bound for a command's cursor. A descending query excludes its bound, so it gets the cursor's successor.
pub(crate) fn cursor_bound(listing: &Listing) -> coded::Result<Option<String>> {
    let Some(cursor) = listing.paging.cursor.as_ref().filter(|it| !it.is_empty()) else { return Ok(None) };
    let position = match listing.sort {
        Some(_) => hex::decode(cursor).ok().and_then(|bytes| String::from_utf8(bytes).ok()),
        None => Some(cursor.clone()),
    };
    let position = position
        .filter(|it| !it.contains('\0'))
        .ok_or_else(|| invalid!("cursor-invalid", "invalid cursor").at("cursor"))?;
    Ok(Some(if listing.descending { successor(&position) } else { position }))
}
