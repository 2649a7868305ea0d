//! Tells routers and online accounts of changed bookmarks. As with a group, a change is recorded until all of them have been told.

use std::collections::BTreeSet;

use vesta_engine::StoreError;
use vesta_engine::hooks::{Context, IqAnswer};
use vesta_engine::roster::Audience;
use vesta_engine::store::Change;
use vesta_xmpp::{Element, StanzaError};

use crate::entity::parse_stored_xml;
use crate::groups::bookmarks::list::{BookmarkList, bookmarks_address};
use crate::groups::bookmarks::requests::BookmarkRequest;
use crate::groups::bookmarks::{Bookmark, CHANGE_SIGNAL};
use crate::groups::cache::{GroupCache, HostGroups};
use crate::groups::publish::{PENDING_CHANGE_KEY, led_shards, tell_other_routers, unreachable_router_error};
use crate::groups::requests::NAMESPACE;
use crate::groups::stored::LoadedGroup;

/// The name of the request that makes a router [`reload`].
pub(crate) const RELOAD_REQUEST: &str = "bookmarks-changed";

/// Applies a change on this router, and answers with the shards that need not be told any more.
pub(crate) async fn reload(context: &Context<'_>, cache: &GroupCache) -> IqAnswer {
    cache.current(context).await?.reload_bookmarks(context).await?;
    Ok(Some(led_shards(context)))
}

/// The earlier versions of bookmarks that clients may still show. That of a new bookmark has no recipients.
#[derive(Default)]
pub(crate) struct PendingChanges(Vec<Bookmark>);

impl PendingChanges {
    pub(crate) async fn read(context: &Context<'_>) -> Result<Option<Self>, StoreError> {
        let value = context.store().data(&context.account.jid, PENDING_CHANGE_KEY).await?;
        value.map(|it| Ok(Self(parse_stored_xml(&it)?.children().filter_map(Bookmark::parse).collect()))).transpose()
    }

    /// Adds a change, and returns the write that stores the record.
    pub(crate) fn record(&mut self, before: &BookmarkList, after: &BookmarkList) -> Change {
        let changed = before.by_name.values().filter(|it| after.by_name.get(&it.name) != Some(*it));
        self.0.extend(changed.map(|it| Bookmark::clone(it)));
        let created = after.by_name.values().filter(|it| !before.contains(&it.name));
        self.0.extend(created.map(|it| Bookmark::new(it.name.clone(), it.target.clone())));
        let record = Element::new(NAMESPACE, "before").with_children(self.0.iter().map(Bookmark::to_element));
        Change::DataPut { key: PENDING_CHANGE_KEY.into(), value: record.to_bytes("") }
    }

    pub(crate) async fn publish(&self, context: &mut Context<'_>, cache: &GroupCache) -> Result<(), StanzaError> {
        let groups = cache.current(context).await?;
        groups.reload_bookmarks(context).await?;
        // During a rolling upgrade, the upgraded routers compare versions every second instead.
        let has_told_routers = context.has_routers_before_version_7()
            || tell_other_routers(context, &Element::new(NAMESPACE, RELOAD_REQUEST)).await;
        let list = groups.bookmarks();
        for before in &self.0 {
            let mut to = recipients(context, &groups, before);
            if let Some(after) = list.by_name.get(&before.name) {
                let (current, is_edited) = (recipients(context, &groups, after), !after.looks_like(before));
                match after.target == before.target {
                    true => to = to.combine(&current, |had, has| had != has || (has && is_edited)),
                    false => signal(context, &[after.target.as_str()], current).await?,
                }
            }
            signal(context, &[before.target.as_str()], to).await?;
        }
        if !has_told_routers {
            return Err(unreachable_router_error());
        }
        Ok(context.write(vec![Change::DataRemove { key: PENDING_CHANGE_KEY.into() }]).await?)
    }
}

fn recipients(context: &Context<'_>, groups: &HostGroups, bookmark: &Bookmark) -> Audience {
    if bookmark.is_for_everybody {
        return Audience::of_domain(&context.host.domain);
    }
    let named = Vec::from_iter(bookmark.groups.iter().filter_map(|name| groups.index().get(name).cloned()));
    named.iter().flat_map(LoadedGroup::members).chain(&bookmark.accounts).cloned().collect()
}

async fn signal(context: &Context<'_>, targets: &[&str], mut to: Audience) -> Result<(), StoreError> {
    to.exceptions.retain(|it| it.domain() == context.host.domain);
    context.signal_audience(CHANGE_SIGNAL, &context.random_id(), targets.join("\n").into(), to).await
}

/// Tells the accounts that have joined or left a group of its bookmarks.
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
    signal(context, &Vec::from_iter(targets), Audience::from_iter(before.members() ^ after.members())).await
}

/// Removes a deleted group from the bookmarks. The cache cannot tell whether that is needed: a bookmark may be being saved right now.
pub(crate) async fn forget_group(context: &Context<'_>, name: &str) -> Result<(), StanzaError> {
    let Some(entity) = bookmarks_address(&context.host.domain) else { return Ok(()) };
    let request = BookmarkRequest::ForgetGroup(name.to_owned()).to_element();
    context.send_admin_iq(&entity, request).await.map(drop).map_err(|_| unreachable_router_error())
}
