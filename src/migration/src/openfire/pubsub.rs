//! Imports PEP, the pubsub service, and private XML, which Openfire keeps in PEP.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::rc::Rc;

use vesta_engine::Timestamp;
use vesta_modules::stored::{self, Item, NodeSnapshot};
use vesta_modules::xep0060_pubsub::node_address;
use vesta_xmpp::payload::data_form::{Field, Form, FormKind};
use vesta_xmpp::{BareJid, Element, Jid, ns};

use super::tables::Row;
use super::{Context, Import, RowError};
use crate::{Result, xml};

const PUBSUB_SERVICE_ID: &str = "pubsub";
const FLAG_OPTIONS: [(&str, &str); 6] = [
    ("deliverpayloads", "deliver_payloads"),
    ("persistitems", "persist_items"),
    ("notifyconfigchanges", "notify_config"),
    ("notifydelete", "notify_delete"),
    ("notifyretract", "notify_retract"),
    ("subscriptionenabled", "subscribe"),
];
const TEXT_OPTIONS: [(&str, &str); 6] = [
    ("name", "title"),
    ("description", "description"),
    ("payloadtype", "type"),
    ("accessmodel", "access_model"),
    ("publishermodel", "publish_model"),
    ("replypolicy", "itemreply"),
];

type Options = Vec<(&'static str, String)>;

/// A pubsub node without its items. Nodes with equal options share one copy of them, because all nodes are in memory at once.
struct Node {
    name: Box<str>,
    created_at: Timestamp,
    options: Rc<Options>,
    members: Option<Box<NodeMembers>>,
}

#[derive(Default)]
struct NodeMembers {
    creator: Option<BareJid>,
    affiliations: Vec<(BareJid, String)>,
    subscriptions: Vec<(Jid, bool)>,
    roster_groups: Vec<String>,
}

/// Identifies the account or service entity that will store a node: an account for its PEP nodes, or one entity per node of the pubsub
/// service.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct OwnerKey {
    service: String,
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

pub(super) fn import(import: &mut Import<'_>) -> Result<()> {
    let mut nodes = read_nodes(import)?;
    let mut private: HashMap<BareJid, Vec<Element>> = HashMap::new();
    import.for_each_row("ofprivate", "private XML elements", &["username", "namespace"], |context, row| {
        let element = xml::parse_payload(row.text("privatedata"))?;
        private.entry(context.row_account(row)?).or_default().push(element);
        Ok(())
    })?;
    let (mut owner_key, mut items) = (OwnerKey::default(), Vec::new());
    import.for_each_row_ordered(
        "ofpubsubitem",
        &["serviceid", "nodeid"],
        "pubsub items",
        &["serviceid", "nodeid", "id"],
        |context, row| {
            if OwnerKey::from_row(row) != owner_key {
                let done = std::mem::replace(&mut owner_key, OwnerKey::from_row(row));
                save_nodes(
                    context,
                    &done,
                    nodes.remove(&done).unwrap_or_default(),
                    std::mem::take(&mut items),
                    &mut private,
                )?;
            }
            if !nodes.get(&owner_key).is_some_and(|nodes| nodes.iter().any(|node| *node.name == *row.text("nodeid"))) {
                return Err("their node is not imported".into());
            }
            let (id, payload) = (
                row.clean_text("id").ok_or("the id is empty")?,
                row.get("payload").map(xml::parse_payload).transpose()?,
            );
            let item = Item {
                id,
                payload,
                publisher: xml::parse_jid(row.text("jid"))?.bare_str().into(),
                published_at: row.time("creationdate")?,
            };
            items.push((row.text("nodeid").to_owned(), item));
            Ok(())
        },
    )?;
    let context = &mut import.context;
    save_nodes(context, &owner_key, nodes.remove(&owner_key).unwrap_or_default(), items, &mut private)?;
    nodes
        .into_iter()
        .try_for_each(|(owner_key, nodes)| save_nodes(context, &owner_key, nodes, Vec::new(), &mut private))?;
    private.into_iter().try_for_each(|(account, elements)| save_private_xml(context, &account, elements).map(drop))
}

fn node_options(row: &Row<'_>) -> Options {
    let flags = FLAG_OPTIONS.iter().map(|(column, option)| (*option, u8::from(row.flag(column)).to_string()));
    let texts = TEXT_OPTIONS.iter().filter_map(|(column, option)| Some((*option, row.clean_text(column)?)));
    let limit = row.number("maxitems").filter(|count| *count > 0).map_or("max".into(), |count| count.to_string());
    let last_item = match row.flag("senditemsubscribe") {
        true if row.text("serviceid") == PUBSUB_SERVICE_ID || row.text("nodeid") == "urn:xmpp:avatar:data" => "on_sub",
        true => "on_sub_and_presence",
        false => "never",
    };
    flags.chain(texts).chain([("max_items", limit), ("send_last_published_item", last_item.into())]).collect()
}

fn read_nodes(import: &mut Import<'_>) -> Result<BTreeMap<OwnerKey, Vec<Node>>> {
    let (mut nodes, mut shared): (BTreeMap<OwnerKey, Vec<Node>>, HashSet<Rc<Options>>) = Default::default();
    import.for_each_row("ofpubsubnode", "pubsub nodes", &["serviceid", "nodeid"], |context, row| {
        let (service, name) = (row.text("serviceid"), row.text("nodeid"));
        if !row.flag("leaf") {
            // Openfire creates a root collection for each service, which is skipped without a report.
            return if name.is_empty() || name == service {
                Ok(())
            } else {
                Err("Vesta has no collection nodes; their leaves are imported".into())
            };
        }
        if name.is_empty() || xml::sanitize(name) != name {
            return Err("the name is invalid".into());
        }
        let members = match service {
            PUBSUB_SERVICE_ID => Some(Box::new(NodeMembers {
                creator: Some(xml::parse_jid(row.text("creator"))?.to_bare()),
                ..NodeMembers::default()
            })),
            _ => context.ensure_importing(&xml::parse_jid(service)?.to_bare()).map(|()| None)?,
        };
        let options = node_options(row);
        let options = shared.get(&options).cloned().unwrap_or_else(|| Rc::new(options));
        shared.insert(options.clone());
        nodes.entry(OwnerKey::from_row(row)).or_default().push(Node {
            name: name.into(),
            created_at: row.time("creationdate")?,
            options,
            members,
        });
        Ok(())
    })?;
    for table in ["ofpubsubaffiliation", "ofpubsubsubscription", "ofpubsubnodegroups"] {
        import.for_each_row(table, "pubsub members", &["serviceid", "nodeid", "jid"], |_, row| {
            let node = nodes
                .get_mut(&OwnerKey::from_row(row))
                .and_then(|nodes| nodes.iter_mut().find(|node| *node.name == *row.text("nodeid")));
            let Some(node) = node.filter(|_| row.text("jid") != row.text("serviceid") && row.text("state") != "none")
            else {
                return Ok(());
            };
            let relations = node.members.get_or_insert_default();
            match table {
                "ofpubsubaffiliation" => relations
                    .affiliations
                    .push((xml::parse_jid(row.text("jid"))?.to_bare(), row.text("affiliation").into())),
                "ofpubsubsubscription" => {
                    relations.subscriptions.push((xml::parse_jid(row.text("jid"))?, row.text("state") == "pending"))
                }
                _ => relations.roster_groups.extend(row.clean_text("rostergroup")),
            }
            Ok::<_, RowError>(())
        })?;
    }
    Ok(nodes)
}

fn to_whole_node(node: Node, owner: &BareJid, items: Vec<Item>) -> NodeSnapshot {
    let NodeMembers { creator, mut affiliations, subscriptions, roster_groups } = *node.members.unwrap_or_default();
    let fields = node.options.iter().map(|(name, value)| Field::new(&format!("pubsub#{name}"), [value]));
    let options = fields
        .chain([Field::new("pubsub#roster_groups_allowed", roster_groups)])
        .fold(Form::new(FormKind::Submit), Form::with);
    // Openfire whitelists every JID that has an affiliation row, even if the affiliation is `none`.
    if options.value("pubsub#access_model") == Some("whitelist") {
        affiliations.iter_mut().filter(|(_, name)| name == "none").for_each(|(_, name)| *name = "member".into());
    }
    NodeSnapshot {
        options,
        affiliations,
        subscriptions,
        items,
        ..NodeSnapshot::new(&node.name, creator.unwrap_or_else(|| owner.clone()), node.created_at)
    }
}

fn save_nodes(
    context: &mut Context<'_>,
    owner_key: &OwnerKey,
    nodes: Vec<Node>,
    mut items: Vec<(String, Item)>,
    private: &mut HashMap<BareJid, Vec<Element>>,
) -> Result<()> {
    let subdomain = context.importer.ensure_host(&context.domain).pubsub_subdomain;
    let owner = if owner_key.service == PUBSUB_SERVICE_ID {
        format!("{subdomain}.{}", context.domain)
    } else {
        owner_key.service.clone()
    };
    let Some(owner) = BareJid::parse(&owner).ok().filter(|_| !nodes.is_empty()) else { return Ok(()) };
    items.sort_by(|(_, one), (_, other)| (one.published_at, &one.id).cmp(&(other.published_at, &other.id)));
    let mut convert = |node: Node| {
        let own = items.extract_if(.., |(name, _)| **name == *node.name).map(|(_, item)| item).collect();
        to_whole_node(node, &owner, own)
    };
    let mut nodes = Vec::from_iter(nodes.into_iter().map(&mut convert));
    if owner_key.service == PUBSUB_SERVICE_ID {
        return nodes.into_iter().try_for_each(|node| save_service_node(context, &owner, node));
    }
    // Openfire shows a vCard's photo to everyone. Vesta shows it to those who may read the avatar.
    for node in nodes
        .iter_mut()
        .filter(|node| node.name.starts_with("urn:xmpp:avatar:") && context.accounts_with_photo.contains(&owner))
    {
        node.options.fields.push(Field::new("pubsub#access_model", ["open"]));
    }
    let mut elements = private.remove(&owner).unwrap_or_default();
    for node in nodes.iter().filter(|node| node.options.value("pubsub#access_model") == Some("whitelist")) {
        let payloads = node.items.iter().filter(|item| item.id == "current").filter_map(|item| item.payload.as_ref());
        elements.extend(payloads.filter(|payload| payload.namespace() == node.name).cloned());
    }
    let private = save_private_xml(context, &owner, elements)?;
    context.importer.add_pep_nodes(&owner, nodes, Some(&private))
}

fn save_private_xml(context: &mut Context<'_>, account: &BareJid, elements: Vec<Element>) -> Result<Element> {
    context.importer.report.record_imported("private XML elements", elements.len());
    let query = Element::new(ns::PRIVATE, "query").with_children(elements);
    context.importer.add_changes(
        account,
        (!query.nodes().is_empty()).then(|| stored::put_element(stored::PRIVATE_XML_KEY, &query)),
    )?;
    Ok(query)
}

fn save_service_node(context: &mut Context<'_>, service: &BareJid, node: NodeSnapshot) -> Result<()> {
    let (importer, name) = (&mut *context.importer, node.name.clone());
    let Some(entity) = node_address(service, &name) else { return Ok(()) };
    if !importer.create_account_or_entity("pubsub nodes", &entity, &name, node.created_at)? {
        return Ok(());
    }
    importer.report.record_imported("pubsub items", node.items.len());
    let (changes, had_invalid_option) = stored::put_service_node(&entity, node);
    if had_invalid_option {
        importer.report.record_changed("pubsub nodes", name, "an unsupported option has its default");
    }
    importer.add_changes(&entity, changes)
}
