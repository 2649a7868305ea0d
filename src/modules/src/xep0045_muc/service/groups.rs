//! Supplies a room with the current members of its groups, and handles the requests that change its groups.

use vesta_engine::ClusterFeature;
use vesta_engine::hooks::Context;
use vesta_engine::shard_request::Encoded;
use vesta_xmpp::payload::muc::{Affiliation, admin};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Jid, StanzaError};

use super::module::MucService;
use crate::groups::{GroupChanged, ReferenceRequest, read_users, upgrade_pending_error};
use crate::xep0045_muc::mucsub;
use crate::xep0045_muc::requests::GroupAffiliation;
use crate::xep0045_muc::room::{Effects, Room};

/// The most members of a group of all accounts in one affiliation list, which must fit into a stanza.
const LISTED_ACCOUNTS_MAX: u32 = 10_000;

/// Answers a request for the users with a role or an affiliation. The room does not know the members of a group of all
/// accounts, so they are read for a list that includes them.
pub(super) async fn list_users(
    context: &Context<'_>,
    room: &Room,
    requester: &Jid,
    payload: &Element,
) -> Result<Element, StanzaError> {
    let query = admin::Query::parse(payload)?;
    let accounts = if room.lists_all_accounts(requester, &query) {
        read_users(context.store(), &context.host.domain, None, LISTED_ACCOUNTS_MAX).await?
    } else {
        Vec::new()
    };
    Ok(room.list_admin_items(requester, &query, &accounts)?.to_element())
}

impl MucService {
    /// Applies the changes that the room's groups have had since its last event.
    pub(super) async fn refresh_groups(&self, context: &Context<'_>, room: &mut Room) -> Result<Effects, StanzaError> {
        let mut current = Vec::new();
        for (name, affiliation) in &room.groups.affiliations {
            // While the groups module is disabled, nobody keeps the groups current. Only bans then stay in force.
            let is_in_force = *affiliation == Affiliation::Outcast || context.hooks.has_module("groups");
            if is_in_force && let Some(group) = self.groups.members(context, name).await? {
                current.push((*affiliation, group));
            }
        }
        let mut effects = Effects::default();
        // Former administrators leave first, because the groups' changes are announced to everybody in the room.
        if std::mem::take(&mut room.has_former_administrators) {
            effects = review_access(context, room, effects).await?;
        }
        effects = effects.merge(room.apply_groups(current));
        review_access(context, room, effects).await
    }

    /// Handles an administrator's or a group's request. Returns `None` if `payload` is not about groups.
    pub(super) async fn handle_group_request(
        &self,
        context: &Context<'_>,
        room: &mut Room,
        payload: &Element,
    ) -> Result<Option<Effects>, StanzaError> {
        let is_set = true;
        if let Some(ReferenceRequest::GroupRenamed { old, new }) = ReferenceRequest::decode(is_set, payload) {
            return self.rename_group(context, room, old, new).await.map(Some);
        }
        let grant = match (GroupAffiliation::decode(payload), GroupChanged::decode(payload)) {
            (Some(_), _) if !context.all_routers_support(ClusterFeature::GroupAffiliations) => {
                return Err(upgrade_pending_error(context));
            }
            (Some(grant), _) => grant,
            // A deleted group loses its affiliation.
            (_, Some(GroupChanged { name, is_deleted: true })) => {
                GroupAffiliation { group: name, affiliation: Affiliation::None }
            }
            // The group's members have changed. Loading the room has already applied that change.
            (None, Some(_)) => return Ok(Some(Effects::default())),
            (None, None) => return Ok(None),
        };
        if grant.affiliation != Affiliation::None && self.groups.members(context, &grant.group).await?.is_none() {
            let notice = notice!("group-not-found", "There is no group {name:?}.", name = grant.group);
            return Err(context.refusal(Condition::NotAcceptable, notice.at("group")));
        }
        room.groups.set(&grant).map_err(|it| it.explain(context))?;
        let mut effects = self.refresh_groups(context, room).await?;
        effects.store_changes.push(grant.to_store_change());
        Ok(Some(effects))
    }

    /// Moves the affiliation of the group `old`, if it has one, to the group's new name.
    async fn rename_group(
        &self,
        context: &Context<'_>,
        room: &mut Room,
        old: String,
        new: String,
    ) -> Result<Effects, StanzaError> {
        let Some(affiliation) = room.groups.affiliations.remove(&old) else { return Ok(Effects::default()) };
        room.groups.affiliations.insert(new.clone(), affiliation);
        let mut effects = self.refresh_groups(context, room).await?;
        effects.store_changes.push(GroupAffiliation { group: old, affiliation: Affiliation::None }.to_store_change());
        effects.store_changes.push(GroupAffiliation { group: new, affiliation }.to_store_change());
        Ok(effects)
    }
}

/// If a review is due, adds the removal of those who may no longer be in the room to `effects`: former administrators,
/// subscribers who have lost their affiliation, and the users whom the host's address policies no longer admit.
async fn review_access(context: &Context<'_>, room: &mut Room, mut effects: Effects) -> Result<Effects, StanzaError> {
    if room.subscribers.needs_review {
        effects = effects.merge(room.review_administrators());
        effects = effects.merge(room.remove_unless(|user| context.admits(user)));
    }
    mucsub::requests::review(context, room, &mut effects).await?;
    Ok(effects)
}
