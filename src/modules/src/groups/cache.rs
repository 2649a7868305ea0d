//! Keeps a router's copy of the groups and shared bookmarks current.
//!
//! Every router that leads a shard is told of each change. A router may have missed changes before it led a shard, so it compares its copy
//! with the stored versions once in each new leadership, and after an import.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use async_lock::Semaphore;
use async_trait::async_trait;
use futures_util::future::try_join_all;
use vesta_engine::hooks::Context;
use vesta_engine::roster::{Group, GroupSource, GroupView};
use vesta_engine::store::UNFINISHED_IMPORT_KEY;
use vesta_engine::{Fence, StoreError};
use vesta_xmpp::BareJid;

use super::bookmarks::list::VERSION_KEY;
use super::bookmarks::{Bookmark, BookmarkList, bookmarks_address};
use super::index::GroupIndex;
use super::stored::{GROUP_KEY, Header, LoadedGroup, SUBDOMAIN, group_address, read_members};
use crate::entity::{parse_stored_xml, values_by_account};

const CONCURRENT_READS_MAX: usize = 8;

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
    invalidation_count: u64,
    /// The leadership in which each shard has compared the versions.
    checked_leaderships: HashMap<u32, Fence>,
    /// Routers before protocol version 7 do not announce changes. While there are any, a comparison is valid for the current second.
    checked_second: Option<u64>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl GroupCache {
    /// The current groups of the context's host.
    pub(super) async fn current(&self, context: &Context<'_>) -> Result<Arc<HostGroups>, StoreError> {
        self.current_of(context, &context.host.domain).await
    }

    async fn current_of(&self, context: &Context<'_>, domain: &str) -> Result<Arc<HostGroups>, StoreError> {
        let host = self.host(domain);
        if !host.is_valid(context) {
            Box::pin(host.revalidate(context)).await?;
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

    fn is_valid(&self, context: &Context<'_>) -> bool {
        let (validity, fence) = (lock(&self.validity), context.fence());
        validity.checked_leaderships.get(&fence.shard) == Some(&fence)
            || (validity.checked_second == Some(context.now().0 / 1_000) && !context.supports_group_signals())
    }

    async fn revalidate(&self, context: &Context<'_>) -> Result<(), StoreError> {
        // While the database is down, each event fails by itself instead of waiting for the failures of all before it.
        let _permit = match self.read_gate.try_acquire() {
            Some(permit) => permit,
            None => self.wait_for_gate(context).await?,
        };
        if self.is_valid(context) {
            return Ok(());
        }
        let (invalidation_count, is_upgrading) =
            (lock(&self.validity).invalidation_count, !context.supports_group_signals());
        self.read_changed_groups(context).await?;
        self.read_changed_bookmarks(context).await?;
        let mut validity = lock(&self.validity);
        if is_upgrading {
            validity.checked_second = Some(context.now().0 / 1_000);
        } else if validity.invalidation_count == invalidation_count {
            validity.checked_leaderships.insert(context.fence().shard, context.fence());
        }
        Ok(())
    }

    async fn wait_for_gate(&self, context: &Context<'_>) -> Result<async_lock::SemaphoreGuard<'_>, StoreError> {
        let permit = self.read_gate.acquire().await;
        match context.store().is_away() {
            true => Err(StoreError::Unavailable("the groups cannot be read".into())),
            false => Ok(permit),
        }
    }

    async fn read_changed_groups(&self, context: &Context<'_>) -> Result<(), StoreError> {
        let domain = format!("{SUBDOMAIN}.{}", self.host);
        let mut stored = values_by_account(context, &domain, GROUP_KEY).await?;
        if !stored.is_empty() {
            let importing: HashMap<_, _> =
                values_by_account(context, &domain, UNFINISHED_IMPORT_KEY).await?.into_iter().collect();
            stored.retain(|(address, _)| !importing.contains_key(address));
        }
        let mut deleted = BTreeSet::from_iter(self.index().names().cloned());
        for batch in stored.chunks(CONCURRENT_READS_MAX) {
            let mut reads = Vec::new();
            for (address, value) in batch {
                match parse_stored_xml(value).map(|it| Header::parse(&it)) {
                    Ok(header) => {
                        deleted.remove(header.name.as_str());
                        reads.push(self.read_if_changed(context, address, header));
                    }
                    Err(error) => {
                        tracing::error!(group = %address, %error, "skipping a corrupt group; restore it from a backup")
                    }
                }
            }
            try_join_all(reads).await?;
        }
        deleted.iter().for_each(|name| self.index().put(name, None));
        Ok(())
    }

    async fn read_if_changed(
        &self,
        context: &Context<'_>,
        address: &BareJid,
        header: Header,
    ) -> Result<(), StoreError> {
        if self.index().get(&header.name).is_none_or(|known| known.header != header) {
            let group = LoadedGroup::new(header.clone(), read_members(context.store(), address).await?);
            self.index().put(&header.name, Some(group));
            context.count_event("groups", "loaded", 1);
        }
        Ok(())
    }

    async fn read_changed_bookmarks(&self, context: &Context<'_>) -> Result<(), StoreError> {
        let Some(entity) = bookmarks_address(&self.host) else { return Ok(()) };
        if context.store().data(&entity, VERSION_KEY).await? != self.bookmarks().version {
            let list = BookmarkList::read(context.store(), &entity).await?;
            *lock(&self.bookmarks) = Arc::new(list);
        }
        Ok(())
    }

    /// Reads the bookmarks again if their stored version differs.
    pub(super) async fn reload_bookmarks(&self, context: &Context<'_>) -> Result<(), StoreError> {
        let _permit = self.read_gate.acquire().await;
        self.read_changed_bookmarks(context).await
    }

    /// Reads a group again if its stored version differs, and returns it.
    pub(super) async fn reload(&self, context: &Context<'_>, name: &str) -> Result<Option<LoadedGroup>, StoreError> {
        let Some(address) = group_address(&self.host, Some(name)) else { return Ok(None) };
        let _permit = self.read_gate.acquire().await;
        match Header::read(context.store(), &address).await? {
            Some(header) => self.read_if_changed(context, &address, header).await?,
            None => self.index().put(name, None),
        }
        Ok(self.index().get(name).cloned())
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
            *validity = Validity { invalidation_count: validity.invalidation_count + 1, ..Validity::default() };
        }
    }
}
