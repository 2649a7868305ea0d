//! Moves the setting for a renamed contact to its new address.

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Flow, Hook};
use vesta_engine::rename::Rename;
use vesta_xmpp::stanza_error::Condition;

use super::{NAMESPACE, NotificationSettings, is_setting_for};
use crate::refusal::Refusal;
use crate::xep0060_pubsub::stored::load_items;
use crate::xep0163_pep::{Pep, Publication};

#[async_trait]
impl Hook<Rename> for NotificationSettings {
    async fn on(&self, context: &mut Context<'_>, rename: &mut Rename) -> Flow {
        let is_user_account = context.routes.is_host(context.account.jid.domain());
        if !is_user_account {
            return Flow::Continue;
        }
        let outcome = move_setting(&self.0, context, rename).await;
        if let Err(refusal) = outcome {
            if refusal.error.condition == Condition::ResourceConstraint {
                return Flow::Reject(refusal.into());
            }
            // One user's full quota must not block another's rename.
            tracing::warn!(account = %context.account.jid, error = ?refusal.error, "cannot move the notification setting for a renamed contact; raise modules.pep.limits");
        }
        Flow::Continue
    }
}

/// Removes the account's settings for the old address, and publishes the newest of them under the new address.
async fn move_setting(pep: &Pep, context: &mut Context<'_>, rename: &Rename) -> Result<(), Refusal> {
    let mut items = load_items(context, &[NAMESPACE]).await?;
    items.retain(|it| is_setting_for(NAMESPACE, &it.id, &rename.old));
    let newest = items.iter().max_by_key(|it| it.published_at);
    let Some(payload) = newest.and_then(|it| it.payload.clone()) else { return Ok(()) };
    let mut nodes = pep.open_transaction(context).await?;
    let should_notify = true;
    for item in &items {
        nodes.remove_item(context, NAMESPACE, &item.id, should_notify).await?;
    }
    let publication = Publication { node: NAMESPACE, options: &[], id: rename.new.to_string(), payload };
    pep.publish(context, nodes, vec![publication]).await
}
