//! Supplies a room with the current members of its groups, and handles the requests that change its groups.

use vesta_engine::ClusterFeature;
use vesta_engine::hooks::Context;
use vesta_engine::shard_request::Encoded;
use vesta_xmpp::payload::muc::Affiliation;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, StanzaError};

use super::module::MucService;
use crate::groups::{GroupChanged, ReferenceRequest, upgrade_pending_error};
use crate::xep0045_muc::mucsub;
use crate::xep0045_muc::requests::GroupAffiliation;
use crate::xep0045_muc::room::{Effects, Room};

impl MucService {
    /// Applies the changes that the room's groups have had since its last event.
    pub(super) async fn refresh_groups(&self, context: &Context<'_>, room: &mut Room) -> Result<Effects, StanzaError> {
        let mut current = Vec::new();
        for (name, affiliation) in &room.groups.affiliations {
            // While the module is disabled, nobody keeps the groups current. Only bans then stay in force.
            if *affiliation == Affiliation::Outcast || context.hooks.has_module("groups") {
                current.extend(self.groups.group(context, name).await?.map(|group| (*affiliation, group)));
            }
        }
        let mut effects = room.apply_groups(current);
        if room.subscribers.needs_review {
            effects = effects.merge(room.remove_unless(|user| context.hooks.admits(user)));
        }
        mucsub::requests::review(context, room, &mut effects).await?;
        Ok(effects)
    }

    /// Handles an administrator's or a group's request. Returns `None` if `payload` is not about groups.
    pub(super) async fn handle_group_request(
        &self,
        context: &Context<'_>,
        room: &mut Room,
        payload: &Element,
    ) -> Result<Option<Effects>, StanzaError> {
        if let Some(ReferenceRequest::GroupRenamed { old, new }) = ReferenceRequest::decode(true, payload) {
            let Some(affiliation) = room.groups.affiliations.remove(&old) else { return Ok(Some(Effects::default())) };
            room.groups.affiliations.insert(new.clone(), affiliation);
            let mut effects = self.refresh_groups(context, room).await?;
            let grants = [(old, Affiliation::None), (new, affiliation)];
            effects
                .store_changes
                .extend(grants.map(|(group, affiliation)| GroupAffiliation { group, affiliation }.to_store_change()));
            return Ok(Some(effects));
        }
        let grant = match (GroupAffiliation::decode(payload), GroupChanged::decode(payload)) {
            (Some(_), _) if !context.all_routers_support(ClusterFeature::GroupAffiliations) => {
                return Err(upgrade_pending_error(context));
            }
            (Some(grant), _) => grant,
            (_, Some(GroupChanged { name, is_deleted: true })) => {
                GroupAffiliation { group: name, affiliation: Affiliation::None }
            }
            // The group's members have changed. Loading the room has already applied that change.
            (None, Some(_)) => return Ok(Some(Effects::default())),
            (None, None) => return Ok(None),
        };
        if grant.affiliation != Affiliation::None && self.groups.group(context, &grant.group).await?.is_none() {
            let notice = notice!("group-not-found", "There is no group {name:?}.", name = grant.group);
            return Err(context.refusal(Condition::NotAcceptable, notice.at("group")));
        }
        room.groups.set(&grant).map_err(|it| it.explain(context))?;
        let mut effects = self.refresh_groups(context, room).await?;
        effects.store_changes.push(grant.to_store_change());
        Ok(Some(effects))
    }
}
