//! Imports PEP, the pubsub service, and private XML, which Openfire keeps in PEP.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::rc::Rc;

use vesta_engine::Timestamp;
use vesta_modules::stored::{self, Item, NodeSnapshot};
use vesta_modules::xep0060_pubsub::node_address;
use vesta_xmpp::payload::data_form::{Field, Form, FormKind};
use vesta_xmpp::{BareJid, Element};

use super::node_access::{self, MEMBERS_KIND, NodeMembers};
use super::tables::Row;
use super::{Context, Import};
use crate::{Result, xml};

/// The `serviceid` of the pubsub service's rows. A PEP row has its account's JID in that column.
const PUBSUB_SERVICE_ID: &str = "pubsub";
/// The boolean node options, as (Openfire's column, XEP-0060 option).
const FLAG_OPTIONS: [(&str, &str); 7] = [
    ("presencebased", "presence_based_delivery"),
    ("deliverpayloads", "deliver_payloads"),
    ("persistitems", "persist_items"),
    ("notifyconfigchanges", "notify_config"),
    ("notifydelete", "notify_delete"),
    ("notifyretract", "notify_retract"),
    ("subscriptionenabled", "subscribe"),
];
/// The textual node options, as (Openfire's column, XEP-0060 option).
const TEXT_OPTIONS: [(&str, &str); 9] = [
    ("language", "language"),
    ("bodyxslt", "body_xslt"),
    ("dataformxslt", "dataform_xslt"),
    ("name", "title"),
    ("description", "description"),
    ("payloadtype", "type"),
    ("accessmodel", "access_model"),
    ("publishermodel", "publish_model"),
    ("replypolicy", "itemreply"),
];

/// Openfire's default for `maxPayloadSize` from before it enforced that option.
const UNENFORCED_PAYLOAD_BYTES: i64 = 5_120;
/// The default of Vesta's `item_bytes_max`, which a node's own limit cannot exceed.
const PAYLOAD_BYTES_MAX: i64 = 256 << 10;

type Options = Vec<(&'static str, String)>;

/// A pubsub node without its items. Nodes with equal options share one copy of them, because all nodes are in memory at
/// once.
struct Node {
    name: Box<str>,
    created_at: Timestamp,
    options: Rc<Options>,
    members: Option<Box<NodeMembers>>,
}

/// Identifies the account or service entity that will store a node: an account for its PEP nodes, or one entity per
/// node of the pubsub service.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct OwnerKey {
    /// `PUBSUB_SERVICE_ID`, or an account's JID.
    service: String,
    /// The name of the pubsub service's node. Empty for an account, which stores all its PEP nodes.
    node: String,
}

impl OwnerKey {
    fn from_row(row: &Row<'_>) -> Self {
        let service = row.text("serviceid");
        Self {
            service: service.into(),
            node: if service == PUBSUB_SERVICE_ID { row.text("nodeid").into() } else { String::new() },
        }
    }
}

/// Imports all nodes with their items, and each account's private XML.
pub(super) fn import(import: &mut Import<'_>) -> Result<()> {
    let mut nodes = read_nodes(import)?;
    let mut private = read_private_xml(import)?;
    save_owners_with_items(import, &mut nodes, &mut private)?;
    let context = &mut import.context;
    // The remaining owners have no items.
    for (owner_key, nodes) in nodes {
        save_nodes(context, &owner_key, nodes, Vec::new(), &mut private)?;
    }
    // The remaining accounts have private XML, but no PEP nodes.
    for (account, elements) in private {
        context.importer.add_private_xml(&account, elements)?;
    }
    Ok(())
}

/// Reads the table `ofprivate`, by account.
fn read_private_xml(import: &mut Import<'_>) -> Result<HashMap<BareJid, Vec<Element>>> {
    let mut private: HashMap<BareJid, Vec<Element>> = HashMap::new();
    import.for_each_row("ofprivate", "private XML elements", &["username", "namespace"], |context, row| {
        let element = xml::parse_payload(row.text("privatedata"))?;
        private.entry(context.row_account(row)?).or_default().push(element);
        Ok(())
    })?;
    Ok(private)
}

/// Reads all items and saves the owners that have any. Removes those owners from `nodes` and `private`.
fn save_owners_with_items(
    import: &mut Import<'_>,
    nodes: &mut BTreeMap<OwnerKey, Vec<Node>>,
    private: &mut HashMap<BareJid, Vec<Element>>,
) -> Result<()> {
    // The items arrive grouped by owner. When the owner changes, the previous owner's nodes are complete and are saved.
    // Before the first row, the previous owner is the empty key. That key has no nodes, so nothing is saved for it.
    let mut owner_key = OwnerKey::default();
    let mut items = Vec::new();
    let order = ["serviceid", "nodeid"];
    let key = ["serviceid", "nodeid", "id"];
    import.for_each_row_ordered("ofpubsubitem", &order, "pubsub items", &key, |context, row| {
        if OwnerKey::from_row(row) != owner_key {
            let done = std::mem::replace(&mut owner_key, OwnerKey::from_row(row));
            let done_nodes = nodes.remove(&done).unwrap_or_default();
            save_nodes(context, &done, done_nodes, std::mem::take(&mut items), private)?;
        }
        let has_node =
            nodes.get(&owner_key).is_some_and(|nodes| nodes.iter().any(|node| *node.name == *row.text("nodeid")));
        if !has_node {
            return Err("their node is not imported".into());
        }
        let id = row.clean_text("id").ok_or("the id is empty")?;
        let payload = row.get("payload").map(xml::parse_payload).transpose()?;
        let publisher = node_access::author(context, row.text("jid"))?.map(|jid| jid.to_string()).unwrap_or_default();
        let item = Item { id, payload, publisher, published_at: row.time("creationdate")? };
        items.push((row.text("nodeid").to_owned(), item));
        Ok(())
    })?;
    let last_nodes = nodes.remove(&owner_key).unwrap_or_default();
    save_nodes(&mut import.context, &owner_key, last_nodes, items, private)
}

/// The node's own limit on an item's size. `None` if it has none that Vesta keeps.
fn payload_limit(row: &Row<'_>) -> Option<i64> {
    row.number("maxpayloadsize")
        .filter(|bytes| (1..=PAYLOAD_BYTES_MAX).contains(bytes) && *bytes != UNENFORCED_PAYLOAD_BYTES)
}

/// Translates a node's columns to XEP-0060 options, named without the prefix `pubsub#`.
fn node_options(row: &Row<'_>) -> Options {
    let mut options = Options::new();
    for (column, option) in FLAG_OPTIONS {
        options.push((option, u8::from(row.flag(column)).to_string()));
    }
    for (column, option) in TEXT_OPTIONS {
        if let Some(text) = row.clean_text(column) {
            options.push((option, text));
        }
    }
    if let Some(bytes) = payload_limit(row) {
        options.push(("max_payload_size", bytes.to_string()));
    }
    let limit = row.number("maxitems").filter(|count| *count > 0).map_or("max".into(), |count| count.to_string());
    options.push(("max_items", limit));
    options.push(("send_last_published_item", last_item_policy(row).into()));
    options
}

/// When the node sends its last item to a subscriber.
fn last_item_policy(row: &Row<'_>) -> &'static str {
    if !row.flag("senditemsubscribe") {
        return "never";
    }
    let is_pep_node = row.text("serviceid") != PUBSUB_SERVICE_ID;
    // In XEP-0084, clients are notified of an avatar's metadata and fetch the image on demand, so presence does not
    // trigger sending the image.
    let is_avatar_image = row.text("nodeid") == "urn:xmpp:avatar:data";
    if is_pep_node && !is_avatar_image { "on_sub_and_presence" } else { "on_sub" }
}

/// Reads all leaf nodes with their options and members, by owner.
fn read_nodes(import: &mut Import<'_>) -> Result<BTreeMap<OwnerKey, Vec<Node>>> {
    let mut nodes: BTreeMap<OwnerKey, Vec<Node>> = Default::default();
    let mut shared: HashSet<Rc<Options>> = Default::default();
    import.for_each_row("ofpubsubnode", "pubsub nodes", &["serviceid", "nodeid"], |context, row| {
        let service = row.text("serviceid");
        let name = row.text("nodeid");
        if !row.flag("leaf") {
            // Openfire creates a root collection for each service, which is skipped without a report.
            let is_root_collection = name.trim().is_empty() || name == service;
            if is_root_collection {
                return Ok(());
            }
            return Err("Vesta has no collection nodes; their leaves are imported".into());
        }
        if name.is_empty() || xml::sanitize(name) != name {
            return Err("the name is invalid".into());
        }
        let members = match service {
            PUBSUB_SERVICE_ID => Some(Box::new(NodeMembers {
                creator: node_access::author(context, row.text("creator"))?,
                ..NodeMembers::default()
            })),
            _ => {
                let owner = BareJid::parse(service).map_err(|error| format!("invalid address: {error}"))?;
                context.ensure_importing(&owner)?;
                None
            }
        };
        let has_openfire_limit = row.number("maxpayloadsize").is_some_and(|bytes| bytes > 0);
        if has_openfire_limit && payload_limit(row).is_none() {
            let reason = "the setting item_bytes_max replaces it";
            context.importer.report.record_changed("values", "ofpubsubnode.maxpayloadsize", reason);
        }
        let options = node_options(row);
        let options = shared.get(&options).cloned().unwrap_or_else(|| Rc::new(options));
        shared.insert(options.clone());
        let node = Node { name: name.into(), created_at: row.time("creationdate")?, options, members };
        nodes.entry(OwnerKey::from_row(row)).or_default().push(node);
        Ok(())
    })?;
    read_members(import, &mut nodes)?;
    Ok(nodes)
}

/// Whether Openfire has derived a member's row from a roster, or from the ownership of the service.
fn is_implied(context: &Context<'_>, row: &Row<'_>) -> bool {
    let service = row.text("serviceid").trim();
    let node = row.text("nodeid").trim();
    let member = row.text("jid").trim();
    if service == PUBSUB_SERVICE_ID {
        // The server's domain owns the service's root collection, whose name is empty.
        return node.is_empty() && member == context.domain;
    }
    // A PEP service and its root collection are both named after their account. The root collection's members mirror
    // the account's roster, except for outcasts.
    let is_account_itself = member == service;
    let is_root_collection = node == service;
    is_account_itself || (is_root_collection && row.text("affiliation") != "outcast")
}

/// Adds the affiliations, subscriptions and allowed roster groups to `nodes`.
fn read_members(import: &mut Import<'_>, nodes: &mut BTreeMap<OwnerKey, Vec<Node>>) -> Result<()> {
    for table in ["ofpubsubaffiliation", "ofpubsubsubscription", "ofpubsubnodegroups"] {
        import.for_each_row(table, MEMBERS_KIND, &["serviceid", "nodeid", "jid"], |context, row| {
            if is_implied(context, row) {
                return Ok(());
            }
            let node = nodes
                .get_mut(&OwnerKey::from_row(row))
                .and_then(|nodes| nodes.iter_mut().find(|node| *node.name == *row.text("nodeid")));
            let members = node.ok_or("their node is not imported")?.members.get_or_insert_default();
            match table {
                "ofpubsubaffiliation" => members.add_affiliation(context, row)?,
                "ofpubsubsubscription" => members.add_subscription(context, row)?,
                _ => members.roster_groups.extend(row.clean_text("rostergroup")),
            }
            Ok(())
        })?;
    }
    Ok(())
}

/// Joins a node with its items. `owner` stands in for a missing creator or publisher.
fn to_whole_node(node: Node, owner: &BareJid, mut items: Vec<Item>) -> NodeSnapshot {
    let NodeMembers { creator, affiliations, subscriptions, roster_groups } = *node.members.unwrap_or_default();
    let fields = node.options.iter().map(|(name, value)| Field::new(&format!("pubsub#{name}"), [value]));
    let options = fields
        .chain([Field::new("pubsub#roster_groups_allowed", roster_groups)])
        .fold(Form::new(FormKind::Submit), Form::with);
    for item in items.iter_mut().filter(|item| item.publisher.is_empty()) {
        item.publisher = owner.to_string();
    }
    let empty = NodeSnapshot::new(&node.name, creator.unwrap_or_else(|| owner.clone()), node.created_at);
    NodeSnapshot { options, affiliations, subscriptions, items, ..empty }
}

/// Stores one owner's nodes, and an account's private XML with them. `items` pairs each item with its node's name.
fn save_nodes(
    context: &mut Context<'_>,
    owner_key: &OwnerKey,
    nodes: Vec<Node>,
    items: Vec<(String, Item)>,
    private: &mut HashMap<BareJid, Vec<Element>>,
) -> Result<()> {
    let is_pubsub_service = owner_key.service == PUBSUB_SERVICE_ID;
    let subdomain = context.importer.ensure_host(&context.domain).pubsub_subdomain;
    let address = if is_pubsub_service { format!("{subdomain}.{}", context.domain) } else { owner_key.service.clone() };
    if nodes.is_empty() {
        return Ok(());
    }
    // `read_nodes` has already rejected the nodes of an account with an invalid address. Only the pubsub service's
    // address can fail here, and its nodes then have nowhere to be stored.
    let Ok(owner) = BareJid::parse(&address) else { return Ok(()) };
    let mut nodes = attach_items(nodes, &owner, items);
    for node in &mut nodes {
        node_access::adapt(node, &owner, &mut context.importer.report);
    }
    if is_pubsub_service {
        return nodes.into_iter().try_for_each(|node| save_service_node(context, &owner, node));
    }
    let private_elements = private.remove(&owner).unwrap_or_default();
    save_pep_nodes(context, &owner, nodes, private_elements)
}

/// Gives each node its own items, oldest first. `items` pairs each item with its node's name.
fn attach_items(nodes: Vec<Node>, owner: &BareJid, mut items: Vec<(String, Item)>) -> Vec<NodeSnapshot> {
    items.sort_by(|(_, one), (_, other)| (one.published_at, &one.id).cmp(&(other.published_at, &other.id)));
    let mut snapshots = Vec::with_capacity(nodes.len());
    for node in nodes {
        let own_items = items.extract_if(.., |(name, _)| **name == *node.name).map(|(_, item)| item).collect();
        snapshots.push(to_whole_node(node, owner, own_items));
    }
    snapshots
}

/// Stores an account's PEP nodes and its private XML, which consists of `elements` and of the elements in its nodes.
fn save_pep_nodes(
    context: &mut Context<'_>,
    owner: &BareJid,
    mut nodes: Vec<NodeSnapshot>,
    mut elements: Vec<Element>,
) -> Result<()> {
    node_access::open_public_avatar(context, owner, &mut nodes);
    node_access::close_empty_bookmark_nodes(owner, &mut nodes, &mut context.importer.report);
    // Openfire keeps each private XML element as the item `current` of a whitelist node named after its namespace.
    for node in nodes.iter().filter(|node| node.options.value("pubsub#access_model") == Some("whitelist")) {
        let payloads = node.items.iter().filter(|item| item.id == "current").filter_map(|item| item.payload.as_ref());
        elements.extend(payloads.filter(|payload| payload.namespace() == node.name).cloned());
    }
    let private = context.importer.add_private_xml(owner, elements)?;
    context.importer.add_pep_nodes(owner, nodes, private.as_ref())
}

/// Stores a node of the pubsub service as an entity of its own.
fn save_service_node(context: &mut Context<'_>, service: &BareJid, node: NodeSnapshot) -> Result<()> {
    let importer = &mut *context.importer;
    let name = node.name.clone();
    let Some(entity) = node_address(service, &name) else {
        importer.report.record_skipped("pubsub nodes", name, "the name is invalid");
        return Ok(());
    };
    let is_created = importer.create_account_or_entity("pubsub nodes", &entity, &name, node.created_at)?;
    if !is_created {
        return Ok(());
    }
    importer.report.record_imported("pubsub items", node.items.len());
    let (changes, had_invalid_option) = stored::put_service_node(&entity, node);
    if had_invalid_option {
        importer.report.record_changed("pubsub nodes", name, "an unsupported option has its default");
    }
    importer.add_changes(&entity, changes)
}
