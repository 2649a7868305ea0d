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

/// Returns the page of a group's members that `listing` asks for.
pub(super) async fn page(
    database: &dyn Database,
    host: &str,
    group: &BareJid,
    listing: &Listing,
) -> Result<Page<Member>> {
    let size = database.group_size(group).await?;
    let window = Window::of(listing);
    let continues_sorted_list = listing.paging.cursor.is_some() && !listing.has_default_order();
    let uses_index = if continues_sorted_list {
        // Sorting in memory and using the index give such a list different cursors. A later page therefore keeps the
        // first page's method, even if the group's size has changed.
        has_index_cursor(listing)
    } else {
        // Without the index, a search or another order has to read the whole list of members.
        let is_too_large_for_memory = size > EXACT_TOTAL_MAX;
        window.is_whole_list() && is_too_large_for_memory
    };
    if uses_index {
        return indexed_page(database, host, group, size, listing).await;
    }
    let members = read_member_page(database, group, window.start, window.length).await?.into_iter();
    let members = members.map(|(account, name)| Member { account: account.to_string(), name });
    let matches = |member: &Member| listing.matches_search(&member.account) || listing.matches_search(&member.name);
    window.page(members.filter(matches), size as usize, |it| it.account.clone())
}

/// Whether the cursor of a list that is not in the default order comes from `indexed_page`. If such a list is sorted in
/// memory, its cursor is a position, which is a number. The index's cursor contains a slash, so it is never a number.
fn has_index_cursor(listing: &Listing) -> bool {
    let is_number = listing.paging.position().is_ok();
    !is_number
}

/// The cursor of the page that starts at `member`: `ADDRESS` in the default order, and otherwise `ADDRESS/SORT_KEY`.
fn index_cursor(listing: &Listing, member: &FoundMember) -> String {
    if listing.has_default_order() { member.account.clone() } else { format!("{}/{}", member.account, member.sort_key) }
}

/// Parses a cursor that `index_cursor` has written. Returns the sort key and then the address, as `MemberQuery::start`
/// takes them, or `None` for the first page.
fn parse_index_cursor(listing: &Listing) -> Result<Option<(&str, &str)>> {
    let Some(cursor) = listing.paging.cursor.as_deref() else { return Ok(None) };
    let invalid_cursor = || invalid!("cursor-invalid", "invalid cursor").at("cursor");
    // PostgreSQL's text cannot hold a NUL.
    if cursor.contains('\0') {
        return Err(invalid_cursor());
    }
    if listing.has_default_order() {
        let no_sort_key = "";
        return Ok(Some((no_sort_key, cursor)));
    }
    let (account, sort_key) = cursor.split_once('/').ok_or_else(invalid_cursor)?;
    Ok(Some((sort_key, account)))
}

/// Lets the database search and sort the members, and reads only one page of them.
async fn indexed_page(
    database: &dyn Database,
    host: &str,
    group: &BareJid,
    group_size: u64,
    listing: &Listing,
) -> Result<Page<Member>> {
    // PostgreSQL refuses text with a NUL, and removing the NUL would make the search match other names. U+0001 takes
    // its place: PostgreSQL accepts it, and addresses and XML forbid it just as they forbid NUL.
    let search = &listing.search.as_deref().unwrap_or_default().replace('\0', "\u{1}");
    let is_by_name = listing.sorted_field::<Member>()? == Some("name");
    let is_descending = listing.descending;
    let start = parse_index_cursor(listing)?;
    let limit = listing.paging.fetch_limit();
    let query = MemberQuery { group, host, group_size, search, is_by_name, is_descending, start, limit };
    let found = database.find_members(query).await?;
    let Page { items, next, .. } = listing.paging.build_page(found, |member| index_cursor(listing, member));
    let is_first_page = start.is_none();
    let is_last_page = next.is_none();
    // Counting a search's matches means reading all of them, so only its last page has the exact total. The earlier
    // pages report the group's size as an upper bound, which `EXACT_TOTAL_MAX` allows. Without a search, it is exact.
    let counts_matches = is_last_page && has_search(listing);
    let total = if !counts_matches {
        group_size
    } else if is_first_page {
        items.len() as u64
    } else {
        let all_matches = MemberQuery { start: None, limit: group_size, ..query };
        database.find_members(all_matches).await?.len() as u64
    };
    let items = items.into_iter().map(|FoundMember { account, name, .. }| Member { account, name }).collect();
    Ok(Page { items, next, total: Some(total) })
}
