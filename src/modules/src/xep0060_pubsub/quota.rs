//! Enforces the quota `bytes_max`, which covers everything that is stored for an account's nodes, or for one node of
//! the service.
//!
//! Items and nodes count together. Members have a separate quota of the same size, so that subscribers cannot keep an
//! owner from publishing.
//!
//! In PEP, [essential nodes](Transaction::is_essential) have a reserve beyond the quotas, so that other nodes cannot
//! break encryption or bookmarks. Movim, for example, creates a node for each post.

use vesta_engine::hooks::Context;
use vesta_engine::store::ItemEntry;

use super::errors::quota_exceeded;
use super::lifecycle::too_many_nodes;
use super::node::{Member, Node, item_collection};
use super::transaction::Transaction;
use crate::refusal::Refusal;

/// The beginnings of the names of the nodes with encryption keys.
const KEY_NODE_PREFIXES: [&str; 3] = ["eu.siacs.conversations.axolotl.", "urn:xmpp:omemo:", "urn:xmpp:openpgp:"];
/// The beginnings of the names of the other essential nodes, beside those that have a preset.
const PROFILE_NODE_PREFIXES: [&str; 3] = ["http://jabber.org/protocol/nick", "urn:xmpp:avatar:", "urn:xmpp:vcard4"];

fn has_prefix(node: &str, prefixes: &[&str]) -> bool {
    prefixes.iter().any(|prefix| node.starts_with(prefix))
}

/// The bytes that an item counts towards the quota, as in [`Store::item_bytes`](vesta_engine::Store::item_bytes).
pub(super) fn item_bytes(node: &str, entry: &ItemEntry) -> u64 {
    (item_collection(node).len() + entry.key.len()) as u64 + entry.bytes
}

/// The size in bytes of the stored nodes and members, excluding items.
#[derive(Clone, Copy)]
pub(super) struct MetadataSize {
    node_bytes: u64,
    member_bytes: u64,
}

impl Transaction<'_> {
    /// Whether a PEP node holds encryption keys, the profile, bookmarks or settings.
    fn is_essential(&self, node: &str) -> bool {
        self.profile.is_pep
            && (has_prefix(node, &KEY_NODE_PREFIXES)
                || has_prefix(node, &PROFILE_NODE_PREFIXES)
                || self.profile.presets.iter().any(|(name, _)| *name == node))
    }

    /// Checks that an account may have a further PEP node. Essential nodes and the others are counted separately.
    pub(super) fn check_node_count(&self, node: &str) -> Result<(), Refusal> {
        let limit = self.profile.limits.nodes_per_account;
        let is_essential = self.is_essential(node);
        let count = self.state.nodes.keys().filter(|name| self.is_essential(name) == is_essential).count();
        if count as u64 >= limit {
            return Err(too_many_nodes(limit, "An account"));
        }
        Ok(())
    }

    fn node_bytes(&self) -> u64 {
        self.state.nodes.iter().map(|(name, node)| (name.len() + node.options.stored_bytes()) as u64).sum()
    }

    pub(super) fn metadata_size(&self) -> MetadataSize {
        let subscriptions =
            |member: &Member| member.subscriptions.iter().map(|it| it.jid.as_str().len()).sum::<usize>();
        let members = |(name, node): (&String, &Node)| {
            node.members
                .iter()
                .map(|(jid, member)| name.len() + jid.as_str().len() + subscriptions(member))
                .sum::<usize>()
        };
        MetadataSize {
            node_bytes: self.node_bytes(),
            member_bytes: self.state.nodes.iter().map(members).sum::<usize>() as u64,
        }
    }

    /// Returns the total size of all items in bytes, and loads it from the store if it is not cached.
    pub(super) async fn load_total_item_bytes(&mut self, context: &Context<'_>) -> Result<u64, Refusal> {
        match self.state.total_item_bytes {
            Some(bytes) => Ok(bytes),
            None => {
                let bytes = context.store().item_bytes(&context.account.jid).await?;
                self.state.total_item_bytes = Some(bytes);
                Ok(bytes)
            }
        }
    }

    /// Checks that the nodes and their items fit into the quota after a change to `node`. `bytes` is the total size of
    /// the items in all nodes of this transaction.
    pub(super) fn check_item_quota(&self, node: &str, bytes: u64) -> Result<(), Refusal> {
        let limit = self.profile.limits.bytes_max;
        // Keys have the larger reserve, so that there is still room for keys when avatars have filled the quota.
        let reserve = if !self.is_essential(node) {
            0
        } else if has_prefix(node, &KEY_NODE_PREFIXES) {
            limit / 8
        } else {
            limit / 16
        };
        if bytes + self.node_bytes() > limit.saturating_add(reserve) {
            Err(quota_exceeded(format!(
                "The items, with their ids and nodes, would exceed the quota of {limit} bytes."
            )))
        } else {
            Ok(())
        }
    }

    /// Refuses a request that has grown the nodes or the members past the quota. Shrinking is allowed even while over
    /// the quota.
    pub(super) async fn check_metadata_growth(
        &mut self,
        context: &Context<'_>,
        node: &str,
        before: MetadataSize,
    ) -> Result<(), Refusal> {
        let after = self.metadata_size();
        let limit = self.profile.limits.bytes_max;
        let members_have_grown = after.member_bytes > before.member_bytes;
        if members_have_grown && after.member_bytes > limit {
            return Err(quota_exceeded(format!("The subscriptions and affiliations would exceed {limit} bytes.")));
        }
        if after.node_bytes > before.node_bytes {
            let bytes = self.load_total_item_bytes(context).await?;
            self.check_item_quota(node, bytes)?;
        }
        Ok(())
    }
}
