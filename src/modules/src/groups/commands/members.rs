//! Lists, searches and sorts a group's members: a small group in memory, and a large one through the index of users.

use schemars::JsonSchema;
use serde::Serialize;
use vesta_management::Database;
use vesta_management::coded::Result;
use vesta_management::database::{FoundMember, MemberQuery};
use vesta_management::list::{EXACT_TOTAL_MAX, Listing, Page};
use vesta_xmpp::BareJid;

use super::window::Window;
use crate::catalog::has_search;
use crate::groups::stored::read_member_page;

#[derive(Serialize, JsonSchema)]
pub(super) struct Member {
    #[schemars(extend("format" = "account"))]
    account: String,
    /// The member's name in rosters.
    #[schemars(extend("x-column" = false))]
    name: String,
}

pub(super) async fn page(
    database: &dyn Database,
    host: &str,
    group: &BareJid,
    listing: &Listing,
) -> Result<Page<Member>> {
    let size = database.group_size(group).await?;
    let window = Window::of(listing);
    // A list that is sorted in memory has numbers as cursors. Later pages keep the first one's method, even if the size
    // has changed.
    let uses_index = if listing.paging.cursor.is_some() && !listing.has_default_order() {
        listing.paging.position().is_err()
    } else {
        window.is_whole_list() && size > EXACT_TOTAL_MAX
    };
    if uses_index {
        return indexed_page(database, host, group, size, listing).await;
    }
    let members = read_member_page(database, group, window.start, window.length).await?.into_iter();
    let members = members.map(|(it, name)| Member { account: it.to_string(), name });
    let matches = |it: &Member| listing.matches_search(&it.account) || listing.matches_search(&it.name);
    window.page(members.filter(matches), size as usize, |it| it.account.clone())
}

/// A cursor is the address of the page's first member. Unless the order is the default, a slash and the sort key
/// follow.
async fn indexed_page(
    database: &dyn Database,
    host: &str,
    group: &BareJid,
    group_size: u64,
    listing: &Listing,
) -> Result<Page<Member>> {
    let start = listing.paging.cursor.as_deref().map(|cursor| {
        let parts = if listing.has_default_order() { Some((cursor, "")) } else { cursor.split_once('/') };
        let start = if cursor.contains('\0') { None } else { parts.map(|(account, key)| (key, account)) };
        start.ok_or_else(|| invalid!("cursor-invalid", "invalid cursor").at("cursor"))
    });
    // PostgreSQL's text cannot hold a NUL.
    let search = &listing.search.as_deref().unwrap_or_default().replace('\0', "\u{1}");
    let is_by_name = listing.sorted_field::<Member>()? == Some("name");
    let is_descending = listing.descending;
    let start = start.transpose()?;
    let limit = listing.paging.fetch_limit();
    let query = MemberQuery { group, host, group_size, search, is_by_name, is_descending, start, limit };
    let cursor = |it: &FoundMember| {
        if listing.has_default_order() { it.account.clone() } else { format!("{}/{}", it.account, it.sort_key) }
    };
    let Page { items, next, .. } = listing.paging.build_page(database.find_members(query).await?, cursor);
    let total = match start {
        _ if next.is_some() || !has_search(listing) => group_size,
        None => items.len() as u64,
        Some(_) => database.find_members(MemberQuery { start: None, limit: group_size, ..query }).await?.len() as u64,
    };
    let items = items.into_iter().map(|FoundMember { account, name, .. }| Member { account, name }).collect();
    Ok(Page { items, next, total: Some(total) })
}
