//! Publishing, retracting, purging and retrieving items (§6.5, §7, §8.5).
//!
//! The store orders a node's items by position: the item's time of publication in microseconds, made unique. A node's
//! *index* lists its items' ids, positions and sizes, without their payloads.

use std::ops::RangeInclusive;

use vesta_engine::hooks::Context;
use vesta_engine::store::{ALL_POSITIONS, Change, ItemEntry};
use vesta_engine::{StoreError, Timestamp};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Jid, ns};

use super::access::{self, WriteAccess};
use super::errors::{bad_request, pubsub_error, unsupported};
use super::node::{Node, item_collection};
use super::options::Preset;
use super::publishers::Publisher;
use super::quota::item_bytes;
use super::transaction::{NAME_BYTES_MAX, Request, Transaction, submitted_form, wrap_in_pubsub};
use crate::entity::{hash_name, parse_boolean, parse_stored_xml};
use crate::paging;
use crate::refusal::Refusal;

/// The maximum number of item ids in one request.
const REQUESTED_IDS_MAX: usize = 100;

/// Converts between timestamps, which are in milliseconds, and positions.
const MICROS_PER_MS: u64 = 1_000;

/// A published item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// The item's id within its node.
    pub id: String,
    /// The item's payload, if any.
    pub payload: Option<Element>,
    /// The publisher's bare JID.
    pub publisher: String,
    /// The time of publication.
    pub published_at: Timestamp,
}

impl Item {
    pub(super) fn to_bytes(&self) -> bytes::Bytes {
        Element::new("", "item").with("publisher", &self.publisher).with_children(self.payload.clone()).to_bytes("")
    }

    pub(super) fn parse((entry, value): (ItemEntry, bytes::Bytes)) -> Result<Self, StoreError> {
        let element = parse_stored_xml(&value)?;
        let payload = element.children().next().cloned();
        let publisher = element.attribute("publisher").unwrap_or_default().to_owned();
        Ok(Self { published_at: publication_time(&entry), id: entry.key, payload, publisher })
    }

    /// The `<item/>` for a result (namespace `ns::PUBSUB`) or for a notification. A notification has the payload only
    /// if the node delivers payloads.
    pub(super) fn into_element(self, namespace: &str, node: &Node) -> Element {
        let publisher = (node.options.get("itemreply") == "publisher").then_some(self.publisher);
        let payload =
            if namespace == ns::PUBSUB || node.options.is_enabled("deliver_payloads") { self.payload } else { None };
        Element::new(namespace, "item").with("id", self.id).with_optional("publisher", publisher).with_children(payload)
    }
}

pub(super) fn publication_time(entry: &ItemEntry) -> Timestamp {
    Timestamp(entry.position / MICROS_PER_MS)
}

/// The range of store positions (publication times in microseconds) of the items that have not expired.
pub(super) fn unexpired_positions(node: &Node, now: Timestamp) -> RangeInclusive<u64> {
    let lifetime_seconds = node.options.capped_number("item_expire", u64::MAX);
    let lifetime_ms = lifetime_seconds.saturating_mul(1_000);
    let first_position = match now.0.checked_sub(lifetime_ms) {
        Some(last_expired_ms) => (last_expired_ms + 1) * MICROS_PER_MS,
        None => 0,
    };
    first_position..=*ALL_POSITIONS.end()
}

/// The attribute `max_items` of a request, if it has one.
pub(super) fn requested_count(action: &Element) -> Result<Option<usize>, Refusal> {
    action.attribute("max_items").map(str::parse).transpose().map_err(|_| bad_request("max_items must be a number."))
}

/// The ids of the items that a request names.
pub(super) fn requested_ids(action: &Element) -> Result<Vec<&str>, Refusal> {
    let items = action.children().filter(|child| child.is(ns::PUBSUB, "item"));
    let ids: Option<Vec<_>> = items.map(|item| item.attribute("id")).collect();
    let ids = ids.ok_or_else(|| pubsub_error(Condition::BadRequest, "item-required"))?;
    if ids.len() > REQUESTED_IDS_MAX { Err(bad_request("A request may contain at most 100 items.")) } else { Ok(ids) }
}

/// The position for a new item: its time of publication, or a later position if the node's newest item has reached it.
fn next_position(index: &[ItemEntry], published_at: Timestamp) -> u64 {
    let after_newest = index.last().map_or(0, |newest| newest.position + 1);
    after_newest.max(published_at.0 * MICROS_PER_MS)
}

/// How full a node is.
struct Occupancy {
    max_items: u64,
    /// The number of items that have not expired.
    unexpired: u64,
    /// Whether the node has too many items, and may not drop the oldest ones.
    is_overfull: bool,
}

impl Transaction<'_> {
    /// Publishes an item (§7.1). A node that does not exist is created first (§7.1.4).
    pub(super) async fn publish(
        &mut self,
        context: &mut Context<'_>,
        request: &Request<'_>,
    ) -> Result<Option<Element>, Refusal> {
        let name = request.node()?;
        let conditions = submitted_form(request.pubsub.child(ns::PUBSUB, "publish-options"))?;
        if self.node(name).is_err() {
            let options = self.initial_options(name, conditions.as_ref())?;
            self.add_node(context, name, request.from, options)?;
        }
        let node = self.node(name)?;
        let rights = self.check_write_access(context, request)?;
        if let Some(form) = conditions {
            node.options.check_preconditions(&form, &self.profile.limits)?;
        }
        let Some(item) = self.validate_published_item(request, node)? else {
            // A node without stored items and without payloads only tells its subscribers that something has happened.
            self.notify_subscribers(context, name, Element::new(ns::PUBSUB_EVENT, "items").with("node", name)).await?;
            return Ok(None);
        };
        // A generated id is derived from the stanza, so it stays the same if the request is retransmitted to another
        // leader.
        let id = match item.attribute("id") {
            Some(id) if !id.is_empty() => id.to_owned(),
            _ => hash_name(&context.stanza_key()),
        };
        self.check_ownership(context, request, rights, &id).await?;
        self.put_item(context, name, &id, item.children().next().cloned(), request.from).await?;
        Ok(wrap_in_pubsub(
            Element::new(ns::PUBSUB, "publish")
                .with("node", name)
                .with_child(Element::new(ns::PUBSUB, "item").with("id", id)),
        ))
    }

    /// Validates a publish request against the node's options (§7.1.3.4 to §7.1.3.6), and returns its item, if any.
    fn validate_published_item<'r>(&self, request: &Request<'r>, node: &Node) -> Result<Option<&'r Element>, Refusal> {
        let has_payloads = node.options.is_enabled("deliver_payloads");
        let is_persistent = node.options.is_enabled("persist_items");
        let refuse = |name| Err(pubsub_error(Condition::BadRequest, name));
        let item = match request.action_element.children().collect::<Vec<_>>()[..] {
            [] if is_persistent => return refuse("item-required"),
            [] if has_payloads => return refuse("payload-required"),
            [] => return Ok(None),
            [_] if !is_persistent && !has_payloads => return refuse("item-forbidden"),
            [item] if item.is(ns::PUBSUB, "item") => item,
            _ => return Err(bad_request("A publish request must contain exactly one <item/>.")),
        };
        let limit = node.options.capped_number("max_payload_size", self.profile.limits.item_bytes_max);
        if item.attribute("id").is_some_and(|id| id.len() > NAME_BYTES_MAX) {
            return Err(bad_request("The item's id is longer than 1023 bytes."));
        }
        match item.children().collect::<Vec<_>>()[..] {
            [] if has_payloads => refuse("payload-required"),
            [payload] if payload.to_bytes("").len() as u64 > limit => {
                Err(pubsub_error(Condition::NotAcceptable, "payload-too-big")
                    .with_text(format!("The payload is larger than {limit} bytes.")))
            }
            [] | [_] => Ok(Some(item)),
            _ => refuse("invalid-payload"),
        }
    }

    /// The requester's permission to change the node's items. Fails with `forbidden` if the requester has none.
    fn check_write_access(&self, context: &Context<'_>, request: &Request<'_>) -> Result<WriteAccess, Refusal> {
        let node = self.node(request.node()?)?;
        let affiliation = self.affiliation(node, request.from);
        let is_subscribed = node.has_approved_subscription(request.from, context.now());
        match access::write_access(affiliation, node.options.get("publish_model"), is_subscribed) {
            WriteAccess::Nothing => Err(Condition::Forbidden.into()),
            rights => Ok(rights),
        }
    }

    /// Refuses to replace or retract another publisher's item, unless `rights` cover all items.
    async fn check_ownership(
        &mut self,
        context: &Context<'_>,
        request: &Request<'_>,
        rights: WriteAccess,
        id: &str,
    ) -> Result<(), Refusal> {
        if rights >= WriteAccess::AllItems {
            return Ok(());
        }
        let name = request.node()?;
        let entries = self.unexpired_entries(context, name).await?;
        let Some(entry) = entries.into_iter().find(|entry| entry.key == id) else { return Ok(()) };
        let store = context.store();
        let stored =
            store.items(&context.account.jid, &item_collection(name), entry.position..=entry.position, 1).await?;
        // An earlier account with the same name may have published the item.
        let requester = request.from.to_bare();
        let publisher = Publisher::new(&requester, context.tenure_of(&requester).await?);
        let is_own = stored.iter().all(|(entry, value)| publisher.has_published(value, publication_time(entry)));
        if is_own { Ok(()) } else { Err(Condition::Forbidden.into()) }
    }

    /// Creates a personal node with these options, unless it exists.
    pub(crate) fn ensure_node(&mut self, context: &Context<'_>, name: &str, preset: Preset) -> Result<(), Refusal> {
        if self.node(name).is_ok() {
            return Ok(());
        }
        self.add_node(context, name, &self.address.clone(), self.profile.default_options(name).with_preset(preset))
    }

    /// Stores an item as the node's newest, within the quotas, and notifies the subscribers.
    pub(crate) async fn put_item(
        &mut self,
        context: &mut Context<'_>,
        name: &str,
        id: &str,
        payload: Option<Element>,
        publisher: &Jid,
    ) -> Result<(), Refusal> {
        let item = Item {
            id: id.to_owned(),
            payload,
            publisher: publisher.bare_str().to_owned(),
            published_at: context.now(),
        };
        if self.node(name)?.options.is_enabled("persist_items") {
            self.retract_oldest(context, name, id).await?;
            self.store_item(context, name, &item).await?;
        } else {
            self.cache_unstored_item(name, item.clone())?;
        }
        context.count_event(if self.profile.is_pep { "pep" } else { "pubsub" }, "published", 1);
        let event = Element::new(ns::PUBSUB_EVENT, "items")
            .with("node", name)
            .with_child(item.into_element(ns::PUBSUB_EVENT, self.node(name)?));
        self.notify_subscribers(context, name, event).await
    }

    /// Retracts the oldest item to make room for the item `id`, if the node is full and its `publish_node_full` is
    /// `retract-oldest`.
    async fn retract_oldest(&mut self, context: &mut Context<'_>, name: &str, id: &str) -> Result<(), Refusal> {
        let options = &self.node(name)?.options;
        if options.get("publish_node_full") != "retract-oldest" {
            return Ok(());
        }
        let max_items = options.capped_number("max_items", self.profile.limits.items_max);
        let should_notify = options.is_enabled("notify_retract");
        let index = self.load_index(context, name).await?;
        let is_full = index.len() as u64 >= max_items && index.iter().all(|entry| entry.key != id);
        if let Some(oldest) = index.first().map(|entry| entry.key.clone())
            && is_full
        {
            Box::pin(self.remove_item(context, name, &oldest, should_notify)).await?;
        }
        Ok(())
    }

    /// Adds an item to the changes and to the index, and removes expired and surplus items. After an error, the
    /// transaction must not be committed.
    async fn store_item(&mut self, context: &Context<'_>, name: &str, item: &Item) -> Result<(), Refusal> {
        let value = item.to_bytes();
        let total_bytes_before = self.load_total_item_bytes(context).await?;
        let index = self.load_index(context, name).await?;
        let position = next_position(index, item.published_at);
        let mut replaced_bytes = None;
        if let Some(at) = index.iter().position(|entry| entry.key == item.id) {
            let replaced = index.remove(at);
            replaced_bytes = Some(item_bytes(name, &replaced));
        }
        let entry = ItemEntry { key: item.id.clone(), position, bytes: value.len() as u64 };
        let added_bytes = item_bytes(name, &entry);
        index.push(entry);

        let Occupancy { max_items, unexpired, is_overfull } = self.occupancy(name, context.now())?;
        self.changes.push(Change::ItemPut { collection: item_collection(name), key: item.id.clone(), position, value });
        self.changed_item_nodes.insert(name.to_owned());
        self.state.total_item_bytes =
            Some((total_bytes_before + added_bytes).saturating_sub(replaced_bytes.unwrap_or(0)));
        // Expired items are the oldest, so this removes them together with the surplus ones.
        self.keep_newest(name, max_items.min(unexpired))?;
        let is_new_item = replaced_bytes.is_none();
        if is_new_item && is_overfull {
            return Err(pubsub_error(Condition::Conflict, "node-full")
                .with_text(format!("The node can hold at most {max_items} items.")));
        }
        // A change that does not grow the total is allowed even while the total is over the quota.
        match self.state.total_item_bytes {
            Some(total) if total > total_bytes_before => self.check_item_quota(name, total),
            _ => Ok(()),
        }
    }

    /// Compares the number of a node's items with its limit. The node's item index must be loaded.
    fn occupancy(&self, name: &str, now: Timestamp) -> Result<Occupancy, Refusal> {
        let node = self.node(name)?;
        let index = node.item_index.as_deref().unwrap_or_default();
        let max_items = node.options.capped_number("max_items", self.profile.limits.items_max);
        let valid_positions = unexpired_positions(node, now);
        let count = index.len() as u64;
        let unexpired = index.iter().filter(|entry| valid_positions.contains(&entry.position)).count() as u64;
        // A personal node with `max_items = max` holds data such as bookmarks, so no item may be dropped silently.
        let keeps_all = self.profile.is_pep && node.options.get("max_items") == "max";
        let rejects_when_full = node.options.get("publish_node_full") == "reject";
        let is_overfull = (keeps_all && count > max_items) || (rejects_when_full && unexpired > max_items);
        Ok(Occupancy { max_items, unexpired, is_overfull })
    }

    /// The node's item index, oldest first. It is read from the store on first use.
    pub(super) async fn load_index(
        &mut self,
        context: &Context<'_>,
        name: &str,
    ) -> Result<&mut Vec<ItemEntry>, Refusal> {
        let node = self.node_mut(name)?;
        if node.item_index.is_none() {
            node.item_index = Some(context.store().item_index(&context.account.jid, &item_collection(name)).await?);
        }
        Ok(node.item_index.get_or_insert_default())
    }

    /// Removes all but the newest `count` items. The node's item index must be loaded.
    pub(super) fn keep_newest(&mut self, name: &str, count: u64) -> Result<(), Refusal> {
        let stored = self.node(name)?.item_index.as_ref().map_or(0, Vec::len);
        let excess = stored.saturating_sub(count as usize);
        self.remove_entries(name, 0..excess)
    }

    /// Removes the items in this range of the node's index, and subtracts their size from the total.
    fn remove_entries(&mut self, name: &str, range: std::ops::Range<usize>) -> Result<(), Refusal> {
        let Some(index) = &mut self.node_mut(name)?.item_index else { return Ok(()) };
        let removed: Vec<_> = index.drain(range).collect();
        let (Some(first), Some(last)) = (removed.first(), removed.last()) else { return Ok(()) };
        if let Some(total) = self.state.total_item_bytes {
            let removed_bytes = removed.iter().map(|entry| item_bytes(name, entry)).sum();
            self.state.total_item_bytes = Some(total.saturating_sub(removed_bytes));
        }
        let positions = first.position..=last.position;
        self.changes.push(Change::ItemsRemove { collection: item_collection(name), positions });
        self.changed_item_nodes.insert(name.to_owned());
        Ok(())
    }

    /// Removes all items.
    pub(super) fn clear_items(&mut self, name: &str) -> Result<(), Refusal> {
        self.node_mut(name)?.item_index = Some(Vec::new());
        // The total is computed again when it is next needed.
        self.state.total_item_bytes = None;
        self.changes.push(Change::ItemsRemove { collection: item_collection(name), positions: ALL_POSITIONS });
        self.changed_item_nodes.insert(name.to_owned());
        Ok(())
    }

    /// Deletes the items that a request names (§7.2).
    pub(super) async fn retract(
        &mut self,
        context: &mut Context<'_>,
        request: &Request<'_>,
    ) -> Result<Option<Element>, Refusal> {
        let name = request.node()?;
        let rights = self.check_write_access(context, request)?;
        let ids = requested_ids(request.action_element)?;
        let options = &self.node(name)?.options;
        if !options.is_enabled("persist_items") {
            return Err(unsupported("persistent-items"));
        }
        if ids.is_empty() {
            return Err(pubsub_error(Condition::BadRequest, "item-required"));
        }
        let requested_notify = request.action_element.attribute("notify").and_then(parse_boolean);
        let should_notify = requested_notify.unwrap_or(options.is_enabled("notify_retract"));
        for id in ids {
            self.check_ownership(context, request, rights, id).await?;
            // The first copy of a retransmitted request may have removed the item already.
            if !request.is_retransmitted {
                let index = self.load_index(context, name).await?;
                if !index.iter().any(|entry| entry.key == id) {
                    return Err(Condition::ItemNotFound.into());
                }
            }
            self.remove_item(context, name, id, should_notify).await?;
        }
        Ok(None)
    }

    /// Removes an item if it exists. With `should_notify`, the subscribers are notified even if it does not.
    pub(crate) async fn remove_item(
        &mut self,
        context: &mut Context<'_>,
        name: &str,
        id: &str,
        should_notify: bool,
    ) -> Result<(), Refusal> {
        let index = self.load_index(context, name).await?;
        if let Some(at) = index.iter().position(|entry| entry.key == id) {
            self.remove_entries(name, at..at + 1)?;
        }
        let event = Element::new(ns::PUBSUB_EVENT, "items")
            .with("node", name)
            .with_child(Element::new(ns::PUBSUB_EVENT, "retract").with("id", id));
        if should_notify { self.notify_subscribers(context, name, event).await } else { Ok(()) }
    }

    /// Deletes all items of a node (§8.5).
    pub(super) async fn purge(
        &mut self,
        context: &mut Context<'_>,
        request: &Request<'_>,
    ) -> Result<Option<Element>, Refusal> {
        let name = request.node()?;
        if self.check_write_access(context, request)? < WriteAccess::AllItems {
            return Err(Condition::Forbidden.into());
        }
        if !self.node(name)?.options.is_enabled("persist_items") {
            return Err(unsupported("persistent-items"));
        }
        self.clear_items(name)?;
        let event = Element::new(ns::PUBSUB_EVENT, "purge").with("node", name);
        self.notify_subscribers(context, name, event).await?;
        Ok(None)
    }

    /// Answers with one page of a node's items (§6.5): all of them, the newest ones, or those with the requested ids.
    pub(super) async fn retrieve_items(
        &mut self,
        context: &mut Context<'_>,
        request: &Request<'_>,
    ) -> Result<Option<Element>, Refusal> {
        let name = request.node()?;
        let ids = requested_ids(request.action_element)?;
        self.check_access(context, name, request.from).await?;
        let newest = requested_count(request.action_element)?;
        let mut entries = self.unexpired_entries(context, name).await?;
        entries.retain(|entry| ids.is_empty() || ids.contains(&entry.key.as_str()));
        if let Some(count) = newest {
            entries.drain(..entries.len().saturating_sub(count));
        }
        let (range, set) = paging::select_page(request.pubsub, &entries, |entry| (&entry.key, entry.bytes))?;
        let mut items = Vec::new();
        // Items requested by id need not be adjacent, so each is read separately.
        let items_per_read = if ids.is_empty() { usize::MAX } else { 1 };
        for run in entries[range].chunks(items_per_read) {
            if let (Some(first), Some(last)) = (run.first(), run.last()) {
                items.extend(read_items(context, name, first.position..=last.position, run.len() as u32).await?);
            }
        }
        let node = self.node(name)?;
        let items = Element::new(ns::PUBSUB, "items")
            .with("node", name)
            .with_children(items.into_iter().map(|item| item.into_element(ns::PUBSUB, node)));
        Ok(wrap_in_pubsub(items).map(|pubsub| pubsub.with_children(set)))
    }

    /// The index entries of the node's unexpired items, oldest first.
    pub(super) async fn unexpired_entries(
        &mut self,
        context: &Context<'_>,
        name: &str,
    ) -> Result<Vec<ItemEntry>, Refusal> {
        let valid_positions = unexpired_positions(self.node(name)?, context.now());
        let index = self.load_index(context, name).await?;
        Ok(index.iter().filter(|entry| valid_positions.contains(&entry.position)).cloned().collect())
    }

    /// The id of a node's newest item.
    pub(crate) async fn last_item_id(&mut self, context: &Context<'_>, name: &str) -> Result<Option<String>, Refusal> {
        if self.node(name).is_err() {
            return Ok(None);
        }
        Ok(self.unexpired_entries(context, name).await?.pop().map(|entry| entry.key))
    }

    /// Reads an item from the store by its id. Uncommitted items are not visible.
    pub(crate) async fn load_item(
        &mut self,
        context: &Context<'_>,
        name: &str,
        id: &str,
    ) -> Result<Option<Item>, Refusal> {
        let Some(entry) = self.unexpired_entries(context, name).await?.into_iter().find(|entry| entry.key == id) else {
            return Ok(None);
        };
        Ok(read_items(context, name, entry.position..=entry.position, 1).await?.pop())
    }

    /// A node's newest committed items, oldest first. A missing node has none.
    pub(crate) async fn newest_items(
        &self,
        context: &Context<'_>,
        name: &str,
        count: u32,
    ) -> Result<Vec<Item>, StoreError> {
        match self.state.nodes.get(name) {
            Some(node) => read_items(context, name, unexpired_positions(node, context.now()), count).await,
            None => Ok(Vec::new()),
        }
    }
}

/// Reads the newest `count` items within `positions` from the store, oldest first.
async fn read_items(
    context: &Context<'_>,
    name: &str,
    positions: RangeInclusive<u64>,
    count: u32,
) -> Result<Vec<Item>, StoreError> {
    let stored = context.store().items(&context.account.jid, &item_collection(name), positions, count).await?;
    stored.into_iter().map(Item::parse).collect()
}
