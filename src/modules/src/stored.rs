//! The modules' data in its stored form, for imports and exports that bypass the running server.

use vesta_engine::Timestamp;
use vesta_engine::store::Change;
use vesta_xmpp::{BareJid, Element, ns};

pub use crate::xep0060_pubsub::Item;
pub use crate::xep0060_pubsub::publishers::mark_item;
pub use crate::xep0060_pubsub::stored::{NodeSnapshot, read_nodes};
use crate::xep0060_pubsub::{Limits, ServiceProfile, stored as nodes};
use crate::xep0163_pep::Conversions;
use crate::xep0402_bookmarks::{LEGACY_NODE, NATIVE_NODE};
use crate::{xep0012_last_activity, xep0049_private, xep0054_vcard};

/// The key of the `<vCard/>`.
pub const VCARD_KEY: &str = xep0054_vcard::STORAGE_KEY;
/// The key of the private XML's `<query/>`.
pub const PRIVATE_XML_KEY: &str = xep0049_private::STORAGE_KEY;

/// Returns the change that stores a vCard or the private XML under `key`.
pub fn put_element(key: &str, element: &Element) -> Change {
    Change::DataPut { key: key.into(), value: element.to_bytes(ns::CLIENT) }
}

/// Returns the change that stores an account's value from Vesta's own export. Push registrations lose the old server's
/// credential generation.
pub fn put_exported_value(key: &str, value: Vec<u8>) -> Change {
    if key == crate::xep0357_push::STORAGE_KEY
        && let Ok(registrations) = Element::parse(&value)
    {
        let without_generations = registrations.children().map(|it| it.clone().with("generation", ""));
        let reset = registrations.without_content().with_children(without_generations);
        return Change::DataPut { key: key.into(), value: reset.to_bytes("") };
    }
    Change::DataPut { key: key.into(), value: value.into() }
}

/// Returns the change that stores the time of the last logout.
pub fn put_last_activity(at: Timestamp) -> Change {
    Change::DataPut { key: xep0012_last_activity::STORAGE_KEY.into(), value: at.0.to_string().into() }
}

/// Stores an account's PEP nodes, with the bookmarks in both the legacy and the XEP-0402 form. Also returns the nodes
/// that had an invalid option.
///
/// An account without nodes needs no call: the server converts its private XML and vCard at their first use.
pub fn put_pep_nodes(
    account: &BareJid,
    mut nodes: Vec<NodeSnapshot>,
    private: Option<&Element>,
) -> (Vec<Change>, Vec<String>) {
    let mut conversions = Conversions::default();
    crate::xep0402_bookmarks::add_conversions(&mut conversions);
    add_converted_bookmarks(account, &mut nodes, private, &conversions);
    let Conversions { presets, .. } = conversions;
    nodes::store_changes_for_nodes(
        &ServiceProfile { limits: Limits::default(), is_pep: true, administrators: Vec::new(), presets },
        account,
        nodes,
    )
}

/// Converts the bookmarks in the legacy node, or else those in the private XML, and adds the results to `nodes`. An
/// account that has XEP-0402 bookmarks is left as it is.
fn add_converted_bookmarks(
    account: &BareJid,
    nodes: &mut Vec<NodeSnapshot>,
    private: Option<&Element>,
    conversions: &Conversions,
) {
    if !items_of(nodes, NATIVE_NODE).is_empty() {
        return;
    }
    // The conversions read private XML, so the legacy node's `<storage/>` gets the same wrapper.
    let legacy_storage = items_of(nodes, LEGACY_NODE).last().and_then(|item| item.payload.clone());
    let legacy_query = legacy_storage.map(|storage| Element::new(ns::PRIVATE, "query").with_child(storage));
    let Some(source) = legacy_query.as_ref().or(private) else { return };
    let has_legacy_bookmarks = legacy_query.is_some();
    let created_at = nodes.iter().map(|node| node.created_at).max().unwrap_or_default();
    for publication in conversions.imports.iter().flat_map(|import| (import.convert)(source)) {
        if publication.node == LEGACY_NODE && has_legacy_bookmarks {
            continue;
        }
        if nodes.iter().all(|node| node.name != publication.node) {
            nodes.push(NodeSnapshot::new(publication.node, account.clone(), created_at));
        }
        let item = Item {
            id: publication.id,
            payload: Some(publication.payload),
            publisher: account.to_string(),
            published_at: created_at,
        };
        for node in nodes.iter_mut().filter(|node| node.name == publication.node) {
            node.items.push(item.clone());
        }
    }
}

/// The items of the node with this name. Empty if there is no such node.
fn items_of<'a>(nodes: &'a [NodeSnapshot], name: &str) -> &'a [Item] {
    match nodes.iter().find(|node| node.name == name) {
        Some(node) => &node.items,
        None => &[],
    }
}

/// Returns the changes that store a pubsub service's node under the address `entity`, and whether the node had an
/// invalid option.
pub fn put_service_node(entity: &BareJid, node: NodeSnapshot) -> (Vec<Change>, bool) {
    let profile =
        ServiceProfile { limits: Limits::default(), is_pep: false, administrators: Vec::new(), presets: Vec::new() };
    let (changes, invalid) = nodes::store_changes_for_nodes(&profile, entity, vec![node]);
    (changes, !invalid.is_empty())
}
