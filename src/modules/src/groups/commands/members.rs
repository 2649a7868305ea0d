//! Lists, searches and sorts a group's members: a small group in memory, and a large one through the index of users.

use schemars::JsonSchema;
use serde::Serialize;
use vesta_engine::roster;
use vesta_management::CommandContext;
use vesta_management::coded::Result;
use vesta_management::database::{FoundMember, MemberQuery};
use vesta_management::list::{EXACT_TOTAL_MAX, Listing, Page};
use vesta_xmpp::{BareJid, Jid};

use super::all_accounts;
use super::window::Window;
use crate::catalog::has_search;
use crate::groups::membership::{PROBE_ACCOUNTS_MAX, is_user_of, read_users};
use crate::groups::stored::{Header, read_member_page};

#[derive(Serialize, JsonSchema)]
pub(super) struct Member {
    #[schemars(extend("format" = "account"))]
    account: String,
    /// The member's name in rosters.
    #[schemars(extend("x-column" = false))]
    name: String,
}

/// Where the members of a list come from: the group's stored members, or for a rule, the host's accounts.
struct Source<'a> {
    call: &'a CommandContext,
    host: &'a str,
    group: &'a BareJid,
    size: u64,
    is_rule: bool,
}

impl Source<'_> {
    /// Up to `limit` members, from the address `start` on.
    async fn read(&self, start: &str, limit: usize) -> Result<Vec<Member>> {
        let Self { call, host, group, size: group_size, is_rule } = *self;
        if !is_rule {
            let members = read_member_page(call.database(), group, start, limit).await?.into_iter();
            return Ok(members.map(|(account, name)| Member { account: account.to_string(), name }).collect());
        }
        // PostgreSQL's text cannot hold a NUL. No address has U+0001 either, so the page starts at the same member.
        let start = start.replace('\0', "\u{1}");
        let no_sort_key = "";
        let query = MemberQuery {
            group,
            host,
            group_size,
            search: "",
            is_by_name: false,
            is_descending: false,
            start: Some((no_sort_key, &start)),
            limit: limit as u64,
        };
        let found = self.find(query).await?;
        Ok(self.to_members(found).await)
    }

    /// Lets the database search and sort the members.
    async fn find(&self, query: MemberQuery<'_>) -> Result<Vec<FoundMember>> {
        if !self.is_rule {
            return Ok(self.call.database().find_members(query).await?);
        }
        let limit = query.limit.saturating_add(PROBE_ACCOUNTS_MAX.into());
        let mut found = self.call.database().find_accounts(MemberQuery { limit, ..query }).await?;
        found.retain(|member| Jid::from_prepared(&member.account).is_ok_and(|user| is_user_of(self.host, &user)));
        found.truncate(usize::try_from(query.limit).unwrap_or(usize::MAX));
        Ok(found)
    }

    /// A rule stores no names, so its members get their current full names.
    async fn to_members(&self, found: Vec<FoundMember>) -> Vec<Member> {
        let mut members = Vec::from_iter(found.into_iter().map(|it| Member { account: it.account, name: it.name }));
        if self.is_rule {
            let accounts = Vec::from_iter(members.iter().map(|it| it.account.clone()));
            let mut names = self.call.full_names(&accounts).await;
            for member in &mut members {
                member.name = names.remove(&member.account).unwrap_or_default();
            }
        }
        members
    }
}

/// Reads all members of a rule.
pub(super) async fn list_rule(call: &CommandContext, host: &str, header: Header) -> Result<roster::Group> {
    const PAGE_SIZE: u32 = 2_000;
    let name = header.label.unwrap_or(header.name);
    let mut group = roster::Group { name, version: header.version, is_hidden: true, ..roster::Group::default() };
    let mut after = None;
    loop {
        let users = read_users(call.database(), host, after.as_ref(), PAGE_SIZE).await?;
        let Some(last) = users.last() else { return Ok(group) };
        after = Some(last.clone());
        let mut names = call.full_names(&Vec::from_iter(users.iter().map(BareJid::to_string))).await;
        for user in users.into_iter().map(Jid::from) {
            if let Some(name) = names.remove(user.as_str()) {
                group.names.insert(user.clone(), name);
            }
            group.members.insert(user);
        }
    }
}

/// Returns the page of a group's members that `listing` asks for.
pub(super) async fn page(
    call: &CommandContext,
    host: &str,
    group: &BareJid,
    header: &Header,
    listing: &Listing,
) -> Result<Page<Member>> {
    let size = all_accounts::member_count(call, host, group, header).await?;
    let source = Source { call, host, group, size, is_rule: header.is_rule };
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
        return indexed_page(&source, listing).await;
    }
    let members = source.read(window.start, window.length).await?.into_iter();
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
async fn indexed_page(source: &Source<'_>, listing: &Listing) -> Result<Page<Member>> {
    let Source { host, group, size: group_size, .. } = *source;
    // PostgreSQL refuses text with a NUL, and removing the NUL would make the search match other names. U+0001 takes
    // its place: PostgreSQL accepts it, and addresses and XML forbid it just as they forbid NUL.
    let search = &listing.search.as_deref().unwrap_or_default().replace('\0', "\u{1}");
    let is_by_name = listing.sorted_field::<Member>()? == Some("name");
    let is_descending = listing.descending;
    let start = parse_index_cursor(listing)?;
    let limit = listing.paging.fetch_limit();
    let query = MemberQuery { group, host, group_size, search, is_by_name, is_descending, start, limit };
    let found = source.find(query).await?;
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
        source.find(all_matches).await?.len() as u64
    };
    let items = source.to_members(items).await;
    Ok(Page { items, next, total: Some(total) })
}
