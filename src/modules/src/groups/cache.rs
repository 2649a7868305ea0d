//! Keeps a router's copy of the groups and shared bookmarks current.
//!
//! Every router that leads a shard is told of each change. A router may have missed changes before it led a shard, so it *catches up* with
//! the store's log of changed groups in each new leadership, and once after an import. Only the first catch-up reads all groups.

use std::any::Any;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};

use async_lock::Semaphore;
use async_trait::async_trait;
use vesta_engine::hooks::Context;
use vesta_engine::roster::{Group, GroupSource, GroupView};
use vesta_engine::store::GroupLogPosition;
use vesta_engine::{Engine, Fence, Store, StoreError};
use vesta_xmpp::BareJid;

use super::bookmarks::{Bookmark, BookmarkList, bookmarks_address};
use super::index::GroupIndex;
use super::loading::{GroupLoader, lock, read_bookmarks};
use super::stored::{LoadedGroup, SUBDOMAIN, group_address};

/// The groups of each virtual host, which are read on first use.
#[derive(Default)]
pub(crate) struct GroupCache(Mutex<HashMap<String, Arc<HostGroups>>>);

pub(super) struct HostGroups {
    host: String,
    index: Mutex<GroupIndex>,
    bookmarks: Mutex<Arc<BookmarkList>>,
    validity: Mutex<Validity>,
    /// Lets one event at a time read from the store, so that the others share its result and an older read never replaces a newer one.
    read_gate: Semaphore,
}

#[derive(Default)]
struct Validity {
    position: Option<GroupLogPosition>,
    /// The number of the last catch-up that has started.
    started: u64,
    /// The number of the last catch-up that has succeeded.
    finished: u64,
    /// The number of the first catch-up after the last invalidation.
    required: u64,
    /// The leadership in which each shard has caught up.
    checked_leaderships: HashMap<u32, Fence>,
    /// Routers before protocol version 7 do not announce changes. While there are any, a catch-up is valid for the current second.
    checked_second: Option<u64>,
}

impl Validity {
    /// The number of the catch-up that an event needs, if that has not finished.
    fn missing_catch_up(&self, context: &Context<'_>) -> Option<u64> {
        let fence = context.fence();
        let is_checked = self.checked_leaderships.get(&fence.shard) == Some(&fence)
            || (self.checked_second == Some(context.now().0 / 1_000) && !context.supports_group_signals());
        Some(if is_checked { self.required } else { self.started + 1 }).filter(|it| *it > self.finished)
    }
}

impl GroupCache {
    /// A host's groups for a command, which must read the changes that concern it. While the module is disabled, members change without
    /// a new version, so each command starts with an empty copy.
    pub(super) fn for_command(engine: &Engine, host: &str) -> Arc<HostGroups> {
        engine.group_source::<Self>(host).unwrap_or(&Self::default()).host(host)
    }

    /// The current groups of the context's host.
    pub(super) async fn current(&self, context: &Context<'_>) -> Result<Arc<HostGroups>, StoreError> {
        self.current_of(context, &context.host.domain).await
    }

    async fn current_of(&self, context: &Context<'_>, domain: &str) -> Result<Arc<HostGroups>, StoreError> {
        let host = self.host(domain);
        let missing = lock(&host.validity).missing_catch_up(context);
        if let Some(number) = missing {
            Box::pin(host.revalidate(context, number)).await?;
        }
        Ok(host)
    }

    fn host(&self, domain: &str) -> Arc<HostGroups> {
        let mut hosts = lock(&self.0);
        hosts.get(domain).cloned().unwrap_or_else(|| {
            let (index, read_gate) = (Mutex::new(GroupIndex::new(domain)), Semaphore::new(1));
            let (bookmarks, validity) = Default::default();
            let host = Arc::new(HostGroups { host: domain.to_owned(), index, bookmarks, validity, read_gate });
            hosts.insert(domain.to_owned(), host.clone());
            host
        })
    }

    /// The current version of a group of the context's host.
    pub(crate) async fn group(&self, context: &Context<'_>, name: &str) -> Result<Option<Arc<Group>>, StoreError> {
        Ok(self.current(context).await?.index().get(name).map(|group| group.roster.clone()))
    }

    /// The shared bookmarks that the context's account gets.
    pub(crate) async fn bookmarks_of_account(&self, context: &Context<'_>) -> Result<Vec<Arc<Bookmark>>, StoreError> {
        let (host, account) = (self.current(context).await?, &context.account.jid);
        let groups = host.index().membership_names(account).to_vec();
        Ok(host.bookmarks().for_account(account, &groups))
    }
}

impl HostGroups {
    pub(super) fn bookmarks(&self) -> Arc<BookmarkList> {
        lock(&self.bookmarks).clone()
    }

    pub(super) fn index(&self) -> MutexGuard<'_, GroupIndex> {
        lock(&self.index)
    }

    async fn revalidate(&self, context: &Context<'_>, number: u64) -> Result<(), StoreError> {
        let is_upgrading = !context.supports_group_signals();
        count_loaded(context, self.finish_catch_up(context.store(), number).await?);
        let mut validity = lock(&self.validity);
        if is_upgrading {
            validity.checked_second = Some(context.now().0 / 1_000);
        } else {
            validity.checked_leaderships.insert(context.fence().shard, context.fence());
        }
        Ok(())
    }

    /// Applies all changes that were stored before this call.
    pub(super) async fn catch_up(&self, store: &dyn Store) -> Result<(), StoreError> {
        let number = lock(&self.validity).started + 1;
        self.finish_catch_up(store, number).await.map(drop)
    }

    /// Catches up, unless a concurrent caller finishes the catch-up `number`. Returns how many groups this call has loaded.
    async fn finish_catch_up(&self, store: &dyn Store, number: u64) -> Result<usize, StoreError> {
        let _permit = self.enter_gate(store).await?;
        let since = {
            let mut validity = lock(&self.validity);
            if validity.finished >= number {
                return Ok(0);
            }
            validity.started += 1;
            validity.position.clone()
        };
        let changes = store.group_changes(&format!("{SUBDOMAIN}.{}", self.host), since.as_ref()).await?;
        let loader = GroupLoader { store, index: &self.index, accepts_unfinished_import: false };
        let count = loader.apply_log(&changes).await?;
        self.read_changed_bookmarks(store).await?;
        let mut validity = lock(&self.validity);
        (validity.finished, validity.position) = (validity.started, Some(changes.position));
        Ok(count)
    }

    /// While the database is down, each caller fails by itself instead of waiting for the failures of all before it.
    async fn enter_gate(&self, store: &dyn Store) -> Result<async_lock::SemaphoreGuard<'_>, StoreError> {
        if let Some(permit) = self.read_gate.try_acquire() {
            return Ok(permit);
        }
        let permit = self.read_gate.acquire().await;
        match store.is_away() {
            true => Err(StoreError::Unavailable("the groups cannot be read".into())),
            false => Ok(permit),
        }
    }

    async fn read_changed_bookmarks(&self, store: &dyn Store) -> Result<(), StoreError> {
        let Some(entity) = bookmarks_address(&self.host) else { return Ok(()) };
        let list = read_bookmarks(store, &entity, self.bookmarks()).await?;
        *lock(&self.bookmarks) = list;
        Ok(())
    }

    /// Brings the bookmarks up to date, and returns them.
    pub(super) async fn reload_bookmarks(&self, store: &dyn Store) -> Result<Arc<BookmarkList>, StoreError> {
        let _permit = self.enter_gate(store).await?;
        self.read_changed_bookmarks(store).await?;
        Ok(self.bookmarks())
    }

    /// Brings a group up to date, and returns it.
    pub(super) async fn reload(&self, context: &Context<'_>, name: &str) -> Result<Option<LoadedGroup>, StoreError> {
        let (group, count) = self.read_group(context.store(), name).await?;
        count_loaded(context, count);
        Ok(group)
    }

    /// Like [`HostGroups::reload`], outside an event. Also returns how many groups it has loaded.
    pub(super) async fn read_group(
        &self,
        store: &dyn Store,
        name: &str,
    ) -> Result<(Option<LoadedGroup>, usize), StoreError> {
        let Some(address) = group_address(&self.host, Some(name)) else { return Ok((None, 0)) };
        let _permit = self.enter_gate(store).await?;
        let loader = GroupLoader { store, index: &self.index, accepts_unfinished_import: true };
        let count = Box::pin(loader.read_if_changed(&[address])).await?;
        Ok((self.index().get(name).cloned(), count))
    }
}

fn count_loaded(context: &Context<'_>, count: usize) {
    if count > 0 {
        context.count_event("groups", "loaded", count);
    }
}

#[async_trait]
impl GroupSource for GroupCache {
    async fn groups_of(&self, context: &Context<'_>, account: &BareJid) -> Result<Vec<Arc<Group>>, StoreError> {
        Ok(self
            .current_of(context, account.domain())
            .await?
            .index()
            .groups_of(account)
            .map(|it| it.roster.clone())
            .filter(|it| !it.is_hidden)
            .collect())
    }

    async fn view_of(&self, context: &Context<'_>, account: &BareJid) -> Result<Arc<GroupView>, StoreError> {
        Ok(self.current_of(context, account.domain()).await?.index().view_of(account))
    }

    fn is_cached(&self) -> bool {
        true
    }

    fn invalidate(&self) {
        for host in lock(&self.0).values() {
            let mut validity = lock(&host.validity);
            validity.required = validity.started + 1;
        }
    }

    fn as_any(&self) -> Option<&dyn Any> {
        Some(self)
    }

    fn inherit(&self, previous: &dyn Any) {
        if let Some(hosts) = previous.downcast_ref::<Self>().map(|it| lock(&it.0).clone()) {
            *lock(&self.0) = hosts;
        }
    }
}
