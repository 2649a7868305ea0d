//! Moves an account's item about a renamed contact, in a node whose item ids are the contacts' addresses.

use vesta_engine::hooks::{Context, Flow};
use vesta_engine::rename::Rename;
use vesta_xmpp::BareJid;
use vesta_xmpp::stanza_error::Condition;

use super::{Pep, Publication};
use crate::refusal::Refusal;
use crate::xep0060_pubsub::stored::load_items;

impl Pep {
    /// Handles a rename for one such node of the context's account.
    pub(crate) async fn follow_rename(&self, context: &mut Context<'_>, node: &'static str, rename: &Rename) -> Flow {
        let is_user_account = context.routes.is_host(context.account.jid.domain());
        if !is_user_account {
            return Flow::Continue;
        }
        if let Err(refusal) = self.move_item(context, node, rename).await {
            if refusal.error.condition == Condition::ResourceConstraint {
                return Flow::Reject(refusal.into());
            }
            // One user's full quota must not block another's rename.
            tracing::warn!(account = %context.account.jid, node, error = ?refusal.error, "cannot move the item for a renamed contact; raise modules.pep.limits");
        }
        Flow::Continue
    }

    /// Removes the items for the old address, in any spelling, and publishes the newest of them under the new address.
    async fn move_item(&self, context: &mut Context<'_>, node: &'static str, rename: &Rename) -> Result<(), Refusal> {
        let mut items = load_items(context, &[node]).await?;
        items.retain(|item| BareJid::parse(&item.id).is_ok_and(|contact| contact == rename.old));
        let newest = items.iter().max_by_key(|it| it.published_at);
        let Some(payload) = newest.and_then(|it| it.payload.clone()) else { return Ok(()) };
        let mut nodes = self.open_transaction(context).await?;
        let should_notify = true;
        for item in &items {
            nodes.remove_item(context, node, &item.id, should_notify).await?;
        }
        let publication = Publication { node, options: &[], id: rename.new.to_string(), payload };
        self.publish(context, nodes, vec![publication]).await
    }
}
