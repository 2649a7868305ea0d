//! Writes an account's PEP nodes as the two `<pubsub/>` elements of XEP-0227.

use vesta_engine::Timestamp;
use vesta_modules::stored::{Item, NodeSnapshot};
use vesta_xmpp::{Element, ns};

use super::NS_VESTA;

fn with_time(mut element: Element, time: Timestamp) -> Element {
    element.set_namespaced(NS_VESTA, "time", &time.0.to_string());
    element
}

fn item_element(item: Item) -> Element {
    let element = Element::new(ns::PUBSUB, "item").with("id", item.id).with("publisher", item.publisher);
    with_time(element, item.published_at).with_children(item.payload)
}

/// Adds a node's configuration to `owner`, and its affiliations and subscriptions if it has any.
fn push_owner_parts(owner: &mut Element, node: &NodeSnapshot) {
    let part = |name| Element::new(ns::PUBSUB_OWNER, name).with("node", &node.name);
    // A member's state is in the attribute that has the same name as its element.
    let member = |name, jid: &str, state: &str| Element::new(ns::PUBSUB_OWNER, name).with("jid", jid).with(name, state);
    let affiliations = node.affiliations.iter().map(|(jid, name)| member("affiliation", jid.as_str(), name));
    let subscriptions = node.subscriptions.iter().map(|(jid, is_pending)| {
        member("subscription", jid.as_str(), if *is_pending { "pending" } else { "subscribed" })
    });
    let lists = [part("affiliations").with_children(affiliations), part("subscriptions").with_children(subscriptions)];
    owner.push(with_time(part("configure"), node.created_at).with_child(node.options.to_element()));
    for list in lists {
        if !list.nodes().is_empty() {
            owner.push(list);
        }
    }
}

/// Returns the element with the nodes' configurations and members, and then the element with their items.
pub(super) fn to_elements(nodes: Vec<NodeSnapshot>) -> [Element; 2] {
    let mut owner = Element::new(ns::PUBSUB_OWNER, "pubsub");
    let mut items = Element::new(ns::PUBSUB, "pubsub");
    for node in nodes {
        push_owner_parts(&mut owner, &node);
        let published = node.items.into_iter().map(item_element);
        items.push(Element::new(ns::PUBSUB, "items").with("node", &node.name).with_children(published));
    }
    [owner, items]
}
