//! Reads and writes PEP nodes (XEP-0227 §4.2.8). Their configuration is in one `<pubsub/>` element, and their items in another.

use std::collections::BTreeMap;

use vesta_engine::Timestamp;
use vesta_modules::stored::{Item, NodeSnapshot};
use vesta_xmpp::payload::data_form::Form;
use vesta_xmpp::{BareJid, Element, ns};

use super::NS_VESTA;
use crate::Report;
use crate::xml::{self, SkipReason};

fn with_time(mut element: Element, time: Timestamp) -> Element {
    element.set_namespaced(NS_VESTA, "time", &time.0.to_string());
    element
}

fn time_of(element: &Element) -> Option<Timestamp> {
    element.attribute_namespaced(NS_VESTA, "time")?.parse().ok().map(Timestamp)
}

pub(super) fn to_elements(nodes: Vec<NodeSnapshot>) -> [Element; 2] {
    let (mut owner, mut items) = (Element::new(ns::PUBSUB_OWNER, "pubsub"), Element::new(ns::PUBSUB, "pubsub"));
    for node in nodes {
        let part = |name| Element::new(ns::PUBSUB_OWNER, name).with("node", &node.name);
        let member =
            |name, jid: &str, state: &str| Element::new(ns::PUBSUB_OWNER, name).with("jid", jid).with(name, state);
        let affiliations = node.affiliations.iter().map(|(jid, name)| member("affiliation", jid.as_str(), name));
        let subscriptions = node.subscriptions.iter().map(|(jid, is_pending)| {
            member("subscription", jid.as_str(), if *is_pending { "pending" } else { "subscribed" })
        });
        let lists =
            [part("affiliations").with_children(affiliations), part("subscriptions").with_children(subscriptions)];
        owner.push(with_time(part("configure"), node.created_at).with_child(node.options.to_element()));
        lists.into_iter().filter(|list| !list.nodes().is_empty()).for_each(|list| owner.push(list));
        let item = |it: Item| {
            with_time(
                Element::new(ns::PUBSUB, "item").with("id", it.id).with("publisher", it.publisher),
                it.published_at,
            )
            .with_children(it.payload)
        };
        items.push(
            Element::new(ns::PUBSUB, "items").with("node", &node.name).with_children(node.items.into_iter().map(item)),
        );
    }
    [owner, items]
}

/// Adds the content of a `<pubsub/>` element, either configuration or items, to `nodes`.
pub(super) fn read(
    pubsub: &Element,
    account: &BareJid,
    now: Timestamp,
    nodes: &mut BTreeMap<String, NodeSnapshot>,
    report: &mut Report,
) {
    for part in pubsub.children() {
        let Some(name) = part.attribute("node").filter(|name| !name.is_empty() && xml::sanitize(name) == *name) else {
            report.record_skipped("PEP nodes", account, "the node's name is missing or invalid");
            continue;
        };
        let node = nodes.entry(name.into()).or_insert_with(|| NodeSnapshot::new(name, account.clone(), now));
        node.created_at = time_of(part).unwrap_or(node.created_at);
        for child in part.children() {
            if let Err(reason) = add_to_node(node, child, now) {
                report.record_skipped(
                    "parts of PEP nodes",
                    format_args!("{account} {name} <{}>", child.name()),
                    reason,
                );
            }
        }
    }
}

fn add_to_node(node: &mut NodeSnapshot, element: &Element, now: Timestamp) -> Result<(), SkipReason> {
    xml::check_payload(element)?;
    let text = |name| element.attribute(name).unwrap_or_default();
    match element.name() {
        "x" => node.options = Form::parse(element).map_err(|error| error.to_string())?,
        "affiliation" => node.affiliations.push((xml::parse_jid(text("jid"))?.to_bare(), text("affiliation").into())),
        "subscription" if text("subscription") == "none" => {}
        "subscription" => node.subscriptions.push((xml::parse_jid(text("jid"))?, text("subscription") == "pending")),
        "item" if text("id").is_empty() => return Err("the item has no id".into()),
        "item" => node.items.push(Item {
            id: text("id").into(),
            payload: element.children().next().cloned(),
            publisher: xml::parse_jid(text("publisher"))
                .map_or_else(|_| node.creator.to_string(), |jid| jid.bare_str().into()),
            published_at: time_of(element).unwrap_or(now),
        }),
        _ => return Err("unknown element".into()),
    }
    Ok(())
}
