//! Tells routers and online accounts of changed bookmarks. As with a group, a change is recorded until all of them have
//! been told.

use std::collections::BTreeSet;
use std::sync::Arc;

use vesta_engine::ClusterFeature;
use vesta_engine::StoreError;
use vesta_engine::hooks::Context;
use vesta_engine::roster::Audience;
use vesta_engine::store::Change;
use vesta_xmpp::StanzaError;

use crate::groups::bookmarks::list::{BookmarkList, bookmarks_address};
use crate::groups::bookmarks::requests::ForgetGroup;
use crate::groups::bookmarks::{Bookmark, CHANGE_SIGNAL};
use crate::groups::cache::{GroupCache, HostGroups};
use crate::groups::change::{PENDING_CHANGE_KEY, PendingBookmarks};
use crate::groups::publish::{tell_other_routers, unreachable_router_error};
use crate::groups::requests::BookmarksChanged;
use crate::groups::stored::{LoadedGroup, members_of_any};

impl PendingBookmarks {
    /// Tells routers and accounts of the recorded changes. Removes the record once every router has answered.
    pub(crate) async fn publish(&self, context: &mut Context<'_>, cache: &GroupCache) -> Result<(), StanzaError> {
        let groups = cache.current(context).await?;
        let list = groups.reload_bookmarks(context.store()).await?;
        // During a rolling upgrade, the upgraded routers compare versions every second instead.
        let has_told_routers = !context.all_routers_support(ClusterFeature::SharedBookmarks)
            || tell_other_routers(context, &BookmarksChanged {}).await;
        // `earlier` has each changed bookmark as it was before the change.
        for before in &self.earlier {
            let after = list.by_name.get(&before.name).map(Arc::as_ref);
            signal_change(context, &groups, before, after).await?;
        }
        if !has_told_routers {
            return Err(unreachable_router_error(context));
        }
        Ok(context.write(vec![Change::DataRemove { key: PENDING_CHANGE_KEY.into() }]).await?)
    }
}

/// Tells the accounts that one bookmark's change concerns. `after` is `None` if the bookmark was deleted.
async fn signal_change(
    context: &Context<'_>,
    groups: &HostGroups,
    before: &Bookmark,
    after: Option<&Bookmark>,
) -> Result<(), StoreError> {
    let old_recipients = recipients(context, groups, before).await?;
    let Some(after) = after else { return signal(context, &[before.target.as_str()], old_recipients).await };
    let new_recipients = recipients(context, groups, after).await?;
    if after.target != before.target {
        signal(context, &[after.target.as_str()], new_recipients).await?;
        return signal(context, &[before.target.as_str()], old_recipients).await;
    }
    // Tell those who gain or lose the bookmark, and those who keep it if it looks different.
    let is_edited = !after.looks_like(before);
    let concerned = old_recipients.combine(&new_recipients, |had, has| had != has || (has && is_edited));
    signal(context, &[before.target.as_str()], concerned).await
}

/// The accounts that get a bookmark.
async fn recipients(context: &Context<'_>, groups: &HostGroups, bookmark: &Bookmark) -> Result<Audience, StoreError> {
    if bookmark.is_for_everybody {
        return Ok(Audience::of_domain(&context.host.domain));
    }
    let named = groups.query(context, |it| it.groups(&bookmark.groups)).await?;
    let mut recipients = members_of_any(&context.host.domain, &named);
    recipients.extend(&bookmark.accounts);
    Ok(recipients)
}

/// Tells the host's online accounts among `to` that the bookmarks for these targets may have changed.
async fn signal(context: &Context<'_>, targets: &[&str], mut to: Audience) -> Result<(), StoreError> {
    // An address on another domain is in `exceptions` only to be included, and gets no bookmarks from this host.
    to.exceptions.retain(|it| it.domain() == context.host.domain);
    context.signal_audience(CHANGE_SIGNAL, &context.random_id(), targets.join("\n").into(), to).await
}

/// Tells the accounts that have joined or left a group that they gain or lose the group's bookmarks.
pub(crate) async fn signal_moved_members(
    context: &Context<'_>,
    list: &BookmarkList,
    before: &LoadedGroup,
    after: &LoadedGroup,
) -> Result<(), StoreError> {
    let targets: BTreeSet<_> = (list.by_name.values())
        .filter(|it| !it.is_for_everybody && it.groups.contains(&before.header.name))
        .map(|it| it.target.as_str())
        .collect();
    if targets.is_empty() {
        return Ok(());
    }
    let host = &context.host.domain;
    let joined_or_left = before.to_audience(host).combine(&after.to_audience(host), |was, is| was != is);
    signal(context, &Vec::from_iter(targets), joined_or_left).await
}

/// Removes a deleted group from the bookmarks. The cache cannot tell whether that is needed: a bookmark may be being
/// saved right now.
pub(crate) async fn forget_group(context: &Context<'_>, name: &str) -> Result<(), StanzaError> {
    let Some(entity) = bookmarks_address(&context.host.domain) else { return Ok(()) };
    match context.ask_shard(&entity, ForgetGroup { name: name.into() }).await {
        Ok(_) => Ok(()),
        Err(_) => Err(unreachable_router_error(context)),
    }
}
