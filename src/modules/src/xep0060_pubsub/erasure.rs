//! Removes an erased account's name from the nodes that outlive it.

use vesta_engine::Timestamp;
use vesta_xmpp::{BareJid, Element};

use super::Item;
pub(crate) use super::node::NODES as KEY;
use super::node::collection;
use super::service::INTERNAL;
use super::transaction::Transaction;
use crate::erasure::names;

/// The request for an entity with these stored nodes, if the account has created one of them.
pub(crate) fn erase_request(nodes: &Element, account: &BareJid) -> Option<Element> {
    let is_creator = nodes.children().any(|node| names(node, "creator", account));
    is_creator.then(|| Element::new(INTERNAL, "erase").with("jid", account.as_str()))
}

/// The start tag of a stored item, up to the end of its publisher.
pub(crate) fn item_head(publisher: &BareJid) -> Vec<u8> {
    let item = Item { id: String::new(), payload: None, publisher: publisher.to_string(), published: Timestamp(0) };
    let bytes = item.to_bytes();
    bytes.strip_suffix(b"/>").unwrap_or(&bytes).to_vec()
}

/// The node whose items a collection has.
pub(crate) fn node_of(name: &str) -> Option<&str> {
    name.strip_prefix(&collection(""))
}

impl Transaction<'_> {
    /// Makes the service the creator of the account's nodes.
    pub(super) fn erase_creator(&mut self, account: &BareJid) {
        for node in self.state.nodes.values_mut().filter(|node| node.creator == *account) {
            node.creator = self.address.clone();
            self.nodes_changed = true;
        }
    }
}
