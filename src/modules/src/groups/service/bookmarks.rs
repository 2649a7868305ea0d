//! Checks and stores the changes to a host's bookmarks, on their entity's shard.
//!
//! All bookmarks of a host belong to one entity of the groups service. Accounts and groups send it requests and wait
//! for the response, so it must not wait for either: that could deadlock.

use std::sync::Arc;

use vesta_engine::ClusterFeature;
use vesta_engine::hooks::Context;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, StanzaError};

use crate::groups::bookmarks::Bookmark;
use crate::groups::bookmarks::list::BookmarkList;
use crate::groups::bookmarks::requests::BookmarkRequest;
use crate::groups::cache::GroupCache;
use crate::groups::change::{PendingBookmarks, read_pending};
use crate::groups::publish::upgrade_pending_error;
use crate::groups::requests::{ReferenceRequest, Request};
use crate::groups::stored::{Header, group_address, no_group, not_an_account};

/// Applies a request to the bookmarks and stores the result. Then publishes it, together with any earlier change that
/// is still pending.
pub(super) async fn administer(
    context: &mut Context<'_>,
    cache: &GroupCache,
    payload: &Element,
) -> Result<(), StanzaError> {
    let before = cache.current(context).await?.reload_bookmarks(context.store()).await?;
    let mut after = BookmarkList::clone(&before);
    apply_request(context, &mut after, payload).await?;
    let mut pending = read_pending::<PendingBookmarks>(context.store(), &context.account.jid).await?;
    if after.by_name != before.by_name {
        let is_first_write = before.version.is_none();
        if is_first_write {
            context.create_entity().await?;
        }
        let mut writes = after.changes_since(&before);
        let record_write = pending.get_or_insert_default().record(&before, &after);
        writes.push(record_write);
        context.write(writes).await?;
    }
    match pending {
        Some(pending) => pending.publish(context, cache).await,
        None => Ok(()),
    }
}

/// Changes the list in memory. The request is about a bookmark, a renamed group, or removed or renamed accounts.
async fn apply_request(context: &Context<'_>, list: &mut BookmarkList, payload: &Element) -> Result<(), StanzaError> {
    let is_set = true;
    if let Some(request) = BookmarkRequest::decode(is_set, payload) {
        return change_bookmarks(context, list, request).await;
    }
    if let Some(ReferenceRequest::GroupRenamed { old, new }) = ReferenceRequest::decode(is_set, payload) {
        // The old name stays for now. It is removed when the rename deletes the old group.
        for bookmark in list.by_name.values_mut().filter(|it| it.groups.contains(&old)) {
            Arc::make_mut(bookmark).groups.insert(new.clone());
        }
        return Ok(());
    }
    change_accounts(list, Request::parse(payload)?)
}

async fn change_bookmarks(
    context: &Context<'_>,
    list: &mut BookmarkList,
    request: BookmarkRequest,
) -> Result<(), StanzaError> {
    match request {
        BookmarkRequest::Create { .. } if !context.all_routers_support(ClusterFeature::SharedBookmarks) => {
            Err(upgrade_pending_error(context))
        }
        BookmarkRequest::Create { bookmark } if list.contains(&bookmark.name) => {
            Err(context
                .refusal(Condition::Conflict, notice!("bookmark-exists", "the bookmark exists already").at("name")))
        }
        BookmarkRequest::Update { bookmark } if !list.contains(&bookmark.name) => Err(Condition::ItemNotFound.into()),
        BookmarkRequest::Create { bookmark } | BookmarkRequest::Update { bookmark } => {
            check_new_recipients(context, list.by_name.get(&bookmark.name), &bookmark).await?;
            list.insert(bookmark).map_err(|cause| context.refusal(Condition::BadRequest, cause))
        }
        BookmarkRequest::Delete { name } => {
            list.by_name.remove(&name).ok_or(Condition::ItemNotFound)?;
            Ok(())
        }
        BookmarkRequest::ForgetGroup { name } => {
            for bookmark in list.by_name.values_mut().filter(|it| it.groups.contains(&name)) {
                Arc::make_mut(bookmark).groups.remove(&name);
            }
            Ok(())
        }
    }
}

/// Follows the removal or renaming of accounts.
fn change_accounts(list: &mut BookmarkList, request: Request) -> Result<(), StanzaError> {
    let (removed, replacement) = match request {
        Request::Remove(accounts) => (accounts, None),
        Request::Replace { old, new } => ([old].into(), Some(new)),
        // The list stays as it is. The caller then publishes the pending change.
        Request::Publish => return Ok(()),
        _ => return Err(Condition::BadRequest.into()),
    };
    for bookmark in list.by_name.values_mut().filter(|it| !it.accounts.is_disjoint(&removed)) {
        let accounts = &mut Arc::make_mut(bookmark).accounts;
        accounts.retain(|it| !removed.contains(it));
        if let Some(replacement) = &replacement {
            accounts.insert(replacement.clone());
        }
    }
    Ok(())
}

/// Checks that the groups and accounts which `after` adds exist. `before` is `None` for a new bookmark.
async fn check_new_recipients(
    context: &Context<'_>,
    before: Option<&Arc<Bookmark>>,
    after: &Bookmark,
) -> Result<(), StanzaError> {
    let host = &context.host.domain;
    let store = context.store();
    let new_groups = match before {
        Some(before) => &after.groups - &before.groups,
        None => after.groups.clone(),
    };
    for name in new_groups {
        let group = group_address(host, Some(&name)).ok_or(Condition::BadRequest)?;
        if Header::read(store, &group).await?.is_none() {
            return Err(context.refusal(Condition::NotAcceptable, no_group(&name).at("groups")));
        }
    }
    let new_accounts = match before {
        Some(before) => &after.accounts - &before.accounts,
        None => after.accounts.clone(),
    };
    for account in new_accounts {
        let is_local_user = account.domain() == *host && account.local().is_some();
        if !is_local_user || !store.account_exists(&account.to_bare()).await? {
            return Err(context.refusal(Condition::NotAcceptable, not_an_account(&account, host)));
        }
    }
    Ok(())
}
