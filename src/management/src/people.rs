//! Adds full names to lists of users, and searches them.

use schemars::JsonSchema;
use serde::Serialize;

use crate::CommandContext;
use crate::coded::Result;
#[allow(deprecated)]
pub use crate::compat::page_of_people;
use crate::list::{Listing, Page};

/// A row that is about a user.
pub trait Person: Serialize + JsonSchema + Send {
    /// The user's bare or full JID.
    fn address(&self) -> &str;

    /// The row's unique key, which is the default sort key.
    fn key(&self) -> String {
        self.address().into()
    }
}

/// A row with its user's name.
#[derive(Debug, Serialize, JsonSchema)]
pub struct Named<T> {
    #[serde(flatten)]
    row: T,
    /// The full name of a local user.
    #[schemars(extend("x-column" = false))]
    name: Option<String>,
}

/// Searches a whole list by key, address and name, and returns the requested page.
pub async fn page_with_names<T: Person>(
    call: &CommandContext,
    listing: &Listing,
    rows: Vec<T>,
) -> Result<Page<Named<T>>> {
    if listing.search.is_none() && listing.has_default_order() {
        // Without a search or a sort order, names do not affect the page, so only its rows need their names.
        let Page { items, next, total } = listing.paging.sort_and_page(rows, T::key);
        return Ok(Page { items: with_names(call, items).await, next, total });
    }
    let mut rows = with_names(call, rows).await;
    rows.retain(|Named { row, name }| {
        listing.matches_search(&row.key())
            || listing.matches_address(row.address())
            || name.as_deref().is_some_and(|name| listing.matches_search(name))
    });
    listing.sorted_page(rows, |it| it.row.key())
}

/// Looks up the name of each row's user.
pub async fn with_names<T: Person>(call: &CommandContext, rows: Vec<T>) -> Vec<Named<T>> {
    let accounts = Vec::from_iter(rows.iter().map(|row| without_resource(row.address()).to_owned()));
    let names = call.full_names(&accounts).await;
    rows.into_iter().zip(accounts).map(|(row, account)| Named { row, name: names.get(&account).cloned() }).collect()
}

fn without_resource(address: &str) -> &str {
    address.split('/').next().unwrap_or_default()
}
