//! Sends a node's newest item to a new subscriber, or to a resource that has become available (§6.1.7).
//!
//! Every login asks each contact for the newest items of several nodes, so a node caches the finished notification
//! until its items or options change. For a node that stores no items, this cache is the only copy.

use bytes::Bytes;
use vesta_engine::hooks::Context;
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::payload::delay::Delay;
use vesta_xmpp::{Element, Flags, Jid, MessageType, ns};

use super::access::Access;
use super::items::{Item, unexpired_positions};
use super::node::{LastItem, Node};
use super::notifications::Notification;
use super::transaction::Transaction;
use crate::refusal::Refusal;

/// The byte budget for the last published items that one account sends to a resource that becomes available.
const LAST_ITEMS_SENT_BYTES_MAX: usize = 256 << 10;
/// The maximum total size in bytes of the last published items that one account caches. One item may take half of it.
/// Items that do not fit are read from the store each time.
const LAST_ITEMS_CACHE_BYTES_MAX: usize = 32 << 10;

impl Transaction<'_> {
    /// Sends a node's newest item to a resource that has become available, if the node is configured to do so and the
    /// resource has access.
    pub(crate) async fn send_last_item_on_presence(
        &mut self,
        context: &mut Context<'_>,
        name: &str,
        to: &Jid,
    ) -> Result<(), Refusal> {
        let sends_on_presence =
            self.options(name).is_some_and(|options| options.get("send_last_published_item") == "on_sub_and_presence");
        let queued_bytes: usize = self.notifications.iter().map(|it| it.message.content_size()).sum();
        if sends_on_presence
            && queued_bytes < LAST_ITEMS_SENT_BYTES_MAX
            && self.read_access_for(context, name, to).await? == Access::Granted
        {
            self.send_last_item(context, name, to).await?;
        }
        Ok(())
    }

    /// Sends the newest item with its time of publication, unless the node's or the subscription's options disable
    /// that.
    pub(super) async fn send_last_item(&mut self, context: &Context<'_>, name: &str, to: &Jid) -> Result<(), Refusal> {
        let node = self.node(name)?;
        let now = context.now();
        let is_muted = node.subscription(to, now).is_some_and(|it| !it.delivery_enabled);
        if node.options.get("send_last_published_item") == "never"
            || !node.options.is_enabled("deliver_notifications")
            || is_muted
        {
            return Ok(());
        }
        let unexpired = unexpired_positions(node, now);
        let Some(item) = self.last_item(context, name).await? else { return Ok(()) };
        // An item's position is its time of publication in microseconds.
        let position = item.published_at.0 * 1_000;
        if unexpired.contains(&position) {
            let mut message = Notification::build_message(self.address.clone(), MessageType::Headline, item.content);
            // Flagged as part of a burst that the client need not read at once, because a login triggers one such
            // message for each contact and node.
            message.flags.set(Flags::BULK);
            self.notifications.push(Notification {
                node: name.to_owned(),
                message,
                recipients: vec![to.clone()],
                actor: item.publisher,
                pep_contacts: Default::default(),
            });
        }
        Ok(())
    }

    /// The node's newest committed item, which may have expired since it was cached.
    async fn last_item(&mut self, context: &Context<'_>, name: &str) -> Result<Option<LastItem>, Refusal> {
        let node = self.node(name)?;
        let module = if self.profile.is_pep { "pep" } else { "pubsub" };
        // The cache also remembers that a node has no item, as `Some(None)`.
        if let Some(cached) = &node.last_item {
            context.count_event(module, "last_item_hit", 1);
            return Ok(cached.clone());
        }
        context.count_event(module, "last_item_miss", 1);
        let item = self.newest_items(context, name, 1).await?.pop().map(|item| serialize_last_item(item, name, node));
        if self.fits_cache(item.as_ref().map_or(0, |item| item.content.len())) {
            self.node_mut(name)?.last_item = Some(item.clone());
        }
        Ok(item)
    }

    /// Whether the cache has space for another item of this size.
    fn fits_cache(&self, bytes: usize) -> bool {
        let cached_bytes: usize = self.state.nodes.values().map(Node::last_item_bytes).sum();
        bytes <= LAST_ITEMS_CACHE_BYTES_MAX / 2 && cached_bytes + bytes <= LAST_ITEMS_CACHE_BYTES_MAX
    }

    /// Remembers the newest item of a node that stores none.
    pub(super) fn cache_unstored_item(&mut self, name: &str, item: Item) -> Result<(), Refusal> {
        let node = self.node_mut(name)?;
        node.last_item = None;
        if node.options.get("send_last_published_item") != "never" {
            let item = serialize_last_item(item, name, node);
            if self.fits_cache(item.content.len()) {
                self.node_mut(name)?.last_item = Some(Some(item));
            }
        }
        Ok(())
    }

    /// Drops the cached last items that this transaction makes out of date.
    pub(super) fn invalidate_last_items(&mut self) {
        for (name, node) in &mut self.state.nodes {
            // `has_node_changes` does not say which node has changed, so it invalidates every node that can reload its
            // item. A node that stores no items keeps its cache, which is the only copy.
            let is_stored = node.options.is_enabled("persist_items");
            if (self.has_node_changes && is_stored) || self.changed_item_nodes.contains(name) {
                node.last_item = None;
            }
        }
    }
}

/// Serializes the content of the notification for a node's newest item: the event, and its time as a delay.
fn serialize_last_item(item: Item, name: &str, node: &Node) -> LastItem {
    let published_at = item.published_at;
    let publisher = Jid::parse(&item.publisher).ok();
    let mut content = Vec::new();
    let items = Element::new(ns::PUBSUB_EVENT, "items")
        .with("node", name)
        .with_child(item.into_element(ns::PUBSUB_EVENT, node));
    Element::new(ns::PUBSUB_EVENT, "event").with_child(items).write(&mut content, ns::CLIENT);
    Delay { from: None, stamp: DateTime::from_unix_ms(published_at.0), reason: None }
        .to_element()
        .write(&mut content, ns::CLIENT);
    // Copied, so that the cache holds no spare capacity.
    LastItem { published_at, publisher, content: Bytes::copy_from_slice(&content) }
}
