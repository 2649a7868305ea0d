//! Moves a renamed account's affiliation in a room, and revokes a removed one's. The engine would move or delete the
//! stored value, but the occupants must hear of it.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Flow, GranteeRemoved, Hook, Hooks, Order};
use vesta_engine::module::Module;
use vesta_engine::rename::{Rename, StoredValues};
use vesta_xmpp::{BareJid, Envelope, IqType};

use super::effects::apply_effects;
use super::module::MucService;
use crate::rename::rewrite_xml;
use crate::xep0045_muc::room::{Effects, ROOM_KEY, Room};
use crate::xep0045_muc::subscription::{Subscription, subscription_key};

pub(super) fn register(service: Arc<MucService>, hooks: &mut Hooks) {
    hooks.grantee_removed(Order::Changes, service.clone());
    hooks.account_renamed(Order::Changes, service);
    hooks.add_rename_rewriter(None, |rename, _, values| rewrite_xml(rename, values, ROOM_KEY, "maker"));
    hooks.add_rename_rewriter(None, keep_subscriber_id);
}

/// While rooms are disabled, the engine moves a subscription to the new address without the room. A subscription that
/// has no account id derives one from its address, so the id from the old address is written into it.
fn keep_subscriber_id(rename: &Rename, _: &BareJid, values: &mut StoredValues) {
    if let Some(value) = values.get_mut(&subscription_key(&rename.new))
        && let Some(subscription) = Subscription::parse(value)
    {
        *value = Subscription { account_id: Some(subscription.account_id_or(&rename.old)), ..subscription }.to_bytes();
    }
}

#[async_trait]
impl Hook<Rename> for MucService {
    async fn on(&self, context: &mut Context<'_>, rename: &mut Rename) -> Flow {
        self.update_room(context, |room| room.rename_account(&rename.old, &rename.new)).await
    }
}

#[async_trait]
impl Hook<GranteeRemoved> for MucService {
    async fn on(&self, context: &mut Context<'_>, removed: &mut GranteeRemoved) -> Flow {
        self.update_room(context, |room| room.revoke_account(&removed.account)).await
    }
}

impl MucService {
    /// Applies `change` if the context is that of a room.
    async fn update_room(&self, context: &mut Context<'_>, change: impl FnOnce(&mut Room) -> Effects) -> Flow {
        let jid = context.account.jid.clone();
        let is_in_room_service = context.hooks.claimed_domains(self.name()).any(|domain| domain == jid.domain());
        if !is_in_room_service {
            return Flow::Continue;
        }
        // Loading a room and applying effects need the stanza that caused them. There is none, so this stands in.
        let request = Arc::new(Envelope::iq(IqType::Set, "rename", None).with_from(jid.to_domain()).with_to(jid));
        let update = async {
            let Some(mut room) = self.load(context, &request).await? else { return Ok(()) };
            let effects = change(&mut room);
            apply_effects(self, context, room, &request, effects).await
        };
        match update.await {
            Ok(()) => Flow::Continue,
            Err(error) => Flow::Reject(error),
        }
    }
}
