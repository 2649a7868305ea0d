//! The command that lists, searches and sorts a domain's accounts.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_management::command::BackEndScope;
use vesta_storage::administration::user_search::{FoundUser, UserOrder, UserQuery};
use vesta_wire::levels;

use super::accounts::{User, user_row};
use crate::command_registry::Role::Viewer;
use crate::command_registry::{Call, Registry};
use crate::commands::connections::sessions::count_in_cluster;
use crate::error::Result;
use crate::services::routers::online_users;
use crate::services::routers::session_query::Filter;
use crate::services::user_index;
use crate::types::{Domain, Listing, Page};

/// After an upgrade or an import, the user index is incomplete. A list that needs the index for its search or order
/// spends up to this long on completing it.
const SEARCH_INDEXING_TIME: Duration = Duration::from_secs(20);
/// Keeps a folded search below SQLite's limit for a pattern. It exceeds the length of any JID.
const SEARCH_BYTES_MAX: usize = 2_048;
/// The number of accounts per query on the way to an offset.
const SEEK_ACCOUNTS: u64 = 2_000;
/// More than the largest page. A longer list of online accounts is fetched in parts.
const ONLINE_ACCOUNTS_MAX: usize = 2_000;

pub(crate) fn register(registry: &mut Registry) {
    let text = "Users. The search covers user names, full names and email addresses, and ignores case and accents.";
    registry.define("user.list", "GET /users", Viewer, text, list).allow_scope(BackEndScope::Read);
}

#[derive(Deserialize, JsonSchema)]
struct ListUsers {
    /// The domain whose accounts are listed.
    domain: Domain,
    /// Only locked accounts.
    #[serde(default)]
    locked: bool,
    /// Only accounts that have a session, or only those that have none.
    online: Option<bool>,
    #[serde(flatten)]
    listing: Listing,
}

#[derive(Serialize, JsonSchema)]
struct ListedUser {
    #[serde(flatten)]
    user: User,
    #[schemars(extend("x-column" = false))]
    name: Option<String>,
    #[schemars(extend("x-column" = false))]
    email: Option<String>,
    /// Whether it has a session. Missing if a router is too old or too slow to tell.
    #[schemars(extend("x-column" = false))]
    online: Option<bool>,
}

async fn list(call: Call, ListUsers { domain: host, locked, online, listing }: ListUsers) -> Result<Page<ListedUser>> {
    let domain = host.as_str();
    let search = listing.search.as_deref().unwrap_or_default().trim();
    call.require_host(domain)?;
    if search.len() > SEARCH_BYTES_MAX {
        return Err(invalid!("user-search-too-long", "search must be at most {SEARCH_BYTES_MAX} bytes").at("search"));
    }
    let sort = listing.sorted_field::<ListedUser>()?.unwrap_or("account");
    if !search.is_empty() || matches!(sort, "name" | "email") {
        user_index::complete(&call, domain, SEARCH_INDEXING_TIME).await?;
    }
    // A list of online accounts without other conditions needs only a part of them. Any other use of the online status
    // needs all of them.
    let is_plain_online_list = online == Some(true) && search.is_empty() && !locked && listing.has_default_order();
    let mut online_accounts = Vec::new();
    if online.is_some() || sort == "online" {
        let limit = if is_plain_online_list { ONLINE_ACCOUNTS_MAX } else { usize::MAX };
        online_accounts = online_users::page(&call, domain, "", limit).await?;
    }
    let is_partial = is_plain_online_list && online_accounts.len() == ONLINE_ACCOUNTS_MAX;
    if is_partial && !listing.paging.start_key().is_empty() {
        online_accounts = online_users::page(&call, domain, listing.paging.start_key(), ONLINE_ACCOUNTS_MAX).await?;
    }
    let query = UserQuery { domain, search, only_locked: locked, online, online_accounts: &online_accounts };
    let order = UserOrder { field: sort, is_descending: listing.descending };
    let Page { items, next, .. } = read_page(&call, query, order, &listing).await?;
    let is_only_page = listing.paging.start_key().is_empty() && next.is_none();
    let total = if is_only_page {
        items.len() as u64
    } else if is_partial {
        let filter = Filter { domain: Some(host.clone()), ..Filter::default() };
        count_in_cluster(&call, filter).await?.users
    } else {
        call.store.count_matching_users(query, next.is_some()).await?
    };
    Ok(Page { items: describe_users(&call, items).await?, next, total: Some(total) })
}

/// Reads one page, from a cursor that is either a sort key or an offset. Earlier releases page a sorted list by offset.
/// Such cursors stay valid, and are still issued while a router of such a release may get the next request.
async fn read_page(
    call: &Call,
    query: UserQuery<'_>,
    order: UserOrder<'_>,
    listing: &Listing,
) -> Result<Page<FoundUser>> {
    let paging = &listing.paging;
    let router = &call.router;
    let is_upgraded = router.config.is_single_node() || router.feature_level() >= levels::USER_LIST_CURSORS;
    let pages_by_key = listing.has_default_order()
        || paging.cursor.as_ref().map_or(is_upgraded, |cursor| order.accepts(query.domain, cursor));
    if pages_by_key {
        let found = call.store.users(query, order, paging.start_key(), paging.fetch_limit()).await?;
        return Ok(paging.build_page(found, |it| it.cursor.clone()));
    }
    // Skip the accounts before the offset, in steps.
    let mut cursor = String::new();
    let mut remaining = paging.position()?;
    while remaining > 0 {
        let step = remaining.min(SEEK_ACCOUNTS);
        let skipped = call.store.users(query, order, &cursor, step + 1).await?;
        let Some(next) = skipped.into_iter().nth(step as usize) else { return Ok(Page::from_iter([])) };
        cursor = next.cursor;
        remaining -= step;
    }
    paging.page_at_position(call.store.users(query, order, &cursor, paging.fetch_limit()).await?, 0)
}

async fn describe_users(call: &Call, found: Vec<FoundUser>) -> Result<Vec<ListedUser>> {
    let accounts = found.iter().map(|it| it.user.account.clone()).collect();
    let online = online_users::among(call, accounts).await?;
    let accounts = Vec::from_iter(found.iter().map(|it| it.user.account.as_str()));
    let mut profiles = user_index::profiles(call, &accounts, None).await?;
    let row = |FoundUser { user, .. }| {
        let profile = profiles.remove(&user.account).unwrap_or_default();
        let [name, email] = [profile.name, profile.email].map(|text| Some(text).filter(|it| !it.is_empty()));
        ListedUser {
            online: online.as_ref().map(|online| online.contains(&user.account)),
            user: user_row(user),
            name,
            email,
        }
    };
    Ok(found.into_iter().map(row).collect())
}
