//! Lists a host's open invitations for administrators. A sorted page comes from the *catalog*, an index of the
//! invitations that the database's triggers maintain in several orders.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;
use vesta_engine::catalog::CatalogQuery;
use vesta_engine::hooks::Hooks;
use vesta_management::CommandContext;
use vesta_management::coded::Result;
use vesta_management::list::{Listing, Page};
use vesta_xmpp::BareJid;

use super::requests::{self, List};
use super::tokens::{CATALOG_KEY, partition_usable};
use crate::catalog::{cursor_bound, has_search, listing_query, successor};
use crate::entity::decode_stored;

/// The field of each of the catalog's orders, as the database's triggers fill them.
const ORDERS: [&str; 4] = ["expires", "user_name", "creator", "id"];

#[derive(Serialize, JsonSchema)]
pub(super) struct Invitation {
    id: String,
    user_name: String,
    creator: String,
    #[schemars(extend("format" = "date-time"))]
    expires: String,
}

fn row(requests::Invitation { id, expires, terms, .. }: requests::Invitation) -> Invitation {
    let creator = terms.issuer.or(terms.creator).map(|it| it.to_string()).unwrap_or_default();
    Invitation { id, user_name: terms.username.unwrap_or_default(), creator, expires }
}

/// A page of the open invitations. A sorted list without a search is read from the catalog. Any other list is cut from
/// all invitations, and without a search or a limit the page has them all.
pub(super) async fn page(
    call: &CommandContext,
    hooks: &Hooks,
    service: &BareJid,
    listing: &Listing,
) -> Result<Page<Invitation>> {
    let order = listing.sorted_field::<Invitation>()?.and_then(|field| ORDERS.iter().position(|it| *it == field));
    if let Some(order) = order
        && !has_search(listing)
    {
        return catalog_page(call, hooks, service, listing, order).await;
    }
    let all = call.request(service, List {}).await?.invitations.into_iter().map(row);
    if has_search(listing) {
        listing.searched_page(all, |it| format!("{} {} {} {}", it.id, it.user_name, it.creator, it.expires))
    } else {
        listing.searched_short_list(all.collect(), |it| &it.id)
    }
}

/// Reads a page in one of the catalog's orders. The page has no total, because the catalog also counts the invitations
/// that can no longer be used.
async fn catalog_page(
    call: &CommandContext,
    hooks: &Hooks,
    service: &BareJid,
    listing: &Listing,
    order: usize,
) -> Result<Page<Invitation>> {
    let limit = listing.paging.fetch_limit() as usize;
    let mut query = CatalogQuery { bound: cursor_bound(listing)?, limit, ..listing_query(listing, order) };
    let mut items = Vec::new();
    let mut positions = BTreeMap::new();
    // Unusable invitations are skipped, so filling the page may take several batches, each twice as large as the last.
    while items.len() < limit {
        let rows = call.database().catalog_rows(service.as_str(), CATALOG_KEY, &query).await?;
        // Only a full batch has a successor.
        let last = rows.get(query.limit - 1).map(|it| it.position.clone());
        let mut found = Vec::new();
        for entry in rows {
            let invitation: requests::Invitation = decode_stored(entry.summary.as_bytes())?;
            positions.insert(invitation.id.clone(), entry.position);
            found.push(invitation);
        }
        let (usable, _) = partition_usable(call.database(), hooks, call.now(), found).await?;
        items.extend(usable.into_iter().map(row));
        let Some(last) = last else { break };
        query.bound = Some(if query.descending { last } else { successor(&last) });
        query.limit *= 2;
    }
    Ok(listing.paging.build_page(items, |it| hex::encode(&positions[&it.id])))
}
