//! Reads a list that its service sends in pages without being asked to (XEP-0059).

use std::collections::HashSet;
use std::hash::Hash;

use vesta_xmpp::payload::rsm;
use vesta_xmpp::{Element, Jid, ns};

use crate::{Client, Error};

/// Reading fails beyond this many items, so that a service cannot exhaust the client's memory.
const ITEMS_MAX: usize = 1_000_000;

impl Client {
    /// Sends `query` once for each page. `parse` reads a page's items, and `key` tells them apart.
    pub(crate) async fn get_all_pages<T, K: Hash + Eq>(
        &self,
        to: Option<Jid>,
        query: Element,
        parse: impl Fn(Element) -> Result<Vec<T>, Error>,
        key: impl Fn(&T) -> K,
    ) -> Result<Vec<T>, Error> {
        let mut items = Vec::new();
        let mut earlier_keys = HashSet::new();
        let mut earlier_ends = HashSet::new();
        let mut request = query.clone();
        loop {
            let Some(answer) = self.get(to.clone(), &request).await? else { return Ok(items) };
            let page = answer.child(ns::RSM, "set").map(rsm::Page::parse).transpose()?.unwrap_or_default();
            let mut new_items = parse(answer)?;
            // An item may move to a later page while the list is read.
            new_items.retain(|item| !earlier_keys.contains(&key(item)));
            earlier_keys.extend(new_items.iter().map(&key));
            items.extend(new_items);
            let has_all = page.count.is_some_and(|count| items.len() >= count as usize);
            let end = match page.last {
                Some(end) if !has_all => end,
                _ => return Ok(items),
            };
            if !earlier_ends.insert(end.clone()) || items.len().max(earlier_ends.len()) > ITEMS_MAX {
                return Err(Error::Malformed("the service's pages of items do not end".into()));
            }
            request =
                query.clone().with_child(rsm::Request { max: None, position: rsm::Position::After(end) }.to_element());
        }
    }
}
