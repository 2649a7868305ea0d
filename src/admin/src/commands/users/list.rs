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
/// The number of online accounts that an unfiltered list of them fetches at once. It exceeds the largest page size, so
/// one fetch always fills a page.
const ONLINE_ACCOUNTS_MAX: usize = 2_000;
/// The start key that sorts before every account.
const FROM_FIRST_ACCOUNT: &str = "";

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

/// Lists one page of the matching accounts, with their total number.
async fn list(call: Call, ListUsers { domain: host, locked, online, listing }: ListUsers) -> Result<Page<ListedUser>> {
    let domain = host.as_str();
    let search = listing.search.as_deref().unwrap_or_default().trim();
    call.require_host(domain)?;
    if search.len() > SEARCH_BYTES_MAX {
        return Err(invalid!("user-search-too-long", "search must be at most {SEARCH_BYTES_MAX} bytes").at("search"));
    }
    let sort = listing.sorted_field::<ListedUser>()?.unwrap_or("account");
    let needs_user_index = !search.is_empty() || matches!(sort, "name" | "email");
    if needs_user_index {
        user_index::complete(&call, domain, SEARCH_INDEXING_TIME).await?;
    }
    let is_plain_online_list = online == Some(true) && search.is_empty() && !locked && listing.has_default_order();
    let needs_online_status = online.is_some() || sort == "online";
    let online_accounts = if is_plain_online_list {
        online_accounts_for_page(&call, domain, listing.paging.start_key()).await?
    } else if needs_online_status {
        let accounts = online_users::page(&call, domain, FROM_FIRST_ACCOUNT, usize::MAX).await?;
        OnlineAccounts { accounts, is_partial: false }
    } else {
        OnlineAccounts::default()
    };
    let query = UserQuery { domain, search, only_locked: locked, online, online_accounts: &online_accounts.accounts };
    let order = UserOrder { field: sort, is_descending: listing.descending };
    let Page { items, next, .. } = read_page(&call, query, order, &listing).await?;
    let is_only_page = listing.paging.start_key().is_empty() && next.is_none();
    let total = if is_only_page {
        items.len() as u64
    } else if online_accounts.is_partial {
        let filter = Filter { domain: Some(host.clone()), ..Filter::default() };
        count_in_cluster(&call, filter).await?.users
    } else {
        // While more pages follow, an upper bound may stand in for a total that is expensive to count.
        let accepts_upper_bound = next.is_some();
        call.store.count_matching_users(query, accepts_upper_bound).await?
    };
    Ok(Page { items: describe_users(&call, items).await?, next, total: Some(total) })
}

/// The online accounts that the database query filters or sorts by.
#[derive(Default)]
struct OnlineAccounts {
    accounts: Vec<String>,
    /// Whether `accounts` may lack some online accounts, so that the total cannot be counted from it.
    is_partial: bool,
}

/// Fetches enough online accounts for the page that begins at `start_key`, in a list without other conditions.
async fn online_accounts_for_page(call: &Call, domain: &str, start_key: &str) -> Result<OnlineAccounts> {
    // In a domain with few online accounts, this fetch returns all of them, which serves every page and the total.
    let mut accounts = online_users::page(call, domain, FROM_FIRST_ACCOUNT, ONLINE_ACCOUNTS_MAX).await?;
    let is_partial = accounts.len() == ONLINE_ACCOUNTS_MAX;
    if is_partial && !start_key.is_empty() {
        // A later page may lie beyond the first fetch, so a second fetch begins at that page.
        accounts = online_users::page(call, domain, start_key, ONLINE_ACCOUNTS_MAX).await?;
    }
    Ok(OnlineAccounts { accounts, is_partial })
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
    if pages_by_key(call, query.domain, order, listing) {
        let found = call.store.users(query, order, paging.start_key(), paging.fetch_limit()).await?;
        return Ok(paging.build_page(found, |it| it.cursor.clone()));
    }
    let Some(cursor) = cursor_at_offset(call, query, order, paging.position()?).await? else {
        return Ok(Page::from_iter([]));
    };
    let found = call.store.users(query, order, &cursor, paging.fetch_limit()).await?;
    // The caller counts the real total.
    let placeholder_total = 0;
    paging.page_at_position(found, placeholder_total)
}

/// Whether this request's cursors are sort keys rather than offsets.
fn pages_by_key(call: &Call, domain: &str, order: UserOrder<'_>, listing: &Listing) -> bool {
    if listing.has_default_order() {
        return true;
    }
    let router = &call.router;
    match &listing.paging.cursor {
        // A later page continues with the kind of cursor that the client has sent.
        Some(cursor) => order.accepts(domain, cursor),
        // The first page issues a sort key only if every router understands it.
        None => router.config.is_single_node() || router.feature_level() >= levels::USER_LIST_CURSORS,
    }
}

/// Finds the sort key of the account at `offset`, by skipping accounts in steps. `None` if the list ends before it.
async fn cursor_at_offset(
    call: &Call,
    query: UserQuery<'_>,
    order: UserOrder<'_>,
    offset: u64,
) -> Result<Option<String>> {
    let mut cursor = String::new();
    let mut remaining = offset;
    while remaining > 0 {
        let step = remaining.min(SEEK_ACCOUNTS);
        // A query includes the account at its cursor, so the account after the skipped ones provides the next cursor.
        let skipped = call.store.users(query, order, &cursor, step + 1).await?;
        let Some(next) = skipped.into_iter().nth(step as usize) else { return Ok(None) };
        cursor = next.cursor;
        remaining -= step;
    }
    Ok(Some(cursor))
}

/// Adds each account's full name, email address and online status.
async fn describe_users(call: &Call, found: Vec<FoundUser>) -> Result<Vec<ListedUser>> {
    let accounts = found.iter().map(|it| it.user.account.clone()).collect();
    let online = online_users::among(call, accounts).await?;
    let accounts = Vec::from_iter(found.iter().map(|it| it.user.account.as_str()));
    let no_deadline = None;
    let mut profiles = user_index::profiles(call, &accounts, no_deadline).await?;
    let row = |FoundUser { user, .. }| {
        let profile = profiles.remove(&user.account).unwrap_or_default();
        let name = Some(profile.name).filter(|it| !it.is_empty());
        let email = Some(profile.email).filter(|it| !it.is_empty());
        ListedUser {
            online: online.as_ref().map(|online| online.contains(&user.account)),
            user: user_row(user),
            name,
            email,
        }
    };
    Ok(found.into_iter().map(row).collect())
}
