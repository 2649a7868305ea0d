//! Exports and erases an account's data in nodes that outlive it: its memberships, its name as their creator, and its
//! items.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use vesta_engine::rename::Rename;
use vesta_engine::tenure::Treatment;
use vesta_engine::{DomainKind, Timestamp};
use vesta_management::coded::Result;
use vesta_management::personal_data::{AccountData, Erasure, Export};
use vesta_management::{CommandContext, Database, database};
use vesta_xmpp::{BareJid, Element};

use super::items::publication_time;
use super::node::{NODES_KEY, item_collection, member_key};
use super::publishers::Publisher;
use super::requests::{AsOwner, Erase, Retract, Set};
use super::transaction::Transaction;
use crate::erasure::{erase_from_values, refers_to};

/// The pubsub part of an account's export, rename and erasure. Its fields identify the items that other users keep
/// about the account.
pub(crate) struct PubsubPersonalData {
    /// The node of read markers, whose item ids are addresses.
    pub(crate) markers_node: &'static str,
    /// Whether the item with this node and id is a notification setting for the account.
    pub(crate) is_setting_for: fn(&str, &str, &BareJid) -> bool,
}

impl PubsubPersonalData {
    /// Whether the item with this node and id is a read marker or a notification setting for the account.
    fn is_about(&self, node: &str, id: &str, account: &BareJid) -> bool {
        let is_read_marker = node == self.markers_node && id == account.as_str();
        is_read_marker || (self.is_setting_for)(node, id, account)
    }
}

#[async_trait]
impl AccountData for PubsubPersonalData {
    async fn export(&self, database: &dyn Database, account: &BareJid, export: &mut Export) -> Result<()> {
        let key = member_key(account);
        // A member record both shows that the membership exists and holds its details.
        let details_key = &key;
        Ok(export.add_memberships(database, "pubsub", &key, details_key).await?)
    }

    /// Makes the new address the publisher of the account's items, and updates others' items about it.
    async fn rename(&self, call: &CommandContext, rename: &Rename) -> Result<()> {
        let tenures = call.database().tenure_change(rename).await?;
        let old = Publisher::new(&rename.old, tenures.old);
        let new = Publisher::new(&rename.new, tenures.new);
        let mut after = database::Item::default();
        loop {
            let mut items = call.database().items_about(&rename.old, &after, old.head_bytes()).await?;
            let mut times = PublicationTimes::default();
            // These owners' items are rewritten directly in the database, so the owners must reload afterwards.
            let mut owners = BTreeSet::new();
            for item in &items {
                let Some(node) = node_of_collection(&item.collection) else { continue };
                if old.is_named_in(&item.value_prefix)
                    && let Ok(owner) = BareJid::parse(&item.owner)
                {
                    let is_own = owner == rename.new || times.is_published_by(call, &old, &owner, item).await?;
                    let new_prefix = match tenures.treatment(is_own) {
                        Treatment::MoveAndMark => &new.marked_prefix,
                        Treatment::Move => &new.prefix,
                        Treatment::Keep => continue,
                    };
                    let value_prefix = old.name_and_mark(&item.value_prefix).to_vec();
                    let replaced = database::Item { value_prefix, ..item.clone() };
                    call.database().rewrite_item_prefix(rename, &replaced, new_prefix).await?;
                    owners.insert(owner);
                }
                if self.is_about(node, &item.key, &rename.old)
                    && let Ok(owner) = BareJid::parse(&item.owner)
                {
                    call.update_renamed_address(&owner, rename).await?;
                }
            }
            for owner in &owners {
                call.reload_after_rename(owner, rename).await?;
            }
            let Some(last) = items.pop() else { return Ok(()) };
            after = last;
        }
    }

    async fn erase(&self, call: &CommandContext, erasure: &mut Erasure) -> Result<()> {
        erase_from_values(call, erasure, DomainKind::Service, NODES_KEY, erase_request).await?;
        if erasure.keep_conversations { Ok(()) } else { retract_items(self, call, erasure).await }
    }
}

/// Retracts the account's items from all nodes, and others' read markers (XEP-0490) and notification settings
/// (XEP-0492) for it.
async fn retract_items(data: &PubsubPersonalData, call: &CommandContext, erasure: &mut Erasure) -> Result<()> {
    let publisher = Publisher::new(&erasure.account, erasure.tenure);
    let mut after = database::Item::default();
    loop {
        let mut items = call.database().items_about(&erasure.account, &after, publisher.head_bytes()).await?;
        let mut times = PublicationTimes::default();
        for item in &items {
            let (Some(node), Ok(owner)) = (node_of_collection(&item.collection), BareJid::parse(&item.owner)) else {
                continue;
            };
            let is_published_by_account = times.is_published_by(call, &publisher, &owner, item).await?;
            let concerns_account = is_published_by_account || data.is_about(node, &item.key, &erasure.account);
            if !concerns_account {
                continue;
            }
            let request = Set(Retract { node: node.into(), ids: vec![item.key.clone()] });
            // A personal node belongs to an account at a virtual host. Any other node belongs to the pubsub service.
            let is_personal_node = call.require_host(owner.domain()).is_ok();
            let outcome = if is_personal_node {
                call.request(&owner, AsOwner(request)).await
            } else {
                call.request(&owner, request).await
            };
            erasure.record(&owner, outcome)?;
        }
        let Some(last) = items.pop() else { return Ok(()) };
        after = last;
    }
}

/// Builds the request that erases `account` as the creator of the stored `nodes`. `None` if it has created none of
/// them.
fn erase_request(nodes: &Element, account: &BareJid) -> Option<Erase> {
    let is_creator = nodes.children().any(|node| refers_to(node, "creator", account));
    is_creator.then(|| Erase { account: account.clone() })
}

/// The publication times of the items in the collections that have been read, by owner, collection and key.
#[derive(Default)]
struct PublicationTimes(BTreeMap<(BareJid, String), BTreeMap<String, Timestamp>>);

impl PublicationTimes {
    /// Whether `publisher` has published an item of `owner`. Each collection's index is read at most once.
    async fn is_published_by(
        &mut self,
        call: &CommandContext,
        publisher: &Publisher,
        owner: &BareJid,
        item: &database::Item,
    ) -> Result<bool> {
        if !publisher.is_named_in(&item.value_prefix) {
            return Ok(false);
        }
        let collection = (owner.clone(), item.collection.clone());
        if !self.0.contains_key(&collection) {
            let entries = call.database().item_index(owner, &item.collection).await?;
            let times = entries.iter().map(|entry| (entry.key.clone(), publication_time(entry))).collect();
            self.0.insert(collection.clone(), times);
        }
        let time = self.0.get(&collection).and_then(|times| times.get(&item.key));
        Ok(time.is_some_and(|time| publisher.has_published(&item.value_prefix, *time)))
    }
}

/// The name of the node whose items are stored in this collection.
fn node_of_collection(name: &str) -> Option<&str> {
    name.strip_prefix(&item_collection(""))
}

impl Transaction<'_> {
    /// Replaces `account` with the pubsub service as the recorded creator of the nodes that the account has created.
    pub(super) fn erase_creator(&mut self, account: &BareJid) {
        for node in self.state.nodes.values_mut().filter(|node| node.creator == *account) {
            node.creator = self.address.clone();
            self.has_node_changes = true;
        }
    }
}
