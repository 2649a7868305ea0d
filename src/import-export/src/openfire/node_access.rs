//! Converts the access rules of pubsub and PEP nodes. Where the two servers differ, the node gets the stricter rule.

use vesta_modules::stored::NodeSnapshot;
use vesta_xmpp::{BareJid, Jid};

use super::access::bare_jid;
use super::profiles::photo_digest;
use super::tables::Row;
use super::{Context, RowResult};
use crate::{Report, Result, xml};

pub(super) const MEMBERS_KIND: &str = "pubsub members";
const ACCESS_MODEL: &str = "pubsub#access_model";
const AVATAR_DATA_NODE: &str = "urn:xmpp:avatar:data";
const AVATAR_NODES: [&str; 2] = [AVATAR_DATA_NODE, "urn:xmpp:avatar:metadata"];
const BOOKMARK_NODES: [&str; 2] = ["storage:bookmarks", "urn:xmpp:bookmarks:1"];

#[derive(Default)]
pub(super) struct NodeMembers {
    pub(super) creator: Option<BareJid>,
    pub(super) affiliations: Vec<(BareJid, String)>,
    /// Each subscriber, and whether the subscription is still pending.
    pub(super) subscriptions: Vec<(Jid, bool)>,
    pub(super) roster_groups: Vec<String>,
}

impl NodeMembers {
    /// Adds a row of `ofPubsubAffiliation`. A ban always applies. Any other affiliation is kept only if the address
    /// still belongs to the same person.
    pub(super) fn add_affiliation(&mut self, context: &mut Context<'_>, row: &Row<'_>) -> RowResult {
        let jid = bare_jid(row, "jid")?;
        let mut affiliation = row.text("affiliation").trim();
        match affiliation {
            "outcast" => {}
            "owner" | "publisher" | "member" | "none" => context.check_grantee(&jid)?,
            _ => {
                let subject = format!("{} {} {jid}", row.text("serviceid"), row.text("nodeid"));
                let reason = "the affiliation is unknown, so it becomes a ban";
                context.importer.report.record_changed(MEMBERS_KIND, subject, reason);
                affiliation = "outcast";
            }
        }
        self.affiliations.push((jid, affiliation.into()));
        Ok(())
    }

    pub(super) fn add_subscription(&mut self, context: &mut Context<'_>, row: &Row<'_>) -> RowResult {
        let jid = xml::parse_jid(row.text("jid"))?;
        let is_pending = match row.text("state").trim() {
            "subscribed" => false,
            "pending" => true,
            _ => return Err("the subscription is not active".into()),
        };
        if !row.text("expire").trim().is_empty() {
            return Err(
                "the subscription has a time limit, which does not carry over; the user has to subscribe again".into(),
            );
        }
        context.check_grantee(&jid.to_bare())?;
        self.subscriptions.push((jid, is_pending));
        Ok(())
    }
}

/// The publisher of an item or the creator of a node. `None` if the name no longer belongs to that person, because its
/// next owner could change or erase the data.
pub(super) fn author(context: &mut Context<'_>, address: &str) -> Result<Option<BareJid>> {
    let address = address.split('/').next().unwrap_or_default();
    if let Ok(jid) = xml::parse_jid(address).map(|jid| jid.to_bare())
        && context.grant_refusal(&jid)?.is_none()
    {
        return Ok(Some(jid));
    }
    let reason = "their account is not imported, so their nodes and items name the service instead";
    context.importer.report.record_changed("pubsub authors", address, reason);
    Ok(None)
}

fn access_model(node: &NodeSnapshot) -> &str {
    node.options.value(ACCESS_MODEL).unwrap_or_default()
}

/// Adapts a node's access model and affiliations to their meaning in Vesta.
pub(super) fn adapt(node: &mut NodeSnapshot, owner: &BareJid, report: &mut Report) {
    adapt_affiliations(node, owner, report);
    let reason = match access_model(node) {
        "open" | "presence" | "authorize" | "whitelist" => return,
        "roster" => {
            "its access model is now whitelist, because `roster` means shared groups in Openfire and the owner's roster groups in Vesta; an owner can switch it back"
        }
        _ => "its access model is unknown, and is now whitelist",
    };
    xml::set_field(&mut node.options, ACCESS_MODEL, "whitelist");
    let kind = if owner.local().is_some() { "PEP nodes" } else { "pubsub nodes" };
    report.record_changed(kind, format_args!("{owner} {}", node.name), reason);
}

/// Converts the affiliations `none` and `publisher`, which give other rights in Vesta than in Openfire.
fn adapt_affiliations(node: &mut NodeSnapshot, owner: &BareJid, report: &mut Report) {
    let is_whitelist = access_model(node) == "whitelist";
    let publishers_may_read = is_whitelist || access_model(node) == "open";
    for (jid, affiliation) in &mut node.affiliations {
        let is_subscribed =
            || node.subscriptions.iter().any(|(it, is_pending)| it.bare_str() == jid.as_str() && !is_pending);
        let reason = match affiliation.as_str() {
            // Openfire whitelists every JID that has an affiliation row.
            "none" if is_whitelist => {
                *affiliation = "member".into();
                continue;
            }
            "publisher" if publishers_may_read || is_subscribed() => {
                "a publisher can now also retract other users' items"
            }
            "publisher" => {
                *affiliation = "publish-only".into();
                "now publish-only, because a publisher in Vesta could read the node despite its access model"
            }
            _ => continue,
        };
        report.record_changed(MEMBERS_KIND, format_args!("{owner} {} {jid}", node.name), reason);
    }
}

/// Opens the avatar nodes to everybody if their only image is the vCard's photo. Openfire shows that photo to
/// everybody, but Vesta shows it only to those who may read the avatar.
pub(super) fn open_public_avatar(context: &mut Context<'_>, owner: &BareJid, nodes: &mut [NodeSnapshot]) {
    let Some(photo) = context.photo_digests.get(owner) else { return };
    let images = nodes.iter().filter(|node| node.name == AVATAR_DATA_NODE).flat_map(|node| &node.items);
    let is_public = images.filter_map(|item| item.payload.as_ref()).all(|image| photo_digest(image) == *photo);
    let report = &mut context.importer.report;
    let avatar_nodes = nodes.iter_mut().filter(|node| AVATAR_NODES.contains(&node.name.as_str()));
    for node in avatar_nodes.filter(|node| access_model(node) != "open") {
        if is_public {
            xml::set_field(&mut node.options, ACCESS_MODEL, "open");
            report.record_changed("PEP nodes", &node.name, "open to everybody, as the same photo in the vCard was");
        } else {
            let reason = "the avatar differs from the vCard's photo, which strangers no longer see";
            report.record_changed("PEP nodes", owner, reason);
        }
    }
}

/// Restricts each empty bookmark node to a whitelist, because Vesta copies the private bookmarks, with their room
/// passwords, into such a node.
pub(super) fn close_empty_bookmark_nodes(owner: &BareJid, nodes: &mut [NodeSnapshot], report: &mut Report) {
    for node in nodes.iter_mut().filter(|node| BOOKMARK_NODES.contains(&node.name.as_str())) {
        if node.items.is_empty() && access_model(node) != "whitelist" {
            xml::set_field(&mut node.options, ACCESS_MODEL, "whitelist");
            let reason = "its access model is now whitelist, because it receives the private bookmarks";
            report.record_changed("PEP nodes", format_args!("{owner} {}", node.name), reason);
        }
    }
}
