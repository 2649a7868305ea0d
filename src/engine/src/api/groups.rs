//! Groups that appear in rosters. An account *sees* a group if its roster shows the group, and is then subscribed to
//! the presence of the members. The *viewers* of an account are those who see it in a group.
//!
//! A membership is stored once, by the [`GroupSource`], and a group's members are shared in memory. The engine merges
//! them into the roster when it is read or pushed, and sends presence to them by fan-out, which skips those who are
//! offline.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use vesta_xmpp::hash::digest128;
use vesta_xmpp::payload::roster::{Item, Subscription};
use vesta_xmpp::{BareJid, Jid};

use super::hooks::Context;
use crate::data::audience::Audience;
use crate::data::store::StoreError;

/// A shared roster group.
#[derive(Clone, Debug, Default)]
pub struct Group {
    /// The roster group that its members are shown in.
    pub name: String,
    /// Changes whenever the name or the members change.
    pub version: String,
    /// The members' bare JIDs.
    pub members: BTreeSet<Jid>,
    /// Default roster names for some members. A name that the user has chosen takes precedence.
    pub names: BTreeMap<Jid, String>,
    /// Whether the group is left out of rosters.
    pub is_hidden: bool,
}

/// Finds an account's shared roster groups. After a group changes, the module calls [`Context::groups_changed`] in the
/// context of each member that has a session.
#[async_trait]
pub trait GroupSource: Send + Sync {
    /// The groups that `account` is a member of, as they are now.
    async fn groups_of(&self, context: &Context<'_>, account: &BareJid) -> Result<Vec<Arc<Group>>, StoreError>;

    /// The groups that `account` sees, and those that see it. By default, the members of a group see each other.
    async fn view_of(&self, context: &Context<'_>, account: &BareJid) -> Result<Arc<GroupView>, StoreError> {
        let groups = self.groups_of(context, account).await?;
        Ok(Arc::new(GroupView::new(groups.clone(), groups, None)))
    }

    /// Whether [`GroupSource::view_of`] answers from memory after its first use. The engine then asks at each use.
    fn is_cached(&self) -> bool {
        false
    }

    /// Called after the database was changed without the routers, as by an import.
    fn invalidate(&self) {}

    /// The source itself, for [`Engine::group_source`](crate::Engine::group_source) and [`GroupSource::inherit`].
    fn as_any(&self) -> Option<&dyn Any> {
        None
    }

    /// Takes over the cache of the host's previous source, when the settings change.
    fn inherit(&self, _previous: &dyn Any) {}
}

/// The groups that concern one account. Accounts with the same memberships can share a view.
#[derive(Debug, Default)]
pub struct GroupView {
    /// The groups that the account's roster shows.
    shown: Vec<Arc<Group>>,
    /// The groups whose members see the account.
    viewers: Vec<Arc<Group>>,
    /// The domain whose accounts all see the account, if there is one.
    viewer_domain: Option<String>,
    /// A hash of the groups' versions and of the domain.
    version: u64,
}

static EMPTY_VIEW: GroupView = GroupView { shown: Vec::new(), viewers: Vec::new(), viewer_domain: None, version: 0 };

impl GroupView {
    /// The account's roster shows the groups in `shown`. The members of `viewers` see the account, and so do all
    /// accounts of `viewer_domain`. An account is seen only through a group that it is also shown, so a view without
    /// `shown` has no viewers.
    pub fn new(shown: Vec<Arc<Group>>, viewers: Vec<Arc<Group>>, viewer_domain: Option<String>) -> Self {
        let mut parts = Vec::from_iter(shown.iter().map(|group| group.version.as_bytes()));
        parts.push(viewer_domain.as_deref().unwrap_or("-").as_bytes());
        parts.extend(viewers.iter().map(|group| group.version.as_bytes()));
        Self { version: digest128(&parts) as u64, shown, viewers, viewer_domain }
    }

    /// Whether the account's roster shows no group, in which case nobody sees the account in a group either.
    pub(crate) fn is_empty(&self) -> bool {
        self.shown.is_empty()
    }

    /// The names in rosters of the groups that the account sees.
    pub fn shown_names(&self) -> BTreeSet<&str> {
        self.shown.iter().map(|it| it.name.as_str()).collect()
    }

    /// Whether the account sees `entity` in a group.
    pub fn shows(&self, entity: &Jid) -> bool {
        self.names_containing(entity).next().is_some()
    }

    /// Whether `entity` sees the account in a group.
    pub fn is_viewer(&self, entity: &Jid) -> bool {
        let is_in_viewer_domain = entity.local().is_some() && self.viewer_domain.as_deref() == Some(entity.domain());
        is_in_viewer_domain || self.viewers.iter().any(|group| group.members.contains(entity.bare_str()))
    }

    /// Whether all accounts of a domain see the account.
    pub(crate) fn is_public(&self) -> bool {
        self.viewer_domain.is_some()
    }

    /// Everybody who sees `account` in a group, except itself.
    pub(crate) fn audience(&self, account: &BareJid) -> Audience {
        let mut audience = Audience { domain: self.viewer_domain.clone(), ..Audience::default() };
        audience.extend(self.viewers.iter().flat_map(|group| &group.members));
        let includes_itself = false;
        audience.set(account, includes_itself);
        audience
    }

    /// The viewers that can be listed without reading the domain's accounts. If the whole domain sees the account, they
    /// include the domain's members of the shown groups.
    pub(crate) fn listed_viewers(&self, account: &BareJid) -> Vec<Jid> {
        if !self.is_public() {
            return other_members(self.viewers.iter(), account);
        }
        let mut viewers = other_members(self.viewers.iter().chain(&self.shown), account);
        viewers.retain(|member| self.is_viewer(member));
        viewers
    }

    /// The names of the groups in which the account sees `entity`.
    pub(crate) fn names_containing(&self, entity: &Jid) -> impl Iterator<Item = &String> {
        self.shown.iter().filter(move |group| group.members.contains(entity.bare_str())).map(|group| &group.name)
    }

    /// Everybody whom `account` sees in a group, except itself.
    pub(crate) fn shown_members(&self, account: &BareJid) -> Vec<Jid> {
        other_members(self.shown.iter(), account)
    }

    /// The roster version that clients see: the `personal` roster's version combined with those of the shared groups.
    pub(crate) fn roster_version(&self, personal: u64) -> String {
        if self.is_empty() { personal.to_string() } else { format!("{personal}-{:x}", self.version) }
    }

    /// Merges the user's own roster item for `contact` with the shared groups, and returns the item that the client
    /// sees. `None` if `contact` has no item of its own and is in no shown group, even if it is a viewer.
    pub(crate) fn merge_roster_item(&self, contact: &Jid, mut item: Option<Item>) -> Option<Item> {
        for group in self.shown.iter().filter(|group| group.members.contains(contact)) {
            let shown_item = item.get_or_insert_with(|| Item::new(contact.clone()));
            show_in_group(shown_item, group);
        }
        let item = item?;
        let is_subscriber = !contact.is_full() && self.is_viewer(contact);
        Some(if is_subscriber { as_subscriber(item) } else { item })
    }

    /// Like [`GroupView::merge_roster_item`] for a whole roster, in time proportional to its size.
    pub(crate) fn merge_roster(&self, account: &BareJid, personal: impl Iterator<Item = Item>) -> Vec<Item> {
        if self.is_empty() {
            return personal.collect();
        }
        let mut items: BTreeMap<_, _> = personal.map(|item| (item.jid.clone(), item)).collect();
        for group in &self.shown {
            for member in group.members.iter().filter(|it| it.as_str() != account.as_str()) {
                let item = items.entry(member.clone()).or_insert_with(|| Item::new(member.clone()));
                show_in_group(item, group);
            }
        }
        let audience = self.audience(account);
        let mut merged = Vec::with_capacity(items.len());
        for item in items.into_values() {
            let is_subscriber = !item.jid.is_full() && audience.contains(&item.jid);
            merged.push(if is_subscriber { as_subscriber(item) } else { item });
        }
        merged
    }
}

/// The members of `groups` except `account`, sorted and without duplicates.
fn other_members<'a>(groups: impl Iterator<Item = &'a Arc<Group>>, account: &BareJid) -> Vec<Jid> {
    let all_members = groups.flat_map(|group| &group.members);
    let mut members: Vec<Jid> = all_members.filter(|member| member.as_str() != account.as_str()).cloned().collect();
    members.sort();
    members.dedup();
    members
}

/// Adds `group` to a roster item, and subscribes the account to the contact's presence.
fn show_in_group(item: &mut Item, group: &Group) {
    item.name = item.name.take().or_else(|| group.names.get(&item.jid).cloned());
    if !item.groups.contains(&group.name) {
        item.groups.push(group.name.clone());
    }
    let is_mutual = matches!(item.subscription, Subscription::From | Subscription::Both);
    item.subscription = if is_mutual { Subscription::Both } else { Subscription::To };
    item.ask = false;
}

/// Marks the contact of a roster item as subscribed to the account's presence.
fn as_subscriber(item: Item) -> Item {
    let is_mutual = matches!(item.subscription, Subscription::To | Subscription::Both);
    Item { subscription: if is_mutual { Subscription::Both } else { Subscription::From }, approved: false, ..item }
}

/// An account's [`GroupView`], which needs no allocation if it is empty.
#[derive(Clone, Debug, Default)]
pub(crate) struct Groups(Option<Arc<GroupView>>);

impl std::ops::Deref for Groups {
    type Target = GroupView;

    fn deref(&self) -> &GroupView {
        self.0.as_deref().unwrap_or(&EMPTY_VIEW)
    }
}

/// The account's groups as they were last loaded.
pub(crate) fn cached_groups(context: &Context<'_>) -> Groups {
    context.account.groups.clone().unwrap_or_default()
}

/// Caches the account's groups, if it has sessions.
pub(crate) async fn load(context: &mut Context<'_>) -> Result<(), StoreError> {
    if context.session_count() > 0 {
        get_or_load(context).await?;
    }
    Ok(())
}

/// The account's groups, whether or not it has sessions.
pub(crate) async fn get_or_load(context: &mut Context<'_>) -> Result<Groups, StoreError> {
    let is_source_in_memory = context.hooks.group_source.as_ref().is_some_and(|source| source.is_cached());
    if let Some(cached) = context.account.groups.as_ref() {
        // A source that answers from memory is asked at each use. The exception is an outage of the database, because
        // presence must not wait for the database to return.
        let is_database_down = context.store().is_away();
        let should_ask_source = is_source_in_memory && !is_database_down;
        if !should_ask_source {
            return Ok(cached.clone());
        }
    }
    let groups = load_for_account(context, &context.account.jid).await?;
    // An account without sessions is not told when its groups change, so it must not cache them.
    let has_sessions = context.session_count() > 0;
    context.account.groups = if has_sessions { Some(groups.clone()) } else { None };
    Ok(groups)
}

/// Any local account's groups, from their source.
pub(crate) async fn load_for_account(context: &Context<'_>, account: &BareJid) -> Result<Groups, StoreError> {
    let Some(hooks) = context.deployment.hooks_by_host.get(account.domain()) else { return Ok(Groups::default()) };
    let Some(source) = &hooks.group_source else { return Ok(Groups::default()) };
    let view = source.view_of(context, account).await?;
    if view.is_empty() {
        return Ok(Groups::default());
    }
    Ok(Groups(Some(view)))
}
