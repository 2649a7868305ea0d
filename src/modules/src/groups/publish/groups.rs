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
use crate::groups::cache::GroupCache;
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
        let name = self.before.name.clone();
        let after = match groups.reload(context.store(), &name, Cause::Announcement).await? {
            // Nobody sees a hidden group, so its change does not concern the members who stay.
            Some(header) if header.sharing == Sharing::Nobody && self.before.sharing == Sharing::Nobody => {
                Some(LoadedGroup::new(&context.host.domain, header, self.added.clone()))
            }
            Some(_) => Some(groups.query(context, |it| it.group(&name)).await?.ok_or(Condition::ItemNotFound)?),
            None => None,
        };
        // The members before the change.
        let members = match &after {
            Some(group) => &(group.members() - &self.added) | &self.removed,
            // The members of a deleted group are stored until its deletion is published.
            None => {
                let values = context.store().data_with_prefix(&context.account.jid, MEMBER_KEY_PREFIX).await?;
                parse_members(&context.account.jid, values)?.into_keys().collect()
            }
        };
        let before = LoadedGroup::new(&context.host.domain, self.before.clone().into(), members);
        let event = GroupChanged { name, is_deleted: after.is_none() };
        let after = after.unwrap_or_default();
        if !context.all_routers_support(ClusterFeature::GroupSignals) {
            signal_members(context, &before, &after);
        } else {
            let has_told_routers = tell_other_routers(context, &event).await;
            let related = groups.query(context, |it| Related::find(it, &before.header, &after.header)).await?;
            let notices = notices::plan(&context.host.domain, &related, &before, &after, &self.renamed);
            for (mut to, notice) in notices {
                to.exceptions.retain(|it| it.domain() == context.host.domain);
                for part in notice.encode() {
                    context.signal_audience(NOTICE_SIGNAL, &after.header.version, part, to.clone()).await?;
                }
            }
            let has_told_rooms = tell_rooms(context, &event).await?;
            // Rooms come first, because a client joins as soon as it gets a bookmark.
            signal_moved_members(context, &groups.bookmarks(), &before, &after).await?;
            if !(has_told_rooms && has_told_routers) {
                return Err(unreachable_router_error(context));
            }
            if event.is_deleted {
                forget_group(context, &event.name).await?;
            }
        }
        context.count_event("groups", "published", 1);
        if event.is_deleted {
            Ok(context.remove_entity().await?)
        } else {
            Ok(context.write(vec![Change::DataRemove { key: PENDING_CHANGE_KEY.into() }]).await?)
        }
    }
}

/// Sends a request to the groups service once on each other router that leads a shard. Returns whether all have
/// answered.
pub(crate) async fn tell_other_routers(
    context: &Context<'_>,
    request: &(impl ShardRequest<Response = LedShards> + Clone),
) -> bool {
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

async fn tell_rooms(context: &Context<'_>, event: &GroupChanged) -> Result<bool, StanzaError> {
    let mut has_told_all = true;
    let services = Vec::from_iter(context.hooks.claimed_domains("muc").filter(|it| context.routes.is_local(it)));
    for service in services {
        for rooms in
            values_by_account(context, service, &reference_key(&event.name)).await?.chunks(CONCURRENT_ROOMS_MAX)
        {
            let requests = Vec::from_iter(rooms.iter().map(|(room, _)| context.ask_shard(room, event.clone())));
            has_told_all &= join_all(requests).await.iter().all(Result::is_ok);
        }
    }
    Ok(has_told_all)
}

/// Tells the online members of a change with `LEGACY_SIGNAL`, while some routers know no other.
fn signal_members(context: &Context<'_>, before: &LoadedGroup, after: &LoadedGroup) {
    if [before, after].iter().all(|it| it.roster.is_hidden || it.members().is_empty()) {
        return;
    }
    let all = before.members() | after.members();
    let moved = before.members() ^ after.members();
    // An unknown previous version makes the recipient read the group from the store.
    let body = member_list("configure", if moved.is_empty() { &all } else { &moved }).with("before", "unknown");
    let body = body.with("name", &before.header.name).to_bytes("");
    context.signal_online(LEGACY_SIGNAL, &after.header.version, body, &Vec::from_iter(all));
}
