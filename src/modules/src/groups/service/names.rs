//! Members' names in rosters, which come from their vCards.
//!
//! A name follows the changes of administrators and directories only. A user's own change would cost a push to
//! everybody who sees the group.

use async_trait::async_trait;
use futures_util::future::try_join_all;
use vesta_engine::ClusterFeature;
use vesta_engine::StoreError;
use vesta_engine::hooks::Context;
use vesta_xmpp::{Element, Jid, StanzaError, ns};

use crate::groups::Groups;
use crate::groups::requests::Request;
use crate::groups::stored::{CONCURRENT_READS_MAX, NAME_BYTES_MAX, group_address, member_key};
use crate::xep0054_vcard::{STORAGE_KEY, SavedCard, VCardExtension};

/// A vCard's full name, with single spaces, and cut to the length of a name in rosters.
fn full_name(card: &Element) -> String {
    let text = card.child(ns::VCARD, "FN").map(Element::text).unwrap_or_default();
    let name = Vec::from_iter(text.split_whitespace()).join(" ");
    name[..name.floor_char_boundary(NAME_BYTES_MAX)].to_owned()
}

/// The name of each member. It is empty for one without a readable vCard at the group's host.
pub(super) async fn read_names(context: &Context<'_>, members: &[Jid]) -> Result<Vec<String>, StoreError> {
    let mut names = Vec::new();
    for batch in members.chunks(CONCURRENT_READS_MAX) {
        names.extend(try_join_all(Vec::from_iter(batch.iter().map(|member| read_name(context, member)))).await?);
    }
    Ok(names)
}

async fn read_name(context: &Context<'_>, member: &Jid) -> Result<String, StoreError> {
    if member.domain() != context.host.domain {
        return Ok(String::new());
    }
    let card = context.store().data(&member.to_bare(), STORAGE_KEY).await?;
    Ok(card.and_then(|card| Element::parse(&card).ok()).as_ref().map(full_name).unwrap_or_default())
}

#[async_trait]
impl VCardExtension for Groups {
    async fn before_save(&self, context: &mut Context<'_>, saved: &SavedCard<'_>) -> Result<(), StanzaError> {
        if saved.is_by_user || !context.all_routers_support(ClusterFeature::MemberNames) {
            return Ok(());
        }
        let member = Jid::from(context.account.jid.clone());
        let name = full_name(saved.public);
        // An edit of another field saves the whole vCard, with the name that the user may have chosen.
        if name == read_name(context, &member).await? {
            return Ok(());
        }
        let own_groups = self.cache.current(context).await?.query(context, |it| it.headers_of(&member)).await?;
        for header in own_groups {
            let Some(group) = group_address(&context.host.domain, Some(&header.name)) else { continue };
            let stored_name = context.store().data(&group, &member_key(&member)).await?;
            if stored_name.is_some_and(|stored| stored != name) {
                context.ask_shard(&group, Request::SetName { member: member.clone(), name: name.clone() }).await?;
            }
        }
        Ok(())
    }
}
