//! Reads PEP nodes (XEP-0227 §4.2.8). Their configuration is in one `<pubsub/>` element, and their items in another.

use std::collections::BTreeMap;

use vesta_engine::Timestamp;
use vesta_modules::stored::{Item, NodeSnapshot};
use vesta_xmpp::payload::data_form::Form;
use vesta_xmpp::{BareJid, Element};

use super::NS_VESTA;
use super::import::Import;
use super::unknown::Shape;
use crate::Report;
use crate::xml::{self, SkipReason};

const ACCESS_MODEL: &str = "pubsub#access_model";
const ACCESS_MODELS: [&str; 5] = ["open", "presence", "roster", "authorize", "whitelist"];
/// The name prefixes of the nodes that clients publish for their contacts: avatars, status and public keys.
const NODES_FOR_CONTACTS: [&str; 8] = [
    "urn:xmpp:avatar:",
    "http://jabber.org/protocol/nick",
    "http://jabber.org/protocol/mood",
    "http://jabber.org/protocol/activity",
    "http://jabber.org/protocol/tune",
    "eu.siacs.conversations.axolotl.",
    "urn:xmpp:omemo:",
    "urn:xmpp:openpgp:0:public-keys",
];
const AFFILIATIONS: [&str; 6] = ["owner", "publisher", "publish-only", "member", "none", "outcast"];

const PARTS: &[Shape] = &[
    Shape::new("configure", "node time", &[Shape::opaque("x")]),
    Shape::new("affiliations", "node", &[Shape::new("affiliation", "jid affiliation", &[])]),
    Shape::new("subscriptions", "node", &[Shape::new("subscription", "jid subscription subscribed", &[])]),
    Shape::new("items", "node", &[Shape::container("item", "id publisher time")]),
    // Tigase writes an archive of earlier items for each node. Only its content is reported.
    Shape::new("archive", "node", &[]),
];
pub(super) const PUBSUB: Shape = Shape::new("pubsub", "", PARTS);

fn time_of(element: &Element) -> Option<Timestamp> {
    element.attribute_namespaced(NS_VESTA, "time")?.parse().ok().map(Timestamp)
}

/// Adds the content of a `<pubsub/>` element, either configuration or items, to `nodes`. The caller reports unknown
/// elements.
pub(super) fn read(
    pubsub: &Element,
    account: &BareJid,
    now: Timestamp,
    nodes: &mut BTreeMap<String, NodeSnapshot>,
    report: &mut Report,
) {
    for part in pubsub.children() {
        let Some(shape) = PUBSUB.of_child(part) else { continue };
        let Some(name) = part.attribute("node").filter(|name| !name.is_empty() && xml::sanitize(name) == *name) else {
            report.record_skipped("PEP nodes", account, "the node's name is missing or invalid");
            continue;
        };
        let node = nodes.entry(name.into()).or_insert_with(|| NodeSnapshot::new(name, account.clone(), now));
        node.created_at = time_of(part).unwrap_or(node.created_at);
        for child in part.children().filter(|child| shape.of_child(child).is_some()) {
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

/// Adds a configuration form, an affiliation, a subscription or an item to the node.
fn add_to_node(node: &mut NodeSnapshot, element: &Element, now: Timestamp) -> Result<(), SkipReason> {
    xml::check_payload(element)?;
    let text = |name| element.attribute(name).unwrap_or_default();
    match element.name() {
        // The form's type has no meaning here, and may be missing.
        "x" => {
            node.options = Form::parse(&element.clone().with("type", "submit")).map_err(|error| error.to_string())?
        }
        "affiliation" => {
            let name = text("affiliation").replace('_', "-");
            if !AFFILIATIONS.contains(&name.as_str()) {
                return Err("unknown affiliation".into());
            }
            node.affiliations.push((xml::parse_jid(text("jid"))?.to_bare(), name));
        }
        "subscription" => {
            let is_pending = match text("subscription") {
                "none" => return Ok(()),
                // Prosody names the attribute `subscribed`, and exports only active subscriptions.
                "subscribed" | "" => false,
                "pending" => true,
                _ => return Err("the subscription is neither active nor pending".into()),
            };
            node.subscriptions.push((xml::parse_jid(text("jid"))?, is_pending));
        }
        "item" => add_item(node, element, now)?,
        _ => return Err("unknown element".into()),
    }
    Ok(())
}

/// Adds an item with its first payload. If it has more payloads, the item is still added, and the error reports their
/// loss.
fn add_item(node: &mut NodeSnapshot, element: &Element, now: Timestamp) -> Result<(), SkipReason> {
    let text = |name| element.attribute(name).unwrap_or_default();
    if text("id").is_empty() {
        return Err("the item has no id".into());
    }
    node.items.push(Item {
        id: text("id").into(),
        payload: element.children().next().cloned(),
        publisher: xml::parse_jid(text("publisher"))
            .map_or_else(|_| node.creator.to_string(), |jid| jid.bare_str().into()),
        published_at: time_of(element).unwrap_or(now),
    });
    if element.children().count() > 1 {
        return Err("an item keeps only its first payload".into());
    }
    Ok(())
}

/// Makes a node private unless its access model is known or follows from its purpose, and reports its unknown options.
pub(super) fn check_options(import: &mut Import<'_>, node: &mut NodeSnapshot) {
    let report = &mut import.importer.report;
    // Prosody writes a field without a value for an option that has PEP's default.
    let has_known_model = node.options.field(ACCESS_MODEL).is_some_and(|field| match &field.values[..] {
        [] => true,
        [model] => ACCESS_MODELS.contains(&model.as_str()),
        _ => false,
    });
    node.options.fields.retain(|field| field.values.iter().any(|value| !value.is_empty()));
    let is_for_contacts = NODES_FOR_CONTACTS.iter().any(|prefix| node.name.starts_with(prefix));
    if !has_known_model && is_for_contacts && node.options.field(ACCESS_MODEL).is_none() {
        xml::set_field(&mut node.options, ACCESS_MODEL, "presence");
        let reason = "its access model is missing, so contacts can read it, as is usual for this node";
        report.record_changed("PEP nodes", format_args!("{} {}", node.creator, node.name), reason);
    } else if !has_known_model {
        xml::set_field(&mut node.options, ACCESS_MODEL, "whitelist");
        let reason = "its access model is missing or unreadable, so the node is private until its owner configures it";
        report.record_changed("PEP nodes", format_args!("{} {}", node.creator, node.name), reason);
    }
    for name in node.unknown_options() {
        let reason = "unknown option";
        report.record_skipped("options of PEP nodes", import.unknown.subject(&node.creator, name.into()), reason);
    }
}

/// Whether everybody may read the node, as everybody may read a vCard.
pub(super) fn is_public(node: &NodeSnapshot) -> bool {
    node.options.value(ACCESS_MODEL) == Some("open")
}
