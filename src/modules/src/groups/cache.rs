//! Keeps a router's cached groups and shared bookmarks current.
//!
//! Every router that leads a shard is told of each change. A router may have missed changes before it led a shard, so
//! it *catches up* with the store's log of changed groups in each new leadership. The first catch-up, and that after an
//! import, empty the cache instead.

use std::any::Any;
use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use async_lock::{OnceCell, Semaphore};
use async_trait::async_trait;
use vesta_engine::ClusterFeature;
use vesta_engine::hooks::Context;
use vesta_engine::roster::{Group, GroupSource, GroupView};
use vesta_engine::store::GroupLogPosition;
use vesta_engine::{Engine, Fence, Store, StoreError};
use vesta_xmpp::BareJid;

use super::bookmarks::{Bookmark, BookmarkList, bookmarks_address};
use super::index::{ADDITIONS_PER_EVICTION, GroupIndex, View};
use super::loading::{Cause, GroupLoader, lock, read_bookmarks};
use super::membership::Members;
use super::stored::{GroupId, Header, Sharing, service_domain};

/// The groups of each virtual host, each of which is read on first use.
#[derive(Default)]
pub(crate) struct GroupCache(Mutex<HashMap<String, Arc<HostGroups>>>);

/// The outcome of one read from the store, for which several queries wait.
type SharedRead = Arc<OnceCell<Result<(), StoreError>>>;

/// A router's copy of one host's groups and shared bookmarks.
pub(super) struct HostGroups {
    host: String,
    index: Mutex<GroupIndex>,
    bookmarks: Mutex<Arc<BookmarkList>>,
    validity: Mutex<Validity>,
    /// Lets one event at a time read from the store, so that the others share its result and an older read never
    /// replaces a newer one.
    read_gate: Semaphore,
    /// The next read of missing entries. All queries that lack one wait for it together.
    next_read: Mutex<SharedRead>,
}

/// Decides when a host's copy needs a catch-up. Catch-ups are numbered from 1, in the order in which they start.
#[derive(Default)]
struct Validity {
    /// How far the last catch-up has read the store's log of changed groups.
    position: Option<GroupLogPosition>,
    /// The number of the last catch-up that has started.
    started: u64,
    /// The number of the last catch-up that has succeeded.
    finished: u64,
    /// The number of the first catch-up after the last invalidation. An invalidation follows a change to the database
    /// that bypassed the routers, such as an import.
    required: u64,
    /// The leadership in which each shard has caught up.
    checked_leaderships: HashMap<u32, Fence>,
    /// Routers before protocol version 7 do not announce changes. While there are any, a catch-up is valid for the
    /// current second.
    checked_second: Option<u64>,
}

impl Validity {
    /// Whether a catch-up has followed the last invalidation.
    fn is_valid(&self) -> bool {
        self.finished >= self.required
    }

    /// The number of the catch-up that an event needs, if that has not finished.
    fn missing_catch_up(&self, context: &Context<'_>) -> Option<u64> {
        let fence = context.fence();
        let is_checked = self.checked_leaderships.get(&fence.shard) == Some(&fence)
            || (self.checked_second == Some(current_second(context))
                && !context.all_routers_support(ClusterFeature::GroupSignals));
        // Without a check, only a catch-up that starts from now on is recent enough.
        let needed = if is_checked { self.required } else { self.started + 1 };
        if needed > self.finished { Some(needed) } else { None }
    }
}

fn current_second(context: &Context<'_>) -> u64 {
    context.now().0 / 1_000
}

impl GroupCache {
    /// A host's copy for an administration command. The copy may be outdated, so the command must reload the groups
    /// that it uses. While the module is disabled, a group's members change without a new version of the group, so each
    /// command then gets a new, empty copy.
    pub(super) fn for_command(engine: &Engine, host: &str) -> Arc<HostGroups> {
        engine.group_source::<Self>(host).unwrap_or(&Self::default()).host(host)
    }

    /// The current groups of the context's host.
    pub(super) async fn current(&self, context: &Context<'_>) -> Result<Arc<HostGroups>, StoreError> {
        self.current_of(context, &context.host.domain).await
    }

    /// A host's copy, after a catch-up if the context's event needs one.
    async fn current_of(&self, context: &Context<'_>, domain: &str) -> Result<Arc<HostGroups>, StoreError> {
        let host = self.host(domain);
        let missing = lock(&host.validity).missing_catch_up(context);
        if let Some(number) = missing {
            Box::pin(host.revalidate(context, number)).await?;
        }
        Ok(host)
    }

    /// A host's copy, which may be outdated. The first call creates an empty one.
    fn host(&self, domain: &str) -> Arc<HostGroups> {
        let mut hosts = lock(&self.0);
        if let Some(host) = hosts.get(domain) {
            return host.clone();
        }
        let has_no_groups = false;
        let host = Arc::new(HostGroups {
            host: domain.to_owned(),
            index: Mutex::new(GroupIndex::new(domain, has_no_groups)),
            bookmarks: Default::default(),
            validity: Default::default(),
            read_gate: Semaphore::new(1),
            next_read: Default::default(),
        });
        hosts.insert(domain.to_owned(), host.clone());
        host
    }

    /// The current members of a group of the context's host.
    pub(crate) async fn members(&self, context: &Context<'_>, name: &str) -> Result<Option<Members>, StoreError> {
        self.current(context).await?.query(context, |it| it.members(name)).await
    }

    /// Whether a user is in one of these groups of the context's host. Reads no other member.
    pub(crate) async fn is_in_any(
        &self,
        context: &Context<'_>,
        user: &BareJid,
        names: &[String],
    ) -> Result<bool, StoreError> {
        if names.is_empty() {
            return Ok(false);
        }
        let groups = self.current(context).await?.query(context, |it| it.headers_of(user)).await?;
        Ok(groups.iter().any(|it| names.contains(&it.name)))
    }

    /// A local account's current view: the groups that it sees in its roster, and those whose members see it.
    pub(super) async fn view(&self, context: &Context<'_>, account: &BareJid) -> Result<Arc<View>, StoreError> {
        self.current_of(context, account.domain()).await?.query(context, |it| it.view_of(account)).await
    }

    /// The shared bookmarks that the context's account gets.
    pub(crate) async fn bookmarks_of_account(&self, context: &Context<'_>) -> Result<Vec<Arc<Bookmark>>, StoreError> {
        let host = self.current(context).await?;
        let account = &context.account.jid;
        let groups = host.query(context, |it| it.headers_of(account)).await?;
        let groups = Vec::from_iter(groups.iter().map(|it| it.name.as_str().into()));
        Ok(host.bookmarks().for_account(account, &groups))
    }
}

impl HostGroups {
    pub(super) fn bookmarks(&self) -> Arc<BookmarkList> {
        lock(&self.bookmarks).clone()
    }

    pub(super) fn has_no_groups(&self) -> bool {
        let is_valid = lock(&self.validity).is_valid();
        is_valid && lock(&self.index).has_no_groups
    }

    fn loader<'a>(&'a self, store: &'a dyn Store) -> GroupLoader<'a> {
        GroupLoader { store, host: &self.host, index: &self.index }
    }

    /// Repeats a query until the index has the entries that it needs.
    pub(super) async fn query<T>(
        &self,
        context: &Context<'_>,
        query: impl Fn(&mut GroupIndex) -> Option<T>,
    ) -> Result<T, StoreError> {
        loop {
            if let Some(found) = query(&mut lock(&self.index)) {
                return Ok(found);
            }
            let count = Box::pin(self.read_missing(context.store())).await?;
            if count > 0 {
                context.count_event("groups", "loaded", count);
            }
        }
    }

    /// Reads the entries that queries have found missing. Concurrent callers share one read, which one of them runs.
    /// Returns how many groups this call has loaded, which is 0 for the callers that only waited.
    async fn read_missing(&self, store: &dyn Store) -> Result<usize, StoreError> {
        let shared = lock(&self.next_read).clone();
        let mut count = 0;
        let read = async {
            let permit = self.enter_gate(store).await;
            // This read starts now, so the queries that lack an entry from here on must share the next one.
            *lock(&self.next_read) = SharedRead::default();
            let _permit = permit?;
            count = self.loader(store).read_missing().await?;
            Ok(())
        };
        shared.get_or_init(|| Box::pin(read)).await.clone()?;
        Ok(count)
    }

    /// Completes the catch-up `number`, and records it for the context's leadership. During an upgrade, it is recorded
    /// only for the current second.
    async fn revalidate(&self, context: &Context<'_>, number: u64) -> Result<(), StoreError> {
        let is_upgrading = !context.all_routers_support(ClusterFeature::GroupSignals);
        self.catch_up(context.store(), number).await?;
        let mut validity = lock(&self.validity);
        if is_upgrading {
            validity.checked_second = Some(current_second(context));
        } else {
            validity.checked_leaderships.insert(context.fence().shard, context.fence());
        }
        Ok(())
    }

    /// Catches up, unless a concurrent caller finishes the catch-up `number`.
    async fn catch_up(&self, store: &dyn Store, number: u64) -> Result<(), StoreError> {
        let _permit = self.enter_gate(store).await?;
        let since = {
            let mut validity = lock(&self.validity);
            if validity.finished >= number {
                return Ok(());
            }
            validity.started += 1;
            // After an invalidation the log is of no use. Without a position, the store reports that all groups may
            // have changed.
            if validity.is_valid() { validity.position.clone() } else { None }
        };
        let changes = store.group_changes(&service_domain(&self.host), since.as_ref()).await?;
        let changed_ids = changes.groups.map(|groups| groups.iter().filter_map(GroupId::of_address).collect());
        match changed_ids {
            Some(ids) => self.loader(store).read_headers(&ids, Cause::Log).await?,
            // The log cannot say which groups have changed, so no cached entry can be trusted.
            None => self.loader(store).reset().await?,
        }
        self.read_changed_bookmarks(store).await?;
        let mut validity = lock(&self.validity);
        validity.finished = validity.started;
        validity.position = Some(changes.position);
        Ok(())
    }

    /// Waits for the turn to read from the store. While the database is down, a caller that had to wait fails at once,
    /// so that the callers do not each wait for the failed reads of all before them.
    async fn enter_gate(&self, store: &dyn Store) -> Result<async_lock::SemaphoreGuard<'_>, StoreError> {
        if let Some(permit) = self.read_gate.try_acquire() {
            return Ok(permit);
        }
        let permit = self.read_gate.acquire().await;
        if store.is_away() { Err(StoreError::Unavailable("the groups cannot be read".into())) } else { Ok(permit) }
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

    /// Brings a group's cached parts up to date, and returns its header.
    pub(super) async fn reload(
        &self,
        store: &dyn Store,
        name: &str,
        cause: Cause,
    ) -> Result<Option<Arc<Header>>, StoreError> {
        let _permit = self.enter_gate(store).await?;
        let id = GroupId::of_name(name);
        lock(&self.index).evict_after(ADDITIONS_PER_EVICTION);
        Box::pin(self.loader(store).read_headers(&[id].into(), cause)).await?;
        Ok(lock(&self.index).known(id).and_then(|it| it.header))
    }

    /// The members of a group's stored version, outside an event.
    pub(super) async fn read_members(&self, store: &dyn Store, name: &str) -> Result<Option<Members>, StoreError> {
        let required = lock(&self.validity).required;
        Box::pin(self.catch_up(store, required)).await?;
        self.reload(store, name, Cause::Command).await?;
        loop {
            if let Some(members) = lock(&self.index).members(name) {
                return Ok(members);
            }
            Box::pin(self.read_missing(store)).await?;
        }
    }
}

#[async_trait]
impl GroupSource for GroupCache {
    async fn groups_of(&self, context: &Context<'_>, account: &BareJid) -> Result<Vec<Arc<Group>>, StoreError> {
        let query = |index: &mut GroupIndex| {
            let own = index.headers_of(account)?;
            index.groups(own.iter().filter(|it| it.sharing != Sharing::Nobody).map(|it| &it.name))
        };
        let groups = self.current_of(context, account.domain()).await?.query(context, query).await?;
        Ok(groups.into_iter().map(|it| it.roster).collect())
    }

    async fn view_of(&self, context: &Context<'_>, account: &BareJid) -> Result<Arc<GroupView>, StoreError> {
        Ok(self.view(context, account).await?.roster.clone())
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
