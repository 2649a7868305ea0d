//! Result set management (XEP-0059) for lists that are in memory or in a catalog.

use std::ops::Range;

use vesta_engine::StoreError;
use vesta_engine::catalog::{CatalogQuery, CatalogRow};
use vesta_xmpp::payload::rsm::{Page, Position, Request};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, StanzaError, escape_into, ns};

use crate::catalog::{counting_query, successor};

/// The maximum number of items in one page.
const PAGE_ITEMS_MAX: usize = 2_000;
/// The maximum total size of a page's items. With the `<set/>`, it stays within the 1 MiB that `vesta-client` accepts.
/// A page always has at least one item.
const PAGE_BYTES_MAX: u64 = 1000 * 1024;
/// The estimated size of one item's XML markup.
const ITEM_OVERHEAD_BYTES: u64 = 128;

/// The total size of `texts` after XML escaping.
pub(crate) fn escaped_size<'a>(texts: impl IntoIterator<Item = &'a str>) -> u64 {
    let mut written = Vec::new();
    for text in texts {
        escape_into(&mut written, text);
    }
    written.len() as u64
}

/// How many of these items fit into a page. Each is an id and the escaped size of its other content.
fn count_fitting<'a>(items: impl Iterator<Item = (&'a str, u64)>) -> usize {
    let mut bytes = 0;
    let mut count = 0;
    for (id, content_bytes) in items {
        bytes += ITEM_OVERHEAD_BYTES + escaped_size([id]) + content_bytes;
        let is_first = count == 0;
        if !is_first && bytes > PAGE_BYTES_MAX {
            break;
        }
        count += 1;
    }
    count
}

/// The most items that the page for `request` may have.
fn items_max(request: Option<&Request>) -> usize {
    match request.and_then(|it| it.max) {
        Some(requested) => PAGE_ITEMS_MAX.min(requested as usize),
        None => PAGE_ITEMS_MAX,
    }
}

/// Selects the page that `query` requests. `describe` returns an item's id and the escaped size of its other content.
/// The `<set/>` is returned if the request had one, or if the page is not the whole list.
pub(crate) fn select_page<T>(
    query: &Element,
    all: &[T],
    describe: impl Fn(&T) -> (&str, u64),
) -> Result<(Range<usize>, Option<Element>), StanzaError> {
    let request = query.child(ns::RSM, "set").map(Request::parse).transpose()?;
    let max = items_max(request.as_ref());
    let index_of = |id: &str| all.iter().position(|item| describe(item).0 == id).ok_or(Condition::ItemNotFound);
    let page_from = |start: usize| {
        let length = count_fitting(all[start..].iter().take(max).map(&describe));
        start..start + length
    };
    let page_until = |end: usize| {
        let length = count_fitting(all[..end].iter().rev().take(max).map(&describe));
        end - length..end
    };
    let range = match request.as_ref().map(|it| &it.position) {
        None | Some(Position::First) => page_from(0),
        Some(Position::After(id)) => page_from(index_of(id)? + 1),
        Some(Position::Index(index)) => page_from(all.len().min(*index as usize)),
        Some(Position::Before(id)) => page_until(index_of(id)?),
        Some(Position::Last) => page_until(all.len()),
    };
    let items = &all[range.clone()];
    let id_of = |item| describe(item).0.to_owned();
    let set = Page {
        first: items.first().map(id_of),
        first_index: if items.is_empty() { None } else { Some(range.start as u32) },
        last: items.last().map(id_of),
        count: Some(all.len() as u32),
    };
    let needs_set = request.is_some() || items.len() < all.len();
    Ok((range, needs_set.then(|| set.to_element())))
}

/// A client's request for a page of a catalog, in an order by name.
pub(crate) struct CatalogPaging {
    /// Selects the rows that [`CatalogPaging::select`] needs.
    pub(crate) query: CatalogQuery,
    /// The number of rows before the page, if the client asks for a page by its index.
    skipped: usize,
    /// The most items in the page.
    max: usize,
    /// Whether the request has a `<set/>`.
    has_set: bool,
}

impl CatalogPaging {
    /// Reads the `<set/>` in `payload`. `order` is the number of the catalog's order to page through.
    pub(crate) fn parse(payload: &Element, order: usize) -> Result<Self, StanzaError> {
        let request = payload.child(ns::RSM, "set").map(Request::parse).transpose()?;
        let max = items_max(request.as_ref());
        let position = request.as_ref().map(|it| &it.position);
        let bound = match position {
            Some(Position::After(id)) => Some(successor(id)),
            Some(Position::Before(id)) => Some(id.clone()),
            None | Some(Position::First | Position::Index(_) | Position::Last) => None,
        };
        let descending = matches!(position, Some(Position::Before(_) | Position::Last));
        let skipped = match position {
            Some(Position::Index(index)) => *index as usize,
            _ => 0,
        };
        // XEP-0059 §2.7: a request for no items asks for the count, so rows are read all the same.
        let rows_wanted = if max == 0 { PAGE_ITEMS_MAX } else { max };
        // One more row shows whether the list continues after the page.
        let limit = skipped.saturating_add(rows_wanted + 1);
        let query = CatalogQuery { order, descending, bound, limit, ..CatalogQuery::default() };
        Ok(Self { query, skipped, max, has_set: request.is_some() })
    }

    /// Like [`select_page`], for the rows that `read` finds in a catalog of `size` entries. A long list has no count,
    /// as XEP-0059 allows. `size` cannot stand in for it, because it includes the entries that the client must not see.
    pub(crate) async fn select<F: Future<Output = Result<Vec<CatalogRow>, StoreError>>>(
        &self,
        size: u64,
        read: impl Fn(CatalogQuery) -> F,
        content_size: fn(&CatalogRow) -> u64,
    ) -> Result<(Vec<CatalogRow>, Option<Element>), StoreError> {
        let mut rows = read(self.query.clone()).await?;
        let found = rows.len();
        let is_unbounded = self.query.bound.is_none();
        let is_complete = found < self.query.limit;
        rows.drain(..self.skipped.min(found));
        let length = count_fitting(rows.iter().take(self.max).map(|row| (row.name.as_str(), content_size(row))));
        rows.truncate(length);
        // The index of the page's first row in the whole list, if it follows from the rows that were read.
        let known_index = if self.query.descending {
            rows.reverse();
            is_complete.then_some(found - length)
        } else {
            is_unbounded.then_some(self.skipped)
        };
        let has_read_whole_list = is_unbounded && is_complete;
        // Otherwise a second query reads the list from its start. If that query reaches its limit, there is no count.
        let (count, counted_rows) = if has_read_whole_list {
            (Some(found), Vec::new())
        } else {
            let counting = counting_query(&self.query, size);
            let limit = counting.limit;
            let counted_rows = read(counting).await?;
            let count = if counted_rows.len() < limit { Some(counted_rows.len()) } else { None };
            (count, counted_rows)
        };
        let first_index = match (rows.first(), known_index) {
            (Some(_), Some(index)) => Some(index),
            (Some(first), None) if count.is_some() => {
                Some(counted_rows.partition_point(|row| row.position < first.position))
            }
            _ => None,
        };
        let set = Page {
            first: rows.first().map(|row| row.name.clone()),
            first_index: first_index.map(|it| it as u32),
            last: rows.last().map(|row| row.name.clone()),
            count: count.map(|it| it as u32),
        };
        let needs_set = self.has_set || length < found;
        Ok((rows, needs_set.then(|| set.to_element())))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;
    use crate::catalog::{is_within_bound, merge};

    #[test]
    fn long_list_in_a_large_catalog_has_no_count() {
        let read = |query: CatalogQuery| async move {
            let names = (100..500).map(|number| number.to_string()).filter(|it| is_within_bound(&query, it));
            let mut rows =
                Vec::from_iter(names.map(|name| CatalogRow { position: name.clone(), name, summary: String::new() }));
            merge(&mut rows, &query);
            Ok(rows)
        };
        for (size, index, count) in [(900, Some("300"), Some("400")), (5_000, None, None)] {
            let request = Request { max: Some(10), position: Position::After("399".into()) };
            let paging = CatalogPaging::parse(&Element::new("", "query").with_child(request.to_element()), 0).unwrap();
            let set = paging.select(size, read, |_| 0).now_or_never().unwrap().unwrap().1.unwrap();
            assert_eq!(set.child(ns::RSM, "first").unwrap().attribute("index"), index);
            assert_eq!(set.child(ns::RSM, "count").map(|it| it.text()).as_deref(), count);
        }
    }

    #[test]
    fn page_is_limited_by_serialized_item_size() {
        let length =
            |id: &str, bytes| select_page(&Element::new("", "query"), &[id; 2_000], |id| (id, bytes)).unwrap().0.len();
        assert_eq!(
            [length("a", 0), length(&"'".repeat(1_000), 0), length("a", 200_000), length("a", 2 << 20)],
            [2_000, 167, 5, 1]
        );
    }
}
