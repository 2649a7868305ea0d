//! Builds a page from a sorted list, without visiting the other items.

use schemars::JsonSchema;
use serde::Serialize;
use vesta_management::coded::Result;
use vesta_management::list::{Listing, Page};

/// The part of a sorted list that must be read for one page. With a search, or in another order than the default, that
/// is the whole list.
pub(super) struct Window<'a> {
    listing: &'a Listing,
    /// The smallest key.
    pub(super) start: &'a str,
    pub(super) length: usize,
}

impl<'a> Window<'a> {
    pub(super) fn of(listing: &'a Listing) -> Self {
        // Only a search without any words matches the empty text.
        let has_no_search = listing.matches_search("");
        if listing.has_default_order() && has_no_search {
            Self { listing, start: listing.paging.start_key(), length: listing.paging.fetch_limit() as usize }
        } else {
            Self { listing, start: "", length: usize::MAX }
        }
    }

    pub(super) fn is_whole_list(&self) -> bool {
        self.length == usize::MAX
    }

    /// Builds the page from the window's items that match the search. `total` is the length of the whole list.
    pub(super) fn page<T: Serialize + JsonSchema>(
        &self,
        items: impl IntoIterator<Item = T>,
        total: usize,
        key: impl Fn(&T) -> String,
    ) -> Result<Page<T>> {
        let page = self.listing.sorted_page(items, key)?;
        Ok(if self.is_whole_list() { page } else { Page { total: Some(total as u64), ..page } })
    }
}
