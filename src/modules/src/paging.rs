//! Result set management (XEP-0059) for lists that are in memory.

use std::ops::Range;

use vesta_xmpp::payload::rsm::{Page, Position, Request};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, StanzaError, ns};

/// The most items in one page.
const ITEMS_MAX: usize = 2_000;
/// The size at which a page is cut short. A page always has at least one item.
const BYTES_MAX: u64 = 1024 * 1024;

/// Selects the page that `query` asks for. `describe` gives an item's id and size. The `<set/>` is returned if the request had one,
/// or if the page is not the whole list.
pub(crate) fn page<T>(
    query: &Element,
    all: &[T],
    describe: impl Fn(&T) -> (&str, u64),
) -> Result<(Range<usize>, Option<Element>), StanzaError> {
    let request = query.child(ns::RSM, "set").map(Request::parse).transpose()?;
    let max = request.as_ref().and_then(|it| it.max).map_or(ITEMS_MAX, |max| ITEMS_MAX.min(max as usize));
    let find = |id: &str| all.iter().position(|item| describe(item).0 == id).ok_or(Condition::ItemNotFound);
    let fitting = |items: &mut dyn Iterator<Item = &T>| {
        let mut bytes = 0;
        items
            .take(max)
            .take_while(|item| {
                let fits = bytes < BYTES_MAX;
                bytes += describe(item).1;
                fits
            })
            .count()
    };
    let from = |start: usize| start..start + fitting(&mut all[start..].iter());
    let until = |end: usize| end - fitting(&mut all[..end].iter().rev())..end;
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
