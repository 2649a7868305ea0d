//! Converts whole nodes, with their members and items, to and from their stored form, for imports and exports.

use std::collections::BTreeMap;

use vesta_engine::hooks::Context;
use vesta_engine::store::{ALL_POSITIONS, Change};
use vesta_engine::{Store, StoreError, Timestamp};
use vesta_xmpp::payload::data_form::{Form, FormKind};
use vesta_xmpp::{BareJid, Element, Jid};

use super::access::Affiliation;
use super::node::{MEMBER_KEY_PREFIX, Member, NODES_KEY, Node, Subscription, creator_key, item_collection, member_key};
use super::{Item, ServiceProfile};
use crate::entity::parse_stored_xml;

/// A node with its members and items, as it is imported or exported.
#[derive(Clone, Debug)]
pub struct NodeSnapshot {
    /// The node's name.
    pub name: String,
    /// The node's creator.
    pub creator: BareJid,
    /// The creation time.
    pub created_at: Timestamp,
    /// The node's options. Missing and unknown fields get their defaults.
    pub options: Form,
    /// Affiliations, by their names in XEP-0060.
    pub affiliations: Vec<(BareJid, String)>,
    /// Subscribers, and whether each awaits approval.
    pub subscriptions: Vec<(Jid, bool)>,
    /// The node's items, oldest first.
    pub items: Vec<Item>,
}

impl NodeSnapshot {
    /// A node with default options and nothing in it.
    pub fn new(name: &str, creator: BareJid, created_at: Timestamp) -> Self {
        let options = Form::new(FormKind::Submit);
        let affiliations = Vec::new();
        let subscriptions = Vec::new();
        let items = Vec::new();
        Self { name: name.into(), creator, created_at, options, affiliations, subscriptions, items }
    }

    /// The names of the fields in [`NodeSnapshot::options`] that are not node options here.
    pub fn unknown_options(&self) -> impl Iterator<Item = &str> {
        let unknown = self.options.fields.iter().filter(|field| !super::options::is_option_field(field));
        unknown.filter_map(|field| field.name.as_deref()).filter(|name| *name != "FORM_TYPE")
    }

    fn members(&self) -> BTreeMap<BareJid, Member> {
        let mut members: BTreeMap<_, Member> = BTreeMap::new();
        for (jid, name) in &self.affiliations {
            members.entry(jid.clone()).or_default().affiliation = Affiliation::from_name(name).unwrap_or_default();
        }
        for (jid, is_pending) in &self.subscriptions {
            let subscriptions = &mut members.entry(jid.to_bare()).or_default().subscriptions;
            if subscriptions.iter().all(|other| other.jid != *jid) {
                subscriptions.push(Subscription::new(jid.clone(), *is_pending));
            }
        }
        members.retain(|_, member| *member != Member::default());
        members
    }
}

/// Returns the store changes that write an account's PEP nodes or a node of the pubsub service, and the names of the
/// nodes that had an invalid option.
pub(crate) fn store_changes_for_nodes(
    profile: &ServiceProfile,
    owner: &BareJid,
    nodes: Vec<NodeSnapshot>,
) -> (Vec<Change>, Vec<String>) {
    let mut list = Element::new("", "nodes");
    let mut records = BTreeMap::new();
    let mut changes = Vec::new();
    let mut invalid = Vec::new();
    for snapshot in nodes {
        let mut options = profile.default_options(&snapshot.name);
        // Each field is applied separately, so that an invalid one does not discard the others.
        for field in &snapshot.options.fields {
            match options.with_form_applied(&Form::new(FormKind::Submit).with(field.clone())) {
                Ok(changed) => options = changed,
                Err(_) => invalid.push(snapshot.name.clone()),
            }
        }
        let mut members = snapshot.members();
        // The hosting account owns all its nodes implicitly, so it needs no member record.
        members.remove(owner);
        for (jid, member) in &members {
            records
                .entry(jid.clone())
                .or_insert_with(|| Element::new("", "member"))
                .push(member.to_element(&snapshot.name));
        }
        // The service counts these empty values to enforce each creator's limit of nodes.
        if !profile.is_pep {
            changes.push(Change::DataPut { key: creator_key(&snapshot.creator), value: Default::default() });
        }
        let node = Node {
            options,
            creator: snapshot.creator,
            created_at: snapshot.created_at,
            members,
            item_index: None,
            last_item: None,
        };
        list.push(node.to_element(&snapshot.name));
        push_item_changes(&mut changes, &snapshot.name, snapshot.items);
    }
    changes.extend(
        records.into_iter().map(|(jid, record)| Change::DataPut { key: member_key(&jid), value: record.to_bytes("") }),
    );
    changes.push(Change::DataPut { key: NODES_KEY.into(), value: list.to_bytes("") });
    invalid.dedup();
    (changes, invalid)
}

/// Appends the changes that store a node's items, which are sorted oldest first.
///
/// An item's position is its publication time in microseconds, raised where necessary to keep the items in order.
fn push_item_changes(changes: &mut Vec<Change>, node: &str, items: Vec<Item>) {
    let mut first_free_position = 0;
    for item in items {
        let published_at_micros = item.published_at.0.saturating_mul(1_000);
        let position = published_at_micros.max(first_free_position);
        let value = item.to_bytes();
        changes.push(Change::ItemPut { collection: item_collection(node), key: item.id, position, value });
        first_free_position = position + 1;
    }
}

/// Reads the items of some of the account's PEP nodes, without loading its other nodes into the cache.
pub(crate) async fn load_items(context: &mut Context<'_>, names: &[&str]) -> Result<Vec<Item>, StoreError> {
    let Some(list) = context.read_value(NODES_KEY).await? else { return Ok(Vec::new()) };
    let nodes: Vec<_> = parse_stored_xml(&list)?.children().map(Node::parse).collect::<Result<_, _>>()?;
    let mut rows = Vec::new();
    for (name, node) in nodes.iter().filter(|(name, _)| names.contains(&name.as_str())) {
        let positions = super::items::unexpired_positions(node, context.now());
        rows.extend(context.store().items(&context.account.jid, &item_collection(name), positions, u32::MAX).await?);
    }
    rows.into_iter().map(Item::parse).collect()
}

/// Reads all nodes stored under `owner`, with every option. `owner` is an account, or the internal JID of a node of the
/// pubsub service.
///
/// # Errors
/// Fails if the store fails or a stored value is malformed.
pub async fn read_nodes(store: &dyn Store, owner: &BareJid) -> Result<Vec<NodeSnapshot>, StoreError> {
    let Some(list) = store.data(owner, NODES_KEY).await? else { return Ok(Vec::new()) };
    let mut nodes = BTreeMap::new();
    for element in parse_stored_xml(&list)?.children() {
        let (name, node) = Node::parse(element)?;
        let items = store.items(owner, &item_collection(&name), ALL_POSITIONS, u32::MAX).await?;
        let items = items.into_iter().map(Item::parse).collect::<Result<_, _>>()?;
        let mut options = node.options.to_form(FormKind::Submit);
        options.fields.retain(|field| !field.values.is_empty());
        options.fields.iter_mut().for_each(|field| field.label = None);
        nodes.insert(
            name.clone(),
            NodeSnapshot { options, items, ..NodeSnapshot::new(&name, node.creator, node.created_at) },
        );
    }
    read_members_into(&mut nodes, store, owner).await?;
    Ok(nodes.into_values().collect())
}

/// Adds the affiliations and subscriptions that are stored under `owner` to its nodes, which are keyed by name.
async fn read_members_into(
    nodes: &mut BTreeMap<String, NodeSnapshot>,
    store: &dyn Store,
    owner: &BareJid,
) -> Result<(), StoreError> {
    for (key, value) in store.data_with_prefix(owner, MEMBER_KEY_PREFIX).await? {
        let jid = BareJid::parse(&key[MEMBER_KEY_PREFIX.len()..])
            .map_err(|error| StoreError::Broken(format!("{key}: {error}")))?;
        for element in parse_stored_xml(&value)?.children() {
            let (name, member) = Member::parse(element)?;
            let Some(node) = nodes.get_mut(&name) else { continue };
            if member.affiliation != Affiliation::None {
                node.affiliations.push((jid.clone(), member.affiliation.name().into()));
            }
            node.subscriptions.extend(member.subscriptions.into_iter().map(|it| (it.jid, it.is_pending)));
        }
    }
    Ok(())
}
