//! Keeps PEP nodes in sync with legacy formats of the same data, such as vCard photos and XEP-0048 bookmarks.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::Context;
use vesta_engine::{Account, StoreError};
use vesta_xmpp::Element;
use vesta_xmpp::stanza_error::Condition;

use super::{NodeOverlay, Pep};
use crate::entity::parse_stored_xml;
use crate::refusal::Refusal;
use crate::xep0060_pubsub::{Item, Notification, Preset, Transaction};

/// The default node options, legacy data imports and node-to-node mirroring rules that other modules register with PEP.
#[derive(Default)]
pub(crate) struct Conversions {
    /// The default options, by node name.
    pub(crate) presets: Vec<(&'static str, Preset)>,
    pub(crate) imports: Vec<LegacyImport>,
    pub(crate) mirrors: Vec<NodeMirror>,
    pub(crate) derived_caches: Vec<DerivedCache>,
    pub(crate) overlays: Vec<Arc<dyn NodeOverlay>>,
    /// The observers, by node name.
    pub(crate) publish_observers: Vec<(&'static str, Arc<dyn PublishObserver>)>,
    pub(crate) item_checks: Vec<ItemCheck>,
    /// The nodes to which users cannot publish.
    pub(crate) read_only_nodes: Vec<&'static str>,
}

/// Acts on the items that an account's own clients publish to a node.
#[async_trait]
pub(crate) trait PublishObserver: Send + Sync {
    /// Called once the `<item/>` is stored. If this fails, the client gets the error, and can publish the item again.
    async fn published(&self, context: &mut Context<'_>, item: &Element) -> Result<(), StoreError>;
}

/// A node, and the function that drops the cache that another module derives from its items.
pub(crate) type DerivedCache = (&'static str, fn(&mut Account));

/// A node, and the function that says why an `<item/>` from the account's own client is invalid.
pub(crate) type ItemCheck = (&'static str, fn(&Element) -> Result<(), &'static str>);

/// An item that the server publishes for the user.
pub(crate) struct Publication {
    pub(crate) node: &'static str,
    /// The options, if the node has to be created.
    pub(crate) options: Preset,
    pub(crate) id: String,
    pub(crate) payload: Element,
}

/// A one-time conversion of an account's legacy data, such as its vCard photo, into PEP items, run when its nodes are
/// first used. The legacy data stays in the store.
pub(crate) struct LegacyImport {
    pub(crate) storage_key: &'static str,
    pub(crate) convert: fn(&Element) -> Vec<Publication>,
}

/// The ids and payloads that a node should have.
pub(crate) type NodeContents = Vec<(String, Element)>;

/// A rule that updates `target_node` whenever the items of `source_node` change.
pub(crate) struct NodeMirror {
    pub(crate) source_node: &'static str,
    pub(crate) target_node: &'static str,
    /// Computes the target's new contents from the items of the source and of the target. `None` leaves the target
    /// unchanged.
    pub(crate) convert: fn(&[Item], &[Item]) -> Option<NodeContents>,
}

impl Pep {
    /// Opens a transaction on the account's nodes. On first use, imports the account's legacy data.
    pub(crate) async fn open_transaction(&self, context: &mut Context<'_>) -> Result<Transaction<'_>, Refusal> {
        let nodes = Transaction::open(context, &self.profile).await?;
        let mut values = Vec::new();
        if nodes.is_new() {
            for import in self.conversions.imports.iter() {
                if let Some(value) = context.read_value(import.storage_key).await? {
                    values.push((import, value));
                }
            }
        }
        if values.is_empty() {
            return Ok(nodes);
        }
        // Corrupt legacy data is skipped here. The module that owns the data reports the corruption.
        let publications = values
            .iter()
            .flat_map(|(import, value)| parse_stored_xml(value).map(|it| (import.convert)(&it)).unwrap_or_default())
            .collect();
        // The import commits `nodes`, so the caller gets a new transaction.
        Box::pin(self.import_legacy_items(context, nodes, publications)).await?;
        Ok(Transaction::open(context, &self.profile).await?)
    }

    /// Stores the converted items, and marks the account so that the import does not run again.
    async fn import_legacy_items(
        &self,
        context: &mut Context<'_>,
        mut nodes: Transaction<'_>,
        publications: Vec<Publication>,
    ) -> Result<(), Refusal> {
        match put_items(context, &mut nodes, publications).await {
            // This condition means that the store is temporarily unavailable, so the warning below does not apply.
            Err(refusal) if refusal.error.condition == Condition::ResourceConstraint => return Err(refusal),
            Err(Refusal { error, .. }) => {
                tracing::warn!(account = %context.account.jid, ?error, "cannot import bookmarks or an avatar into PEP; raise modules.pep.limits");
                return Err(error.into());
            }
            Ok(()) => nodes.mark_initialized(),
        }
        // The imported data is not new, so no notifications are sent.
        self.commit_one(context, nodes).await?;
        Ok(())
    }

    /// Publishes items for the user, in one write.
    pub(crate) async fn publish(
        &self,
        context: &mut Context<'_>,
        mut nodes: Transaction<'_>,
        publications: Vec<Publication>,
    ) -> Result<(), Refusal> {
        put_items(context, &mut nodes, publications).await?;
        self.commit_and_notify(context, nodes).await
    }

    /// Drops the caches that a transaction outdates, and commits it.
    async fn commit_one(
        &self,
        context: &mut Context<'_>,
        nodes: Transaction<'_>,
    ) -> Result<Vec<Notification>, StoreError> {
        for (node, drop_cache) in &self.conversions.derived_caches {
            if nodes.changed_item_nodes.contains(*node) {
                drop_cache(context.account);
            }
        }
        nodes.commit(context).await
    }

    /// Commits a transaction, then updates the nodes that mirror its changed nodes. Appends each successful commit's
    /// notifications to `notifications`.
    pub(crate) async fn commit(
        &self,
        context: &mut Context<'_>,
        nodes: Transaction<'_>,
        notifications: &mut Vec<Notification>,
    ) -> Result<(), Refusal> {
        let mirrors: Vec<_> = self
            .conversions
            .mirrors
            .iter()
            .filter(|mirror| nodes.changed_item_nodes.contains(mirror.source_node))
            .collect();
        notifications.extend(self.commit_one(context, nodes).await?);
        for mirror in mirrors {
            let mut nodes = Transaction::open(context, &self.profile).await?;
            Box::pin(update_mirror(context, &mut nodes, mirror)).await?;
            notifications.extend(self.commit_one(context, nodes).await?);
        }
        Ok(())
    }
}

/// Adds the items to a transaction, and creates their nodes where necessary. Does not commit.
async fn put_items(
    context: &mut Context<'_>,
    nodes: &mut Transaction<'_>,
    publications: Vec<Publication>,
) -> Result<(), Refusal> {
    let owner = context.account.jid.clone();
    for Publication { node, options, id, payload } in publications {
        nodes.ensure_node(context, node, options)?;
        nodes.put_item(context, node, &id, Some(payload), &owner).await?;
    }
    Ok(())
}

/// Removes the target node's items that the mirror no longer wants, and publishes those that are new or changed.
async fn update_mirror(
    context: &mut Context<'_>,
    nodes: &mut Transaction<'_>,
    mirror: &NodeMirror,
) -> Result<(), Refusal> {
    let source = nodes.newest_items(context, mirror.source_node, u32::MAX).await?;
    let target = nodes.newest_items(context, mirror.target_node, u32::MAX).await?;
    let Some(mut wanted) = (mirror.convert)(&source, &target) else { return Ok(()) };
    let should_notify = true;
    for item in target.iter().filter(|item| !wanted.iter().any(|(id, _)| *id == item.id)) {
        nodes.remove_item(context, mirror.target_node, &item.id, should_notify).await?;
    }
    let is_unchanged =
        |id: &str, payload: &Element| target.iter().any(|item| item.id == id && item.payload.as_ref() == Some(payload));
    wanted.retain(|(id, payload)| !is_unchanged(id, payload));
    let publications = wanted
        .into_iter()
        .map(|(id, payload)| Publication { node: mirror.target_node, options: &[], id, payload })
        .collect();
    put_items(context, nodes, publications).await
}
