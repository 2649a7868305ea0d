//! Lists, searches and sorts a host's groups through their [catalog](vesta_engine::catalog).

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::Serialize;
use vesta_engine::catalog::{CatalogEntry, CatalogQuery, CatalogRow, StaleValue};
use vesta_engine::{Store, StoreError};
use vesta_management::CommandContext;
use vesta_management::call::parse_properties;
use vesta_management::coded::Result;
use vesta_management::list::{Listing, Page, fold};
use vesta_xmpp::BareJid;

use super::all_accounts;
use super::sharing_fields::SharedWith;
use crate::catalog::{Catalog, Filter, SEPARATOR, has_search, listing_query, number_key, text_key};
use crate::entity::parse_stored_xml;
use crate::groups::stored::{GROUP_KEY, Header, Sharing, find_description};

pub(super) const GROUPS: Catalog = Catalog { key: GROUP_KEY, describe };
/// The catalog keeps the groups in several orders, and this is the field by which each one sorts. The first is the
/// default order, for a request that names no field.
const ORDERS: [&str; 8] =
    ["", "name", "label", "hidden", "shared_with", "viewer_groups", "description", "member_count"];
const DEFAULT_ORDER: usize = 0;

#[derive(Serialize, JsonSchema)]
pub(super) struct GroupSummary {
    name: String,
    /// Its name in rosters, if that differs.
    label: Option<String>,
    /// Whether it is left out of rosters.
    hidden: bool,
    /// Whose rosters show it.
    shared_with: SharedWith,
    /// The other groups whose members see it.
    viewer_groups: Vec<String>,
    #[schemars(extend("x-column" = false))]
    description: String,
    /// Whether a directory decides its members.
    #[schemars(extend("x-column" = false))]
    from_directory: bool,
}

impl GroupSummary {
    pub(super) fn new(header: Header, description: String, directory_groups: &BTreeSet<String>) -> Self {
        let Header { name, label, sharing, .. } = header;
        let shared_with = SharedWith::of(&sharing);
        let viewer_groups = sharing.viewer_groups().cloned().collect();
        let hidden = sharing == Sharing::Nobody;
        let from_directory = directory_groups.contains(&name);
        Self { name, label, hidden, shared_with, viewer_groups, description, from_directory }
    }
}

#[derive(Serialize, JsonSchema)]
pub(super) struct GroupRow {
    #[serde(flatten)]
    group: GroupSummary,
    #[schemars(extend("x-column" = false))]
    member_count: u64,
}

/// Computes a group's catalog entry. Its summary has the member count, the stored header and the description. A corrupt
/// group gets an entry without sort keys, so no list shows it.
fn describe(stored: &StaleValue) -> CatalogEntry {
    let Some(header) = Header::parse_or_report(&stored.owner, &stored.value) else {
        return CatalogEntry { name: stored.owner.to_string(), ..CatalogEntry::default() };
    };
    let description = match parse_properties(stored.group.properties.as_deref().unwrap_or("{}")) {
        // PostgreSQL's text cannot hold a NUL.
        Ok(notes) => find_description(&notes.properties).replace('\0', "\u{fffd}"),
        Err(error) => {
            tracing::error!(group = %stored.owner, %error, "skipping a group's corrupt properties; set them again");
            String::new()
        }
    };
    let label = header.label.as_deref().unwrap_or_default();
    let size = stored.group.size;
    // A rule's size changes without its entry, and no other group of the host has more local members.
    let sorted_size = if header.is_rule { u64::MAX } else { size };
    // The keys are in the order of `ORDERS`.
    let sort_keys: [String; ORDERS.len()] = [
        String::new(),
        text_key(&header.name),
        text_key(label),
        number_key((header.sharing == Sharing::Nobody).into()),
        text_key(&format!("{:?}", SharedWith::of(&header.sharing))),
        text_key(&format!("{:?}", Vec::from_iter(header.sharing.viewer_groups()))),
        text_key(&description),
        number_key(sorted_size),
    ];
    CatalogEntry {
        sort_keys: sort_keys.map(Some).into(),
        search_text: fold(&format!("{} {label} {description}", header.name)),
        summary: [size.to_string(), String::from_utf8_lossy(&stored.value).into(), description].join(SEPARATOR),
        name: header.name,
    }
}

/// Reads the summary that `describe` has written. `None` if it is malformed. `user_count` is the size of a rule.
fn parse_row(row: &CatalogRow, directory_groups: &BTreeSet<String>, user_count: u64) -> Option<GroupRow> {
    let [size, header, description] = Vec::from_iter(row.summary.splitn(3, SEPARATOR)).try_into().ok()?;
    let header = Header::parse(&parse_stored_xml(header.as_bytes()).ok()?);
    let member_count = if header.is_rule { user_count } else { size.parse().ok()? };
    Some(GroupRow { group: GroupSummary::new(header, description.into(), directory_groups), member_count })
}

/// Returns the page of a host's groups that `listing` asks for.
pub(super) async fn page(
    call: &CommandContext,
    host: &str,
    service: BareJid,
    listing: &Listing,
) -> Result<Page<GroupRow>> {
    let user_count = all_accounts::count(call, host).await? as u64;
    let matches = |row: &CatalogRow| {
        let Some(GroupRow { group, .. }) = parse_row(row, &BTreeSet::new(), user_count) else { return false };
        group.label.iter().chain([&group.name, &group.description]).any(|text| listing.matches_search(text))
    };
    let field = listing.sorted_field::<GroupRow>()?.unwrap_or_default();
    let order = ORDERS.iter().position(|it| *it == field);
    let filter = has_search(listing).then_some::<Filter<'_>>(&matches);
    let Page { items, next, total } = match order {
        Some(order) => GROUPS.page(call.database(), &[service], listing, order, filter).await?,
        // The catalog has no order by `from_directory`, so all matches are read here, and sorted in memory below.
        None => {
            let query = listing_query(listing, DEFAULT_ORDER);
            Page::from_iter(GROUPS.read(call.database(), &service, &query, &matches).await?)
        }
    };
    let names = items.iter().map(|it| it.name.clone()).collect();
    let directory_groups = call.synchronized_among(host, names).await?;
    let items = items.iter().filter_map(|it| parse_row(it, &directory_groups, user_count));
    match order {
        Some(_) => Ok(Page { items: items.collect(), next, total }),
        None => listing.sorted_page(items, |it| it.group.name.clone()),
    }
}

/// The names of the groups whose name, in lower case, equals `name`.
pub(crate) async fn names_in_any_case(
    store: &dyn Store,
    service: &BareJid,
    name: &str,
) -> std::result::Result<Vec<String>, StoreError> {
    /// The order by name also ignores accents, so other names may come first.
    const CANDIDATES_MAX: usize = 32;
    /// The position of `name` in `ORDERS`.
    const BY_NAME: usize = 1;
    let query =
        CatalogQuery { order: BY_NAME, bound: Some(text_key(name)), limit: CANDIDATES_MAX, ..Default::default() };
    let rows = GROUPS.read(store, service, &query, &|_| true).await?;
    Ok(rows.into_iter().map(|it| it.name).filter(|it| it.to_lowercase() == name).collect())
}
