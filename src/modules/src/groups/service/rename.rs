//! Gives a renamed account its place in groups and shared bookmarks. The engine would move the stored values, but
//! routers, rooms and rosters must hear of it.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::DeliveryClass;
use vesta_engine::hooks::{Context, Flow, Hook};
use vesta_engine::rename::Rename;
use vesta_engine::service::Service;
use vesta_engine::shard_request::ShardRequest;
use vesta_engine::store::Change;
use vesta_xmpp::{Envelope, IqType, Jid, PresenceType, StanzaError, StanzaType};

use super::other_domains::ASKED_KEY;
use crate::groups::Groups;
use crate::groups::bookmarks::list::ENTITY_NAME;
use crate::groups::requests::Request;
use crate::groups::stored::{Header, group_address};

#[async_trait]
impl Hook<Rename> for Groups {
    async fn on(&self, context: &mut Context<'_>, rename: &mut Rename) -> Flow {
        // The hook acts in the renamed account itself, and in the entities of the groups service.
        let outcome = if context.account.jid == rename.new {
            cancel_remote_subscriptions(context, rename).await
        } else if group_address(&context.host.domain, None) == Some(context.account.jid.to_domain()) {
            self.replace_member(context, rename).await
        } else {
            Ok(())
        };
        match outcome {
            Ok(()) => Flow::Continue,
            Err(error) => Flow::Reject(error),
        }
    }
}

impl Groups {
    /// Replaces the old address by the new one in the context's entity, which is a group or holds the bookmarks.
    async fn replace_member(&self, context: &mut Context<'_>, rename: &Rename) -> Result<(), StanzaError> {
        let holds_bookmarks = context.account.jid.local() == Some(ENTITY_NAME);
        if holds_bookmarks || Header::read(context.store(), &context.account.jid).await?.is_some() {
            let request = Request::Replace { old: rename.old.clone().into(), new: rename.new.clone().into() };
            let (_is_set, payload) = request.to_iq();
            self.administer(context, &Arc::new(Envelope::iq(IqType::Set, "rename", Some(&payload)))).await?;
        }
        Ok(())
    }
}

/// Ends the old address's subscriptions with members on other servers. The account asks them again at its next login.
async fn cancel_remote_subscriptions(context: &mut Context<'_>, rename: &Rename) -> Result<(), StanzaError> {
    let Some(stored) = context.read_value(ASKED_KEY).await? else { return Ok(()) };
    let mut members =
        Vec::from_iter(String::from_utf8_lossy(&stored).lines().filter_map(|it| Jid::from_prepared(it).ok()));
    members.retain(|member| context.domain_kind(member.domain()).is_some_and(|kind| !kind.is_local()));
    for kind in [PresenceType::Unsubscribe, PresenceType::Unsubscribed] {
        let stanza = Envelope::new(StanzaType::Presence(kind)).with_from(rename.old.clone());
        context.send(DeliveryClass::Durable, stanza, &members);
    }
    Ok(context.write(vec![Change::DataRemove { key: ASKED_KEY.into() }]).await?)
}
