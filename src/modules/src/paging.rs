//! Result set management (XEP-0059) for lists that are in memory.

use std::ops::Range;

use vesta_xmpp::payload::rsm::{Page, Position, Request};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, StanzaError, escape_into, ns};

/// The maximum number of items in one page.
const PAGE_ITEMS_MAX: usize = 2_000;
/// The maximum total size of a page's items. With the `<set/>`, it stays within the 1 MiB that `vesta-client` accepts. A page always has at
/// least one item.
const PAGE_BYTES_MAX: u64 = 1000 * 1024;
/// The estimated size of one item's XML markup.
const ITEM_OVERHEAD_BYTES: u64 = 128;

/// The total size of `texts` after XML escaping.
pub(crate) fn escaped_size<'a>(texts: impl IntoIterator<Item = &'a str>) -> u64 {
    let mut written = Vec::new();
    texts.into_iter().for_each(|text| escape_into(&mut written, text));
    written.len() as u64
}

/// Selects the page that `query` requests. `describe` returns an item's id and the escaped size of its other content. The `<set/>` is
/// returned if the request had one, or if the page is not the whole list.
pub(crate) fn select_page<T>(
    query: &Element,
    all: &[T],
    describe: impl Fn(&T) -> (&str, u64),
) -> Result<(Range<usize>, Option<Element>), StanzaError> {
    let request = query.child(ns::RSM, "set").map(Request::parse).transpose()?;
    let max = request.as_ref().and_then(|it| it.max).map_or(PAGE_ITEMS_MAX, |max| PAGE_ITEMS_MAX.min(max as usize));
    let find = |id: &str| all.iter().position(|item| describe(item).0 == id).ok_or(Condition::ItemNotFound);
    let count_fitting = |items: &mut dyn Iterator<Item = &T>| {
        let mut bytes = 0;
        items
            .take(max)
            .take_while(|item| {
                let (is_first, (id, rest)) = (bytes == 0, describe(item));
                bytes += ITEM_OVERHEAD_BYTES + escaped_size([id]) + rest;
                is_first || bytes <= PAGE_BYTES_MAX
            })
            .count()
    };
    let from = |start: usize| start..start + count_fitting(&mut all[start..].iter());
    let until = |end: usize| end - count_fitting(&mut all[..end].iter().rev())..end;
    let range = match request.as_ref().map(|it| &it.position) {
        None | Some(Position::First) => from(0),
        Some(Position::After(id)) => from(find(id)? + 1),
        Some(Position::Index(index)) => from(all.len().min(*index as usize)),
        Some(Position::Before(id)) => until(find(id)?),
        Some(Position::Last) => until(all.len()),
    };
    let (items, id) = (&all[range.clone()], |item| describe(item).0.to_owned());
    let first_index = items.first().map(|_| range.start as u32);
    let set =
        Page { first: items.first().map(id), first_index, last: items.last().map(id), count: Some(all.len() as u32) };
    Ok((range, (request.is_some() || items.len() < all.len()).then(|| set.to_element())))
}

#[cfg(test)]
mod tests {
    use super::*;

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
