//! Tells routers, rooms and online accounts of a stored change.
//!
//! The change is recorded under [`PENDING_CHANGE_KEY`] in the transaction that makes it, until all of them have been
//! told. A job publishes it again after a failure.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use vesta_engine::ClusterFeature;
use vesta_engine::hooks::Context;
use vesta_engine::shard_request::ShardRequest;
use vesta_engine::store::Change;
use vesta_notice::notice;
use vesta_xmpp::StanzaError;
use vesta_xmpp::stanza_error::Condition;

use super::bookmarks::{forget_group, signal_moved_members};
use super::notices::{self, Related};
use crate::entity::{hash_name, values_by_account};
use crate::groups::cache::{GroupCache, HostGroups};
use crate::groups::change::{PENDING_CHANGE_KEY, PendingChange};
use crate::groups::loading::Cause;
use crate::groups::requests::{GroupChanged, LedShards, member_list};
use crate::groups::stored::{LoadedGroup, MEMBER_KEY_PREFIX, Sharing, parse_members};

pub(crate) const NOTICE_SIGNAL: &str = "group-notice";
/// The signal that routers before protocol version 7 send and understand. It lists members, who all see each other.
pub(crate) const LEGACY_SIGNAL: &str = "group";
pub(crate) const REFERENCE_KEY_PREFIX: &str = "group-reference:";
const CONCURRENT_ROOMS_MAX: usize = 32;

/// A room that has a value under this key is sent [`GroupChanged`] for the group.
pub(crate) fn reference_key(group: &str) -> String {
    [REFERENCE_KEY_PREFIX, &hash_name(group)].concat()
}

pub(crate) fn upgrade_pending_error(context: &Context<'_>) -> StanzaError {
    let notice = notice!("groups-need-upgrade", "this use of groups is possible once all routers are upgraded");
    context.refusal(Condition::NotAllowed, notice)
}

pub(crate) fn unreachable_router_error(context: &Context<'_>) -> StanzaError {
    let notice = notice!(
        "group-change-pending",
        "the change is saved, but a router does not answer; it is told again every few seconds"
    );
    context.refusal(Condition::ResourceConstraint, notice)
}

impl PendingChange {
    /// Publishes the change in the group's context. An unreachable router or room does not keep the others from
    /// learning of it.
    pub(crate) async fn publish(&self, context: &mut Context<'_>, cache: &GroupCache) -> Result<(), StanzaError> {
        let groups = cache.current(context).await?;
        let after = self.group_after(context, &groups).await?;
        let before = self.group_before(context, after.as_ref()).await?;
        let event = GroupChanged { name: self.before.name.clone(), is_deleted: after.is_none() };
        // From here on, a deleted group is one without members.
        let after = after.unwrap_or_default();
        if context.all_routers_support(ClusterFeature::GroupSignals) {
            self.announce(context, &groups, &event, &before, &after).await?;
        } else {
            signal_members(context, &before, &after);
        }
        context.count_event("groups", "published", 1);
        if event.is_deleted {
            Ok(context.remove_entity().await?)
        } else {
            Ok(context.write(vec![Change::DataRemove { key: PENDING_CHANGE_KEY.into() }]).await?)
        }
    }

    /// Reloads the group, and returns its version after the change. `None` if the group was deleted.
    async fn group_after(
        &self,
        context: &Context<'_>,
        groups: &HostGroups,
    ) -> Result<Option<LoadedGroup>, StanzaError> {
        let name = &self.before.name;
        let Some(header) = groups.reload(context.store(), name, Cause::Announcement).await? else { return Ok(None) };
        let stays_hidden = header.sharing == Sharing::Nobody && self.before.sharing == Sharing::Nobody;
        if stays_hidden {
            // Nobody sees a hidden group, so its change does not concern the members who stay. They are left out.
            return Ok(Some(LoadedGroup::new(&context.host.domain, header, self.added.clone())));
        }
        let group = groups.query(context, |it| it.group(name)).await?.ok_or(Condition::ItemNotFound)?;
        Ok(Some(group))
    }

    /// Reconstructs the group's version before the change. `after` is `None` if the group was deleted.
    async fn group_before(
        &self,
        context: &Context<'_>,
        after: Option<&LoadedGroup>,
    ) -> Result<LoadedGroup, StanzaError> {
        let members = match after {
            Some(group) => {
                let kept = group.members() - &self.added;
                &kept | &self.removed
            }
            // The members of a deleted group are stored until its deletion is published.
            None => {
                let values = context.store().data_with_prefix(&context.account.jid, MEMBER_KEY_PREFIX).await?;
                parse_members(&context.account.jid, values)?.into_keys().collect()
            }
        };
        Ok(LoadedGroup::new(&context.host.domain, self.before.clone().into(), members))
    }

    /// Tells the other routers, the online accounts and the rooms. If a router or a room has not answered, fails after
    /// all others have been told.
    async fn announce(
        &self,
        context: &Context<'_>,
        groups: &HostGroups,
        event: &GroupChanged,
        before: &LoadedGroup,
        after: &LoadedGroup,
    ) -> Result<(), StanzaError> {
        let has_told_routers = tell_other_routers(context, event).await;
        let related = groups.query(context, |it| Related::find(it, &before.header, &after.header)).await?;
        let notices = notices::plan(&context.host.domain, &related, before, after, &self.renamed);
        for (mut to, notice) in notices {
            // Members on other domains are dropped from the audience, because only this host's accounts get notices.
            to.exceptions.retain(|it| it.domain() == context.host.domain);
            for part in notice.encode() {
                context.signal_audience(NOTICE_SIGNAL, &after.header.version, part, to.clone()).await?;
            }
        }
        let has_told_rooms = tell_rooms(context, event).await?;
        // Rooms come first, because a client joins as soon as it gets a bookmark.
        signal_moved_members(context, &groups.bookmarks(), before, after).await?;
        if !(has_told_rooms && has_told_routers) {
            return Err(unreachable_router_error(context));
        }
        if event.is_deleted {
            forget_group(context, &event.name).await?;
        }
        Ok(())
    }
}

/// Sends a request to the groups service once on each other router that leads a shard. Returns whether all have
/// answered.
pub(crate) async fn tell_other_routers(
    context: &Context<'_>,
    request: &(impl ShardRequest<Response = LedShards> + Clone),
) -> bool {
    // `remaining` has an address on each shard, by the shard's number. Each router's answer lists all shards that it
    // leads, so those need no request of their own.
    let mut remaining: BTreeMap<u32, _> = (0..).zip(context.shard_addresses(context.account.jid.domain())).collect();
    let mut told = context.led_shards();
    loop {
        for shard in told {
            remaining.remove(&shard);
        }
        let Some((_, address)) = remaining.pop_first() else { return true };
        match context.ask_shard(&address, request.clone()).await {
            Ok(Some(LedShards(shards))) => told = shards,
            // Ask the rest together, because each shard without a leader takes a timeout.
            _ => {
                let requests = remaining.values().chain([&address]).map(|it| context.ask_shard(it, request.clone()));
                return join_all(Vec::from_iter(requests)).await.iter().all(|answer| matches!(answer, Ok(Some(_))));
            }
        }
    }
}

/// Sends the event to each room that refers to the group. Returns whether all have answered.
async fn tell_rooms(context: &Context<'_>, event: &GroupChanged) -> Result<bool, StanzaError> {
    let mut has_told_all = true;
    let services = Vec::from_iter(context.hooks.claimed_domains("muc").filter(|it| context.routes.is_local(it)));
    for service in services {
        let referring_rooms = values_by_account(context, service, &reference_key(&event.name)).await?;
        for rooms in referring_rooms.chunks(CONCURRENT_ROOMS_MAX) {
            let requests = Vec::from_iter(rooms.iter().map(|(room, _)| context.ask_shard(room, event.clone())));
            let answers = join_all(requests).await;
            has_told_all &= answers.iter().all(Result::is_ok);
        }
    }
    Ok(has_told_all)
}

/// Tells the online members of a change with `LEGACY_SIGNAL`, while some routers know no other.
fn signal_members(context: &Context<'_>, before: &LoadedGroup, after: &LoadedGroup) {
    let is_invisible = |group: &LoadedGroup| group.roster.is_hidden || group.members().is_empty();
    if is_invisible(before) && is_invisible(after) {
        return;
    }
    // The signal lists the members who have joined or left, or all members if only the header has changed.
    let all = before.members() | after.members();
    let moved = before.members() ^ after.members();
    // An unknown previous version makes the recipient read the group from the store.
    let body = member_list("configure", if moved.is_empty() { &all } else { &moved }).with("before", "unknown");
    let body = body.with("name", &before.header.name).to_bytes("");
    context.signal_online(LEGACY_SIGNAL, &after.header.version, body, &Vec::from_iter(all));
}
