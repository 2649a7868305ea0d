//! The catalog of the service's nodes, for administrators' lists and service discovery (§5.2).

use std::collections::BTreeMap;

use futures_util::future::try_join_all;
use vesta_engine::catalog::{CatalogEntry, CatalogQuery, CatalogRow, StaleValue};
use vesta_engine::hooks::Context;
use vesta_engine::{Store, StoreError};
use vesta_management::list::fold;
use vesta_xmpp::BareJid;

use super::access::{Access, AccessModel, read_access};
use super::node::{Member, NODES_KEY, Node};
use super::node_address;
use crate::catalog::{Catalog, is_within_bound, merge, text_key};
use crate::entity::parse_stored_xml;

/// An entry's summary is the node's title.
pub(super) const NODES: Catalog = Catalog { key: NODES_KEY, describe };

// The catalog keeps the nodes in four orders. Each constant is an index into an entry's `sort_keys`.

/// The order of all nodes by name.
pub(super) const ALL_NODES: usize = 0;
/// The same order, of the nodes that strangers can discover.
pub(super) const PUBLIC_NODES: usize = 1;
/// The order by name without regard to case and accents.
pub(super) const BY_FOLDED_NAME: usize = 2;
/// The order by title.
pub(super) const BY_TITLE: usize = 3;

/// The number of a member's nodes that are read at once.
const BATCH_SIZE: usize = 64;

pub(super) fn title_of(row: &CatalogRow) -> Option<String> {
    Some(row.summary.clone()).filter(|title| !title.is_empty())
}

/// Whether a user with this membership sees a node in service discovery: the user may read it, or ask for approval.
fn may_discover(member: &Member, model: AccessModel) -> bool {
    let is_subscribed = !member.subscriptions.is_empty();
    let access = read_access(member.affiliation, model, is_subscribed);
    matches!(access, Access::Granted | Access::NeedsApproval)
}

/// Parses an entity's stored list of nodes, and returns its first node with that node's name.
fn parse_node(value: &[u8]) -> Result<Option<(String, Node)>, StoreError> {
    let list = parse_stored_xml(value)?;
    list.children().next().map(Node::parse).transpose()
}

/// Whether the service's node with this internal JID exists, and asks its owners to approve subscriptions.
pub(crate) async fn needs_approval(store: &dyn Store, node: &BareJid) -> Result<bool, StoreError> {
    let Some(value) = store.data(node, NODES_KEY).await? else { return Ok(false) };
    Ok(parse_node(&value)?.is_some_and(|(_, node)| node.options.access_model() == AccessModel::Authorize))
}

fn entry(name: String, node: &Node) -> CatalogEntry {
    let title = node.options.get("title");
    let is_public = may_discover(&Member::default(), node.options.access_model());
    CatalogEntry {
        // One key for each order above. An empty key sorts by name, and `None` leaves the node out of that order.
        sort_keys: vec![Some(String::new()), is_public.then(String::new), Some(text_key(&name)), Some(text_key(title))],
        search_text: fold(&format!("{title} {name}")),
        summary: title.to_owned(),
        name,
    }
}

/// Builds the catalog entry for a stored node. A missing or corrupt node gets an empty entry.
fn describe(stored: &StaleValue) -> CatalogEntry {
    let node = parse_node(&stored.value).unwrap_or_else(|error| {
        tracing::warn!(node = %stored.owner, %error, "a stored pubsub node is corrupt; lists omit it");
        None
    });
    node.map(|(name, node)| entry(name, &node)).unwrap_or_default()
}

/// Reads the nodes that a user with these memberships can discover. `query` selects from [`PUBLIC_NODES`].
/// `memberships` has the user's affiliation and subscriptions by node name.
pub(super) async fn read_discoverable(
    context: &Context<'_>,
    query: &CatalogQuery,
    mut memberships: BTreeMap<String, Member>,
) -> Result<Vec<CatalogRow>, StoreError> {
    let store = context.store();
    let service = &context.account.jid;
    // A public node is hidden from a member whose affiliation rules out reading, such as an outcast.
    let is_admitted =
        |row: &CatalogRow| memberships.get(&row.name).is_none_or(|it| may_discover(it, AccessModel::Open));
    let mut rows = NODES.read(store, service, query, &is_admitted).await?;
    for row in &rows {
        memberships.remove(&row.name);
    }
    // The remaining memberships may reveal nodes that are not public. Only those that belong on this page are read. A
    // full page ends at its last row.
    let last = if rows.len() == query.limit { rows.last() } else { None };
    memberships.retain(|name, _| {
        let precedes_page_end =
            last.is_none_or(|last| if query.descending { *name > last.name } else { *name <= last.name });
        is_within_bound(query, name) && precedes_page_end
    });
    let member_rows = read_member_nodes(context, &memberships).await?;
    rows.extend(member_rows);
    merge(&mut rows, query);
    Ok(rows)
}

/// Reads the nodes of these memberships from their own entities, and returns those that the member can discover.
async fn read_member_nodes(
    context: &Context<'_>,
    memberships: &BTreeMap<String, Member>,
) -> Result<Vec<CatalogRow>, StoreError> {
    let store = context.store();
    let service = &context.account.jid;
    let addresses = Vec::from_iter(memberships.keys().filter_map(|name| node_address(service, name)));
    let mut rows = Vec::new();
    for batch in addresses.chunks(BATCH_SIZE) {
        let reads = Vec::from_iter(batch.iter().map(|address| store.data(address, NODES_KEY)));
        for value in try_join_all(reads).await?.into_iter().flatten() {
            if let Some((name, node)) = parse_node(&value)?
                && memberships.get(&name).is_some_and(|it| may_discover(it, node.options.access_model()))
            {
                rows.extend(entry(name, &node).into_row(ALL_NODES));
            }
        }
    }
    Ok(rows)
}
